//! `quire history` shows what each notable commit did, so that an operator finds the wrong one.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{printed, run, warned};
use cluster_tests::{Cluster, Options};
use serde_json::{Value, json};

use super::{NO_CLUSTER, quire_with, start};
use crate::protocols::Http;

const FILL: &str = "INSERT INTO t(x) SELECT randomblob(1000) FROM generate_series(1, 6000)";

/// Returns the commits of `quire history --mode jsonl`.
fn commits(printed: &str) -> Result<Vec<Value>> {
    let mut rows = printed.lines().map(serde_json::from_str).collect::<Result<Vec<Value>, _>>()?;
    rows.retain(|row| row.get("changes").is_some());
    Ok(rows)
}

fn commit(all: &[Value], version: u64) -> Result<&Value> {
    all.iter().find(|it| it["version"] == version).with_context(|| format!("{version}: {all:?}"))
}

/// A DELETE of all rows must be in the list too, although SQLite frees their pages without writing
/// to them.
#[tokio::test(flavor = "multi_thread")]
async fn the_history_has_the_sql_and_the_tables() -> Result<()> {
    let (cluster, archive) = start(Options::new(1)).await?;
    let mut http = Http::plain(cluster.address(1));
    let changes = [
        "CREATE TABLE \"odd \u{1b}[2J\"(y)",
        "CREATE TABLE other(y UNIQUE)",
        "ALTER TABLE t ADD COLUMN note TEXT",
    ];
    for sql in changes.into_iter().chain([FILL, "DELETE FROM t"]) {
        http.rows("shop", sql).await?;
    }
    for _ in 0..12 {
        http.rows("shop", "INSERT INTO other VALUES(randomblob(20000))").await?;
        http.ok("POST /db/shop/archive", "").await?;
    }
    http.rows("shop", "DROP TABLE t").await?;

    let by_leader = run(&cluster, &["history", "shop", "--mode", "jsonl"])?;
    let alone = [&["history", "shop", &archive, "--mode", "jsonl"], &NO_CLUSTER[..]].concat();
    assert_eq!(commits(&printed(&quire_with(&alone, &[])?)?)?, commits(&by_leader)?);
    let all = commits(&by_leader)?;
    for (version, sql) in (2..).zip(changes).chain([(19, "DROP TABLE t")]) {
        assert_eq!(commit(&all, version)?["sql"], sql);
    }
    for version in [5, 6] {
        assert_eq!(commit(&all, version)?["tables"], "t");
        ensure!(commit(&all, version)?["pages"].as_u64() > Some(1400), "{all:?}");
    }
    let small = all.iter().filter(|it| it["changes"] == "rows" && it["version"].as_u64() > Some(6));
    assert_eq!(small.map(|it| &it["tables"]).collect::<Vec<_>>(), [&json!("other"); 8]);

    // People get their own clock, and scripts what they have always got.
    let zone = [("TZ".to_owned(), "IST-5:30".to_owned())];
    let shown = |mode| printed(&quire_with(&["history", "shop", &archive, "--mode", mode], &zone)?);
    let (table, csv) = (shown("table")?, shown("csv")?);
    ensure!(table.contains("+05:30") && !table.contains('\u{1b}'), "{table}");
    ensure!(csv.contains("Z,19,") && !csv.contains("+05:30"), "{csv}");
    Ok(())
}

fn any_file_has(dir: &Path, text: &str) -> Result<bool> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        let is_found = if path.is_dir() {
            any_file_has(&path, text)?
        } else {
            String::from_utf8_lossy(&std::fs::read(&path)?).contains(text)
        };
        if is_found {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Names of tables and columns can be secrets. Only the holder of the key may see them.
#[tokio::test(flavor = "multi_thread")]
async fn an_encrypted_archive_shows_its_sql_only_with_the_key() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let [archive, key] = ["archive", "key"].map(|name| cluster.scratch(name));
    run(&cluster, &["backup", "encrypt", run(&cluster, &["backup", "keygen", &key])?.trim()])?;
    run(&cluster, &["database", "create", "shop"])?;
    run(&cluster, &["archive", "on", "shop", &archive])?;
    run(&cluster, &["sql", "shop", "CREATE TABLE layoffs(name)"])?;

    for destination in [&[][..], &[archive.as_str()]] {
        let history = [&["history", "shop"], destination].concat();
        let without = cluster.quire(&history)?;
        warned(&without, "the archive is encrypted, so give its key")?;
        ensure!(printed(&without)?.contains("schema") && !printed(&without)?.contains("layoffs"));
        let with = run(&cluster, &[&history[..], &["--identity", &key]].concat())?;
        ensure!(with.contains("CREATE TABLE layoffs(name)"), "{with}");
    }
    ensure!(!any_file_has(Path::new(&archive), "layoffs")?);
    Ok(())
}

/// A tenant's admin gets a name that another tenant had before. The old schema is none of theirs.
#[tokio::test(flavor = "multi_thread")]
async fn a_role_on_a_name_does_not_show_the_sql_of_a_dropped_database() -> Result<()> {
    let (cluster, _) = start(Options::new(1)).await?;
    run(&cluster, &["sql", "shop", "CREATE TABLE earlier(x)"])?;
    run(&cluster, &["database", "drop", "shop"])?;
    run(&cluster, &["database", "create", "shop"])?;
    let mut http = Http::plain(cluster.address(1));
    http.ok("POST /db/shop/archive", "").await?;
    run(&cluster, &["sql", "shop", "CREATE TABLE own(x)"])?;
    run(&cluster, &["user", "add", "ann", "--role", "shop=admin"])?;
    let token = run(&cluster, &["user", "token", "ann"])?;
    run(&cluster, &["access", "on"])?;

    let mut ann = http.with("authorization", &format!("Bearer {}", token.trim()));
    ann.ok("POST /db/shop/archive", "").await?;
    let shown = ann.ok("GET /db/shop/archive?details", "").await?.to_string();
    ensure!(shown.contains("CREATE TABLE own") && !shown.contains("earlier"), "{shown}");
    assert_eq!(ann.send("GET /db/_quire/archive", "").await?.status, 403);
    Ok(())
}

/// The sample was written by 0.15, which knew nothing of these details.
#[test]
fn an_archive_of_an_earlier_release_shows_its_details_too() -> Result<()> {
    let samples = concat!(env!("CARGO_MANIFEST_DIR"), "/data/history");
    let key = format!("{samples}/sample.key");
    let history = ["history", "shop", samples, "--mode", "jsonl", "--identity", &key];
    let all = commits(&printed(&quire_with(&history, &[])?)?)?;
    assert_eq!(all.iter().map(|it| &it["tables"]).collect::<Vec<_>>(), [&json!("item"); 2]);
    Ok(())
}
