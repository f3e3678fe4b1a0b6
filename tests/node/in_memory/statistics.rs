//! The planner's statistics work as on one SQLite connection, although connections are pooled.

use super::*;

const GROW: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)";

#[tokio::test(start_paused = true)]
async fn optimize_analyzes_a_grown_table_and_every_connection_follows() {
    let trio = Trio::start().await;
    let shop = trio.client().database("shop");
    let schema = "CREATE TABLE t(a, b); CREATE INDEX by_a ON t(a); CREATE INDEX by_b ON t(b)";
    shop.execute_batch(schema).await.unwrap();

    for (rows, values, index) in [(20, "i, 0", "by_a"), (1500, "0, i", "by_b")] {
        shop.execute(&format!("{GROW} INSERT INTO t SELECT {values} FROM n"), (rows,))
            .await
            .unwrap();
        shop.execute("PRAGMA optimize", ()).await.unwrap();

        let explain = "EXPLAIN QUERY PLAN SELECT * FROM t WHERE a = 1 AND b = 1";
        let mut transaction = shop.begin().await.unwrap();
        let in_transaction = transaction.query(explain, ()).await.unwrap();
        transaction.commit().await.unwrap();
        for plan in [shop.query(explain, ()).await.unwrap(), in_transaction] {
            let plan = format!("{:?}", plan.rows);
            assert!(plan.contains(index), "{plan}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn optimize_passes_on_a_connection_that_only_queries() {
    let trio = Trio::start().await;
    let (member, _) = ahead(&trio).await;
    exec(&mut session(&member), "CREATE TABLE empty(a UNIQUE); ANALYZE").await.unwrap();
    exec(&mut session(&member), "PRAGMA query_only = 1; PRAGMA optimize").await.unwrap();
}
