//! A bank with a report of its deposits. A test can make the report's handler fail or wait.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::{Duration, SystemTime};

use anyhow::{Result, anyhow};
use cluster_tests::PATIENCE;
use parking_lot::Mutex;
use quire_events::clock::ManualClock;
use quire_events::db::{
    Access, Batch, Begun, Database, DbError, Dialect, Done, ReadLevel, Row, Statement, Tx, Value,
    Watch, WriteId,
};
use quire_events::poison::Poison;
use quire_events::projections::{
    AggregateId, AggregateProjector, CancellationToken, Effects, Error, EventStore as _, Listener,
    Message, Metrics, Projection, ProjectionNotification, ProjectorOptions, ProjectorStorage,
    Query, Registry, SqlEventStore, StreamListener, StreamProjector, Uuid, admin,
};
use quire_events::{BoxError, async_trait};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;

use crate::engines::TestDb;

#[derive(Serialize, Deserialize)]
pub struct Deposited(pub i64);

#[derive(Serialize, Deserialize)]
pub struct Credited(pub i64);

pub fn registry() -> Registry {
    let deposits = Registry::default().register::<Deposited>("deposited").unwrap();
    deposits.register::<Credited>("credited").unwrap()
}

pub fn id(account: u128) -> AggregateId {
    AggregateId(Uuid::from_u128(account + 1))
}

pub fn note(no: u64, account: u128) -> ProjectionNotification {
    ProjectionNotification { no, aggregate_id: id(account).to_string() }
}

/// Returns the text of a call's error.
#[track_caller]
pub fn refusal<T>(result: Result<T, Error>) -> String {
    result.err().expect("the call must fail").to_string()
}

/// Waits until `look` returns `wanted`. After a timeout, the error has the last value.
pub async fn until<T: PartialEq + Debug, F>(wanted: T, look: impl Fn() -> F) -> Result<()>
where
    F: Future<Output = T>,
{
    let begun = tokio::time::Instant::now();
    loop {
        match look().await {
            found if found == wanted => return Ok(()),
            found if begun.elapsed() > PATIENCE => {
                return Err(anyhow!("{found:?}, not {wanted:?}"));
            }
            _ => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Stream,
    Aggregate,
}

pub const KINDS: [Kind; 2] = [Kind::Stream, Kind::Aggregate];

/// What the handler does at an amount, after it has changed the state and added its effect.
#[derive(Clone)]
pub enum Trap {
    Always(fn(&mut Effects) -> Result<(), BoxError>),
    FailOnce,
    /// The first call waits for this token.
    Hold(CancellationToken),
}

pub const POISON: Trap = Trap::Always(|_| Err("poison".into()));

/// Counts and adds deposits. Each also becomes a row of `seen`, which has no unique index.
#[derive(Clone)]
pub struct Report {
    pub name: String,
    pub stream: String,
    pub handled: &'static [&'static str],
    pub can_rebuild: bool,
    pub traps: Arc<Mutex<BTreeMap<i64, Trap>>>,
    calls: Arc<Mutex<Vec<i64>>>,
}

#[async_trait]
impl Query for Report {
    type State = (u64, i64);

    fn handled(&self) -> &[&str] {
        self.handled
    }

    async fn handle(
        &self,
        state: &mut (u64, i64),
        message: &Message,
        effects: &mut Effects,
    ) -> Result<(), BoxError> {
        let credit = message.get::<Credited>().map(|it| -it.0);
        let amount = message.get::<Deposited>().map(|it| it.0).or(credit).ok_or("no amount")?;
        *state = (state.0 + 1, state.1 + amount);
        let insert = Statement::new("INSERT INTO seen VALUES(?1, ?2, ?3)").bind(&self.name);
        effects.push(insert.bind(effects.generation()).bind(amount));
        let trap = self.traps.lock().get(&amount).cloned();
        if !matches!(trap, Some(Trap::Always(_))) {
            self.traps.lock().remove(&amount);
        }
        self.calls.lock().push(amount);
        match trap {
            Some(Trap::Always(act)) => act(effects)?,
            Some(Trap::FailOnce) => return Err("once".into()),
            Some(Trap::Hold(release)) => release.cancelled().await,
            None => {}
        }
        Ok(())
    }
}

impl Projection for Report {
    fn name(&self) -> &str {
        &self.name
    }

    fn from_stream(&self) -> &str {
        &self.stream
    }

    fn can_rebuild(&self) -> bool {
        self.can_rebuild
    }

    fn remove_generation(&self, effects: &mut Effects) {
        let delete = Statement::new("DELETE FROM seen WHERE name = ?1 AND generation = ?2");
        effects.push(delete.bind(&self.name).bind(effects.generation()));
    }
}

/// A database that counts its calls, and can be cut off.
pub struct Spy {
    db: Arc<dyn Database>,
    pub calls: AtomicU64,
    /// Writes with an unmet condition, such as attempts at a lease that is taken.
    pub unmet: AtomicU64,
    /// So many of the next calls fail.
    pub outage: AtomicU64,
    /// So many of the next writes with effects are committed, but get no answer.
    pub unanswered: AtomicU64,
    /// The largest integer among the parameters of all writes.
    pub largest: AtomicU64,
    /// Someone else commits this just before the next write.
    pub overtaking: Mutex<Option<Statement>>,
}

fn count_down(left: &AtomicU64) -> bool {
    left.fetch_update(SeqCst, SeqCst, |left| left.checked_sub(1)).is_ok()
}

impl Spy {
    pub fn new(db: Arc<dyn Database>) -> Arc<Spy> {
        let [calls, unmet, outage, unanswered, largest] = [0; 5].map(AtomicU64::new);
        Arc::new(Spy {
            db,
            calls,
            unmet,
            outage,
            unanswered,
            largest,
            overtaking: Mutex::default(),
        })
    }

    fn enter(&self) -> Result<&dyn Database, DbError> {
        self.calls.fetch_add(1, SeqCst);
        if count_down(&self.outage) { Err(DbError::Lost("cut off".into())) } else { Ok(&*self.db) }
    }
}

#[async_trait]
impl Database for Spy {
    fn dialect(&self) -> Dialect {
        self.db.dialect()
    }

    async fn read(&self, level: ReadLevel, query: Statement) -> Result<Vec<Row>, DbError> {
        self.enter()?.read(level, query).await
    }

    async fn write(&self, id: &WriteId, batch: Batch) -> Result<Vec<Done>, DbError> {
        let has_effects = batch.statements.iter().any(|it| it.sql.contains("INTO seen"));
        for value in batch.statements.iter().flat_map(|it| &it.params) {
            if let Value::Integer(number) = value {
                self.largest.fetch_max(number.unsigned_abs(), SeqCst);
            }
        }
        let overtaking = self.overtaking.lock().take();
        if let Some(statement) = overtaking {
            self.db.write(&WriteId::random(), statement.into()).await?;
        }
        let done = self.enter()?.write(id, batch).await;
        self.unmet.fetch_add(matches!(done, Err(DbError::Unmet { .. })).into(), SeqCst);
        if has_effects && count_down(&self.unanswered) {
            return Err(DbError::OutcomeUnknown("cut off".into()));
        }
        done
    }

    async fn begin(&self, access: Access) -> Result<Tx, DbError> {
        self.enter()?.begin(access).await
    }

    async fn begin_once(&self, id: &WriteId) -> Result<Begun, DbError> {
        self.enter()?.begin_once(id).await
    }

    fn watch(&self, topic: &str) -> Watch {
        self.db.watch(topic)
    }
}

/// Metrics as lines of text.
#[derive(Default)]
pub struct Recording(Mutex<Vec<String>>);

impl Recording {
    fn add(&self, what: &str, about: Option<&ProjectionNotification>) {
        self.0.lock().push(format!("{what} {}", about.map_or(0, |it| it.no)));
    }

    pub fn lines(&self, prefix: &str) -> Vec<String> {
        self.0.lock().iter().filter(|line| line.starts_with(prefix)).cloned().collect()
    }
}

impl Metrics for Recording {
    fn received_notification(&self, is_notification: bool) {
        self.0.lock().push(format!("received {is_notification}"));
    }

    fn queue_notification(&self, about: Option<&ProjectionNotification>) {
        self.add("queue", about);
    }

    fn start_notification_processing(&self, about: Option<&ProjectionNotification>) {
        self.add("start", about);
    }

    fn finish_notification_processing(
        &self,
        about: Option<&ProjectionNotification>,
        success: bool,
        _: Duration,
        _: Duration,
    ) {
        self.add(if success { "finish" } else { "fail" }, about);
    }

    fn lag(&self, _: &str, events: u64) {
        self.0.lock().push(format!("lag {events}"));
    }

    fn poison(&self, _: &str, event: &Poison) {
        self.0.lock().push(format!("poison {} {} {}", event.position, event.kind, event.state));
    }
}

#[derive(Clone)]
pub enum Projector {
    Stream(Arc<StreamProjector<Report>>),
    Aggregate(Arc<AggregateProjector<Report>>),
}

/// A projector's run in a task.
pub struct Task {
    pub stop: CancellationToken,
    pub ended: JoinHandle<Result<(), Error>>,
}

impl Projector {
    /// Starts `run_and_listen`, or else `run`.
    pub fn spawn(&self, listener: Option<Box<dyn Listener>>) -> Task {
        let (projector, stop) = (self.clone(), CancellationToken::new());
        let token = stop.clone();
        let ended = tokio::spawn(async move {
            match (projector, listener) {
                (Projector::Stream(it), None) => it.run(&token).await,
                (Projector::Aggregate(it), None) => it.run(&token).await,
                (Projector::Stream(it), Some(to)) => it.run_and_listen(&*to, &token).await,
                (Projector::Aggregate(it), Some(to)) => it.run_and_listen(&*to, &token).await,
            }
        });
        Task { stop, ended }
    }
}

impl Task {
    pub async fn end(self) -> Result<(), Error> {
        self.ended.await.unwrap()
    }

    pub async fn stop(self) -> Result<(), Error> {
        self.stop.cancel();
        self.end().await
    }
}

/// A new stream, and the settings for its projectors. Leases expire only by `clock`.
pub struct Bank {
    pub kind: Kind,
    /// The handle of the test itself. Projectors and listeners use `spy`.
    pub db: Arc<dyn Database>,
    pub spy: Arc<Spy>,
    pub store: SqlEventStore,
    pub writer: SqlEventStore,
    pub report: Report,
    pub options: ProjectorOptions,
    pub clock: Arc<ManualClock>,
    pub metrics: Arc<Recording>,
}

/// Source of new names and of growing versions.
static NEXT: AtomicU64 = AtomicU64::new(1);

impl Bank {
    /// Opens a bank. Account 0 gets these amounts.
    pub async fn open(test: &TestDb, kind: Kind, amounts: &[i64]) -> Result<Bank> {
        let columns = "name VARCHAR(40), generation BIGINT, amount BIGINT";
        test.execute(&format!("CREATE TABLE IF NOT EXISTS seen({columns})")).await?;
        let (name, db) = (format!("{kind:?}{}", NEXT.fetch_add(1, SeqCst)), test.db.clone());
        let spy = Spy::new(db.clone());
        let store = SqlEventStore::new(spy.clone(), registry());
        let writer = SqlEventStore::new(db.clone(), registry());
        writer.create(&name).await?;
        let (stream, handled, (traps, calls)) = (name.clone(), &["deposited"], Default::default());
        let report = Report { name, stream, handled, can_rebuild: true, traps, calls };
        let clock = Arc::new(ManualClock::new(SystemTime::UNIX_EPOCH));
        let metrics = Arc::new(Recording::default());
        let mut options = ProjectorOptions { metrics: metrics.clone(), ..Default::default() };
        (options.lease.clock, options.retry_delay) = (clock.clone(), Duration::from_millis(5));
        let bank = Bank { kind, db, spy, store, writer, report, options, clock, metrics };
        bank.append(0, amounts).await?;
        Ok(bank)
    }

    pub fn name(&self) -> &str {
        &self.report.name
    }

    /// Appends deposits. A negative amount is a credit, which the report does not handle.
    pub async fn append(&self, account: u128, amounts: &[i64]) -> Result<()> {
        let message = |&amount: &i64| match amount {
            0.. => Message::new(Deposited(amount)),
            _ => Message::new(Credited(-amount)),
        };
        let of_account =
            |it: Message| it.with_aggregate("account", id(account), NEXT.fetch_add(1, SeqCst));
        let messages: Vec<_> = amounts.iter().map(message).map(of_account).collect();
        Ok(self.writer.append_to(&self.report.stream, &messages).await?)
    }

    pub fn projector(&self) -> Result<Projector, Error> {
        let (store, it, options) = (self.store.clone(), self.report.clone(), self.options.clone());
        Ok(match self.kind {
            Kind::Stream => Projector::Stream(StreamProjector::new(store, it, options)?.into()),
            Kind::Aggregate => {
                Projector::Aggregate(AggregateProjector::new(store, "account", it, options)?.into())
            }
        })
    }

    pub fn storage(&self) -> Result<ProjectorStorage, Error> {
        let kind = (self.kind == Kind::Aggregate).then_some("account");
        ProjectorStorage::new(self.store.clone(), &self.report, kind, &self.options)
    }

    pub fn listener(&self) -> Option<Box<dyn Listener>> {
        Some(Box::new(StreamListener::watching(self.store.clone(), &self.report.stream).unwrap()))
    }

    pub async fn run(&self) -> Result<(), Error> {
        self.projector()?.spawn(None).end().await
    }

    pub fn listen(&self) -> Result<Task> {
        Ok(self.projector()?.spawn(self.listener()))
    }

    /// Runs into a failure. Only a stream projector returns it. Returns the stored text.
    pub async fn run_to_failure(&self) -> Result<String> {
        let ended = self.run().await;
        assert_eq!(ended.is_err(), self.kind == Kind::Stream, "{ended:?}");
        let mut failures = admin::failures(&*self.db, self.name()).await?;
        assert_eq!(failures.len(), 1, "{failures:?}");
        Ok(failures.remove(0).error)
    }

    /// Ends a run without any cleaning up, and lets its leases expire.
    pub async fn crash(&self, task: Task) {
        task.ended.abort();
        assert!(task.ended.await.unwrap_err().is_cancelled());
        self.clock.advance(self.options.lease.ttl);
    }

    pub fn trap(&self, amount: i64, trap: Trap) {
        self.report.traps.lock().insert(amount, trap);
    }

    /// Makes the next call for an amount wait, until the returned token is cancelled.
    pub fn hold(&self, amount: i64) -> CancellationToken {
        let release = CancellationToken::new();
        self.trap(amount, Trap::Hold(release.clone()));
        release
    }

    pub fn calls(&self, amount: i64) -> usize {
        self.report.calls.lock().iter().filter(|it| **it == amount).count()
    }

    pub async fn called(&self, amount: i64, times: usize) -> Result<()> {
        until(times, || async { self.calls(amount) }).await
    }

    /// Returns the position, the number of deposits and their sum, for an account or the stream.
    pub async fn state(&self, account: u128) -> Result<(u64, u64, i64), Error> {
        let ((count, sum), position) = match self.projector()? {
            Projector::Stream(it) => it.state().await?,
            Projector::Aggregate(it) => it.state(id(account)).await?,
        };
        Ok((position, count, sum))
    }

    pub async fn reaches(&self, account: u128, state: (u64, u64, i64)) -> Result<()> {
        until(Some(state), || async { self.state(account).await.ok() }).await
    }

    /// Returns the amounts in the committed effects of a generation, sorted.
    pub async fn seen(&self, generation: u64) -> Vec<i64> {
        let sql = "SELECT amount FROM seen WHERE name = ?1 AND generation = ?2 ORDER BY 1";
        let query = Statement::new(sql).bind(self.name()).bind(generation);
        let rows = self.db.read(ReadLevel::Linearizable, query).await.unwrap();
        rows.into_iter().map(|mut row| row.take(0).unwrap()).collect()
    }

    pub async fn status(&self) -> admin::Status {
        admin::status(&*self.db, self.name()).await.unwrap()
    }

    pub async fn retry(&self) -> Result<u64, Error> {
        admin::retry(&*self.db, self.name(), None).await
    }
}
