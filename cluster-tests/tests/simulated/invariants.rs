//! Each invariant of the simulation finds a state that breaks it.

use std::collections::BTreeSet;

use cluster_tests::check::{Event, Outcome, SetOp};
use cluster_tests::sim::Histories;
use cluster_tests::sim::invariants::committed::Committed;
use cluster_tests::sim::invariants::identical::Identical;
use cluster_tests::sim::invariants::membership::Membership;
use cluster_tests::sim::invariants::once::Once;
use cluster_tests::sim::invariants::one_leader::OneLeader;
use cluster_tests::sim::invariants::uncommitted::Uncommitted;
use cluster_tests::sim::invariants::{Invariant, ends, gate};
use quire_base::NodeId;

#[test]
fn lost_and_changed_entries_are_found() {
    let mut committed = Committed::default();
    for (node, term, index) in [(1, 1, 5), (2, 1, 5), (1, 2, 6)] {
        committed.applied(node, term, index).unwrap();
    }
    committed.applied(2, 1, 6).unwrap_err();
    committed.before = 6;
    committed.takes_writes(1, 2, 6).unwrap();
    // A leader must have applied all committed entries only when it begins to take writes. Now 7
    // entries are committed. Node 1 began earlier, so it may have applied only 6. Node 2 begins now
    // with 6, which is a violation.
    committed.before = 7;
    committed.takes_writes(1, 2, 6).unwrap();
    committed.takes_writes(2, 3, 6).unwrap_err();
}

#[test]
fn an_end_without_a_reason_is_found() {
    let refused = format!("{}: this node has 2", ends::REFUSED);
    ends::check(1, true, &refused).unwrap();
    ends::check(1, false, &refused).unwrap_err();
    ends::check(1, true, "the log cannot be read").unwrap_err();
}

#[test]
fn a_node_outside_of_its_level_is_found() {
    gate::check(1, 2, Some(2)).unwrap();
    for version in [Some(1), Some(3), None] {
        gate::check(1, 2, version).unwrap_err();
    }
}

#[test]
fn replicas_that_differ_are_found() {
    let mut replicas = Identical::default();
    for (node, database, version, digest) in
        [(1, 1, 5, 7), (2, 1, 5, 7), (1, 1, 6, 8), (2, 2, 6, 9)]
    {
        replicas.has(node, database, version, digest).unwrap();
    }
    replicas.has(2, 1, 6, 9).unwrap_err();
}

#[test]
fn a_quorum_given_away_is_found() {
    let ids = |ids: &[NodeId]| ids.iter().copied().collect::<BTreeSet<NodeId>>();
    let mut members = Membership::default();
    members.became(1, ids(&[1, 2, 3]), &ids(&[3])).unwrap();
    members.became(1, ids(&[1, 2, 4]), &ids(&[3])).unwrap();
    // The last argument lists the nodes that are down. Two of the old voters 1, 2 and 4 are down.
    // So the quorum was lost before this change, and the change is no violation.
    members.became(2, ids(&[2, 4, 5]), &ids(&[1, 2])).unwrap();
    members.became(2, ids(&[2, 4, 3, 6, 7]), &ids(&[3, 6, 7])).unwrap_err();
}

#[test]
fn a_request_executed_twice_or_not_at_all_is_found() {
    let told = |outcome, counters: &[(i64, i64)]| {
        let event = Event { client: 1, called: 0, returned: 1, outcome, op: 7 };
        let (once, counters) = (vec![event], counters.to_vec());
        Once.end(&[], &Histories { once, counters, ..Histories::default() })
    };
    told(Outcome::Done, &[(7, 1)]).unwrap();
    told(Outcome::Refused, &[(8, 1)]).unwrap();
    told(Outcome::Unknown, &[]).unwrap();
    for (outcome, counters) in [
        (Outcome::Done, &[(7, 2)][..]),
        (Outcome::Done, &[]),
        (Outcome::Refused, &[(7, 1)]),
        (Outcome::Unknown, &[(7, 2)]),
    ] {
        told(outcome, counters).unwrap_err();
    }
}

#[test]
fn two_leaders_of_a_term_are_found() {
    let mut leaders = OneLeader::default();
    for (term, node) in [(1, 1), (2, 2), (2, 2), (3, 1)] {
        leaders.leads(term, node).unwrap();
    }
    leaders.leads(2, 3).unwrap_err();
}

#[test]
fn what_was_seen_and_is_gone_is_found() {
    let seen = |seen: &[i64]| {
        let op = SetOp::Read { elements: vec![1, 2] };
        let read = Event { client: 1, called: 0, returned: 1, outcome: Outcome::Done, op };
        let seen = seen.iter().copied().collect();
        Uncommitted.end(&[], &Histories { set: vec![read], seen, ..Histories::default() })
    };
    seen(&[1]).unwrap();
    seen(&[1, 3]).unwrap_err();
}
