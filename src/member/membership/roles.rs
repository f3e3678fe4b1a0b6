//! Choice of the next change of a role, by the rules of dqlite's role management.
//!
//! A cluster grows to an odd number of voters, at most the target (`roles.voters`). A cluster that
//! grows to two members keeps one voter, because two voters would stop when either one fails.
//! Members that do not vote become *stand-bys*, up to their target. The rest are *spares*. Both
//! kinds get the log. If a stand-by and a spare are equally good as a new voter, the stand-by is
//! chosen.
//!
//! A demotion never takes the number of voters below the target, even if members are offline or
//! removed. Otherwise a write would be on fewer disks. Another member replaces an offline voter in
//! one change. Voters are spread over *failure domains* (racks or zones). After that, members with
//! a lower configured *weight* are preferred.
//!
//! If no voter admits clients, a member with an open schema gate replaces one, so that it can lead.
//!
//! [`super::role_manager`] finds out which members are online, and makes the change.
//!
//! *Invariant*: the leader is never demoted, and the result depends only on the arguments.

use std::collections::BTreeMap;

use quire_base::{NodeId, Role};
use quire_config::Roles;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RoleCandidate {
    pub id: NodeId,
    pub role: Role,
    /// False once the member has been offline so long that another member should take its role.
    pub online: bool,
    /// True if the member answers and has nearly the whole log, so it can be promoted at once.
    pub ready: bool,
    /// True if the member has just said that it admits clients.
    pub admits_clients: bool,
    /// Number of the member's failure domain, or `None` until the member has reported it.
    pub failure_domain: Option<u64>,
    /// Weight for the choice of voters. Lower weights are preferred.
    pub weight: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoleChange {
    Assign(NodeId, Role),
    /// The first member loses its vote, and the second member becomes a voter.
    Swap(NodeId, NodeId),
}

/// Returns the next change, if one is needed.
pub(crate) fn next_change(
    leader: NodeId,
    members: &[RoleCandidate],
    targets: &Roles,
) -> Option<RoleChange> {
    let voters = RoleGroup::of(members, Role::Voter);
    if let Some(swap) = swap_for_open_gate(leader, members, &voters) {
        return Some(swap);
    }
    if voters.online.len() < voters_wanted(members, targets) {
        if let Some(best) = best_candidate(members, &[Role::Standby, Role::Spare], &voters) {
            return Some(match voters.offline.first() {
                Some(away) => RoleChange::Swap(away.id, best.id),
                None => RoleChange::Assign(best.id, Role::Voter),
            });
        }
    } else {
        if let Some(best) = of_another_domain(members, &voters) {
            return Some(RoleChange::Assign(best.id, Role::Voter));
        }
        let all = voters.online.len() + voters.offline.len();
        let surplus = voters.offline.first().copied().or_else(|| voters.worst_except(leader));
        if let Some(surplus) = surplus.filter(|_| all > targets.voters as usize) {
            return Some(RoleChange::Assign(surplus.id, Role::Spare));
        }
    }
    let standbys = RoleGroup::of(members, Role::Standby);
    if standbys.online.len() < targets.standbys as usize
        && let Some(best) = best_candidate(members, &[Role::Spare], &standbys)
    {
        return Some(RoleChange::Assign(best.id, Role::Standby));
    }
    let away = standbys.offline.first().copied();
    let surplus = standbys.online.len() > targets.standbys as usize;
    let demoted = away.or_else(|| standbys.worst_except(leader).filter(|_| surplus));
    demoted.map(|member| RoleChange::Assign(member.id, Role::Spare))
}

fn swap_for_open_gate(
    leader: NodeId,
    members: &[RoleCandidate],
    voters: &RoleGroup,
) -> Option<RoleChange> {
    if voters.online.iter().any(|voter| voter.admits_clients) {
        return None;
    }
    let open = Vec::from_iter(members.iter().filter(|member| member.admits_clients).copied());
    let new = best_candidate(&open, &[Role::Standby, Role::Spare], voters)?;
    let old = voters.offline.first().copied().or_else(|| voters.worst_except(leader))?;
    Some(RoleChange::Swap(old.id, new.id))
}

impl RoleChange {
    fn apply(self, members: &mut [RoleCandidate]) {
        for member in members {
            member.role = match self {
                RoleChange::Assign(id, role) if id == member.id => role,
                RoleChange::Swap(old, _) if old == member.id => Role::Spare,
                RoleChange::Swap(_, new) if new == member.id => Role::Voter,
                _ => member.role,
            };
        }
    }
}

/// True if one of the next changes makes `id` a voter, as soon as that member is ready.
pub(crate) fn gets_vote(
    id: NodeId,
    leader: NodeId,
    mut members: Vec<RoleCandidate>,
    targets: &Roles,
) -> bool {
    for member in members.iter_mut().filter(|member| member.id == id) {
        (member.online, member.ready) = (true, true);
    }
    // Each member changes its role at most twice.
    for _ in 0..2 * members.len() {
        match next_change(leader, &members, targets) {
            Some(RoleChange::Swap(_, new) | RoleChange::Assign(new, Role::Voter)) if new == id => {
                return true;
            }
            Some(next) => next.apply(&mut members),
            None => break,
        }
    }
    false
}

/// Returns the best member to vote instead of `leaver`, which is about to stop. Without such a
/// member `leaver` keeps its vote: otherwise a write would be on fewer disks.
pub(crate) fn successor_of(leaver: NodeId, members: &[RoleCandidate]) -> Option<NodeId> {
    let votes = members.iter().any(|member| member.id == leaver && member.role == Role::Voter);
    let rest: Vec<RoleCandidate> =
        members.iter().filter(|member| member.id != leaver).copied().collect();
    let voters = RoleGroup::of(&rest, Role::Voter);
    let best = best_candidate(&rest, &[Role::Standby, Role::Spare], &voters).filter(|_| votes);
    best.map(|member| member.id)
}

/// Returns the number of voters to reach: the largest odd number that exceeds neither the target
/// nor the number of members. An offline member counts as a member only if it is a voter.
fn voters_wanted(members: &[RoleCandidate], targets: &Roles) -> usize {
    let counted = |member: &&RoleCandidate| member.online || member.role == Role::Voter;
    let most = members.iter().filter(counted).count().min(targets.voters as usize);
    if most.is_multiple_of(2) { most.saturating_sub(1).max(1) } else { most }
}

struct RoleGroup {
    online: Vec<RoleCandidate>,
    offline: Vec<RoleCandidate>,
    /// Number of online members in each failure domain.
    domains: BTreeMap<u64, usize>,
}

impl RoleGroup {
    fn of(members: &[RoleCandidate], role: Role) -> RoleGroup {
        let all = members.iter().filter(|member| member.role == role).copied();
        let (online, offline): (Vec<RoleCandidate>, Vec<RoleCandidate>) =
            all.partition(|member| member.online);
        let mut domains = BTreeMap::new();
        for domain in online.iter().filter_map(|member| member.failure_domain) {
            *domains.entry(domain).or_default() += 1;
        }
        RoleGroup { online, offline, domains }
    }

    fn in_domain(&self, member: &RoleCandidate) -> usize {
        member.failure_domain.and_then(|of| self.domains.get(&of)).copied().unwrap_or_default()
    }

    /// Returns the online member to demote first, never `leader`. Prefers a member that is not
    /// ready, then the failure domain with the most members in this role, then the highest weight.
    fn worst_except(&self, leader: NodeId) -> Option<RoleCandidate> {
        let others = self.online.iter().filter(|member| member.id != leader);
        let key = |member: &&RoleCandidate| {
            (!member.ready, self.in_domain(member), member.weight, member.id)
        };
        others.max_by_key(key).copied()
    }
}

/// Returns the best ready member that has one of the roles in `from`. Prefers a failure domain that
/// has no online member in `group`, then the lowest weight.
fn best_candidate(
    members: &[RoleCandidate],
    from: &[Role],
    group: &RoleGroup,
) -> Option<RoleCandidate> {
    let candidates = members.iter().filter(|member| member.ready && from.contains(&member.role));
    let key = |member: &&RoleCandidate| {
        (group.in_domain(member) > 0, member.weight, member.role, member.id)
    };
    candidates.min_by_key(key).copied()
}

/// Returns a member to promote from a failure domain without a voter, if another domain has several
/// voters. Returns `None` while an online voter's domain is unknown, because that voter may be in
/// the candidate's domain.
fn of_another_domain(members: &[RoleCandidate], voters: &RoleGroup) -> Option<RoleCandidate> {
    let crowded = voters.domains.values().any(|count| *count > 1);
    let domains_known = voters.online.iter().all(|member| member.failure_domain.is_some());
    let elsewhere = |member: &&RoleCandidate| {
        member.failure_domain.is_some_and(|of| !voters.domains.contains_key(&of))
    };
    let candidates: Vec<RoleCandidate> = members.iter().filter(elsewhere).copied().collect();
    let best = best_candidate(&candidates, &[Role::Standby, Role::Spare], voters);
    best.filter(|_| crowded && domains_known)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TARGETS: &Roles = &targets(3, 3);

    const fn targets(voters: u32, standbys: u32) -> Roles {
        Roles { automatic: true, voters, standbys, offline_after: std::time::Duration::ZERO }
    }

    /// Builds members from letters: `V` voter, `S` stand-by, `-` spare. Lower case, or `.` for a
    /// spare, means offline. `n` is a spare that has not caught up.
    fn members(text: &str) -> Vec<RoleCandidate> {
        let member = |(id, letter): (u64, char)| RoleCandidate {
            id,
            role: match letter.to_ascii_uppercase() {
                'V' => Role::Voter,
                'S' => Role::Standby,
                _ => Role::Spare,
            },
            online: matches!(letter, 'V' | 'S' | '-' | 'n'),
            ready: matches!(letter, 'V' | 'S' | '-'),
            admits_clients: letter.is_uppercase() || letter == '-',
            failure_domain: Some(0),
            weight: 0,
        };
        (1..).zip(text.chars()).map(member).collect()
    }

    fn next(text: &str) -> Option<RoleChange> {
        next_change(1, &members(text), TARGETS)
    }

    #[test]
    fn an_open_gate_gets_a_vote_if_no_voter_has_one() {
        for (text, open, expected) in [
            ("VVVS", &[4][..], Some(RoleChange::Swap(3, 4))),
            ("VvVS", &[4], Some(RoleChange::Swap(2, 4))),
            ("VVVSS", &[5], Some(RoleChange::Swap(3, 5))),
            ("VVVS", &[2, 4], None),
            ("VVVS", &[], None),
            ("VS", &[2], None),
        ] {
            let mut members = members(text);
            members.iter_mut().for_each(|it| it.admits_clients = open.contains(&it.id));
            assert_eq!(next_change(1, &members, TARGETS), expected, "{text} {open:?}");
        }
    }

    #[test]
    fn a_member_knows_of_its_vote_before_it_is_ready() {
        let cases = [("VVn", true), ("V-n", true), ("VVvn", true), ("Vn", false), ("VVVn", false)];
        for (text, expected) in cases {
            let last = text.len() as NodeId;
            assert_eq!(gets_vote(last, 1, members(text), TARGETS), expected, "{text}");
        }
    }

    /// Makes all changes in turn, and returns the members' final roles.
    fn settled(mut members: Vec<RoleCandidate>, targets: &Roles) -> String {
        for _ in 0..50 {
            let next = next_change(1, &members, targets);
            let mut set = |id: NodeId, role| {
                members.iter_mut().find(|member| member.id == id).unwrap().role = role;
            };
            match next {
                Some(RoleChange::Assign(id, role)) => set(id, role),
                Some(RoleChange::Swap(old, new)) => {
                    set(new, Role::Voter);
                    set(old, Role::Spare);
                }
                None => break,
            }
        }
        assert_eq!(next_change(1, &members, targets), None, "it never ends: {members:?}");
        let letter = |member: &RoleCandidate| match (member.role, member.online) {
            (Role::Voter, true) => 'V',
            (Role::Voter, false) => 'v',
            (Role::Standby, true) => 'S',
            (Role::Standby, false) => 's',
            (Role::Spare, true) => '-',
            (Role::Spare, false) => '.',
        };
        members.iter().map(letter).collect()
    }

    #[test]
    fn a_cluster_grows() {
        assert_eq!(next("V"), None);
        assert_eq!(next("V-"), Some(RoleChange::Assign(2, Role::Standby)));
        assert_eq!(next("VS"), None, "of two members one votes");
        assert_eq!(
            next("VS-"),
            Some(RoleChange::Assign(2, Role::Voter)),
            "the stand-by before the spare"
        );
        assert_eq!(next("VVn"), None, "it has to catch up first");
        assert_eq!(next("VV-"), Some(RoleChange::Assign(3, Role::Voter)));
        assert_eq!(next("VVV-"), Some(RoleChange::Assign(4, Role::Standby)));
        assert_eq!(settled(members("V---------"), TARGETS), "VVVSSS----");
        let five = &targets(5, 0);
        assert_eq!(
            settled(members("V---"), five),
            "VVV-",
            "four tolerate no more failures than three"
        );
        assert_eq!(settled(members("V----"), five), "VVVVV");
    }

    #[test]
    fn a_cluster_shrinks() {
        assert_eq!(next("VVVV"), Some(RoleChange::Assign(4, Role::Spare)), "an even number");
        assert_eq!(settled(members("VV"), TARGETS), "VV", "a third one was removed");
        assert_eq!(settled(members("VVVVV"), &targets(1, 1)), "VS---");
        assert_eq!(
            next_change(4, &members("VVVV"), TARGETS),
            Some(RoleChange::Assign(3, Role::Spare))
        );
    }

    #[test]
    fn a_voter_that_stays_away_is_replaced() {
        assert_eq!(next("VVv"), None, "no other member can replace it");
        assert_eq!(next("VVvS"), Some(RoleChange::Swap(3, 4)));
        assert_eq!(next("VVvV"), Some(RoleChange::Assign(3, Role::Spare)), "once the other votes");
        assert_eq!(next("VVv."), None, "a member that is away cannot replace it");
        assert_eq!(next("VVVs"), Some(RoleChange::Assign(4, Role::Spare)));
        assert_eq!(settled(members("VvvSSS--"), TARGETS), "V..VVSSS");
    }

    #[test]
    fn a_member_that_never_came_changes_nothing() {
        assert_eq!(next("V."), None);
        assert_eq!(settled(members("V-.."), TARGETS), "VS..");
        assert_eq!(settled(members("V--."), TARGETS), "VVV.");
    }

    #[test]
    fn voters_are_spread_over_failure_domains() {
        let mut all = members("VVV---");
        for (member, domain) in all.iter_mut().zip([1, 1, 2, 1, 3, 3]) {
            member.failure_domain = Some(domain);
        }
        all[4].weight = 9;
        assert_eq!(
            next_change(1, &all, TARGETS),
            Some(RoleChange::Assign(6, Role::Voter)),
            "the lighter one"
        );
        assert_eq!(settled(all.clone(), TARGETS), "VSVSSV", "not the leader of the crowded one");
        all[5].online = false;
        all[5].ready = false;
        assert_eq!(next_change(1, &all, TARGETS), Some(RoleChange::Assign(5, Role::Voter)));
        for member in &mut all {
            member.failure_domain = Some(member.id);
        }
        assert_eq!(settled(all, TARGETS), "VVVSS.", "each has its own: nothing to change");
    }

    /// A new leader has no description of two voters yet. It must not promote a member to cover a
    /// domain that one of them may be in.
    #[test]
    fn a_voter_that_has_not_said_where_it_is_may_be_anywhere() {
        let mut all = members("VVV-");
        for (member, domain) in all.iter_mut().zip([Some(1), None, None, Some(2)]) {
            member.failure_domain = domain;
        }
        assert_eq!(next_change(1, &all, TARGETS), Some(RoleChange::Assign(4, Role::Standby)));
        all[1].failure_domain = Some(1);
        assert_eq!(
            next_change(1, &all, TARGETS),
            Some(RoleChange::Assign(4, Role::Standby)),
            "the third may be in 2"
        );
        all[2].failure_domain = Some(3);
        assert_eq!(next_change(1, &all, TARGETS), Some(RoleChange::Assign(4, Role::Voter)));
    }

    #[test]
    fn the_lightest_gets_vote_and_the_heaviest_demoted() {
        let mut all = members("V---");
        all[1].weight = 5;
        all[3].weight = 1;
        assert_eq!(next_change(1, &all, TARGETS), Some(RoleChange::Assign(3, Role::Voter)));
        assert_eq!(settled(all.clone(), TARGETS), "VSVV");
        for member in &mut all {
            member.role = Role::Voter;
        }
        assert_eq!(next_change(1, &all, TARGETS), Some(RoleChange::Assign(2, Role::Spare)));
    }

    #[test]
    fn who_takes_over_from_one_that_stops() {
        assert_eq!(successor_of(1, &members("VVV")), None);
        assert_eq!(successor_of(1, &members("VVVn.")), None);
        assert_eq!(successor_of(1, &members("VVV-S")), Some(5));
        assert_eq!(successor_of(1, &members("VS")), Some(2));
        assert_eq!(successor_of(2, &members("VS")), None, "it has no vote");
        assert_eq!(successor_of(1, &members("VV")), None, "one disk would be left");
    }
}
