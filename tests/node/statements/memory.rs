//! The memory that clients use is limited. Only the client that exceeds the limit gets an error.

use quire::internal::member::{Failure, Session};
use quire::internal::sqlite::{Cancel, Value, fail_allocation};
use quire::node::Config;
use quire_base::{DatabaseName, limits};
use quire_fake_disk::FakeDisk;
use rusqlite::ffi;

use super::{ask, exec, session};
use crate::common;
use crate::trio::{Trio, shop};

/// Starts a node with a changed configuration, and a session.
async fn with(configure: fn(&mut Config)) -> (Trio, Session) {
    let mut trio = Trio { configure, ..Trio::on([(1, FakeDisk::unrecorded())].into()) };
    trio.run(1).await;
    trio.leader().await;
    let session = another(&trio).await;
    (trio, session)
}

async fn small() -> (Trio, Session) {
    with(|config| config.limits.memory = Some(32 << 20)).await
}

async fn another(trio: &Trio) -> Session {
    let database = trio.member(1).open_database(&shop()).await.unwrap();
    Session::new(trio.member(1).clone(), database)
}

fn is_out_of_memory(failure: &Failure) -> bool {
    match failure {
        Failure::Sql(error) => {
            error.code == ffi::SQLITE_NOMEM && error.message.contains("limits.memory (33554432 ")
        }
        // The same error inside a transaction, which the node then rolls back.
        Failure::TransactionEnded(why) => why.contains("limits.memory (33554432 "),
        _ => false,
    }
}

/// Without a limit, a client could fill an attached `:memory:` database until the kernel kills the
/// leader, and then each new leader.
#[tokio::test(start_paused = true)]
async fn a_greedy_client_is_refused_and_the_others_write_on() {
    let (trio, mut modest) = small().await;
    exec(&mut modest, "CREATE TABLE t(a)").await.unwrap();
    let fill = "WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c) \
        INSERT INTO m.t SELECT randomblob(60000) FROM c";
    let some = format!("{fill} LIMIT 200");
    let greedy: [&[&str]; 4] = [
        &["SELECT length(hex(zeroblob(30000000)))"],
        &["SELECT zeroblob(30000000)"],
        &["ATTACH ':memory:' AS m", "CREATE TABLE m.t(a)", &some, fill],
        &["ATTACH ':memory:' AS m", "CREATE TABLE m.t(a)", "BEGIN", fill],
    ];
    for statements in greedy {
        let mut session = another(&trio).await;
        let (last, before) = statements.split_last().unwrap();
        for statement in before {
            exec(&mut session, statement).await.unwrap();
        }
        let refused = ask(&mut session, last).await.unwrap_err();
        assert!(is_out_of_memory(&refused), "{last}: {refused}");
        // Frees the write slot, in case the transaction is still open.
        let _ = exec(&mut session, "ROLLBACK").await;
        let written = exec(&mut modest, "INSERT INTO t VALUES(randomblob(1000000))").await;
        assert!(written.is_ok(), "beside {last}: {written:?}");
        assert_eq!(ask(&mut session, "SELECT 1").await.unwrap(), "1");
    }
    assert_eq!(ask(&mut modest, "SELECT count(*) FROM t").await.unwrap(), "4");
    let mut session = another(&trio).await;
    let refused = ask(&mut session, "SELECT length(hex(zeroblob(300000000)))").await.unwrap_err();
    assert!(is_out_of_memory(&refused), "{refused}");
    drop((session, modest));
    let used = trio.member(1).memory().used_bytes();
    assert!(used < 16 << 20, "{used} bytes are in use without a client");
}

/// A connection caches its last 64 prepared statements. Large ones would hold much memory, even
/// after the client has gone.
#[tokio::test(start_paused = true)]
#[ignore = "long"]
async fn large_texts_are_not_kept() {
    let (trio, mut session) = small().await;
    exec(&mut session, "CREATE TABLE t(a)").await.unwrap();
    let text = "x".repeat(1 << 20);
    for number in 0..40 {
        let select = format!("SELECT {number} WHERE '{text}' > ''");
        assert_eq!(ask(&mut session, &select).await.unwrap(), number.to_string());
        exec(&mut session, &format!("INSERT INTO t SELECT {number} WHERE '{text}' > ''"))
            .await
            .unwrap();
    }
    let used = trio.member(1).memory().used_bytes();
    assert!(used < 8 << 20, "{used} bytes are in use");
    assert_eq!(ask(&mut session, "SELECT count(*) FROM t").await.unwrap(), "40");
}

/// Repeats `statement`. In run number n, allocation number n fails. Stops after the first run in
/// which no allocation failed.
async fn without_each_allocation(
    session: &mut Session,
    statement: &str,
    mut check: impl AsyncFnMut(&mut Session, u32, Result<(), Failure>),
) {
    for nth in 1.. {
        fail_allocation(nth);
        // The SQL comment makes each text new, so the statement never comes from the cache.
        let ran = exec(session, &format!("{statement} /* {nth} */")).await;
        let left = fail_allocation(0);
        check(session, nth, ran.map(drop)).await;
        if left > 0 {
            assert!(nth > 20, "{statement}: {nth}");
            return;
        }
    }
}

/// A client must never get "out of memory" for a row that is committed.
#[tokio::test(start_paused = true)]
async fn a_statement_without_memory_is_done_or_refused() {
    let (_trio, mut session) = session().await;
    let table = "CREATE TABLE t(a PRIMARY KEY, b); CREATE INDEX tb ON t(b)";
    exec(&mut session, table).await.unwrap();
    exec(&mut session, "INSERT INTO t VALUES('x', 0)").await.unwrap();
    let mut rows = 1;
    let insert = "INSERT INTO t VALUES(randomblob(9), randomblob(6000))";
    without_each_allocation(&mut session, insert, async |session, nth, ran| {
        rows += u32::from(ran.is_ok());
        let count = ask(session, "SELECT count(*) FROM t").await.unwrap();
        assert_eq!(count, rows.to_string(), "{nth}: {ran:?}");
    })
    .await;
    let mut sum = 0;
    let update = "UPDATE t SET b = b + 1 WHERE a = 'x' RETURNING a";
    without_each_allocation(&mut session, update, async |session, nth, ran| {
        // `exec` fails if a statement returns a row. So the UPDATE is always undone, even if no
        // allocation fails.
        assert!(ran.is_err(), "{nth}");
        let b = ask(session, "SELECT b FROM t WHERE a = 'x'").await.unwrap();
        assert_eq!(b, sum.to_string(), "{nth}: {ran:?}");
    })
    .await;
    let update = "UPDATE t SET b = b + 1 WHERE a = 'x'";
    without_each_allocation(&mut session, update, async |session, nth, ran| {
        sum += u32::from(ran.is_ok());
        let b = ask(session, "SELECT b FROM t WHERE a = 'x'").await.unwrap();
        assert_eq!(b, sum.to_string(), "{nth}: {ran:?}");
    })
    .await;
    assert_eq!(ask(&mut session, "PRAGMA integrity_check").await.unwrap(), "ok");
}

/// When an allocation fails, SQLite may roll the whole transaction back, even during a read. The
/// client's later statements must not then be committed one by one.
#[tokio::test(start_paused = true)]
async fn a_transaction_without_memory_is_whole_or_gone() {
    let (_trio, mut session) = session().await;
    exec(&mut session, "CREATE TABLE t(a, b); CREATE INDEX tb ON t(b)").await.unwrap();
    exec(&mut session, "INSERT INTO t VALUES('x', 0)").await.unwrap();
    let statements = [
        "INSERT INTO t VALUES(1, randomblob(6000))",
        "UPDATE t SET b = b + 1 WHERE a = 'x'",
        "SELECT count(DISTINCT b) FROM t",
        "COMMIT",
    ];
    for failing in statements {
        for nth in 1.. {
            exec(&mut session, "DELETE FROM t WHERE a <> 'x'").await.unwrap();
            exec(&mut session, "BEGIN").await.unwrap();
            exec(&mut session, "INSERT INTO t VALUES('first', 0)").await.unwrap();
            fail_allocation(nth);
            let ran = ask(&mut session, &format!("{failing} /* {nth} */")).await;
            let left = fail_allocation(0);
            let mut committed = ran.is_ok();
            if failing == "COMMIT" && !committed {
                // A real client also rolls back here, because the transaction may still be open.
                let _ = exec(&mut session, "ROLLBACK").await;
            }
            if failing != "COMMIT" {
                let last = exec(&mut session, "INSERT INTO t VALUES('last', 0)").await;
                committed = exec(&mut session, "COMMIT").await.is_ok();
                assert_eq!(last.is_ok(), committed, "{failing} {nth}: {ran:?}, {last:?}");
            }
            let found = ask(&mut session, "SELECT a FROM t WHERE a IN ('first', 'last')").await;
            let expected = match (committed, failing) {
                (false, _) => "",
                (true, "COMMIT") => "first",
                (true, _) => "first\nlast",
            };
            assert_eq!(found.unwrap(), expected, "{failing} {nth}: {ran:?}");
            if left > 0 {
                assert!(ran.is_ok(), "{failing}: {ran:?}");
                break;
            }
        }
    }
    assert_eq!(ask(&mut session, "PRAGMA integrity_check").await.unwrap(), "ok");
}

/// One client may use 64 of the 128 MiB, so a second copy of the blob of 50 MiB would not fit.
#[tokio::test(start_paused = true)]
async fn a_large_parameter_is_in_memory_once() {
    let configure = |config: &mut Config| config.limits.memory = Some(128 << 20);
    let (trio, mut session) = with(configure).await;
    exec(&mut session, "CREATE TABLE t(a)").await.unwrap();
    let blob = Value::Blob(vec![7; 50 << 20].into());
    session.exec("INSERT INTO t VALUES(?)", vec![blob], &Cancel::default()).await.unwrap();
    let mut modest = another(&trio).await;
    exec(&mut modest, "INSERT INTO t VALUES('x')").await.unwrap();
    let found = ask(&mut modest, "SELECT count(*), max(length(a)) FROM t").await.unwrap();
    assert_eq!(found, "2|52428800");
}

/// If each database had its own 128 MiB for pages, ten of them could exhaust the machine.
#[tokio::test(start_paused = true)]
async fn ten_databases_share_the_memory_for_pages() {
    // Prevents checkpoints during the test.
    let configure = |config: &mut Config| {
        (config.limits.overlay_bytes, config.limits.log_keep_bytes) = (1 << 30, 1 << 30);
    };
    let (trio, mut modest) = with(configure).await;
    exec(&mut modest, "CREATE TABLE t(a)").await.unwrap();
    let mut sessions = vec![];
    for number in 0..10 {
        let name = DatabaseName::new(&format!("db{number}")).unwrap();
        let database = trio.member(1).open_database(&name).await.unwrap();
        let mut session = Session::new(trio.member(1).clone(), database);
        exec(&mut session, "CREATE TABLE t(a); BEGIN").await.unwrap();
        sessions.push(session);
    }
    let rows = common::numbers(1000) + "INSERT INTO t SELECT randomblob(16000) FROM c";
    for session in &mut sessions {
        exec(session, &rows).await.unwrap();
        exec(&mut modest, "INSERT INTO t VALUES(1)").await.unwrap();
    }
    for session in &mut sessions {
        exec(session, "COMMIT").await.unwrap();
        exec(&mut modest, "INSERT INTO t VALUES(1)").await.unwrap();
    }
    let (heap, spilled) = trio.member(1).catalog().overlay_usage();
    assert!(heap <= limits::PAGES_HEAP_BYTES_MAX as u64, "{heap} bytes in memory");
    assert!(heap + spilled > 160_000_000, "{heap} and {spilled} bytes: not yet in the base");
    assert_eq!(ask(&mut modest, "SELECT count(*) FROM t").await.unwrap(), "20");
}
