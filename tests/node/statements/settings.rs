//! What a session sets or asks for takes effect, and costs other sessions nothing.

use super::sessions::another;
use super::*;

/// A connection of the pool has searched a table, and another connection has written since.
#[tokio::test(start_paused = true)]
async fn a_check_in_a_writing_transaction_sees_the_present_full_text_index() {
    let (trio, mut session) = session().await;
    let tables =
        "CREATE TABLE t(a); CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES('x')";
    exec(&mut session, tables).await.unwrap();
    exec(&mut session, "BEGIN").await.unwrap();
    assert_eq!(ask(&mut session, "SELECT a FROM f('x')").await.unwrap(), "x");
    exec(&mut session, "COMMIT; INSERT INTO f VALUES('y')").await.unwrap();

    let mut migration = another(&trio).await;
    exec(&mut migration, "BEGIN IMMEDIATE; INSERT INTO t VALUES(1)").await.unwrap();
    assert_eq!(ask(&mut migration, "PRAGMA integrity_check").await.unwrap(), "ok");
    trio.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn optimize_leaves_shadow_tables_alone() {
    let (trio, mut session) = session().await;
    let tables = "CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES('x');
        CREATE TABLE t(a UNIQUE); INSERT INTO t VALUES(1), (2)";
    exec(&mut session, tables).await.unwrap();
    let analyzed = "SELECT group_concat(DISTINCT tbl) FROM sqlite_stat1";
    exec(&mut session, "PRAGMA optimize").await.unwrap();
    assert_eq!(ask(&mut session, analyzed).await.unwrap(), "t");

    // An ANALYZE that is asked for still takes each table.
    exec(&mut session, "ANALYZE f_data").await.unwrap();
    assert_eq!(ask(&mut session, analyzed).await.unwrap(), "t,f_data");
    trio.stop_all().await;
}

/// The statement fails before it changes anything, wherever the call is hidden.
#[tokio::test(start_paused = true)]
async fn the_node_never_stands_in_for_a_function_of_the_client() {
    let (trio, mut session) = session().await;
    let tables = "CREATE TABLE t(a); CREATE VIEW v AS SELECT * FROM t WHERE a REGEXP 'x';
        CREATE TABLE checked(a CHECK (a REGEXP 'x')); CREATE TABLE indexed_(a); CREATE TABLE fired(a);
        CREATE INDEX i ON indexed_(a) WHERE a REGEXP 'x';
        CREATE TRIGGER r AFTER INSERT ON fired BEGIN DELETE FROM t WHERE a REGEXP 'x'; END;
        INSERT INTO t VALUES('x')";
    exec(&mut session, tables).await.unwrap();
    for function in ["REGEXP(2)", "median(-1)", "log(1)"] {
        exec(&mut session, &format!("PRAGMA quire_client_function = '{function}'")).await.unwrap();
    }
    for sql in [
        "DELETE FROM t WHERE a REGEXP 'x'",
        "SELECT * FROM v",
        "SELECT median(1) OVER () FROM t",
        "INSERT INTO checked VALUES('x')",
        "INSERT INTO indexed_ VALUES('x')",
        "INSERT INTO fired VALUES(1)",
    ] {
        let refused = exec(&mut session, sql).await.unwrap_err().to_string();
        assert!(refused.contains("node_functions="), "{sql}: {refused}");
    }
    assert_eq!(ask(&mut session, "SELECT a, log(2, 8) FROM t").await.unwrap(), "x|3");
    assert_eq!(ask(&mut another(&trio).await, "SELECT * FROM v").await.unwrap(), "x");
    trio.stop_all().await;
}
