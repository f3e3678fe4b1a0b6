//! Measures the crate against plain SQL on a cluster, in alternating rounds. Prints the medians.
//!
//! `cargo bench -p quire-events -- quire://127.0.0.1:9001/bench PART...` needs an empty database.
//! The parts are `appends`, `streams`, `follow`, `loads`, `queues`, `catch-up` and `delay`.
//! `streams` and `follow` also use HTTP, in plain text and without a token.

#[path = "../examples/common/mod.rs"]
mod common;
#[path = "ratios/http.rs"]
mod http;
#[path = "ratios/streams.rs"]
mod streams;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use futures::future::{BoxFuture, try_join_all};
use quire_events::db::{Cluster, Database};
use quire_events::log::{Filter, Log, NewEvent};
use quire_events::persistence::{DataStore, Operation, Provider as _, QueueMessage, SqlProvider};
use quire_events::projections::{
    AggregateId, AggregateProjector, CancellationToken, Effects, EventStore as _, Message,
    Projection, ProjectorOptions, Query, Registry, SqlEventStore, StreamListener, StreamProjector,
    random_uuid,
};
use quire_events::{BoxError, async_trait, schema};
use tokio::sync::watch;

type Result<T> = std::result::Result<T, BoxError>;
type Step = Arc<dyn Fn(usize) -> BoxFuture<'static, Result<()>> + Send + Sync>;

const WRITERS: usize = 64;
const ROUNDS: usize = 7;
const ROUND: Duration = Duration::from_secs(1);
const PAYLOAD: &str =
    r#"{"account":"0123456789abcdef0123456789abcdef","cents":1250,"note":"rent"}"#;

/// Makes a step from a value that each call clones. The step also gets the number of its task.
fn step<T, F>(value: T, call: impl Fn(T, usize) -> F + Send + Sync + 'static) -> Step
where
    T: Clone + Send + Sync + 'static,
    F: Future<Output = Result<()>> + Send + 'static,
{
    Arc::new(move |task| Box::pin(call(value.clone(), task)))
}

/// Repeats a step in `tasks` tasks for one round. Returns the steps per second.
async fn rate(tasks: usize, step: &Step) -> Result<f64> {
    let (begun, count) = (Instant::now(), Arc::new(AtomicU64::new(0)));
    let running = (0..tasks).map(|task| {
        let (step, count) = (step.clone(), count.clone());
        tokio::spawn(async move {
            while begun.elapsed() < ROUND {
                step(task).await?;
                count.fetch_add(1, Ordering::Relaxed);
            }
            Ok::<_, BoxError>(())
        })
    });
    try_join_all(running).await?.into_iter().collect::<Result<()>>()?;
    Ok(count.load(Ordering::Relaxed) as f64 / begun.elapsed().as_secs_f64())
}

async fn compare(tasks: usize, steps: &[(&str, Step)]) -> Result<()> {
    print_ratios(steps, &measure(tasks, steps).await?);
    Ok(())
}

/// Returns the rates of each step, one for each round.
async fn measure(tasks: usize, steps: &[(&str, Step)]) -> Result<Vec<Vec<f64>>> {
    let mut rates = vec![Vec::new(); steps.len()];
    for _ in 0..ROUNDS {
        for ((_, step), rates) in steps.iter().zip(&mut rates) {
            rates.push(rate(tasks, step).await?);
        }
    }
    Ok(rates)
}

/// Prints the rate of each step, and its ratio to the first step in the same round.
fn print_ratios(steps: &[(&str, Step)], rates: &[Vec<f64>]) {
    let spread = |mut values: Vec<f64>| {
        values.sort_by(f64::total_cmp);
        (values[0], values[ROUNDS / 2], values[ROUNDS - 1])
    };
    for ((name, _), own) in steps.iter().zip(rates) {
        let (low, ratio, high) = spread(own.iter().zip(&rates[0]).map(|(a, b)| a / b).collect());
        let rate = spread(own.clone()).1;
        println!("{name:<52} {rate:>9.2}/s  {ratio:.2} ({low:.2} to {high:.2})");
    }
    println!();
}

async fn appends(plain: &quire_client::Database, db: &Arc<dyn Database>) -> Result<()> {
    plain.execute("CREATE TABLE plain(id INTEGER PRIMARY KEY, payload)", ()).await?;
    let insert = step(plain.clone(), async |plain, _| {
        Ok(plain.execute("INSERT INTO plain(payload) VALUES(?)", (PAYLOAD,)).await.map(drop)?)
    });
    let append = |logs: Vec<Log>| {
        step(Arc::new(logs), async |logs, task| {
            let log = &logs[task % logs.len()];
            Ok(log.append(vec![NewEvent::new("Deposited", PAYLOAD)]).await.map(drop)?)
        })
    };
    let logs = try_join_all((0..WRITERS).map(|_| Log::open(db.clone(), "appends"))).await?;
    let store = SqlProvider::new(db.clone()).open("appends").await?;
    let persist = step(store.clone(), async |store, _| {
        let event = Operation::save_event(common::envelope("appends", "Deposited", &PAYLOAD));
        Ok(store.persist(event.into()).await.map(drop)?)
    });
    let steps = [
        ("plain INSERT, 64 clients", insert),
        ("Log::append, 64 writers on one handle", append(logs[..1].to_vec())),
        ("Log::append, 64 writers on 8 handles", append(logs[..8].to_vec())),
        ("Log::append, 64 writers on 64 handles", append(logs)),
        ("persist of one SaveEvent, 64 writers", persist),
    ];
    compare(WRITERS, &steps).await?;
    Ok(store.close().await?)
}

/// Opens a store, and persists `count` operations.
async fn filled(
    db: &Arc<dyn Database>,
    app: &str,
    count: u64,
    operation: impl Fn(u64) -> Operation,
) -> Result<Arc<dyn DataStore>> {
    let store = SqlProvider::new(db.clone()).open(app).await?;
    for first in (0..count).step_by(1000) {
        store.persist((first..first + 1000).map(&operation).collect()).await?;
    }
    Ok(store)
}

async fn queues(db: &Arc<dyn Database>) -> Result<()> {
    let mut steps = Vec::new();
    for (name, count) in [("next 100 of 1,000", 1000), ("next 100 of 1,000,000", 1_000_000)] {
        let message = |number: u64| {
            // The messages are due in another order than they are saved.
            let due = SystemTime::UNIX_EPOCH + Duration::from_secs(number * 7919 % count);
            Operation::save_message(QueueMessage::new(common::envelope(name, "Job", &number), due))
        };
        let next = step(filled(db, name, count, message).await?, async |store, _| {
            assert_eq!(store.load_queue_messages(100).await?.len(), 100);
            Ok(())
        });
        steps.push((name, next));
    }
    compare(1, &steps).await
}

async fn loads(plain: &quire_client::Database, db: &Arc<dyn Database>) -> Result<()> {
    const TYPES: [&str; 6] = ["A", "B", "C", "D", "E", "F"];
    const WANTED: usize = 100_000;
    let kind = |number: u64| TYPES[number as usize % 2 * 3 + number as usize / 2 % 3];
    let event = |number| Operation::save_event(common::envelope("loads", kind(number), &PAYLOAD));
    let store = filled(db, "loads", 200_000, event).await?;
    let log = Log::open(db.clone(), "loads").await?;
    for first in (0..200_000).step_by(500) {
        log.append((first..first + 500).map(|it| NewEvent::new(kind(it), PAYLOAD)).collect())
            .await?;
    }
    let select = |columns: &'static str, kind: &'static str| {
        step(plain.clone(), move |plain, _| async move {
            let sql = format!(
                "SELECT {columns} FROM ev_event WHERE type IN ('A', 'B', 'C') AND log_id = \
                 (SELECT id FROM ev_log WHERE kind = '{kind}' AND name = 'loads') ORDER BY seq"
            );
            let (mut rows, mut count) = (plain.query_stream(&sql, ()).await?, 0);
            while let Some(part) = rows.next_batch().await? {
                count += part.len();
            }
            assert_eq!(count, WANTED);
            Ok(())
        })
    };
    let by_store = step(store, async |store, _| {
        let (mut events, mut count) = (store.load_events_by_type(&TYPES[..3], 0).await?, 0);
        while events.next().await?.is_some() {
            count += 1;
        }
        assert_eq!(count, WANTED);
        Ok(())
    });
    let by_log = step(log, async |log, _| {
        let filter = Filter::types(TYPES[..3].iter().copied());
        let (mut events, mut count) = (log.read_after(0, filter).await?, 0);
        while events.next().await?.is_some() {
            count += 1;
        }
        assert_eq!(count, WANTED);
        Ok(())
    });
    let envelopes = ("plain SELECT of 100,000 envelopes", select("seq, payload", "persistence"));
    compare(1, &[envelopes, ("load_events_by_type", by_store)]).await?;
    let rows = ("plain SELECT of 100,000 events", select("*", "log"));
    compare(1, &[rows, ("Log::read_after, by type", by_log)]).await
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Deposited {
    account: String,
    cents: u64,
}

/// Counts events, and reports the time of each call.
struct Count(String, &'static str, watch::Sender<Instant>);

#[async_trait]
impl Query for Count {
    type State = u64;

    fn handled(&self) -> &[&str] {
        &["Deposited"]
    }

    async fn handle(&self, count: &mut u64, _: &Message, _: &mut Effects) -> Result<()> {
        *count += 1;
        if !self.2.is_closed() {
            self.2.send_replace(Instant::now());
        }
        Ok(())
    }
}

impl Projection for Count {
    fn name(&self) -> &str {
        &self.0
    }

    fn from_stream(&self) -> &str {
        self.1
    }
}

fn deposit(id: AggregateId, version: u64) -> Message {
    let deposited = Deposited { account: id.to_string(), cents: 1250 };
    Message::new(deposited).with_aggregate("account", id, version)
}

async fn catch_up(plain: &quire_client::Database, store: &SqlEventStore) -> Result<()> {
    const EVENTS: u64 = 1_000_000;
    store.create("large").await?;
    for _ in 0..EVENTS / 500 {
        let id = AggregateId::random();
        store.append_to("large", &Vec::from_iter((1..=500).map(|it| deposit(id, it)))).await?;
    }
    let select = step(plain.clone(), async |plain, _| {
        let sql = "SELECT * FROM ev_event WHERE log_id = \
                   (SELECT id FROM ev_log WHERE name = 'large') ORDER BY seq";
        let mut rows = plain.query_stream(sql, ()).await?;
        while rows.next_batch().await?.is_some() {}
        Ok(())
    });
    let project = step(store.clone(), async |store, _| {
        let count = Count(random_uuid().to_string(), "large", watch::Sender::new(Instant::now()));
        let projector = StreamProjector::new(store, count, ProjectorOptions::default())?;
        projector.run(&CancellationToken::new()).await?;
        assert_eq!(projector.state().await?, (EVENTS, EVENTS));
        Ok(())
    });
    compare(1, &[("plain SELECT of 1,000,000 events", select), ("catch-up", project)]).await
}

/// Appends 500 events, 20 a second. Prints how long after each answer the handler was called.
async fn delay(client: &quire_client::Database, store: &SqlEventStore) -> Result<()> {
    for name in ["stream", "aggregate"] {
        store.create(name).await?;
        let (sender, mut handled) = watch::channel(Instant::now());
        // The projector has its own connections, as in another process.
        let own = SqlEventStore::new(Arc::new(Cluster::new(client.clone())), registry()?);
        let (count, options) = (Count(name.to_owned(), name, sender), ProjectorOptions::default());
        let (listener, stop) =
            (StreamListener::watching(own.clone(), name)?, CancellationToken::new());
        let project = async {
            if name == "stream" {
                return StreamProjector::new(own, count, options)?
                    .run_and_listen(&listener, &stop)
                    .await;
            }
            AggregateProjector::new(own, "account", count, options)?
                .run_and_listen(&listener, &stop)
                .await
        };
        let write = async {
            let (mut delays, id, _stop) =
                (Vec::new(), AggregateId::random(), stop.clone().drop_guard());
            for version in 1..=500 {
                tokio::time::sleep(Duration::from_millis(50)).await;
                store.append_to(name, &[deposit(id, version)]).await?;
                let committed = Instant::now();
                handled.changed().await?;
                delays.push(handled.borrow_and_update().saturating_duration_since(committed));
            }
            delays.sort();
            println!("{name} projector: median {:.1?}, p99 {:.1?}", delays[250], delays[494]);
            Ok::<_, BoxError>(())
        };
        let (projected, written) = tokio::join!(project, write);
        projected?;
        written?;
    }
    Ok(())
}

fn registry() -> Result<Registry> {
    Ok(Registry::default().register::<Deposited>("Deposited")?)
}

#[tokio::main]
async fn main() -> Result<()> {
    let url = std::env::args().find(|argument| argument.starts_with("quire://"));
    let url = url.ok_or("name an empty database: quire://HOST:PORT/NAME")?;
    let options = quire_client::Options { connections_max: WRITERS + 8, ..Default::default() };
    let plain = quire_client::Database::connect_with(&url, options)?;
    let db: Arc<dyn Database> = Arc::new(Cluster::new(plain.clone()));
    schema::create_schema(&*db).await?;
    let store = SqlEventStore::new(db.clone(), registry()?);
    for part in std::env::args().skip(1) {
        match part.as_str() {
            "appends" => appends(&plain, &db).await?,
            "streams" => streams::streams(&url, &plain, &db).await?,
            "follow" => streams::follow(&url, plain.name(), &db).await?,
            "loads" => loads(&plain, &db).await?,
            "queues" => queues(&db).await?,
            "catch-up" => catch_up(&plain, &store).await?,
            "delay" => delay(&quire_client::Database::connect(&url)?, &store).await?,
            // Cargo adds this argument.
            "--bench" => {}
            other if other == url => {}
            _ => {
                let parts = "appends, streams, follow, loads, queues, catch-up and delay";
                return Err(format!("the parts are {parts}").into());
            }
        }
    }
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().filter(|line| line.starts_with("VmHWM")).for_each(|line| println!("{line}"));
    Ok(())
}
