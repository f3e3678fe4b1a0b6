//! The message Columns: the content of one Rows message, column by column. An interpreted language
//! decodes a whole column with one call of its runtime, where a row costs it calls for each value.
//!
//! *Invariant*: a Columns message has the names, the values and the end marker of the message that
//! it replaces. A value has its SQLite storage class, whatever its column is declared as.

use bytes::{BufMut as _, BytesMut};

use super::error::WireError;
use super::field::{len_u64, put_blob};
use super::rows::RowsDecoder;
use super::value::TEXT;
use crate::types::value::ValueRef;

/// The rows of an unfinished message.
#[derive(Clone, Debug)]
pub(super) struct Columns(Vec<Column>);

/// The parts of one column, in the order in which they are sent.
#[derive(Clone, Debug, Default)]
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
        let code = value.code();
        self.codes.push(code);
        match value {
            ValueRef::Integer(integer) => self.integers.put_i64_le(integer),
            ValueRef::Float(float) => self.floats.put_f64_le(float),
            ValueRef::Text(text) if code == TEXT => {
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

impl Columns {
    /// Takes over the first `count` rows from the body of a Rows message.
    pub(super) fn of(body: &[u8], count: usize) -> Result<Columns, WireError> {
        let mut decoder = RowsDecoder::new(body)?;
        let mut columns = Columns(vec![Column::default(); decoder.names().len()]);
        let mut row = Vec::new();
        for _ in 0..count {
            decoder.next_row(&mut row)?;
            columns.push(&row);
        }
        Ok(columns)
    }

    pub(super) fn push(&mut self, row: &[ValueRef<'_>]) {
        for (column, value) in self.0.iter_mut().zip(row) {
            column.push(value.stored());
        }
    }

    /// Appends the columns, which go between the names and the end marker.
    pub(super) fn put(self, out: &mut BytesMut) {
        out.put_u64_le(len_u64(self.0.first().map_or(0, |column| column.codes.len())));
        for Column { codes, integers, floats, texts, lengths, bytes } in self.0 {
            for part in [codes, integers, floats, texts, lengths, bytes] {
                put_blob(out, &part);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::field::Fields;
    use super::super::frame::Frame;
    use super::super::response::kind;
    use super::super::{FrameDecoder, RowsEncoder, RowsEnd};
    use super::*;

    fn messages_of(rows: &[ValueRef<'_>]) -> Vec<Frame> {
        let mut encoder = RowsEncoder::new([&b"v"[..]]);
        encoder.allow_columns();
        let mut out = BytesMut::new();
        encoder.begin(&mut out);
        for value in rows {
            encoder.row(&mut out, &[*value]).unwrap();
        }
        encoder.finish(&mut out, RowsEnd::Part).unwrap();

        let mut frames = FrameDecoder::new(1 << 20);
        frames.push(&out);
        let messages = std::iter::from_fn(|| frames.next_frame().unwrap()).collect();
        assert_eq!(frames.buffered_bytes(), 0);
        messages
    }

    fn kinds_of(rows: &[ValueRef<'_>]) -> Vec<u8> {
        messages_of(rows).iter().map(|message| message.header.kind).collect()
    }

    #[test]
    fn each_type_has_its_part() {
        use ValueRef::{Blob, Boolean, Float, Integer, Iso8601, Null, Text};
        let mut values = vec![Integer(-1), Float(0.5), Text(b"a"), Blob(b"bc"), Text(b"d\0")];
        values.extend([Boolean(true), Iso8601(b"e"), Text(b"")]);
        values.extend([Null; 8]);
        let frame = messages_of(&values).remove(0);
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
        assert_eq!(kinds_of(&[ValueRef::Null; 15]), [kind::ROWS]);
        assert_eq!(kinds_of(&[ValueRef::Blob(&[0; 20_000]); 16]), [kind::ROWS]);

        let mut values = vec![ValueRef::Null; 20];
        values.push(ValueRef::Blob(&[0; 100_000]));
        assert_eq!(kinds_of(&values), [kind::COLUMNS, kind::ROWS]);
        assert_eq!(RowsEnd::of(&messages_of(&values)[0].body), Ok(RowsEnd::Part));
    }
}
