//! Encoder that writes rows from SQLite straight into Rows messages. A small result is one message.
//! A large result is streamed or held. With `Delivery::Stream`, a *part* of a few messages is sent
//! before the next one is built. With `Delivery::Buffered`, all messages are held until the
//! statement has ended. Statements that run in the write slot use `Buffered` for a large result.
//!
//! *Invariant*: with `Delivery::Stream`, only one part is in memory at a time.

use std::sync::Arc;

use bytes::BytesMut;
use rusqlite::ffi;

use crate::server::client::memory::{charge_result, check_full};
use crate::sqlite::{Columns, Delivery, RowSink, SqlError, ValueRef};
use quire_base::memory::{Account, Reservation};
use quire_client::wire::{self, DeclaredType, MessageFill, RowsEncoder, RowsEnd};

/// First size of the buffer, enough for a usual row.
const FIRST_BYTES: usize = 256;

/// Each part costs two thread switches. So parts grow from one message up to this many.
const PART_MESSAGES_MAX: usize = 4;

/// Stands between a column's name and its declared type.
const TYPE_SEPARATOR: char = '\x1f';

/// The extensions of the row format that a client has negotiated in its Hello.
#[derive(Clone, Copy, Default)]
pub(crate) struct RowExtensions {
    /// The client accepts texts that contain a NUL. Any other client would take the NUL for the end
    /// of the text, and gets a blob.
    pub accepts_nul: bool,
    /// The client wants each column's declared type after its name.
    pub wants_declared_types: bool,
    /// The client decodes the message Columns.
    pub accepts_columnar: bool,
}

/// It is boxed, or each nested future of a query would copy it.
pub(crate) struct RowsSink {
    /// Memory that is charged to the client's account for the messages in `out`.
    held: Reservation,
    encoder: RowsEncoder,
    /// Bytes of the column names. They count twice, because the encoder and the message each have a
    /// copy.
    names_bytes: usize,
    declared: Vec<DeclaredType>,
    out: BytesMut,
    /// Set while the last message in `out` is unfinished.
    begun: bool,
    /// Number of finished messages in `out`, and how many make the part full.
    messages: usize,
    part_messages: usize,
    delivery: Delivery,
    extensions: RowExtensions,
}

impl RowsSink {
    pub(crate) fn new(extensions: RowExtensions, account: &Arc<Account>) -> Box<RowsSink> {
        Box::new(RowsSink {
            held: account.empty_reservation(),
            encoder: RowsEncoder::new([]),
            names_bytes: 0,
            declared: Vec::new(),
            out: BytesMut::with_capacity(FIRST_BYTES),
            begun: false,
            messages: 0,
            part_messages: 1,
            delivery: Delivery::Buffered,
            extensions,
        })
    }

    /// Takes the messages that were encoded since the previous call. More messages follow.
    pub(crate) fn take_part(&mut self) -> BytesMut {
        let doubled = PART_MESSAGES_MAX.min(2 * self.part_messages);
        self.part_messages = if self.held.is_scarce() { 1 } else { doubled };
        self.messages = 0;
        self.out.split()
    }

    /// Ends the result. Returns the messages that were not taken yet, and the memory that is
    /// charged for them.
    pub(crate) fn finish(mut self) -> Result<(BytesMut, Reservation), wire::WireError> {
        self.begin_message();
        self.encoder.finish(&mut self.out, RowsEnd::Done)?;
        Ok((self.out, self.held))
    }

    /// Charges the memory for a row to the client's account.
    fn reserve_memory(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        let bytes = values.iter().map(|value| match value {
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => bytes.len(),
            _ => 0,
        });
        let bytes = self.out.len() + 2 * self.names_bytes + bytes.sum::<usize>();
        charge_result(&mut self.held, bytes)
    }

    fn begin_message(&mut self) {
        if !self.begun {
            if self.part_messages > 1 && self.messages == 0 {
                // Growing would copy the messages several times.
                self.out.reserve((self.part_messages + 1) * RowsEncoder::BATCH_BYTES);
            }
            self.encoder.begin(&mut self.out);
            self.begun = true;
        }
    }

    /// Ends a message that has reached its size limit. More rows may follow.
    fn end_message(&mut self) -> Result<(), SqlError> {
        check_full(self.delivery, self.out.len())?;
        let internal = |_| SqlError::new(ffi::SQLITE_INTERNAL, "rows could not be encoded");
        self.encoder.finish(&mut self.out, RowsEnd::Part).map_err(internal)?;
        self.begun = false;
        self.messages += 1;
        Ok(())
    }
}

impl RowSink for Box<RowsSink> {
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
        let columns: smallvec::SmallVec<[_; 8]> = columns.iter().collect();
        self.names_bytes = columns.iter().map(|column| column.name.len()).sum();
        if self.extensions.wants_declared_types {
            let types = columns.iter().map(|column| column.declared.unwrap_or_default());
            self.names_bytes += types.clone().map(|declared| 1 + declared.len()).sum::<usize>();
            self.reserve_memory(&[])?;
            let names: Vec<String> = std::iter::zip(&columns, types)
                .map(|(column, declared)| format!("{}{TYPE_SEPARATOR}{declared}", column.name))
                .collect();
            self.encoder = RowsEncoder::new(names.iter().map(String::as_bytes));
        } else {
            self.reserve_memory(&[])?;
            self.encoder = RowsEncoder::new(columns.iter().map(|column| column.name.as_bytes()));
        }
        if self.extensions.accepts_columnar {
            self.encoder.allow_columns();
        }
        self.declared = columns.iter().map(|column| DeclaredType::of(column.declared)).collect();
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        self.reserve_memory(values)?;
        let accepts_nul = self.extensions.accepts_nul;
        // `collect` would copy the whole array for each row.
        let mut shown = smallvec::SmallVec::<[ValueRef<'_>; 16]>::new();
        for (value, declared) in values.iter().zip(&self.declared) {
            shown.push(match *value {
                ValueRef::Text(text) if !accepts_nul && memchr::memchr(0, text).is_some() => {
                    ValueRef::Blob(text)
                }
                value => declared.convert(value),
            });
        }
        self.begin_message();
        let RowsSink { encoder, out, .. } = &mut **self;
        match encoder.row(out, &shown) {
            Ok(MessageFill::More) => Ok(()),
            Ok(MessageFill::Full) => self.end_message(),
            Err(_) => Err(SqlError::new(ffi::SQLITE_TOOBIG, wire::code::TOO_BIG_TEXT)),
        }
    }

    fn begin(&mut self, delivery: Delivery) -> bool {
        self.out.clear();
        (self.begun, self.messages, self.delivery) = (false, 0, delivery);
        true
    }

    fn is_full(&self) -> bool {
        self.messages >= self.part_messages
    }
}
