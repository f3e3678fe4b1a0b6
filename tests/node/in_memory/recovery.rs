//! An operator has recovered the cluster from one member, and an old member comes back.

use std::sync::Arc;

use quire::internal::node::OfflineNode;
use quire_base::SplitMix;

use crate::trio::Trio;

/// The old member's flags name no other member. If it ran until it met the recovered node, it could
/// take writes with another old member.
#[tokio::test(start_paused = true)]
async fn an_old_member_asks_its_stored_members_before_it_runs() {
    let mut trio = Trio::start().await;
    for id in 1..=3 {
        trio.stop(id).await;
    }
    trio.configure = |config| config.join.clear();
    let recovered = OfflineNode::from_disk(Arc::new(trio.disks[&3].clone())).unwrap();
    recovered.take_over(&SplitMix::new(9)).unwrap();
    trio.run(3).await;

    let refusal = trio.try_run(2).await.unwrap_err().to_string();
    assert!(refusal.contains("the new cluster runs at node:3"), "{refusal}");
}
