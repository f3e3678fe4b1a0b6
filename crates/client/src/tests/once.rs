//! Calls with a request id. They are repeated even if their outcome is unknown, and never sent to a
//! server that does not know ids. A repeat returns the saved result.

use super::*;
use crate::retry::request_id::OnceAttempt;
use crate::wire::request::HELLO_NO_CREATE;
use crate::wire::{EXTENSION_VERSION_ONCE, Request};

const INSERT: &str = "INSERT INTO t VALUES(1)";

async fn knowing() -> Fake {
    let fake = Fake::tcp().await;
    fake.extend_to(EXTENSION_VERSION_ONCE);
    fake
}

fn ids(fake: &Fake) -> Vec<[u8; 16]> {
    let id = |request: Request| match request {
        Request::RequestId { id, .. } => Some(id),
        _ => None,
    };
    fake.log().into_iter().filter_map(id).collect()
}

#[tokio::test]
async fn a_write_with_an_id_is_repeated_whatever_happened_to_it() {
    let failures = [code::OUTCOME_UNKNOWN, code::LEADERSHIP_LOST, code::NOT_LEADER];
    let failures = failures.map(|code| Reply::One(Response::failure(code, "")));
    for reply in [Reply::Close].into_iter().chain(failures) {
        let fake = knowing().await;
        let client = client(&[&fake]);
        let id = client.request_id();
        fake.next(kind::EXEC_SQL, reply.clone());
        let reported = client.database("db").execute_once(&id, INSERT, vec![]).await;
        assert!(reported.is_ok(), "{reply:?}: {reported:?}");
        assert_eq!(fake.sql(), [INSERT, INSERT], "{reply:?}");
        assert_eq!(ids(&fake), [id.bytes(), id.bytes()], "{reply:?}");
    }
}

#[tokio::test]
async fn old_servers_are_sent_nothing_that_has_an_id() {
    for version in [None, Some(EXTENSION_VERSION_ONCE - 1)] {
        let fake = Fake::tcp().await;
        if let Some(version) = version {
            fake.extend_to(version);
        }
        let client = client(&[&fake]);
        let (db, id) = (client.database("db"), client.request_id());
        let reported = db.execute_once(&id, INSERT, vec![]).await.map(drop);
        let begun = db.begin_once(&id, Begin::Immediate).await.map(drop);
        for refused in [reported, begun] {
            let Err(DriverError::Invalid(text)) = refused else { panic!("{refused:?}") };
            assert!(text.contains("does not know request ids; nothing was sent"), "{text}");
        }
        assert!(fake.sql().is_empty() && ids(&fake).is_empty());
    }
}

#[tokio::test]
async fn a_transaction_with_an_id_by_hand() {
    let fake = knowing().await;
    let client = client(&[&fake]);
    let (db, id) = (client.database("db"), client.request_id());
    let BeginOnce::Begun(mut tx) = db.begin_once(&id, Begin::Immediate).await.unwrap() else {
        panic!("it was not committed before");
    };
    tx.execute(INSERT, vec![]).await.unwrap();
    tx.commit_with(b"told").await.unwrap();
    assert_eq!(fake.sql(), ["BEGIN IMMEDIATE", INSERT, "COMMIT"]);
    let outcome = |request: &Request| matches!(request, Request::Outcome { outcome, .. } if outcome[..] == *b"told");
    assert_eq!(fake.log().iter().filter(|request| outcome(request)).count(), 1);
    // A repeat returns the saved outcome and begins nothing.
    let outcome = b"told".to_vec().into();
    let before = Response::AlreadyExecuted { last_insert_id: 1, rows_affected: 1, outcome };
    fake.next(kind::EXEC_SQL, Reply::One(before));
    let begun = db.begin_once(&id, Begin::Immediate).await.unwrap();
    assert!(matches!(begun, BeginOnce::AlreadyCommitted(reported) if reported == b"told"));
    assert_eq!(ids(&fake), [id.bytes(), id.bytes()]);
    assert_eq!(fake.sql().len(), 4);
}

/// The closure's COMMIT has no answer. The client begins again with the same id, and learns that
/// the transaction was committed.
#[tokio::test]
async fn a_closure_with_an_executed_commit_is_not_run_again() {
    let fake = knowing().await;
    let client = client(&[&fake]);
    let ok = || Reply::One(Response::Result { last_insert_id: 0, rows_affected: 0 });
    let outcome = b"told".to_vec().into();
    let before = Response::AlreadyExecuted { last_insert_id: 1, rows_affected: 1, outcome };
    for reply in [ok(), ok(), Reply::Close, Reply::One(before)] {
        fake.next(kind::EXEC_SQL, reply);
    }
    let (db, id) = (client.database("db"), client.request_id());
    let mut runs = 0;
    let reported = db.transaction_once(&id, |mut tx| {
        runs += 1;
        async move {
            tx.execute(INSERT, vec![]).await?;
            Ok::<_, DriverError>(b"told".to_vec())
        }
    });
    assert_eq!(reported.await.as_deref(), Ok(&b"told"[..]));
    assert_eq!(runs, 1);
    assert_eq!(fake.sql(), ["BEGIN IMMEDIATE", INSERT, "COMMIT", "BEGIN IMMEDIATE"]);
}

/// The first attempt loses its answer, and the second fails before it sends anything. The client
/// must not report that nothing was executed.
#[tokio::test]
async fn an_attempt_that_sends_nothing_tells_nothing_of_those_before_it() {
    let id = RequestId::given([1; 16], Duration::ZERO);
    let (lost, unsent) = (OnceAttempt::new(&id), OnceAttempt::new(&id));
    lost.mark_sent();
    unsent.mark_not_executed();
    assert!(id.may_be_executed());
    let refused = OnceAttempt::new(&id);
    refused.mark_sent();
    refused.mark_not_executed();
    assert!(id.may_be_executed(), "of the last one only");
    lost.mark_not_executed();
    assert!(!id.may_be_executed());

    let fake = knowing().await;
    let client = client(&[&fake]);
    let id = client.request_id();
    fake.next(kind::EXEC_SQL, Reply::Close);
    fake.next(kind::OPEN, Reply::One(Response::Db { id: 0 }));
    fake.fail_next(kind::OPEN, code::ERROR, "no");
    let reported = client.database("db").execute_once(&id, INSERT, vec![]).await;
    assert!(matches!(reported, Err(DriverError::OutcomeUnknown { .. })), "{reported:?}");
    assert_eq!(fake.sql(), [INSERT]);
}

/// An answer is lost, and the database is renamed before the retry.
#[tokio::test]
async fn a_retry_creates_no_database_and_stays_in_doubt() {
    let fake = knowing().await;
    let client = client(&[&fake]);
    fake.next(kind::EXEC_SQL, Reply::Close);
    fake.fail_next(kind::EXEC_SQL, code::CANTOPEN, "the database db was renamed");
    let reported = client.database("db").execute_once(&client.request_id(), INSERT, vec![]).await;
    assert!(matches!(reported, Err(DriverError::OutcomeUnknown { .. })), "{reported:?}");
    let hello = fake.log().into_iter().rfind(|request| matches!(request, Request::Hello { .. }));
    assert!(matches!(hello, Some(Request::Hello { flags: HELLO_NO_CREATE, .. })));
}

/// A prepared DROP TABLE with an id loses its answer. Preparing it again would fail with "no such
/// table". So the client repeats the statement as SQL text. The server parses that text only if the
/// id is new to it.
#[tokio::test]
async fn a_repeat_of_a_prepared_statement_is_not_prepared_again() {
    let fake = knowing().await;
    let options = Options { request_ids: true, ..options() };
    let client = Client::new([fake.address.clone()], options).unwrap();
    let sql = "DROP TABLE t";
    let statement = client.database("db").prepare(sql).await.unwrap();
    fake.next(kind::EXEC, Reply::Close);
    let reported = statement.execute(vec![]).await;
    assert!(reported.is_ok(), "{reported:?}");
    assert_eq!((fake.count(kind::PREPARE), fake.count(kind::EXEC)), (1, 1));
    assert_eq!(fake.sql(), [sql]);
    let ids = ids(&fake);
    assert!(ids.len() == 2 && ids[0] == ids[1], "{ids:?}");
    // A refused statement was not executed, so it can be prepared again.
    fake.fail_next(kind::EXEC, code::NOT_LEADER, code::NOT_LEADER_TEXT);
    statement.execute(vec![]).await.unwrap();
    assert_eq!(fake.sql(), [sql]);
}

/// The server refuses a request id that is too old. It cannot know how long a request was delayed
/// in the network. So it adds the time since its last answer on the connection to the id's age.
///
/// After a long idle time, even a new id would seem too old. So the client first sends a Leader
/// request, which makes the last answer recent.
#[tokio::test(start_paused = true)]
async fn an_id_on_an_idle_connection_goes_behind_a_fresh_answer() {
    let fake = Fake::memory();
    fake.extend_to(EXTENSION_VERSION_ONCE);
    let client = client(&[&fake]);
    let db = client.database("db");
    let once = async || {
        let reported = db.execute_once(&client.request_id(), INSERT, vec![]).await;
        assert!(reported.is_ok(), "{reported:?}");
        fake.count(kind::LEADER)
    };
    let asked = once().await;
    assert_eq!(once().await, asked);
    tokio::time::advance(Duration::from_millis(1500)).await;
    assert_eq!(once().await, asked + 1);
    assert_eq!(ids(&fake).len(), 3);
}

/// One caller drops an INSERT .. RETURNING with an id. The server sends two answers: one to the
/// RequestId request, and one to the statement. The pool must wait for both before it lends the
/// connection to the next caller.
#[tokio::test]
async fn no_caller_gets_the_answer_to_a_request_that_was_given_up() {
    let fake = knowing().await;
    let options = Options { connections_max: 1, ..options() };
    let client = Client::new([fake.address.clone()], options).unwrap();
    let db = client.database("db");
    db.execute_once(&client.request_id(), INSERT, vec![]).await.unwrap();
    for round in 1..=20 {
        let hers = "INSERT INTO secrets VALUES(1), (2), (3) RETURNING n";
        fake.next(kind::QUERY_SQL, Reply::Parts(vec![3]));
        let id = client.request_id();
        // The request is sent, and its future is dropped before any answer can come.
        assert!(db.query_once(&id, hers, vec![]).now_or_never().is_none());
        let his = db.query("SELECT n FROM bobs", vec![]).await.unwrap();
        assert_eq!(his.rows, counted(1), "round {round}");
        assert_eq!(fake.count(kind::INTERRUPT), round);
    }
    assert_eq!(fake.count(kind::OPEN), 1, "the connection was used again");
}
