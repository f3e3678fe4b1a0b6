//! Notices that this node's disk hangs. The disk is *stalled* while one call that changes it has
//! not returned for [`STALL_AFTER`]. A disk that nobody syncs gets a *probe*: a write and a sync of
//! a temporary file.
//!
//! Time is counted in ticks of a task, not by a clock. So a process that was paused does not blame
//! its disk.
//!
//! *Invariant*: no lock of [`DiskCalls`] is held during a call, and at most one probe runs.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;

use crate::raft::machine::log_written;
use quire_base::Executor;
use quire_disk::{Disk, DiskFile, SqliteLock};
use quire_store::log::Log;

/// As long as the timeout of a commit. A disk that answers sooner is only slow.
pub(super) const STALL_AFTER: Duration = Duration::from_secs(10);

/// Time without a sync after which the disk gets a probe.
const PROBE_AFTER: Duration = Duration::from_secs(10);

/// Time for which a stall is remembered.
const RECENT: Duration = Duration::from_secs(60);

pub(super) const TICK: Duration = Duration::from_millis(500);

/// Pause between two checks whether earlier calls have ended.
const PAUSE: Duration = Duration::from_millis(5);

#[derive(Default)]
struct DiskCalls {
    /// Sum of all ticks. The other times are earlier values of it.
    now: Duration,
    next_number: u64,
    /// Start of each running call, by its number. A thread has at most one.
    running: BTreeMap<u64, Duration>,
    synced_at: Duration,
    stalled_at: Option<Duration>,
}

impl DiskCalls {
    fn is_stalled(&self) -> bool {
        self.longest_wait() > STALL_AFTER
    }

    fn longest_wait(&self) -> Duration {
        self.running.values().next().map_or(Duration::ZERO, |began| self.now - *began)
    }

    fn is_idle(&self) -> bool {
        self.now - self.synced_at >= PROBE_AFTER
    }

    fn tick(&mut self) {
        self.now += TICK;
        if self.is_stalled() {
            self.stalled_at = Some(self.now);
        }
    }
}

/// Counts as a running call until it is dropped.
struct DiskCallGuard<'a> {
    calls: &'a Mutex<DiskCalls>,
    number: u64,
}

impl DiskCallGuard<'_> {
    fn begin(calls: &Mutex<DiskCalls>) -> DiskCallGuard<'_> {
        let mut locked = calls.lock();
        let number = locked.next_number;
        let now = locked.now;
        locked.next_number += 1;
        locked.running.insert(number, now);
        DiskCallGuard { calls, number }
    }
}

impl Drop for DiskCallGuard<'_> {
    fn drop(&mut self) {
        self.calls.lock().running.remove(&self.number);
    }
}

/// The default has no disk, and watches only the queue of the log.
#[derive(Default)]
pub(crate) struct DiskWatch {
    calls: Arc<Mutex<DiskCalls>>,
    disk: Option<Arc<dyn Disk>>,
    probing: Arc<tokio::sync::Mutex<()>>,
}

impl DiskWatch {
    /// Returns the watch, and the disk that the node must use in place of `disk`.
    pub(crate) fn wrap(disk: Arc<dyn Disk>, executor: Executor) -> (DiskWatch, Arc<dyn Disk>) {
        let mut watch = DiskWatch::default();
        // On a single thread, nothing runs while a call hangs.
        if executor == Executor::Inline {
            return (watch, disk);
        }
        let disk: Arc<dyn Disk> = Arc::new(WatchedIo { inner: disk, calls: watch.calls.clone() });
        watch.disk = Some(disk.clone());
        (watch, disk)
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.calls.lock().is_stalled()
    }

    /// True if a call has run for a whole tick.
    pub(super) fn is_waiting(&self) -> bool {
        self.calls.lock().longest_wait() > TICK
    }

    pub(super) fn has_stalled_recently(&self) -> bool {
        let calls = self.calls.lock();
        calls.stalled_at.is_some_and(|at| calls.now - at < RECENT)
    }

    /// Counts the time, and probes an idle disk.
    pub(super) async fn run(&self, log: &Log) {
        let ticks = async {
            loop {
                sleep(TICK).await;
                self.calls.lock().tick();
            }
        };
        let probes = async {
            loop {
                sleep(TICK).await;
                let is_idle = self.calls.lock().is_idle();
                if self.disk.is_none() {
                    self.await_queue(log).await;
                } else if is_idle {
                    self.probe().await;
                    // A probe that fails makes no sync, and must not be repeated at once.
                    sleep(PROBE_AFTER).await;
                }
            }
        };
        futures::future::join(ticks, probes).await;
    }

    /// Counts the wait for the log's queue as a call. That is where a simulated disk hangs.
    async fn await_queue(&self, log: &Log) {
        if log.last_queued_call().is_none() {
            return;
        }
        let _running = DiskCallGuard::begin(&self.calls);
        log_written(log).await;
    }

    /// Waits until the disk has finished a probe, and all calls that are running now.
    pub(super) async fn probe(&self) {
        let first_later = self.calls.lock().next_number;
        self.write_and_sync().await;

        let has_earlier = || self.calls.lock().running.range(..first_later).next().is_some();
        while has_earlier() {
            sleep(PAUSE).await;
        }
    }

    async fn write_and_sync(&self) {
        let Some(disk) = self.disk.clone() else { return };
        let turn = self.probing.clone().lock_owned().await;
        let write = move || {
            let _turn = turn;
            let file = disk.temp()?;
            file.write_at(&[0], 0)?;
            file.sync()
        };
        // An error is no stall. A full or broken disk is reported elsewhere.
        if let Some(Err(error)) = Executor::Threads.blocking(write).await {
            tracing::debug!(%error, "a probe of the disk failed");
        }
    }
}

/// A disk or a file whose writing calls are tracked in [`DiskCalls`]. Reads are too many to track.
struct WatchedIo<T: ?Sized> {
    inner: Arc<T>,
    calls: Arc<Mutex<DiskCalls>>,
}

impl<T: ?Sized> WatchedIo<T> {
    fn watch<R>(&self, call: impl FnOnce(&T) -> R) -> R {
        let _running = DiskCallGuard::begin(&self.calls);
        call(&self.inner)
    }

    fn file(&self, inner: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(WatchedIo { inner, calls: self.calls.clone() })
    }
}

impl Disk for WatchedIo<dyn Disk> {
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.watch(|disk| disk.create(path))?))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.watch(|disk| disk.open(path))?))
    }

    fn temp(&self) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.watch(Disk::temp)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.watch(|disk| disk.rename(from, to))
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.watch(|disk| disk.remove(path))
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        self.inner.exists(path)
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.inner.list(dir)
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        self.watch(|disk| disk.create_dir(dir))
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.watch(|disk| disk.sync_dir(dir))
    }

    fn available_bytes(&self) -> io::Result<u64> {
        self.inner.available_bytes()
    }

    fn birth_time(&self, path: &str) -> io::Result<Option<Duration>> {
        self.inner.birth_time(path)
    }

    fn files_max(&self) -> usize {
        self.inner.files_max()
    }

    fn syncs_max(&self) -> usize {
        self.inner.syncs_max()
    }

    fn set_budget(&self, bytes_max: Option<u64>) {
        self.inner.set_budget(bytes_max);
    }
}

impl DiskFile for WatchedIo<dyn DiskFile> {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_at(buf, offset)
    }

    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.watch(|file| file.write_at(data, offset))
    }

    fn sync(&self) -> io::Result<()> {
        let synced = self.watch(DiskFile::sync);
        let mut calls = self.calls.lock();
        calls.synced_at = calls.now;
        synced
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.watch(|file| file.set_len(len))
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.watch(|file| file.allocate(len))
    }

    fn sqlite_lock(&self, level: SqliteLock) -> io::Result<()> {
        self.inner.sqlite_lock(level)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Slow calls that overlap are no stall. One call that hangs is, even if others return.
    #[test]
    fn only_a_call_that_hangs_is_a_stall() {
        let watch = DiskWatch::default();
        let pass = |seconds: u32| (0..2 * seconds).for_each(|_| watch.calls.lock().tick());
        let mut call = DiskCallGuard::begin(&watch.calls);
        for _ in 0..5 {
            pass(9);
            drop(std::mem::replace(&mut call, DiskCallGuard::begin(&watch.calls)));
        }
        assert!(!watch.has_stalled_recently());

        pass(11);
        drop(DiskCallGuard::begin(&watch.calls));
        assert!(watch.is_stalled());

        drop(call);
        assert!(!watch.is_stalled() && watch.has_stalled_recently());
        pass(60);
        assert!(!watch.has_stalled_recently());
    }
}
