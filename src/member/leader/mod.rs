//! Leadership of this member: whether it may write, and in which term. `lead` follows Raft's
//! elections, `propose` appends deltas to the log, `stamps` timestamps them, and `handover` makes
//! another member lead. Before a stop, `drain` lets open transactions end.

pub(super) mod drain;
pub(super) mod handover;
mod lead;
pub(super) mod propose;
mod stamps;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{Notify, watch};

use super::{Failure, Shared};
use crate::raft::lease::LeaseGuard;
use crate::raft::{ChangeFailure, Command, CommandOutcome, WriteFailure, command};
use quire_base::limits::COMMIT_TIMEOUT;
use quire_base::{MemberInfo, NodeId, Worker};
use stamps::{LogTimestamp, next_timestamp};

pub(crate) use stamps::TIMESTAMP_AHEAD_MAX_MS;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// Id and address of the leader: the node's one answer to "who leads?". This node names itself
    /// only while it accepts writes. It names nobody when it has heard no leader, or as the leader
    /// no quorum, for about two seconds.
    pub leader: Option<(NodeId, String)>,
    /// Term in which this node may execute writes.
    pub open_term: Option<u64>,
    pub members: Vec<MemberInfo>,
}

pub(crate) struct Leader {
    shared: Arc<Shared>,
    leadership: watch::Sender<Leadership>,
    /// Start of this node's leadership, in ms of the monotonic clock.
    leads_since_ms: AtomicU64,
    /// Wakes the task in `lead`, which then checks leadership again.
    reconfirmation: Arc<Notify>,
    /// The apply thread. Applies log entries and opens and closes write slots, one job at a time.
    apply: Worker,
    /// Wakes the proposer, the task that appends deltas to the log.
    published: Arc<Notify>,
    databases_polled: AtomicU64,
    /// Set while this node hands leadership over. The slots stay closed.
    paused: AtomicBool,
    /// Set after [`Leader::stop`] was called.
    stopping: AtomicBool,
    /// Keeps a restarted node out of elections until any lease from before the restart has expired.
    lease: Arc<LeaseGuard>,
    has_damaged_copy: AtomicBool,
    /// Locked until a new stamp is in the log, so that no entry overtakes its stamp.
    last_timestamp: tokio::sync::Mutex<Option<LogTimestamp>>,
    transactions: drain::TransactionDrain,
    /// A handover takes this lock for writing before it pauses writes. So a read lock delays it.
    handover: tokio::sync::RwLock<()>,
}

impl Leader {
    pub(crate) fn new(
        shared: Arc<Shared>,
        reconfirmation: Arc<Notify>,
        apply: Worker,
        lease: Arc<LeaseGuard>,
    ) -> Arc<Leader> {
        Arc::new(Leader {
            shared,
            leadership: watch::Sender::default(),
            leads_since_ms: AtomicU64::new(0),
            reconfirmation,
            apply,
            published: Arc::default(),
            databases_polled: AtomicU64::new(0),
            paused: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            lease,
            has_damaged_copy: AtomicBool::new(false),
            last_timestamp: tokio::sync::Mutex::default(),
            transactions: drain::TransactionDrain::default(),
            handover: tokio::sync::RwLock::default(),
        })
    }

    pub(crate) fn leadership(&self) -> Leadership {
        self.leadership.borrow().clone()
    }

    pub(crate) fn watch_leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    /// Returns the term in which this node may execute writes, else `NotLeader`.
    pub(crate) fn leading_term(&self) -> Result<u64, Failure> {
        self.leadership.borrow().open_term.ok_or(Failure::NotLeader)
    }

    pub(crate) fn check_leads(&self) -> Result<(), ChangeFailure> {
        self.leading_term().map(drop).map_err(|_| ChangeFailure::NotLeader)
    }

    pub(crate) fn leads_since(&self) -> Duration {
        Duration::from_millis(self.leads_since_ms.load(Ordering::Acquire))
    }

    /// Returns the id and address of the leader, unless this node leads.
    pub(crate) fn other_leader(&self) -> Option<(NodeId, String)> {
        self.leadership.borrow().leader.clone().filter(|(id, _)| *id != self.shared.id)
    }

    pub(crate) async fn wait_for_other_leader(&self) -> Option<(NodeId, String)> {
        let is_other =
            |now: &Leadership| matches!(now.leader, Some((id, _)) if id != self.shared.id);
        self.watch_leadership().wait_for(is_other).await.ok()?.leader.clone()
    }

    /// Waits until this node accepts writes or knows another leader, at most for `limit`.
    pub(crate) async fn wait_for_leader(&self, limit: Duration) {
        let mut leadership = self.watch_leadership();
        let known = leadership.wait_for(|now| now.leader.is_some());
        // A timeout is no error here: the caller looks up the leader afterwards.
        let _ = tokio::time::timeout(limit, known).await;
    }

    /// While there is an archive: makes sure that the log has a time for the next entry.
    async fn propose_timestamp(&self, term: u64) {
        if !self.shared.archiving.is_on() {
            return;
        }
        let mut last = self.last_timestamp.lock().await;
        let Some(stamp) = next_timestamp(*last, term, self.shared.env.clock.unix()) else { return };

        // A failure is not reported here: the next entry fails too, and its caller is told.
        let written = self.shared.core.write(command::timestamp(stamp.ms), term).await;
        *last = written.is_ok().then_some(stamp);
    }

    /// Appends a command that is not a delta and waits until it is applied.
    pub(crate) async fn propose(
        &self,
        command: Command,
        term: u64,
    ) -> Result<CommandOutcome, Failure> {
        self.propose_timestamp(term).await;
        let written = self.shared.core.write(command, term).await;
        let applied = async { written?.applied().await };
        match tokio::time::timeout(COMMIT_TIMEOUT, applied).await {
            Ok(Ok(outcomes)) => outcomes.first().copied().ok_or(Failure::LeadershipLost),
            Ok(Err(WriteFailure::NotAppended)) => Err(Failure::NotLeader),
            Ok(Err(WriteFailure::Unknown)) | Err(_) => Err(Failure::LeadershipLost),
        }
    }

    pub(crate) fn proposer(&self) -> &Arc<Notify> {
        &self.published
    }

    /// Returns how many times the proposer has checked a database for new deltas. A single INSERT
    /// should add only 1, however many databases there are.
    pub(crate) fn databases_polled(&self) -> u64 {
        self.databases_polled.load(Ordering::Relaxed)
    }

    /// Stops consensus on purpose, so that its end is no fatal error.
    pub(crate) async fn stop(&self) {
        self.stopping.store(true, Ordering::Release);
        self.shared.core.stop().await;
    }
}
