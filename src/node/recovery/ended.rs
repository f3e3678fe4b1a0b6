//! Stops the members of the old cluster after a recovery. In a *recovery*, an operator makes one
//! node of a cluster that lost its quorum the only member of a new cluster ([`super::offline`]). If
//! the other old members came back, they could form a quorum, and two clusters would accept writes.
//! So the recovered node tells each old member that the old cluster has ended. The old member
//! stores that fact in its `node.toml`, and stops. The recovered node also says so to each old
//! member that connects to it (`raft::transport::clusters`). A member asks all others at its start.
//!
//! *Invariant*: a member stops only if the message has the id of that member's cluster.

use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::member::Member;
use crate::raft::calls::{CallClient, CallError};
use crate::raft::connection::{ConnectError, LocalIdentity, connect};
use crate::raft::frames::Channel;
use crate::raft::messages::{PeerQuestion, PeerRequest};
use quire_base::codec::{Malformed, Reader};
use quire_base::limits;

use crate::node::calls::Hooks;
use quire_client::Dial;

const CALL_EVERY: Duration = Duration::from_secs(1);

const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Message that cluster `old` has ended, and that cluster `new` replaces it at `address`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClusterEndNotice {
    pub old: u64,
    pub new: u64,
    pub address: String,
}

impl ClusterEndNotice {
    fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u64_le(self.old);
        out.put_u64_le(self.new);
        out.put_slice(self.address.as_bytes());
        out.freeze()
    }

    pub(crate) fn decode(body: &[u8]) -> Result<ClusterEndNotice, Malformed> {
        let mut reader = Reader::new(body);
        let (old, new) = (reader.u64()?, reader.u64()?);
        let address = String::from_utf8_lossy(reader.rest()).into_owned();
        Ok(ClusterEndNotice { old, new, address })
    }
}

/// Explains why a member of an ended cluster does not run. `successor` is the new cluster's
/// address.
pub(crate) fn ended_message(successor: &str) -> String {
    format!(
        "the cluster of this data directory has ended: it was recovered without this node, and the \
         new cluster runs at {successor}. Move the directory away, and start with an empty one and \
         --join {successor}. If that was only a drill on a copy, stop it, and go on from the newest \
         old directory with `quire cluster recover`"
    )
}

/// Formats an entry of `old_members` in `node.toml`: the ended cluster's id and a member's address.
pub(crate) fn old_member(cluster: u64, address: &str) -> String {
    format!("{cluster:016x} {address}")
}

/// Connects to `addresses`, so that a recovered node among them can say that this cluster has
/// ended. Waits only a moment, because members may be starting too. A later answer still counts.
pub(crate) async fn ask(
    addresses: &[String],
    identity: &Arc<LocalIdentity>,
    dialer: &Arc<dyn Dial>,
) {
    let ask = |address: &String| {
        let connecting = connect(dialer, identity, 0, address, Channel::Requests);
        tokio::spawn(async move { drop(connecting.await) })
    };
    let answers = futures::future::join_all(addresses.iter().map(ask));
    let _ = timeout(limits::JOIN_CHECK_MAX, answers).await;
}

/// Stops this node when a recovered node refuses it as a member of an ended cluster.
pub(crate) async fn stop_when_replaced(hooks: Arc<Hooks>, member: Arc<Member>) {
    let identity = member.network().identity();
    let address = identity.other_clusters().wait_for_successor().await.to_owned();
    if let Err(error) = hooks.stop_as_replaced(&member, address).await {
        tracing::warn!(%error, "cannot store in node.toml that this cluster has ended");
    }
}

/// Sends [`ClusterEndNotice`] to each member of the old cluster. Retries until the member answers,
/// or until the node at its address belongs to another cluster.
pub(crate) async fn notify_old_members(
    hooks: Arc<Hooks>,
    member: Arc<Member>,
    mut stopping: watch::Receiver<bool>,
) {
    loop {
        let left = hooks.old_members();
        if left.is_empty() {
            return;
        }
        for old_member in left {
            if notify_old_member(&hooks, &member, &old_member).await
                && let Err(error) = hooks.forget_old_member(&old_member).await
            {
                tracing::warn!(%error, "cannot store in node.toml that a member of the old cluster \
                                        was notified");
            }
        }
        if timeout(CALL_EVERY, stopping.wait_for(|stop| *stop)).await.is_ok() {
            return;
        }
    }
}

/// `old_member` is an entry of `old_members` in `node.toml`. Returns true when no retry is needed.
async fn notify_old_member(hooks: &Hooks, member: &Member, old_member: &str) -> bool {
    let Some((cluster, address)) = old_member.split_once(' ') else { return true };
    let Ok(old) = u64::from_str_radix(cluster, 16) else { return true };
    let (new, own) = hooks.cluster_and_address();
    let dialer = member.network().dialer().clone();
    let client =
        CallClient::new(dialer, LocalIdentity::new(member.id(), old), 0, address.to_owned());
    let end = ClusterEndNotice { old, new, address: own };
    match client.ask(PeerRequest::of(PeerQuestion::Ended, end.encode()), ANSWER_MAX).await {
        Ok(_) => {
            tracing::warn!(
                address,
                "a member of the cluster before the recovery came back; it stops"
            );
            true
        }
        Err(CallError::Unreachable(error)) => {
            matches!(*error, ConnectError::WrongCluster { .. })
        }
        Err(_) => false,
    }
}
