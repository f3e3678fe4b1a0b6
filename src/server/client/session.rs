//! A client's session with one database, for any protocol.
//!
//! A protocol runs statements here, and calls [`ClientSession::finish`] after each answer. It waits
//! for the next request together with [`ClientSession::supervise_idle`], and for its client to read
//! together with [`ClientSession::supervise_send`].
//!
//! *Invariant*: each statement and each slice of rows runs with the role that the client has at
//! that moment. A protocol can read the [`Session`], but changes it only through this type.

use std::sync::Arc;
use std::time::Duration;

use crate::access::{AccessNeed, Denial};
use crate::member::database::Database;
use crate::member::session::{Lookahead, QueryAnswer, only_statement};
use crate::member::{Failure, Session, lease_reads};
use crate::server::admin::AdminAction;
use crate::sqlite::Retention;
use crate::sqlite::connection::StatementInfo;
use crate::sqlite::connection::foreign_keys::KeyActions;
use crate::sqlite::{BatchStatement, Cancel, ExecSummary, RowSink, Value};
use quire_base::sql::redact::redact;
use quire_base::{DatabaseName, Freshness, Permission, RequestId, limits, phrases, sql};

use super::admission::{Client, ClientError};
use super::listing::without_request_ids;
use super::records::{EndedPart, SessionRecord};
use super::statistics::{CallSample, CountedCall, text_of_batch};

/// Reason in the client's errors after an operator has ended its session.
pub(crate) const BY_OPERATOR: &str = "an operator ended it";

/// Bytes of a refused statement, and of the reason, that the log shows.
const LOGGED_BYTES_MAX: usize = 1000;

/// The behaviour that a protocol chooses for its sessions.
#[derive(Clone, Copy, Default)]
pub(crate) struct SessionOptions {
    pub replica: ReplicaChoice,
    /// Read level. `None` uses the database's default.
    pub level: Option<Freshness>,
    /// Creates a missing database, if the client's role allows that.
    pub creates: bool,
    /// See [`Session::mark_single_request`].
    pub is_single_request: bool,
    /// Upper limit of the session's role, at the client's request.
    pub role_max: Option<Permission>,
    /// See [`Session::mark_as_gate`].
    pub is_gate: bool,
}

/// The replica that a session uses.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ReplicaChoice {
    /// The leader's, while its current term lasts.
    #[default]
    Leader,
    /// This member's. The session can write while this member leads.
    Any,
    /// This member's, only to read.
    ReadOnly,
}

/// Idempotency key: makes a statement run at most once.
#[derive(Clone, Copy)]
pub(crate) struct ClientRequestId {
    pub id: RequestId,
    /// Age of the request, as reported by the client.
    pub age: Duration,
    /// Earliest time at which the client can have sent the request, on the monotonic clock.
    pub sent_after: Option<Duration>,
    /// End of the table of request ids before the first attempt. If set, `age` is not used.
    pub position: Option<i64>,
    pub retention: Retention,
}

pub(crate) struct ClientSession {
    session: Session,
    client: Client,
    pub record: Arc<SessionRecord>,
    options: SessionOptions,
    /// Term in which this node led when the session began.
    term: Option<u64>,
    /// Set while the client has asked for a transaction that only reads.
    is_read_only: bool,
    /// Generation of the access rules from which the session's permission was computed.
    rules_generation: Option<u64>,
    /// Time that other sessions have waited for this session's transaction, as measured at the end
    /// of the last statement. Only later waiting counts against the limit for an idle transaction.
    waited: Duration,
    /// The statistics entry of the last request.
    call: Option<CountedCall>,
}

impl std::ops::Deref for ClientSession {
    type Target = Session;

    fn deref(&self) -> &Session {
        &self.session
    }
}

impl ClientSession {
    /// Admits the client, and opens the database. `record` comes from [`Client::register`].
    pub(crate) async fn open(
        client: Client,
        record: Arc<SessionRecord>,
        name: &DatabaseName,
        options: SessionOptions,
    ) -> Result<ClientSession, ClientError> {
        let SessionOptions { replica, level, creates, .. } = options;
        client.check_admitted(name.as_str())?;
        let member = client.member();
        let term = match replica {
            ReplicaChoice::Leader => Some(member.leading_term()?),
            ReplicaChoice::Any => member.leading_term().ok(),
            ReplicaChoice::ReadOnly => None,
        };

        // Only the leader creates a missing database, and only for a client with that role.
        let is_new = creates && member.catalog().by_name(name).is_none();
        let creation = is_new.then(|| AdminAction::create_database(name.as_str()));
        let database = if term.is_none() {
            let found = Box::pin(member.find_on_follower(name, level.unwrap_or_default())).await?;
            found.ok_or_else(|| Failure::NoDatabase(name.clone()))?
        } else if let Some(creation) = creation.filter(|creation| client.has(creation.need)) {
            client.audit(&creation);
            member.open_database(name).await?
        } else {
            member.open_existing(name).await?
        };
        record.set_database(name.as_str());

        // The session begins with the lowest permission. `check_role` sets the client's.
        let account = record.account().clone();
        let mut session = Session::with(member.clone(), database, Permission::Read, account);
        session.set_number(record.number());
        session.set_level(level.unwrap_or_default());
        if options.is_single_request {
            session.mark_single_request();
        }
        if options.is_gate {
            session.mark_as_gate();
        }
        let mut opened = ClientSession {
            session,
            client,
            record,
            options,
            term,
            is_read_only: false,
            rules_generation: None,
            waited: Duration::ZERO,
            call: None,
        };
        opened.check_role()?;
        Ok(opened)
    }

    // ---- role and leader

    /// Applies the client's present role. Without any, fails and rolls the transaction back.
    #[inline]
    pub(crate) fn check_role(&mut self) -> Result<(), Denial> {
        let generation = Some(self.client.context.access.generation());
        if self.rules_generation != generation {
            let role = self.client.check(AccessNeed::On(self.name().as_str(), Permission::Read));
            let role = role.inspect_err(|_| self.roll_back("its user has lost access"))?;
            let only_reads = self.is_read_only || self.options.replica == ReplicaChoice::ReadOnly;
            let role_max = if only_reads { Some(Permission::Read) } else { self.options.role_max };
            self.session.set_permission(role.min(role_max.unwrap_or(Permission::Admin)));
            self.rules_generation = generation;
        }
        Ok(())
    }

    /// After a restore, a session's next transaction runs in the restored database, which may have
    /// another schema. So a closed schema gate also refuses clients that are connected already.
    fn check_gate(&self) -> Result<(), ClientError> {
        if self.client.context.schema.is_none() || self.in_transaction() {
            return Ok(());
        }
        self.client.check_gate(self.name().as_str())
    }

    /// Waits until the client has no role on the database. The wait does not borrow the session.
    pub(crate) fn loses_access(&self) -> impl Future<Output = ()> + use<> {
        let mut rules = self.client.context.access.watch();
        let caller = self.client.caller.clone();
        let name = self.name().clone();
        async move {
            let need = AccessNeed::On(name.as_str(), Permission::Read);
            // The channel closes only when the node stops, which also ends the access.
            drop(rules.wait_for(|rules| rules.check(&caller, need).is_err()).await);
        }
    }

    /// Takes over the identity of `client`, for example after a new token.
    pub(crate) fn authenticate(&mut self, client: &Client) {
        (self.client.caller, self.rules_generation) = (client.caller.clone(), None);
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) fn replica(&self) -> ReplicaChoice {
        self.options.replica
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    pub(crate) fn set_read_only(&mut self, is_read_only: bool) {
        if self.is_read_only != is_read_only {
            (self.is_read_only, self.rules_generation) = (is_read_only, None);
        }
    }

    /// True when the session needs the leader, and the term in which it began is over.
    pub(crate) fn has_lost_leader(&self) -> bool {
        self.options.replica == ReplicaChoice::Leader
            && self.client.member().leading_term().ok() != self.term
    }

    // ---- statements

    /// Runs statements that return no rows. `params` builds the values for each attempt.
    pub(crate) async fn execute(
        &mut self,
        sql: &str,
        params: impl Fn() -> Result<Vec<Value>, Failure>,
        request_id: Option<ClientRequestId>,
        cancel: &Cancel,
    ) -> Result<ExecSummary, ClientError> {
        let values = params()?;
        let began = self.before_statement(sql, request_id)?;
        let member = self.client.member().clone();
        let term = member.leading_term().ok().filter(|_| self.is_plain());
        let mut ran = self.session.exec(sql, values, cancel).await;

        // `NotLeader` means that the statement was not executed. So a retry is safe, for a single
        // statement of a session without a transaction or own connection. If this node soon leads
        // again in the same term, the client sees only a delay. After `COMMIT_TIMEOUT`, the client
        // would not wait for the retry.
        if term.is_some()
            && matches!(ran, Err(Failure::NotLeader))
            && only_statement(sql).is_ok()
            && self.now().saturating_sub(began) < limits::COMMIT_TIMEOUT
        {
            member.wait_for_leader(limits::LEASE_GAP_WAIT_MAX).await;
            if member.leading_term().ok() == term {
                self.check_gate()?;
                self.set_request_id(request_id);
                ran = self.session.exec(sql, params()?, cancel).await;
            }
        }
        self.count_call(sql, began, ran.as_ref().map(|_| 0));
        self.after_statement(sql, ran)
    }

    /// Runs one statement. After [`QueryAnswer::More`], [`ClientSession::next_rows`] continues it.
    pub(crate) async fn query<S: RowSink + Send + 'static>(
        &mut self,
        sql: &str,
        params: Vec<Value>,
        request_id: Option<ClientRequestId>,
        cancel: &Cancel,
        sink: S,
    ) -> Result<QueryAnswer<S>, ClientError> {
        let began = self.before_statement(sql, request_id)?;
        let filtered = without_request_ids(sql);
        let answer = self.session.query(&filtered, params, cancel, sink).await;
        self.count_call(sql, began, answer.as_ref().map(|answer| answer.summary().rows));
        self.after_statement(sql, answer)
    }

    pub(crate) async fn next_rows<S: RowSink + Send + 'static>(
        &mut self,
        cancel: &Cancel,
        sink: S,
    ) -> Result<QueryAnswer<S>, ClientError> {
        self.check_role()?;
        let began = self.now();
        let answer = self.session.next_rows(cancel, sink).await;
        let sample = self.take_sample(began, answer.as_ref().map(|answer| answer.summary().rows));
        if let Some(call) = &mut self.call {
            self.client.context.sessions.statistics.add_slice(call, sample);
        }
        self.after_statement("", answer)
    }

    /// Runs statements as one transaction. `sql_at` returns the text at an index, for operators.
    pub(crate) async fn batch<'a, S: RowSink + Send + 'static>(
        &mut self,
        statements: Vec<BatchStatement>,
        sql_at: impl Fn(usize) -> Option<&'a str>,
        request_id: Option<ClientRequestId>,
        cancel: &Cancel,
        sink: S,
    ) -> Result<QueryAnswer<S>, ClientError> {
        let began = self.before_statement(sql_at(0).unwrap_or_default(), request_id)?;
        let script = text_of_batch(&statements);
        let answer = self.session.batch(statements, cancel, sink).await;
        self.count_call(&script, began, answer.as_ref().map(|_| 0));
        let failed = answer.as_ref().err().and_then(Failure::batch_index).unwrap_or(0);
        self.after_statement(sql_at(failed).unwrap_or_default(), answer)
    }

    /// Describes the first statement of `sql`, and returns its length.
    pub(crate) async fn describe(
        &mut self,
        sql: &str,
    ) -> Result<(StatementInfo, usize), ClientError> {
        self.check_role()?;
        self.apply_default_level();
        let is_plain = self.is_plain();
        let mut described = self.session.describe(sql).await;
        if is_plain && self.failed_by_replacement(&described) {
            described = Box::pin(self.session.describe(sql)).await;
        }
        described.map_err(|failure| self.log_if_denied(sql, failure))
    }

    pub(crate) async fn describe_columns<S: RowSink + Send + 'static>(
        &mut self,
        sql: &str,
        sink: S,
    ) -> Result<(StatementInfo, S), ClientError> {
        self.check_role()?;
        self.apply_default_level();
        let described = self.session.describe_columns(sql, sink).await;
        described.map_err(|failure| self.log_if_denied(sql, failure))
    }

    /// Records for operators and metrics that the statement, if any, has its whole answer.
    pub(crate) fn finish(&self) {
        self.record.finish(self.in_transaction());
    }

    fn now(&self) -> Duration {
        self.client.member().env().clock.monotonic()
    }

    /// Returns the time at which the statement begins.
    fn before_statement(
        &mut self,
        sql: &str,
        request_id: Option<ClientRequestId>,
    ) -> Result<Duration, ClientError> {
        self.check_role()?;
        self.check_gate()?;
        self.roll_back_if_overdue();
        self.apply_default_level();
        let began = self.now();
        self.record.begin_at(sql, began);
        self.set_request_id(request_id);
        Ok(began)
    }

    /// Adds a request to the statistics. `returned` has the number of its rows.
    fn count_call(&mut self, sql: &str, began: Duration, returned: Result<u64, &Failure>) {
        let sample = self.take_sample(began, returned);
        self.call = self.client.context.sessions.statistics.count(self.database_id(), sql, &sample);
    }

    fn take_sample(&mut self, began: Duration, returned: Result<u64, &Failure>) -> CallSample {
        CallSample {
            time: self.now().saturating_sub(began),
            rows_returned: returned.unwrap_or(0),
            has_failed: returned.is_err(),
            usage: self.session.take_usage(),
        }
    }

    fn after_statement<T>(&mut self, sql: &str, ran: Result<T, Failure>) -> Result<T, ClientError> {
        self.waited = self.session.waited();
        ran.map_err(|failure| self.log_if_denied(sql, failure))
    }

    /// If the client has named no read level, applies the database's present one.
    fn apply_default_level(&mut self) {
        if self.options.level.is_none() {
            // If the setting cannot be read, the default is the safe level.
            let level = lease_reads::level_of(self.client.member(), self.database());
            self.session.set_level(level.unwrap_or_default());
        }
    }

    fn set_request_id(&mut self, request_id: Option<ClientRequestId>) {
        let Some(ClientRequestId { id, age, sent_after, position, retention }) = request_id else {
            return;
        };
        let since = |sent| self.now().saturating_sub(sent);
        let age = age.saturating_add(sent_after.map_or(Duration::ZERO, since));
        self.session.set_request_within(id, age, position, retention);
    }

    /// Logs a statement that was not authorized, without its literals: they may be secret.
    fn log_if_denied(&self, sql: &str, failure: Failure) -> ClientError {
        if let Failure::Sql(error) = &failure
            && error.primary() == rusqlite::ffi::SQLITE_AUTH
        {
            let (rules, caller) = (self.client.context.access.rules(), &self.client.caller);
            let who = rules.name_of(caller).unwrap_or("anonymous");
            let statement = redact(shortened(sql::skip_blank(sql)));
            let refused = shortened(error.message.trim_start_matches(phrases::NOT_AUTHORIZED));
            tracing::warn!(database = %self.name(), refused, who, from = %caller.from, statement,
                "a statement was refused: not authorized");
        }
        failure.into()
    }

    // ---- limits of a transaction, and operators

    /// Rolls back a transaction that is idle for too long. Returns when an operator wants the
    /// session to end.
    pub(crate) async fn supervise_idle(&mut self) {
        loop {
            tokio::select! {
                biased;
                () = self.record.asked_to_end() => return,
                () = self.session.expire_when_idle(self.waited) => self.finish(),
            }
        }
    }

    /// Returns when the node may no longer wait for the client to read its answer: other sessions
    /// have waited too long for the transaction, or an operator wants the session to end.
    pub(crate) async fn supervise_send(&mut self) {
        tokio::select! {
            biased;
            _ = self.session.blocks_others_too_long(self.waited) => {}
            () = self.record.asked_to_end() => {}
        }
    }

    /// Rolls back a transaction that has blocked other sessions for too long.
    pub(crate) fn roll_back_if_overdue(&mut self) {
        if self.session.expire_if_overdue() {
            self.finish();
        }
    }

    /// Carries out an operator's request to end the session, between two statements. `interrupted`
    /// is true if that request came while the last statement ran.
    pub(crate) fn end_for_operator(&mut self, interrupted: bool) -> EndedPart {
        let has_rolled_back = self.session.expire(BY_OPERATOR)
            || interrupted && self.session.explain_interrupt(BY_OPERATOR);
        self.record.notify_operators(has_rolled_back, interrupted)
    }

    /// Lifts the time limits of the open transaction, if the client may migrate the schema.
    pub(crate) fn exempt_transaction(&mut self) {
        if self.session.exempt_transaction() {
            self.record.mark_exempt();
        }
    }

    /// Rolls back the open transaction. Statements fail with `why` until the client ends it too.
    pub(crate) fn roll_back(&mut self, why: &str) {
        self.session.expire(why);
    }

    /// Makes statements fail with `why` until the client ends a transaction that is already gone.
    pub(crate) fn demand_rollback(&mut self, why: &str) {
        self.session.inherit_lost_transaction(why);
    }

    // ---- delegated to `Session`

    pub(crate) fn set_lookahead(&mut self, lookahead: Lookahead) {
        self.session.set_lookahead(lookahead);
    }

    pub(crate) fn hold_answers(&mut self) {
        self.session.hold_answers();
    }

    pub(crate) async fn release_answers(&mut self) -> Result<(), Failure> {
        self.session.release_answers().await
    }

    pub(crate) fn hold_failed_commit(&mut self) {
        self.session.require_rollback();
    }

    pub(crate) fn set_level(&mut self, level: Freshness) {
        self.options.level = Some(level);
        self.session.set_level(level);
    }

    pub(crate) fn set_key_actions(&mut self, actions: KeyActions) {
        self.session.set_key_actions(actions);
    }

    pub(crate) fn choose_foreign_keys(&mut self) {
        self.session.choose_foreign_keys();
    }

    pub(crate) fn set_outcome(&mut self, outcome: &[u8]) -> Result<(), Failure> {
        self.session.set_outcome(outcome)
    }

    pub(crate) fn identify_transaction(&mut self, request_id: ClientRequestId, outcome: &[u8]) {
        self.set_request_id(Some(request_id));
        self.session.attach_request_id(outcome);
    }

    pub(crate) fn count_stored(&mut self, sql: &str, ran: ExecSummary) {
        self.session.count_stored(sql, ran);
    }

    pub(crate) fn watched(&mut self) -> Result<Arc<Database>, Failure> {
        self.session.database_for_watch()
    }
}

fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(LOGGED_BYTES_MAX)]
}
