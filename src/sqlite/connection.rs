//! SQLite connections on the virtual file system. They prepare, bind and step statements, cancel
//! them, and report errors with SQLite's own codes and texts.
//!
//! One thread at a time uses a connection. A connection is not a session: `member` decides which
//! connection a session uses.
//!
//! A statement enters by [`Connection::execute`], and continues here in `step_numbered`, `prepare`
//! and `step`. Each submodule adds one feature, such as idempotent requests (`once`) or the
//! recording of a transaction for its replay (`transcript`).
//!
//! *Invariant*: before a call returns, its statement is stepped to its end or reset. The exception
//! is a query from [`Connection::open_query`]. So a lock outlives a call only while a transaction
//! or such a query is open.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::time::Duration;

use rusqlite::{TransactionState, ffi};

use quire_base::memory::Account;
use quire_base::phrases::NOT_AUTHORIZED;
use quire_base::sql::{self, Verb};
use quire_base::threads::check_may_block;
use quire_base::{Permission, limits};
use quire_client::wire::{Value, ValueRef};
use quire_schema::vector_index::CreateIndex;
use quire_store::pages::PagesError;

mod batch;
mod changes;
mod client_functions;
mod commit_veto;
mod concurrent;
mod counters;
mod cursor;
mod erasure;
mod error;
pub(crate) mod foreign_keys;
mod imported;
mod invocation;
mod lost_rows;
mod migration;
mod once;
mod open;
mod results;
mod rows;
mod schema;
pub(crate) mod statistics;
mod whole;
mod writes;

use super::guard::{AuthorizerFindings, Guard, defines_reserved};
use super::heap::{self, Heap};
use super::inputs::Inputs;
use super::link::{DatabaseView, PublishedDelta, ReadVersion, VfsLink};
use super::query::{CachedStatement, Statement, StatementCache};
use super::stop::{Cancel, StopCheck, TimeLimit};
use super::temp::TempSpace;
use super::{SqlText, pragma, tokens, vfs};
use changes::ChangeRecorder;
use commit_veto::CommitVeto;
use concurrent::targets::Numbering;
use concurrent::transcript::Transcriber;
use counters::SeededCounters;
use cursor::Cursor;
use error::{rewound, with_cause};
use foreign_keys::KeyRules;
use lost_rows::LostRows;
use rows::{WatchedSink, send_columns, step_all};

pub use batch::BatchStatement;
pub(crate) use changes::CHANGES_TABLES;
pub(crate) use concurrent::replay::{OtherWriters, ReplayResult};
pub use error::SqlError;
pub use imported::AllRows;
pub use invocation::{Invocation, InvokedSql, StepBudget};
pub(crate) use once::ID_TABLES;
pub(crate) use once::RequestClock;
pub use once::{OnceRequest, Retention};
pub use results::{ExecSummary, ExtraParams, SessionCounters};
pub(crate) use rows::Column;
pub use rows::{Columns, Delivery, RowSink};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatementInfo {
    pub readonly: bool,
    pub explain: bool,
    /// Highest parameter number.
    pub parameters: usize,
    pub columns: usize,
    /// True when the statement cannot run on a connection that several sessions share. If a shared
    /// connection described such a statement, all other fields have their default values.
    pub needs_own_connection: bool,
}

#[derive(Clone)]
pub struct ConnectionOptions {
    pub view: DatabaseView,
    /// True when several sessions use the connection.
    pub shared: bool,
    pub transaction_bytes_max: u64,
    /// Size of SQLite's page cache, in KiB.
    pub cache_kib: u32,
    pub space: Arc<TempSpace>,
    /// Time limit of a statement. `None`: no limit.
    pub time_limit: Option<TimeLimit>,
    pub requests: Arc<RequestClock>,
}

pub struct Connection {
    /// The open query. Declared before `raw`, so that its statement is finalized before the SQLite
    /// connection is closed.
    cursor: RefCell<Option<Cursor>>,
    /// Declared before `raw` for the same reason.
    statements: RefCell<StatementCache>,
    raw: rusqlite::Connection,
    /// Declared after `raw`, because SQLite has its address.
    recorder: ChangeRecorder,
    /// Declared after `raw` for the same reason.
    numbering: Numbering,
    transcriber: Transcriber,
    heap: Heap,
    /// Account that is charged for the connection's memory while no client uses the connection.
    idle: Option<Arc<Account>>,
    link: Arc<VfsLink>,
    guard: Arc<Guard>,
    space: Arc<TempSpace>,
    stop: Arc<StopCheck>,
    requests: Arc<RequestClock>,
    counters: Arc<SeededCounters>,
    /// Counters after the last statement. `None` if that statement was read-only or did not run.
    last_write: Cell<Option<ExecSummary>>,
    /// Set once a client's statement has made a full scan of a table or an index.
    has_scanned: Cell<bool>,
    commit_veto: CommitVeto,
    statistics: statistics::PlannerStatistics,
    /// SQLite's `PRAGMA schema_version` that the cached statements were prepared on.
    schema_version: AtomicI64,
    /// A schema version, and true if that schema has the conflict rule FAIL.
    fail_in_schema: Cell<Option<(i64, bool)>>,
    /// Set once the node has turned `PRAGMA secure_delete` on.
    has_secure_delete: Cell<bool>,
    key_rules: RefCell<Option<KeyRules>>,
    lost_rows: LostRows,
    client_functions: RefCell<Vec<client_functions::Signature>>,
}

/// Adds an entry to one of a connection's caches. A full cache starts again from empty.
fn insert_bounded<K: Ord, V>(cache: &RefCell<BTreeMap<K, V>>, max: usize, key: K, value: V) {
    let mut cache = cache.borrow_mut();
    if cache.len() == max {
        cache.clear();
    }
    cache.insert(key, value);
}

impl Connection {
    /// From now on, charges this connection for the memory and temporary files that SQLite uses on
    /// the current thread.
    #[inline]
    fn enter(&self) {
        self.space.enter();
        self.heap.enter();
    }

    /// Like [`Connection::enter`], and clears what the VFS and the authorizer have recorded about
    /// the previous statement.
    #[inline]
    fn begin_statement(&self) {
        self.enter();
        self.link.begin_statement();
        self.guard.begin();
    }

    /// Sets the account that is charged for the connection's memory while no client uses it.
    pub(crate) fn with_idle_account(mut self, account: &Arc<Account>) -> Connection {
        self.heap.charge(Some(account));
        self.idle = Some(account.clone());
        self
    }

    /// Gives the connection to a client. From now on, its memory is charged to `account`, and its
    /// statements are checked against `permission`.
    pub fn lend(&self, account: &Arc<Account>, permission: Permission) {
        self.guard.set_permission(permission);
        self.has_scanned.set(false);
        self.heap.charge(Some(account));
    }

    /// Stops charging the connection's memory to the client. Frees SQLite's page cache if the idle
    /// connections together use too much memory.
    pub(crate) fn mark_idle(&self) {
        self.heap.charge(self.idle.as_ref());
        if self.idle.as_ref().is_some_and(|idle| idle.exceeds_idle_share()) {
            self.release_cache();
        }
    }

    fn release_cache(&self) {
        if let Err(error) = self.raw.release_memory() {
            tracing::debug!(%error, "cannot release the cache of a connection");
        }
    }

    pub fn link(&self) -> &Arc<VfsLink> {
        &self.link
    }

    /// True when no transaction is open.
    #[inline]
    pub fn is_autocommit(&self) -> bool {
        self.raw.is_autocommit()
    }

    /// True when the open transaction writes to the database itself, not only to temp tables.
    pub(crate) fn is_writing(&self) -> bool {
        matches!(self.raw.transaction_state(Some("main")), Ok(TransactionState::Write))
    }

    /// Returns `total_changes()` of this connection alone.
    pub fn total_changes(&self) -> u64 {
        self.raw.total_changes()
    }

    pub fn findings(&self) -> AuthorizerFindings {
        self.guard.findings()
    }

    /// True once a client may have left a setting or a temporary object on this connection.
    pub(crate) fn has_client_state(&self) -> bool {
        self.guard.has_client_state()
    }

    pub fn take_read_version(&self) -> Option<ReadVersion> {
        self.link.take_read_version()
    }

    pub fn take_published(&self) -> Vec<PublishedDelta> {
        let published = self.link.take_published();
        self.announce_statistics(&published);
        published
    }

    /// Prepares `sql`, calls `with` on the statement, and then caches the statement. A statement
    /// that changes the connection's state is not cached, because most PRAGMAs take effect while
    /// they are prepared.
    fn with_prepared<T>(
        &self,
        sql: SqlText<'_>,
        with: impl FnOnce(&mut Statement) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let mut prepared = self.prepare(sql)?;
        let acts_when_prepared = self.guard.pins_connection();
        let result = with(&mut prepared.statement);
        if !acts_when_prepared {
            self.statements.borrow_mut().put(prepared);
        }
        result
    }

    /// Takes a client's statement from the cache, or compiles it. Fails if the client may not run
    /// it.
    fn prepare(&self, sql: SqlText<'_>) -> Result<CachedStatement, SqlError> {
        let text = self.before_statement(sql)?;
        let cached = self.statements.borrow_mut().take(&text).filter(|it| it.is_reusable);
        let prepared = match cached {
            Some(cached) => cached,
            None => self.compile(SqlText::new(&text))?,
        };

        // The cache serves all users of the connection, so each use needs this check.
        if !self.guard.allows(prepared.needed) {
            return Err(SqlError::new(ffi::SQLITE_AUTH, "not authorized"));
        }
        Ok(prepared)
    }

    /// Lets SQLite prepare `sql`, and finds out which permission the statement needs.
    fn compile(&self, sql: SqlText<'_>) -> Result<CachedStatement, SqlError> {
        let is_check = pragma::checks_integrity(sql);
        if is_check {
            self.prepare_for_check()?;
        }

        // Preparing may load the schema and the statistics of ANALYZE. If the budget of steps
        // interrupted that, SQLite would silently keep incomplete statistics.
        let prepare = |sql: &str| self.stop.uncounted(|| Statement::prepare(&self.raw, sql));
        let statement = prepare(sql.text)?;
        self.refuse_client_functions(sql)?;

        let is_valid = |sql: &str| match prepare(sql) {
            Ok(_) => Ok(true),
            Err(error) if error.code == ffi::SQLITE_ERROR => Ok(false),
            Err(error) => Err(error),
        };
        let needed = self.guard.needed(sql, statement.is_readonly(), is_valid)?;
        let mut prepared = CachedStatement::new(sql.text, statement, needed);
        prepared.is_reusable = !is_check;
        Ok(prepared)
    }

    /// Prepares the connection for the next client statement. Returns the text to prepare.
    fn before_statement<'a>(&self, sql: SqlText<'a>) -> Result<Cow<'a, str>, SqlError> {
        self.begin_statement();
        self.last_write.set(None);

        // After a rewind, SQLite may have cached an uncommitted schema. The read is recorded first,
        // so a rewind either fails the check or drops the version that the answer waits for.
        self.link.record_schema_read(sql);
        self.check_valid()?;
        if self.is_autocommit() {
            self.numbering.mark_schema_settled();
        }
        self.refresh_statistics()?;
        self.refresh_schema(sql)?;
        self.watch_lost_rows(sql)?;

        if sql.verb == Verb::Select {
            return Ok(Cow::Borrowed(sql.text));
        }
        self.update_capture_hook(sql)?;
        self.check_and_rewrite(sql)
    }

    /// Refuses a statement if its text alone breaks a rule. Returns the text to prepare.
    fn check_and_rewrite<'a>(&self, sql: SqlText<'a>) -> Result<Cow<'a, str>, SqlError> {
        let text = sql.text;
        match sql.verb {
            Verb::Begin if let Some(word) = sql::concurrent_word(text) => {
                // SQLite has no BEGIN CONCURRENT, and the session has already acted on that word.
                // DEFERRED replaces it, so that `BEGIN CONCURRENT IMMEDIATE` stays a syntax error.
                let rest = &text[tokens::offset(text, word) + word.len()..];
                return Ok(Cow::Owned(format!("BEGIN DEFERRED{rest}")));
            }
            Verb::Create | Verb::Alter => {
                if defines_reserved(text) && self.guard.permission() != Permission::Node {
                    self.guard.record_denial("a definition with a reserved name (_quire_...)");
                    return Err(SqlError::new(ffi::SQLITE_AUTH, "not authorized"));
                }
                if let Some(index) = CreateIndex::parse(text) {
                    // This may load the schema, which the budget of steps must not interrupt.
                    return Ok(Cow::Owned(self.stop.uncounted(|| index.for_sqlite(&self.raw))?));
                }
            }
            Verb::Analyze => self.statistics.mark_if_analyzing(sql),
            // EXPLAIN does not keep a PRAGMA from taking effect.
            Verb::Pragma | Verb::Explain => return self.rewrite_pragma(sql),
            _ => {}
        }
        Ok(Cow::Borrowed(text))
    }

    /// Carries out the PRAGMAs that the node handles itself. Returns the text to prepare.
    fn rewrite_pragma<'a>(&self, sql: SqlText<'a>) -> Result<Cow<'a, str>, SqlError> {
        let text = sql.text;
        if let Some(instead) = self.switch_foreign_keys(text)? {
            return Ok(Cow::Borrowed(instead));
        }
        if let Some(instead) = self.declare_client_function(text)? {
            return Ok(Cow::Borrowed(instead));
        }
        self.statistics.mark_if_analyzing(sql);
        if let Some(widened) = self.widen_optimize(text)? {
            return Ok(Cow::Owned(widened));
        }
        if let Some(instead) = self.handle_secure_delete(text) {
            return Ok(Cow::Borrowed(instead));
        }
        let Some(replaced) = pragma::replace(text) else { return Ok(Cow::Borrowed(text)) };
        if let Some(timeout) = replaced.busy_timeout {
            self.guard.record_busy_timeout(timeout);
            self.set_busy_timeout(timeout)?;
        }
        Ok(replaced.sql)
    }

    /// Sets the value that `PRAGMA busy_timeout` returns. SQLite itself never waits for a lock:
    /// sessions wait for the write slot instead.
    pub(crate) fn set_busy_timeout(&self, timeout: Duration) -> Result<(), SqlError> {
        Ok(self.raw.busy_timeout(timeout)?)
    }

    /// Fails if a rewind dropped a version that this connection has seen. The connection is then
    /// useless: every statement answers SQLITE_IOERR.
    #[inline]
    pub fn check_valid(&self) -> Result<(), SqlError> {
        if self.link.was_rewound() { Err(rewound()) } else { Ok(()) }
    }

    /// Prepares `sql` without running it, and returns what SQLite knows about it.
    pub fn describe(&self, sql: &str) -> Result<StatementInfo, SqlError> {
        let described = self.with_prepared(SqlText::new(sql), |statement| {
            Ok(StatementInfo {
                readonly: statement.is_readonly(),
                explain: statement.is_explain(),
                parameters: statement.parameters(),
                columns: statement.column_count(),
                needs_own_connection: self.guard.findings().needs_own_connection,
            })
        });

        described.or_else(|error| {
            let findings = self.guard.findings();
            let needs_own_connection = findings.needs_own_connection;
            // On a shared connection, the guard refuses a statement that needs the session's own
            // connection. That refusal is a result here, not an error. The guard's findings
            // identify it, because SQLite's error code depends on what was refused.
            if self.guard.is_shared() && needs_own_connection && findings.denied.is_none() {
                return Ok(StatementInfo { needs_own_connection, ..StatementInfo::default() });
            }
            Err(self.add_details(error))
        })
    }

    /// Gives the columns of a statement to `sink`, without running the statement.
    pub(crate) fn describe_columns(
        &self,
        sql: &str,
        sink: &mut dyn RowSink,
    ) -> Result<(), SqlError> {
        let described =
            self.with_prepared(SqlText::new(sql), |statement| send_columns(statement, sink));
        described.map(drop).map_err(|error| self.add_details(error))
    }

    pub(crate) fn set_last_insert_rowid(&self, rowid: i64) {
        vfs::set_last_insert_rowid(&self.raw, rowid);
    }

    /// Runs one statement, and cleans up if it has ended the transaction.
    fn prepare_and_step(
        &self,
        sql: SqlText<'_>,
        params: &[Value],
        extra_params: ExtraParams,
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        check_may_block();
        let ran = self.step_numbered(sql, params, extra_params, sink);
        self.clean_up_if_autocommit();

        let ran = ran.map_err(|error| self.add_details(error));
        if ran.as_ref().is_err_and(|error| error.primary() == ffi::SQLITE_FULL) {
            self.shrink_temporary_databases();
        }
        ran
    }

    /// Frees the disk space that a failed write has left in temporary databases. SQLite rolls such
    /// a file back only at its next use, and until then the full disk would stop all other writers.
    fn shrink_temporary_databases(&self) {
        if !self.has_client_state() {
            return;
        }
        // The index 0 is `main`.
        for name in (1..).map_while(|index| self.raw.db_name(index).ok()) {
            let read = format!("PRAGMA {}.schema_version", tokens::quoted(&name));
            if let Err(error) = self.unguarded(|| self.raw.query_row(&read, [], |_| Ok(()))) {
                tracing::debug!(%error, "cannot roll a temporary database back");
            }
        }
    }

    /// If no transaction is open, drops the transcript and the reserved rowids of the last one.
    pub(crate) fn clean_up_if_autocommit(&self) {
        if self.is_autocommit() {
            self.end_transcript();
            self.numbering.end_transaction();
            self.end_lost_rows();
        }
    }

    /// Runs a statement. First assigns its rowids and adds it to the transcript, if needed.
    fn step_numbered(
        &self,
        sql: SqlText<'_>,
        params: &[Value],
        extra_params: ExtraParams,
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        let mut numbered = self.assign_rowids(sql, params)?;
        let is_recorded = self.transcriber.add_step(sql, params, extra_params, numbered.as_mut());
        let sql = numbered.as_ref().map_or(sql, |numbered| SqlText::new(&numbered.sql));

        if is_recorded {
            // The transcript supplies the rowids, with the statement's other inputs.
            let step =
                |sink: &mut dyn RowSink| self.step_text(sql, params, extra_params, sink).map(Some);
            let ran = self.transcriber.run_step(sink, self, step)?;
            Ok(ran.unwrap_or_default())
        } else if let Some(numbered) = &numbered {
            let mut inputs = Inputs::new(Some(numbered.first_rowid));
            inputs.supply(|| self.step_text(sql, params, extra_params, sink))
        } else {
            self.step_text(sql, params, extra_params, sink)
        }
    }

    /// Prepares and steps exactly this text.
    fn step_text(
        &self,
        sql: SqlText<'_>,
        params: &[Value],
        extra_params: ExtraParams,
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        let step =
            |statement: &mut Statement| self.step(sql, statement, params, extra_params, sink);
        if sql.control().is_some() {
            // A client that has used up its memory must still be able to end its transaction.
            heap::unlimited(|| self.with_prepared(sql, step))
        } else {
            self.protecting_child_rows(sql, || self.with_prepared(sql, step))
        }
    }

    /// Binds the parameters of a prepared statement, and steps it to its end.
    fn step(
        &self,
        sql: SqlText<'_>,
        statement: &mut Statement,
        params: &[Value],
        extra_params: ExtraParams,
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        let parameters = statement.parameters();
        if extra_params == ExtraParams::Refused && params.len() > parameters {
            return Err(SqlError::new(ffi::SQLITE_ERROR, "bind parameters"));
        }

        // Concurrent transactions need to know what the holder of the slot does: see
        // `concurrent/order.rs`.
        self.report_statement(sql, params)?;
        let ran = statement.with_params(params, |statement| self.step_bound(sql, statement, sink));
        self.record_scan(statement);
        if let Some(reporter) = &self.numbering.reporter
            && (ran.is_err() || sql.verb == Verb::Rollback)
        {
            reporter.mark_undone();
            if ran.as_ref().is_err_and(|error| error.primary() == ffi::SQLITE_CONSTRAINT) {
                // The error reveals a row to the client, but the statement's footprint (the tables
                // and rows that it uses) does not list that row.
                reporter.report_statement(None, &[]);
            }
        }

        Ok(ExecSummary { parameters: parameters.min(params.len()), ..ran? })
    }

    /// Steps a statement that has its parameters. A write gets the safeguards that it needs.
    fn step_bound(
        &self,
        sql: SqlText<'_>,
        statement: &mut Statement,
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        if statement.is_readonly() {
            // SQLite counts COMMIT as read-only, so this branch can commit a transaction too.
            let (columns, rows) = self.ok_if_committed(step_all(statement, sink))?;
            return Ok(ExecSummary { columns, rows, ..ExecSummary::default() });
        }

        if !sql.verb.counts_changes() && sql.verb != Verb::Begin {
            self.numbering.mark_schema_changed();
        }
        self.ensure_secure_delete(sql)?;
        let step = || {
            if self.is_captured(sql) {
                self.step_recorded(sql, statement, sink)
            } else {
                self.step_writing(sql, statement, sink)
            }
        };
        self.tracking_lost_rows(sql, || self.refusing_uncertain_actions(sql.text, step))
    }

    /// Turns an error after the commit into success. SQLite can run out of memory or temporary
    /// space after the VFS has published the transaction. The error does not undo the commit.
    fn ok_if_committed<T: Default>(&self, stepped: Result<T, SqlError>) -> Result<T, SqlError> {
        match stepped {
            Err(error) if error.may_roll_back() && self.link.has_committed() => {
                tracing::debug!(%error,
                    "SQLite failed after a commit; the transaction is committed");
                Ok(T::default())
            }
            stepped => stepped,
        }
    }

    /// Takes the counters after the last statement, even if it failed. `None` if that statement was
    /// read-only or did not run.
    pub(crate) fn take_last_write(&self) -> Option<ExecSummary> {
        self.last_write.take()
    }

    fn record_scan(&self, statement: &mut Statement) {
        if statement.take_has_scanned() {
            self.has_scanned.set(true);
        }
    }

    /// Returns true if a statement has made a full scan since the last call.
    pub(crate) fn take_has_scanned(&self) -> bool {
        self.has_scanned.take()
    }

    pub fn is_shared(&self) -> bool {
        self.guard.is_shared()
    }

    /// Runs the node's internal SQL, without the checks that `guard.rs` applies to clients' SQL.
    fn execute_internal(&self, sql: &str) -> Result<(), SqlError> {
        Ok(self.unguarded(|| self.raw.execute_batch(sql))?)
    }

    /// Runs `work` without the guard's checks, and without the client's limit of memory.
    fn unguarded<T>(&self, work: impl FnOnce() -> T) -> T {
        self.enter();
        self.guard.set_internal(true);
        let done = heap::unlimited(work);
        self.guard.set_internal(false);
        done
    }

    /// Rolls the open transaction back, if there is one. If that fails, the transaction stays open.
    pub fn roll_back(&self) {
        if !self.raw.is_autocommit()
            && let Err(error) = self.execute_internal("ROLLBACK")
        {
            tracing::debug!(%error, "a rollback failed");
        }
        self.clean_up_if_autocommit();
    }

    /// Adds details to `error`: the database file's error, the exceeded memory limit, or the action
    /// that the guard refused.
    fn add_details(&self, error: SqlError) -> SqlError {
        let mut error = with_cause(&self.link, error);
        if error.primary() == ffi::SQLITE_NOMEM
            && let Some(exhausted) = self.heap.take_refused()
        {
            error.message = exhausted.to_string();
        }
        if self.link.take_too_large() && error.primary() == ffi::SQLITE_FULL {
            error.message = format!("{error}: {}", quire_base::phrases::TOO_LARGE);
        }

        if let Some(cause @ (PagesError::Refused(_) | PagesError::SnapshotTooOld)) =
            error.cause.as_deref()
        {
            error.message = cause.to_string();
        }

        if error.code == ffi::SQLITE_CONSTRAINT_COMMITHOOK {
            error = SqlError::new(ffi::SQLITE_CONSTRAINT_FOREIGNKEY, &self.commit_veto.reason());
        }

        if let Some(what) = self.guard.findings().denied {
            // SQLite reports a refused function with a different code and text than a refused
            // action. The client gets the same code for both.
            error.code = ffi::SQLITE_AUTH;
            error.message = format!("{NOT_AUTHORIZED}{what}");
        }
        error
    }
}
