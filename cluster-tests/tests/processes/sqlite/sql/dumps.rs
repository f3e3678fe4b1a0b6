//! The output of `.dump` loads back equal: through `quire import`, `quire sql` and sqlite3.

use std::fs::File;
use std::io::{self, Read as _};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use cluster_tests::Cluster;
use cluster_tests::commands::{printed, refused, run};
use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use quire_base::sql::lexer::quoted;
use rusqlite::Connection;
use rusqlite::types::Value;

use super::shell::{shell, write};
use crate::cli::import::{ONE_NODE, integer};

const SCHEMA: &str = r#"PRAGMA user_version = 7; PRAGMA application_id = -5;
    CREATE TABLE v(plain, flag BOOLEAN, day DATETIME, real REAL, text TEXT);
    -- Older versions of SQLite store -0.0 only in a column without a type.
    INSERT INTO v(plain) VALUES (NULL), (-0.0);
    CREATE TABLE "a ""b"";
.c"("order", "", rowid, "é" AS ("order" + 1), twice AS ("order" * 2) STORED, "true");
    INSERT INTO "a ""b"";
.c"(oid, "order", "", rowid, "true") VALUES (-3, 1, 2, 3, 4), (-2, 5, 6, 7, 8), (9, 0, 0, 0, 0);
    CREATE TABLE child(parent REFERENCES counted, id INTEGER PRIMARY KEY DESC);
    CREATE TABLE counted(id INTEGER PRIMARY KEY AUTOINCREMENT, x ANY) STRICT;
    INSERT INTO counted VALUES (2, '007'), (50, 1); DELETE FROM counted WHERE id = 50;
    INSERT INTO child(oid, parent, id) VALUES (4, 2, 9), (5, 2, 11);
    CREATE TABLE "select"(k PRIMARY KEY, n) WITHOUT ROWID; INSERT INTO "select" VALUES ('k', 0);
    CREATE TRIGGER counts AFTER INSERT ON v BEGIN UPDATE "select" SET n = n + 1; END;
    CREATE VIEW seen AS SELECT 1 -- ends in a comment
    ; ANALYZE;"#;

const VIRTUAL: &str = "CREATE VIRTUAL TABLE note USING fts5(body, content='');
    INSERT INTO note(rowid, body) VALUES (4, 'green tea');
    CREATE TABLE note_mine(a);
    CREATE VIRTUAL TABLE box USING rtree(id, x0, x1); INSERT INTO box VALUES (3, 0.1, 2);";

/// Returns values. The flag says that a blob is to be stored as a text.
fn values() -> Vec<(Value, bool)> {
    let value = prop_oneof![
        Just(Value::Null),
        prop_oneof![any::<i64>(), 0..3_i64].prop_map(Value::Integer),
        any::<u64>().prop_map(|bits| Value::Real(f64::from_bits(bits))),
        any::<i32>().prop_map(|n| Value::Real(f64::from(n) / 1e7)),
        r"([\\nr'\n\r\x00\x1b\x9b;é]|x00|x5c|\PC){0,12}".prop_map(Value::Text),
        any::<Vec<u8>>().prop_map(Value::Blob),
    ];
    let all = prop::collection::vec((value, any::<bool>()), 1500);
    let mut all = all.new_tree(&mut TestRunner::default()).unwrap().current();
    let reals = [0.0, 5e-324, 37.7544632, f64::MAX, f64::INFINITY, f64::NEG_INFINITY];
    let controls = (0..33).map(|end| (0..end).map(char::from).collect::<String>() + "\\");
    let texts = controls.chain(["a\r\n\0".repeat(5000)]).map(Value::Text);
    let edges = texts.chain(reals.map(Value::Real)).chain([i64::MIN, i64::MAX].map(Value::Integer));
    all.extend(edges.map(|value| (value, false)));
    all
}

/// Describes a file: its header, its schema, and all rows with their rowids and types.
fn content(path: &str) -> Result<Vec<String>> {
    let sqlite = Connection::open(path)?;
    let own = "sqlite_schema WHERE name != 'sqlite_stat4' AND tbl_name NOT GLOB '_quire_*'";
    let mut queries = vec![
        "SELECT * FROM pragma_user_version, pragma_application_id".to_owned(),
        format!("SELECT name, rtrim(sql, char(10) || '*/') FROM {own} ORDER BY 1"),
    ];
    let mut tables =
        sqlite.prepare(&format!("SELECT name FROM {own} AND type = 'table' ORDER BY 1"))?;
    for name in tables.query_map([], |row| row.get::<_, String>(0))? {
        let name = quoted(&name?);
        let with_rowid = format!("SELECT oid, * FROM {name} ORDER BY 1");
        let has_rowid = sqlite.prepare(&with_rowid).is_ok();
        queries.push(if has_rowid { with_rowid } else { format!("SELECT * FROM {name}") });
    }
    let mut found = Vec::new();
    for query in queries {
        let mut statement = sqlite.prepare(&query)?;
        let mut rows = statement.query([])?;
        while let Some(row) = rows.next()? {
            let values: Vec<_> = (0_usize..).map_while(|at| row.get_ref(at).ok()).collect();
            found.push(format!("{query}: {values:?}"));
        }
    }
    Ok(found)
}

fn assert_equal(original: &str, copy: &str) -> Result<()> {
    let (expected, found) = (content(original)?, content(copy)?);
    assert_eq!(expected.iter().zip(&found).find(|(a, b)| a != b), None, "{copy}");
    assert_eq!(expected.len(), found.len(), "{copy}");
    Ok(())
}

/// Fills a database. Returns the paths of its SQLite file and of its dump.
fn dumped(cluster: &Cluster, name: &str, start: &str) -> Result<(String, String)> {
    let path = cluster.scratch(&format!("{name}.db"));
    let sqlite = Connection::open(&path)?;
    sqlite.execute_batch(&format!("{start}; BEGIN; {SCHEMA}"))?;
    sqlite.execute_batch("CREATE INDEX i ON v(flag) -- ends in a comment")?;
    sqlite.execute_batch("CREATE INDEX j ON v(day) /* never closed")?;
    let insert = "INSERT INTO v SELECT x, x, x, x, x
        FROM (SELECT iif(?2 AND typeof(?1) = 'blob', CAST(?1 AS TEXT), ?1) x)";
    for value in values() {
        sqlite.execute(insert, value)?;
    }
    sqlite.execute_batch("DELETE FROM v WHERE rowid IN (1, 40, 41); COMMIT")?;
    run(cluster, &["import", name, &path])?;
    let dump = run(cluster, &["sql", name, ".dump"])?;
    Ok((path, write(cluster, &format!("{name}.sql"), &dump)?))
}

#[tokio::test(flavor = "multi_thread")]
async fn any_values_and_schemas_come_back_equal() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let utf16 = "PRAGMA encoding = 'UTF-16be'";
    for (name, start) in [("dumped", ""), ("dumped-16", utf16), ("dumped-virtual", VIRTUAL)] {
        let (original, dump) = dumped(&cluster, name, start)?;
        let (imported, ran) = (format!("{name}-imported"), format!("{name}-ran"));
        let ways = [&["import", &imported, &dump][..], &["sql", &ran, "--file", &dump]];
        for way in &ways[..if start == VIRTUAL { 1 } else { 2 }] {
            let copy = cluster.scratch(&format!("{}.db", way[1]));
            run(&cluster, way)?;
            run(&cluster, &["dump", way[1], &copy])?;
            assert_equal(&original, &copy)?;
        }
    }
    let part = run(&cluster, &["sql", "dumped-virtual", ".dump note counted"])?;
    ensure!(!part.contains("note_mine") && !part.contains("box"), "{part}");
    run(&cluster, &["import", "dumped-part", &write(&cluster, "dumped-part.sql", &part)?])?;
    let query = "SELECT note.rowid + seq FROM note('tea'), sqlite_sequence";
    assert_eq!(integer(&cluster, "dumped-part", query).await?, 54);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(lacks = "sqlite3", ignore = "needs sqlite3")]
async fn sqlite3_loads_a_dump() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let (original, dump) = dumped(&cluster, "dumped-stock", VIRTUAL)?;
    let copy = cluster.scratch("dumped-stock-copy.db");
    printed(&Command::new("sqlite3").args(["-bail", &copy]).stdin(File::open(dump)?).output()?)?;
    assert_equal(&original, &copy)
}

/// A slow reader holds up a dump, while another client writes.
#[tokio::test(flavor = "multi_thread")]
async fn a_dump_shows_one_version_and_blocks_no_writer() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let sql = |text: &str| run(&cluster, &["sql", "dumped-busy", text]);
    sql("CREATE TABLE a AS SELECT zeroblob(200000); CREATE TABLE b AS SELECT 'old' x")?;
    let mut child = shell(&cluster, "dumped-busy")?.arg(".dump").stdout(Stdio::piped()).spawn()?;
    let mut out = child.stdout.take().context("no output")?;
    out.read_exact(&mut [0])?;
    sql("UPDATE b SET x = 'new'")?;
    ensure!(io::read_to_string(out)?.ends_with("INSERT INTO b VALUES('old');\nCOMMIT;\n"));
    ensure!(child.wait()?.success());

    let own = "BEGIN; UPDATE b SET x = 'own';\n.dump --data-only --preserve-rowids b\nCOMMIT";
    assert_eq!(sql(own)?, "INSERT INTO b(rowid,x) VALUES(1,'own');\n");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_dump_loads_and_a_failed_one_does_not() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let empty = run(&cluster, &["sql", "--create", "dumped-empty", ".dump"])?;
    run(&cluster, &["import", "dumped-empty-2", &write(&cluster, "dumped-empty.sql", &empty)?])?;
    let failed = cluster.quire(&["sql", "dumped-empty", ".dump typo"])?;
    refused(&failed, "no table matches typo")?;
    refused(&cluster.quire(&["sql", "dumped-empty", str::from_utf8(&failed.stdout)?])?, "ERROR")
}
