//! Contacts with other clusters: the cluster that a recovery has replaced by this one, the cluster
//! that has replaced this one, and a cluster that takes this node for its member.
//!
//! *Invariant*: only a node that was recovered from a cluster says that this cluster has ended. A
//! plain `wrong cluster` proves nothing, because any node can run at a member's address.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::raft::codec::frames::{Cause, Hello, Rejection, Standing};
use quire_base::NodeId;

/// Start of the refusal for a member of an ended cluster. The new cluster's address follows. Other
/// builds recognise the text, so it must not change.
const ENDED: &str = "wrong cluster: yours has ended, and goes on at ";

#[derive(Default)]
pub(crate) struct OtherClusters {
    /// Ids of the clusters from which this node was recovered, and this node's address.
    replaced: OnceLock<(Vec<u64>, String)>,
    /// Address of the cluster that has replaced this node's cluster.
    successor: OnceLock<String>,
    has_ended: Notify,
    was_called: AtomicBool,
    /// Time of the last call that listed this node as a member of another cluster.
    listed_at: Mutex<Option<Instant>>,
}

impl OtherClusters {
    pub(crate) fn set_replaced(&self, clusters: Vec<u64>, address: &str) {
        self.replaced.get_or_init(|| (clusters, address.to_owned()));
    }

    /// Notes the hello of a node of another cluster. Fails if that cluster has ended.
    pub(super) fn note_call(&self, own: NodeId, hello: &Hello) -> Result<(), Rejection> {
        if let Some((clusters, address)) = self.replaced.get()
            && clusters.contains(&hello.cluster)
        {
            let reason = format!("{ENDED}{address}");
            return Err(Rejection { cause: Cause::WrongCluster, reason });
        }
        self.was_called.store(true, Ordering::Release);
        if hello.to == own && hello.standing != Standing::Unknown {
            *self.listed_at.lock() = Some(Instant::now());
        }
        Ok(())
    }

    /// True if a node of another cluster has called since the start.
    pub(crate) fn was_called(&self) -> bool {
        self.was_called.load(Ordering::Acquire)
    }

    /// Time since another cluster last called this node as its member.
    pub(crate) fn listed_ago(&self) -> Option<Duration> {
        self.listed_at.lock().map(|at| at.elapsed())
    }

    /// Notes the reason with which a node of another cluster has refused this node.
    pub(super) fn note_refusal(&self, reason: &str) {
        if let Some(address) = reason.strip_prefix(ENDED) {
            self.successor.get_or_init(|| address.escape_debug().to_string());
            self.has_ended.notify_one();
        }
    }

    /// Address of the cluster that has replaced this node's cluster.
    pub(crate) fn successor(&self) -> Option<&str> {
        self.successor.get().map(String::as_str)
    }

    /// Waits until [`OtherClusters::successor`] is known. Only one task may wait.
    pub(crate) async fn wait_for_successor(&self) -> &str {
        loop {
            match self.successor() {
                Some(address) => return address,
                None => self.has_ended.notified().await,
            }
        }
    }
}
