//! Keeps rows from SQLite as the values of `quire-events`.
//!
//! *Invariant*: the memory for a row is charged to the client before the row is kept.

use std::sync::Arc;

use quire_events::db::{Row, Value};
use rusqlite::ffi;

use crate::server::client::memory::{charge_result, check_full};
use crate::sqlite::{Columns, Delivery, RowSink, SqlError, ValueRef};
use quire_base::memory::{Account, Reservation};

use super::output::PIECE_BYTES;

pub(super) struct ValueSink {
    pub rows: Vec<Row>,
    /// Size of `rows`. It must equal the sum of `Row::bytes`, which tells a reader that its result
    /// is truncated.
    bytes: usize,
    /// The sink is full at this size, and refuses a further row.
    bytes_max: usize,
    delivery: Delivery,
    held: Reservation,
}

impl ValueSink {
    pub(super) fn new(bytes_max: usize, account: &Arc<Account>) -> ValueSink {
        let held = account.empty_reservation();
        ValueSink { rows: Vec::new(), bytes: 0, bytes_max, delivery: Delivery::Buffered, held }
    }
}

fn bytes_of(value: &ValueRef<'_>) -> usize {
    match value.stored() {
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => bytes.len(),
        _ => size_of::<i64>(),
    }
}

impl RowSink for ValueSink {
    fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        if self.bytes >= self.bytes_max {
            return Err(SqlError::new(ffi::SQLITE_INTERRUPT, "too many rows"));
        }

        self.bytes += values.iter().map(bytes_of).sum::<usize>();
        if self.bytes >= PIECE_BYTES {
            check_full(self.delivery, self.bytes)?;
        }
        let count = (self.rows.len() + 1) * values.len();
        charge_result(&mut self.held, self.bytes + count * size_of::<Value>())?;

        self.rows.push(Row(values.iter().copied().map(Value::from).collect()));
        Ok(())
    }

    fn begin(&mut self, delivery: Delivery) -> bool {
        self.rows.clear();
        (self.bytes, self.delivery) = (0, delivery);
        true
    }

    fn is_full(&self) -> bool {
        self.delivery != Delivery::Buffered && self.bytes >= self.bytes_max
    }
}
