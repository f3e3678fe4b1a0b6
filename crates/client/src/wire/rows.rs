//! Encoding of query results. A result is sent as one or more Rows messages. Each message has the
//! column count and names, then rows, then a marker word (a *word* is 8 bytes). The marker tells
//! whether another message follows. A row has the type codes of its values, four bits each and
//! padded to whole words, and then the values.
//!
//! [`RowsEncoder`] writes values from SQLite's memory directly into the connection's buffer.
//! [`RowsDecoder`] returns borrowed values. Neither allocates per value or per row. Clients rely on
//! two things: every message repeats the names, and every message but the last has a row.
//!
//! *Invariant*: from [`RowsEncoder::begin`] to [`RowsEncoder::finish`] the buffer ends with an
//! unfinished message, which only the encoder may change. [`RowsEncoder::abandon`] removes that
//! message, so that the server can send an error response instead.

use bytes::{BufMut, BytesMut};

use super::columns::Columns;
use super::error::WireError;
use super::field::{Fields, WORD, len_u64, padding, put_text};
use super::response::kind;
use super::{Header, frame};
use crate::types::value::ValueRef;

/// Marker of the last message.
const DONE: u64 = u64::MAX;
/// Marker of every message except the last.
const PART: u64 = 0xEEEE_EEEE_EEEE_EEEE;

/// A message with at least this many rows is sent column by column, if the client asks for that.
const COLUMNS_ROWS_MIN: usize = 16;

/// End of a Rows message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowsEnd {
    /// The result ends here.
    Done,
    /// Another Rows message follows.
    Part,
}

impl RowsEnd {
    pub(super) fn marker(self) -> u64 {
        if self == RowsEnd::Done { DONE } else { PART }
    }

    /// Reads the marker at the end of a message's body, without decoding the rows.
    pub fn of(body: &[u8]) -> Result<RowsEnd, WireError> {
        match body.last_chunk().map(|word| u64::from_le_bytes(*word)) {
            Some(DONE) => Ok(RowsEnd::Done),
            Some(PART) => Ok(RowsEnd::Part),
            _ => Err(WireError::Malformed("end of rows")),
        }
    }
}

/// State of a message after a row was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageFill {
    /// The message takes more rows.
    More,
    /// The message is full: finish it with [`RowsEnd::Part`] and begin the next one.
    Full,
}

/// Writes the Rows messages of one result.
#[derive(Clone, Debug)]
pub struct RowsEncoder {
    /// Encoded column count and names.
    head: BytesMut,
    columns: usize,
    batch_bytes: usize,
    message_bytes_max: usize,
    /// Offset of the unfinished message in the output buffer.
    start: usize,
    rows: usize,
    takes_columns: bool,
    /// The rows, once the message has so many that it becomes a message Columns.
    by_column: Option<Columns>,
    /// Upper bound of the size of those rows.
    by_column_bytes: usize,
}

impl RowsEncoder {
    /// Default size in bytes at which a message is full.
    pub const BATCH_BYTES: usize = 64 << 10;

    /// Creates an encoder for a result with these columns.
    pub fn new<'a>(names: impl IntoIterator<Item = &'a [u8]>) -> RowsEncoder {
        let mut head = BytesMut::with_capacity(8 * WORD);
        head.put_u64_le(0);
        let mut columns = 0;
        for name in names {
            put_text(&mut head, name);
            columns += 1;
        }
        if let Some(count) = head.first_chunk_mut() {
            *count = len_u64(columns).to_le_bytes();
        }
        RowsEncoder {
            head,
            columns,
            batch_bytes: RowsEncoder::BATCH_BYTES,
            message_bytes_max: quire_base::limits::FRAME_BYTES_MAX,
            start: 0,
            rows: 0,
            takes_columns: false,
            by_column: None,
            by_column_bytes: 0,
        }
    }

    /// Sets the two size limits. A message is full when it reaches `batch_bytes`, and never exceeds
    /// `message_bytes_max`. A row and the column names must fit into the difference between the
    /// two.
    pub fn with_limits(mut self, batch_bytes: usize, message_bytes_max: usize) -> RowsEncoder {
        self.batch_bytes = batch_bytes;
        self.message_bytes_max = message_bytes_max;
        self
    }

    /// Sends each message with many rows as a message Columns.
    pub fn allow_columns(&mut self) {
        self.takes_columns = true;
    }

    /// Returns the number of rows in the unfinished message.
    pub fn rows(&self) -> usize {
        self.rows
    }

    /// Begins a message at the end of `out`.
    pub fn begin(&mut self, out: &mut BytesMut) {
        self.start = frame::open(out);
        self.rows = 0;
        self.by_column = None;
        out.put_slice(&self.head);
    }

    /// Appends a row with one value for each column. The message may grow beyond `batch_bytes`.
    ///
    /// Fails with [`WireError::TooLong`] if the row, the column names and `batch_bytes` together
    /// exceed `message_bytes_max`. The check adds 16 bytes for the frame's header and the marker,
    /// and may overestimate each text or blob by up to 16 bytes. It also applies to the first row
    /// of a message. After an error the message is unchanged.
    pub fn row(
        &mut self,
        out: &mut BytesMut,
        values: &[ValueRef<'_>],
    ) -> Result<MessageFill, WireError> {
        if values.len() != self.columns || self.columns == 0 {
            return Err(WireError::Malformed("number of values in a row"));
        }
        let codes = values.len().div_ceil(2);
        let room = values
            .iter()
            .map(|value| value.put_bytes_max())
            .fold(codes + padding(codes), usize::saturating_add);
        let around = self.head.len().saturating_add(self.batch_bytes).saturating_add(2 * WORD);
        let bytes = room.saturating_add(around);
        if bytes > self.message_bytes_max {
            let (bytes, bytes_max) = (len_u64(bytes), len_u64(self.message_bytes_max));
            return Err(WireError::TooLong { bytes, bytes_max });
        }
        // A large value is not worth another copy.
        if self.by_column.is_some() && room > self.batch_bytes {
            self.finish(out, RowsEnd::Part)?;
            self.begin(out);
        }

        self.rows += 1;
        if let Some(columns) = &mut self.by_column {
            columns.push(values);
            self.by_column_bytes += room;
            return Ok(self.state_at(self.by_column_bytes));
        }

        out.reserve(room);
        put_row(out, values);
        let bytes = out.len().saturating_sub(self.start);
        if self.takes_columns && self.rows == COLUMNS_ROWS_MIN && bytes <= 2 * self.batch_bytes {
            let body_start = self.start + Header::BYTES;
            let body = out.get(body_start..).unwrap_or_default();
            self.by_column = Some(Columns::of(body, self.rows)?);
            self.by_column_bytes = bytes;
            out.truncate(body_start + self.head.len());
        }
        Ok(self.state_at(bytes))
    }

    fn state_at(&self, bytes: usize) -> MessageFill {
        if bytes >= self.batch_bytes { MessageFill::Full } else { MessageFill::More }
    }

    /// Ends the message. [`RowsEnd::Part`] needs at least one row in the message.
    pub fn finish(&mut self, out: &mut BytesMut, end: RowsEnd) -> Result<(), WireError> {
        if end == RowsEnd::Part && self.rows == 0 {
            return Err(WireError::Malformed("part without rows"));
        }
        let mut kind = kind::ROWS;
        if let Some(columns) = self.by_column.take() {
            columns.put(out);
            kind = kind::COLUMNS;
        }
        out.put_u64_le(end.marker());
        frame::close(out, self.start, kind, 0)
    }

    /// Removes the unfinished message.
    pub fn abandon(&mut self, out: &mut BytesMut) {
        out.truncate(self.start);
        self.rows = 0;
        self.by_column = None;
    }
}

fn put_row(out: &mut BytesMut, values: &[ValueRef<'_>]) {
    let codes_at = out.len();
    for _ in 0..values.len().div_ceil(2 * WORD) {
        out.put_u64_le(0);
    }
    for (at, value) in values.iter().enumerate() {
        let code = value.put(out);
        if let Some(pair) = out.get_mut(codes_at + at / 2) {
            *pair |= code << (at % 2 * 4);
        }
    }
}

/// Result of [`RowsDecoder::next_row`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowStep {
    /// A row was read.
    Row,
    /// The message has ended.
    End(RowsEnd),
}

/// Reads one Rows message.
#[derive(Clone, Debug)]
pub struct RowsDecoder<'a> {
    names: Vec<&'a [u8]>,
    reader: Fields<'a>,
}

impl<'a> RowsDecoder<'a> {
    /// Reads the column names from a message's body.
    pub fn new(body: &'a [u8]) -> Result<RowsDecoder<'a>, WireError> {
        let mut reader = Fields::new(body);
        let names = reader.list("a count of columns", |reader| reader.text("a column name"))?;
        Ok(RowsDecoder { names, reader })
    }

    /// Returns the column names.
    pub fn names(&self) -> &[&'a [u8]] {
        &self.names
    }

    /// Clears `row`, and fills it with the values of the next row.
    pub fn next_row(&mut self, row: &mut Vec<ValueRef<'a>>) -> Result<RowStep, WireError> {
        row.clear();
        match self.reader.peek() {
            Some(DONE) => return Ok(RowStep::End(RowsEnd::Done)),
            Some(PART) => return Ok(RowStep::End(RowsEnd::Part)),
            Some(_) if !self.names.is_empty() => {}
            Some(_) => return Err(WireError::Malformed("row without columns")),
            None => return Err(WireError::Truncated("a row")),
        }
        let columns = self.names.len();
        let codes = self.reader.padded(columns.div_ceil(2), 0, "the types of a row")?;
        let codes = codes.iter().flat_map(|pair| [pair & 0x0F, pair >> 4]).take(columns);
        row.reserve(columns);
        for code in codes {
            row.push(ValueRef::get(code, &mut self.reader)?);
        }
        Ok(RowStep::Row)
    }
}
