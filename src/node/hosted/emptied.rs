//! Lets a member in libdqlite catch up after its directory was emptied.
//!
//! A member that has lost its data accepts no entries until it has asked the leader to remove its
//! vote. A hosted node has no `--join` or `--cluster` to find the leader. So the leader sends its
//! address to each member that refuses its connections. A node that starts from a backup of the
//! time when it was alone learns of the other members in the same way.
//!
//! *Invariant*: only the member's own request changes its role.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;

use crate::member::Member;
use crate::node::startup::founding::{ANSWER_MAX, FoundingState, FoundingStatus};
use crate::raft::messages::PeerQuestion;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) async fn invite(member: Arc<Member>) {
    let network = member.network();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let leadership = member.leadership();
        let Some((_, address)) = leadership.leader.filter(|(id, _)| *id == member.id()) else {
            continue;
        };

        let state = FoundingState::Joined;
        let status =
            FoundingStatus { state, cluster: 0, id: 0, address, founders: Vec::new() }.encode();
        let refusing =
            leadership.members.iter().filter(|it| network.identity().is_refused_by(it.id));
        // An emptied voter refuses calls that are addressed to its id, so these use the id 0.
        let calls = refusing.map(|other| {
            network.call_address(0, &other.address, PeerQuestion::Found, status.clone(), ANSWER_MAX)
        });
        // A call that fails is repeated in the next round.
        join_all(calls).await;
    }
}
