//! Reads the body of `/query`: plain SQL, or JSON with SQL and its values.

use base64::engine::GeneralPurpose;
use base64::engine::general_purpose::STANDARD;
use hyper::http::header::{ACCEPT, CONTENT_TYPE};
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;

use crate::server::http::once::RequestKey;
use crate::server::http::problem::Problem;
use crate::server::http::request::{HttpRequest, as_text};
use crate::server::http::sink::Excerpt;
use crate::server::http::statement::{bind, check_all_bound, check_script};
use crate::sqlite::{Value, tokens};
use quire_base::sql::lexer::is_any;
use quire_base::sql::{self, Verb};
use quire_events::http::sql_value;

use super::layout::{JsonLayout, NDJSON};
use super::{BoundStatement, ExpectedChanges, QueryRequest};

/// Content type that `curl -d` sends.
const FORM: &str = "application/x-www-form-urlencoded";

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct QueryBody {
    sql: Option<String>,
    #[serde(default)]
    args: Json,
    statements: Option<Vec<ListedStatement>>,
    #[serde(default)]
    dry_run: bool,
    #[serde(default)]
    each: bool,
    row_limit: Option<u64>,
    value_limit: Option<usize>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ListedStatement {
    sql: String,
    #[serde(default)]
    args: Json,
    #[serde(default, deserialize_with = "not_null")]
    expect_changes: Option<u64>,
    #[serde(default, deserialize_with = "not_null")]
    expect_total_changes: Option<u64>,
}

/// A count that a client has failed to compute arrives as null. That must not turn its check off.
fn not_null<'de, D: Deserializer<'de>>(json: D) -> Result<Option<u64>, D::Error> {
    u64::deserialize(json).map(Some)
}

pub(super) async fn read(call: &HttpRequest) -> Result<QueryRequest, Problem> {
    let key = RequestKey::of(call)?;
    let bytes = call.read_body().await?;
    let text = call.decode_if_bom(bytes).await?;
    let body = if text.trim_ascii_start().starts_with(b"{") {
        call.parse(&text).await?
    } else {
        let sql = as_text(&text)?;
        if call.header(CONTENT_TYPE).is_some_and(|kind| kind.starts_with(FORM)) {
            check_line_ends(sql)?;
        }
        QueryBody { sql: Some(sql.to_owned()), ..QueryBody::default() }
    };
    let layout = layout_of(call, &body)?;

    let mut statements = StatementCollector::new(call, &STANDARD);
    match (body.sql, body.statements) {
        (Some(script), None) => statements.add_script(&script, body.args)?,
        (None, Some(listed)) if body.args.is_null() => {
            for ListedStatement { sql, args, expect_changes, expect_total_changes } in listed {
                let expected = ExpectedChanges {
                    changes: expect_changes,
                    total_changes: expect_total_changes,
                };
                statements.add_one(&sql, args, expected)?;
            }
        }
        _ => {
            return Err(Problem::bad_request(
                "the JSON is wrong: it needs either sql and its args, or statements",
            ));
        }
    }
    let statements = statements.finish()?;

    // Some PRAGMAs act outside of the transaction.
    let ends_with_it = |text| {
        sql::pragma_argument(text).is_some_and(|(name, _)| is_any(name, &["defer_foreign_keys"]))
    };
    let has_pragma =
        || statements.iter().any(|it| Verb::of(&it.sql) == Verb::Pragma && !ends_with_it(&it.sql));
    if body.dry_run && (key.is_some() || has_pragma()) {
        return Err(Problem::bad_request(
            "a dry run takes neither an Idempotency-Key nor a PRAGMA",
        ));
    }

    Ok(QueryRequest { statements, key, layout, is_dry_run: body.dry_run })
}

fn layout_of(call: &HttpRequest, body: &QueryBody) -> Result<JsonLayout, Problem> {
    let wants_lines = call.header(ACCEPT).is_some_and(|accept| accept.contains(NDJSON));
    if !body.each {
        if body.row_limit.is_some() || body.value_limit.is_some() {
            return Err(Problem::bad_request("row_limit and value_limit need \"each\": true"));
        }
        return Ok(if wants_lines { JsonLayout::Lines } else { JsonLayout::Last });
    }
    if wants_lines {
        return Err(Problem::bad_request("lines of JSON hold only one result: leave out each"));
    }
    Ok(JsonLayout::Each(Excerpt {
        rows_max: body.row_limit.unwrap_or(u64::MAX),
        value_bytes_max: body.value_limit.unwrap_or(usize::MAX),
    }))
}

/// Collects the statements of a request, and charges their memory.
pub(super) struct StatementCollector<'a> {
    call: &'a HttpRequest,
    base64: &'a GeneralPurpose,
    all: Vec<BoundStatement>,
    /// Number of statements and values.
    items: usize,
}

impl<'a> StatementCollector<'a> {
    pub(super) fn new(call: &'a HttpRequest, base64: &'a GeneralPurpose) -> StatementCollector<'a> {
        StatementCollector { call, base64, all: Vec::new(), items: 0 }
    }

    /// Adds any number of statements. They share `args`.
    fn add_script(&mut self, script: &str, args: Json) -> Result<(), Problem> {
        check_script(script)?;
        let mut positional = Vec::new();
        let mut named = Vec::new();
        match args {
            Json::Null => {}
            Json::Array(all) => {
                for json in all {
                    positional.push(value(json, self.base64)?);
                }
            }
            Json::Object(all) => {
                for (name, json) in all {
                    named.push((name, value(json, self.base64)?));
                }
            }
            _ => return Err(Problem::bad("ARGS_INVALID", "args is an array or an object")),
        }

        let named = named.iter().map(|(name, value)| (name.as_str(), value)).collect();
        let mut positional = positional.into_iter();
        let frame = transaction_frame(script);
        for (index, piece) in sql::pieces(script).enumerate() {
            if frame.is_some_and(|frame| frame.contains(&index)) {
                continue;
            }
            if sql::control(piece.text).is_some() {
                let why = "a request is one transaction: leave out BEGIN, COMMIT and SAVEPOINT, \
                           except for one pair around all statements";
                return Err(Problem::bad("SQL_INPUT_ERROR", why));
            }
            let values = bind(piece.text, &mut positional, &named)?;
            self.items += 1 + values.len();
            self.call.charge_items(self.items)?;
            let sql = piece.text.to_owned();
            self.all.push(BoundStatement { sql, values, expected: ExpectedChanges::default() });
        }
        check_all_bound(positional)
    }

    /// Adds an item of a list. It must be one statement, so that results and items correspond.
    pub(super) fn add_one(
        &mut self,
        sql: &str,
        args: Json,
        expected: ExpectedChanges,
    ) -> Result<(), Problem> {
        let before = self.all.len();
        self.add_script(sql, args)?;

        let refuse = |code, why| Err(Problem::bad(code, format!("item {} {why}", before + 1)));
        let statement = match self.all.get_mut(before..).unwrap_or_default() {
            [statement] => statement,
            [] => return refuse("SQL_NO_STATEMENT", "has no SQL"),
            _ => return refuse("SQL_MANY_STATEMENTS", "has more than one statement"),
        };
        if expected.is_any() && !Verb::of(&statement.sql).counts_changes() {
            return refuse("BAD_REQUEST", "expects changes, but is no INSERT, UPDATE or DELETE");
        }
        statement.expected = expected;
        Ok(())
    }

    pub(super) fn finish(self) -> Result<Vec<BoundStatement>, Problem> {
        if self.all.is_empty() {
            return Err(Problem::bad("SQL_NO_STATEMENT", "the body has no SQL"));
        }
        Ok(self.all)
    }
}

/// Returns the indexes of a BEGIN and a COMMIT around the whole script, which are redundant.
/// Settings may come before the BEGIN, as they do in a dump.
fn transaction_frame(script: &str) -> Option<[usize; 2]> {
    const BEGIN: &[&str] =
        &["BEGIN", "DEFERRED", "IMMEDIATE", "EXCLUSIVE", "CONCURRENT", "TRANSACTION", ";"];
    let texts = sql::pieces(script).map(|piece| piece.text);
    let mut rest = texts.enumerate().skip_while(|(_, text)| Verb::of(text) == Verb::Pragma);

    // After a forgotten semicolon, a BEGIN or a COMMIT includes another statement.
    let is_begin = |text| {
        Verb::of(text) == Verb::Begin && sql::lexer::tokens(text).all(|word| is_any(word, BEGIN))
    };
    let is_commit = |text| Verb::of(text) == Verb::Commit && sql::is_bare_end(text);
    let (first, _) = rest.next().filter(|(_, text)| is_begin(text))?;
    let (last, _) = rest.last().filter(|(_, text)| is_commit(text))?;
    Some([first, last])
}

fn value(json: Json, base64: &GeneralPurpose) -> Result<Value, Problem> {
    sql_value(json, base64).map(Value::from).map_err(|why| Problem::bad("ARGS_INVALID", why))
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
