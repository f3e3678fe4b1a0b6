//! Notices a program that does not open the files given to `quire run`, as after a typo. None of
//! its data would be replicated.

use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Error, anyhow};
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

use quire_client::side_files::beside;

use crate::files::ProgramFiles;
use crate::{PrintLine, process};

const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Checks before a warning. It is no error, because some programs open their file only for their
/// first request.
const CHECKS_BEFORE_WARNING: u32 = 120;

pub(crate) struct UnopenedFiles {
    /// Each file, with an inotify watch on its `-shm`. SQLite opens that once in each process, and
    /// this process has done so already.
    watched: Vec<(PathBuf, OwnedFd)>,
    named: Vec<PathBuf>,
}

impl UnopenedFiles {
    /// A file for which the kernel gives no watch counts as opened.
    pub(crate) fn watch(all: &[ProgramFiles]) -> UnopenedFiles {
        let watch = |files: &ProgramFiles| {
            let events = inotify::init(CreateFlags::CLOEXEC).ok()?;
            let flags = WatchFlags::OPEN | WatchFlags::ONESHOT;
            inotify::add_watch(&events, beside(&files.path, "-shm"), flags).ok()?;
            Some((files.path.clone(), events))
        };
        let named = all.iter().map(|files| files.path.clone()).collect();
        UnopenedFiles { watched: all.iter().filter_map(watch).collect(), named }
    }

    /// Returns only if the program uses a file of the same name in another directory instead.
    pub(crate) async fn detect_wrong_file(&mut self, print_line: PrintLine) -> Error {
        for _ in 0..CHECKS_BEFORE_WARNING {
            tokio::time::sleep(CHECK_EVERY).await;
            self.forget_opened();
            if let Some((named, used)) = self.find_same_name() {
                let (named, used) = (named.display(), used.display());
                return anyhow!("the program uses {used}, and not {named}: name that file instead");
            }
        }
        self.warn(print_line);
        std::future::pending().await
    }

    /// Warns once, if no file has been opened.
    pub(crate) fn warn(&mut self, print_line: PrintLine) {
        self.forget_opened();
        if let Some((path, _)) = self.watched.first()
            && self.watched.len() == self.named.len()
        {
            let path = path.display();
            print_line(&format!(
                "warning: the program has not opened {path}. If it uses another file, nothing is kept"
            ));
        }
        self.watched.clear();
    }

    fn forget_opened(&mut self) {
        self.watched.retain(|(_, events)| rustix::io::ioctl_fionread(events) == Ok(0));
    }

    fn find_same_name(&self) -> Option<(&Path, PathBuf)> {
        if self.watched.is_empty() {
            return None;
        }
        let inode = |path: &Path| path.metadata().ok().map(|it| (it.dev(), it.ino()));
        let descriptors = process::descendants()
            .into_iter()
            .flat_map(|pid| fs::read_dir(format!("/proc/{}/fd", pid.as_raw_nonzero())))
            .flat_map(Iterator::flatten);
        descriptors.map(|it| it.path()).find_map(|descriptor| {
            let used = descriptor.read_link().ok()?;
            let (named, _) = self.watched.iter().find(|it| it.0.file_name() == used.file_name())?;
            let found = inode(&descriptor)?;
            let is_other = self.named.iter().all(|path| inode(path).is_some_and(|it| it != found));
            is_other.then_some((named.as_path(), used))
        })
    }
}
