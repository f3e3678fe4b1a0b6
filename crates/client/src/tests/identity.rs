//! The given addresses define a client's cluster. No listed, named or learned address leads it into
//! another one.
//!
//! The clock of these tests is paused, so the measured times do not depend on the machine.

use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::*;

const INSERT: &str = "INSERT INTO t VALUES(1)";

/// Returns the nodes of a cluster. The first one leads.
fn cluster<const N: usize>(id: u64) -> [Fake; N] {
    let fakes: [Fake; N] = std::array::from_fn(|_| Fake::memory());
    let members = fakes.each_ref().map(|fake| (fake.address.as_str(), Role::Voter));
    for fake in &fakes {
        fake.join(id);
        fake.list(&members);
        fake.follow(&fakes[0].address);
    }
    fakes
}

fn of(fakes: &[&Fake]) -> Database {
    let token = Some("qt_1".to_owned());
    let options = Options { dial: Arc::new(MemoryDial), token, ..Options::default() };
    Client::new(fakes.iter().map(|fake| fake.address.clone()), options).unwrap().database("db")
}

fn assert_untouched(foreign: &Fake) {
    let log = foreign.log();
    assert!(log.iter().all(|request| matches!(request, Request::Hello { .. })), "{log:?}");
}

/// The follower is behind a forwarded port. Here, its leader's address belongs to another cluster.
#[tokio::test(start_paused = true)]
async fn a_named_leader_of_another_cluster_is_not_followed() {
    let ([follower], [foreign]) = (cluster(1), cluster(2));
    follower.follow(&foreign.address);
    let error = of(&[&follower]).execute(INSERT, ()).await.unwrap_err().to_string();
    assert!(error.contains("a node of another cluster answers there"), "{error}");
    assert_untouched(&foreign);

    // A server that reports no cluster id is followed.
    let old = Fake::memory();
    follower.follow(&old.address);
    of(&[&follower]).execute(INSERT, ()).await.unwrap();
    assert_eq!(old.sql(), [INSERT]);
}

/// A member's address now belongs to another cluster. It gets no read, and no write after the loss
/// of the only given address.
#[tokio::test(start_paused = true)]
async fn a_learned_address_of_another_cluster_gets_nothing() {
    let ([leader], [foreign]) = (cluster(1), cluster(2));
    leader.list(&[(&leader.address, Role::Voter), (&foreign.address, Role::Voter)]);
    let db = of(&[&leader]);
    db.execute(INSERT, ()).await.unwrap();
    until("the members are known", || db.client().metrics().refreshes == 1).await;
    let local = db.clone().read_from(ReadFrom::Any).read_level(ReadLevel::Local);
    for _ in 0..4 {
        local.query("SELECT n", ()).await.unwrap();
    }
    leader.stop().await;
    db.query("SELECT n", ()).await.unwrap_err();
    assert_untouched(&foreign);
}

/// The near node of another cluster answers first, and leads. The distant majority still decides.
#[tokio::test(start_paused = true)]
async fn the_majority_decides_and_a_tie_is_refused() {
    struct Distant(String);

    impl Dial for Distant {
        fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, std::io::Result<Box<dyn Stream>>> {
            Box::pin(async move {
                sleep(Duration::from_millis(if address == self.0 { 0 } else { 600 })).await;
                MemoryDial.dial(address).await
            })
        }

        fn needs_callers_runtime(&self) -> bool {
            true
        }
    }

    let ([leader, follower], [foreign]) = (cluster(1), cluster(2));
    let options = Options { dial: Arc::new(Distant(foreign.address.clone())), ..options() };
    let addresses = [&foreign, &leader, &follower].map(|fake| fake.address.clone());
    let db = Client::new(addresses, options).unwrap().database("db");
    let local = db.clone().read_from(ReadFrom::Any).read_level(ReadLevel::Local);
    for _ in 0..3 {
        local.query("SELECT n", ()).await.unwrap();
    }
    db.execute(INSERT, ()).await.unwrap();

    let began = Instant::now();
    let error = of(&[&foreign, &follower]).execute(INSERT, ()).await.unwrap_err().to_string();
    assert!(error.starts_with("the addresses belong to different clusters"), "{error}");
    assert_eq!(began.elapsed(), Duration::ZERO);
    assert_untouched(&foreign);
}

/// `cluster recover` gives the survivor a new id.
#[tokio::test(start_paused = true)]
async fn a_client_outlives_a_recovery() {
    let [lost, survivor, other] = cluster(1);
    let db = of(&[&lost, &survivor, &other]);
    db.execute(INSERT, ()).await.unwrap();
    lost.stop().await;
    other.stop().await;
    sleep(Duration::from_millis(1)).await;
    survivor.join(2);
    survivor.follow(&survivor.address);
    db.query("SELECT n", ()).await.unwrap();

    // Now the new id appears at the leader's own address.
    survivor.join(3);
    survivor.cut();
    until("the connections are closed", || survivor.open() == 0).await;
    db.query("SELECT n", ()).await.unwrap();
    assert_eq!(survivor.count(kind::QUERY_SQL), 2);
}

#[tokio::test(start_paused = true)]
async fn a_silent_address_costs_little() {
    let [leader, follower, frozen] = cluster(1);
    frozen.freeze();
    let dead = Fake::memory();
    MemoryDial::refuse(&dead.address);
    for (given, millis) in [
        (&[&frozen, &follower, &leader][..], 0),
        (&[&dead, &follower], 0),
        (&[&frozen, &follower], 200),
    ] {
        let began = Instant::now();
        of(given).execute(INSERT, ()).await.unwrap();
        assert_eq!(began.elapsed(), Duration::from_millis(millis));
    }
}

/// A node that refuses plain text does not get the token. Any other node does.
#[tokio::test(start_paused = true)]
async fn a_token_is_sent_only_where_plain_text_is_allowed() {
    for (refusal, is_sent) in [("this node refuses plain text", false), ("needs a token", true)] {
        let [node] = cluster(1);
        (0..2).for_each(|_| node.fail_next(kind::DESCRIBE, code::AUTH, refusal));
        of(&[&node]).execute(INSERT, ()).await.unwrap();
        assert_eq!(node.count(kind::AUTH) > 0, is_sent, "{refusal}");
    }
}
