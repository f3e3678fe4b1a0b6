//! Measures the leader's processor time for one request at each door, in alternating rounds. It is
//! no test of CI. Run it with a release build of the node:
//!
//! ```text
//! export QUIRE_BIN=$PWD/target/release/quire
//! cargo test --workspace --test processes doors::cost -- --ignored --nocapture
//! ```

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cluster_tests::Options;
use quire_client::{Client, Dial, PlainDial};
use serde_json::json;

use super::Secure;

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

async fn send(
    secure: &Secure,
    leader: usize,
    dial: Arc<dyn Dial>,
    is_hrana: bool,
    sql: &str,
) -> Result<()> {
    if is_hrana {
        let mut http = secure.http(leader, &secure.admin)?;
        http.dial = dial;
        let statement = json!({ "sql": sql, "args": [{ "type": "integer", "value": "1" }] });
        let body =
            json!({ "requests": [{ "type": "execute", "stmt": statement }, { "type": "close" }] })
                .to_string();
        for _ in 0..REQUESTS {
            let reply = http.send("POST /db/shop/v2/pipeline", &body).await?;
            ensure!(reply.status == 200 && !reply.text().contains("error"), "{}", reply.text());
        }
    } else {
        let options =
            quire_client::Options { dial, token: Some(secure.admin.clone()), ..Default::default() };
        let shop = Client::new([secure.cluster.address(leader)], options)?.database("shop");
        for _ in 0..REQUESTS {
            shop.query(sql, (1,)).await?;
        }
    }
    Ok(())
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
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
            for (is_hrana, is_tls) in [(false, false), (false, true), (true, false), (true, true)] {
                let dial = if is_tls { secure.tls()? } else { Arc::new(PlainDial) };
                let before = processor_time(pid)?;
                futures::future::try_join_all(
                    (0..CLIENTS).map(|_| send(&secure, leader, dial.clone(), is_hrana, sql)),
                )
                .await?;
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
        ] {
            println!("  {name}: {:.2}", of(&|times| times[a] / times[b]));
        }
    }
    Ok(())
}
