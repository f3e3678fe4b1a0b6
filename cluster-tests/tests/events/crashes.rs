//! The leader, or the database's server, is killed every 5 s while the libraries work. Each test
//! lasts two crashes. `CRASHES=100` makes that longer, and `SUITE_RUNS=50` repeats the suite.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use cluster_tests::PATIENCE;
use futures::future::try_join_all;
use quire_events::conductor::{
    Codec, Conductor, Db, Message, Plugins, StatelessProcessor, TxRw, Writer as _,
};
use quire_events::db::{Database, Fate, PoolOptions, Statement, WriteId};
use quire_events::lease::LeaseOptions;
use quire_events::log::{self, Append, Filter, Log, NewEvent, append_all};
use quire_events::persistence::provider_tests::{self, Subject};
use quire_events::persistence::{DataStore, Operation, Provider as _, SqlProvider};
use quire_events::{BoxError, async_trait};
use tokio::sync::watch;

use crate::engines::{Engine, TestDb};
use crate::paused::envelope;

const WRITERS: usize = 64;
const FOLLOWERS: usize = 8;

pub fn setting(name: &str, default: u32) -> u32 {
    std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(default)
}

/// True until there were enough crashes.
#[derive(Clone, Default)]
pub struct Running(Arc<AtomicBool>);

impl Running {
    pub fn get(&self) -> bool {
        !self.0.load(Ordering::Relaxed)
    }
}

/// Runs `work`, and crashes the engine until `work` has ended.
pub async fn under_crashes<F>(engine: &str, work: impl FnOnce(TestDb, Running) -> F) -> Result<()>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let mut engine = Engine::start(engine).await?;
    let (mut test, running, mut crashes) = (engine.database().await?, Running::default(), 0);
    test.db = patient(&test);
    let mut work = tokio::spawn(work(test, running.clone()));
    let mut due = tokio::time::Instant::now() + Duration::from_secs(2);
    loop {
        if let Ok(ended) = tokio::time::timeout_at(due, &mut work).await {
            println!("{crashes} crashes");
            return ended?;
        }
        engine.crash().await?;
        // On a busy machine the restart itself takes that long, and the work would get no turn.
        due = tokio::time::Instant::now() + Duration::from_secs(5);
        crashes += 1;
        running.0.store(crashes >= setting("CRASHES", 2), Ordering::Relaxed);
    }
}

/// Makes a handle that outlasts a crash also on a busy machine.
fn patient(test: &TestDb) -> Arc<dyn Database> {
    test.another_with(PoolOptions { timeout: PATIENCE, ..PoolOptions::default() })
}

fn provider(db: Arc<dyn Database>) -> SqlProvider {
    SqlProvider::new(db).lock(LeaseOptions { ttl: PATIENCE, ..LeaseOptions::default() })
}

/// An application works while its cluster loses leaders. Every case of the suite still passes. A
/// batch that lost its answer is applied once, and does not conflict with itself. Conductor's
/// versions have no gap, and a processor's table has a row for each event and no other.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_libraries_do_not_notice_a_change_of_leader() -> Result<()> {
    under_crashes("cluster", async |test, running| {
        let (batches, events) = (batches(&test, &running), conductors(&test, &running));
        tokio::try_join!(suite(&test, &running), batches, events).map(drop)
    })
    .await
}

async fn suite(test: &TestDb, running: &Running) -> Result<()> {
    let [provider, twin] = [patient(test), patient(test)].map(|db| Arc::new(provider(db)));
    let subject = Subject { provider, twin: Some(twin), timeout: 2 * PATIENCE };
    let mut runs = 0;
    while running.get() || runs < setting("SUITE_RUNS", 1) {
        provider_tests::run_all(&subject).await.map_err(|why| anyhow!("run {runs}: {why}"))?;
        runs += 1;
    }
    println!("{runs} runs of the suite");
    Ok(())
}

async fn batches(test: &TestDb, running: &Running) -> Result<()> {
    let store = provider(test.db.clone()).open("app").await?;
    let counts = try_join_all((0..4).map(|id| save_often(&*store, id, running))).await?;
    assert_eq!(store.next_event_offset().await?, counts.iter().sum::<u64>());
    println!("{counts:?} batches");
    Ok(store.close().await?)
}

/// Is the only writer of an aggregate, so any conflict is wrong. Returns the number of batches.
async fn save_often(store: &dyn DataStore, id: u32, running: &Running) -> Result<u64> {
    let mut aggregate = store.load_aggregate_meta_data("handler", &id.to_string()).await?;
    let mut offsets = Vec::new();
    while running.get() {
        let mut event = envelope(&format!("{id}-{}", aggregate.revision));
        event.portable_name = format!("Of{id}");
        let batch = [Operation::save_aggregate(aggregate.clone()), Operation::save_event(event)];
        offsets
            .extend(store.persist(batch.into_iter().collect()).await?.event_offsets.into_values());
        aggregate.revision += 1;
    }
    assert_eq!(store.load_aggregate_meta_data("handler", &id.to_string()).await?, aggregate);
    let events = store.load_events_by_type(&[&format!("Of{id}")], 0).await?.collect().await?;
    ensure!(events.iter().map(|event| event.offset).eq(offsets), "the offsets of {id} differ");
    Ok(aggregate.revision)
}

/// Writes a row for each even number. So half of the appends are interactive transactions.
struct Record;

#[async_trait]
impl StatelessProcessor for Record {
    async fn process(&self, event: &Message, tx: &mut TxRw<'_>) -> Result<(), BoxError> {
        if let Some(number) = event.get::<u64>().filter(|number| number.is_multiple_of(2)) {
            let insert = Statement::new("INSERT INTO record VALUES(?1, ?2)");
            tx.run(insert.bind(event.version).bind(*number).into()).await?;
        }
        Ok(())
    }
}

async fn conductors(test: &TestDb, running: &Running) -> Result<()> {
    test.execute("CREATE TABLE record(version BIGINT PRIMARY KEY, number BIGINT)").await?;
    let plugins = Plugins { stateless: vec![Arc::new(Record)], ..Plugins::default() };
    let codec = Codec::default().register::<u64>("Number");
    let conductor = Conductor::new(Db::open(test.db.clone()).await?, codec, plugins).await?;
    let mut count: u64 = 0;
    while running.get() {
        count += 1;
        assert_eq!(conductor.append(&count).await?, count);
    }
    assert_eq!(conductor.version().await?, count);
    assert_eq!(test.integer("SELECT count(*) FROM record").await?.cast_unsigned(), count / 2);
    assert_eq!(test.integer("SELECT count(*) FROM record WHERE version <> number").await?, 0);
    println!("{count} events of the conductor");
    Ok(())
}

/// With numbers from a sequence, a follower on PostgreSQL skips an event that is committed after a
/// later one. Here 64 writers commit and roll back at the same time, and 8 followers miss nothing.
async fn no_follower_skips_an_event(test: TestDb, running: Running) -> Result<()> {
    let (end, logs) = (watch::Sender::new(u64::MAX), [patient(&test), patient(&test)]);
    let logs = try_join_all(logs.map(|db| Log::open(db, "log"))).await?;
    let mut followers = Vec::new();
    for number in 0..FOLLOWERS {
        let filter = if number % 2 == 0 { Filter::default() } else { Filter::types(["Even"]) };
        let log = Log::open(patient(&test), "log").await?;
        followers.push((filter.clone(), tokio::spawn(follow(log, filter, end.subscribe()))));
    }
    let writer = |id: usize| tokio::spawn(write(logs[id % 2].clone(), id, running.clone()));
    let mut written = BTreeSet::new();
    for one in try_join_all((0..WRITERS).map(writer)).await? {
        written.extend(one?);
    }
    let last = NewEvent::new("Even", "{}").id("last");
    let head = logs[0].head().await? + 1;
    end.send_replace(head);
    written.insert((logs[0].append(vec![last]).await?, "last".to_owned()));
    ensure!(written.iter().map(|(position, _)| *position).eq(1..=head), "a gap, or a repeat");
    for (filter, follower) in followers {
        let is_even = |id: &str| id == "last" || id.ends_with(['0', '2', '4', '6', '8']);
        let wanted = written.iter().filter(|(_, id)| filter.types.is_empty() || is_even(id));
        let (wanted, seen): (Vec<_>, _) = (wanted.cloned().collect(), follower.await??);
        if let Some(at) = (0..=wanted.len()).find(|at| wanted.get(*at) != seen.get(*at)) {
            let [wanted, seen] =
                [&wanted, &seen].map(|it| Vec::from_iter(it.iter().skip(at).take(3)));
            bail!("a follower of {:?} has seen {seen:?} instead of {wanted:?}", filter.types);
        }
    }
    println!("{head} events");
    Ok(())
}

/// Returns the position and the id of each event that it has appended.
async fn write(log: Log, writer: usize, running: Running) -> Result<Vec<(u64, String)>> {
    let mut written: Vec<(u64, String)> = Vec::new();
    while running.get() {
        let (count, id) = (written.len(), format!("{writer}-{}", written.len()));
        let event = NewEvent::new(["Even", "Odd"][count % 2], "{}").id(&id);
        if count % 5 == 4 {
            // This append takes two numbers, and is then rolled back.
            let twice = vec![event.clone(), event.clone().id(&written[0].1)];
            let refused = log.append_if(twice, Vec::new()).await;
            ensure!(matches!(refused, Err(log::Error::DuplicateEvent(_))), "{refused:?}");
        }
        let position = match writer % 4 {
            0 => log.append(vec![event]).await?,
            _ => {
                let append = Append { log: log.table(), events: vec![event], only_if: Vec::new() };
                append_all(&**log.database(), &WriteId::random(), vec![append], None).await?[0]
            }
        };
        written.push((position, id));
    }
    Ok(written)
}

async fn follow(log: Log, filter: Filter, end: watch::Receiver<u64>) -> Result<Vec<(u64, String)>> {
    let (mut follower, mut seen) = (log.follow(0, filter), Vec::<(u64, String)>::new());
    while seen.last().is_none_or(|(position, _)| *position < *end.borrow()) {
        match tokio::time::timeout(3 * PATIENCE, follower.next()).await? {
            Ok(event) => seen.push((event.position, event.content.id.unwrap_or_default())),
            Err(log::Error::Db(error)) if error.fate() != Fate::Reject => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(seen)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_follower_skips_an_event_on_a_cluster() -> Result<()> {
    under_crashes("cluster", no_follower_skips_an_event).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs PostgreSQL"]
async fn no_follower_skips_an_event_on_postgres() -> Result<()> {
    under_crashes("postgres", no_follower_skips_an_event).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs MariaDB"]
async fn no_follower_skips_an_event_on_mariadb() -> Result<()> {
    under_crashes("mariadb", no_follower_skips_an_event).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs MySQL"]
async fn no_follower_skips_an_event_on_mysql() -> Result<()> {
    under_crashes("mysql", no_follower_skips_an_event).await
}
