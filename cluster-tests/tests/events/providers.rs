//! All providers of `persistence` pass the public suite. The other tests here cover the parts that
//! the suite cannot reach: visitors, sets of stores, files, drivers, and locks with their clocks.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, anyhow};
use futures::future::{join_all, try_join_all};
use quire_events::async_trait;
use quire_events::clock::{Clock, ManualClock};
use quire_events::db::{Database, DbError, Dialect, PoolOptions};
use quire_events::lease::LeaseOptions;
use quire_events::limits::BATCH_OPERATIONS_MAX;
use quire_events::persistence::sql::{self, Driver};
use quire_events::persistence::{
    self, AggregateMetaData, Batch, DataStore, DataStoreSet, Envelope, Error, Event,
    MemoryProvider, Operation, OperationVisitor, ProcessInstance, Provider, QueueMessage,
    RedbProvider, SqlProvider,
};
use tokio::sync::watch;

use crate::engines::{Engine, TestDb, on_engines};
use quire_events::persistence::provider_tests;

const TTL: Duration = Duration::from_secs(60);
const CASE_TIMEOUT: Duration = Duration::from_secs(60);
const TICK: Duration = Duration::from_micros(1);

on_engines!(sqlite, #[ignore = "long"] cluster:
    suite_by_handle_and_by_url,
    schema_is_created_and_dropped_twice,
    incompatible_driver_is_refused,
    lock_is_renewed_at_half_time,
    lock_expires_and_is_taken_over,
    stale_owner_never_commits,
    paused_owner_keeps_its_lock,
    set_replaces_a_lost_store,
    refused_renewal_loses_the_lock,
    failed_renewal_keeps_the_lock,
    expired_lock_of_another_application_is_no_obstacle,
    stale_owner_never_commits_a_group,
);

async fn suite(provider: Arc<dyn Provider>, twin: Arc<dyn Provider>) -> Result<()> {
    let subject = provider_tests::Subject { provider, twin: Some(twin), timeout: CASE_TIMEOUT };
    provider_tests::run_all(&subject).await.map_err(|failures| anyhow!(failures))
}

/// The provider in memory passes the suite. A clone is its twin.
#[tokio::test(flavor = "multi_thread")]
async fn memory() -> Result<()> {
    let provider = MemoryProvider::default();
    suite(Arc::new(provider.clone()), Arc::new(provider)).await
}

/// The provider on a redb file passes the suite. A clone is its twin.
#[tokio::test(flavor = "multi_thread")]
async fn redb() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let provider = RedbProvider::open_file(dir.path().join("data"), TTL).await?;
    suite(Arc::new(provider.clone()), Arc::new(provider)).await
}

/// One provider borrows a handle, and one connects by URL. Both pass the suite at the same time
/// in one database, each with the other as its twin.
async fn suite_by_handle_and_by_url(test: TestDb) -> Result<()> {
    let lock = LeaseOptions { ttl: TTL, ..LeaseOptions::default() };
    let by_url = SqlProvider::connect(&test.url.context("no URL")?, PoolOptions::default())?;
    let by_url = Arc::new(by_url.lock(lock.clone()));
    let by_handle = Arc::new(SqlProvider::new(test.db).lock(lock));
    let both = tokio::join!(suite(by_handle.clone(), by_url.clone()), suite(by_url, by_handle));
    both.0.context("by handle").and(both.1.context("by URL"))
}

/// No case of the suite is lost, and no number is used twice.
#[test]
fn cases_are_numbered_without_a_gap() {
    let numbers: Vec<u32> = provider_tests::cases().iter().map(|case| case.number).collect();
    assert!(numbers.len() >= 85);
    assert_eq!(numbers, Vec::from_iter((1..).take(numbers.len())));
}

/// A provider that fails, panics or hangs in `open`.
struct Broken(&'static str);

#[async_trait]
impl Provider for Broken {
    async fn open(&self, _: &str) -> Result<Arc<dyn DataStore>, Error> {
        match self.0 {
            "panic" => panic!("on purpose"),
            "hang" => std::future::pending().await,
            _ => Err(Error::DataStoreLocked),
        }
    }
}

/// The suite reports each case of a broken provider, with the reason.
#[tokio::test]
async fn suite_reports_errors_panics_and_timeouts() {
    for (fault, why) in
        [("fail", "error: data store is locked"), ("panic", "on purpose"), ("hang", "timed out")]
    {
        let subject = provider_tests::Subject::new(Arc::new(Broken(fault)));
        let subject = provider_tests::Subject { timeout: TICK, ..subject };
        let failures = provider_tests::run_all(&subject).await.unwrap_err();
        assert_eq!(failures.matches(why).count(), provider_tests::cases().len(), "{failures}");
    }
}

fn message(id: &str) -> QueueMessage {
    QueueMessage::new(Envelope { message_id: id.into(), ..Envelope::default() }, UNIX_EPOCH)
}

/// Returns each kind of operation. All have the id `a`, unless they would be the same entity.
fn seven_operations() -> Batch {
    let process = |handler: &str| ProcessInstance {
        handler_key: handler.into(),
        instance_id: "a".into(),
        ..ProcessInstance::default()
    };
    let aggregate = AggregateMetaData { instance_id: "a".into(), ..AggregateMetaData::default() };
    Batch(vec![
        Operation::save_aggregate(AggregateMetaData { handler_key: "x".into(), ..aggregate }),
        Operation::save_event(message("a").envelope),
        Operation::save_process(process("y")),
        Operation::remove_process(process("z")),
        Operation::save_message(message("a")),
        Operation::remove_message(message("b")),
        Operation::save_offset("a", 0, 1),
    ])
}

/// Notes each visit, and fails at the visit with the number `fail_at`.
#[derive(Default)]
struct Visits {
    seen: Vec<Operation>,
    fail_at: usize,
}

macro_rules! note_visits {
    ($($visit:ident $kind:ident)*) => {
        impl OperationVisitor for Visits {
            type Error = &'static str;
            $(fn $visit(&mut self, it: &persistence::$kind) -> Result<(), &'static str> {
                self.seen.push(Operation::$kind(it.clone()));
                if self.seen.len() == self.fail_at { Err(stringify!($kind)) } else { Ok(()) }
            })*
        }
    };
}

note_visits! {
    visit_save_aggregate_meta_data SaveAggregateMetaData
    visit_save_event SaveEvent
    visit_save_process_instance SaveProcessInstance
    visit_remove_process_instance RemoveProcessInstance
    visit_save_queue_message SaveQueueMessage
    visit_remove_queue_message RemoveQueueMessage
    visit_save_offset SaveOffset
}

/// Each operation calls its own method of a visitor. A batch is visited in order, until an error.
#[test]
fn visitor_sees_operations_in_order_until_an_error() {
    let (batch, mut all) = (seven_operations(), Visits::default());
    assert_eq!(batch.accept(&mut all), Ok(()));
    assert_eq!(all.seen, batch.0);
    for (fail_at, operation) in (1..).zip(&batch.0) {
        let mut visits = Visits { fail_at, ..Visits::default() };
        assert_eq!(batch.accept(&mut visits), Err(operation.name()));
        assert_eq!(visits.seen, batch.0[..fail_at]);
    }
}

/// A batch may use one id for different entities. The same entity twice panics with its key.
#[test]
fn must_validate_names_the_repeated_entity() {
    let batch = seven_operations();
    batch.must_validate();
    let entities =
        ["handler x a", "event a", "handler y a", "handler z a", "queue a", "queue b", "offset a"];
    for (operation, entity) in batch.0.iter().zip(entities) {
        let twice = Batch([batch.0.clone(), vec![operation.clone()]].concat());
        let check = std::panic::AssertUnwindSafe(|| twice.must_validate());
        let panic = std::panic::catch_unwind(check).unwrap_err();
        let text = format!("batch contains multiple operations for the same entity ({entity})");
        assert_eq!(panic.downcast_ref(), Some(&text));
    }
}

/// Errors have verity's texts. The id of an event or a message is that of its envelope.
#[test]
fn error_texts_and_ids() {
    let conflict = Error::Conflict(Box::new(seven_operations().0.remove(0)));
    for (error, text) in [
        (
            conflict,
            "optimistic concurrency conflict in persistence.SaveAggregateMetaData operation",
        ),
        (Error::UnknownMessage("a".into()), "message with ID 'a' does not exist"),
        (Error::DataStoreClosed, "data store is closed"),
        (Error::DataStoreLocked, "data store is locked"),
        (Error::LockExpired, "unable to renew expired data-store lock"),
    ] {
        assert_eq!(error.to_string(), text);
    }
    assert_eq!(message("a").id(), "a");
    assert_eq!(Event { offset: 0, envelope: message("b").envelope }.id(), "b");
}

/// A set opens each store once, and does not remember a failure. Its close reaches every store,
/// also after errors, and the set can then be used again.
#[tokio::test]
async fn set_opens_each_store_once() -> Result<()> {
    let provider = Arc::new(MemoryProvider::default());
    let (set, outside) = (DataStoreSet::new(provider.clone()), provider.open("a").await?);
    assert_eq!(set.get("a").await.err(), Some(Error::DataStoreLocked));
    outside.close().await?;
    let (a, b, c) = (set.get("a").await?, set.get("b").await?, set.get("c").await?);
    assert!(Arc::ptr_eq(&a, &set.get("a").await?) && !Arc::ptr_eq(&a, &b));
    a.close().await?;
    b.close().await?;
    assert_eq!(set.close().await, Err(Error::Several(vec![Error::DataStoreClosed; 2])));
    assert_eq!(step(&c, 0).await, Err(Error::DataStoreClosed));
    step(&set.get("c").await?, 0).await?;
    Ok(set.close().await?)
}

/// A URL without a known engine is refused. A pool's settings have defaults, which a zero selects.
#[test]
fn urls_and_defaults() {
    let default = PoolOptions::default();
    for url in ["", "nonsense", "nonsense://user:secret@host/shop"] {
        let error = SqlProvider::connect(url, default).err();
        assert!(matches!(error, Some(Error::Db(DbError::Refused(why))) if !why.contains("secret")));
    }
    assert!(0 < default.idle_max && default.idle_max < default.open_max);
    assert_eq!(default.lifetime_max, Duration::from_secs(600));
    let zeros = PoolOptions { idle_max: 0, open_max: 0, lifetime_max: Duration::ZERO, ..default };
    assert_eq!(zeros.or_default(), default);
    assert_eq!(LeaseOptions::default().ttl, Duration::from_secs(10));
}

/// A redb file has one provider at a time. The next provider finds the data of the first.
#[tokio::test]
async fn redb_file_is_locked_and_keeps_its_data() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("data");
    let store = RedbProvider::open_file(&path, TTL).await?.open("app").await?;
    step(&store, 0).await?;
    let second = RedbProvider::open_file(&path, Duration::from_millis(50)).await.err();
    assert!(matches!(second, Some(Error::Db(DbError::Busy(_)))), "{second:?}");
    store.close().await?;
    drop(store);
    let store = RedbProvider::open_file(&path, TTL).await?.open("app").await?;
    assert_eq!(store.load_offset("source").await?, 1);
    Ok(store.close().await?)
}

/// Creating the tables again keeps their data. Dropping them removes it, and can be repeated.
async fn schema_is_created_and_dropped_twice(test: TestDb) -> Result<()> {
    let (driver, db) = (test.db.dialect(), &*test.db);
    for _ in 0..2 {
        let store = open_at(&test, Duration::ZERO).await?;
        step(&store, 0).await?;
        driver.create_schema(db).await?;
        step(&store, 1).await?;
        store.close().await?;
        driver.drop_schema(db).await?;
        driver.drop_schema(db).await?;
        assert!(open_at(&test, Duration::ZERO).await.is_err());
        driver.create_schema(db).await?;
    }
    Ok(())
}

/// An application's own driver, which fits no database.
struct Picky;

impl sql::LockDriver for Picky {}
impl sql::AggregateDriver for Picky {}
impl sql::EventDriver for Picky {}
impl sql::OffsetDriver for Picky {}
impl sql::ProcessDriver for Picky {}
impl sql::QueueDriver for Picky {}

#[async_trait]
impl Driver for Picky {
    async fn is_compatible_with(&self, _: &dyn Database) -> Result<(), DbError> {
        Err(DbError::Refused("too picky".into()))
    }
}

/// A driver that does not fit is refused with its reason, before it takes the lock.
async fn incompatible_driver_is_refused(test: TestDb) -> Result<()> {
    let other =
        if test.db.dialect() == Dialect::Sqlite { Dialect::Postgres } else { Dialect::Sqlite };
    let drivers: [(Arc<dyn Driver>, _); 2] =
        [(Arc::new(Picky), "too picky"), (Arc::new(other), "does not fit")];
    for (driver, why) in drivers {
        let provider = SqlProvider::new(test.db.clone()).driver(driver);
        let text = provider.open("app").await.err().context("the store is open")?.to_string();
        assert!(text.starts_with("could not find a driver that is compatible with"), "{text}");
        assert!(text.contains(why), "{text}");
    }
    Ok(open_at(&test, Duration::ZERO).await?.close().await?)
}

/// A manual clock that shows for which times the owner of a lock has waited.
struct WatchedClock {
    manual: ManualClock,
    alarms: watch::Sender<Vec<Duration>>,
}

#[async_trait]
impl Clock for WatchedClock {
    fn now(&self) -> SystemTime {
        self.manual.now()
    }

    fn monotonic(&self) -> Duration {
        self.manual.monotonic()
    }

    async fn sleep_until(&self, time: Duration) {
        self.alarms.send_modify(|alarms| alarms.push(time));
        self.manual.sleep_until(time).await;
    }
}

impl WatchedClock {
    /// Waits until the owner sleeps until a time in this range.
    async fn wait_for_alarm(&self, range: std::ops::Range<Duration>) -> Result<()> {
        let is_set = |alarms: &Vec<Duration>| alarms.iter().any(|time| range.contains(time));
        Ok(self.alarms.subscribe().wait_for(is_set).await.map(drop)?)
    }
}

/// Makes a provider with a clock of its own, which stands at `time` after 1970.
fn provider_at(test: &TestDb, time: Duration) -> (SqlProvider, Arc<WatchedClock>) {
    let (manual, alarms) = (ManualClock::new(UNIX_EPOCH + time), watch::Sender::default());
    let clock = Arc::new(WatchedClock { manual, alarms });
    (SqlProvider::new(test.db.clone()).lock(LeaseOptions { ttl: TTL, clock: clock.clone() }), clock)
}

async fn open_at(test: &TestDb, time: Duration) -> Result<Arc<dyn DataStore>, Error> {
    provider_at(test, time).0.open("app").await
}

/// Opens the store at time 0, and returns it with its clock.
async fn first_owner(test: &TestDb) -> Result<(Arc<dyn DataStore>, Arc<WatchedClock>)> {
    let (provider, clock) = provider_at(test, Duration::ZERO);
    Ok((provider.open("app").await?, clock))
}

async fn expect_locked_at(test: &TestDb, time: Duration) {
    assert_eq!(open_at(test, time).await.err(), Some(Error::DataStoreLocked), "at {time:?}");
}

/// Raises an offset by 1. This conflicts unless exactly `from` steps were committed before.
async fn step(store: &Arc<dyn DataStore>, from: u64) -> Result<(), Error> {
    store.persist(Operation::save_offset("source", from, from + 1).into()).await.map(drop)
}

/// Checks that batches fail with `cause`, and that only the first close returns it.
async fn expect_lost(store: &Arc<dyn DataStore>, cause: Error) {
    for _ in 0..2 {
        assert_eq!(step(store, 0).await, Err(cause.clone()));
    }
    assert_eq!(store.close().await, Err(cause));
    assert_eq!(store.close().await, Err(Error::DataStoreClosed));
    assert_eq!(step(store, 0).await, Err(Error::DataStoreClosed));
}

/// An owner renews its lock after each half of the time to live, and so keeps it. Its close
/// releases the lock at once.
async fn lock_is_renewed_at_half_time(test: TestDb) -> Result<()> {
    let (store, clock) = first_owner(&test).await?;
    for round in 0..4 {
        let (now, due) = (TTL / 2 * round, TTL / 2 * (round + 1));
        clock.wait_for_alarm(due..due + TICK).await?;
        clock.manual.advance(TTL / 2 - TICK);
        step(&store, round.into()).await?;
        let expiry = test.integer("SELECT expires_at FROM ev_lease").await?;
        assert_eq!(Duration::from_micros(expiry.try_into()?), now + TTL);
        expect_locked_at(&test, now + TTL - TICK).await;
        clock.manual.advance(TICK);
    }
    store.close().await?;
    Ok(step(&open_at(&test, Duration::ZERO).await?, 4).await?)
}

/// An owner dies without a close. Its lock holds for exactly the time to live.
async fn lock_expires_and_is_taken_over(test: TestDb) -> Result<()> {
    step(&open_at(&test, Duration::ZERO).await?, 0).await?;
    expect_locked_at(&test, TTL - TICK).await;
    Ok(step(&open_at(&test, TTL).await?, 1).await?)
}

/// An owner's clock is frozen, so the owner still trusts its lock after a takeover. It cannot
/// commit, also after its successor has left. Its close does not release the successor's lock.
async fn stale_owner_never_commits(test: TestDb) -> Result<()> {
    let (first, second) = (open_at(&test, Duration::ZERO).await?, open_at(&test, TTL).await?);
    let third = open_at(&test, 2 * TTL).await?;
    expect_lost(&first, Error::LockExpired).await;
    expect_locked_at(&test, 2 * TTL).await;
    third.close().await?;
    expect_lost(&second, Error::LockExpired).await;
    Ok(step(&open_at(&test, Duration::ZERO).await?, 0).await?)
}

/// A stale owner sends many batches at once, so that they share a transaction. All of them fail.
async fn stale_owner_never_commits_a_group(test: TestDb) -> Result<()> {
    let (stale, successor) = (open_at(&test, Duration::ZERO).await?, open_at(&test, TTL).await?);
    let results = join_all((0..20).map(|from| step(&stale, from))).await;
    assert_eq!(results, vec![Err(Error::LockExpired); 20]);
    expect_lost(&stale, Error::LockExpired).await;
    Ok(step(&successor, 0).await?)
}

/// Batches that wait at the same time share a commit, up to the limit of one batch. The runtime
/// has one thread, so all batches wait before the store's task runs.
#[tokio::test]
async fn waiting_batches_share_a_commit() -> Result<()> {
    const COMMITS: &str = "SELECT count(*) FROM ev_request";
    let engine = Engine::Sqlite(tempfile::tempdir()?);
    let test = engine.database().await?;
    let store = open_at(&test, Duration::ZERO).await?;
    for (operations, commits) in [(1, 1), (BATCH_OPERATIONS_MAX / 4, 5)] {
        let before = test.integer(COMMITS).await?;
        let batch = |number| {
            let save = |at| Operation::save_offset(format!("{operations}.{number}.{at}"), 0, 1);
            store.persist((0..operations).map(save).collect())
        };
        try_join_all((0..20).map(batch)).await?;
        assert_eq!(test.integer(COMMITS).await?, before + commits);
    }
    Ok(store.close().await?)
}

/// An owner sleeps through its time to live. No other owner has come, so it goes on, and renews its
/// lock again. A takeover still ends it.
async fn paused_owner_keeps_its_lock(test: TestDb) -> Result<()> {
    let (store, clock) = first_owner(&test).await?;
    clock.manual.advance(2 * TTL);
    step(&store, 0).await?;
    clock.wait_for_alarm(TTL * 5 / 2..TTL * 5 / 2 + TICK).await?;
    expect_locked_at(&test, 3 * TTL - TICK).await;
    let successor = open_at(&test, 3 * TTL).await?;
    expect_lost(&store, Error::LockExpired).await;
    Ok(step(&successor, 1).await?)
}

/// A set's store was taken over, and is free again. The set opens it again.
async fn set_replaces_a_lost_store(test: TestDb) -> Result<()> {
    let set = DataStoreSet::new(Arc::new(provider_at(&test, Duration::ZERO).0));
    let lost = set.get("app").await?;
    open_at(&test, TTL).await?.close().await?;
    assert_eq!(step(&lost, 0).await, Err(Error::LockExpired));
    step(&set.get("app").await?, 0).await?;
    Ok(set.close().await?)
}

/// An idle owner learns of a takeover from its next renewal.
async fn refused_renewal_loses_the_lock(test: TestDb) -> Result<()> {
    let (store, clock) = first_owner(&test).await?;
    let successor = open_at(&test, TTL).await?;
    clock.manual.advance(TTL / 2);
    // An empty batch does not reach the database, so only the renewal can notice the loss.
    while store.persist(Batch::default()).await.is_ok() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    expect_lost(&store, Error::LockExpired).await;
    Ok(step(&successor, 0).await?)
}

/// The renewal fails with an error until the time is over. The fence holds, so the store goes on.
async fn failed_renewal_keeps_the_lock(test: TestDb) -> Result<()> {
    let (store, clock) = first_owner(&test).await?;
    test.execute("ALTER TABLE ev_lease RENAME TO away").await?;
    clock.manual.advance(TTL / 2);
    // The owner has noted the error, and waits for its next attempt.
    clock.wait_for_alarm(TTL / 2 + TICK..TTL * 3 / 4).await?;
    test.execute("ALTER TABLE away RENAME TO ev_lease").await?;
    clock.manual.advance(TTL / 4);
    step(&store, 0).await?;
    store.close().await?;
    Ok(step(&open_at(&test, Duration::ZERO).await?, 1).await?)
}

/// An application has died, and its lock has expired. Another one opens, and then the first again.
async fn expired_lock_of_another_application_is_no_obstacle(test: TestDb) -> Result<()> {
    drop(open_at(&test, Duration::ZERO).await?);
    let other = provider_at(&test, 2 * TTL).0.open("other").await?;
    step(&open_at(&test, 2 * TTL).await?, 0).await?;
    step(&other, 0).await?;
    Ok(other.close().await?)
}
