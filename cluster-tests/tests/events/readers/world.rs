//! Stores that all get the same events, and readers that all run the same handler.
//!
//! An event has an amount. Even and odd amounts belong to two accounts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use anyhow::{Context as _, Result};
use parking_lot::Mutex;
use quire_events::backoff::Backoff;
use quire_events::conductor::{self, Reader as _, Writer as _};
use quire_events::consumer::{self, Consumer, Handler};
use quire_events::db::{
    self, Access, Batch, Begun, Database, DbError, Dialect, Done, ReadLevel, Row, Statement, Tx,
    Watch, WriteId,
};
use quire_events::feed::{self, Position, SqlFeed};
use quire_events::log::{self, Filter, Log, NewEvent};
use quire_events::payload::Upcasters;
use quire_events::persistence::{Envelope, Identity, Operation, Provider as _, SqlProvider};
use quire_events::poison::Poison;
use quire_events::projections::{
    AggregateProjector, CancellationToken, Effects, EventStore as _, Message, Projection,
    ProjectorOptions, Query, Registry, SqlEventStore, StreamListener, StreamProjector,
    TablePerStream, admin,
};
use quire_events::schema::create_schema;
use quire_events::{BoxError, async_trait};
use serde_json::Value;
use tempfile::TempDir;
use tokio::sync::RwLock;
use tokio::task::JoinHandle;

use super::backup::Backup;
use crate::engines::{TestDb, execute};
use crate::paused::envelope;
use crate::projectors::bank::id;
pub use crate::projectors::bank::until;

/// An event with its amount.
#[derive(Clone, Copy)]
pub enum Item {
    Added(u64),
    /// Its type is unknown to the readers.
    Frozen(u64),
    /// Its payload is no number.
    Garbled(u64),
    /// Its payload has version 2.
    TooNew(u64),
}

impl Item {
    /// Returns the amount, the type, the payload, and the upcasters of the writer.
    fn parts(self) -> (u64, &'static str, Value, Upcasters) {
        let none = Upcasters::default();
        match self {
            Item::Added(amount) => (amount, "Added", amount.into(), none),
            Item::Frozen(amount) => (amount, "Frozen", amount.into(), none),
            Item::Garbled(amount) => (amount, "Added", "garbled".into(), none),
            Item::TooNew(amount) => (amount, "Added", amount.into(), none.register("Added", 1, Ok)),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Store {
    Log,
    Conductor,
    Data,
    SharedTable,
    OwnTable,
}

pub const STORES: &[Store] =
    &[Store::Log, Store::Conductor, Store::Data, Store::SharedTable, Store::OwnTable];

/// Returns all stores in the long tier, and else only this one.
pub fn all_or(store: Store) -> Vec<Store> {
    cluster_tests::tier::size(vec![store], STORES.to_vec(), STORES.to_vec())
}

impl Store {
    pub fn name(self) -> String {
        format!("{self:?}")
    }

    /// Returns the id of an amount's account. Only streams demand a UUID.
    pub fn account(self, amount: u64) -> String {
        match self {
            Store::SharedTable | Store::OwnTable => id((amount % 2).into()).to_string(),
            _ => format!("account {}", amount % 2),
        }
    }

    pub fn streams(self, db: Arc<dyn Database>, registry: Registry) -> SqlEventStore {
        match self {
            Store::OwnTable => SqlEventStore::with_strategy(db, registry, TablePerStream),
            _ => SqlEventStore::new(db, registry),
        }
    }

    /// Creates the store, and returns its feed.
    async fn create(self, db: Arc<dyn Database>) -> Result<SqlFeed> {
        let name = self.name();
        Ok(match self {
            Store::Log => Log::open(db, &name).await?.feed(),
            Store::Conductor => conductor::Db::open_named(db, &name).await?.feed(),
            Store::Data => {
                let provider = SqlProvider::new(db);
                provider.open(&name).await?.close().await?;
                provider.feed(&name).await?
            }
            Store::SharedTable | Store::OwnTable => {
                let streams = self.streams(db, Registry::default());
                streams.create(&name).await?;
                streams.feed(&name).await?
            }
        })
    }

    /// Appends an event through a new handle, which knows nothing of earlier events.
    pub async fn append(self, db: Arc<dyn Database>, item: Item) -> Result<()> {
        let ((amount, kind, value, upcasters), name) = (item.parts(), self.name());
        let packet = upcasters.encode(kind, &value)?;
        let (media_type, account) = (packet.media_type, self.account(amount));
        match self {
            Store::Log => {
                let event = NewEvent { media_type, ..NewEvent::new(kind, packet.data) };
                let event = event.source("account", account, amount);
                Log::open(db, &name).await?.append(vec![event]).await?;
            }
            Store::Conductor => {
                let db = conductor::Db::open_named(db, &name).await?;
                let event = conductor::Event::new(kind, value.to_string());
                let event = conductor::Event { media_type, ..event };
                let version = db.tx_read_only(|tx| tx.read_system_version()).await?;
                db.tx_rw(|tx| tx.append_event(version, event.clone())).await?;
            }
            Store::Data => {
                let event = Envelope {
                    source_application: Identity::new(&name, &name),
                    source_handler: Identity::new("account", "account"),
                    source_instance_id: account,
                    portable_name: kind.to_owned(),
                    media_type,
                    data: packet.data,
                    ..envelope(&format!("event {amount}"))
                };
                let store = SqlProvider::new(db).open(&name).await?;
                store.persist(Operation::save_event(event).into()).await?;
                store.close().await?;
            }
            Store::SharedTable | Store::OwnTable => {
                let registry = Registry::default().register::<Value>(kind)?.upcasters(upcasters);
                let id = id((amount % 2).into());
                let message = Message::new(value).with_aggregate("account", id, amount);
                self.streams(db, registry).append_to(&name, &[message]).await?;
            }
        }
        Ok(())
    }
}

/// The readers' handle. Its reads and writes wait while a test holds `turn`.
pub struct Held {
    db: Arc<dyn Database>,
    pub turn: RwLock<()>,
}

#[async_trait]
impl Database for Held {
    fn dialect(&self) -> Dialect {
        self.db.dialect()
    }

    async fn read(&self, level: ReadLevel, query: Statement) -> Result<Vec<Row>, DbError> {
        let _turn = self.turn.read().await;
        self.db.read(level, query).await
    }

    async fn write(&self, id: &WriteId, batch: Batch) -> Result<Vec<Done>, DbError> {
        let _turn = self.turn.read().await;
        self.db.write(id, batch).await
    }

    async fn begin(&self, access: Access) -> Result<Tx, DbError> {
        self.db.begin(access).await
    }

    async fn begin_once(&self, id: &WriteId) -> Result<Begun, DbError> {
        self.db.begin_once(id).await
    }

    fn watch(&self, topic: &str) -> Watch {
        self.db.watch(topic)
    }
}

/// What the handler does at an amount, after it has added its effect.
#[derive(Clone)]
pub enum Trap {
    Fail,
    /// The handler passes the error of a database on.
    Outage,
    Hold(CancellationToken),
}

/// Makes a row of `seen` for each amount. That table has no unique index.
#[derive(Clone, Default)]
pub struct Logic {
    pub name: String,
    pub traps: Arc<Mutex<BTreeMap<u64, Trap>>>,
    pub calls: Arc<Mutex<Vec<u64>>>,
}

pub const CREATE_SEEN: &str =
    "CREATE TABLE seen(name VARCHAR(40), generation BIGINT, turn BIGINT, amount BIGINT)";

impl Logic {
    fn effect(&self, generation: u64, amount: u64) -> Statement {
        static TURN: AtomicU64 = AtomicU64::new(0);
        let insert = Statement::new("INSERT INTO seen VALUES(?1, ?2, ?3, ?4)").bind(&self.name);
        insert.bind(generation).bind(TURN.fetch_add(1, SeqCst)).bind(amount)
    }

    async fn spring_trap(&self, amount: u64) -> Result<(), BoxError> {
        let trap = self.traps.lock().get(&amount).cloned();
        self.calls.lock().push(amount);
        match trap {
            Some(Trap::Fail) => return Err("trapped".into()),
            Some(Trap::Outage) => return Err(DbError::Lost("cut off".into()).into()),
            Some(Trap::Hold(release)) => release.cancelled().await,
            None => {}
        }
        Ok(())
    }

    /// Returns the amounts of the committed effects, in the order of their calls.
    pub async fn seen(&self, db: &dyn Database, generation: u64) -> Vec<u64> {
        let sql = "SELECT amount FROM seen WHERE name = ?1 AND generation = ?2 ORDER BY turn";
        let query = Statement::new(sql).bind(&self.name).bind(generation);
        let rows = db.read(ReadLevel::Linearizable, query).await.unwrap();
        rows.into_iter().map(|mut row| row.take(0).unwrap()).collect()
    }
}

#[async_trait]
impl Handler for Logic {
    async fn handle(
        &self,
        event: &log::Event,
        effects: &mut Vec<Statement>,
    ) -> Result<(), BoxError> {
        let amount = Upcasters::default().decode(&event.kind, &event.media_type, &event.payload)?;
        effects.push(self.effect(1, amount));
        self.spring_trap(amount).await
    }
}

#[async_trait]
impl Query for Logic {
    type State = ();

    fn handled(&self) -> &[&str] {
        &["Added"]
    }

    async fn handle(
        &self,
        _: &mut (),
        message: &Message,
        effects: &mut Effects,
    ) -> Result<(), BoxError> {
        let amount = *message.get::<u64>().ok_or("no amount")?;
        effects.push(self.effect(effects.generation(), amount));
        self.spring_trap(amount).await
    }
}

impl Projection for Logic {
    fn name(&self) -> &str {
        &self.name
    }

    fn from_stream(&self) -> &str {
        ""
    }

    fn can_rebuild(&self) -> bool {
        true
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Subscription,
    /// A consumer with its checkpoint in another database.
    Elsewhere,
    Consumer,
    Stream,
    Aggregate,
}

pub const KINDS: &[Kind] =
    &[Kind::Subscription, Kind::Elsewhere, Kind::Consumer, Kind::Stream, Kind::Aggregate];

/// The kinds that store a checkpoint.
pub const DURABLE: &[Kind] = &[Kind::Elsewhere, Kind::Consumer, Kind::Stream, Kind::Aggregate];

/// The kinds that store it in the database of the events.
pub const LOCAL: &[Kind] = &[Kind::Consumer, Kind::Stream, Kind::Aggregate];

#[derive(Clone)]
pub struct Reader {
    pub kind: Kind,
    pub feed: SqlFeed,
    /// The database of the checkpoint and the effects.
    pub home: Arc<dyn Database>,
    pub logic: Logic,
    pub park_after: Option<u32>,
    /// The position of a subscription between its runs.
    position: Arc<Mutex<Position>>,
}

/// A reader's run in a task. A drop stops it.
pub struct Task {
    stop: CancellationToken,
    ended: JoinHandle<Result<()>>,
}

impl Task {
    pub async fn end(mut self) -> Result<()> {
        (&mut self.ended).await?
    }

    pub async fn stop(self) -> Result<()> {
        self.stop.cancel();
        self.end().await
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

pub async fn stop_all(tasks: Vec<Task>) -> Result<()> {
    tasks.iter().for_each(|task| task.stop.cancel());
    for task in tasks {
        task.end().await?;
    }
    Ok(())
}

impl Reader {
    pub fn name(&self) -> &str {
        &self.logic.name
    }

    pub fn start(&self) -> Task {
        let (reader, stop) = (self.clone(), CancellationToken::new());
        let token = stop.clone();
        let ended = tokio::spawn(async move {
            let ended = match reader.kind {
                Kind::Subscription => reader.follow(&token).await,
                Kind::Elsewhere | Kind::Consumer => reader.consume(&token).await,
                Kind::Stream | Kind::Aggregate => reader.project(&token).await,
            };
            // A test that waits for this reader's effects would report only its timeout.
            ended.inspect_err(|error| eprintln!("{}: {error:#}", reader.name()))
        });
        Task { stop, ended }
    }

    async fn follow(&self, stop: &CancellationToken) -> Result<()> {
        let after = *self.position.lock();
        let mut events = feed::follow(self.feed.clone(), after, vec![Filter::types(["Added"])]);
        while let Some(next) = stop.run_until_cancelled(events.next()).await {
            if let Err(error @ log::Error::BeyondHead { .. }) = &next {
                assert_eq!(events.next().await.as_ref(), Err(error));
            }
            let mut effects = Vec::new();
            let handled = Handler::handle(&self.logic, &next?, &mut effects).await;
            handled.map_err(|error| anyhow::anyhow!(error))?;
            self.home.write(&WriteId::random(), effects.into()).await?;
            *self.position.lock() = events.position();
        }
        Ok(())
    }

    fn consumer(&self) -> Consumer {
        let consumer = Consumer::new(self.feed.clone(), self.home.clone(), self.name());
        let consumer = consumer.filter(Filter::types(["Added"])).backoff(Backoff::SHORT);
        self.park_after.into_iter().fold(consumer, Consumer::park_after)
    }

    async fn consume(&self, stop: &CancellationToken) -> Result<()> {
        match self.consumer().run(&self.logic, stop).await {
            Err(consumer::Error::Log(error)) => Err(error.into()),
            ended => Ok(ended?),
        }
    }

    async fn project(&self, stop: &CancellationToken) -> Result<()> {
        let (feed, logic) = (self.feed.clone(), self.logic.clone());
        let registry = Registry::default().register::<u64>("Added")?;
        let retry_delay = Duration::from_millis(5);
        let options = ProjectorOptions { retry_delay, ..ProjectorOptions::default() };
        let (listener, park_after) = (StreamListener::on(feed.clone()), self.park_after);
        if self.kind == Kind::Stream {
            let projector = StreamProjector::on(feed, registry, logic, options)?;
            let projector = park_after.into_iter().fold(projector, StreamProjector::park_after);
            return Ok(projector.run_and_listen(&listener, stop).await?);
        }
        let projector = AggregateProjector::on(feed, registry, "account", logic, options)?;
        let projector = park_after.into_iter().fold(projector, AggregateProjector::park_after);
        Ok(projector.run_and_listen(&listener, stop).await?)
    }

    /// Lets the next run of a subscription or a consumer begin after this event.
    pub async fn seek(&self, number: u64) -> Result<()> {
        let to = self.feed.position(number).await?;
        match self.kind {
            Kind::Subscription => *self.position.lock() = to,
            _ => self.consumer().seek(to).await?,
        }
        Ok(())
    }

    pub fn calls(&self, amount: u64) -> usize {
        self.logic.calls.lock().iter().filter(|it| **it == amount).count()
    }

    pub async fn sees(&self, amounts: &[u64]) -> Result<()> {
        self.sees_in(1, amounts).await
    }

    /// Waits until a generation has exactly these effects. Aggregates keep only their own order.
    pub async fn sees_in(&self, generation: u64, amounts: &[u64]) -> Result<()> {
        let ordered = |mut amounts: Vec<u64>| {
            amounts.sort_by_key(|amount| self.kind == Kind::Aggregate && amount % 2 == 1);
            amounts
        };
        let seen = || async { ordered(self.logic.seen(&*self.home, generation).await) };
        until(ordered(amounts.to_vec()), seen).await.context(self.name().to_owned())
    }

    /// Returns the poison events by position. A reader that has not begun has none.
    pub async fn poison(&self) -> Vec<Poison> {
        let mut all = admin::poison(&*self.home, self.name()).await.unwrap_or_default();
        all.sort_by_key(|it| it.position);
        all
    }

    /// Waits until the operator sees these poison events, such as `3 Added stopped`.
    pub async fn shows(&self, lines: &str) -> Result<()> {
        let shown = || async {
            let line = |it: Poison| format!("{} {} {}", it.position, it.kind, it.state);
            Vec::from_iter(self.poison().await.into_iter().map(line)).join(", ")
        };
        until(lines.to_owned(), shown).await.context(self.name().to_owned())
    }
}

pub struct World {
    pub test: TestDb,
    pub held: Arc<Held>,
    pub feeds: Vec<(Store, SqlFeed)>,
    pub readers: Vec<Reader>,
    traps: Arc<Mutex<BTreeMap<u64, Trap>>>,
    /// The directory of the other database.
    _dir: TempDir,
}

impl World {
    /// Creates the stores, and a reader of each kind for each of them.
    pub async fn open(test: &TestDb, stores: &[Store], kinds: &[Kind]) -> Result<World> {
        let dir = tempfile::tempdir()?;
        let url = format!("sqlite:{}/other.db", dir.path().display());
        let other = db::connect(&url, db::PoolOptions::default())?;
        create_schema(&*other).await?;
        execute(&*other, CREATE_SEEN).await?;
        test.execute(CREATE_SEEN).await?;
        let held = Arc::new(Held { db: test.db.clone(), turn: RwLock::default() });
        let (mut feeds, mut readers, traps) = (Vec::new(), Vec::new(), Logic::default().traps);
        for &store in stores {
            let feed = store.create(held.clone()).await?;
            for &kind in kinds {
                // A conductor's events have no source.
                if store == Store::Conductor && kind == Kind::Aggregate {
                    continue;
                }
                let home: Arc<dyn Database> =
                    if LOCAL.contains(&kind) { held.clone() } else { other.clone() };
                let name = format!("{kind:?} on {store:?}");
                let logic = Logic { name, traps: traps.clone(), calls: Arc::default() };
                let (feed, position) = (feed.clone(), Arc::default());
                readers.push(Reader { kind, feed, home, logic, park_after: None, position });
            }
            feeds.push((store, feed));
        }
        Ok(World { test: test.clone(), held, feeds, readers, traps, _dir: dir })
    }

    pub async fn append(&self, item: Item) -> Result<()> {
        for (store, _) in &self.feeds {
            store.append(self.test.db.clone(), item).await?;
        }
        Ok(())
    }

    pub async fn add(&self, amounts: &[u64]) -> Result<()> {
        for &amount in amounts {
            self.append(Item::Added(amount)).await?;
        }
        Ok(())
    }

    pub fn start(&self) -> Vec<Task> {
        self.readers.iter().map(Reader::start).collect()
    }

    pub async fn all_see(&self, amounts: &[u64]) -> Result<()> {
        for reader in &self.readers {
            reader.sees(amounts).await?;
        }
        Ok(())
    }

    pub async fn all_show(&self, lines: &str) -> Result<()> {
        for reader in &self.readers {
            reader.shows(lines).await?;
        }
        Ok(())
    }

    pub fn trap(&self, amount: u64, trap: Trap) {
        self.traps.lock().insert(amount, trap);
    }

    pub fn heal(&self) {
        self.traps.lock().clear();
    }

    pub async fn backup(&self) -> Result<Backup> {
        let _turn = self.held.turn.write().await;
        Backup::take(&self.test).await
    }
}
