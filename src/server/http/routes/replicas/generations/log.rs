//! The frames of one generation of libSQL's replicas.
//!
//! A replica asks again for frames that its file has, after a kill or when two clients share the
//! file. It then compares their pages with its own. So the leader only appends to a log, and keeps
//! the pages that it has sent. Each answer appends one *part*: the pages that changed since the
//! part before, and at least page 1. The answer has all parts that the replica lacks.
//!
//! *Invariant*: the page of a frame has the same bytes in each answer. No two answers end at the
//! same frame.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use crate::server::http::request::ConnectionId;
use quire_store::pages::{PageNo, Snapshot};

/// Limit of the copied pages of one log.
const COPIED_PAGES_MAX: usize = 4096;

/// Limit of the snapshots of one log. Each one makes every commit a little slower.
const SNAPSHOTS_MAX: usize = 8;

/// Limit of a part's age. Its pages may hold content that was deleted since.
const AGE_MAX: Duration = Duration::from_secs(24 * 3600);

/// A request within this time after the answer that ended at its frame continues the same sync.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(2);

/// Answers after which a sync ends, if the next request comes on the last answer's connection.
const ROUNDS_SAME_CONNECTION: u32 = 2;

/// The same if it comes on another one. A proxy may open a connection for each request.
const ROUNDS_MAX: u32 = 16;

/// A replica is stuck after this many answers in a row that it has not stored.
const UNSTORED_MAX: u32 = 3;

/// Time that a replica may need to store an answer, and what each frame adds to that.
const STORE_TIME: Duration = Duration::from_secs(10);
const STORE_TIME_PER_FRAME: Duration = Duration::from_millis(5);

/// Within this time after storing an answer, a replica may still hold the lock of its file.
const FILE_LOCK_TIME: Duration = Duration::from_secs(1);

/// Some pages of one version, in ascending order.
pub(in crate::server::http) struct LogPart {
    pub pages: Vec<PageNo>,
    /// True when these are all pages, because the replica may lack any.
    pub is_whole: bool,
    pub content: PartContent,
    pub version: u64,
    pub made: Instant,
}

pub(in crate::server::http) enum PartContent {
    /// The bytes of the pages, with their share of the node's limit of copied pages.
    Copied {
        bytes: Vec<u8>,
        _room: OwnedSemaphorePermit,
    },
    Snapshot(Arc<Snapshot>),
}

impl LogPart {
    fn frames(&self) -> u32 {
        self.pages.len().try_into().unwrap_or(u32::MAX)
    }

    fn is_readable(&self) -> bool {
        match &self.content {
            PartContent::Copied { .. } => true,
            PartContent::Snapshot(snapshot) => snapshot.check().is_ok(),
        }
    }
}

/// The last frame of an answer.
struct AnswerEnd {
    version: u64,
    /// Number of frames that the replica had before the answer.
    from: u32,
    round: SyncRound,
    /// When the frame was sent. `None` before that, and once the replica has asked for more.
    sent: Option<Instant>,
}

/// One answer of a sync. A replica asks until it gets no frames, which would never happen while
/// others write. So the leader ends a sync after some rounds, although there are newer commits.
#[derive(Clone, Copy)]
pub(in crate::server::http) struct SyncRound {
    /// Counts from 1.
    number: u32,
    connection: ConnectionId,
}

impl SyncRound {
    /// True when the sync ends with the next request. If that comes on another connection, it may
    /// begin a new sync, after a crash or an error. Such a sync must have all commits.
    fn is_last(self, next: ConnectionId) -> bool {
        self.number >= if next == self.connection { ROUNDS_SAME_CONNECTION } else { ROUNDS_MAX }
    }
}

/// Counts the answers that began at one frame, and that no replica seems to have stored: none has
/// asked for the frames after them.
struct UnstoredAnswers {
    count: u32,
    /// When the replica should have stored the last one that was counted.
    due: Instant,
}

pub(in crate::server::http) enum FrameGap {
    Nothing,
    Frames(SyncRound),
    /// Frames that the log no longer has.
    Forgotten,
    /// No answer has ended at the replica's last frame, so it has not followed this log.
    Unknown,
}

#[derive(Default)]
pub(in crate::server::http) struct FrameLog {
    /// Version that a replica without frames has at least. `None` if it may lack any page.
    base: Option<u64>,
    /// By number of frames.
    ends: BTreeMap<u32, AnswerEnd>,
    /// The newest parts, without a gap.
    parts: VecDeque<Arc<LogPart>>,
    /// Number of frames before `parts`.
    forgotten: u32,
    /// By the number of frames that the replica had.
    unstored: BTreeMap<u32, UnstoredAnswers>,
    /// When a replica has last shown that it stored an answer.
    stored: Option<Instant>,
    /// Number of replicas that were sent to this generation, and have not asked for frames yet.
    expected: u32,
}

impl FrameLog {
    pub(super) fn new(base: Option<u64>) -> FrameLog {
        FrameLog { base, ..FrameLog::default() }
    }

    pub(super) fn frames(&self) -> u32 {
        self.ends.last_key_value().map_or(0, |(end, _)| *end)
    }

    /// The next part must have the pages that changed after this version, or else all pages.
    pub(in crate::server::http) fn version(&self) -> Option<u64> {
        self.ends.last_key_value().map_or(self.base, |(_, end)| Some(end.version))
    }

    /// Returns what a replica with `frame_count` frames lacks of the version `now`.
    pub(super) fn missing(
        &mut self,
        frame_count: u32,
        now: u64,
        connection: ConnectionId,
    ) -> FrameGap {
        let followed = self.record_stored(frame_count);
        let version = match self.ends.get(&frame_count) {
            Some(end) => Some(end.version),
            None if frame_count == 0 => self.base,
            None => return FrameGap::Unknown,
        };
        if version == Some(now) || followed.is_some_and(|round| round.is_last(connection)) {
            return FrameGap::Nothing;
        }

        if frame_count < self.forgotten
            || !self.parts_after(frame_count).all(|part| part.is_readable())
        {
            return FrameGap::Forgotten;
        }
        FrameGap::Frames(SyncRound {
            number: followed.map_or(1, |round| round.number + 1),
            connection,
        })
    }

    /// Records that a replica empties its write-ahead log, and will then ask for the first frames.
    pub(super) fn expect_replica(&mut self) {
        self.expected = self.expected.saturating_add(1);
    }

    /// Records a request for the first frames. Returns false if no replica was expected.
    pub(super) fn receive_replica(&mut self) -> bool {
        let was_expected = self.expected > 0;
        self.expected = self.expected.saturating_sub(1);
        was_expected
    }

    /// Records that a replica has stored `frame_count` frames. Returns the round of the answer that
    /// brought them, if it has only just been sent.
    pub(super) fn record_stored(&mut self, frame_count: u32) -> Option<SyncRound> {
        let end = self.ends.get_mut(&frame_count)?;
        let sent = end.sent.take()?;
        self.unstored.remove(&end.from);
        self.stored = Some(Instant::now());
        (sent.elapsed() < FOLLOWS_WITHIN).then_some(end.round)
    }

    /// True when a replica with `frame_count` frames fails to store one answer after the other.
    pub(super) fn is_stuck(&self, frame_count: u32) -> bool {
        let unstored = self.unstored.get(&frame_count);
        unstored.is_some_and(|it| it.count == UNSTORED_MAX && it.due <= Instant::now())
    }

    /// Appends `part` for a replica with `frame_count` frames. Returns the parts of its answer, and
    /// the frame at which that ends.
    pub(in crate::server::http) fn append(
        &mut self,
        part: LogPart,
        frame_count: u32,
        round: SyncRound,
    ) -> (Vec<Arc<LogPart>>, u32) {
        let end = self.frames().saturating_add(part.frames());
        self.ends
            .insert(end, AnswerEnd { version: part.version, from: frame_count, round, sent: None });
        self.parts.push_back(Arc::new(part));

        let mut answer: Vec<_> = self.parts_after(frame_count).cloned().collect();
        answer.reverse();
        self.forget_old_parts();
        (answer, end)
    }

    /// Records that the last frame of an answer is being sent.
    pub(in crate::server::http) fn record_sent(&mut self, frame: u32) {
        let Some(end) = self.ends.get_mut(&frame) else { return };
        let now = Instant::now();
        end.sent = Some(now);

        // A client also fails while another one stores frames in the same file. That is transient,
        // and a repair would harm both: each must lock the file for a new generation.
        if self.stored.is_some_and(|at| at.elapsed() < FILE_LOCK_TIME) {
            return;
        }
        let unstored =
            self.unstored.entry(end.from).or_insert(UnstoredAnswers { count: 0, due: now });
        if unstored.count < UNSTORED_MAX {
            unstored.count += 1;
            unstored.due = now + STORE_TIME + STORE_TIME_PER_FRAME * (frame - end.from);
        }
    }

    pub(super) fn forget_old_parts(&mut self) {
        let mut copied = 0;
        let mut snapshots = 0;
        let fits = |part: &&Arc<LogPart>| {
            match part.content {
                PartContent::Copied { .. } => copied += part.pages.len(),
                PartContent::Snapshot(_) => snapshots += 1,
            }
            copied <= COPIED_PAGES_MAX
                && snapshots <= SNAPSHOTS_MAX
                && part.made.elapsed() < AGE_MAX
        };
        let kept = self.parts.iter().rev().take_while(fits).count();

        let surplus = self.parts.len() - kept;
        self.forgotten += self.parts.drain(..surplus).map(|part| part.frames()).sum::<u32>();
    }

    /// Returns the parts after the first `frame_count` frames, the newest first.
    fn parts_after(&self, frame_count: u32) -> impl Iterator<Item = &Arc<LogPart>> {
        let count = self.ends.range(frame_count.saturating_add(1)..).count();
        self.parts.iter().rev().take(count)
    }
}
