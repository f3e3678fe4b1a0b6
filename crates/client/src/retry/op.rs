//! Requests in a form that is independent of any connection, and the code that sends them.
//!
//! A batch is a list of statements that run as one transaction. An old server does not know the
//! Batch request, so it gets one SQL text: BEGIN, the statements, COMMIT. If a statement of that
//! text fails, the client closes the connection, and the server rolls back.
//!
//! *Invariant*: nothing is retried here.

use std::sync::Arc;

use tokio::time::Instant;

use super::attempt::{CallEffect, SendFault};
use super::request_id::OnceAttempt;
use crate::transport::connection::Connection;
use crate::wire::field::len_u64;
use crate::wire::{
    self, EXTENSION_VERSION_BATCH, Params, Request, Response, RowStep, RowsDecoder, Text, ValueRef,
    WireError,
};
use crate::{DriverError, sql};

/// Start of a batch for an old server. Takes the write lock at once, so that no later statement
/// fails with SQLITE_BUSY.
const BEGIN: &str = "BEGIN IMMEDIATE;\n";
const COMMIT: &str = "COMMIT";

/// A request that can be sent on any connection. [`Op::perform`] adds the connection's database id
/// and statement id. A `Batch` has its database id already: that id is always 0.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    /// Sends nothing. The caller only wants the connection.
    Connect,
    /// A request that needs neither a database id nor a statement id.
    Plain(Request),
    Exec(Text, Params),
    Query(Text, Params),
    Prepare(Arc<str>),
    ExecPrepared(Arc<str>, Params),
    QueryPrepared(Arc<str>, Params),
    /// A batch. The answer is the result of its last statement.
    Batch(Request),
    /// A batch. The answer has a row for each statement.
    BatchRows(Request),
}

impl Op {
    pub(crate) fn sql(&self) -> Option<&str> {
        match self {
            Op::Connect | Op::Plain(_) | Op::Batch(_) | Op::BatchRows(_) => None,
            Op::Exec(sql, _) | Op::Query(sql, _) => sql.as_str(),
            Op::Prepare(sql) | Op::ExecPrepared(sql, _) | Op::QueryPrepared(sql, _) => Some(sql),
        }
    }

    /// Makes the tracing span of a call. The span has the operation, the database and a fingerprint
    /// (a hash) of the statement, but never the SQL text or the parameters.
    pub(crate) fn span(&self, database: Option<&str>, effect: CallEffect) -> tracing::Span {
        let span = tracing::debug_span!(
            "quire.call",
            db.system.name = "sqlite",
            db.namespace = database,
            db.operation.name = tracing::field::Empty,
            quire.fingerprint = tracing::field::Empty,
            quire.effect = ?effect,
        );
        if !span.is_disabled()
            && let Some(text) = self.sql()
        {
            span.record("db.operation.name", sql::operation(text));
            let fingerprint = format!("{:016x}", sql::fingerprint(text));
            span.record("quire.fingerprint", fingerprint.as_str());
        }
        span
    }

    /// Refuses a request that cannot be sent: its SQL has a NUL, or it is too large for a message.
    pub(crate) fn check(&self) -> Result<(), DriverError> {
        let sql = self.sql().unwrap_or_default();
        // A NUL ends a text on the wire, so the server would run only a part of the statement.
        if sql.contains('\0') {
            return Err(DriverError::Invalid("a statement cannot hold a NUL".to_owned()));
        }
        let rest = match self {
            Op::Connect | Op::Prepare(_) => 0,
            Op::Plain(request) | Op::Batch(request) | Op::BatchRows(request) => {
                request.encoded_bytes_max()
            }
            Op::Exec(_, params)
            | Op::Query(_, params)
            | Op::ExecPrepared(_, params)
            | Op::QueryPrepared(_, params) => params.encoded_bytes_max(),
        };
        const AROUND: u64 = 64;
        let bytes = len_u64(sql.len()).saturating_add(rest).saturating_add(AROUND);
        if bytes > len_u64(quire_base::limits::FRAME_BYTES_MAX) {
            let text = format!("a statement of {bytes} bytes is too large for one message");
            return Err(DriverError::Invalid(text));
        }
        Ok(())
    }

    /// Sends the request and reads the first message of the answer.
    pub(crate) async fn perform(
        &self,
        connection: &mut Connection,
        once: Option<&OnceAttempt<'_>>,
        deadline: Instant,
    ) -> Result<Response, SendFault> {
        let database = u64::from(connection.database_id());
        // If an earlier attempt may have run, a prepared statement is sent as SQL text. The server
        // looks up the request id before it parses that text. Preparing the statement again could
        // fail: after a DROP TABLE has run, the table is gone.
        let as_text = once.is_some_and(OnceAttempt::is_in_doubt);

        let request = match self {
            Op::Connect => return Ok(Response::Empty),
            Op::Plain(request) => return connection.request(request, deadline).await,
            Op::Batch(batch) => return perform_batch(batch, connection, once, deadline).await,
            Op::BatchRows(batch) => batch.clone(),
            Op::ExecPrepared(sql, params) if as_text => {
                Request::ExecSql { database, sql: (&**sql).into(), params: params.clone() }
            }
            Op::QueryPrepared(sql, params) if as_text => {
                Request::QuerySql { database, sql: (&**sql).into(), params: params.clone() }
            }
            Op::Exec(sql, params) => {
                Request::ExecSql { database, sql: sql.clone(), params: params.clone() }
            }
            Op::Query(sql, params) => {
                Request::QuerySql { database, sql: sql.clone(), params: params.clone() }
            }
            Op::Prepare(sql) | Op::ExecPrepared(sql, _) | Op::QueryPrepared(sql, _) => {
                let prepared = match connection.prepare(sql, deadline).await {
                    Ok(Ok(prepared)) => prepared,
                    Ok(Err(response)) => return Ok(response),
                    // Preparing executes nothing, so the statement itself counts as not sent.
                    Err(fault) => return Err(SendFault::NotSent(fault.cause().to_owned())),
                };
                let (database, statement) = (connection.database_id(), prepared.id);
                match self {
                    Op::ExecPrepared(_, params) => {
                        Request::Exec { database, statement, params: params.clone() }
                    }
                    Op::QueryPrepared(_, params) => {
                        Request::Query { database, statement, params: params.clone() }
                    }
                    _ => {
                        let params = prepared.params;
                        return Ok(Response::Stmt { database, statement, params, tail: None });
                    }
                }
            }
        };
        connection.request_once(once, &request, deadline).await
    }
}

fn join(statements: &[wire::BatchItem]) -> (String, Params) {
    let mut text = BEGIN.to_owned();
    for statement in statements {
        for piece in sql::pieces(statement.sql.as_str().unwrap_or_default()) {
            text.push_str(piece.text);
            // A statement without a semicolon gets one on a new line, because the statement may end
            // in a `--` comment.
            text.push_str(if piece.complete { "\n" } else { "\n;\n" });
        }
    }
    text.push_str(COMMIT);
    let params = statements.iter().flat_map(|statement| &statement.params);
    (text, Params::new(params.filter_map(Result::ok)))
}

/// Sends a batch and reads the whole answer. Returns the result of the last statement.
async fn perform_batch(
    batch: &Request,
    connection: &mut Connection,
    once: Option<&OnceAttempt<'_>>,
    deadline: Instant,
) -> Result<Response, SendFault> {
    if let Request::Batch { statements, .. } = batch
        && !connection.supports_version(EXTENSION_VERSION_BATCH)
    {
        let (text, params) = join(statements);
        let database = u64::from(connection.database_id());
        connection.set_in_transaction(true);
        let request = Request::ExecSql { database, sql: text.into(), params };
        let response = connection.request(&request, deadline).await?;
        // The text ends with COMMIT, so the transaction can be open only after a failure.
        connection.set_in_transaction(!matches!(response, Response::Result { .. }));
        return Ok(response);
    }
    let mut response = connection.request_once(once, batch, deadline).await?;
    loop {
        let Response::Rows(body) = &response else { return Ok(response) };
        let last = last_row(body).map_err(|error| SendFault::Lost(error.to_string()))?;
        if !connection.is_busy() {
            return Ok(last);
        }
        response = connection.response(deadline).await?;
    }
}

/// Converts the last row of a message to a `Response::Result`. The answer to a batch has one row
/// for each statement: the last inserted row id and the number of changed rows.
fn last_row(body: &[u8]) -> Result<Response, WireError> {
    let mut rows = RowsDecoder::new(body)?;
    let (mut last, mut row) = ((0, 0), Vec::new());
    while let RowStep::Row = rows.next_row(&mut row)? {
        if let [ValueRef::Integer(rowid), ValueRef::Integer(changes), ..] = row[..] {
            last = (rowid, changes.unsigned_abs());
        }
    }
    Ok(Response::Result { last_insert_id: last.0, rows_affected: last.1 })
}
