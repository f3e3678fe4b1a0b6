//! A client interrupts its statement, or the node stops one that runs for too long.

use super::*;

/// Reads responses up to the Empty that answers an Interrupt, and checks that nothing follows.
/// Returns the responses before the Empty.
async fn until_empty(raw: &mut Raw) -> Result<Vec<Response>> {
    let mut before = Vec::new();
    loop {
        match raw.response().await? {
            Response::Empty => break,
            other => before.push(other),
        }
    }
    assert_eq!(raw.integer("SELECT 42").await?, 42, "something follows the Empty");
    Ok(before)
}

#[tokio::test]
async fn an_interrupted_query_ends_with_exactly_one_empty() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let mut raw = cluster.raw("interrupt").await?;
    assert_eq!(raw.ask(&INTERRUPT).await?, RawResponse::Message(Response::Empty));
    // This query never returns a row.
    raw.send(&[query_sql(&format!("{ENDLESS} SELECT count(*) FROM c"))]).await?;
    raw.send(&[INTERRUPT]).await?;
    assert_eq!(until_empty(&mut raw).await?, []);
    // This query never stops returning rows.
    raw.send(&[query_sql(&format!("{ENDLESS} SELECT x FROM c"))]).await?;
    ensure!(matches!(raw.response().await?, Response::Rows(_)));
    raw.send(&[INTERRUPT]).await?;
    for part in until_empty(&mut raw).await? {
        let Response::Rows(body) = part else { anyhow::bail!("{part:?}") };
        assert_eq!(add_rows(&body, &mut Vec::new())?, RowsEnd::Part, "an end before the end");
    }
    // Interrupts a query inside a transaction. The transaction stays open.
    raw.run("BEGIN").await?;
    raw.integer("SELECT count(*) FROM sqlite_schema").await?;
    raw.send(&[query_sql(&format!("{ENDLESS} SELECT count(*) FROM c")), INTERRUPT]).await?;
    assert_eq!(until_empty(&mut raw).await?, []);
    raw.run("COMMIT").await?;
    // This query is so short that it may end before the node sees the Interrupt.
    raw.send(&[query_sql("SELECT 1"), INTERRUPT]).await?;
    ensure!(until_empty(&mut raw).await?.len() <= 1);
    Ok(())
}

#[tokio::test]
async fn an_interrupted_exec_fails_changes_nothing_and_has_one_empty() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let mut raw = cluster.raw("interrupt-exec").await?;
    raw.run("CREATE TABLE t(a)").await?;
    let endless = format!("INSERT INTO t {ENDLESS} SELECT x FROM c");
    raw.send(&[exec_sql(&endless), INTERRUPT]).await?;
    let interrupted = [Response::failure(9, "interrupted")];
    assert_eq!(until_empty(&mut raw).await?, interrupted);
    assert_eq!(raw.integer("SELECT count(*) FROM t").await?, 0);
    // When a write in a transaction is interrupted, SQLite rolls the whole transaction back. The
    // node must then refuse the next statements, or each would be committed on its own.
    raw.run("BEGIN").await?;
    raw.run("INSERT INTO t VALUES(1)").await?;
    raw.send(&[exec_sql(&endless), INTERRUPT]).await?;
    assert_eq!(raw.response().await?, interrupted[0]);
    assert_eq!(raw.response().await?, Response::Empty);
    let text = "the transaction was rolled back because a statement in it failed (interrupted)";
    let insert = raw.exec("INSERT INTO t VALUES(1)").await?.failure();
    assert_eq!(insert, failure(TRANSACTION_ENDED, &format!("{text}: send ROLLBACK first")));
    assert_eq!(raw.exec("COMMIT").await?.failure(), failure(TRANSACTION_ENDED, text));
    assert_eq!(raw.integer("SELECT count(*) FROM t").await?, 0);
    raw.run("INSERT INTO t VALUES(2)").await?;
    Ok(())
}

/// An Interrupt stops only the request right before it. Earlier requests on the connection still
/// run, even those that have not begun.
#[tokio::test]
async fn an_interrupt_stops_the_request_before_it() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let mut raw = cluster.raw("interrupt-one").await?;
    raw.run("CREATE TABLE t(a)").await?;
    let endless = exec_sql(&format!("INSERT INTO t {ENDLESS} SELECT x FROM c"));
    let query = query_sql(&format!("{ENDLESS} SELECT count(*) FROM c"));
    // This statement runs long enough for the node to check many times if it was interrupted.
    let long = "WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 99999)
        INSERT INTO t SELECT count(*) FROM c";
    let stopped = Response::failure(9, "interrupted");
    let inserted = async |raw: &mut Raw| -> Result<()> {
        let answer = raw.response().await?;
        ensure!(matches!(answer, Response::Result { rows_affected: 1, .. }), "{answer:?}");
        Ok(())
    };

    raw.send(&[exec_sql(long), endless, INTERRUPT, exec_sql(long)]).await?;
    inserted(&mut raw).await?;
    assert_eq!([raw.response().await?, raw.response().await?], [stopped, Response::Empty]);
    inserted(&mut raw).await?;

    raw.send(&[exec_sql(long), query, INTERRUPT, exec_sql(long), INTERRUPT, INTERRUPT]).await?;
    inserted(&mut raw).await?;
    assert_eq!(raw.response().await?, Response::Empty);
    // Accepts any answer to the second `long`, which may end before the node sees its Interrupt.
    raw.response().await?;
    assert_eq!(raw.response().await?, Response::Empty);
    assert_eq!(until_empty(&mut raw).await?, []);
    Ok(())
}

#[tokio::test]
async fn a_statement_that_runs_for_too_long_is_stopped() -> Result<()> {
    let cluster = HASTY.get().await?;
    let mut raw = cluster.raw("too-long").await?;
    raw.run("CREATE TABLE t(a)").await?;
    for request in [
        query_sql(&format!("{ENDLESS} SELECT count(*) FROM c")),
        query_sql(&format!("{ENDLESS} SELECT x FROM c")),
        exec_sql(&format!("INSERT INTO t {ENDLESS} SELECT x FROM c")),
    ] {
        raw.send(&[request]).await?;
        let failure = loop {
            match raw.response().await? {
                Response::Rows(body) => {
                    assert_eq!(add_rows(&body, &mut Vec::new())?, RowsEnd::Part);
                }
                other => break other,
            }
        };
        let text = "the statement was interrupted: it ran longer than 1s (timeouts.statement)";
        assert_eq!(failure, Response::failure(9, text));
    }
    assert_eq!(raw.integer("SELECT count(*) FROM t").await?, 0);
    Ok(())
}

/// A writer that waits for the write slot must not sit out its busy timeout after an Interrupt.
#[tokio::test]
async fn an_interrupted_writer_leaves_the_queue_at_once() -> Result<()> {
    let cluster = PATIENT.get().await?;
    let (mut holder, mut raw) = (cluster.raw("queue").await?, cluster.raw("queue").await?);
    holder.run("CREATE TABLE t(a)").await?;
    holder.run("BEGIN IMMEDIATE").await?;
    let began = Instant::now();
    for sql in ["INSERT INTO t VALUES(1)", "BEGIN IMMEDIATE"] {
        raw.send(&[exec_sql(sql), INTERRUPT]).await?;
        let before = until_empty(&mut raw).await?;
        assert_eq!(before, [Response::failure(9, "interrupted")], "{sql}");
    }
    let waited = began.elapsed();
    ensure!(waited < AT_ONCE, "{waited:?}");
    holder.run("COMMIT").await?;
    assert_eq!(holder.integer("SELECT count(*) FROM t").await?, 0);
    raw.run("INSERT INTO t VALUES(2)").await?;
    Ok(())
}
