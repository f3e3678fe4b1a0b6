//! Keeps a client in its cluster. The addresses that a cluster lists may lead anywhere: a client
//! behind a forwarded port has another network than the members have.
//!
//! *Invariant*: a node that reports another cluster than the client's gets no token and no call.

use std::pin::pin;
use std::sync::Arc;

use futures_util::future::{Either, select, select_ok};
use tokio::time::{Instant, timeout_at};

use super::Leaders;
use crate::transport::connection::{Connection, ServerIdentity, dial_deadline};
use crate::transport::vote::{ClusterId, agree};
use crate::{Outcome, Server};

pub(super) fn other_cluster() -> Outcome {
    Outcome::Unreachable("a node of another cluster answers there".to_owned())
}

impl Leaders {
    /// Returns the cluster that the last search has chosen.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.cluster.borrow().flatten()
    }

    pub(super) fn is_ours(&self, identity: ServerIdentity) -> bool {
        agree(self.cluster(), identity.cluster)
    }

    /// Checks a new connection. Since the search, another node may have got its address. Behind a
    /// load balancer, each connection reaches another node.
    pub(crate) fn admit(&self, connection: &Connection) -> Result<(), Outcome> {
        let identity = connection.identity();
        let found = self.state.lock().members.node_at(connection.address());
        let has_changed = found.is_some() && found != identity.node;
        match self.is_ours(identity) {
            false => Err(other_cluster()),
            true if has_changed && !connection.is_follower() => Err(Outcome::NotLeader),
            true => Ok(()),
        }
    }

    /// Waits until a search has chosen a cluster, which needs no leader. Returns false if none has.
    pub(super) async fn wait_for_cluster(self: &Arc<Self>, deadline: Instant) -> bool {
        if self.cluster.borrow().is_none() {
            let mut cluster = self.cluster.subscribe();
            let chosen = pin!(async { cluster.wait_for(Option::is_some).await.is_ok() });
            let search =
                self.state.lock().search.get_or_insert_with(|| self.clone().start()).clone();
            if let Ok(Either::Right(_)) = timeout_at(deadline, select(chosen, search.clone())).await
            {
                self.clear_search(&search);
            }
        }
        self.cluster.borrow().is_some()
    }

    /// Connects to an address, and asks who answers there.
    pub(super) async fn greet(&self, address: &Arc<str>) -> Result<Box<Connection>, Outcome> {
        let options = &self.options;
        let limit = Instant::now() + options.call_timeout;
        let deadline = dial_deadline(options, address, limit).await;
        let mut connection =
            Connection::dial(options, address, false, &self.counters, deadline).await?;
        match timeout_at(deadline, connection.greet(true, limit)).await {
            Ok(Ok(_)) => Ok(connection),
            Ok(Err(fault)) => Err(Outcome::Broke(fault.cause().to_owned())),
            Err(_) => Err(Outcome::TimedOut(options.dial_timeout.min(options.call_timeout))),
        }
    }

    /// Returns the id of the node at `address`, if it reports one. Fails for another cluster.
    pub(crate) async fn identify(self: &Arc<Self>, address: &str) -> Result<Option<u64>, Outcome> {
        let identity = self.greet(&address.into()).await?.identity();
        let deadline = Instant::now() + self.options.call_timeout;
        if identity.cluster.is_some() && !self.wait_for_cluster(deadline).await {
            return Err(Outcome::Unreachable(self.no_leader().to_string()));
        }
        self.is_ours(identity).then_some(identity.node).ok_or_else(other_cluster)
    }

    /// Returns `listed` if the member `node` answers there, and else a given address at which it
    /// does. The error is that of `listed`.
    pub(crate) async fn locate(
        self: &Arc<Self>,
        node: u64,
        listed: &str,
    ) -> Result<String, Outcome> {
        let at_listed = async {
            match self.identify(listed).await? {
                Some(other) if other != node => {
                    Err(Outcome::Unreachable(format!("node {other} answers there")))
                }
                _ => Ok(listed.to_owned()),
            }
        };
        let at_given = async {
            self.load(Instant::now() + self.options.call_timeout).await;
            let mut given = self.state.lock().members.given();
            given.retain(|address| address != listed);
            let ask = |address: String| {
                Box::pin(async move {
                    (self.identify(&address).await == Ok(Some(node))).then_some(address).ok_or(())
                })
            };
            let asked = (!given.is_empty()).then(|| select_ok(given.into_iter().map(ask)))?;
            Some(asked.await.ok()?.0)
        };
        match select(pin!(at_listed), pin!(at_given)).await {
            Either::Left((Ok(listed), _)) => Ok(listed),
            Either::Left((Err(outcome), given)) => given.await.ok_or(outcome),
            Either::Right((given, listed)) => listed.await.or_else(|outcome| given.ok_or(outcome)),
        }
    }

    /// True when an address in `servers` reaches `leader` from this machine, as `address` does.
    /// Otherwise `servers` must not replace the stored addresses.
    pub(super) async fn reaches_leader(
        &self,
        servers: &[Server],
        leader: ServerIdentity,
        address: &str,
    ) -> bool {
        match servers.iter().find(|server| Some(server.id) == leader.node) {
            Some(listed) if listed.address != address => {
                let greeted = self.greet(&listed.address.as_str().into()).await;
                greeted.is_ok_and(|connection| connection.identity() == leader)
            }
            _ => true,
        }
    }
}
