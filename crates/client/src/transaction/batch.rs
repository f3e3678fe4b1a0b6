//! Runs several statements as one transaction, in one request.
//!
//! *Invariant*: a batch is committed as a whole or not at all. So it is retried like one write.

use crate::retry::attempt::CallEffect;
use crate::retry::op::Op;
use crate::types::params::{IntoParams, encode};
use crate::wire::{self, EXTENSION_VERSION_BATCH, EXTENSION_VERSION_WATCH, Request};
use crate::{Database, DriverError, ExecResult, RequestId, Rows, sql};

/// A statement of a [`Database::batch`]: its text and its parameters.
#[derive(Clone, Debug, PartialEq)]
pub struct BatchStatement(Result<wire::BatchItem, DriverError>);

impl<S: AsRef<str>, P: IntoParams> From<(S, P)> for BatchStatement {
    fn from((sql, params): (S, P)) -> BatchStatement {
        let sql = sql.as_ref();
        let params = encode(sql, params);
        let statement = |params| wire::BatchItem { sql: sql.into(), params, changes: None };
        BatchStatement(params.map(statement))
    }
}

impl BatchStatement {
    /// Sets the number of rows that the statement must change. With any other number, the whole
    /// batch fails with code 1102 and is rolled back. A server without Quire's Batch request, such
    /// as dqlite, does not support this check. For a query, the rows that it returns count.
    pub fn must_change(mut self, rows: u64) -> BatchStatement {
        if let Ok(statement) = &mut self.0 {
            statement.changes = Some(rows);
        }
        self
    }
}

/// Result of one statement of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchResult {
    /// Number of rows that the statement changed. For a query, the number that it returned.
    pub rows: u64,
    /// First value of the first returned row, if that value is an integer.
    pub value: Option<i64>,
}

pub(crate) fn results(answer: &Rows) -> Result<Vec<BatchResult>, DriverError> {
    answer.map(|row| Ok(BatchResult { rows: row.get(1)?, value: row.get(2)? }))
}

/// Refuses a text unless it is one complete statement with `given` parameters. Also refuses a
/// statement that begins or ends a transaction.
fn check(number: usize, statement: &str, given: usize) -> Result<(), DriverError> {
    let mut pieces = sql::pieces(statement);
    let (Some(piece), None) = (pieces.next(), pieces.next()) else {
        let text = format!("statement {number} of the batch is not one statement");
        return Err(DriverError::Invalid(text));
    };
    let wanted = sql::parameters(piece.text);
    let why = if sql::control(piece.text).is_some() {
        "begins or ends a transaction".to_owned()
    } else if statement.contains('\0') {
        "holds a NUL".to_owned()
    } else if wanted != given {
        format!("has {wanted} parameters, not {given}")
    } else if !sql::is_complete(&format!("{}\n;", piece.text)) {
        // For a server without the Batch request, the client joins all statements into one text.
        // The following statements would then become part of the open quote or comment.
        "has a quote or comment that has no end".to_owned()
    } else {
        return Ok(());
    };
    Err(DriverError::Invalid(format!("statement {number} of the batch {why}")))
}

pub(super) fn check_all(
    statements: impl IntoIterator<Item = impl Into<BatchStatement>>,
) -> Result<Vec<wire::BatchItem>, DriverError> {
    let statements = statements.into_iter().map(|each| each.into().0);
    let statements: Vec<wire::BatchItem> = statements.collect::<Result<_, _>>()?;
    let mut before = [None; 2];
    for (number, statement) in (1..).zip(&statements) {
        let now = Some((&statement.sql, statement.params.len()));
        // Most batches repeat one statement, or two in turn. These are checked once.
        if !before.contains(&now) {
            let text = statement.sql.as_str().unwrap_or_default();
            check(number, text, statement.params.len())?;
            before = [before[1], now];
        }
    }
    Ok(statements)
}

/// Makes the request of a batch. A connection opens only one database, and its id is always 0.
pub(crate) fn op(statements: Vec<wire::BatchItem>) -> Op {
    Op::Batch(Request::Batch { database: 0, statements })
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
    /// [`DriverError::Invalid`]: a text is not one statement, begins or ends a transaction, or has
    /// the wrong number of parameters. Nothing was sent. [`DriverError::Sqlite`]: a statement
    /// failed, and the whole batch was rolled back.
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

    /// Runs a [`Database::batch_once`], and returns the result of each statement. Queries among
    /// them can check conditions ([`BatchStatement::must_change`]) and read numbers.
    pub async fn batch_results_once(
        &self,
        id: &RequestId,
        statements: impl IntoIterator<Item = impl Into<BatchStatement>>,
    ) -> Result<Vec<BatchResult>, DriverError> {
        let statements = check_all(statements)?;
        if statements.is_empty() {
            return Ok(Vec::new());
        }
        let mut call = self.call(CallEffect::Write, false).with_id(Some(id));
        call.version_min = EXTENSION_VERSION_WATCH;
        let op = Op::BatchRows(Request::Batch { database: 0, statements });
        results(&self.client().inner.collect(call, &op).await?)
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
        let mut call = self.call(CallEffect::Write, false).with_id(id);
        if id.is_some() || counts {
            call.version_min = EXTENSION_VERSION_BATCH;
        }
        let op = op(statements);
        let (_lent, response) = self.client().inner.run(call, &op).await?;
        ExecResult::from_response(&response)
    }
}
