//! Dumps of any layout and encoding, compressed files, and pipes.

use std::fs::{self, File};
use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use cluster_tests::commands::{refused, run};
use cluster_tests::program;

use super::tables::utf16;
use super::{ONE_NODE, ROWS, SUM, file, integer, state};

const START: &str = "BEGIN;\nCREATE TABLE t(n, pad);\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_may_have_any_layout() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let (path, pad) = (cluster.scratch("layout"), "é;\n".repeat(30));
    let rows = vec![format!("(1,'{pad}')"); 1000];
    let insert = |between| format!("{START}INSERT INTO t VALUES{};COMMIT;", rows.join(between));
    for text in [
        format!("\n-- the shop\n{ROWS}").into_bytes(),
        format!(".dbconfig defensive off\r\n{ROWS}").into(),
        utf16(ROWS),
        format!("BEGIN; {ROWS}\nDELETE FROM sqlite_sequence;\nCOMMIT;").into(),
        insert(",").into(),
        insert("; INSERT INTO t VALUES").into(),
        insert("; -- ';\r\n/* ; */ INSERT INTO t VALUES").into(),
        format!("{START}INSERT INTO t VALUES(1000,'{}');COMMIT", pad.repeat(2000)).into(),
    ] {
        fs::write(&path, text)?;
        run(&cluster, &["import", "--replace", "layout", &path])?;
        assert_eq!(integer(&cluster, "layout", SUM).await?, 1000);
    }
    let (note, good) = ("DELETE FROM t; -- note\n", "INSERT INTO t VALUES(1,'a');\n");
    for (text, words) in [
        (format!("{START}{note}{note}DELETE FROM u; -- note\n"), "line 5: no such table"),
        (
            format!("{START}INSERT INTO t VALUES(1,'O'Brien');\n{good}COMMIT;"),
            "line 3: near \"Brien",
        ),
        (format!("{START}INSERT INTO t VALUES{},\n(1 2);", rows.join(",")), "line 30004: near"),
        (format!("{START}{good}INSERT INTO t VAL"), "cut short"),
        ("name,qty\ntea,1\n".to_owned(), "use --table"),
    ] {
        fs::write(&path, text)?;
        refused(&cluster.quire(&["import", "--replace", "layout", &path])?, words)?;
    }
    assert_eq!(integer(&cluster, "layout", SUM).await?, 1000);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stray_quote_is_found_before_the_dump_ends() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let mut command = Command::new(program()?);
    command.args(["import", "--server", &cluster.servers(), "stray", "-"]);
    let mut child = command.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let rest = "INSERT INTO t VALUES(1,'a');\n".repeat(100_000);
    let text = format!("{START}INSERT INTO t VALUES(1,'O'Brien');\n{rest}");
    assert!(child.stdin.take().unwrap().write_all(text.as_bytes()).is_err());
    refused(&child.wait_with_output()?, "line 3: near \"Brien")
}

#[tokio::test(flavor = "multi_thread")]
async fn each_format_may_be_compressed_and_come_through_a_pipe() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let source = file(&cluster, "packed.db", ROWS)?;
    run(&cluster, &["import", "packed", &source])?;
    for end in ["db", "SQL.GZ", "csv.zst", "jsonl.gz"] {
        let path = cluster.scratch(&format!("packed.{end}"));
        if end != "db" {
            run(&cluster, &["export", "packed", &path, "--table", "t"])?;
            refused(&cluster.quire(&["export", "packed", &path, "--table", "t"])?, "exists")?;
        }
        let table = ["csv.zst", "jsonl.gz"].contains(&end).then_some("--table=t");
        let import = |from: &str| {
            let mut command = Command::new(program()?);
            command.args(["import", "--server", &cluster.servers(), "unpacked", from]).args(table);
            anyhow::Ok(command.stdin(File::open(&path)?).output()?)
        };
        for from in [&path, "-"] {
            let output = import(from)?;
            assert!(output.status.success(), "{end}: {output:?}");
            assert_eq!(integer(&cluster, "unpacked", SUM).await?, 1000);
            run(&cluster, &["database", "drop", "unpacked"])?;
        }
        File::options().write(true).open(&path)?.set_len(fs::metadata(&path)?.len() - 3)?;
        refused(&import(&path)?, "cut short")?;
        assert!(!cluster.client()?.databases().await?.contains(&"unpacked".to_owned()));
    }
    Ok(())
}

/// The dump of a damaged database ends with ROLLBACK, which would lose a table. Others would store
/// NULL for a parameter, or round MySQL's decimals.
#[tokio::test(flavor = "multi_thread")]
async fn a_dump_loses_nothing_silently() -> Result<()> {
    const START: &str = "CREATE TABLE t(b BLOB, d DECIMAL(30, 10), u UUID, s TEXT);\n";
    let cluster = ONE_NODE.get().await?;
    let path = cluster.scratch("losing.sql");
    let import = |option| cluster.quire(&["import", "--replace", option, "losing", &path]);
    fs::write(&path, START)?;
    run(&cluster, &["import", "losing", &path])?;
    let before = state(&cluster, "losing").await?;

    for (sql, words) in [
        ("BEGIN; CREATE TABLE u(a);\nROLLBACK; -- due to errors", "the ROLLBACK in line 3"),
        ("INSERT INTO t(s) VALUES(:x);", "line 2: the parameter :x has no value"),
        ("UPDATE t SET s = ?;", "the parameter ? has no value"),
    ] {
        fs::write(&path, format!("{START}{sql}"))?;
        refused(&import("--no-check")?, words)?;
    }
    for (sql, kind) in [
        ("INSERT INTO t(d) VALUES (1),\n(2)", "cut"),
        ("/****** CORRUPTION ERROR *******/", "damaged"),
        ("/*!50001 CREATE VIEW v AS SELECT 1 */;", "mysql-comment"),
        (
            "INSERT INTO t(s) VALUES('a'); DROP TABLE IF EXISTS `T`; CREATE TABLE T(a);",
            "overwritten",
        ),
        ("CREATE TABLE u(a ANY); INSERT INTO u VALUES('007');", "lost-digits"),
        ("INSERT INTO t(b) VALUES(0x4865);", "hex-number"),
        ("INSERT INTO t VALUES(NULL, 12345678901234567.1234567891, NULL, NULL);", "lost-digits"),
        ("INSERT INTO t(s, d) VALUES('a,b', '12345678901234567.12');", "lost-digits"),
        ("INSERT INTO t(s) VALUES(00501);", "lost-digits"),
        ("INSERT INTO t(s) VALUES(1.10);", "lost-digits"),
        ("INSERT INTO t(u) VALUES('a'), ('12e3');", "lost-digits"),
    ] {
        fs::write(&path, format!("{START}{sql}"))?;
        refused(&import("--no-check")?, &format!("--accept {kind}"))?;
        let accepted = cluster.quire(&["import", "--dry-run", "--accept", kind, "never", &path])?;
        ensure!(accepted.status.success(), "{sql}: {accepted:?}");
    }
    assert_eq!(state(&cluster, "losing").await?, before);

    let floats = "INSERT INTO t(d, s) VALUES(0.10000000000000000555, '007'), (2.50, 7), (1e999, 0);
        CREATE TABLE pi(r REAL); INSERT INTO pi VALUES(3.14159265358979323846264338);";
    fs::write(&path, format!("{START}{floats}"))?;
    run(&cluster, &["import", "--replace", "--strict", "losing", &path])?;
    Ok(())
}

/// `mysqldump --hex-blob` writes bytes as SQLite writes integers. Without it, they are strings.
#[tokio::test(flavor = "multi_thread")]
async fn the_blobs_of_mysql_stay_blobs() -> Result<()> {
    const DUMP: &str = "-- MySQL dump 10.13
        CREATE TABLE `t`(a blob, b varbinary(16), c bit(8), d text);
        INSERT INTO `t` VALUES (0x48656C6C6F,0x00112233445566778899,0x05,0x41);
        INSERT INTO `t` VALUES ('a\\0c','123','\x01','B'),('',NULL,'\\0','C');";
    let cluster = ONE_NODE.get().await?;
    let path = cluster.scratch("hex-blobs.sql");
    fs::write(&path, DUMP)?;
    run(&cluster, &["import", "--strict", "--escapes", "hex-blobs", &path])?;

    let select = "SELECT concat_ws(' ', quote(a), quote(b), quote(c), quote(d)) FROM t";
    let rows: Vec<String> = cluster.client()?.database("hex-blobs").query_as(select, ()).await?;
    assert_eq!(
        rows,
        [
            "X'48656C6C6F' X'00112233445566778899' 5 'A'",
            "X'610063' X'313233' 1 'B'",
            "X'' NULL 0 'C'"
        ]
    );
    Ok(())
}

/// mydumper puts texts in double quotes.
#[tokio::test(flavor = "multi_thread")]
async fn the_escapes_of_mysql_count_in_double_quotes_too() -> Result<()> {
    const DUMP: &str = r#"-- MySQL dump 10.13
        CREATE TABLE `t`(a text);
        INSERT INTO `t` VALUES ("x\ny"),("C:\\"),("it\'s");
        INSERT INTO `t` VALUES ("a \"b\";"),('\"');"#;
    let cluster = ONE_NODE.get().await?;
    let path = cluster.scratch("double-quotes.sql");
    fs::write(&path, DUMP)?;
    refused(&cluster.quire(&["import", "double-quotes", &path])?, "use --escapes")?;
    run(&cluster, &["import", "--strict", "--escapes", "double-quotes", &path])?;

    let database = cluster.client()?.database("double-quotes");
    let rows: Vec<String> = database.query_as("SELECT a FROM t", ()).await?;
    assert_eq!(rows, ["x\ny", "C:\\", "it's", "a \"b\";", "\""]);
    Ok(())
}

/// SQLite would pass over a `-wal` beside a link. That of an older database would replace the
/// file's rows.
#[tokio::test(flavor = "multi_thread")]
async fn a_wal_that_sqlite_would_mistake_is_named() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let [open, target, link] =
        ["open.db", "target.db", "link.db"].map(|it| cluster.scratch(&format!("mistaken-{it}")));
    let connection = rusqlite::Connection::open(&open)?;
    connection
        .execute_batch("CREATE TABLE t(n); PRAGMA journal_mode = WAL; INSERT INTO t VALUES(1)")?;

    fs::copy(&open, &target)?;
    std::os::unix::fs::symlink(&target, &link)?;
    fs::copy(format!("{open}-wal"), format!("{link}-wal"))?;
    let output = cluster.quire(&["import", "mistaken", &link])?;
    refused(&output, "--accept wal")?;

    let plain = file(&cluster, "mistaken-plain.db", "CREATE TABLE t(n)")?;
    fs::copy(format!("{open}-wal"), format!("{plain}-wal"))?;
    refused(&cluster.quire(&["import", "mistaken", &plain])?, "is of another database")
}

/// `.dump` has numbered the rows anew, so the index would find `pear` for `apple`.
#[tokio::test(flavor = "multi_thread")]
async fn an_index_with_other_rowids_than_its_content_is_rebuilt() -> Result<()> {
    const DUMP: &str = "CREATE TABLE t(word); INSERT INTO t VALUES ('apple'), ('pear');
        CREATE VIRTUAL TABLE words USING fts5(word, content=t);
        INSERT INTO words(rowid, word) VALUES (2, 'apple'), (3, 'pear');";
    let cluster = ONE_NODE.get().await?;
    let path = cluster.scratch("stale-index.sql");
    fs::write(&path, DUMP)?;
    run(&cluster, &["import", "--strict", "stale_index", &path])?;
    assert_eq!(integer(&cluster, "stale_index", "SELECT rowid FROM words('apple')").await?, 1);

    // An index that only lacks rows may do so on purpose.
    fs::write(&path, DUMP.replace("(2, 'apple'), (3, 'pear')", "(1, 'apple')"))?;
    run(&cluster, &["import", "--replace", "stale_index", &path])?;
    assert_eq!(integer(&cluster, "stale_index", "SELECT count(*) FROM words('pear')").await?, 0);
    Ok(())
}

/// One old value is Latin-1. `--encoding` would garble the others, so it must not be the advice.
#[tokio::test(flavor = "multi_thread")]
async fn a_dump_of_sqlite3_with_other_bytes_points_to_its_file() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let path = cluster.scratch("mixed-bytes.sql");
    let start = "PRAGMA foreign_keys=OFF;\nCREATE TABLE t(a);\nINSERT INTO t VALUES('é'),('";
    fs::write(&path, [start.as_bytes(), b"\xe9');\n"].concat())?;
    let advice = "line 3 is not UTF-8: import the database file itself";
    refused(&cluster.quire(&["import", "mixed-bytes", &path])?, advice)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collation_of_android_is_named() -> Result<()> {
    let cluster = ONE_NODE.get().await?;
    let sql = "CREATE TABLE t(a COLLATE NOCASE, b COLLATE RTRIM); PRAGMA writable_schema = ON;
        UPDATE sqlite_schema SET sql = replace(sql, 'RTRIM', 'LOCALIZED')";
    let path = file(&cluster, "android.db", sql)?;
    refused(&cluster.quire(&["import", "--strict", "android", &path])?, "(LOCALIZED in t)")?;
    run(&cluster, &["import", "android", &path]).map(drop)
}
