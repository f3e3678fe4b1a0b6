//! Brings a node into its cluster: the node founds a cluster ([`super::founding`]), joins one, or
//! waits until it is added. After that, the node makes sure that the membership lists its current
//! address.
//!
//! To find the leader, a node asks every address that it knows. Each question includes the node's
//! own address, and every receiver records that address. So members that restart at new addresses
//! can find each other before there is a leader.
//!
//! Here `node.toml` is the file in the data directory in which the node stores its identity. It is
//! not the configuration file.
//!
//! *Invariant*: a node that was removed from the cluster does not join again automatically.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::member::Member;
use crate::member::membership::{JoinAnswer, JoinerHistory};
use crate::raft::clusters::JoinTarget;
use crate::raft::messages::PeerQuestion;
use quire_base::{NodeId, limits};

use super::founding::{ANSWER_MAX, Founding, founds_alone};
use super::search;
use crate::node::calls::{self, Hooks, JoinResponse};
use crate::node::{NodeError, failed};

/// Interval at which a listed member checks that the leader still lists it.
const RECHECK_EVERY: Duration = Duration::from_secs(10);

/// Founds a cluster of this node alone, if `bootstrap` is set, `join` is empty, and the node was
/// never a member.
pub(crate) async fn found(member: &Member, hooks: &Hooks) -> Result<(), NodeError> {
    let (config, identity) = (member.config(), member.network().identity());
    // `node.toml` says if the node was ever a member. An empty log does not show that the node is
    // new, because a damaged log is replaced by an empty log.
    let has_belonged =
        hooks.has_joined() || identity.cluster() != 0 && hooks.entries_needed().is_some();
    if !founds_alone(config) || has_belonged {
        return Ok(());
    }
    if identity.cluster() == 0 {
        let cluster = member.env().random.next_u64().max(1);
        hooks.found_alone(cluster).map_err(failed("node.toml"))?;
        identity.join(cluster);
    }
    let alone = [(identity.node(), config.listed_address())].into();
    member.core().begin_cluster(&alone).await.map_err(NodeError::Failed)
}

/// State of the task that keeps this node listed in its cluster.
pub(crate) struct MembershipTask {
    pub id: NodeId,
    /// This node's address for the membership.
    pub address: String,
    /// Other nodes' addresses, from the configuration and `node.toml`.
    pub known: Vec<String>,
    /// True if `bootstrap` is set and the configuration names no other node. If such a node lost
    /// its data directory, it would found a second cluster. Set to false after the node has warned
    /// of this risk.
    pub would_found: bool,
    pub founding: Arc<Founding>,
    pub member: Arc<Member>,
    pub hooks: Arc<Hooks>,
}

impl MembershipTask {
    pub(crate) async fn run(mut self, mut stopping: watch::Receiver<bool>) {
        let network = self.member.network().clone();
        let high_water_marks = network.high_water_marks();
        let mut said = String::new();
        let mut listed = self.joiner_history().await == JoinerHistory::Member;
        let mut leadership = self.member.watch_leadership();
        loop {
            let is_recovering = high_water_marks.is_recovering();
            leadership.mark_unchanged();
            if is_recovering && let Err(error) = self.hooks.record_recovering(true).await {
                tracing::warn!(%error, "cannot store in node.toml that this node is recovering");
            }
            let pause = match self.attempt().await {
                Ok(()) => {
                    if !listed {
                        tracing::info!(node = self.id, "this node has joined the cluster");
                    }
                    self.warn_of_bootstrap();
                    (listed, said) = (true, String::new());
                    RECHECK_EVERY
                }
                Err(what) => {
                    if said != what {
                        if listed {
                            tracing::info!(%what, "waiting for a leader that lists this node");
                        } else {
                            tracing::info!(%what, "waiting to join");
                        }
                        said = what;
                    }
                    if self.member.is_removed() { RECHECK_EVERY } else { limits::JOIN_PAUSE }
                }
            };
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => return,
                () = high_water_marks.wait_until_recovering(), if !is_recovering => {}
                () = self.catch_up(), if self.hooks.entries_needed().is_some() => {}
                // Retry on a change of leadership: a node that was just added may become a voter at
                // once, but cannot campaign until the leader has answered it.
                Ok(()) = leadership.changed(), if !listed => {}
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Warns once if `bootstrap` is still set although the cluster has other members.
    fn warn_of_bootstrap(&mut self) {
        if self.would_found && self.member.core().view().members.len() > 1 {
            self.would_found = false;
            tracing::warn!(
                "`bootstrap` is still set, so this node would found a second cluster if it lost its \
                 directory: replace it by `cluster` with the addresses of all members"
            );
        }
    }

    /// A node that is new or has lost log entries must apply [`Hooks::entries_needed`] entries
    /// before it may campaign. Waits until they are applied, and records that in `node.toml`.
    async fn catch_up(&self) {
        while let Some(entries) = self.hooks.entries_needed() {
            let last = entries.saturating_sub(1);
            if !self.member.core().wait_applied(last, RECHECK_EVERY).await {
                continue;
            }
            match self.hooks.record_caught_up().await {
                Ok(()) => return,
                Err(error) => {
                    tracing::warn!(%error, "cannot store in node.toml that this node has caught up")
                }
            }
            tokio::time::sleep(RECHECK_EVERY).await;
        }
    }

    /// Asks the leader to list this node in the membership, at its current address. An error says
    /// why the node is not listed yet.
    async fn attempt(&self) -> Result<(), String> {
        if self.member.leading_term().is_ok() {
            return match self.member.network().high_water_marks().is_recovering() {
                true => self.stop_leading(),
                false => self.list_self().await,
            };
        }
        match self.search().await {
            Ok(false) if self.member.leadership().leader.is_none() => {
                self.founding.attempt().await?
            }
            found => {
                self.member.set_founders(Vec::new());
                found?;
            }
        }
        let mut what = "no leader has added this node to the cluster yet".to_owned();
        let mut ask = self.addresses();
        let mut redirects = ask.len();
        while let Some(next) = ask.pop() {
            if let Err(why) = self.check_cluster_at(&next).await {
                what = why;
                continue;
            }
            let joiner_history = self.joiner_history().await;
            let body = calls::encode_join(self.id, joiner_history, &self.address);
            let network = self.member.network();
            let answer = network
                .call_with_pings(&next, PeerQuestion::Join, body, limits::JOIN_TIMEOUT)
                .await;
            what = match answer.as_deref().map(calls::decode_join_response) {
                Ok(Ok(JoinResponse::AskLeader(leader))) if leader != next && redirects > 0 => {
                    redirects -= 1;
                    if !leader.is_empty() {
                        ask.push(leader);
                        continue;
                    }
                    format!("{next} knows no leader")
                }
                Ok(Ok(JoinResponse::AskLeader(_))) => format!("{next} knows no leader"),
                Ok(Ok(JoinResponse::Answered(answer))) => {
                    return self.handle_answer(joiner_history, answer).await;
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) if next == self.address => {
                    "the others have not elected a new leader yet".to_owned()
                }
                Err(error) => error.to_string(),
            };
        }
        Err(what)
    }

    /// True if this node has no cluster id yet, and has addresses from `cluster` or `join` to ask.
    fn is_seeking(&self) -> bool {
        self.member.network().cluster() == 0 && !self.member.config().known_addresses().is_empty()
    }

    /// Returns true if this node is seeking, and has found its cluster now.
    async fn search(&self) -> Result<bool, String> {
        if !self.is_seeking() {
            return Ok(false);
        }
        let network = self.member.network();
        let found = search::find(self.member.config(), network.dialer(), ANSWER_MAX).await;
        let cluster = found.clone().ok().flatten().map(|found| found.cluster);
        network
            .identity()
            .other_clusters()
            .set_join_target(cluster.map_or(JoinTarget::NotFound, JoinTarget::Found));
        found.map(|found| found.is_some())
    }

    /// Checks that `address` is in the cluster that the search has found. An empty node's request
    /// names no cluster, so the leader of any cluster would act on it.
    async fn check_cluster_at(&self, address: &str) -> Result<(), String> {
        if !self.is_seeking() {
            return Ok(());
        }
        let network = self.member.network();
        let there =
            search::ask(self.member.config(), network.dialer(), address, ANSWER_MAX).await?;
        let is_sought = network.identity().other_clusters().may_join(there.cluster);
        is_sought
            .then_some(())
            .ok_or_else(|| format!("the cluster at {address} was not found through the list"))
    }

    /// Handles the leader's answer. `joiner_history` is what this node said in its question.
    async fn handle_answer(
        &self,
        joiner_history: JoinerHistory,
        answer: JoinAnswer,
    ) -> Result<(), String> {
        match answer {
            JoinAnswer::Member { entries } => {
                self.member.set_removed(false);
                // A recovering node may take part again only after the leader has removed its vote.
                // The leader does that if `joiner_history` is `LostState`, `Fresh` or `Notified`.
                // With another `joiner_history`, the node began to recover after it had asked, so
                // it must ask again.
                let has_no_vote = matches!(
                    joiner_history,
                    JoinerHistory::LostState | JoinerHistory::Fresh | JoinerHistory::Notified
                );
                if self.member.network().high_water_marks().is_recovering() && has_no_vote {
                    let noted = self.hooks.record_recovering(false).await;
                    noted.map_err(|error| format!("cannot write node.toml: {error}"))?;
                    self.member.network().high_water_marks().end_recovering();
                    tracing::info!("this node's vote was removed until it has caught up");
                }
                let kept = self.hooks.record_joined(entries).await;
                kept.map_err(|error| format!("cannot write node.toml: {error}"))
            }
            JoinAnswer::Removed => {
                self.member.set_removed(true);
                Err("this node was removed from the cluster".to_owned())
            }
            JoinAnswer::Refused(why) => Err(why),
            JoinAnswer::AlreadyRunning(at) => {
                self.member.network().high_water_marks().begin_recovering();
                let why = format!(
                    "node {} already runs at {at}, and this is a copy of its data directory: stop \
                     one of them; for a new member, empty the directory and choose another --id",
                    self.id
                );
                self.member.catalog().node_end().fail(&why);
                Err(why)
            }
        }
    }

    /// Handles the case that this node leads while it is recovering. If its membership has no other
    /// voter, ends the node: a peer remembers a newer log, so this data directory is an old copy.
    /// Otherwise returns an error until another voter leads.
    fn stop_leading(&self) -> Result<(), String> {
        let members = self.member.leadership().members;
        if members.iter().any(|member| member.votes() && member.id != self.id) {
            return Err(
                "this recovering node still leads: it waits until another voter takes over"
                    .to_owned(),
            );
        }
        let why = "this data directory is from a time when its node was the only voter, and the \
                   cluster has newer data: move the directory away, and start the node with an \
                   empty one and --join";
        self.member.catalog().node_end().fail(why);
        Err(why.to_owned())
    }

    /// Corrects this node's own address in the membership. Called on the leader.
    async fn list_self(&self) -> Result<(), String> {
        let members = self.member.leadership().members;
        let here = |address: &str| address == self.address || self.member.config().hosted.is_some();
        if members.iter().any(|member| member.id == self.id && !here(&member.address)) {
            let moved = self.member.move_self(&self.address).await;
            moved.map_err(|failure| failure.to_string())?;
            tracing::info!(address = self.address, "this node is listed at its new address");
        }
        let kept = self.hooks.record_joined(0).await;
        kept.map_err(|error| format!("cannot write node.toml: {error}"))
    }

    /// Returns the addresses at which to ask for the leader. The caller asks them in reverse order.
    /// The most recent leader is at the end of the list, so it is asked first.
    fn addresses(&self) -> Vec<String> {
        let leadership = self.member.leadership();
        // Members that reported a new address are asked there.
        let now = |id, listed| self.member.network().address_of(id).unwrap_or(listed);
        let leader = leadership.leader.map(|(id, listed)| now(id, listed));
        let members = leadership.members.into_iter().filter(|member| member.id != self.id);
        let mut all: Vec<String> = members.map(|member| now(member.id, member.address)).collect();
        all.extend(self.known.iter().cloned());
        all.extend(self.hooks.inviter());
        all.extend(leader);
        all.retain(|address| *address != self.address);
        let mut seen = std::collections::BTreeSet::new();
        all.reverse();
        all.retain(|address| seen.insert(address.clone()));
        all.reverse();
        all
    }

    async fn joiner_history(&self) -> JoinerHistory {
        let seen = self.member.is_committed_member(self.id).await;
        let empty = self.member.log().state().is_empty();
        let is_recovering = self.member.network().high_water_marks().is_recovering();
        match (seen, self.hooks.has_joined(), empty) {
            (false, false, true) => JoinerHistory::Fresh,
            _ if is_recovering => JoinerHistory::LostState,
            (false, false, false) => JoinerHistory::Unknown,
            // A leader has said that this node is a member, but the log is empty. This can happen
            // while the node receives its first snapshot.
            (false, true, true) => JoinerHistory::Notified,
            (true, _, _) | (false, true, false) => JoinerHistory::Member,
        }
    }
}
