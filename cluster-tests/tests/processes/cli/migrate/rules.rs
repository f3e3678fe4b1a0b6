//! Correct files run, whatever words their names and comments have.

use anyhow::{Result, ensure};

use super::{DOWN, FIRST, SECOND, TRACE, folder};
use crate::cli::import::{ONE_NODE, integer};
use cluster_tests::commands::{refused, run, warned};

/// A file with a number of its own runs, without a warning. Only its down section does not.
#[tokio::test(flavor = "multi_thread")]
async fn words_refuse_no_file() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    for (at, (file, text)) in (0..).zip([
        ("2_thumbs_down.sql", "SELECT 1;\n-- Earlier versions, kept for rollback\n$"),
        ("2_revert_1.sql", "CREATE INDEX i ON t(n); $\n-- Tear down the helper\nDROP INDEX i;"),
        (
            "2/undo_prices.sql",
            "INSERT INTO t VALUES (0);\n-- Teardown\nDELETE FROM t WHERE n = 0; $",
        ),
        ("2_jetbase.sql", "-- upgrade\n$\n-- rollback\nDROP TABLE t;"),
        ("2_aerich.sql", "-- upgrade --\n$\n-- downgrade --\nDROP TABLE t;"),
    ]) {
        let name = &format!("m_words{at}");
        let files = [("1_sign_up.sql", FIRST), (file, &text.replace('$', SECOND))];
        let output = cluster.quire(&["migrate", name, &folder(cluster, name, &files)?])?;
        ensure!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        assert_eq!(integer(cluster, name, TRACE).await?, 12, "{file}");
    }
    Ok(())
}

/// The other files of the folder show that these names may be those of down files.
#[tokio::test(flavor = "multi_thread")]
async fn an_ambiguous_down_file_is_refused() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_doubtful_down");
    for [first, second, down] in [
        ["1_a_up.sql", "1_a_down.sql", "2_b_down.sql"],
        ["1/1_a.sql", "2/1_b.sql", "2/rollback_b.sql"],
        ["1_a.sql", "2_b.sql", "2_undo_b.sql"],
        ["1_a.sql", "2_b.sql", "2_drop_down.sql"],
    ] {
        let dir = &folder(cluster, name, &[(first, FIRST), (second, SECOND), (down, DOWN)])?;
        refused(&cluster.quire(&["migrate", name, dir])?, down)?;
    }
    Ok(())
}

/// A changeset runs if Liquibase would run it on SQLite, and is refused otherwise.
#[tokio::test(flavor = "multi_thread")]
async fn a_condition_of_liquibase_that_holds_refuses_nothing() -> Result<()> {
    let cluster = &*ONE_NODE.get().await?;
    let migrate = |name: &str, condition: &str| {
        let sql =
            format!("--liquibase formatted sql\n{FIRST}--changeset a:2 {condition}\n{SECOND}");
        cluster.quire(&["migrate", name, &folder(cluster, name, &[("1.sql", &sql)])?])
    };
    let check = |count: u8| {
        format!("\n--precondition-sql-check expectedResult:{count} SELECT count(*) FROM t")
    };

    let holding = ["dbms:h2,sqlite", "dbms:!h2 ignore:false runOnChange:true", &check(1)];
    for (at, condition) in (0..).zip(holding) {
        let name = &format!("m_liquibase{at}");
        ensure!(migrate(name, condition)?.stderr.is_empty(), "{condition}");
        assert_eq!(integer(cluster, name, TRACE).await?, 12);
    }
    for condition in ["dbms:h2", "dbms:!sqlite", "ignore:true", "context:@test", &check(0)] {
        refused(&migrate("m_liquibase", condition)?, "condition of Liquibase")?;
    }
    warned(&migrate("m_liquibase", "context:prod")?, "whatever its context and labels are")
}

/// A rebuild saves the child rows and puts them back. Their triggers refill the full-text index.
#[tokio::test(flavor = "multi_thread")]
async fn a_refill_may_fire_triggers_that_lose_nothing() -> Result<()> {
    let (cluster, name) = (&*ONE_NODE.get().await?, "m_refill_index");
    let tables = "CREATE TABLE p(id INTEGER PRIMARY KEY);
        CREATE TABLE c(id INTEGER PRIMARY KEY, p REFERENCES p ON DELETE CASCADE);
        CREATE VIRTUAL TABLE f USING fts5(x);
        CREATE TRIGGER ci AFTER INSERT ON c BEGIN INSERT INTO f(rowid, x) VALUES (new.id, 'tea'); END;
        CREATE TRIGGER cd AFTER DELETE ON c BEGIN DELETE FROM f WHERE rowid = old.id; END;
        INSERT INTO p VALUES (1); INSERT INTO c VALUES (1, 1);";
    let rebuild = "CREATE TABLE saved AS SELECT * FROM c; CREATE TABLE q(id INTEGER PRIMARY KEY);
        INSERT INTO q SELECT id FROM p; DROP TABLE p; ALTER TABLE q RENAME TO p;
        INSERT INTO c SELECT * FROM saved; DROP TABLE saved;";
    let dir = &folder(cluster, name, &[("1.sql", tables), ("2.sql", rebuild)])?;
    run(cluster, &["migrate", name, dir])?;

    let found = "SELECT count(*) FROM f JOIN c ON id = f.rowid WHERE f MATCH 'tea'";
    assert_eq!(integer(cluster, name, found).await?, 1);
    Ok(())
}
