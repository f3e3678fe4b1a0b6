//! Several processes run the same projections, while they and the leader are killed and paused.
//! `CRASHES=120` makes that last ten minutes. `AGGREGATES=10000` sets the size of the last test.

use std::collections::BTreeMap;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::PATIENCE;
use futures::TryStreamExt as _;
use quire_events::db::{self, Database, PoolOptions, ReadLevel, Statement};
use quire_events::lease::LeaseOptions;
use quire_events::projections::{
    AggregateId, AggregateProjector, CancellationToken, Changed, Effects, Error, EventStore as _,
    Matcher, Message, Projection, ProjectorOptions, Query, ReadOnlyEventStore as _, Registry,
    SqlEventStore, StreamListener, StreamProjector, admin,
};
use quire_events::{BoxError, async_trait};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::sleep;

use crate::crashes::{Running, setting, under_crashes};
use crate::engines::{Engine, TestDb};

const MODULUS: u64 = 1_000_000_007;

/// An event that no handler accepts.
pub const POISON: u64 = 0;

/// Any event that is missing, doubled or out of order changes this hash.
fn mix(hash: u64, value: u64) -> u64 {
    (hash * 31 + value) % MODULUS
}

/// Hashes its events twice: in its state, and in the table `hash` if that has a row for it.
pub struct Hash(pub &'static str);

#[async_trait]
impl Query for Hash {
    type State = u64;

    fn handled(&self) -> &[&str] {
        &["Value"]
    }

    async fn handle(
        &self,
        hash: &mut u64,
        event: &Message,
        effects: &mut Effects,
    ) -> Result<(), BoxError> {
        let value = *event.get::<u64>().filter(|value| **value != POISON).ok_or("poisoned")?;
        *hash = mix(*hash, value);
        let key = if self.0 == "all" {
            "all".into()
        } else {
            Changed::of(event)?.aggregate_id.to_string()
        };
        let sql = format!("UPDATE hash SET n = (n * 31 + ?2) % {MODULUS} WHERE name = ?1");
        effects.push(Statement::new(sql).bind(key).bind(value));
        Ok(())
    }
}

impl Projection for Hash {
    fn name(&self) -> &str {
        self.0
    }

    fn from_stream(&self) -> &str {
        "values"
    }

    fn can_rebuild(&self) -> bool {
        self.0 == "each"
    }
}

fn store_of(db: Arc<dyn Database>) -> Result<SqlEventStore> {
    Ok(SqlEventStore::new(db, Registry::default().register::<u64>("Value")?))
}

pub async fn prepare(test: &TestDb) -> Result<SqlEventStore> {
    test.execute("CREATE TABLE hash(name VARCHAR(36) PRIMARY KEY, n BIGINT)").await?;
    let store = store_of(test.db.clone())?;
    store.create("values").await?;
    Ok(store)
}

pub fn projectors(
    store: &SqlEventStore,
) -> Result<(StreamProjector<Hash>, AggregateProjector<Hash>)> {
    let lease = LeaseOptions { ttl: Duration::from_secs(2), ..LeaseOptions::default() };
    let options = ProjectorOptions { lease, ..ProjectorOptions::default() };
    let all = StreamProjector::new(store.clone(), Hash("all"), options.clone())?;
    Ok((all, AggregateProjector::new(store.clone(), "thing", Hash("each"), options)?))
}

/// The other processes of the tests below. An error ends the process, and so fails the test.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "another test runs it"]
async fn subprocess_worker() -> Result<()> {
    let url = std::env::var("WORKER_URL")?;
    let options = PoolOptions { timeout: PATIENCE, ..PoolOptions::default() };
    let (store, stop) = (store_of(db::connect(&url, options)?)?, CancellationToken::new());
    let ((all, each), listener) = (projectors(&store)?, StreamListener::watching(store, "values")?);
    tokio::try_join!(all.run_and_listen(&listener, &stop), each.run_and_listen(&listener, &stop))?;
    Ok(())
}

struct Worker(Child);

impl Worker {
    fn start(url: &str) -> Result<Worker> {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args(["--exact", "competition::subprocess_worker", "--ignored", "--nocapture"])
            .env("WORKER_URL", url);
        Ok(Worker(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?))
    }

    fn pid(&mut self) -> Result<Pid> {
        ensure!(self.0.try_wait()?.is_none(), "a worker has ended by itself");
        Ok(Pid::from_child(&self.0))
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        // Both calls fail only if the process has ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Kills a worker each second. Every fifth time, pauses it until its leases have expired.
async fn disturb(workers: &mut [Worker], url: &str, running: &Running) -> Result<()> {
    let mut round = 0;
    while running.get() {
        sleep(Duration::from_secs(1)).await;
        round += 1;
        let worker = &mut workers[round % workers.len()];
        let pid = worker.pid()?;
        if round % 5 == 2 {
            kill_process(pid, Signal::STOP)?;
            sleep(Duration::from_secs(3)).await;
            kill_process(pid, Signal::CONT)?;
        } else {
            *worker = Worker::start(url)?;
        }
    }
    println!("{round} workers were killed or paused");
    Ok(())
}

async fn write(store: &SqlEventStore, ids: &[AggregateId], running: &Running) -> Result<()> {
    let mut value = 0;
    while running.get() {
        value += 1;
        let id = ids[value * value % ids.len()];
        let message = Message::new(value as u64).with_aggregate("thing", id, value as u64);
        store.append_to("values", &[message]).await?;
        sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

/// The workers are killed in the middle of their work. In the end one of them dies for good, and
/// no further event wakes the others. States and tables must equal a recomputation from the log.
async fn compete(test: TestDb, running: Running, count: usize) -> Result<()> {
    let (store, url) = (prepare(&test).await?, test.url.clone().context("no URL")?);
    let ids: Vec<_> = (0..41).map(|_| AggregateId::random()).collect();
    let mut expected = BTreeMap::from_iter(ids.iter().map(|id| (id.to_string(), 0)));
    expected.insert("all".to_owned(), 0);
    let rows: Vec<_> = expected.keys().map(|name| format!("('{name}', 0)")).collect();
    let insert = Statement::new(format!("INSERT INTO hash VALUES {}", rows.join(", ")));
    test.db.write(&db::WriteId::random(), insert.into()).await?;
    let mut workers = (0..count).map(|_| Worker::start(&url)).collect::<Result<Vec<_>>>()?;
    tokio::try_join!(disturb(&mut workers, &url, &running), write(&store, &ids, &running))?;
    workers.pop();
    let is_done = |all: &[admin::Status]| all.len() == 2 && all.iter().all(|it| it.active.lag == 0);
    let deadline = tokio::time::Instant::now() + 2 * PATIENCE;
    while !is_done(&admin::list(&*test.db).await?) {
        ensure!(tokio::time::Instant::now() < deadline, "{:?}", admin::list(&*test.db).await?);
        workers.iter_mut().try_for_each(|worker| worker.pid().map(drop))?;
        sleep(Duration::from_millis(100)).await;
    }
    let mut events = store.load("values", 1, None, &Matcher::default()).await?;
    while let Some((event, _)) = events.try_next().await? {
        for name in ["all".to_owned(), Changed::of(&event)?.aggregate_id.to_string()] {
            let value = *event.get::<u64>().context("no value")?;
            expected.entry(name).and_modify(|hash| *hash = mix(*hash, value));
        }
    }
    let (all, each) = projectors(&store)?;
    for mut row in
        test.db.read(ReadLevel::Linearizable, Statement::new("SELECT * FROM hash")).await?
    {
        let (name, effects): (String, u64) = (row.take(0)?, row.take(1)?);
        let state =
            if name == "all" { all.state().await? } else { each.state(name.parse()?).await? };
        assert_eq!((state.0, effects), (expected[&name], expected[&name]), "{name}");
    }
    println!("{} events, {count} workers", store.last_number("values").await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn three_processes_on_a_cluster() -> Result<()> {
    let count = setting("WORKERS", 3) as usize;
    under_crashes("cluster", |test, running| compete(test, running, count)).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs PostgreSQL"]
async fn two_processes_on_postgres() -> Result<()> {
    under_crashes("postgres", |test, running| compete(test, running, 2)).await
}

/// One aggregate among many has an event that its handler refuses. All others are up to date.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_poisoned_aggregate_stops_no_other() -> Result<()> {
    let engine = Engine::start("cluster").await?;
    let test = engine.database().await?;
    let (store, stop) = (prepare(&test).await?, CancellationToken::new());
    let ids: Vec<_> = (0..setting("AGGREGATES", 300)).map(|_| AggregateId::random()).collect();
    let event = |id: &AggregateId, version| {
        let value = if (*id, version) == (ids[7], 2) { POISON } else { version };
        Message::new(value).with_aggregate("thing", *id, version)
    };
    for version in 1..=3 {
        for some in ids.chunks(500) {
            store
                .append_to("values", &Vec::from_iter(some.iter().map(|id| event(id, version))))
                .await?;
        }
    }
    let (all, each) = projectors(&store)?;
    each.run(&stop).await?;
    for id in &ids {
        let hash = if *id == ids[7] { 1 } else { mix(mix(1, 2), 3) };
        assert_eq!(each.state(*id).await?.0, hash);
    }
    let status = admin::status(&*test.db, "each").await?.active;
    assert_eq!((status.failed, status.lag), (1, 2));
    ensure!(matches!(all.run(&stop).await, Err(Error::ProjectionHandler(_))));
    assert_eq!(all.state().await?.1, ids.len() as u64 + 7);
    Ok(())
}
