//! A file runs as its own tool would run it, and once. Otherwise nothing is changed.

use std::fs;

use anyhow::{Result, ensure};
use cluster_tests::commands::{refused_at_last, run};

use super::{FIRST, SECOND, THIRD, TRACE, folder};
use crate::cli::import::{ONE_NODE, integer};

const GOOSE: &str = "CREATE TABLE goose_db_version(id INTEGER PRIMARY KEY, version_id, is_applied, \
                     tstamp DEFAULT '2020-01-01 00:00:00');";
const MIGRATE: &str = "CREATE TABLE schema_migrations(version, dirty);";
const DBMATE: &str = "CREATE TABLE schema_migrations(version);";
const ATLAS: &str = "CREATE TABLE revisions(version, type, applied, total, operator_version);";

/// Each tool's history, and the statement by which it records the version `#`.
const HISTORIES: [(&str, &str); 4] = [
    (GOOSE, "INSERT INTO goose_db_version(version_id, is_applied) VALUES (#, 1);"),
    (MIGRATE, "DELETE FROM schema_migrations; INSERT INTO schema_migrations VALUES (#, 0);"),
    (DBMATE, "INSERT INTO schema_migrations VALUES ('#');"),
    (ATLAS, "INSERT INTO revisions VALUES ('#', 2, 1, 1, '');"),
];

#[tokio::test(flavor = "multi_thread")]
async fn a_database_without_a_history_keeps_its_rows() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let adopts = "CREATE TABLE IF NOT EXISTS t(n);";
    for (at, (files, expected)) in (0..).zip([
        (["DROP TABLE IF EXISTS t; CREATE TABLE t(n);", ""], None),
        ([adopts, SECOND], None),
        ([adopts, "INSERT INTO t VALUES (1);"], None),
        ([adopts, "INSERT INTO t SELECT 1 WHERE NOT EXISTS (SELECT 1 FROM t);"], Some(1)),
        ([adopts, &format!("ALTER TABLE t ADD more; {SECOND}")], Some(12)),
        ([adopts, &format!("ALTER TABLE t ADD more; {SECOND} ALTER TABLE t DROP more;")], None),
        (["DROP TABLE IF EXISTS u; CREATE TABLE u(n);", SECOND], Some(12)),
    ]) {
        let name = &format!("m_untracked{at}");
        run(cluster, &["sql", name, "--", FIRST])?;
        let dir = &folder(cluster, name, &[("1_a.sql", files[0]), ("2_b.sql", files[1])])?;
        let output = cluster.quire(&["migrate", name, dir])?;
        match expected {
            Some(_) => ensure!(output.status.success() && output.stderr.is_empty(), "{output:?}"),
            None => refused_at_last(&output, "contains with --baseline")?,
        }
        assert_eq!(integer(cluster, name, "SELECT sum(n) FROM t").await?, expected.unwrap_or(1));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_the_other_tool_has_applied_since_does_not_run_again() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    for (at, (table, record)) in (0..).zip(HISTORIES) {
        let name = &format!("m_gained{at}");
        run(
            cluster,
            &["sql", name, "--", &format!("{FIRST} {table} {}", record.replace('#', "1"))],
        )?;
        let dir = &folder(cluster, name, &[("1_a.sql", FIRST)])?;
        run(cluster, &["migrate", name, dir, "--baseline", "1"])?;

        // The tool has a file that this folder lacks yet.
        run(cluster, &["sql", name, &format!("{SECOND} {}", record.replace('#', "2"))])?;
        run(cluster, &["migrate", name, dir])?;
        fs::write(format!("{dir}/2_b.sql"), SECOND)?;
        fs::write(format!("{dir}/3_c.sql"), THIRD)?;
        refused_at_last(&cluster.quire(&["migrate", name, dir])?, "pass --baseline 2")?;
        run(cluster, &["migrate", name, dir, "--baseline", "2"])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123, "{table}");
    }
    Ok(())
}

/// The tool's files 1 to 3 were merged into file 1. Quire 0.17 has stored no numbers, but goose has
/// the time of each.
#[tokio::test(flavor = "multi_thread")]
async fn the_numbers_of_merged_files_are_free() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let sample = include_str!("../../../../data/inherited-1.sql");
    let cases = HISTORIES.map(|history| (history, "")).into_iter();
    let cases = cases.chain([(HISTORIES[0], "DROP TABLE quire_inherited"), (HISTORIES[2], sample)]);
    for (at, ((table, record), afterwards)) in (0..).zip(cases) {
        let name = &format!("m_merged_numbers{at}");
        let records = ["1", "2", "3"].map(|version| record.replace('#', version)).concat();
        run(cluster, &["sql", name, "--", &format!("{FIRST} {table} {records}")])?;
        let dir = &folder(cluster, name, &[("1_all.sql", FIRST)])?;
        run(cluster, &["migrate", name, dir, "--baseline", "1"])?;
        run(cluster, &["sql", name, "--", &format!("{afterwards}; SELECT 1")])?;

        fs::write(format!("{dir}/2_b.sql"), SECOND)?;
        fs::write(format!("{dir}/3_c.sql"), THIRD)?;
        let output = cluster.quire(&["migrate", name, dir])?;
        ensure!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        assert_eq!(integer(cluster, name, TRACE).await?, 123, "{table}");
    }
    Ok(())
}

/// Each case has a folder, the words of its refusal, the option that they name, and its result.
#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_would_differ_from_the_folders_tool_is_refused() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let journal = |tags: &[&str]| {
        let entries =
            (0..).zip(tags).map(|(when, tag)| serde_json::json!({"tag": tag, "when": when}));
        serde_json::json!({ "entries": Vec::from_iter(entries) }).to_string()
    };
    let [one, three] = [journal(&["1_a"]), journal(&["1_a", "2_b", "3_c"])];
    let [second, third] = [SECOND, THIRD].map(|sql| format!("-- +goose Up\n{sql}"));
    let text = "UPDATE t SET n = '${n}' + 0";
    let liquibase = format!("--liquibase formatted sql\n{text}");
    type Files<'a> = &'a [(&'a str, &'a str)];
    let cases: [(Files<'_>, &str, i64); 9] = [
        (&[("V1__a.sql", FIRST), ("views/R__b.sql", SECOND)], "--recursive", 12),
        (
            &[("V1__a.sql", FIRST), ("data/V2__b.sql", SECOND), ("V3__c.sql", THIRD)],
            "--recursive",
            123,
        ),
        (&[("V1__a.sql", FIRST), ("V2__b.sql", text)], "--placeholder n=7", 7),
        (&[("1_a.sql", FIRST), ("2_b.sql", &liquibase)], "--placeholder n=7", 7),
        (
            &[("1_a.sql", FIRST), ("2_b.sql", SECOND), ("meta/_journal.json", &one)],
            "--skip 2_b.sql",
            1,
        ),
        (
            &[("1_a.sql", FIRST), ("3_c.sql", THIRD), ("meta/_journal.json", &three)],
            "--skip 2_b.sql",
            13,
        ),
        (&[("1_a.up.sql", FIRST), ("2_b.postgres.up.sql", SECOND)], "--skip *.postgres.up.sql", 1),
        (
            &[("1_a.sql", FIRST), ("20240102120000_c.sql", &third), ("20240301_b.sql", &second)],
            "--numeric-order",
            123,
        ),
        (
            &[
                ("1_a.sql", FIRST),
                ("2_b.sql", "-- depends: 3_c\nDELETE FROM t"),
                ("3_c.sql", THIRD),
            ],
            "",
            13,
        ),
    ];
    for (at, (files, option, expected)) in (0..).zip(cases) {
        let name = &format!("m_departs{at}");
        let command = ["migrate", name, &folder(cluster, name, files)?];
        let option: Vec<&str> = option.split_whitespace().collect();
        refused_at_last(&cluster.quire(&command)?, option.first().unwrap_or(&"depends on 3_c"))?;

        let option = if option.is_empty() { vec!["--skip", "2_b.sql"] } else { option };
        run(cluster, &[&command[..], &option].concat())?;
        assert_eq!(integer(cluster, name, TRACE).await?, expected, "{files:?}");
    }
    Ok(())
}

/// Nothing names a tool here, and the last folder has the numbers of Ory Kratos.
#[tokio::test(flavor = "multi_thread")]
async fn a_plain_folder_runs_as_it_is() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let greets = &format!("{SECOND} CREATE TABLE mail AS SELECT 'Hello ${{name}}'");
    for (at, names) in (0..).zip([
        ["1_a.sql", "20240102120000_b.sql", "20240301_c.sql"],
        ["9_a.up.sql", "20150100000001000000_b.up.sql", "20191100000001000000_c.up.sql"],
    ]) {
        let name = &format!("m_plain{at}");
        let files: Vec<_> = names.into_iter().zip([FIRST, greets, THIRD]).collect();
        run(cluster, &["migrate", name, &folder(cluster, name, &files)?])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123, "{names:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_of_liquibase_is_applied_when_all_its_changesets_are() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_changesets");
    let history = "CREATE TABLE DATABASECHANGELOG(ID, AUTHOR, FILENAME, ORDEREXECUTED)";
    let record = |id: u8, file: &str, sql: &str| {
        let row = format!("INSERT INTO DATABASECHANGELOG VALUES ({id}, 'a', 'db/{file}', {id})");
        run(cluster, &["sql", name, &format!("{row}; {sql}")])
    };
    let first = format!("--changeset a:1\n{FIRST}--changeset a:2\n{SECOND}");
    let dir = &folder(cluster, name, &[("1.0/01_a.sql", &first), ("1.1/01_b.sql", THIRD)])?;
    run(cluster, &["sql", name, history])?;

    record(1, "1.0/01_a.sql", FIRST)?;
    refused_at_last(&cluster.quire(&["migrate", name, dir])?, "complete it by hand")?;
    record(2, "1.0/01_a.sql", SECOND)?;
    run(cluster, &["migrate", name, dir, "--baseline", "1.0/01_a.sql", "--skip", "1.1"])?;

    record(3, "1.1/01_b.sql", THIRD)?;
    refused_at_last(&cluster.quire(&["migrate", name, dir])?, "pass --baseline")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}
