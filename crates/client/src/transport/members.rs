//! The servers that a client knows, in the order in which a search for the leader asks them. Also
//! keeps the last result of asking each server.
//!
//! Addresses come from the program or its saved list (the *store*), from the leader's list of
//! members, and from nodes that name a leader. Only the first kind is *given*, and has a
//! [vote](super::vote). The leader's list replaces the saved list. The client also keeps the first
//! list that it read from the store, and asks those addresses when no known member leads. They are
//! worth asking, because one may be a DNS name that always resolves to current members.
//!
//! *Invariant*: the client keeps at most [`SERVERS_MAX`] known servers, at most that many addresses
//! of the first list, and at most [`HINTS_MAX`] addresses that nodes named.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;

use super::address::check;
use crate::error::{Attempt, DriverError, Outcome};
use crate::store::{Role, SERVERS_MAX, Server};
use crate::wire::{NodeInfo, Status};
use quire_base::quorum::{self, Reachability};

/// Maximum number of addresses that a node named and no leader confirmed.
const HINTS_MAX: usize = 16;

/// Time for which a member gets no reads after a read failed there.
const AVOIDED_FOR: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Members {
    /// The given addresses: the program's, or the store's when it was last read or written.
    pub(super) stored: Vec<Server>,
    /// The current members: voters first, then stand-bys, then spares.
    known: Vec<Server>,
    /// True once a list of members came from a leader, or from a store with an id for each server.
    confirmed: bool,
    /// The first list from the store.
    first: Vec<String>,
    /// Addresses that nodes named, newest last.
    hints: Vec<String>,
    /// Last result of each address.
    attempts: Vec<Attempt>,
    /// The node that last answered a search at each address.
    nodes: HashMap<String, u64>,
    /// The message for the user, while the given addresses disagree on the cluster.
    pub(super) tie: Option<String>,
    /// Reports of nodes that know no leader, by address.
    status_reports: Vec<(String, Status)>,
    /// Members on which a read failed, each with the time until which it gets no reads.
    avoided: HashMap<String, Instant>,
    /// Index in `known` of the member that was picked for the last read.
    last_picked: usize,
}

/// Drops malformed addresses and sorts voters first.
fn ordered(servers: Vec<Server>) -> Vec<Server> {
    let mut servers: Vec<Server> =
        servers.into_iter().filter(|server| check(&server.address).is_ok()).collect();
    servers.sort_by_key(|server| server.role.code());
    servers.truncate(SERVERS_MAX);
    servers
}

impl Members {
    /// Replaces the known members with `servers`, the store's list, if that list has changed.
    pub(crate) fn load(&mut self, servers: Vec<Server>) {
        let servers = ordered(servers);
        if servers == self.stored {
            return;
        }
        if self.first.is_empty() {
            self.first = servers.iter().map(|server| server.address.clone()).collect();
        }
        self.confirmed |= servers.iter().all(|server| server.id != 0);
        self.known.clone_from(&servers);
        self.stored = servers;
    }

    /// Replaces the known members with the leader's list. Returns it if the store's list differs.
    pub(super) fn confirm(&mut self, nodes: &[NodeInfo]) -> Option<Vec<Server>> {
        let server = |node: &NodeInfo| {
            let role = node.role.and_then(Role::from_code).unwrap_or(Role::Voter);
            Server { id: node.id, address: node.address.to_string(), role }
        };
        let servers = ordered(nodes.iter().map(server).collect());
        if servers.is_empty() {
            return None;
        }
        self.known.clone_from(&servers);
        self.confirmed = true;
        self.hints.clear();
        let gone = |address: &str| !servers.iter().any(|server| server.address == address);
        self.attempts.retain(|attempt| !gone(&attempt.address));
        self.avoided.retain(|address, _| !gone(address));
        (self.stored != servers).then_some(servers)
    }

    pub(super) fn given(&self) -> Vec<String> {
        self.stored.iter().map(|server| server.address.clone()).collect()
    }

    /// Returns two lists of addresses. A search asks the second only if the first yields no leader.
    pub(super) fn candidates(&self) -> [Vec<String>; 2] {
        let mut known = self.given();
        for address in self.known.iter().map(|server| &server.address).chain(&self.hints) {
            if !known.contains(address) {
                known.push(address.clone());
            }
        }
        let first = self.first.iter().filter(|address| !known.contains(address)).cloned();
        let first = first.collect();
        [known, first]
    }

    /// Records which node of the client's cluster has answered at `address`.
    pub(super) fn record_node(&mut self, address: &str, node: Option<u64>) {
        if self.nodes.len() >= 2 * SERVERS_MAX {
            self.nodes.clear();
        }
        self.nodes.remove(address);
        self.nodes.extend(node.map(|node| (address.to_owned(), node)));
    }

    pub(super) fn node_at(&self, address: &str) -> Option<u64> {
        self.nodes.get(address).copied()
    }

    pub(crate) fn record_outcome(&mut self, address: &str, outcome: Outcome) {
        if let Some(attempt) = self.attempts.iter_mut().find(|a| a.address == address) {
            attempt.outcome = outcome;
        } else if self.attempts.len() < 2 * SERVERS_MAX {
            self.attempts.push(Attempt { address: address.to_owned(), outcome });
        }
    }

    pub(super) fn hint(&mut self, address: &str) {
        let known = self.known.iter().any(|server| server.address == address);
        if known || self.hints.iter().any(|hint| hint == address) {
            return;
        }
        if self.hints.len() >= HINTS_MAX {
            self.hints.remove(0);
        }
        self.hints.push(address.to_owned());
    }

    /// Records the report of a node that knows no leader. The next round of the search for the
    /// leader also asks the members that the report lists.
    pub(super) fn record_status(&mut self, address: &str, status: Status) {
        for member in &status.members {
            let of = member.address.to_string();
            if check(&of).is_ok() {
                self.hint(&of);
            }
        }
        self.status_reports.retain(|(by, _)| by != address);
        if self.status_reports.len() < SERVERS_MAX {
            self.status_reports.push((address.to_owned(), status));
        }
    }

    /// Records that `address` leads. Clears all status reports, and the last failure of `address`.
    pub(super) fn record_leader(&mut self, address: &str) {
        self.status_reports.clear();
        self.attempts.retain(|attempt| attempt.address != address);
    }

    /// Returns true when the last result of this address was `NotLeader` or `KnowsNoLeader`.
    pub(super) fn has_refused(&self, address: &str) -> bool {
        matches!(self.outcome_of(address), Some(Outcome::NotLeader | Outcome::KnowsNoLeader))
    }

    /// Makes the error for a caller that found no leader in time.
    pub(crate) fn no_leader(&self) -> DriverError {
        let voters = self.voters();
        if let Some(why) = self.tie.clone().or_else(|| self.why_out_of_reach(&voters)) {
            return DriverError::NoLeader { why, attempts: self.attempts.clone() };
        }

        let asked = |(id, address): (u64, String)| {
            let answers = |it: &Attempt| it.outcome.reachability() == Reachability::Answers;
            let is_its = |it: &Attempt| self.node_at(&it.address) == Some(id);
            let state = match self.outcome_of(&address) {
                _ if self.attempts.iter().any(|it| is_its(it) && answers(it)) => {
                    Reachability::Answers
                }
                Some(outcome) => outcome.reachability(),
                None => Reachability::Unreachable("was not asked".to_owned()),
            };
            (address, state)
        };
        let known = !voters.is_empty();
        let unknown = || self.candidates().concat().into_iter().map(|address| (0, address));
        let members = if known { voters } else { unknown().collect() };
        let asked: Vec<(String, Reachability)> = members.into_iter().map(asked).collect();
        let mut why = quorum::no_leader(&asked, known);

        let answering = asked.iter().filter(|(_, state)| *state == Reachability::Answers).count();
        // If too few voters answer, `why` already gives the cause. If a majority answers, or the
        // voters are unknown, the client cannot tell the cause. Then add the nodes' own reasons.
        let enough = !known || answering >= quorum::votes_needed(asked.len());
        for (address, status) in self.status_reports.iter().filter(|_| enough) {
            let mut said = status.why.as_str().unwrap_or_default();
            if why.contains(quorum::MAJORITY_ADVICE) {
                said = said.trim_end_matches(quorum::MAJORITY_ADVICE);
            }
            if !why.contains(said) {
                why.push_str(&format!("; {address} says: {said}"));
            }
        }
        DriverError::NoLeader { why, attempts: self.attempts.clone() }
    }

    fn outcome_of(&self, address: &str) -> Option<&Outcome> {
        self.attempts.iter().find(|attempt| attempt.address == address).map(|it| &it.outcome)
    }

    /// Explains that a node names a leader, but this client reaches no voter's advertised address.
    fn why_out_of_reach(&self, voters: &[(u64, String)]) -> Option<String> {
        let is_unreachable = |it: &&Outcome| it.reachability() != Reachability::Answers;
        let failure = |address: &str| self.outcome_of(address).filter(is_unreachable);
        if voters.is_empty() || !voters.iter().all(|(_, address)| failure(address).is_some()) {
            return None;
        }
        self.attempts.iter().find_map(|Attempt { address, outcome }| {
            let Outcome::NamedLeader(leader) = outcome else { return None };
            Some(format!(
                "{address} names the leader {leader}, which {}: give an address for each member, \
                 or start the members with --advertise",
                failure(leader)?
            ))
        })
    }

    /// Returns the ids and addresses of the voters. They come from `known` if that list is
    /// confirmed, else from the newest status report. Without either, the result is empty.
    fn voters(&self) -> Vec<(u64, String)> {
        if self.confirmed {
            let voters = self.known.iter().filter(|server| server.role == Role::Voter);
            return voters.map(|server| (server.id, server.address.clone())).collect();
        }
        // The report with the highest term is the newest.
        let latest = self.status_reports.iter().max_by_key(|(_, status)| status.term);
        let members = latest.map(|(_, status)| status.members.as_slice()).unwrap_or_default();
        let voters = members.iter().filter(|member| member.role == Role::Voter.code());
        voters.map(|member| (member.id, member.address.to_string())).collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.confirmed
    }

    /// Returns the next member to read from, in turn. Skips spares unless `spares` is true.
    pub(crate) fn next(&mut self, spares: bool, now: Instant) -> Option<String> {
        self.avoided.retain(|_, until| *until > now);
        let count = self.known.len();
        for step in 1..=count {
            let at = (self.last_picked + step) % count;
            let Some(server) = self.known.get(at) else { continue };
            let may = spares || server.role != Role::Spare;
            if may && !self.avoided.contains_key(&server.address) {
                self.last_picked = at;
                return Some(server.address.clone());
            }
        }
        None
    }

    /// Sends no reads to a member for a while, after a read failed there.
    pub(super) fn avoid(&mut self, address: &str, now: Instant) {
        if self.known.iter().any(|server| server.address == address) {
            self.avoided.insert(address.to_owned(), now + AVOIDED_FOR);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(id: u64, address: &str, role: Role) -> Server {
        Server { id, address: address.to_owned(), role }
    }

    #[test]
    fn voters_are_asked_first_and_the_first_list_last() {
        let mut members = Members::default();
        members.load(vec![Server::at("seed:1"), Server::at("no address")]);
        assert_eq!(members.candidates(), [vec!["seed:1".to_owned()], vec![]]);
        members.load(vec![
            server(1, "a:1", Role::Spare),
            server(2, "b:1", Role::Standby),
            server(3, "c:1", Role::Voter),
        ]);
        members.hint("d:1");
        members.hint("c:1");
        let [known, first] = members.candidates();
        assert_eq!(known, ["c:1", "b:1", "a:1", "d:1"]);
        assert_eq!(first, ["seed:1"]);
        for n in 0..100 {
            members.hint(&format!("h:{n}"));
        }
        assert_eq!(members.candidates()[0].len(), 3 + HINTS_MAX);
    }

    #[test]
    fn members_are_picked_in_turn_and_left_out_for_a_while() {
        let mut members = Members::default();
        members.load(vec![server(1, "a:1", Role::Voter), server(2, "b:1", Role::Spare)]);
        let now = Instant::now();
        let pick = |members: &mut Members, spares, now| members.next(spares, now).unwrap();
        assert_eq!(pick(&mut members, true, now), "b:1");
        assert_eq!(pick(&mut members, true, now), "a:1");
        assert_eq!(pick(&mut members, false, now), "a:1");
        members.avoid("a:1", now);
        assert_eq!(pick(&mut members, true, now), "b:1");
        assert_eq!(members.next(false, now), None);
        assert_eq!(pick(&mut members, false, now + AVOIDED_FOR), "a:1");
    }
}
