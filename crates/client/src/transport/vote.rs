//! Decides which cluster a client belongs to. Each address that the client was given votes for the
//! cluster of the node there. A node that reports no cluster has no vote, and is accepted in any.
//!
//! *Invariant*: once a majority of the given addresses agrees, the vote waits for no others.

use std::cmp::Reverse;
use std::num::NonZeroU64;
use std::time::Duration;

use tokio::time::Instant;

/// Wait for outstanding votes that could only cause a tie, or a change of the client's cluster.
const SHORT_WAIT: Duration = Duration::from_millis(200);

/// Wait for outstanding votes that could change the winner: the majority may be far away.
const LONG_WAIT: Duration = Duration::from_secs(1);

/// The public id of a cluster. `quire cluster name` shows it as 16 hexadecimal digits.
pub type ClusterId = NonZeroU64;

/// True unless both clusters are known, and differ.
pub(crate) fn agree(one: Option<ClusterId>, other: Option<ClusterId>) -> bool {
    one.zip(other).is_none_or(|(one, other)| one == other)
}

/// The votes of one search.
#[derive(Debug)]
pub struct Vote {
    /// The result of the last search. It stays if no address votes.
    last: Option<ClusterId>,
    /// Number of given addresses that have neither answered nor failed.
    outstanding: usize,
    /// Each cluster with its addresses, most votes first.
    clusters: Vec<(ClusterId, Vec<String>)>,
    /// Time of the first answer of any node.
    first_answer_at: Option<Instant>,
}

/// State of a [`Vote`].
#[derive(Debug, PartialEq, Eq)]
pub enum VoteVerdict {
    /// Wait for the next answer, at most until this time.
    Open(Option<Instant>),
    /// `None` if no node has ever reported a cluster.
    Chosen(Option<ClusterId>),
    /// No cluster has the most votes. Holds the message for the user.
    Tied(String),
}

impl Vote {
    /// Begins a vote among `given` addresses.
    pub fn new(given: usize, last: Option<ClusterId>) -> Vote {
        Vote { last, outstanding: given, clusters: Vec::new(), first_answer_at: None }
    }

    /// Records that a node has answered, at whichever address. The wait for the others begins.
    pub fn record_answer(&mut self) {
        self.first_answer_at.get_or_insert_with(Instant::now);
    }

    pub(crate) fn has_answer(&self) -> bool {
        self.first_answer_at.is_some()
    }

    /// Counts a given address. `None` means that it has failed, or has reported no cluster.
    pub fn cast(&mut self, address: &str, cluster: Option<ClusterId>) {
        self.outstanding = self.outstanding.saturating_sub(1);
        let Some(cluster) = cluster else { return };
        match self.clusters.iter_mut().find(|(id, _)| *id == cluster) {
            Some((_, addresses)) => addresses.push(address.to_owned()),
            None => self.clusters.push((cluster, vec![address.to_owned()])),
        }
        self.clusters.sort_by_key(|(_, addresses)| Reverse(addresses.len()));
    }

    /// Returns the state at this moment.
    pub fn verdict(&self) -> VoteVerdict {
        let votes = |rank: usize| self.clusters.get(rank).map_or(0, |(_, it)| it.len());
        let (lead, is_tied) = (votes(0) - votes(1), votes(1) > 0 && votes(0) == votes(1));
        let best = self.clusters.first().map(|(id, _)| *id).or(self.last);
        let wait =
            if lead == self.outstanding || best == self.last { SHORT_WAIT } else { LONG_WAIT };
        match self.first_answer_at.map(|first_answer_at| first_answer_at + wait) {
            _ if is_tied && self.outstanding == 0 => VoteVerdict::Tied(self.describe()),
            _ if is_tied => VoteVerdict::Open(None),
            _ if self.outstanding == 0 || lead > self.outstanding => VoteVerdict::Chosen(best),
            Some(until) if until <= Instant::now() => VoteVerdict::Chosen(best),
            until => VoteVerdict::Open(until),
        }
    }

    fn describe(&self) -> String {
        let describe =
            |(id, at): &(ClusterId, Vec<String>)| format!("{id:016x} at {}", at.join(", "));
        let clusters: Vec<String> = self.clusters.iter().map(describe).collect();
        format!(
            "the addresses belong to different clusters ({}): give only those of one cluster",
            clusters.join("; ")
        )
    }
}
