//! Chooses a cluster if the user's addresses belong to several. Each address counts in a [`Vote`].
//!
//! *Invariant*: each later request names that cluster, so a node of another one refuses it even if
//! that node did not answer during the vote.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use futures::stream::{FuturesUnordered, StreamExt as _};
use hyper::header::HeaderValue;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use quire_client::wire::CLUSTER_HEADER;
use quire_client::{ClusterId, Vote, VoteVerdict};

use super::{ApiRequest, PROBE_OF_MEMBER, anonymous, transmit};
use crate::ask::ANSWER_MAX;

/// The last choice and its addresses, so that a command with many requests votes only once.
static LAST: Mutex<Option<(Vec<String>, ClusterChoice)>> = Mutex::new(None);

#[derive(Clone, Default)]
pub(super) struct ClusterChoice {
    cluster: Option<ClusterId>,
    votes: Vec<(String, ClusterId)>,
}

impl ClusterChoice {
    pub(super) fn add_header_to(&self, request: &mut ApiRequest) {
        if let Some(Ok(name)) = self.cluster.map(|id| format!("{id:016x}").try_into()) {
            request.headers_mut().insert(CLUSTER_HEADER, name);
        }
    }

    /// True when a node of another cluster has answered at `address`.
    pub(super) fn excludes(&self, address: &str) -> bool {
        self.votes.iter().any(|(at, cluster)| at == address && Some(*cluster) != self.cluster)
    }
}

pub(super) fn parse(header: &HeaderValue) -> Option<ClusterId> {
    ClusterId::new(u64::from_str_radix(header.to_str().ok()?, 16).ok()?)
}

/// Fails if the addresses disagree, and no cluster has the most of them.
pub(super) async fn choose(addresses: &[String], deadline: Instant) -> Result<ClusterChoice> {
    let voters: BTreeSet<&String> = addresses.iter().collect();
    if voters.len() < 2 {
        return Ok(ClusterChoice::default());
    }
    if let Some((given, choice)) = &*LAST.lock()
        && given == addresses
    {
        return Ok(choice.clone());
    }

    let (probe, mut vote) = (&anonymous(PROBE_OF_MEMBER), Vote::new(voters.len(), None));
    let ask = async |address: &'_ String| {
        crate::ask::resolve_name(address).await;
        let deadline = deadline.min(Instant::now() + ANSWER_MAX);
        (address.clone(), transmit(address, probe, deadline).await.ok())
    };
    let mut answers: FuturesUnordered<_> = voters.into_iter().map(ask).collect();
    let mut choice = ClusterChoice::default();
    choice.cluster = loop {
        let until = match vote.verdict() {
            VoteVerdict::Tied(why) => bail!("{why}"),
            VoteVerdict::Chosen(cluster) => break cluster,
            VoteVerdict::Open(_) if Instant::now() >= deadline => break None,
            VoteVerdict::Open(until) => until.unwrap_or(deadline),
        };
        let Ok(Some((address, answer))) = timeout_at(until, answers.next()).await else { continue };
        if answer.is_some() {
            vote.record_answer();
        }
        let cluster = answer.and_then(|answer| answer.cluster);
        vote.cast(&address, cluster);
        choice.votes.extend(cluster.map(|cluster| (address, cluster)));
    };
    *LAST.lock() = Some((addresses.to_vec(), choice.clone()));
    Ok(choice)
}

/// Makes the next request vote again: the cluster may have been recovered under a new id.
pub(super) fn clear_choice() {
    *LAST.lock() = None;
}
