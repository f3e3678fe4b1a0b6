//! The leader's port refuses connections, as after the death of its process. Here the leader lives
//! on, and still answers its clients. The clock is simulated.

use std::time::Duration;

use quire_base::{NodeId, ReadLevel};
use tokio::time::{Instant, sleep};

use crate::trio::{Trio, address, until};

const LEASE: Duration = Duration::from_millis(450);

/// Cuts the leader off. Returns the time until another node leads.
async fn fail_over(trio: &Trio, old: NodeId) -> Duration {
    let began = Instant::now();
    trio.net.cut(&address(old));
    until("another leader", || {
        trio.nodes.keys().find(|id| **id != old && trio.member(**id).leading_term().is_ok())
    })
    .await;
    assert!(!trio.member(old).lease_holds(), "the old leader would answer a stale lease read");
    began.elapsed()
}

async fn settled() -> (Trio, NodeId) {
    let trio = Trio::start().await;
    trio.client().database("shop").execute("CREATE TABLE t(x)", vec![]).await.unwrap();
    sleep(Duration::from_secs(2)).await;
    let leader = trio.leader().await;
    (trio, leader)
}

#[tokio::test(start_paused = true)]
async fn followers_wait_for_no_lease_that_no_client_uses() {
    let (trio, leader) = settled().await;
    let took = fail_over(&trio, leader).await;
    assert!(took < LEASE / 4, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_replaced_leader_answers_no_linearizable_read() {
    let (trio, leader) = settled().await;
    fail_over(&trio, leader).await;
    let old = trio.member(leader);
    assert!(old.leading_term().is_ok(), "it does not know yet");
    assert!(old.check_level(ReadLevel::Linearizable.into()).await.is_err(), "a stale read");
}

/// dqlite's Go driver sleeps for 200 ms if it finds no leader.
#[tokio::test(start_paused = true)]
async fn a_follower_holds_the_question_for_the_leader_until_it_knows() {
    let (trio, old) = settled().await;
    let follower = trio.member(old % 3 + 1);
    trio.net.cut(&address(old));
    sleep(Duration::from_millis(1)).await;
    assert_eq!(follower.leadership().leader.unwrap().0, old);
    follower.outwait_election().await;
    assert_ne!(follower.leadership().leader.unwrap().0, old);
}

#[tokio::test(start_paused = true)]
async fn followers_wait_out_the_short_lease_after_a_lease_read() {
    let (trio, leader) = settled().await;
    trio.member(leader).check_level(ReadLevel::Lease.into()).await.unwrap();
    sleep(LEASE).await;
    for _ in 0..200 {
        sleep(Duration::from_millis(10)).await;
        assert!(trio.member(leader).lease_holds(), "the lease was not renewed in time");
    }
    let took = fail_over(&trio, leader).await;
    assert!(took > LEASE / 4 && took < LEASE * 2 / 3, "{took:?}");
}

/// A firewall rejects the connections of one follower for a while.
#[tokio::test(start_paused = true)]
async fn one_refused_follower_causes_no_election() {
    let (trio, leader) = settled().await;
    let term = trio.member(leader).leading_term().unwrap();
    trio.net.cut(&address(leader % 3 + 1));
    sleep(Duration::from_secs(3)).await;
    // The follower that is away cannot return its waiver, and the lease does without it.
    until("the lease", || trio.member(leader).lease_holds().then_some(())).await;
    trio.net.heal();
    sleep(Duration::from_secs(3)).await;
    assert_eq!(trio.member(leader).leading_term().ok(), Some(term));
    // It has ended its lease for this term.
    assert!(!trio.member(leader).lease_holds());
}
