//! Writes rows from SQLite straight into JSON. It is the twin of `dqlite::sink` for HTTP.
//!
//! *Invariant*: the memory for a row is charged to the client before the row is written.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::server::client::memory::{RESULT_BYTES_FREE, charge_result, check_full};
use crate::sqlite::{Columns, Delivery, RowSink, SqlError, ValueRef, json};
use quire_base::memory::{Account, Reservation};

use super::output::PIECE_BYTES;

/// Room that a result begins with, so that a row or two need no second allocation.
const SMALL_RESULT_BYTES: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RowForm {
    /// No rows are wanted.
    None,
    /// `[1,"a"],[2,"b"]`
    Arrays,
    /// `{"id":1,"name":"a"}`, one on each line.
    Objects,
    /// Like `Arrays`, with Hrana's values.
    Hrana,
    /// Hrana's entries of a cursor, one on each line.
    Cursor,
}

/// The part of a result that a client wants to see.
#[derive(Clone, Copy)]
pub(crate) struct Excerpt {
    /// Further rows are only counted.
    pub rows_max: u64,
    /// Of a longer text or blob, only the size and the start are written.
    pub value_bytes_max: usize,
}

pub(crate) struct JsonSink {
    form: RowForm,
    /// Only for `RowForm::Arrays`.
    excerpt: Option<Excerpt>,
    pub rows_left_out: u64,
    /// The columns, with commas between them: names for `Arrays`, and objects for Hrana.
    pub columns: Vec<u8>,
    /// Each column's name as the key of an object.
    keys: Vec<Vec<u8>>,
    /// Rows that the caller has not taken yet.
    pub rows: Vec<u8>,
    /// See [`RowSink::needs_stored_rows`].
    pub needs_stored_rows: bool,
    rows_written: u64,
    delivery: Delivery,
    held: Reservation,
}

impl JsonSink {
    pub(crate) fn new(form: RowForm, excerpt: Option<Excerpt>, account: &Arc<Account>) -> JsonSink {
        JsonSink {
            form,
            excerpt,
            rows_left_out: 0,
            columns: Vec::new(),
            keys: Vec::new(),
            rows: Vec::new(),
            // With an excerpt, rows that are too large to store must not fail the statement.
            needs_stored_rows: excerpt.is_none(),
            rows_written: 0,
            delivery: Delivery::Buffered,
            held: account.empty_reservation(),
        }
    }

    /// Takes all further rows of the statement, without a pause.
    pub(crate) fn begin_holding(&mut self) {
        self.delivery = Delivery::Buffered;
    }

    fn reserve_memory(&mut self, more: usize) -> Result<(), SqlError> {
        charge_result(&mut self.held, self.columns.len() + self.rows.len() + more)
    }
}

/// Returns the most bytes that a value needs as JSON.
fn json_bytes_max(value: &ValueRef<'_>) -> usize {
    let escaped =
        |text: &[u8]| text.iter().filter(|byte| **byte < b' ' || b"\"\\".contains(byte)).count();
    match value {
        ValueRef::Text(text) if text.len() > RESULT_BYTES_FREE && str::from_utf8(text).is_ok() => {
            48 + text.len() + 5 * escaped(text)
        }
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => 48 + bytes.len() / 3 * 4,
        _ => 48,
    }
}

/// Returns the key for a column: `id`, and `id_2` for the next column with that name. `taken` has
/// each name and key, with its last suffix number, or 0 before its first use.
fn distinct_key(name: &str, taken: &mut BTreeMap<String, usize>) -> String {
    let (mut key, mut number) = (name.to_owned(), taken.get(name).map_or(1, |last| last + 1));
    while number > 1 {
        key = format!("{name}_{number}");
        if !taken.contains_key(&key) {
            break;
        }
        number += 1;
    }
    taken.extend([(key.clone(), 1), (name.to_owned(), number)]);
    key
}

fn put_hrana_value(out: &mut Vec<u8>, value: ValueRef<'_>) {
    match value.stored() {
        // An integer is a string, because JavaScript's numbers have only 53 bits.
        ValueRef::Integer(integer) => {
            out.extend_from_slice(br#"{"type":"integer","value":""#);
            json::put(out, &integer);
            out.push(b'"');
        }
        ValueRef::Float(float) => {
            out.extend_from_slice(br#"{"type":"float","value":"#);
            json::put_float(out, float);
        }
        ValueRef::Text(text) if let Ok(text) = str::from_utf8(text) => {
            out.extend_from_slice(br#"{"type":"text","value":"#);
            json::put(out, text);
        }
        ValueRef::Text(blob) | ValueRef::Blob(blob) => {
            out.extend_from_slice(br#"{"type":"blob","base64":"#);
            json::put_base64(out, blob);
        }
        _ => out.extend_from_slice(br#"{"type":"null""#),
    }
    out.push(b'}');
}

impl RowSink for JsonSink {
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
        self.reserve_memory(columns.names().map(str::len).sum())?;
        self.columns.reserve(SMALL_RESULT_BYTES);
        self.rows.reserve(SMALL_RESULT_BYTES);

        let JsonSink { form, columns: out, keys, .. } = self;
        let mut taken = BTreeMap::new();
        if *form == RowForm::Objects {
            taken.extend(columns.names().map(|name| (name.to_owned(), 0)));
        }
        let put = |column: crate::sqlite::connection::Column<'_>| {
            out.extend((!out.is_empty()).then_some(b','));
            if *form == RowForm::Arrays {
                return json::put(out, column.name);
            }
            if *form == RowForm::Objects {
                let start = out.len();
                json::put(out, &distinct_key(column.name, &mut taken));
                return keys.push([&out[start..], b":"].concat());
            }
            out.extend_from_slice(b"{\"name\":");
            json::put(out, column.name);
            out.extend_from_slice(b",\"decltype\":");
            json::put(out, &column.declared);
            out.push(b'}');
        };
        columns.each(put).for_each(drop);
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        let (start, end): (&[u8], &[u8]) = match self.form {
            RowForm::None => return Ok(()),
            RowForm::Arrays | RowForm::Hrana if self.rows_written > 0 => (b",[", b"]"),
            RowForm::Arrays | RowForm::Hrana => (b"[", b"]"),
            RowForm::Objects => (b"{", b"}\n"),
            RowForm::Cursor => (br#"{"type":"row","row":["#, b"]}\n"),
        };
        if self.excerpt.is_some_and(|excerpt| self.rows_written >= excerpt.rows_max) {
            self.rows_left_out += 1;
            return Ok(());
        }

        self.reserve_memory(self.columns.len() + values.iter().map(json_bytes_max).sum::<usize>())?;
        self.rows_written += 1;
        self.rows.extend_from_slice(start);
        for (at, value) in values.iter().enumerate() {
            self.rows.extend((at > 0).then_some(b','));
            self.rows.extend_from_slice(self.keys.get(at).map_or(&[], Vec::as_slice));
            match self.form {
                RowForm::Hrana | RowForm::Cursor => put_hrana_value(&mut self.rows, *value),
                _ if let Some(excerpt) = self.excerpt => {
                    json::put_excerpt(&mut self.rows, *value, excerpt.value_bytes_max)
                }
                _ => json::put_value(&mut self.rows, *value),
            }
        }
        self.rows.extend_from_slice(end);
        let bytes = self.rows.len();
        if bytes < PIECE_BYTES { Ok(()) } else { check_full(self.delivery, bytes) }
    }

    fn begin(&mut self, delivery: Delivery) -> bool {
        self.columns.clear();
        self.keys.clear();
        self.rows.clear();
        self.rows_written = 0;
        self.rows_left_out = 0;
        self.delivery = delivery;
        true
    }

    fn needs_stored_rows(&self) -> bool {
        self.needs_stored_rows
    }

    fn is_full(&self) -> bool {
        self.delivery != Delivery::Buffered && self.rows.len() >= PIECE_BYTES
    }
}
