//! libSQL's JavaScript client and plain HTTP write through a follower, and the leader's answers get
//! lost. The program is `clients/javascript/failover.mjs`. It asks for each fault by a line.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::chaos::relay::{Link, Relay};
use cluster_tests::tools::last_release;
use cluster_tests::{Cluster, Options, PATIENCE, wait_for};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::protocols::{Http, follower};

struct Faults {
    cluster: Cluster,
    relay: Arc<Relay>,
    leader: usize,
    follower: usize,
}

impl Faults {
    async fn start(options: Options) -> Result<Faults> {
        let relay = Arc::new(Relay::new(1));
        let cluster = Cluster::start_with(options.relay(&relay)).await?;
        Ok(Faults { cluster, relay, leader: 0, follower: 0 })
    }

    async fn cause(&mut self, fault: &str) -> Result<()> {
        match fault {
            "choose the nodes" => {
                self.leader = self.cluster.wait_for_leader().await?;
                self.follower = follower(&self.cluster).await?;
            }
            // The ids of the three nodes add up to 6.
            "choose the other follower" => self.follower = 6 - self.leader - self.follower,
            "hold the answers" => self.relay.set(self.leader, self.follower, Link::CUT),
            "hold the requests" => self.relay.set(self.follower, self.leader, Link::CUT),
            "break the connection" => {
                self.relay.reset(self.leader, self.follower);
                self.relay.heal();
            }
            "kill the leader" => {
                self.cluster.kill(self.leader)?;
                self.relay.reset(self.leader, self.follower);
                self.relay.heal();
                self.cluster.wait_for_leader().await?;
                self.cluster.restart(self.leader)?;
                let mut http = Http::plain(self.cluster.direct(self.leader));
                let is_ready = async || Ok(http.ok("GET /readyz", "").await.ok());
                wait_for("the old leader", is_ready).await?;
            }
            "let the follower lead" => self.cluster.transfer(Some(self.follower)).await?,
            other => bail!("the program printed: {other}"),
        }
        Ok(())
    }

    /// Runs a scenario. Answers each line with the addresses of the two chosen nodes.
    async fn run(mut self, scenario: &str) -> Result<()> {
        let mut child = Command::new("node")
            .args(["failover.mjs", scenario])
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/javascript"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let mut input = child.stdin.take().context("its input")?;
        let mut lines = BufReader::new(child.stdout.take().context("its output")?).lines();

        let mut has_passed = false;
        while let Some(line) =
            timeout(2 * PATIENCE, lines.next_line()).await.context("silence")??
        {
            has_passed = line == "passed";
            if !has_passed {
                self.cause(&line).await?;
                let nodes = [self.leader, self.follower].map(|id| self.cluster.direct(id));
                input.write_all(format!("{}\n", json!(nodes)).as_bytes()).await?;
            }
        }
        ensure!(timeout(PATIENCE, child.wait()).await??.success() && has_passed, "{scenario}");
        Ok(())
    }
}

/// Returns a cluster in which a follower outlasts an unresponsive leader for a while.
fn patient() -> Options {
    Options::new(3).set("timeouts.election_min", "1s").set("timeouts.election_max", "1500ms")
}

async fn run_patiently(scenario: &str) -> Result<()> {
    Faults::start(patient()).await?.run(scenario).await
}

/// Leaves only node `older` on `release`. Node 1 leads first, and the client uses node 2.
/// Node 3 leads next, because node 2 lacks the last commits.
async fn start_mixed(release: PathBuf, older: usize) -> Result<Faults> {
    let mut faults = Faults::start(Options { program: Some(release), ..patient() }).await?;
    faults.cluster.upgrade();
    for id in (1..=3).filter(|id| *id != older) {
        faults.cluster.stop(id)?;
        faults.cluster.restart(id)?;
        faults.cluster.wait_for_leader().await?;
    }
    faults.cluster.transfer(Some(1)).await?;
    Ok(faults)
}

/// The leader commits each kind of request, and the connection breaks before the answers arrive.
/// The client must get the answers of that one execution.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn a_lost_answer_is_fetched_again() -> Result<()> {
    run_patiently("broken").await
}

/// The same, but the leader dies after the commits.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_next_leader_gives_the_lost_answer() -> Result<()> {
    run_patiently("killed").await
}

/// A request has two transactions, its answer is too large to store, its database is replaced, or
/// its repeat fails. The client must hear that the outcome is unknown, and nothing may run twice.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn an_answer_that_cannot_be_fetched_is_unknown() -> Result<()> {
    run_patiently("unknown").await
}

/// The dead leader, the follower or the next leader runs the last release. The client must get the
/// lost answers all the same.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_lost_answer_is_fetched_beside_the_last_release() -> Result<()> {
    for older in 1..=3 {
        start_mixed(last_release()?, older).await?.run("killed").await?;
    }
    Ok(())
}

/// Without any fault, a client must not notice that a follower gives ids to its requests.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn the_ids_of_a_follower_change_no_answer() -> Result<()> {
    run_patiently("unnoticed").await
}

/// Writes with large answers go through a follower. If their ids pushed out a client's key, its
/// payment would run twice. A follower's id that is pushed out itself must not run twice either.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_ids_of_a_follower_push_out_no_key() -> Result<()> {
    run_patiently("budget").await
}

/// A follower's id must not fail a COMMIT after `query_only`, or fix `auto_vacuum` in an empty
/// database. Nor may a follower repeat a one-shot `PRAGMA foreign_keys`, which the leader stores.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn a_follower_respects_settings() -> Result<()> {
    run_patiently("settings").await
}

/// A client sends a one-shot OFF and a DELETE on one socket without waiting. If the DELETE overtook
/// the OFF, it would remove the child rows.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn a_write_on_a_socket_waits_for_a_one_shot_statement() -> Result<()> {
    run_patiently("unawaited").await
}

/// Payload reports a duplicate only if the error's code is `SQLITE_CONSTRAINT_UNIQUE`.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn a_url_can_ask_for_extended_codes() -> Result<()> {
    run_patiently("codes").await
}

/// Writers use a follower while leaders are killed or replaced. They must see no error, and each of
/// their rows must be stored once, under the id that they were told.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn writers_at_a_follower_outlast_the_leader() -> Result<()> {
    Faults::start(Options::new(3)).await?.run("writers").await
}

/// One write through a follower makes the table of its ids. An ORM that found that table would try
/// to drop it, and fail.
#[tokio::test(flavor = "multi_thread")]
async fn no_protocol_lists_the_ids_of_a_follower() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let mut http = Http::plain(cluster.address(follower(&cluster).await?));
    http.create("shop", "CREATE TABLE t(n)").await?;
    let mut raw = cluster.raw("shop").await?;
    let count = |list: &str| format!("SELECT count(*) FROM {list} WHERE name LIKE '%attempts'");
    wait_for("a write with an id", async || {
        http.rows("shop", "INSERT INTO t VALUES(1)").await?;
        Ok((raw.integer(&count("main.sqlite_schema")).await? == 1).then_some(()))
    })
    .await?;

    for list in ["sqlite_master", "sqlite_schema", "pragma_table_list"] {
        assert_eq!(raw.integer(&count(list)).await?, 0, "{list}");
        assert_eq!(http.rows("shop", &count(list)).await?, json!([[0]]), "{list}");
    }
    // drizzle-kit calls one list with the names of another.
    let joined = "SELECT m.name FROM sqlite_master AS m JOIN pragma_table_list(m.name)";
    assert_eq!(http.rows("shop", joined).await?, json!([["t"]]));
    // SQLite knows the table by both names, and the filter must not break that.
    let mixed = "SELECT sqlite_master.name FROM sqlite_schema WHERE name = 't'";
    assert_eq!(http.rows("shop", mixed).await?, json!([["t"]]));
    Ok(())
}
