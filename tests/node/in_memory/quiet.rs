//! A quiet cluster keeps only the log that a member may need, and no caches for writers.

use std::time::Duration;

use quire_disk::Disk as _;
use quire_fake_disk::FakeDisk;
use tokio::time::sleep;

use crate::trio::{Trio, address};

const SEGMENT_BYTES: u64 = 64 << 10;

#[tokio::test(start_paused = true)]
async fn the_cache_of_the_writer_is_freed() {
    let trio = Trio::start().await;
    let shop = trio.client().database("shop");
    shop.execute("CREATE TABLE t AS SELECT randomblob(2000000) AS x", vec![]).await.unwrap();
    let memory = trio.member(trio.leader().await).memory();
    assert!(memory.used_bytes() > 2_000_000);
    sleep(Duration::from_secs(60)).await;
    assert!(memory.used_bytes() < 500_000, "{}", memory.used_bytes());
    shop.execute("DELETE FROM t", vec![]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_log_stays_until_all_members_have_a_checkpoint_of_it() {
    let mut trio = Trio::on((1..=3).map(|id| (id, FakeDisk::unrecorded())).collect());
    trio.configure = |config| config.limits.log_segment_bytes = SEGMENT_BYTES;
    for id in 1..=3 {
        trio.run(id).await;
    }
    trio.all_vote().await;
    let leader = trio.leader().await;
    let away = leader % 3 + 1;
    trio.stop(away).await;
    // On one runtime, the connections of a stopped node stay open.
    trio.net.cut(&address(away));
    let shop = trio.client().database("shop");
    shop.execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    for _ in 0..20 {
        shop.execute("INSERT INTO t VALUES(randomblob(20000))", vec![]).await.unwrap();
    }
    sleep(Duration::from_secs(120)).await;
    let files = |trio: &Trio, id| trio.disks[&id].list("log").unwrap().len();
    assert!(files(&trio, leader) > 6);

    trio.net.heal();
    trio.run(away).await;
    trio.agree().await;
    sleep(Duration::from_secs(60)).await;
    for id in 1..=3 {
        assert_eq!(files(&trio, id), 1, "node {id}");
    }
    trio.stop_all().await;
}

/// A single node hears from no other member. After an idle minute it must not take its users for
/// outdated, and refuse each token.
#[tokio::test(start_paused = true)]
async fn an_idle_single_voter_stays_in_contact_with_its_quorum() {
    let mut node = Trio::on([(1, FakeDisk::unrecorded())].into());
    node.run(1).await;
    node.leader().await;
    sleep(Duration::from_secs(90)).await;
    assert_eq!(node.member(1).status().heard, Some(Duration::ZERO));
}
