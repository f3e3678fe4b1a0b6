//! Keeps the first member of a libdqlite cluster from founding a second one.
//!
//! A host program gives its first member the same id at every start, and that id means "found a
//! cluster". So an emptied first member looks like a new one. Three things tell them apart:
//!
//! 1. The program's directory shows that the node was a member (`HostDir::start`).
//! 2. Its cluster calls it while it listens ([`Founder`], [`ping_periodically`]).
//! 3. Its cluster calls it later. The node has founded a cluster by then, and stops
//!    (`recovery::losses`). The other members call it before their own start
//!    returns ([`call`]), so that their programs do not find it first.
//!
//! *Invariant*: no client gets an answer before the node has decided.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout};

use super::guard;
use crate::member::Member;
use crate::node::calls::Hooks;
use crate::raft::messages::PeerQuestion;
use quire_base::{NodeId, limits};

/// A node with one of these ids founds a cluster, as in dqlite.
pub(crate) const FOUNDERS: [NodeId; 2] = [1, 0x2dc1_7185_8c31_55be];

/// Upper limit for the default of `timeouts.bootstrap`, the time for which a founder listens. A
/// leader calls an absent member more than twice a second, whatever the latency is.
pub(crate) const LISTEN_MAX: Duration = Duration::from_secs(3);

/// Time for which a start waits until the only voter leads.
pub(super) const ELECTION_MAX: Duration = Duration::from_secs(3);

/// Interval at which a listening node checks if it was called.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Time limit for consensus to report the members that the log has.
const MEMBERS_WAIT_MAX: Duration = Duration::from_secs(1);

/// Pause between two calls to the first member, so that several arrive while it listens.
const CALL_PAUSE: Duration = Duration::from_millis(400);

/// Returns true, and makes clients wait, if the node would lead alone and must first listen for
/// calls from an existing cluster. Such calls may arrive only after the start has returned.
pub(crate) async fn prepare(member: &Member, is_copy: bool, listen: Duration) -> bool {
    let identity = member.network().identity();
    let has_cluster = identity.cluster() != 0;
    let (view, changed) = member.core().watch_view();
    if has_cluster && view.members.is_empty() {
        // Consensus has only just started. A log without members is no error here.
        let _ = timeout(MEMBERS_WAIT_MAX, changed).await;
    }

    let is_new_founder = member.config().bootstrap && !has_cluster;
    let is_single_copy = is_copy && member.core().view().members.len() == 1;
    let must_listen = !listen.is_zero() && (is_new_founder || is_single_copy);
    if must_listen {
        identity.other_clusters().listening().prepare();
    }
    must_listen
}

/// The task of a node that would lead alone: a new founder, or a single node that has started from
/// a copy.
pub(crate) struct Founder {
    pub member: Arc<Member>,
    pub hooks: Arc<Hooks>,
    /// Time for which the node listens.
    pub listen: Duration,
}

impl Founder {
    pub(crate) async fn run(self) {
        let identity = self.member.network().identity();
        let listening = identity.other_clusters().listening();
        let is_new = identity.cluster() == 0;
        listening.wait_for_client().await;

        if !is_new {
            // For a copied directory, `CopyVerification` does the listening.
            self.member.wait_for_leader(self.listen + ELECTION_MAX).await;
        } else if let Err(why) = self.found_unless_called().await {
            self.member.catalog().node_end().fail(&why);
        }
        listening.end();
    }

    async fn found_unless_called(&self) -> Result<(), String> {
        let identity = self.member.network().identity();
        let is_listed = || identity.other_clusters().listed_ago().is_some();
        let began = Instant::now();
        while !is_listed() && began.elapsed() < self.listen {
            sleep(POLL_INTERVAL).await;
        }

        // Calls arrive on this thread, so none comes between the check and the choice of an id.
        let cluster = self.member.env().random.next_u64().max(1);
        if is_listed() || !identity.join(cluster) {
            tracing::warn!(
                "this node has no data, but a running cluster lists it as a member: it founds no \
                 cluster, and gets the data from that one"
            );
            // The next start must not found one either, even if the other members are down then.
            return self.write_guard().await;
        }

        let hooks = self.hooks.clone();
        let stored = self.member.env().executor.blocking(move || hooks.found_alone(cluster)).await;
        stored.ok_or(STOPPING)?.map_err(|error| format!("node.toml: {error}"))?;
        self.write_guard().await?;
        let alone = [(identity.node(), self.member.config().listed_address())].into();
        self.member.core().begin_cluster(&alone).await?;
        self.member.wait_for_leader(ELECTION_MAX).await;
        Ok(())
    }

    async fn write_guard(&self) -> Result<(), String> {
        let dir = quire_disk::directory_of(&self.member.config().data_dir).to_owned();
        let written = self.member.env().executor.blocking(move || guard::write(&dir)).await;
        written.ok_or(STOPPING)?.map_err(|error| format!("{}: {error}", guard::NAME))
    }
}

const STOPPING: &str = "this node is stopping";

/// Pings the first member, and waits briefly for its answer. If that member has founded a second
/// cluster while this node was down, the ping makes it stop serving.
pub(crate) async fn call(member: &Member) {
    let members = member.core().view().members;
    let network = member.network();
    // The handshake tells the founder that this cluster lists it, which needs the member list.
    network.set_members(&members);
    for founder in members.iter().filter(|it| FOUNDERS.contains(&it.id) && it.id != member.id()) {
        let limit = limits::PEER_CONNECT_TIMEOUT;
        // Only the call's arrival matters, not its answer.
        let _ = network
            .call(founder.id, &founder.address, PeerQuestion::Ping, Bytes::new(), limit)
            .await;
    }
}

/// Pings the first member periodically, on every member. The leader's calls are not enough: a host
/// program dials one address at a time, so they can wait for seconds behind a dead machine.
pub(crate) async fn ping_periodically(member: Arc<Member>) {
    loop {
        sleep(CALL_PAUSE).await;
        call(&member).await;
    }
}

/// Delays a stop until the node has decided whether to found a cluster. A host program may stop a
/// new node that no client has used, and then recover its directory.
pub(crate) async fn finish_listening(member: &Member) {
    let listening = member.network().identity().other_clusters().listening();
    tokio::select! {
        biased;
        () = listening.wait_for_end() => {}
        _ = member.wait_fatal() => {}
    }
}
