//! Tests of the `quire schema` commands: `check`, `new`, `status` and `dump`.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::{Cluster, Options, program, wait_for};
use quire_client::params;

use super::fleet::{Builds, DATABASE, Fleet, OPEN, WORDS, waits_for};
use crate::cli::migrate::twins;

pub fn schema(arguments: &[&str], dir: &Path) -> Result<Output> {
    let mut command = Command::new(program()?);
    command.arg("schema").args(arguments).arg("--dir").arg(dir);
    Ok(command.stdin(Stdio::null()).output()?)
}

pub fn good(output: Output) -> Result<String> {
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{:?}: {said}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}

/// Returns the error line of a command that must fail with exit code 1.
pub fn bad(output: Output) -> Result<String> {
    ensure!(output.status.code() == Some(1), "{output:?}");
    ensure!(output.stdout.is_empty(), "{output:?}");
    let said = String::from_utf8(output.stderr)?;
    ensure!(said.lines().count() == 1, "{said}");
    Ok(said.trim_end().to_owned())
}

fn names(dir: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

#[test]
fn check_says_which_statement_is_wrong() -> Result<()> {
    let builds = Builds::new()?;
    let fine = builds.new_words()?;
    let level = "1 updates on top of the node's own 2, 2 API extensions: level (3, 2)";
    let said = good(schema(&["check"], &fine)?)?;
    assert_eq!(said, format!("{}: ok: {level}\n", fine.display()));

    let wrong = "CREATE TABLE a(n);\n\nINSERT INTO\n    absent VALUES (1);\n";
    let answers = "CREATE TABLE b(n);\nSELECT 1;\n";
    let unfinished = "CREATE TABLE c(n";
    for (name, sql, location, message) in [
        ("wrong", wrong, "statement 2 (line 3, `INSERT INTO`)", "no such table: absent"),
        ("answers", answers, "statement 2 (line 2, `SELECT 1;`)", "rows"),
        ("ends", "COMMIT;", "statement 1 (line 1, `COMMIT;`)", "transaction"),
        ("unfinished", unfinished, "statement 1 (line 1, `CREATE TABLE c(n`)", "incomplete input"),
    ] {
        let updates = [("0001_words.sql", WORDS), ("0002_more.sql", sql)];
        let said = bad(schema(&["check"], &builds.make(name, &[], &updates)?)?)?;
        ensure!(said.contains(&format!("0002_more.sql: {location}: ")), "{name}: {said}");
        ensure!(said.matches(message).count() == 1, "{name}: {said}");
    }
    Ok(())
}

#[test]
fn new_makes_the_next_file_and_never_overwrites_one() -> Result<()> {
    let builds = Builds::new()?;
    let dir = builds.0.path().join("app");
    for garbage in ["", " ", "a/b", "../a", "caf\u{e9}", "a;b"] {
        let said = bad(schema(&["new", garbage], &dir)?)?;
        ensure!(said.contains("letters, digits, _ - and . only"), "{garbage:?}: {said}");
        ensure!(!dir.exists(), "{garbage:?}: something was made");
    }
    let first = dir.join("0001_add_email.sql");
    assert_eq!(good(schema(&["new", "add email"], &dir)?)?, format!("{}\n", first.display()));
    std::fs::write(&first, WORDS)?;
    let second = good(schema(&["new", "add email"], &dir)?)?;
    assert_eq!(second, format!("{}\n", dir.join("0002_add_email.sql").display()));
    assert_eq!(std::fs::read_to_string(&first)?, WORDS);
    assert_eq!(names(&dir)?, ["0001_add_email.sql", "0002_add_email.sql"]);
    // The new file is an update without statements.
    ensure!(good(schema(&["check"], &dir)?)?.contains("level (4, 0)"));

    // Without file 0001 the numbering has a gap, so `schema new` refuses to add a file.
    std::fs::remove_file(&first)?;
    let said = bad(schema(&["new", "third"], &dir)?)?;
    ensure!(said.contains("0002_add_email.sql"), "{said}");
    assert_eq!(names(&dir)?, ["0002_add_email.sql"]);
    Ok(())
}

/// `check` fails for a directory in which a file, or a part of a file, would have no effect.
#[test]
fn check_names_what_would_be_skipped() -> Result<()> {
    let builds = Builds::new()?;
    let table = "CREATE TABLE b(n);";
    for (at, (file, sql, words)) in [
        ("0002_b.SQL", table, "0002_b.SQL"),
        ("0002_b.sql.txt", table, "0002_b.sql.txt"),
        ("0002_b", table, "0002_b"),
        ("b.Sql", table, "b.Sql"),
        ("extensions.txt", "more", "extensions.txt"),
        ("0002_b.sql", "/* a note\nCREATE TABLE b(n);", "comment"),
        ("0002_b.sql", "-- a note\rCREATE TABLE b(n);\r", "comment"),
        ("0002_b.sql", "CREATE TABLE b(n)\0 STRICT;", "NUL"),
        ("0002_b.sql", "PRAGMA foreign_key = OFF;", "no PRAGMA foreign_key"),
        ("0002_b.sql", "PRAGMA auto_vacuum = FULL;", "VACUUM"),
        ("0002_b.sql", "PRAGMA foreign_keys = OFF;", "ends with this file"),
        ("0002_b.sql", "CREATE TABLE b(n); PRAGMA foreign_keys(0)", "ends with this file"),
    ]
    .into_iter()
    .enumerate()
    {
        let dir = builds.make(&format!("b{at}"), &[], &[("0001_a.sql", WORDS), (file, sql)])?;
        let said = bad(schema(&["check"], &dir)?)?;
        ensure!(said.contains(file) && said.contains(words), "{file}: {said}");
    }
    let dir = builds.make("folder", &[], &[("0001_a.sql", WORDS)])?;
    std::fs::create_dir(dir.join("0002_b"))?;
    std::fs::write(dir.join("0002_b/up.sql"), table)?;
    ensure!(bad(schema(&["check"], &dir)?)?.contains("0002_b"));
    let new = schema(&["new", "c"], &dir)?;
    ensure!(!new.status.success() && !dir.join("0002_c.sql").exists(), "number 2 twice: {new:?}");

    let leftovers =
        ["._0001_a.sql", ".#0001_a.sql", "#0001_a.sql#", "0001_a.sql~", "0001_a.sql.orig"];
    let mut files = leftovers.map(|name| (name, "garbage")).to_vec();
    files.extend([("README.md", ""), ("extensions", "\u{feff}base\r\n")]);
    files.push(("0001_a.sql", "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;"));
    let said = good(schema(&["check"], &builds.make("fine", &[], &files)?)?)?;
    ensure!(said.contains("level (3, 1)"), "{said}");
    Ok(())
}

#[test]
fn dump_keeps_the_user_version_and_names_the_rows_that_it_omits() -> Result<()> {
    let builds = Builds::new()?;
    let updates = [("0001_a.sql", WORDS), ("0002_b.sql", "PRAGMA user_version = 7;")];
    let output = schema(&["dump"], &builds.make("rows", &[], &updates)?)?;
    let said = String::from_utf8(output.stderr.clone())?;
    ensure!(said.lines().count() == 1 && said.contains("words"), "{said}");
    ensure!(good(output)?.contains("\nPRAGMA user_version = 7;\n"));
    Ok(())
}

/// Three nodes get a build that rebuilds a parent table. The child rows must stay. The build also
/// has an unclosed comment that its author has settled.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_keep_child_rows() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    let tables = "CREATE TABLE parent(id INTEGER PRIMARY KEY);
        CREATE TABLE child(id REFERENCES parent ON DELETE CASCADE);
        INSERT INTO parent VALUES (1), (2), (3); INSERT INTO child VALUES (1), (2), (3);";
    fleet.database()?.execute_batch(tables).await?;
    let rebuild = "PRAGMA foreign_keys = OFF;
        CREATE TABLE copy(id INTEGER PRIMARY KEY, name); INSERT INTO copy(id) SELECT id FROM parent;
        DROP TABLE parent; ALTER TABLE copy RENAME TO parent;";
    let files = [
        ("0001_rebuild.sql", rebuild),
        ("0002_delete.sql", "DELETE FROM parent WHERE id = 3; /* unclosed\nDROP TABLE child;"),
        ("run-as-written", "0002_delete.sql"),
        ("extensions.txt", "more"),
    ];
    let build = fleet.builds.make("rebuild", &["base"], &files)?;
    fleet.upgrade_all(&build).await?;
    fleet.check_migrated(&[2, 3, 4]).await?;
    let database = fleet.cluster.client()?.database(DATABASE);
    assert_eq!(database.query_as::<i64>("SELECT id FROM child", ()).await?, [1, 2]);
    let log = fleet.cluster.log(1);
    ensure!(log.lines().any(|line| line.contains("WARN") && line.contains("extensions.txt")));
    Ok(())
}

/// Each node's copy of a build was saved by another editor, and so was its copy of a patch.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_twins_of_a_build_agree() -> Result<()> {
    let mut fleet = Fleet::old().await?;
    fleet.database()?.execute("CREATE TABLE patched(n)", ()).await?;
    let updates = twins("CREATE TABLE t(n);\nINSERT INTO t VALUES ('é');\n");
    let extensions = twins("# abilities\nbase\nmore\n");
    let patches = twins("INSERT INTO patched\nVALUES (1);\n");
    for id in [3, 2, 1] {
        let build = fleet.builds.make(&format!("twin{id}"), &[], &[])?;
        std::fs::write(build.join("0001_t.sql"), &updates[id - 1])?;
        std::fs::write(build.join("extensions"), &extensions[id - 1])?;
        std::fs::write(fleet.cluster.dir(id).join("patch.global.sql"), &patches[id - 1])?;
        fleet.upgrade(id, &build)?;
        fleet.wait_gate(id, &if id == 1 { OPEN.to_owned() } else { waits_for(id - 1) }).await?;
    }
    fleet.wait_open(&[1, 2, 3]).await?;
    let sql = "SELECT t.n FROM t, patched";
    assert_eq!(fleet.database()?.query_as::<String>(sql, ()).await?, ["é"]);

    let migrate = fleet.cluster.quire(&["migrate", DATABASE, &fleet.new.to_string_lossy()])?;
    ensure!(bad(migrate)?.contains("a schema gate manages this database"));
    Ok(())
}

#[test]
fn check_names_the_line_that_it_cannot_read() -> Result<()> {
    for (file, bytes, words) in [
        ("0001_a.sql", &b"\n-- caf\xe9"[..], "0001_a.sql: line 2 is not UTF-8: save"),
        ("extensions", b"base\r# caf\xe9", "extensions: line 2 is not UTF-8: save"),
        ("extensions", b"base\r\n\r\nMore", "extensions: line 3: Extension \"More\" is not"),
    ] {
        let dir = tempfile::tempdir()?;
        std::fs::write(dir.path().join(file), bytes)?;
        let said = bad(schema(&["check"], dir.path())?)?;
        ensure!(said.contains(words), "{said}");
    }
    Ok(())
}

/// Returns the statuses of nodes 1, 2, ... from `quire schema status --json`.
fn statuses(cluster: &Cluster) -> Result<Vec<serde_json::Value>> {
    let said = good(cluster.quire(&["schema", "status", "--json"])?)?;
    Ok(said.lines().map(serde_json::from_str).collect::<Result<_, _>>()?)
}

fn field<'a>(lines: &'a [serde_json::Value], key: &str) -> Vec<&'a str> {
    lines.iter().map(|line| line[key].as_str().unwrap_or("-")).collect()
}

/// `schema status` and `schema dump` work on a running cluster that keeps its schema in the
/// database `shop`. `schema status` shows a killed node as offline.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn status_and_dump_of_another_database_and_who_is_alive() -> Result<()> {
    let builds = Builds::new()?;
    let dir = builds.new_words()?;
    let mut options = Options::new(3).set("schema.dir", &dir.display().to_string());
    options.flags.extend(["--schema-database".to_owned(), "shop".to_owned()]);
    let mut cluster = Cluster::start_with(options).await?;
    wait_for("all gates to be open", async || {
        let lines = statuses(&cluster).unwrap_or_default();
        Ok((field(&lines, "gate") == [OPEN; 3]).then_some(()))
    })
    .await?;
    let lines = statuses(&cluster)?;
    assert_eq!(field(&lines, "name"), ["node-1", "node-2", "node-3"]);
    assert_eq!(field(&lines, "address"), cluster.addresses());
    assert_eq!(field(&lines, "status"), ["Online"; 3]);
    for (line, id) in lines.iter().zip(1..) {
        let numbers = ["id", "schema", "api_extensions"].map(|key| line[key].as_u64());
        assert_eq!(numbers, [Some(id), Some(3), Some(2)]);
    }
    let table = good(cluster.quire(&["schema", "status"])?)?;
    ensure!(table.matches("Online: fully operational").count() == 3, "{table}");
    ensure!(table.matches(OPEN).count() == 3, "{table}");

    // Only `shop` has the schema.
    let client = cluster.client()?;
    let shop = client.database("shop");
    assert_eq!(shop.query_as::<String>("SELECT word FROM words", params![]).await?, ["first"]);
    let none = "SELECT count(*) FROM sqlite_schema WHERE name = 'words'";
    let main = client.database("main");
    assert_eq!(main.query_as::<u64>(none, params![]).await?, [0]);
    let of_dir = good(schema(&["dump"], &dir)?)?;
    ensure!(of_dir.contains("CREATE TABLE words(n INTEGER PRIMARY KEY"), "{of_dir}");
    let dir = dir.display().to_string();
    let dump = ["schema", "dump", "--dir", &dir, "--database"];
    let of_cluster = good(cluster.quire(&[&dump[..], &["shop"]].concat())?)?;
    assert_eq!(of_dir, of_cluster);
    // The dump is complete: it runs on a database that has only the table `quire_schema`.
    rusqlite::Connection::open_in_memory()?.execute_batch(&format!(
        "CREATE TABLE quire_schema(id INTEGER PRIMARY KEY, version INTEGER, updated_at TEXT); {of_dir}"
    ))?;
    let said = bad(cluster.quire(&[&dump[..], &["main"]].concat())?)?;
    ensure!(said.contains("expected schema table to contain"), "{said}");

    shop.execute(
        "INSERT INTO quire_config(key, value) VALUES ('cluster.offline_threshold', '3')",
        params![],
    )
    .await?;
    let killed = if cluster.wait_for_leader().await? == 3 { 2 } else { 3 };
    cluster.kill(killed)?;
    let mut expected = ["Online"; 3];
    expected[killed - 1] = "Offline";
    wait_for("the node that was killed to be offline", async || {
        let lines = statuses(&cluster)?;
        let told = field(&lines, "status");
        for (told, expected) in told.iter().zip(expected) {
            ensure!(expected == "Offline" || told == &expected, "a node that lives is {told}");
        }
        Ok((told == expected).then_some(()))
    })
    .await?;
    let table = good(cluster.quire(&["schema", "status"])?)?;
    let line = table.lines().find(|line| line.contains(cluster.address(killed)));
    let line = line.context("no line of that node")?;
    ensure!(line.contains("Offline") && line.contains("does not answer"), "{table}");
    cluster.restart(killed)?;
    wait_for("it to be online again", async || {
        let lines = statuses(&cluster)?;
        Ok((field(&lines, "status") == ["Online"; 3]).then_some(()))
    })
    .await
}
