//! `POST /db/NAME/query`: SQL for curl, and for every language with an HTTP client.
//!
//! *Invariant*: a request is one transaction. Its answer is that of its last statement.

use std::sync::Arc;

use base64::Engine as _;
use hyper::http::header::{ACCEPT, CONTENT_TYPE};
use hyper::http::{HeaderValue, StatusCode};
use serde::Deserialize;

use crate::member::Failure;
use crate::server::client::{ClientError, SessionOptions};
use crate::server::http::once::{self, Key, POSITION_HEADER, reused};
use crate::server::http::output::{Output, respond};
use crate::server::http::problem::{Answer, JSON, Problem};
use crate::server::http::repeat::Repeat;
use crate::server::http::request::{HttpRequest, as_text};
use crate::server::http::sink::{JsonSink, RowForm};
use crate::server::http::statement::{JsonSession, bind, changes, check_all_bound, check_script};
use crate::server::http::unused::unused;
use crate::sqlite::{Ran, Retention, Value, pragma, tokens};
use quire_base::sql::{self, Verb};
use quire_base::{Permission, limits};

const NDJSON: &str = "application/x-ndjson";

/// Content type that `curl -d` sends.
const FORM: &str = "application/x-www-form-urlencoded";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct QueryBody {
    sql: String,
    #[serde(default)]
    args: serde_json::Value,
}

struct Query {
    /// The statements with their values. There is at least one.
    statements: Vec<(String, Vec<Value>)>,
    key: Option<Key>,
    form: RowForm,
    /// Hash of the body, to notice a key that is used for another request.
    fingerprint: [u8; 16],
}

pub(super) async fn query(call: HttpRequest) -> Answer {
    let name = call.admit().await?;
    let query = Arc::new(Query::read(&call).await?);
    let here = || async {
        let (call, query) = (call.clone(), query.clone());
        let options = SessionOptions { is_single_request: true, ..call.session_options() };
        let mut session = JsonSession::open(&call.client, &name, options).await?;
        session.serve(&call);
        let position = Box::pin(once::position(&call, &name, Retention::default())).await;
        let content_type = if query.form == RowForm::Objects { NDJSON } else { JSON };
        let work = |out| async move { query.run(&call, session, out).await };
        let mut response = respond(content_type, work).await?;
        if let Some(Ok(position)) = position.map(|it| HeaderValue::try_from(it.to_string())) {
            response.headers_mut().insert(POSITION_HEADER, position);
        }
        Ok(response)
    };
    let judge = || Repeat::of_transaction(query.texts());
    if call.is_local() { here().await } else { call.at_leader_repeating(judge, here).await }
}

fn value(json: serde_json::Value) -> Result<Value, Problem> {
    use serde_json::Value as Json;
    let blob = |object: serde_json::Map<_, _>| {
        let text = object.get("base64").filter(|_| object.len() == 1)?.as_str()?;
        base64::engine::general_purpose::STANDARD.decode(text).ok().map(Value::from)
    };
    let value = match json {
        Json::Null => Some(Value::Null),
        Json::Bool(flag) => Some(Value::Integer(flag.into())),
        Json::Number(number) if number.is_f64() => number.as_f64().map(Value::Float),
        Json::Number(number) => number.as_i64().map(Value::Integer),
        Json::String(text) => Some(text.into()),
        Json::Object(object) => blob(object),
        Json::Array(_) => None,
    };
    let why = r#"a value is null, true, false, a number of 64 bits, a string, or {"base64":".."}"#;
    value.ok_or_else(|| Problem::bad("ARGS_INVALID", why))
}

/// Fails if `sql` looks like a file from which `curl -d @FILE` has removed the line ends. A `--`
/// comment then hides the rest of the file, which may be the condition of a DELETE.
fn check_line_ends(sql: &str) -> Result<(), Problem> {
    const CLAUSES: &str = "=|<|>|(|WHERE | AND | NULL| LIKE | GLOB | MATCH |LIMIT ";
    const STATEMENTS: &str =
        ";|INSERT INTO |REPLACE INTO |DELETE FROM |CREATE TABLE |ALTER TABLE |DROP TABLE ";
    if !sql.contains("--") || sql.contains('\n') {
        return Ok(());
    }
    let comment = tokens::with_comments(sql).find(|token| token.starts_with("--"));
    let comment = comment.unwrap_or_default().to_ascii_uppercase();
    let is_open_write = |last: sql::Piece<'_>| !last.complete && !sql::is_read_only(last.text);
    let hides = |signs: &str| signs.split('|').any(|sign| comment.contains(sign));
    let hides_statement = hides(STATEMENTS) || hides("UPDATE ") && hides("SET ");
    let hides_condition = hides(CLAUSES) && sql::pieces(sql).last().is_some_and(is_open_write);
    if !hides_statement && !hides_condition {
        return Ok(());
    }
    let why = "the body has no line end, so its -- comment hides the SQL after it. `curl -d @FILE` \
               removes line ends: use `--data-binary @FILE`, or leave out the comment";
    Err(Problem::bad("SQL_INPUT_ERROR", why))
}

impl Query {
    async fn read(call: &HttpRequest) -> Result<Query, Problem> {
        let (key, body) = (Key::of(call)?, call.read_body().await?);
        let text = call.unmark(body).await?;
        let QueryBody { sql, args } = if text.trim_ascii_start().starts_with(b"{") {
            call.parse(&text).await?
        } else {
            let sql = as_text(&text)?;
            if call.header(CONTENT_TYPE).is_some_and(|kind| kind.starts_with(FORM)) {
                check_line_ends(sql)?;
            }
            QueryBody { sql: sql.to_owned(), args: serde_json::Value::Null }
        };
        check_script(&sql)?;
        let (mut positional, mut named) = (Vec::new(), Vec::new());
        match args {
            serde_json::Value::Null => {}
            serde_json::Value::Array(all) => {
                positional = all.into_iter().map(value).collect::<Result<_, _>>()?
            }
            serde_json::Value::Object(all) => {
                for (name, it) in all {
                    named.push((name, value(it)?));
                }
            }
            _ => return Err(Problem::bad("ARGS_INVALID", "args is an array or an object")),
        }
        let named = named.iter().map(|(name, value)| (name.as_str(), value)).collect();
        let (mut positional, mut statements, mut items) = (positional.into_iter(), Vec::new(), 0);
        for piece in sql::pieces(&sql) {
            if sql::control(piece.text).is_some() {
                let why = "a request is one transaction: leave out BEGIN, COMMIT and SAVEPOINT";
                return Err(Problem::bad("SQL_INPUT_ERROR", why));
            }
            let values = bind(piece.text, &mut positional, &named)?;
            items += 1 + values.len();
            call.hold_items(items)?;
            statements.push((piece.text.to_owned(), values));
        }
        check_all_bound(positional)?;
        if statements.is_empty() {
            return Err(Problem::bad("SQL_NO_STATEMENT", "the body has no SQL"));
        }
        let wants_lines = call.header(ACCEPT).is_some_and(|accept| accept.contains(NDJSON));
        let form = if wants_lines { RowForm::Objects } else { RowForm::Arrays };
        let fingerprint = key.as_ref().map(|_| once::hash(body)).unwrap_or_default();
        Ok(Query { statements, key, form, fingerprint })
    }

    async fn run(
        &self,
        call: &HttpRequest,
        mut session: JsonSession,
        mut out: Output,
    ) -> Result<Output, Problem> {
        let ran = self.run_statements(call, &mut session, &mut out).await;
        let stored = session.store_keys().await;
        match ran.and(stored) {
            Err(problem) if problem.code == "SQLITE_MISUSE" && self.key.is_some() => Err(reused()),
            Err(problem) if out.has_begun() => {
                let before =
                    if self.form == RowForm::Objects { "{\"error\":" } else { "],\"error\":" };
                out.put_json(before, &problem, "}\n");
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
        match &self.statements[..] {
            [(sql, params)] => {
                self.give_key(call, session)?;
                self.stream(session, sql, params, out).await
            }
            _ if self.only_vacuums() => Box::pin(self.vacuum(call, session, out)).await,
            _ => Box::pin(self.run_transaction(call, session, out)).await,
        }
    }

    fn texts(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.statements.iter().map(|(sql, _)| sql.as_str())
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
        let Some(((vacuum, params), settings)) = self.statements.split_last() else {
            return Ok(());
        };
        for (sql, _) in settings {
            session.start_for_client(sql, Vec::new(), RowForm::None, false).await?;
        }
        self.give_key(call, session)?;
        self.stream(session, vacuum, params, out).await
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

    /// Runs one statement, and sends its rows as they come.
    async fn stream(
        &self,
        session: &mut JsonSession,
        sql: &str,
        params: &[Value],
        out: &mut Output,
    ) -> Result<(), Problem> {
        let answer = session.start_for_client(sql, params.to_vec(), self.form, false).await?;
        self.put_head(answer.sink(), out);
        let ran = session.send_rows(answer, out).await?;
        self.put_tail(sql, &ran, out);
        Ok(())
    }

    /// Runs several statements. Nothing is sent before the commit.
    async fn run_transaction(
        &self,
        call: &HttpRequest,
        session: &mut JsonSession,
        out: &mut Output,
    ) -> Result<(), Problem> {
        let only_reads = self.only_reads(session).await;
        self.give_key(call, session)?;
        match session.run(if only_reads { "BEGIN" } else { "BEGIN IMMEDIATE" }).await {
            Err(ClientError::Failed(Failure::AlreadyExecuted { outcome, .. })) => {
                let answer = outcome.strip_prefix(&self.outcome_head()[..]).ok_or_else(reused)?;
                out.bytes.extend_from_slice(answer);
                return Ok(());
            }
            Err(ClientError::Failed(Failure::Once(_))) => return Err(reused()),
            begun => begun?,
        }
        for (number, (sql, params)) in (1..).zip(&self.statements) {
            let numbered = |error: ClientError| {
                let problem = Problem::from(error);
                Problem { message: format!("statement {number}: {}", problem.message), ..problem }
            };
            let is_last = number == self.statements.len();
            if is_last && only_reads {
                return self.stream(session, sql, params, out).await;
            }
            let form = if is_last { self.form } else { RowForm::None };
            let answer = session.start_for_client(sql, params.clone(), form, false).await;
            let answer = answer.map_err(numbered)?;
            if is_last {
                let (ran, mut sink) = session.hold_rows(answer).await.map_err(numbered)?;
                self.put_head(&sink, out);
                out.bytes.append(&mut sink.rows);
                self.put_tail(sql, &ran, out);
                self.commit(session, out).await?;
                // The sink still holds the memory of the rows.
                return session.flush_if_full(out).await;
            }
        }
        Ok(())
    }

    async fn commit(&self, session: &mut JsonSession, out: &Output) -> Result<(), Problem> {
        if self.key.is_some() {
            if out.bytes.len() + 64 > limits::REQUEST_RESULT_BYTES_MAX {
                let why = "an answer with an Idempotency-Key has at most 64 KiB, so nothing was \
                           done: ask for fewer rows back";
                return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "SQLITE_TOOBIG", why));
            }
            session.session.set_outcome(&[&self.outcome_head(), &out.bytes[..]].concat())?;
        }
        Ok(session.run("COMMIT").await?)
    }

    /// Returns the bytes before the stored answer of a transaction.
    fn outcome_head(&self) -> Vec<u8> {
        [&self.fingerprint[..], &[self.form as u8]].concat()
    }

    fn put_head(&self, sink: &JsonSink, out: &mut Output) {
        if self.form == RowForm::Arrays {
            out.put("{\"columns\":[");
            out.bytes.extend_from_slice(&sink.columns);
            out.put("],\"rows\":[");
        }
    }

    fn put_tail(&self, sql: &str, ran: &Ran, out: &mut Output) {
        if self.form == RowForm::Arrays {
            let (changes, rowid) = (changes(sql, ran), ran.last_insert_rowid);
            out.put(&format!("],\"changes\":{changes},\"last_insert_rowid\":{rowid}}}\n"));
        }
    }
}
