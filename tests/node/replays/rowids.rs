//! Reserved rowids: the leader's rewriting of an INSERT, its counters, and commits out of order.

use std::time::Duration;

use quire_base::RequestId;

use super::{SETTING, TABLE, users};

/// After many conflicts the leader begins plain transactions, which still get rowids from it.
#[tokio::test(start_paused = true)]
async fn a_transaction_that_falls_back_to_the_slot_can_insert() {
    let schema = format!("{TABLE}; CREATE TABLE hot(n); INSERT INTO hot VALUES(0); {SETTING}");
    let (_node, [mut ada, mut bob, mut crowd @ ..]) = users::<14>(&schema).await;
    assert_eq!(ada.run("BEGIN; INSERT INTO t(v) VALUES('ada')").await, 3);
    for user in &mut crowd {
        user.run("BEGIN").await;
        user.read("UPDATE hot SET n = n + 1 RETURNING n").await;
    }
    for user in &mut crowd {
        let _ = user.try_run("COMMIT").await;
    }

    assert_eq!(bob.run("BEGIN; INSERT INTO t(v) VALUES('bob')").await, 4);
    assert!(bob.0.holds_write_slot());
    bob.run("COMMIT").await;
    ada.run("COMMIT").await;
    assert_eq!(bob.read("SELECT * FROM t WHERE id > 2").await, "3:ada 4:bob");
}

/// With a rowid added, each statement would pass a limit of SQLite.
#[tokio::test(start_paused = true)]
async fn a_statement_at_a_limit_of_sqlite_runs_as_it_was_written() {
    let columns: Vec<String> = (0..2000).map(|number| format!("c{number}")).collect();
    let schema = format!("CREATE TABLE wide({})", columns.join(", "));
    let row = format!("({})", ["0"; 2000].join(", "));
    let (_node, [mut ada]) = users(&schema).await;
    ada.run("BEGIN CONCURRENT").await;
    assert_eq!(ada.run(&format!("INSERT INTO wide VALUES{row}")).await, 1);
    assert_eq!(ada.run(&format!("INSERT INTO wide VALUES{row}, {row}")).await, 3);
    ada.run("COMMIT").await;
    assert_eq!(ada.read("SELECT count(*) FROM wide").await, "3");
}

/// JavaScript cannot count beyond this id, and AUTOINCREMENT would never come back from it.
#[tokio::test(start_paused = true)]
async fn a_huge_rowid_that_is_rolled_back_leaves_no_trace() {
    let huge = "INSERT INTO t VALUES(9007199254740993, 0)";
    let next = "INSERT INTO t(v) VALUES(0)";
    for undone in [
        format!("BEGIN IMMEDIATE; {huge}; ROLLBACK"),
        format!("BEGIN IMMEDIATE; {huge}; {next}; ROLLBACK"),
        format!("BEGIN; {huge}; {next}; ROLLBACK"),
        format!("BEGIN IMMEDIATE; SAVEPOINT a; {huge}; ROLLBACK TO a; DELETE FROM u; COMMIT"),
        format!("{huge}, (9007199254740993, 0)"),
    ] {
        let schema = "CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT, v); CREATE TABLE u(v)";
        let (_node, [mut ada, mut bob, mut eve]) = users(&format!("{schema}; {SETTING}")).await;
        assert_eq!(ada.run(&format!("BEGIN; {next}")).await, 1);
        let _ = bob.try_run(&undone).await;
        assert_eq!(eve.run(&format!("BEGIN; {next}")).await, 2, "{undone}");
        assert_eq!(bob.run(next).await, 3, "{undone}");
    }
}

/// The leader cannot choose the rowids of these inserts, so they take a reserved one.
#[tokio::test(start_paused = true)]
async fn an_insert_by_a_query_or_a_trigger_makes_an_open_insert_conflict() {
    let trigger = "CREATE TABLE u(v);
        CREATE TRIGGER g AFTER INSERT ON u BEGIN INSERT INTO t(v) VALUES(new.v); END";
    for other in ["INSERT INTO t(v) SELECT 'bob'", "INSERT INTO u VALUES('bob')"] {
        let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; {trigger}; {SETTING}")).await;
        ada.run("BEGIN; INSERT INTO t(v) VALUES('ada')").await;
        bob.run(other).await;
        ada.conflicts("COMMIT").await;
        assert_eq!(bob.read("SELECT * FROM t WHERE id > 2").await, "3:bob");
    }
}

/// Ada's transfer gets the lower id, and commits after Bob's.
#[tokio::test(start_paused = true)]
async fn an_overtaken_transfer_conflicts_only_if_the_order_shows() {
    let record = "INSERT INTO transfer(amount) VALUES(1)";
    let add = |id| format!("UPDATE t SET v = v + 1 WHERE id = {id}");
    let read_and_add = |id| format!("SELECT 1 FROM t WHERE id = {id} AND v < 0; {}", add(id));
    let overwrite = "UPDATE t SET v = 0 WHERE id = 1";
    let sum_up = "UPDATE t SET v = (SELECT sum(amount) FROM transfer) WHERE id = 2";
    let open = "INSERT INTO t VALUES(7, 100)";
    let probe = "INSERT INTO transfer(amount) VALUES(EXISTS(SELECT 1 FROM t WHERE id = 7))";
    let probe_own = "UPDATE t SET v = EXISTS(SELECT 1 FROM t WHERE id = 7) WHERE id = 1";
    for (of_ada, of_bob, conflicts) in [
        (add(1), add(1), false),
        (open.to_owned(), add(1), false),
        (open.to_owned(), add(7), true),
        (probe.to_owned(), open.to_owned(), true),
        (probe_own.to_owned(), open.to_owned(), true),
        (read_and_add(1), read_and_add(2), false),
        (read_and_add(1), add(1), true),
        (add(1), read_and_add(1), true),
        (add(1), "SELECT 1 FROM t WHERE id = 1 AND v < 0".to_owned(), true),
        (add(1), "SELECT 1 FROM t WHERE id = 2 AND v < 0".to_owned(), false),
        (add(1), "SELECT 1 FROM t WHERE id = abs(-1) AND v < 0".to_owned(), true),
        (format!("{} AND v > 0", add(1)), add(1), true),
        (format!("{}; DELETE FROM transfer WHERE id IN (7, 8)", add(1)), add(2), true),
        (overwrite.to_owned(), overwrite.to_owned(), true),
        (add(1), overwrite.to_owned(), true),
        (add(1), "DELETE FROM t; INSERT INTO t VALUES(1, 0)".to_owned(), true),
        (add(1), format!("{record}; CREATE TEMP TABLE seen AS SELECT * FROM t"), true),
        (add(1), sum_up.to_owned(), true),
    ] {
        for begin in ["BEGIN", "BEGIN IMMEDIATE"] {
            let transfer = "CREATE TABLE transfer(id INTEGER PRIMARY KEY, amount)";
            let (_node, [mut ada, mut bob]) =
                users(&format!("{TABLE}; {transfer}; {SETTING}")).await;
            ada.run(&format!("BEGIN; {of_ada}; {record}")).await;
            bob.run(&format!("{begin}; {of_bob}; {record}")).await;
            bob.run("COMMIT").await;
            assert_eq!(ada.try_run("COMMIT").await.is_err(), conflicts, "{of_ada}; {of_bob}");
        }
    }
}

/// With Ada's row in the middle, the log would say that she withdrew from a locked account.
#[tokio::test(start_paused = true)]
async fn a_value_that_has_changed_and_changed_back_conflicts() {
    for query in ["SELECT v FROM t WHERE id = 1", "SELECT min(v) FROM t"] {
        let (_node, [mut ada, mut bob, mut eve]) =
            users(&format!("{TABLE}; CREATE TABLE log(v); {SETTING}")).await;
        eve.run("BEGIN; UPDATE t SET v = 0 WHERE id = 1; INSERT INTO log VALUES('locked')").await;
        ada.run("BEGIN").await;
        assert_eq!(ada.read(query).await, "10");
        ada.run("INSERT INTO log VALUES('withdrawn')").await;
        eve.run("COMMIT").await;
        bob.run("BEGIN IMMEDIATE; UPDATE t SET v = 10 WHERE id = 1").await;
        bob.run("INSERT INTO log VALUES('unlocked'); COMMIT").await;
        ada.conflicts("COMMIT").await;
    }
}

/// The log would end with the reset, although the stock is 5.
#[tokio::test(start_paused = true)]
async fn an_addition_to_a_row_that_was_inserted_meanwhile_conflicts() {
    let schema = "CREATE TABLE s(id INTEGER PRIMARY KEY, k UNIQUE, n); CREATE TABLE log(v);
        INSERT INTO s VALUES(1, 'tea', 9), (2, 'rum', 9)";
    let (_node, [mut ada, mut bob]) = users(&format!("{schema}; {SETTING}")).await;
    ada.run("BEGIN; UPDATE s SET n = n + 5 WHERE k = 'tea'; INSERT INTO log VALUES('+5')").await;
    bob.run("BEGIN IMMEDIATE; DELETE FROM s WHERE id = 1").await;
    bob.run("INSERT INTO s(k, n) VALUES('tea', 0); INSERT INTO log VALUES('reset'); COMMIT").await;
    ada.conflicts("COMMIT").await;
}

/// Ada logs a deposit, which a trigger adds. Bob closes that account, and logs that second.
#[tokio::test(start_paused = true)]
async fn a_trigger_that_misses_its_row_in_the_replay_conflicts() {
    let trigger = "CREATE TABLE log(v); CREATE TABLE deposit(v);
        CREATE TRIGGER g AFTER INSERT ON deposit BEGIN UPDATE t SET v = v + new.v WHERE id = 2; END";
    let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; {trigger}; {SETTING}")).await;
    ada.run("BEGIN; INSERT INTO deposit VALUES(7); INSERT INTO log VALUES('deposit')").await;
    bob.run(
        "BEGIN IMMEDIATE; DELETE FROM t WHERE id = 2; INSERT INTO log VALUES('closed'); COMMIT",
    )
    .await;
    ada.conflicts("COMMIT").await;
}

/// Bob's work before Ada's BEGIN is in no record, because no concurrent transaction was open then.
#[tokio::test(start_paused = true)]
async fn a_writer_that_began_earlier_may_have_seen_anything() {
    let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; {SETTING}")).await;
    bob.run("BEGIN IMMEDIATE").await;
    assert_eq!(bob.read("SELECT sum(v) FROM t").await, "30");
    ada.run("BEGIN; INSERT INTO t(v) VALUES(5)").await;
    bob.run("INSERT INTO t(v) VALUES('30 so far'); COMMIT").await;
    ada.conflicts("COMMIT").await;
}

/// A trigger adds an account's opening entry, and Ada then adds a deposit. In her replay the
/// trigger's row would go behind Eve's, and so behind her own deposit.
#[tokio::test(start_paused = true)]
async fn the_rows_of_one_transaction_keep_their_order() {
    let trigger = "CREATE TABLE account(name);
        CREATE TRIGGER g AFTER INSERT ON account BEGIN INSERT INTO t(v) VALUES('opening'); END";
    let (_node, [mut ada, mut bob, mut eve]) =
        users(&format!("{TABLE}; {trigger}; {SETTING}")).await;
    bob.run("BEGIN; INSERT INTO t(v) VALUES('bob')").await;
    ada.run("BEGIN; INSERT INTO account VALUES('ada'); INSERT INTO t(v) VALUES('deposit')").await;
    eve.run("INSERT INTO t(v) VALUES('eve')").await;
    ada.conflicts("COMMIT").await;
}

/// Ada releases a name, and logs that first. Bob finds the name still taken, and logs that second.
#[tokio::test(start_paused = true)]
async fn a_key_that_another_writer_has_found_taken_counts_as_read() {
    for take in ["INSERT OR IGNORE INTO name VALUES('a')", "INSERT INTO name VALUES('a')"] {
        let name = "CREATE TABLE name(text UNIQUE); INSERT INTO name VALUES('a')";
        let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; {name}; {SETTING}")).await;
        ada.run("BEGIN; INSERT INTO t(v) VALUES('released'); DELETE FROM name WHERE rowid = 1")
            .await;
        let _ = bob.try_run(&format!("BEGIN IMMEDIATE; {take}")).await;
        bob.run("INSERT INTO t(v) VALUES('taken'); COMMIT").await;
        ada.conflicts("COMMIT").await;
    }
}

/// Eve adds no row to the table, but stores its sum. After her DDL the leader reads no programs.
#[tokio::test(start_paused = true)]
async fn a_writer_with_unknown_statements_may_have_seen_the_gap() {
    let (_node, [mut ada, mut bob, mut eve]) =
        users(&format!("{TABLE}; CREATE TABLE u(v); {SETTING}")).await;
    ada.run("BEGIN; INSERT INTO t(v) VALUES(5)").await;
    bob.run("INSERT INTO t(v) VALUES(7)").await;
    eve.run("BEGIN IMMEDIATE; DROP TABLE IF EXISTS x; INSERT INTO u SELECT sum(v) FROM t; COMMIT")
        .await;
    ada.conflicts("COMMIT").await;
}

/// Our clients send a request id with each write. Such an insert is no reason for a conflict.
#[tokio::test(start_paused = true)]
async fn an_insert_with_a_request_id_overtakes_without_harm() {
    let (_node, [mut ada, mut bob]) = users(&format!("{TABLE}; {SETTING}")).await;
    let mut once = async |id: u8, sql: &str| {
        bob.0.set_request(RequestId([id; 16]), Duration::ZERO);
        bob.run(sql).await
    };
    once(1, "CREATE TABLE u(v)").await;
    assert_eq!(ada.run("BEGIN; INSERT INTO u VALUES('ada')").await, 1);
    assert_eq!(once(2, "INSERT INTO u VALUES('bob')").await, 2);
    ada.run("COMMIT").await;
}

/// The leader asks SQLite for the program of each write, which must not change any counter.
#[tokio::test(start_paused = true)]
async fn a_writer_beside_a_concurrent_transaction_keeps_its_counters() {
    let (_node, [mut ada, mut bob]) = users(TABLE).await;
    ada.run("BEGIN CONCURRENT").await;
    bob.run("BEGIN IMMEDIATE; UPDATE t SET v = 0; INSERT INTO t(v) VALUES(changes()); COMMIT")
        .await;
    assert_eq!(bob.read("SELECT v FROM t").await, "0 0 2");
}
