//! Handover of leadership: which member may take it, the pause of writes, and the transfer.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::try_join;
use futures::stream::{FuturesOrdered, StreamExt as _};
use tokio::sync::RwLockReadGuard;
use tokio::time::Instant;

use super::Leader;
use crate::member::description::MemberDescription;
use crate::member::disk_inquiry::DiskState;
use crate::raft::ChangeFailure;
use quire_base::NodeId;

/// Time limit of each step of a handover: to find the next leader (the *successor*), to let it
/// catch up, and to step down.
pub(crate) const TRANSFER_MAX: Duration = Duration::from_secs(3);

/// After a handover: longest wait until this node knows the new leader, and the new leader accepts
/// writes. Between distant members with slow disks, one election can take 3 s.
const SUCCESSION_MAX: Duration = Duration::from_secs(8);

/// Longest wait for pending writes while the disk is stalled. They may never end.
const STALLED_WRITES_MAX: Duration = Duration::from_secs(1);

/// Longest wait for the guards that [delay](Leader::delay_handover) a handover.
const DELAY_MAX: Duration = Duration::from_secs(1);

/// Largest number of log entries that a voter may lack when it is chosen as the next leader. Writes
/// are paused while that voter receives the missing entries.
const SUCCESSOR_LAG_MAX: u64 = 1000;

/// Interval between checks that the new leader is ready.
const PAUSE: Duration = Duration::from_millis(5);

/// Pause before the leader asks the voters again if they can take over leadership.
const FITNESS_PAUSE: Duration = Duration::from_millis(100);

/// Pause between the checks that the next leader is alive, and the number of checks in a row that
/// it must fail.
const WATCH_PAUSE: Duration = Duration::from_millis(100);
const MISSES_MAX: usize = 2;

impl Leader {
    /// Returns why this member would refuse a handover of leadership, if it would.
    pub(crate) fn why_unfit(&self) -> Option<&'static str> {
        if self.has_damaged_copy() {
            Some("a database is damaged on this node")
        } else if self.shared.disk_watch.is_stalled() {
            Some("the disk of this node is stalled")
        } else if self.lease.check().is_err() {
            Some("this node restarted a moment ago")
        } else if !self.shared.network.high_water_marks().trust().is_verified() {
            Some("this node has started from a copy that is not verified yet")
        } else {
            None
        }
    }

    /// Returns true while this member avoids leadership because one of its copies is damaged. A
    /// member begins to avoid leadership only if another member is a voter.
    pub(crate) fn has_damaged_copy(&self) -> bool {
        self.has_damaged_copy.load(Ordering::Acquire)
    }

    pub(crate) fn set_may_lead(&self, may_lead: bool) {
        self.has_damaged_copy.store(!may_lead, Ordering::Release);
        self.shared.core.set_may_campaign(may_lead);
    }

    /// Hands leadership to the voter `to`, and waits until that voter leads. If `to` is 0, chooses
    /// a voter.
    pub(crate) async fn transfer_to(&self, to: NodeId) -> Result<(), ChangeFailure> {
        self.check_leads()?;
        let mut candidates = self.shared.core.successors();
        match to {
            0 if candidates.is_empty() => return Err(ChangeFailure::NotFound),
            0 => {}
            to if candidates.contains(&to) => candidates = vec![to],
            _ => return Err(ChangeFailure::IdNotValid),
        }
        let chosen =
            self.find_successor(&candidates, TRANSFER_MAX).await.map_err(ChangeFailure::Refused)?;

        // With `to` = 0, losing the chosen voter is no failure: an election may pick another.
        let target_lost = async {
            match to {
                0 => std::future::pending().await,
                to => self.wait_until_lost(to).await,
            }
        };
        let mut target_lost = pin!(target_lost);

        let handed = tokio::select! {
            biased;
            handed = self.hand_over(chosen, TRANSFER_MAX) => handed,
            () = &mut target_lost => false,
        };
        self.resume_writes();
        if !handed {
            return Err(ChangeFailure::TransferFailed);
        }

        let successor = tokio::select! {
            biased;
            successor = self.successor_ready() => successor,
            () = self.wait_until_leads(chosen) => Some(chosen),
            () = target_lost => None,
        };
        match successor {
            Some(leader) if to == 0 || to == leader => Ok(()),
            _ => Err(ChangeFailure::TransferFailed),
        }
    }

    /// Waits until the member `id` is dead or frozen.
    async fn wait_until_lost(&self, id: NodeId) {
        let mut misses = 0;
        while misses < MISSES_MAX {
            tokio::time::sleep(WATCH_PAUSE).await;
            let (_, answer) = self.shared.describe(id).await;
            misses = if answer.is_some() { 0 } else { misses + 1 };
        }
    }

    /// Waits until the member `id` says that it leads. A node whose disk hangs learns that in no
    /// other way, because it cannot store the new term.
    async fn wait_until_leads(&self, id: NodeId) {
        loop {
            tokio::time::sleep(WATCH_PAUSE).await;
            if !self.shared.disk_watch.is_waiting() {
                continue;
            }
            let (_, answer) = self.shared.describe(id).await;
            if answer.is_some_and(|said| said.leads) {
                return;
            }
        }
    }

    /// Asks a member for its description. `may_lead` also requires a disk probe, because an idle
    /// member notices a stall late. Uses a new connection, as clients will.
    async fn probe_candidate(&self, id: NodeId) -> (NodeId, Option<MemberDescription>) {
        let described = async { self.shared.describe_anew(id).await.ok_or(()) };
        let disk = async { Ok(self.shared.ask_about_disk(id).await) };
        let Ok((mut description, disk)) = try_join(described, disk).await else {
            return (id, None);
        };
        description.may_lead &= disk.is_some_and(DiskState::works);
        (id, Some(description))
    }

    /// Returns the first of `candidates` that is fit to lead: it reports `may_lead`, and lacks at
    /// most `SUCCESSOR_LAG_MAX` entries. Prefers candidates that admit clients. If no candidate is
    /// fit, asks them again until `limit` has passed, because a member that has just started
    /// becomes fit soon. If no candidate answers, fails at once. The error says why no candidate
    /// was chosen.
    ///
    /// Call this before a handover. A node that is not fit ignores a handover. The cluster would
    /// then have no leader until the next election.
    pub(crate) async fn find_successor(
        &self,
        candidates: &[NodeId],
        limit: Duration,
    ) -> Result<NodeId, String> {
        let deadline = Instant::now() + limit;
        loop {
            let ask = |id: &NodeId| self.probe_candidate(*id);
            let mut answers: FuturesOrdered<_> = candidates.iter().map(ask).collect();
            let (mut unreachable, mut fit, mut behind) = (Vec::new(), None, None);
            let lags = self.shared.core.lags();
            while let Some((id, answer)) = answers.next().await {
                match answer {
                    Some(_) if lags.get(&id).is_none_or(|lag| *lag > SUCCESSOR_LAG_MAX) => {
                        behind = lags.get(&id).map(|lag| (id, *lag)).or(behind);
                    }
                    Some(MemberDescription { may_lead: true, admits_clients: true, .. }) => {
                        return Ok(id);
                    }
                    Some(MemberDescription { may_lead: true, .. }) => fit = fit.or(Some(id)),
                    Some(_) => {}
                    None => unreachable.push(id),
                }
            }
            if let Some(fit) = fit {
                return Ok(fit);
            }
            if unreachable.len() == candidates.len() {
                return Err(format!(
                    "none of the voters {candidates:?} answers: leadership stays here"
                ));
            }
            if Instant::now() >= deadline {
                if let Some((id, lag)) = behind {
                    return Err(format!(
                        "node {id} still lacks {lag} entries: leadership stays here until it has them"
                    ));
                }
                return Err(format!(
                    "none of the voters {candidates:?} can lead now: they do not answer, have a \
                     damaged database or a stalled disk, or have just started"
                ));
            }
            tokio::time::sleep(FITNESS_PAUSE).await;
        }
    }

    /// Pauses writes, waits until `to` has all log entries, and hands leadership to `to`. Returns
    /// true if this node stopped leading. The wait and the transfer may each take `limit`.
    pub(crate) async fn hand_over(&self, to: NodeId, limit: Duration) -> bool {
        if tokio::time::timeout(limit, self.pause_until_caught_up(to)).await != Ok(true) {
            return false;
        }

        let stepped_down = async {
            self.shared.core.transfer(to).await;
            let mut core = self.shared.core.clone();
            while core.leads_in().is_some() && core.changed().await {}
        };
        tokio::select! {
            biased;
            done = tokio::time::timeout(limit, stepped_down) => done.is_ok(),
            () = self.wait_until_leads(to) => true,
        }
    }

    /// Makes a handover wait, at most for [`DELAY_MAX`], until the result is dropped. This is for
    /// two commits that belong together.
    pub(crate) async fn delay_handover(&self) -> RwLockReadGuard<'_, ()> {
        self.handover.read().await
    }

    /// Pauses writes, and waits until `to` has all log entries. Returns false if `to` is lost.
    async fn pause_until_caught_up(&self, to: NodeId) -> bool {
        if self.shared.disk_watch.is_stalled() {
            // Writes that are still pending then end as after any other loss of leadership.
            let _ = tokio::time::timeout(STALLED_WRITES_MAX, self.pause_writes()).await;
        } else {
            let _undisturbed = tokio::time::timeout(DELAY_MAX, self.handover.write()).await;
            self.pause_writes().await;
        }

        // Writes are paused, so they must not wait for a member that has died.
        tokio::select! {
            biased;
            () = self.shared.core.wait_caught_up(to) => true,
            () = self.wait_until_lost(to) => false,
        }
    }

    /// Waits until another node says that it leads and accepts writes.
    async fn successor_ready(&self) -> Option<NodeId> {
        let ready = async {
            loop {
                let (id, address) = self.wait_for_other_leader().await?;
                if self.shared.describe_at(id, &address).await.is_some_and(|said| said.leads) {
                    return Some(id);
                }
                tokio::time::sleep(PAUSE).await;
            }
        };
        tokio::time::timeout(SUCCESSION_MAX, ready).await.ok().flatten()
    }

    /// Stops writes before a handover of leadership, and waits until all pending versions are
    /// applied. A transaction that tries to commit during the pause fails with `NotLeader`.
    pub(crate) async fn pause_writes(&self) {
        self.paused.store(true, Ordering::Release);
        self.leadership.send_modify(|now| {
            if now.open_term.take().is_some() {
                now.leader = None;
            }
        });
        let stores = self.shared.catalog.all();
        self.close_if_paused(stores.clone()).await;
        for store in stores {
            if store.damage().is_some() {
                // A damaged store applies nothing, so the wait would not end.
                continue;
            }
            let head = store.head();
            let waiting = store.wait_applied(head.version, store.epoch());
            waiting.resolved().await;
        }
    }

    /// Ends [`Leader::pause_writes`]. If this member still leads, its slots open again.
    pub(crate) fn resume_writes(&self) {
        self.paused.store(false, Ordering::Release);
        self.reconfirmation.notify_one();
    }
}
