//! What dqlite's hosts need, even where the rules of `quire serve` would deny it.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::raw::{Raw, RawResponse};
use cluster_tests::{copy_dir, wait_for};
use quire_client::wire::{Request, Response, Value};
use quire_client::{Client, Options};

use super::host::{Host, Library, kill, start};

const TABLES: &str = "SELECT count(*) FROM sqlite_master";

async fn alone(dir: &Path, variables: &[(&str, &str)]) -> Result<Host> {
    let mut hosts = Host::all(1, dir, &[])?;
    hosts[0].set("QUIRE_TIMEOUTS__BOOTSTRAP", "0s");
    for (name, value) in variables {
        hosts[0].set(name, value);
    }
    start(&mut hosts, Library::Quire).await?;
    hosts.pop().context("the host")
}

fn client_of(host: &Host) -> Result<Client> {
    Ok(Client::new([host.address.clone()], Options::default())?)
}

async fn refusal(raw: &mut Raw, sql: &str) -> Result<String> {
    Ok(raw.exec(sql).await?.failure().with_context(|| format!("{sql} has succeeded"))?.1)
}

/// Juju removes a model with these statements. That must free its slot among the databases.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn juju_deletes_a_database_and_frees_its_slot() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut host = alone(dir.path(), &[("QUIRE_LIMITS__DATABASES", "2")]).await?;
    host.ask("open model").await?;
    host.ask("exec CREATE TABLE t AS SELECT 1 AS v").await?;
    let refused = format!("{:?}", host.ask("open other").await);
    ensure!(refused.contains("limits.databases"), "{refused}");

    host.ask("open model").await?;
    host.ask("transaction ROLLBACK; BEGIN IMMEDIATE|PRAGMA delete_database;").await?;
    ensure!(client_of(&host)?.databases().await? == ["shop"]);
    host.ask("open other").await?;
    ensure!(client_of(&host)?.databases().await? == ["shop", "other"]);
    Ok(())
}

/// As in dqlite, the connections to a deleted database go on with an empty one.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_deletion_works_in_each_kind_of_request() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let host = alone(dir.path(), &[]).await?;
    let mut raw = Raw::open(&host.address, "shop").await?;
    let mut other = Raw::open(&host.address, "shop").await?;

    other.run("CREATE TABLE t(v)").await?;
    raw.run("BEGIN IMMEDIATE; pragma main.DELETE_DATABASE; COMMIT; CREATE TABLE u(v)").await?;
    ensure!(other.integer("SELECT count(*) FROM sqlite_master WHERE name = 't'").await? == 0);
    ensure!(other.integer(TABLES).await? == 1);

    for sql in ["BEGIN IMMEDIATE", TABLES, "PRAGMA delete_database", TABLES, "END"] {
        let said = raw.query(sql).await?;
        ensure!(said.failure().is_none(), "{sql}: {said:?}");
    }
    ensure!(raw.integer(TABLES).await? == 0);

    other.run("CREATE TABLE t(v)").await?;
    for sql in ["BEGIN EXCLUSIVE", "PRAGMA delete_database", "COMMIT"] {
        let prepare = Request::Prepare { database: 0, sql: sql.into(), tail: false };
        let RawResponse::Message(Response::Stmt { statement, .. }) = raw.ask(&prepare).await?
        else {
            anyhow::bail!("{sql} cannot be prepared");
        };
        let exec = Request::Exec { database: 0, statement, params: Default::default() };
        let said = raw.ask(&exec).await?;
        ensure!(said.failure().is_none(), "{sql}: {said:?}");
    }
    ensure!(other.integer(TABLES).await? == 0);
    Ok(())
}

/// dqlite keeps the database in all of these cases. A COMMIT must not succeed after a deletion was
/// accepted and then given up.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn only_the_commit_of_a_transaction_without_writes_deletes() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let host = alone(dir.path(), &[]).await?;
    let mut raw = Raw::open(&host.address, "shop").await?;
    raw.run("CREATE TABLE t(v)").await?;

    ensure!(refusal(&mut raw, "PRAGMA delete_database").await?.contains("BEGIN IMMEDIATE"));
    ensure!(refusal(&mut raw, "BEGIN; PRAGMA delete_database").await?.contains("BEGIN IMMEDIATE"));
    raw.run("COMMIT").await?;
    raw.run("BEGIN IMMEDIATE; PRAGMA delete_database; ROLLBACK; BEGIN IMMEDIATE; COMMIT").await?;
    ensure!(refusal(&mut raw, "PRAGMA delete_database = 0").await?.contains("not authorized"));

    raw.run("BEGIN IMMEDIATE; INSERT INTO t VALUES (1)").await?;
    ensure!(refusal(&mut raw, "PRAGMA delete_database").await?.contains("the only statement"));
    raw.run("COMMIT").await?;
    raw.run("BEGIN IMMEDIATE; PRAGMA delete_database").await?;
    ensure!(refusal(&mut raw, "INSERT INTO t VALUES (2)").await?.contains("the only statement"));
    ensure!(refusal(&mut raw, "COMMIT").await?.contains("rolled back"));
    raw.run("BEGIN IMMEDIATE; PRAGMA delete_database").await?;
    ensure!(refusal(&mut raw, "COMMIT\nSELECT 1").await?.contains("the only statement"));
    raw.run("ROLLBACK").await?;

    raw.run("BEGIN IMMEDIATE; PRAGMA delete_database").await?;
    drop(raw);
    let mut next = Raw::open(&host.address, "shop").await?;
    next.run("BEGIN IMMEDIATE; COMMIT").await?;
    ensure!(next.integer("SELECT sum(v) FROM t").await? == 1);
    Ok(())
}

/// Go's pool gives the connection to its next caller, and sends no ROLLBACK.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_script_with_a_refused_deletion_leaves_no_transaction_open() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let host = alone(dir.path(), &[]).await?;
    let mut raw = Raw::open(&host.address, "shop").await?;
    let mut other = Raw::open(&host.address, "shop").await?;
    raw.run("CREATE TABLE t(v)").await?;

    let scripts = [
        "BEGIN; PRAGMA delete_database; COMMIT",
        "BEGIN IMMEDIATE; DELETE FROM t; PRAGMA delete_database; COMMIT",
        "BEGIN IMMEDIATE; PRAGMA delete_database; DELETE FROM t; COMMIT",
    ];
    for (script, count) in scripts.into_iter().zip(1..) {
        refusal(&mut raw, script).await?;
        raw.run("INSERT INTO t VALUES (1)").await?;
        ensure!(other.integer("SELECT count(*) FROM t").await? == count, "{script}");
    }
    Ok(())
}

/// All of this works with dqlite on Debian's SQLite.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_host_has_the_limits_of_dqlite() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut host = alone(dir.path(), &[]).await?;
    host.ask("exec PRAGMA shrink_memory").await?;
    let shop = client_of(&host)?.database("shop");

    let count = format!("SELECT 39999 IN ({})", vec!["?"; 40_000].join(","));
    let numbers: Vec<Value> = (0..40_000).map(Value::Integer).collect();
    ensure!(shop.query_one(&count, numbers).await?.get::<i64>(0)? == 1);
    ensure!(host.ask("length 70000000").await? == "70000000");
    Ok(())
}

#[tokio::test]
#[ignore = "long"]
async fn a_host_has_more_than_a_thousand_databases() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let host = alone(dir.path(), &[]).await?;
    for number in 0..1001 {
        Raw::open(&host.address, &format!("model-{number}")).await?;
    }
    ensure!(client_of(&host)?.databases().await?.len() == 1002);
    Ok(())
}

/// A typing error must not leave the operator with the old limit.
#[tokio::test]
#[cfg_attr(lacks = "libdqlite", ignore = "needs libdqlite")]
async fn a_wrong_variable_fails_the_start() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let refused = alone(dir.path(), &[("QUIRE_LIMITS__DATABASE", "5")]).await.err();
    ensure!(format!("{refused:?}").contains("is \"limits.databases\""), "{refused:?}");
    Ok(())
}

/// Each refresh of a snap starts a member from a copy. If another voter is down, writes stop.
#[tokio::test]
#[ignore = "long"]
async fn a_copy_waits_for_a_dead_voter_unless_it_is_trusted() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let mut hosts = Host::all(3, dir.path(), &[])?;
    start(&mut hosts, Library::Quire).await?;
    hosts[0].wait_for_roles("000").await?;
    hosts[0].insist("exec CREATE TABLE IF NOT EXISTS t(v UNIQUE)").await?;
    hosts[2].kill().await?;
    hosts[0].insist("exec REPLACE INTO t VALUES (1)").await?;
    kill(&mut hosts[1..2]).await?;
    let old = dir.path().join("old");
    fs::rename(&hosts[1].dir, &old)?;
    copy_dir(&old, &hosts[1].dir)?;

    hosts[1].spawn(Library::Quire)?.ask("start").await?;
    let copy = client_of(&hosts[1])?.at(&hosts[1].address)?;
    let advises = async || {
        let status = format!("{:?}", copy.status().await?);
        Ok(status.contains("QUIRE_MEMBER__TRUST_COPY=true").then_some(()))
    };
    wait_for("the copy to name the variable", advises).await?;
    hosts[1].kill().await?;

    hosts[1].set("QUIRE_MEMBER__TRUST_COPY", "true");
    start(&mut hosts[1..2], Library::Quire).await?;
    hosts[1].insist("exec REPLACE INTO t VALUES (2)").await?;
    ensure!(hosts[0].insist("query SELECT sum(v) FROM t").await? == "3");
    Ok(())
}
