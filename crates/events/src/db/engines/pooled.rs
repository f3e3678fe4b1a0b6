//! [`Database`] for the engines that have no request ids of their own: SQLite, PostgreSQL, MariaDB.
//!
//! A write first inserts its id into `ev_request`. A retry blocks on that row's lock until the
//! first attempt has ended. If the row then exists, it holds the result.
//!
//! *Invariant*: one transaction commits both a write and its id.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Buf as _, BufMut as _, Bytes};
use parking_lot::Mutex;
use quire_base::ReadLevel;
use quire_base::sql::Verb;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;
use xxhash_rust::xxh3::Xxh3;

use super::pool::{Connector, Pool, PoolGuard};
use crate::db::{
    Access, Batch, Begun, Database, DbError, Dialect, Done, EngineTx, PoolOptions, Retries, Row,
    Signals, Statement, Tx, Value, Watch, WriteId,
};

/// Age at which an id is deleted, by the server's clock.
const ID_KEPT: Duration = Duration::from_secs(60 * 60);

/// Age at which an id is refused. The rest of [`ID_KEPT`] allows for jumps of the server's clock.
const ID_AGE_MAX: Duration = Duration::from_secs(30 * 60);

/// Interval at which a handle that writes deletes old ids.
const PURGE_EVERY: Duration = Duration::from_secs(10);

/// Most ids that one transaction deletes.
const PURGED_MAX: u64 = 10_000;

#[derive(Clone)]
pub(super) struct PooledDatabase {
    pool: Arc<Pool>,
    signals: Arc<Signals>,
    /// SQLite only: a fair lock for writers. SQLite's own busy handler sleeps, and keeps no order.
    writer_lock: Arc<tokio::sync::Mutex<()>>,
    purged: Arc<Mutex<Option<Instant>>>,
}

struct PooledTx {
    pooled: PoolGuard,
    database: PooledDatabase,
    id: Option<WriteId>,
    topics: Vec<String>,
    _writer_guard: Option<OwnedMutexGuard<()>>,
}

/// Returns SQL for the server's time, in seconds since 1970.
fn now(dialect: Dialect) -> &'static str {
    match dialect {
        Dialect::Sqlite => "unixepoch()",
        Dialect::Postgres => "extract(epoch FROM now())::bigint",
        Dialect::MariaDb => "UNIX_TIMESTAMP()",
    }
}

impl PooledDatabase {
    pub(super) fn open(connector: impl Connector, options: PoolOptions) -> Arc<dyn Database> {
        let pool = Pool::new(Box::new(connector), options);
        Arc::new(PooledDatabase {
            pool,
            signals: Arc::default(),
            writer_lock: Arc::default(),
            purged: Arc::default(),
        })
    }

    fn retries(&self) -> Retries {
        Retries::new(self.pool.options.timeout)
    }

    /// A write whose id is too old gets no retries: it can only look up an earlier result.
    fn retries_of(&self, id: &WriteId) -> Retries {
        if id.age() > ID_AGE_MAX { Retries::new(Duration::ZERO) } else { self.retries() }
    }

    /// Limits the time of a step.
    async fn with_timeout<T>(
        &self,
        step: impl Future<Output = Result<T, DbError>>,
    ) -> Result<T, DbError> {
        let limit = self.pool.options.timeout;
        let late = |_| Err(DbError::Lost(format!("no answer within {limit:?}")));
        let result = tokio::time::timeout(limit, step).await.unwrap_or_else(late);
        if matches!(result, Err(DbError::Lost(_))) {
            self.pool.close_idle();
        }
        result
    }

    async fn try_read(&self, query: Statement) -> Result<Vec<Row>, DbError> {
        let mut pooled = self.pool.acquire().await?;
        let rows = pooled.connection.read(query).await?;
        pooled.give_back();
        Ok(rows)
    }

    async fn try_begin(&self, access: Access) -> Result<Box<PooledTx>, DbError> {
        let begin = match (self.dialect(), access) {
            (Dialect::Sqlite, Access::Read) => "BEGIN",
            (Dialect::Sqlite, Access::Write) => "BEGIN IMMEDIATE",
            (Dialect::Postgres, Access::Read) => "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
            // A paused process must not keep its locks, or no other could take over its leases.
            (Dialect::Postgres, Access::Write) => {
                "BEGIN ISOLATION LEVEL READ COMMITTED; \
                 SET LOCAL idle_in_transaction_session_timeout = '10s'"
            }
            (Dialect::MariaDb, Access::Read) => {
                "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; START TRANSACTION READ ONLY"
            }
            (Dialect::MariaDb, Access::Write) => "START TRANSACTION",
        };
        let writer_lock = match (self.dialect(), access) {
            (Dialect::Sqlite, Access::Write) => Some(self.writer_lock.clone().lock_owned().await),
            _ => None,
        };
        let mut pooled = self.pool.acquire().await?;
        pooled.connection.begin(begin, access).await?;
        let database = self.clone();
        Ok(Box::new(PooledTx {
            pooled,
            database,
            id: None,
            topics: Vec::new(),
            _writer_guard: writer_lock,
        }))
    }

    async fn try_begin_once(&self, id: &WriteId) -> Result<Begun, DbError> {
        let mut tx = self.try_begin(Access::Write).await?;
        let insert = format!("INSERT INTO ev_request(id, at) VALUES(?1, {})", now(self.dialect()));
        match tx.pooled.connection.run(vec![Statement::new(insert).bind(&id.bytes()[..])]).await {
            Ok(_) if id.age() > ID_AGE_MAX => Err(too_old()),
            Ok(_) => {
                tx.id = Some(*id);
                Ok(Begun::Open(Tx::new(tx, Access::Write)))
            }
            Err(DbError::Duplicate { .. }) => {
                tx.rollback().await;
                let find = Statement::new("SELECT answer FROM ev_request WHERE id = ?1");
                // The write is committed, so no error may say that nothing was kept.
                let rows = self.try_read(find.bind(&id.bytes()[..])).await;
                let row = rows.map_err(|error| DbError::OutcomeUnknown(error.to_string()))?.pop();
                let answer: Option<Bytes> = row.ok_or_else(too_old)?.take(0)?;
                Ok(Begun::Before(answer.unwrap_or_default().into()))
            }
            Err(error) => Err(error),
        }
    }

    async fn try_write(&self, id: &WriteId, batch: Batch) -> Result<Vec<Done>, DbError> {
        let fingerprint = fingerprint(&batch);
        match self.with_timeout(self.try_begin_once(id)).await? {
            Begun::Before(answer) => decode(&answer, fingerprint),
            Begun::Open(mut tx) => {
                let done = tx.run(batch).await?;
                tx.commit(encode(fingerprint, &done)).await?;
                Ok(done)
            }
        }
    }

    fn purge_if_due(&self) {
        let mut purged = self.purged.lock();
        if purged.is_some_and(|last| last.elapsed() < PURGE_EVERY) {
            return;
        }
        *purged = Some(Instant::now());
        let database = self.clone();
        tokio::spawn(async move {
            if let Err(error) = database.purge().await {
                tracing::debug!(%error, "old ids of writes stay until the next attempt");
            }
        });
    }

    async fn purge(&self) -> Result<(), DbError> {
        let (now, kept) = (now(self.dialect()), ID_KEPT.as_secs());
        let old = format!("FROM ev_request WHERE at < {now} - {kept} LIMIT {PURGED_MAX}");
        let delete = match self.dialect() {
            Dialect::MariaDb => format!("DELETE {old}"),
            _ => format!("DELETE FROM ev_request WHERE id IN (SELECT id {old})"),
        };
        loop {
            let mut tx = self.begin(Access::Write).await?;
            let done = tx.run(Statement::new(delete.clone())).await?;
            tx.commit(Vec::new()).await?;
            if done.iter().all(|done| done.rows < PURGED_MAX) {
                return Ok(());
            }
        }
    }
}

fn too_old() -> DbError {
    DbError::OutcomeUnknown("its id is too old: check the data, and use a new id".to_owned())
}

/// Size of an encoded [`Done`].
const DONE_BYTES: usize = 17;

/// Hashes a batch, so that another batch with the same id can be refused.
fn fingerprint(batch: &Batch) -> [u8; 8] {
    let mut hash = Xxh3::new();
    let mut add = |code: u8, bytes: &[u8]| {
        hash.update(&[code]);
        hash.update(&(bytes.len() as u64).to_le_bytes());
        hash.update(bytes);
    };
    for Statement { sql, params, .. } in &batch.statements {
        add(0, sql.as_bytes());
        params.iter().for_each(|value| match value {
            Value::Null => add(1, &[]),
            Value::Integer(number) => add(2, &number.to_le_bytes()),
            Value::Real(number) => add(3, &number.to_le_bytes()),
            Value::Text(text) => add(4, text.as_bytes()),
            Value::Blob(blob) => add(5, blob),
        });
    }
    hash.digest().to_le_bytes()
}

fn encode(fingerprint: [u8; 8], done: &[Done]) -> Vec<u8> {
    let mut out = fingerprint.to_vec();
    for Done { rows, value } in done {
        out.put_u64_le(*rows);
        out.put_u8(value.is_some().into());
        out.put_i64_le(value.unwrap_or(0));
    }
    out
}

fn decode(answer: &[u8], fingerprint: [u8; 8]) -> Result<Vec<Done>, DbError> {
    let reused = || DbError::Refused("the write's id was used for another write".to_owned());
    let answer = answer.strip_prefix(&fingerprint).ok_or_else(reused)?;
    let one = |mut bytes: &[u8]| {
        let (rows, has_value, value) = (bytes.get_u64_le(), bytes.get_u8(), bytes.get_i64_le());
        Done { rows, value: (has_value != 0).then_some(value) }
    };
    Ok(answer.chunks_exact(DONE_BYTES).map(one).collect())
}

#[async_trait]
impl Database for PooledDatabase {
    fn dialect(&self) -> Dialect {
        self.pool.connector.dialect()
    }

    async fn read(&self, _: ReadLevel, query: Statement) -> Result<Vec<Row>, DbError> {
        query.check_reads()?;
        self.retries().run(|| self.with_timeout(self.try_read(query.clone()))).await
    }

    async fn write(&self, id: &WriteId, batch: Batch) -> Result<Vec<Done>, DbError> {
        batch.check()?;
        self.retries_of(id).run(|| self.try_write(id, batch.clone())).await
    }

    async fn begin(&self, access: Access) -> Result<Tx, DbError> {
        let tx = self.retries().run(|| self.with_timeout(self.try_begin(access))).await?;
        Ok(Tx::new(tx, access))
    }

    async fn begin_once(&self, id: &WriteId) -> Result<Begun, DbError> {
        self.retries_of(id).run(|| self.with_timeout(self.try_begin_once(id))).await
    }

    fn watch(&self, topic: &str) -> Watch {
        let polls = !self.pool.connector.listen(&self.signals);
        self.signals.watch(topic, polls.then_some(self.pool.options.poll_every))
    }
}

impl PooledTx {
    /// MariaDB commits before and after a statement such as CREATE TABLE. That would end a write in
    /// its middle. A transaction without an id may do so, to change the schema.
    fn check_atomic(&self, statement: &Statement) -> Result<(), DbError> {
        let verb = Verb::of(&statement.sql);
        let may_commit = verb != Verb::Select && !verb.counts_changes();
        if may_commit && self.id.is_some() && self.database.dialect() == Dialect::MariaDb {
            let text = "on MariaDB, a write may only select, insert, update and delete";
            return Err(DbError::Refused(text.to_owned()));
        }
        Ok(())
    }
}

#[async_trait]
impl EngineTx for PooledTx {
    async fn run(&mut self, batch: Batch) -> Result<Vec<Done>, DbError> {
        batch.statements.iter().try_for_each(|statement| self.check_atomic(statement))?;
        self.topics.extend(batch.topics);
        self.topics.sort_unstable();
        self.topics.dedup();
        self.database.with_timeout(self.pooled.connection.run(batch.statements)).await
    }

    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, DbError> {
        self.check_atomic(&query)?;
        self.database.with_timeout(self.pooled.connection.read(query)).await
    }

    async fn commit(self: Box<Self>, outcome: Vec<u8>) -> Result<(), DbError> {
        let PooledTx { mut pooled, database, id, topics, _writer_guard } = *self;
        let mut last = Vec::new();
        if let Some(id) = id.filter(|_| !outcome.is_empty()) {
            let store = Statement::new("UPDATE ev_request SET answer = ?1 WHERE id = ?2");
            last.push(store.bind(outcome).bind(&id.bytes()[..]));
        }
        if database.dialect() == Dialect::Postgres {
            let notify = |topic| Statement::new("SELECT pg_notify('ev_commit', ?1)").bind(topic);
            last.extend(topics.iter().map(notify));
        }
        database.with_timeout(pooled.connection.run(last)).await?;
        let committed = database.with_timeout(pooled.connection.end("COMMIT")).await;
        topics.iter().for_each(|topic| database.signals.notify(topic));
        committed.map_err(|error| match error {
            DbError::Lost(cause) => DbError::OutcomeUnknown(cause),
            other => other,
        })?;
        pooled.give_back();
        if id.is_some() {
            database.purge_if_due();
        }
        Ok(())
    }

    async fn rollback(mut self: Box<Self>) {
        // After a timeout, the server may still run a statement. Closing the connection is safe.
        let rollback = self.pooled.connection.end("ROLLBACK");
        if let Ok(Ok(())) = tokio::time::timeout(Duration::from_secs(1), rollback).await {
            self.pooled.give_back();
        }
    }
}
