//! Disk in memory that can lose power, fail, fill up and be damaged. All of this is reproducible.
//!
//! The disk keeps two contents: the visible content, which reads return, and the durable content.
//! Writes become durable by `sync` of the file, names by `sync_dir` of their directory. A *mutating
//! call* is any call that changes or syncs a file or directory. [`FakeDisk::after_cut`] returns the
//! disk as it would be after a power cut that follows the n-th mutating call:
//!
//! - Synced data is always there.
//! - Each unsynced write is lost, kept, or torn: only some of its 512-byte sectors are written.
//! - Each directory keeps its unsynced changes up to some point, and loses the later changes.
//! - Writes that were unsynced when a sync failed stay unsynced after later syncs, as on Linux.
//!
//! Every mutating call is recorded, except on a disk from [`FakeDisk::unrecorded`]. So a test can
//! run a workload once, and then simulate a power cut after each call. Clones share one disk.
//!
//! *Invariant*: no threads, no clock, and no randomness except the given seeds. The same calls in
//! the same order give the same disk.

mod content;
mod state;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Condvar, Mutex};

use self::state::{InodeId, Op, State};
use quire_disk::{Disk, DiskFile, SqliteLock};

/// Number of recorded calls between two saved states (`Inner::saved_states`). `after_cut` replays
/// the calls since the nearest saved state. Damaging a file (as `flip` does) drops all saved
/// states, and `after_cut` then replays from the first call.
const CALLS_BETWEEN_SAVES: usize = 64;

/// Effect of a power cut on unsynced changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PowerCut {
    Lose,
    Keep,
    /// This seed decides which writes are lost, kept or torn, and which directory changes are kept.
    Random(u64),
}

impl PowerCut {
    /// Seed 0 loses everything, seed 1 keeps everything, and every other seed is random.
    pub fn from_seed(seed: u64) -> PowerCut {
        match seed {
            0 => PowerCut::Lose,
            1 => PowerCut::Keep,
            seed => PowerCut::Random(seed),
        }
    }
}

/// Error of a failing call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// EIO. A failed write still writes the first half of its data. After a failed sync, the file's
    /// unsynced writes stay unsynced, even if a later sync succeeds.
    Io,
    /// ENOSPC. Nothing is written. A failed sync has the same effect as with `Io`.
    Full,
}

#[derive(Clone)]
pub struct FakeDisk {
    shared: Arc<Shared>,
}

struct Shared {
    inner: Mutex<Inner>,
    released: Condvar,
}

#[derive(Default)]
struct Inner {
    state: State,
    initial: State,
    history: Option<Vec<Op>>,
    /// Copies of `state`, one after every `CALLS_BETWEEN_SAVES` calls of `history`. With them
    /// `after_cut` need not replay all calls.
    saved_states: Vec<State>,
    /// Value of `count` at each call of `history`.
    ticks: Vec<u64>,
    /// Number of mutating calls of all disks that share this counter.
    count: Arc<AtomicU64>,
    /// Number of mutating calls, failed ones included.
    calls: u64,
    faults: BTreeMap<u64, DiskFault>,
    fault_from: Option<(u64, DiskFault)>,
    reads: u64,
    read_faults: BTreeMap<u64, DiskFault>,
    bytes_max: Option<u64>,
    files_max: usize,
    /// Number of calls that failed because `files_max` files were open.
    refused_opens: u64,
    syncs_max: usize,
    halted: bool,
    hold_syncs: bool,
    waiting_syncs: usize,
    foreign_locks: BTreeMap<String, SqliteLock>,
    open: BTreeMap<InodeId, usize>,
}

impl Default for FakeDisk {
    fn default() -> FakeDisk {
        FakeDisk::new()
    }
}

impl FakeDisk {
    pub fn new() -> FakeDisk {
        FakeDisk::from_state(State::default(), true)
    }

    /// Creates a disk that records no calls, for long runs. Its power can be cut only at its
    /// present state ([`FakeDisk::cut`]).
    pub fn unrecorded() -> FakeDisk {
        FakeDisk::from_state(State::default(), false)
    }

    /// Creates an empty disk that records its calls and shares a counter with other disks. So a
    /// test can cut the power of all of them at one moment ([`FakeDisk::calls_before`]).
    pub fn counted_by(count: Arc<AtomicU64>) -> FakeDisk {
        let disk = FakeDisk::new();
        disk.shared.inner.lock().count = count;
        disk
    }

    /// Number of recorded calls made before the shared counter reached `tick`.
    pub fn calls_before(&self, tick: u64) -> u64 {
        self.shared.inner.lock().ticks.partition_point(|made| *made < tick) as u64
    }

    fn from_state(state: State, recording: bool) -> FakeDisk {
        let inner = Inner {
            initial: if recording { state.clone() } else { State::default() },
            state,
            history: recording.then(Vec::new),
            files_max: usize::MAX,
            syncs_max: 1,
            ..Inner::default()
        };
        FakeDisk { shared: Arc::new(Shared { inner: Mutex::new(inner), released: Condvar::new() }) }
    }

    /// Returns the number of mutating calls so far. The argument `n` of [`FakeDisk::after_cut`],
    /// `fail_call` and `fail_from` refers to this count.
    pub fn calls(&self) -> u64 {
        self.shared.inner.lock().calls
    }

    pub fn reads(&self) -> u64 {
        self.shared.inner.lock().reads
    }

    /// Recorded calls as text, one line each.
    pub fn transcript(&self) -> Vec<String> {
        let inner = self.shared.inner.lock();
        inner.history.iter().flatten().map(ToString::to_string).collect()
    }

    /// Returns a copy of the disk, as if the power had failed after `n` mutating calls. For `seed`
    /// see [`PowerCut::from_seed`]. A disk that records no calls is cut at its present state.
    pub fn after_cut(&self, n: u64, seed: u64) -> FakeDisk {
        let inner = self.shared.inner.lock();
        let Some(history) = &inner.history else {
            return FakeDisk::from_state(inner.state.after_cut(PowerCut::from_seed(seed)), false);
        };
        let n = usize::try_from(n).unwrap_or(usize::MAX).min(history.len());
        let saved = (n / CALLS_BETWEEN_SAVES).min(inner.saved_states.len());
        let last = saved.checked_sub(1).and_then(|last| inner.saved_states.get(last));
        let mut state = last.unwrap_or(&inner.initial).clone();
        for op in &history[saved * CALLS_BETWEEN_SAVES..n] {
            state.apply(op);
        }
        FakeDisk::from_state(state.after_cut(PowerCut::from_seed(seed)), true)
    }

    /// Returns a copy of the disk, as if the power failed now.
    pub fn cut(&self, cut: PowerCut) -> FakeDisk {
        let inner = self.shared.inner.lock();
        FakeDisk::from_state(inner.state.after_cut(cut), inner.history.is_some())
    }

    /// Makes every later call fail, as if the machine were off.
    pub fn halt(&self) {
        self.shared.inner.lock().halted = true;
        self.release_syncs();
    }

    /// Makes the `n`-th mutating call fail, counted from 0.
    pub fn fail_call(&self, n: u64, fault: DiskFault) {
        self.shared.inner.lock().faults.insert(n, fault);
    }

    /// Makes the `n`-th mutating call and all later ones fail.
    pub fn fail_from(&self, n: u64, fault: DiskFault) {
        self.shared.inner.lock().fault_from = Some((n, fault));
    }

    /// Makes the `n`-th read fail with EIO, counted from 0.
    pub fn fail_read(&self, n: u64) {
        self.shared.inner.lock().read_faults.insert(n, DiskFault::Io);
    }

    pub fn heal(&self) {
        let mut inner = self.shared.inner.lock();
        inner.faults.clear();
        inner.fault_from = None;
        inner.read_faults.clear();
    }

    /// Limits the number of open files, as in a process with few file descriptors.
    pub fn limit_files(&self, max: usize) {
        self.shared.inner.lock().files_max = max;
    }

    pub fn open_files(&self) -> usize {
        self.shared.inner.lock().open.values().sum()
    }

    /// Returns the number of calls that have failed at the limit of [`FakeDisk::limit_files`].
    pub fn refused_opens(&self) -> u64 {
        self.shared.inner.lock().refused_opens
    }

    fn check_files(&self) -> io::Result<()> {
        if self.files_max() < usize::MAX && self.open_files() >= self.files_max() {
            self.shared.inner.lock().refused_opens += 1;
            return Err(rustix::io::Errno::MFILE.into());
        }
        Ok(())
    }

    /// Lets the store use this disk from `threads` threads at once. Then the order of its calls
    /// differs between runs.
    pub fn allow_syncs(&self, threads: usize) {
        self.shared.inner.lock().syncs_max = threads;
    }

    /// Blocks `sync` until [`FakeDisk::release_syncs`]. Do not use this with `Executor::Inline`:
    /// the test's own thread would run the sync and block.
    pub fn hold_syncs(&self) {
        self.shared.inner.lock().hold_syncs = true;
    }

    pub fn release_syncs(&self) {
        self.shared.inner.lock().hold_syncs = false;
        self.shared.released.notify_all();
    }

    pub fn waiting_syncs(&self) -> usize {
        self.shared.inner.lock().waiting_syncs
    }

    /// XORs bytes from `offset` on with `mask`, durably and without a recorded call. Ignores bytes
    /// beyond the end.
    pub fn flip(&self, path: &str, offset: u64, mask: &[u8]) -> io::Result<()> {
        self.damage(path, &|bytes| {
            let start = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
            for (byte, mask) in bytes[start..].iter_mut().zip(mask) {
                *byte ^= mask;
            }
        })
    }

    /// Overwrites bytes durably, without a recorded call. Ignores bytes beyond the end.
    pub fn overwrite(&self, path: &str, offset: u64, with: &[u8]) -> io::Result<()> {
        self.damage(path, &|bytes| {
            let start = usize::try_from(offset).unwrap_or(usize::MAX).min(bytes.len());
            for (byte, with) in bytes[start..].iter_mut().zip(with) {
                *byte = *with;
            }
        })
    }

    /// Cuts a file off at `len`, durably and without a recorded call.
    pub fn truncate(&self, path: &str, len: u64) -> io::Result<()> {
        self.damage(path, &|bytes| bytes.truncate(usize::try_from(len).unwrap_or(usize::MAX)))
    }

    /// Simulates a disk that returns a block from a wrong position, or an outdated block. Reads up
    /// to `len` bytes at `start` of the file `from` on the disk `of`. Overwrites the file `path` on
    /// this disk with these bytes, at `offset`.
    pub fn misdirect(
        &self,
        (path, offset): (&str, u64),
        of: &FakeDisk,
        (from, start): (&str, u64),
        len: usize,
    ) -> io::Result<()> {
        let source = of.bytes(from)?;
        let start = usize::try_from(start).unwrap_or(usize::MAX).min(source.len());
        self.overwrite(path, offset, &source[start..source.len().min(start + len)])
    }

    /// Paths of all files, sorted by directory.
    pub fn paths(&self) -> Vec<String> {
        self.shared.inner.lock().state.paths()
    }

    fn damage(&self, path: &str, change: &dyn Fn(&mut Vec<u8>)) -> io::Result<()> {
        let mut inner = self.shared.inner.lock();
        let inode = inner.state.lookup(path)?;
        inner.state.damage(inode, change);
        let Inner { initial, history, saved_states, .. } = &mut *inner;
        saved_states.clear();
        if history.is_some()
            && let Ok(inode) = initial.lookup(path)
        {
            initial.damage(inode, change);
        }
        Ok(())
    }

    pub fn bytes(&self, path: &str) -> io::Result<Vec<u8>> {
        let inner = self.shared.inner.lock();
        let inode = inner.state.lookup(path)?;
        Ok(inner.state.content(inode).to_vec())
    }

    /// Simulates another process that holds SQLite's lock bytes of a database file.
    pub fn set_foreign_lock(&self, path: &str, level: SqliteLock) {
        self.shared.inner.lock().foreign_locks.insert(path.to_owned(), level);
    }

    /// Counts, runs and records a mutating call. If `fail_call` or `fail_from` has chosen this
    /// call, the call fails and may have a partial effect.
    fn call(&self, op: Op) -> io::Result<Option<InodeId>> {
        let mut inner = self.shared.inner.lock();
        if matches!(op, Op::Sync { .. }) {
            inner.waiting_syncs += 1;
            while inner.hold_syncs {
                self.shared.released.wait(&mut inner);
            }
            inner.waiting_syncs -= 1;
        }
        inner.refuse_if_halted()?;
        let n = inner.calls;
        inner.calls += 1;
        let sticky = inner.fault_from.filter(|(from, _)| n >= *from).map(|(_, fault)| fault);
        if let Some(fault) = inner.faults.remove(&n).or(sticky) {
            inner.record_failed(op, fault);
            return Err(fault.error());
        }
        if let Err(error) = inner.check(&op) {
            // The refused call has a number too. Records a placeholder, so that the index in
            // `history` stays equal to the call's number.
            inner.record(Op::Nothing);
            return Err(error);
        }
        let inode = inner.state.apply(&op);
        if let Some(inode) = inode {
            *inner.open.entry(inode).or_default() += 1;
        }
        if matches!(op, Op::Remove { .. } | Op::Rename { .. } | Op::SyncDir { .. }) {
            inner.collect();
        }
        inner.record(op);
        Ok(inode)
    }

    fn read<T>(&self, read: impl FnOnce(&State) -> io::Result<T>) -> io::Result<T> {
        let mut inner = self.shared.inner.lock();
        inner.refuse_if_halted()?;
        let n = inner.reads;
        inner.reads += 1;
        if let Some(fault) = inner.read_faults.remove(&n) {
            return Err(fault.error());
        }
        read(&inner.state)
    }

    fn file(&self, inode: InodeId, path: &str) -> Arc<dyn DiskFile> {
        Arc::new(FakeFile { disk: self.clone(), inode, path: path.to_owned() })
    }
}

impl DiskFault {
    fn error(self) -> io::Error {
        match self {
            DiskFault::Io => io::Error::other("input/output error (planned)"),
            DiskFault::Full => io::Error::new(io::ErrorKind::StorageFull, "disk full (planned)"),
        }
    }
}

impl Inner {
    fn refuse_if_halted(&self) -> io::Result<()> {
        if self.halted { Err(io::Error::other("the machine is off")) } else { Ok(()) }
    }

    fn collect(&mut self) {
        self.state.collect(&self.open);
    }

    fn record(&mut self, op: Op) {
        let tick = self.count.fetch_add(1, Ordering::SeqCst);
        let Some(history) = &mut self.history else { return };
        history.push(op);
        self.ticks.push(tick);
        if history.len() == (self.saved_states.len() + 1) * CALLS_BETWEEN_SAVES {
            self.saved_states.push(self.state.clone());
        }
    }

    /// Applies and records the partial effect of a failed call, such as half of a write.
    fn record_failed(&mut self, op: Op, fault: DiskFault) {
        let left = match (op, fault) {
            (Op::Sync { inode }, _) => Op::SyncFailed { inode },
            (Op::Write { inode, offset, data }, DiskFault::Io) => {
                Op::Write { inode, offset, data: data[..data.len() / 2].into() }
            }
            _ => Op::Nothing,
        };
        self.state.apply(&left);
        self.record(left);
    }

    fn check(&self, op: &Op) -> io::Result<()> {
        match op {
            Op::Rename { from, .. } => self.state.lookup(from).map(drop)?,
            Op::Remove { path } => self.state.lookup(path).map(drop)?,
            _ => {}
        }
        self.state.check_parent(op)?;
        let growth = self.state.growth(op);
        if let Some(bytes_max) = self.bytes_max
            && growth > 0
            && self.state.bytes_total().saturating_add(growth) > bytes_max
        {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "the byte budget is used up"));
        }
        Ok(())
    }
}

impl Disk for FakeDisk {
    fn create(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.check_files()?;
        let inode = self.call(Op::Create { path: path.to_owned() })?;
        Ok(self.file(inode.ok_or(io::ErrorKind::NotFound)?, path))
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn DiskFile>> {
        self.check_files()?;
        let inode = self.read(|state| state.lookup(path))?;
        *self.shared.inner.lock().open.entry(inode).or_default() += 1;
        Ok(self.file(inode, path))
    }

    fn temp(&self) -> io::Result<Arc<dyn DiskFile>> {
        self.check_files()?;
        let inode = self.call(Op::Temp)?;
        Ok(self.file(inode.ok_or(io::ErrorKind::NotFound)?, "tmp/?"))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.call(Op::Rename { from: from.to_owned(), to: to.to_owned() }).map(drop)
    }

    fn remove(&self, path: &str) -> io::Result<()> {
        self.call(Op::Remove { path: path.to_owned() }).map(drop)
    }

    fn exists(&self, path: &str) -> io::Result<bool> {
        self.read(|state| Ok(state.lookup(path).is_ok() || state.is_dir(path)))
    }

    fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        self.read(|state| Ok(state.list(dir)))
    }

    fn create_dir(&self, dir: &str) -> io::Result<()> {
        self.call(Op::CreateDir { dir: dir.to_owned() }).map(drop)
    }

    fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.call(Op::SyncDir { dir: dir.to_owned() }).map(drop)
    }

    fn available_bytes(&self) -> io::Result<u64> {
        let inner = self.shared.inner.lock();
        let bytes_max = inner.bytes_max.unwrap_or(u64::MAX);
        Ok(bytes_max.saturating_sub(inner.state.bytes_total()))
    }

    fn files_max(&self) -> usize {
        self.shared.inner.lock().files_max
    }

    fn syncs_max(&self) -> usize {
        self.shared.inner.lock().syncs_max
    }

    fn set_budget(&self, bytes_max: Option<u64>) {
        self.shared.inner.lock().bytes_max = bytes_max;
    }
}

struct FakeFile {
    disk: FakeDisk,
    inode: InodeId,
    path: String,
}

impl Drop for FakeFile {
    fn drop(&mut self) {
        let mut inner = self.disk.shared.inner.lock();
        let last = match inner.open.get_mut(&self.inode) {
            Some(count) if *count > 1 => {
                *count -= 1;
                false
            }
            _ => true,
        };
        if last {
            inner.open.remove(&self.inode);
            inner.collect();
        }
    }
}

impl DiskFile for FakeFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.disk.read(|state| {
            let start = usize::try_from(offset).unwrap_or(usize::MAX);
            Ok(state.content(self.inode).read(start, buf))
        })
    }

    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        let op = Op::Write { inode: self.inode, offset, data: data.into() };
        self.disk.call(op).map(drop)
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.call(Op::Sync { inode: self.inode }).map(drop)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.call(Op::SetLen { inode: self.inode, len, grow_only: false }).map(drop)
    }

    fn len(&self) -> io::Result<u64> {
        self.disk.read(|state| Ok(state.content(self.inode).len() as u64))
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.disk.call(Op::SetLen { inode: self.inode, len, grow_only: true }).map(drop)
    }

    fn sqlite_lock(&self, level: SqliteLock) -> io::Result<()> {
        let inner = self.disk.shared.inner.lock();
        inner.refuse_if_halted()?;
        let foreign = inner.foreign_locks.get(&self.path);
        match (level, foreign) {
            (SqliteLock::Unlocked, _) | (_, None | Some(SqliteLock::Unlocked)) => Ok(()),
            _ => Err(io::ErrorKind::WouldBlock.into()),
        }
    }
}

#[cfg(test)]
mod tests;
