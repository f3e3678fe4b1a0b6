//! `quire migrate`, with folders as people and other tools write them.

mod objections;
mod once;
mod other_tools;
mod released;
mod rules;
mod teams;

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use cluster_tests::commands::{refused, run, warned};
use cluster_tests::{Cluster, quire_on, wait_for};
use serde_json::Value;

use crate::cli::import::{CLUSTER, ONE_NODE, integer, state};

/// Each later file appends a digit, so the number shows which files ran, and in which order.
const FIRST: &str = "-- café\nCREATE TABLE t(n);\nINSERT INTO t VALUES (1);\n";
const SECOND: &str = "UPDATE t SET n = n * 10 + 2;";
const THIRD: &str = "UPDATE t SET n = n * 10 + 3;";
const DOWN: &str = "DROP TABLE t;";
const TRACE: &str = "SELECT n FROM t";

/// Makes a folder that has exactly these files.
fn folder(cluster: &Cluster, name: &str, files: &[(&str, &str)]) -> Result<String> {
    let dir = cluster.scratch(&format!("migrate-{name}"));
    let _ = fs::remove_dir_all(&dir);
    for (file, sql) in files {
        let path = Path::new(&dir).join(file);
        fs::create_dir_all(path.parent().context("no parent")?)?;
        fs::write(path, sql)?;
    }
    Ok(dir)
}

/// Returns a text as editors save it.
pub fn twins(text: &str) -> [Vec<u8>; 5] {
    let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [
        text.replace('\n', " \t\n").into(),
        text.replace('\n', "\r").into(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.into(),
        text.trim_end().into(),
    ]
}

fn states(cluster: &Cluster, database: &str, dir: &str) -> Result<Vec<Value>> {
    let said = cluster.quire(&["migrate", "status", database, dir, "--json"])?.stdout;
    let lines = serde_json::Deserializer::from_slice(&said).into_iter::<Value>();
    lines.map(|line| Ok(line?["state"].take())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn files_run_once_and_a_look_changes_nothing() -> Result<()> {
    let (cluster, name) = (&*CLUSTER.get().await?, "m_once");
    let files = [("1_a.sql", FIRST), ("2_b.sql", "UPDATE t SET n = pow(n + 1, 2) + 8")];
    let dir = &folder(cluster, name, &files)?;
    assert_eq!(states(cluster, name, dir)?, ["pending"; 2]);
    let dry = ["migrate", name, dir, "--dry-run"];
    ensure!(run(cluster, &dry)?.contains("2_b.sql: would be applied"));
    ensure!(!cluster.client()?.databases().await?.contains(&name.to_owned()));
    refused(&cluster.quire(&["migrate", "status", dir])?, "status DATABASE DIR")?;
    let said = run(cluster, &["migrate", name, dir])?;
    assert_eq!(said, "1_a.sql: applied\n2_b.sql: applied\nm_once: created, up to date\n");

    let before = state(cluster, name).await?;
    assert_eq!(run(cluster, &["migrate", name, dir])?, "m_once: up to date\n");
    fs::write(format!("{dir}/3_c.sql"), THIRD)?;
    ensure!(run(cluster, &dry)?.starts_with("3_c.sql: would be applied"));
    assert_eq!(states(cluster, name, dir)?, ["applied", "applied", "pending"]);
    ensure!(run(cluster, &["migrate", name, dir, "status"])?.contains("pending"));
    assert_eq!(state(cluster, name).await?, before);

    for (out, back, end) in [("dump", "import", "db"), ("backup", "restore", "db.zst")] {
        let (file, copy) = (&format!("{dir}.{end}"), &format!("m_{back}"));
        run(cluster, &[out, name, file])?;
        run(cluster, &[back, copy, file])?;
        run(cluster, &["migrate", copy, dir])?;
        assert_eq!(integer(cluster, copy, "SELECT CAST(n AS INT) FROM t").await?, 123);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_names_of_other_tools_keep_their_order() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    for (at, names) in (0..).zip([
        "0000_a.sql 9-2fa.SQL 10_scale_down.sql README.md",
        "1.sql 20240101120000_b.sql 20240102120000_c.sql meta",
        "V1__a.sql V1.2__b.sql V1_10__c.sql U1__a.sql",
        "1_a.up.sql 2_b.up.sql 3_c.up.sql 2_b.DOWN.sql",
        "1_a_up.sql 2_b_up.sql 3_c_up.sql 3_c_down.sql",
        "0_init/migration.sql 1_b/migration.sql 2_c/migration.sql migration_lock.toml",
        "2024-01-09_a/up.sql 2024-01-10_b/up.sql 2024-02-01_c/up.sql 2024-02-01_c/down.sql",
    ]) {
        let mut files: Vec<_> = names.split(' ').zip([FIRST, SECOND, THIRD, DOWN]).collect();
        files.extend([("._1_a.sql", DOWN), ("1_a.sql~", DOWN)]);
        let name = &format!("m_names{at}");
        warned(&cluster.quire(&["migrate", name, &folder(cluster, name, &files)?])?, files[3].0)?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123, "{names}");
    }
    Ok(())
}

/// The up file of a pair is missing. In its place, the down file would drop the table.
#[tokio::test(flavor = "multi_thread")]
async fn a_down_file_without_its_up_file_is_refused() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_lone_down");
    for (first, unpaired) in [
        ("1_a.sql", "2_down.sql"),
        ("V1__a.sql", "R__a.rollback.sql"),
        ("R__seed.sql", "R__seed_rollback.sql"),
    ] {
        let dir = &folder(cluster, name, &[(first, FIRST), (unpaired, DOWN)])?;
        let words = format!("{unpaired}: its name is that of a down file");
        refused(&cluster.quire(&["migrate", name, dir])?, &words)?;
    }

    let files = [("1.4/01_sign_up.sql", FIRST), ("1.4/02_drill_down.sql", DOWN)];
    let dir = &folder(cluster, name, &files)?;
    warned(&cluster.quire(&["migrate", name, dir])?, "has a number of its own")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_down_section_never_runs() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_sections");
    let dir = &folder(cluster, name, &[("1.sql", FIRST)])?;
    for (number, text) in (2..).zip([
        "-- +goose Up\n-- +goose StatementBegin\n$;\n-- +goose StatementEnd\n-- +goose Down\n!",
        "-- migrate:up transaction:false\rBEGIN; $; END;\r-- migrate:down\rBEGIN; ! COMMIT;",
        "-- +migrate Down\n!\n-- +migrate Up\nSELECT 'up SQL query'; $",
        "-----\n-- Up\n-----\n$;\n-----\n-- Down\n-----\n!",
        "$\n---- create above / drop below ----\n!",
        "BEGIN IMMEDIATE; COMMIT; -- down\nBEGIN TRANSACTION; $; COMMIT;\n\u{1a}",
        "-- Revert: the last file\nSELECT 1;\n-- Down votes count\n-- Undo the discount\n$",
        "-- +micrate Up\n$;\n-- +micrate Down\n!",
        "-- +goose Up\n$;\n-- +gooseDown\n!",
        "-- +goose Up\nSELECT 1;\n-- Downgrade\n$;\n-- +goose Down\n!",
        "-- +goose Up\nSELECT 1;\n-- This rounds\n-- down to the cent.\n$;\n-- +goose Down\n!",
        "$ WHERE unicode('\r-- migrate:down\n') = 13",
    ]) {
        let sql = text.replace('$', "UPDATE t SET n = n + 1").replace('!', DOWN);
        fs::write(format!("{dir}/{number}.sql"), sql)?;
        let said = run(cluster, &["migrate", name, dir])?;
        assert_eq!(said.contains("without its down section"), text.contains('!'), "{text}");
        assert_eq!(integer(cluster, name, TRACE).await?, number, "{text}");
    }
    Ok(())
}

/// However an editor has saved a file, it stores the same rows and counts as the clean file. A file
/// whose text cannot be known is refused.
#[tokio::test(flavor = "multi_thread")]
async fn each_variant_of_a_file_gives_the_same_rows_or_is_refused() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let clean = "-- A table.\nCREATE TABLE t(n);\n-- A row.\nINSERT INTO t VALUES ('café');\n";
    let dir = &folder(cluster, "variants", &[("1_a.sql", clean)])?;
    let file = format!("{dir}/1_a.sql");

    for (number, twin) in twins(clean).iter().enumerate() {
        let name = &format!("m_variant{number}");
        fs::write(&file, twin)?;
        run(cluster, &["migrate", name, dir])?;
        assert_eq!(integer(cluster, name, "SELECT sum(n = 'café') FROM t").await?, 1);
        fs::write(&file, clean)?;
        assert_eq!(states(cluster, name, dir)?, ["applied"]);
    }

    let latin1: Vec<u8> = clean.chars().map(|c| c as u8).collect();
    let unmarked = clean.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (bytes, cause) in [(latin1, "line 4 is not UTF-8"), (unmarked, "without a byte order mark")]
    {
        fs::write(&file, bytes)?;
        refused(&cluster.quire(&["migrate", "m_no_variant", dir])?, cause)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_folder_is_named_and_changes_nothing() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_wrong");
    let dir = &folder(cluster, name, &[("1_a.sql", FIRST)])?;
    let migrate = || cluster.quire(&["migrate", name, dir]);
    run(cluster, &["migrate", name, dir])?;
    let before = state(cluster, name).await?;
    for twin in twins(FIRST) {
        fs::write(format!("{dir}/1_a.sql"), twin)?;
        assert_eq!(states(cluster, name, dir)?, ["applied"]);
    }
    for (file, sql, words) in [
        ("1_a.sql", "CREATE TABLE t(n, m);", "1_a.sql has changed after it was applied"),
        ("0_c.sql", THIRD, "0_c.sql is new, but comes before"),
        ("02_b.sql", THIRD, "02_b.sql has the same number as 2_b.sql"),
        ("seed.sql", THIRD, "seed.sql begins with no number"),
        ("3_c.sql.txt", THIRD, "3_c.sql.txt is no file that ends in .sql"),
        (".Down_Sections", "2_b.sql none", "rename it to down-sections"),
        ("3_c.go", "", "3_c.go has a number"),
        ("3_c.down.sql", DOWN, "3_c.down.sql: its name is that of a down file"),
        (
            "3.sql",
            "BEGIN;\r\rDROP TABLE u;\rEND",
            "no file was applied: 3.sql: statement 1 (line 3",
        ),
        ("3.sql", "\nBEGIN; DELETE FROM t;", "3.sql: the BEGIN in line 2 has no COMMIT"),
        ("3.sql", "BEGIN\nDELETE FROM t; COMMIT;", "3.sql: statement 1 (line 1"),
        ("3.sql", "DELETE FROM t;\n-- Down\nDROP TABLE t;", "3.sql: line 2 may begin a down"),
        ("3.sql", "-- Up\nSELECT 1;\n-- DOWN (rollback)\nDROP TABLE t;", "line 3 may begin"),
        ("3.sql", "-- Up\nSELECT 1;\n-- Down migration for t\nDROP TABLE t;", "line 3 may begin"),
        ("3.sql", "-- Up\nSELECT 1;\n-- Down drops t\nDROP TABLE t;", "line 3 may begin"),
        ("3.sql", "-- Up: add t\nSELECT 1;\n-- Down: drop t\nDROP TABLE t;", "line 3 may begin"),
        ("3.sql", "/* note\nDELETE FROM t;", "3.sql: the /* comment in line 1 is never closed"),
    ] {
        folder(cluster, name, &[("1_a.sql", FIRST), ("2_b.sql", SECOND), (file, sql)])?;
        refused(&migrate()?, words)?;
    }
    refused(&cluster.quire(&["migrate", "--dry-run", "m_absent", dir])?, "3.sql")?;
    fs::write(format!("{dir}/3.sql"), b"\n-- caf\xe9")?;
    refused(&migrate()?, "3.sql: line 2 is not UTF-8")?;
    folder(cluster, name, &[("2_b.sql", SECOND)])?;
    refused(&migrate()?, "1_a.sql was applied, but is missing")?;
    refused(&cluster.quire(&["migrate", "status", name, dir])?, "1_a.sql")?;
    assert_eq!(states(cluster, name, dir)?, ["missing", "pending"]);
    assert_eq!(state(cluster, name).await?, before);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_keeps_child_rows_and_is_checked() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_keys");
    let family = "CREATE TABLE p(id INTEGER PRIMARY KEY); INSERT INTO p VALUES (1), (2);
        CREATE TABLE c(id REFERENCES p ON DELETE CASCADE); INSERT INTO c VALUES (1), (2);";
    let bare = "CREATE TABLE q(id INTEGER PRIMARY KEY); INSERT INTO q SELECT id FROM p;
        DROP TABLE p; ALTER TABLE q RENAME TO p;";
    let whole = format!("PRAGMA foreign_keys=OFF; BEGIN; {bare} COMMIT; PRAGMA foreign_keys=ON;");
    let deferred = format!("PRAGMA defer_foreign_keys=ON; {whole}");
    let files = [("1.sql", family), ("2.sql", bare), ("3.sql", &whole), ("4.sql", &deferred)];
    let dir = &folder(cluster, name, &files)?;
    run(cluster, &["migrate", name, dir])?;
    for sql in [
        &bare.replace("FROM p", "FROM p LIMIT 1"),
        "PRAGMA defer_foreign_keys = ON; INSERT INTO c VALUES (9)",
        "CREATE TABLE d(id REFERENCES p DEFERRABLE INITIALLY DEFERRED); INSERT INTO d VALUES (9)",
    ] {
        fs::write(format!("{dir}/5.sql"), sql)?;
        refused(&cluster.quire(&["migrate", name, dir])?, "5.sql: FOREIGN KEY")?;
        refused(&cluster.quire(&["migrate", name, dir, "--dry-run"])?, "5.sql: FOREIGN KEY")?;
    }
    let copy = "CREATE TABLE q(id INTEGER PRIMARY KEY); INSERT INTO q SELECT id FROM p;";
    for (rest, words) in [
        ("ALTER TABLE p RENAME TO o; ALTER TABLE q RENAME TO p; DROP TABLE o", "FOREIGN KEY"),
        ("DROP TABLE p", "deletes or changes the rows of c"),
        (
            "DROP TABLE p; CREATE TABLE s AS SELECT * FROM q, c; DROP TABLE c",
            "deletes or changes the rows of c",
        ),
        ("DROP TABLE c; CREATE TABLE d(id REFERENCES o); INSERT INTO d VALUES (1)", "--no-foreign"),
        (
            "CREATE TABLE s AS SELECT * FROM c WHERE id = 2; DROP TABLE p;
             ALTER TABLE q RENAME TO p; INSERT INTO c SELECT * FROM s",
            "deletes or changes the rows of c",
        ),
        (
            "CREATE TABLE s AS SELECT count(*) FROM c; DROP TABLE p;
             ALTER TABLE q RENAME TO p; INSERT INTO c SELECT * FROM s",
            "deletes or changes the rows of c",
        ),
        (
            "DELETE FROM c; ALTER TABLE p RENAME TO o; ALTER TABLE q RENAME TO p; DROP TABLE o",
            "FOREIGN KEY of c without its table o",
        ),
        (
            "PRAGMA foreign_keys = OFF; DELETE FROM p; PRAGMA foreign_key_check",
            "a row of c lacks its row in p",
        ),
    ] {
        fs::write(format!("{dir}/5.sql"), format!("{copy} {rest}"))?;
        refused(&cluster.quire(&["migrate", name, dir])?, words)?;
    }
    let back =
        "DROP TABLE p; CREATE TABLE p(id INTEGER PRIMARY KEY); INSERT INTO p SELECT * FROM q";
    fs::write(format!("{dir}/5.sql"), copy)?;
    fs::write(format!("{dir}/6.sql"), back)?;
    for (number, select) in [(7, "* FROM c"), (8, "id FROM p WHERE id NOT IN (SELECT id FROM c)")] {
        let save = format!("DROP TABLE IF EXISTS q; CREATE TABLE s AS SELECT {select};");
        let sql = format!("{save} {bare} INSERT INTO c SELECT * FROM s; DROP TABLE s");
        fs::write(format!("{dir}/{number}.sql"), sql)?;
    }
    run(cluster, &["migrate", name, dir])?;
    assert_eq!(integer(cluster, name, "SELECT count(*) FROM c JOIN p USING (id)").await?, 2);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_database_takes_a_baseline() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_existing");
    let tables = format!("CREATE TABLE schema(x); CREATE TABLE nodes(x); {FIRST}");
    run(cluster, &["sql", "--create", name, &tables])?;
    let dir = &folder(cluster, name, &[("01_a.sql", FIRST), ("02_b.sql", SECOND)])?;
    refused(&cluster.quire(&["migrate", name, dir])?, "--baseline NUMBER")?;
    refused(&cluster.quire(&["migrate", name, dir, "--baseline", "7"])?, "no file has")?;
    for name in [name, "m_empty"] {
        run(cluster, &["migrate", name, dir, "--baseline", "1"])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 12);
    }
    Ok(())
}

/// Databases have this history. Never change the sample.
#[tokio::test(flavor = "multi_thread")]
async fn a_history_of_format_1_is_read() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_stored");
    let sample = "CREATE TABLE quire_migrations(file TEXT PRIMARY KEY NOT NULL,
            digest TEXT NOT NULL, applied_at INTEGER NOT NULL, format INTEGER NOT NULL);
        INSERT INTO quire_migrations VALUES ('1_a.sql', '962bf0de678b4177019639c7777b6be4', 86400, 1)";
    run(cluster, &["sql", "--create", name, sample])?;
    let dir = &folder(cluster, name, &[("001_renamed.sql", "CREATE TABLE \r\nt(n);\r\n")])?;
    ensure!(run(cluster, &["migrate", "status", name, dir])?.contains("1970-01-02T00:00:00Z"));
    run(cluster, &["sql", name, "UPDATE quire_migrations SET format = 2"])?;
    refused(&cluster.quire(&["migrate", name, dir])?, "a later quire")
}

/// Two deployments start at once, and the leader dies in the middle of a file.
#[tokio::test(flavor = "multi_thread")]
async fn two_commands_and_a_killed_leader_apply_each_file_once() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let slow = "WITH RECURSIVE r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r LIMIT 3000000)
        UPDATE t SET n = n * 10 + 2 WHERE (SELECT count(*) FROM r)";
    let dir = folder(&cluster, "db", &[("1.sql", FIRST), ("2.sql", slow), ("3.sql", THIRD)])?;
    let commands = [(); 2].map(|()| {
        let (servers, dir) = (cluster.servers(), dir.clone());
        tokio::task::spawn_blocking(move || quire_on(&servers, &["migrate", "db", &dir]))
    });
    let client = cluster.client()?;
    wait_for("the slow file to run", async || {
        let sessions = client.sessions().await?.sessions;
        let runs = sessions.iter().any(|it| it.statement.to_string().contains("RECURSIVE"));
        Ok((runs || commands[0].is_finished()).then_some(()))
    })
    .await?;
    cluster.kill(leader)?;
    for command in commands {
        let output = command.await??;
        ensure!(output.status.success(), "{output:?}");
    }
    assert_eq!(integer(&cluster, "db", TRACE).await?, 123);
    Ok(())
}
