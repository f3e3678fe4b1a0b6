//! The *role manager*: a task that changes the members' roles, one at a time. On the leader, the
//! task asks each member for its [`MemberDescription`], which has its failure domain and its
//! weight. [`super::roles`] then chooses the next change.
//!
//! A node that has asked to join is promoted (made a voter or a stand-by) as soon as it has caught
//! up. While such a node waits, other promotions have no delay either. Every other change waits
//! some seconds. So an operator who adds a member has time to set its role by hand.
//!
//! *Invariant*: the role manager begins a change of a role only on the leader, and only if
//! `roles.automatic` is on. It always finishes a change that a previous leader began.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Membership;
use super::roles::{RoleCandidate, RoleChange, next_change, successor_of};
use crate::member::description::MemberDescription;
use crate::member::{Alarm, Shared};
use crate::raft::messages::PeerQuestion;
use crate::raft::{ChangeFailure, IfBusy};
use quire_base::{MemberInfo, NodeId, Role, address};
use quire_config::Roles;

/// Interval between two checks of the members.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Interval between two checks while a new member waits for its promotion.
const CHECK_JOINED_EVERY: Duration = Duration::from_millis(50);

/// Delay before a role is changed. During this time the change must stay needed, and the list of
/// members must stay the same. If `roles.offline_after` is shorter, it is the delay instead.
const STABLE_FOR: Duration = Duration::from_secs(5);

/// A member can be promoted only if it answered within this time.
const READY_UNHEARD_MAX: Duration = Duration::from_secs(2);

/// Largest number of log entries that a member may lack when it is promoted.
const READY_LAG_MAX: u64 = 5000;

/// Time without an answer from a member after which a warning is logged.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(5);

/// If a promotion failed because the member did not catch up, the role manager does not try to
/// promote that member for this long.
const STALLED_FOR: Duration = Duration::from_secs(60);

/// What the role manager and the handlers of requests both know about the members.
#[derive(Default)]
pub(super) struct PromotionCandidates {
    /// Members that have just joined, and may still need a promotion.
    joined: Mutex<BTreeSet<NodeId>>,
    /// The last description of each member. Its failure domain and weight still count while the
    /// member does not answer.
    described: Mutex<BTreeMap<NodeId, MemberDescription>>,
    wake: Notify,
}

/// State of the role manager between two checks.
#[derive(Default)]
struct RoleManager {
    /// Term in which this node leads, and the start of its leadership.
    leads: Option<(u64, Duration)>,
    /// Current members, and the time when the list last changed.
    members: (Vec<MemberInfo>, Duration),
    /// Next change of a role that is needed, and the time when it became needed.
    wanted: Option<(RoleChange, Duration)>,
    /// Last logged error.
    last_logged: Option<String>,
    /// Members that did not catch up for a promotion, and the time of each failure. They are not
    /// promoted for [`STALLED_FOR`].
    stalled: BTreeMap<NodeId, Duration>,
    /// Members that were logged as not answering.
    unresponsive: BTreeSet<NodeId>,
    /// Time at which this leader first saw each member in the list.
    listed_at: BTreeMap<NodeId, Duration>,
}

impl RoleManager {
    async fn check(&mut self, membership: &Membership) {
        let Membership { shared, leader, candidates, .. } = membership;
        let Ok(term) = leader.leading_term() else {
            *self = RoleManager::default();
            shared.alarms.report(Alarm::Members, None);
            candidates.joined.lock().clear();
            return membership.check_leaders_gate().await;
        };

        let now = shared.now();
        if self.leads.is_none_or(|(of, _)| of != term) {
            *self = RoleManager { leads: Some((term, now)), ..RoleManager::default() };
        }
        let alarm =
            self.report_unreachable(&shared.core.view().members, &shared.core.answer_ages(), now);
        shared.alarms.report(Alarm::Members, alarm);

        // A previous leader may have left a change half done.
        if let Err(failure) = shared.core.finish_change().await {
            return self.log_failure(&failure);
        }
        // That change may have demoted this node. Raft lets it lead, but nobody would promote it.
        if !shared.voters().contains(&shared.id) {
            match leader.transfer_to(0).await {
                Ok(()) => return,
                Err(failure) => self.log_failure(&failure),
            }
        }
        if membership.hand_over_to_serving_voter().await {
            return;
        }

        // `survey` asks the members for their descriptions. Its question also tells them each
        // voter's high-water mark (the term and log length that it has acknowledged), which they
        // must remember. So `survey` must run even if `roles.automatic` is off.
        let mut known = membership.survey(self.led_for(now)).await;
        if !shared.config.roles.automatic {
            return candidates.joined.lock().clear();
        }
        // An operator may have changed a role while `survey` ran. Then `known` is out of date, and
        // a change based on it could undo the operator's change.
        let roles = shared.core.view().members.into_iter().map(|of| (of.id, of.role));
        if !roles.eq(known.iter().map(|of| (of.id, of.role))) {
            return;
        }

        let members = leader.leadership().members;
        if self.members.0 != members {
            self.members = (members, now);
        }
        self.stalled.retain(|_, at| now.saturating_sub(*at) < STALLED_FOR);
        known.iter_mut().for_each(|of| of.ready &= !self.stalled.contains_key(&of.id));
        let wanted = next_change(shared.id, &known, &shared.config.roles);
        self.set_wanted(wanted, now);
        let Some(next) = wanted else { return candidates.retain_unready(&known) };

        let promotes = !matches!(next, RoleChange::Assign(_, Role::Spare));
        let prompt = promotes && !candidates.joined.lock().is_empty();
        if prompt || self.is_stable(now, &shared.config.roles) {
            self.carry_out(shared, next).await;
        }
    }

    fn led_for(&self, now: Duration) -> Duration {
        self.leads.map_or(Duration::ZERO, |(_, since)| now.saturating_sub(since))
    }

    /// Logs one line when a member stops answering, and one when it answers again. Returns the
    /// warning for `quire health`, if any member does not answer.
    fn report_unreachable(
        &mut self,
        members: &[MemberInfo],
        unheard: &BTreeMap<NodeId, Option<Duration>>,
        now: Duration,
    ) -> Option<String> {
        self.listed_at.retain(|id, _| members.iter().any(|member| member.id == *id));
        let is_away = |of: &&MemberInfo| {
            let listed_for = now.saturating_sub(*self.listed_at.entry(of.id).or_insert(now));
            unheard
                .get(&of.id)
                .is_some_and(|unheard_for| unheard_for.unwrap_or(listed_for) > UNREACHABLE_AFTER)
        };
        let unresponsive: Vec<&MemberInfo> = members.iter().filter(is_away).collect();
        let voters = members.iter().filter(|member| member.votes()).count();
        let answering = voters - unresponsive.iter().filter(|member| member.votes()).count();
        let writes = describe_write_safety(voters, answering);
        for MemberInfo { id, address, .. } in &unresponsive {
            if self.unresponsive.insert(*id) {
                tracing::warn!(node = id, address, "a member does not answer; {writes}");
            }
        }
        for MemberInfo { id, address, .. } in members {
            if !unresponsive.iter().any(|of| of.id == *id) && self.unresponsive.remove(id) {
                tracing::info!(node = id, address, "a member answers again");
            }
        }
        self.unresponsive.retain(|id| members.iter().any(|member| member.id == *id));

        let name = |member: &&MemberInfo| {
            let address = address::for_clients(&member.address);
            format!("member {} ({address}) does not answer", member.id)
        };
        let names: Vec<String> = unresponsive.iter().map(name).collect();
        let advice = "Start, replace or remove what is missing: see `quire cluster list`";
        (!names.is_empty()).then(|| format!("{}; {writes}. {advice}", names.join(", ")))
    }

    fn set_wanted(&mut self, wanted: Option<RoleChange>, now: Duration) {
        if self.wanted.map(|(change, _)| change) != wanted {
            self.wanted = wanted.map(|change| (change, now));
        }
    }

    fn is_stable(&self, now: Duration, roles: &Roles) -> bool {
        let delay = STABLE_FOR.min(roles.offline_after);
        let wanted = self.wanted.is_some_and(|(_, since)| now.saturating_sub(since) >= delay);
        wanted && now.saturating_sub(self.members.1) >= delay
    }

    async fn carry_out(&mut self, shared: &Shared, next: RoleChange) {
        let changed = match next {
            RoleChange::Assign(id, role) => shared.core.assign(id, role, IfBusy::Refuse).await,
            RoleChange::Swap(old, new) => shared.core.swap(old, new, IfBusy::Refuse).await,
        };
        match (changed, next) {
            (Ok(()), RoleChange::Assign(id, role)) => {
                self.last_logged = None;
                tracing::info!(node = id, %role, "the role of a member was changed");
            }
            (Ok(()), RoleChange::Swap(old, new)) => {
                self.last_logged = None;
                let what =
                    "a member replaced a voter that does not answer, or whose gate is closed";
                tracing::info!(node = new, instead_of = old, "{what}");
            }
            (Err(failure), _) => {
                if let ChangeFailure::NotCaughtUp(id, _) = failure {
                    self.stalled.insert(id, shared.now());
                }
                self.log_failure(&failure);
            }
        }
    }

    fn log_failure(&mut self, failure: &ChangeFailure) {
        let text = failure.to_string();
        if *failure != ChangeFailure::InProgress && self.last_logged.as_ref() != Some(&text) {
            tracing::warn!(why = text, "the change of a member's role failed; retrying");
            self.last_logged = Some(text);
        }
    }
}

/// Returns a text for the log that says how many more voters may fail before writes stop. `voters`
/// is the number of all voters, and `answering` the number of voters that answer.
fn describe_write_safety(voters: usize, answering: usize) -> String {
    match answering.checked_sub(voters / 2 + 1) {
        None => format!("writes have stopped: only {answering} of {voters} voters answer"),
        Some(0) => "writes stop if another voter fails".to_owned(),
        Some(more) => format!("writes continue even if {more} more of the voters fail"),
    }
}

impl PromotionCandidates {
    /// Stores the descriptions just received (`now`). Returns the last description of each member.
    fn record_descriptions(
        &self,
        members: &[MemberInfo],
        now: &BTreeMap<NodeId, MemberDescription>,
    ) -> BTreeMap<NodeId, MemberDescription> {
        let mut described = self.described.lock();
        described.extend(now);
        described.retain(|id, _| members.iter().any(|member| member.id == *id));
        described.clone()
    }

    /// Keeps in `joined` only the members that are not yet ready for a promotion.
    fn retain_unready(&self, known: &[RoleCandidate]) {
        let waits = |id: &NodeId| known.iter().any(|known| known.id == *id && !known.ready);
        self.joined.lock().retain(waits);
    }
}

impl Membership {
    pub(crate) async fn manage_roles(self: Arc<Self>) {
        let mut manager = RoleManager::default();
        loop {
            manager.check(&self).await;
            let soon = !self.candidates.joined.lock().is_empty();
            let pause = if soon { CHECK_JOINED_EVERY } else { CHECK_EVERY };
            tokio::select! {
                biased;
                () = tokio::time::sleep(pause) => {}
                () = self.candidates.wake.notified() => {}
            }
        }
    }

    /// Records a new member. If the cluster needs another voter or stand-by, the member is promoted
    /// as soon as it has caught up.
    pub(crate) fn mark_joined(&self, id: NodeId) {
        self.candidates.joined.lock().insert(id);
        self.candidates.wake.notify_one();
    }

    /// Returns what [`next_change`] needs to know about each member. Asks the members that are
    /// reachable for their descriptions.
    pub(super) async fn survey(&self, led_for: Duration) -> Vec<RoleCandidate> {
        let (unheard, lags) = (self.shared.core.answer_ages(), self.shared.core.lags());
        // Takes the members from the Raft core, because the list in `Leadership` is updated
        // later and may be out of date.
        let members = self.shared.core.view().members;
        let descriptions = self.descriptions(&members, &unheard).await;
        let remembered = self.candidates.record_descriptions(&members, &descriptions);
        let offline_after = self.shared.config.roles.offline_after;
        let known = |member: &MemberInfo| {
            let unheard_for = match member.id == self.shared.id {
                true => Some(Duration::ZERO),
                false => unheard.get(&member.id).copied().flatten(),
            };
            let lag = if member.id == self.shared.id { Some(&0) } else { lags.get(&member.id) };
            let said = descriptions.get(&member.id);
            let last_said = remembered.get(&member.id);
            RoleCandidate {
                id: member.id,
                role: member.role,
                online: match unheard_for {
                    Some(unheard_for) => unheard_for <= offline_after,
                    // The member has not answered this leader yet. A voter still counts as online
                    // for `offline_after` after the election, so that it has time to answer.
                    None => member.votes() && led_for <= offline_after,
                },
                // Requires a description from this survey: a member that sent none may have just
                // stopped.
                ready: said.is_some() && lag.is_some_and(|lag| *lag <= READY_LAG_MAX),
                admits_clients: said.is_some_and(|said| said.admits_clients),
                failure_domain: last_said.map(|said| said.failure_domain),
                weight: last_said.map_or(0, |said| said.weight),
            }
        };
        members.iter().map(known).collect()
    }

    /// Asks only the members that have answered within [`READY_UNHEARD_MAX`].
    async fn descriptions(
        &self,
        members: &[MemberInfo],
        unheard: &BTreeMap<NodeId, Option<Duration>>,
    ) -> BTreeMap<NodeId, MemberDescription> {
        let answers = |id: &NodeId| {
            let unheard_for = unheard.get(id).copied().flatten();
            unheard_for.is_some_and(|unheard_for| unheard_for <= READY_UNHEARD_MAX)
        };
        let high_water_marks = self.shared.network.high_water_marks().encode(self.shared.id);
        let one = async |member: &MemberInfo| {
            let (id, address, said) = (member.id, &member.address, high_water_marks.clone());
            let asked =
                self.shared.network.call(id, address, PeerQuestion::Describe, said, CHECK_EVERY);
            Some((id, MemberDescription::decode(&asked.await.ok()?).ok()?))
        };
        let asked = members.iter().filter(|member| answers(&member.id)).map(one);
        let mut all: BTreeMap<_, _> =
            futures::future::join_all(asked).await.into_iter().flatten().collect();
        all.insert(self.shared.id, self.description());
        all
    }

    /// On the leader: makes another member vote instead of `leaver`, which is about to stop.
    /// Returns false if no member can replace `leaver`, or if `roles.automatic` is off.
    pub(super) async fn replace(&self, leaver: NodeId) -> Result<bool, ChangeFailure> {
        if !self.shared.config.roles.automatic {
            return Ok(false);
        }
        let Some(successor) = self.find_successor_of(leaver).await else { return Ok(false) };
        // If the leader itself stops, it only adds the successor as a voter here. The leader must
        // keep its own vote until it has handed leadership over.
        match leaver == self.shared.id {
            true => self.shared.core.assign(successor, Role::Voter, IfBusy::Wait).await?,
            false => self.shared.core.swap(leaver, successor, IfBusy::Wait).await?,
        }
        let what = "a member replaced a voter that is stopping";
        tracing::info!(node = successor, instead_of = leaver, "{what}");
        Ok(true)
    }

    /// On the leader: returns the best member to vote instead of `leaver`.
    pub(super) async fn find_successor_of(&self, leaver: NodeId) -> Option<NodeId> {
        successor_of(leaver, &self.survey(Duration::ZERO).await)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_operator_is_told_when_writes_have_stopped() {
        let cases = [(3, 3, "1 more"), (3, 2, "another"), (3, 1, "only 1 of 3"), (5, 3, "another")];
        for (voters, answering, expected) in cases {
            let said = describe_write_safety(voters, answering);
            assert!(said.contains(expected), "{voters} {answering}: {said}");
        }
    }

    #[test]
    fn a_new_member_has_time_for_its_first_answer() {
        let members = [MemberInfo { id: 2, address: "a:2".to_owned(), role: Role::Spare }];
        let unheard = BTreeMap::from([(2, None)]);
        let mut manager = RoleManager::default();
        let joined = Duration::from_secs(60);
        assert_eq!(manager.report_unreachable(&members, &unheard, joined), None);
        assert!(
            manager
                .report_unreachable(&members, &unheard, joined + UNREACHABLE_AFTER * 2)
                .is_some()
        );
    }

    /// The only voter in failure domain 2 fails to send its description once. If the role manager
    /// forgot that domain, it would promote another member, and undo that at the next description.
    #[test]
    fn a_member_that_does_not_answer_for_once_is_what_it_was() {
        let member = |id| MemberInfo { id, address: format!("a:{id}"), role: Role::Voter };
        let blank = MemberDescription::decode(&[0; 17]).unwrap();
        let placement = |failure_domain| MemberDescription { failure_domain, weight: 7, ..blank };
        let candidates = PromotionCandidates::default();
        let both = [member(1), member(2)];
        let first = BTreeMap::from([(1, placement(1)), (2, placement(2))]);
        assert_eq!(candidates.record_descriptions(&both, &first), first);
        let now = BTreeMap::from([(1, placement(5))]);
        let known = BTreeMap::from([(1, placement(5)), (2, placement(2))]);
        assert_eq!(candidates.record_descriptions(&both, &now), known);
        // The description of a removed member is dropped.
        assert_eq!(candidates.record_descriptions(&both[..1], &now), now);
        assert_eq!(candidates.record_descriptions(&both, &now), now);
    }
}
