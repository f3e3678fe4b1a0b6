//! `examples/orders`, with its Python service as processes and its projection in this process.

#[path = "../../../crates/events/examples/orders.rs"]
#[allow(dead_code, reason = "the test calls `project` instead of `main`")]
mod orders;

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use cluster_tests::tools::python;
use cluster_tests::{Cluster, PATIENCE, tier, wait_for};
use quire_events::db::{self, Database, PoolOptions, ReadLevel, Statement};
use quire_events::feed::{Feed as _, Kind, Position, SqlFeed};
use quire_events::poison::State;
use quire_events::projections::{CancellationToken, admin};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const PROJECTION: &str = "order_summary";
const KILL_EVERY: Duration = Duration::from_secs(3);
const LOAD_TIME_MAX: Duration = Duration::from_secs(600);

/// A process of `service.py`. Dropping it kills the process.
struct Service(Child);

impl Service {
    fn start(url: &str, arguments: &str) -> Result<Service> {
        let mut command = Command::new(python()?);
        command.args(["-B", "examples/orders/service.py", url]).args(arguments.split(' '));
        command.current_dir(ROOT).env("PYTHONPATH", "clients/python");
        Ok(Service(command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?))
    }

    /// Requests the page's stream of events, from the log's start.
    fn open_stream(&mut self) -> Result<TcpStream> {
        let mut url = String::new();
        BufReader::new(self.0.stdout.as_mut().context("no output")?).read_line(&mut url)?;
        let mut stream = TcpStream::connect(url.split('/').nth(2).context("no service")?)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        stream.write_all(b"GET /events?after=0 HTTP/1.0\r\n\r\n")?;
        Ok(stream)
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the ids of the first `count` events of a stream. The first id is that of `ready`.
fn read_ids(stream: TcpStream, count: usize) -> Result<Vec<String>> {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let ids = lines.filter_map(|line| line.strip_prefix("id: ").map(str::to_owned));
    let ids: Vec<String> = ids.skip(1).take(count).collect();
    ensure!(ids.len() == count, "the stream has ended after {} events", ids.len());
    Ok(ids)
}

#[derive(Debug, Default, PartialEq)]
struct Order {
    items: u64,
    cents: u64,
    last_item: String,
    shipped: u64,
}

/// What the log has, read from its start.
#[derive(Default)]
struct History {
    positions: Vec<String>,
    /// The number that the load has given to each event.
    numbers: Vec<usize>,
    undecodable: Vec<u64>,
    orders: BTreeMap<String, Order>,
}

async fn read_history(feed: &SqlFeed) -> Result<History> {
    let (mut history, mut after) = (History::default(), Position::START);
    loop {
        let page = feed.read(after, &[], 1000).await?;
        for event in &page.events {
            history.positions.push(Position::of(event).to_string());
            let number = event.id.as_deref().and_then(|id| id.rsplit('-').next());
            history.numbers.push(number.context("no id")?.parse()?);
            let data: serde_json::Value = serde_json::from_slice(&event.payload)?;
            if data["cents"].is_string() {
                history.undecodable.push(event.position);
                continue;
            }
            let source = event.source.as_ref().context("no source")?;
            let order = history.orders.entry(source.id.clone()).or_default();
            if event.kind == "Shipped" {
                order.shipped = 1;
            } else {
                order.items += 1;
                order.cents += data["cents"].as_u64().context("no price")?;
                order.last_item = data["item"].as_str().context("no item")?.to_owned();
            }
        }
        after = page.next;
        if after.number() == page.head {
            return Ok(history);
        }
    }
}

/// Waits until this generation is in use and has caught up, and compares it with the log.
async fn check_read_model(db: &dyn Database, generation: u64, history: &History) -> Result<()> {
    wait_for("the projection to catch up", async || {
        let active = admin::status(db, PROJECTION).await?.active;
        Ok((active.number == generation && active.lag == 0).then_some(()))
    })
    .await?;
    let sql =
        "SELECT id, items, cents, last_item, shipped FROM order_summary WHERE generation = ?1";
    let rows = db.read(ReadLevel::Linearizable, Statement::new(sql).bind(generation)).await?;
    ensure!(rows.len() == history.orders.len(), "the read model has {} orders", rows.len());
    for mut row in rows {
        let id: String = row.take(0)?;
        let (items, cents) = (row.take(1)?, row.take(2)?);
        let stored = Order { items, cents, last_item: row.take(3)?, shipped: row.take(4)? };
        let computed = history.orders.get(&id);
        ensure!(computed == Some(&stored), "order {id} is {stored:?}, and not {computed:?}");
    }

    let mut poison = admin::poison(db, PROJECTION).await?;
    poison.retain(|it| it.generation == generation);
    ensure!(poison.iter().map(|it| it.position).eq(history.undecodable.clone()), "{poison:?}");
    let parked = poison.first().context("no event is parked")?;
    ensure!(matches!(parked.state, State::Parked) && parked.attempts == 3, "{parked:?}");
    ensure!(parked.error.contains("priceless"), "{parked:?}");
    Ok(())
}

/// Kills and restarts the leader until the load has ended. Returns the number of kills.
async fn kill_leaders(cluster: &mut Cluster, load: &mut Service) -> Result<usize> {
    let (began, mut next_kill, mut kills) = (Instant::now(), Instant::now(), 0);
    loop {
        if let Some(status) = load.0.try_wait()? {
            ensure!(status.success(), "the load has failed: {status}");
            return Ok(kills);
        }
        ensure!(began.elapsed() < LOAD_TIME_MAX, "the load does not end");
        if Instant::now() >= next_kill {
            let leader = cluster.wait_for_leader().await?;
            cluster.kill(leader)?;
            cluster.restart(leader)?;
            (next_kill, kills) = (Instant::now() + KILL_EVERY, kills + 1);
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// A team runs the example under load. The leader is killed every 3 s, and one event cannot be
/// decoded. No event is lost or doubled: in the log, on the page, or in the read model.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn the_orders_stay_right_while_leaders_are_killed() -> Result<()> {
    // The rate makes the load last for these kills, even on a fast machine.
    let long = (100_000, 5000, 3);
    let (count, rate, kills_min): (usize, u32, usize) = tier::size((1000, 600, 1), long, long);
    let poison_at = count / 3;
    let mut cluster = Cluster::start(3).await?;
    let url = format!("quire://{}/shop", cluster.servers());

    let mut service = Service::start(&url, "--port 0")?;
    let stream = service.open_stream()?;
    let page = tokio::task::spawn_blocking(move || read_ids(stream, count));
    let stop = CancellationToken::new();
    let projection = tokio::spawn({
        let (url, stop) = (url.clone(), stop.clone());
        async move { orders::project(&url, &stop).await }
    });
    let db: Arc<dyn Database> = db::connect(&url, PoolOptions::default())?;
    let feed = SqlFeed::open(db.clone(), Kind::Log, "orders").await?;
    wait_for("the projection", async || Ok(admin::status(&*db, PROJECTION).await.ok())).await?;

    let arguments = format!("--orders {count} --poison-at {poison_at} --rate {rate}");
    let mut load = Service::start(&url, &arguments)?;
    wait_for("an event", async || Ok((feed.head().await?.number() > 0).then_some(()))).await?;
    let kills = kill_leaders(&mut cluster, &mut load).await?;
    println!("{count} events, {kills} leaders killed");
    ensure!(kills >= kills_min, "the load has ended after {kills} kills");

    let mut history = read_history(&feed).await?;
    let is_poison = |at: &u64| history.numbers.get(*at as usize - 1) == Some(&poison_at);
    ensure!(matches!(&history.undecodable[..], [at] if is_poison(at)), "the poison is missing");
    history.numbers.sort_unstable();
    ensure!(history.numbers.iter().copied().eq(1..=count), "an event is lost or doubled");
    let shown =
        tokio::time::timeout(PATIENCE, page).await.context("the page lacks events")???;
    ensure!(shown == history.positions, "the page has got other events than the log has");
    if projection.is_finished() {
        return Err(anyhow!("the projection has ended: {:?}", projection.await?));
    }
    check_read_model(&*db, 1, &history).await?;

    let rebuilt =
        cluster.quire(&["projections", "rebuild", "shop", PROJECTION, "--timeout", "60s"])?;
    ensure!(rebuilt.status.success(), "{rebuilt:?}");
    check_read_model(&*db, 2, &history).await?;
    stop.cancel();
    projection.await?.map_err(|error| anyhow!(error))
}
