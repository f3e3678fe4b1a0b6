//! Steps a statement and passes its columns and rows to a [`RowSink`]. No row is kept here.

use xxhash_rust::xxh3::Xxh3;

use quire_client::wire::ValueRef;

use super::super::query::{Row, Statement};
use super::SqlError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Column<'a> {
    pub name: &'a str,
    /// Declared type, if this is a column of a table.
    pub declared: Option<&'a str>,
}

/// Result columns of a statement. SQLite is asked for the names only when they are read.
#[derive(Clone, Copy)]
pub struct Columns<'a>(ColumnSource<'a>);

#[derive(Clone, Copy)]
enum ColumnSource<'a> {
    Statement(&'a Statement),
    /// Columns without a prepared statement: those of a stored result, or of a batch's answer.
    Listed(&'a [Column<'a>]),
}

impl<'a> Columns<'a> {
    pub fn listed(columns: &'a [Column<'a>]) -> Columns<'a> {
        Columns(ColumnSource::Listed(columns))
    }

    pub fn names(self) -> impl Iterator<Item = &'a str> {
        self.iter().map(|column| column.name)
    }

    /// Calls `visit` for each column.
    pub fn each<T>(self, visit: impl FnMut(Column<'_>) -> T) -> impl Iterator<Item = T> {
        self.iter().map(visit)
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Column<'a>> {
        let (mut prepared, mut listed) = match self.0 {
            ColumnSource::Statement(statement) => (Some(statement.columns()), [].iter()),
            ColumnSource::Listed(listed) => (None, listed.iter()),
        };
        std::iter::from_fn(move || match &mut prepared {
            Some(columns) => columns.next(),
            None => listed.next().copied(),
        })
    }
}

pub trait RowSink {
    /// Receives the columns. Called once, before the first row, if the statement has columns.
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError>;

    /// Receives one row. An error ends the statement and undoes its changes.
    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError>;

    /// Tells the sink that a statement starts or restarts, and how its rows will be sent. Returns
    /// false to refuse [`Delivery::OneMessage`]. For other deliveries the result is ignored.
    fn begin(&mut self, delivery: Delivery) -> bool {
        let _ = delivery;
        true
    }

    /// True when the sink takes no more rows for now. Only
    /// `Connection::read_on` calls this.
    fn is_full(&self) -> bool {
        false
    }

    /// False if a statement with a request id may succeed although its rows are too large to be
    /// stored. A repeat of that statement then fails.
    fn needs_stored_rows(&self) -> bool {
        true
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// All rows in one message. If they do not fit, the statement runs again as `Stream` or
    /// `Buffered`.
    OneMessage,
    /// The rows are read in batches. Each batch is sent before the next one is read.
    Stream,
    /// All rows together, after the statement has ended.
    Buffered,
}

/// Sink that forwards to another sink, and records whether that sink returned an error.
pub(super) struct WatchedSink<'a> {
    pub sink: &'a mut dyn RowSink,
    pub refused: bool,
}

impl RowSink for WatchedSink<'_> {
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
        self.sink.columns(columns).inspect_err(|_| self.refused = true)
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        self.sink.row(values).inspect_err(|_| self.refused = true)
    }
}

/// Steps a statement to its end and resets it. Returns the numbers of columns and rows.
pub(super) fn step_all(
    statement: &mut Statement,
    sink: &mut dyn RowSink,
) -> Result<(usize, u64), SqlError> {
    let stepped = step_rows(statement, sink);
    statement.reset();
    stepped
}

/// Steps a statement to its end. If the schema has changed, SQLite prepares the statement again in
/// the first step, which may change its columns. So the columns are read after that step.
pub(super) fn step_rows(
    statement: &mut Statement,
    sink: &mut dyn RowSink,
) -> Result<(usize, u64), SqlError> {
    let mut columns = None;
    let mut count = 0;
    while statement.step()? {
        let columns = match columns {
            Some(columns) => columns,
            None => *columns.insert(send_columns(statement, sink)?),
        };
        // `PRAGMA incremental_vacuum` returns a row without columns for each page. Skips such rows.
        if columns > 0 {
            let mut row = Row::new();
            statement.read_row(&mut row)?;
            sink.row(&row)?;
            count += 1;
        }
    }
    match columns {
        Some(columns) => Ok((columns, count)),
        None => Ok((send_columns(statement, sink)?, count)),
    }
}

/// Gives the columns to the sink, if there are any. Returns their number.
pub(super) fn send_columns(
    statement: &Statement,
    sink: &mut dyn RowSink,
) -> Result<usize, SqlError> {
    let count = statement.column_count();
    if count > 0 {
        sink.columns(Columns(ColumnSource::Statement(statement)))?;
    }
    Ok(count)
}

pub(super) fn hash_value(hash: &mut Xxh3, value: ValueRef<'_>) {
    let (code, bytes): (u8, &[u8]) = match value.stored() {
        ValueRef::Integer(integer) => (1, &integer.to_le_bytes()),
        ValueRef::Float(float) => (2, &float.to_bits().to_le_bytes()),
        ValueRef::Text(text) => (3, text),
        ValueRef::Blob(blob) => (4, blob),
        _ => (5, &[]),
    };
    let mut head = [code; 9];
    head[1..].copy_from_slice(&(bytes.len() as u64).to_le_bytes());
    hash.update(&head);
    hash.update(bytes);
}
