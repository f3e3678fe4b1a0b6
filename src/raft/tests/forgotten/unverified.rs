//! A model of the rules in [`crate::raft::trust`], with several copies and changing voters. No
//! member remembers another one's high-water mark here.
//!
//! Node 0 leads at first. A restore takes a node back to any shorter log. It must not remove the
//! last copy of a committed entry from a set of voters that has committed the entry. Nor may all
//! old voters, or all new ones, forget the term of another node's entries. No rule can help in
//! these two cases. An election is one step, and so is a round of answers.

use std::collections::HashSet;

const NODES: usize = 4;
const ENTRIES_MAX: usize = 5;

/// Voters, as bits. The two sets differ while the voters change.
type Voters = [u8; 2];

const FIRST_VOTERS: u8 = 0b0111;

/// Term and length of a log.
type LogEnd = (u8, u8);

#[derive(Clone, Copy, Debug)]
struct Bounds {
    restores: u8,
    terms: u8,
    entries: u8,
    /// Voters to which a leader may change.
    goal: u8,
}

/// Rule that an unverified node skips, to show that the rule is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    AcknowledgesEarly,
    CampaignsEarly,
    WaitsForMajority,
    KeepsItsVoters,
    KeepsItsTerm,
    ForgetsTheLog,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Entry {
    term: u8,
    leader: u8,
    /// Voters from this entry on.
    voters: Voters,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Log {
    entries: [Entry; ENTRIES_MAX],
    len: u8,
}

impl Log {
    fn all(&self) -> &[Entry] {
        &self.entries[..usize::from(self.len)]
    }

    fn last(&self) -> Entry {
        self.entries[usize::from(self.len) - 1]
    }

    fn end(&self) -> LogEnd {
        (self.last().term, self.len)
    }

    fn push(&mut self, entry: Entry) {
        self.entries[usize::from(self.len)] = entry;
        self.len += 1;
    }

    fn cut(mut self, len: u8) -> Log {
        self.entries[usize::from(len)..].fill(Entry::default());
        Log { len, ..self }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Certainty {
    #[default]
    Sure,
    Unverified,
    Above(u8, LogEnd),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Node {
    /// The node has given its vote of this term.
    term: u8,
    log: Log,
    committed: u8,
    /// On a leader: number of entries that each node has acknowledged.
    leads: Option<[u8; NODES]>,
    certainty: Certainty,
}

impl Node {
    fn would_vote(&self, term: u8, end: LogEnd) -> bool {
        let is_allowed = match self.certainty {
            Certainty::Sure => true,
            Certainty::Unverified => false,
            Certainty::Above(floor_term, floor) => term > floor_term && end >= floor,
        };
        is_allowed && term > self.term && end >= self.log.end()
    }

    fn leave_floor(&mut self) {
        if let Certainty::Above(term, end) = self.certainty
            && self.term >= term
            && self.log.end() >= end
        {
            self.certainty = Certainty::Sure;
        }
    }
}

fn members(set: u8) -> impl Iterator<Item = usize> + Clone {
    (0..NODES).filter(move |i| set & 1 << i != 0)
}

fn is_quorum(voters: Voters, of: u8) -> bool {
    voters.iter().all(|set| (set & of).count_ones() * 2 > set.count_ones())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct World {
    nodes: [Node; NODES],
    /// Committed entries.
    done: Log,
    restores: u8,
}

/// True if the step was possible. An error is a violation.
type Step = Result<bool, &'static str>;

impl World {
    fn first() -> World {
        let mut log = Log::default();
        log.push(Entry { term: 1, leader: 0, voters: [FIRST_VOTERS; 2] });
        let mut nodes = [Node { term: 1, log, committed: 1, ..Node::default() }; NODES];
        nodes[0].leads = Some([1; NODES]);
        World { nodes, done: log, restores: 0 }
    }

    /// Elects node `i` in `term`, with the votes of the nodes `by`.
    fn elect(&mut self, i: usize, term: u8, by: u8, bounds: Bounds, flaw: Option<Flaw>) -> Step {
        let log = self.nodes[i].log;
        let voters = log.last().voters;
        if flaw == Some(Flaw::CampaignsEarly) {
            self.nodes[i].certainty = Certainty::Sure;
        }
        let are_voters = by & 1 << i != 0 && by & !(voters[0] | voters[1]) == 0;
        let agree = members(by).all(|j| self.nodes[j].would_vote(term, log.end()));
        if !are_voters || !is_quorum(voters, by) || !agree || log.len == bounds.entries {
            return Ok(false);
        }
        if term >= self.done.last().term && !log.all().starts_with(self.done.all()) {
            return Err("a leader lacks a committed entry");
        }
        for j in members(by) {
            (self.nodes[j].term, self.nodes[j].leads) = (term, None);
        }
        self.nodes[i].leads = Some([0; NODES]);
        self.nodes[i].log.push(Entry { term, leader: i as u8, voters });
        Ok(true)
    }

    /// Lets the leader `i` write a command, or make the next step of the change of the voters.
    fn write(&mut self, i: usize, bounds: Bounds) -> Step {
        let node = &mut self.nodes[i];
        let last = node.log.last();
        let [old, new] = last.voters;
        let may_change = node.committed == node.log.len && old != bounds.goal;
        let may = bounds.goal == FIRST_VOTERS || may_change;
        if node.leads.is_none() || node.log.len == bounds.entries || !may {
            return Ok(false);
        }
        node.log.push(Entry { voters: [new, bounds.goal], ..last });
        Ok(true)
    }

    /// Lets the leader `i` send its log to node `j`, and commit what a quorum has.
    fn append(&mut self, i: usize, j: usize, flaw: Option<Flaw>) -> Step {
        let (leader, other) = (self.nodes[i], &mut self.nodes[j]);
        let Some(mut acknowledged) = leader.leads else { return Ok(false) };
        let is_allowed = match other.certainty {
            Certainty::Sure => true,
            Certainty::Unverified => flaw == Some(Flaw::AcknowledgesEarly),
            Certainty::Above(term, _) => leader.term >= term,
        };
        if i == j || !is_allowed || other.term > leader.term {
            return Ok(false);
        }
        (other.term, other.leads, other.log) = (leader.term, None, leader.log);
        other.committed = other.committed.max(leader.committed).min(leader.log.len);
        (acknowledged[i], acknowledged[j]) = (leader.log.len, leader.log.len);
        self.nodes[i].leads = Some(acknowledged);
        let have = (0..NODES).filter(|k| acknowledged[*k] == leader.log.len);
        if !is_quorum(leader.log.last().voters, have.fold(0, |set, k| set | 1 << k)) {
            return Ok(true);
        }
        self.nodes[i].committed = leader.log.len;
        if !leader.log.all().starts_with(self.done.all()) {
            let is_old = self.done.all().starts_with(leader.log.all());
            return if is_old { Ok(true) } else { Err("two entries at one index") };
        }
        self.done = leader.log;
        Ok(true)
    }

    /// Starts node `i` from a copy with `len` entries.
    fn restore(&mut self, i: usize, len: u8, bounds: Bounds) -> Step {
        let Node { log, committed, .. } = self.nodes[i];
        if len > log.len || self.restores == bounds.restores {
            return Ok(false);
        }
        let (log, committed) = (log.cut(len), committed.min(len));
        let (term, certainty) = (log.last().term, Certainty::Unverified);
        self.nodes[i] = Node { term, log, committed, leads: None, certainty };
        self.restores += 1;
        let survives = |(at, entry): (usize, &Entry)| {
            let has = |j: usize| self.nodes[j].log.all().get(at) == Some(entry);
            entry.voters.iter().all(|set| members(*set).any(has))
        };
        let term = self.nodes.iter().map(|node| node.log.last().term).max().unwrap();
        let knows_term = |set| members(set).any(|j| self.nodes[j].term >= term);
        let is_term_known = knows_term(FIRST_VOTERS) && knows_term(bounds.goal);
        Ok(self.done.all().iter().enumerate().all(survives) && is_term_known)
    }

    /// Lets the unverified node `i` hear the nodes `heard`, which include itself.
    fn ask(&mut self, i: usize, heard: u8, flaw: Option<Flaw>) -> Step {
        let own = self.nodes[i];
        if own.certainty != Certainty::Unverified || heard & 1 << i == 0 {
            return Ok(false);
        }
        let answers = members(heard).map(|j| (1 << j, self.nodes[j]));
        let newest = answers.clone().map(|(_, node)| node.log).max_by_key(Log::end).unwrap();
        let sets = if flaw == Some(Flaw::KeepsItsVoters) { own.log } else { newest }.last().voters;
        let voters = sets[0] | sets[1];
        let is_enough = match flaw {
            Some(Flaw::WaitsForMajority) => is_quorum(sets, heard),
            _ => voters & !heard == 0,
        };
        let end = |(bit, node): (u8, Node)| match voters & bit {
            0 => node.log.cut(node.committed).end(),
            _ => node.log.end(),
        };
        let end = answers.clone().map(end).max().unwrap();
        let terms = answers.filter(|(bit, _)| voters & bit != 0).map(|(_, node)| node.term);
        let term = terms.fold(end.0, u8::max);
        self.nodes[i].certainty = match flaw {
            Some(Flaw::KeepsItsTerm) => Certainty::Above(0, end),
            Some(Flaw::ForgetsTheLog) => Certainty::Above(term, (0, 0)),
            _ => Certainty::Above(term, end),
        };
        Ok(is_enough)
    }
}

/// Visits all reachable states. Returns their number, or the first violation.
fn explore(bounds: Bounds, flaw: Option<Flaw>) -> Result<usize, String> {
    let (mut seen, mut open) = (HashSet::from([World::first()]), vec![World::first()]);
    let present = FIRST_VOTERS | bounds.goal;
    while let Some(world) = open.pop() {
        let mut step = |change: &dyn Fn(&mut World) -> Step| {
            let mut next = world;
            if change(&mut next).map_err(|violation| format!("{violation}, after {world:?}"))? {
                next.nodes.iter_mut().for_each(Node::leave_floor);
                if seen.insert(next) {
                    open.push(next);
                }
            }
            Ok::<(), String>(())
        };
        for i in members(present) {
            let node = world.nodes[i];
            step(&|world| world.write(i, bounds))?;
            for j in members(present).filter(|_| node.leads.is_some()) {
                step(&|world| world.append(i, j, flaw))?;
            }
            for len in 1..=node.log.len {
                step(&|world| world.restore(i, len, bounds))?;
            }
            for set in (1..=present).filter(|set| set & 1 << i != 0) {
                step(&|world| world.ask(i, set, flaw))?;
                for term in node.term + 1..=bounds.terms {
                    step(&|world| world.elect(i, term, set, bounds, flaw))?;
                }
            }
        }
    }
    Ok(seen.len())
}

const FIXED: Bounds = Bounds { restores: 2, terms: 3, entries: 3, goal: FIRST_VOTERS };

/// Node 3 replaces node 1.
const REPLACED: Bounds = Bounds { restores: 2, terms: 2, entries: 4, goal: 0b1101 };

/// Node 1 loses its vote, as a recovering member does.
const REMOVED: Bounds = Bounds { restores: 2, terms: 3, entries: 4, goal: 0b0101 };

/// An older copy and a member that was down must not elect a leader. Neither remembers the writes
/// in between.
#[test]
#[ignore = "long"]
fn copies_that_hear_all_voters_lose_nothing() {
    for bounds in [FIXED, REPLACED, REMOVED] {
        let worlds = explore(bounds, None).unwrap();
        assert!(worlds > 1000, "{bounds:?}: {worlds}");
    }
}

#[test]
fn each_rule_of_an_unverified_node_is_needed() {
    for (flaw, bounds) in [
        (Flaw::AcknowledgesEarly, FIXED),
        (Flaw::CampaignsEarly, FIXED),
        (Flaw::WaitsForMajority, FIXED),
        (Flaw::KeepsItsTerm, FIXED),
        (Flaw::ForgetsTheLog, FIXED),
        (Flaw::KeepsItsVoters, REPLACED),
    ] {
        assert!(explore(bounds, Some(flaw)).is_err(), "{flaw:?}");
    }
}
