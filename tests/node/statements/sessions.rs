//! Statements in the sessions of one node: their counters, their snapshots and the write slot.

use super::*;

pub(super) async fn another(trio: &Trio) -> Session {
    let database = trio.member(1).open_database(&shop()).await.unwrap();
    Session::new(trio.member(1).clone(), database)
}

/// After a failed statement, `changes()` is the count of that statement, not of the previous one.
/// `total_changes()` includes the rows that `OR FAIL` has kept.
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

/// This holds even after another session's schema change. With an early snapshot, any commit of
/// another session would make the transaction's first write fail with SQLITE_BUSY_SNAPSHOT (517).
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

/// Invalid statements and writes to temporary tables must not get SQLITE_BUSY_SNAPSHOT (517).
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

/// A request id lets the node recognize a repeated request. For a BEGIN with such an id, the lookup
/// must not take the new transaction's snapshot. The first write would fail with
/// SQLITE_BUSY_SNAPSHOT (517) if another session had committed meanwhile.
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

/// SQLite must not copy the whole rest of the request's text for each statement.
#[tokio::test(start_paused = true)]
async fn a_request_of_many_statements_takes_time_in_proportion() {
    let (trio, mut session) = session().await;
    let insert = format!("INSERT INTO t VALUES(1); --{}\n", "-".repeat(1000));
    let script = format!("CREATE TABLE t(a); BEGIN; {} COMMIT", insert.repeat(20_000));
    let before = processor_time();
    exec(&mut session, &script).await.unwrap();
    // All nodes run on this thread, usually for 2 s. Such copies would add up to 200 GB.
    assert!((processor_time() - before).as_secs() < 20);
    assert_eq!(ask(&mut session, "SELECT count(*) FROM t").await.unwrap(), "20000");
    trio.stop_all().await;
}

/// The statements that well-known frameworks and drivers send after connecting, with the expected
/// answers.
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

/// SQLite reports `PRAGMA optimize` as read-only although it may write, so it needs the write slot.
/// `PRAGMA incremental_vacuum` returns a row for each freed page. If it stopped at the first row,
/// it would free only one page.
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

/// A transaction that has written only to a temp table, or nothing, must not block other writers.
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

/// `describe` only prepares a statement, and must not take the transaction's snapshot. After the
/// other writer's commit that snapshot would be old, and the write would fail with
/// SQLITE_BUSY_SNAPSHOT (517).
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

/// Quire's own client gets the whole text. Clients of dqlite get a blob, because in their protocol
/// a NUL ends a text.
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
