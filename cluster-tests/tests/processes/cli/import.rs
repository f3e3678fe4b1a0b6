//! `quire import` and the shell's `.import`. Good files arrive unchanged. A bad file is refused in
//! one line, and changes nothing. The drill `import` has a large file, and kills.

mod dumps;
mod exports;
mod next_files;
mod parts;
mod refusals;
mod rows;
mod runs;
mod tables;
mod values;
mod variants;

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{printed, warned};
use cluster_tests::commands::{refused, refused_at_last, run};
use cluster_tests::raw::RawResponse;
use cluster_tests::{Cluster, Options, Shared, wait_for};
use quire_client::ReadLevel;
use rusqlite::Connection;
use tokio::task::JoinSet;

use crate::cli::real_input::{self};
use crate::protocols::{Events, Http};

/// The tests of backups and of whole databases use this cluster, too.
pub static CLUSTER: Shared = Shared::new(|| Options::new(3));

/// For the tests that only vary an input. They need no replication.
pub static ONE_NODE: Shared = Shared::new(|| Options::new(1));

/// Creates a table of about 30 pages. The sum of its column `n` is 1,000.
const ROWS: &str = "CREATE TABLE t(n, pad);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000)
    INSERT INTO t SELECT 1, printf('%0100d', i) FROM n;";

const SUM: &str = "SELECT sum(n) FROM t";

/// Checks that the node has answered with an error that contains `words`.
pub fn failed(said: &RawResponse, words: &str) -> Result<()> {
    let has_words = said.failure().is_some_and(|(_, message)| message.contains(words));
    ensure!(has_words, "expected `{words}`: {said:?}");
    Ok(())
}

/// Returns the id, the version and the digest of a database. Any change makes them differ.
pub async fn state(cluster: &Cluster, database: &str) -> Result<(u64, u64, u128)> {
    let digest = cluster.client()?.digest(database, false).await?;
    Ok((digest.database, digest.version, digest.value()))
}

pub async fn integer(cluster: &Cluster, database: &str, sql: &str) -> Result<i64> {
    let mut rows = cluster.client()?.database(database).query_as(sql, ()).await?;
    rows.pop().with_context(|| format!("{sql}: no row"))
}

/// Runs `sql` on the SQLite file `name`, with plain SQLite. Returns the file's path.
fn file(cluster: &Cluster, name: &str, sql: &str) -> Result<String> {
    let path = cluster.scratch(name);
    Connection::open(&path)?.execute_batch(&format!("PRAGMA synchronous = OFF; {sql}"))?;
    Ok(path)
}

fn overwrite(path: &str, at: u64, bytes: &[u8]) -> Result<()> {
    Ok(fs::File::options().write(true).open(path)?.write_all_at(bytes, at)?)
}

fn stock_dump(path: &str) -> Result<String> {
    printed(&Command::new("sqlite3").args([path, ".dump"]).output().context("sqlite3")?)
}

/// A newcomer brings a shop, a full-text index and an R-tree: each as a file, and as a dump of
/// sqlite3. All can be queried. Their copies from the cluster have the same dump as the originals.
#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn files_and_dumps_go_in_and_come_out_equal() -> Result<()> {
    const TEXTS: &str = "CREATE VIRTUAL TABLE note USING fts5(title, body);
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 500)
        INSERT INTO note SELECT 'note ' || i, 'it''s about w' || (i % 10) FROM n;";
    const BOXES: &str = "CREATE VIRTUAL TABLE box USING rtree(id, x0, x1, y0, y1);
        WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 500)
        INSERT INTO box SELECT i, i, i + 0.5, -i, i FROM n;";
    let (cluster, shop) = (CLUSTER.get().await?, real_input::script()?);
    for (kind, sql, query, expected) in [
        ("chinook", shop.as_str(), "SELECT count(*) FROM Track JOIN Album USING(AlbumId)", 3503),
        ("fts5", TEXTS, "SELECT count(*) FROM note WHERE note MATCH 'w7'", 50),
        ("rtree", BOXES, "SELECT count(*) FROM box WHERE x0 >= 100 AND x1 <= 200", 100),
    ] {
        let original = file(&cluster, &format!("{kind}.db"), &format!("BEGIN; {sql} COMMIT"))?;
        let (dump, script) = (stock_dump(&original)?, cluster.scratch(&format!("{kind}.sql")));
        ensure!(dump.ends_with("COMMIT;\n"), "sqlite3 cannot dump {kind}");
        fs::write(&script, &dump)?;
        for (name, source) in [(format!("{kind}-file"), original), (format!("{kind}-dump"), script)]
        {
            run(&cluster, &["import", &name, &source])?;
            assert_eq!(integer(&cluster, &name, query).await?, expected, "{name}");
            let copy = cluster.scratch(&format!("{name}.copy"));
            run(&cluster, &["dump", &name, &copy])?;
            let back = stock_dump(&copy)?;
            let differs = dump.lines().zip(back.lines()).find(|(a, b)| a != b);
            ensure!(back == dump, "{name} has another dump: {differs:?}");
        }
    }
    Ok(())
}

/// Files come from many programs. One is still open in WAL mode, with rows only in its `-wal`. One
/// has reserved bytes. Two have the smallest and the largest page size. All take writes afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn unusual_files_are_imported() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let open = Connection::open(cluster.scratch("wal.db"))?;
    open.execute_batch(&format!("PRAGMA journal_mode = WAL; {ROWS}"))?;
    assert_eq!(fs::metadata(cluster.scratch("wal.db"))?.len(), 4096, "the rows left the WAL");

    // Reserves 32 bytes in the only page of an empty file, and moves the end of its cell area.
    let reserved = file(&cluster, "reserved.db", "PRAGMA user_version = 1")?;
    overwrite(&reserved, 20, &[32])?;
    overwrite(&reserved, 105, &(4096_u16 - 32).to_be_bytes())?;
    file(&cluster, "reserved.db", ROWS)?;
    assert_eq!(fs::read(&reserved)?[20], 32);

    file(&cluster, "smallest.db", &format!("PRAGMA page_size = 512; {ROWS}"))?;
    file(&cluster, "largest.db", &format!("PRAGMA page_size = 65536; {ROWS}"))?;
    for (name, page_size) in
        [("wal", 4096), ("reserved", 4096), ("smallest", 512), ("largest", 65536)]
    {
        run(&cluster, &["import", name, &cluster.scratch(&format!("{name}.db"))])?;
        assert_eq!(integer(&cluster, name, "PRAGMA page_size").await?, page_size, "{name}");
        cluster.client()?.database(name).execute("INSERT INTO t SELECT * FROM t", ()).await?;
        assert_eq!(integer(&cluster, name, SUM).await?, 2000, "{name}");
        cluster.checkpoint(name).await?;
        run(&cluster, &["digest", "--deep", name])?;
    }
    Ok(())
}

/// An operator replaces a database several times, while clients read it on every member. No read
/// fails. Each read sees the old or the new database, and never an older one again.
///
/// A read that begins at the moment of a replacement must not get "not leader". A client of one
/// member does not retry that.
#[tokio::test(flavor = "multi_thread")]
async fn readers_see_the_old_or_the_new_database() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let path = file(&cluster, "read.db", ROWS)?;
    run(&cluster, &["import", "read", &path])?;
    // Waits until all members have the database.
    run(&cluster, &["digest", "read"])?;
    let client = cluster.client()?;
    let mut handles = vec![client.database("read")];
    for address in cluster.addresses() {
        handles.push(client.at(&address)?.database("read").read_level(ReadLevel::Local));
    }
    let (stop, mut readers, mut seen) = (Arc::new(AtomicBool::new(false)), JoinSet::new(), vec![]);
    for handle in handles {
        let (stop, last) = (stop.clone(), Arc::new(AtomicI64::new(0)));
        seen.push(last.clone());
        readers.spawn(async move {
            while !stop.load(Ordering::Relaxed) {
                let sum = handle.query_as::<i64>(SUM, ()).await?[0];
                let before = last.swap(sum, Ordering::Relaxed);
                ensure!(sum % 1000 == 0 && sum >= before, "{sum} after {before}");
            }
            Ok(())
        });
    }
    for round in 1..=5 {
        if round > 1 {
            file(&cluster, "read.db", "UPDATE t SET n = n + 1")?;
            run(&cluster, &["import", "--replace", "read", &path])?;
        }
        wait_for("all readers to see the new database", async || {
            readers.try_join_next().transpose()?.transpose()?;
            Ok(seen.iter().all(|last| last.load(Ordering::Relaxed) == round * 1000).then_some(()))
        })
        .await?;
    }
    stop.store(true, Ordering::Relaxed);
    readers.join_all().await.into_iter().collect()
}

/// A transaction is open while its database is replaced. The transaction ends with the reason, and
/// its row is not in the new database. An idle session continues with the new database.
#[tokio::test(flavor = "multi_thread")]
async fn a_replacement_ends_open_transactions() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let path = file(&cluster, "replaced.db", ROWS)?;
    let (mut idle, mut writer) = (cluster.raw("replaced").await?, cluster.raw("replaced").await?);
    idle.run("CREATE TABLE t AS SELECT 7 AS n").await?;
    refused(&cluster.quire(&["import", "replaced", &path])?, "use --replace")?;
    assert_eq!(idle.integer(SUM).await?, 7);

    writer.run("BEGIN; INSERT INTO t VALUES(1)").await?;
    run(&cluster, &["import", "--replace", "replaced", &path])?;
    failed(&writer.exec("COMMIT").await?, "was replaced")?;
    assert_eq!(idle.integer(SUM).await?, 1000);
    idle.run("INSERT INTO t(n) VALUES(1)").await?;
    run(&cluster, &["digest", "--deep", "replaced"]).map(drop)
}

/// An operator tries to import files that no node can use: over a database, and under a new name.
#[tokio::test(flavor = "multi_thread")]
async fn a_bad_file_is_refused_in_one_line_and_changes_nothing() -> Result<()> {
    const MODULE: &str = "CREATE TABLE t(n); PRAGMA writable_schema = ON;
        INSERT INTO sqlite_schema
        VALUES('table', 'v', 'v', 0, 'CREATE VIRTUAL TABLE v USING unheard(a)')";
    // The check must see every row of the schema, even one with a rowid below 1.
    const HIDDEN: &str = "CREATE TABLE _quire_requests(a); PRAGMA writable_schema = ON;
        UPDATE sqlite_schema SET rowid = -1";
    let cluster = CLUSTER.get().await?;
    run(&cluster, &["import", "kept", &file(&cluster, "kept.db", ROWS)?])?;
    let before = state(&cluster, "kept").await?;

    let letter = cluster.scratch("letter.db");
    fs::write(&letter, "Dear reader,\n".repeat(1000))?;
    let newer = file(&cluster, "newer.db", ROWS)?;
    overwrite(&newer, 18, &[3, 3])?;
    let broken = file(&cluster, "broken.db", ROWS)?;
    overwrite(&broken, 10 * 4096, &[0xFF; 4096])?;
    for (path, words) in [
        (letter, "is neither an SQLite database nor a dump"),
        (newer, "has a newer format"),
        (broken, "the file is damaged"),
        (file(&cluster, "module.db", MODULE)?, "no such module: unheard"),
        (file(&cluster, "foreign.db", "CREATE TABLE _quire_mine(a)")?, "_quire_mine"),
        (file(&cluster, "hidden.db", HIDDEN)?, "are reserved"),
    ] {
        let replace = ["import", "--replace", "--accept=lost-tables", "kept", &path];
        refused_at_last(&cluster.quire(&replace)?, words)?;
        refused(&cluster.quire(&["import", "never", &path])?, words)?;
    }
    assert_eq!(state(&cluster, "kept").await?, before);
    ensure!(!cluster.client()?.databases().await?.contains(&"never".to_owned()));
    Ok(())
}

/// An import compares indexes with their tables, because a stale index makes queries miss rows. The
/// operator can still insist, and can restore a backup of that database.
#[tokio::test(flavor = "multi_thread")]
async fn an_import_checks_as_much_as_integrity_check() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut http = Http::plain(cluster.address(1));
    let redefined = |name: &str, definition: &str| {
        let sql = format!(
            "CREATE TABLE t(a, b, c); CREATE INDEX i ON t(a); \
             INSERT INTO t VALUES(1, 2, NULL), (1, 3, NULL); PRAGMA writable_schema = ON; \
             UPDATE sqlite_schema SET sql = 'CREATE {definition}' \
             WHERE substr(sql, 8, 5) = substr(replace('{definition}', 'UNIQUE ', ''), 1, 5)"
        );
        file(&cluster, &format!("{name}.db"), &sql)
    };
    let stale = redefined("stale", "INDEX i ON t(b)")?;
    for (path, words) in [
        (stale.clone(), "run REINDEX"),
        (redefined("twice", "UNIQUE INDEX i ON t(a)")?, "remove the duplicates"),
        (redefined("null", "TABLE t(a, b, c NOT NULL)")?, "correct the rows"),
        (redefined("check", "TABLE t(a, b CHECK(b > 2), c)")?, "correct the rows"),
    ] {
        refused(&cluster.quire(&["import", "stale", &path])?, words)?;
        let reply = http.send_bytes("PUT /db/stale/file", fs::read(&path)?).await?;
        ensure!(reply.status == 400 && reply.text().contains(words), "{}", reply.text());
    }

    let backup = cluster.scratch("stale.zst");
    run(&cluster, &["import", "--no-check", "stale", &stale])?;
    run(&cluster, &["backup", "stale", &backup])?;
    warned(&cluster.quire(&["restore", "--replace", "stale", &backup])?, "run REINDEX")?;
    let reply = http.send_bytes("PUT /db/stale/backup?replace", fs::read(&backup)?).await?;
    ensure!(reply.status == 200 && reply.text().contains("run REINDEX"), "{}", reply.text());
    run(&cluster, &["sql", "stale", "REINDEX"])?;
    assert_eq!(integer(&cluster, "stale", "SELECT count(*) FROM t WHERE b = 2").await?, 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_database_still_records_its_changes() -> Result<()> {
    const KEPT: &str = "SELECT seconds FROM _quire_changes_kept";
    let cluster = CLUSTER.get().await?;
    let path = file(&cluster, "fed.db", ROWS)?;
    let [before, during] = ["fed-before.zst", "fed-during.zst"].map(|name| cluster.scratch(name));
    run(&cluster, &["import", "fed", &path])?;
    run(&cluster, &["backup", "fed", &before])?;
    run(&cluster, &["changes", "on", "fed", "--keep", "1h"])?;
    run(&cluster, &["backup", "fed", &during])?;
    run(&cluster, &["changes", "on", "fed", "--keep", "2h"])?;
    let mut http = Http::plain(cluster.address(2));
    for (command, source) in [("import", &path), ("restore", &before), ("restore", &during)] {
        let position = Events::open(&mut http, "fed", "now").await?.id;
        run(&cluster, &[command, "--replace", "fed", source])?;
        assert_eq!(integer(&cluster, "fed", KEPT).await?, 7200, "{source}");
        let gone = http.send(&format!("GET /db/fed/changes?after={position}"), "").await?;
        gone.refuses(410, "CHANGES_FORGOTTEN")?;
        run(&cluster, &["sql", "fed", "INSERT INTO t(n) VALUES(5)"])?;
        let gone = gone.json();
        let after = gone["position"].as_str().context("a position")?;
        let change = Events::open(&mut http, "fed", after).await?.next().await?;
        assert_eq!(change.context("a change")?["after"]["n"], 5);
        assert_eq!(integer(&cluster, "fed", SUM).await?, 1005);
    }
    run(&cluster, &["digest", "--deep", "fed"]).map(drop)
}

/// A user loads a CSV file with quotes into a new table. A second file lacks a column in its last
/// row, which comes after the first statement of the import. None of its rows stay.
#[tokio::test(flavor = "multi_thread")]
async fn a_csv_file_is_imported_whole_or_not_at_all() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let [good, short] = ["good.csv", "short.csv"].map(|name| cluster.scratch(name));
    fs::write(&good, "name,note\r\ntea,\"green, \"\"fine\"\"\"\r\nGröße,\"two\nlines\"\r\n")?;
    run(&cluster, &["sql", "--create", "csv", &format!(".import {good} item")])?;
    let all = "SELECT name || ':' || note FROM item ORDER BY rowid";
    let rows: Vec<String> = cluster.client()?.database("csv").query_as(all, ()).await?;
    assert_eq!(rows, ["tea:green, \"fine\"", "Größe:two\nlines"]);

    let before = state(&cluster, "csv").await?;
    fs::write(&short, "a,b\n".repeat(20_000) + "alone\n")?;
    for table in ["item", "new"] {
        let output = cluster.quire(&["sql", "csv", &format!(".import {short} {table}")])?;
        refused(&output, "line 20001 has 1 column")?;
    }
    assert_eq!(state(&cluster, "csv").await?, before);
    Ok(())
}
