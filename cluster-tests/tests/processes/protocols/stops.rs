//! A follower gets SIGTERM while a transaction of Hrana runs through it.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::{Cluster, Options, wait_for};
use serde_json::{Value, json};

use super::sockets::Socket;
use super::{Http, execute, follower};

const PIPELINE: &str = "POST /db/shop/v2/pipeline";

/// A transaction through one member, over either transport.
enum Transaction {
    Http(Http, Value),
    Socket(Box<Socket>),
}

impl Transaction {
    async fn begin(address: &str, by_socket: bool) -> Result<Transaction> {
        let http = Http::plain(address);
        let mut transaction = if by_socket {
            let mut socket = Socket::open(&http, "shop", None).await?;
            socket.open_stream(1).await?;
            Transaction::Socket(Box::new(socket))
        } else {
            Transaction::Http(http, Value::Null)
        };
        transaction.run("BEGIN IMMEDIATE").await?;
        transaction.run("INSERT INTO t VALUES(1)").await?;
        Ok(transaction)
    }

    async fn run(&mut self, sql: &str) -> Result<()> {
        match self {
            Transaction::Socket(socket) => socket.rows(1, sql).await.map(drop),
            Transaction::Http(http, baton) => {
                let body = json!({ "baton": baton, "requests": [execute(sql)] });
                let mut answer = http.ok(PIPELINE, body).await?;
                ensure!(answer["results"][0]["type"] == "ok", "{answer}");
                *baton = answer["baton"].take();
                Ok(())
            }
        }
    }
}

/// No limit frees the write slot in time here.
async fn start() -> Result<(Cluster, Http)> {
    let options = Options::new(3).set("timeouts.idle_writer", "20s").set("timeouts.busy", "30s");
    let cluster = Cluster::start_with(options).await?;
    let mut http = Http::plain(cluster.address(cluster.wait_for_leader().await?));
    http.create("shop", "CREATE TABLE t(n)").await?;
    Ok((cluster, http))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_short_transaction_finishes_and_a_long_one_frees_the_slot() -> Result<()> {
    let (mut cluster, mut leader) = start().await?;
    let id = follower(&cluster).await?;
    let address = cluster.address(id).to_owned();
    for (by_socket, is_short) in [(false, true), (true, true), (false, false), (true, false)] {
        let mut transaction = Transaction::begin(&address, by_socket).await?;
        let mut probe = Http::plain(&address);
        let commit = tokio::spawn(async move {
            if !is_short {
                return anyhow::Ok(transaction);
            }
            // This waits less than `wait_for`, because the follower waits only for a second.
            while !probe.send("GET /readyz?rollout", "").await?.text().contains("it stops") {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            transaction.run("COMMIT").await.map(|()| transaction)
        });
        tokio::task::block_in_place(|| cluster.stop(id))?;
        let mut transaction = commit.await?.with_context(|| format!("by socket: {by_socket}"))?;

        let deleted =
            leader.rows("shop", "PRAGMA busy_timeout = 1000; DELETE FROM t RETURNING n").await?;
        assert_eq!(deleted, if is_short { json!([[1]]) } else { json!([]) });
        cluster.restart(id)?;
        let mut http = Http::plain(&address);
        wait_for("the follower", async || Ok(http.ok("GET /readyz", "").await.ok())).await?;
        if !is_short && !by_socket {
            let refused = transaction.run("COMMIT").await.err().context("a failure")?;
            ensure!(refused.to_string().contains("rolled back"), "{refused}");
        }
    }
    Ok(())
}

/// Behind a proxy, a transaction goes on through another member. The first must not close it.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_has_moved_on_stays_open() -> Result<()> {
    let (mut cluster, mut leader) = start().await?;
    let id = follower(&cluster).await?;
    let mut transaction = Transaction::begin(cluster.address(id), false).await?;
    if let Transaction::Http(http, _) = &mut transaction {
        *http = Http::plain(&leader.address);
    }
    transaction.run("INSERT INTO t VALUES(2)").await?;
    tokio::task::block_in_place(|| cluster.stop(id))?;
    transaction.run("COMMIT").await?;
    assert_eq!(leader.rows("shop", "SELECT n FROM t").await?, json!([[1], [2]]));
    Ok(())
}
