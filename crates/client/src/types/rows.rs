//! Results of statements: collected ([`Rows`]), or one message at a time ([`RowStream`]).
//!
//! *Invariant*: after a stream is dropped early, no other caller gets the rest of its rows. The
//! statement is interrupted, or the connection closes.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{BoxStream, try_unfold};
use tokio::time::Instant;

use super::typed::Row;
use crate::error::DriverError;
use crate::retry::attempt::{
    AttemptError, CallEffect, SendFault, classify_failure, classify_fault, unexpected,
};
use crate::transport::pool::LentConnection;
use crate::wire::{Response, RowStep, RowsDecoder, RowsEnd, Text};

/// A whole result.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rows {
    /// Names of the columns.
    pub columns: Vec<String>,
    /// The rows.
    pub rows: Vec<Row>,
}

/// Result of a statement that returns no rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExecResult {
    /// Row id of the last row that was inserted on the connection.
    pub last_insert_id: i64,
    /// Number of rows that the last INSERT, UPDATE or DELETE changed.
    pub rows_affected: u64,
}

impl ExecResult {
    pub(crate) fn from_response(response: &Response) -> Result<ExecResult, DriverError> {
        match *response {
            Response::Result { last_insert_id, rows_affected } => {
                Ok(ExecResult { last_insert_id, rows_affected })
            }
            _ => Err(unexpected("no result")),
        }
    }
}

/// Decodes messages with rows.
pub(crate) struct RowCollector {
    columns: Arc<[String]>,
    rows: Vec<Row>,
    /// Number of rows decoded so far, including rows that were already taken out of `rows`.
    count: usize,
    bytes: usize,
    bytes_max: usize,
}

impl RowCollector {
    pub(crate) fn new(bytes_max: usize) -> RowCollector {
        RowCollector { columns: Arc::default(), rows: Vec::new(), count: 0, bytes: 0, bytes_max }
    }

    /// Adds a message. Returns true if it was the last one.
    pub(crate) fn add(&mut self, body: &[u8]) -> Result<bool, DriverError> {
        self.bytes = self.bytes.saturating_add(body.len());
        if self.bytes > self.bytes_max {
            return Err(DriverError::ResultTooLarge { bytes_max: self.bytes_max });
        }
        let broken = |error: crate::wire::WireError| unexpected(&error.to_string());
        let mut decoder = RowsDecoder::new(body).map_err(broken)?;
        if self.columns.is_empty() {
            self.columns =
                decoder.names().iter().map(|name| Text::from(*name).to_string()).collect();
        }
        let mut row = Vec::new();
        loop {
            match decoder.next_row(&mut row).map_err(broken)? {
                RowStep::Row => {
                    self.count += 1;
                    let values = row.iter().map(|value| value.to_value()).collect();
                    self.rows.push(Row::new(self.columns.clone(), values, self.count));
                }
                RowStep::End(end) => return Ok(end == RowsEnd::Done),
            }
        }
    }

    pub(crate) fn into_rows(self) -> Rows {
        Rows { columns: self.columns.to_vec(), rows: self.rows }
    }
}

pub(crate) enum RowOrigin<'a> {
    Owned(LentConnection),
    Pinned(&'a mut LentConnection),
    /// No connection, because the result is complete.
    Nowhere,
}

impl RowOrigin<'_> {
    fn lent(&mut self) -> Result<&mut LentConnection, SendFault> {
        match self {
            RowOrigin::Owned(lent) => Ok(lent),
            RowOrigin::Pinned(lent) => Ok(lent),
            RowOrigin::Nowhere => Err(SendFault::NotSent("no connection".to_owned())),
        }
    }
}

/// A result that is read as it arrives.
pub struct RowStream<'a> {
    source: RowOrigin<'a>,
    effect: CallEffect,
    timeout: Duration,
    /// Rows that arrived and were not returned yet.
    arrived: RowCollector,
    done: bool,
}

debug_fields!(RowStream<'_> { effect, done });

impl<'a> RowStream<'a> {
    pub(crate) fn new(
        source: RowOrigin<'a>,
        first: &Response,
        effect: CallEffect,
        timeout: Duration,
    ) -> Result<RowStream<'a>, DriverError> {
        let Response::Rows(body) = first else { return Err(unexpected("no rows")) };
        let mut arrived = RowCollector::new(usize::MAX);
        let done = arrived.add(body)?;
        Ok(RowStream { source, effect, timeout, arrived, done })
    }

    pub(crate) fn empty() -> RowStream<'a> {
        RowStream {
            source: RowOrigin::Nowhere,
            effect: CallEffect::Read,
            timeout: Duration::ZERO,
            arrived: RowCollector::new(usize::MAX),
            done: true,
        }
    }

    /// Reads all rows.
    pub(crate) async fn collect(mut self, bytes_max: usize) -> Result<Rows, DriverError> {
        loop {
            if self.arrived.bytes > bytes_max {
                return Err(DriverError::ResultTooLarge { bytes_max });
            }
            if self.done {
                return Ok(self.arrived.into_rows());
            }
            self.read().await?;
        }
    }

    /// Returns the names of the columns.
    pub fn columns(&self) -> &[String] {
        &self.arrived.columns
    }

    /// Returns the rows of the next message, or `None` at the end. The list is never empty.
    pub async fn next_batch(&mut self) -> Result<Option<Vec<Row>>, DriverError> {
        while self.arrived.rows.is_empty() {
            if self.done {
                return Ok(None);
            }
            self.read().await?;
        }
        Ok(Some(std::mem::take(&mut self.arrived.rows)))
    }

    /// Returns the rows one by one, as a `futures::Stream`.
    ///
    /// ```no_run
    /// # async fn example(shop: quire_client::Database) -> Result<(), quire_client::DriverError> {
    /// use futures::TryStreamExt as _;
    ///
    /// let mut rows = shop.query_stream("SELECT item FROM orders", ()).await?.into_stream();
    /// while let Some(row) = rows.try_next().await? {
    ///     println!("{}", row.get::<String>("item")?);
    /// }
    /// # Ok(()) }
    /// ```
    pub fn into_stream(self) -> BoxStream<'a, Result<Row, DriverError>> {
        let next = |(mut stream, mut batch): (RowStream<'a>, std::vec::IntoIter<Row>)| async {
            loop {
                if let Some(row) = batch.next() {
                    return Ok(Some((row, (stream, batch))));
                }
                let Some(rows) = stream.next_batch().await? else { return Ok(None) };
                batch = rows.into_iter();
            }
        };
        Box::pin(try_unfold((self, Vec::new().into_iter()), next))
    }

    /// Reads the next message.
    async fn read(&mut self) -> Result<(), DriverError> {
        let deadline = Instant::now() + self.timeout;
        let effect = self.effect;
        let to_error = |failure| match failure {
            AttemptError::Fail(error) => error,
            AttemptError::Again(outcome) => {
                DriverError::StreamBroken { cause: outcome.to_string() }
            }
        };
        let answer = match self.source.lent().and_then(LentConnection::get) {
            Ok(connection) => connection.response(deadline).await,
            Err(fault) => Err(fault),
        };
        // `done` is set only after the wait above, so a caller that drops this future can call
        // again. `done` stays true after an error, which ends the stream.
        self.done = true;
        match answer {
            Ok(Response::Rows(body)) => {
                self.done = self.arrived.add(&body)?;
                Ok(())
            }
            Ok(Response::Failure { code, message }) => {
                Err(to_error(classify_failure(effect, code, &message)))
            }
            Ok(_) => Err(unexpected("no rows")),
            Err(fault) => Err(to_error(classify_fault(effect, &fault))),
        }
    }

    /// Stops the stream at the server before its end. The connection can be used again.
    pub async fn interrupt(mut self) -> Result<(), DriverError> {
        if self.done {
            return Ok(());
        }
        let deadline = Instant::now() + self.timeout;
        self.done = true;
        let result = match self.source.lent().and_then(LentConnection::get) {
            Ok(connection) => connection.interrupt(deadline).await,
            Err(fault) => Err(fault),
        };
        result.map_err(|fault| {
            if let Ok(lent) = self.source.lent() {
                lent.discard();
            }
            DriverError::TimedOut(format!("interrupting the stream: {}", fault.cause()))
        })
    }
}
