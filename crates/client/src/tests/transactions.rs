//! Tests of transaction closures, savepoints and batches: the SQL that the client sends, when it
//! commits, and when it retries.

use futures_util::FutureExt;

use super::fake::{Fake, Reply};
use super::{client, until};
use crate::params;
use crate::wire::request::kind;
use crate::wire::{EXTENSION_VERSION_BATCH, Response, code};
use crate::*;
use quire_base::Fate;

const INSERT: &str = "INSERT INTO t VALUES (?)";

/// An application's own error.
#[derive(Debug, PartialEq)]
enum Mine {
    Enough,
    Database(Fate),
}

impl From<DriverError> for Mine {
    fn from(error: DriverError) -> Mine {
        Mine::Database(error.fate())
    }
}

#[tokio::test(start_paused = true)]
async fn a_closure_is_committed_or_rolled_back() {
    let fake = Fake::memory();
    let db = client(&[&fake]).database("db");
    let done = db
        .transaction(|mut tx| async move {
            tx.execute(INSERT, params![1]).await?;
            Ok::<_, DriverError>("done")
        })
        .await;
    assert_eq!(done, Ok("done"));
    let refused: Result<(), Mine> = db
        .transaction(|mut tx| async move {
            tx.execute(INSERT, params![2]).await?;
            Err(Mine::Enough)
        })
        .await;
    assert_eq!(refused, Err(Mine::Enough));
    assert_eq!(fake.sql(), ["BEGIN", INSERT, "COMMIT", "BEGIN", INSERT, "ROLLBACK"]);
    assert_eq!(fake.accepted(), 2);
    // A dropped future closes the connection, and the server rolls back.
    let hanging = db.transaction(|mut tx| async move {
        tx.execute(INSERT, params![3]).await?;
        std::future::pending::<Result<(), DriverError>>().await
    });
    let soon = std::time::Duration::from_millis(100);
    assert!(tokio::time::timeout(soon, hanging).await.is_err());
    until("the connection is closed", || fake.open() == 0).await;
    assert_eq!(fake.sql().last().map(String::as_str), Some(INSERT));
}

/// The test spawns the call, and so also checks that the future of `transaction_with` is `Send`.
#[tokio::test]
async fn a_closure_is_run_again_only_where_that_is_allowed_and_nothing_was_kept() {
    let busy = Response::failure(code::BUSY_SNAPSHOT, code::LOCKED);
    let not_leader = Response::failure(code::NOT_LEADER, code::NOT_LEADER_TEXT);
    let lost = Response::failure(code::LEADERSHIP_LOST, code::LEADERSHIP_LOST_TEXT);
    let constraint = Response::failure(2067, "UNIQUE constraint failed: t.a");
    // Each case has the answer to the statement, the answer to the COMMIT, and true if the client
    // may run the closure again.
    let cases = [
        (Some(Reply::One(busy.clone())), None, true),
        (Some(Reply::Close), None, true),
        (Some(Reply::One(not_leader.clone())), None, true),
        (Some(Reply::One(lost.clone())), None, true),
        (Some(Reply::One(constraint)), None, false),
        (None, Some(Reply::One(busy)), true),
        (None, Some(Reply::One(not_leader)), true),
        (None, Some(Reply::One(lost)), false),
        (None, Some(Reply::Close), false),
    ];
    for (statement, commit, worth) in cases {
        for retries_max in [0, 2] {
            let fake = Fake::tcp().await;
            let client = client(&[&fake]);
            let db = client.database("db");
            let ok = || Reply::One(Response::Result { last_insert_id: 0, rows_affected: 0 });
            fake.next(kind::EXEC_SQL, ok());
            fake.next(kind::EXEC_SQL, statement.clone().unwrap_or_else(ok));
            if let Some(commit) = &commit {
                fake.next(kind::EXEC_SQL, commit.clone());
            }
            let options = TransactionOptions { retries_max, ..TransactionOptions::default() };
            let call = tokio::spawn(async move {
                let mut runs = 0;
                let result = db
                    .transaction_with(options, |mut tx| {
                        runs += 1;
                        async move { tx.execute(INSERT, params![runs]).await }
                    })
                    .await;
                (result, runs)
            });
            let (result, runs) = call.await.unwrap();
            let again = worth && retries_max > 0;
            assert_eq!(result.is_ok(), again, "{statement:?} {commit:?}: {result:?}");
            assert_eq!(runs, if again { 2 } else { 1 }, "{statement:?} {commit:?}: {result:?}");
            assert_eq!(client.metrics().transaction_retries, u64::from(again));
        }
    }
    // The number of retries is limited.
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("db");
    let mut runs = 0;
    let options = TransactionOptions { begin: Begin::Immediate, retries_max: 2 };
    let result: Result<(), Mine> = db
        .transaction_with(options, |mut tx| {
            runs += 1;
            fake.fail_next(kind::EXEC_SQL, code::BUSY, code::LOCKED);
            async move {
                tx.execute(INSERT, params![1]).await?;
                Ok(())
            }
        })
        .await;
    assert_eq!(result, Err(Mine::Database(Fate::RetryHere)));
    assert_eq!(runs, 3);
    assert_eq!(fake.sql()[0], "BEGIN IMMEDIATE");
}

#[tokio::test]
async fn a_closure_is_run_again_after_a_refused_stream() {
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("db");
    let mut runs = 0;
    let options = TransactionOptions { begin: Begin::Deferred, retries_max: 1 };
    let refused = db.transaction_with(options, |mut tx| {
        runs += 1;
        fake.fail_next(kind::QUERY_SQL, code::BUSY, code::LOCKED);
        async move { tx.query_stream("SELECT 1", ()).await.map(drop) }
    });
    assert!(refused.await.is_err());
    assert_eq!(runs, 2);
}

#[tokio::test]
async fn a_closure_may_end_its_transaction_and_must_not_keep_it() {
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("db");
    let ended: Result<(), DriverError> = db.transaction(|tx| tx.commit()).await;
    assert_eq!(ended, Ok(()));
    let mut kept = None;
    let result: Result<(), DriverError> = db
        .transaction(|tx| {
            kept = Some(tx);
            async { Ok(()) }
        })
        .await;
    assert_eq!(result.unwrap_err().fate(), Fate::Reject);
    kept.unwrap().rollback().await.unwrap();
    assert_eq!(fake.sql(), ["BEGIN", "COMMIT", "BEGIN", "ROLLBACK"]);
}

#[tokio::test]
async fn savepoints_nest() {
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("db");
    let mut tx = db.begin().await.unwrap();
    let mut outer = tx.savepoint().await.unwrap();
    outer.execute(INSERT, params![1]).await.unwrap();
    let mut inner = outer.savepoint().await.unwrap();
    inner.execute(INSERT, params![2]).await.unwrap();
    inner.rollback().await.unwrap();
    outer.commit().await.unwrap();
    let again = tx.savepoint().await.unwrap();
    again.commit().await.unwrap();
    tx.commit().await.unwrap();
    let undo = |n: usize| format!("ROLLBACK TO quire_savepoint_{n}; RELEASE quire_savepoint_{n}");
    let expected = [
        "BEGIN",
        "SAVEPOINT quire_savepoint_1",
        INSERT,
        "SAVEPOINT quire_savepoint_2",
        INSERT,
        &undo(2),
        "RELEASE quire_savepoint_1",
        "SAVEPOINT quire_savepoint_1",
        "RELEASE quire_savepoint_1",
        "COMMIT",
    ];
    assert_eq!(fake.sql(), expected);
    assert_eq!(fake.accepted(), 2);
}

/// A dropped savepoint is undone before anything else runs, even before the commit.
#[tokio::test]
async fn a_dropped_savepoint_is_undone_first() {
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("db");
    let mut tx = db.begin().await.unwrap();
    let mut outer = tx.savepoint().await.unwrap();
    let mut inner = outer.savepoint().await.unwrap();
    inner.execute(INSERT, params![1]).await.unwrap();
    drop(inner);
    drop(outer);
    let mut next = tx.savepoint().await.unwrap();
    next.execute(INSERT, params![2]).await.unwrap();
    drop(next);
    tx.commit().await.unwrap();
    let undo = "ROLLBACK TO quire_savepoint_1; RELEASE quire_savepoint_1";
    let sql = fake.sql();
    assert_eq!(sql[4..], [undo, "SAVEPOINT quire_savepoint_1", INSERT, undo, "COMMIT"]);
}

#[tokio::test]
async fn a_batch_is_one_message_and_one_transaction() {
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("db");
    let statements = [(INSERT, params![1]), ("DELETE FROM t; -- all", params![])];
    assert_eq!(db.batch(statements.clone()).await.unwrap().rows_affected, 1);
    let text = format!("BEGIN IMMEDIATE;\n{INSERT}\n;\nDELETE FROM t;\nCOMMIT");
    assert_eq!(fake.sql(), std::slice::from_ref(&text));
    // "Not leader" means that the batch was not executed, so the client retries all of it on a new
    // connection. The next batch reuses that connection.
    fake.fail_next(kind::EXEC_SQL, code::NOT_LEADER, code::NOT_LEADER_TEXT);
    db.batch(statements.clone()).await.unwrap();
    db.batch(statements.clone()).await.unwrap();
    assert_eq!(fake.sql(), [&*text, &text, &text, &text]);
    assert_eq!(fake.accepted(), 4, "two searches, a connection for each leadership");
    // If a statement of the batch fails, the transaction stays open on the server. So the client
    // closes the connection.
    fake.fail_next(kind::EXEC_SQL, 2067, "UNIQUE constraint failed: t.a");
    let error = db.batch(statements.clone()).await.unwrap_err();
    assert_eq!(error.fate(), Fate::Reject);
    until("the connection is closed", || fake.open() == 0).await;
    fake.next(kind::EXEC_SQL, Reply::Close);
    assert_eq!(db.batch(statements).await.unwrap_err().fate(), Fate::OutcomeUnknown);
}

#[tokio::test]
async fn a_batch_is_one_request_where_the_server_knows_it() {
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("db");
    let statements = [(INSERT, params![1]), (INSERT, params![2])];
    let update = BatchStatement::from(("UPDATE t SET n = 1", vec![])).must_change(1);
    for old in [None, Some(EXTENSION_VERSION_BATCH - 1)] {
        if let Some(version) = old {
            fake.extend_to(version);
        }
        let error = db.batch([update.clone()]).await.unwrap_err();
        assert!(matches!(error, DriverError::Invalid(_)), "{error}");
        fake.cut();
        until("the connections are closed", || fake.open() == 0).await;
    }
    fake.extend_to(EXTENSION_VERSION_BATCH);
    let reply = db.batch(statements.clone()).await.unwrap();
    assert_eq!(reply, ExecResult { last_insert_id: 2, rows_affected: 1 });
    db.batch([update]).await.unwrap();
    // A failed batch leaves no transaction, so its connection is used again.
    let accepted = fake.accepted();
    fake.fail_next(kind::BATCH, 2067, "statement 1 of the batch: UNIQUE constraint failed: t.a");
    assert_eq!(db.batch(statements.clone()).await.unwrap_err().fate(), Fate::Reject);
    fake.next(kind::BATCH, Reply::Close);
    assert_eq!(db.batch(statements.clone()).await.unwrap_err().fate(), Fate::OutcomeUnknown);
    assert_eq!((fake.accepted(), fake.count(kind::BATCH)), (accepted, 4));
    // With an id the batch is repeated until it has an answer.
    fake.next(kind::BATCH, Reply::Close);
    db.batch_once(&db.client().request_id(), statements).await.unwrap();
    assert_eq!((fake.count(kind::BATCH), fake.count(kind::REQUEST_ID)), (6, 2));
    assert!(fake.sql().is_empty());
    let mut tx = db.begin().await.unwrap();
    fake.fail_next(kind::BATCH, 2067, "statement 1 of the batch: UNIQUE constraint failed: t.a");
    tx.batch([(INSERT, params![1])]).await.unwrap_err();
    tx.batch([(INSERT, params![2])]).await.unwrap();
    tx.commit().await.unwrap();
    assert_eq!((fake.count(kind::BATCH), fake.sql().len()), (8, 2));
}

#[tokio::test]
async fn batches_that_cannot_be_right_are_refused_here() {
    let fake = Fake::tcp().await;
    let db = client(&[&fake]).database("db");
    for (sql, why) in [
        ("", "is not one statement"),
        ("SELECT 1; SELECT 2", "is not one statement"),
        ("COMMIT", "begins or ends a transaction"),
        ("SAVEPOINT a", "begins or ends a transaction"),
        (INSERT, "has 1 parameters, not 0"),
        ("SELECT 'a", "has no end"),
        ("SELECT 1 /* a", "has no end"),
    ] {
        let error = db.batch([(sql, vec![])]).await.unwrap_err();
        assert_eq!(error.fate(), Fate::Reject);
        assert!(error.to_string().contains(why), "{sql}: {error}");
    }
    assert_eq!(db.batch(Vec::<(&str, Vec<Value>)>::new()).await, Ok(ExecResult::default()));
    assert_eq!(fake.log(), []);
}

/// Every statement fails until the session ends its lost transaction. Otherwise later statements
/// would be committed one by one, and a ROLLBACK would undo nothing.
#[tokio::test]
async fn nothing_runs_outside_a_transaction_that_was_lost() {
    let not_leader = Response::failure(code::NOT_LEADER, code::NOT_LEADER_TEXT);
    let idle = Response::failure(code::ABORT_ROLLBACK, "the transaction was idle for too long");
    let losses = [Reply::Close, Reply::One(not_leader), Reply::One(idle), Reply::Stall(None)];
    for (loss, end) in losses.iter().flat_map(|loss| [(loss, "ROLLBACK"), (loss, "COMMIT")]) {
        let fake = Fake::tcp().await;
        let mut session = client(&[&fake]).database("db").session();
        session.execute("BEGIN", vec![]).await.unwrap();
        fake.next(kind::EXEC_SQL, loss.clone());
        if let Reply::Stall(_) = loss {
            assert!(session.execute(INSERT, params![1]).now_or_never().is_none(), "given up");
        } else {
            let error = session.execute(INSERT, params![1]).await.unwrap_err();
            assert!(matches!(error, DriverError::TransactionLost { .. }), "{loss:?}: {error}");
        }
        until("the server sees it", || fake.sql().len() == 2).await;
        for _ in 0..2 {
            assert!(session.in_transaction());
            let reply = session.execute(INSERT, params![2]).await.map(drop);
            let asked = session.query("SELECT n FROM t", vec![]).await.map(drop);
            // A forgotten semicolon must not swallow the next statement.
            let joined = session.execute("ROLLBACK\nDELETE FROM t", vec![]).await.map(drop);
            for refused in [reply, asked, joined] {
                let error = refused.unwrap_err().to_string();
                assert!(error.ends_with("nothing else runs until a ROLLBACK"), "{error}");
            }
        }
        assert_eq!(session.execute(end, vec![]).await.is_ok(), end == "ROLLBACK");
        assert!(!session.in_transaction());
        assert_eq!(fake.sql().len(), 2, "{loss:?}: nothing was sent meanwhile");
        session.execute(INSERT, params![3]).await.unwrap();
    }
}

/// A SAVEPOINT can begin a transaction, too. If that transaction is lost, RELEASE of the savepoint
/// fails and ends the transaction.
#[tokio::test]
async fn a_savepoint_that_began_a_lost_transaction_ends_it() {
    let fake = Fake::tcp().await;
    let mut session = client(&[&fake]).database("db").session();
    let sqls = ["SAVEPOINT a", "SAVEPOINT \"B\"", "ROLLBACK TO a", "SAVEPOINT b", "RELEASE A"];
    for sql in sqls {
        session.execute(sql, vec![]).await.unwrap();
        assert_eq!(session.in_transaction(), sql != "RELEASE A", "{sql}");
    }
    for sql in ["SAVEPOINT a", "SAVEPOINT b"] {
        session.execute(sql, vec![]).await.unwrap();
    }
    fake.next(kind::EXEC_SQL, Reply::Close);
    for sql in [INSERT, "RELEASE b", "ROLLBACK TO a"] {
        session.execute(sql, vec![]).await.unwrap_err();
        assert!(session.in_transaction(), "{sql}");
    }
    session.execute("RELEASE SAVEPOINT a", vec![]).await.unwrap_err();
    assert!(!session.in_transaction());
    session.execute(INSERT, params![1]).await.unwrap();
}

/// A transaction that the server rolled back cannot be committed. Both `commit` and `rollback` then
/// send nothing, and no connection stays open.
#[tokio::test]
async fn a_transaction_that_the_server_ended_is_not_committed() {
    let fake = Fake::tcp().await;
    let client = client(&[&fake]);
    let db = client.database("db");
    for rolls_back in [true, false] {
        let mut tx = db.begin().await.unwrap();
        fake.fail_next(kind::EXEC_SQL, code::ABORT_ROLLBACK, "it was idle for too long");
        let error = tx.execute(INSERT, params![1]).await.unwrap_err();
        assert_eq!(error.to_string(), "the transaction was rolled back: it was idle for too long");
        assert_eq!(tx.execute(INSERT, params![2]).await.unwrap_err().fate(), Fate::Reject);
        if rolls_back {
            tx.rollback().await.unwrap();
        } else {
            assert_eq!(tx.commit().await.unwrap_err().fate(), Fate::Reject);
        }
    }
    let tx = db.begin().await.unwrap();
    fake.fail_next(kind::EXEC_SQL, code::ABORT_ROLLBACK, "it was idle for too long");
    assert!(matches!(tx.commit().await, Err(DriverError::TransactionLost { .. })));
    assert_eq!(fake.sql(), ["BEGIN", INSERT, "BEGIN", INSERT, "BEGIN", "COMMIT"]);
    until("all connections are closed", || client.metrics().connections_open == 0).await;
}

/// A BEGIN IMMEDIATE that fails with SQLITE_BUSY is retried up to `retries_max` times.
#[tokio::test]
async fn a_closure_that_cannot_begin_is_tried_again() {
    let fake = Fake::tcp().await;
    let client = client(&[&fake]);
    let db = client.database("db");
    let options = TransactionOptions { begin: Begin::Immediate, retries_max: 2 };
    let work = |mut tx: Transaction| async move { tx.execute(INSERT, params![1]).await };
    for (busy, ends_well) in [(2, true), (3, false)] {
        let before = client.metrics().transaction_retries;
        for _ in 0..busy {
            fake.fail_next(kind::EXEC_SQL, code::BUSY, code::LOCKED);
        }
        let reply = db.transaction_with(options, work).await;
        assert_eq!(reply.is_ok(), ends_well, "{reply:?}");
        assert_eq!(client.metrics().transaction_retries - before, 2);
    }
    assert_eq!(fake.sql().len(), 3 + 2 + 3);
}
