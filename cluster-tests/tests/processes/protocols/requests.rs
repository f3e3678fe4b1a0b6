//! Sends protocol requests directly, without the client library. A connection can use only its own
//! database and statements. The tests also cover invalid requests, requests that are sent without
//! waiting for answers, and changes of leader.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cluster_tests::raw::{INTERRUPT, Raw, RawResponse, add_rows, exec_sql, open, query_sql};
use cluster_tests::{Cluster, Options, Shared};
use quire_client::wire::{BatchItem, Handshake, Params, Request, Response, RowsEnd, Value};

static CLUSTER: Shared = Shared::new(|| Options::new(3));

fn prepare(sql: &str, tail: bool) -> Request {
    Request::Prepare { database: 0, sql: sql.into(), tail }
}

async fn prepared(raw: &mut Raw, sql: &str) -> Result<u32> {
    match raw.ask(&prepare(sql, false)).await? {
        RawResponse::Message(Response::Stmt { statement, .. }) => Ok(statement),
        other => anyhow::bail!("{sql}: {other:?}"),
    }
}

fn exec(statement: u32) -> Request {
    Request::Exec { database: 0, statement, params: Params::new([]) }
}

fn query(statement: u32) -> Request {
    Request::Query { database: 0, statement, params: Params::new([]) }
}

fn finalize(statement: u32) -> Request {
    Request::Finalize { database: 0, statement }
}

fn none(text: &str) -> Option<(u64, String)> {
    Some((12, text.to_owned()))
}

const NO_DATABASE: &str = "no database opened";
const NO_STATEMENT: &str = "no statement with the given id";

/// Otherwise a client that confuses two databases would write to the wrong one.
#[tokio::test]
async fn a_database_id_that_is_not_the_connections_is_refused() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("ids").await?;
    raw.run("CREATE TABLE t(a)").await?;
    let statement = prepared(&mut raw, "INSERT INTO t VALUES(1)").await?;
    let params = || Params::new([]);
    let insert = || "INSERT INTO t VALUES(2)".into();
    for id in [1, 7, u32::MAX] {
        let wide = u64::from(id);
        for request in [
            Request::Prepare { database: wide, sql: insert(), tail: false },
            Request::Exec { database: id, statement, params: params() },
            Request::Query { database: id, statement, params: params() },
            Request::Finalize { database: id, statement },
            Request::ExecSql { database: wide, sql: insert(), params: params() },
            Request::QuerySql { database: 1 << 40 | wide, sql: insert(), params: params() },
        ] {
            assert_eq!(raw.ask(&request).await?.failure(), none(NO_DATABASE), "{request:?}");
        }
        // Interrupt accepts any database id when no statement is running.
        let interrupt = Request::Interrupt { database: wide };
        assert_eq!(raw.ask(&interrupt).await?, RawResponse::Message(Response::Empty));
    }
    assert_eq!(raw.integer("SELECT count(*) FROM t").await?, 0);
    assert_eq!(prepared(&mut raw, "SELECT 1").await?, 1, "the first statement is still there");
    Ok(())
}

#[tokio::test]
async fn statements_belong_to_their_connection() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let (mut one, mut two) = (cluster.raw("own").await?, cluster.raw("own").await?);
    one.run("CREATE TABLE t(a)").await?;
    // A new statement gets the lowest free id.
    for expected in 0..3 {
        assert_eq!(prepared(&mut one, "INSERT INTO t VALUES(1)").await?, expected);
    }
    for statement in 0..3 {
        for request in [exec(statement), query(statement), finalize(statement)] {
            assert_eq!(two.ask(&request).await?.failure(), none(NO_STATEMENT), "{request:?}");
        }
    }
    assert_eq!(one.ask(&finalize(1)).await?, RawResponse::Message(Response::Empty));
    for request in [exec(1), query(1), finalize(1), exec(3), exec(u32::MAX)] {
        assert_eq!(one.ask(&request).await?.failure(), none(NO_STATEMENT), "{request:?}");
    }
    assert_eq!(prepared(&mut one, "SELECT 5").await?, 1);
    assert_eq!(one.ask(&query(1)).await?.integer(), Some(5));
    assert_eq!(two.integer("SELECT count(*) FROM t").await?, 0);
    Ok(())
}

/// A request needs the leader, an open database, and sometimes a prepared statement. The node
/// checks them in this order and reports the first that is missing. Finalize needs no leader.
#[tokio::test]
async fn without_a_database_each_request_says_so_and_a_follower_says_who_it_is_not() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let leader = cluster.wait_for_leader().await?;
    let requests = || {
        [prepare("SELECT 1", false), exec(0), query(0), exec_sql("SELECT 1"), query_sql("SELECT 1")]
    };
    let mut raw = Raw::connect(cluster.address(leader)).await?;
    for request in requests() {
        assert_eq!(raw.ask(&request).await?.failure(), none(NO_DATABASE), "{request:?}");
    }
    assert_eq!(raw.ask(&finalize(0)).await?.failure(), none(NO_DATABASE));
    let follower = if leader == 1 { 2 } else { 1 };
    let mut raw = Raw::connect(cluster.address(follower)).await?;
    let open = Request::Open { name: "x".into(), flags: 0, vfs: "".into() };
    for request in requests().into_iter().chain([open]) {
        let failure = raw.ask(&request).await?.failure();
        assert_eq!(failure, Some((10250, "not leader".to_owned())), "{request:?}");
    }
    assert_eq!(raw.ask(&finalize(0)).await?.failure(), none(NO_DATABASE));
    ensure!(matches!(
        raw.ask(&Request::Leader).await?,
        RawResponse::Message(Response::Node { .. })
    ));
    Ok(())
}

/// The node keeps these texts in memory, and one connection may prepare 4,096 statements.
#[tokio::test]
#[ignore = "long"]
async fn the_texts_of_prepared_statements_have_a_bound() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("long").await?;
    let long = format!("SELECT length('{}')", "x".repeat(15 << 20));
    for expected in 0..2 {
        assert_eq!(prepared(&mut raw, &long).await?, expected);
    }
    let (code, text) = raw.ask(&prepare(&long, false)).await?.failure().context("a third")?;
    assert!(code == 1 && text.contains("finalize statements"), "{code} {text}");
    // A refused statement changes nothing. A finalized one frees its memory.
    assert_eq!(raw.ask(&query(1)).await?.integer(), Some(15 << 20));
    assert_eq!(prepared(&mut raw, "SELECT 3").await?, 2);
    assert_eq!(raw.ask(&finalize(0)).await?, RawResponse::Message(Response::Empty));
    assert_eq!(prepared(&mut raw, &long).await?, 0);
    assert_eq!(raw.ask(&query(2)).await?.integer(), Some(3));
    Ok(())
}

#[tokio::test]
async fn the_tail_of_a_text_is_counted_in_its_bytes() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("tails").await?;
    for (sql, rest) in [
        ("SELECT 1", ""),
        ("SELECT 1;", ""),
        ("SELECT 1; SELECT 2", " SELECT 2"),
        ("  -- first\n SELECT 'ä;ö'; /* then */ SELECT 2;", " /* then */ SELECT 2;"),
        ("SELECT 1;;;", ";;"),
    ] {
        match raw.ask(&prepare(sql, true)).await? {
            RawResponse::Message(Response::Stmt { tail: Some(tail), .. }) => {
                assert_eq!(&sql[usize::try_from(tail)?..], rest, "{sql}");
            }
            other => anyhow::bail!("{sql}: {other:?}"),
        }
    }
    let tail = Some((1, "nonempty statement tail".to_owned()));
    for sql in ["SELECT 1; SELECT 2", "SELECT 1; x"] {
        assert_eq!(raw.ask(&prepare(sql, false)).await?.failure(), tail, "{sql}");
        assert_eq!(raw.ask(&query_sql(sql)).await?.failure(), tail, "{sql}");
    }
    let empty = Some((0, "empty statement".to_owned()));
    for sql in ["", " ", ";", "-- nothing", "/* nothing */ ;;"] {
        for request in [prepare(sql, false), prepare(sql, true), query_sql(sql)] {
            assert_eq!(raw.ask(&request).await?.failure(), empty, "{request:?}");
        }
        raw.run(sql).await?;
    }
    Ok(())
}

/// A text value may contain invalid UTF-8, but the SQL of a statement must be valid UTF-8.
#[tokio::test]
async fn texts_are_bytes_and_statements_are_utf8() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("texts").await?;
    let sql = || b"SELECT '\xFF\xFE'"[..].into();
    let refused = Some((1, "the statement is not UTF-8".to_owned()));
    for request in [
        Request::ExecSql { database: 0, sql: sql(), params: Params::new([]) },
        Request::QuerySql { database: 0, sql: sql(), params: Params::new([]) },
        Request::Prepare { database: 0, sql: sql(), tail: false },
    ] {
        assert_eq!(raw.ask(&request).await?.failure(), refused, "{request:?}");
    }
    let odd = Value::Text(b"\xFF\xFE"[..].into());
    let params = Params::new([odd.as_ref()]);
    let request = Request::QuerySql { database: 0, sql: "SELECT ?, hex(?1)".into(), params };
    let RawResponse::Rows(rows, _) = raw.ask(&request).await? else { anyhow::bail!("no rows") };
    assert_eq!(rows, [[odd, Value::from("FFFE")]]);
    Ok(())
}

/// A client sends two queries and an Interrupt without waiting for answers. The first query must
/// still get its answer.
#[tokio::test]
async fn an_interrupt_means_the_request_right_before_it() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("interrupts").await?;
    let endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) \
                   SELECT max(i) FROM n";
    let slow = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300000) \
                SELECT count(*) FROM n";
    raw.send(&[query_sql(slow), query_sql(endless), INTERRUPT, query_sql("SELECT 7")]).await?;
    assert_eq!(raw.answer().await?.integer(), Some(300_000));
    assert_eq!(raw.answer().await?, RawResponse::Message(Response::Empty), "one for both");
    assert_eq!(raw.answer().await?.integer(), Some(7));
    // When no query runs, each Interrupt gets its own Empty answer.
    raw.send(&[INTERRUPT, INTERRUPT, query_sql("SELECT 8")]).await?;
    assert_eq!(raw.answer().await?, RawResponse::Message(Response::Empty));
    assert_eq!(raw.answer().await?, RawResponse::Message(Response::Empty));
    assert_eq!(raw.answer().await?.integer(), Some(8));
    Ok(())
}

/// A dqlite node sends Connect to begin Raft traffic with another node. Quire refuses Connect, and
/// keeps serving the connection as a client connection.
#[tokio::test]
async fn connect_is_refused() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("connect").await?;
    let request = Request::Connect { id: 9, address: "127.0.0.1:1".into() };
    let failure = raw.ask(&request).await?.failure();
    assert_eq!(failure, Some((1005, "unrecognized request type".to_owned())));
    assert_eq!(raw.integer("SELECT 1").await?, 1);
    Ok(())
}

/// A connection loses its statements when its node loses the leadership, so Finalize must fail.
#[tokio::test]
async fn statements_are_gone_when_leadership_was_lost() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let mut raw = cluster.raw("lost").await?;
    raw.run("CREATE TABLE t(a)").await?;
    prepared(&mut raw, "SELECT 1").await?;
    cluster.pause(leader)?;
    cluster.wait_for_leader().await?;
    cluster.resume(leader)?;
    cluster_tests::wait_for("the old leader to follow", async || {
        let mut probe = Raw::connect(cluster.address(leader)).await?;
        let failure = probe.ask(&query_sql("SELECT 1")).await?.failure();
        Ok(failure.filter(|(code, _)| *code == 10250))
    })
    .await?;
    assert_eq!(raw.ask(&finalize(0)).await?.failure(), none(NO_DATABASE));
    let failure = raw.ask(&query_sql("SELECT 1")).await?.failure().context("it answers")?;
    assert_eq!(failure, (10250, "not leader".to_owned()));
    Ok(())
}

/// The node loses the leadership after the first statement of a script. It must not answer "not
/// leader", which means that nothing ran. Clients would repeat the script, and the first statement
/// would run twice.
#[tokio::test]
#[ignore = "long"]
async fn leadership_that_is_lost_within_a_script_leaves_its_outcome_open() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let (mut raw, mut other) = (cluster.raw("script").await?, cluster.raw("script").await?);
    raw.run("CREATE TABLE t(a)").await?;
    let script = "INSERT INTO t VALUES(1); \
                  INSERT INTO t SELECT x FROM (WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL \
                  SELECT i + 1 FROM n WHERE i < 20000000) SELECT max(i) AS x FROM n) WHERE x < 0; \
                  INSERT INTO t VALUES(2)";
    raw.send(&[exec_sql(script)]).await?;
    cluster_tests::wait_for("the first statement to be applied", async || {
        Ok((other.integer("SELECT count(*) FROM t").await? == 1).then_some(()))
    })
    .await?;
    cluster.pause(leader)?;
    cluster.wait_for_leader().await?;
    cluster.resume(leader)?;
    let failure = raw.answer().await?.failure().context("it was executed")?;
    ensure!(failure.0 == 10762 && failure.1.starts_with("leadership was lost"), "{failure:?}");
    let mut raw = cluster.raw("script").await?;
    assert_eq!(raw.integer("SELECT count(*) FROM t").await?, 1);
    // When no statement has run, the answer is "not leader".
    let mut old = Raw::connect(cluster.address(leader)).await?;
    let failure = old.ask(&exec_sql(script)).await?.failure();
    assert_eq!(failure, Some((10250, "not leader".to_owned())));
    Ok(())
}

/// When a node regains the leadership, an old connection has no database and no statements.
#[tokio::test]
async fn leadership_that_comes_back_finds_an_empty_connection() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let other = cluster.running().into_iter().find(|id| *id != leader).context("a follower")?;
    let mut raw = cluster.raw("regained").await?;
    raw.run("CREATE TABLE t(a)").await?;
    for expected in 0..2 {
        assert_eq!(prepared(&mut raw, "INSERT INTO t VALUES(1)").await?, expected);
    }
    raw.run("BEGIN").await?;
    raw.run("INSERT INTO t VALUES(2)").await?;
    for (at, to) in [(leader, other), (other, leader)] {
        cluster_tests::wait_for("the leadership to move", async || {
            let request = Request::Transfer { id: u64::try_from(to)? };
            let said = Raw::connect(cluster.address(at)).await?.ask(&request).await?;
            Ok((said == RawResponse::Message(Response::Empty)).then_some(()))
        })
        .await?;
    }
    for request in [exec(0), query(1), finalize(0), exec_sql("COMMIT"), prepare("SELECT 1", false)]
    {
        assert_eq!(raw.ask(&request).await?.failure(), none(NO_DATABASE), "{request:?}");
    }
    let open = Request::Open { name: "regained".into(), flags: 0, vfs: "".into() };
    assert_eq!(raw.ask(&open).await?, RawResponse::Message(Response::Db { id: 0 }));
    assert_eq!(raw.ask(&exec(0)).await?.failure(), none(NO_STATEMENT));
    assert_eq!(prepared(&mut raw, "SELECT count(*) FROM t").await?, 0);
    assert_eq!(raw.ask(&query(0)).await?.integer(), Some(0), "the transaction was rolled back");
    raw.run("INSERT INTO t VALUES(3)").await?;
    Ok(())
}

/// go-dqlite asks which node leads, and then sends Open to that node. The leader may change in
/// between, and a failed Open would reach the application. So a node that has named itself as
/// leader on this connection reports success for Open. The next request gets "not leader", so the
/// client searches for the leader again.
#[tokio::test]
async fn open_is_answered_where_the_client_was_sent_a_moment_ago() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let mut sent = Raw::connect(cluster.address(leader)).await?;
    let told = sent.ask(&Request::Leader).await?;
    let address = cluster.address(leader).into();
    assert_eq!(told, RawResponse::Message(Response::Node { id: u64::try_from(leader)?, address }));
    cluster.transfer(None).await?;
    assert_eq!(sent.ask(&open("sent")).await?, RawResponse::Message(Response::Db { id: 0 }));
    let not_leader = Some((10250, "not leader".to_owned()));
    assert_eq!(sent.exec("CREATE TABLE t(a)").await?.failure(), not_leader);
    let mut other = Raw::connect(cluster.address(leader)).await?;
    assert_eq!(other.ask(&open("sent")).await?.failure(), not_leader);
    Ok(())
}

/// Go's `database/sql` does not repeat a statement that finds its connection closed. So the node
/// sends "not leader" before it closes the connection, as the answer to the client's next request.
#[tokio::test]
async fn a_node_that_stops_answers_idle_clients_ahead() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let mut raw = cluster.raw("idle").await?;
    raw.run("CREATE TABLE t(a)").await?;
    assert_eq!(cluster.stop(leader)?, Some(0));
    assert_eq!(raw.answer().await?.failure(), Some((10250, "not leader".to_owned())));
    ensure!(raw.is_closed().await?);
    Ok(())
}

/// Every node refuses a Cluster or Describe request with an unknown format number. Every node
/// accepts any weight in a Weight request.
#[tokio::test]
async fn formats_that_are_not_known_are_refused_everywhere() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    for id in cluster.running() {
        let mut raw = Raw::connect(cluster.address(id)).await?;
        for format in [2, u64::MAX] {
            let failure = raw.ask(&Request::Cluster { format }).await?.failure();
            assert_eq!(failure, Some((1005, "unrecognized cluster format".to_owned())));
            let failure = raw.ask(&Request::Describe { format }).await?.failure();
            assert_eq!(failure, Some((15, "bad format version".to_owned())));
        }
        for weight in [u64::MAX, 0] {
            assert_eq!(
                raw.ask(&Request::Weight { weight }).await?,
                RawResponse::Message(Response::Empty)
            );
            let RawResponse::Message(Response::Metadata { weight: kept, .. }) =
                raw.ask(&Request::Describe { format: 0 }).await?
            else {
                anyhow::bail!("no metadata")
            };
            assert_eq!(kept, weight);
        }
    }
    Ok(())
}

/// The older handshake changes only the answer to Leader, which then has no node id.
#[tokio::test]
async fn the_older_handshake_is_served() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let leader = cluster.wait_for_leader().await?;
    let mut raw = Raw::dial(cluster.address(leader)).await?;
    raw.send_bytes(&Handshake::Legacy.bytes()).await?;
    raw.send(&[Request::Leader]).await?;
    let frame = raw.frame().await?.context("an answer")?;
    ensure!(frame.header.kind == 1 && frame.body.starts_with(cluster.address(leader).as_bytes()));
    let open = Request::Open { name: "legacy".into(), flags: 0, vfs: "".into() };
    ensure!(matches!(raw.ask(&open).await?, RawResponse::Message(Response::Db { id: 0 })));
    assert_eq!(raw.integer("SELECT 4").await?, 4);
    Ok(())
}

/// The node loses the leadership before it sends a query's first rows. With SQLite's I/O error
/// (code 10), the client would not search for the new leader. A query that has already sent rows
/// may either finish normally or fail with "not leader".
#[tokio::test]
async fn rows_in_parts_say_not_leader_when_leadership_is_lost() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let followers: Vec<usize> = cluster.running().into_iter().filter(|id| *id != leader).collect();
    let mut writer = cluster.raw("parts").await?;
    writer.run("CREATE TABLE t(a)").await?;
    let rows = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000) \
                INSERT INTO t SELECT randomblob(1000) FROM n";
    writer.run(rows).await?;
    let (mut early, mut late) = (cluster.raw("parts").await?, cluster.raw("parts").await?);
    for raw in [&mut early, &mut late] {
        raw.run("BEGIN").await?;
    }
    // `early` reads only its first rows, so its query is still running when the leader changes.
    early.send(&[query_sql("SELECT a FROM t")]).await?;
    ensure!(matches!(early.response().await?, Response::Rows(_)));
    for id in &followers {
        cluster.kill(*id)?;
    }
    // The leader cannot commit this write.
    writer.send(&[exec_sql("INSERT INTO t VALUES(1)")]).await?;
    late.send(&[query_sql("SELECT a FROM t")]).await?;
    cluster.pause(leader)?;
    for id in &followers {
        cluster.restart(*id)?;
    }
    cluster.wait_for_leader().await?;
    cluster.resume(leader)?;
    match late.answer().await? {
        // The query has overtaken the write, and a quorum had confirmed its BEGIN.
        RawResponse::Rows(rows, _) => assert_eq!(rows.len(), 20_000),
        said => assert_eq!(said.failure(), Some((10250, "not leader".to_owned()))),
    }
    loop {
        let Some(frame) = early.frame().await? else { break };
        match Response::decode(&frame)? {
            Response::Rows(body) if add_rows(&body, &mut Vec::new())? == RowsEnd::Done => break,
            Response::Rows(_) => {}
            Response::Failure { code, message } => {
                assert_eq!((code, message.to_string()), (10250, "not leader".to_owned()));
                break;
            }
            other => anyhow::bail!("{other:?}"),
        }
    }
    Ok(())
}

/// A frozen leader wakes up, and begins a long read before it has heard of its successor. When the
/// read ends, the node is a follower that has caught up. That must not confirm the old rows.
#[tokio::test]
async fn a_deposed_leader_answers_no_read_that_lacks_an_acknowledged_write() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let leader = cluster.wait_for_leader().await?;
    let mut writer = cluster.raw("deposed").await?;
    writer.run("CREATE TABLE t(a); INSERT INTO t VALUES(1)").await?;
    let mut readers = Vec::new();
    for _ in 0..3 {
        let mut reader = cluster.raw("deposed").await?;
        // The connection then knows the schema, so its next BEGIN reads nothing.
        reader.run("BEGIN; DELETE FROM t WHERE a = 0; COMMIT").await?;
        readers.push(reader);
    }

    cluster.pause(leader)?;
    cluster.wait_for_leader().await?;
    cluster.raw("deposed").await?.run("DELETE FROM t").await?;
    let count = "SELECT count(*) FROM t, generate_series(1, 3000000)";
    for reader in &mut readers {
        reader.send(&[exec_sql("BEGIN"), query_sql(count)]).await?;
    }
    cluster.resume(leader)?;

    for reader in &mut readers {
        reader.answer().await?;
        if let RawResponse::Rows(rows, _) = reader.answer().await? {
            assert_eq!(rows, [[Value::Integer(0)]]);
        }
    }
    Ok(())
}

fn batch(statements: &[(&str, Option<u64>)]) -> Request {
    let statement = |(sql, changes): &(&str, Option<u64>)| {
        let params = Params::default().widened();
        BatchItem { sql: (*sql).into(), changes: *changes, params }
    };
    Request::Batch { database: 0, statements: statements.iter().map(statement).collect() }
}

#[tokio::test]
async fn a_batch_is_a_part_of_the_open_transaction() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("batches").await?;
    let rows = |rows: &[[i64; 2]]| {
        let row = |row: &[i64; 2]| row.iter().map(|value| Value::Integer(*value)).collect();
        rows.iter().map(row).collect::<Vec<Vec<Value>>>()
    };
    let insert = ("INSERT INTO t(b) VALUES(1), (2)", None);
    let create = ("CREATE TABLE t(a INTEGER PRIMARY KEY, b)", None);
    let said = raw.ask(&batch(&[create, insert, ("DELETE FROM t WHERE b = 2", Some(1))])).await?;
    assert!(
        matches!(&said, RawResponse::Rows(told, _) if *told == rows(&[[0, 0], [2, 2], [2, 1]]))
    );
    let counters = "SELECT last_insert_rowid() * 10 + changes()";
    assert_eq!(raw.integer(counters).await?, 21);
    for (end, kept) in [("ROLLBACK", 1), ("COMMIT", 4)] {
        raw.run("BEGIN").await?;
        raw.run("INSERT INTO t(b) VALUES(3)").await?;
        ensure!(matches!(raw.ask(&batch(&[insert])).await?, RawResponse::Rows(..)));
        for (wrong, code) in [
            (("DELETE FROM t WHERE b = 9", Some(1)), 1102),
            (("INSERT INTO nothing VALUES(1)", None), 1),
            (("COMMIT", None), 1),
            (("SELECT 1; SELECT 2", None), 1),
        ] {
            let said = raw.ask(&batch(&[insert, wrong])).await?;
            let (told, text) = said.failure().with_context(|| format!("{said:?}"))?;
            ensure!(told == code && text.starts_with("statement 2 of the batch: "), "{text}");
        }
        raw.run(end).await?;
        assert_eq!(raw.integer("SELECT count(*) FROM t").await?, kept, "{end}");
    }
    // A batch is also one transaction on a connection with a temporary table.
    raw.run("CREATE TEMP TABLE mine(a)").await?;
    ensure!(matches!(raw.ask(&batch(&[insert, insert])).await?, RawResponse::Rows(..)));
    assert_eq!(raw.integer("SELECT count(*) FROM t").await?, 8);
    ensure!(raw.ask(&batch(&[])).await?.failure().is_some());
    Ok(())
}

/// A client sends all four statements of a transaction at once, while both followers are paused.
#[tokio::test]
async fn a_transaction_that_is_sent_ahead_is_kept_whole_or_not_at_all() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    cluster.raw("sent").await?.run("CREATE TABLE t(a)").await?;
    for (begin, end, still_ms) in [
        ("BEGIN", "COMMIT", 650),
        ("BEGIN", "COMMIT", 1000),
        ("BEGIN IMMEDIATE", "COMMIT", 650),
        ("BEGIN IMMEDIATE", "COMMIT", 1000),
        ("SAVEPOINT s", "RELEASE s", 650),
    ] {
        let leader = cluster.wait_for_leader().await?;
        let mut raw = cluster.raw("sent").await?;
        let followers = cluster.running().into_iter().filter(|id| *id != leader);
        let followers: Vec<usize> = followers.collect();
        for id in &followers {
            cluster.pause(*id)?;
        }
        let insert = exec_sql("INSERT INTO t VALUES(1)");
        raw.send(&[exec_sql(begin), insert.clone(), insert, exec_sql(end)]).await?;
        tokio::time::sleep(Duration::from_millis(still_ms)).await;
        for id in &followers {
            cluster.resume(*id)?;
        }
        let mut told = Vec::new();
        for _ in 0..4 {
            told.push(raw.answer().await?.failure());
        }
        let succeeded = told.iter().take_while(|failure| failure.is_none()).count();
        ensure!(told[succeeded..].iter().all(Option::is_some), "{begin}: {told:?}");
        let mut raw = cluster.raw("sent").await?;
        let count = raw.integer("SELECT count(*) FROM t").await?;
        // If only the last statement failed, its outcome may be unknown.
        let is_whole = count == if succeeded == 4 { 2 } else { 0 } || succeeded == 3 && count == 2;
        ensure!(is_whole, "{begin}: {told:?}, {count} rows");
        raw.run("DELETE FROM t").await?;
    }
    Ok(())
}

/// A slow compilation must not run on a thread that serves sockets.
#[tokio::test]
async fn a_view_that_takes_long_to_compile_stops_no_other_client() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let joins: String = (1..60).map(|n| format!(" JOIN t t{n} ON t{n}.a = t{}.b", n - 1)).collect();
    let view = vec![format!("SELECT 1 FROM t t0{joins}"); 400].join(" UNION ALL ");
    let create = format!("CREATE TABLE t(a PRIMARY KEY, b); CREATE VIEW v AS {view}");
    cluster.raw("views").await?.run(&create).await?;
    let (mut other, mut slow) = (cluster.raw("other").await?, tokio::task::JoinSet::new());
    let mut clients = Vec::new();
    for _ in 0..std::thread::available_parallelism()?.get().min(4) + 2 {
        clients.push(cluster.raw("views").await?);
    }
    for mut raw in clients {
        raw.send(&[prepare("SELECT * FROM v", false)]).await?;
        slow.spawn(async move { raw.answer().await });
    }
    for _ in 0..20 {
        other.integer("SELECT 1").await?;
    }
    ensure!(slow.try_join_next().is_none(), "the other client waited for a compilation");
    Ok(())
}

/// A trigger raises an error with the text of the node's own error `ROWS_YIELDED`.
#[tokio::test]
async fn an_error_keeps_its_code_whatever_its_text() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("worded").await?;
    let text = quire_client::wire::code::ROWS_YIELDED;
    raw.run("CREATE TABLE t(x)").await?;
    raw.run(&format!(
        "CREATE TRIGGER r BEFORE INSERT ON t BEGIN SELECT RAISE(ABORT, '{text}'); END"
    ))
    .await?;
    let code = rusqlite::ffi::SQLITE_CONSTRAINT_TRIGGER.try_into()?;
    assert_eq!(raw.exec("INSERT INTO t VALUES(1)").await?.failure(), Some((code, text.to_owned())));
    Ok(())
}

/// Without a limit, each of the two statements below would overflow the stack and crash the leader.
#[tokio::test]
async fn a_statement_that_is_nested_too_deeply_is_refused() -> Result<()> {
    let cluster = CLUSTER.get().await?;
    let mut raw = cluster.raw("nested").await?;
    raw.run("CREATE TABLE c0(x)").await?;
    let (terms, sum) = (" UNION ALL SELECT 1".repeat(499), "+1".repeat(990));
    for (sum, terms) in [("", terms.as_str()), (sum.as_str(), "")] {
        let table = |n| format!("c{n}(x) AS (SELECT x{sum} FROM c{}{terms})", n - 1);
        let tables: Vec<String> = (1..=100).map(table).collect();
        let said = raw.query(&format!("WITH {} SELECT * FROM c100", tables.join(", "))).await?;
        ensure!(said.failure().is_some(), "{said:?}");
        assert_eq!(raw.integer("SELECT count(*) FROM c0").await?, 0);
    }
    Ok(())
}
