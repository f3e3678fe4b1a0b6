//! Runs dqlite's unmodified Python packages (asyncio client, DB-API, SQLAlchemy) against a cluster.
//! Also runs Django's tests, and programs behind `quire.redirect`. The test programs are in
//! `cluster-tests/clients/python`.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use cluster_tests::tools::{django, python, python_applications};
use cluster_tests::{Cluster, Options, PATIENCE, Shared};
use tokio::process::Command;
use tokio::time::timeout;

static CLUSTER: Shared = Shared::new(|| Options::new(3));

async fn run(scenario: &str) -> Result<()> {
    run_on(&*CLUSTER.get().await?, "clients.py", scenario).await
}

async fn run_on(cluster: &Cluster, program: &str, scenario: &str) -> Result<()> {
    let leader = cluster.wait_for_leader().await?;
    let mut addresses = cluster.addresses();
    addresses.swap(0, leader - 1);
    let output = Command::new(python()?)
        .arg(format!("cluster-tests/clients/python/{program}"))
        .arg(addresses.join(","))
        .arg(scenario)
        .env("PYTHONPATH", "clients/python")
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = timeout(2 * PATIENCE, output).await.context("it does not end")??;
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(output.status.success() && said.contains(&format!("ok {scenario}")), "{said}{errors}");
    Ok(())
}

#[tokio::test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn the_asyncio_client() -> Result<()> {
    run("asyncio").await
}

/// This scenario changes the members, so it does not use the shared cluster.
#[tokio::test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn its_administration_of_members() -> Result<()> {
    run_on(&Cluster::start_by_hand(3).await?, "clients.py", "members").await
}

#[tokio::test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn the_dbapi() -> Result<()> {
    run("dbapi").await
}

#[tokio::test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn sqlalchemys_orm() -> Result<()> {
    run("orm").await
}

#[tokio::test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn alembics_batch_mode_keeps_the_rows() -> Result<()> {
    run_on(&*CLUSTER.get().await?, "alembic_batch.py", "alembic").await
}

/// beets, coverage.py, Datasette and sqlite-utils. The test program starts its own node.
#[tokio::test]
#[ignore = "long, needs beets, coverage.py and Datasette"]
async fn programs_that_want_a_file_run_behind_a_redirect() -> Result<()> {
    let mut suite = Command::new(python_applications()?);
    suite.args(["-B", "-m", "unittest", "test_redirected"]);
    suite.env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/clients/python/applications"));
    suite.env("QUIRE_BIN", cluster_tests::program()?);
    suite.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/python"));
    let status = suite.stdin(Stdio::null()).kill_on_drop(true).status().await?;
    ensure!(status.success());
    Ok(())
}

/// `clients/django/differences.txt` lists the tests that may fail.
#[tokio::test]
#[ignore = "long, needs Django's source"]
async fn djangos_own_tests() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut suite = Command::new(python()?);
    suite.args(["-B", concat!(env!("CARGO_MANIFEST_DIR"), "/clients/django/suite.py")]);
    let status = suite.arg(cluster.servers()).arg(django()?).kill_on_drop(true).status().await?;
    ensure!(status.success());
    Ok(())
}
