//! Handles on a database: statements as text, and prepared statements.
//!
//! Each call borrows a connection from the pool. So the next call cannot rely on the state of that
//! connection (transactions, temporary tables). For such state use [`Database::transaction`],
//! [`Database::begin`] or [`Database::session`]. A PRAGMA such as `foreign_keys = OFF` holds for
//! all later calls that this client sends to the leader for this database.
//!
//! A handle holds settings: read level, members that serve reads, time limit. It is cheap to clone,
//! so a clone can have settings for a single call.
//!
//! *Invariant*: a single statement that begins or ends a transaction is refused here. A script (a
//! text of several statements) may contain BEGIN or COMMIT, but only in `execute` and
//! `execute_batch`. Such a script could leave a transaction open, so the client closes the
//! connection afterwards.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::error::DriverError;
use super::last_writes::LastWrites;
use super::options::ReadFrom;
use super::retry::attempt::{CallEffect, unexpected};
use super::retry::call::Call;
use super::retry::op::Op;
use super::statements::statement_methods;
use super::types::rows::{ExecResult, RowOrigin, RowStream, Rows};
use super::{Client, sql};
use crate::wire::{DatabaseVersion, EXTENSION_VERSION_WATCH, Params, Request, Response};
use quire_base::{Freshness, ReadLevel, limits};

/// A handle on a database of a cluster. Cheap to clone.
///
/// ```no_run
/// # async fn example(shop: quire_client::Database) -> Result<(), quire_client::DriverError> {
/// #[derive(serde::Deserialize)]
/// struct Order {
///     item: String,
///     count: u32,
/// }
/// shop.execute("INSERT INTO orders VALUES (?, ?)", ("tea", 2)).await?;
/// let orders: Vec<Order> = shop.query_as("SELECT item, count FROM orders", ()).await?;
/// let row = shop.query_one("SELECT sum(count) AS total FROM orders", ()).await?;
/// let total: u32 = row.get("total")?;
/// # let _ = (orders, total); Ok(()) }
/// ```
#[derive(Clone)]
pub struct Database {
    pub(super) client: Client,
    name: Arc<str>,
    /// `None`: the level of the database.
    level: Option<ReadLevel>,
    staleness_max: Option<Duration>,
    from: ReadFrom,
    pub(super) timeout: Duration,
    /// Set only in the handle of a [`Session`](super::Session).
    pub(super) last_writes: Option<Arc<LastWrites>>,
}

debug_fields!(Database { name, level, from, timeout });

/// Properties of an SQL text, found without running it.
pub(super) struct SqlShape {
    pub(super) effect: CallEffect,
    /// True when a statement of the text begins or ends a transaction.
    pub(super) controls: bool,
}

impl SqlShape {
    pub(super) fn of(text: &str) -> SqlShape {
        let mut pieces = sql::pieces(text);
        let (first, second) = (pieces.next(), pieces.next());
        let controls = sql::pieces(text).any(|piece| sql::control(piece.text).is_some());
        let effect = match (first, second) {
            (_, Some(_)) => CallEffect::Script,
            (Some(piece), None) if sql::is_read_only(piece.text) => CallEffect::Read,
            _ => CallEffect::Write,
        };
        SqlShape { effect, controls }
    }
}

impl Database {
    pub(super) fn new(client: Client, name: &str) -> Database {
        Database {
            name: name.into(),
            level: None,
            staleness_max: None,
            from: client.inner.options.read_from,
            timeout: client.inner.options.call_timeout,
            last_writes: None,
            client,
        }
    }

    /// Returns the database's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Sets the read level. Without one, reads are linearizable unless `quire reads lease` has
    /// changed the level of the database.
    pub fn read_level(mut self, level: ReadLevel) -> Database {
        self.level = Some(level);
        self
    }

    /// Sets the members that serve reads.
    pub fn read_from(mut self, from: ReadFrom) -> Database {
        self.from = from;
        self
    }

    /// Sets the maximum age of the data that a local read may show. 0 allows any age.
    pub fn max_staleness(mut self, age: Duration) -> Database {
        self.staleness_max = (!age.is_zero()).then_some(age);
        self
    }

    /// Sets the time limit of each call.
    pub fn timeout(mut self, timeout: Duration) -> Database {
        self.timeout = timeout;
        self
    }

    /// Returns the client, which reaches the other databases and the members of the cluster.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the time limit of each call.
    pub fn call_timeout(&self) -> Duration {
        self.timeout
    }

    pub(super) fn call(&self, effect: CallEffect, opens_transaction: bool) -> Call<'_> {
        Call {
            database: Some(&self.name),
            level: self.level.map(|level| Freshness { level, staleness_max: self.staleness_max }),
            from: self.from,
            opens_transaction,
            last_writes: self.last_writes.as_deref(),
            ..self.client.call(effect, Instant::now() + self.timeout)
        }
    }

    statement_methods!(self: &Self, (sql), sql, 'static);

    async fn run_execute(&self, sql: &str, params: Params) -> Result<ExecResult, DriverError> {
        let shape = SqlShape::of(sql);
        // The pool would roll back a transaction that a script leaves open.
        if shape.controls
            && (shape.effect != CallEffect::Script || super::session::leaves_transaction(sql))
        {
            return Err(refuse_control());
        }
        self.execute_op(sql, &Op::Exec(sql.into(), params), shape).await
    }

    async fn execute_op(
        &self,
        sql: &str,
        op: &Op,
        shape: SqlShape,
    ) -> Result<ExecResult, DriverError> {
        let id = self.automatic_id(sql, shape.effect);
        let call = self.call(shape.effect, shape.controls).with_id(id.as_ref());
        let (_lent, response) = self.client.inner.run(call, op).await?;
        self.record_pragmas(sql, shape.effect, shape.controls);
        ExecResult::from_response(&response)
    }

    /// Records the PRAGMAs of `sql`, which has succeeded, for the other connections of the pool.
    fn record_pragmas(&self, sql: &str, effect: CallEffect, controls: bool) {
        if effect == CallEffect::Script || sql::Verb::of(sql) == sql::Verb::Pragma {
            self.client.inner.pool.settings.record(&self.name, sql, controls);
        }
    }

    pub(super) async fn run_query(&self, sql: &str, params: Params) -> Result<Rows, DriverError> {
        let effect = effect_without_control(sql)?;
        self.query_op(sql, &Op::Query(sql.into(), params), effect).await
    }

    async fn query_op(&self, sql: &str, op: &Op, effect: CallEffect) -> Result<Rows, DriverError> {
        let id = self.automatic_id(sql, effect);
        let call = self.call(effect, false).with_id(id.as_ref());
        let rows = self.client.inner.collect(call, op).await?;
        self.record_pragmas(sql, effect, false);
        Ok(rows)
    }

    pub(super) async fn run_stream(
        &self,
        sql: &str,
        params: Params,
    ) -> Result<RowStream<'static>, DriverError> {
        let call = self.call(effect_without_control(sql)?, false);
        let op = Op::Query(sql.into(), params);
        let (lent, first) = self.client.inner.run(call, &op).await?;
        self.record_pragmas(sql, call.effect, false);
        RowStream::new(RowOrigin::Owned(lent), &first, call.effect, self.timeout)
    }

    /// Runs any number of statements without parameters. If a statement fails, the changes of the
    /// earlier statements stay, unless the text wraps them in BEGIN and COMMIT.
    pub async fn execute_batch(&self, sql: &str) -> Result<ExecResult, DriverError> {
        self.execute(sql, ()).await
    }

    /// Waits until the database has another version than `seen`, and returns that version. Uses
    /// one connection, and runs no SQL. Start with the default version, read what you need, and
    /// call again with the result: then no commit is missed.
    ///
    /// The wait has no time limit while a leader answers.
    pub async fn changed(&self, seen: DatabaseVersion) -> Result<DatabaseVersion, DriverError> {
        let op = Op::Plain(Request::Watch { database: 0, seen });
        loop {
            let mut call = self.call(CallEffect::Read, false);
            (call.from, call.version_min) = (ReadFrom::Leader, EXTENSION_VERSION_WATCH);
            call.deadline += limits::WATCH_WAIT_MAX;
            match self.client.inner.run(call, &op).await? {
                (_lent, Response::WatchOk(version)) if version == seen => {}
                (_lent, Response::WatchOk(version)) => return Ok(version),
                _ => return Err(unexpected("no version")),
            }
        }
    }

    /// Prepares one statement.
    pub async fn prepare(&self, sql: &str) -> Result<Statement, DriverError> {
        let effect = effect_without_control(sql)?;
        let sql = Arc::<str>::from(sql);
        let call = self.call(CallEffect::Read, false);
        let op = Op::Prepare(sql.clone());
        match self.client.inner.run(call, &op).await? {
            (_lent, Response::Stmt { params, .. }) => {
                Ok(Statement { database: self.clone(), sql, params, effect })
            }
            _ => Err(unexpected("no statement")),
        }
    }
}

/// Returns the effect of `sql`. Refuses a text that begins or ends a transaction.
pub(super) fn effect_without_control(sql: &str) -> Result<CallEffect, DriverError> {
    let shape = SqlShape::of(sql);
    if shape.controls { Err(refuse_control()) } else { Ok(shape.effect) }
}

fn refuse_control() -> DriverError {
    let text = "BEGIN, COMMIT and the like need a begin(), a transaction() or a session()";
    DriverError::Invalid(text.to_owned())
}

/// A prepared statement. Each connection of the pool prepares the statement when it first runs it.
#[derive(Clone, Debug)]
pub struct Statement {
    database: Database,
    sql: Arc<str>,
    params: u64,
    effect: CallEffect,
}

impl Statement {
    /// Returns the statement's SQL text.
    pub fn sql(&self) -> &str {
        &self.sql
    }

    /// Returns the number of the statement's parameters.
    pub fn parameters(&self) -> u64 {
        self.params
    }

    statement_methods!(self: &Self, (), &self.sql, 'static);

    async fn run_execute(&self, params: Params) -> Result<ExecResult, DriverError> {
        let op = Op::ExecPrepared(self.sql.clone(), params);
        let shape = SqlShape { effect: self.effect, controls: false };
        self.database.execute_op(&self.sql, &op, shape).await
    }

    async fn run_query(&self, params: Params) -> Result<Rows, DriverError> {
        let op = Op::QueryPrepared(self.sql.clone(), params);
        self.database.query_op(&self.sql, &op, self.effect).await
    }

    async fn run_stream(&self, params: Params) -> Result<RowStream<'static>, DriverError> {
        let op = Op::QueryPrepared(self.sql.clone(), params);
        let call = self.database.call(self.effect, false);
        let (lent, first) = self.database.client.inner.run(call, &op).await?;
        self.database.record_pragmas(&self.sql, self.effect, false);
        RowStream::new(RowOrigin::Owned(lent), &first, self.effect, self.database.timeout)
    }
}
