//! Runs the unmodified go-dqlite against a cluster: its `database/sql` driver and its
//! administration client. The Go test program is in `cluster-tests/clients/go`, and is built
//! without cgo. Its folder `gorm` tests GORM on Quire's own driver.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use cluster_tests::tools::go_clients;
use cluster_tests::{Cluster, Options, PATIENCE, wait_for};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

/// Runs scenarios of the Go program. The program prints a line when it needs an action on the
/// cluster, such as killing a node. This function performs the action and answers "done".
async fn run(cluster: &mut Cluster, dir: &Path, scenarios: &[&str]) -> Result<()> {
    let mut child = Command::new(go_clients()?)
        .arg(cluster.servers())
        .arg(dir)
        .args(scenarios)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut stdin = child.stdin.take().context("its input")?;
    let mut lines = BufReader::new(child.stdout.take().context("its output")?).lines();
    let mut passed = Vec::new();
    while let Some(line) = timeout(2 * PATIENCE, lines.next_line()).await.context("silence")?? {
        println!("{line}");
        if let Some(name) = line.strip_prefix("ok ") {
            passed.push(name.to_owned());
        } else if does(cluster, &line).await? {
            stdin.write_all(b"done\n").await?;
        }
    }
    let status = timeout(PATIENCE, child.wait()).await.context("it does not end")??;
    ensure!(status.success() && passed == scenarios, "passed: {passed:?}");
    Ok(())
}

/// Performs the action that a line of the Go program asks for. Returns false if the line asks for
/// no action.
async fn does(cluster: &mut Cluster, line: &str) -> Result<bool> {
    if let Some(address) = line.strip_prefix("kill ") {
        let id = (1..).zip(cluster.addresses()).find(|(_, known)| known == address);
        cluster.kill(id.context("no such node")?.0)?;
    } else if line == "move the leadership" {
        move_leadership(cluster).await?;
    } else if line == "pause the leader" {
        pause_the_leader(cluster).await?;
    } else {
        return Ok(false);
    }
    Ok(true)
}

/// Number of handovers and stops of the leader in CI. `QUIRE_TEST_SOAK=1` selects the longer run.
const MOVES: (usize, usize) = (10, 3);
const MOVES_LONG: (usize, usize) = (100, 30);

async fn wait_for_rows(cluster: &Cluster, table: &str, more: i64) -> Result<()> {
    let database = cluster.client()?.database("go.db").timeout(PATIENCE);
    let count = async || -> Result<i64> {
        let sql = format!("SELECT count(*) FROM {table}");
        let rows = database.query_as::<(i64,)>(&sql, vec![]).await?;
        Ok(rows.first().context("a count")?.0)
    };
    let before = count().await?;
    let what = format!("{more} more rows in {table}");
    wait_for(&what, async || Ok((count().await? >= before + more).then_some(()))).await
}

async fn move_leadership(cluster: &mut Cluster) -> Result<()> {
    let long = cluster_tests::tier::is_soak();
    let (handovers, stops) = if long { MOVES_LONG } else { MOVES };
    for _ in 0..handovers {
        wait_for_rows(cluster, "moves", 50).await?;
        cluster.transfer(None).await?;
    }
    for _ in 0..stops {
        wait_for_rows(cluster, "moves", 50).await?;
        let leader = cluster.wait_for_leader().await?;
        ensure!(cluster.stop(leader)? == Some(0), "node {leader} did not stop by itself");
        wait_for_rows(cluster, "moves", 50).await?;
        cluster.restart(leader)?;
        cluster.wait_for_leader().await?;
    }
    Ok(())
}

async fn pause_the_leader(cluster: &mut Cluster) -> Result<()> {
    wait_for_rows(cluster, "unknown", 50).await?;
    let leader = cluster.wait_for_leader().await?;
    cluster.pause(leader)?;
    cluster.wait_for_leader().await?;
    cluster.resume(leader)?;
    cluster.wait_for_leader().await?;
    Ok(())
}

#[tokio::test]
#[cfg_attr(lacks = "go-dqlite", ignore = "needs go-dqlite")]
async fn statements_values_transactions_and_errors() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let dir = tempfile::tempdir()?;
    let scenarios = [
        "types",
        "prepared",
        "transactions",
        "parameters",
        "parts",
        "interrupt",
        "constraints",
        "busy",
    ];
    run(&mut cluster, dir.path(), &scenarios).await
}

#[tokio::test]
#[cfg_attr(lacks = "go-dqlite", ignore = "needs go-dqlite")]
async fn a_dump_opens_in_sqlite() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let dir = tempfile::tempdir()?;
    run(&mut cluster, dir.path(), &["dump"]).await?;

    let copy = rusqlite::Connection::open(dir.path().join("go.db"))?;
    let check: String = copy.query_row("PRAGMA integrity_check", [], |row| row.get(0))?;
    assert_eq!(check, "ok");
    let sum: i64 = copy.query_row("SELECT sum(n) FROM dumped", [], |row| row.get(0))?;
    assert_eq!(sum, 5000 * 5001 / 2);
    Ok(())
}

#[tokio::test]
#[cfg_attr(lacks = "go-dqlite", ignore = "needs go-dqlite")]
async fn a_killed_leader_is_replaced_and_nothing_acknowledged_is_lost() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let dir = tempfile::tempdir()?;
    run(&mut cluster, dir.path(), &["failover"]).await
}

#[tokio::test]
#[cfg_attr(lacks = "go-dqlite", ignore = "needs go-dqlite")]
async fn members_tell_what_they_are_and_change_and_leadership_moves() -> Result<()> {
    let mut cluster = Cluster::start_by_hand(3).await?;
    let dir = tempfile::tempdir()?;
    run(&mut cluster, dir.path(), &["metadata", "transfer", "members"]).await
}

#[tokio::test]
#[cfg_attr(lacks = "go-dqlite", ignore = "needs go-dqlite and GORM")]
async fn gorm_works_on_our_driver() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut go = Command::new("go");
    go.args(["test", "-count=1"]).kill_on_drop(true);
    go.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/clients/go/gorm"));
    go.envs([("GO111MODULE", "off"), ("GOPATH", "/usr/share/gocode"), ("GOFLAGS", "")]);
    go.env("CGO_ENABLED", "0").env("QUIRE_URL", format!("quire://{}/shop", cluster.servers()));
    ensure!(timeout(5 * PATIENCE, go.status()).await??.success());
    Ok(())
}

/// Eight goroutines write during handovers and shutdowns, and no INSERT may fail. A leader that
/// refuses requests must not go on naming itself as leader.
#[tokio::test]
#[ignore = "long"]
async fn planned_handovers_and_stops_are_no_errors_of_the_application() -> Result<()> {
    let mut options = Options::new(3);
    if !cluster_tests::tier::is_soak() {
        // Long election timeouts prevent unplanned elections while other tests load the machine.
        options = options.set("timeouts.election_min", "1s").set("timeouts.election_max", "1500ms");
    }
    let mut cluster = Cluster::start_with(options).await?;
    let dir = tempfile::tempdir()?;
    run(&mut cluster, dir.path(), &["moves"]).await
}

/// After a pause of the leader, some INSERTs have an unknown outcome. Their error code must not
/// make `database/sql` retry, or rows would exist twice.
#[tokio::test]
#[cfg_attr(lacks = "go-dqlite", ignore = "needs go-dqlite")]
async fn what_may_have_been_executed_is_an_error_and_never_repeated() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let dir = tempfile::tempdir()?;
    run(&mut cluster, dir.path(), &["unknown"]).await
}
