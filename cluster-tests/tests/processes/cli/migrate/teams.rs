//! A folder that several people work on: merged branches, corrected files and leftovers.

use std::fs;

use anyhow::{Result, ensure};

use super::{DOWN, FIRST, SECOND, THIRD, TRACE, folder, states};
use crate::cli::import::{ONE_NODE, integer};
use cluster_tests::commands::{refused, run, warned};

/// A branch brings an older file. It runs once, even below a baseline that the script has kept.
#[tokio::test(flavor = "multi_thread")]
async fn a_late_file_runs_out_of_order() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_late");
    let taken_over = "CREATE TABLE t AS SELECT 13 AS n;
        CREATE TABLE schema_migrations AS SELECT 3 AS version, 0 AS dirty";
    run(cluster, &["sql", "--create", name, taken_over])?;
    let dir = &folder(cluster, name, &[("1_a.sql", FIRST), ("3_c.sql", THIRD)])?;
    let command = ["migrate", name, dir, "--baseline=3", "--out-of-order"];
    run(cluster, &command)?;

    fs::write(format!("{dir}/2_b.sql"), SECOND)?;
    refused(&cluster.quire(&command[..4])?, "pass --out-of-order")?;
    run(cluster, &["migrate", "status", name, dir, "--out-of-order"])?;
    assert_eq!(run(cluster, &command)?, "2_b.sql: applied\nm_late: up to date\n");
    run(cluster, &command[..3])?;

    fs::rename(format!("{dir}/2_b.sql"), format!("{dir}/0_b.sql"))?;
    refused(&cluster.quire(&command)?, "2_b.sql was applied, but is missing")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 132);
    Ok(())
}

/// A rollback runs the pipeline of the release before. With its option, the older folder passes,
/// but a renamed file still does not run again.
#[tokio::test(flavor = "multi_thread")]
async fn the_older_folder_of_a_rollback_passes() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_rolled_back");
    let dir = &folder(cluster, name, &[("1_a.sql", FIRST), ("2_b.sql", SECOND)])?;
    let command = ["migrate", name, dir, "--allow-newer"];
    run(cluster, &command)?;

    fs::remove_file(format!("{dir}/2_b.sql"))?;
    refused(&cluster.quire(&command[..3])?, "pass --allow-newer")?;
    assert_eq!(run(cluster, &command)?, "m_rolled_back: up to date\n");
    refused(&cluster.quire(&["migrate", "status", name, dir])?, "is missing")?;
    run(cluster, &["migrate", "status", name, dir, "--allow-newer"])?;

    fs::write(format!("{dir}/3_b.sql"), SECOND)?;
    refused(&cluster.quire(&command)?, "2_b.sql was applied, but is missing")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 12);
    Ok(())
}

/// A repair accepts an edit. It runs nothing, and never records a file that has not run.
#[tokio::test(flavor = "multi_thread")]
async fn a_repair_accepts_only_the_edits_of_applied_files() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "edited_a");
    let dir = &folder(cluster, name, &[("1_a.sql", FIRST), ("2_b.sql", SECOND)])?;
    let repair = ["migrate", "repair", name, dir];
    refused(&cluster.quire(&repair)?, "does not exist")?;
    for name in [name, "edited_b"] {
        run(cluster, &["migrate", name, dir])?;
    }

    folder(cluster, name, &[("1_a.sql", FIRST), ("2_other_branch.sql", THIRD)])?;
    refused(&cluster.quire(&repair)?, "2_b.sql was applied, but is missing")?;

    let edited = format!("-- Appends a digit.\n{SECOND}");
    folder(cluster, name, &[("1_a.sql", FIRST), ("2_b.sql", &edited), ("3_c.sql", THIRD)])?;
    run(cluster, &["migrate", name, dir, "repair", "--dry-run"])?;
    refused(&cluster.quire(&["migrate", name, dir])?, "quire migrate repair")?;
    assert_eq!(
        run(cluster, &repair)?,
        "2_b.sql: accepted as edited, not run\nedited_a: repaired\n"
    );
    let said = run(cluster, &["migrate", "repair", "edited_*", dir])?;
    ensure!(said.ends_with("1 repaired, 1 without a changed file\n"), "{said}");

    for name in [name, "edited_b"] {
        assert_eq!(states(cluster, name, dir)?, ["applied", "applied", "pending"]);
        run(cluster, &["migrate", name, dir])?;
        assert_eq!(integer(cluster, name, TRACE).await?, 123);
    }
    Ok(())
}

/// Files run by number, and then by name, without a warning.
#[tokio::test(flavor = "multi_thread")]
async fn names_order_the_files_with_one_number() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    for (at, names) in (0..).zip([
        "0001_a.sql 0002_users.sql 0002_users_index.sql",
        "1_a.sql 1_part1.sql 1_part2.sql",
        "1_a/up.sql 2_add_b/up.sql 2_drop_c/up.sql",
        "1/V1__a.sql 9/V1__b.sql 10/V1__c.sql",
        "01-02-2024_a.sql 03-03-2024_b.sql 15-02-2024_c.sql",
    ]) {
        let name = &format!("m_shared{at}");
        let files: Vec<_> = names.split(' ').zip([FIRST, SECOND, THIRD]).collect();
        let output = cluster.quire(&["migrate", name, &folder(cluster, name, &files)?])?;
        ensure!(output.stderr.is_empty(), "{output:?}");
        assert_eq!(integer(cluster, name, TRACE).await?, 123, "{names}");
    }
    Ok(())
}

/// A new file never passes for the applied one with its number, and neither repeats nor undoes it.
#[tokio::test(flavor = "multi_thread")]
async fn a_second_file_with_a_number_is_told_from_the_first() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_second");
    let dir = &folder(cluster, name, &[("1_a.sql", FIRST), ("2_b.sql", SECOND)])?;
    let command = ["migrate", name, dir, "--out-of-order"];
    run(cluster, &command)?;
    for ambiguous in [
        ("2_b copy.sql", SECOND),
        ("2_b.mysql.sql", THIRD),
        ("2_undo_b.sql", DOWN),
        ("2_b_drop.sql", DOWN),
    ] {
        folder(cluster, name, &[("1_a.sql", FIRST), ("2_b.sql", SECOND), ambiguous])?;
        refused(&cluster.quire(&command)?, "has the same number as 2_b.sql")?;
    }

    folder(cluster, name, &[("1_a.sql", FIRST), ("2_new.sql", THIRD), ("2_renamed.sql", SECOND)])?;
    run(cluster, &command)?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}

/// Two new files with one number may undo each other. Either advice of one message settles that.
#[tokio::test(flavor = "multi_thread")]
async fn one_message_settles_a_shared_number() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let pairs = [["2_create_b.sql", "2_drop_b.sql"], ["2_b/next.sql", "2_b/prev.sql"]];
    for (at, [one, other]) in pairs.into_iter().enumerate() {
        let name = &format!("m_settled{at}");
        let dir = &folder(cluster, name, &[("1_a.sql", FIRST), (one, SECOND), (other, THIRD)])?;
        let advice = format!("each of them must run, add the lines `{one}` and `{other}`");
        refused(&cluster.quire(&["migrate", name, dir])?, &advice)?;

        warned(&cluster.quire(&["migrate", name, dir, "--skip", other])?, "not run")?;
        assert_eq!(integer(cluster, name, TRACE).await?, 12);
        refused(&cluster.quire(&["migrate", name, dir])?, &format!("add the line `{other}`"))?;

        let with_both = &format!("{name}_both");
        fs::write(format!("{dir}/run-as-written"), format!("{one}\n{other}\n"))?;
        run(cluster, &["migrate", with_both, dir])?;
        assert_eq!(integer(cluster, with_both, TRACE).await?, 123);
    }
    Ok(())
}

/// Handwritten files beside drizzle's run once they are listed, and an archive stays unused. Each kind gets one line.
#[tokio::test(flavor = "multi_thread")]
async fn leftovers_stop_no_run() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_leftovers");
    let files = [
        ("meta/_journal.json", r#"{"entries": [{"when": 1, "tag": "1_a"}]}"#),
        ("1_a.sql", FIRST),
        ("2_b.sql", SECOND),
        ("2_b.down.sql", DOWN),
        ("3_c.sql", THIRD),
        ("3_c.down.sql", DOWN),
        ("archive/V1__old.sql", DOWN),
    ];
    let dir = &folder(cluster, name, &files)?;
    refused(&cluster.quire(&["migrate", name, dir])?, "2_b.sql is not in drizzle's journal")?;
    fs::write(format!("{dir}/run-as-written"), "2_b.sql\n3_c.sql\n")?;
    let output = cluster.quire(&["migrate", name, dir])?;
    warned(&output, "not run: archive, meta, 2 down files\n")?;
    warned(&cluster.quire(&["migrate", "status", name, dir])?, "--skip archive")?;

    fs::write(format!("{dir}/1_stale.sql"), DOWN)?;
    refused(&cluster.quire(&["migrate", name, dir, "--out-of-order"])?, "left over from a merge")?;
    assert_eq!(integer(cluster, name, TRACE).await?, 123);
    Ok(())
}

/// libSQL's ALTER COLUMN keeps rows, children, triggers and the counter, and foreign keys stay on.
#[tokio::test(flavor = "multi_thread")]
async fn alter_column_runs_in_a_file() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "altered_a");
    let tables = "CREATE TABLE p(id INTEGER PRIMARY KEY AUTOINCREMENT, a text);
        CREATE TABLE c(p REFERENCES p ON DELETE CASCADE, k DEFAULT 9, PRIMARY KEY(k, p));
        CREATE TRIGGER born AFTER INSERT ON p BEGIN INSERT INTO c(p) VALUES (new.id); END;
        INSERT INTO p(a) VALUES ('x'), ('y'), (NULL);";
    let not_null = "ALTER TABLE `p` ALTER COLUMN \"a\" TO \"a\" text NOT NULL DEFAULT 'z';";
    let second = format!(
        "DELETE FROM p WHERE a IS NULL;--> statement-breakpoint\n{not_null}
         ALTER TABLE c ALTER COLUMN k TO k integer DEFAULT 8;
         INSERT INTO p DEFAULT VALUES; DELETE FROM p WHERE a = 'x';"
    );
    let dir = &folder(cluster, name, &[("1.sql", tables), ("2.sql", &second)])?;
    run(cluster, &["migrate", name, dir, "--dry-run"])?;

    let orphans = "ALTER TABLE c ALTER COLUMN k TO k REFERENCES p";
    for (sql, words) in [(not_null, "NOT NULL constraint"), (orphans, "FOREIGN KEY constraint")] {
        fs::write(format!("{dir}/2.sql"), sql)?;
        refused(&cluster.quire(&["migrate", name, dir])?, words)?;
    }

    // A set is migrated with the role schema.
    fs::write(format!("{dir}/2.sql"), second)?;
    run(cluster, &["migrate", "altered_*", dir])?;
    let children = "SELECT CAST(group_concat(p || k, '' ORDER BY p) AS INT) FROM c";
    assert_eq!(integer(cluster, name, children).await?, 2948);
    Ok(())
}
