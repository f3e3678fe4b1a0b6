//! What an operator is told is true: health, probes, metrics, and the log.

mod names;
mod readiness;
mod slow_names;

use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::commands::run;
use cluster_tests::{Cluster, Options, wait_for};
use quire::internal::tls::Secret;
use quire_client::{Dial, TlsDial};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, date_time_ymd};

use crate::cli::import::failed;
use crate::protocols::{Http, Secure, logged};

#[derive(Clone, Copy, PartialEq)]
enum Health {
    Good,
    Warns,
    Fails,
}

/// Waits until `quire health` prints `words`, and checks that the probe and the metric agree.
async fn wait_for_health(cluster: &Cluster, kind: &str, health: Health, words: &str) -> Result<()> {
    wait_for(words, async || {
        let output = cluster.quire(&["health", "--strict"])?;
        let said = String::from_utf8([&output.stdout[..], &output.stderr].concat())?;
        let is_there = said.contains(words) && output.status.success() == (health == Health::Good);
        Ok(is_there.then_some(()))
    })
    .await?;
    // The command makes two requests, so the output that ended the wait may mix two states.
    let (plain, strict) = (cluster.quire(&["health"])?, cluster.quire(&["health", "--strict"])?);
    assert_eq!(plain.status.code(), Some(i32::from(health == Health::Fails)), "{plain:?}");
    assert_eq!(plain.stdout, strict.stdout);
    let mut http = Http::plain(cluster.address(1));
    let status = http.send("GET /readyz", "").await?.status;
    assert_eq!(status, if health == Health::Fails { 503 } else { 200 });
    let line = format!("quire_concerns{{kind=\"{kind}\"}} {}", u8::from(health != Health::Good));
    let metrics = http.send("GET /metrics", "").await?.text();
    ensure!(metrics.contains(&line), "{line}: {metrics}");
    Ok(())
}

/// The log grows while checkpoints fail, so the node must not say that it is healthy. The error
/// names the database.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn checkpoints_that_fail_or_are_blocked_show_until_one_succeeds() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut raw = cluster.raw("bad").await?;
    raw.run("CREATE TABLE t(a)").await?;
    cluster.checkpoint("bad").await?;
    let [file, obstacle] =
        ["bad.db", "bad.ckpt.tmp"].map(|name| cluster.dir(1).join("databases").join(name));
    fs::create_dir(&obstacle)?;
    raw.run("INSERT INTO t VALUES(1)").await?;
    wait_for_health(&cluster, "checkpoints", Health::Fails, "database bad (databases/bad.").await?;
    let log = cluster.log(1);
    let lines: Vec<_> = log.lines().filter(|line| line.contains("a checkpoint failed")).collect();
    ensure!(lines.len() == 1 && lines[0].contains("database bad"), "{log}");

    let flags = rusqlite::OpenFlags::SQLITE_OPEN_READ_ONLY;
    let reader = rusqlite::Connection::open_with_flags(file, flags)?;
    reader.execute_batch("BEGIN; SELECT * FROM t")?;
    fs::remove_dir(&obstacle)?;
    let words = "warning: another program reads the file of the database bad";
    wait_for_health(&cluster, "checkpoints", Health::Warns, words).await?;
    drop(reader);
    wait_for_health(&cluster, "checkpoints", Health::Good, "ok").await
}

/// A node starts with an expired certificate, and warns. It never takes one in place of a valid
/// one.
#[tokio::test(flavor = "multi_thread")]
async fn an_expired_certificate_is_refused_or_named_at_the_start() -> Result<()> {
    let (dir, key) = (tempfile::tempdir()?, KeyPair::generate()?);
    let file = |name: &str| dir.path().join(name).display().to_string();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;
    let write = |until: i32| {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()])?;
        params.not_after = date_time_ymd(until, 1, 1);
        fs::write(file("new.pem"), params.signed_by(&key, &authority)?.pem())?;
        anyhow::Ok(fs::rename(file("new.pem"), file("c.pem"))?)
    };
    fs::write(file("k.pem"), key.serialize_pem())?;
    write(2020)?;
    let options = Options::new(1).set("cert_file", &file("c.pem")).set("key_file", &file("k.pem"));
    let cluster = Cluster::start_with(options).await?;
    let words = "c.pem: its certificate expired at 2020-01-01T00:00:00Z; this node uses it";
    logged(&cluster, 1, words).await?;
    wait_for_health(&cluster, "certificates", Health::Warns, words).await?;
    write(2200)?;
    cluster.reload(1)?;
    wait_for_health(&cluster, "certificates", Health::Good, "ok").await?;
    write(2021)?;
    cluster.reload(1)?;
    logged(&cluster, 1, "expired at 2021-01-01T00:00:00Z; the old certificates stay").await?;
    wait_for_health(&cluster, "certificates", Health::Warns, "TLS files are refused").await?;
    TlsDial::new(authority.pem().as_bytes(), None)?.dial(cluster.address(1)).await?;
    let metrics = Http::plain(cluster.address(1)).send("GET /metrics", "").await?.text();
    ensure!(metrics.contains("quire_tls_reload_failures_total 1\n"), "{metrics}");
    Ok(())
}

/// A temporary table cannot grow beyond the budget, and the metric of free space counts it.
#[tokio::test(flavor = "multi_thread")]
async fn temporary_files_count_for_the_disk_budget() -> Result<()> {
    let cluster = Cluster::start_with(Options::new(1).set("limits.disk_budget", "100MiB")).await?;
    let mut http = Http::plain(cluster.address(1));
    let mut free_bytes = async || {
        let metrics = http.send("GET /metrics", "").await?.text();
        let line = metrics.lines().find_map(|line| line.strip_prefix("quire_disk_free_bytes "));
        anyhow::Ok(line.unwrap_or_default().parse::<f64>()?)
    };
    let (mut raw, mut other) = (cluster.raw("d").await?, cluster.raw("d").await?);
    raw.run("CREATE TABLE t(a); CREATE TEMP TABLE x(a)").await?;
    let fill =
        |rows| format!("INSERT INTO x SELECT zeroblob(1000000) FROM generate_series(1, {rows})");
    let before = free_bytes().await?;
    raw.run(&fill(20)).await?;
    let is_less = async || Ok((free_bytes().await? < before - 10e6).then_some(()));
    wait_for("less free space", is_less).await?;
    let said = raw.exec(&fill(150)).await?;
    failed(&said, "database or disk is full")?;
    assert_eq!(said.failure().map(|(code, _)| code), Some(13));
    // The failed statement gives its space back, although its session stays open.
    wait_for("free space", async || Ok((free_bytes().await? > 15e6).then_some(()))).await?;
    wait_for("a write", async || Ok(other.run("INSERT INTO t VALUES(1)").await.ok())).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_way_to_create_a_database_has_one_audit_line() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut http = Http::plain(cluster.address(1));
    for _ in 0..2 {
        cluster.raw("opened").await?;
        http.rows("main", "SELECT 1").await?;
        http.ok("PUT /db/put", "").await?;
    }
    run(&cluster, &["sql", "--create", "shell", "SELECT 1"])?;
    run(&cluster, &["database", "create", "command"])?;
    let log = cluster.log(1);
    for name in ["opened", "main", "put", "shell", "command"] {
        assert_eq!(log.matches(&format!("create the database {name}")).count(), 1, "{name}: {log}");
    }
    Ok(())
}

/// A bare `unexpected end of file` or `no answer yet` would not tell the operator what to do.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lacks_the_secret_says_so() -> Result<()> {
    let secure = Secure::start(Options::new(1)).await?;
    let (member, words) = (secure.cluster.address(1), "with the cluster's --secret-file");
    for flag in ["--join", "--cluster"] {
        let own = cluster_tests::free_address()?;
        let others = if flag == "--join" { member.to_owned() } else { format!("{member},{own}") };
        let mut node = names::Process::plain(&format!("--address {own} {flag} {others}"))?;
        node.logs(words).await?;
    }
    // With another secret, a founder names the cause too.
    fs::write(secure.file("other"), Secret::generate())?;
    let (own, other) = (cluster_tests::free_address()?, secure.file("other"));
    let words = format!("--address {own} --cluster {member},{own} --secret-file {other}");
    names::Process::plain(&words)?.logs("both nodes need the same secret").await
}
