//! A small model of Raft that checks the rule for a member that forgot its votes and
//! acknowledgements. One of three voters, called *the copy*, is restarted once from an older copy
//! of its data. The test tries every order of steps, up to a limit of terms and entries. Violations
//! are two leaders in one term, a leader that lacks a committed entry, and two different entries at
//! one index. Messages are not modelled: an answer comes at once or never. [`unverified`] checks
//! the rules for a copy that no member detects as stale.

mod unverified;

use std::collections::{HashSet, VecDeque};

const NODES: usize = 3;

const COPIED: usize = 2;

const TERMS_MAX: u8 = 2;
const ENTRIES_MAX: usize = 4;

/// Behaviour of the copy after its restart, until it has caught up with the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// The copy votes and acknowledges as before.
    GoesOn,
    /// The copy acknowledges. It neither votes nor asks for votes until it has the leader's log.
    Acknowledges,
    /// The copy does nothing until its vote is removed. It votes again when it has caught up.
    Recovering,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum What {
    /// First entry of a leader.
    Blank,
    Write,
    /// New set of voters: bit `i` is set if node `i` votes.
    Voters(u8),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Entry {
    term: u8,
    what: What,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
enum Role {
    #[default]
    Follows,
    /// Received votes: bit `i` is set if node `i` has voted for this node.
    Campaigns(u8),
    /// Number of entries that each node has acknowledged.
    Leads([u8; NODES]),
}

#[derive(Clone, PartialEq, Eq, Hash, Default)]
struct Node {
    term: u8,
    voted_for: Option<usize>,
    role: Role,
    log: Vec<Entry>,
    committed: usize,
    recovering: bool,
    votes_not: bool,
}

#[derive(Clone, PartialEq, Eq, Hash, Default)]
struct World {
    nodes: [Node; NODES],
    copy: Option<Node>,
    copied: bool,
    written: bool,
    /// Committed entries, each with the term of its commit.
    done: Vec<(Entry, u8)>,
    leaders: [Option<usize>; TERMS_MAX as usize + 1],
}

impl Node {
    fn voters(&self) -> u8 {
        let newest = self.log.iter().rev().find_map(|entry| match entry.what {
            What::Voters(voters) => Some(voters),
            _ => None,
        });
        newest.unwrap_or(0b111)
    }

    fn is_majority(&self, of: u8) -> bool {
        (of & self.voters()).count_ones() * 2 > self.voters().count_ones()
    }

    fn last(&self) -> (u8, usize) {
        (self.log.last().map_or(0, |entry| entry.term), self.log.len())
    }

    fn see(&mut self, term: u8) {
        if self.term < term {
            (self.term, self.voted_for, self.role) = (term, None, Role::Follows);
        }
    }
}

impl World {
    /// Makes node `i` the leader if it has enough votes. An error is a violation.
    fn count_votes(&mut self, i: usize) -> Result<(), String> {
        let Role::Campaigns(votes) = self.nodes[i].role else { return Ok(()) };
        if !self.nodes[i].is_majority(votes) {
            return Ok(());
        }
        let node = &mut self.nodes[i];
        let term = node.term;
        node.role = Role::Leads([0; NODES]);
        if self.leaders[usize::from(term)].replace(i).is_some_and(|other| other != i) {
            return Err(format!("two leaders in term {term}"));
        }
        for (at, (entry, of)) in self.done.iter().enumerate() {
            if *of < term && node.log.get(at) != Some(entry) {
                return Err(format!("the leader of term {term} lacks entry {at}"));
            }
        }
        node.log.push(Entry { term, what: What::Blank });
        Ok(())
    }

    /// Lets the leader `i` commit the entries that a majority has acknowledged.
    fn commit(&mut self, i: usize) -> Result<bool, String> {
        let node = &self.nodes[i];
        let Role::Leads(acknowledged) = node.role else { return Ok(false) };
        let has = |upto: usize| {
            let others = (0..NODES).filter(|j| usize::from(acknowledged[*j]) >= upto);
            others.fold(1 << i, |all: u8, j| all | 1 << j)
        };
        let can =
            |upto: &usize| node.log[upto - 1].term == node.term && node.is_majority(has(*upto));
        let Some(upto) = (node.committed + 1..=node.log.len()).rev().find(can) else {
            return Ok(false);
        };
        let (log, term) = (node.log[..upto].to_vec(), node.term);
        for (at, entry) in log.iter().enumerate() {
            match self.done.get(at) {
                Some((done, _)) if done != entry => return Err(format!("two entries at {at}")),
                Some(_) => {}
                None => self.done.push((*entry, term)),
            }
        }
        self.nodes[i].committed = upto;
        let known = Node { log, ..Node::default() };
        if known.voters() & 1 << COPIED == 0 {
            self.nodes[COPIED].recovering = false;
        }
        Ok(true)
    }

    fn steps(&self, rule: Rule) -> Vec<Result<World, String>> {
        let mut next = Vec::new();
        let mut step = |change: &dyn Fn(&mut World) -> Result<bool, String>| {
            let mut world = self.clone();
            match change(&mut world) {
                Ok(true) => next.push(Ok(world)),
                Ok(false) => {}
                Err(violation) => next.push(Err(violation)),
            }
        };
        for i in 0..NODES {
            step(&|world| world.campaign(i));
            step(&|world| world.commit(i));
            step(&|world| Ok(world.write(i)));
            step(&|world| Ok(rule == Rule::Recovering && world.change_voters(i)));
            for j in (0..NODES).filter(|j| *j != i) {
                step(&|world| world.ask_for_vote(i, j));
                step(&|world| Ok(world.append(i, j)));
            }
        }
        step(&|world| {
            let may = world.copy.is_none() && !world.copied;
            world.copy = Some(world.nodes[COPIED].clone());
            Ok(may)
        });
        step(&|world| Ok(world.start_from_copy(rule)));
        next
    }

    fn campaign(&mut self, i: usize) -> Result<bool, String> {
        let node = &mut self.nodes[i];
        let may = !matches!(node.role, Role::Leads(_)) && node.voters() & 1 << i != 0;
        let may = may && !node.recovering && !node.votes_not && node.log.len() < ENTRIES_MAX;
        if !may || node.term == TERMS_MAX {
            return Ok(false);
        }
        node.term += 1;
        (node.voted_for, node.role) = (Some(i), Role::Campaigns(1 << i));
        self.count_votes(i).map(|()| true)
    }

    fn ask_for_vote(&mut self, i: usize, j: usize) -> Result<bool, String> {
        let Node { term, role: Role::Campaigns(votes), .. } = self.nodes[i] else {
            return Ok(false);
        };
        let (last, voters) = (self.nodes[i].last(), self.nodes[i].voters());
        let other = &mut self.nodes[j];
        if other.recovering || other.votes_not || other.term > term || voters & 1 << j == 0 {
            return Ok(false);
        }
        other.see(term);
        if other.voted_for.is_none_or(|of| of == i) && last >= other.last() {
            other.voted_for = Some(i);
            self.nodes[i].role = Role::Campaigns(votes | 1 << j);
            self.count_votes(i)?;
        }
        Ok(true)
    }

    fn append(&mut self, i: usize, j: usize) -> bool {
        let leader = self.nodes[i].clone();
        let Role::Leads(mut acknowledged) = leader.role else { return false };
        let other = &mut self.nodes[j];
        if other.recovering || other.term > leader.term {
            return false;
        }
        other.see(leader.term);
        other.role = Role::Follows;
        (other.log, other.committed) = (leader.log.clone(), leader.committed);
        other.votes_not = false;
        acknowledged[j] = leader.log.len() as u8;
        self.nodes[i].role = Role::Leads(acknowledged);
        true
    }

    fn write(&mut self, i: usize) -> bool {
        let node = &mut self.nodes[i];
        let may = matches!(node.role, Role::Leads(_)) && node.log.len() < ENTRIES_MAX;
        if !may || std::mem::replace(&mut self.written, true) {
            return false;
        }
        node.log.push(Entry { term: node.term, what: What::Write });
        true
    }

    /// Lets the leader remove the recovering copy's vote, or give it back when the copy has caught
    /// up.
    fn change_voters(&mut self, i: usize) -> bool {
        let recovering = self.nodes[COPIED].recovering;
        let node = &mut self.nodes[i];
        let Role::Leads(acknowledged) = node.role else { return false };
        let (known, rest) = node.log.split_at(node.committed);
        let leads_for_sure = known.iter().any(|entry| entry.term == node.term);
        let changes = rest.iter().any(|entry| matches!(entry.what, What::Voters(_)));
        if i == COPIED || !leads_for_sure || changes || node.log.len() >= ENTRIES_MAX {
            return false;
        }
        let votes = node.voters() & 1 << COPIED != 0;
        let has_all = usize::from(acknowledged[COPIED]) == node.log.len();
        if recovering != votes || (!recovering && !has_all) {
            return false;
        }
        let voters = node.voters() ^ 1 << COPIED;
        node.log.push(Entry { term: node.term, what: What::Voters(voters) });
        true
    }

    fn start_from_copy(&mut self, rule: Rule) -> bool {
        let Some(copy) = self.copy.take() else { return false };
        self.copied = true;
        let (recovering, votes_not) = (rule == Rule::Recovering, rule == Rule::Acknowledges);
        self.nodes[COPIED] = Node { role: Role::Follows, recovering, votes_not, ..copy };
        true
    }
}

/// Visits all reachable states. Returns the number of states, or the first violation.
fn explore(rule: Rule) -> Result<usize, String> {
    let mut seen = HashSet::from([World::default()]);
    let mut queue = VecDeque::from([World::default()]);
    while let Some(world) = queue.pop_front() {
        for next in world.steps(rule) {
            let next = next?;
            if seen.insert(next.clone()) {
                queue.push_back(next);
            }
        }
    }
    Ok(seen.len())
}

/// If a node restored from a backup voted and acknowledged as before, one term could have two
/// leaders, and acknowledged rows could be lost.
#[test]
#[ignore = "long"]
fn a_member_that_forgot_is_recovering_until_its_vote_is_taken_away() {
    assert!(explore(Rule::GoesOn).is_err());
    assert!(explore(Rule::Acknowledges).is_err(), "what is lost may be a vote for a newer leader");
    let worlds = explore(Rule::Recovering).unwrap();
    assert!(worlds > 10_000, "{worlds}");
}
