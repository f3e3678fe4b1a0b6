//! `POST /db/NAME/query`: SQL for curl, and for every language with an HTTP client.
//!
//! `body` reads the request, this file runs it, and `layout` writes the answer. `libsql` is the
//! same route in the form that libSQL had before Hrana.
//!
//! *Invariant*: a request is one transaction.

mod body;
mod layout;
pub(super) mod libsql;

use std::sync::Arc;

use hyper::http::{HeaderValue, StatusCode};

use crate::member::Failure;
use crate::server::client::memory::charge_result;
use crate::server::client::one_shot::unused::unused;
use crate::server::client::{ClientError, SessionOptions};
use crate::server::http::once::{self, POSITION_HEADER, RequestKey, reused};
use crate::server::http::output::{Output, respond};
use crate::server::http::problem::{HttpResult, Problem};
use crate::server::http::relay::repeat::RepeatRule;
use crate::server::http::request::HttpRequest;
use crate::server::http::sink::{JsonSink, RowForm};
use crate::server::http::statement::{JsonSession, changes};
use crate::sqlite::{ExecSummary, OnceRequest, Retention, Value, pragma};
use quire_base::sql::{self, Verb};
use quire_base::{DatabaseName, Permission, limits};

use layout::JsonLayout;

struct QueryRequest {
    /// There is at least one.
    statements: Vec<BoundStatement>,
    key: Option<RequestKey>,
    layout: JsonLayout,
    /// True when the transaction ends with ROLLBACK.
    is_dry_run: bool,
}

struct BoundStatement {
    sql: String,
    values: Vec<Value>,
    expected: ExpectedChanges,
}

/// The numbers of rows that a statement must change. Otherwise its request fails.
#[derive(Clone, Copy, Default)]
struct ExpectedChanges {
    changes: Option<u64>,
    /// With the rows that triggers and foreign keys change.
    total_changes: Option<u64>,
}

impl ExpectedChanges {
    fn is_any(self) -> bool {
        self.changes.is_some() || self.total_changes.is_some()
    }

    fn check(self, sql: &str, ran: &ExecSummary) -> Result<(), Problem> {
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

pub(super) async fn query(call: HttpRequest) -> HttpResult {
    let name = call.admit().await?;
    let query = Arc::new(body::read(&call).await?);
    answer(&call, &name, query).await
}

async fn answer(call: &HttpRequest, name: &DatabaseName, query: Arc<QueryRequest>) -> HttpResult {
    let here = || async {
        let call = call.clone();
        let query = query.clone();
        let options = SessionOptions { is_single_request: true, ..call.session_options() };
        let mut session = JsonSession::open(&call.client, name, options).await?;
        session.prepare_for(&call);
        let position = Box::pin(once::position(&call, name, Retention::default())).await;
        let content_type = query.layout.content_type();
        let work = |out| async move {
            QueryRunner { query: &query, call: &call, session, out }.run().await
        };
        let mut response = respond(content_type, work).await?;
        if let Some(Ok(position)) = position.map(|it| HeaderValue::try_from(it.to_string())) {
            response.headers_mut().insert(POSITION_HEADER, position);
        }
        Ok(response)
    };
    let repeat_rule = || {
        if query.is_dry_run {
            RepeatRule::Freely
        } else {
            RepeatRule::of_transaction(query.texts())
        }
    };
    if call.is_local() { here().await } else { call.at_leader_repeating(repeat_rule, here).await }
}

impl QueryRequest {
    fn texts(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.statements.iter().map(|statement| statement.sql.as_str())
    }

    /// True when the request is a VACUUM after settings.
    fn only_vacuums(&self) -> bool {
        let mut texts = self.texts();
        texts.next_back().is_some_and(|last| Verb::of(last) == Verb::Vacuum)
            && texts.all(pragma::is_setting)
    }
}

struct QueryRunner<'a> {
    query: &'a QueryRequest,
    call: &'a HttpRequest,
    session: JsonSession,
    out: Output,
}

impl QueryRunner<'_> {
    async fn run(mut self) -> Result<Output, Problem> {
        let ran = self.run_statements().await;
        let stored = self.session.store_foreign_keys().await;
        match ran.and(stored) {
            Err(problem) if self.out.has_begun() => {
                self.query.layout.put_late_error(&problem, &mut self.out);
                drop(self.session);
                self.out.flush().await.and(Err(problem))
            }
            ran => ran.map(|()| self.out),
        }
    }

    async fn run_statements(&mut self) -> Result<(), Problem> {
        let query = self.query;
        for sql in unused(query.texts()) {
            Box::pin(self.session.refusal_of_unused(sql)).await?.map_or(Ok(()), Err)?;
        }
        // These PRAGMAs have no effect on the file once a transaction has begun.
        let pragmas = query.texts().take_while(|sql| Verb::of(sql) == Verb::Pragma);
        for sql in pragmas.filter(|sql| pragma::auto_vacuum(sql).is_some()) {
            Box::pin(self.session.run(sql)).await?;
        }

        if let JsonLayout::Each(excerpt) = query.layout {
            self.session.excerpt = Some(excerpt);
        }
        self.out.put(query.layout.opening());
        match &query.statements[..] {
            _ if query.is_dry_run => Box::pin(self.run_transaction()).await,
            [statement] if !statement.expected.is_any() => {
                self.set_request_id()?;
                self.send_last(statement).await
            }
            _ if query.only_vacuums() => Box::pin(self.vacuum()).await,
            _ => Box::pin(self.run_transaction()).await,
        }
    }

    /// Returns the prefix of a transaction's stored answer: the request's hash and the row format.
    fn outcome_head(&self) -> Vec<u8> {
        [&self.call.fingerprint()[..], &[self.query.layout.row_form() as u8]].concat()
    }

    fn set_request_id(&mut self) -> Result<(), Problem> {
        let database = self.session.session.database_id();
        self.session.request_id =
            self.query.key.map(|key| key.request_id(self.call, database)).transpose()?;
        Ok(())
    }

    /// Runs the statements without BEGIN, because VACUUM is a transaction of its own.
    async fn vacuum(&mut self) -> Result<(), Problem> {
        let Some((vacuum, settings)) = self.query.statements.split_last() else { return Ok(()) };
        for setting in settings {
            self.run_earlier(setting).await?;
        }
        self.set_request_id()?;
        self.send_last(vacuum).await
    }

    /// True when no statement can write to the database. Prepares a statement if in doubt.
    async fn only_reads(&mut self) -> bool {
        let session = &mut self.session.session;
        if session.permission() == Permission::Read {
            return true;
        }
        let is_known_read = |sql: &str| {
            sql::is_read_only(sql) || pragma::is_setting(sql) && pragma::auto_vacuum(sql).is_none()
        };
        for sql in self.query.texts() {
            if is_known_read(sql) {
                continue;
            }
            // Preparing a setting would apply it before its turn.
            let may_read = matches!(Verb::of(sql), Verb::With | Verb::Pragma)
                && !pragma::is_setting(sql)
                && !pragma::writes(sql);
            if !may_read || !session.describe(sql).await.is_ok_and(|(it, _)| it.readonly) {
                return false;
            }
        }
        true
    }

    /// Runs a statement that no COMMIT follows, and ends the answer.
    async fn send_last(&mut self, statement: &BoundStatement) -> Result<(), Problem> {
        let layout = self.query.layout;
        if matches!(layout, JsonLayout::Each(_)) || statement.expected.is_any() {
            // Buffer the rows, so that even a late error can set the HTTP status.
            let _memory = Box::pin(self.hold_result(statement)).await?;
            self.out.put(layout.closing());
            return self.session.flush_if_full(&mut self.out).await;
        }

        let QueryRunner { session, out, .. } = self;
        let BoundStatement { sql, values, .. } = statement;
        let answer =
            session.start_for_client(sql, values.clone(), layout.row_form(), false).await?;
        layout.put_head(sql, answer.sink(), out);
        let ran = session.send_rows(answer, out).await?;
        layout.put_tail(sql, &ran, out);
        out.put(layout.closing());
        Ok(())
    }

    /// Runs a statement other than the last. Writes its result if the layout has all results.
    async fn run_earlier(&mut self, statement: &BoundStatement) -> Result<(), Problem> {
        if !self.query.layout.has_all_results() {
            return self.run_to_end(statement, RowForm::None).await.map(drop);
        }
        self.hold_result(statement).await?;
        self.out.put(",");
        Ok(())
    }

    /// Runs a statement, and writes its result without sending it. The returned sink holds the
    /// charge for the memory of the rows.
    async fn hold_result(&mut self, statement: &BoundStatement) -> Result<JsonSink, Problem> {
        let layout = self.query.layout;
        let (ran, mut sink) = self.run_to_end(statement, layout.row_form()).await?;
        layout.put_head(&statement.sql, &sink, &mut self.out);
        self.out.bytes.append(&mut sink.rows);
        layout.put_tail(&statement.sql, &ran, &mut self.out);
        Ok(sink)
    }

    /// Reads all rows of a statement. Fails unless it has changed as many rows as it must.
    async fn run_to_end(
        &mut self,
        BoundStatement { sql, values, expected }: &BoundStatement,
        form: RowForm,
    ) -> Result<(ExecSummary, JsonSink), Problem> {
        let answer = self.session.start_for_client(sql, values.clone(), form, false).await?;
        let (ran, sink) = self.session.hold_rows(answer).await?;
        expected.check(sql, &ran)?;
        Ok((ran, sink))
    }

    /// Runs the statements between BEGIN and COMMIT. Nothing is sent before the commit.
    async fn run_transaction(&mut self) -> Result<(), Problem> {
        self.session.session.hold_answers();
        let ran = self.begin_and_commit().await;
        if ran.is_err() && self.session.session.in_transaction() {
            // Frees the write slot before the wait. If this fails, the end of the session does it.
            let _ = self.session.run("ROLLBACK").await;
        }
        // Wait for the quorum even after an error, which can also reveal what was read.
        self.session.session.release_answers().await?;
        ran
    }

    async fn begin_and_commit(&mut self) -> Result<(), Problem> {
        let query = self.query;
        let Some((last, earlier)) = query.statements.split_last() else { return Ok(()) };
        let only_reads = self.only_reads().await;
        self.set_request_id()?;
        match self.session.run(if only_reads { "BEGIN" } else { "BEGIN IMMEDIATE" }).await {
            Err(ClientError::Failed(Failure::AlreadyExecuted { outcome, .. })) => {
                let answer = outcome.strip_prefix(&self.outcome_head()[..]).ok_or_else(reused)?;
                if answer.is_empty() && matches!(query.layout, JsonLayout::Each(_)) {
                    return Err(OnceRequest::unstored().into());
                }
                self.out.bytes = answer.to_vec();
                return Ok(());
            }
            Err(ClientError::Failed(Failure::RequestIdMisuse(_))) => return Err(reused()),
            begun => begun?,
        }

        let numbered = |number: usize, problem: Problem| Problem {
            message: format!("statement {number}: {}", problem.message),
            ..problem
        };
        let mut earlier_results = self.session.session.record.account().empty_reservation();
        for (number, statement) in (1..).zip(earlier) {
            self.run_earlier(statement).await.map_err(|problem| numbered(number, problem))?;
            charge_result(&mut earlier_results, self.out.bytes.len())?;
        }
        if only_reads {
            return self.send_last(last).await;
        }

        let held = self.hold_result(last).await;
        let _memory = held.map_err(|problem| numbered(query.statements.len(), problem))?;
        self.out.put(query.layout.closing());
        if query.is_dry_run {
            self.session.run("ROLLBACK").await?;
        } else {
            self.commit().await?;
        }
        self.session.flush_if_full(&mut self.out).await
    }

    async fn commit(&mut self) -> Result<(), Problem> {
        if self.query.key.is_some() {
            let mut outcome = self.outcome_head();
            // If a list of results is too large to store, the key still prevents a second run.
            if self.out.bytes.len() + 64 <= limits::REQUEST_RESULT_BYTES_MAX {
                outcome.extend_from_slice(&self.out.bytes);
            } else if !matches!(self.query.layout, JsonLayout::Each(_)) {
                let why = "an answer with an Idempotency-Key has at most 64 KiB, so nothing was \
                           done: ask for fewer rows back";
                return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "SQLITE_TOOBIG", why));
            }
            self.session.session.set_outcome(&outcome)?;
        }
        Ok(self.session.run("COMMIT").await?)
    }
}
