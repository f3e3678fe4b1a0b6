//! Transactions that run beside other writers, and are replayed when they need the write slot.
//! `random::differential::concurrent` compares many more of them with SQLite.

mod conflicts;
mod keys;
mod rowids;
mod skipped;

use std::time::Duration;

use quire::internal::member::QueryAnswer;
use quire::internal::member::{Failure, Session};
use quire::internal::sqlite::{Cancel, Columns, RowSink, SqlError, Value, ValueRef};
use quire_base::Permission;
use quire_fake_disk::FakeDisk;
use rusqlite::ffi::SQLITE_BUSY_SNAPSHOT;
use tokio::time::{Instant, sleep};

use crate::common::{Collected, numbers};
use crate::trio::{Trio, shop};

const TABLE: &str =
    "CREATE TABLE t(id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES(1, 10), (2, 20)";

/// What `quire concurrent on` runs.
const SETTING: &str = "CREATE TABLE _quire_concurrent(unused INTEGER)";

struct User(Session);

impl User {
    async fn try_run(&mut self, sql: &str) -> Result<i64, Failure> {
        self.0.exec(sql, vec![], &Cancel::default()).await.map(|ran| ran.last_insert_rowid)
    }

    /// Returns `last_insert_rowid()`.
    async fn run(&mut self, sql: &str) -> i64 {
        self.try_run(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    async fn read(&mut self, sql: &str) -> String {
        let answer = self.0.query(sql, vec![], &Cancel::default(), Collected::default()).await;
        let rows = answer.unwrap_or_else(|error| panic!("{sql}: {error}")).into_sink().0;
        rows.iter().map(|row| row.join(":")).collect::<Vec<_>>().join(" ")
    }

    async fn conflicts(&mut self, sql: &str) {
        let refused = self.try_run(sql).await;
        let is_conflict =
            matches!(&refused, Err(Failure::Sql(it)) if it.code == SQLITE_BUSY_SNAPSHOT);
        assert!(is_conflict, "{sql}: {refused:?}");
    }
}

/// Returns a node, and users of a database with this schema.
async fn users<const N: usize>(schema: &str) -> (Trio, [User; N]) {
    let mut node = Trio::on([(1, FakeDisk::unrecorded())].into());
    node.run(1).await;
    node.leader().await;
    let database = node.member(1).open_database(&shop()).await.unwrap();
    let user = || User(Session::new(node.member(1).clone(), database.clone()));
    let mut admin = user();
    admin.0.set_permission(Permission::Node);
    admin.run(schema).await;
    let users = std::array::from_fn(|_| user());
    (node, users)
}

#[tokio::test(start_paused = true)]
async fn a_plain_transaction_writes_if_what_it_read_is_unchanged() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    ada.run("BEGIN").await;
    assert_eq!(ada.read("SELECT v FROM t WHERE id = 1").await, "10");
    ada.read("SELECT random(), hex(randomblob(9)), unixepoch() > 0").await;
    ada.run("SAVEPOINT part").await;
    bob.run("UPDATE t SET v = 21 WHERE id = 2").await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    ada.run("DELETE FROM t; ROLLBACK TO part; UPDATE t SET v = v + 1; COMMIT").await;
    assert_eq!(bob.read("SELECT v FROM t").await, "11 22");
}

/// The node answers these PRAGMAs itself. If it swallowed the BEGIN, the DELETE would commit.
#[tokio::test(start_paused = true)]
async fn a_pragma_without_its_semicolon_is_a_syntax_error() {
    let (_node, [mut ada]) = users(TABLE).await;
    for pragma in ["journal_mode = WAL", "busy_timeout = 5000", "wal_checkpoint"] {
        let script = format!("PRAGMA {pragma}\nBEGIN; DELETE FROM t; ROLLBACK");
        let error = ada.try_run(&script).await.unwrap_err().to_string();
        assert!(error.contains("syntax error"), "{pragma}: {error}");
        assert_eq!(ada.read("SELECT count(*) FROM t").await, "2");
    }
}

/// Programs go on reading after error 517, as they can in SQLite.
#[tokio::test(start_paused = true)]
async fn a_refused_plain_transaction_keeps_its_snapshot() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    ada.run("BEGIN; SAVEPOINT part").await;
    assert_eq!(ada.read("SELECT v FROM t WHERE v > 25").await, "");
    bob.run("INSERT INTO t VALUES(3, 30); ALTER TABLE t ADD COLUMN w").await;
    for _ in 0..2 {
        ada.conflicts("UPDATE t SET v = 0").await;
        assert!(!ada.0.holds_write_slot());
        assert_eq!(ada.read("SELECT * FROM t").await, "1:10 2:20");
    }
    ada.run("RELEASE part; COMMIT").await;
}

#[tokio::test(start_paused = true)]
async fn concurrent_transactions_hold_no_slot_and_all_commit() {
    let (_node, mut all) = users::<3>(TABLE).await;
    for (user, id) in all.iter_mut().zip(3..) {
        user.run("begin /* now */ concurrent transaction; UPDATE t SET v = v + 1 WHERE id = 1")
            .await;
        assert_eq!(user.run(&format!("INSERT INTO t(v) VALUES({id})")).await, id);
        assert_eq!(
            user.read("SELECT v FROM t WHERE id = last_insert_rowid()").await,
            id.to_string()
        );
        assert!(!user.0.holds_write_slot());
    }
    for user in all.iter_mut().rev() {
        user.run("COMMIT").await;
    }
    assert_eq!(all[0].read("SELECT * FROM t").await, "1:13 2:20 3:3 4:4 5:5");
}

/// Each of two doctors sees that the other is on call, and leaves.
#[tokio::test(start_paused = true)]
async fn a_conflict_keeps_nothing_and_the_third_attempt_has_the_slot() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    for attempt in 1..=3 {
        ada.run("BEGIN CONCURRENT").await;
        ada.read("SELECT v FROM t WHERE id = 2").await;
        ada.run("UPDATE t SET v = v + 1 WHERE id = 1").await;
        assert_eq!(ada.0.holds_write_slot(), attempt == 3);
        if attempt < 3 {
            bob.run("UPDATE t SET v = v + 1 WHERE id = 2").await;
            ada.conflicts("COMMIT").await;
            assert!(!ada.0.client_has_transaction());
        }
    }
    ada.run("COMMIT").await;
    assert_eq!(bob.read("SELECT v FROM t").await, "11 22");
}

#[tokio::test(start_paused = true)]
async fn a_busy_begin_does_not_use_up_the_attempt_with_the_slot() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    for _ in 0..2 {
        ada.run("BEGIN CONCURRENT").await;
        ada.read("SELECT v FROM t WHERE id = 2").await;
        ada.run("UPDATE t SET v = v + 1 WHERE id = 1").await;
        bob.run("UPDATE t SET v = v + 1 WHERE id = 2").await;
        ada.conflicts("COMMIT").await;
    }

    bob.run("BEGIN IMMEDIATE").await;
    let refused = ada.try_run("BEGIN CONCURRENT").await;
    assert!(matches!(refused, Err(Failure::Busy)), "{refused:?}");
    drop(bob);

    ada.run("BEGIN CONCURRENT").await;
    assert!(ada.0.holds_write_slot());
    ada.run("COMMIT").await;
    ada.run("BEGIN CONCURRENT").await;
    assert!(!ada.0.holds_write_slot());
}

/// In SQLite, BUSY at COMMIT means "send it again", and dqlite's Python driver does. It takes "no
/// transaction is active" for success. So whatever made the COMMIT fail, its repeats must fail too.
#[tokio::test(start_paused = true)]
async fn a_failed_commit_stays_failed_until_the_client_begins_or_rolls_back() {
    let child = "CREATE TABLE child(of REFERENCES t DEFERRABLE INITIALLY DEFERRED)";
    for (begin, other) in [
        ("BEGIN CONCURRENT; DELETE FROM t", "INSERT INTO t VALUES(3, 30)"),
        ("BEGIN CONCURRENT; DELETE FROM t", "BEGIN IMMEDIATE"),
        ("BEGIN; DELETE FROM t; INSERT INTO child VALUES(1)", "SELECT 1 WHERE 0"),
        ("BEGIN; DELETE FROM t WHERE id = 1; INSERT OR ROLLBACK INTO t VALUES(2, 0)", ""),
    ] {
        for way_on in ["ROLLBACK", "BEGIN; COMMIT"] {
            let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; {child}")).await;
            let _ = ada.try_run(begin).await;
            bob.run(other).await;
            assert!(ada.try_run("COMMIT").await.is_err(), "{begin}");
            drop(bob);

            for between in [
                "SAVEPOINT a; RELEASE a",
                "SELECT 1",
                "DELETE FROM t",
                "nonsense",
                "BEGIN nonsense",
            ] {
                let _ = ada.try_run(between).await;
                let again = ada.try_run("END").await;
                assert!(matches!(again, Err(Failure::TransactionEnded(_))), "{begin}: {again:?}");
            }
            ada.run(way_on).await;
            let stray = ada.try_run("COMMIT").await.unwrap_err();
            assert_eq!(stray.to_string(), "cannot commit - no transaction is active");
            assert_eq!(ada.read("SELECT v FROM t WHERE id < 3").await, "10 20");
        }
    }
}

/// Go's pool sends no ROLLBACK after a failed COMMIT, and gives the connection to the next caller.
/// Another driver may believe that the same statement is a part of its transaction.
#[tokio::test(start_paused = true)]
async fn a_write_after_a_failed_commit_commits_alone_and_no_rollback_denies_it() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    ada.run("BEGIN CONCURRENT; DELETE FROM t").await;
    bob.run("INSERT INTO t VALUES(3, 30)").await;
    ada.conflicts("COMMIT").await;
    ada.run("UPDATE t SET v = 11 WHERE id = 1").await;
    for end in ["COMMIT", "ROLLBACK"] {
        let refused = ada.try_run(end).await.unwrap_err().to_string();
        assert!(refused.ends_with("after that COMMIT were committed one by one"), "{refused}");
    }
    assert_eq!(ada.read("SELECT v FROM t").await, "11 20 30");
}

/// A plain writer gets the very rowid that a concurrent transaction was told.
#[tokio::test(start_paused = true)]
async fn a_rowid_that_another_writer_took_overwrites_no_row() {
    for (key, insert) in [
        ("", "REPLACE INTO t VALUES(NULL, 'mine')"),
        ("", "INSERT INTO t(v) VALUES('mine')"),
        ("", "INSERT OR IGNORE INTO t(v) VALUES('mine')"),
        ("ON CONFLICT REPLACE", "INSERT INTO t DEFAULT VALUES"),
        ("", "INSERT INTO t(v) VALUES('mine') ON CONFLICT DO UPDATE SET v = excluded.v"),
    ] {
        let (_node, [mut ada, mut bob]) =
            users(&format!("CREATE TABLE t(id INTEGER PRIMARY KEY {key}, v)")).await;
        assert_eq!(ada.run(&format!("BEGIN CONCURRENT; {insert}")).await, 1);
        assert_eq!(bob.run("INSERT INTO t(v) VALUES('theirs')").await, 1);
        ada.conflicts("COMMIT").await;
        assert_eq!(bob.read("SELECT * FROM t").await, "1:theirs", "{insert}");
    }
}

/// In SQLite, a transaction's new row is the last one of its table.
#[tokio::test(start_paused = true)]
async fn a_write_never_takes_another_writers_row_for_the_newest() {
    let schema =
        "CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, v); CREATE TABLE u(v UNIQUE)";
    let view = "CREATE VIEW newest AS SELECT max(id) FROM t";
    let trigger =
        |on, query| format!("CREATE TRIGGER g AFTER {on} BEGIN UPDATE u SET v = ({query}); END");
    for (more, write, conflicts) in [
        ("", "INSERT INTO u VALUES((SELECT max(id) FROM t))", true),
        ("", "INSERT INTO u VALUES((SELECT max(seq) FROM sqlite_sequence))", true),
        ("", "UPDATE \"T\" SET v = 0 WHERE id = (SELECT max(id) FROM t)", true),
        ("", "DELETE FROM t WHERE id < last_insert_rowid()", true),
        (view, "INSERT INTO u VALUES((SELECT * FROM newest))", true),
        (view, "UPDATE t SET v = 0 WHERE id IN newest", true),
        (
            &format!("CREATE VIEW a AS SELECT * FROM newest; {view}"),
            "DELETE FROM u WHERE v IN a",
            true,
        ),
        ("", "UPDATE u SET v = seq FROM sqlite_sequence", true),
        (
            "CREATE VIRTUAL TABLE f USING fts5(v, content='t', content_rowid=id)",
            "INSERT INTO u VALUES((SELECT max(rowid) FROM f))",
            true,
        ),
        ("", "UPDATE t SET v = '[1]' ->> 0 << 1 WHERE id = last_insert_rowid() AND v <> 0", false),
        (&trigger("INSERT ON u", "SELECT max(id) FROM t"), "INSERT INTO u VALUES(0)", true),
        (
            &format!("{}; {view}", trigger("INSERT ON t", "SELECT * FROM newest")),
            "UPDATE u SET v = 0",
            true,
        ),
        ("", "UPDATE t SET v = 0 WHERE id = last_insert_rowid()", false),
        (view, "INSERT INTO t(v) VALUES((SELECT count(*) FROM u))", true),
        (view, "UPDATE u SET v = v - 1 WHERE v > 0", true),
        (view, "UPDATE t SET v = v - 1 WHERE id = 9 AND v > 0", false),
        (view, "INSERT INTO u VALUES((SELECT 'max(id) FROM t' WHERE 1 < 2))", false),
        (&trigger("INSERT ON u", "SELECT max(id) FROM t"), "DELETE FROM u WHERE rowid = 0", false),
    ] {
        let (_node, [mut ada, mut bob]) = users(&format!("{schema}; {more}")).await;
        let begin = "BEGIN CONCURRENT; INSERT INTO t(v) VALUES(1)";
        ada.run(&format!("{begin}; {write}")).await;
        bob.run(&format!("{begin}; COMMIT")).await;
        assert_eq!(ada.try_run("COMMIT").await.is_err(), conflicts, "{more}; {write}");
        ada.run(&format!("DELETE FROM u; {begin}; {write}; COMMIT")).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_overtaken_transaction_does_not_go_on_with_the_slot() {
    let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; CREATE TABLE u(v)")).await;
    let begin = "BEGIN CONCURRENT; INSERT INTO t(v) VALUES(1)";
    ada.run(begin).await;
    bob.run(&format!("{begin}; COMMIT")).await;
    ada.conflicts("INSERT INTO u SELECT max(id) FROM t").await;
}

#[tokio::test(start_paused = true)]
async fn a_running_balance_loses_no_amount() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    let add = "BEGIN CONCURRENT; INSERT INTO t(v) VALUES((SELECT v FROM t ORDER BY id DESC) + 1)";
    ada.run(add).await;
    bob.run(&format!("{add}; COMMIT")).await;
    ada.conflicts("COMMIT").await;
    ada.run(&format!("{add}; COMMIT")).await;
    assert_eq!(bob.read("SELECT v FROM t").await, "10 20 21 22");
}

#[tokio::test(start_paused = true)]
async fn autoincrement_gives_no_number_of_a_deleted_row() {
    let (_node, [mut ada, mut bob]) =
        users("CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT)").await;
    let (insert, delete) = ("INSERT INTO t DEFAULT VALUES", "DELETE FROM t");
    assert_eq!(ada.run(&format!("BEGIN CONCURRENT; {insert}")).await, 1);
    assert_eq!(bob.run(&format!("{insert}; {delete}")).await, 1);
    ada.conflicts("COMMIT").await;
    // This time the row is gone before the node counts.
    assert_eq!(bob.run(&format!("BEGIN; {insert}; {delete}")).await, 2);
    assert_eq!(ada.run(&format!("BEGIN CONCURRENT; {insert}")).await, 2);
    bob.run("COMMIT").await;
    ada.conflicts("COMMIT").await;
}

#[tokio::test(start_paused = true)]
async fn with_the_setting_plain_writers_leave_reserved_rowids_alone() {
    let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; {SETTING}")).await;
    assert_eq!(ada.run("BEGIN; INSERT INTO t(v) VALUES('ada')").await, 3);
    assert_eq!(bob.run("INSERT INTO t(v) VALUES('bob')").await, 4);
    bob.run("INSERT INTO t VALUES(50, 'bob')").await;
    assert_eq!(ada.run("INSERT INTO t(v) VALUES('ada'); COMMIT").await, 51);
    // An idle database has SQLite's rowids.
    assert_eq!(ada.run("DELETE FROM t; BEGIN; INSERT INTO t(v) VALUES('ada'); COMMIT").await, 1);
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_replayed_takes_the_slot_where_it_comes() {
    let schema = format!(
        "{TABLE}; CREATE TABLE watched(v); CREATE TABLE echoed(v); CREATE VIRTUAL TABLE words USING fts5(v);
         CREATE TRIGGER after INSERT ON watched BEGIN SELECT raise(ABORT, 'rowid') WHERE new.rowid <> -1; END;
         CREATE TRIGGER echo AFTER INSERT ON echoed WHEN new.v BEGIN INSERT INTO echoed VALUES(0); END"
    );
    let (_node, [mut ada, mut bob]) = users(&schema).await;
    for sql in [
        "CREATE TABLE u(v)",
        "CREATE TEMP TABLE mine(v)",
        "PRAGMA recursive_triggers = ON",
        "INSERT INTO t(v) SELECT 1",
        "INSERT INTO watched VALUES(1)",
        "REPLACE INTO echoed VALUES(1), (1)",
        "INSERT INTO words VALUES('a')",
        &format!("UPDATE t SET v = v WHERE v = '{}'", "x".repeat(5 << 20)),
        &format!(
            "{} UPDATE t SET v = (SELECT max(i) FROM c) WHERE id = 2; SAVEPOINT s",
            numbers(1_000_000)
        ),
    ] {
        ada.run("BEGIN CONCURRENT; UPDATE t SET v = v + 1 WHERE id = 1").await;
        bob.run("UPDATE t SET v = v + 100 WHERE id = 1").await;
        ada.run(sql).await;
        assert!(ada.0.holds_write_slot(), "{sql:.60}");
        ada.run("COMMIT").await;
    }
    assert_eq!(
        bob.read("SELECT v, (SELECT count(*) FROM echoed) FROM t WHERE id = 1").await,
        "919:4"
    );
}

/// The client's program ignores the error, and sends its next statements.
#[tokio::test(start_paused = true)]
async fn a_conflict_before_the_commit_ends_the_transaction() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    ada.run(
        "BEGIN CONCURRENT; INSERT OR ROLLBACK INTO t VALUES(3, 'ada'); DELETE FROM t WHERE id = 1",
    )
    .await;
    bob.run("INSERT INTO t VALUES(3, 'bob')").await;
    ada.conflicts("CREATE TABLE u(v)").await;
    for sql in ["DELETE FROM t", "COMMIT"] {
        assert!(matches!(ada.try_run(sql).await, Err(Failure::TransactionEnded(_))), "{sql}");
    }
    assert_eq!(bob.read("SELECT * FROM t").await, "1:10 2:20 3:bob");
}

#[tokio::test(start_paused = true)]
async fn a_replay_stores_the_time_and_the_random_values_that_the_client_saw() {
    let schema =
        "CREATE TABLE t(key DEFAULT (hex(randomblob(16))), at DEFAULT (unixepoch('subsec')), n)";
    let (_node, [mut ada]) = users(schema).await;
    ada.run("BEGIN CONCURRENT").await;
    let told = ada.read("INSERT INTO t(n) VALUES(random()), (random()) RETURNING *").await;
    std::thread::sleep(Duration::from_millis(2));
    ada.run("COMMIT").await;
    assert_eq!(ada.read("SELECT * FROM t").await, told);
    assert_eq!(ada.read("SELECT count(DISTINCT key), count(DISTINCT n) FROM t").await, "2:2");
}

/// Refuses its second row.
struct OneRow(bool);

impl RowSink for OneRow {
    fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    fn row(&mut self, _: &[ValueRef<'_>]) -> Result<(), SqlError> {
        if std::mem::replace(&mut self.0, true) { Err(SqlError::new(1, "enough")) } else { Ok(()) }
    }
}

#[tokio::test(start_paused = true)]
async fn a_replay_goes_as_far_as_the_client_went() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    ada.run("BEGIN CONCURRENT; UPDATE t SET v = 11 WHERE id = 1").await;
    for sql in ["SELECT * FROM t", "DELETE FROM t RETURNING id"] {
        let answer: Result<QueryAnswer<_>, _> =
            ada.0.query(sql, vec![], &Cancel::default(), OneRow(false)).await;
        assert!(answer.is_err());
    }
    bob.run("INSERT INTO t VALUES(3, 30)").await;
    ada.run("COMMIT").await;
    assert_eq!(bob.read("SELECT v FROM t").await, "11 20 30");
}

/// The rows need more pages than SQLite's cache has.
#[tokio::test(start_paused = true)]
async fn a_large_transaction_stays_private_until_its_commit() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    ada.run(&format!(
        "BEGIN CONCURRENT; {} INSERT INTO t SELECT 9 + i, zeroblob(3000) FROM c",
        numbers(2000)
    ))
    .await;
    assert!(!ada.0.holds_write_slot());
    bob.run("DELETE FROM t").await;
    ada.run("COMMIT").await;
    assert_eq!(
        bob.read("SELECT count(*), (SELECT * FROM pragma_integrity_check) FROM t").await,
        "2000:ok"
    );
}

#[tokio::test(start_paused = true)]
async fn foreign_keys_stay_deferred_and_are_checked_at_head() {
    let (_node, [mut ada, mut bob]) =
        users(&format!("{TABLE}; CREATE TABLE child(of REFERENCES t)")).await;
    let begin = "BEGIN CONCURRENT; PRAGMA defer_foreign_keys = ON";
    ada.run(&format!("{begin}; INSERT INTO child VALUES(3); INSERT INTO t VALUES(3, 30); COMMIT"))
        .await;
    ada.run(&format!("{begin}; INSERT INTO child VALUES(1)")).await;
    bob.run("DELETE FROM t WHERE id = 1").await;
    let refused = ada.try_run("COMMIT").await.unwrap_err();
    assert_eq!(refused.to_string(), "FOREIGN KEY constraint failed");
    assert_eq!(bob.read("SELECT * FROM child").await, "3");
}

#[tokio::test(start_paused = true)]
async fn a_user_who_may_no_longer_write_commits_nothing() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    ada.run("BEGIN CONCURRENT; DELETE FROM t").await;
    ada.0.set_permission(Permission::Read);
    assert!(matches!(ada.try_run("COMMIT").await, Err(Failure::TransactionEnded(_))));
    assert_eq!(bob.read("SELECT v FROM t").await, "10 20");
}

#[tokio::test(start_paused = true)]
async fn while_most_transactions_conflict_they_begin_as_plain_ones() {
    let (_node, mut all) = users::<12>(TABLE).await;
    let add = "UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v";
    for user in &mut all {
        user.run("BEGIN CONCURRENT").await;
        user.read(add).await;
    }
    let [first, others @ ..] = &mut all;
    first.run("COMMIT").await;
    for user in others {
        user.conflicts("COMMIT").await;
    }
    let mut had_slot = Vec::new();
    for _ in 0..100 {
        first.run("BEGIN CONCURRENT").await;
        first.read(add).await;
        had_slot.push(first.0.holds_write_slot());
        first.run("COMMIT").await;
    }
    assert_eq!([had_slot[0], had_slot[99]], [true, false]);
}

/// SQLite changes a setting while it prepares the PRAGMA, so the replay must come before that.
#[tokio::test(start_paused = true)]
async fn a_later_setting_does_not_change_earlier_statements() {
    for (setting, is_prepared) in [
        ("PRAGMA case_sensitive_like = ON", false),
        ("PRAGMA case_sensitive_like = ON", true),
        ("PRAGMA query_only = ON", false),
        ("PRAGMA quire_foreign_keys = OFF", false),
    ] {
        let child =
            "CREATE TABLE child(of REFERENCES t ON DELETE CASCADE); INSERT INTO child VALUES(2)";
        let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; {child}")).await;
        ada.run("BEGIN CONCURRENT; UPDATE t SET v = 'A' LIKE 'a'; DELETE FROM t WHERE id = 2")
            .await;
        if is_prepared {
            ada.0.describe(setting).await.unwrap();
        }
        ada.run(setting).await;
        ada.run("COMMIT").await;
        assert_eq!(
            bob.read("SELECT v, (SELECT count(*) FROM child) FROM t").await,
            "1:0",
            "{setting}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn no_writer_waits_for_the_replay_of_a_long_query() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    for begin in ["BEGIN CONCURRENT", "BEGIN"] {
        ada.run(begin).await;
        ada.read(&format!("{} SELECT max(i) FROM c, t WHERE id = 1", numbers(1_000_000))).await;
        bob.run("UPDATE t SET v = v + 1 WHERE id = 2").await;
        ada.conflicts("DELETE FROM t").await;
        ada.run("ROLLBACK; BEGIN; ROLLBACK").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_transaction_that_cannot_catch_up_in_time_is_refused_as_in_sqlite() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    ada.run("BEGIN").await;
    ada.read("SELECT v FROM t WHERE id = 1").await;
    bob.run("DELETE FROM t WHERE id = 2; BEGIN IMMEDIATE").await;
    ada.conflicts("DELETE FROM t").await;
}

#[tokio::test(start_paused = true)]
async fn a_connections_own_new_table_causes_no_conflict() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    ada.run(
        "BEGIN IMMEDIATE; CREATE TABLE u(v); COMMIT; BEGIN CONCURRENT; INSERT INTO u VALUES(1)",
    )
    .await;
    bob.run("DELETE FROM t").await;
    ada.run("COMMIT").await;
}

/// A connection remembers how it has rewritten a statement.
#[tokio::test(start_paused = true)]
async fn a_repeated_insert_follows_its_parameters_and_its_table() {
    let (_node, [mut ada, mut bob, mut eve]) = users(TABLE).await;
    let insert = async |user: &mut User, id: Value| {
        let ran = user.0.exec("INSERT INTO t VALUES(?, 0)", vec![id], &Cancel::default()).await;
        ran.unwrap().last_insert_rowid
    };
    bob.run("BEGIN CONCURRENT").await;
    ada.run("BEGIN CONCURRENT").await;
    assert_eq!(insert(&mut bob, Value::Null).await, 3);
    assert_eq!(insert(&mut ada, Value::Integer(-1)).await, -1);
    assert_eq!(insert(&mut ada, Value::Null).await, 4);
    assert_eq!(insert(&mut ada, Value::Integer(-2)).await, -2);
    assert_eq!(insert(&mut ada, Value::Null).await, 5);
    bob.run("COMMIT").await;
    // The setting makes her keep this connection.
    ada.run("COMMIT; PRAGMA recursive_triggers = ON").await;
    eve.run("DROP TABLE t; CREATE TABLE t(x, y)").await;
    ada.run("BEGIN CONCURRENT").await;
    insert(&mut ada, Value::Null).await;
    ada.run("COMMIT").await;
    assert_eq!(eve.read("SELECT rowid, x IS NULL FROM t").await, "1:1");
}

#[tokio::test(start_paused = true)]
async fn commits_of_a_crowd_share_an_entry_and_wait_only_a_moment() {
    let (node, mut all) = users::<16>(TABLE).await;
    for user in &mut all {
        user.run("BEGIN CONCURRENT; INSERT INTO t(v) VALUES(0)").await;
    }
    let last = || node.member(1).catalog().applied().last.unwrap().index;
    let (before, began) = (last(), Instant::now());
    let [ada, bob, ..] = &mut all;
    let later = async {
        sleep(Duration::from_millis(1)).await;
        bob.run("COMMIT").await
    };
    tokio::join!(ada.run("COMMIT"), later);
    assert_eq!((last() - before, began.elapsed()), (1, Duration::from_millis(2)));
}

#[tokio::test(start_paused = true)]
async fn an_insert_with_returning_counts_its_rows_and_not_those_of_an_index() {
    let (_node, [mut ada]) = users("CREATE VIRTUAL TABLE words USING fts5(word)").await;
    for begin in ["BEGIN", "BEGIN CONCURRENT"] {
        ada.run(begin).await;
        ada.read("INSERT INTO words VALUES('a'), ('b'), ('c') RETURNING word").await;
        assert_eq!(ada.read("SELECT changes()").await, "3");
        ada.run("COMMIT").await;
    }
}
