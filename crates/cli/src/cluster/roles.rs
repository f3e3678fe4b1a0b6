//! Tells an operator if the leader is going to undo a role that was given by hand.

use quire_client::Role;

use crate::api::answers::ClusterState;

/// `cluster` is the leader's answer to `GET /cluster`, after a member has got the role `assigned`.
pub(super) fn reassignment_warning(cluster: &ClusterState, assigned: Role) -> Option<String> {
    let targets = Some(cluster.roles).filter(|it| it.automatic)?;
    let members = &cluster.members;
    let count = |role: Role| {
        let name = role.to_string();
        members.iter().filter(|member| member.role == name).count()
    };
    let voters = count(Role::Voter);
    let standbys = count(Role::Standby);

    // The leader promotes only towards an odd number of voters.
    let next_odd = (voters + 1) | 1;
    let lacks_voters = voters < targets.voters && next_odd <= members.len();

    let (key, target, effect) = match assigned {
        Role::Voter if voters > targets.voters => {
            ("voters", targets.voters, "takes a vote away again")
        }
        Role::Voter => return None,
        _ if lacks_voters => ("voters", targets.voters, "gives the vote to a member that answers"),
        Role::Standby if standbys > targets.standbys => {
            ("standbys", targets.standbys, "makes a stand-by a spare again")
        }
        Role::Spare if standbys < targets.standbys => {
            ("standbys", targets.standbys, "makes a spare that answers a stand-by")
        }
        _ => return None,
    };
    Some(format!(
        "this may not last: roles.{key} is {target}, so in a few seconds the leader {effect}. To \
         keep the role, change roles.{key} or set roles.automatic = false, on all members"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::answers::{MemberSummary, RoleTargets};

    /// Returns the warning for members like "VVS-", with the default settings.
    fn warning(roles: &str, assigned: Role, automatic: bool) -> Option<String> {
        let role = |letter| match letter {
            'V' => Role::Voter,
            'S' => Role::Standby,
            _ => Role::Spare,
        };
        let member =
            |letter| MemberSummary { role: role(letter).to_string(), ..MemberSummary::default() };
        let cluster = ClusterState {
            members: roles.chars().map(member).collect(),
            roles: RoleTargets { automatic, voters: 3, standbys: 3 },
            ..ClusterState::default()
        };
        reassignment_warning(&cluster, assigned)
    }

    /// An operator assigns a role, and a few seconds later the leader has undone it without a word.
    #[test]
    fn a_role_against_the_settings_gets_a_warning() {
        for (roles, assigned, setting) in [
            ("VVVVS", Role::Voter, "roles.voters is 3"),
            ("VV-", Role::Spare, "roles.voters is 3"),
            ("VVV-", Role::Spare, "roles.standbys is 3"),
            ("VVVSSSS", Role::Standby, "roles.standbys is 3"),
        ] {
            let said = warning(roles, assigned, true).unwrap();
            assert!(said.contains(setting), "{roles}: {said}");
            assert_eq!(warning(roles, assigned, false), None);
        }
        for (roles, assigned) in
            [("VVV", Role::Voter), ("VS", Role::Standby), ("VVVSSS-", Role::Spare)]
        {
            assert_eq!(warning(roles, assigned, true), None, "{roles}");
        }
    }
}
