//! Behaviour that programs of version 0.1 rely on, and that no list can show.

use std::time::Duration;

use anyhow::{Result, ensure};
use cluster_tests::{Cluster, Options, wait_for};

use super::{quire, stdout};

/// A client begins a transaction and forgets it. With the setting, the node ends the transaction
/// although no writer waits.
#[tokio::test]
async fn idle_transaction_ends_a_transaction_that_delays_no_writer() -> Result<()> {
    let cluster =
        Cluster::start_with(Options::new(1).set("timeouts.idle_transaction", "1s")).await?;
    let (mut idle, mut outside) = (cluster.raw("shop").await?, cluster.raw("shop").await?);
    outside.run("CREATE TABLE t(x)").await?;
    for begin in ["BEGIN; SELECT * FROM t", "BEGIN; INSERT INTO t VALUES(1)"] {
        idle.run(begin).await?;
        let (code, text) = wait_for("the end of the transaction", async || {
            // Each request starts the time again, so only a pause can end the transaction.
            tokio::time::sleep(Duration::from_millis(1200)).await;
            Ok(idle.query("SELECT 1").await?.failure())
        })
        .await?;
        ensure!(code == 10753 && text.contains("timeouts.idle_transaction"), "{code} {text}");
        idle.run("ROLLBACK").await?;
    }
    assert_eq!(outside.integer("SELECT count(*) FROM t").await?, 0);
    Ok(())
}

/// A script gives no `--server` and means 127.0.0.1:9001. If the command goes elsewhere, it says so.
#[tokio::test]
async fn a_command_without_a_server_names_the_node_that_it_chose() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let (address, dir) = (cluster.address(1), cluster.dir(1).display().to_string());
    let named = |source: &str| format!("using the node at {address} (from {source})");
    for (variable, value, expected) in [
        ("QUIRE_ADDRESS", address, Some(named("the environment"))),
        ("QUIRE_DATA_DIR", &dir, Some(named(&dir))),
        ("QUIRE_SERVER", address, None),
        ("QUIRE_CONTROL", &dir, None),
    ] {
        let output =
            quire()?.args(["cluster", "leader", "--json"]).env(variable, value).output()?;
        let said = String::from_utf8(output.stderr)?;
        let lines: Vec<&str> = said.lines().filter(|line| line.starts_with("using")).collect();
        assert_eq!(lines, Vec::from_iter(expected.as_deref()), "{variable}");
        let leader: serde_json::Value = serde_json::from_slice(&output.stdout)?;
        assert_eq!(leader["address"], address, "{variable}");
    }
    Ok(())
}

#[test]
fn a_timeout_of_zero_or_of_years_is_taken() -> Result<()> {
    for command in ["cluster list", "cluster recover", "digest", "health", "sql"] {
        for time in ["0", "99999999999"] {
            // Clap reads the values before `--help`, and reports a wrong one in its place.
            stdout(quire()?.args(command.split(' ')).args(["--timeout", time, "--help"]))?;
            let wrong = ["--timeout", "soon", "--help"];
            assert_eq!(
                quire()?.args(command.split(' ')).args(wrong).output()?.status.code(),
                Some(2)
            );
        }
    }
    Ok(())
}

/// A node that pauses for 2 s is healthy.
#[test]
fn health_waits_for_three_seconds() -> Result<()> {
    let help = stdout(quire()?.args(["health", "--help"]))?;
    ensure!(help.contains("[default: 3s]"), "{help}");
    Ok(())
}
