//! Hrana over a WebSocket, message by message. `rules` has the roles and limits, and `clients` the
//! programs of others.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::{Cluster, Options, PATIENCE, wait_for};
use futures::{SinkExt as _, StreamExt as _};
use quire_client::Stream;
use serde_json::{Value, json};
use tokio::time::timeout;
use tokio_websockets::{ClientBuilder, Message, WebSocketStream};

use super::{Http, follower};

pub struct Socket {
    socket: WebSocketStream<Box<dyn Stream>>,
    last_id: i64,
    answers: BTreeMap<i64, Value>,
}

impl Socket {
    /// Connects to the node of `http`, with its headers.
    pub async fn connect(http: &Http, database: &str) -> Result<Socket> {
        let mut builder = ClientBuilder::new().uri(&format!("ws://localhost/db/{database}/"))?;
        let others = http.headers.iter().filter(|(name, _)| *name == "origin");
        for (name, value) in others.chain(&[("sec-websocket-protocol", "hrana3, hrana2".into())]) {
            builder = builder.add_header(name.parse()?, value.parse()?)?;
        }
        let (socket, answer) = builder.connect_on(http.dial.dial(&http.address).await?).await?;
        ensure!(answer.headers()["sec-websocket-protocol"] == "hrana3");
        Ok(Socket { socket, last_id: 0, answers: BTreeMap::new() })
    }

    pub async fn open(http: &Http, database: &str, token: Option<&str>) -> Result<Socket> {
        let mut socket = Socket::connect(http, database).await?;
        socket.write(json!({ "type": "hello", "jwt": token })).await?;
        let hello = socket.read().await?;
        ensure!(hello["type"] == "hello_ok", "{hello}");
        Ok(socket)
    }

    async fn write(&mut self, message: impl ToString) -> Result<()> {
        Ok(timeout(PATIENCE, self.socket.send(Message::text(message.to_string()))).await??)
    }

    async fn read(&mut self) -> Result<Value> {
        let message = timeout(PATIENCE, self.socket.next()).await?.context("no socket")??;
        if let Some((_, why)) = message.as_close() {
            bail!("closed: {why}");
        }
        Ok(serde_json::from_slice(message.as_payload())?)
    }

    /// Sends a request, and returns its id.
    pub async fn send(&mut self, request: Value) -> Result<i64> {
        self.last_id += 1;
        let message = json!({ "type": "request", "request_id": self.last_id, "request": request });
        self.write(message).await.map(|()| self.last_id)
    }

    /// Returns the response to a request, or fails with its error.
    pub async fn answer(&mut self, id: i64) -> Result<Value> {
        loop {
            if let Some(mut answer) = self.answers.remove(&id) {
                ensure!(answer["type"] == "response_ok", "{}", answer["error"]);
                return Ok(answer["response"].take());
            }
            let next = self.read().await?;
            self.answers.insert(next["request_id"].as_i64().context("an id")?, next);
        }
    }

    pub async fn ask(&mut self, request: Value) -> Result<Value> {
        let id = self.send(request).await?;
        self.answer(id).await
    }

    pub async fn open_stream(&mut self, id: i32) -> Result<()> {
        self.ask(json!({ "type": "open_stream", "stream_id": id })).await.map(drop)
    }

    /// Runs a statement, and returns the values of all rows as one text.
    pub async fn rows(&mut self, stream: i32, sql: &str) -> Result<String> {
        let answer = self.ask(execute(stream, sql)).await?;
        let rows = answer["result"]["rows"].as_array().context("rows")?.iter();
        Ok(rows.filter_map(|row| row[0]["value"].as_str()).collect::<Vec<_>>().join(" "))
    }
}

fn execute(stream: i32, sql: &str) -> Value {
    json!({ "type": "execute", "stream_id": stream, "stmt": { "sql": sql } })
}

pub fn fails<T: std::fmt::Debug>(result: Result<T>, why: &str) -> Result<()> {
    ensure!(result.as_ref().is_err_and(|it| format!("{it:#}").contains(why)), "{why}: {result:?}");
    Ok(())
}

/// Returns a cluster with the table `t`, and a socket with two streams at the leader and a follower.
async fn start() -> Result<(Cluster, [Socket; 2])> {
    let cluster = Cluster::start(3).await?;
    let [leader, other] = [cluster.wait_for_leader().await?, follower(&cluster).await?];
    Http::plain(cluster.address(leader)).create("shop", "CREATE TABLE t(n)").await?;
    let open = async |id| {
        let mut socket = Socket::open(&Http::plain(cluster.address(id)), "shop", None).await?;
        socket.open_stream(1).await?;
        socket.open_stream(-2).await.map(|()| socket)
    };
    let sockets = [open(leader).await?, open(other).await?];
    Ok((cluster, sockets))
}

/// A client sends without waiting. One stream waits for the write slot, which the other one frees
/// with a later message. A stored text is closed before its statement runs.
#[tokio::test(flavor = "multi_thread")]
async fn streams_keep_their_order_and_wait_for_no_other() -> Result<()> {
    let (_cluster, sockets) = start().await?;
    for mut socket in sockets {
        socket.rows(1, "BEGIN IMMEDIATE").await?;
        let stored = json!({ "sql_id": 7, "args": [{ "type": "integer", "value": "2" }] });
        let mut ids = Vec::new();
        for request in [
            json!({ "type": "store_sql", "sql_id": 7, "sql": "INSERT INTO t VALUES(?)" }),
            execute(-2, "INSERT INTO t VALUES(1)"),
            json!({ "type": "execute", "stream_id": -2, "stmt": stored }),
            json!({ "type": "close_sql", "sql_id": 7 }),
            execute(1, "INSERT INTO t VALUES(0)"),
            execute(1, "COMMIT"),
        ] {
            ids.push(socket.send(request).await?);
        }
        for id in ids {
            socket.answer(id).await?;
        }
        fails(
            socket.ask(json!({ "type": "execute", "stream_id": 1, "stmt": stored })).await,
            "sql_id",
        )?;
        assert_eq!(socket.rows(1, "DELETE FROM t RETURNING n").await?, "0 1 2");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cursor_gives_all_rows_in_its_transaction() -> Result<()> {
    let (_cluster, sockets) = start().await?;
    for mut socket in sockets {
        socket.rows(1, "BEGIN").await?;
        socket.rows(1, "INSERT INTO t SELECT value FROM generate_series(1, 5000)").await?;
        let batch = json!({ "steps": [{ "stmt": { "sql": "SELECT n FROM t" } }] });
        socket
            .ask(json!({ "type": "open_cursor", "stream_id": 1, "cursor_id": 3, "batch": batch }))
            .await?;
        let mut entries = Vec::new();
        loop {
            let fetched = socket
                .ask(json!({ "type": "fetch_cursor", "cursor_id": 3, "max_count": 700 }))
                .await?;
            let next = fetched["entries"].as_array().context("entries")?;
            ensure!(next.len() <= 700);
            entries.extend(next.iter().cloned());
            if fetched["done"] == true {
                break;
            }
        }
        assert_eq!((entries.len(), &entries[5000]["row"][0]["value"]), (5002, &json!("5000")));
        socket.ask(json!({ "type": "close_cursor", "cursor_id": 3 })).await?;
        socket.rows(1, "ROLLBACK").await?;
        assert_eq!(socket.rows(1, "SELECT count(*) FROM t").await?, "0");
    }
    Ok(())
}

/// The rest of a lost transaction must not run alone. A stream without one keeps its PRAGMAs.
#[tokio::test(flavor = "multi_thread")]
async fn a_socket_outlives_its_leader_and_its_transaction_does_not() -> Result<()> {
    let (cluster, mut sockets) = start().await?;
    for socket in &mut sockets {
        socket.rows(-2, "PRAGMA foreign_keys = OFF").await?;
        socket.rows(1, "BEGIN CONCURRENT").await?;
        socket.rows(1, "INSERT INTO t VALUES('lost')").await?;
    }
    cluster.transfer(None).await?;
    for socket in &mut sockets {
        for _ in 0..2 {
            fails(socket.rows(1, "INSERT INTO t VALUES('alone')").await, "rolled back")?;
        }
        assert_eq!(socket.rows(-2, "PRAGMA foreign_keys").await?, "0");
        assert_eq!(socket.rows(-2, "SELECT count(*) FROM t").await?, "0");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_socket_rolls_back() -> Result<()> {
    let (cluster, sockets) = start().await?;
    let mut leader = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    for mut socket in sockets {
        socket.rows(1, "BEGIN").await?;
        socket.rows(1, "INSERT INTO t VALUES(1)").await?;
    }
    wait_for("the rollback", async || {
        let metrics = leader.send("GET /metrics", "").await?.text();
        Ok(metrics.contains("\nquire_sessions 0.0").then_some(()))
    })
    .await?;
    let metrics = leader.send("GET /metrics", "").await?.text();
    ensure!(!metrics.contains("reason=\"idle\""), "a stream had to expire");
    assert_eq!(leader.rows("shop", "SELECT count(*) FROM t").await?, json!([[0]]));
    Ok(())
}

/// A stream over HTTP expires after 10 s, and a follower's socket uses such a stream.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_idle_stream_keeps_its_temporary_table() -> Result<()> {
    let (cluster, mut sockets) = start().await?;
    for socket in &mut sockets {
        socket.rows(1, "CREATE TEMP TABLE mine AS SELECT 'kept'").await?;
    }
    let mut leader = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    leader
        .ok("POST /db/shop/v3/pipeline", json!({ "requests": [super::execute("BEGIN")] }))
        .await?;
    wait_for("a later stream to expire", async || {
        Ok(leader.send("GET /metrics", "").await?.text().contains("reason=\"idle\"").then_some(()))
    })
    .await?;
    for socket in &mut sockets {
        assert_eq!(socket.rows(1, "SELECT * FROM mine").await?, "kept");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_message_closes_the_socket_with_its_reason() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    let request =
        |request: Value| json!({ "type": "request", "request_id": 1, "request": request });
    for (message, why) in [
        (json!("{"), "the JSON is wrong"),
        (json!({ "type": "request" }), "lacks its id"),
        (request(execute(9, "SELECT 1")), "no stream has this stream_id"),
        (request(json!({ "type": "open_stream", "stream_id": 1 })), "is open"),
        (request(json!({ "type": "fetch_cursor", "cursor_id": 1 })), "no cursor"),
    ] {
        let mut socket = Socket::open(&http, "main", None).await?;
        socket.open_stream(1).await?;
        socket.write(message).await?;
        fails(socket.read().await, why)?;
    }
    let mut socket = Socket::connect(&http, "main").await?;
    fails(socket.open_stream(1).await, "must be a hello")?;
    let mut socket = Socket::open(&http, "missing", None).await?;
    socket.open_stream(1).await?;
    fails(socket.rows(1, "BEGIN").await, "NO_DATABASE")?;
    http.ok("PUT /db/missing", "").await?;
    fails(socket.rows(1, "SELECT 1").await, "NO_DATABASE")?;
    http.send("GET /", "").await?.refuses(426, "NO_ROUTE")
}

/// A program binds a wrong value. The socket must stay open, with the transactions of its streams.
#[tokio::test(flavor = "multi_thread")]
async fn a_bad_value_fails_only_its_request() -> Result<()> {
    let (_cluster, sockets) = start().await?;
    let bound = |value: Value| json!({ "sql": "INSERT INTO t VALUES(?)", "args": [value] });
    let wrong = bound(json!({ "type": "text", "value": 7 }));
    let batch = json!({ "steps": [{ "stmt": wrong }] });
    for mut socket in sockets {
        socket.rows(1, "BEGIN").await?;
        socket.rows(1, "INSERT INTO t VALUES('before')").await?;
        for request in [
            json!({ "type": "execute", "stream_id": -2, "stmt": wrong }),
            json!({ "type": "execute", "stream_id": 1, "stmt": bound(json!({ "type": "float" })) }),
            json!({ "type": "batch", "stream_id": 1, "batch": batch }),
            json!({ "type": "store_sql", "sql_id": 1, "sql": 7 }),
            json!({ "type": "open_cursor", "stream_id": 1, "cursor_id": 3, "batch": batch }),
        ] {
            let message = json!({ "type": "request", "request_id": -1, "request": request });
            socket.write(message.to_string()).await?;
            fails(socket.answer(-1).await, "the JSON is wrong")?;
        }
        socket.ask(json!({ "type": "close_cursor", "cursor_id": 3 })).await?;
        socket.rows(1, "COMMIT").await?;
        assert_eq!(socket.rows(-2, "DELETE FROM t RETURNING n").await?, "before");
    }
    Ok(())
}

/// A program cuts a text inside an emoji. The half becomes U+FFFD, as in a local database.
#[tokio::test(flavor = "multi_thread")]
async fn half_of_an_emoji_is_replaced() -> Result<()> {
    const WHOLE: &str = "\u{fffd} \u{fffd}😀 \\ud83d \u{fffd}";
    let cut =
        |json: Value| json.to_string().replace("CUT", r"\ude00 \uD83D\ud83d\ude00 \\ud83d \ud83d");
    let (_cluster, sockets) = start().await?;
    for mut socket in sockets {
        let args = json!([{ "type": "text", "value": "CUT" }]);
        let stmt = json!({ "sql": "INSERT INTO t VALUES(? || 'CUT')", "args": args });
        let request = json!({ "type": "execute", "stream_id": 1, "stmt": stmt });
        socket
            .write(cut(json!({ "type": "request", "request_id": -1, "request": request })))
            .await?;
        socket.answer(-1).await?;
        assert_eq!(socket.rows(1, "DELETE FROM t RETURNING n").await?, WHOLE.repeat(2));
    }
    Ok(())
}

/// A client pings before its hello, as RFC 6455 allows. The node must not take that for wrong JSON.
#[tokio::test(flavor = "multi_thread")]
async fn a_ping_before_the_hello_gets_a_pong() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut socket = Socket::connect(&Http::plain(cluster.address(1)), "main").await?;
    socket.socket.send(Message::pong("unasked")).await?;
    socket.socket.send(Message::ping("early")).await?;
    let pong = timeout(PATIENCE, socket.socket.next()).await?.context("no socket")??;
    ensure!(pong.is_pong() && pong.as_payload()[..] == *b"early", "{pong:?}");

    socket.write(json!({ "type": "hello" })).await?;
    assert_eq!(socket.read().await?["type"], "hello_ok");
    Ok(())
}

/// The leader has committed, and the follower has no room for the answer.
#[tokio::test(flavor = "multi_thread")]
async fn a_lack_of_memory_after_the_commit_is_an_unknown_outcome() -> Result<()> {
    let cluster = Cluster::start_with(Options::new(3).set("limits.memory", "16MiB")).await?;
    let mut http = Http::plain(cluster.address(follower(&cluster).await?));
    http.create("shop", "CREATE TABLE t(n)").await?;
    let mut socket = Socket::open(&http, "shop", None).await?;
    socket.open_stream(1).await?;

    let insert = "WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT 15000) \
                  INSERT INTO t SELECT 1 FROM c RETURNING n, n, n, n, n, n, n, n, n, n";
    fails(socket.rows(1, insert).await.map(|rows| rows.len()), "OUTCOME_UNKNOWN")?;
    assert_eq!(http.rows("shop", "SELECT count(*) FROM t").await?, json!([[15000]]));
    Ok(())
}
