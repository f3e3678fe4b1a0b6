//! `POST /db/NAME/query`: SQL for curl, and for every language with an HTTP client.
//!
//! `body` reads the request, this file runs it, and `layout` writes the answer. `libsql` is the same
//! route in the form that libSQL had before Hrana.
//!
//! *Invariant*: a request is one transaction.

mod body;
mod layout;
pub(super) mod libsql;

use std::sync::Arc;

use hyper::http::{HeaderValue, StatusCode};

use crate::member::Failure;
use crate::server::client::lone::unused::unused;
use crate::server::client::memory::charge_result;
use crate::server::client::{ClientError, SessionOptions};
use crate::server::http::once::{self, Key, POSITION_HEADER, reused};
use crate::server::http::output::{Output, respond};
use crate::server::http::problem::{Answer, Problem};
use crate::server::http::relay::repeat::Repeat;
use crate::server::http::request::HttpRequest;
use crate::server::http::sink::{JsonSink, RowForm};
use crate::server::http::statement::{JsonSession, changes};
use crate::sqlite::{Ran, Request, Retention, Value, pragma};
use quire_base::sql::{self, Verb};
use quire_base::{DatabaseName, Permission, limits};

use layout::Layout;

struct Query {
    /// There is at least one.
    statements: Vec<Statement>,
    key: Option<Key>,
    layout: Layout,
    /// True when the transaction ends with ROLLBACK.
    is_dry_run: bool,
    /// Hash of the body, to notice a key that is used for another request.
    fingerprint: [u8; 16],
}

struct Statement {
    sql: String,
    values: Vec<Value>,
    expected: Expected,
}

/// The numbers of rows that a statement must change. Otherwise its request fails.
#[derive(Clone, Copy, Default)]
struct Expected {
    changes: Option<u64>,
    /// With the rows that triggers and foreign keys change.
    total_changes: Option<u64>,
}

impl Expected {
    fn is_any(self) -> bool {
        self.changes.is_some() || self.total_changes.is_some()
    }

    fn check(self, sql: &str, ran: &Ran) -> Result<(), Problem> {
        let counts = [
            (self.changes, changes(sql, ran), "it"),
            (self.total_changes, ran.total_changes, "with triggers and foreign keys, it"),
        ];
        for (expected, found, subject) in counts {
            if let Some(expected) = expected
                && expected != found
            {
                let why = format!(
                    "{subject} would change {found} rows instead of {expected}, so nothing was done"
                );
                return Err(Problem::new(StatusCode::CONFLICT, "UNEXPECTED_CHANGES", why));
            }
        }
        Ok(())
    }
}

pub(super) async fn query(call: HttpRequest) -> Answer {
    let name = call.admit().await?;
    let query = Arc::new(body::read(&call).await?);
    answer(&call, &name, query).await
}

async fn answer(call: &HttpRequest, name: &DatabaseName, query: Arc<Query>) -> Answer {
    let here = || async {
        let call = call.clone();
        let query = query.clone();
        let options = SessionOptions { is_single_request: true, ..call.session_options() };
        let mut session = JsonSession::open(&call.client, name, options).await?;
        session.serve(&call);
        let position = Box::pin(once::position(&call, name, Retention::default())).await;
        let content_type = query.layout.content_type();
        let work = |out| async move { query.run(&call, session, out).await };
        let mut response = respond(content_type, work).await?;
        if let Some(Ok(position)) = position.map(|it| HeaderValue::try_from(it.to_string())) {
            response.headers_mut().insert(POSITION_HEADER, position);
        }
        Ok(response)
    };
    let judge =
        || if query.is_dry_run { Repeat::Freely } else { Repeat::of_transaction(query.texts()) };
    if call.is_local() { here().await } else { call.at_leader_repeating(judge, here).await }
}

impl Query {
    async fn run(
        &self,
        call: &HttpRequest,
        mut session: JsonSession,
        mut out: Output,
    ) -> Result<Output, Problem> {
        let ran = self.run_statements(call, &mut session, &mut out).await;
        let stored = session.store_keys().await;
        match ran.and(stored) {
            Err(problem) if out.has_begun() => {
                self.layout.put_late_error(&problem, &mut out);
                drop(session);
                out.flush().await.and(Err(problem))
            }
            ran => ran.map(|()| out),
        }
    }

    async fn run_statements(
        &self,
        call: &HttpRequest,
        session: &mut JsonSession,
        out: &mut Output,
    ) -> Result<(), Problem> {
        for sql in unused(self.texts()) {
            Box::pin(session.refusal_of_unused(sql)).await?.map_or(Ok(()), Err)?;
        }
        // These PRAGMAs have no effect on the file once a transaction has begun.
        let pragmas = self.texts().take_while(|sql| Verb::of(sql) == Verb::Pragma);
        for sql in pragmas.filter(|sql| pragma::auto_vacuum(sql).is_some()) {
            Box::pin(session.run(sql)).await?;
        }

        if let Layout::Each(excerpt) = self.layout {
            session.excerpt = Some(excerpt);
        }
        out.put(self.layout.opening());
        match &self.statements[..] {
            _ if self.is_dry_run => Box::pin(self.run_transaction(call, session, out)).await,
            [statement] if !statement.expected.is_any() => {
                self.give_key(call, session)?;
                self.send_last(session, statement, out).await
            }
            _ if self.only_vacuums() => Box::pin(self.vacuum(call, session, out)).await,
            _ => Box::pin(self.run_transaction(call, session, out)).await,
        }
    }

    fn texts(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.statements.iter().map(|statement| statement.sql.as_str())
    }

    fn give_key(&self, call: &HttpRequest, session: &mut JsonSession) -> Result<(), Problem> {
        let database = session.session.database_id();
        session.once = self.key.as_ref().map(|key| key.once(call, database)).transpose()?;
        Ok(())
    }

    /// True when the request is a VACUUM after settings.
    fn only_vacuums(&self) -> bool {
        let mut texts = self.texts();
        texts.next_back().is_some_and(|last| Verb::of(last) == Verb::Vacuum)
            && texts.all(pragma::is_setting)
    }

    /// Runs the statements without BEGIN, because VACUUM is a transaction of its own.
    async fn vacuum(
        &self,
        call: &HttpRequest,
        session: &mut JsonSession,
        out: &mut Output,
    ) -> Result<(), Problem> {
        let Some((vacuum, settings)) = self.statements.split_last() else {
            return Ok(());
        };
        for setting in settings {
            self.run_earlier(session, setting, out).await?;
        }
        self.give_key(call, session)?;
        self.send_last(session, vacuum, out).await
    }

    /// True when no statement can write to the database. SQLite is asked where words do not tell.
    async fn only_reads(&self, session: &mut JsonSession) -> bool {
        if session.session.permission() == Permission::Read {
            return true;
        }
        let is_known_read = |sql: &str| {
            sql::is_read_only(sql) || pragma::is_setting(sql) && pragma::auto_vacuum(sql).is_none()
        };
        for sql in self.texts() {
            if is_known_read(sql) {
                continue;
            }
            // Preparing a setting would apply it before its turn.
            let may_read = matches!(Verb::of(sql), Verb::With | Verb::Pragma)
                && !pragma::is_setting(sql)
                && !pragma::writes(sql);
            if !may_read || !session.session.describe(sql).await.is_ok_and(|(it, _)| it.readonly) {
                return false;
            }
        }
        true
    }

    /// Runs a statement that no COMMIT follows, and ends the answer.
    async fn send_last(
        &self,
        session: &mut JsonSession,
        statement: &Statement,
        out: &mut Output,
    ) -> Result<(), Problem> {
        if matches!(self.layout, Layout::Each(_)) || statement.expected.is_any() {
            // The rows wait, so that even a late error has its own status.
            let _memory = Box::pin(self.hold_result(session, statement, out)).await?;
            out.put(self.layout.closing());
            return session.flush_if_full(out).await;
        }

        let Statement { sql, values, .. } = statement;
        let answer =
            session.start_for_client(sql, values.clone(), self.layout.row_form(), false).await?;
        self.layout.put_head(sql, answer.sink(), out);
        let ran = session.send_rows(answer, out).await?;
        self.layout.put_tail(sql, &ran, out);
        out.put(self.layout.closing());
        Ok(())
    }

    /// Runs a statement other than the last. Writes its result if the layout has all results.
    async fn run_earlier(
        &self,
        session: &mut JsonSession,
        statement: &Statement,
        out: &mut Output,
    ) -> Result<(), Problem> {
        if self.layout.has_all_results() {
            self.hold_result(session, statement, out).await?;
            out.put(",");
            return Ok(());
        }

        let Statement { sql, values, expected } = statement;
        let answer = session.start_for_client(sql, values.clone(), RowForm::None, false).await?;
        let (ran, _) = session.hold_rows(answer).await?;
        expected.check(sql, &ran)
    }

    /// Runs a statement to its end, and writes its result without sending it. The returned sink
    /// holds the charge for the memory of the rows.
    async fn hold_result(
        &self,
        session: &mut JsonSession,
        Statement { sql, values, expected }: &Statement,
        out: &mut Output,
    ) -> Result<JsonSink, Problem> {
        let answer =
            session.start_for_client(sql, values.clone(), self.layout.row_form(), false).await?;
        let (ran, mut sink) = session.hold_rows(answer).await?;
        expected.check(sql, &ran)?;

        self.layout.put_head(sql, &sink, out);
        out.bytes.append(&mut sink.rows);
        self.layout.put_tail(sql, &ran, out);
        Ok(sink)
    }

    /// Runs the statements between BEGIN and COMMIT. Nothing is sent before the commit.
    async fn run_transaction(
        &self,
        call: &HttpRequest,
        session: &mut JsonSession,
        out: &mut Output,
    ) -> Result<(), Problem> {
        session.session.hold_answers();
        let ran = self.begin_and_commit(call, session, out).await;
        if ran.is_err() && session.session.in_transaction() {
            // Frees the write slot before the wait. If this fails, the end of the session does it.
            let _ = session.run("ROLLBACK").await;
        }
        // An error can show what the statements have read, too.
        session.session.release_answers().await?;
        ran
    }

    async fn begin_and_commit(
        &self,
        call: &HttpRequest,
        session: &mut JsonSession,
        out: &mut Output,
    ) -> Result<(), Problem> {
        let Some((last, earlier)) = self.statements.split_last() else { return Ok(()) };
        let only_reads = self.only_reads(session).await;
        self.give_key(call, session)?;
        match session.run(if only_reads { "BEGIN" } else { "BEGIN IMMEDIATE" }).await {
            Err(ClientError::Failed(Failure::AlreadyExecuted { outcome, .. })) => {
                let answer = outcome.strip_prefix(&self.outcome_head()[..]).ok_or_else(reused)?;
                if answer.is_empty() && matches!(self.layout, Layout::Each(_)) {
                    return Err(Request::unstored().into());
                }
                out.bytes = answer.to_vec();
                return Ok(());
            }
            Err(ClientError::Failed(Failure::Once(_))) => return Err(reused()),
            begun => begun?,
        }

        let numbered = |number: usize, problem: Problem| Problem {
            message: format!("statement {number}: {}", problem.message),
            ..problem
        };
        let mut earlier_results = session.session.record.account().hold_nothing();
        for (number, statement) in (1..).zip(earlier) {
            let ran = self.run_earlier(session, statement, out).await;
            ran.map_err(|problem| numbered(number, problem))?;
            charge_result(&mut earlier_results, out.bytes.len())?;
        }
        if only_reads {
            return self.send_last(session, last, out).await;
        }

        let held = self.hold_result(session, last, out).await;
        let _memory = held.map_err(|problem| numbered(self.statements.len(), problem))?;
        out.put(self.layout.closing());
        if self.is_dry_run {
            session.run("ROLLBACK").await?;
        } else {
            self.commit(session, out).await?;
        }
        session.flush_if_full(out).await
    }

    async fn commit(&self, session: &mut JsonSession, out: &Output) -> Result<(), Problem> {
        if self.key.is_some() {
            let mut outcome = self.outcome_head();
            // A list of results grows with its script. Without that list, the key still holds.
            if out.bytes.len() + 64 <= limits::REQUEST_RESULT_BYTES_MAX {
                outcome.extend_from_slice(&out.bytes);
            } else if !matches!(self.layout, Layout::Each(_)) {
                let why = "an answer with an Idempotency-Key has at most 64 KiB, so nothing was \
                           done: ask for fewer rows back";
                return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "SQLITE_TOOBIG", why));
            }
            session.session.set_outcome(&outcome)?;
        }
        Ok(session.run("COMMIT").await?)
    }

    /// Returns the bytes before the stored answer of a transaction.
    fn outcome_head(&self) -> Vec<u8> {
        [&self.fingerprint[..], &[self.layout.row_form() as u8]].concat()
    }
}
