//! openraft's log storage over [`quire_store::log::Log`]. The log gives every guarantee that
//! openraft asks for. This module converts types, and waits for the log where openraft requires it.
//! It refuses to truncate committed entries. It reads entries in batches.
//!
//! An append returns at once, and its entries are readable. openraft is notified when they are
//! durable. Saving a vote and truncating the log return only when the change is durable, because
//! openraft relies on that. A purge and saving the committed index do not wait for the disk. If
//! they did, openraft would handle no heartbeats meanwhile, and a slow disk could cause an
//! election.
//!
//! Reads are bounded by bytes. Entries that are not in memory are read on another thread.
//!
//! *Invariant*: no system call on a file is made on the asynchronous runtime. A stream of entries
//! holds at most one batch in memory. Only `try_get_log_entries` collects a whole range.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use futures::stream::{self, Stream};
use openraft::OptionalSend;
use openraft::errors::LeaderChanged;
use openraft::storage::{
    IOFlushed, LeaderBoundedStreamError, LeaderBoundedStreamResult, LogState, RaftLogReader,
    RaftLogStorage,
};
use tokio::sync::oneshot;

use super::campaigns::Campaigns;
use super::types::{
    RaftEntry, RaftLeaderId, RaftLogId, RaftVote, TypeConfig, log_entry, log_id, log_vote,
    raft_entry, raft_log_id, raft_vote,
};
use quire_base::{Executor, limits};
use quire_store::log::{Log, LogCallback, LogId};

/// The log as openraft uses it. Clones share the log.
#[derive(Clone)]
pub(crate) struct LogStore {
    log: Log,
    executor: Executor,
    campaigns: Arc<Campaigns>,
}

impl LogStore {
    pub(crate) fn new(log: Log, executor: Executor) -> LogStore {
        LogStore { log, executor, campaigns: Arc::default() }
    }

    /// Reports each new vote to `campaigns`.
    pub(crate) fn with_campaigns(self, campaigns: Arc<Campaigns>) -> LogStore {
        LogStore { campaigns, ..self }
    }

    /// Reads the first entries of `from..to`. Returns at least one entry if the range has any.
    async fn batch(&self, from: u64, to: u64) -> io::Result<Vec<RaftEntry>> {
        let bytes_max = limits::LOG_READ_BYTES_MAX;
        let entries = match self.log.read_cached(from, to, bytes_max) {
            Some(entries) => entries,
            None => {
                let log = self.log.clone();
                let read = self.executor.blocking(move || log.read(from, to, bytes_max)).await;
                read.unwrap_or_else(|| Err(io::Error::other("the node is stopping")))?
            }
        };
        entries.into_iter().map(raft_entry).collect()
    }

    /// Part of `range` that the log has: first index, and index after the last.
    fn clamp(&self, range: &impl RangeBounds<u64>) -> (u64, u64) {
        let state = self.log.state();
        let from = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let to = end_of(range);
        let first = match state.purged {
            Some(purged) => purged.index + 1,
            // A cluster's log begins at index 0, but openraft's storage tests begin at 1. So the
            // first index is 1 if the log has no entry 0.
            None => {
                let zero = self.log.read_cached(0, 1, 0);
                u64::from(zero.is_some_and(|entries| entries.is_empty()))
            }
        };
        (from.max(first), to.min(state.last.map_or(0, |id| id.index + 1)))
    }

    /// Makes a call to the log and waits until its effect is durable.
    async fn durable(&self, call: impl FnOnce(&Log, LogCallback)) -> io::Result<()> {
        let (notify, receiver) = oneshot::channel();
        call(&self.log, Box::new(move |result| drop(notify.send(result))));
        receiver.await.unwrap_or_else(|_| Err(io::Error::other("the log has stopped")))
    }

    /// Fails unless the last saved vote is for `leader` and a quorum has granted that vote.
    fn check_leader(&self, leader: &RaftLeaderId) -> Result<(), LeaderChanged<TypeConfig>> {
        let vote = self.log.state().vote.map(raft_vote);
        match vote {
            Some(vote) if vote.committed && vote.leader_id == *leader => Ok(()),
            vote => Err(LeaderChanged::new(*leader, vote)),
        }
    }
}

fn end_of(range: &impl RangeBounds<u64>) -> u64 {
    match range.end_bound() {
        Bound::Included(index) => index.saturating_add(1),
        Bound::Excluded(index) => *index,
        Bound::Unbounded => u64::MAX,
    }
}

struct LogCursor {
    store: LogStore,
    batch: std::vec::IntoIter<RaftEntry>,
    next: u64,
    end: u64,
}

impl LogCursor {
    fn new(store: &LogStore, range: &impl RangeBounds<u64>) -> LogCursor {
        let (next, end) = store.clamp(range);
        LogCursor { store: store.clone(), batch: Vec::new().into_iter(), next, end }
    }

    /// Returns the next entry; `None` at the end of the range or of the log. If `leader` is given,
    /// checks before and after each read of the log that this leader is still current, and fails
    /// otherwise.
    async fn advance(
        &mut self,
        leader: Option<&RaftLeaderId>,
    ) -> Result<Option<RaftEntry>, LeaderBoundedStreamError<TypeConfig>> {
        if let Some(entry) = self.batch.next() {
            return Ok(Some(entry));
        }
        if self.next >= self.end {
            return Ok(None);
        }
        let check = || leader.map_or(Ok(()), |leader| self.store.check_leader(leader));
        check()?;
        let batch = self.store.batch(self.next, self.end).await?;
        check()?;
        self.next += batch.len() as u64;
        self.batch = batch.into_iter();
        Ok(self.batch.next())
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn leader_bounded_stream<RB>(
        &mut self,
        leader: RaftLeaderId,
        range: RB,
    ) -> impl Stream<Item = LeaderBoundedStreamResult<TypeConfig>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let cursor = LogCursor::new(self, &range);
        Box::pin(stream::unfold(Some((cursor, leader)), |at| async move {
            let (mut cursor, leader) = at?;
            match cursor.advance(Some(&leader)).await {
                Ok(entry) => Some((Ok(entry?), Some((cursor, leader)))),
                Err(error) => Some((Err(error), None)),
            }
        }))
    }

    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<RaftEntry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let cursor = LogCursor::new(self, &range);
        let end = end_of(&range);
        Box::pin(stream::unfold(Some(cursor), move |cursor| async move {
            let mut cursor = cursor?;
            match cursor.advance(None).await {
                Ok(Some(entry)) => Some((Ok(entry), Some(cursor))),
                // The log ends before the range does. If the log has failed or stopped, it may lack
                // committed entries, so the stream returns the log's error. Without an error,
                // openraft would count the whole range as applied.
                Ok(None) if cursor.next < end => Some((Err(cursor.store.log.ended()?), None)),
                Ok(None) => None,
                Err(LeaderBoundedStreamError::IoError(error)) => Some((Err(error), None)),
                Err(error) => Some((Err(io::Error::other(error.to_string())), None)),
            }
        }))
    }

    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<RaftEntry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (mut next, end) = self.clamp(&range);
        let mut entries = Vec::new();
        while next < end {
            let batch = self.batch(next, end).await?;
            if batch.is_empty() {
                break;
            }
            next += batch.len() as u64;
            entries.extend(batch);
        }
        Ok(entries)
    }

    async fn read_vote(&mut self) -> io::Result<Option<RaftVote>> {
        Ok(self.log.state().vote.map(raft_vote))
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> io::Result<Vec<RaftEntry>> {
        self.batch(start, end).await
    }
}

/// Reports the result of an append to openraft. Reports an error when it is dropped without a
/// result, for example in a panic.
struct FlushCallback(Option<IOFlushed<TypeConfig>>);

impl FlushCallback {
    fn notify(mut self, result: io::Result<()>) {
        if let Some(flushed) = self.0.take() {
            flushed.io_completed(result);
        }
    }
}

impl Drop for FlushCallback {
    fn drop(&mut self) {
        if let Some(flushed) = self.0.take() {
            flushed.io_completed(Err(io::Error::other("the Raft log dropped an append")));
        }
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.log.state();
        Ok(LogState {
            last_purged_log_id: state.purged.map(raft_log_id),
            last_log_id: state.last.map(raft_log_id),
        })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &RaftVote) -> io::Result<()> {
        let vote = log_vote(vote);
        self.campaigns.record_vote_storing(vote);
        self.durable(|log, done| log.save_vote(vote, done)).await?;
        self.campaigns.record_vote_stored(vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<RaftLogId>) -> io::Result<()> {
        self.log.save_committed(committed.as_ref().map(log_id));
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<RaftLogId>> {
        Ok(self.log.state().committed.map(raft_log_id))
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().map(log_entry).collect();
        let flushed = FlushCallback(Some(flushed));
        self.log.append(entries, Box::new(move |result| flushed.notify(result)));
        Ok(())
    }

    async fn truncate_after(&mut self, last_kept: Option<RaftLogId>) -> io::Result<()> {
        let last_kept = last_kept.as_ref().map(log_id);
        let index = |id: Option<LogId>| id.map(|id| id.index);
        let state = self.log.state();
        if index(last_kept) >= index(state.last) {
            return Ok(());
        }
        if index(last_kept) < index(state.committed) {
            let dropped = index(last_kept).map_or(0, |kept| kept + 1);
            return Err(io::Error::other(format!(
                "the leader has lost entry {dropped}, which was committed. This node stops to keep \
                 its copy, which may be the only one: back up this data directory, and check the \
                 leader's"
            )));
        }
        self.durable(|log, done| log.truncate_after(last_kept, done)).await
    }

    /// Starts a purge without waiting for the disk. An invalid purge fails at once. A crash may
    /// undo a purge, which only leaves unneeded entries. If the log fails, the next append returns
    /// the error.
    async fn purge(&mut self, upto: RaftLogId) -> io::Result<()> {
        let (notify, mut receiver) = oneshot::channel();
        self.log.purge(log_id(&upto), Box::new(move |result| drop(notify.send(result))));
        receiver.try_recv().unwrap_or(Ok(()))
    }
}
