//! Lets a member in libdqlite catch up after its directory was emptied.
//!
//! A member that has lost its data takes no entries until it has asked the leader to remove its
//! vote. Under `quire serve` it has addresses from `--join` or `--cluster`. A hosted node has none,
//! so the leader tells its own address to each member that refuses its connections. An old copy
//! from the time when its node was alone learns of the other members in the same way.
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

        let state = FoundingState::Belongs;
        let status =
            FoundingStatus { state, cluster: 0, id: 0, address, list: Vec::new() }.encode();
        let refusing =
            leadership.members.iter().filter(|it| network.identity().is_refused_by(it.id));
        // An emptied voter refuses each call that has its id, so these have none.
        let calls = refusing.map(|other| {
            network.call_address(0, &other.address, PeerQuestion::Found, status.clone(), ANSWER_MAX)
        });
        // A call that fails is repeated in the next round.
        join_all(calls).await;
    }
}
