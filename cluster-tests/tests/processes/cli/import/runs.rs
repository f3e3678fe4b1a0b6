//! What an import stores, and when: `--dry-run`, `--strict`, and commits in parts.

use std::fs::{self, File};
use std::io::Write as _;
use std::process::{Command, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::commands::{refused, refused_at_last, run};
use cluster_tests::{Cluster, Options, program};
use rusqlite::Connection;

use super::tables::{Desk, NEW, T};
use super::{ONE_NODE, ROWS, SUM, file, integer, state};

/// Checks that a command has succeeded, and has printed each of `words`.
fn shows(output: &Output, words: &[&str]) -> Result<()> {
    let all = [&output.stdout[..], &output.stderr].concat();
    let all = String::from_utf8_lossy(&all);
    let has_words = words.iter().all(|words| all.contains(words));
    ensure!(output.status.success() && has_words, "expected {words:?}: {all}");
    Ok(())
}

async fn exists(cluster: &Cluster, database: &str) -> Result<bool> {
    Ok(cluster.client()?.databases().await?.iter().any(|name| name == database))
}

/// A user tries a file first. The dry run shows the values as they would be stored, and each
/// note and refusal of the real run. Nothing changes.
#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_of_rows_shows_all_and_stores_nothing() -> Result<()> {
    let desk = Desk::new("tried").await?;
    let cluster = &desk.cluster;
    let tree = "CREATE TABLE t(id INTEGER PRIMARY KEY, up INT REFERENCES t)";
    run(cluster, &["sql", "tried", tree])?;
    let before = state(cluster, "tried").await?;

    let late = format!("id;up\n{}9;NA\n", (1..9).map(|id| format!("{id};1\n")).collect::<String>());
    for command in ["import --dry-run", ".import --empty-as-null --dry-run"] {
        let words = ["separator ';'", "│ 5  ┆ 1  │", "\"NA\" as NULL", "would"];
        shows(&desk.load(command, late.as_bytes())?, &words)?;
        refused_at_last(&desk.load(command, b"id,up\n1,1\n099,1\n")?, "line 3: \"099\"")?;
        refused_at_last(&desk.load(command, b"id,up\n1,1\n1,1\n")?, "line 3: UNIQUE")?;
        refused_at_last(&desk.load(command, b"id,up\n1,2\n2,7\n")?, "line 3: FOREIGN KEY")?;
    }
    shows(&desk.load("import --dry-run", br#"{"id":"4"}"#)?, &["JSON", "│ 4  │", "1 row into t"])?;
    assert_eq!(state(cluster, "tried").await?, before);

    let path = cluster.scratch("tried.csv");
    fs::write(&path, "Sites\n\nzip,a\n007,NULL\n")?;
    let import =
        |database, option| cluster.quire(&["import", database, &path, "--table=u", option]);
    for database in ["tried", "never-tried"] {
        shows(&import(database, "--dry-run")?, &["new table u(zip TEXT", "'007'", "as a title"])?;
        refused_at_last(&import(database, "--strict")?, "nothing was imported")?;
    }
    assert_eq!(state(cluster, "tried").await?, before);
    ensure!(!exists(cluster, "never-tried").await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dry_run_of_a_database_shows_its_tables_and_what_is_lost() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let dump = cluster.scratch("tried-whole.sql");
    fs::write(&dump, ROWS)?;
    run(&cluster, &["sql", "tried-whole", "CREATE TABLE other(a)"])?;
    let before = state(&cluster, "tried-whole").await?;

    for path in [file(&cluster, "tried-whole.db", ROWS)?, dump] {
        let new = cluster.quire(&["import", "--dry-run", "--strict", "never-whole", &path])?;
        shows(&new, &["table t: 1000 rows", "│ 1 ┆ '000", "would import"])?;
        let replace = cluster.quire(&["import", "--dry-run", "--replace", "tried-whole", &path])?;
        shows(&replace, &["would replace", "note: --replace removes tables", "(other)"])?;
        refused_at_last(&cluster.quire(&["import", "--dry-run", "tried-whole", &path])?, "exists")?;
    }
    assert_eq!(state(&cluster, "tried-whole").await?, before);
    ensure!(!exists(&cluster, "never-whole").await?);
    Ok(())
}

/// A program has its file open, with commits in the `-wal`. A pipe brings only the older rows, so
/// the import must refuse it.
#[tokio::test(flavor = "multi_thread")]
async fn a_pipe_or_a_link_cannot_bring_the_commits_of_a_wal() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let path = cluster.scratch("piped.db");
    let open = Connection::open(&path)?;
    open.execute_batch(&format!("{ROWS} PRAGMA journal_mode = WAL; INSERT INTO t VALUES(5, 0)"))?;
    let piped = |option: &str| {
        let mut command = Command::new(program()?);
        command.args(["import", "--server", &cluster.servers(), option, "piped", "-"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn()?;
        child.stdin.take().context("no pipe")?.write_all(&fs::read(&path)?)?;
        anyhow::Ok(child.wait_with_output()?)
    };

    refused_at_last(&piped("--replace")?, "the file is in WAL mode")?;
    ensure!(!exists(&cluster, "piped").await?);
    shows(&piped("--accept=wal")?, &["imported"])?;

    let link = cluster.scratch("linked.db");
    std::fs::hard_link(&path, &link)?;
    let linked = cluster.quire(&["import", "--replace", "piped", &link])?;
    refused_at_last(&linked, "nothing was changed")?;
    run(&cluster, &["import", "--strict", "--replace", "piped", &path])?;
    assert_eq!(integer(&cluster, "piped", SUM).await?, 1005);
    Ok(())
}

/// A program has crashed in a transaction. With `< FILE`, the import must not store half of it.
#[tokio::test(flavor = "multi_thread")]
async fn a_redirected_file_is_read_with_its_journal() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let used = cluster.scratch("used.db");
    let crashed = cluster.scratch("crashed.db");
    let open = Connection::open(&used)?;
    open.execute_batch(&format!("{ROWS} PRAGMA cache_size = 5; BEGIN; UPDATE t SET n = 2"))?;
    for end in ["", "-journal"] {
        fs::copy(format!("{used}{end}"), format!("{crashed}{end}"))?;
    }

    let mut command = Command::new(program()?);
    command.args(["import", "--server", &cluster.servers(), "crashed", "-"]);
    refused(&command.stdin(File::open(&crashed)?).output()?, "has an unfinished transaction")
}

/// An import in parts fails half-way. The user corrects the row and goes on as the message says.
/// Each row is stored once.
#[tokio::test(flavor = "multi_thread")]
async fn an_import_in_parts_can_be_resumed() -> Result<()> {
    let desk = Desk::new("parts").await?;
    let parts = "import --commit-every 2";
    run(&desk.cluster, &["sql", "parts", "CREATE TABLE t(n INTEGER CHECK(n > 0))"])?;
    let failed = desk.load(parts, b"n\n1\n2\n3\n4\n5\n-6\n7\n")?;
    refused_at_last(&failed, "the first 4 rows are stored, so go on with --resume 4")?;
    assert_eq!(integer(&desk.cluster, "parts", SUM).await?, 10);
    shows(&desk.load(&format!("{parts} --resume 4"), b"n\n1\n2\n3\n4\n5\n6\n7\n")?, &["3 rows"])?;
    assert_eq!(integer(&desk.cluster, "parts", SUM).await?, 28);

    // A refusal of the last part comes before the first commit.
    let strict = format!("{parts} --strict");
    desk.check(T, &strict, "name,qty\na,1\nb,2\nc,007\n", Err("nothing was imported")).await?;
    desk.check(NEW, &strict, "n\n1\n2\n3\n4\n", Ok(("1 2 3 4", ""))).await
}

/// Another client writes during a long import. The node rolls the import back, and the message must
/// say what helps.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_long_import_beside_a_writer_names_commits_in_parts() -> Result<()> {
    const COUNT: i64 = 600_000;
    let options =
        Options::new(1).set("timeouts.idle_writer", "1s").set("timeouts.transaction", "1s");
    let cluster = Cluster::start_with(options).await?;
    run(&cluster, &["sql", "busy", "CREATE TABLE t(n INTEGER, u UNIQUE); CREATE TABLE other(n)"])?;
    let path = cluster.scratch("busy.csv");
    let rows: String = (0..COUNT).map(|n| format!("1,u{}\n", n * 7919 % 1_000_003)).collect();
    fs::write(&path, format!("n,u\n{rows}"))?;

    let stop = Arc::new(AtomicBool::new(false));
    let database = cluster.client()?.database("busy");
    let stopped = stop.clone();
    let writer = tokio::spawn(async move {
        while !stopped.load(Ordering::Relaxed) {
            database.execute("INSERT INTO other VALUES(1)", ()).await?;
        }
        anyhow::Ok(())
    });

    let whole = cluster.quire(&["import", "busy", &path, "--table=t"])?;
    refused_at_last(&whole, "--commit-every ROWS, or raise the setting timeouts.transaction")?;
    run(&cluster, &["import", "busy", &path, "--table=t", "--commit-every=1000"])?;
    stop.store(true, Ordering::Relaxed);
    writer.await??;
    assert_eq!(integer(&cluster, "busy", SUM).await?, COUNT);
    Ok(())
}

/// A survey has 2,000 questions, and its header spells each name with other punctuation than the
/// table. Comparing each name with each column would be slow.
#[tokio::test(flavor = "multi_thread")]
async fn the_widest_header_is_matched_by_its_letters() -> Result<()> {
    let desk = Desk::new("wide").await?;
    let list = |of: fn(usize) -> String| (0..2000).map(of).collect::<Vec<_>>().join(",");
    let create = format!("CREATE TABLE t({})", list(|n| format!("answer_{n} INT")));
    run(&desk.cluster, &["sql", "wide", &create])?;
    let text = list(|n| format!("Answer-{}", 1999 - n)) + "\n" + &list(|n| n.to_string());
    shows(&desk.load("import --strict", text.as_bytes())?, &["imported 1 row"])?;
    assert_eq!(integer(&desk.cluster, "wide", "SELECT answer_3 FROM t").await?, 1996);
    Ok(())
}
