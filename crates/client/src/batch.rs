//! Runs several statements as one transaction, in one request.
//!
//! An old server does not know this request. It gets one text instead: BEGIN, the statements,
//! COMMIT. If a statement fails there, the client closes the connection, and the server rolls back.
//!
//! *Invariant*: a batch is kept as a whole or not at all. So it is retried like a single write.

use tokio::time::Instant;

use super::call::{Effect, Op};
use super::connection::{Connection, Fault};
use super::database::Database;
use super::error::DriverError;
use super::once::{RequestId, Sending};
use super::params::{IntoParams, encode};
use super::rows::ExecResult;
use super::sql;
use crate::wire::{
    self, EXTENSION_VERSION_BATCH, Params, Request, Response, RowsDecoder, Step, ValueRef,
    WireError,
};

/// Takes the write lock at once, because a batch cannot be retried from its middle.
const BEGIN: &str = "BEGIN IMMEDIATE;\n";
const COMMIT: &str = "COMMIT";

/// A statement of a [`Database::batch`]: its text and its parameters.
#[derive(Clone, Debug, PartialEq)]
pub struct BatchStatement(Result<wire::BatchStatement, DriverError>);

impl<S: AsRef<str>, P: IntoParams> From<(S, P)> for BatchStatement {
    fn from((sql, params): (S, P)) -> BatchStatement {
        let sql = sql.as_ref();
        let params = encode(sql, params);
        let statement = |params| wire::BatchStatement { sql: sql.into(), params, changes: None };
        BatchStatement(params.map(statement))
    }
}

impl BatchStatement {
    /// Sets the number of rows that the statement must change. Else the whole batch
    /// fails with code 1102 and is rolled back. Old servers refuse it.
    pub fn must_change(mut self, rows: u64) -> BatchStatement {
        if let Ok(statement) = &mut self.0 {
            statement.changes = Some(rows);
        }
        self
    }
}

/// Refuses a text that is not one plain statement, or does not fit its parameters.
fn check(number: usize, statement: &str, given: usize) -> Result<(), DriverError> {
    let mut pieces = sql::pieces(statement);
    let (Some(piece), None) = (pieces.next(), pieces.next()) else {
        let text = format!("statement {number} of the batch is not one statement");
        return Err(DriverError::Invalid(text));
    };
    let wanted = sql::parameters(piece.text);
    let why = if sql::control(piece.text).is_some() {
        "begins or ends a transaction".to_owned()
    } else if wanted != given {
        format!("has {wanted} parameters, not {given}")
    } else if !sql::is_complete(&format!("{}\n;", piece.text)) {
        // It would swallow the next statements.
        "has a quote or comment that has no end".to_owned()
    } else {
        return Ok(());
    };
    Err(DriverError::Invalid(format!("statement {number} of the batch {why}")))
}

pub(super) fn check_all(
    statements: impl IntoIterator<Item = impl Into<BatchStatement>>,
) -> Result<Vec<wire::BatchStatement>, DriverError> {
    let statements = statements.into_iter().map(|each| each.into().0);
    let statements: Vec<wire::BatchStatement> = statements.collect::<Result<_, _>>()?;
    let mut before = None;
    for (number, statement) in (1..).zip(&statements) {
        let now = Some((&statement.sql, statement.params.len()));
        // Most batches repeat one text, which is checked once.
        if now != before {
            let text = statement.sql.as_str().unwrap_or_default();
            check(number, text, statement.params.len())?;
        }
        before = now;
    }
    Ok(statements)
}

/// Makes the request of a batch. The database of a connection is always 0.
pub(super) fn op(statements: Vec<wire::BatchStatement>) -> Op {
    Op::Batch(Request::Batch { database: 0, statements })
}

fn join(statements: &[wire::BatchStatement]) -> (String, Params) {
    let mut text = BEGIN.to_owned();
    for statement in statements {
        for piece in sql::pieces(statement.sql.as_str().unwrap_or_default()) {
            text.push_str(piece.text);
            // The line break ends a `--` comment before the semicolon.
            text.push_str(if piece.complete { "\n" } else { "\n;\n" });
        }
    }
    text.push_str(COMMIT);
    let params = statements.iter().flat_map(|statement| &statement.params);
    (text, Params::new(params.filter_map(Result::ok)))
}

/// Sends a batch and reads the whole answer. Returns the result of the last statement.
pub(super) async fn perform(
    batch: &Request,
    connection: &mut Connection,
    once: Option<&Sending<'_>>,
    deadline: Instant,
) -> Result<Response, Fault> {
    if let Request::Batch { statements, .. } = batch
        && !connection.supports_version(EXTENSION_VERSION_BATCH)
    {
        let (text, params) = join(statements);
        let database = u64::from(connection.database_id());
        connection.set_in_transaction(true);
        let request = Request::ExecSql { database, sql: text.into(), params };
        let response = connection.request(&request, deadline).await?;
        // On success COMMIT ran, too.
        connection.set_in_transaction(!matches!(response, Response::Result { .. }));
        return Ok(response);
    }
    let mut response = match once {
        Some(sending) => connection.request_once(sending, batch, deadline).await?,
        None => connection.request(batch, deadline).await?,
    };
    loop {
        let Response::Rows(body) = &response else { return Ok(response) };
        let last = last_row(body).map_err(|error| Fault::Lost(error.to_string()))?;
        if !connection.is_busy() {
            return Ok(last);
        }
        response = connection.response(deadline).await?;
    }
}

/// Reads the last row of a message as the result of one statement.
fn last_row(body: &[u8]) -> Result<Response, WireError> {
    let mut rows = RowsDecoder::new(body)?;
    let (mut last, mut row) = ((0, 0), Vec::new());
    while let Step::Row = rows.next_row(&mut row)? {
        if let [ValueRef::Integer(rowid), ValueRef::Integer(changes)] = row[..] {
            last = (rowid, changes.unsigned_abs());
        }
    }
    Ok(Response::Result { last_insert_id: last.0, rows_affected: last.1 })
}

impl Database {
    /// Runs statements as one transaction in one round trip. Returns the result of the last one.
    ///
    /// ```no_run
    /// # async fn example(shop: quire_client::Database) -> Result<(), quire_client::DriverError> {
    /// use quire_client::BatchStatement;
    /// use quire_client::params;
    ///
    /// let sold = "INSERT INTO sold(item, count) VALUES (?, ?)";
    /// shop.batch([(sold, params!["tea", 2]), (sold, params!["salt", 1])]).await?;
    ///
    /// // Sells only what is in stock.
    /// let take = "UPDATE stock SET count = count - ?1 WHERE item = ?2 AND count >= ?1";
    /// let take = BatchStatement::from((take, params![2, "tea"])).must_change(1);
    /// shop.batch([take, (sold, params!["tea", 2]).into()]).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// [`DriverError::Invalid`]: a text is not one statement, controls transactions, or does not
    /// fit its parameters. Nothing was sent. [`DriverError::Sqlite`]: a statement failed. Nothing
    /// was kept.
    pub async fn batch(
        &self,
        statements: impl IntoIterator<Item = impl Into<BatchStatement>>,
    ) -> Result<ExecResult, DriverError> {
        let client = self.client();
        let id = client.inner.options.request_ids.then(|| client.request_id());
        self.run_batch(id.as_ref(), statements).await
    }

    /// Runs a [`Database::batch`] once per id, with the rules of [`Database::execute_once`].
    pub async fn batch_once(
        &self,
        id: &RequestId,
        statements: impl IntoIterator<Item = impl Into<BatchStatement>>,
    ) -> Result<ExecResult, DriverError> {
        self.run_batch(Some(id), statements).await
    }

    async fn run_batch(
        &self,
        id: Option<&RequestId>,
        statements: impl IntoIterator<Item = impl Into<BatchStatement>>,
    ) -> Result<ExecResult, DriverError> {
        let statements = check_all(statements)?;
        if statements.is_empty() {
            return Ok(ExecResult::default());
        }
        let counts = statements.iter().any(|statement| statement.changes.is_some());
        let mut call = self.call(Effect::Write, false).with_id(id);
        if id.is_some() || counts {
            call.version_min = EXTENSION_VERSION_BATCH;
        }
        let op = op(statements);
        let (_lent, response) = self.client().inner.run(call, &op).await?;
        ExecResult::from_response(&response)
    }
}
