//! Pings of the other members, and what each has last answered. [`super::diagnosis`] decides when
//! to ping.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::member::Shared;
use crate::raft::CoreView;
use crate::raft::calls::CallError;
use crate::raft::connection::ConnectError;
use crate::raft::messages::PeerQuestion;
use quire_base::quorum::{self, Reachability};
use quire_base::{MemberInfo, NodeId};

/// Time limit of an answer. A new connection to a distant member takes several round trips.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Why a member cannot store a vote.
pub(super) const STALLED: &str = "has a stalled disk";

pub(super) const REFUSED: &str = "refused the connection";

#[derive(Clone, Debug, Default)]
pub(super) struct Contact {
    pub answered: Option<Instant>,
    /// Error of the last ping of the member, if that ping failed.
    pub ping_error: Option<String>,
}

pub(super) struct Contacts {
    shared: Arc<Shared>,
    last: Mutex<BTreeMap<NodeId, Contact>>,
}

impl Contacts {
    pub(super) fn new(shared: Arc<Shared>) -> Contacts {
        Contacts { shared, last: Mutex::default() }
    }

    pub(super) fn of(&self, id: NodeId) -> Contact {
        self.last.lock().get(&id).cloned().unwrap_or_default()
    }

    pub(super) fn reaches_majority(&self, view: &CoreView) -> bool {
        let voters = self.voter_pings(view);
        let answering = voters.iter().filter(|(_, ping)| *ping == Reachability::Answers);
        answering.count() >= quorum::votes_needed(voters.len())
    }

    /// Returns the address of each voter, with the result of its last ping.
    pub(super) fn voter_pings(&self, view: &CoreView) -> Vec<(String, Reachability)> {
        let is_stalled = self.shared.disk_watch.is_stalled();
        let contacts = self.last.lock();
        let ping = |id: &NodeId| match contacts.get(id) {
            _ if *id == self.shared.id && is_stalled => {
                Reachability::Unreachable(STALLED.to_owned())
            }
            _ if *id == self.shared.id => Reachability::Answers,
            Some(Contact { ping_error: Some(ping_error), .. }) => {
                Reachability::Unreachable(ping_error.clone())
            }
            Some(Contact { answered: Some(_), .. }) => Reachability::Answers,
            _ => Reachability::Unreachable("was not asked yet".to_owned()),
        };
        let voters = view.members.iter().filter(|member| member.votes());
        voters.map(|member| (member.address.clone(), ping(&member.id))).collect()
    }

    /// Appends the DNS error to `how`, if the member's host name does not resolve.
    fn with_lookup(&self, how: String, address: &str) -> String {
        match self.shared.network.identity().name_failure(address) {
            Some(failure) if !how.contains(&failure.why) => format!("{how} ({failure})"),
            _ => how,
        }
    }

    /// Pings all other members at once, and stores the results.
    pub(super) async fn ping_all(&self, view: &CoreView) {
        let others = view.members.iter().filter(|member| member.id != self.shared.id);
        let ask = others.map(|MemberInfo { id, address, .. }| async move {
            match self.shared.ask(*id, address, PeerQuestion::Abstention, ANSWER_MAX).await {
                Ok(why) if !why.is_empty() => (*id, Some(why.escape_ascii().to_string())),
                answer => (*id, ping_error(answer.err()).map(|how| self.with_lookup(how, address))),
            }
        });
        let answers = futures::future::join_all(ask).await;
        let mut contacts = self.last.lock();
        // Forgets the members that were removed from the cluster.
        contacts.retain(|id, _| view.members.iter().any(|member| member.id == *id));
        for (id, ping_error) in answers {
            let answered = match ping_error {
                None => Some(Instant::now()),
                Some(_) => contacts.get(&id).and_then(|contact| contact.answered),
            };
            contacts.insert(id, Contact { answered, ping_error });
        }
    }
}

/// Describes the error of a ping. Returns `None` if the member answered, even with a refusal.
pub(crate) fn ping_error(error: Option<CallError>) -> Option<String> {
    let error = match error? {
        CallError::Refused(_) => return None,
        CallError::TimedOut | CallError::Lost => return Some("does not answer".to_owned()),
        CallError::Unreachable(error) => error,
    };
    Some(match &*error {
        ConnectError::Unreachable { error, .. } => match error.kind() {
            ErrorKind::ConnectionRefused => REFUSED.to_owned(),
            ErrorKind::TimedOut => "does not answer".to_owned(),
            _ => format!("cannot be reached ({error})"),
        },
        error => format!("cannot be reached ({error})"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::messages::PeerRefusal;

    #[test]
    fn what_an_error_says_of_a_member() {
        let unreachable = |error: std::io::Error| {
            let address = "a:1".to_owned();
            Some(CallError::Unreachable(ConnectError::Unreachable { address, error }.into()))
        };
        let refused = ConnectError::Refused { address: "a:1".into(), reason: "wrong".into() };
        let cases = [
            (None, None),
            (Some(CallError::Refused(PeerRefusal::new("asked for something unknown"))), None),
            (Some(CallError::TimedOut), Some("does not answer")),
            (unreachable(ErrorKind::ConnectionRefused.into()), Some("refused the connection")),
            (unreachable(ErrorKind::TimedOut.into()), Some("does not answer")),
            (
                Some(CallError::Unreachable(refused.into())),
                Some("cannot be reached (a:1 refused: wrong)"),
            ),
        ];
        for (error, expected) in cases {
            assert_eq!(ping_error(error).as_deref(), expected);
        }
    }
}
