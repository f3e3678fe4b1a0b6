//! Cases of `Database` and of the schema.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::try_join_all;
use quire_events::db::{
    self, Access, Batch, Begun, Database, DbError, Dialect, Done, PoolOptions, ReadLevel,
    Statement, WriteId,
};
use quire_events::erasure::Keys;
use quire_events::limits::{BATCH_BYTES_MAX, BATCH_STATEMENTS_MAX};
use quire_events::log::{self, Log};
use quire_events::schema::{create_schema, drop_schema};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

use super::{HOUR, event, is_cluster, polling, refusal};
use crate::engines::TestDb;

const TABLE: &str = "CREATE TABLE t(n BIGINT PRIMARY KEY)";
const COUNT: &str = "SELECT count(*) FROM t";

fn insert(n: i64) -> Statement {
    Statement::new("INSERT INTO t VALUES(?1)").bind(n)
}

async fn write(db: &dyn Database, batch: impl Into<Batch>) -> Result<Vec<Done>, DbError> {
    db.write(&WriteId::random(), batch.into()).await
}

/// Two handles send one write several times at once, and again later. It is applied once, and all
/// get the first answer.
pub async fn repeated_write(test: TestDb) -> Result<()> {
    test.execute(TABLE).await?;
    write(&*test.db, insert(0)).await?;
    let handles = [test.db.clone(), test.another()];
    let raise = ["UPDATE t SET n = n + 1", "SELECT n FROM t", "SELECT n FROM t WHERE n < 0"];
    let batch = Batch::from(Vec::from(raise.map(Statement::new)));
    for n in 1..=5 {
        let id = WriteId::random();
        let mut answers =
            try_join_all((0..4).map(|at| handles[at % 2].write(&id, batch.clone()))).await?;
        answers.push(handles[1].write(&WriteId::given(id.bytes(), id.age()), batch.clone()).await?);
        let done = [(1, None), (1, Some(n)), (0, None)].map(|(rows, value)| Done { rows, value });
        assert_eq!(answers, [done; 5]);
        refusal(test.db.write(&id, insert(-1).into()).await, "");
    }
    assert_eq!(test.integer("SELECT min(n) FROM t").await?, 5);
    Ok(())
}

/// A batch fails in its middle. The error names that statement, nothing is kept, and the id is
/// still free.
pub async fn failed_batch(test: TestDb) -> Result<()> {
    test.execute(TABLE).await?;
    let id = WriteId::random();
    for (bad, error) in [
        (insert(1), DbError::Duplicate { statement: 2 }),
        (insert(3).expect(0), DbError::Unmet { statement: 2 }),
        (Statement::new("DELETE FROM t").expect(1), DbError::Unmet { statement: 2 }),
        (Statement::new("SELECT n FROM t").expect(1), DbError::Unmet { statement: 2 }),
        (Statement::new("SELECT n FROM t WHERE n = 9").expect(1), DbError::Unmet { statement: 2 }),
    ] {
        // The last statement would fail too.
        let batch = vec![insert(1), insert(2).expect(1), bad, insert(2)];
        assert_eq!(test.db.write(&id, batch.into()).await, Err(error));
        assert_eq!(test.integer(COUNT).await?, 0);
    }
    let unchanged = Statement::new("UPDATE t SET n = n").expect(1);
    test.db.write(&id, vec![insert(1), unchanged].into()).await?;
    assert_eq!(test.integer(COUNT).await?, 1);
    Ok(())
}

/// The empty and the longest batch can be repeated. A longer or larger one is refused.
pub async fn batch_limits(test: TestDb) -> Result<()> {
    test.execute(TABLE).await?;
    write(&*test.db, insert(i64::MIN)).await?;
    let batch = |count| Batch::from(vec![Statement::new("SELECT n FROM t"); count]);
    for count in [0, BATCH_STATEMENTS_MAX] {
        let (id, done) = (WriteId::random(), vec![Done { rows: 1, value: Some(i64::MIN) }; count]);
        for _ in 0..2 {
            assert!(test.db.write(&id, batch(count)).await? == done);
        }
    }
    refusal(write(&*test.db, batch(BATCH_STATEMENTS_MAX + 1)).await, "the limit is");
    let large = Statement::new("SELECT ?1").bind(vec![0; BATCH_BYTES_MAX + 1]);
    refusal(write(&*test.db, large).await, "the limit is");
    Ok(())
}

/// A transaction with an id is rolled back, dropped, and then committed. Only after the commit does
/// another handle get its outcome.
pub async fn begin_once(test: TestDb) -> Result<()> {
    test.execute(TABLE).await?;
    for (n, outcome) in [(1, Vec::new()), (2, vec![7; 60 << 10])] {
        let id = WriteId::random();
        for attempt in 0..3 {
            let Begun::Open(mut tx) = test.db.begin_once(&id).await? else { bail!("too early") };
            tx.run(insert(n)).await?;
            match attempt {
                0 => tx.rollback().await,
                1 => drop(tx),
                _ => tx.commit(outcome.clone()).await?,
            }
        }
        let again = test.another().begin_once(&id).await?;
        assert!(matches!(again, Begun::Before(stored) if stored == outcome));
    }
    assert_eq!(test.integer(COUNT).await?, 2);
    Ok(())
}

/// An id is so old that the database may have forgotten it. The write does not run, but an answer
/// that is still stored is returned.
pub async fn old_id(test: TestDb) -> Result<()> {
    if is_cluster(&test) {
        return Ok(());
    }
    test.execute(TABLE).await?;
    let id = WriteId::random();
    let old = WriteId::given(id.bytes(), HOUR);
    let options = PoolOptions { timeout: Duration::from_millis(300), ..PoolOptions::default() };
    let result = test.another_with(options).write(&old, insert(1).into()).await;
    assert!(matches!(result, Err(DbError::OutcomeUnknown(_) | DbError::Lost(_))), "{result:?}");
    let done = test.db.write(&id, insert(1).into()).await?;
    assert_eq!(test.db.write(&old, insert(1).into()).await?, done);
    Ok(())
}

/// If MariaDB is killed while a connection is being made, Linux may leave the client's side open.
/// The client must give up waiting for the server's greeting, and connect again.
pub async fn silent_connection(test: TestDb) -> Result<()> {
    let url = test.url.as_deref().unwrap_or_default();
    let Some(server) = url.split_once('@').and_then(|(_, rest)| rest.split('/').next()) else {
        return Ok(());
    };
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = url.replace(server, &listener.local_addr()?.to_string());
    let db = db::connect(&url, PoolOptions::default())?;
    let relay = async {
        let _silent = listener.accept().await?;
        let (mut client, _) = listener.accept().await?;
        copy_bidirectional(&mut client, &mut TcpStream::connect(server).await?).await
    };
    tokio::select! {
        row = db.read_one(Statement::new("SELECT 1")) => Ok(row.map(drop)?),
        ended = relay => bail!("the second connection has ended: {ended:?}"),
    }
}

/// A program ignores an error in a transaction, or gives a call up. It cannot commit the rest, and
/// its pool of one connection goes on working.
pub async fn broken_transaction(test: TestDb) -> Result<()> {
    test.execute(TABLE).await?;
    let db = test.another_with(PoolOptions { open_max: 1, ..PoolOptions::default() });
    let wrong = || Statement::new("SELECT n FROM missing");
    for way in 0..6 {
        let mut tx = db.begin(Access::Write).await?;
        tx.run(insert(0)).await?;
        match way {
            0 => assert_eq!(tx.run(insert(0)).await, Err(DbError::Duplicate { statement: 0 })),
            1 => assert!(tx.run(insert(1).expect(2)).await.is_err()),
            2 => assert!(tx.run(Statement::new("COMMIT")).await.is_err()),
            3 => assert!(tx.read(wrong()).await.is_err()),
            4 => while let Some(Ok(_)) = tx.run(Statement::new(COUNT)).now_or_never() {},
            _ => while let Some(Ok(_)) = tx.read(Statement::new(COUNT)).now_or_never() {},
        }
        assert!(tx.failure().is_some() && tx.run(insert(2)).await.is_err(), "way {way}");
        assert!(tx.commit(Vec::new()).await.is_err(), "way {way}");
        let count = db.read_one(Statement::new(COUNT)).await?.and_then(|row| row.first_integer());
        assert_eq!(count, Some(0), "way {way}");
    }
    Ok(())
}

/// Many callers share a pool of one connection, with repeats and a follower. All of them finish.
pub async fn one_connection(test: TestDb) -> Result<()> {
    test.execute(TABLE).await?;
    let db = test.another_with(PoolOptions { open_max: 1, ..PoolOptions::default() });
    let log = Log::open(db.clone(), "a").await?;
    let mut follower = log.follow(7, log::Filter::default());
    let (db, log) = (&db, &log);
    let caller = |n| async move {
        let id = WriteId::random();
        assert_eq!(db.write(&id, insert(n).into()).await?, db.write(&id, insert(n).into()).await?);
        anyhow::Ok(log.append(vec![event()]).await?)
    };
    try_join_all((0..8).map(caller)).await?;
    assert_eq!((follower.next().await?.position, test.integer(COUNT).await?), (8, 8));
    Ok(())
}

/// Writes are passed as reads, some in disguise. Each is refused and changes nothing.
pub async fn reads_do_not_write(test: TestDb) -> Result<()> {
    test.execute(TABLE).await?;
    write(&*test.db, insert(1)).await?;
    let mut wrong = Vec::new();
    for sql in [
        "DELETE FROM t",
        "/* SELECT */ DELETE FROM t RETURNING n",
        "SELECT 1; DELETE FROM t",
        "WITH a AS (SELECT 1) DELETE FROM t",
        "WITH a AS (DELETE FROM t RETURNING n) SELECT n FROM a",
        "EXPLAIN ANALYZE DELETE FROM t",
        "SELECT n INTO other FROM t",
    ] {
        let read = test.db.read_one(Statement::new(sql)).await.map(drop);
        let run = test.db.begin(Access::Read).await?.run(Statement::new(sql)).await.map(drop);
        if !matches!((&read, &run), (Err(DbError::Refused(_)), Err(DbError::Refused(_)))) {
            wrong.push((sql, read, run));
        }
    }
    assert_eq!((wrong, test.integer(COUNT).await?), (Vec::new(), 1));
    Ok(())
}

/// Another handle commits during a transaction that only reads. That transaction does not see it.
pub async fn stable_reads(test: TestDb) -> Result<()> {
    test.execute(TABLE).await?;
    let mut tx = test.db.begin(Access::Read).await?;
    let before = tx.read(Statement::new(COUNT)).await?;
    write(&*test.another(), insert(1)).await?;
    assert_eq!(tx.read(Statement::new(COUNT)).await?, before);
    Ok(())
}

/// A statement in a batch tries to end the transaction. The batch is refused and keeps nothing.
pub async fn batch_cannot_commit(test: TestDb) -> Result<()> {
    test.execute(TABLE).await?;
    let mut wrong = Vec::new();
    let ends = ["COMMIT", "/* a */ commit;", "END", "ROLLBACK", "SELECT 1; COMMIT", "BEGIN"];
    for sql in ends.into_iter().chain(["COMMIT WORK", "ABORT", "START TRANSACTION"]) {
        let batch = vec![insert(1), Statement::new(sql), insert(2), insert(2)];
        let result = write(&*test.db, batch).await;
        let kept = write(&*test.db, Statement::new("DELETE FROM t")).await?[0].rows;
        if kept > 0 || !matches!(result, Err(DbError::Refused(_))) {
            wrong.push((sql, kept, result));
        }
    }
    assert_eq!(wrong, []);
    Ok(())
}

/// Extreme values of each type are stored. They come back unchanged.
pub async fn values(test: TestDb) -> Result<()> {
    let blob = if test.db.dialect() == Dialect::Postgres { "BYTEA" } else { "BLOB" };
    let text = if test.db.dialect() == Dialect::MariaDb { "TEXT CHARSET utf8mb4" } else { "TEXT" };
    let columns = format!("n BIGINT, i BIGINT, r DOUBLE PRECISION, s {text}, b {blob}");
    test.execute(&format!("CREATE TABLE v({columns})")).await?;
    let some = |i: i64, r: f64, s: &str, b: &'static [u8]| {
        (Some(i), Some(r), Some(s.to_owned()), Some(Bytes::from(b)))
    };
    let rows = [
        (None, None, None, None),
        some(0, 0.0, "", b""),
        some(i64::MIN, f64::MIN_POSITIVE, "é🦀 '?1' \\ ", b"\0\xff\0"),
        some(i64::MAX, f64::MIN, "007", b"text"),
    ];
    for (n, sent) in (0..).zip(rows) {
        let (i, r, s, b) = sent.clone();
        let insert = Statement::new("INSERT INTO v VALUES(?5, ?1, ?2, ?3, ?4) -- ?6");
        write(&*test.db, insert.bind(i).bind(r).bind(s).bind(b).bind(n)).await?;
        let select = Statement::new("SELECT i, r, s, b FROM v WHERE n = ?1 AND n = ?1").bind(n);
        let mut row = test.db.read_one(select).await?.context("no row")?;
        assert_eq!((row.take(0)?, row.take(1)?, row.take(2)?, row.take(3)?), sent);
    }
    let cut = Statement { bytes_max: 9, ..Statement::new("SELECT n FROM v") };
    assert_eq!(test.db.read(ReadLevel::Linearizable, cut).await?.len(), 2);
    Ok(())
}

/// A commit comes between a consumer's read and its wait. The wait ends, and needs polling only for
/// another handle of SQLite or MariaDB, or behind a pooler.
pub async fn watch_wakes(test: TestDb) -> Result<()> {
    test.execute(TABLE).await?;
    let is_told = is_cluster(&test) || (test.db.dialect() == Dialect::Postgres && !test.has_pooler);
    let own = test.another_with(polling(HOUR));
    let other = test.another_with(polling(if is_told { HOUR } else { Duration::from_millis(5) }));
    let watches = [own.watch("é t"), other.watch("é t")];
    let begun = Instant::now();
    for n in 0..10 {
        let seen = watches.each_ref().map(|watch| watch.version());
        let batch = Batch { statements: vec![insert(n)], topics: vec!["é t".to_owned()] };
        if n % 2 == 0 {
            write(&*own, batch).await?;
        } else {
            let mut tx = own.begin(Access::Write).await?;
            tx.run(batch).await?;
            tx.commit(Vec::new()).await?;
        }
        watches[0].changed(seen[0]).await;
        watches[1].changed(seen[1]).await;
    }
    // The slow poll alone would take 45 s.
    assert!(begun.elapsed() < Duration::from_secs(30));
    Ok(())
}

/// The tables are dropped, and four processes create them at once. In between, opening says what to
/// do. Afterwards, an old handle cannot write to the log that has its id now.
pub async fn schema_again(test: TestDb) -> Result<()> {
    let old = Log::open(test.db.clone(), "old").await?;
    old.append(vec![event()]).await?;
    for _ in 0..2 {
        drop_schema(&*test.db).await?;
    }
    refusal(Log::open(test.db.clone(), "a").await, "missing or old: call create_schema");
    refusal(Keys::open(test.db.clone()).await, "missing or old: call create_schema");
    let handles = [(); 4].map(|()| test.another());
    let start = |at: usize| {
        let db = handles[at].clone();
        async move {
            create_schema(&*db).await?;
            Log::open(db, "new").await?.append(vec![event()]).await
        }
    };
    let mut positions = try_join_all((0..4).map(start)).await?;
    positions.sort_unstable();
    assert_eq!(positions, [1, 2, 3, 4]);
    assert_eq!(old.append(vec![event()]).await, Err(log::Error::Gone("old".to_owned())));
    Ok(())
}

/// A newer program has updated the tables. This one goes on until an update excludes it.
pub async fn schema_too_new(test: TestDb) -> Result<()> {
    test.execute("INSERT INTO ev_schema VALUES(98, 1)").await?;
    create_schema(&*test.db).await?;
    Log::open(test.db.clone(), "a").await?;
    test.execute("INSERT INTO ev_schema VALUES(99, 99)").await?;
    refusal(create_schema(&*test.db).await, "have version 99, and this program knows only");
    refusal(Log::open(test.db.clone(), "a").await, "upgrade the program");
    Ok(())
}

/// A type without a variant of its own is bound and read as its text.
pub async fn column_types_of_postgres(test: TestDb) -> Result<()> {
    let texts = [
        ("uuid", "0b6f5a1e-3c52-4d7b-9a41-6f1d2c8e7a90"),
        ("timestamptz", "1999-01-02 03:04:05.000678+00:00"),
        ("timestamp", "2027-01-02 03:04:05"),
        ("date", "2027-01-02"),
        ("time", "03:04:05.678"),
        ("jsonb", r#"{"a": [1]}"#),
        ("numeric", "-10000.00050"),
        ("numeric", "0.000012"),
        ("numeric", "100000000000000000000"),
    ];
    // The other engines keep such values in a column of text.
    let is_postgres = test.db.dialect() == Dialect::Postgres;
    for (number, (kind, text)) in texts.into_iter().enumerate() {
        test.execute(&format!(
            "CREATE TABLE t{number}(it {})",
            if is_postgres { kind } else { "TEXT" }
        ))
        .await?;
        let insert = Statement::new(format!("INSERT INTO t{number} VALUES(?1)")).bind(text);
        test.db.write(&WriteId::random(), insert.into()).await?;
        let select = Statement::new(format!("SELECT it FROM t{number} WHERE it = ?1")).bind(text);
        assert_eq!(test.db.read_one(select).await?.context(kind)?.take::<String>(0)?, text);
    }
    if is_postgres {
        let insert = Statement::new("INSERT INTO t6 VALUES(?1), (?2)").bind(10_000).bind(0.5);
        test.db.write(&WriteId::random(), insert.into()).await?;
        assert_eq!(test.integer("SELECT sum((it * 1000)::bigint) FROM t6").await?, 499);
    }
    Ok(())
}
