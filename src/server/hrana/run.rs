//! Executes the requests of one HTTP request on their stream, and writes the answer as rows come.
//!
//! The error of a statement is a part of the answer, and the next statement runs. Some errors
//! *break* the stream: a change of leader, a lost permission, an error in the middle of rows. The
//! HTTP request then fails as a whole. If its answer has begun, the answer names the error for each
//! remaining request, and carries an invalid baton.
//!
//! *Invariant*: no statement runs on a broken stream.

mod batch;
mod lookahead;

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::http::StatusCode;

use crate::member::Failure;
use crate::member::session::QueryAnswer;
use crate::server::client::one_shot::unused::UnusedStatements;
use crate::server::client::{Client, ClientError};
use crate::server::http::output::Output;
use crate::server::http::problem::{
    KEY_FORGOTTEN, KEY_INVALID, NOT_LEADER, Problem, STREAM_EXPIRED,
};
use crate::server::http::sink::{JsonSink, RowForm};
use crate::server::http::statement::{bind, changes, check_all_bound, check_script};
use crate::sqlite::{ExecSummary, Value, json};
use quire_base::limits;
use quire_base::sql::{self, Control, Verb};
use quire_schema::alter_column::ColumnAlteration;

use super::carried::{BatonState, reads_counters};
use super::dialect::{alter_column, for_sqlite};
use super::keys::KeyedRequest;
use super::messages::{Batch, PipelineBody, RequestKind, SingleBody, Stmt, StreamRequest};
use super::streams::{Baton, HranaStream, StreamEnd, StreamTicket};

/// First line of a cursor that ends its stream.
const NO_BATON: &str = "{\"baton\":null,\"base_url\":null}\n";

pub(super) struct StreamRunner {
    stream: HranaStream,
    /// True when this request has opened the stream.
    is_new: bool,
    /// Set once this request may have committed something.
    has_committed: bool,
    is_closed: bool,
    broken: Option<Problem>,
    /// Error of a COMMIT in this request.
    failed_commit: Option<Problem>,
    /// Set if the client tracks its transaction itself, and has sent `get_autocommit` for that.
    has_asked_autocommit: bool,
    /// Statements that could have no effect, because this request closes the stream.
    unused: UnusedStatements,
    keyed: Option<Box<KeyedRequest>>,
}

/// How a statement's result is written into the answer.
#[derive(Clone, Copy)]
enum ResultForm<'a> {
    /// As an object, between these texts.
    Between(&'a str, &'a str),
    /// As the entries of this step of a cursor.
    Entries(usize),
}

/// Says that a request may have been executed. libSQL's clients show the code only with status 400.
pub(super) fn unknown(why: &str) -> Problem {
    Problem { status: StatusCode::BAD_REQUEST, ..Problem::unknown(why) }
}

impl StreamRunner {
    pub(super) fn new(stream: HranaStream, is_new: bool) -> StreamRunner {
        StreamRunner {
            stream,
            is_new,
            has_committed: false,
            is_closed: false,
            broken: None,
            failed_commit: None,
            has_asked_autocommit: false,
            unused: UnusedStatements::default(),
            keyed: None,
        }
    }

    pub(super) fn with_key(mut self, keyed: Option<KeyedRequest>) -> StreamRunner {
        self.keyed = keyed.and_then(|keyed| keyed.attach(&mut self.stream.session));
        self
    }

    pub(super) async fn pipeline(
        mut self,
        pipeline: &PipelineBody,
        mut out: Output,
    ) -> Result<Output, Problem> {
        if pipeline.requests.iter().any(|request| request.kind == RequestKind::Close) {
            self.unused = UnusedStatements::among(|| pipeline.statements());
        }
        self.announce_requests(&pipeline.requests);
        out.put("{\"results\":[");
        for (at, request) in pipeline.requests.iter().enumerate() {
            // The field `type` comes last, because a result can still fail after its first rows.
            out.put(if at == 0 { "{" } else { ",{" });
            match self.request(request, &mut out).await {
                Ok(()) => out.put("\"type\":\"ok\"}"),
                Err(problem) => out.put_json("\"type\":\"error\",\"error\":", &problem, "}"),
            }
            self.flush_if_full(&mut out).await?;
        }
        if let Some(problem) = self.broken.take_if(|_| !out.has_begun()) {
            return Err(problem);
        }
        self.conclude(&out).await?;
        // libSQL's Rust client describes each statement on a stream that it then leaves open.
        let describes = |request: &StreamRequest| request.kind == RequestKind::Describe;
        self.is_closed |= !pipeline.requests.is_empty()
            && pipeline.requests.iter().all(describes)
            && self.is_blank();
        out.put("],");
        self.put_baton(self.stream.state(), &mut out.bytes);
        out.put("}");
        self.park();
        Ok(out)
    }

    pub(super) async fn cursor(
        mut self,
        batch: &Batch,
        mut out: Output,
    ) -> Result<Output, Problem> {
        // A cursor cannot close its stream. If a stream without state stayed open, the client's
        // next query would depend on this member, and fail after 10 s. So the node closes it.
        let only_uses_rows =
            |sql: &str| Verb::of(sql) == Verb::Select || Verb::of(sql).counts_changes();
        let mut texts = batch.steps.iter().map(|step| step.stmt.sql.as_deref());
        let keeps_state = texts.all(|sql| sql.is_some_and(only_uses_rows));
        let stays_blank = self.is_blank() && keeps_state;
        // The baton is sent before the rows, so it must cover any state that the steps may leave.
        let mut early = self.stream.state();
        early.is_irreplaceable |= !keeps_state;
        early.has_counters = true;
        early.commit_stores_key &= keeps_state;
        out.bytes.extend(if stays_blank { NO_BATON.into() } else { self.first_line(early) });
        let first_line = out.bytes.len();
        self.announce_batch(batch);
        let ran = self.steps(batch, true, &mut out).await;
        if let Err(problem) = ran.and(self.conclude(&out).await) {
            if !out.has_begun() {
                return Err(problem);
            }
            out.put_json("{\"type\":\"error\",\"error\":", &problem, "}\n");
        } else if !out.has_begun() {
            self.is_closed = stays_blank || self.is_blank();
            out.bytes.splice(..first_line, self.first_line(self.stream.state()));
        }
        self.is_closed |= stays_blank;
        self.park();
        Ok(out)
    }

    /// Runs the only request of a stream, for version 1.
    pub(super) async fn single(
        mut self,
        single: &SingleBody,
        mut out: Output,
    ) -> Result<Output, Problem> {
        let steps = single.batch.iter().flat_map(|batch| &batch.steps).map(|step| &step.stmt);
        let texts = single.stmt.iter().chain(steps).filter_map(|stmt| stmt.sql.as_deref());
        self.unused = UnusedStatements::among(|| texts.clone());
        let around = (r#"{"result":"#, "}");
        let ran = match (&single.stmt, &single.batch) {
            (Some(stmt), None) => {
                self.execute(stmt, ResultForm::Between(around.0, around.1), &mut out).await
            }
            (None, Some(batch)) => {
                self.announce_batch(batch);
                self.batch(batch, around, &mut out).await
            }
            _ => Err(Problem::bad_request("the body needs either stmt or batch")),
        };
        self.conclude(&out).await?;
        let of_statement = |problem| Problem { status: StatusCode::BAD_REQUEST, ..problem };
        self.broken.map_or_else(|| ran.map(|()| out).map_err(of_statement), Err)
    }

    /// Runs one request of a WebSocket, and keeps the stream. The outer error ends the stream.
    /// `closes`: the stream's next request is `close_stream`.
    pub(super) async fn socket_request(
        &mut self,
        request: &StreamRequest,
        closes: bool,
        out: &mut Output,
    ) -> Result<Result<(), Problem>, Problem> {
        if closes {
            self.unused = UnusedStatements::among(|| request.statements(|_| None));
        }
        self.announce_requests(std::slice::from_ref(request));
        let ran = self.request(request, out).await;
        self.conclude(out).await?;
        (self.is_new, self.has_committed) = (false, false);
        self.failed_commit = None;
        self.broken.clone().map_or(Ok(ran), Err)
    }

    /// Enforces the time limits of an idle stream. Returns when an operator ends it.
    pub(super) async fn supervise_idle(&mut self) {
        self.stream.session.session.supervise_idle().await;
    }

    pub(super) fn authenticate(&mut self, client: &Client) {
        self.stream.session.session.authenticate(client);
    }

    /// Returns a baton for the next leader, if the stream has lost its leader.
    pub(super) fn baton_after_lost_leader(&self) -> Option<String> {
        // No member has the id 0, so the leader will replace the stream.
        let is_lost = self.stream.session.session.has_lost_leader();
        is_lost.then(|| Baton::without_stream(0, self.stream.state()))
    }

    /// Parks the stream for a request over HTTP, and returns its baton.
    pub(super) fn into_baton(mut self, ticket: StreamTicket) -> String {
        let baton = ticket.baton(self.stream.state());
        self.stream.ticket = Some(ticket);
        self.park();
        baton
    }

    /// True when the stream is *blank*: a new stream would behave like this one.
    fn is_blank(&self) -> bool {
        self.broken.is_none()
            && self.stream.lost.is_none()
            && self.stream.texts.is_empty()
            && self.stream.session.session.is_plain()
    }

    fn first_line(&self, carried: BatonState) -> Vec<u8> {
        let mut line = b"{".to_vec();
        self.put_baton(carried, &mut line);
        line.extend_from_slice(b"}\n");
        line
    }

    fn put_baton(&self, carried: BatonState, out: &mut Vec<u8>) {
        let ticket = self.stream.ticket.as_ref().filter(|_| !self.is_closed);
        out.extend_from_slice(b"\"baton\":");
        json::put(out, &ticket.map(|ticket| ticket.baton(carried)));
        out.extend_from_slice(b",\"base_url\":null");
    }

    /// Lets the stream wait for its next request, unless it has ended.
    fn park(mut self) {
        if self.is_closed {
            self.stream.set_end(StreamEnd::Closed);
        } else if self.broken.is_none() {
            let is_blank = self.is_blank();
            tokio::spawn(self.stream.wait(is_blank));
        }
    }

    async fn flush_if_full(&mut self, out: &mut Output) -> Result<(), Problem> {
        if let Some(problem) = self.broken.as_ref().filter(|_| !out.has_begun()) {
            return Err(problem.clone());
        }
        if out.is_full() {
            self.release_answers(out).await?;
        }
        self.stream.session.flush_if_full(out).await
    }

    /// Waits until a quorum has confirmed the results in `out`. A failure breaks the stream.
    async fn release_answers(&mut self, out: &Output) -> Result<(), Problem> {
        let Err(failure) = self.stream.session.session.release_answers().await else {
            return Ok(());
        };
        let problem = self.explain(failure.into(), out);
        Err(self.fail(problem))
    }

    /// Waits for the quorum, seals the idempotency key if needed, and stores the request's
    /// `PRAGMA foreign_keys`. A failure breaks the stream.
    async fn conclude(&mut self, out: &Output) -> Result<(), Problem> {
        if self.broken.is_some() {
            return Ok(());
        }
        self.release_answers(out).await?;
        if let Some(keyed) = self.keyed.take() {
            let settled = Box::pin(keyed.seal_failed_retry(&mut self.stream.session)).await;
            settled.map_err(|problem| self.fail(problem))?;
        }
        let stored = self.stream.session.store_foreign_keys().await;
        // libSQL's clients show the code only with status 400.
        stored.map_err(|problem| self.fail(Problem { status: StatusCode::BAD_REQUEST, ..problem }))
    }

    /// Breaks the stream. Returns the error for the client.
    fn fail(&mut self, mut problem: Problem) -> Problem {
        if self.has_committed && problem.status == StatusCode::SERVICE_UNAVAILABLE {
            // Status 503 would claim that nothing was executed.
            problem = unknown(&problem.message);
        } else if !self.is_new && problem.code == NOT_LEADER {
            // That code would cause a retry on a new stream, without this one's state.
            problem = StreamEnd::LeaderChanged.problem();
        }
        self.broken.get_or_insert(problem).clone()
    }

    /// Turns a statement's failure into its error. A change of leader breaks the stream.
    fn explain(&mut self, error: ClientError, out: &Output) -> Problem {
        let ClientError::Failed(failure) = error else { return self.fail(error.into()) };
        let is_lost = match failure {
            Failure::NotLeader | Failure::LeadershipLost => true,
            Failure::TransactionEnded(_) => self.stream.session.session.has_lost_leader(),
            _ => false,
        };
        if !is_lost {
            let mut problem = self.stream.session.problem(failure);
            // An error of the idempotency key fails the whole request.
            if [KEY_FORGOTTEN, KEY_INVALID].contains(&problem.code) {
                return self.fail(problem);
            }
            if problem.code == "SQLITE_AUTH" && self.stream.session.session.is_read_only() {
                problem.message += " (a READONLY transaction has only the role read)";
            }
            return problem;
        }
        self.stream.set_end(StreamEnd::LeaderChanged);
        self.fail(if self.has_committed || matches!(failure, Failure::LeadershipLost) {
            unknown("the leader has changed")
        } else if self.is_new && !out.has_begun() {
            // The request runs again on the next leader.
            Problem::not_leader()
        } else {
            StreamEnd::LeaderChanged.problem()
        })
    }

    /// Fails unless the next statement may run.
    fn check_usable(&mut self) -> Result<(), Problem> {
        if let Some(problem) = &self.broken {
            return Err(problem.clone());
        }
        if self.is_closed {
            return Err(StreamEnd::Closed.problem());
        }
        self.stream.session.session.check_role().map_err(|denied| self.fail(denied.into()))
    }

    /// Runs one request. Writes its field `response` with a comma, even if it fails half-way.
    async fn request(&mut self, request: &StreamRequest, out: &mut Output) -> Result<(), Problem> {
        self.check_usable()?;
        let missing = || Problem::bad_request("a request lacks a field that its type needs");
        match request.kind {
            RequestKind::Execute => {
                let result_form =
                    ResultForm::Between(r#""response":{"type":"execute","result":"#, "},");
                self.execute(request.stmt.as_ref().ok_or_else(missing)?, result_form, out).await?;
            }
            RequestKind::Batch => {
                let around = (r#""response":{"type":"batch","result":"#, "},");
                Box::pin(self.batch(request.batch.as_ref().ok_or_else(missing)?, around, out))
                    .await?;
            }
            RequestKind::Sequence => {
                let text = self.text(request.sql.as_deref(), request.sql_id)?;
                Box::pin(self.sequence(&text, out)).await?;
                out.put(r#""response":{"type":"sequence"},"#);
            }
            RequestKind::Describe => {
                let text = self.text(request.sql.as_deref(), request.sql_id)?;
                Box::pin(self.describe(&text, out)).await?;
            }
            RequestKind::StoreSql => {
                let (id, sql) = request.sql_id.zip(request.sql.as_deref()).ok_or_else(missing)?;
                self.store(id, sql)?;
                out.put(r#""response":{"type":"store_sql"},"#);
            }
            RequestKind::CloseSql => {
                let removed = self.stream.texts.remove(&request.sql_id.ok_or_else(missing)?);
                let held = &mut self.stream.texts_held;
                held.resize(held.bytes() - removed.map_or(0, |text| text.len() as u64))?;
                out.put(r#""response":{"type":"close_sql"},"#);
            }
            RequestKind::GetAutocommit => {
                self.has_asked_autocommit = true;
                let before = r#""response":{"type":"get_autocommit","is_autocommit":"#;
                out.put_json(before, &!self.stream.session.session.client_has_transaction(), "},");
            }
            RequestKind::Close => {
                self.check_may_close()?;
                self.is_closed = true;
                out.put(r#""response":{"type":"close"},"#);
            }
            _ => {
                let why = "only a WebSocket has this type of request";
                return Err(self.fail(Problem::bad_request(why)));
            }
        }
        Ok(())
    }

    fn text<'a>(&self, sql: Option<&'a str>, id: Option<i32>) -> Result<SqlText<'a>, Problem> {
        match (sql, id) {
            (Some(sql), None) => Ok(SqlText::Sent(sql)),
            (None, Some(id)) => {
                let stored = self.stream.texts.get(&id).cloned();
                let unknown = || Problem::bad_request("no SQL text is stored with this sql_id");
                let lost = || self.stream.lost.map_or_else(unknown, StreamEnd::problem);
                stored.map(SqlText::Stored).ok_or_else(lost)
            }
            _ => Err(Problem::bad_request("a statement needs either sql or sql_id")),
        }
    }

    fn store(&mut self, id: i32, sql: &str) -> Result<(), Problem> {
        let HranaStream { texts, texts_held, .. } = &mut self.stream;
        if texts.contains_key(&id) {
            // Later statements would run the wrong text.
            let why = "an SQL text is already stored with this sql_id";
            return Err(self.fail(Problem::bad_request(why)));
        }
        if texts.len() >= limits::PREPARED_STATEMENTS_MAX {
            let why = "this stream has too many stored texts";
            return Err(Problem::bad("SQL_STORE_TOO_MANY", why));
        }
        texts_held.resize(texts_held.bytes() + sql.len() as u64)?;
        texts.insert(id, sql.into());
        Ok(())
    }

    /// Runs one statement. After an error nothing is written, unless the stream is broken.
    async fn execute(
        &mut self,
        stmt: &Stmt,
        result_form: ResultForm<'_>,
        out: &mut Output,
    ) -> Result<(), Problem> {
        let sql = self.text(stmt.sql.as_deref(), stmt.sql_id)?;
        let params = values_of(stmt, &sql)?;
        let form = match result_form {
            _ if stmt.want_rows == Some(false) => RowForm::None,
            ResultForm::Between(..) => RowForm::Hrana,
            ResultForm::Entries(_) => RowForm::Cursor,
        };
        let answer = self.start(&sql, params, form, out).await?;
        match result_form {
            ResultForm::Between(before, _) => {
                out.put(before);
                out.put("{\"cols\":[");
            }
            ResultForm::Entries(step) => {
                out.put(&format!(r#"{{"type":"step_begin","step":{step},"cols":["#))
            }
        }
        out.bytes.extend_from_slice(&answer.sink().columns);
        out.put(if let ResultForm::Between(..) = result_form { "],\"rows\":[" } else { "]}\n" });
        let ran = self.stream.session.send_rows(answer, out).await;
        match (result_form, &ran) {
            (ResultForm::Between(..), Ok(ran)) => put_counts("],", &sql, ran, "}", out),
            (ResultForm::Between(..), Err(_)) => out.put("]}"),
            (ResultForm::Entries(_), Ok(ran)) => {
                put_counts("{\"type\":\"step_end\",", &sql, ran, "}\n", out)
            }
            (ResultForm::Entries(_), Err(_)) => {}
        }
        if let ResultForm::Between(_, after) = result_form {
            out.put(after);
        }
        let Err(problem) = ran else { return Ok(()) };
        // This error may become the answer to the whole request, and can reveal unconfirmed data.
        self.release_answers(out).await?;
        Err(self.fail(problem))
    }

    async fn start(
        &mut self,
        sql: &str,
        params: Vec<Value>,
        form: RowForm,
        out: &Output,
    ) -> Result<QueryAnswer<JsonSink>, Problem> {
        self.check_not_lost(sql)?;
        if self.unused.count_and_check(sql) {
            let refusal = Box::pin(self.stream.session.refusal_of_unused(sql)).await;
            refusal.map_err(|failure| self.explain(failure, out))?.map_or(Ok(()), Err)?;
        }
        if let Some(keyed) = &mut self.keyed {
            let stored = Box::pin(keyed.claim_before(&mut self.stream.session, sql)).await;
            stored.map_err(|problem| self.fail(problem))?;
        }

        let session = &mut self.stream.session;
        let answer = match ColumnAlteration::parse(sql) {
            Some(alteration) => Box::pin(alter_column(&alteration, session))
                .await
                .map(|()| QueryAnswer::Done(ExecSummary::default(), session.sink(form))),
            None => {
                let in_transaction = session.session.client_has_transaction();
                session.start_for_client(&for_sqlite(sql), params, form, in_transaction).await
            }
        };

        self.track_transaction(sql, answer.as_ref().err());
        let (lost, stream) = (self.stream.lost, &mut self.stream);
        let in_transaction = stream.session.session.client_has_transaction();
        // The stream refuses statements until its client ends a lost transaction. After a failed
        // COMMIT the session does that itself. But the session would report a rollback, which is
        // not certain after a lost answer.
        let is_outcome_unknown = lost == Some(StreamEnd::AnswerLost);
        let awaits_end =
            in_transaction && (is_outcome_unknown || sql::control(sql) != Some(Control::Commit));
        stream.carried.commit_stores_key &= in_transaction;
        stream.lost = lost.filter(|_| awaits_end || stream.carried.is_irreplaceable);
        if answer.is_ok() {
            stream.carried.update(sql, in_transaction);
            stream.carried.commit_stores_key |= sql::control(sql) == Some(Control::Begin);
            stream.carried.chose_foreign_keys = stream.session.session.has_chosen_foreign_keys();
            stream.has_lost_counters &= Verb::of(sql) != Verb::Insert;
        }

        answer.map_err(|failure| {
            let mut problem = match lost {
                Some(end) => end.problem(),
                None => self.explain(failure, out),
            };
            if sql::control(sql) == Some(Control::Commit) {
                problem.message += lost.map_or("", StreamEnd::caveat);
                self.failed_commit = Some(problem.clone());
            }
            problem
        })
    }

    /// Refuses a close after a failed COMMIT, if the client thinks that its transaction is open.
    ///
    /// libSQL's clients for Rust and Python send COMMIT, `get_autocommit` and `close` at once.
    /// Their next statement would reach a new stream, and commit alone. After an error they keep
    /// the stream.
    fn check_may_close(&mut self) -> Result<(), Problem> {
        let seems_open =
            self.has_asked_autocommit && self.stream.session.session.client_has_transaction();
        self.failed_commit.take().filter(|_| seems_open).map_or(Ok(()), Err)
    }

    /// Fails if the result of `sql` could depend on the lost state of a replaced stream.
    fn check_not_lost(&self, sql: &str) -> Result<(), Problem> {
        if let Some(end) = self.stream.lost
            && !matches!(sql::control(sql), Some(Control::Commit | Control::Rollback))
        {
            let remedy = match self.stream.carried.is_irreplaceable {
                true => "any temporary tables are lost too, so connect again",
                false => "send ROLLBACK first",
            };
            let problem = end.problem();
            return Err(Problem { message: format!("{}; {remedy}", problem.message), ..problem });
        }
        if self.stream.has_lost_counters && reads_counters(sql) {
            let why = "the stream has ended, and last_insert_rowid() and changes() are lost: use \
                       the result of the write itself, or RETURNING";
            return Err(Problem::bad(STREAM_EXPIRED, why));
        }
        Ok(())
    }

    /// Records what a statement has done to the transaction.
    fn track_transaction(&mut self, sql: &str, failure: Option<&ClientError>) {
        let session = &mut self.stream.session.session;
        let breaks_constraint = matches!(failure, Some(ClientError::Failed(Failure::Sql(error)))
            if error.primary() == rusqlite::ffi::SQLITE_CONSTRAINT);
        if failure.is_some() && sql::control(sql) == Some(Control::Commit) {
            // The client expects its transaction to be open still, as it is in SQLite.
            session.hold_failed_commit();
            session.set_read_only(false);
        } else if !session.client_has_transaction() {
            let is_harmless =
                sql::is_read_only(sql) || sql::control(sql) == Some(Control::Rollback);
            // With ON CONFLICT FAIL, a statement commits the rows before its error.
            self.has_committed |= !is_harmless && (failure.is_none() || breaks_constraint);
            session.set_read_only(false);
        } else if failure.is_none() && sql::control(sql) == Some(Control::Begin) {
            // libSQL's own syntax. SQLite takes the word for the transaction's name.
            session
                .set_read_only(sql::words(sql).any(|word| word.eq_ignore_ascii_case("READONLY")));
        }
    }

    async fn sequence(&mut self, text: &str, out: &Output) -> Result<(), Problem> {
        check_script(text)?;
        for piece in sql::pieces(text) {
            self.check_usable()?;
            bind(piece.text, &mut std::iter::empty(), &BTreeMap::new())?;
            self.start(piece.text, Vec::new(), RowForm::None, out).await?;
        }
        Ok(())
    }

    async fn describe(&mut self, sql: &str, out: &mut Output) -> Result<(), Problem> {
        let session = &mut self.stream.session;
        let sink = session.sink(RowForm::Hrana);
        // ANALYZE stands in for ALTER COLUMN: it writes, and has no parameters or columns.
        let text =
            ColumnAlteration::parse(sql).map_or_else(|| for_sqlite(sql), |_| "ANALYZE".into());
        let described = session.session.describe_columns(&text, sink).await;
        let (described, sink) = described.map_err(|failure| self.explain(failure, out))?;
        let mut params = vec![serde_json::json!({ "name": null }); described.parameters];
        for (name, number) in sql::parameter_list(sql).into_iter().filter(|(name, _)| *name != "?")
        {
            if let Some(param) = params.get_mut(number.wrapping_sub(1)) {
                param["name"] = name.into();
            }
        }
        out.put_json(
            r#""response":{"type":"describe","result":{"params":"#,
            &params,
            ",\"cols\":[",
        );
        out.bytes.extend_from_slice(&sink.columns);
        let (explain, readonly) = (described.explain, described.readonly);
        out.put(&format!(r#"],"is_explain":{explain},"is_readonly":{readonly}}}}},"#));
        Ok(())
    }
}

/// SQL of a statement: from the request itself, or stored before.
enum SqlText<'a> {
    Sent(&'a str),
    Stored(Arc<str>),
}

impl std::ops::Deref for SqlText<'_> {
    type Target = str;

    fn deref(&self) -> &str {
        match self {
            SqlText::Sent(text) => text,
            SqlText::Stored(text) => text,
        }
    }
}

fn values_of(stmt: &Stmt, sql: &str) -> Result<Vec<Value>, Problem> {
    let mut positional = stmt.args.iter().flatten().map(|argument| argument.0.clone());
    let named = stmt.named_args.iter().flatten().map(|it| (it.name.as_str(), &it.value.0));
    let values = bind(sql, &mut positional, &named.collect())?;
    check_all_bound(positional).map(|()| values)
}

fn put_counts(before: &str, sql: &str, ran: &ExecSummary, after: &str, out: &mut Output) {
    out.put(before);
    out.put_json("\"affected_row_count\":", &changes(sql, ran), "");
    out.put_json(
        ",\"last_insert_rowid\":",
        &ran.wrote.then(|| ran.last_insert_rowid.to_string()),
        after,
    );
}
