//! Runs on a database that another tool has migrated.

use anyhow::{Result, ensure};

use super::{FIRST, SECOND, THIRD, TRACE, folder};
use crate::cli::import::{ONE_NODE, integer, state};
use cluster_tests::commands::{refused, run, warned};

/// The database after the first two files.
const TWO_APPLIED: &str = "CREATE TABLE t(n); INSERT INTO t VALUES (12);";

/// A first file that does not fail when it runs again.
const AGAIN: &str =
    "CREATE TABLE IF NOT EXISTS t(n); INSERT OR IGNORE INTO t(rowid, n) VALUES (1, 1)";

const PLAIN: &str = "0001_a.sql 0002_b.sql 0003_c.sql";
const FLYWAY_NAMES: &str = "V1__a.sql V1_1__b.sql V2__c.sql";
const PRISMA_NAMES: &str = "0_a/migration.sql 20240102120000_b/migration.sql \
                            20240103120000_c/migration.sql";

const GOOSE: &str = "CREATE TABLE goose_db_version(id INTEGER PRIMARY KEY AUTOINCREMENT,
        version_id INTEGER NOT NULL, is_applied INTEGER NOT NULL, tstamp TIMESTAMP);
    INSERT INTO goose_db_version(version_id, is_applied) VALUES (0, 1)";
const GOLANG_MIGRATE: &str = "CREATE TABLE schema_migrations(version uint64, dirty bool);
    INSERT INTO schema_migrations VALUES";
const DBMATE: &str = "CREATE TABLE schema_migrations(version varchar(128) PRIMARY KEY);
    INSERT INTO schema_migrations VALUES";
const SQLX: &str = "CREATE TABLE _sqlx_migrations(version BIGINT PRIMARY KEY, description TEXT,
        installed_on TIMESTAMP, success BOOLEAN, checksum BLOB, execution_time BIGINT);
    INSERT INTO _sqlx_migrations(version, success) VALUES";
const FLYWAY: &str = "CREATE TABLE flyway_schema_history(installed_rank INTEGER PRIMARY KEY,
        version VARCHAR(50), type VARCHAR(20), script VARCHAR(1000), checksum INT, success BOOLEAN);
    INSERT INTO flyway_schema_history(version, type, success) VALUES";
const PRISMA: &str = "CREATE TABLE _prisma_migrations(id TEXT, migration_name TEXT,
        finished_at DATETIME, rolled_back_at DATETIME);
    INSERT INTO _prisma_migrations(migration_name, finished_at, rolled_back_at)
    VALUES ('0_a', 1704110400000, NULL)";
const DRIZZLE: &str = "CREATE TABLE __drizzle_migrations(id SERIAL PRIMARY KEY, hash text NOT NULL,
        created_at numeric);
    INSERT INTO __drizzle_migrations(hash, created_at) VALUES";

const JOURNAL: &str = r#"{"entries": [{"when": 1708710681721, "tag": "0001_a"},
    {"when": 1709144284383, "tag": "0002_b"}, {"when": 1709144284999, "tag": "0003_c"}]}"#;

fn files(names: &str) -> Vec<(&str, &str)> {
    let mut files: Vec<_> = names.split_whitespace().zip([AGAIN, SECOND, THIRD]).collect();
    if names == PLAIN {
        files.push(("meta/_journal.json", JOURNAL));
    }
    files
}

/// A user imports a database, and forgets `--baseline`. The files must not run again on its data.
#[tokio::test(flavor = "multi_thread")]
async fn the_first_run_names_the_baseline_of_each_tool() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let diesel = "CREATE TABLE __diesel_schema_migrations(version VARCHAR(50), run_on TIMESTAMP);
        INSERT INTO __diesel_schema_migrations(version) VALUES ('20240306170000'), ('20240313')";
    let sql_migrate = "CREATE TABLE gorp_migrations(id varchar(255), applied_at datetime);
        INSERT INTO gorp_migrations(id) VALUES ('0001_a.sql'), ('0002_b.sql')";
    let wrangler = "CREATE TABLE d1_migrations(id INTEGER PRIMARY KEY, name TEXT);
        INSERT INTO d1_migrations(name) VALUES ('0001_a.sql'), ('0002_b.sql')";
    let by_hash = format!(
        "{DRIZZLE} ('5d4bd4c647fd0ec7987b4c0f9817570a384ff578636f5f5304658aa3d6a026b0', 1),
         ('f8b39cce999632330f815620d891cad339e6fcd2dd63616aad8981236753bfed', 2)"
    );
    let renamed = GOOSE.replace("goose_db_version", "\"my versions\"");

    for (at, (tool, history, names, baseline)) in (0..).zip([
        ("goose", format!("{GOOSE}, (1, 1), (2, 1), (3, 1), (3, 0)"), PLAIN, "2"),
        ("goose", format!("{renamed}, (1, 1), (2, 1)"), PLAIN, "2"),
        ("golang-migrate", format!("{GOLANG_MIGRATE} (2, 0)"), PLAIN, "2"),
        ("dbmate", format!("{DBMATE} ('08'), ('09'), ('10')"), "09_a.sql 10_b.sql 11_c.sql", "10"),
        ("sql-migrate", sql_migrate.to_owned(), PLAIN, "2"),
        ("sqlx", format!("{SQLX} (1, TRUE), (2, TRUE)"), PLAIN, "2"),
        (
            "Diesel",
            diesel.to_owned(),
            "2024-03-06-170000_a/up.sql 2024-03-13_170000_b/up.sql 2024-06-05-131359_c/up.sql",
            "2024-03-13-170000",
        ),
        ("Flyway", format!("{FLYWAY} ('1.0', 'SQL', 1), ('1.1', 'SQL', 1)"), FLYWAY_NAMES, "1.1"),
        (
            "Flyway",
            format!("{FLYWAY} ('1.1', 'BASELINE', 1), ('2', 'SQL', 1), ('2', 'UNDO_SQL', 1)"),
            FLYWAY_NAMES,
            "1.1",
        ),
        ("Flyway", format!("{FLYWAY} ('1.5', 'BASELINE', 1)"), FLYWAY_NAMES, "1.1"),
        (
            "Prisma",
            format!("{PRISMA}, ('20240102120000_b', 5, NULL), ('20240103120000_c', NULL, 6)"),
            PRISMA_NAMES,
            "20240102120000",
        ),
        ("drizzle", format!("{DRIZZLE} ('x', 1708710681721), ('y', 1709144284383)"), PLAIN, "2"),
        ("drizzle", by_hash, "0000_a.sql 0001_b.sql 0002_c.sql", "1"),
        ("another tool", wrangler.to_owned(), PLAIN, "2"),
    ]) {
        let name = &format!("m_tool{at}");
        let dir = &folder(cluster, name, &files(names))?;
        run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {history}")])?;

        let first = cluster.quire(&["migrate", name, dir])?;
        refused(&first, &format!("the history of {tool} "))?;
        refused(&first, &format!("pass --baseline {baseline} to run only the later"))?;

        run(cluster, &["migrate", name, dir, "--baseline", baseline])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123, "{history}");
    }
    Ok(())
}

/// No baseline is right for a history with a hole, a failed file, or a file that the folder lacks.
#[tokio::test(flavor = "multi_thread")]
async fn a_history_without_a_baseline_says_why() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    for (at, (history, names, cause)) in (0..).zip([
        (format!("{GOOSE}, (1, 1), (3, 1)"), PLAIN, "0003_c.sql is applied, but the earlier 0002"),
        (format!("{GOLANG_MIGRATE} (2, 1)"), PLAIN, "0002_b.sql has failed or is dirty"),
        (format!("{GOLANG_MIGRATE} (7, 0)"), PLAIN, "no file has its version \"7\""),
        (format!("{SQLX} (1, TRUE), (2, FALSE)"), PLAIN, "0002_b.sql has failed"),
        (format!("{FLYWAY} ('1', 'SQL', 1), ('1.1', 'SQL', 0)"), FLYWAY_NAMES, "V1_1__b.sql has"),
        (format!("{PRISMA}, ('20240102120000_b', NULL, NULL)"), PRISMA_NAMES, "20240102120000_b/"),
        (format!("{DRIZZLE} ('x', 5)"), PLAIN, "no file has its version \"5\""),
    ]) {
        let name = &format!("m_unclear{at}");
        let dir = &folder(cluster, name, &files(names))?;
        run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {history}")])?;
        let words = format!("implies no baseline, because {cause}");
        refused(&cluster.quire(&["migrate", name, dir])?, &words)?;
        assert_eq!(integer(cluster, name, TRACE).await?, 12);
    }
    Ok(())
}

/// A folder of seeds has its own table, and more files than the schema has applied.
#[tokio::test(flavor = "multi_thread")]
async fn two_tables_that_differ_imply_no_baseline() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let renamed = GOLANG_MIGRATE.replace("schema_migrations", "seed_migrations") + " (3, 0)";
    let goose = format!("{GOOSE}, (1, 1), (2, 1), (3, 1)");
    for (name, seeds) in [("m_seeds", renamed), ("m_seeds_goose", goose)] {
        let dir = &folder(cluster, name, &files(PLAIN))?;
        let histories = format!("{DBMATE} (1), (2); {seeds}");
        run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {histories}")])?;

        refused(&cluster.quire(&["migrate", name, dir])?, "have different files")?;
        refused(&cluster.quire(&["migrate", name, dir, "--baseline", "1"])?, "different files")?;
        let lower = ["migrate", name, dir, "--baseline", "2"];
        refused(&cluster.quire(&lower)?, "schema_migrations ends with 0002_b.sql")?;
        let highest = ["migrate", name, dir, "--baseline", "3", "--dry-run"];
        warned(&cluster.quire(&highest)?, "baseline decides")?;
        run(cluster, &[&lower[..], &["--ignore-history"]].concat())?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123);
    }

    let name = "m_seeds_empty";
    let dir = &folder(cluster, name, &files(PLAIN))?;
    let emptied = format!("{DBMATE} (1); DELETE FROM schema_migrations; {GOOSE}, (1, 1)");
    run(cluster, &["sql", "--create", name, &emptied])?;
    refused(&cluster.quire(&["migrate", name, dir])?, "schema_migrations ends with no file")
}

/// A first baseline that is too low is refused. If goose applies a file later, `status` warns, and
/// a raised baseline records the file.
#[tokio::test(flavor = "multi_thread")]
async fn a_baseline_keeps_applied_files_from_running_again() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_twice");
    let dir = &folder(cluster, name, &files(PLAIN)[..2])?;
    run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {GOOSE}, (1, 1), (2, 1)")])?;
    let before = state(cluster, name).await?;
    warned(&cluster.quire(&["migrate", "status", name, dir])?, "pass --baseline 2")?;
    refused(&cluster.quire(&["migrate", name, dir, "--dry-run"])?, "pass --baseline 2")?;
    refused(&cluster.quire(&["migrate", name, dir, "--baseline", "1"])?, "pass --baseline 2")?;
    assert_eq!(state(cluster, name).await?, before);
    run(cluster, &["migrate", name, dir, "--baseline", "2"])?;

    folder(cluster, name, &files(PLAIN))?;
    run(cluster, &["sql", name, "INSERT INTO goose_db_version VALUES (9, 3, 1, NULL)"])?;
    run(cluster, &["sql", name, THIRD])?;
    warned(&cluster.quire(&["migrate", "status", name, dir])?, "--baseline 3")?;
    run(cluster, &["migrate", name, dir, "--baseline", "3"])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}

/// A project has merged its 50 files into one, and its new files have the old numbers. They run
/// without a warning.
#[tokio::test(flavor = "multi_thread")]
async fn a_merged_folder_goes_on_after_its_baseline() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_merged");
    run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {DBMATE} (1), (2), (50)")])?;
    let dir = &folder(cluster, name, &[("1_all.sql", FIRST)])?;
    run(cluster, &["migrate", name, dir, "--baseline", "1"])?;
    folder(cluster, name, &[("1_all.sql", FIRST), ("2_new.sql", THIRD)])?;
    ensure!(cluster.quire(&["migrate", name, dir])?.stderr.is_empty());
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}

/// goose has only made its table, so nothing is applied, whatever the command line says.
#[tokio::test(flavor = "multi_thread")]
async fn an_empty_history_is_an_empty_database() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_unused");
    run(cluster, &["sql", "--create", name, GOOSE])?;
    let dir = &folder(cluster, name, &[("1.sql", FIRST), ("2.sql", SECOND)])?;
    run(cluster, &["migrate", name, dir, "--baseline", "1"])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 12);
    Ok(())
}

/// The application's own table looks a little like a history. The files run.
#[tokio::test(flavor = "multi_thread")]
async fn tables_without_a_history_stop_no_file_that_leaves_them_alone() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_birds");
    let birds = "CREATE TABLE migration(id, name); INSERT INTO migration VALUES (1, '1 stork');
        CREATE TABLE immigration(id); INSERT INTO immigration VALUES (1), (x'ff00');
        CREATE VIRTUAL TABLE notes USING fts5(text)";
    run(cluster, &["sql", "--create", name, birds])?;
    let dir = &folder(cluster, name, &[("1.sql", FIRST)])?;
    ensure!(cluster.quire(&["migrate", name, dir])?.stderr.is_empty());
    assert_eq!(integer(cluster, name, TRACE).await?, 1);
    Ok(())
}

/// Flyway has applied a repeatable file, which would reset a row if it ran again.
#[tokio::test(flavor = "multi_thread")]
async fn a_repeatable_file_of_flyway_is_taken_over() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_repeated");
    let history = format!(
        "{TWO_APPLIED} {FLYWAY} ('1', 'SQL', 1);
         INSERT INTO flyway_schema_history VALUES (2, NULL, 'SQL', 'R__reset.sql', 1674690498, 1)"
    );
    run(cluster, &["sql", "--create", name, &history])?;
    let reset = ("R__reset.sql", "UPDATE t\r\nSET n = 0;\r\n");
    let dir = &folder(cluster, name, &[("V1__a.sql", FIRST), reset, ("R__third.sql", THIRD)])?;
    run(cluster, &["migrate", name, dir, "--baseline", "1"])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}

/// Another branch has applied its own file under the number 2. With `--baseline 2`, our file would
/// never run.
#[tokio::test(flavor = "multi_thread")]
async fn a_history_of_another_file_implies_no_baseline() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let flyway = format!(
        "{FLYWAY} ('1', 'SQL', 1), ('1.1', 'SQL', 1);
         UPDATE flyway_schema_history SET checksum = 938800604 WHERE version = '1.1'"
    );
    let sqlx = format!(
        "{SQLX} (1, TRUE), (2, TRUE); UPDATE _sqlx_migrations SET checksum = unhex(
         '5b5cfc3f45573d19788d55c6e58070b0fb4d18f16f508c9a' ||
         '2ec72b2756ab357eb4f2de60289edfde2592fd1353f29147') WHERE version = 2"
    );
    let prisma = format!("{PRISMA}, ('20240102120000_b', 5, NULL)");

    for (at, (history, names, baseline)) in (0..).zip([
        (flyway, FLYWAY_NAMES, "1.1"),
        (sqlx, PLAIN, "2"),
        (prisma, PRISMA_NAMES, "20240102120000"),
    ]) {
        let name = &format!("m_branch{at}");
        run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {history}")])?;
        let dir = &folder(cluster, name, &files(names))?;
        refused(&cluster.quire(&["migrate", name, dir])?, &format!("pass --baseline {baseline}"))?;

        let renamed = names.replace("_b/", "_other/");
        let mut ours = files(&renamed);
        ours[1].1 = "UPDATE t SET n = -n";
        folder(cluster, name, &ours)?;
        for options in [&[][..], &["--baseline", baseline]] {
            let output = cluster.quire(&[&["migrate", name, dir], options].concat())?;
            refused(&output, "implies no baseline, because it has another name or checksum")?;
        }
        assert_eq!(integer(cluster, name, TRACE).await?, 12);
    }
    Ok(())
}

/// A script keeps its `--baseline`. A database that is behind must not record a file that it never
/// ran.
#[tokio::test(flavor = "multi_thread")]
async fn a_baseline_skips_no_file_that_a_history_lacks() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let dir = &folder(cluster, "m_behind", &files(PLAIN)[..1])?;
    run(cluster, &["migrate", "m_behind", dir])?;
    let goose = format!("{AGAIN}; {GOOSE}, (1, 1)");
    run(cluster, &["sql", "--create", "m_behind_goose", &goose])?;

    folder(cluster, "m_behind", &files(PLAIN))?;
    for name in ["m_behind", "m_behind_goose"] {
        let command = ["migrate", name, dir, "--baseline", "2"];
        refused(&cluster.quire(&command)?, "the baseline covers 0002_b.sql, but")?;
        run(cluster, &["sql", name, SECOND])?;
        run(cluster, &[&command[..], &["--ignore-history"]].concat())?;
        run(cluster, &command)?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123);
    }
    Ok(())
}

/// The user follows the advice for a dirty file: completes it by hand, or undoes it.
#[tokio::test(flavor = "multi_thread")]
async fn a_dirty_file_is_completed_or_undone() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    for (baseline, trace) in [("1", 1), ("2", 12)] {
        let name = &format!("m_dirty{baseline}");
        let dir = &folder(cluster, name, &files(PLAIN))?;
        let tables = format!("CREATE TABLE t AS SELECT {trace} AS n; {GOLANG_MIGRATE} (2, 1)");
        run(cluster, &["sql", "--create", name, &tables])?;
        run(cluster, &["migrate", name, dir, "--baseline", baseline])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123);
    }
    Ok(())
}

/// golang-migrate orders dates of two widths by number. The advised baseline must not run an
/// applied file again, or record a pending one.
#[tokio::test(flavor = "multi_thread")]
async fn a_highest_version_is_read_by_number() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let dir =
        &folder(cluster, "m_widths", &files("20240101_a.sql 20240102120000_b.sql 20240301_c.sql"))?;
    let all = format!("{GOLANG_MIGRATE} (20240102120000, 0)");
    let two = format!("{GOLANG_MIGRATE} (20240301, 0)");
    for (name, trace, history, baseline, words) in [
        ("m_widths_all", 132, all.as_str(), "20240102120000", "pass --baseline 20240301 "),
        ("m_widths_two", 13, two.as_str(), "20240301", "implies no baseline"),
        ("m_widths_none", 132, "", "20240102120000", "depends on the order"),
    ] {
        let tables = format!("CREATE TABLE t AS SELECT {trace} AS n; {history}");
        run(cluster, &["sql", "--create", name, &tables])?;
        refused(&cluster.quire(&["migrate", name, dir, "--baseline", baseline])?, words)?;
        run(cluster, &["migrate", name, dir, "--baseline", baseline, "--numeric-order"])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 132, "{name}");
    }
    Ok(())
}

/// After a merge, a new file reaches goose's last number. It must run.
#[tokio::test(flavor = "multi_thread")]
async fn a_number_in_an_old_history_may_mean_another_file() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_reused");
    run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {GOOSE}, (1, 1), (2, 1)")])?;
    let dir = &folder(cluster, name, &[("1_all.sql", FIRST)])?;
    run(cluster, &["migrate", name, dir, "--baseline", "1"])?;

    folder(cluster, name, &[("1_all.sql", FIRST), ("2_new.sql", THIRD)])?;
    run(cluster, &["migrate", name, dir])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}

/// After the first run, a history refuses a file by its checksum, its name or a gained number.
#[tokio::test(flavor = "multi_thread")]
async fn a_history_refuses_a_later_file_that_it_identifies() -> Result<()> {
    const CHECKSUM_OF_SECOND: i32 = 938_800_604;
    let cluster = &*ONE_NODE.get().await?;
    let flyway = |checksum: i32| {
        format!(
            "{FLYWAY} ('1.1', 'SQL', 1); UPDATE flyway_schema_history SET checksum = {checksum}"
        )
    };
    let own = "CREATE TABLE app_migrations AS SELECT '0002_b' AS version";
    let liquibase = "CREATE TABLE DATABASECHANGELOG AS \
                     SELECT 'db/0002_b.sql' AS FILENAME, 1 AS ORDEREXECUTED, 1 AS ID, 'a' AS AUTHOR";
    let wordless = "CREATE TABLE gorp_migrations AS SELECT '2.sql' AS id, 0 AS applied_at";

    for (at, (history, names, is_refused)) in (0..).zip([
        (flyway(CHECKSUM_OF_SECOND), FLYWAY_NAMES, true),
        (format!("{PRISMA}, ('20240102120000_b', 5, NULL)"), PRISMA_NAMES, true),
        (format!("{DRIZZLE} ('y', 1709144284383)"), PLAIN, true),
        (own.to_owned(), PLAIN, true),
        (liquibase.to_owned(), PLAIN, true),
        (flyway(7), FLYWAY_NAMES, false),
        (format!("{FLYWAY} ('1.1', 'BASELINE', 1)"), FLYWAY_NAMES, false),
        (format!("{PRISMA}, ('20240103120000_other', 5, NULL)"), PRISMA_NAMES, false),
        (format!("{GOOSE}, (3, 1)"), PLAIN, true),
        (format!("{GOLANG_MIGRATE} (3, 0)"), PLAIN, true),
        (wordless.to_owned(), "1.sql 2.sql 3.sql", false),
    ]) {
        let name = &format!("m_later{at}");
        let dir = &folder(cluster, name, &files(names)[..1])?;
        run(cluster, &["migrate", name, dir])?;
        run(cluster, &["sql", name, &history])?;

        folder(cluster, name, &files(names))?;
        if is_refused {
            refused(&cluster.quire(&["migrate", name, dir])?, "pass --baseline")?;
            run(cluster, &["migrate", name, dir, "--ignore-history"])?;
        } else {
            run(cluster, &["migrate", name, dir])?;
        }
        assert_eq!(integer(cluster, name, TRACE).await?, 123, "{history}");
    }
    Ok(())
}

/// A library counts its own migrations in a table. That is no history of the application's files,
/// in the first run or later.
#[tokio::test(flavor = "multi_thread")]
async fn the_version_of_a_library_is_no_history() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let files = files("1.sql 2.sql 3.sql");
    for (table, version) in [("queue_migrations", "3"), ("queue_schema_migrations", "'3'")] {
        let name = &format!("m_{table}");
        let library = format!("CREATE TABLE {table} AS SELECT {version} AS version");
        run(cluster, &["sql", "--create", name, &library])?;
        let dir = &folder(cluster, name, &files[..1])?;
        run(cluster, &["migrate", name, dir])?;

        folder(cluster, name, &files)?;
        ensure!(cluster.quire(&["migrate", name, dir])?.stderr.is_empty());
        assert_eq!(integer(cluster, name, TRACE).await?, 123);
    }
    Ok(())
}

/// The flag stays in a script. Something writes to a new database before its first migration.
#[tokio::test(flavor = "multi_thread")]
async fn a_baseline_needs_the_tables_of_its_files() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let dir = &folder(cluster, "m_early", &[("1_a.sql", FIRST), ("2_b.sql", SECOND)])?;

    let events = include_str!("../../../../../crates/events/src/schema/sqlite.sql");
    run(cluster, &["sql", "--create", "m_early_events", events])?;
    run(cluster, &["migrate", "m_early_events", dir, "--baseline", "2"])?;
    assert_eq!(integer(cluster, "m_early_events", TRACE).await?, 12);

    run(cluster, &["sql", "--create", "m_early_table", "CREATE TABLE n(code)"])?;
    let output = cluster.quire(&["migrate", "m_early_table", dir, "--baseline", "2"])?;
    refused(&output, "has none of the tables of the covered files")?;

    let more = "CREATE TABLE x(a); CREATE TABLE gone(a); CREATE TEMP TABLE y(a);
        CREATE VIEW v AS SELECT 1; DROP TABLE gone; ALTER TABLE x RENAME TO sale;";
    let dir = &folder(cluster, "m_early", &[("1_a.sql", FIRST), ("2_b.sql", more)])?;
    run(cluster, &["sql", "--create", "m_early_part", FIRST.split_once('\n').unwrap().1])?;
    let output = cluster.quire(&["migrate", "m_early_part", dir, "--baseline", "2"])?;
    warned(&output, "the database lacks their tables sale\n").map(drop)
}

/// goose has made its table, and applied nothing.
#[tokio::test(flavor = "multi_thread")]
async fn a_baseline_beside_an_empty_history_gets_a_warning() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_empty_history");
    run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {GOOSE}")])?;
    let dir = &folder(cluster, name, &[("1_a.sql", FIRST), ("2_b.sql", SECOND)])?;
    let output = cluster.quire(&["migrate", name, dir, "--baseline", "2"])?;
    warned(&output, "the history in goose_db_version has no applied file").map(drop)
}

/// goose runs a file in a transaction, where SQLite ignores the PRAGMA. If it took effect here, it
/// would delete a child row.
#[tokio::test(flavor = "multi_thread")]
async fn no_file_switches_foreign_keys_on_against_the_flag() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_keys_stay_off");
    let sql = "CREATE TABLE p(id INTEGER PRIMARY KEY); INSERT INTO p VALUES(1);
        CREATE TABLE c(p REFERENCES p ON DELETE CASCADE); INSERT INTO c VALUES(1);
        PRAGMA foreign_keys = ON; REPLACE INTO p VALUES(1);";
    let dir = &folder(cluster, name, &[("1_a.sql", sql)])?;
    run(cluster, &["migrate", name, dir, "--no-foreign-keys"])?;
    assert_eq!(integer(cluster, name, "SELECT count(*) FROM c").await?, 1);
    Ok(())
}

/// A statement that was added to an applied file must not be recorded as applied without a word.
#[tokio::test(flavor = "multi_thread")]
async fn a_baseline_over_an_edited_file_warns() -> Result<()> {
    const OF_FIRST: &str = "5d4bd4c647fd0ec7987b4c0f9817570a384ff578636f5f5304658aa3d6a026b0";
    let cluster = &*ONE_NODE.get().await?;
    let other = "f".repeat(64);
    let drizzle = format!("{DRIZZLE} ('{OF_FIRST}', 1708710681721), ('{other}', 1709144284383)");
    let prisma = format!(
        "{PRISMA}, ('20240102120000_b', 5, NULL);
         ALTER TABLE _prisma_migrations ADD checksum DEFAULT '{OF_FIRST}'"
    );

    for (name, history, names, baseline, edited) in [
        ("m_edited_drizzle", drizzle, PLAIN, "2", "0002_b.sql"),
        ("m_edited_prisma", prisma, PRISMA_NAMES, "20240102120000", "20240102120000_b/"),
    ] {
        run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {history}")])?;
        let dir = &folder(cluster, name, &files(names))?;
        let output = cluster.quire(&["migrate", name, dir, "--baseline", baseline])?;
        warned(&output, &format!("may lack those edits: {edited}"))?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123);
    }
    Ok(())
}

/// After a merge, two entries of the journal have one time. The advice would have skipped the second.
#[tokio::test(flavor = "multi_thread")]
async fn the_checksum_tells_apart_two_files_of_one_time() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_one_time");
    let history = format!(
        "{TWO_APPLIED} {DRIZZLE} ('x', 1708710681721),
         ('f8b39cce999632330f815620d891cad339e6fcd2dd63616aad8981236753bfed', 1709144284383)"
    );
    run(cluster, &["sql", "--create", name, &history])?;
    let journal = JOURNAL.replace("1709144284999", "1709144284383");
    let mut files = files(PLAIN);
    files.push(("meta/_journal.json", &journal));
    let dir = &folder(cluster, name, &files)?;
    refused(&cluster.quire(&["migrate", name, dir])?, "has applied the files up to 0002_b.sql")
}

/// A merge has given an applied migration a later time. The advised baseline must not let it run
/// again.
#[tokio::test(flavor = "multi_thread")]
async fn a_renumbered_file_of_prisma_counts_as_applied() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_renumbered");
    let history = format!(
        "{TWO_APPLIED} {PRISMA}, ('20230101000000_b', 5, NULL);
         ALTER TABLE _prisma_migrations
         ADD checksum DEFAULT 'f8b39cce999632330f815620d891cad339e6fcd2dd63616aad8981236753bfed'"
    );
    run(cluster, &["sql", "--create", name, &history])?;
    let dir = &folder(cluster, name, &files(PRISMA_NAMES))?;
    refused(&cluster.quire(&["migrate", name, dir])?, "applied the files up to 20240102120000_b")
}

/// A file has got a later number, or was missing during `flyway repair`. Its SQL has run all the same.
#[tokio::test(flavor = "multi_thread")]
async fn a_pending_file_with_an_applied_checksum_implies_no_baseline() -> Result<()> {
    const CHECKSUM_OF_THIRD: i32 = 787_465_373;
    let cluster = &*ONE_NODE.get().await?;
    for (name, rows) in [
        ("m_twin", "('1.0.5', 'SQL', 1), ('1.1', 'SQL', 1)"),
        ("m_repaired_away", "('1.1', 'SQL', 1), ('2', 'SQL', 1), ('2', 'DELETE', 1)"),
    ] {
        let history = format!(
            "{TWO_APPLIED} {FLYWAY} ('1', 'SQL', 1), {rows}; UPDATE flyway_schema_history
             SET checksum = {CHECKSUM_OF_THIRD} WHERE version IN ('1.0.5', '2')"
        );
        run(cluster, &["sql", "--create", name, &history])?;
        let dir = &folder(cluster, name, &files(FLYWAY_NAMES))?;

        let words = "the SQL of V2__c.sql has already run as version";
        refused(&cluster.quire(&["migrate", name, dir])?, words)?;
        warned(&cluster.quire(&["migrate", name, dir, "--baseline=1.1", "--dry-run"])?, words)?;
        run(cluster, &["migrate", name, dir, "--baseline=2", "--ignore-history"])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 12);
    }
    Ok(())
}

/// A project has left its old files to the old tool. Its new folder needs no baseline.
#[tokio::test(flavor = "multi_thread")]
async fn a_folder_that_begins_after_a_history_runs() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    for (name, history) in [
        ("m_after_goose", format!("{GOOSE}, (1, 1), (2, 1)")),
        ("m_after_golang", format!("{GOLANG_MIGRATE} (2, 0)")),
    ] {
        run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {history}")])?;
        let dir = &folder(cluster, name, &[("2_b.sql", SECOND), ("3_c.sql", THIRD)])?;
        refused(&cluster.quire(&["migrate", name, dir])?, "pass --baseline 2")?;
        run(cluster, &["migrate", name, dir, "--skip", "2_b.sql"])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123);
    }
    Ok(())
}

/// drizzle's history cannot have a handwritten file. A baseline covers it all the same.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_outside_the_journal_is_no_hole() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_no_hole");
    let history = format!("{TWO_APPLIED} {DRIZZLE} ('x', 1708710681721), ('y', 1709144284383)");
    run(cluster, &["sql", "--create", name, &history])?;
    let mut files = files(PLAIN);
    files.push(("0001_by_hand.sql", SECOND));
    run(cluster, &["migrate", name, &folder(cluster, name, &files)?, "--baseline", "2"])?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}

/// A kept baseline records a late file that dbmate has applied, but no second file with a number.
#[tokio::test(flavor = "multi_thread")]
async fn a_kept_baseline_covers_only_what_the_tool_has_applied() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_kept");
    run(cluster, &["sql", "--create", name, &format!("{TWO_APPLIED} {DBMATE} (1), (2), (3)")])?;
    let files = [("1_a.sql", FIRST), ("3_c.sql", ""), ("2_b.sql", SECOND), ("3_d.sql", THIRD)];
    for count in 2..=4 {
        let dir = &folder(cluster, name, &files[..count])?;
        run(cluster, &["migrate", name, dir, "--baseline=3", "--out-of-order"])?;
    }
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}
