//! What a waiting gate learns about the members that it waits for.
//!
//! A failed update changes nothing in the database, not even its node's schema level. So that node
//! broadcasts the error. The others would otherwise report it as not yet upgraded.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;

use super::notice::{AwaitedNode, GateNotice};
use super::{NOTIFY_TIMEOUT, NodeGate};
use crate::raft::messages::PeerQuestion;
use quire_base::NodeId;
use quire_schema::nodes::{NodeRow, name_of_member};

const ASK_EVERY: Duration = Duration::from_secs(1);

const ERROR_BYTES_MAX: usize = 2000;

impl GateNotice {
    /// Sets the nodes that the gate waits for. Keeps what is known of those that it awaited before.
    pub(super) fn await_rows(&mut self, rows: Vec<NodeRow>) {
        let awaited = |NodeRow { id, name, address, .. }| {
            let member = (name == name_of_member(id)).then_some(id);
            let is_unreachable =
                self.awaited.iter().any(|it| it.member == member && it.is_unreachable);
            AwaitedNode { member, name, address, is_unreachable }
        };
        self.awaited = rows.into_iter().map(awaited).collect();
        self.failed_elsewhere.retain(|id, _| self.awaited.iter().any(|it| it.member == Some(*id)));
    }
}

impl NodeGate {
    pub(super) async fn watch_awaited(&self) -> Infallible {
        loop {
            tokio::time::sleep(ASK_EVERY).await;
            let ids = Vec::from_iter(self.notice.lock().awaited.iter().filter_map(|it| it.member));
            for (id, said) in join_all(ids.into_iter().map(|id| self.member.describe(id))).await {
                self.announce(|notice| {
                    for awaited in notice.awaited.iter_mut().filter(|it| it.member == Some(id)) {
                        awaited.is_unreachable = said.is_none();
                    }
                    // A member that accepts clients again has been rolled back to its old build.
                    if said.is_some_and(|said| said.admits_clients) {
                        notice.failed_elsewhere.remove(&id);
                    }
                });
            }
        }
    }

    /// Tells the other members that the update has failed here.
    pub(super) async fn broadcast_failure(&self, error: &str) {
        let error = Bytes::from(error[..error.floor_char_boundary(ERROR_BYTES_MAX)].to_owned());
        let network = self.member.network();
        let members = self.member.leadership().members;
        let others = members.iter().filter(|member| member.id != self.member.id());
        // A member that misses this call only lacks the error's text in its notice.
        let told = others.map(|to| {
            network.call(
                to.id,
                &to.address,
                PeerQuestion::UpdateFailed,
                error.clone(),
                NOTIFY_TIMEOUT,
            )
        });
        join_all(told).await;
    }

    /// Answers [`PeerQuestion::UpdateFailed`].
    pub(crate) fn record_failure_of(&self, member: NodeId, error: &[u8]) {
        self.announce(|notice| {
            if notice.awaited.iter().any(|it| it.member == Some(member)) {
                notice.failed_elsewhere.insert(member, String::from_utf8_lossy(error).into_owned());
            }
        });
    }
}
