//! State that callers of the log share with the writer's thread (the *lane*, `writer.rs`), under
//! one lock that is held briefly. Contains the queue of calls, a cache of the newest entries, and
//! the disk positions of the written entries. A *call* is a request to append, store a vote,
//! truncate or purge. A call changes this state at once, before the call is durable.
//!
//! *Invariant*: an entry that is not yet written is in the cache.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

use super::entry::{Entry, LogCallback, LogId, LogState, Vote, index_of};
use super::index::{Index, RecordLocation};
use super::record::{INDEX_LIMIT, PAYLOAD_BYTES_MAX, Record, record_bytes};
use quire_disk::DiskFile;

/// Memory of a cached entry in addition to its payload.
const CACHED_ENTRY_BYTES: usize = 96;

pub(super) enum LogRequest {
    Append(Vec<Entry>),
    Vote(Vote),
    TruncateAfter(Option<LogId>),
    Purge(LogId),
}

pub(super) struct QueuedCall {
    pub request: LogRequest,
    pub done: LogCallback,
    pub number: u64,
}

/// Reason why the log takes no more calls.
#[derive(Clone)]
pub(super) struct CloseReason {
    kind: io::ErrorKind,
    text: String,
}

impl CloseReason {
    pub(super) fn failed(error: &io::Error) -> CloseReason {
        let text = format!(
            "the Raft log is closed, because a write to it failed: {error}. Check the disk, then \
             restart this node"
        );
        CloseReason { kind: error.kind(), text }
    }

    fn stopped() -> CloseReason {
        CloseReason { kind: io::ErrorKind::BrokenPipe, text: "the Raft log is stopped".to_owned() }
    }

    pub(super) fn error(&self) -> io::Error {
        io::Error::new(self.kind, self.text.clone())
    }
}

struct Cached {
    entry: Entry,
    /// Number of the call that appended the entry.
    call: u64,
}

/// Result of [`Front::find`]: the disk positions of the entries that are not cached, and the cached
/// entries that follow them.
#[derive(Default)]
pub(super) struct EntryLookup {
    pub locations: Vec<(u64, RecordLocation, Arc<dyn DiskFile>)>,
    pub cached: Vec<Entry>,
}

/// State that the callers of the log share with its writer thread.
#[derive(Default)]
pub(super) struct Front {
    pub state: LogState,
    pub queue: Vec<QueuedCall>,
    /// True when `state.committed` has changed since the lane last took it for writing.
    pub committed_is_new: bool,
    pub failed: Option<CloseReason>,
    pub stopped: bool,
    /// In a simulation: number of the last call that the lane may take.
    pub held_after: Option<u64>,
    pub purge_limit: Option<u64>,
    pub index: Index,
    pub segments: BTreeMap<u64, Arc<dyn DiskFile>>,
    calls: u64,
    /// Number of the last call that is written and synced.
    calls_written: u64,
    cache: VecDeque<Cached>,
    cache_bytes: usize,
    cache_bytes_max: usize,
}

impl Front {
    pub(super) fn new(
        state: LogState,
        index: Index,
        segments: BTreeMap<u64, Arc<dyn DiskFile>>,
        cache_bytes_max: usize,
    ) -> Front {
        Front { state, index, segments, cache_bytes_max, ..Front::default() }
    }

    pub(super) fn ended(&self) -> Option<CloseReason> {
        self.failed.clone().or_else(|| self.stopped.then(CloseReason::stopped))
    }

    /// Checks a call and queues it. Returns `done` and the reason if the call is invalid, or if the
    /// log has failed or stopped.
    pub(super) fn call(
        &mut self,
        request: LogRequest,
        done: LogCallback,
    ) -> Result<(), (LogCallback, io::Error)> {
        if let Some(ended) = self.ended() {
            return Err((done, ended.error()));
        }
        if let Err(refusal) = self.check(&request) {
            return Err((done, io::Error::new(io::ErrorKind::InvalidInput, refusal)));
        }
        self.calls += 1;
        match &request {
            LogRequest::Append(entries) => {
                self.cache.reserve(entries.len());
                for entry in entries {
                    self.cache_bytes += cached_bytes(entry);
                    self.cache.push_back(Cached { entry: entry.clone(), call: self.calls });
                }
                if let Some(last) = entries.last() {
                    self.state.last = Some(last.id);
                }
            }
            LogRequest::Vote(vote) => self.state.vote = Some(*vote),
            LogRequest::TruncateAfter(last_kept) => {
                self.state.apply(&Record::TruncateAfter(*last_kept));
                let keep = index_of(*last_kept);
                let is_dropped = |cached: &mut Cached| Some(cached.entry.id.index) > keep;
                while let Some(dropped) = self.cache.pop_back_if(is_dropped) {
                    self.cache_bytes -= cached_bytes(&dropped.entry);
                }
            }
            LogRequest::Purge(upto) => {
                self.state.apply(&Record::Purge(*upto));
                let is_dropped = |cached: &mut Cached| cached.entry.id.index <= upto.index;
                while let Some(dropped) = self.cache.pop_front_if(is_dropped) {
                    self.cache_bytes -= cached_bytes(&dropped.entry);
                }
            }
        }
        self.queue.push(QueuedCall { request, done, number: self.calls });
        Ok(())
    }

    fn check(&self, request: &LogRequest) -> Result<(), String> {
        match request {
            LogRequest::Append(entries) => {
                let mut next = self.state.next_index();
                for entry in entries {
                    if entry.id.index >= INDEX_LIMIT {
                        return Err(format!("entry {}: the index is too large", entry.id.index));
                    }
                    if let Some(next) = next.filter(|next| *next != entry.id.index) {
                        let got = entry.id.index;
                        return Err(format!(
                            "entry {got} does not follow the log: expected entry {next}"
                        ));
                    }
                    if entry.payload.len() > PAYLOAD_BYTES_MAX {
                        return Err(format!("entry {} is too large", entry.id.index));
                    }
                    next = Some(entry.id.index + 1);
                }
                Ok(())
            }
            LogRequest::Vote(_) => Ok(()),
            LogRequest::TruncateAfter(last_kept) => {
                let kept = index_of(*last_kept);
                if kept < index_of(self.state.purged) {
                    return Err(format!(
                        "cannot truncate the log after {last_kept:?}: later entries are purged"
                    ));
                }
                if kept > index_of(self.state.last) {
                    return Err(format!(
                        "cannot truncate the log after {last_kept:?}: the log ends earlier"
                    ));
                }
                Ok(())
            }
            LogRequest::Purge(upto) if Some(upto.index) <= index_of(self.state.purged) => Ok(()),
            LogRequest::Purge(upto) if Some(upto.index) > self.purge_limit => Err(format!(
                "entry {} cannot be purged: the durable checkpoint covers {}",
                upto.index,
                self.purge_limit
                    .map_or("no entry".to_owned(), |max| format!("entries up to {max}"))
            )),
            LogRequest::Purge(upto) if upto.index >= INDEX_LIMIT => {
                Err(format!("cannot purge up to entry {}: the index is too large", upto.index))
            }
            LogRequest::Purge(_) => Ok(()),
        }
    }

    /// Last entry that is written and synced. While calls are still unwritten, only the cache is
    /// searched. So the result can be `None` although older entries are durable.
    pub(super) fn durable_last(&self) -> Option<LogId> {
        if self.calls_written == self.calls {
            return self.state.last;
        }
        let mut newest_first = self.cache.iter().rev();
        let written = newest_first.find(|cached| cached.call <= self.calls_written);
        written.map(|cached| cached.entry.id)
    }

    /// Called when the lane has written and synced all calls up to `call`.
    pub(super) fn mark_written(&mut self, call: u64) {
        self.calls_written = self.calls_written.max(call);
        while self.cache_bytes > self.cache_bytes_max
            && let Some(oldest) = self.cache.pop_front_if(|it| it.call <= self.calls_written)
        {
            self.cache_bytes -= cached_bytes(&oldest.entry);
        }
    }

    /// Finds the entries in `from..to_exclusive`, up to `bytes_max` bytes of records. If entry
    /// `from` exists, it is included even when it alone exceeds `bytes_max`.
    pub(super) fn find(&self, from: u64, to_exclusive: u64, bytes_max: usize) -> EntryLookup {
        let mut found = EntryLookup::default();
        let purged = index_of(self.state.purged);
        let to = self.state.next_index().unwrap_or(0).min(to_exclusive);
        if Some(from) <= purged || from >= to {
            return found;
        }
        let cached_from = self.cache.front().map_or(to, |oldest| oldest.entry.id.index);
        let mut bytes = 0_usize;
        for index in from..to.min(cached_from) {
            let Some(location) = self.index.get(index) else { return found };
            let Some(file) = self.segments.get(&location.segment) else { return found };
            bytes = bytes.saturating_add(usize::try_from(location.bytes).unwrap_or(usize::MAX));
            if bytes > bytes_max && !found.locations.is_empty() {
                return found;
            }
            found.locations.push((index, location, file.clone()));
        }
        let skip = usize::try_from(from.saturating_sub(cached_from)).unwrap_or(usize::MAX);
        for Cached { entry, .. } in self.cache.iter().skip(skip) {
            bytes = bytes.saturating_add(record_bytes(entry.payload.len()));
            let some = !found.locations.is_empty() || !found.cached.is_empty();
            if entry.id.index >= to || (bytes > bytes_max && some) {
                break;
            }
            found.cached.push(entry.clone());
        }
        found
    }

    /// Bytes of the records from entry `index` on.
    pub(super) fn bytes_since(&self, index: u64) -> u64 {
        // Adds the entries that are not written yet. They are few, so the scan is cheap.
        let unwritten = self.cache.iter().rev();
        let unwritten = unwritten
            .take_while(|cached| cached.call > self.calls_written && cached.entry.id.index >= index)
            .filter(|cached| self.index.get(cached.entry.id.index).is_none())
            .map(|cached| record_bytes(cached.entry.payload.len()) as u64);
        self.index.bytes_since(index) + unwritten.sum::<u64>()
    }
}

fn cached_bytes(entry: &Entry) -> usize {
    entry.payload.len() + CACHED_ENTRY_BYTES
}
