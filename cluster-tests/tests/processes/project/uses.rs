//! Correct uses that a guard could take for mistakes. Each must go through. Their inputs are in
//! `data/uses`.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use cluster_tests::commands::run;
use cluster_tests::{Cluster, Options};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::releases::stored::Members;
use super::releases::{data, quire, stdout};
use crate::protocols::Secure;

fn input(name: &str) -> String {
    format!("{}/data/uses/{name}", env!("CARGO_MANIFEST_DIR"))
}

async fn repeat(calls: &str) -> Result<()> {
    let mut members = Members::unpack(&data().join("0.15/cluster.tar.gz"))?;
    symlink(input(""), members.dir.path().join("uses"))?;
    members.start().await?;
    members.repeat(Path::new(&input(calls))).await
}

/// No word in a comment or a name, and no table of a library, stops a folder.
#[tokio::test]
async fn folders_migrate() -> Result<()> {
    repeat("migrations.jsonl").await
}

/// A value with a second reading is imported.
#[tokio::test]
async fn files_are_imported() -> Result<()> {
    repeat("imports.jsonl").await
}

/// A body or an option that asks for nothing else is ignored.
#[tokio::test]
async fn requests_are_answered() -> Result<()> {
    repeat("requests.jsonl").await
}

/// Restarts the only node with these flags. Returns the columns of the table `t` in `database`.
async fn gate(cluster: &mut Cluster, database: &str, flags: &[&str]) -> Result<Vec<String>> {
    cluster.stop(1)?;
    cluster.clear_flags(1);
    cluster.flag(1, &[&["--schema-database", database][..], flags].concat());
    cluster.restart(1)?;
    let database = cluster.client()?.database(database);
    Ok(database.query_as("SELECT name FROM pragma_table_info('t')", ()).await?)
}

/// The gate runs what only sounds like a way down, and leaves out a real down section.
#[tokio::test(flavor = "multi_thread")]
async fn a_gate_opens() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    for (name, columns) in [("helper-index", "a"), ("thumbs", "a b"), ("pair", "b")] {
        let found = gate(&mut cluster, name, &["--schema", &input(name)]).await?;
        assert_eq!(found.join(" "), columns, "{name}");
    }
    Ok(())
}

/// A gate takes over from goose. Its updates later reach goose's last number.
#[tokio::test(flavor = "multi_thread")]
async fn an_adopted_database_gets_each_update() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    run(&cluster, &["import", "shop", &input("adopted.sql")])?;
    let dir = cluster.scratch("schema");
    fs::create_dir(&dir)?;
    for (count, file) in (1..).zip(["0001_first.sql", "0002_b.sql", "0003_c.sql"]) {
        fs::copy(input(&format!("adopted/{file}")), Path::new(&dir).join(file))?;
        let flags = ["--schema", &dir, "--schema-baseline", "1"];
        assert_eq!(gate(&mut cluster, "shop", &flags).await?.len(), count);
    }
    Ok(())
}

/// Two customers each count their orders and add one. The second commits first.
#[tokio::test(flavor = "multi_thread")]
async fn two_customers_order_at_once() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    run(&cluster, &["import", "shop", &input("orders.sql")])?;
    run(&cluster, &["concurrent", "on", "shop"])?;
    let mut customers = [cluster.raw("shop").await?, cluster.raw("shop").await?];
    for (id, customer) in customers.iter_mut().enumerate() {
        customer.run("BEGIN").await?;
        customer.integer(&format!("SELECT count(*) FROM orders WHERE customer = {id}")).await?;
        customer.run(&format!("INSERT INTO orders(customer) VALUES({id})")).await?;
    }
    for customer in customers.iter_mut().rev() {
        customer.run("COMMIT").await?;
    }
    Ok(())
}

/// nginx asks with HTTP/1.0 over TLS. With little memory, 10 MB are too long for the node to hold.
#[tokio::test(flavor = "multi_thread")]
async fn long_answers_pass_a_proxy() -> Result<()> {
    let secure = Secure::start(Options::new(1).set("limits.memory", "16MiB")).await?;
    let ask = async |line: &str, body: &str| {
        let mut stream = secure.tls()?.dial(secure.cluster.address(1)).await?;
        let request = format!(
            "{line} HTTP/1.0\r\nAuthorization: Bearer {}\r\nAccept: application/x-ndjson\r\n\
             Content-Length: {}\r\n\r\n{body}",
            secure.admin.trim(),
            body.len()
        );
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;

        let mut head = Vec::new();
        stream.read_to_end(&mut head).await?;
        let end = head.windows(4).position(|four| four == b"\r\n\r\n").context("a head")?;
        let body = head.split_off(end + 4);
        let head = String::from_utf8(head)?;
        ensure!(head.contains(" 200 "), "{head}{}", String::from_utf8_lossy(&body));
        ensure!(body.len() < 1000 || !head.contains("content-length"), "the answer was held");
        anyhow::Ok(body)
    };
    for statement in fs::read_to_string(input("large.sql"))?.lines() {
        ask("POST /db/main/query", statement).await?;
    }

    let lines = String::from_utf8(ask("POST /db/main/query", "SELECT * FROM t").await?)?;
    ensure!(lines.lines().count() == 100 && lines.ends_with("}\n"));
    let backup = secure.cluster.scratch("main.db.zst");
    fs::write(&backup, ask("GET /db/main/backup", "").await?)?;
    stdout(quire()?.args(["backup", "verify", &backup])).map(drop)
}
