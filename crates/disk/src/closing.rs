//! Closes large removed files on a thread of their own.
//!
//! The file system frees the blocks of a removed file during the last `close` of that file. After a
//! large transaction, closing the removed files of the Raft log can take seconds. The thread that
//! writes the log must not wait that long.
//!
//! *Invariant*: on a disk with little free space, a file is closed at once.

use std::fs::File;
use std::ops::Deref;
use std::os::unix::fs::MetadataExt as _;

use parking_lot::Mutex;

/// Minimum size of a file for the closing thread. A smaller file is closed at once.
const LARGE_BYTES_MIN: u64 = 8 << 20;

/// Minimum free space on the disk for using the closing thread. With less, a removed file is closed
/// at once, because the caller's next write may need the space of that file.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// Limit of the files that wait for the closing thread. Further files are closed at once.
const WAITING_MAX: usize = 1024;

/// Files that wait for the closing thread. `None` while that thread is not running.
static WAITING: Mutex<Option<Vec<File>>> = Mutex::new(None);

/// Open file. When dropped, a large removed file usually goes to the closing thread.
pub(crate) struct OpenFile(Option<File>);

impl From<File> for OpenFile {
    fn from(file: File) -> OpenFile {
        OpenFile(Some(file))
    }
}

impl Deref for OpenFile {
    type Target = File;

    fn deref(&self) -> &File {
        self.0.as_ref().expect("only `drop` takes the file")
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        let Some(file) = self.0.take().filter(should_defer_close) else { return };
        let mut waiting = WAITING.lock();
        if waiting.is_none() {
            let thread = std::thread::Builder::new().name("quire-close".to_owned());
            *waiting = thread.spawn(close_all).ok().map(|_| Vec::new());
        }
        if let Some(files) = waiting.as_mut().filter(|files| files.len() < WAITING_MAX) {
            files.push(file);
        }
    }
}

fn should_defer_close(file: &File) -> bool {
    file.metadata().is_ok_and(|file| file.nlink() == 0 && file.len() >= LARGE_BYTES_MIN)
        && rustix::fs::fstatvfs(file)
            .is_ok_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) >= FREE_BYTES_MIN)
}

fn close_all() {
    loop {
        let mut waiting = WAITING.lock();
        let Some(file) = waiting.as_mut().and_then(Vec::pop) else {
            *waiting = None;
            return;
        };
        drop(waiting);
        drop(file);
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    /// The test locks the file. Closing the file releases the lock, so a second handle can tell
    /// when the file is closed. Each iteration also waits until the closing thread has ended.
    #[test]
    fn a_removed_file_is_closed_soon_and_any_other_at_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("segment");
        for is_removed in [false, true, true] {
            let file = OpenFile::from(File::create(&path).unwrap());
            file.set_len(LARGE_BYTES_MIN).unwrap();
            file.lock().unwrap();
            let other = File::open(&path).unwrap();
            assert!(!should_defer_close(&file));
            if is_removed {
                std::fs::remove_file(&path).unwrap();
            }
            drop(file);
            let begun = Instant::now();
            while other.try_lock().is_err() || WAITING.lock().is_some() {
                assert!(begun.elapsed() < Duration::from_secs(60));
                std::thread::yield_now();
            }
        }
    }
}
