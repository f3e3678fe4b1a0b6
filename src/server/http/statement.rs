//! A session for HTTP: it runs statements, and sends their rows as JSON.
//!
//! *Invariant*: the caller's permission is checked before each statement and each piece of rows. A
//! statement stops when its request is dropped.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;

use crate::access::{Access, Caller, Need};
use crate::member::session::{Answer, WAITED_TOO_LONG};
use crate::member::{Failure, Session};
use crate::sqlite::{Cancel, Ran, SqlError, Value};
use quire_base::sql::{self, Verb};
use quire_base::{DatabaseName, Permission, ReadLevel};

use super::output::Output;
use super::problem::Problem;
use super::request::{HttpRequest, MAIN};
use super::sink::{JsonSink, RowForm};
use crate::server::client::denied;
use crate::server::client::records::{Ended, SessionRecord};

pub(crate) struct JsonSession {
    pub session: Session,
    pub record: Arc<SessionRecord>,
    /// For the log line of a refused statement.
    asker: (Arc<Access>, Caller),
    /// Term in which the session began. `None` if it reads this member's own copy.
    term: Option<u64>,
    /// Set while the client has asked for a transaction that only reads.
    pub is_read_only: bool,
    /// Value of [`Session::waited`] at the end of the last statement.
    pub waited: Duration,
    /// Stops the running statement.
    cancel: Option<Cancel>,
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
        // A client may leave out the sign before a name.
        let found = named.get(name).or_else(|| named.get(name.get(1..)?));
        match (found, values.get_mut(number.wrapping_sub(1))) {
            (Some(value), Some(place)) => *place = (*value).clone(),
            (None, Some(_)) if number > given => {
                return Err(wrong(format!("parameter {number} ({name}) has no value")));
            }
            _ => {}
        }
    }
    Ok(values)
}

/// Fails if `positional` has values that no parameter has taken.
pub(crate) fn check_all_bound(positional: impl Iterator<Item = Value>) -> Result<(), Problem> {
    match positional.count() {
        0 => Ok(()),
        left => Err(Problem::bad(
            "ARGS_INVALID",
            format!("there are {left} more values than parameters"),
        )),
    }
}

/// Fails if a comment hides a part of the script by mistake.
pub(crate) fn check_script(script: &str) -> Result<(), Problem> {
    sql::check_script(script).map_err(|why| Problem::bad("SQL_INPUT_ERROR", why))
}

/// Returns the number of rows that a statement has changed.
pub(crate) fn changes(sql: &str, ran: &Ran) -> u64 {
    if Verb::of(sql).counts_changes() { ran.changes } else { 0 }
}

impl JsonSession {
    /// Opens the database of the request. Only `main` is created by its first use.
    pub(crate) async fn open(
        call: &HttpRequest,
        name: &DatabaseName,
    ) -> Result<JsonSession, Problem> {
        call.check_serves()?;
        let (context, member) = (call.context(), call.member());
        let term = if call.is_local() { None } else { Some(member.leading_term()?) };
        let may_create =
            || context.access.rules().check(&call.caller, Need::On(MAIN, Permission::Schema));
        let database = match term {
            None => {
                let found =
                    Box::pin(member.find_on_follower(name, ReadLevel::Local.into())).await?;
                found.ok_or_else(|| Failure::NoDatabase(name.clone()))?
            }
            Some(_) if name.as_str() == MAIN && may_create().is_ok() => {
                if member.catalog().by_name(name).is_none() {
                    call.audit(format_args!("create the database {name}"));
                }
                member.open_database(name).await?
            }
            Some(_) => member.open_existing(name).await?,
        };
        let record = context.sessions.add(member, call.caller.from.clone(), false, true);
        record.note_database(name.as_str());
        let mut session = Session::new(member.clone(), database);
        session.set_account(record.account().clone());
        session.set_number(record.number());
        session.set_level(if term.is_some() { ReadLevel::Linearizable } else { ReadLevel::Local });
        Ok(JsonSession {
            session,
            record,
            asker: (context.access.clone(), call.caller.clone()),
            term,
            is_read_only: false,
            waited: Duration::ZERO,
            cancel: None,
        })
    }

    /// True when this node no longer leads in the term in which the session began.
    pub(crate) fn has_lost_leader(&self, call: &HttpRequest) -> bool {
        self.term.is_some_and(|term| call.member().leading_term().ok() != Some(term))
    }

    /// Gives the session the permission that the caller has now.
    pub(crate) fn follow_rules(&mut self, call: &HttpRequest) -> Result<(), Problem> {
        let need = Need::On(self.session.name().as_str(), Permission::Read);
        let permission = call.context().access.check(&call.caller, need)?;
        let only_reads = self.is_read_only || self.term.is_none();
        self.session.set_permission(if only_reads { Permission::Read } else { permission });
        Ok(())
    }

    /// Begins a statement. [`JsonSession::send_rows`] must follow, unless the answer is `Done`.
    pub(crate) async fn start(
        &mut self,
        sql: &str,
        params: Vec<Value>,
        form: RowForm,
    ) -> Result<Answer<JsonSink>, Failure> {
        // Statements in a transaction may never wait. Other tasks must get their turn.
        tokio::task::coop::consume_budget().await;
        if self.session.is_overdue() {
            self.session.expire(WAITED_TOO_LONG);
        }
        self.record.begin(sql);
        let sink = JsonSink::new(form, self.record.account());
        let cancel = &*self.cancel.insert(Cancel::default());
        let answer =
            unless_ended(&self.record, cancel, self.session.query(sql, params, cancel, sink)).await;
        if let Some(why) = answer.as_ref().err().and_then(denied::reason) {
            denied::log(&self.asker.0, &self.asker.1, self.session.name(), sql, why);
        }
        self.after_slice(answer)
    }

    /// Runs a statement without parameters, and ignores its rows.
    pub(crate) async fn run(&mut self, sql: &str) -> Result<(), Failure> {
        self.start(sql, Vec::new(), RowForm::None).await.map(drop)
    }

    /// Runs a statement, and returns its rows as tuples.
    pub(crate) async fn select<T: DeserializeOwned>(
        &mut self,
        sql: &str,
        params: Vec<Value>,
    ) -> Result<Vec<T>, Failure> {
        let answer = self.start(sql, params, RowForm::Arrays).await?;
        let (_, sink) = self.hold_rows(answer).await?;
        let rows = serde_json::from_slice(&[b"[", &sink.rows[..], b"]"].concat());
        Ok(rows
            .map_err(|error| SqlError::new(rusqlite::ffi::SQLITE_MISMATCH, &error.to_string()))?)
    }

    /// Writes the rows of `answer`, and all further rows of its statement.
    pub(crate) async fn send_rows(
        &mut self,
        call: &HttpRequest,
        mut answer: Answer<JsonSink>,
        out: &mut Output,
    ) -> Result<Ran, Problem> {
        loop {
            let (Answer::Done(_, sink) | Answer::More(sink)) = &mut answer;
            out.bytes.append(&mut sink.rows);
            self.flush_if_full(out).await?;
            let sink = match answer {
                Answer::Done(ran, _) => return Ok(ran),
                Answer::More(sink) => sink,
            };
            self.follow_rules(call)?;
            answer = Box::pin(self.read_on(sink)).await?;
        }
    }

    /// Reads all further rows of `answer` into its sink.
    pub(crate) async fn hold_rows(
        &mut self,
        mut answer: Answer<JsonSink>,
    ) -> Result<(Ran, JsonSink), Failure> {
        loop {
            answer = match answer {
                Answer::Done(ran, sink) => return Ok((ran, sink)),
                Answer::More(mut sink) => {
                    sink.begin_holding();
                    self.read_on(sink).await?
                }
            };
        }
    }

    async fn read_on(&mut self, sink: JsonSink) -> Result<Answer<JsonSink>, Failure> {
        let cancel = &*self.cancel.get_or_insert_default();
        let next = unless_ended(&self.record, cancel, self.session.next_rows(cancel, sink)).await;
        self.after_slice(next)
    }

    /// Sends the output if it is large. Fails if other writers wait too long for that.
    pub(crate) async fn flush_if_full(&mut self, out: &mut Output) -> Result<(), Problem> {
        if !out.is_full() {
            return Ok(());
        }
        let flush = async {
            tokio::select! {
                biased;
                sent = out.flush() => sent,
                () = self.session.blocks_others_too_long(self.waited) => Err(Problem::not_read()),
                () = self.record.asked_to_end() => Err(Problem::not_read()),
            }
        };
        Box::pin(flush).await
    }

    fn after_slice(
        &mut self,
        answer: Result<Answer<JsonSink>, Failure>,
    ) -> Result<Answer<JsonSink>, Failure> {
        self.waited = self.session.waited();
        if !matches!(answer, Ok(Answer::More(_))) {
            self.cancel = None;
            if self.record.is_asked_to_end() {
                let has_rolled_back = self.session.expire("an operator ended it");
                self.record.tell_ended(if has_rolled_back {
                    Ended::Transaction
                } else {
                    Ended::Statement
                });
            }
            self.record.finish(self.session.in_transaction());
        }
        match answer {
            Err(Failure::NotLeader) if self.term.is_none() => {
                let why = "@local only reads, and has no transactions: leave it out of the URL";
                Err(SqlError::new(rusqlite::ffi::SQLITE_READONLY, why).into())
            }
            answer => answer,
        }
    }
}

/// Runs `work`. An operator can cancel it.
async fn unless_ended<T>(
    record: &SessionRecord,
    cancel: &Cancel,
    work: impl Future<Output = T>,
) -> T {
    let mut work = std::pin::pin!(work);
    tokio::select! {
        biased;
        done = &mut work => return done,
        () = record.asked_to_end() => cancel.cancel(),
    }
    work.await
}
