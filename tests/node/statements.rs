//! Single statements on a leader and a follower: their results, counters, parameters and columns,
//! and what happens when a statement is stopped or fails.

mod drops;
mod memory;
mod sessions;
mod settings;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::common;
use crate::common::{Collected, Replicas, fails, one, query, run, try_run};
use crate::trio::{Trio, shop};
use bytes::BytesMut;
use quire::internal::member::{Failure, Session};
use quire::internal::sqlite::SessionCounters;
use quire::internal::sqlite::{
    Cancel, Columns, Connection, ConnectionOptions, DatabaseView, ExecSummary, ExtraParams,
    Invocation, RowSink, SqlError, StepBudget, TimeLimit, Value, ValueRef,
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

/// SQL's time functions must use the clock given to `set_thread_clock`. With the machine's time, a
/// simulation could give different pages for the same seed.
#[test]
fn sql_is_told_the_time_of_the_threads_clock() {
    let replicas = Replicas::new();
    let writer = replicas.writer();
    let machine: u64 = one(&writer, "SELECT unixepoch()").parse().unwrap();
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    assert!((now - 60..=now).contains(&machine), "{machine}, and it is {now}");
    quire::internal::sqlite::set_thread_clock(Arc::new(Standing(Duration::from_millis(
        1_800_000_000_123,
    ))));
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
    pinned.set_counters(&SessionCounters { last_insert_rowid: 40, changes: 3, total_changes: 100 });
    assert_eq!(query(&pinned, asked), [["40", "3", "100"]], "as the session left them");
    run(&pinned, "CREATE TEMP TABLE own(a)");
    assert_eq!(query(&pinned, asked), [["40", "3", "100"]], "DDL counts nothing");
    run(&pinned, "INSERT INTO t VALUES(50, 'b'), (60, 'c')");
    assert_eq!(query(&pinned, asked), [["60", "2", "108"]]);
}

/// An UPDATE without a matching row resets `changes()` to 0. A connection keeps none of one
/// session's counters when a second session takes it.
#[test]
fn seeded_counters_end_with_the_first_statement_that_counts() {
    let replicas = Replicas::new();
    let connection = replicas.writer();
    run(&connection, "CREATE TABLE t(id INTEGER PRIMARY KEY, v)");
    let asked = "SELECT last_insert_rowid(), changes(), total_changes()";
    connection.set_counters(&SessionCounters {
        last_insert_rowid: 7,
        changes: 3,
        total_changes: 10,
    });
    run(&connection, "UPDATE t SET v = 1");
    assert_eq!(query(&connection, asked), [["7", "0", "10"]]);
    run(&connection, "INSERT INTO t VALUES(5, 5)");
    assert_eq!(query(&connection, asked), [["5", "1", "11"]]);
    connection.set_counters(&SessionCounters {
        last_insert_rowid: 70,
        changes: 30,
        total_changes: 200,
    });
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
        .execute(
            Invocation::new(endless, &[], ExtraParams::Kept),
            StepBudget::Unlimited,
            &cancel,
            &mut common::Collected::default(),
        )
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

#[test]
fn a_statement_that_runs_for_too_long_is_stopped_and_says_why() {
    let mut replicas = Replicas::new();
    let time_limit = TimeLimit { clock: Arc::new(Leaping::default()), max: Duration::from_secs(5) };
    let options = ConnectionOptions {
        time_limit: Some(time_limit),
        ..replicas.options(DatabaseView::Head, false)
    };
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
        let ran = writer
            .execute(
                Invocation::new(sql, &[], ExtraParams::Kept),
                StepBudget::Unlimited,
                &Cancel::default(),
                &mut names,
            )
            .unwrap();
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
/// be undone. A mere reset would make SQLite commit all rows.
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
        let error = writer
            .execute(
                Invocation::new(insert, &[], ExtraParams::Kept),
                StepBudget::Unlimited,
                &Cancel::default(),
                &mut Enough,
            )
            .unwrap_err();
        assert_eq!(error.message, "enough");
        assert_eq!(writer.is_autocommit(), begin.is_empty(), "the transaction goes on");
        assert_eq!(one(&writer, "SELECT count(*) FROM t"), left, "only the statement is undone");
        run(&writer, end);
    }
    let select = "SELECT * FROM sqlite_schema";
    run(&writer, "BEGIN; INSERT INTO t VALUES(5)");
    writer
        .execute(
            Invocation::new(select, &[], ExtraParams::Kept),
            StepBudget::Unlimited,
            &Cancel::default(),
            &mut Enough,
        )
        .unwrap_err();
    assert!(!writer.is_autocommit(), "a query that is not read to its end changes nothing");
    run(&writer, "COMMIT");
    replicas.replicate();
    assert_eq!(replicas.one("SELECT group_concat(a) FROM t"), "5");
}

/// SQLite copies the text that it prepares, so it must not get the whole rest of the script each
/// time.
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

/// `StepBudget::Short` interrupts a statement after a limited number of SQLite's steps. Here the
/// table grows until an UPDATE reaches that limit just after its commit. The node must not treat
/// this UPDATE as not executed, or it would run a second time.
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
            let ran = writer.execute(
                Invocation::new(update, &[], ExtraParams::Refused),
                StepBudget::Short,
                &none,
                &mut rows,
            );
            let committed = replicas.leader.store.head().version > before;
            assert_eq!(committed, ran.is_ok(), "{ran:?}");
            (given_up, done) = (
                given_up + u32::from(ran.is_err_and(|error| error.is_over_budget())),
                done + u32::from(committed),
            );
        }
        if done == done_before && repetitions == 60 {
            break;
        }
    }
    assert!(given_up > 0 && done > 0, "the budget ends within the sweep");
}

/// If the step limit of `StepBudget::Short` interrupted SQLite among the statistics of ANALYZE, the
/// connection would keep only some of them.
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
    let ran = new.execute(
        Invocation::new("SELECT * FROM v0", &[], ExtraParams::Refused),
        StepBudget::Short,
        &Cancel::default(),
        &mut rows,
    );
    assert!(ran.is_ok(), "{ran:?}");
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

async fn exec(session: &mut Session, sql: &str) -> Result<ExecSummary, Failure> {
    session.exec(sql, vec![], &Cancel::default()).await
}

/// Functions such as `sqrt` and `median` must not depend on our build flags for SQLite. Those do
/// not apply when an application builds Quire.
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
    writer
        .execute(
            Invocation::new("SELECT substr(x, 2) FROM t", &[], ExtraParams::Kept),
            StepBudget::Unlimited,
            &none,
            &mut encoded,
        )
        .unwrap();
    assert_eq!(encoded.0, longest);
    // A write is undone if its answer is too large.
    let insert = "INSERT INTO t VALUES(1) RETURNING zeroblob(70000000)";
    for sql in ["SELECT x FROM t", insert, &format!("BEGIN; {insert}")] {
        assert_eq!(fails(&writer, sql).code, ffi::SQLITE_TOOBIG, "{sql}");
    }
    assert_eq!(one(&writer, "SELECT count(*) FROM t"), "1");
}
