//! Logs, checkpoints and leases over HTTP. This file has a small client that repeats no request.

mod consumers;
mod drops;
mod lags;
mod logs;
mod operating;
mod resuming;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use cluster_tests::{Cluster, Options, PATIENCE};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http1::handshake;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A program in another language has only HTTP, and any member's address. Each case has its own
/// database, and talks to a follower unless it says otherwise.
#[tokio::test(flavor = "multi_thread")]
async fn a_program_uses_events_over_http() -> Result<()> {
    // Long election timeouts prevent unplanned elections while other tests load the machine.
    let options = Options::new(3).set("timeouts.election_min", "2s");
    let options = options.set("timeouts.election_max", "3s").set("roles.offline_after", "60s");
    let cluster = Cluster::start_with(options).await?;
    let follower = cluster.wait_for_leader().await? % 3 + 1;
    let mut failed = Vec::new();
    macro_rules! cases {
        ($($module:ident::$case:ident),* $(,)?) => {$(
            let api = Api::new(&cluster, follower, stringify!($case));
            api.ok("PUT ", "").await?;
            if let Err(error) = Box::pin($module::$case(&cluster, &api)).await {
                failed.push(format!("{}: {error:#}", stringify!($case)));
            }
        )*};
    }
    cases!(
        logs::creation,
        logs::versions_and_conditions,
        logs::repeats,
        logs::contents,
        logs::selections,
        logs::bad_requests,
        logs::other_writers,
        consumers::streams,
        consumers::checkpoints,
        consumers::marks,
        consumers::leases,
        operating::restore,
        logs::backward,
        lags::listed,
        lags::measured,
        drops::old_positions,
        drops::refused_drops,
        resuming::after_restores,
        resuming::after_other_replacements,
        resuming::after_a_long_loss,
        // This case turns access control on.
        operating::roles,
    );
    ensure!(failed.is_empty(), "{}", failed.join("\n"));
    Ok(())
}

/// A client of one database on one node.
#[derive(Clone)]
struct Api {
    address: String,
    database: String,
    headers: Vec<(&'static str, String)>,
}

struct Reply {
    status: u16,
    /// The header `quire-error`, or empty.
    error: String,
    text: String,
}

impl Api {
    fn new(cluster: &Cluster, node: usize, database: &str) -> Api {
        let headers = vec![("host", "localhost".to_owned())];
        Api { address: cluster.address(node).to_owned(), database: database.to_owned(), headers }
    }

    fn at(&self, cluster: &Cluster, node: usize) -> Api {
        Api { address: cluster.address(node).to_owned(), ..self.clone() }
    }

    fn with(&self, header: &'static str, value: &str) -> Api {
        let mut api = self.clone();
        api.headers.push((header, value.to_owned()));
        api
    }

    /// Sends a request such as `GET logs`. A path without a first slash is below the database.
    async fn begin(&self, line: &str, body: String) -> Result<Response<Incoming>> {
        let (method, path) = line.split_once(' ').context("a method and a path")?;
        let path = match path {
            "" => format!("/db/{}", self.database),
            _ if path.starts_with('/') => path.to_owned(),
            _ => format!("/db/{}/{path}", self.database),
        };
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in &self.headers {
            request = request.header(*name, value.as_str());
        }
        let request = request.body(Full::new(Bytes::from(body)))?;
        let socket = TcpStream::connect(self.address.as_str()).await?;
        socket.set_nodelay(true)?;
        let (mut sender, connection) = handshake(TokioIo::new(socket)).await?;
        tokio::spawn(connection);
        Ok(timeout(PATIENCE, sender.send_request(request)).await??)
    }

    async fn send(&self, line: &str, body: impl ToString) -> Result<Reply> {
        let (head, body) = self.begin(line, body.to_string()).await?.into_parts();
        let text = String::from_utf8(timeout(PATIENCE, body.collect()).await??.to_bytes().into())?;
        let error = head.headers.get("quire-error").and_then(|code| code.to_str().ok());
        Ok(Reply { status: head.status.as_u16(), error: error.unwrap_or("").to_owned(), text })
    }

    /// Sends a request that must succeed, and returns its JSON.
    async fn ok(&self, line: &str, body: impl ToString) -> Result<Value> {
        let Reply { status, text, .. } = self.send(line, body).await?;
        ensure!(status < 300, "{line}: {status} {text}");
        Ok(serde_json::from_str(&text)?)
    }

    /// Sends a request that must fail like `409 FENCED`, or with any code like `400`.
    async fn fails(&self, line: &str, body: impl ToString, with: &str) -> Result<Value> {
        let body = body.to_string();
        let Reply { status, error, text } = self.send(line, &body).await?;
        let problem: Value = serde_json::from_str(&text).unwrap_or_default();
        ensure!(
            format!("{status} {error}").starts_with(with) && problem["code"] == error.as_str(),
            "{line} {body:.200}: expected {with}, got {status} {error} {text}"
        );
        Ok(problem)
    }

    /// Appends one event to the log `orders`, and returns its position.
    async fn append(&self, kind: &str) -> Result<String> {
        text(&self.ok("POST logs/orders", one(kind)).await?["position"])
    }

    /// Returns the numbers of the events that a read of `orders` with these options gets.
    async fn numbers(&self, options: &str) -> Result<Vec<u64>> {
        let page = self.ok(&format!("GET logs/orders?{options}"), "").await?;
        let events = page["events"].as_array().context("no events")?;
        events.iter().map(|event| number(&event["position"])).collect()
    }

    /// Follows a log, such as `orders?after=now`. Reads the first event, which must be `ready`.
    async fn follow(&self, log: &str) -> Result<Stream> {
        let api = self.with("accept", "text/event-stream");
        let response = api.begin(&format!("GET logs/{log}"), String::new()).await?;
        ensure!(response.status() == 200, "{log}: status {}", response.status());
        let (api, log, body) = (self.clone(), log.to_owned(), response.into_body());
        let mut stream =
            Stream { api, log, body, unread: Vec::new(), id: String::new(), resumes: 0 };
        same(stream.read().await?, Some(("ready".to_owned(), json!({}))))?;
        Ok(stream)
    }
}

/// Server-sent events.
struct Stream {
    api: Api,
    log: String,
    body: Incoming,
    unread: Vec<u8>,
    /// Id of the last event.
    id: String,
    resumes: usize,
}

impl Stream {
    /// Returns the next event. Connects again if the stream ends, as it does after a stall.
    async fn next(&mut self) -> Result<(String, Value)> {
        loop {
            if let Some(event) = self.read().await? {
                return Ok(event);
            }
            ensure!(self.resumes < 3, "the stream ends again and again");
            self.api.headers.retain(|(name, _)| *name != "last-event-id");
            let resumed = self.api.with("last-event-id", &self.id).follow(&self.log).await?;
            *self = Stream { resumes: self.resumes + 1, ..resumed };
        }
    }

    /// Returns the name and the data of the next event, or `None` at the end of the stream.
    async fn read(&mut self) -> Result<Option<(String, Value)>> {
        loop {
            while let Some(end) = self.unread.windows(2).position(|pair| pair == b"\n\n") {
                let event = String::from_utf8(self.unread.drain(..end + 2).collect())?;
                let field =
                    |name: &str| event.split(['\n', '\r']).find_map(|line| line.strip_prefix(name));
                if let Some(data) = field("data: ") {
                    self.id = field("id: ").context("an event without an id")?.to_owned();
                    let name = field("event: ").unwrap_or("message").to_owned();
                    return Ok(Some((name, serde_json::from_str(data)?)));
                }
            }
            let Some(frame) = timeout(PATIENCE, self.body.frame()).await? else { return Ok(None) };
            self.unread.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
    }

    /// Returns the data of the next event with this name. Passes events of the stream itself.
    async fn until(&mut self, wanted: &str) -> Result<Value> {
        loop {
            let (name, data) = self.next().await?;
            if name == wanted {
                return Ok(data);
            }
            ensure!(name != "message", "expected {wanted}, got {data}");
        }
    }
}

/// Runs a command, and returns all that it has printed. `DB` stands for the database.
fn quire(cluster: &Cluster, api: &Api, command: &str, code: i32) -> Result<String> {
    let words = command.split(' ').map(|word| if word == "DB" { &api.database } else { word });
    let output = cluster.quire(&words.collect::<Vec<_>>())?;
    let said = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.code() == Some(code), "{command}: {said}");
    Ok(said)
}

fn has(text: &str, words: &str) -> Result<()> {
    ensure!(text.contains(words), "expected {words:?} in {text}");
    Ok(())
}

/// Like `assert_eq`, but the later cases still run.
#[track_caller]
fn same<A, B>(got: A, wanted: B) -> Result<()>
where
    A: PartialEq<B> + std::fmt::Debug,
    B: std::fmt::Debug,
{
    let location = std::panic::Location::caller();
    ensure!(got == wanted, "{location}: expected {wanted:?}, got {got:?}");
    Ok(())
}

/// Returns the body that appends one event.
fn one(kind: &str) -> Value {
    json!({ "events": [{ "type": kind, "data": {} }] })
}

fn text(value: &Value) -> Result<String> {
    Ok(value.as_str().with_context(|| format!("{value} is no string"))?.to_owned())
}

fn number(position: &Value) -> Result<u64> {
    Ok(text(position)?.split('-').next().unwrap_or_default().parse()?)
}

fn encode(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect::<Vec<_>>().concat()
}
