//! Scripts in `quire sql` and `quire import`. A script runs as a whole, or the command fails.

use std::fs::{self, File};
use std::process::{Command, Output, Stdio};

use anyhow::{Result, ensure};
use cluster_tests::commands::{refused, refused_at_last, run};
use cluster_tests::{Cluster, program};

use crate::cli::import::{CLUSTER, integer};

pub fn write(cluster: &Cluster, name: &str, text: &str) -> Result<String> {
    let path = cluster.scratch(name);
    fs::write(&path, text)?;
    Ok(path)
}

pub fn shell(cluster: &Cluster, database: &str) -> Result<Command> {
    let mut command = Command::new(program()?);
    command.args(["sql", "--server", &cluster.servers(), database]);
    Ok(command)
}

/// Gives a script to the shell in each way: as a file, as an argument, on standard input, by .read.
fn run_each_way(cluster: &Cluster, database: &str, script: &str) -> Result<[Output; 4]> {
    let path = write(cluster, &format!("{database}.sql"), script)?;
    Ok([
        cluster.quire(&["sql", database, "--file", &path])?,
        cluster.quire(&["sql", database, "--", script])?,
        shell(cluster, database)?.stdin(File::open(&path)?).output()?,
        cluster.quire(&["sql", database, &format!(".read {path}")])?,
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_with_a_part_that_has_no_effect_fails() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    run(&cluster, &["sql", "--create", "slips", "CREATE TABLE t(a)"])?;
    for (script, words) in [
        ("BEGIN TRANSACTION;\nINSERT INTO t VALUES(1);\n", "without COMMIT"),
        ("SAVEPOINT s; INSERT INTO t VALUES(1); DELETE FROM t WHERE 0;", "without COMMIT"),
        ("INSERT INTO t VALUES(1);\n/* first\nINSERT INTO t VALUES(2);\n", "in line 2 is never"),
        ("-- stock\rINSERT INTO t VALUES(1);\r", "in line 1 goes on after a carriage return"),
    ] {
        for output in run_each_way(&cluster, "slips", script)? {
            refused(&output, words)?;
        }
        let dump = write(&cluster, "slip.sql", &format!("CREATE TABLE t(a); {script}"))?;
        refused(&cluster.quire(&["import", "--replace", "slips", &dump])?, words)?;
    }
    let late = write(&cluster, "late.sql", "CREATE TABLE t(a);\n\nDELETE FROM t;\n/* ;\n")?;
    refused(&cluster.quire(&["import", "--replace", "slips", &late])?, "in line 4 is never")?;
    refused(&cluster.quire(&["sql", "slips", "BEGIN; DROP TABLE t;\n.quit"])?, "without COMMIT")?;
    refused(&cluster.quire(&["sql", "slips", "PRAGMA foreign_keys = OFF"])?, "no effect")?;
    let joined = ".mode csv; INSERT INTO t VALUES(1)";
    refused(&cluster.quire(&["sql", "slips", joined])?, "takes one argument")?;

    // The reader of the output has ended, as `head` does.
    for (rest, code) in [("SELECT 1", 0), ("INSERT INTO t VALUES(1)", 1)] {
        let script = format!(".mode csv\nSELECT * FROM generate_series(1, 500000); {rest}");
        let mut command = shell(&cluster, "slips")?;
        let mut child = command.arg(script).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        drop(child.stdout.take());
        assert_eq!(child.wait()?.code(), Some(code), "{rest}");
    }
    assert_eq!(integer(&cluster, "slips", "SELECT count(*) FROM t").await?, 0);

    let harmless = ".tables a/*\n.mode csv\rINSERT INTO t VALUES(1);\rBEGIN; SELECT 1; -- end\r";
    for output in run_each_way(&cluster, "slips", harmless)? {
        ensure!(output.status.success(), "{output:?}");
    }
    assert_eq!(integer(&cluster, "slips", "SELECT count(*) FROM t").await?, 4);
    Ok(())
}

/// The shell sends neighbouring writes together, and repeats them one by one after a failure.
#[tokio::test(flavor = "multi_thread")]
async fn a_write_before_a_failed_one_keeps_its_rowid() -> Result<()> {
    const SCRIPT: &str = "CREATE TABLE orders(id INTEGER PRIMARY KEY); CREATE TABLE line(o);
        INSERT INTO orders VALUES (7); BEGIN; COMMIT;
        INSERT INTO line VALUES (last_insert_rowid());
        INSERT INTO orders VALUES (8); INSERT INTO orders VALUES (7);";
    let cluster = CLUSTER.get().await?;
    refused_at_last(&cluster.quire(&["sql", "regrouped", SCRIPT])?, "UNIQUE")?;
    assert_eq!(integer(&cluster, "regrouped", "SELECT o FROM line").await?, 7);

    // No word of the statement shows the call in a default.
    let script = SCRIPT
        .replace("line(o)", "line(o DEFAULT (last_insert_rowid()))")
        .replace("VALUES (last_insert_rowid())", "DEFAULT VALUES");
    refused_at_last(&cluster.quire(&["sql", "defaulted", &script])?, "none of them has taken")?;
    assert_eq!(integer(&cluster, "defaulted", "SELECT count(*) FROM line").await?, 0);

    let view = "ATTACH ':memory:' AS m; CREATE VIEW m.last AS SELECT last_insert_rowid();";
    let script = SCRIPT.replace("VALUES (last_insert_rowid())", "SELECT * FROM m.last");
    let script = script.replace("BEGIN; COMMIT;", &format!("{view} BEGIN; COMMIT;"));
    refused_at_last(&cluster.quire(&["sql", "attached", &script])?, "none of them has taken")?;
    Ok(())
}

/// A script without BEGIN must give its rows ids in the order of commits. If the shell's own BEGIN
/// were concurrent under the setting, a reader that follows the ids would miss rows.
#[tokio::test(flavor = "multi_thread")]
async fn writes_that_go_together_are_no_concurrent_transaction() -> Result<()> {
    let cluster = cluster_tests::Cluster::start(1).await?;
    run(&cluster, &["sql", "shop", "CREATE TABLE t(id INTEGER PRIMARY KEY)"])?;
    run(&cluster, &["concurrent", "on", "shop"])?;

    // Only a concurrent transaction reserves its rowids, and leaves a gap if it is undone.
    let script = "INSERT INTO t DEFAULT VALUES; INSERT INTO t DEFAULT VALUES; DELETE FROM missing";
    refused_at_last(&cluster.quire(&["sql", "shop", script])?, "no such table")?;
    run(&cluster, &["sql", "shop", "INSERT INTO t DEFAULT VALUES; INSERT INTO t DEFAULT VALUES"])?;
    assert_eq!(integer(&cluster, "shop", "SELECT sum(id) FROM t").await?, 1 + 2 + 3 + 4);

    let metrics =
        crate::protocols::Http::plain(cluster.address(1)).send("GET /metrics", "").await?;
    ensure!(metrics.text().contains("quire_replays_total 0\n"), "{}", metrics.text());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_that_rebuilds_a_table_keeps_the_children() -> Result<()> {
    const FAMILY: &str = "PRAGMA foreign_keys = ON;
        CREATE TABLE parent(id INTEGER PRIMARY KEY);
        CREATE TABLE child(parent REFERENCES parent ON DELETE CASCADE);
        INSERT INTO parent VALUES (1); INSERT INTO child VALUES (1);";
    const REBUILD: &str = "CREATE TABLE parent_new(id INTEGER PRIMARY KEY, name TEXT);
        INSERT INTO parent_new(id) SELECT id FROM parent;
        DROP TABLE parent; ALTER TABLE parent_new RENAME TO parent; COMMIT;";
    let cluster = CLUSTER.get().await?;
    let right = format!("{FAMILY} PRAGMA foreign_keys=OFF; BEGIN; {REBUILD}");
    let right = write(&cluster, "rebuild.sql", &right)?;
    run(&cluster, &["import", "rebuilt-import", &right])?;
    run(&cluster, &["sql", "rebuilt-shell", "--file", &right])?;
    for name in ["rebuilt-import", "rebuilt-shell"] {
        let sql = "SELECT count(*) FROM child JOIN parent ON id = parent WHERE name IS NULL";
        assert_eq!(integer(&cluster, name, sql).await?, 1, "{name}");
    }
    let late = format!("{FAMILY} BEGIN; PRAGMA foreign_keys=OFF; {REBUILD}");
    let late = write(&cluster, "late-rebuild.sql", &late)?;
    refused(&cluster.quire(&["import", "rebuilt-late", &late])?, "before BEGIN")
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_script_with_a_create_statement_creates_its_database() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    for arguments in [
        &["sql", "--no-create", "first", "CREATE TABLE t(a)"][..],
        &["sql", "first", "SELECT 'CREATE TABLE t(a)' -- CREATE"],
        &["sql", "first", "CREATE TEMP TABLE t(a)"],
    ] {
        refused(&cluster.quire(arguments)?, "there is no database first")?;
    }
    refused(&cluster.quire(&["sql", "first", "CREATE TABLE t(a); /* x"])?, "never closed")?;
    for (table, notice) in [("t", "created the database first\n"), ("u", "")] {
        let output = cluster.quire(&["sql", "first", &format!("create table {table}(a)")])?;
        ensure!(output.status.success() && output.stderr == notice.as_bytes(), "{output:?}");
    }
    assert_eq!(run(&cluster, &["sql", "first", ".tables"])?, "t\nu\n");
    Ok(())
}

/// A file from elsewhere has a view for full-text search, and a value that no answer can hold.
#[tokio::test(flavor = "multi_thread")]
async fn an_imported_file_can_be_read_like_in_sqlite() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let path = cluster.scratch("large.db");
    rusqlite::Connection::open(&path)?.execute_batch(
        "PRAGMA synchronous = OFF;
         CREATE VIRTUAL TABLE doc USING fts5(body); INSERT INTO doc VALUES ('tea'), ('salt');
         CREATE VIEW hit AS SELECT body, bm25(doc) FROM doc WHERE doc MATCH 'tea';
         CREATE TABLE t(b); INSERT INTO t VALUES (zeroblob(70000000))",
    )?;
    run(&cluster, &["import", "large", &path])?;
    assert_eq!(integer(&cluster, "large", "SELECT count(*) FROM hit").await?, 1);
    let part =
        run(&cluster, &["sql", "--mode", "csv", "large", "SELECT substr(b, 1, 4) b FROM t"])?;
    assert_eq!(part, "b\r\n00000000\r\n");
    refused(&cluster.quire(&["sql", "large", "SELECT b FROM t"])?, "read it in parts")
}
