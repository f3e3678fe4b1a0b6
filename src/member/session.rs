//! One client's session with one database.
//!
//! A statement runs on one of three SQLite connections: a *reader* from the pool, the connection of
//! the write slot, or the session's *own* connection. A session has its own connection while a
//! transaction is open. It keeps that connection afterwards if the client has set state on it (a
//! temp table, `PRAGMA foreign_keys = ..`).
//!
//! `Session::run` chooses among them. It continues in `reader.rs`, in `Session::run_in_slot`, or in
//! `own.rs`. For a concurrent transaction, begin with `replay.rs`.
//!
//! Each answer leaves through `exit.rs`. It waits there until the versions that its statements have
//! read or made are applied (`dependencies.rs`). If such a version is dropped instead, an error
//! replaces the answer.
//!
//! A query writes its rows to a *sink* ([`RowSink`]). A large result is read in *slices*, each of
//! which fills the sink. [`Session::query`] returns [`QueryAnswer::More`] when the sink is full,
//! and [`Session::next_rows`] reads the next slice. Between slices no thread is held.
//!
//! *Invariant*: no answer leaves before its versions are applied. Only the holder of the write slot
//! can use the slot's connection.

mod batch;
mod client_transaction;
mod contention;
mod departure;
mod dependencies;
mod describe;
mod exit;
mod foreign_keys;
mod idle;
mod no_rows;
mod offload;
mod once;
mod own;
mod private_copy;
mod reader;
mod replay;
mod route;
mod slot;
mod usage;
mod work;

use std::sync::Arc;
use std::time::Duration;

use crate::sqlite::connection::SessionCounters;
use crate::sqlite::{
    Cancel, Connection, ExecSummary, ExtraParams, OnceRequest, RowSink, SqlText, Value,
};
use quire_base::memory::Account;
use quire_base::sql::{self, Verb};
use quire_base::{Freshness, Permission, limits};
use quire_schema::nodes::BACKGROUND_UPDATE;

use super::database::{BorrowedConnection, Database};
use super::databases::queue::WriterKind;
use super::executor::InlinePermit;
use super::leader::drain::OpenTransaction;
use super::write::SlotGuard;
use super::{Failure, Member};
pub(crate) use client_transaction::ended_because;
use client_transaction::{ClientTransaction, RequestEnding};
use contention::Contention;
pub(crate) use contention::Lookahead;
use dependencies::{Dependencies, UsedVersions};
use exit::{AnswerMode, Draft, DraftResult};
use foreign_keys::ForeignKeyState;
use no_rows::NoRows;
use once::OnceTransaction;
pub(crate) use private_copy::PrivateCopy;
use route::Route;
pub(crate) use usage::StatementCost;
use work::Work;
pub(crate) use work::shape_of;

/// Start of the reason for the rollback of a transaction that has blocked others for too long.
pub const WAITED_TOO_LONG: &str = quire_base::phrases::WAITED_TOO_LONG;

/// Answer to a query, with the sink that holds its rows.
pub enum QueryAnswer<S> {
    Done(ExecSummary, S),
    /// The sink is full, and more rows follow.
    More(S),
}

/// Result of trying a statement on one kind of connection.
enum RouteResult<S> {
    Finished(Draft<QueryAnswer<S>>),
    /// The statement has not run: SQLite says that it needs another connection.
    Elsewhere(Route, Box<Work<S>>),
}

/// A session's own connection. `borrowed` is declared first, so that a drop closes the connection
/// before it releases the slot.
struct OwnConnection {
    borrowed: BorrowedConnection,
    slot: Option<SlotGuard>,
}

impl OwnConnection {
    #[inline]
    fn connection(&self) -> &Connection {
        &self.borrowed.connection
    }
}

/// Connection of a query that has more rows.
enum QueryConnection {
    Pooled(BorrowedConnection),
    /// The session's own connection.
    Session,
}

pub struct Session {
    /// Number that identifies the session in `quire sessions`, or 0 if the session has no number.
    number: u64,
    member: Arc<Member>,
    database: Arc<Database>,
    level: Freshness,
    permission: Permission,
    account: Arc<Account>,
    counters: SessionCounters,
    own: Option<OwnConnection>,
    /// Set while the own connection has state that outlives a transaction.
    has_client_state: bool,
    foreign_keys: ForeignKeyState,
    /// True if the session belongs to the schema gate, which runs migrations.
    is_gate: bool,
    /// Set by [`Session::mark_single_request`].
    is_single_request: bool,
    busy_timeout: Duration,
    answers: AnswerMode,
    dependencies: Dependencies,
    /// On whose behalf the running statement waits for the write slot.
    writer: WriterKind,
    client_transaction: ClientTransaction,
    /// Makes a stopping leader wait for the open transaction.
    drain_guard: Option<OpenTransaction>,
    /// Set after state of the client (temp tables, pragmas) was lost with its connection.
    state_lost: bool,
    /// State of BEGIN CONCURRENT transactions, and of their conflicts.
    contention: Contention,
    /// Set after a slow statement in the open transaction. Its replay and its COMMIT may be slow
    /// too, so they run on a thread for SQL.
    is_long: bool,
    /// Set while the open transaction has no time limits.
    is_exempt: bool,
    reading: Option<QueryConnection>,
    /// Request id of the running or next statement. The id lets the node detect a client's retry.
    request: Option<OnceRequest>,
    /// Request id of the open transaction.
    once: Option<OnceTransaction>,
    usage: StatementCost,
}

impl Session {
    /// Creates a session with linearizable reads and the permission `Admin`.
    pub fn new(member: Arc<Member>, database: Arc<Database>) -> Session {
        let account = member.memory().open_account();
        Session::with(member, database, Permission::Admin, account)
    }

    /// Creates a session with linearizable reads. Its memory is charged to `account`.
    pub fn with(
        member: Arc<Member>,
        database: Arc<Database>,
        permission: Permission,
        account: Arc<Account>,
    ) -> Session {
        let busy_timeout = member.config().timeouts.busy;
        Session {
            number: 0,
            member,
            database,
            level: Freshness::default(),
            permission,
            account,
            counters: SessionCounters::default(),
            own: None,
            has_client_state: false,
            foreign_keys: ForeignKeyState::default(),
            is_gate: false,
            is_single_request: false,
            busy_timeout,
            answers: AnswerMode::Sent,
            dependencies: Dependencies::default(),
            writer: WriterKind::Client,
            client_transaction: ClientTransaction::default(),
            drain_guard: None,
            state_lost: false,
            contention: Contention::default(),
            is_long: false,
            is_exempt: false,
            reading: None,
            request: None,
            once: None,
            usage: StatementCost::default(),
        }
    }

    /// Counts all later commits as those of a schema gate.
    pub(crate) fn mark_as_gate(&mut self) {
        self.is_gate = true;
    }

    /// Sets the permission for all later statements. A session with `Read` never gets the write
    /// slot. If it has the slot, its transaction is rolled back.
    pub fn set_permission(&mut self, permission: Permission) {
        self.permission = permission;

        let writes = |own: &OwnConnection| own.slot.is_some() || own.connection().is_writing();
        if permission == Permission::Read && self.own.as_ref().is_some_and(writes) {
            self.expire("its user may no longer write");
        }

        if let Some(connection) = self.own_connection() {
            if permission == Permission::Read {
                // Stop recording the statements: their replay would take the write slot.
                connection.end_transcript();
            }
            connection.lend(&self.account, permission);
        }
    }

    /// True when the client has begun a transaction and not ended it. The node may have rolled that
    /// transaction back.
    pub fn client_has_transaction(&self) -> bool {
        !self.client_transaction.is_none()
    }

    /// Returns the name under which the session has opened its database.
    pub fn name(&self) -> &quire_base::DatabaseName {
        self.database.name()
    }

    pub fn database_id(&self) -> quire_base::DatabaseId {
        self.database.store().id()
    }

    pub(crate) fn database(&self) -> &Arc<Database> {
        &self.database
    }

    /// Returns what the statements have cost since the last call.
    pub(crate) fn take_usage(&mut self) -> StatementCost {
        std::mem::take(&mut self.usage)
    }

    pub(crate) fn set_number(&mut self, number: u64) {
        self.number = number;
    }

    pub fn set_level(&mut self, level: impl Into<Freshness>) {
        self.level = level.into();
    }

    /// Marks the session as one request, which is one transaction without a BEGIN of the client. A
    /// failed [`Session::query`] then changes nothing, even with ON CONFLICT FAIL.
    pub(crate) fn mark_single_request(&mut self) {
        self.is_single_request = true;
    }

    /// Announces the statements of a request that the caller runs one by one.
    pub(crate) fn set_lookahead(&mut self, lookahead: Lookahead) {
        self.contention.lookahead = lookahead;
    }

    pub(crate) fn permission(&self) -> Permission {
        self.permission
    }

    #[inline]
    fn own_connection(&self) -> Option<&Connection> {
        self.own.as_ref().map(OwnConnection::connection)
    }

    /// Returns the write slot, if the session holds it with its own connection.
    fn own_slot(&self) -> Option<&SlotGuard> {
        self.own.as_ref()?.slot.as_ref()
    }

    /// True when SQLite has an open transaction for this session.
    pub fn in_transaction(&self) -> bool {
        self.own_connection().is_some_and(|connection| !connection.is_autocommit())
    }

    pub fn holds_write_slot(&self) -> bool {
        self.own_slot().is_some()
    }

    /// True if the connection's state was lost, so the client must open the database again. False
    /// while no database has the name, because opening would create a dropped one again.
    pub(crate) fn has_lost_state(&self) -> bool {
        self.state_lost && self.member.catalog().by_name(self.database.name()).is_some()
    }

    /// Removes the time limits of the open transaction, and lets other writers wait for it. Returns
    /// true if a transaction is open, and the client may migrate the schema.
    pub(crate) fn exempt_transaction(&mut self) -> bool {
        self.is_exempt = self.in_transaction() && self.permission >= Permission::Schema;
        if let Some(slot) = self.own_slot().filter(|_| self.is_exempt) {
            slot.begin_migration();
        }
        self.is_exempt
    }

    /// Rolls the open transaction back. The client gets errors until it ends the transaction, too.
    /// Returns true if a transaction was open.
    pub fn expire(&mut self, why: &str) -> bool {
        if !self.in_transaction() {
            return false;
        }

        tracing::warn!(database = %self.database.store().name(),
            "a transaction was rolled back because {why}");
        self.client_transaction.end(why);
        self.roll_back();
        true
    }

    /// Sets the reason that the client gets if an operator's interrupt has ended its transaction.
    /// Returns true if the node has ended the transaction.
    pub(crate) fn explain_interrupt(&mut self, why: &str) -> bool {
        self.client_transaction.explain(why)
    }

    /// Runs all statements of `sql` until one fails. Each statement takes as many values from
    /// `params` as it has parameters. Returns `last_insert_rowid()` and `changes()` as they are
    /// after the last statement.
    pub async fn exec(
        &mut self,
        sql: &str,
        params: Vec<Value>,
        cancel: &Cancel,
    ) -> Result<ExecSummary, Failure> {
        let had_no_transaction = self.client_transaction.is_none();
        let draft = self.exec_all(sql, params, cancel).await;
        let ran = self.deliver(draft, || RequestEnding::of(sql, had_no_transaction)).await?;
        Ok(self.with_counters(ran))
    }

    /// Runs `sql`, which is one statement or a script of several.
    async fn exec_all(
        &mut self,
        sql: &str,
        params: Vec<Value>,
        cancel: &Cancel,
    ) -> DraftResult<ExecSummary> {
        self.check_request(sql)?;
        if sql::is_blank(sql) && !params.is_empty() {
            return Err(Failure::BindParameters.into());
        }

        if let Ok(single) = only_statement(sql) {
            let single = SqlText::new(single);
            let sink = NoRows::of(single);
            let work = Work::new(single, params, ExtraParams::Refused, self.request, cancel, sink);
            return Ok(self.run(work).await?.map(|answer| answer.summary()));
        }

        // A transaction that begins and commits within the script takes the slot at once.
        self.set_lookahead(Lookahead::of(sql::pieces(sql).map(|piece| piece.text)));
        let ran = self.exec_script(sql, params, cancel).await;
        self.set_lookahead(Lookahead::default());
        ran
    }

    /// Runs the statements of a script in order, and stops at the first error.
    async fn exec_script(
        &mut self,
        sql: &str,
        params: Vec<Value>,
        cancel: &Cancel,
    ) -> DraftResult<ExecSummary> {
        let mut ran = Draft::new(ExecSummary::default());
        let mut pieces = sql::pieces(sql).peekable();
        let mut params = params.into_iter();
        while let Some(piece) = pieces.next() {
            // The last statement gets all remaining values, so that it can refuse a surplus.
            let is_last = pieces.peek().is_none();
            let surplus = if is_last { ExtraParams::Refused } else { ExtraParams::Kept };
            let taken = if is_last { usize::MAX } else { sql::parameters(piece.text) };
            let given = params.by_ref().take(taken).collect();
            let statement = SqlText::new(piece.text);
            let sink = NoRows::of(statement);
            let work = Work::new(statement, given, surplus, self.request, cancel, sink);

            // A long script must not hold the slot beyond the time limit of its transaction.
            self.expire_if_overdue();
            ran = self.run(work).await?.map(|answer| answer.summary());
        }
        Ok(ran)
    }

    /// Runs the one statement of `sql` and gives its rows to `sink`.
    pub async fn query<S: RowSink + Send + 'static>(
        &mut self,
        sql: &str,
        params: Vec<Value>,
        cancel: &Cancel,
        sink: S,
    ) -> Result<QueryAnswer<S>, Failure> {
        let had_no_transaction = self.client_transaction.is_none();
        let work = self.check_query(sql).map(|statement| {
            let mut work =
                Work::new(statement, params, ExtraParams::Refused, self.request, cancel, sink);
            work.is_atomic =
                self.is_single_request && had_no_transaction && work.verb.counts_changes();
            work.keys.actions = self.foreign_keys.actions.clone();
            work
        });

        self.answer(work, || RequestEnding::of(sql, had_no_transaction)).await
    }

    /// Runs `work`, unless its checks have failed, and ends the request in either case.
    async fn answer<S: RowSink + Send + 'static>(
        &mut self,
        work: Result<Box<Work<S>>, Failure>,
        ending: impl FnOnce() -> RequestEnding,
    ) -> Result<QueryAnswer<S>, Failure> {
        let draft = match work {
            Ok(work) => self.run(work).await,
            Err(failure) => Err(failure.into()),
        };
        self.deliver(draft, ending).await
    }

    /// Reads the next slice after [`QueryAnswer::More`].
    pub async fn next_rows<S: RowSink + Send + 'static>(
        &mut self,
        cancel: &Cancel,
        sink: S,
    ) -> Result<QueryAnswer<S>, Failure> {
        let no_query = || Failure::Stopped("no query is in progress on this connection".to_owned());
        let draft = match self.reading.take() {
            Some(QueryConnection::Pooled(reader)) => {
                self.read_pooled(reader, None, cancel, sink).await
            }
            Some(QueryConnection::Session) => match self.own.take() {
                Some(own) => self.read_own(own, None, cancel, sink).await,
                None => Err(Failure::NotLeader.into()),
            },
            None => Err(no_query().into()),
        };
        self.deliver(draft, || RequestEnding::None).await
    }

    /// Checks that `sql` is one statement, and that it may carry the request id, if any.
    fn check_query<'a>(&self, sql: &'a str) -> Result<SqlText<'a>, Failure> {
        let statement = only_statement(sql)?;
        self.check_request(statement)?;
        Ok(SqlText::new(statement))
    }

    // ---- one statement

    /// Runs one statement. Its first word selects the connection. The statement moves to another
    /// connection if SQLite finds that it writes, or that it needs the own connection.
    async fn run<S: RowSink + Send + 'static>(
        &mut self,
        mut work: Box<Work<S>>,
    ) -> DraftResult<QueryAnswer<S>> {
        let is_background = work.sql.starts_with(BACKGROUND_UPDATE);
        self.writer = if is_background { WriterKind::Background } else { WriterKind::Client };
        self.contention.advance_lookahead(work.verb);
        self.begin_statement()?;
        if !self.client_transaction.admit(work.statement())? {
            // This is the ROLLBACK of a transaction that the node has rolled back already.
            return Ok(Draft::new(QueryAnswer::Done(ExecSummary::default(), work.sink)));
        }

        self.track_foreign_keys(&mut work);

        let mut route = if self.own.is_some() {
            Route::Own
        } else {
            self.reopen_if_replaced()?;
            work.route
        };

        loop {
            let next = match route {
                Route::Reader => self.run_on_reader(work).await?,
                // A read-only user may write its temporary tables. That needs no slot.
                Route::Slot if self.permission == Permission::Read => {
                    RouteResult::Elsewhere(Route::Own, work)
                }
                // These two futures are large. The boxes keep the future of a short read small.
                Route::Slot => Box::pin(self.run_in_slot(work)).await?,
                Route::Own => {
                    return Box::pin(self.run_with_foreign_keys(work)).await;
                }
            };
            match next {
                RouteResult::Finished(answer) => return Ok(answer),
                RouteResult::Elsewhere(other_route, returned_work) => {
                    route = other_route;
                    work = returned_work;
                }
            }
        }
    }

    /// Drops a connection of an old epoch, and a check of the read level whose snapshot has ended.
    fn begin_statement(&mut self) -> Result<(), Failure> {
        self.drop_stale_connection()?;
        if !(self.in_transaction() && self.holds_snapshot()) {
            self.dependencies.leave_snapshot();
        }
        Ok(())
    }

    /// Runs a write as a transaction of its own, on the connection of the write slot.
    async fn run_in_slot<S: RowSink + Send + 'static>(
        &mut self,
        mut work: Box<Work<S>>,
    ) -> Result<RouteResult<S>, Draft<Failure>> {
        // Wait for pending versions first, so that no session waits for a quorum in the slot.
        self.wait_for_window(&work.cancel).await?;
        let slot = self.wait_for_slot(&work.cancel).await?;
        let lent = slot.connection(&self.account, self.permission);
        let (epoch, connection) = lent.ok_or(Failure::NotLeader)?;
        connection.set_last_insert_rowid(self.counters.last_insert_rowid);

        // Try the statement on this thread. If it is not short, run it again on a thread for SQL.
        // Either way, the slot is free again before the answer waits for its quorum.
        let quick = match self.inline_permit(&work) {
            Some(_permit) if work.is_small() => {
                let began = self.member.env().clock.monotonic();
                let done = work.try_short_write(&connection);
                self.mark_slow_if_blocked(&work, began);
                done
            }
            _ => None,
        };
        let (work, done, versions) = match quick {
            Some(done) => {
                let versions = UsedVersions::take_from(&connection);
                slot.return_connection(epoch, connection);
                drop(slot);
                (work, done, versions)
            }
            None => {
                let clock = self.member.env().clock.clone();
                let cancel = work.cancel.clone();
                let write = move || {
                    let began = clock.monotonic();
                    let done = work.write(&connection);
                    let versions = UsedVersions::take_from(&connection);
                    slot.return_connection(epoch, connection);
                    let took = clock.monotonic().saturating_sub(began);
                    (done, (work, versions, took))
                };
                let (done, (work, versions, took)) = self.offload_write(&cancel, write).await?;
                self.unmark_slow_if_short(took, || work.shape());
                (work, done, versions)
            }
        };

        self.database.wake_proposer();
        if done.needs_own_connection {
            return Ok(RouteResult::Elsewhere(Route::Own, work));
        }
        self.usage.add(&done);
        self.depend_on(versions);
        self.update_counters(work.verb, done.counters);
        Ok(RouteResult::Finished(Draft::new(QueryAnswer::Done(done.result?, work.sink))))
    }

    /// Takes a permit to run `work` on this thread, which also serves sockets. Returns `None` if no
    /// permit is free, or if the statement is marked as slow.
    fn inline_permit<S: RowSink>(&self, work: &Work<S>) -> Option<InlinePermit<'_>> {
        if self.database.is_slow(|| work.shape()) {
            None
        } else {
            self.member.executor.try_inline()
        }
    }

    /// Marks the statement as slow if it blocked this thread for too long. That can happen despite
    /// the time limit for short statements: SQLite checks the limit only between two of its
    /// instructions, and one instruction can take seconds.
    fn mark_slow_if_blocked<S: RowSink>(&self, work: &Work<S>, began: Duration) {
        let took = self.member.env().clock.monotonic().saturating_sub(began);
        if took > limits::SOCKETS_HELD_UP_MAX {
            self.database.slow.set(work.shape(), true);
        }
    }

    /// Removes the mark "slow" if the statement was fast on a thread for SQL. An earlier run may
    /// have been slow only because the machine was busy.
    fn unmark_slow_if_short(&self, took: Duration, shape: impl FnOnce() -> u64) {
        if took <= limits::SHORT_STATEMENT_MAX {
            self.database.slow.set(shape(), false);
        }
    }

    /// Updates the counters after a statement that may have changed rows, even if it failed.
    fn update_counters(&mut self, verb: Verb, ran: Option<ExecSummary>) {
        let Some(ran) = ran else { return };
        self.counters.last_insert_rowid = ran.last_insert_rowid;
        // The second condition is for DROP TABLE. If a foreign key may reference the table, SQLite
        // first deletes the rows, and counts them as changes.
        if verb.counts_changes() || ran.total_changes > 0 {
            self.counters.changes = ran.changes;
            self.counters.total_changes += ran.total_changes;
        }
    }

    /// Gives the own connection, if there is one, the session's counters.
    fn restore_counters(&self) {
        if let Some(connection) = self.own_connection() {
            connection.set_counters(&self.counters);
        }
    }

    /// Gives `ran` the session's `last_insert_rowid()` and `changes()`.
    fn with_counters(&self, ran: ExecSummary) -> ExecSummary {
        let SessionCounters { last_insert_rowid, changes, .. } = self.counters;
        ExecSummary { last_insert_rowid, changes, ..ran }
    }
}

impl<S> QueryAnswer<S> {
    pub fn into_sink(self) -> S {
        match self {
            QueryAnswer::Done(_, sink) | QueryAnswer::More(sink) => sink,
        }
    }

    pub fn sink(&self) -> &S {
        match self {
            QueryAnswer::Done(_, sink) | QueryAnswer::More(sink) => sink,
        }
    }

    pub(crate) fn summary(&self) -> ExecSummary {
        match self {
            QueryAnswer::Done(ran, _) => *ran,
            QueryAnswer::More(_) => ExecSummary::default(),
        }
    }
}

/// Returns the statement in `sql`. Fails if there is none, or more than one.
pub(crate) fn only_statement(sql: &str) -> Result<&str, Failure> {
    let start = sql::skip_blank(sql);
    if start.is_empty() {
        return Err(Failure::EmptyStatement);
    }
    if let Some(bytes) = sql::single_statement_len(start) {
        return Ok(start.get(..bytes).unwrap_or(start));
    }

    let mut pieces = sql::pieces(start);
    match (pieces.next(), pieces.next()) {
        (Some(piece), None) => Ok(piece.text),
        _ => Err(Failure::NonemptyTail),
    }
}
