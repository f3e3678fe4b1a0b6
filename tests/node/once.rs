//! Requests with an id: each is executed only once, even if its retry reaches a later leader.

use std::time::Duration;

use crate::common::{Collected, Replicas, apply, fails, one, query, run};
use quire::internal::member::Failure;
use quire::internal::sqlite::{
    BatchStatement, Cancel, Connection, DatabaseView, ExecSummary, ExtraParams, Invocation,
    InvokedSql, OnceRequest, Retention, SqlError, StepBudget, StoredResult, Value,
};
use quire_base::{RequestId, limits};
use quire_store::pages::{ApplyOutcome, PagesError};
use rusqlite::ffi;

const NOW: Duration = Duration::from_secs(1_800_000_000);

fn first(id: u8) -> OnceRequest {
    let id = RequestId([id; 16]);
    let retention = Retention::default();
    OnceRequest {
        id,
        age: Duration::ZERO,
        after: None,
        now: NOW,
        leads_since: NOW,
        unix: NOW,
        retention,
    }
}

fn again(id: u8) -> OnceRequest {
    let (age, now) = (Duration::from_secs(1), NOW + Duration::from_secs(1));
    OnceRequest { age, now, ..first(id) }
}

fn once_with(
    connection: &Connection,
    request: &OnceRequest,
    sql: &str,
    params: &[Value],
) -> Result<(ExecSummary, Collected), SqlError> {
    let mut rows = Collected::default();
    let cancel = Cancel::default();
    let once =
        Invocation { request: Some(request), ..Invocation::new(sql, params, ExtraParams::Refused) };
    let ran = connection.execute(once, StepBudget::Unlimited, &cancel, &mut rows)?;
    Ok((ran, rows))
}

fn once(
    connection: &Connection,
    request: &OnceRequest,
    sql: &str,
) -> Result<ExecSummary, SqlError> {
    once_with(connection, request, sql, &[]).map(|(ran, _)| ran)
}

/// Returns two members with an empty table `t` and no pending versions, and a connection that
/// writes on the leader.
fn replicas() -> (Replicas, Connection) {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a INTEGER PRIMARY KEY, b UNIQUE)");
    replicas.replicate();
    (replicas, writer)
}

#[test]
fn a_repeat_gets_the_stored_result_and_runs_nothing() {
    let (mut replicas, writer) = replicas();
    let sql = "INSERT INTO t(b) VALUES(?1), (?2) RETURNING a, b, NULL AS n, x'00ff', 1.5";
    let params = [Value::Text(b"x"[..].into()), Value::Integer(7)];
    let (ran, rows) = once_with(&writer, &first(1), sql, &params).unwrap();
    assert_eq!((ran.last_insert_rowid, ran.changes, ran.rows, ran.columns), (2, 2, 2, 5));
    replicas.replicate();
    let version = replicas.leader.store.head().version;
    run(&writer, "DELETE FROM t");
    for request in [first(1), again(1)] {
        let (repeated, the_same) = once_with(&writer, &request, sql, &params).unwrap();
        assert_eq!(ExecSummary { parameters: 2, ..repeated }, ran);
        assert_eq!(the_same.0, rows.0);
    }
    assert_eq!(replicas.leader.store.head().version, version + 1, "only the DELETE");
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM t"), "0");
    assert_eq!(replicas.one("SELECT count(*) FROM _quire_requests"), "1");
}

#[test]
fn a_statement_that_fails_leaves_no_trace_and_may_run_again() {
    let (mut replicas, writer) = replicas();
    let version = replicas.leader.store.head().version;
    run(&writer, "INSERT INTO t VALUES(1, 1)");
    for sql in [
        "INSERT INTO t VALUES(2, 2), (1, 3)",
        "INSERT INTO t VALUES(2, 2), (1, 3) RETURNING a",
        "INSERT OR ROLLBACK INTO t VALUES(2, 2), (1, 3)",
        "INSERT INTO nothing VALUES(1)",
        "no SQL",
    ] {
        once(&writer, &first(1), sql).unwrap_err();
    }
    assert_eq!(replicas.leader.store.head().version, version + 1);
    assert_eq!(once(&writer, &again(1), "INSERT INTO t VALUES(2, 2)").unwrap().changes, 1);
    replicas.replicate();
    assert_eq!(replicas.one("SELECT group_concat(a) FROM t"), "1,2");
    assert_eq!(replicas.one("SELECT count(*) FROM _quire_requests"), "1");
}

/// SQLite checks a deferred foreign key only at COMMIT.
#[test]
fn a_commit_that_fails_leaves_no_trace() {
    let (mut replicas, writer) = replicas();
    run(&writer, "CREATE TABLE c(a REFERENCES t(a) DEFERRABLE INITIALLY DEFERRED)");
    let error = once(&writer, &first(1), "INSERT INTO c VALUES(7)").unwrap_err();
    assert_eq!(error.code, ffi::SQLITE_CONSTRAINT_FOREIGNKEY);
    assert!(writer.is_autocommit());
    run(&writer, "INSERT INTO t VALUES(7, 7)");
    once(&writer, &again(1), "INSERT INTO c VALUES(7)").unwrap();
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM c"), "1");
}

/// `INSERT OR FAIL` keeps the rows before the failing row. So the request must not run again: the
/// node stores the error as its result, and a retry gets the same error.
#[test]
fn an_error_that_keeps_rows_is_a_result() {
    let (mut replicas, writer) = replicas();
    run(&writer, "INSERT INTO t VALUES(5, 5)");
    let sql = "INSERT OR FAIL INTO t VALUES(1, 1), (5, 6), (9, 9)";
    let error = once(&writer, &first(1), sql).unwrap_err();
    run(&writer, "DELETE FROM t");
    let repeated = once(&writer, &again(1), sql).unwrap_err();
    assert_eq!((error.code, &error.message), (repeated.code, &repeated.message));
    assert_eq!(error.code, ffi::SQLITE_CONSTRAINT_PRIMARYKEY);
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM t"), "0");
    let error = once(&writer, &first(2), "INSERT OR FAIL INTO t VALUES(1, 1), (1, 1)").unwrap_err();
    assert_eq!(error.code, ffi::SQLITE_CONSTRAINT_PRIMARYKEY);
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM t"), "1");
}

#[test]
fn an_id_belongs_to_one_request() {
    let (replicas, writer) = replicas();
    let sql = "INSERT INTO t(b) VALUES(?1)";
    once_with(&writer, &first(1), sql, &[Value::Integer(1)]).unwrap();
    let head = replicas.leader.store.head();
    for (sql, value) in [(sql, Value::Integer(2)), ("INSERT INTO t(a) VALUES(?1)", Value::Null)] {
        let error = once_with(&writer, &first(1), sql, &[value]).err().unwrap();
        assert_eq!(error.code, ffi::SQLITE_MISUSE);
        assert!(error.message.contains("another request"), "{error}");
    }
    assert_eq!(replicas.leader.store.head(), head);
}

#[test]
fn a_result_that_is_too_large_keeps_nothing() {
    let (replicas, writer) = replicas();
    let head = replicas.leader.store.head();
    let bytes = limits::REQUEST_RESULT_BYTES_MAX;
    for (size, fits) in [(bytes, false), (bytes - 200, true)] {
        let sql = format!("INSERT INTO t(b) VALUES(1) RETURNING zeroblob({size})");
        let result = once(&writer, &first(1), &sql);
        assert_eq!(result.is_ok(), fits);
        if let Err(error) = result {
            assert_eq!(error.code, ffi::SQLITE_TOOBIG);
            assert!(error.message.contains("nothing was kept"), "{error}");
            assert_eq!(replicas.leader.store.head(), head);
        }
    }
}

/// A rewind drops both the changes of a pending request and its stored result, so a retry runs
/// again. The stored result of a committed request is available to every later leader.
#[test]
fn a_later_leader_knows_and_a_rewind_drops_both() {
    let (mut replicas, writer) = replicas();
    let sql = "INSERT INTO t(b) VALUES('kept')";
    once(&writer, &first(1), sql).unwrap();
    replicas.replicate();
    once(&writer, &first(2), "INSERT INTO t(b) VALUES('dropped')").unwrap();
    replicas.leader.store.rewind();
    replicas.follower.store.open_slot(2);
    let successor = replicas.connect(&replicas.follower.store, DatabaseView::Head, false);
    successor.link().allow_write(true);
    let head = replicas.follower.store.head();
    assert_eq!(once(&successor, &again(1), sql).unwrap().last_insert_rowid, 1);
    assert_eq!(replicas.follower.store.head(), head);
    once(&successor, &again(2), "INSERT INTO t(b) VALUES('dropped')").unwrap();
    let delta = replicas.follower.store.take_outgoing().unwrap();
    assert!(replicas.follower.store.take_outgoing().is_none());
    for member in [&replicas.leader, &replicas.follower] {
        assert_eq!(apply(&member.store, &delta, replicas.index + 1), ApplyOutcome::Applied);
    }
    replicas.compare();
    assert_eq!(replicas.one("SELECT group_concat(b) FROM t"), "kept,dropped");
}

/// A retry finds its stored result in a pending version. The connection must report that version as
/// seen, so that the answer waits until the version is applied.
#[test]
fn a_repeat_has_seen_what_it_was_answered_from() {
    let (replicas, writer) = replicas();
    once(&writer, &first(1), "INSERT INTO t(b) VALUES(1)").unwrap();
    writer.take_published();
    let shared = replicas.connect(&replicas.leader.store, DatabaseView::Head, true);
    shared.link().allow_write(true);
    once(&shared, &again(1), "INSERT INTO t(b) VALUES(1)").unwrap();
    let head = replicas.leader.store.head().version;
    assert!(replicas.leader.store.applied().version < head);
    assert_eq!(shared.take_read_version().unwrap().version, head);
    assert!(shared.take_published().is_empty());
}

fn commit_once(connection: &Connection, request: &OnceRequest, outcome: &[u8]) {
    let outcome = outcome.to_vec();
    let stored = StoredResult::Transaction { last_insert_rowid: 4, changes: 2, outcome };
    connection.store_transaction_result(request, &stored).unwrap();
    run(connection, "COMMIT");
}

#[test]
fn a_transaction_is_remembered_by_its_commit() {
    let (mut replicas, writer) = replicas();
    run(&writer, "BEGIN IMMEDIATE");
    assert_eq!(writer.find_request(&first(1)).unwrap(), None);
    run(&writer, "INSERT INTO t(b) VALUES(1)");
    // No result is stored for a transaction that was rolled back, or if its COMMIT failed.
    run(&writer, "ROLLBACK; BEGIN IMMEDIATE");
    assert_eq!(writer.find_request(&again(1)).unwrap(), None);
    run(&writer, "PRAGMA defer_foreign_keys = ON; CREATE TABLE c(a REFERENCES t(a))");
    run(&writer, "INSERT INTO c VALUES(3)");
    let stored = StoredResult::Transaction { last_insert_rowid: 0, changes: 0, outcome: vec![] };
    writer.store_transaction_result(&first(1), &stored).unwrap();
    fails(&writer, "COMMIT");
    writer.undo_transaction_result();
    run(&writer, "INSERT INTO t VALUES(3, 3)");
    commit_once(&writer, &first(1), b"fine");
    replicas.replicate();
    run(&writer, "BEGIN");
    let outcome = b"fine".to_vec();
    let stored = StoredResult::Transaction { last_insert_rowid: 4, changes: 2, outcome };
    assert_eq!(writer.find_request(&again(1)).unwrap(), Some(stored));
    run(&writer, "COMMIT");
    let error = once(&writer, &again(1), "INSERT INTO t VALUES(9, 9)").unwrap_err();
    assert_eq!(error.code, ffi::SQLITE_MISUSE);
    assert_eq!(replicas.one("SELECT count(*) FROM c"), "1");
}

/// A program forbids further writes before its COMMIT. That COMMIT must succeed, also with an id.
#[test]
fn query_only_does_not_keep_a_transaction_from_being_remembered() {
    let (mut replicas, writer) = replicas();
    run(&writer, "BEGIN IMMEDIATE; INSERT INTO t(b) VALUES(7); PRAGMA query_only = ON");
    commit_once(&writer, &first(1), b"fine");
    replicas.replicate();

    assert_eq!(replicas.one("SELECT count(*) FROM t WHERE b = 7"), "1");
    assert!(writer.find_request(&again(1)).unwrap().is_some());
    assert_eq!(fails(&writer, "DELETE FROM t").code, ffi::SQLITE_READONLY);
}

/// Limits under which even a new id can be deleted.
fn at_any_age() -> Retention {
    Retention { kept_at_least: Duration::ZERO, ..Retention::default() }
}

/// A burst of writes must not make a repeat run twice. Large answers go, and their ids stay.
#[test]
fn an_id_outlasts_any_number_of_later_requests_for_two_minutes() {
    let (_replicas, writer) = replicas();
    let retention =
        Retention { bytes_max: limits::REQUEST_SMALLEST_BYTES * 20, ..Retention::default() };
    let at = |id: u8, second: u64| OnceRequest {
        retention,
        now: NOW + Duration::from_millis(second * 1000 + u64::from(id)),
        ..first(id)
    };
    let small = "INSERT INTO t(b) VALUES(NULL)";
    let large = "INSERT INTO t(b) VALUES(NULL) RETURNING zeroblob(1000)";
    let ids = || one(&writer, "SELECT count(*) FROM _quire_requests");

    // Ten ids fit, so they outlast their answers also after two minutes.
    once(&writer, &at(0, 0), small).unwrap();
    for id in 1..10 {
        once(&writer, &at(id, u64::from(id) * 60), large).unwrap();
    }
    once(&writer, &at(0, 600), small).unwrap();
    let error = once(&writer, &at(1, 600), large).unwrap_err();
    assert_eq!(error.code, OnceRequest::FORGOTTEN);
    assert!(error.message.contains("was executed"), "{error}");
    assert_eq!((ids(), one(&writer, "SELECT count(*) FROM t")), ("10".into(), "10".into()));

    for id in 10..110 {
        once(&writer, &at(id, 700), small).unwrap();
    }
    once(&writer, &at(10, 819), small).unwrap();
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "110");

    // Then the table shrinks to its limit again.
    for id in 110..140 {
        once(&writer, &at(id, 821), small).unwrap();
    }
    assert_eq!(ids(), "30");
}

/// `_quire_requests` keeps the newest requests, up to a number of bytes and an age.
#[test]
fn what_is_remembered_has_a_bound() {
    let (mut replicas, writer) = replicas();
    let each = limits::REQUEST_OVERHEAD_BYTES + 34;
    let kept_for = Duration::from_secs(3600);
    let retention = Retention { bytes_max: each * 10, kept_for, bytes_min: 0, ..at_any_age() };
    let at = |id: u8, second: u64| {
        let now = NOW + Duration::from_millis(second * 1000 + u64::from(id));
        OnceRequest { retention, now, ..first(id) }
    };
    for id in 0..100 {
        once(&writer, &at(id, 0), "INSERT INTO t(b) VALUES(1) ON CONFLICT DO NOTHING").unwrap();
    }
    let ids = "SELECT hex(substr(id, 1, 1)) FROM _quire_requests ORDER BY position";
    // The rows are counted only now and then, so one more may stay.
    let kept = query(&writer, ids);
    assert_eq!((kept.len(), kept[0][0].as_str(), kept[10][0].as_str()), (11, "59", "63"));
    // A large result takes the room of other results, and not of their ids.
    let large = "INSERT INTO t(b) VALUES(2) RETURNING zeroblob(800)";
    once(&writer, &at(100, 0), large).unwrap();
    assert_eq!(query(&writer, ids).len(), 10);
    // The old requests are deleted after an hour.
    for (id, left) in [(101, 7), (102, 4), (103, 3)] {
        once(&writer, &at(id, 3601), "DELETE FROM t WHERE 0").unwrap();
        assert_eq!(query(&writer, ids).len(), left);
    }
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM _quire_requests"), "3");
}

/// A retry without a stored result is refused if that result may have been deleted. The node cannot
/// know then whether the request has run.
#[test]
fn a_repeat_that_comes_too_late_is_refused() {
    let (replicas, writer) = replicas();
    let retention = Retention { bytes_max: 400, ..at_any_age() };
    let at = |id: u8, second: u64, age: u64| OnceRequest {
        retention,
        now: NOW + Duration::from_millis(second * 1000 + u64::from(id)),
        age: Duration::from_secs(age),
        ..first(id)
    };
    let sql = "INSERT INTO t(b) VALUES(NULL)";
    once(&writer, &at(1, 0, 0), sql).unwrap();
    // No stored result has been deleted yet. So a request without a stored result has never run,
    // and is accepted even at the age of one hour.
    once(&writer, &at(2, 1, 3600), sql).unwrap();
    for id in 3..10 {
        once(&writer, &at(id, 100, 0), sql).unwrap();
    }
    let head = replicas.leader.store.head();
    for (now, age) in [(101, 101), (130, 30)] {
        let error = once(&writer, &at(1, now, age), sql).unwrap_err();
        assert_eq!(error.code, OnceRequest::FORGOTTEN);
        assert!(error.message.contains("too old"), "{error}");
    }
    assert_eq!(replicas.leader.store.head(), head);
    // This request was first sent after the oldest remaining result was stored. So its own result
    // cannot have been deleted: the request has never run, and is accepted.
    once(&writer, &at(11, 200, 60), sql).unwrap();
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "10");
}

/// A first attempt that arrives very late is refused. Its retry may have arrived earlier and run,
/// and the retry's stored result may have been deleted since.
#[test]
fn a_first_sending_that_comes_too_late_is_refused() {
    let (replicas, writer) = replicas();
    let retention = Retention { bytes_max: 400, ..at_any_age() };
    let at = |id: u8, second: u64| OnceRequest {
        retention,
        now: NOW + Duration::from_secs(second),
        ..first(id)
    };
    let sql = "INSERT INTO t(b) VALUES(NULL)";
    for id in 1..10 {
        once(&writer, &at(id, u64::from(id)), sql).unwrap();
    }
    let head = replicas.leader.store.head();
    let late =
        |id: u8, seconds: u64| OnceRequest { age: Duration::from_secs(seconds), ..at(id, 20) };
    let error = once(&writer, &late(1, 19), sql).unwrap_err();
    assert_eq!(error.code, OnceRequest::FORGOTTEN);
    assert_eq!(replicas.leader.store.head(), head);
    once(&writer, &late(10, 10), sql).unwrap();
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "10");
}

/// A leader of any later version must answer a follower's repeat from the row that 0.16 has stored.
#[test]
fn the_id_of_a_follower_is_stored_as_in_the_sample() {
    let (_replicas, writer) = replicas();
    let retention = Retention {
        bytes_max: 4 << 20,
        kept_for: Duration::from_secs(60),
        bytes_min: 0,
        ..at_any_age()
    };
    let request = OnceRequest { retention, after: Some(0), ..first(1) };
    let sql = "INSERT INTO t(b) VALUES('tea') RETURNING a, b";
    let (_, answered) = once_with(&writer, &request, sql, &[]).unwrap();

    let table = one(&writer, "SELECT sql FROM sqlite_schema WHERE name = '_quire_attempts'");
    let row = query(&writer, "SELECT position, hex(id), at, hex(result) FROM _quire_attempts");
    let stored = format!("{table}\n{}\n", row.concat().join(" "));
    assert_eq!(stored, include_str!("../../cluster-tests/data/attempts-1.txt"));

    let (_, repeated) = once_with(&writer, &request, sql, &[]).unwrap();
    assert_eq!(repeated.0, answered.0);
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "1");
}

/// The ids of followers have their own table. The next one deletes all that are a minute old, and
/// a repeat of a deleted one is refused.
#[test]
fn the_ids_of_followers_live_for_a_minute() {
    let (_replicas, writer) = replicas();
    let retention = Retention {
        bytes_max: 4 << 20,
        kept_for: Duration::from_secs(60),
        bytes_min: 0,
        ..at_any_age()
    };
    let of_follower = |id: u8| OnceRequest { retention, after: Some(0), ..first(id) };
    let sql = "INSERT INTO t(b) VALUES(NULL)";
    once(&writer, &first(100), sql).unwrap();
    for id in 1..=20 {
        once(&writer, &of_follower(id), sql).unwrap();
    }
    assert_eq!(one(&writer, "SELECT count(*) FROM _quire_attempts"), "20");

    let later = OnceRequest { unix: NOW + Duration::from_secs(61), ..of_follower(21) };
    once(&writer, &later, sql).unwrap();
    assert_eq!(one(&writer, "SELECT count(*) FROM _quire_attempts"), "1");
    assert_eq!(once(&writer, &of_follower(1), sql).unwrap_err().code, OnceRequest::FORGOTTEN);
    once(&writer, &again(100), sql).unwrap();
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "22");
}

#[test]
fn the_clock_of_what_is_remembered_never_goes_back() {
    let (_replicas, writer) = replicas();
    for (id, second) in [(1, 50), (2, 10), (3, 60)] {
        let now = NOW + Duration::from_secs(second);
        once(&writer, &OnceRequest { now, ..first(id) }, "INSERT INTO t(b) VALUES(NULL)").unwrap();
    }
    let ats =
        query(&writer, "SELECT at / 1000 - 1800000000 FROM _quire_requests ORDER BY position");
    assert_eq!(ats, [["50"], ["50"], ["60"]]);
}

/// A leader's wall clock jumps forward by two hours. The stored results must not seem too old, or a
/// request that is retried after 0.7 s would run a second time.
#[test]
fn no_clock_that_jumps_makes_a_request_forgotten() {
    let (_replicas, writer) = replicas();
    let retention = Retention { bytes_min: 0, ..Retention::default() };
    let at = |id: u8, millis: u64, jumped: u64| {
        let (passed, jumped) = (Duration::from_millis(millis), Duration::from_secs(jumped));
        OnceRequest { retention, now: NOW + passed, unix: NOW + passed + jumped, ..first(id) }
    };
    let sql = "INSERT INTO t(b) VALUES(NULL)";
    once(&writer, &at(1, 0, 0), sql).unwrap();
    for id in 2..30 {
        once(&writer, &at(id, 10 * u64::from(id), 7200), sql).unwrap();
    }
    let again = OnceRequest { age: Duration::from_millis(700), ..at(1, 700, 7200) };
    assert_eq!(once(&writer, &again, sql).unwrap().last_insert_rowid, 1);
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "29");
}

/// A new leader cannot compare its clock with the old leader's, and does not know how long the
/// cluster had no leader. It must still refuse a retry if the stored result may have been deleted
/// (request 1). It answers a retry from a result that is still stored (request 9), and executes a
/// new request (request 10).
#[test]
fn the_next_leader_goes_on_where_the_last_one_stopped() {
    let (replicas, writer) = replicas();
    let retention = Retention { bytes_max: 400, ..at_any_age() };
    let at = |id: u8, second: u64| OnceRequest {
        retention,
        now: NOW + Duration::from_secs(second),
        ..first(id)
    };
    let sql = "INSERT INTO t(b) VALUES(NULL)";
    for id in 1..10 {
        once(&writer, &at(id, u64::from(id)), sql).unwrap();
    }
    drop(writer);
    // The new leader's monotonic clock counts from another origin. The node has led for 5 seconds.
    let next = |id: u8, age: u64| OnceRequest {
        age: Duration::from_secs(age),
        now: Duration::from_secs(105),
        leads_since: Duration::from_secs(100),
        unix: Duration::from_secs(1),
        ..at(id, 0)
    };
    let writer = replicas.writer();
    assert_eq!(once(&writer, &next(1, 13), sql).unwrap_err().code, OnceRequest::FORGOTTEN);
    once(&writer, &next(9, 13), sql).unwrap();
    once(&writer, &next(10, 0), sql).unwrap();
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "10");
}

/// No client's SQL can write `_quire_requests`, because it belongs to the node.
#[test]
fn no_client_writes_the_table_of_requests() {
    let (mut replicas, writer) = replicas();
    once(&writer, &first(1), "INSERT INTO t(b) VALUES(1)").unwrap();
    for sql in [
        "INSERT INTO _quire_requests VALUES(1, x'00', 1, x'00')",
        "UPDATE _QUIRE_requests SET at = 0",
        "DELETE FROM main._quire_requests",
        "REPLACE INTO \"_quire_requests\" VALUES(1, x'00', 1, x'00')",
        "DROP TABLE _quire_requests",
        "DROP TABLE IF EXISTS main.[_quire_requests]",
        "ALTER TABLE _quire_requests ADD COLUMN x",
        "ALTER TABLE _quire_requests RENAME TO mine",
        "ALTER TABLE t RENAME TO _quire_mine",
        "CREATE INDEX i ON _quire_requests(at)",
        "CREATE TRIGGER r AFTER INSERT ON _quire_requests BEGIN SELECT 1; END",
        "CREATE TEMP TRIGGER r AFTER INSERT ON _quire_requests BEGIN SELECT 1; END",
        "CREATE TABLE c(id REFERENCES _quire_requests(id))",
        "CREATE TABLE _quire_other(a)",
        "CREATE TEMP TABLE _quire_requests(a)",
        "/* quire */ INSERT INTO main._quire_requests VALUES(?1, ?2, ?3, ?4)",
        " /* quire */ DELETE FROM main._quire_requests WHERE position <= ?1",
        "/* quire *//* quire */ DELETE FROM main._quire_requests WHERE position <= ?1",
    ] {
        let error = fails(&writer, sql);
        assert_eq!(error.code, ffi::SQLITE_AUTH, "{sql}");
        let denied = writer.findings().denied.unwrap();
        assert_eq!(error.message, format!("not authorized: {denied}"), "{sql}");
    }
    // A trigger must not write the table for the client, either.
    run(&writer, "CREATE TABLE c(a)");
    let rogue = "CREATE TRIGGER r AFTER INSERT ON c BEGIN DELETE FROM _quire_requests; END";
    assert_eq!(fails(&writer, rogue).code, ffi::SQLITE_AUTH);
    // Clients may read `_quire_requests`.
    assert_eq!(one(&writer, "SELECT length(id) FROM _quire_requests"), "16");
    run(&writer, "VACUUM; REINDEX; ANALYZE; PRAGMA optimize");
    once(&writer, &again(1), "INSERT INTO t(b) VALUES(1)").unwrap();
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM t"), "1");
    assert_eq!(replicas.one("PRAGMA integrity_check"), "ok");
}

/// The node's own statements begin with `/* quire */`, and stay in the statement cache of a shared
/// connection. A client that sends the same text must not get such a cached statement.
#[test]
fn the_nodes_own_statements_are_not_in_reach_of_clients() {
    let (replicas, _) = replicas();
    let shared = replicas.connect(&replicas.leader.store, DatabaseView::Head, true);
    shared.link().allow_write(true);
    once(&shared, &first(1), "INSERT INTO t(b) VALUES(1)").unwrap();
    for sql in [
        "/* quire */ BEGIN IMMEDIATE",
        "\u{a0}/* quire */ BEGIN IMMEDIATE",
        "\u{a0}/* quire */ \u{a0}/* quire */ BEGIN IMMEDIATE",
    ] {
        fails(&shared, sql);
        assert!(shared.is_autocommit());
    }
}

/// The counters `last_insert_rowid()`, `changes()` and `total_changes()` include only the session's
/// changes, not the node's writes to `_quire_requests`.
#[test]
fn the_nodes_bookkeeping_is_not_counted() {
    let (_replicas, writer) = replicas();
    let counters = "SELECT last_insert_rowid() || ' ' || changes() || ' ' || total_changes()";
    run(&writer, "INSERT INTO t VALUES(40, 1)");
    let before = quire::internal::sqlite::SessionCounters {
        last_insert_rowid: 40,
        changes: 1,
        total_changes: 1,
    };
    let ran = once(&writer, &first(1), "INSERT INTO t VALUES(50, 2), (51, 3)").unwrap();
    assert_eq!((ran.last_insert_rowid, ran.changes, ran.total_changes), (51, 2, 2));
    let (last_insert_rowid, changes) = (ran.last_insert_rowid, ran.changes);
    let total_changes = before.total_changes + ran.total_changes;
    let counted =
        quire::internal::sqlite::SessionCounters { last_insert_rowid, changes, total_changes };
    writer.set_counters(&counted);
    assert_eq!(one(&writer, counters), "51 2 3");
    run(&writer, "UPDATE t SET b = b + 100 WHERE a = 50");
    assert_eq!(one(&writer, counters), "51 1 4");
}

/// Statements that change the schema, or write by a PRAGMA or a trigger, work with an id, too.
#[test]
fn any_statement_that_writes() {
    let (mut replicas, writer) = replicas();
    for (id, sql) in [
        (1, "CREATE TABLE u(x)"),
        (2, "CREATE TRIGGER r AFTER INSERT ON t BEGIN INSERT INTO u VALUES(new.a); END"),
        (3, "INSERT INTO t(b) VALUES(random()), (random())"),
        (4, "PRAGMA user_version = 7"),
        (5, "WITH n(x) AS (VALUES(10)) INSERT INTO u SELECT x FROM n"),
        (6, "CREATE VIRTUAL TABLE f USING fts5(x)"),
        (7, "INSERT INTO f VALUES('tea')"),
        (8, "ALTER TABLE u RENAME TO v"),
    ] {
        for request in [first(id), again(id)] {
            once(&writer, &request, sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        }
    }
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM v"), "3");
    assert_eq!(replicas.one("PRAGMA user_version"), "7");
    assert_eq!(replicas.one("SELECT count(*) FROM f('tea')"), "1");
}

/// When a statement of the node on `_quire_requests` fails, the error keeps its cause. With only
/// `SQLITE_IOERR`, the client would not try another node after a loss of leadership or a disk
/// error.
#[test]
fn what_the_file_says_is_known_of_the_nodes_own_statements_too() {
    let (mut replicas, writer) = replicas();
    once(&writer, &first(1), "INSERT INTO t(b) VALUES(1)").unwrap();
    run(&writer, "BEGIN");
    replicas.leader.store.rewind();
    replicas.leader.store.open_slot(1);
    let error = writer.find_request(&again(1)).unwrap_err();
    assert!(matches!(error.cause.as_deref(), Some(PagesError::Rewound)), "{error:?}");
    assert!(matches!(Failure::from(error), Failure::NotLeader));
    drop(writer);

    let writer = replicas.writer();
    once(&writer, &first(1), "INSERT INTO t(b) VALUES(1)").unwrap();
    replicas.replicate();
    replicas.leader.checkpoint();
    let writer = replicas.writer();
    run(&writer, "BEGIN IMMEDIATE; INSERT INTO t(b) VALUES(2)");
    (0..10_000).for_each(|read| replicas.leader.disk.fail_read(read));
    let stored = StoredResult::Transaction { last_insert_rowid: 0, changes: 0, outcome: vec![] };
    let error = writer.store_transaction_result(&first(2), &stored).unwrap_err();
    replicas.leader.disk.heal();
    assert!(matches!(error.cause.as_deref(), Some(PagesError::Io(_))), "{error:?}");
    assert!(writer.is_autocommit(), "SQLite ends a transaction if it cannot read the pages");
    assert_eq!(replicas.one("SELECT count(*) FROM _quire_requests"), "1");
}

fn batch(
    connection: &Connection,
    request: Option<&OnceRequest>,
    statements: &[(&str, &[i64], Option<u64>)],
) -> Result<Vec<Vec<String>>, SqlError> {
    let statements = statements.iter().map(|(sql, params, changes)| {
        let params = params.iter().map(|value| Value::Integer(*value)).collect();
        BatchStatement { sql: (*sql).to_owned(), params, changes: *changes, may_return: false }
    });
    let mut rows = Collected::default();
    let statements: Vec<BatchStatement> = statements.collect();
    let batch = Invocation { statements: InvokedSql::Batch(&statements), request };
    connection.execute(batch, StepBudget::Unlimited, &Cancel::default(), &mut rows)?;
    Ok(rows.0)
}

const INSERT: &str = "INSERT INTO t VALUES(?, ?)";

#[test]
fn a_batch_is_one_transaction_with_an_answer_for_each_statement() {
    let (mut replicas, writer) = replicas();
    let version = replicas.leader.store.head().version;
    let update = "UPDATE t SET b = b + 1 WHERE a > ?";
    let answers = batch(
        &writer,
        None,
        &[(INSERT, &[5, 5], None), (INSERT, &[7], Some(1)), (update, &[5], Some(1))],
    );
    assert_eq!(answers.unwrap(), [["5", "1"], ["7", "1"], ["7", "1"]]);
    assert_eq!(replicas.leader.store.head().version, version + 1);
    replicas.replicate();
    let rows = "SELECT group_concat(a || ':' || ifnull(b, '-')) FROM t";
    assert_eq!(replicas.one(rows), "5:5,7:-", "a missing parameter is NULL");
}

/// When a statement fails, its whole batch is undone. If the batch ran inside an open transaction,
/// the earlier changes of that transaction remain.
#[test]
fn a_batch_that_fails_leaves_nothing_and_names_its_statement() {
    let (mut replicas, writer) = replicas();
    run(&writer, "CREATE TABLE c(a REFERENCES t(a) DEFERRABLE INITIALLY DEFERRED)");
    let or_fail = "INSERT OR FAIL INTO t VALUES(2, 2), (1, 3)";
    let wrong: [(&str, Option<u64>, &str); 6] = [
        ("INSERT INTO t VALUES(1, 2)", None, "statement 2 of the batch: UNIQUE constraint"),
        (or_fail, None, "statement 2 of the batch: UNIQUE constraint"),
        ("DELETE FROM t WHERE a = 9", Some(1), "changed 0 rows, not 1"),
        ("SELECT a FROM t", None, "statement 2 of the batch: it returns rows"),
        ("CREATE TEMP TABLE mine(a)", None, "statement 2 of the batch: it changes a setting"),
        ("no SQL", None, "statement 2 of the batch: near \"no\""),
    ];
    let version = replicas.leader.store.head().version;
    for begun in [false, true] {
        if begun {
            run(&writer, "BEGIN IMMEDIATE; INSERT INTO t VALUES(70, 70)");
        }
        for (sql, changes, text) in wrong {
            for request in [None, (!begun).then(|| first(1))] {
                let statements: [(&str, &[i64], _); 2] =
                    [(INSERT, &[1, 1], None), (sql, &[], changes)];
                let error = batch(&writer, request.as_ref(), &statements).unwrap_err();
                assert!(error.message.contains(text), "{sql}: {error}");
                assert_eq!(error.code == 1102, changes.is_some());
                assert_eq!(writer.is_autocommit(), !begun, "{sql}");
            }
        }
        if !begun {
            let statements: [(&str, &[i64], _); 1] = [("INSERT INTO c VALUES(9)", &[], None)];
            let error = batch(&writer, None, &statements).unwrap_err();
            assert_eq!(error.code, ffi::SQLITE_CONSTRAINT_FOREIGNKEY);
        }
    }
    run(&writer, "COMMIT");
    assert_eq!(replicas.leader.store.head().version, version + 1);
    replicas.replicate();
    assert_eq!(replicas.one("SELECT group_concat(a) FROM t"), "70");
}

#[test]
fn a_batch_with_an_id_is_executed_once() {
    let (mut replicas, writer) = replicas();
    let statements: [(&str, &[i64], _); 2] = [(INSERT, &[1, 1], None), (INSERT, &[2, 2], None)];
    let answers = batch(&writer, Some(&first(1)), &statements).unwrap();
    assert_eq!(answers, [["1", "1"], ["2", "1"]]);
    run(&writer, "DELETE FROM t");
    assert_eq!(batch(&writer, Some(&again(1)), &statements).unwrap(), answers);
    let other: [(&str, &[i64], _); 2] = [(INSERT, &[1, 1], None), (INSERT, &[2, 3], None)];
    assert_eq!(batch(&writer, Some(&again(1)), &other).unwrap_err().code, ffi::SQLITE_MISUSE);
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM t"), "0");
}
