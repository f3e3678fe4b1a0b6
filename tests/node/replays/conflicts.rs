//! What a COMMIT reports after another writer came first, and which transactions cannot conflict.

use std::sync::Arc;
use std::time::Duration;

use quire::internal::member::Failure;
use quire_base::RequestId;
use rusqlite::ffi;
use tokio::time::{Instant, sleep};

use super::{SETTING, TABLE, users};
use crate::trio::Stopped;

const USERS: &str = "CREATE TABLE user(id INTEGER PRIMARY KEY, name UNIQUE, n CHECK (n >= 0));
                     INSERT INTO user VALUES(1, 'eve', 10)";

/// Two workers of Django run `get_or_create`. The loser's handler catches only a broken constraint.
#[tokio::test(start_paused = true)]
async fn a_replay_that_breaks_a_constraint_reports_it() {
    for (write, code, text) in [
        ("INSERT INTO user(name) VALUES('ada')", 2067, "UNIQUE constraint failed: user.name"),
        ("INSERT OR ROLLBACK INTO user(id) VALUES(7)", 1555, "UNIQUE constraint failed: user.id"),
        ("UPDATE user SET n = n - 6 WHERE id = 1", 275, "CHECK constraint failed: n >= 0"),
    ] {
        let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; {USERS}; {SETTING}")).await;
        ada.run(&format!("BEGIN; DELETE FROM t WHERE id = 1; {write}")).await;
        bob.run(write).await;

        let Err(Failure::Sql(error)) = ada.try_run("COMMIT").await else { panic!("{write}") };
        assert!(error.code == code && error.message.ends_with(text), "{error:?}");
        assert!(matches!(ada.try_run("COMMIT").await, Err(Failure::TransactionEnded(_))));
        assert_eq!(bob.read("SELECT v FROM t").await, "10 20");
    }
}

/// The helpers in the clients of 0.15 run their function again only after 517.
#[tokio::test(start_paused = true)]
async fn a_transaction_that_our_clients_repeat_still_gets_517() {
    let (_node, [mut ada, mut bob]) = users(USERS).await;
    ada.0.set_request(RequestId([7; 16]), Duration::ZERO);
    ada.run("BEGIN CONCURRENT").await;
    ada.run("UPDATE user SET n = n - 6 WHERE id = 1").await;
    bob.run("UPDATE user SET n = 0").await;

    let Err(Failure::Sql(error)) = ada.try_run("COMMIT").await else { panic!("committed") };
    assert_eq!(error.code, ffi::SQLITE_BUSY_SNAPSHOT);
    assert!(error.message.contains("CHECK constraint failed: n >= 0"), "{error}");
}

/// Each script reads the counter that the other one changes, while a third writer holds the slot.
#[tokio::test(start_paused = true)]
async fn a_request_with_a_whole_transaction_never_conflicts() {
    let add = "CREATE TEMP TABLE IF NOT EXISTS seen(v); INSERT INTO seen SELECT v FROM t;
               DELETE FROM t WHERE v < 20; INSERT INTO t(v) VALUES(0)";
    for (begin, end) in
        [("BEGIN", "END"), ("BEGIN CONCURRENT", "COMMIT"), ("SAVEPOINT a", "RELEASE a")]
    {
        let (_node, [mut ada, mut bob, mut eve]) = users(&format!("{TABLE}; {SETTING}")).await;
        eve.run("BEGIN IMMEDIATE; INSERT INTO t(v) VALUES(1)").await;
        let script = format!("{begin}; UPDATE t SET v = v WHERE v < 20; {add}; {end}");
        let commit = async {
            sleep(Duration::from_millis(5)).await;
            eve.run("COMMIT").await
        };
        tokio::join!(ada.run(&script), bob.run(&script), commit);
        assert_eq!(eve.read("SELECT v FROM t").await, "20 0", "{begin}");
    }
}

/// A bid is accepted before the deadline, and commits after another writer has named the winner.
/// That writer may go by a clock of its own, and may change nothing. If it has used neither the
/// clock nor these tables, the bid simply came first.
#[tokio::test(start_paused = true)]
async fn no_transaction_goes_back_in_time_behind_another_writer() {
    let is_open = "SELECT ends > unixepoch('subsec') FROM auction";
    for (begin, closes, conflicts_at) in [
        ("BEGIN CONCURRENT", "UPDATE auction SET winner = datetime()", Some("COMMIT")),
        ("BEGIN CONCURRENT", "UPDATE auction SET winner = 'bob'", Some("COMMIT")),
        ("BEGIN CONCURRENT", "INSERT INTO other VALUES(1)", None),
        ("BEGIN CONCURRENT", "UPDATE auction SET winner = (SELECT who FROM bid)", Some("COMMIT")),
        ("BEGIN", "UPDATE auction SET winner = 'bob'", Some("INSERT INTO bid VALUES('ada')")),
        ("BEGIN CONCURRENT", "", None),
    ] {
        quire::internal::sqlite::set_thread_clock(Arc::new(Stopped(Instant::now())));
        let (_node, [mut ada, mut bob]) = users(
            "CREATE TABLE bid(who);
             CREATE TABLE other(v);
             CREATE TABLE auction AS SELECT unixepoch('subsec') + 1 AS ends, NULL AS winner",
        )
        .await;
        ada.run(begin).await;
        assert_eq!(ada.read(is_open).await, "1");
        if begin != "BEGIN" {
            ada.run("INSERT INTO bid VALUES('ada')").await;
        }

        sleep(Duration::from_secs(2)).await;
        bob.run(closes).await;
        match conflicts_at {
            Some(sql) => ada.conflicts(sql).await,
            None => drop(ada.run("COMMIT").await),
        }
        let bids = bob.read("SELECT count(*) FROM bid").await;
        assert_eq!(bids, if conflicts_at.is_some() { "0" } else { "1" }, "{closes}");
    }
}

/// A job notes its start and its end. Its replay must not give both the same time.
#[tokio::test(start_paused = true)]
async fn the_times_of_one_transaction_stay_apart() {
    let now = "INSERT INTO job VALUES(unixepoch('subsec'))";
    for (other, duration) in
        [("UPDATE t SET v = 0", "2.0"), ("UPDATE t SET v = unixepoch()", "NULL")]
    {
        quire::internal::sqlite::set_thread_clock(Arc::new(Stopped(Instant::now())));
        let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; CREATE TABLE job(at)")).await;
        ada.run(&format!("BEGIN CONCURRENT; {now}")).await;
        sleep(Duration::from_secs(2)).await;
        ada.run(now).await;
        bob.run(other).await;

        assert_eq!(ada.try_run("COMMIT").await.is_err(), duration == "NULL", "{other}");
        let stored = bob.read("SELECT quote(round(max(at) - min(at))) FROM job").await;
        assert_eq!(stored, duration);
    }
}
