//! Values of the log: its entries and votes, its state, and its errors.

use bytes::Bytes;

use quire_base::Fate;

/// Position in the log, with the term of the leader that wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogId {
    pub term: u64,
    /// Index of the entry. The first entry of a cluster has index 0.
    pub index: u64,
}

/// Kind of an entry. Only `raft` knows the payload's meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum EntryKind {
    /// First entry of a new leader, without payload.
    Blank = 0,
    Command = 1,
    Membership = 2,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub id: LogId,
    pub kind: EntryKind,
    /// Bytes that the log does not interpret.
    pub payload: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    pub term: u64,
    /// Node that got the vote.
    pub node: u64,
    /// True when this node knows that a quorum granted the vote.
    pub committed: bool,
}

/// Callback of a call that changes the log. Runs once, when the change is durable or has failed.
pub type LogCallback = Box<dyn FnOnce(std::io::Result<()>) + Send>;

/// Content of a log without its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// Last purged entry.
    pub purged: Option<LogId>,
    /// Last entry, or the last purged one when no entry is left.
    pub last: Option<LogId>,
    pub vote: Option<Vote>,
    /// Last entry known to be committed. Never beyond `last`.
    pub committed: Option<LogId>,
}

impl LogState {
    /// True when nothing was ever recorded.
    pub fn is_empty(&self) -> bool {
        self.vote.is_none() && self.last.is_none()
    }

    /// Index of the next entry. `None` if the log has no entry and has purged none: then any index
    /// is allowed.
    pub fn next_index(&self) -> Option<u64> {
        self.last.map(|last| last.index + 1)
    }
}

pub(super) fn index_of(id: Option<LogId>) -> Option<u64> {
    id.map(|id| id.index)
}

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// A record that was already synced is unreadable or missing. So an interrupted write is not
    /// the cause.
    #[error(
        "segment {segment:016x} of the Raft log is damaged at byte {offset}, so entries \
         {first_index} to {last_index} and the votes there are lost on this node: remove this \
         member from the cluster, empty its data directory, and join the cluster again"
    )]
    Damaged {
        /// First entry that may be lost.
        first_index: u64,
        /// Last entry that may be lost, as far as known.
        last_index: u64,
        /// Number of the segment, as in its file's name.
        segment: u64,
        /// Position in the segment's file.
        offset: u64,
    },
    /// The newest segment is too short or missing, so the last records are lost.
    #[error(
        "the end of the Raft log is lost: segment {segment:016x} has {found} of {bytes} bytes, so \
         this node no longer knows its last votes and entries"
    )]
    EndLost {
        segment: u64,
        /// Bytes that are left. 0 when the segment is missing.
        found: u64,
        bytes: u64,
    },
    #[error(
        "the end of the Raft log is lost: segment {segment:016x} is damaged at byte {offset}, so \
         this node no longer knows its last votes and entries"
    )]
    EndDamaged { segment: u64, offset: u64 },
    #[error(
        "segment {segment:016x} of the Raft log has format {found}, but this version reads only \
         format 1: start the newer version"
    )]
    Format { segment: u64, found: u32 },
    #[error("the Raft log cannot be opened: {0}")]
    Io(#[from] std::io::Error),
}

impl LogError {
    /// Always fatal: a node cannot run without its log.
    pub fn fate(&self) -> Fate {
        Fate::Fatal
    }
}
