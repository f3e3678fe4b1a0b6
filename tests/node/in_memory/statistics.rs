//! The planner's statistics work as on one SQLite connection, although connections are pooled.

use quire::internal::member::QueryAnswer;
use quire::internal::sqlite::AllRows;

use super::*;

const GROW: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)";
const SCHEMA: &str = "CREATE TABLE t(a, b); CREATE INDEX by_a ON t(a); CREATE INDEX by_b ON t(b)";
const EXPLAIN: &str = "EXPLAIN QUERY PLAN SELECT * FROM t WHERE a = 1 AND b = 1";

/// Asks a reader, and the connection of a transaction.
async fn assert_all_plan_with(shop: &quire_client::Database, index: &str) {
    let on_reader = shop.query(EXPLAIN, ()).await.unwrap();
    let mut transaction = shop.begin().await.unwrap();
    let in_transaction = transaction.query(EXPLAIN, ()).await.unwrap();
    transaction.commit().await.unwrap();
    for plan in [on_reader, in_transaction] {
        let plan = format!("{:?}", plan.rows);
        assert!(plan.contains(index), "{plan}");
    }
}

#[tokio::test(start_paused = true)]
async fn optimize_analyzes_a_grown_table_and_every_connection_follows() {
    let trio = Trio::start().await;
    let shop = trio.client().database("shop");
    shop.execute_batch(SCHEMA).await.unwrap();

    for (rows, values, index) in [(20, "i, 0", "by_a"), (1500, "0, i", "by_b")] {
        shop.execute(&format!("{GROW} INSERT INTO t SELECT {values} FROM n"), (rows,))
            .await
            .unwrap();
        shop.execute("PRAGMA optimize", ()).await.unwrap();
        assert_all_plan_with(&shop, index).await;
    }
}

#[tokio::test(start_paused = true)]
async fn every_connection_follows_statistics_that_were_edited() {
    let trio = Trio::start().await;
    let shop = trio.client().database("shop");
    shop.execute_batch(SCHEMA).await.unwrap();
    let without_samples = "INSERT INTO t VALUES (1, 1); ANALYZE; DELETE FROM sqlite_stat4";
    shop.execute_batch(without_samples).await.unwrap();
    // A reader that opened after the edit would load it without any reload.
    shop.query("SELECT * FROM t", ()).await.unwrap();
    // Without a request id, a reload commits nothing.
    let mut editor = session(trio.member(trio.leader().await));

    for (index, reload) in [
        ("by_a", &["ANALYZE sqlite_schema"][..]),
        ("by_b", &["ANALYZE sqlite_master"]),
        ("by_a", &["BEGIN", "ANALYZE sqlite_schema", "COMMIT"]),
    ] {
        let edit = "UPDATE sqlite_stat1 SET stat = iif(idx = ?, '1000 1', '1000 500')";
        shop.execute(edit, (index,)).await.unwrap();
        // The reader has already seen the last version when the reload comes.
        shop.query("SELECT * FROM t", ()).await.unwrap();
        for statement in reload {
            exec(&mut editor, statement).await.unwrap();
        }
        assert_all_plan_with(&shop, index).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_returns_plans_with_the_statistics_of_the_one_between() {
    let trio = Trio::start().await;
    let (client, first) = (trio.client(), trio.leader().await);
    let shop = client.database("shop");
    shop.execute_batch(SCHEMA).await.unwrap();
    shop.execute(&format!("{GROW} INSERT INTO t SELECT i, 1 FROM n"), (20,)).await.unwrap();
    shop.execute("ANALYZE", ()).await.unwrap();
    assert_all_plan_with(&shop, "by_a").await;

    client.transfer(Some(first % 3 + 1)).await.unwrap();
    shop.execute("UPDATE t SET a = b, b = a", ()).await.unwrap();
    shop.execute("ANALYZE", ()).await.unwrap();
    client.transfer(Some(first)).await.unwrap();

    assert_eq!(trio.leader().await, first);
    assert_all_plan_with(&shop, "by_b").await;
}

/// Such a transaction has its snapshot before its first statement, like a script over HTTP.
#[tokio::test(start_paused = true)]
async fn a_connection_that_only_begins_immediately_follows() {
    let trio = Trio::start().await;
    let shop = trio.client().database("shop");
    shop.execute_batch(SCHEMA).await.unwrap();
    shop.execute(&format!("{GROW} INSERT INTO t SELECT i, 1 FROM n"), (20,)).await.unwrap();
    shop.execute("ANALYZE", ()).await.unwrap();
    // With its temporary table, this session keeps one connection, which never runs the ANALYZE.
    let mut writer = session(trio.member(trio.leader().await));
    exec(&mut writer, "CREATE TEMP TABLE own(x)").await.unwrap();

    for index in ["by_a", "by_b", "by_a"] {
        exec(&mut writer, "BEGIN IMMEDIATE").await.unwrap();
        let answer = writer.query(EXPLAIN, vec![], &Cancel::default(), AllRows::default()).await;
        let Ok(QueryAnswer::Done(_, AllRows(rows))) = answer else { panic!("there is no plan") };
        let plan = format!("{rows:?}");
        assert!(plan.contains(index), "{plan}");
        exec(&mut writer, "COMMIT").await.unwrap();

        shop.execute_batch("UPDATE t SET a = b, b = a; ANALYZE").await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn optimize_passes_on_a_connection_that_only_queries() {
    let trio = Trio::start().await;
    let (member, _) = ahead(&trio).await;
    exec(&mut session(&member), "CREATE TABLE empty(a UNIQUE); ANALYZE").await.unwrap();
    exec(&mut session(&member), "PRAGMA query_only = 1; PRAGMA optimize").await.unwrap();
}
