//! Unmodified clients of others against a cluster with TLS and users. Their programs are in
//! `cluster-tests/clients`.

use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use cluster_tests::tools::{go_clients, libsql, python};
use cluster_tests::{Options, PATIENCE, wait_for};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::{Secure, follower, quire};

const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients");

/// Starts a cluster with the database `shop`, and the files of a user with the role `schema` on it.
async fn start() -> Result<(Secure, String)> {
    let secure = Secure::start(Options::new(3)).await?;
    secure.as_admin().await?.ok("PUT /db/shop", "").await?;
    let token = secure.user("shop", json!({ "shop": "schema" })).await?;
    std::fs::write(secure.file("shop.token"), &token)?;
    quire(&format!(
        "cert issue --user shop --secret-file {} --out {}",
        secure.file("secret"),
        secure.file("")
    ))?;
    Ok((secure, token))
}

/// Runs a program until it prints `ok SCENARIO`. Kills the leader, or waits until all streams have
/// expired, each time that it asks for that.
async fn run(secure: &mut Secure, command: &mut Command, scenario: &str) -> Result<()> {
    command.env("QUIRE_TEST_CREDENTIALS", secure.files.path()).env("PYTHONDONTWRITEBYTECODE", "1");
    command
        .envs(["NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE"].map(|name| (name, secure.file("ca.pem"))));
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let mut stdin = child.stdin.take().context("its input")?;
    let (mut lines, mut has_passed) =
        (BufReader::new(child.stdout.take().context("its output")?).lines(), false);
    while let Some(line) = timeout(2 * PATIENCE, lines.next_line()).await.context("silence")?? {
        println!("{line}");
        has_passed |= line == format!("ok {scenario}");
        if line == "kill the leader" {
            let leader = secure.cluster.wait_for_leader().await?;
            secure.cluster.kill(leader)?;
            secure.cluster.wait_for_leader().await?;
            secure.cluster.restart(leader)?;
            let mut http = secure.http(leader, "")?;
            wait_for("the old leader", async || Ok(http.ok("GET /readyz", "").await.ok())).await?;
            stdin.write_all(b"done\n").await?;
        } else if line == "replace the database" {
            let mut admin = secure.as_admin().await?;
            admin.create("other", "CREATE TABLE other AS SELECT 'c' name").await?;
            let file = admin.send("GET /db/other/file", "").await?.body;
            ensure!(admin.send_bytes("PUT /db/shop/file?replace", file).await?.status == 200);
            stdin.write_all(b"done\n").await?;
        } else if line == "let the streams expire" {
            let mut admin = secure.as_admin().await?;
            wait_for("the streams to expire", async || {
                let metrics = admin.send("GET /metrics", "").await?.text();
                Ok(metrics.lines().any(|line| line == "quire_streams 0.0").then_some(()))
            })
            .await?;
            stdin.write_all(b"done\n").await?;
        }
    }
    ensure!(timeout(PATIENCE, child.wait()).await??.success() && has_passed, "{scenario} failed");
    Ok(())
}

/// Runs a program of libSQL's family. It gets the URLs of all nodes, the first of a follower.
async fn run_hrana(command: &mut Command, scenario: &str) -> Result<()> {
    run_hrana_on(start().await?, command, scenario).await
}

async fn run_hrana_on(
    (mut secure, token): (Secure, String),
    command: &mut Command,
    scenario: &str,
) -> Result<()> {
    let mut addresses = secure.cluster.addresses();
    addresses.swap(0, follower(&secure.cluster).await? - 1);
    let urls: Vec<_> =
        addresses.iter().map(|address| format!("https://{address}/db/shop/")).collect();
    command.args([&urls.join(","), scenario]).env("QUIRE_TEST_TOKEN", token);
    run(&mut secure, command, scenario).await
}

async fn run_javascript(scenario: &str) -> Result<()> {
    let dir = Path::new(CLIENTS).join("javascript");
    run_hrana(Command::new("node").arg("clients.mjs").current_dir(dir), scenario).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn libsqls_javascript_client() -> Result<()> {
    run_javascript("libsql").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn libsqls_javascript_client_by_websocket() -> Result<()> {
    run_javascript("socket").await
}

/// Runs a program with an admin's token, which may keep a replica and replace the database.
pub(super) async fn run_as_admin(command: &mut Command, scenario: &str) -> Result<()> {
    let (secure, _) = start().await?;
    let token = secure.admin.trim().to_owned();
    run_hrana_on((secure, token), command, scenario).await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn libsqls_javascript_client_as_a_replica() -> Result<()> {
    let dir = Path::new(CLIENTS).join("javascript");
    run_as_admin(Command::new("node").arg("clients.mjs").current_dir(dir), "replica").await
}

async fn run_python(scenario: &str) -> Result<()> {
    run_as_admin(Command::new(python()?).arg(format!("{CLIENTS}/python/replicas.py")), scenario)
        .await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn pythons_libsql_as_a_replica() -> Result<()> {
    run_python("libsql_replica").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn tursos_sync_sdk() -> Result<()> {
    run_python("turso_replica").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn pythons_libsql_client() -> Result<()> {
    run_python("client").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn vectors_equal_those_of_libsql() -> Result<()> {
    run_python("vectors").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs libSQL's crate"]
async fn libsqls_rust_crate_as_a_replica() -> Result<()> {
    run_as_admin(&mut Command::new(libsql()?), "replica").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn drizzle() -> Result<()> {
    run_javascript("drizzle").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn prisma() -> Result<()> {
    run_javascript("prisma").await
}

/// Runs a migration tool on a database that has all of the node's own tables.
async fn run_migration(scenario: &str) -> Result<()> {
    let (secure, token) = start().await?;
    let mut admin = secure.as_admin().await?;
    admin.ok("PUT /db/shop/changes", "").await?;
    admin.with("idempotency-key", "first").rows("shop", "CREATE TABLE t(a); DROP TABLE t").await?;
    let mut command = Command::new("node");
    command.arg("migrations.mjs").current_dir(Path::new(CLIENTS).join("javascript"));
    run_hrana_on((secure, token), &mut command, scenario).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs javascript"]
async fn drizzle_kit_pushes_and_migrates() -> Result<()> {
    run_migration("drizzle-kit").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn prismas_migration_keeps_the_rows() -> Result<()> {
    run_migration("prisma-sql").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "javascript", ignore = "needs javascript")]
async fn payloads_migration_runs_on_each_transport() -> Result<()> {
    run_migration("payload-sql").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn knex_migrates_and_recovers() -> Result<()> {
    run_migration("knex").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn pythons_libsql_recovers() -> Result<()> {
    let mut command = Command::new(python()?);
    command.arg(format!("{CLIENTS}/python/recovery.py"));
    run_hrana(command.current_dir(format!("{CLIENTS}/../..")), "python-libsql").await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long, needs libSQL's crate"]
async fn libsqls_rust_crate() -> Result<()> {
    run_hrana(&mut Command::new(libsql()?), "crate").await
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(any(lacks = "go-dqlite", lacks = "python"), ignore = "needs go-dqlite and python")]
async fn dqlites_clients_in_go_and_python() -> Result<()> {
    let (mut secure, _) = start().await?;
    let servers = secure.cluster.servers();

    let dir = secure.file("");
    run(&mut secure, Command::new(go_clients()?).args([&servers, &dir, "secure"]), "secure")
        .await?;

    let mut command = Command::new(python()?);
    command.args([&format!("{CLIENTS}/python/clients.py"), &servers, "secure"]);
    run(&mut secure, command.current_dir(format!("{CLIENTS}/../..")), "secure").await?;
    Ok(())
}
