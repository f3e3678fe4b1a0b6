//! Tests of calls that are dropped or time out, and of a full pool, a closed client, counters and
//! traces.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use parking_lot::Mutex;
use serde::Deserialize;

use super::fake::{Fake, Reply, counted};
use super::{client, in_memory, options, until};
use crate::params;
use crate::wire::Response;
use crate::wire::request::kind;
use crate::*;
use quire_base::Fate;

const SOON: Duration = Duration::from_millis(200);

/// When a call is dropped or times out, the client interrupts the statement and keeps the
/// connection.
#[tokio::test(start_paused = true)]
async fn a_statement_that_is_given_up_is_interrupted() {
    let interrupted = Response::failure(crate::wire::code::INTERRUPT, "interrupted");
    for late in [false, true] {
        let fake = Fake::memory();
        let client = client(&[&fake]);
        let db = client.database("db").timeout(if late { SOON } else { options().call_timeout });
        fake.next(kind::QUERY_SQL, Reply::Stall(None));
        let call = tokio::time::timeout(SOON * 5, db.query("VALUES (1)", vec![])).await;
        assert_eq!(call.is_err(), !late);
        until("the query is interrupted", || fake.count(kind::INTERRUPT) == 1).await;
        until("the connection is back", || client.metrics().connections_idle == 1).await;
        fake.next(kind::EXEC_SQL, Reply::Stall(Some(interrupted.clone())));
        let call = db.execute("INSERT INTO t VALUES (1)", vec![]);
        match tokio::time::timeout(SOON * 5, call).await {
            Ok(result) => assert_eq!(result.unwrap_err().fate(), Fate::OutcomeUnknown),
            Err(_) => assert!(!late),
        }
        until("the write is interrupted", || fake.count(kind::INTERRUPT) == 2).await;
        until("the connection is back", || client.metrics().connections_idle == 1).await;
        let db = client.database("db");
        assert_eq!(db.query("SELECT n", vec![]).await.unwrap().rows, counted(1));
        assert_eq!(fake.count(kind::OPEN), 1, "one connection for all of it");
        assert_eq!(client.metrics().cancels, 2);
    }
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_interrupted_is_closed_in_time() {
    let fake = Fake::memory();
    let options = Options { cancel_timeout: SOON, connections_max: 1, ..in_memory() };
    let client = Client::new([fake.address.clone()], options).unwrap();
    let db = client.database("db");
    fake.next(kind::QUERY_SQL, Reply::Hang);
    assert!(tokio::time::timeout(SOON, db.query("VALUES (1)", vec![])).await.is_err());
    // The pool's only slot is free again.
    assert_eq!(db.query("SELECT n", vec![]).await.unwrap().rows, counted(1));
    until("one connection is open", || client.metrics().connections_open == 1).await;
    // A call that is dropped within a transaction closes the connection at once, and the server
    // rolls back.
    let mut tx = db.begin().await.unwrap();
    fake.next(kind::EXEC_SQL, Reply::Stall(None));
    let call = tx.execute("INSERT INTO t VALUES (1)", vec![]);
    assert!(tokio::time::timeout(SOON, call).await.is_err());
    until("the connection is closed", || client.metrics().connections_open == 0).await;
    assert!(tx.commit().await.is_err());
    assert_eq!(fake.count(kind::INTERRUPT), 0);
}

#[tokio::test]
async fn waiting_for_a_connection_is_bounded_and_fair() {
    let fake = Fake::tcp().await;
    let options = Options { connections_max: 1, waiters_max: 3, ..options() };
    let client = Client::new([fake.address.clone()], options).unwrap();
    let db = client.database("db");
    let held = db.begin().await.unwrap();
    let order = Arc::new(Mutex::new(Vec::new()));
    let mut waiting = Vec::new();
    for n in 0_u64..3 {
        let (db, order) = (db.clone(), order.clone());
        waiting.push(tokio::spawn(async move {
            db.execute("INSERT INTO t VALUES (1)", vec![]).await.unwrap();
            order.lock().push(n);
        }));
        until("it waits", || client.metrics().pool_waits == n + 1).await;
    }
    let error = db.execute("INSERT INTO t VALUES (1)", vec![]).await.unwrap_err();
    assert_eq!(error, DriverError::Overloaded { waiters_max: 3 });
    assert_eq!(error.fate(), Fate::RetryHere);
    held.rollback().await.unwrap();
    for task in waiting {
        task.await.unwrap();
    }
    assert_eq!(*order.lock(), [0, 1, 2]);
    assert_eq!(client.metrics().pool_refusals, 1);
}

#[tokio::test]
async fn a_client_is_closed() {
    let fake = Fake::tcp().await;
    let client = client(&[&fake]);
    let db = client.database("db");
    db.execute("INSERT INTO t VALUES (1)", vec![]).await.unwrap();
    let tx = db.begin().await.unwrap();
    assert!(!client.close(SOON).await, "a transaction is open");
    assert_eq!(db.query("SELECT 1", vec![]).await.unwrap_err(), DriverError::Closed);
    drop(tx);
    assert!(!client.close(SOON).await, "it was closed before");
    until("all connections are closed", || fake.open() == 0).await;
    assert_eq!(client.metrics().connections_open, 0);

    let client = super::client(&[&fake]);
    client.database("db").execute("INSERT INTO t VALUES (1)", vec![]).await.unwrap();
    assert!(client.close(SOON * 100).await);
    assert_eq!(client.ping().await.unwrap_err(), DriverError::Closed);
    until("all connections are closed", || fake.open() == 0).await;
}

#[tokio::test]
async fn rows_become_values_of_a_type() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct N {
        n: u8,
    }
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("db");
    for _ in 0..3 {
        fake.next(kind::QUERY_SQL, Reply::Parts(vec![2, 1]));
    }
    let sql = "SELECT n FROM t";
    assert_eq!(db.query_as::<N>(sql, vec![]).await.unwrap(), [N { n: 0 }, N { n: 1 }, N { n: 2 }]);
    assert_eq!(db.query_as::<(i64,)>(sql, vec![]).await.unwrap(), [(0,), (1,), (2,)]);
    let doubled = db.query_map(sql, vec![], |row| Ok(row.get::<i64>("n")? * 2)).await.unwrap();
    assert_eq!(doubled, [0, 2, 4]);
    for _ in 0..2 {
        fake.next(kind::QUERY_SQL, Reply::Parts(vec![2, 1]));
    }
    let rows = db.query_stream(sql, ()).await.unwrap().into_stream();
    let read: Vec<u8> = rows.map(|row| row.unwrap().get::<u8>("n").unwrap()).collect().await;
    assert_eq!(read, [0, 1, 2]);
    assert_eq!(db.query_one(sql, ()).await.unwrap_err().to_string(), "expected one row, not 3");
    assert_eq!(db.query_one(sql, ()).await.unwrap().get::<u8>("n"), Ok(0));
    let error = db.query_as::<String>(sql, vec![]).await.unwrap_err();
    assert_eq!(error.to_string(), "row 1: column `n` holds INTEGER: expected a string");
    assert_eq!(error.fate(), Fate::Reject);
}

#[tokio::test]
async fn what_happens_is_counted() {
    let (fake, follower) = (Fake::tcp().await, Fake::tcp().await);
    follower.follow(&fake.address);
    let client = client(&[&follower]);
    let db = client.database("db");
    fake.fail_next(kind::EXEC_SQL, crate::wire::code::NOT_LEADER, "not leader");
    db.execute("INSERT INTO t VALUES (1)", vec![]).await.unwrap();
    fake.next(kind::EXEC_SQL, Reply::Close);
    db.execute("INSERT INTO t VALUES (1)", vec![]).await.unwrap_err();
    until("the searches are over", || client.metrics().connections_open == 0).await;
    let metrics = client.metrics();
    assert_eq!((metrics.calls, metrics.retries, metrics.outcomes_unknown), (2, 1, 1));
    assert_eq!((metrics.searches, metrics.redirects, metrics.searches_failed), (2, 2, 0));
    // Two searches for the leader made two connections each. The first call made one connection for
    // each of its two attempts.
    assert_eq!(metrics.dials, 6);
}

#[derive(Clone, Default)]
struct Written(Arc<Mutex<Vec<u8>>>);

impl std::io::Write for Written {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn traces_hold_fingerprints_and_no_statements() {
    let written = Written::default();
    let writer = written.clone();
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(tracing::Level::DEBUG)
        .with_span_events(tracing_subscriber::fmt::format::FmtSpan::CLOSE)
        .with_ansi(false)
        .with_writer(move || writer.clone())
        .finish();
    // With only one subscriber, tracing caches for all threads whether a span is enabled, from the
    // first thread that meets it. The thread of another test would turn the span off.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let _guard = tracing::subscriber::set_default(subscriber);
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("shop");
    let statement = "INSERT INTO account(secret) VALUES ('hidden', ?)";
    db.execute(statement, params!["password"]).await.unwrap();
    let text = String::from_utf8(written.0.lock().clone()).unwrap();
    let fingerprint = format!("{:016x}", sql::fingerprint(statement));
    for part in ["quire.call", "db.system.name=\"sqlite\"", "\"INSERT\"", "\"shop\"", &fingerprint]
    {
        assert!(text.contains(part), "{text}\nlacks {part}");
    }
    assert!(text.contains("quire.search"), "{text}");
    for part in ["account", "secret", "hidden", "password"] {
        assert!(!text.contains(part), "{text}\nholds {part}");
    }
}

#[tokio::test]
async fn a_caller_can_tell_a_taken_name_from_other_errors() {
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("db");
    for (code, unique, constraint) in [(2067, true, true), (1299, false, true), (1, false, false)] {
        fake.fail_next(kind::EXEC_SQL, code, "refused");
        let error = db.execute("INSERT INTO t VALUES (?)", ("tea",)).await.unwrap_err();
        assert_eq!((error.is_unique_violation(), error.is_constraint()), (unique, constraint));
        assert!(!error.is_busy() && !error.is_outcome_unknown());
    }
}

/// The pool and the search for the leader need a runtime. For a program without a runtime,
/// `blocking::Database` provides one.
#[cfg(feature = "blocking")]
#[test]
fn a_program_without_a_runtime_has_its_answers() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let fake = runtime.block_on(Fake::tcp());
    let db = blocking::Database::connect(&format!("quire://{}/db", fake.address)).unwrap();
    assert_eq!(db.query_as::<i64>("SELECT n", ()).unwrap(), [0]);
    let done = db.transaction(|tx| tx.execute("INSERT INTO t VALUES (?)", (1,)));
    assert_eq!(done.unwrap().rows_affected, 1);
    let failed = db.transaction(|tx| {
        tx.execute("INSERT INTO t VALUES (2)", ())?;
        Err::<(), _>(DriverError::Closed)
    });
    assert_eq!(failed, Err(DriverError::Closed));
    let sql = fake.sql();
    assert_eq!(sql[sql.len() - 3..], ["BEGIN", "INSERT INTO t VALUES (2)", "ROLLBACK"]);
}
