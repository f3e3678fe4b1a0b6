//! Interface of the log. Calls that change it are queued and return at once. The writer's thread
//! makes them durable.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use bytes::Bytes;
use parking_lot::Mutex;

use super::entry::{Entry, LogCallback, LogError, LogId, LogState, Vote};
use super::front::{EntryLookup, Front, LogRequest};
use super::index::RecordLocation;
use super::record::{Record, decode};
use super::writer::start;
use quire_base::{Executor, Lane, limits};
use quire_disk::{Disk, DiskFile};

/// Records with at most this gap between them are read together.
const READ_GAP_BYTES_MAX: u64 = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// Preallocated size of a segment. A larger record gets a larger segment.
    pub segment_bytes: u64,
    /// Limit in bytes for the cache of the newest entries. Unwritten entries may exceed it.
    pub cache_bytes_max: usize,
    /// Last entry that the checkpoint covers. Damage in an old segment is ignored if the checkpoint
    /// covers all entries of that segment.
    pub covered: Option<LogId>,
}

impl Default for LogOptions {
    fn default() -> LogOptions {
        LogOptions {
            segment_bytes: limits::LOG_SEGMENT_BYTES,
            cache_bytes_max: limits::LOG_CACHE_BYTES_MAX,
            covered: None,
        }
    }
}

/// Counters since the log was opened.
#[derive(Default)]
pub struct LogMetrics {
    /// Number of written groups. A group is the records that share one write and one sync.
    pub groups: AtomicU64,
    pub records: AtomicU64,
    pub bytes: AtomicU64,
    /// Number of records in the largest group.
    pub group_records_max: AtomicU64,
    /// Number of failures to create the *spare*: the next segment, which is created before it is
    /// needed.
    pub spare_failures: AtomicU64,
    /// True while creating the next segment fails. The log can only fill its current segment.
    pub lacks_spare: AtomicBool,
    /// Function that is called with the duration of each sync, and the clock that measures it.
    pub on_sync: std::sync::OnceLock<(Arc<dyn quire_base::Clock>, OnSync)>,
}

type OnSync = Box<dyn Fn(std::time::Duration) + Send + Sync>;

/// Raft log of one node. Clones share it. It stops with the last clone or by [`Log::stop`].
#[derive(Clone)]
pub struct Log {
    inner: Arc<Inner>,
}

struct Inner {
    front: Arc<Mutex<Front>>,
    lane: Lane,
    metrics: Arc<LogMetrics>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Inner {
    fn stop(&self) {
        self.front.lock().stopped = true;
        // Wakes the writer for the calls that are still queued. `stopped` refuses new calls.
        self.lane.poke();
        self.lane.stop();
    }
}

impl Log {
    /// Opens the log of a data directory, or creates an empty one. All its content is then durable.
    pub fn open(
        disk: Arc<dyn Disk>,
        executor: Executor,
        options: LogOptions,
    ) -> Result<Log, LogError> {
        let metrics = Arc::new(LogMetrics::default());
        let (front, mut writer) = start(disk, options, metrics.clone())?;
        let lane = executor.lane("quire-log", move || writer.run_or_fail())?;
        Ok(Log { inner: Arc::new(Inner { front, lane, metrics }) })
    }

    /// State of the log, including calls that are not yet durable.
    pub fn state(&self) -> LogState {
        self.inner.front.lock().state
    }

    /// Last entry that is written and synced. While calls are still unwritten, the result can be
    /// `None` although older entries are durable.
    pub fn durable_last(&self) -> Option<LogId> {
        self.inner.front.lock().durable_last()
    }

    /// Returns the error that every call gets after the log has failed or stopped.
    pub fn ended(&self) -> Option<io::Error> {
        self.inner.front.lock().ended().map(|ended| ended.error())
    }

    /// Appends entries with consecutive indices after the last one. They can be read at once.
    /// `done` is called when they and all earlier calls are durable.
    pub fn append(&self, entries: Vec<Entry>, done: LogCallback) {
        self.call(LogRequest::Append(entries), done);
    }

    pub fn save_vote(&self, vote: Vote, done: LogCallback) {
        self.call(LogRequest::Vote(vote), done);
    }

    /// Drops all entries after `last_kept`; all entries if `None`.
    pub fn truncate_after(&self, last_kept: Option<LogId>, done: LogCallback) {
        self.call(LogRequest::TruncateAfter(last_kept), done);
    }

    /// Drops all entries up to `upto`. When `upto` is beyond the last entry, the log continues
    /// after `upto`. Fails if `upto` is above the limit of [`Log::set_purge_limit`].
    pub fn purge(&self, upto: LogId, done: LogCallback) {
        self.call(LogRequest::Purge(upto), done);
    }

    /// Stores the committed index, unless it is beyond the last entry. The index becomes durable
    /// with the next write, or when the log is stopped.
    pub fn save_committed(&self, committed: Option<LogId>) {
        let mut front = self.inner.front.lock();
        let before = front.state.committed;
        front.state.apply(&Record::Committed(committed));
        front.committed_is_new |= front.state.committed != before;
    }

    /// Reads consecutive entries in `from..to_exclusive`, up to about `bytes_max` bytes. Returns at
    /// least one entry if entry `from` exists. Blocks when the entries are not in memory.
    pub fn read(&self, from: u64, to_exclusive: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let EntryLookup { locations, cached } =
            self.inner.front.lock().find(from, to_exclusive, bytes_max);
        if locations.is_empty() {
            return Ok(cached);
        }
        let mut entries = Vec::with_capacity(locations.len() + cached.len());
        for run in locations.chunk_by(|(_, before, _), (_, after, _)| is_near(before, after)) {
            read_run(run, &mut entries)?;
        }
        entries.extend(cached);
        Ok(entries)
    }

    /// Reads as [`Log::read`] does, but only from memory. `None` when the disk is needed.
    pub fn read_cached(
        &self,
        from: u64,
        to_exclusive: u64,
        bytes_max: usize,
    ) -> Option<Vec<Entry>> {
        let EntryLookup { locations, cached } =
            self.inner.front.lock().find(from, to_exclusive, bytes_max);
        locations.is_empty().then_some(cached)
    }

    /// Sets the highest index that may be purged: the last entry that the durable checkpoint
    /// covers. Until this method is called, nothing may be purged.
    pub fn set_purge_limit(&self, index_max: Option<u64>) {
        self.inner.front.lock().purge_limit = index_max;
    }

    /// Bytes of the records from entry `index` to the end, including unwritten entries.
    pub fn bytes_since(&self, index: u64) -> u64 {
        self.inner.front.lock().bytes_since(index)
    }

    pub fn metrics(&self) -> &LogMetrics {
        &self.inner.metrics
    }

    /// Imitates a slow disk in a simulation, which cannot block in a sync. Calls with a higher
    /// number than `last` stay queued. `None` releases all calls.
    pub fn hold_calls_after(&self, last: Option<u64>) {
        self.inner.front.lock().held_after = last;
        self.inner.lane.poke();
    }

    /// Number of the newest call that is still in the queue.
    pub fn last_queued_call(&self) -> Option<u64> {
        self.inner.front.lock().queue.last().map(|call| call.number)
    }

    /// Makes all earlier calls durable, then ends the log. Every later call fails.
    pub fn stop(&self) {
        self.inner.stop();
    }

    fn call(&self, request: LogRequest, done: LogCallback) {
        let taken = self.inner.front.lock().call(request, done);
        match taken {
            Ok(()) => {
                self.inner.lane.poke();
            }
            Err((done, error)) => done(Err(error)),
        }
    }
}

/// True if two consecutive records are close enough for one read.
fn is_near(before: &RecordLocation, after: &RecordLocation) -> bool {
    let end = before.offset + before.bytes;
    before.segment == after.segment && (end..=end + READ_GAP_BYTES_MAX).contains(&after.offset)
}

/// Reads the entries of `run`, which is not empty, with one system call.
fn read_run(
    run: &[(u64, RecordLocation, Arc<dyn DiskFile>)],
    out: &mut Vec<Entry>,
) -> io::Result<()> {
    let (_, first, file) = &run[0];
    let (_, last, _) = &run[run.len() - 1];
    let bytes = usize::try_from(last.offset + last.bytes - first.offset)
        .map_err(|_| io::Error::from(io::ErrorKind::FileTooLarge))?;
    let mut buf = vec![0; bytes];
    let got = file.read_at(&mut buf, first.offset)?;
    buf.truncate(got);
    // The payloads share this buffer, so all entries of `run` need only one allocation.
    let buf = Bytes::from(buf);
    for (index, location, _) in run {
        let at = usize::try_from(location.offset - first.offset).unwrap_or(usize::MAX);
        let decoded =
            buf.get(at..).and_then(|rest| decode(rest, location.segment, location.offset));
        match decoded.map(|decoded| decoded.record) {
            Some(Record::Entry { id, kind, payload }) if id.index == *index => {
                out.push(Entry { id, kind, payload: buf.slice_ref(payload) });
            }
            _ => {
                let (segment, offset) = (location.segment, location.offset);
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    format!(
                        "entry {index} of the Raft log is damaged: segment {segment:016x}, byte \
                         {offset}"
                    ),
                ));
            }
        }
    }
    Ok(())
}
