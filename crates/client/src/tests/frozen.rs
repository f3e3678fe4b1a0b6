//! A leader is frozen: its connections stay open, and it answers nothing. Each call must give up on
//! it soon after another member leads.
//!
//! The clock of these tests is paused, so the measured times do not depend on the machine.

use tokio::time::{Instant, sleep};

use super::*;

const INSERT: &str = "INSERT INTO t VALUES(1)";
const ELECTION: Duration = Duration::from_millis(800);
const LEFT_WITHIN: Duration = Duration::from_secs(2);
const MINUTE: Duration = Duration::from_secs(60);

/// Returns a leader and two followers.
fn trio() -> [Fake; 3] {
    let fakes = [Fake::memory(), Fake::memory(), Fake::memory()];
    let members = fakes.each_ref().map(|fake| (fake.address.as_str(), Role::Voter));
    for fake in &fakes {
        fake.list(&members);
        fake.follow(&fakes[0].address);
        fake.extend_to(EXTENSION_VERSION);
    }
    fakes
}

fn defaults() -> Options {
    Options { call_timeout: MINUTE, dial: Arc::new(MemoryDial), ..Options::default() }
}

/// Returns a client that has a connection to the leader, and knows all members.
async fn connected(leader: &Fake, options: Options) -> Client {
    let client = Client::new([leader.address.clone()], options).unwrap();
    client.database("db").query("SELECT 1", ()).await.unwrap();
    until("the members are known", || client.metrics().refreshes == 1).await;
    client
}

/// Freezes the first member. The second one leads after `election`.
async fn replace([old, new, other]: &[Fake; 3], election: Duration) {
    old.freeze();
    sleep(election).await;
    new.follow(&new.address);
    other.follow(&new.address);
}

/// Runs `call` while the leader is replaced. It must end in time.
async fn while_replaced<T>(fakes: &[Fake; 3], call: impl Future<Output = T>) -> T {
    let began = Instant::now();
    let ((), done) = tokio::join!(biased; replace(fakes, ELECTION), call);
    assert!(began.elapsed() < LEFT_WITHIN, "{:?}", began.elapsed());
    done
}

#[tokio::test(start_paused = true)]
async fn calls_leave_a_frozen_leader() {
    let fakes = trio();
    let client = connected(&fakes[0], defaults()).await;
    let (db, id) = (client.database("db"), client.request_id());
    let mut open = db.begin().await.unwrap();
    let committing = db.begin().await.unwrap();
    // Each call below gets a connection that is open already.
    let idle = futures::future::join_all((0..4).map(|_| db.begin())).await;
    for transaction in idle {
        transaction.unwrap().rollback().await.unwrap();
    }
    let accepted = fakes[0].accepted();
    let calls = async {
        tokio::join!(
            db.query("SELECT n", ()),
            db.execute_once(&id, "INSERT INTO once VALUES(1)", ()),
            db.execute(INSERT, ()),
            db.execute("INSERT INTO large VALUES(?)", params![vec![0_u8; 1 << 20]]),
            open.execute(INSERT, ()),
            committing.commit(),
        )
    };
    let (read, once, write, large, statement, commit) = while_replaced(&fakes, calls).await;
    assert_eq!(read.unwrap().rows, counted(1));
    once.unwrap();
    // The frozen node has taken only a part of this request, so it was not executed.
    large.unwrap();
    assert_eq!(write.unwrap_err().fate(), Fate::OutcomeUnknown);
    assert!(matches!(statement, Err(DriverError::TransactionLost { .. })), "{statement:?}");
    assert_eq!(commit.unwrap_err().fate(), Fate::OutcomeUnknown);
    let mut repeated = fakes[1].sql();
    repeated.sort();
    assert_eq!(repeated, ["INSERT INTO large VALUES(?)", "INSERT INTO once VALUES(1)", "SELECT n"]);
    assert_eq!(fakes[0].accepted(), accepted + 1, "all calls share one check");
    assert_eq!(client.metrics().searches, 1, "the check has found the new leader");
}

/// The calls have chosen the old leader, and wait for a connection or for the answer to a token.
#[tokio::test(start_paused = true)]
async fn calls_that_have_sent_nothing_leave_it_too() {
    let fakes = trio();
    let options = Options { connections_max: 2, token: Some("qt_1".to_owned()), ..defaults() };
    let client = connected(&fakes[0], options).await;
    let db = client.database("db");
    let reads = futures::future::try_join_all((0..20).map(|_| db.query("SELECT n", ())));
    fakes[1].fail_next(kind::DUMP, code::ERROR, "the new leader's answer");
    let calls = async { tokio::join!(reads, client.dump("db")) };
    let (reads, dump) = while_replaced(&fakes, calls).await;
    assert_eq!(reads.unwrap().len(), 20);
    assert_eq!(dump.unwrap_err().to_string(), "the new leader's answer");
}

#[tokio::test(start_paused = true)]
async fn a_search_does_not_wait_for_a_frozen_member() {
    // The client knows all members, or only one that names the frozen leader.
    for known in [0..3, 2..3] {
        let fakes = trio();
        let addresses = fakes[known].iter().map(|fake| fake.address.clone());
        let options = Options { probe_timeout: Duration::from_secs(4), ..defaults() };
        let db = Client::new(addresses, options).unwrap().database("db");
        while_replaced(&fakes, db.execute(INSERT, ())).await.unwrap();
        assert_eq!(fakes[1].sql(), [INSERT]);
    }
}

/// The client was given three addresses, and listed the members before two of them had joined.
#[tokio::test(start_paused = true)]
async fn a_given_address_may_replace_the_only_known_member() {
    let fakes = trio();
    fakes[0].list(&[(&fakes[0].address, Role::Voter)]);
    let client = Client::new(fakes.iter().map(|fake| fake.address.clone()), defaults()).unwrap();
    let db = client.database("db");
    db.query("SELECT 1", ()).await.unwrap();
    until("the members are known", || client.metrics().refreshes == 1).await;

    while_replaced(&fakes, db.query("SELECT n", ())).await.unwrap();
}

/// Takes as long as the handshakes of a distant client.
struct DistantDial;

impl crate::Dial for DistantDial {
    fn dial<'a>(
        &'a self,
        address: &'a str,
    ) -> futures::future::BoxFuture<'a, std::io::Result<Box<dyn crate::Stream>>> {
        Box::pin(async move {
            sleep(Duration::from_millis(1600)).await;
            crate::Dial::dial(&MemoryDial, address).await
        })
    }

    fn needs_callers_runtime(&self) -> bool {
        true
    }
}

/// A distant client waits for a long statement, but not for a frozen leader.
#[tokio::test(start_paused = true)]
async fn a_distant_client_tells_frozen_from_slow() {
    let fakes = trio();
    let options = Options { dial: Arc::new(DistantDial), ..defaults() };
    let db = connected(&fakes[0], options).await.database("db");
    let done = Response::Result { last_insert_id: 1, rows_affected: 1 };
    fakes[0].next(kind::EXEC_SQL, Reply::Late(MINUTE / 2, done));
    db.execute(INSERT, ()).await.unwrap();

    let began = Instant::now();
    let ((), read) = tokio::join!(biased; replace(&fakes, ELECTION), db.query("SELECT n", ()));
    read.unwrap();
    assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());
}

/// The leader answers an idle watch every two seconds, and freezes at any moment in between.
#[tokio::test(start_paused = true)]
async fn an_idle_watch_is_cheap_and_moves() {
    let (seen, next) = (DatabaseVersion::default(), DatabaseVersion { database: 1, version: 1 });
    for offset_ms in (0..2000).step_by(100) {
        let fakes = trio();
        let client = connected(&fakes[0], defaults()).await;
        for _ in 0..20 {
            let reply = Reply::Late(quire_base::limits::WATCH_WAIT_MAX, Response::WatchOk(seen));
            fakes[0].next(kind::WATCH, reply);
        }
        fakes[1].next(kind::WATCH, Reply::One(Response::WatchOk(next)));
        let (db, dials) = (client.database("db"), client.metrics().dials);
        let watch = tokio::spawn(async move { db.changed(seen).await });
        sleep(Duration::from_millis(20_000 + offset_ms)).await;
        assert_eq!(client.metrics().dials, dials + 1);
        assert_eq!(while_replaced(&fakes, watch).await.unwrap(), Ok(next));
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_statement_is_not_disturbed() {
    let done = Response::Result { last_insert_id: 1, rows_affected: 1 };
    let long = || Reply::Late(MINUTE / 2, done.clone());
    let fakes = trio();
    let db = connected(&fakes[0], defaults()).await.database("db");
    fakes[0].next(kind::EXEC_SQL, long());
    db.execute(INSERT, ()).await.unwrap();
    assert_eq!((fakes[1].accepted(), fakes[2].accepted()), (0, 0));
    until("the connection of the checks is closed", || fakes[0].open() == 1).await;

    // Another member leads, but the old leader still answers. Then it takes no new connections.
    fakes.iter().for_each(|fake| fake.follow(&fakes[1].address));
    for _ in 0..2 {
        fakes[0].next(kind::EXEC_SQL, long());
        db.execute(INSERT, ()).await.unwrap();
        until("the connection of the checks is closed", || fakes[0].open() == 1).await;
        MemoryDial::refuse(&fakes[0].address);
    }

    let sole = Fake::memory();
    sole.list(&[(&sole.address, Role::Voter)]);
    let db = connected(&sole, defaults()).await.database("db");
    sole.next(kind::EXEC_SQL, long());
    db.execute(INSERT, ()).await.unwrap();
    assert_eq!((sole.count(kind::LEADER), sole.accepted()), (1, 2), "no other member can lead");
}

#[tokio::test(start_paused = true)]
async fn a_call_stays_until_another_member_leads() {
    let fakes = trio();
    let db = connected(&fakes[0], defaults()).await.database("db");
    let (began, election) = (Instant::now(), Duration::from_secs(10));
    let write = async { (db.execute(INSERT, ()).await, began.elapsed()) };
    let ((), (write, took)) = tokio::join!(biased; replace(&fakes, election), write);
    assert_eq!(write.unwrap_err().fate(), Fate::OutcomeUnknown);
    assert!((election..election + Duration::from_secs(1)).contains(&took), "{took:?}");
}
