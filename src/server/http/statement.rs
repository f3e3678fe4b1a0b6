//! A [`ClientSession`] that gives its rows as JSON, for HTTP and Hrana.
//!
//! *Invariant*: a statement stops when its request is dropped.

mod leftovers;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::pin::pin;

use serde::de::DeserializeOwned;

use crate::member::Failure;
use crate::member::session::QueryAnswer;
use crate::server::client::{
    Client, ClientError, ClientRequestId, ClientSession, ReplicaChoice, SessionOptions,
};
use crate::sqlite::connection::foreign_keys::KeyActions;
use crate::sqlite::{BatchStatement, Cancel, ExecSummary, RowSink, SqlError, Value};
use quire_base::sql::{self, Verb};
use quire_base::{DatabaseName, Permission};

use super::output::Output;
use super::problem::Problem;
use super::relay::attempt::runner::AttemptRunner;
use super::request::HttpRequest;
use super::sink::{Excerpt, JsonSink, RowForm};
use super::value_sink::ValueSink;
use crate::server::client::one_shot::counters::CounterCheck;
use crate::server::client::one_shot::foreign_keys::{ClientKeys, TableNaming};

pub(super) type NextRows<S = JsonSink> = Result<QueryAnswer<S>, ClientError>;

pub(crate) struct JsonSession {
    pub session: ClientSession,
    /// Request id for the next statement.
    pub request_id: Option<ClientRequestId>,
    /// Shortens the results of all further statements.
    pub excerpt: Option<Excerpt>,
    pub(super) keys: ClientKeys,
    counters: CounterCheck,
    /// Stops the running statement.
    cancel: Option<Cancel>,
    /// Set while the session serves a request whose answer is stored under an id.
    pub attempt: Option<Box<AttemptRunner>>,
    wants_extended_codes: bool,
}

impl Drop for JsonSession {
    fn drop(&mut self) {
        self.cancel.iter().for_each(Cancel::cancel);
    }
}

/// Returns the values for a statement's parameters. Named values win over those in `positional`.
pub(crate) fn bind(
    sql: &str,
    positional: &mut impl Iterator<Item = Value>,
    named: &BTreeMap<&str, &Value>,
) -> Result<Vec<Value>, Problem> {
    let wrong = |why: String| Problem::bad("ARGS_INVALID", why);
    if sql.contains('\0') {
        // SQLite would run only the text before it.
        return Err(Problem::bad("SQL_INPUT_ERROR", "a statement cannot hold a NUL"));
    }
    let parameters = sql::parameter_list(sql);
    let count = parameters.iter().map(|(_, number)| *number).max().unwrap_or(0);
    let count = count.min(sql::PARAMETERS_MAX);
    let mut values: Vec<Value> = positional.take(count).collect();
    let given = values.len();
    values.resize(count, Value::Null);
    for (name, number) in parameters {
        // A client may leave out a name's prefix, such as `:`.
        let found = named.get(name).or_else(|| named.get(name.get(1..)?));
        match (found, values.get_mut(number.wrapping_sub(1))) {
            (Some(value), Some(slot)) => *slot = (*value).clone(),
            (None, Some(_)) if number > given => {
                return Err(wrong(format!("parameter {number} ({name}) has no value")));
            }
            _ => {}
        }
    }
    Ok(values)
}

pub(crate) fn check_all_bound(positional: impl Iterator<Item = Value>) -> Result<(), Problem> {
    let left = positional.count();
    let why = || format!("there are {left} more values than parameters");
    if left == 0 { Ok(()) } else { Err(Problem::bad("ARGS_INVALID", why())) }
}

/// Fails if a comment hides a part of the script by mistake.
pub(crate) fn check_script(script: &str) -> Result<(), Problem> {
    sql::check_script(script).map_err(|why| Problem::bad("SQL_INPUT_ERROR", why))
}

pub(crate) fn changes(sql: &str, ran: &ExecSummary) -> u64 {
    if Verb::of(sql).counts_changes() { ran.changes } else { 0 }
}

impl JsonSession {
    pub(crate) async fn open(
        client: &Client,
        name: &DatabaseName,
        options: SessionOptions,
    ) -> Result<JsonSession, ClientError> {
        let session = ClientSession::open(client.clone(), client.register(), name, options).await?;
        Ok(JsonSession {
            session,
            request_id: None,
            excerpt: None,
            keys: ClientKeys::default(),
            counters: CounterCheck::default(),
            cancel: None,
            attempt: None,
            wants_extended_codes: false,
        })
    }

    /// Prepares the session for the statements of `call`.
    pub(crate) fn prepare_for(&mut self, call: &HttpRequest) {
        self.attempt = AttemptRunner::of(call, self);
        self.wants_extended_codes = call.wants_extended_codes();
    }

    /// Returns a statement's failure with the code that the client has asked for.
    pub(crate) fn problem(&self, failure: Failure) -> Problem {
        let mut problem = Problem::from(failure);
        if self.wants_extended_codes {
            problem.code = problem.extended_code.unwrap_or(problem.code);
        }
        problem
    }

    pub(crate) fn sink(&self, form: RowForm) -> JsonSink {
        JsonSink::new(form, self.excerpt, self.session.record.account())
    }

    /// Begins a statement. [`JsonSession::send_rows`] must follow, unless the answer is `Done`.
    pub(crate) async fn start(&mut self, sql: &str, params: Vec<Value>, form: RowForm) -> NextRows {
        let sink = self.sink(form);
        let Some(mut attempt) = self.attempt.take() else {
            return self.start_into(sql, params, sink).await;
        };
        let answer = Box::pin(attempt.start(self, sql, params, sink)).await;
        self.attempt = Some(attempt);
        answer
    }

    /// Like [`JsonSession::start`], for a statement that the client has written itself.
    /// `in_transaction`: the client has begun a transaction.
    pub(crate) async fn start_for_client(
        &mut self,
        sql: &str,
        params: Vec<Value>,
        form: RowForm,
        in_transaction: bool,
    ) -> NextRows {
        self.counters.admit(sql).map_err(Failure::from)?;
        self.keys.track(sql, in_transaction);
        let actions = self.key_actions(sql).await?;

        self.session.set_key_actions(actions);
        let answer = self.start(sql, params, form).await;
        self.session.set_key_actions(KeyActions::AsSet);

        // A script stops at its first error, before its writes and its final `foreign_keys = ON`.
        if answer.is_err() {
            self.keys.mark_used();
        }
        answer
    }

    /// Tracks the rebuild of a table. Decides whether `sql` may fire actions of foreign keys, after
    /// an earlier session has sent `PRAGMA foreign_keys = OFF`.
    async fn key_actions(&mut self, sql: &str) -> Result<KeyActions, Failure> {
        let in_transaction = self.session.client_has_transaction();
        if !in_transaction {
            self.keys.end_transaction();
        }
        let may_define = self.session.permission() >= Permission::Schema;
        let (client, database) = (self.session.client(), self.session.database());
        if may_define && let Some(naming) = TableNaming::of(sql) {
            Box::pin(self.keys.record_naming(client, database, naming, in_transaction)).await?;
        }
        // If the stored OFFs cannot be read, refuse only the writes that fire an action.
        Ok(self.keys.actions(client, database, sql).await.unwrap_or(KeyActions::Refused))
    }

    /// Stores the client's `PRAGMA foreign_keys` for later sessions. Call it before a request ends.
    pub(crate) async fn store_foreign_keys(&mut self) -> Result<(), Problem> {
        // A read-only caller's OFF must not block the writes of its user.
        if self.session.permission() == Permission::Read {
            return Ok(());
        }
        let stored = self.keys.store(self.session.client(), self.session.database());
        // The statements before the PRAGMA may have committed.
        stored.await.map_err(|failure| {
            Problem::unknown(format!("its PRAGMA foreign_keys was not stored ({failure})"))
        })
    }

    pub(super) async fn start_into<S: RowSink + Send + 'static>(
        &mut self,
        sql: &str,
        params: Vec<Value>,
        sink: S,
    ) -> NextRows<S> {
        // Statements in a transaction may never yield, and would starve other tasks.
        tokio::task::coop::consume_budget().await;
        let (record, request_id) = (self.session.record.clone(), self.request_id.take());
        let cancel = &*self.cancel.insert(Cancel::default());
        let answer = record
            .supervise(cancel, pin!(self.session.query(sql, params, request_id, cancel, sink)))
            .await;
        self.after_slice(answer)
    }

    /// Runs statements as one transaction. `texts` has the SQL of each, for operators.
    pub(super) async fn batch(
        &mut self,
        statements: Vec<BatchStatement>,
        texts: &[Cow<'static, str>],
    ) -> NextRows<ValueSink> {
        let record = self.session.record.clone();
        let sink = ValueSink::new(usize::MAX, record.account());
        let request_id = self.request_id.take();
        let cancel = &*self.cancel.insert(Cancel::default());
        let sql_at = |at: usize| texts.get(at).map(|sql| &**sql);
        let answer = record
            .supervise(
                cancel,
                pin!(self.session.batch(statements, sql_at, request_id, cancel, sink)),
            )
            .await;
        self.after_slice(answer)
    }

    pub(crate) async fn run(&mut self, sql: &str) -> Result<(), ClientError> {
        self.start(sql, Vec::new(), RowForm::None).await.map(drop)
    }

    pub(crate) async fn select<T: DeserializeOwned>(
        &mut self,
        sql: &str,
        params: Vec<Value>,
    ) -> Result<Vec<T>, ClientError> {
        let answer = self.start(sql, params, RowForm::Arrays).await?;
        let (_, sink) = self.hold_rows(answer).await?;
        let rows = serde_json::from_slice(&[b"[", &sink.rows[..], b"]"].concat());
        rows.map_err(|error| sql_error(rusqlite::ffi::SQLITE_MISMATCH, &error.to_string()))
    }

    /// Writes the rows of `answer`, and all further rows of its statement.
    pub(crate) async fn send_rows(
        &mut self,
        mut answer: QueryAnswer<JsonSink>,
        out: &mut Output,
    ) -> Result<ExecSummary, Problem> {
        loop {
            let (QueryAnswer::Done(_, sink) | QueryAnswer::More(sink)) = &mut answer;
            out.bytes.append(&mut sink.rows);
            self.flush_if_full(out).await?;
            let sink = match answer {
                QueryAnswer::Done(ran, _) => return Ok(ran),
                QueryAnswer::More(sink) => sink,
            };
            answer = Box::pin(self.read_on(sink)).await?;
        }
    }

    /// Reads all further rows of `answer` into its sink.
    pub(crate) async fn hold_rows(
        &mut self,
        mut answer: QueryAnswer<JsonSink>,
    ) -> Result<(ExecSummary, JsonSink), ClientError> {
        loop {
            answer = match answer {
                QueryAnswer::Done(ran, sink) => return Ok((ran, sink)),
                QueryAnswer::More(mut sink) => {
                    sink.begin_holding();
                    self.read_on(sink).await?
                }
            };
        }
    }

    pub(super) async fn read_on<S: RowSink + Send + 'static>(&mut self, sink: S) -> NextRows<S> {
        let cancel = &*self.cancel.get_or_insert_default();
        let record = self.session.record.clone();
        let next = record.supervise(cancel, pin!(self.session.next_rows(cancel, sink))).await;
        self.after_slice(next)
    }

    /// Sends the output if it is large. Fails if other writers wait too long for that.
    pub(crate) async fn flush_if_full(&mut self, out: &mut Output) -> Result<(), Problem> {
        if !out.is_full() {
            return Ok(());
        }
        self.session.release_answers().await?;
        let flush = async {
            tokio::select! {
                biased;
                sent = out.flush() => sent,
                () = self.session.supervise_send() => Err(Problem::not_read()),
            }
        };
        Box::pin(flush).await
    }

    fn after_slice<S>(&mut self, answer: NextRows<S>) -> NextRows<S> {
        if !matches!(answer, Ok(QueryAnswer::More(_))) {
            self.cancel = None;
            if self.session.record.is_asked_to_end() {
                self.session.end_for_operator(true);
            }
            self.session.finish();
        }
        let is_local = self.session.replica() == ReplicaChoice::ReadOnly;
        match answer {
            Err(ClientError::Failed(Failure::NotLeader)) if is_local => {
                let why = "@local only reads, and has no transactions: leave it out of the URL";
                Err(sql_error(rusqlite::ffi::SQLITE_READONLY, why))
            }
            answer => answer,
        }
    }
}

pub(crate) fn sql_error(code: i32, why: &str) -> ClientError {
    Failure::from(SqlError::new(code, why)).into()
}
