//! Single statements on a leader and a follower: their results, counters, parameters and columns,
//! and what happens when a statement is stopped or fails.

mod memory;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::common;
use crate::common::{Collected, Replicas, fails, one, query, run, try_run};
use crate::trio::{Trio, shop};
use bytes::BytesMut;
use quire::member::{Failure, Session};
use quire::sqlite::connection::Counters;
use quire::sqlite::{
    Cancel, Columns, Connection, ConnectionOptions, Ran, RowSink, SqlError, Surplus, TimeLimit,
    Value, ValueRef, View,
};
use quire_base::{Clock, RequestId, limits};
use quire_client::wire::RowsEncoder;
use quire_fake_disk::FakeDisk;
use rusqlite::ffi;

struct Standing(Duration);

impl Clock for Standing {
    fn monotonic(&self) -> Duration {
        self.0
    }

    fn unix(&self) -> Duration {
        self.0
    }
}

/// SQL's time functions must use the clock given to `set_thread_clock`. Past bug: they used the
/// machine's time. So one in thirty runs of a simulation gave different pages for the same seed.
#[test]
fn sql_is_told_the_time_of_the_threads_clock() {
    let replicas = Replicas::new();
    let writer = replicas.writer();
    let machine: u64 = one(&writer, "SELECT unixepoch()").parse().unwrap();
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    assert!((now - 60..=now).contains(&machine), "{machine}, and it is {now}");
    quire::sqlite::set_thread_clock(Arc::new(Standing(Duration::from_millis(1_800_000_000_123))));
    assert_eq!(one(&writer, "SELECT CURRENT_TIMESTAMP"), "2027-01-15 08:00:00");
    assert_eq!(one(&writer, "SELECT unixepoch('subsec') * 1000"), "1800000000123");
}

#[test]
fn a_schema_change_under_a_prepared_statement() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a); INSERT INTO t VALUES(1)");
    replicas.replicate();
    let readers =
        [&replicas.leader, &replicas.follower].map(|member| replicas.reader(&member.store));
    let other = replicas.deferred();
    for connection in readers.iter().chain([&other]) {
        assert_eq!(query(connection, "SELECT * FROM t"), [["1"]], "and it is in the cache now");
    }
    run(&writer, "ALTER TABLE t ADD COLUMN b DEFAULT 7; CREATE INDEX ta ON t(a)");
    run(&writer, "CREATE VIEW v AS SELECT * FROM t; INSERT INTO t VALUES(2, 8)");
    assert_eq!(query(&readers[0], "SELECT * FROM t"), [["1"]], "not committed yet");
    replicas.replicate();
    for connection in readers.iter().chain([&other]) {
        assert_eq!(query(connection, "SELECT * FROM t"), [["1", "7"], ["2", "8"]]);
        assert_eq!(one(connection, "SELECT sum(b) FROM v"), "15");
    }
    run(&writer, "DROP VIEW v; ALTER TABLE t DROP COLUMN b; ALTER TABLE t RENAME TO s");
    replicas.replicate();
    for connection in readers.iter().chain([&other]) {
        assert_eq!(fails(connection, "SELECT * FROM t").message, "no such table: t");
        assert_eq!(query(connection, "SELECT * FROM s"), [["1"], ["2"]]);
    }
}

#[test]
fn returning() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(id INTEGER PRIMARY KEY, v)");
    let inserted = query(&writer, "INSERT INTO t(v) VALUES('a'),('b'),('c') RETURNING id, v||v");
    assert_eq!(inserted, [["1", "aa"], ["2", "bb"], ["3", "cc"]]);
    assert_eq!(query(&writer, "UPDATE t SET v = 'z' WHERE id > 1 RETURNING id"), [["2"], ["3"]]);
    assert_eq!(query(&writer, "DELETE FROM t WHERE id = 2 RETURNING v"), [["z"]]);
    replicas.replicate();
    assert_eq!(replicas.one("SELECT group_concat(id||v) FROM t"), "1a,3z");
}

#[test]
fn counters_are_the_sessions() {
    let replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(id INTEGER PRIMARY KEY, v); CREATE TABLE log(r, c)");
    run(
        &writer,
        "CREATE TRIGGER tr AFTER INSERT ON t BEGIN
            INSERT INTO log VALUES(last_insert_rowid(), 'x'), (last_insert_rowid(), 'y');
            INSERT INTO log VALUES(last_insert_rowid(), changes()); END",
    );
    run(&writer, "INSERT INTO t VALUES(40, 'a')");
    // Inside a trigger, the functions count the trigger's own statements.
    assert_eq!(query(&writer, "SELECT r, c FROM log"), [["40", "x"], ["1", "y"], ["2", "2"]]);
    let asked = "SELECT last_insert_rowid(), changes(), total_changes()";
    assert_eq!(query(&writer, asked), [["40", "1", "4"]]);

    let pinned = replicas.writer();
    pinned.seed(&Counters { last_insert_rowid: 40, changes: 3, total_changes: 100 });
    assert_eq!(query(&pinned, asked), [["40", "3", "100"]], "as the session left them");
    run(&pinned, "CREATE TEMP TABLE own(a)");
    assert_eq!(query(&pinned, asked), [["40", "3", "100"]], "DDL counts nothing");
    run(&pinned, "INSERT INTO t VALUES(50, 'b'), (60, 'c')");
    assert_eq!(query(&pinned, asked), [["60", "2", "108"]]);
}

/// Past bug: an UPDATE without a matching row did not reset `changes()` to 0. A connection also
/// kept one session's counters when a second session took it.
#[test]
fn seeded_counters_end_with_the_first_statement_that_counts() {
    let replicas = Replicas::new();
    let connection = replicas.writer();
    run(&connection, "CREATE TABLE t(id INTEGER PRIMARY KEY, v)");
    let asked = "SELECT last_insert_rowid(), changes(), total_changes()";
    connection.seed(&Counters { last_insert_rowid: 7, changes: 3, total_changes: 10 });
    run(&connection, "UPDATE t SET v = 1");
    assert_eq!(query(&connection, asked), [["7", "0", "10"]]);
    run(&connection, "INSERT INTO t VALUES(5, 5)");
    assert_eq!(query(&connection, asked), [["5", "1", "11"]]);
    connection.seed(&Counters { last_insert_rowid: 70, changes: 30, total_changes: 200 });
    assert_eq!(query(&connection, asked), [["70", "30", "200"]]);
    run(&connection, "DELETE FROM t");
    assert_eq!(query(&connection, asked), [["70", "1", "201"]]);
}

#[test]
fn three_hundred_parameters_and_missing_ones() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a, b, c)");
    let rows = vec!["(?,?,?)"; 100].join(",");
    let params: Vec<Value> = (1..=300)
        .map(|i| match i % 3 {
            0 => Value::Integer(i),
            1 => Value::Text(format!("t{i}").into()),
            _ => Value::Float(i as f64 / 2.0),
        })
        .collect();
    try_run(&writer, &format!("INSERT INTO t VALUES{rows}"), &params).unwrap();
    try_run(&writer, "INSERT INTO t VALUES(?,?,?)", &params[..2]).unwrap();
    try_run(&writer, "INSERT INTO t VALUES(?,?,?)", &[]).unwrap();
    replicas.replicate();
    assert_eq!(
        replicas.both("SELECT count(*), count(a), count(c), sum(c) FROM t")[0][..3],
        ["102", "101", "100"]
    );
}

#[test]
fn a_blob_of_20_mb_and_a_statement_of_1_mb() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(id INTEGER PRIMARY KEY, x)");
    let blob: Vec<u8> =
        (0..20 << 20).map(|i: u32| (i.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    try_run(&writer, "INSERT INTO t VALUES(1, ?)", &[Value::Blob(blob.into())]).unwrap();
    let long = "é".repeat(512 << 10);
    run(&writer, &format!("INSERT INTO t VALUES(2, '{long}')"));
    run(&writer, "UPDATE t SET x = x||'!' WHERE id = 2");
    replicas.replicate();
    let lengths = replicas.both("SELECT length(x) FROM t");
    assert_eq!(lengths, [[(20 << 20).to_string()], [((512 << 10) + 1).to_string()]]);
    assert_eq!(
        fails(&writer, &format!("SELECT '{}'", "x".repeat(17 << 20))).code,
        ffi::SQLITE_TOOBIG
    );
}

#[test]
fn an_interrupted_insert_inside_a_transaction() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a); BEGIN; INSERT INTO t VALUES(1)");
    let cancel = Cancel::default();
    let from_another_thread = cancel.clone();
    let thread = std::thread::spawn(move || {
        std::thread::sleep(std::time::Duration::from_millis(30));
        from_another_thread.cancel();
    });
    let endless = "WITH RECURSIVE c(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM c) \
        INSERT INTO t SELECT i FROM c";
    let error = writer
        .run(endless, &[], Surplus::Kept, &cancel, &mut common::Collected::default())
        .unwrap_err();
    thread.join().unwrap();
    assert_eq!(error.code, ffi::SQLITE_INTERRUPT);
    assert!(writer.is_autocommit(), "SQLite rolled the whole transaction back");
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "0");
    run(&writer, "INSERT INTO t VALUES(2)");
    replicas.replicate();
    assert_eq!(replicas.one("SELECT group_concat(a) FROM t"), "2");
}

/// A clock that moves one second forward at each reading.
#[derive(Default)]
struct Leaping(AtomicU64);

impl Clock for Leaping {
    fn monotonic(&self) -> Duration {
        Duration::from_secs(self.0.fetch_add(1, Ordering::Relaxed))
    }

    fn unix(&self) -> Duration {
        self.monotonic()
    }
}

/// Past bug: `timeouts.statement` had no effect, so an endless statement never stopped.
#[test]
fn a_statement_that_runs_for_too_long_is_stopped_and_says_why() {
    let mut replicas = Replicas::new();
    let time_limit = TimeLimit { clock: Arc::new(Leaping::default()), max: Duration::from_secs(5) };
    let options =
        ConnectionOptions { time_limit: Some(time_limit), ..replicas.options(View::Head, false) };
    let writer = Connection::open(replicas.leader.store.clone(), &options).unwrap();
    writer.link().allow_write(true);
    run(&writer, "CREATE TABLE t(a)");
    let endless = "WITH RECURSIVE c(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM c)";
    let stops = |sql: &str| {
        let error = fails(&writer, &format!("{endless} {sql}"));
        assert_eq!(error.code, ffi::SQLITE_INTERRUPT);
        assert!(error.message.contains("longer than 5s"), "{error}");
        assert!(!error.is_interrupted(), "the error must not look like an interrupt by the client");
    };
    stops("SELECT count(*) FROM c");
    stops("INSERT INTO t SELECT i FROM c");
    // The time limit starts again for each statement.
    for row in 0..20 {
        run(&writer, &format!("INSERT INTO t VALUES({row})"));
    }
    // A stopped read does not end its transaction.
    run(&writer, "BEGIN; INSERT INTO t VALUES(20)");
    stops("SELECT count(*) FROM c");
    run(&writer, "COMMIT");
    replicas.replicate();
    assert_eq!(replicas.one("SELECT count(*) FROM t"), "21");
}

/// Past bug: after a schema change, a cached SELECT * lacked the new column.
#[test]
fn a_cached_statement_has_the_columns_of_today() {
    #[derive(Default)]
    struct Names(Vec<String>, usize);
    impl RowSink for Names {
        fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
            self.0.extend(columns.names().map(str::to_owned));
            Ok(())
        }
        fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
            assert_eq!(values.len(), self.0.len(), "columns are told before the rows");
            self.1 += 1;
            Ok(())
        }
    }
    let replicas = Replicas::new();
    let writer = replicas.writer();
    let names = |sql: &str| {
        let mut names = Names::default();
        let ran = writer.run(sql, &[], Surplus::Kept, &Cancel::default(), &mut names).unwrap();
        assert_eq!((ran.columns, ran.rows), (names.0.len(), names.1 as u64));
        (names.0.join(","), names.1)
    };
    run(&writer, "CREATE TABLE t(a)");
    assert_eq!(names("SELECT * FROM t"), ("a".to_owned(), 0));
    run(&writer, "ALTER TABLE t ADD COLUMN b; INSERT INTO t VALUES(1, 2)");
    assert_eq!(names("SELECT * FROM t"), ("a,b".to_owned(), 1));
    run(&writer, "DELETE FROM t; ALTER TABLE t ADD COLUMN c");
    assert_eq!(names("SELECT * FROM t"), ("a,b,c".to_owned(), 0));
    assert_eq!(names("INSERT INTO t VALUES(1, 2, 3)"), (String::new(), 0));
}

/// A caller may stop reading after the first row of INSERT ... RETURNING. The statement must then
/// be undone. Past bug: the node only reset the statement, and a reset makes SQLite commit all
/// rows.
#[test]
fn a_writing_statement_that_is_not_read_to_its_end_is_rolled_back() {
    struct Enough;
    impl RowSink for Enough {
        fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
            Ok(())
        }
        fn row(&mut self, _: &[ValueRef<'_>]) -> Result<(), SqlError> {
            Err(SqlError::new(ffi::SQLITE_TOOBIG, "enough"))
        }
    }
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a)");
    for (begin, end, left) in [("", "", "0"), ("BEGIN; INSERT INTO t VALUES(0)", "ROLLBACK", "1")] {
        run(&writer, begin);
        let insert = "INSERT INTO t VALUES(1),(2),(3) RETURNING a";
        let error =
            writer.run(insert, &[], Surplus::Kept, &Cancel::default(), &mut Enough).unwrap_err();
        assert_eq!(error.message, "enough");
        assert_eq!(writer.is_autocommit(), begin.is_empty(), "the transaction goes on");
        assert_eq!(one(&writer, "SELECT count(*) FROM t"), left, "only the statement is undone");
        run(&writer, end);
    }
    let select = "SELECT * FROM sqlite_schema";
    run(&writer, "BEGIN; INSERT INTO t VALUES(5)");
    writer.run(select, &[], Surplus::Kept, &Cancel::default(), &mut Enough).unwrap_err();
    assert!(!writer.is_autocommit(), "a query that is not read to its end changes nothing");
    run(&writer, "COMMIT");
    replicas.replicate();
    assert_eq!(replicas.one("SELECT group_concat(a) FROM t"), "5");
}

/// Past bug: for each statement, SQLite copied the whole rest of the script.
#[test]
fn a_script_is_cut_into_statements_without_reading_it_over_and_over() {
    let replicas = Replicas::new();
    let writer = replicas.writer();
    let trigger = "CREATE TRIGGER tr AFTER INSERT ON t BEGIN SELECT ';'; DELETE FROM u; END;";
    let long = format!("INSERT INTO t VALUES('{};é');", "é;".repeat(20_000));
    let mut script = "CREATE TABLE t(a); CREATE TABLE u(a); -- ; \n".to_owned();
    for _ in 0..3000 {
        script += "INSERT INTO t VALUES('it''s ; one'); /* ; */ SELECT 1;\n";
        script += &"-".repeat(120);
        script += "\n";
    }
    script += trigger;
    script += &long;
    script += &"SELECT 1; ".repeat(1000);
    assert!(script.len() > 500_000);
    let before = processor_time();
    run(&writer, &script);
    assert!((processor_time() - before).as_secs() < 5);
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "3001");
}

/// Returns the time that this thread has run. Other load on the machine does not add to it.
fn processor_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::try_from(time).unwrap()
}

/// `try_short` interrupts a statement after a limited number of SQLite's steps. Here the table
/// grows until an UPDATE reaches that limit just after its commit. Past bug: the node treated this
/// UPDATE as not executed, and ran it a second time.
#[test]
fn a_statement_that_has_committed_is_not_given_up() {
    let replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(a)");
    run(&writer, &format!("{} INSERT INTO t SELECT i FROM c", common::numbers(600)));
    let (mut given_up, mut done) = (0, 0);
    for _ in 600..1200 {
        run(&writer, "INSERT INTO t VALUES(0)");
        // The first interrupt shows that the table is now large enough to reach the step limit.
        // From then on, the UPDATE is repeated more often for each table size. SQLite checks the
        // limit only at intervals, so each repetition may be interrupted at a different step.
        let (repetitions, done_before) = (if given_up == 0 { 5 } else { 60 }, done);
        for _ in 0..repetitions {
            writer.take_published();
            let before = replicas.leader.store.head().version;
            let (none, mut rows) = (Cancel::default(), common::Collected::default());
            let update = "UPDATE t SET a = a + 1";
            let ran = writer.try_short(update, &[], Surplus::Refused, &none, &mut rows);
            let committed = replicas.leader.store.head().version > before;
            assert_eq!(committed, ran.as_ref().is_some_and(Result::is_ok), "{ran:?}");
            (given_up, done) = (given_up + u32::from(ran.is_none()), done + u32::from(committed));
        }
        if done == done_before && repetitions == 60 {
            break;
        }
    }
    assert!(given_up > 0 && done > 0, "the budget ends within the sweep");
}

/// Past bug: the step limit of `try_short` interrupted SQLite while it loaded a large schema. If
/// that happened among the statistics of ANALYZE, the connection kept only some of them.
#[test]
fn loading_the_schema_does_not_count_as_steps_of_a_short_statement() {
    let replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "BEGIN");
    for view in 0..1500 {
        run(&writer, &format!("CREATE VIEW v{view} AS SELECT 1"));
    }
    run(&writer, "COMMIT");
    let (new, mut rows) = (replicas.writer(), Collected::default());
    let ran =
        new.try_short("SELECT * FROM v0", &[], Surplus::Refused, &Cancel::default(), &mut rows);
    assert!(matches!(ran, Some(Ok(_))), "{ran:?}");
}

/// Starts a single node, and a session with one of its databases.
async fn session() -> (Trio, Session) {
    let mut trio = Trio::on([(1, FakeDisk::unrecorded())].into());
    trio.run(1).await;
    trio.leader().await;
    let database = trio.member(1).open_database(&shop()).await.unwrap();
    let session = Session::new(trio.member(1).clone(), database);
    (trio, session)
}

async fn ask(session: &mut Session, sql: &str) -> Result<String, Failure> {
    let answer = session.query(sql, vec![], &Cancel::default(), Collected::default()).await;
    let rows = answer?.into_sink().0;
    Ok(rows.iter().map(|row| row.join("|")).collect::<Vec<_>>().join("\n"))
}

async fn exec(session: &mut Session, sql: &str) -> Result<Ran, Failure> {
    session.exec(sql, vec![], &Cancel::default()).await
}

/// Opens another session with the database of [`session`].
async fn another(trio: &Trio) -> Session {
    let database = trio.member(1).open_database(&shop()).await.unwrap();
    Session::new(trio.member(1).clone(), database)
}

/// Past bugs: after a failed statement, `changes()` returned the count of the previous statement.
/// `total_changes()` lacked the rows that `OR FAIL` had kept.
#[tokio::test(start_paused = true)]
async fn counters_after_a_statement_that_failed() {
    let (trio, mut session) = session().await;
    let counters = "SELECT last_insert_rowid(), changes(), total_changes()";
    let make = "CREATE TABLE t(a INTEGER PRIMARY KEY); CREATE TABLE r(a REFERENCES t)";
    exec(&mut session, make).await.unwrap();
    // The expected values are those of plain SQLite. The failed insert of row 10 is undone, but
    // `last_insert_rowid()` stays 10. `DROP TABLE t` counts four changes, because SQLite first
    // deletes all rows of a table that a foreign key refers to.
    for (sql, told) in [
        ("INSERT INTO t VALUES(1), (2), (3)", "3|3|3"),
        ("INSERT INTO t VALUES(10), (1)", "10|0|3"),
        ("INSERT OR FAIL INTO t VALUES(8), (1)", "8|1|4"),
        ("BEGIN", "8|1|4"),
        ("INSERT INTO t VALUES(10), (1)", "10|0|4"),
        ("INSERT OR FAIL INTO t VALUES(9), (1)", "9|1|5"),
        ("DROP TABLE r", "9|1|5"),
        ("ROLLBACK", "9|1|5"),
        ("DROP TABLE t", "9|4|9"),
    ] {
        let failed = exec(&mut session, sql).await.is_err();
        assert_eq!(failed, sql.contains(", (1)"), "{sql}");
        assert_eq!(ask(&mut session, counters).await.unwrap(), told, "{sql}");
    }
    trio.stop_all().await;
}

/// Past bug: after another session's schema change, `SELECT 1` after BEGIN took the transaction's
/// snapshot. After any commit of another session, the transaction's first write then failed with
/// SQLITE_BUSY_SNAPSHOT (517).
#[tokio::test(start_paused = true)]
async fn a_statement_that_reads_no_table_takes_no_snapshot() {
    let (trio, mut session) = session().await;
    let mut other = another(&trio).await;
    exec(&mut session, "BEGIN; COMMIT").await.unwrap();
    exec(&mut other, "CREATE TABLE t(a)").await.unwrap();
    exec(&mut session, "BEGIN").await.unwrap();
    assert_eq!(ask(&mut session, "SELECT 1").await.unwrap(), "1");
    session.describe("INSERT INTO t VALUES(2)").await.unwrap();
    exec(&mut other, "INSERT INTO t VALUES(1); ALTER TABLE t ADD COLUMN b").await.unwrap();
    assert_eq!(ask(&mut session, "PRAGMA table_info(u)").await.unwrap(), "");
    exec(&mut session, "INSERT INTO t VALUES(2, 2); COMMIT").await.unwrap();
    assert_eq!(ask(&mut other, "SELECT * FROM t").await.unwrap(), "1|NULL\n2|2");
    trio.stop_all().await;
}

/// Past bug: a transaction on an old version got SQLITE_BUSY_SNAPSHOT (517) for any statement that
/// might write. That included invalid statements, and writes to temporary tables.
#[tokio::test(start_paused = true)]
async fn an_old_snapshot_refuses_only_writes_to_the_database() {
    let (trio, mut session) = session().await;
    let mut other = another(&trio).await;
    exec(&mut other, "CREATE TABLE t(a)").await.unwrap();
    exec(&mut session, "BEGIN").await.unwrap();
    assert_eq!(ask(&mut session, "SELECT * FROM t").await.unwrap(), "");
    exec(&mut other, "INSERT INTO t VALUES(1)").await.unwrap();
    let wrong = exec(&mut session, "INSERT INTO u VALUES(1)").await.unwrap_err();
    assert_eq!(wrong.to_string(), "no such table: u");
    exec(&mut session, "CREATE TEMP TABLE u(a); INSERT INTO u VALUES(1)").await.unwrap();
    let Err(Failure::Sql(refused)) = exec(&mut session, "INSERT INTO t VALUES(2)").await else {
        panic!("it overtook the other session")
    };
    assert_eq!(refused.code, ffi::SQLITE_BUSY_SNAPSHOT);
    exec(&mut session, "COMMIT; INSERT INTO t SELECT a + 1 FROM u").await.unwrap();
    assert_eq!(ask(&mut other, "SELECT group_concat(a) FROM t").await.unwrap(), "1,2");
    trio.stop_all().await;
}

/// A request id lets the node recognize a repeated request. Past bug: for a BEGIN with such an id,
/// the node looked the id up in the database, inside the new transaction. That read took the
/// snapshot too early. So the first write failed with SQLITE_BUSY_SNAPSHOT (517) if another session
/// had committed meanwhile.
#[tokio::test(start_paused = true)]
async fn a_deferred_transaction_with_an_id_takes_its_snapshot_late() {
    let (trio, mut session) = session().await;
    let mut other = another(&trio).await;
    exec(&mut other, "CREATE TABLE t(a)").await.unwrap();
    session.set_request(RequestId([7; 16]), Duration::ZERO);
    exec(&mut session, "BEGIN").await.unwrap();
    exec(&mut other, "INSERT INTO t VALUES(1)").await.unwrap();
    exec(&mut session, "INSERT INTO t VALUES(2); COMMIT").await.unwrap();
    assert_eq!(ask(&mut other, "SELECT count(*) FROM t").await.unwrap(), "2");
    trio.stop_all().await;
}

/// Past bug: for each statement of a request, SQLite copied the whole rest of the request's text.
/// So 50,000 INSERTs took 24 s.
#[tokio::test(start_paused = true)]
async fn a_request_of_many_statements_takes_time_in_proportion() {
    let (trio, mut session) = session().await;
    let insert = format!("INSERT INTO t VALUES(1); --{}\n", "-".repeat(1000));
    let script = format!("CREATE TABLE t(a); BEGIN; {} COMMIT", insert.repeat(20_000));
    let before = processor_time();
    exec(&mut session, &script).await.unwrap();
    // All nodes run on this thread, usually for 2 s. With the bug, SQLite would copy 200 GB.
    assert!((processor_time() - before).as_secs() < 20);
    assert_eq!(ask(&mut session, "SELECT count(*) FROM t").await.unwrap(), "20000");
    trio.stop_all().await;
}

/// The statements that well-known frameworks and drivers send after connecting, with the expected
/// answers. Past bug: the node refused `PRAGMA journal_mode=WAL` and most of the other statements.
#[tokio::test(start_paused = true)]
async fn the_first_statements_of_known_programs_pass() {
    /// Accepts any answer, for statements where the answer depends on the version of SQLite.
    const ANY: &str = "(any)";
    const PROGRAMS: &[(&str, &[(&str, &str)])] = &[
        (
            "Django",
            &[
                ("PRAGMA foreign_keys = ON", ""),
                ("PRAGMA legacy_alter_table = OFF", ""),
                ("SELECT JSON('{\"a\": \"b\"}')", "{\"a\":\"b\"}"),
                ("PRAGMA foreign_keys", "1"),
                ("PRAGMA foreign_key_check", ""),
                (
                    "SELECT name, type FROM sqlite_master WHERE type in ('table', 'view') \
                AND NOT name='sqlite_sequence' ORDER BY name",
                    "",
                ),
                ("PRAGMA table_xinfo(\"t\")", ""),
                ("PRAGMA index_list(\"t\")", ""),
            ],
        ),
        (
            "Rails",
            &[
                ("PRAGMA foreign_keys=ON", ""),
                ("PRAGMA journal_mode='WAL'", "delete"),
                ("PRAGMA synchronous='NORMAL'", ""),
                ("PRAGMA mmap_size=134217728", "0"),
                ("PRAGMA journal_size_limit=67108864", "-1"),
                ("PRAGMA cache_size=2000", ""),
                ("PRAGMA encoding", "UTF-8"),
                ("PRAGMA defer_foreign_keys", "0"),
                ("SELECT sqlite_version(*)", ANY),
                (
                    "SELECT name FROM pragma_table_list WHERE schema <> 'temp' AND name NOT IN \
                ('sqlite_sequence', 'sqlite_schema') AND name = 't' AND type IN ('table')",
                    "",
                ),
                (
                    "SELECT sql FROM (SELECT * FROM sqlite_master UNION ALL \
                SELECT * FROM sqlite_temp_master) WHERE type = 'table' AND name = 't'",
                    "",
                ),
                ("PRAGMA foreign_key_list(\"t\")", ""),
                ("BEGIN immediate TRANSACTION", ""),
                ("COMMIT TRANSACTION", ""),
            ],
        ),
        (
            "sqlx",
            &[
                ("PRAGMA page_size = 4096;", ""),
                ("PRAGMA locking_mode = NORMAL;", "normal"),
                ("PRAGMA journal_mode = WAL;", "delete"),
                ("PRAGMA foreign_keys = ON;", ""),
                ("PRAGMA synchronous = NORMAL;", ""),
                ("PRAGMA analysis_limit = 400;", "0"),
                ("PRAGMA optimize;", ""),
                (
                    "CREATE TABLE IF NOT EXISTS _sqlx_migrations(version BIGINT, success BOOLEAN)",
                    "",
                ),
                ("SELECT version FROM _sqlx_migrations WHERE success = false LIMIT 1", ""),
                ("DROP TABLE _sqlx_migrations", ""),
            ],
        ),
        (
            "Prisma",
            &[
                ("PRAGMA main.locking_mode=EXCLUSIVE", "normal"),
                ("PRAGMA main.quick_check", "ok"),
                ("PRAGMA foreign_keys", "1"),
                ("PRAGMA main.locking_mode=NORMAL", "normal"),
                ("PRAGMA index_info(\"i\");", ""),
                ("PRAGMA defer_foreign_keys=ON", ""),
                ("PRAGMA foreign_keys=OFF", ""),
                ("PRAGMA foreign_keys=ON", ""),
                ("PRAGMA defer_foreign_keys=OFF", ""),
            ],
        ),
        (
            "EF Core",
            &[
                ("PRAGMA journal_mode = 'wal';", "delete"),
                ("PRAGMA foreign_keys = 1;", ""),
                ("PRAGMA read_uncommitted = 0;", ""),
                (
                    "SELECT COUNT(*) FROM \"sqlite_master\" WHERE \"type\" = 'table' \
                AND \"rootpage\" IS NOT NULL;",
                    "0",
                ),
                (
                    "CREATE TABLE IF NOT EXISTS \"__EFMigrationsLock\" \
                (\"Id\" INTEGER NOT NULL PRIMARY KEY, \"Timestamp\" TEXT NOT NULL);",
                    "",
                ),
                ("INSERT OR IGNORE INTO \"__EFMigrationsLock\" VALUES(1, '2026-12-17');", ""),
                ("SELECT changes();", "1"),
                ("DROP TABLE \"__EFMigrationsLock\";", ""),
            ],
        ),
        (
            "SQLAlchemy",
            &[
                ("PRAGMA read_uncommitted", "0"),
                ("PRAGMA main.table_info(\"t\")", ""),
                ("PRAGMA temp.table_info(\"t\")", ""),
                ("SELECT 'abc' REGEXP '^a'", "1"),
                ("PRAGMA compile_options", ANY),
                ("PRAGMA function_list", ANY),
                ("PRAGMA collation_list", ANY),
            ],
        ),
        (
            "GORM",
            &[
                ("PRAGMA busy_timeout(10000)", "10000"),
                ("PRAGMA journal_mode(WAL)", "delete"),
                ("PRAGMA synchronous(1)", ""),
                ("SELECT count(*) FROM sqlite_master WHERE type='table' AND name='t'", "0"),
            ],
        ),
        (
            "better-sqlite3",
            &[
                ("PRAGMA journal_mode = WAL", "delete"),
                ("PRAGMA temp_store = memory", ""),
                ("PRAGMA wal_checkpoint(RESTART)", "0|-1|-1"),
                ("PRAGMA trusted_schema = OFF", ""),
                ("PRAGMA user_version", "0"),
            ],
        ),
    ];
    let (trio, mut session) = session().await;
    for (program, statements) in PROGRAMS {
        for (sql, answer) in *statements {
            let told = ask(&mut session, sql).await;
            let told = told.unwrap_or_else(|error| panic!("{program}: {sql}: {error}"));
            assert!(told == *answer || *answer == ANY, "{program}: {sql}: {told}");
            // Most programs send a PRAGMA that sets a value with `exec`, not as a query. So `exec`
            // must accept such a PRAGMA, even if the PRAGMA returns a row.
            if sql.starts_with("PRAGMA") && sql.contains(['=', '(']) {
                exec(&mut session, sql).await.unwrap();
            }
        }
    }
    let all = "PRAGMA journal_mode=WAL; PRAGMA busy_timeout=70000; CREATE TABLE t(a)";
    exec(&mut session, all).await.unwrap();
    assert_eq!(
        ask(&mut session, "PRAGMA busy_timeout").await.unwrap(),
        "60000",
        "as it is bounded"
    );
    let refused = exec(&mut session, "PRAGMA writable_schema=ON").await.unwrap_err();
    assert_eq!(refused.to_string(), "not authorized: PRAGMA writable_schema");
    trio.stop_all().await;
}

/// Past bugs: SQLite reports `PRAGMA optimize` as read-only although it may write. So it ran
/// without the write slot, and failed with SQLITE_READONLY or SQLITE_BUSY.
/// `PRAGMA incremental_vacuum` returns a row for each freed page. It stopped at the first row, so
/// it freed only one page.
#[tokio::test(start_paused = true)]
async fn pragmas_that_write_have_the_write_slot_and_run_to_their_end() {
    let (trio, mut session) = session().await;
    let fill = "PRAGMA auto_vacuum=INCREMENTAL; VACUUM; \
        CREATE TABLE t(a, b); \
        INSERT INTO t SELECT value, randomblob(3000) FROM generate_series(1, 300)";
    exec(&mut session, fill).await.unwrap();
    // Each `PRAGMA optimize` finds a new index without statistics, so it must write.
    for (index, optimize) in
        [("ta", "PRAGMA optimize"), ("tb", "BEGIN; PRAGMA main.optimize(0x10002); COMMIT")]
    {
        exec(&mut session, &format!("CREATE INDEX {index} ON t(a)")).await.unwrap();
        exec(&mut session, optimize).await.unwrap();
        let analyzed = format!("SELECT count(*) FROM sqlite_stat1 WHERE idx = '{index}'");
        assert_eq!(ask(&mut session, &analyzed).await.unwrap(), "1", "{optimize}");
    }
    exec(&mut session, "DELETE FROM t").await.unwrap();
    let free = async |session: &mut Session| -> u64 {
        ask(session, "PRAGMA freelist_count").await.unwrap().parse().unwrap()
    };
    let before = free(&mut session).await;
    exec(&mut session, "PRAGMA incremental_vacuum(20)").await.unwrap();
    assert_eq!(free(&mut session).await, before - 20);
    assert_eq!(ask(&mut session, "PRAGMA incremental_vacuum").await.unwrap(), "");
    assert_eq!(free(&mut session).await, 0);
    trio.stop_all().await;
}

async fn another_session(trio: &Trio) -> Session {
    let database = trio.member(1).open_database(&shop()).await.unwrap();
    Session::new(trio.member(1).clone(), database)
}

/// Past bug: a transaction kept the write slot although it had written only to a temp table, or
/// nothing. All other writers got "database is locked".
#[tokio::test(start_paused = true)]
async fn a_transaction_that_does_not_write_gives_the_write_slot_back() {
    let (trio, mut idle) = session().await;
    let mut other = another_session(&trio).await;
    exec(&mut idle, "CREATE TABLE t(a); CREATE TEMP TABLE own(a)").await.unwrap();
    for (sql, works) in [
        ("INSERT INTO own VALUES(1)", true),
        ("CREATE TEMP TABLE second(a)", true),
        ("INSERT INTO absent VALUES(1)", false),
    ] {
        exec(&mut idle, "BEGIN").await.unwrap();
        assert_eq!(exec(&mut idle, sql).await.is_ok(), works, "{sql}");
        let written = exec(&mut other, "INSERT INTO t VALUES(1)").await;
        assert!(written.is_ok(), "after {sql}: {:?}", written.err());
        exec(&mut idle, "COMMIT").await.unwrap();
    }
    // After a write, the transaction keeps the slot until its end.
    exec(&mut idle, "BEGIN; INSERT INTO t VALUES(2); INSERT INTO own VALUES(2)").await.unwrap();
    assert!(matches!(exec(&mut other, "DELETE FROM t").await, Err(Failure::Busy)));
    exec(&mut idle, "COMMIT").await.unwrap();
    assert_eq!(ask(&mut other, "SELECT count(*) FROM t").await.unwrap(), "4");
    trio.stop_all().await;
}

/// Past bug: `describe`, which only prepares a statement, took the transaction's snapshot. The
/// transaction then waited for another writer. After that writer's commit the snapshot was old, so
/// the write failed with SQLITE_BUSY_SNAPSHOT (517).
#[tokio::test(start_paused = true)]
async fn a_first_write_waits_for_the_write_slot_before_it_takes_its_snapshot() {
    let (trio, mut first) = session().await;
    let mut second = another_session(&trio).await;
    exec(&mut first, "CREATE TABLE t(a)").await.unwrap();
    for sql in ["WITH n(x) AS (VALUES(7)) INSERT INTO t SELECT x FROM n", "INSERT INTO t VALUES(7)"]
    {
        exec(&mut first, "BEGIN IMMEDIATE; INSERT INTO t VALUES(1)").await.unwrap();
        exec(&mut second, "BEGIN").await.unwrap();
        second.describe(sql).await.unwrap();
        let (written, committed) = tokio::join!(exec(&mut second, sql), exec(&mut first, "COMMIT"));
        committed.unwrap();
        assert!(written.is_ok(), "{sql}: {:?}", written.err());
        exec(&mut second, "COMMIT").await.unwrap();
    }
    assert_eq!(ask(&mut first, "SELECT count(*) FROM t WHERE a = 7").await.unwrap(), "2");
    trio.stop_all().await;
}

/// Past bug: a text with a NUL inside was cut at the NUL, even for Quire's own client. Clients of
/// dqlite get a blob, because in their protocol a NUL ends a text.
#[tokio::test(start_paused = true)]
async fn a_text_with_a_nul_inside_is_whole_for_our_driver() {
    let (trio, _) = session().await;
    let database = trio.client().database("shop");
    database.execute("CREATE TABLE t(a, at DATETIME)", vec![]).await.unwrap();
    let text = Value::Text("a\0b".into());
    let both = vec![text.clone(), text.clone()];
    database.execute("INSERT INTO t VALUES(?, ?)", both.clone()).await.unwrap();
    let ask = "SELECT * FROM t WHERE hex(a) = '610062'";
    assert_eq!(database.query(ask, vec![]).await.unwrap().rows, [both]);
    assert_eq!(text.as_ref().cut(), ValueRef::Text(b"a"));
    trio.stop_all().await;
}

/// Past bug: a node inside an application lacked SQL functions such as `sqrt` and `median`. They
/// depended on our build flags for SQLite, which do not apply when an application builds Quire.
#[test]
fn functions_in_indexes_generated_columns_and_views() {
    let mut replicas = Replicas::new();
    let writer = replicas.writer();
    run(
        &writer,
        "CREATE TABLE t(a, root AS (sqrt(a)) STORED, CHECK(a REGEXP '^[0-9]+$'));
        CREATE INDEX ta ON t(floor(log2(a)));
        CREATE VIEW v AS SELECT median(a) AS m FROM t;
        CREATE VIEW n AS SELECT value FROM generate_series(1, 3);
        INSERT INTO t(a) SELECT value * value FROM generate_series(1, 9)",
    );
    assert_eq!(fails(&writer, "INSERT INTO t(a) VALUES('x')").primary(), ffi::SQLITE_CONSTRAINT);
    replicas.replicate();
    assert_eq!(
        replicas.one("SELECT group_concat(root) FROM t WHERE floor(log2(a)) = 4"),
        "4.0,5.0"
    );
    assert_eq!(replicas.both("SELECT m, (SELECT sum(value) FROM n) FROM v"), [["25", "6"]]);
}

/// A value that is too large for a frame of the protocol can be stored, and is read in parts.
#[test]
fn a_value_that_can_be_written_can_be_read() {
    struct Encoded(usize);
    impl RowSink for Encoded {
        fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
            Ok(())
        }
        fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
            let [ValueRef::Blob(blob)] = values else { panic!("{}", values.len()) };
            let (mut encoder, mut out) = (RowsEncoder::new([b"x".as_slice()]), BytesMut::new());
            encoder.begin(&mut out);
            encoder.row(&mut out, &[ValueRef::Blob(blob)]).unwrap();
            self.0 = blob.len();
            Ok(())
        }
    }
    let replicas = Replicas::new();
    let writer = replicas.writer();
    run(&writer, "CREATE TABLE t(x)");
    let longest = usize::try_from(limits::VALUE_BYTES_MAX).unwrap();
    try_run(&writer, "INSERT INTO t VALUES(?)", &[Value::Blob(vec![7; longest + 1].into())])
        .unwrap();
    let mut encoded = Encoded(0);
    let none = Cancel::default();
    writer.run("SELECT substr(x, 2) FROM t", &[], Surplus::Kept, &none, &mut encoded).unwrap();
    assert_eq!(encoded.0, longest);
    // A write is undone if its answer is too large.
    let insert = "INSERT INTO t VALUES(1) RETURNING zeroblob(70000000)";
    for sql in ["SELECT x FROM t", insert, &format!("BEGIN; {insert}")] {
        assert_eq!(fails(&writer, sql).code, ffi::SQLITE_TOOBIG, "{sql}");
    }
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "1");
}
