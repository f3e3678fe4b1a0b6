//! A project's released folder creates its database. Its files cannot be edited any more.

use std::fs;

use anyhow::{Result, ensure};

use super::{DOWN, FIRST, SECOND, THIRD, TRACE, folder, states};
use crate::cli::import::{ONE_NODE, integer};
use cluster_tests::commands::{refused, run, warned};

/// One file leaves a child table without its parent, and a later one repairs that. The folder must
/// still be able to create a database.
#[tokio::test(flavor = "multi_thread")]
async fn a_later_file_may_repair_a_foreign_key() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let tables = "CREATE TABLE item(id INTEGER PRIMARY KEY);
        CREATE TABLE photo(item REFERENCES item ON DELETE CASCADE);";
    let rows = "INSERT INTO item VALUES (7); INSERT INTO photo VALUES (7);";
    let breaks = "ALTER TABLE item RENAME TO old; CREATE TABLE item(id INTEGER PRIMARY KEY, name);
        INSERT INTO item(id) SELECT id FROM old; DROP TABLE old;";
    let repairs = "ALTER TABLE photo RENAME TO old_photo; CREATE TABLE photo(item REFERENCES item);
        INSERT INTO photo SELECT * FROM old_photo; DROP TABLE old_photo;";

    for (name, rows, count) in [("m_repaired", "", 0), ("m_repaired_rows", rows, 1)] {
        let first = format!("{tables} {rows}");
        let dir = &folder(cluster, name, &[("1.sql", &first), ("2.sql", breaks), ("3.sql", "")])?;
        refused(&cluster.quire(&["migrate", name, dir])?, "2.sql: ")?;
        let lenient = ["migrate", name, dir, "--no-foreign-keys", "--dry-run"];
        warned(&cluster.quire(&lenient)?, "FOREIGN KEY")?;

        fs::write(format!("{dir}/4.sql"), repairs)?;
        run(cluster, &["migrate", name, dir])?;
        let photos = "SELECT count(*) FROM photo JOIN item ON item = id";
        assert_eq!(integer(cluster, name, photos).await?, count);
    }
    Ok(())
}

/// A file deletes two old orphans, and loses the parent of a third row. The count of orphans falls,
/// but the new one must be reported.
#[tokio::test(flavor = "multi_thread")]
async fn old_orphans_hide_no_new_one() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_orphans");
    let tables = "CREATE TABLE p(n PRIMARY KEY); CREATE TABLE t(n REFERENCES p);
        INSERT INTO p VALUES (1); INSERT INTO t VALUES (1), (8), (9)";
    let dir = &folder(cluster, name, &[("1.sql", tables)])?;
    run(cluster, &["migrate", name, dir, "--no-foreign-keys"])?;

    let repair = "PRAGMA foreign_keys = OFF; DELETE FROM t WHERE n > 1;";
    fs::write(format!("{dir}/2.sql"), format!("{repair} DELETE FROM p"))?;
    warned(&cluster.quire(&["migrate", name, dir, "--dry-run"])?, "1 rows of t lack their row")?;
    fs::write(format!("{dir}/2.sql"), repair)?;
    ensure!(cluster.quire(&["migrate", name, dir])?.stderr.is_empty());
    Ok(())
}

/// The files were written for SQLite's default, and insert a child before its parent.
#[tokio::test(flavor = "multi_thread")]
async fn files_can_run_without_foreign_keys() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_no_keys");
    let tables = "CREATE TABLE p(n PRIMARY KEY); CREATE TABLE t(n REFERENCES p)";
    let seeds = "INSERT INTO t VALUES (5); INSERT INTO p VALUES (5)";
    let dir = &folder(cluster, name, &[("1.sql", tables), ("2.sql", seeds)])?;
    refused(&cluster.quire(&["migrate", name, dir])?, "pass --no-foreign-keys")?;
    ensure!(cluster.quire(&["migrate", name, dir, "--no-foreign-keys"])?.stderr.is_empty());
    assert_eq!(integer(cluster, name, TRACE).await?, 5);
    Ok(())
}

/// Each of these forms is usual with some tool.
#[tokio::test(flavor = "multi_thread")]
async fn the_statements_of_other_tools_are_accepted() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_forms");
    let dir = &folder(cluster, name, &[("1.sql", FIRST)])?;
    for (number, (text, warning)) in (2..).zip([
        (
            "COMMIT; PRAGMA foreign_keys = OFF; BEGIN; $; COMMIT; PRAGMA foreign_keys = ON; BEGIN;",
            "",
        ),
        ("-- +goose NO TRANSACTION\n-- +goose Up\n$;\nVACUUM;", "VACUUM was skipped"),
        ("PRAGMA auto_vacuum = FULL; $", "auto_vacuum needs a VACUUM"),
        ("$; PRAGMA integrity_check; PRAGMA quick_check(5); PRAGMA optimize", ""),
        ("PRAGMA user_version; PRAGMA table_info(t); WITH a AS (SELECT 1) SELECT * FROM a; $", ""),
    ]) {
        fs::write(format!("{dir}/{number}.sql"), text.replace('$', "UPDATE t SET n = n + 1"))?;
        warned(&cluster.quire(&["migrate", name, dir])?, warning)?;
        assert_eq!(integer(cluster, name, TRACE).await?, number, "{text}");
    }

    let breaks_check = "CREATE TABLE u(n CHECK (n > 0)); PRAGMA ignore_check_constraints = ON;
        INSERT INTO u VALUES (0); PRAGMA ignore_check_constraints = OFF; PRAGMA integrity_check";
    for (sql, words) in [(breaks_check, "CHECK constraint"), ("COMMIT;", "remove BEGIN, COMMIT")] {
        fs::write(format!("{dir}/9.sql"), sql)?;
        refused(&cluster.quire(&["migrate", name, dir])?, words)?;
    }
    Ok(())
}

/// A project goes from days to timestamps and back. March must not run before the second of
/// January.
#[tokio::test(flavor = "multi_thread")]
async fn dates_of_different_widths_are_ordered_as_dates() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    for (at, names) in (0..).zip([
        "20240101_a.sql 20240102120000_b.sql 20240301_c.sql",
        "1_a.sql 20240102120000_b.sql 202401021300_c.sql",
        "20231231_a.sql 1704196800_b.sql 2024-03-01_c.sql",
        "20240101_235959_a.sql 20240102120000_b.sql 20240102_130000_c.sql",
    ]) {
        let name = &format!("m_dates{at}");
        let files: Vec<_> = names.split(' ').zip([FIRST, SECOND, THIRD]).collect();
        warned(
            &cluster.quire(&["migrate", name, &folder(cluster, name, &files)?])?,
            "by its date",
        )?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123, "{names}");
    }

    // A database that has applied them as numbers is not reordered.
    let name = "m_numeric";
    let dir = &folder(cluster, name, &[("20240101_a.sql", FIRST), ("20240301_c.sql", THIRD)])?;
    run(cluster, &["migrate", name, dir])?;
    fs::write(format!("{dir}/20240102120000_b.sql"), SECOND)?;
    run(cluster, &["migrate", name, dir])?;
    run(cluster, &["migrate", name, dir, "--numeric-order"])?;
    assert_eq!(run(cluster, &["migrate", name, dir])?, "m_numeric: up to date\n");
    assert_eq!(integer(cluster, name, TRACE).await?, 132);
    Ok(())
}

/// Two branches of a drizzle project each made a file with the next number.
#[tokio::test(flavor = "multi_thread")]
async fn the_journal_of_drizzle_orders_files_with_one_number() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_journal");
    let journal = r#"{"entries": [{"when": 1, "tag": "0000_a"}, {"when": 2, "tag": "0001_z"},
        {"when": 3, "tag": "0001_c"}]}"#;
    let files = [("meta/_journal.json", journal), ("0000_a.sql", FIRST), ("0001_z.sql", SECOND)];
    let dir = &folder(cluster, name, &files)?;
    refused(&cluster.quire(&["migrate", name, dir])?, "lists 0001_c.sql, which is missing")?;
    run(cluster, &["migrate", name, dir, "--skip", "0001_c.sql"])?;
    fs::write(format!("{dir}/0001_c.sql"), THIRD)?;
    run(cluster, &["migrate", name, dir])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    assert_eq!(states(cluster, name, dir)?, ["applied"; 3]);
    Ok(())
}

/// Flyway also runs the files in directories. They must not be left out with a mere "up to date".
#[tokio::test(flavor = "multi_thread")]
async fn files_in_a_directory_run_or_are_named() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_nested");
    let files = [
        ("V1__a.sql", FIRST),
        ("release-2/x/V2__b.sql", SECOND),
        ("V3__c.sql", THIRD),
        ("test/V4__d.sql", DOWN),
        ("undo/V3__c.sql", DOWN),
    ];
    let dir = &folder(cluster, name, &files)?;
    let words = "release-2/x/V2__b.sql, which is in a directory: pass --recursive";
    refused(&cluster.quire(&["migrate", name, dir])?, words)?;
    run(cluster, &["migrate", name, dir, "--recursive", "--skip", "test"])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);

    let name = "m_disordered";
    let files = [("1.0/V1__a.sql", FIRST), ("2.0/V5__c.sql", THIRD), ("3.0/V3__b.sql", SECOND)];
    let dir = &folder(cluster, name, &files)?;
    warned(&cluster.quire(&["migrate", name, dir])?, "3.0/V3__b.sql runs before 2.0/V5__c.sql")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);

    let name = "m_versions";
    let files = [("1.9/1_a.sql", FIRST), ("1.9/2_b.sql", SECOND), ("1.10/1_c.sql", THIRD)];
    let dir = &folder(cluster, name, &[&files[..], &[("old/5_d.sql", DOWN)]].concat())?;
    warned(&cluster.quire(&["migrate", name, dir])?, "old/5_d.sql is in a directory")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}

/// goose has run a migration in Go. With a baseline after it, the folder is accepted.
#[tokio::test(flavor = "multi_thread")]
async fn a_baseline_covers_a_migration_in_another_language() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_go");
    let dir = &folder(cluster, name, &[("1_a.sql", FIRST), ("2_b.go", ""), ("3_c.sql", THIRD)])?;
    run(cluster, &["sql", "--create", name, "CREATE TABLE t AS SELECT 12 AS n"])?;
    refused(&cluster.quire(&["migrate", name, dir, "--baseline", "1"])?, "2_b.go has a number")?;
    let said = run(cluster, &["migrate", name, dir, "--baseline", "2"])?;
    ensure!(said.contains("2_b.go: recorded, not run"), "{said}");
    assert_eq!(states(cluster, name, dir)?, ["applied"; 3]);
    assert_eq!(integer(cluster, name, TRACE).await?, 123);

    // A new database would lack its effect, so the user must say that this is all right.
    refused(&cluster.quire(&["migrate", "m_go_new", dir, "--baseline", "2"])?, "--skip 2_b.go")?;
    run(cluster, &["migrate", "m_go_new", dir, "--skip", "*.go"])?;
    assert_eq!(integer(cluster, "m_go_new", TRACE).await?, 13);
    Ok(())
}

/// Flyway's `R__` files run after the others, and again after each change.
#[tokio::test(flavor = "multi_thread")]
async fn a_repeatable_file_runs_when_it_has_changed() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_repeatable");
    let dir = &folder(cluster, name, &[("V1__a.sql", FIRST), ("R__view.sql", SECOND)])?;
    for _ in 0..2 {
        run(cluster, &["migrate", name, dir])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 12);
    }
    fs::write(format!("{dir}/V2__b.sql"), SECOND)?;
    fs::write(format!("{dir}/R__view.sql"), THIRD)?;
    assert_eq!(states(cluster, name, dir)?, ["applied", "pending", "pending"]);
    run(cluster, &["migrate", name, dir])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 1223);
    Ok(())
}

/// Databases have this history. Never change the sample.
#[tokio::test(flavor = "multi_thread")]
async fn a_history_of_format_2_is_read() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_stored_2");
    let sample = "CREATE TABLE quire_migrations(file TEXT PRIMARY KEY NOT NULL,
            digest TEXT NOT NULL, applied_at INTEGER NOT NULL, format INTEGER NOT NULL);
        INSERT INTO quire_migrations VALUES ('1_a.go', '', 86400, 2),
            ('R__t.sql', '962bf0de678b4177019639c7777b6be4', 86400, 2)";
    run(cluster, &["sql", "--create", name, sample])?;
    let dir = &folder(cluster, name, &[("1_a.go", ""), ("R__t.sql", "CREATE TABLE\nt(n);")])?;
    assert_eq!(states(cluster, name, dir)?, ["applied"; 2]);
    Ok(())
}

/// Flyway and goose fill placeholders. In a string, the placeholder itself must not be stored
/// silently.
#[tokio::test(flavor = "multi_thread")]
async fn a_placeholder_is_filled_or_named() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_placeholder");
    let bare = ("V1__a.sql", "CREATE TABLE t AS SELECT ${first-n} AS n -- ${unused}");
    let quoted = ("V2__b.sql", "-- +goose ENVSUB ON\nUPDATE t SET n = n + '${N}'");
    let text = ("V3__c.sql", "UPDATE t SET n = n + length('${x}')");
    let dir = &folder(cluster, name, &[bare, quoted, text])?;

    let mut command = vec!["migrate", name, dir];
    refused(&cluster.quire(&command)?, "pass --placeholder 'first-n=VALUE'")?;
    command.extend(["--placeholder", "first-n=100"]);
    refused(&cluster.quire(&command)?, "pass --placeholder 'N=VALUE'")?;
    command.extend(["--placeholder", "N=20"]);
    refused(&cluster.quire(&command)?, "V3__c.sql: the placeholder ${x} has no value")?;
    fs::write(format!("{dir}/run-as-written"), "V3__c.sql")?;
    command.extend(["--placeholder", "onwer=1"]);
    warned(&cluster.quire(&command)?, "no file has the placeholder \"onwer\"")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 124);

    fs::write(format!("{dir}/V4__d.sql"), text.1)?;
    refused(&cluster.quire(&command[..3])?, "V4__d.sql: the placeholder ${x} has no value")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 124);
    Ok(())
}

/// Released files have ambiguous comments. The user follows the message, and edits none.
#[tokio::test(flavor = "multi_thread")]
async fn an_ambiguity_is_settled_without_an_edit() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_settled");
    let sections = format!("-- +dbx Up\n{SECOND}\n-- +dbx Down\n{DOWN}");
    let prose = format!("-- round up\nSELECT 1;\n-- round down\n{THIRD}");
    let dir = &folder(cluster, name, &[("1.sql", FIRST), ("2.sql", &sections), ("3.sql", &prose)])?;
    for (lines, words) in [
        ("", "write `2.sql 3` (it does, and the rest"),
        ("2.sql 30", "cannot begin in line 30"),
        ("2.sql 3", "or `3.sql none` (it does not)"),
        ("# why\n2.sql", "line 2 must be a file's name, and then"),
        ("4.sql none", "line 1 names \"4.sql\", which is no file"),
    ] {
        fs::write(format!("{dir}/down-sections"), lines)?;
        refused(&cluster.quire(&["migrate", name, dir])?, words)?;
    }
    fs::write(format!("{dir}/down-sections"), "2.sql 3\r\n3.sql none\r\n")?;
    run(cluster, &["migrate", name, dir])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}

/// A wrong line in `down-sections` would cut the WHERE off a statement.
#[tokio::test(flavor = "multi_thread")]
async fn a_down_section_cannot_begin_inside_a_statement() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_cut");
    let second = ("2.sql", "DELETE FROM t\nWHERE n < 0;\nDROP TABLE t;\n");
    let dir = &folder(cluster, name, &[("1.sql", FIRST), second, ("down-sections", "2.sql 2")])?;
    refused(&cluster.quire(&["migrate", name, dir])?, "inside a statement")?;
    fs::write(format!("{dir}/down-sections"), "2.sql 3")?;
    run(cluster, &["migrate", name, dir])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 1);
    Ok(())
}

/// `--recursive` must not run the down files in `rollbacks`. A listed file must not silently lose
/// its value.
#[tokio::test(flavor = "multi_thread")]
async fn down_directories_do_not_run_and_an_unused_value_is_named() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_rollbacks");
    let files = [
        ("1_a.sql", "CREATE TABLE t AS SELECT length('${o}') AS n"),
        ("run-as-written", "1_a.sql"),
        ("rollbacks/2_b.sql", DOWN),
        ("down_migrations/3_c.sql", DOWN),
    ];
    let dir = &folder(cluster, name, &files)?;
    let command = ["migrate", name, dir, "--recursive", "--placeholder", "o=ann"];
    warned(&cluster.quire(&command)?, "stays text in spite of its value")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 4);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_that_may_hold_down_files_is_refused() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_numbered_down");
    for down in ["03_down", "9_data_rollback", "3.0/rollback_scripts"] {
        let file = format!("{down}/4_a.sql");
        let files = [("01_up/1_a.sql", FIRST), ("02_revert_b/up.sql", SECOND), (&file, DOWN)];
        let dir = &folder(cluster, name, &files)?;
        refused(&cluster.quire(&["migrate", name, dir, "--recursive"])?, "that of a down file")?;
        run(cluster, &["migrate", name, dir, "--recursive", "--skip", down])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 12);
    }
    Ok(())
}
