//! The order of transactions as a directed graph, and the search for a cycle in it. An edge from A
//! to B says that A must come before B. The code calls a cycle a *circle*.
//!
//! The nodes with the lowest indexes are transactions. The rest are moments: points in time. A path
//! through moments says that one transaction returned before another was called. So the graph needs
//! no edge for each such pair of transactions.
//!
//! *Invariant*: a circle is found if one exists. [`VISITS_MAX`] limits the search for a short one.

use std::collections::{HashMap, VecDeque};

/// Limit of edges that one search for the shortest circle visits. The search then returns the
/// shortest circle that it has found so far.
const VISITS_MAX: usize = 5_000_000;

/// A circle of at most this many transactions is short enough to report.
const SHORT: usize = 8;

/// Reason why transaction A must come before transaction B.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Write-write: B appended the value that follows A's value in a list.
    Ww,
    /// Write-read: B read a value that A appended.
    Wr,
    /// Read-write: A read a list without the value that B appended to it.
    Rw,
    /// A returned before B was called.
    Time,
}

impl Kind {
    fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// An edge to another node, with the reason for the order.
#[derive(Clone, Copy, Debug)]
pub struct Edge {
    pub to: usize,
    pub kind: Kind,
    /// Key of the list that implies the order. Meaningless for [`Kind::Time`].
    pub key: u32,
}

/// A transaction of a circle, and the reason why it comes before the next one.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    pub from: usize,
    pub kind: Kind,
    pub key: u32,
}

#[derive(Debug)]
pub struct Anomaly {
    pub name: &'static str,
    pub circle: Vec<Step>,
}

impl Anomaly {
    fn new(circle: Vec<Step>) -> Anomaly {
        let count = |kind| circle.iter().filter(|step| step.kind == kind).count();
        let (wr, rw, time) = (count(Kind::Wr), count(Kind::Rw), count(Kind::Time));
        let name = match (rw, wr, time) {
            (0, 0, 0) => "G0 (write cycle)",
            (0, _, 0) => "G1c (circular information flow)",
            (1, _, 0) => "G-single (read skew)",
            (_, _, 0) => "G2",
            (0, 0, _) => "G0-realtime",
            (0, _, _) => "G1c-realtime",
            (1, _, _) => "G-single-realtime",
            (_, _, _) => "G2-realtime",
        };
        Anomaly { name, circle }
    }
}

pub struct Graph {
    /// Outgoing edges of each node.
    edges: Vec<Vec<Edge>>,
    /// Number of nodes that are transactions.
    transactions: usize,
}

impl Graph {
    pub fn new(transactions: usize) -> Graph {
        Graph { edges: vec![Vec::new(); transactions], transactions }
    }

    pub fn moment(&mut self) -> usize {
        self.edges.push(Vec::new());
        self.edges.len() - 1
    }

    /// Adds an edge, except from a node to itself.
    pub fn add(&mut self, from: usize, to: usize, kind: Kind, key: u32) {
        if from != to {
            self.edges[from].push(Edge { to, kind, key });
        }
    }

    /// Returns a circle, if there is one. Searches with only ww edges first, then also with wr
    /// edges, then also with one rw edge, then with any number of rw edges. Then repeats these four
    /// searches with the time edges included. Takes the first circle of at most [`SHORT`]
    /// transactions, or else the shortest.
    pub fn anomaly(&self) -> Option<Anomaly> {
        let (ww, wr, rw) = (Kind::Ww.bit(), Kind::Wr.bit(), Kind::Rw.bit());
        let mut best: Option<Vec<Step>> = None;
        for time in [0, Kind::Time.bit()] {
            for search in 0..4 {
                let circle = match search {
                    0 => self.circle(ww | time),
                    1 => self.circle(ww | wr | time),
                    2 => self.circle_with_one_rw(ww | wr | time),
                    _ => self.circle(ww | wr | rw | time),
                };
                let lengths = (circle.as_ref().map(Vec::len), best.as_ref().map(Vec::len));
                if let (Some(length), best_length) = lengths
                    && best_length.is_none_or(|best| length < best)
                {
                    best = circle;
                }
                if best.as_ref().is_some_and(|best| best.len() <= SHORT) {
                    return best.map(Anomaly::new);
                }
            }
        }
        best.map(Anomaly::new)
    }

    /// Returns a short circle that uses only the edge kinds in `kinds`, a mask of `Kind::bit`.
    fn circle(&self, kinds: u8) -> Option<Vec<Step>> {
        let components = Components::new(self, kinds);
        let starts = (0..self.transactions).filter(|node| components.is_circular(*node));
        self.shortest(starts.map(|node| (node, None)), kinds, &components)
    }

    /// Returns a short circle of exactly one rw edge and other edges of the kinds in `kinds`.
    fn circle_with_one_rw(&self, kinds: u8) -> Option<Vec<Step>> {
        let components = &Components::new(self, kinds | Kind::Rw.bit());
        let starts = (0..self.transactions).filter(|node| components.is_circular(*node));
        let with_first = starts.flat_map(|node| {
            let first = self.edges[node].iter().filter(|edge| edge.kind == Kind::Rw);
            let inside = first.filter(move |edge| components.of[edge.to] == components.of[node]);
            inside.map(move |edge| (node, Some(*edge)))
        });
        self.shortest(with_first, kinds, components)
    }

    /// Returns the shortest circle found through any of `starts`. A start is a node, and optionally
    /// the edge by which the circle must leave that node.
    fn shortest(
        &self,
        starts: impl Iterator<Item = (usize, Option<Edge>)>,
        kinds: u8,
        components: &Components,
    ) -> Option<Vec<Step>> {
        let mut best: Option<Vec<(usize, Edge)>> = None;
        let (mut best_length, mut visits) = (usize::MAX, 0);
        for (start, first) in starts {
            let from = first.map_or(start, |edge| edge.to);
            let search = Search { graph: self, kinds, components, length_max: best_length };
            if let Some((path, length)) = search.path(from, start, &mut visits) {
                best_length = length;
                best = Some(first.map(|edge| (start, edge)).into_iter().chain(path).collect());
            }
            // A search with fixed first edges may give up without a circle. That hides nothing:
            // `anomaly` then searches without fixed edges, where every start gives a circle.
            if visits > VISITS_MAX && (best.is_some() || first.is_some()) {
                break;
            }
        }
        let real = best?.into_iter().filter(|(from, _)| *from < self.transactions);
        let steps = real.map(|(from, edge)| Step { from, kind: edge.kind, key: edge.key });
        Some(without_detours(steps.collect()))
    }
}

/// Shortens a circle: the time edges from A to B and from B to C become one edge from A to C.
fn without_detours(mut circle: Vec<Step>) -> Vec<Step> {
    if let Some(other) = circle.iter().position(|step| step.kind != Kind::Time) {
        circle.rotate_left(other);
    }
    circle.dedup_by(|step, before| step.kind == Kind::Time && before.kind == Kind::Time);
    circle
}

/// Search for the path with the fewest transactions, inside one strongly connected component.
struct Search<'a> {
    graph: &'a Graph,
    kinds: u8,
    components: &'a Components,
    /// Length that the path must stay below.
    length_max: usize,
}

impl Search<'_> {
    fn path(
        &self,
        from: usize,
        to: usize,
        visits: &mut usize,
    ) -> Option<(Vec<(usize, Edge)>, usize)> {
        // For each reached node: the length of the path to it, the node before it, and the edge
        // between the two.
        let mut known: HashMap<usize, (usize, usize, Edge)> = HashMap::new();
        let mut open = VecDeque::from([(from, 0)]);
        while let Some((node, length)) = open.pop_front() {
            if node == to && known.contains_key(&to) {
                return Some((self.way(from, to, &known), length));
            }
            let way = known.get(&node).map_or(0, |(way, ..)| *way);
            if length > way {
                continue;
            }
            for edge in &self.graph.edges[node] {
                *visits += 1;
                let inside = self.components.of[edge.to] == self.components.of[to];
                if self.kinds & edge.kind.bit() == 0 || !inside {
                    continue;
                }
                let counts = edge.to < self.graph.transactions;
                let length = length + usize::from(counts);
                let shorter = known.get(&edge.to).is_none_or(|(other, ..)| length < *other);
                let back = edge.to == from && from != to;
                if back || !shorter || length >= self.length_max {
                    continue;
                }
                known.insert(edge.to, (length, node, *edge));
                match counts {
                    true => open.push_back((edge.to, length)),
                    false => open.push_front((edge.to, length)),
                }
            }
        }
        None
    }

    fn way(
        &self,
        from: usize,
        to: usize,
        known: &HashMap<usize, (usize, usize, Edge)>,
    ) -> Vec<(usize, Edge)> {
        let mut path = Vec::new();
        let mut node = to;
        while let Some((_, before, edge)) = known.get(&node) {
            path.push((*before, *edge));
            node = *before;
            if node == from {
                break;
            }
        }
        path.reverse();
        path
    }
}

/// Strongly connected components, found by Tarjan's algorithm. Two nodes are in the same component
/// if each can be reached from the other.
struct Components {
    of: Vec<usize>,
    sizes: Vec<usize>,
}

impl Components {
    fn new(graph: &Graph, kinds: u8) -> Components {
        const NONE: usize = usize::MAX;
        let count = graph.edges.len();
        let mut components = Components { of: vec![NONE; count], sizes: Vec::new() };
        let (mut number, mut low) = (vec![NONE; count], vec![0; count]);
        let (mut stack, mut next) = (Vec::new(), 0);
        for root in 0..count {
            // Current path of the depth-first search: each node, with the index of its next edge to
            // follow.
            let mut way = Vec::new();
            if number[root] == NONE {
                way.push((root, 0));
            }
            while let Some((node, edge)) = way.last_mut() {
                let node = *node;
                if *edge == 0 {
                    (number[node], low[node]) = (next, next);
                    next += 1;
                    stack.push(node);
                }
                if let Some(Edge { to, kind, .. }) = graph.edges[node].get(*edge) {
                    *edge += 1;
                    let (wanted, new) = (kinds & kind.bit() != 0, number[*to] == NONE);
                    if wanted && new {
                        way.push((*to, 0));
                    } else if wanted && components.of[*to] == NONE {
                        low[node] = low[node].min(number[*to]);
                    }
                    continue;
                }
                way.pop();
                if let Some((before, _)) = way.last() {
                    low[*before] = low[*before].min(low[node]);
                }
                if low[node] == number[node] {
                    components.close(node, &mut stack);
                }
            }
        }
        components
    }

    /// Pops the nodes from `stack` up to and including `node`, and makes them one component.
    fn close(&mut self, node: usize, stack: &mut Vec<usize>) {
        let number = self.sizes.len();
        let mut size = 0;
        while let Some(member) = stack.pop() {
            self.of[member] = number;
            size += 1;
            if member == node {
                break;
            }
        }
        self.sizes.push(size);
    }

    /// Returns true when the node lies on a circle.
    fn is_circular(&self, node: usize) -> bool {
        self.sizes[self.of[node]] > 1
    }
}
