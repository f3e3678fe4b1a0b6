//! Appends to streams, and their followers: through the crate, and through HTTP.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::try_join_all;
use quire_events::BoxError;
use quire_events::db::{Cluster, Database, WriteId};
use quire_events::feed::{self, Kind, Position, SqlFeed, Subscription};
use quire_events::log::{Filter, Log, NewEvent};
use tokio::sync::{Mutex, mpsc};
use tokio::time::{sleep, timeout};

use super::http::Connection;
use super::{PAYLOAD, Result, Step, WRITERS, measure, print_ratios, step};

const INSERT: &str = "INSERT INTO plain_stream(payload) VALUES(?)";

/// Appends of one run of `follow`, and the pause before each.
const APPENDS: usize = 300;
const PAUSE: Duration = Duration::from_millis(20);

/// Time limit for an event to reach its follower.
const DELIVERY_MAX: Duration = Duration::from_secs(10);

/// Returns the leader's address, and that of another member.
async fn find_members(url: &str) -> Result<(String, Option<String>)> {
    let location = url.trim_start_matches("quire://").split('?').next().unwrap_or_default();
    let (addresses, _) = location.rsplit_once('/').ok_or("the URL has no database")?;
    let client = quire_client::Client::new(addresses.split(','), Default::default())?;
    let (leader, members) = (client.leader().await?, client.cluster().await?);
    let other = members.iter().find(|member| member.id != leader.id);
    Ok((leader.address, other.map(|member| member.address.to_string())))
}

fn deposited() -> Vec<NewEvent> {
    vec![NewEvent::new("Deposited", PAYLOAD)]
}

/// A writer with its own connection, and its own stream.
struct HttpWriter {
    connection: Connection,
    path: String,
    source: String,
    version: u64,
}

impl HttpWriter {
    async fn open(address: &str, path: &str, source: String) -> Result<HttpWriter> {
        let connection = Connection::open(address).await?;
        Ok(HttpWriter { connection, path: path.to_owned(), source, version: 0 })
    }

    async fn write(&mut self, write: HttpWrite) -> Result<()> {
        let HttpWriter { connection, path, source, version } = self;
        let body = match write {
            HttpWrite::Insert => format!(r#"{{"sql":"{INSERT}","args":[{PAYLOAD:?}]}}"#),
            HttpWrite::Append | HttpWrite::AppendWithKey => format!(
                "{{\"events\":[{{\"type\":\"Deposited\",\"data\":{PAYLOAD}}}],\"source\":\
                 {{\"type\":\"account\",\"id\":\"{source}\",\"expected_version\":{version}}}}}"
            ),
        };
        let mut headers = "Content-Type: application/json\r\n".to_owned();
        if matches!(write, HttpWrite::AppendWithKey) {
            let key = u128::from_le_bytes(WriteId::random().bytes());
            headers.push_str(&format!("Idempotency-Key: {key:032x}\r\n"));
        }
        connection.post(path, &headers, &body).await?;
        *version += 1;
        Ok(())
    }
}

#[derive(Clone, Copy, Debug)]
enum HttpWrite {
    Insert,
    Append,
    AppendWithKey,
}

async fn http_step(address: &str, path: &str, write: HttpWrite) -> Result<Step> {
    let open = |task: usize| HttpWriter::open(address, path, format!("{write:?}-{task}"));
    let mut writers = try_join_all((0..WRITERS).map(open)).await?;
    // The node closes a connection if its first request is late.
    try_join_all(writers.iter_mut().map(|writer| writer.write(write))).await?;
    let writers: Vec<Mutex<HttpWriter>> = writers.into_iter().map(Mutex::new).collect();
    Ok(step(Arc::new(writers), move |writers, task| async move {
        let mut writer = writers[task].lock().await;
        writer.write(write).await
    }))
}

/// Each of 64 writers appends to its own stream, with the version that it expects.
pub(super) async fn streams(
    url: &str,
    plain: &quire_client::Database,
    db: &Arc<dyn Database>,
) -> Result<()> {
    plain.execute("CREATE TABLE plain_stream(id INTEGER PRIMARY KEY, payload)", ()).await?;
    let insert = step(plain.clone(), async |plain, _| {
        Ok(plain.execute(INSERT, (PAYLOAD,)).await.map(drop)?)
    });
    let log = Log::open(db.clone(), "streams").await?;
    let versions: Vec<Mutex<u64>> = (0..WRITERS).map(|_| Mutex::new(0)).collect();
    let append = step((log, Arc::new(versions)), |(log, versions), task| async move {
        let mut version = versions[task].lock().await;
        log.append_to("account", &format!("crate-{task}"), *version, deposited()).await?;
        *version += 1;
        Ok::<_, BoxError>(())
    });
    let (leader, _) = find_members(url).await?;
    let [query, logs] = ["query", "logs/streams"].map(|it| format!("/db/{}/{it}", plain.name()));
    let steps = [
        ("plain INSERT, 64 clients", insert),
        ("Log::append_to, 64 streams on one handle", append),
        ("INSERT by POST /query", http_step(&leader, &query, HttpWrite::Insert).await?),
        ("POST /logs, 64 streams", http_step(&leader, &logs, HttpWrite::Append).await?),
        ("POST /logs with a key", http_step(&leader, &logs, HttpWrite::AppendWithKey).await?),
    ];
    let rates = measure(WRITERS, &steps).await?;
    print_ratios(&steps, &rates);
    print_ratios(&steps[2..], &rates[2..]);
    Ok(())
}

enum Writer {
    Crate { log: Log, source: String, version: u64 },
    Http(HttpWriter),
}

impl Writer {
    async fn append(&mut self) -> Result<()> {
        match self {
            Writer::Crate { log, source, version } => {
                log.append_to("account", source.as_str(), *version, deposited()).await?;
                *version += 1;
                Ok(())
            }
            Writer::Http(writer) => writer.write(HttpWrite::Append).await,
        }
    }
}

enum Follower {
    Crate(Box<Subscription>),
    /// A stream of server-sent events, and its bytes that are not yet parsed.
    Http(Connection, Vec<u8>),
}

impl Follower {
    async fn wait_for_event(&mut self) -> Result<()> {
        match self {
            Follower::Crate(subscription) => Ok(subscription.next().await.map(drop)?),
            Follower::Http(connection, unparsed) => loop {
                while let Some(end) = unparsed.windows(2).position(|pair| pair == b"\n\n") {
                    let message: Vec<u8> = unparsed.drain(..end + 2).collect();
                    if String::from_utf8(message)?.contains("\"Deposited\"") {
                        return Ok(());
                    }
                }
                if !connection.read_piece(unparsed).await? {
                    return Err("the stream of events has ended".into());
                }
            },
        }
    }
}

/// Prints the times from the start of an append until its answer, and until the follower has it.
async fn time_deliveries(name: &str, mut writer: Writer, mut follower: Follower) -> Result<()> {
    let (sender, mut arrivals) = mpsc::channel::<Result<Instant>>(1);
    // In its own task, so that the follower does not wait for the writer's code.
    let following = tokio::spawn(async move {
        while sender.send(follower.wait_for_event().await.map(|()| Instant::now())).await.is_ok() {}
    });
    let (mut appends, mut deliveries) = (Vec::new(), Vec::new());
    for _ in 0..APPENDS {
        sleep(PAUSE).await;
        let began = Instant::now();
        writer.append().await?;
        appends.push(began.elapsed());
        let arrival = timeout(DELIVERY_MAX, arrivals.recv()).await?;
        deliveries.push(arrival.ok_or("the follower has stopped")??.duration_since(began));
    }
    following.abort();
    appends.sort();
    deliveries.sort();
    let (append, delivery) = (appends[APPENDS / 2], deliveries[APPENDS / 2]);
    let (ratio, p99) = (delivery.div_duration_f64(append), deliveries[APPENDS * 99 / 100]);
    println!("{name:<24} append {append:.2?}, followed {delivery:.2?} (p99 {p99:.2?})  {ratio:.2}");
    Ok(())
}

/// One writer appends to a stream, and one follower with its own connections waits for each event.
pub(super) async fn follow(url: &str, database: &str, db: &Arc<dyn Database>) -> Result<()> {
    let log = Log::open(db.clone(), "follow").await?;
    let own: Arc<dyn Database> = Arc::new(Cluster::new(quire_client::Database::connect(url)?));
    let own = SqlFeed::open(own, Kind::Log, "follow").await?;
    let events = feed::follow(own, Position::START, vec![Filter::source("account", "crate")]);
    let writer = Writer::Crate { log, source: "crate".to_owned(), version: 0 };
    time_deliveries("feed::follow", writer, Follower::Crate(Box::new(events))).await?;

    let (leader, other) = find_members(url).await?;
    let path = format!("/db/{database}/logs/follow");
    for (name, source, member) in [
        ("SSE at the leader", "leader", Some(&leader)),
        ("SSE at another member", "other", other.as_ref()),
    ] {
        let Some(member) = member else { continue };
        let mut events = Connection::open(member).await?;
        let target = format!("{path}?source_type=account&source_id={source}");
        events.send("GET", &target, "Accept: text/event-stream\r\n", "").await?;
        let writer = Writer::Http(HttpWriter::open(&leader, &path, source.to_owned()).await?);
        time_deliveries(name, writer, Follower::Http(events, Vec::new())).await?;
    }
    println!();
    Ok(())
}
