//! A file does what it does in SQLite and in its own tool, or it is refused.

use std::fs;

use anyhow::{Result, ensure};

use super::{DOWN, FIRST, SECOND, THIRD, TRACE, folder};
use crate::cli::import::{ONE_NODE, integer};
use cluster_tests::commands::{refused, run, warned};

/// Two files have one number. Even if the user skips the up file, the down file must not run.
#[tokio::test(flavor = "multi_thread")]
async fn the_twin_of_an_up_file_never_runs_in_its_place() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    for (at, (up, down)) in (0..).zip([
        ("2_b.sql", "2_b-down.sql"),
        ("2_b_forward.sql", "2_b_backward.sql"),
        ("2_up.sql", "2_dn.sql"),
    ]) {
        let name = &format!("m_twin{at}");
        let dir = &folder(cluster, name, &[("1_a.sql", FIRST), (up, SECOND), (down, DOWN)])?;
        let skipping = cluster.quire(&["migrate", name, dir, "--skip", up])?;
        refused(&skipping, "its name is that of a down file")?;
        refused(&skipping, &format!("the database {name} was created"))?;
        warned(&cluster.quire(&["migrate", name, dir])?, &format!("not run: {down}"))?;
        refused(&cluster.quire(&["migrate", name, dir, "--skip", up])?, "but is left out now")?;
        assert_eq!(integer(cluster, name, TRACE).await?, 12);
    }

    let files = [("1_a.sql", FIRST), ("2_create_u.sql", SECOND), ("2_drop_u.sql", DOWN)];
    let dir = &folder(cluster, "m_twins", &files)?;
    refused(&cluster.quire(&["migrate", "m_twins", dir])?, "leave that one out with --skip")
}

/// Pop keeps the files of several databases in one folder.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_for_another_database_is_named() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_dialects");
    let files =
        [("1_a.up.sql", FIRST), ("2_b.sqlite3.up.sql", SECOND), ("3_c.postgres.up.sql", THIRD)];
    let dir = &folder(cluster, name, &files)?;
    refused(&cluster.quire(&["migrate", name, dir])?, "--skip '*.postgres.up.sql'")?;

    warned(&cluster.quire(&["migrate", name, dir, "--skip", "*.postgres.up.sql"])?, "not run")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 12);
    Ok(())
}

/// A later pair of names makes an applied file look like a down file. That stops no run.
#[tokio::test(flavor = "multi_thread")]
async fn an_applied_file_is_not_judged_again() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_round_down");
    let dir = &folder(cluster, name, &[("1_a.sql", FIRST), ("2_round_down.sql", SECOND)])?;
    run(cluster, &["migrate", name, dir])?;
    fs::write(format!("{dir}/9_c_up.sql"), THIRD)?;
    fs::write(format!("{dir}/9_c_down.sql"), DOWN)?;
    run(cluster, &["migrate", name, dir])?;

    let new = "m_round_down_new";
    refused(&cluster.quire(&["migrate", new, dir])?, "write `2_round_down.sql none`")?;
    fs::write(format!("{dir}/down-sections"), "2_round_down.sql none")?;
    run(cluster, &["migrate", new, dir])?;
    for name in [name, new] {
        assert_eq!(integer(cluster, name, TRACE).await?, 123);
    }
    Ok(())
}

/// Each of these files would store NULL, or run SQL that its tool would not run.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_its_tool_would_change_is_refused() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_objections");
    let liquibase = format!("--liquibase formatted sql\n--changeset a:2 dbms:h2\n{DOWN}");
    let second = "V2__b.sql";
    for (sql, beside, words) in [
        ("UPDATE t SET n = :owner", None, "the parameter :owner would be NULL"),
        ("INSERT INTO t VALUES (last_insert_rowid())", None, "last_insert_rowid() in line 1"),
        ("UPDATE t SET n = changes()", None, "changes() in line 1 follows no such write"),
        ("UPDATE t SET n = $owner", None, "the parameter $owner would be NULL"),
        ("UPDATE t SET n = #owner", None, "the parameter # would be NULL"),
        ("UPDATE t SET n = ? RETURNING n", None, "the parameter ? would be NULL"),
        ("-- +goose ENVSUB ON\nUPDATE t SET n = '$N'", None, "the placeholder $N has no value"),
        ("-- !Ups\nUPDATE t SET n = 'a;;b';\n-- !Downs", None, "Play's escape"),
        (&liquibase, None, "condition of Liquibase"),
        ("-- atlas:txtar\n-- checks.sql --\nSELECT 0;\nDELETE FROM t;", None, "archive of Atlas"),
        ("SAVEPOINT a; ROLLBACK TO a;\nROLLBACK TO b;", None, "line 2 names no savepoint"),
        (
            "UPDATE t SET n = '{{.n}}';\n---- create above / drop below ----",
            None,
            "tern's template",
        ),
        (DOWN, Some(("V2__b.sql.conf", "shouldExecute=false")), "pass --skip V2__b.sql;"),
    ] {
        let mut files = vec![("V1__a.sql", FIRST), (second, sql)];
        files.extend(beside);
        let dir = &folder(cluster, name, &files)?;
        refused(&cluster.quire(&["migrate", name, dir, "--skip", "*.conf"])?, words)?;
        run(cluster, &["migrate", name, dir, "--skip", second])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 1);
    }

    let settings = ("V2__b.sql.conf", "executeInTransaction = false");
    let sql = "WITH c(i) AS (SELECT 12) UPDATE t SET n = (SELECT i FROM c) RETURNING n";
    let dir = &folder(cluster, name, &[("V1__a.sql", FIRST), (second, sql), settings])?;
    run(cluster, &["migrate", name, dir])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 12);
    Ok(())
}

/// goose keeps the text after `ENVSUB OFF`, and Flyway repeats a file for a new value.
#[tokio::test(flavor = "multi_thread")]
async fn placeholders_are_filled_as_their_tools_do() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_values");
    let goose = "-- +goose Up\nCREATE TABLE t(n, text); INSERT INTO t VALUES (0, '${V}');
        -- +goose ENVSUB ON\nUPDATE t SET text = text || ' ${V} $V $.a ';
        -- +goose ENVSUB OFF\nUPDATE t SET text = text || '${V}';";
    let repeatable = ("R__rate.sql", "UPDATE t SET n = n * 10 + '${V}'");
    let dir = &folder(cluster, name, &[("1.sql", goose), repeatable])?;
    for value in ["V=5", "V=5", "V=6"] {
        run(cluster, &["migrate", name, dir, "--placeholder", value])?;
    }
    refused(&cluster.quire(&["migrate", name, dir])?, "pass --placeholder 'V=VALUE'")?;
    let query = "SELECT n FROM t WHERE text = '${V} 5 5 $.a ${V}'";
    assert_eq!(integer(cluster, name, query).await?, 56);
    Ok(())
}

/// Two files use a temporary table of one name. The second must not see the rows of the first, even
/// when both run together.
#[tokio::test(flavor = "multi_thread")]
async fn a_temporary_table_ends_with_its_file() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_temporary");
    let adds = |digit: u8| {
        format!(
            "CREATE TEMP TABLE IF NOT EXISTS ids(id INTEGER PRIMARY KEY AUTOINCREMENT);
             CREATE VIRTUAL TABLE temp.words USING fts5(word); INSERT INTO ids VALUES ({digit});
             UPDATE t SET n = n * 10 + (SELECT sum(id) FROM ids);
             CREATE TEMP TRIGGER stop BEFORE UPDATE ON t BEGIN SELECT RAISE(IGNORE); END;"
        )
    };
    let files = [("1.sql", FIRST), ("2.sql", &adds(2)), ("3.sql", &adds(3))];
    let dir = &folder(cluster, name, &files)?;
    run(cluster, &["migrate", name, dir])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);

    fs::write(format!("{dir}/4.sql"), "CREATE TEMP TABLE shared AS SELECT 4 AS id")?;
    fs::write(format!("{dir}/5.sql"), "UPDATE t SET n = n * 10 + (SELECT id FROM shared)")?;
    refused(&cluster.quire(&["migrate", name, dir])?, "add the line `4.sql`")?;
    fs::write(format!("{dir}/run-as-written"), "4.sql")?;
    run(cluster, &["migrate", name, dir])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 1234);
    Ok(())
}

/// The second file has ended its own savepoint. It must not roll back to that of the first file.
#[tokio::test(flavor = "multi_thread")]
async fn no_file_undoes_an_earlier_one() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_savepoints");
    let first = "CREATE TABLE t(n); SAVEPOINT a; INSERT INTO t VALUES (1);";
    for end in ["RELEASE a", "RELEASE b", "ROLLBACK TO b"] {
        let second = &format!("SAVEPOINT b; SAVEPOINT a; {end};\nROLLBACK TO a;");
        let dir = &folder(cluster, name, &[("1_a.sql", first), ("2_b.sql", second)])?;
        refused(&cluster.quire(&["migrate", name, dir])?, "line 2 names no savepoint")?;
    }
    Ok(())
}

/// The file only seems to save the child rows. If the rebuild fired the cascade, rows would be
/// lost.
#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_that_seems_to_save_rows_loses_none() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let family = "CREATE TABLE p(id INTEGER PRIMARY KEY); INSERT INTO p VALUES (1);
        CREATE TABLE c(id INTEGER PRIMARY KEY, p REFERENCES p ON DELETE CASCADE, k);
        INSERT INTO c VALUES (1, 1, 'read'); CREATE TABLE g(c); INSERT INTO g VALUES (1);";
    let grandchild = family.replace("g(c)", "g(c REFERENCES c ON DELETE CASCADE)");
    let trigger = format!("{family} CREATE TRIGGER r AFTER DELETE ON c BEGIN DELETE FROM g; END");
    let again = "INSERT OR IGNORE INTO c SELECT * FROM s";
    let prunes = format!("DELETE FROM g WHERE c NOT IN (SELECT id FROM c); {again}");
    let derived = "INSERT INTO c(p, k) SELECT p, 'write' FROM s";

    for (at, (first, insert, words)) in (0..).zip([
        (&*grandchild, again, "deletes or changes the rows of g"),
        (&trigger, again, "rows of g, and this statement does not put them back"),
        (family, derived, "does not put them back"),
        (family, &prunes, "uses before it puts them back"),
    ]) {
        let name = &format!("m_refill{at}");
        let rebuild = format!(
            "CREATE TEMP TABLE s AS SELECT * FROM c; CREATE TABLE q(id INTEGER PRIMARY KEY);
             INSERT INTO q SELECT * FROM p; DROP TABLE p; ALTER TABLE q RENAME TO p; {insert}"
        );
        let dir = &folder(cluster, name, &[("1.sql", first), ("2.sql", &rebuild)])?;
        let output = cluster.quire(&["migrate", name, dir])?;
        refused(&output, words)?;
        refused(&output, "pass --no-foreign-keys")?;

        run(cluster, &["migrate", name, dir, "--no-foreign-keys"])?;
        let kept = "SELECT count(*) FROM g JOIN c ON c = id WHERE k = 'read'";
        assert_eq!(integer(cluster, name, kept).await?, 1);
    }
    Ok(())
}

/// The file only seems to drop the child table unused. The drop of its parent must not empty it
/// first.
#[tokio::test(flavor = "multi_thread")]
async fn a_child_that_is_read_through_a_view_keeps_its_rows() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_views");
    let family = "CREATE TABLE p(n PRIMARY KEY); CREATE TABLE t(n REFERENCES p ON DELETE CASCADE);
        INSERT INTO p VALUES (1); INSERT INTO t VALUES (1);
        CREATE VIEW v AS SELECT * FROM t; CREATE VIEW w AS SELECT * FROM v;
        CREATE TRIGGER r AFTER DELETE ON t BEGIN SELECT 1; END";
    let migrate = |rest: &str| {
        let second = format!("DROP TABLE p; {rest}");
        let dir = &folder(cluster, name, &[("1.sql", family), ("2.sql", &second)])?;
        cluster.quire(&["migrate", name, dir])
    };
    for rest in [
        "CREATE TABLE copy AS SELECT * FROM w; DROP TABLE t",
        "CREATE TEMP VIEW x AS SELECT * FROM t; CREATE TABLE copy AS SELECT * FROM x; DROP TABLE t",
        "SAVEPOINT s; DROP TABLE t; ROLLBACK TO s; RELEASE s; CREATE TABLE p(n PRIMARY KEY)",
    ] {
        refused(&migrate(rest)?, "deletes or changes the rows of t")?;
    }
    warned(&migrate("DROP VIEW w; DROP VIEW v; DROP TABLE t")?, "may fire the triggers of t")
}

/// If such a pattern were ignored, the file that it means would run.
#[tokio::test(flavor = "multi_thread")]
async fn a_skip_that_matches_nothing_is_refused() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_wrong_skip");
    let files = [("1_a.sql", FIRST), ("2_demo.sql", SECOND), ("U3__c.sql", DOWN)];
    let dir = &folder(cluster, name, &files)?;
    let with_folder = format!("{dir}/2_demo.sql");
    for pattern in ["2_demo", "*demo*", "2_demo.sql,3.sql", &with_folder] {
        refused(&cluster.quire(&["migrate", name, dir, "--skip", pattern])?, "matches nothing")?;
    }
    let output = cluster.quire(&["migrate", name, dir, "--skip", "*demo.sql", "--skip", "*.go"])?;
    warned(&output, "not run: 2_demo.sql, U3__c.sql")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 1);
    Ok(())
}

/// The name counts as that of a down file, even if the up file is missing.
#[tokio::test(flavor = "multi_thread")]
async fn a_down_file_on_its_own_does_not_run() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_lone_downgrade");
    for unpaired in ["2_b/downgrade.sql", "2_b/backward.sql", "2_b.dn.sql"] {
        let dir = &folder(cluster, name, &[("1_a.sql", FIRST), (unpaired, DOWN)])?;
        refused(&cluster.quire(&["migrate", name, dir])?, "that of a down file")?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_property_of_liquibase_without_a_value_is_refused() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_property");
    let sql = "--liquibase formatted sql\nCREATE TABLE t AS SELECT '${owner}' AS n";
    let dir = &folder(cluster, name, &[("1_a.sql", sql)])?;
    refused(&cluster.quire(&["migrate", name, dir])?, "a property of Liquibase")?;
    run(cluster, &["migrate", name, dir, "--placeholder", "owner=7"])?;
    assert_eq!(integer(cluster, name, "SELECT n + 0 FROM t").await?, 7);
    Ok(())
}

/// drizzle writes the schema of an existing database into a comment.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_without_a_statement_is_named() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_commented");
    let dir = &folder(cluster, name, &[("1_a.sql", "/*\nCREATE TABLE t(n);\n*/")])?;
    ensure!(run(cluster, &["migrate", name, dir])?.contains("applied, but it has no statement"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_down_file_that_only_shares_a_number_warns() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_same_day");
    let dir = &folder(cluster, name, &[("1_sign_up.sql", FIRST), ("1_drill_down.sql", SECOND)])?;
    warned(&cluster.quire(&["migrate", name, dir])?, "1_drill_down.sql does not run")
}

/// An earlier file has saved the child rows, so the rebuild seems to need no cascade.
#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_does_not_double_the_rows_that_it_keeps() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_doubled");
    let tables = "CREATE TABLE p(id INTEGER PRIMARY KEY); INSERT INTO p VALUES (1);
        CREATE TABLE t(n REFERENCES p ON DELETE CASCADE); INSERT INTO t VALUES (1);
        CREATE TABLE saved AS SELECT * FROM t;";
    let rebuild = "CREATE TABLE q(id INTEGER PRIMARY KEY); INSERT INTO q SELECT * FROM p;
        DROP TABLE p; ALTER TABLE q RENAME TO p;";
    let refill = format!("{rebuild} INSERT INTO t SELECT * FROM saved;");

    let dir = &folder(cluster, name, &[("1_a.sql", tables), ("2_b.sql", &refill)])?;
    refused(&cluster.quire(&["migrate", name, dir])?, "inserts some of them again")?;
    fs::write(format!("{dir}/2_b.sql"), rebuild)?;
    ensure!(cluster.quire(&["migrate", name, dir])?.stderr.is_empty());
    assert_eq!(integer(cluster, name, "SELECT count(*) FROM t").await?, 1);
    Ok(())
}

/// The name of a file may also be read as the number of a directory, or fit its namesakes.
#[tokio::test(flavor = "multi_thread")]
async fn a_name_with_two_readings_skips_no_file() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_two_readings");
    run(cluster, &["sql", "--create", name, "CREATE TABLE t AS SELECT 12 AS n"])?;
    let files = [
        ("1.0/01_a.sql", FIRST),
        ("1.0/02_b.sql", SECOND),
        ("2.0/all.sql", THIRD),
        ("all.sql", DOWN),
    ];
    let dir = &folder(cluster, name, &files)?;
    refused(&cluster.quire(&["migrate", name, dir, "--skip=all.sql"])?, "--skip ./all.sql")?;

    let with = |baseline| ["migrate", name, dir, "--skip=./all.sql", "--baseline", baseline];
    for baseline in ["02_b.sql", "02"] {
        refused(&cluster.quire(&with(baseline))?, "may mean 1.0/02_b.sql or 2.0/all.sql")?;
    }
    run(cluster, &with("1.0/02_b.sql"))?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}
