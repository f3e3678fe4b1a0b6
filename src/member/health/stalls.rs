//! What a member does about stalled disks. While its own is stalled, it keeps telling the others,
//! and asks about theirs. It is *dispensable* if the other voters with working disks are a
//! majority.
//!
//! *Invariant*: a stall makes only a dispensable member hand over or fail its readiness probe. A
//! stalled member cannot store a vote, so without that majority nobody could be elected.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::{join_all, join4};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::member::disk_inquiry::{ANSWER_MAX, DiskState};
use crate::member::disk_watch::{STALL_AFTER, TICK};
use crate::member::leader::handover::TRANSFER_MAX;
use crate::member::{Alarm, Leader, Shared};
use quire_base::{NodeId, quorum};

/// Time for which another member's report of its stall counts.
const REPORT_LASTS: Duration = ANSWER_MAX.saturating_mul(2);

/// Pause between two attempts of a handover, each of which stops the writes.
const HANDOVER_PAUSE: Duration = Duration::from_secs(10);

pub(crate) struct Stalls {
    shared: Arc<Shared>,
    leader: Arc<Leader>,
    /// The other members with a stalled disk, and when each has last said so.
    reports: Mutex<BTreeMap<NodeId, Instant>>,
    is_dispensable: AtomicBool,
}

impl Stalls {
    pub(crate) fn new(shared: Arc<Shared>, leader: Arc<Leader>) -> Arc<Stalls> {
        let is_dispensable = AtomicBool::new(false);
        Arc::new(Stalls { shared, leader, reports: Mutex::default(), is_dispensable })
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let watch = self.shared.disk_watch.run(&self.shared.log);
        join4(watch, self.report_own(), self.warn_of_others(), self.run_handovers()).await;
    }

    /// Answers `PeerQuestion::Disk`.
    pub(crate) async fn answer_disk(&self, from: NodeId, body: &[u8]) -> Bytes {
        if DiskState::decode(body) == Some(DiskState::Hangs)
            && self.shared.find_member(from).is_some()
        {
            self.reports.lock().insert(from, Instant::now());
        } else {
            self.reports.lock().remove(&from);
        }
        self.shared.test_own_disk().await.encode()
    }

    /// Describes the stall of this member's disk, if there is one.
    pub(crate) fn own_stall(&self) -> Option<String> {
        let seconds = STALL_AFTER.as_secs();
        let text = || format!("its disk is stalled: a write or sync has hung for over {seconds} s");
        self.shared.disk_watch.is_stalled().then(text)
    }

    /// True if this member's disk is stalled, and the others can do without it.
    pub(super) fn is_dispensable(&self) -> bool {
        self.shared.disk_watch.is_stalled() && self.is_dispensable.load(Ordering::Relaxed)
    }

    pub(super) fn why_out_of_service(&self) -> Option<String> {
        self.own_stall().filter(|_| self.is_dispensable())
    }

    /// Names the voters with stalled disks, if the rest is no majority.
    pub(super) fn why_no_majority(&self) -> Option<String> {
        let mut stalled = self.shared.voters();
        let voters = stalled.len();
        stalled.retain(|id| self.is_stalled(*id));
        let is_too_many =
            !stalled.is_empty() && voters - stalled.len() < quorum::votes_needed(voters);
        is_too_many.then(|| {
            format!("the disks of the voters {stalled:?} are stalled, and the rest is no majority")
        })
    }

    /// Names another voter with a stalled disk. It runs, but does not count for a quorum.
    pub(crate) fn why_no_restarts(&self) -> Option<String> {
        let mut voters = self.shared.voters().into_iter();
        let id = voters.find(|id| *id != self.shared.id && self.is_stalled(*id))?;
        Some(format!("the disk of member {id} is stalled: repair it before you stop another voter"))
    }

    fn is_stalled(&self, id: NodeId) -> bool {
        if id == self.shared.id {
            return self.shared.disk_watch.is_stalled();
        }
        self.reports.lock().contains_key(&id)
    }

    async fn report_own(&self) {
        let node = self.shared.id;
        loop {
            sleep(TICK).await;
            let Some(stall) = self.own_stall() else { continue };
            tracing::error!(node, "this node is not healthy, because {stall}");

            while self.shared.disk_watch.is_stalled() {
                let has_majority = self.find_working_majority().await.is_some();
                self.is_dispensable.store(has_majority, Ordering::Relaxed);
                sleep(TICK).await;
            }

            self.is_dispensable.store(false, Ordering::Relaxed);
            tracing::info!(node, "this node's disk works again");
            // Each question also tells the state of this disk, so this withdraws the report of the
            // stall.
            self.find_working_majority().await;
        }
    }

    /// Asks all other members. Returns the voters whose disks work, if they are a majority.
    async fn find_working_majority(&self) -> Option<BTreeMap<NodeId, DiskState>> {
        let asked = self.shared.others().into_iter().map(|member| async move {
            let state = self.shared.ask_about_disk(member.id).await?;
            (member.votes() && state.works()).then_some((member.id, state))
        });
        let working: BTreeMap<_, _> = join_all(asked).await.into_iter().flatten().collect();
        (working.len() >= quorum::votes_needed(self.shared.voters().len())).then_some(working)
    }

    async fn warn_of_others(&self) {
        loop {
            sleep(TICK).await;
            self.reports.lock().retain(|_, at| at.elapsed() < REPORT_LASTS);
            let describe = |id: &NodeId| format!("the disk of member {id} is stalled");
            let stalls: Vec<String> = self.reports.lock().keys().map(describe).collect();
            let warning = (!stalls.is_empty()).then(|| stalls.join(", "));

            // The stalled member may be unable to log this itself, if its log file is on that disk.
            if let Some(text) = &warning
                && warning != self.shared.alarms.text(Alarm::MemberDisks)
            {
                tracing::warn!("{text}");
            }
            self.shared.alarms.report(Alarm::MemberDisks, warning);
        }
    }

    async fn run_handovers(&self) {
        loop {
            sleep(TICK).await;
            // `leading_term` would not do: a stalled leader may have closed its write slots. After
            // a handover it cannot store the new term and seems to lead, but hears no quorum.
            let core = &self.shared.core;
            if !self.is_dispensable() || core.leads_in().is_none() || core.is_cut_off() {
                continue;
            }
            let Some(to) = self.find_healthier_voter().await else { continue };

            tracing::warn!(to, "handing leadership over, because this node's disk is stalled");
            self.leader.hand_over(to, TRANSFER_MAX).await;
            self.leader.resume_writes();
            sleep(HANDOVER_PAUSE).await;
        }
    }

    async fn find_healthier_voter(&self) -> Option<NodeId> {
        let working = self.find_working_majority().await?;
        // Skip recently stalled disks, so that leadership does not flap.
        let mut candidates = self.shared.core.successors();
        candidates.retain(|id| working.get(id) == Some(&DiskState::Works));
        let successor = self.leader.find_successor(&candidates, Duration::ZERO).await.ok()?;
        self.shared.disk_watch.is_stalled().then_some(successor)
    }
}
