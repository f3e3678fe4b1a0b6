//! The message Columns: the content of one Rows message, column by column. An interpreted language
//! decodes a whole column with one call of its runtime, where a row costs it calls for each value.
//!
//! *Invariant*: a Columns message has the names, the values and the marker of the message that it
//! replaces. A value has its type in SQLite, whatever its column is declared as.

use bytes::{BufMut as _, BytesMut};

use super::error::WireError;
use super::field::{find_nul, len_u64, put_blob, put_text};
use super::frame;
use super::response::kind;
use super::rows::{RowsDecoder, Step};
use crate::types::value::ValueRef;

/// The parts of one column, in the order in which they are sent.
#[derive(Clone, Default)]
struct Column {
    codes: Vec<u8>,
    integers: Vec<u8>,
    floats: Vec<u8>,
    /// Each text ends with a NUL.
    texts: Vec<u8>,
    /// The length of each blob and of each text with a NUL, and then their bytes.
    lengths: Vec<u8>,
    bytes: Vec<u8>,
}

impl Column {
    fn push(&mut self, value: ValueRef<'_>) {
        self.codes.push(value.code());
        match value {
            ValueRef::Integer(integer) => self.integers.put_i64_le(integer),
            ValueRef::Float(float) => self.floats.put_f64_le(float),
            ValueRef::Text(text) if find_nul(text).is_none() => {
                self.texts.put_slice(text);
                self.texts.push(0);
            }
            ValueRef::Text(bytes) | ValueRef::Blob(bytes) => {
                self.lengths.put_u64_le(len_u64(bytes.len()));
                self.bytes.put_slice(bytes);
            }
            _ => {}
        }
    }
}

/// Appends the Columns message for the body of a Rows message.
pub(super) fn put(out: &mut BytesMut, body: &[u8]) -> Result<(), WireError> {
    let mut decoder = RowsDecoder::new(body)?;
    let mut columns = vec![Column::default(); decoder.names().len()];
    let mut row = Vec::new();
    let mut rows = 0;
    let end = loop {
        if let Step::End(end) = decoder.next_row(&mut row)? {
            break end;
        }
        for (column, value) in columns.iter_mut().zip(&row) {
            column.push(value.stored());
        }
        rows += 1;
    };

    let start = frame::open(out);
    out.put_u64_le(len_u64(columns.len()));
    for name in decoder.names() {
        put_text(out, name);
    }
    out.put_u64_le(rows);
    for Column { codes, integers, floats, texts, lengths, bytes } in columns {
        for part in [codes, integers, floats, texts, lengths, bytes] {
            put_blob(out, &part);
        }
    }
    out.put_u64_le(end.marker());
    frame::close(out, start, kind::COLUMNS, 0)
}

#[cfg(test)]
mod tests {
    use super::super::field::Fields;
    use super::super::{End, FrameDecoder, RowsEncoder};
    use super::*;

    fn message_of(rows: &[ValueRef<'_>]) -> frame::Frame {
        let mut encoder = RowsEncoder::new([&b"v"[..]]);
        encoder.allow_columns();
        let mut out = BytesMut::new();
        encoder.begin(&mut out);
        for value in rows {
            encoder.row(&mut out, &[*value]).unwrap();
        }
        encoder.finish(&mut out, End::Part).unwrap();

        let mut frames = FrameDecoder::new(1 << 20);
        frames.push(&out);
        let frame = frames.next_frame().unwrap().unwrap();
        assert_eq!(frames.buffered_bytes(), 0);
        frame
    }

    #[test]
    fn each_type_has_its_part() {
        use ValueRef::{Blob, Boolean, Float, Integer, Iso8601, Null, Text};
        let mut values = vec![Integer(-1), Float(0.5), Text(b"a"), Blob(b"bc"), Text(b"d\0")];
        values.extend([Boolean(true), Iso8601(b"e"), Text(b"")]);
        values.extend([Null; 8]);
        let frame = message_of(&values);
        assert_eq!(frame.header.kind, kind::COLUMNS);

        let mut fields = Fields::new(&frame.body);
        assert_eq!((fields.u64("").unwrap(), fields.text("").unwrap()), (1, &b"v"[..]));
        assert_eq!(fields.u64("").unwrap(), 16);
        let parts: [&[u8]; 6] = [
            &[1, 2, 3, 4, 12, 1, 3, 3, 5, 5, 5, 5, 5, 5, 5, 5],
            &[-1, 1].map(i64::to_le_bytes).concat(),
            &0.5_f64.to_le_bytes(),
            b"a\0e\0\0",
            &[2, 2].map(u64::to_le_bytes).concat(),
            b"bcd\0",
        ];
        for part in parts {
            assert_eq!(fields.blob("").unwrap(), part);
        }
        assert_eq!(fields.rest(), [0xee; 8]);
    }

    #[test]
    fn few_rows_and_large_values_stay_rows() {
        assert_eq!(message_of(&[ValueRef::Null; 15]).header.kind, kind::ROWS);
        let large = [ValueRef::Blob(&[0; 20_000]); 16];
        assert_eq!(message_of(&large).header.kind, kind::ROWS);
    }
}
