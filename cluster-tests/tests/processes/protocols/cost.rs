//! Measures the leader's processor time for one request over each protocol, in alternating rounds.
//! It is no test of CI. Run it with a release build of the node:
//!
//! ```text
//! export QUIRE_BIN=$PWD/target/release/quire
//! cargo test --workspace --test processes protocols::cost -- --ignored --nocapture
//! ```

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cluster_tests::Options;
use quire_client::{Client, Dial, PlainDial};
use serde_json::json;

use super::Secure;
use super::sockets::Socket;

const ROUNDS: usize = 9;
const REQUESTS: usize = 1000;
const CLIENTS: usize = 4;

/// Returns the processor time of all threads of a process, in microseconds.
fn processor_time(pid: u32) -> Result<f64> {
    let mut nanoseconds = 0.0;
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        let times = std::fs::read_to_string(thread?.path().join("schedstat")).unwrap_or_default();
        nanoseconds += times.split(' ').next().and_then(|time| time.parse().ok()).unwrap_or(0.0);
    }
    Ok(nanoseconds / 1000.0)
}

#[derive(Clone, Copy)]
enum Protocol {
    Binary,
    /// A pipeline that closes its stream.
    Http,
    /// A pipeline with a baton.
    HttpStream,
    /// Three messages, as `@libsql/client` sends them: open a stream, execute, close. It waits only
    /// for the result.
    Socket,
    /// One message on an open stream.
    SocketStream,
}

async fn send(
    secure: &Secure,
    leader: usize,
    dial: Arc<dyn Dial>,
    protocol: Protocol,
    sql: &str,
) -> Result<()> {
    let mut http = secure.http(leader, &secure.admin)?;
    http.dial = dial.clone();
    let statement = json!({ "sql": sql, "args": [{ "type": "integer", "value": "1" }] });
    let execute = json!({ "type": "execute", "stream_id": 1, "stmt": statement });
    match protocol {
        Protocol::Binary => {
            let token = Some(secure.admin.clone());
            let options = quire_client::Options { dial, token, ..Default::default() };
            let shop = Client::new([secure.cluster.address(leader)], options)?.database("shop");
            for _ in 0..REQUESTS {
                shop.query(sql, (1,)).await?;
            }
        }
        Protocol::Http | Protocol::HttpStream => {
            let mut body = json!({ "requests": [execute] });
            if let Protocol::Http = protocol {
                body = json!({ "requests": [execute, { "type": "close" }] });
            }
            for _ in 0..REQUESTS {
                let mut answer = http.ok("POST /db/shop/v2/pipeline", &body).await?;
                ensure!(answer["results"][0]["type"] == "ok", "{answer}");
                body["baton"] = answer["baton"].take();
            }
        }
        Protocol::Socket | Protocol::SocketStream => {
            let mut socket = Socket::open(&http, "shop", Some(&secure.admin)).await?;
            let [open, close] =
                ["open_stream", "close_stream"].map(|kind| json!({ "type": kind, "stream_id": 1 }));
            let mut requests = vec![open, execute, close];
            if let Protocol::SocketStream = protocol {
                requests = vec![requests.swap_remove(1)];
                socket.open_stream(1).await?;
            }
            for _ in 0..REQUESTS {
                let mut ids = Vec::new();
                for request in &requests {
                    ids.push(socket.send(request.clone()).await?);
                }
                socket.answer(ids[ids.len() / 2]).await?;
            }
        }
    }
    Ok(())
}

/// Sends the requests of all clients with `@libsql/client`.
async fn send_by_javascript(secure: &Secure, leader: usize, scheme: &str, sql: &str) -> Result<()> {
    let url = format!("{scheme}://{}/db/shop/", secure.cluster.address(leader));
    let mut node = tokio::process::Command::new("node");
    node.args(["cost.mjs", &url, sql, &CLIENTS.to_string(), &REQUESTS.to_string()]);
    node.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/javascript"));
    node.env("QUIRE_TEST_TOKEN", secure.admin.trim());
    ensure!(node.env("NODE_EXTRA_CA_CERTS", secure.file("ca.pem")).status().await?.success());
    Ok(())
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement, needs javascript"]
async fn manual_processor_time_of_a_request() -> Result<()> {
    let secure = Secure::start(Options::new(3)).await?;
    let schema = "CREATE TABLE t(id INTEGER PRIMARY KEY, name); INSERT INTO t VALUES(1, 'tea')";
    secure.as_admin().await?.create("shop", schema).await?;
    let leader = secure.cluster.wait_for_leader().await?;
    let pid = secure.cluster.pid(leader).context("the leader")?;
    for sql in ["SELECT * FROM t WHERE id = ?", "INSERT INTO t(name) VALUES(?)"] {
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let mut times = Vec::new();
            let plain =
                [(Protocol::Binary, false), (Protocol::Binary, true), (Protocol::Http, false)];
            let others =
                [Protocol::Http, Protocol::Socket, Protocol::HttpStream, Protocol::SocketStream];
            for (protocol, is_tls) in
                plain.into_iter().chain(others.map(|protocol| (protocol, true)))
            {
                let dial = if is_tls { secure.tls()? } else { Arc::new(PlainDial) };
                let before = processor_time(pid)?;
                futures::future::try_join_all(
                    (0..CLIENTS).map(|_| send(&secure, leader, dial.clone(), protocol, sql)),
                )
                .await?;
                times.push((processor_time(pid)? - before) / (REQUESTS * CLIENTS) as f64);
            }
            for scheme in ["https", "wss"] {
                let before = processor_time(pid)?;
                send_by_javascript(&secure, leader, scheme, sql).await?;
                times.push((processor_time(pid)? - before) / (REQUESTS * CLIENTS) as f64);
            }
            rounds.push(times);
        }
        let of = |value: &dyn Fn(&[f64]) -> f64| {
            median(rounds.iter().map(|times| value(times)).collect())
        };
        println!("{sql}: binary in plain text {:.1} us", of(&|times| times[0]));
        for (name, a, b) in [
            ("binary: TLS / plain", 1, 0),
            ("Hrana: TLS / plain", 3, 2),
            ("plain: Hrana / binary", 2, 0),
            ("TLS: Hrana / binary", 3, 1),
            ("TLS, a stream for each statement: WebSocket / HTTP", 4, 3),
            ("TLS, one stream: WebSocket / HTTP", 6, 5),
            ("TLS, @libsql/client: WebSocket / HTTP", 8, 7),
        ] {
            println!("  {name}: {:.2}", of(&|times| times[a] / times[b]));
        }
    }
    Ok(())
}
