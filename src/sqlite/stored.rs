//! Encoding of the stored answer to a request with an id. A repeat of the request gets this answer.
//! docs/format.md shows the bytes.
//!
//! *Invariant*: the functions are pure. [`StoredResult::decode`] reads everything that
//! [`StoredResult::encode`] writes. Other bytes cause an error, never a panic.

use rusqlite::ffi;

use quire_base::codec::{Malformed, Reader, put_bytes_u32};
use quire_base::limits;

use super::ValueRef;
use super::connection::{Column, Columns, ExecSummary, RowSink, SqlError};

/// Version of the encoding, stored in the first byte.
const LAYOUT: u8 = 1;

const STATEMENT: u8 = 1;
const FAILURE: u8 = 2;
const TRANSACTION: u8 = 3;

const ROW: u8 = 1;
const END: u8 = 0;

/// Result of a request.
#[derive(Clone, Debug, PartialEq)]
pub enum StoredResult {
    /// The statement succeeded.
    Statement {
        /// Hash of the text and parameters.
        fingerprint: u64,
        last_insert_rowid: i64,
        changes: u64,
        /// Growth of `total_changes()`.
        total_changes: u64,
        /// Columns and rows in the form that `RowEncoder` writes.
        rows: Vec<u8>,
    },
    /// The statement failed, but its changes before the error were kept (`INSERT OR FAIL`).
    Failure {
        /// Hash of the text and parameters.
        fingerprint: u64,
        /// SQLite's extended code.
        code: i32,
        message: String,
    },
    /// The transaction was committed.
    Transaction {
        last_insert_rowid: i64,
        changes: u64,
        /// Bytes that the client supplied with the transaction. If the client repeats the request,
        /// it gets these bytes back.
        outcome: Vec<u8>,
    },
}

impl StoredResult {
    /// Placeholder fingerprint of the `Failure` that replaces a transaction's evicted outcome.
    pub(crate) const OF_TRANSACTION: u64 = 0;

    pub fn statement(fingerprint: u64, ran: &ExecSummary, rows: Vec<u8>) -> StoredResult {
        let ExecSummary { last_insert_rowid, changes, total_changes, .. } = *ran;
        StoredResult::Statement { fingerprint, last_insert_rowid, changes, total_changes, rows }
    }

    pub(crate) fn failure(fingerprint: u64, error: &SqlError) -> StoredResult {
        StoredResult::Failure { fingerprint, code: error.code, message: error.message.clone() }
    }

    /// Encodes the result. Fails if it is too large to be stored.
    pub fn encode(&self) -> Result<Vec<u8>, SqlError> {
        let mut out = vec![LAYOUT];
        let put = match self {
            StoredResult::Statement {
                fingerprint,
                last_insert_rowid,
                changes,
                total_changes,
                rows,
            } => {
                out.push(STATEMENT);
                out.extend_from_slice(&fingerprint.to_le_bytes());
                out.extend_from_slice(&last_insert_rowid.to_le_bytes());
                out.extend_from_slice(&changes.to_le_bytes());
                out.extend_from_slice(&total_changes.to_le_bytes());
                out.extend_from_slice(rows);
                Some(())
            }
            StoredResult::Failure { fingerprint, code, message } => {
                out.push(FAILURE);
                out.extend_from_slice(&fingerprint.to_le_bytes());
                out.extend_from_slice(&code.to_le_bytes());
                put_bytes_u32(&mut out, message.as_bytes())
            }
            StoredResult::Transaction { last_insert_rowid, changes, outcome } => {
                out.push(TRANSACTION);
                out.extend_from_slice(&last_insert_rowid.to_le_bytes());
                out.extend_from_slice(&changes.to_le_bytes());
                put_bytes_u32(&mut out, outcome)
            }
        };
        match put {
            Some(()) if out.len() <= limits::REQUEST_RESULT_BYTES_MAX => Ok(out),
            _ => Err(too_large()),
        }
    }

    pub fn decode(bytes: &[u8]) -> Result<StoredResult, Malformed> {
        let mut reader = Reader::new(bytes);
        let (layout, kind) = (reader.u8()?, reader.u8()?);
        if layout != LAYOUT {
            return Err(Malformed::expected("the layout of a stored result"));
        }
        let stored = match kind {
            STATEMENT => {
                return Ok(StoredResult::Statement {
                    fingerprint: reader.u64()?,
                    last_insert_rowid: reader.u64()?.cast_signed(),
                    changes: reader.u64()?,
                    total_changes: reader.u64()?,
                    rows: reader.rest().to_vec(),
                });
            }
            FAILURE => StoredResult::Failure {
                fingerprint: reader.u64()?,
                code: reader.u32()?.cast_signed(),
                message: reader.text_u32()?.to_owned(),
            },
            TRANSACTION => StoredResult::Transaction {
                last_insert_rowid: reader.u64()?.cast_signed(),
                changes: reader.u64()?,
                outcome: reader.bytes_u32()?.to_vec(),
            },
            _ => return Err(Malformed { offset: 1, what: "the kind of a stored result" }),
        };
        reader.finish()?;
        Ok(stored)
    }
}

fn too_large() -> SqlError {
    let text = format!(
        "the result of a request with an id can have at most {} bytes, so nothing was kept: read \
         less, or send the request without an id",
        limits::REQUEST_RESULT_BYTES_MAX
    );
    SqlError::new(ffi::SQLITE_TOOBIG, &text)
}

/// Sink that records rows as bytes.
#[derive(Default)]
pub(crate) struct RowEncoder {
    rows: Vec<u8>,
}

impl RowEncoder {
    /// Returns the recorded bytes. They are empty if there were no columns.
    pub(crate) fn finish(mut self) -> Vec<u8> {
        if !self.rows.is_empty() {
            self.rows.push(END);
        }
        self.rows
    }

    fn check(&self, put: Option<()>) -> Result<(), SqlError> {
        match put {
            Some(()) if self.rows.len() <= limits::REQUEST_RESULT_BYTES_MAX => Ok(()),
            _ => Err(too_large()),
        }
    }

    fn put_column(&mut self, column: Column<'_>) -> Result<(), SqlError> {
        let name = put_bytes_u32(&mut self.rows, column.name.as_bytes());
        self.rows.push(u8::from(column.declared.is_some()));
        let declared = column.declared.map(|d| put_bytes_u32(&mut self.rows, d.as_bytes()));
        self.check(name.and(declared.unwrap_or(Some(()))))
    }

    fn put_value(&mut self, value: &ValueRef<'_>) -> Option<()> {
        match value.stored() {
            ValueRef::Integer(integer) => {
                self.rows.push(1);
                self.rows.extend_from_slice(&integer.to_le_bytes());
                Some(())
            }
            ValueRef::Float(float) => {
                self.rows.push(2);
                self.rows.extend_from_slice(&float.to_bits().to_le_bytes());
                Some(())
            }
            ValueRef::Text(text) => {
                self.rows.push(3);
                put_bytes_u32(&mut self.rows, text)
            }
            ValueRef::Blob(blob) => {
                self.rows.push(4);
                put_bytes_u32(&mut self.rows, blob)
            }
            _ => {
                self.rows.push(5);
                Some(())
            }
        }
    }
}

impl RowSink for RowEncoder {
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
        self.rows.clear();
        let count = u32::try_from(columns.names().count()).map_err(|_| too_large())?;
        self.rows.extend_from_slice(&count.to_le_bytes());
        columns.iter().try_for_each(|column| self.put_column(column))
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        self.rows.push(ROW);
        values.iter().try_for_each(|value| {
            let put = self.put_value(value);
            self.check(put)
        })
    }
}

/// Gives recorded rows to `sink`. Returns the numbers of columns and rows.
pub(crate) fn replay(rows: &[u8], sink: &mut dyn RowSink) -> Result<(usize, u64), SqlError> {
    if rows.is_empty() {
        return Ok((0, 0));
    }
    let mut reader = Reader::new(rows);
    let (columns, mut count) = (replay_columns(&mut reader, sink)?, 0);
    while reader.u8().map_err(from_malformed)? == ROW {
        let values: Result<Vec<_>, _> = (0..columns).map(|_| read_value(&mut reader)).collect();
        sink.row(&values.map_err(from_malformed)?)?;
        count += 1;
    }
    Ok((columns, count))
}

fn replay_columns(reader: &mut Reader<&[u8]>, sink: &mut dyn RowSink) -> Result<usize, SqlError> {
    let count = reader.u32().map_err(from_malformed)?;
    let mut columns = Vec::new();
    for _ in 0..count {
        let name = reader.text_u32().map_err(from_malformed)?;
        let declared = match reader.u8().map_err(from_malformed)? {
            0 => None,
            _ => Some(reader.text_u32().map_err(from_malformed)?),
        };
        columns.push(Column { name, declared });
    }
    sink.columns(Columns::listed(&columns))?;
    Ok(columns.len())
}

fn read_value<'a>(reader: &mut Reader<&'a [u8]>) -> Result<ValueRef<'a>, Malformed> {
    Ok(match reader.u8()? {
        1 => ValueRef::Integer(reader.u64()?.cast_signed()),
        2 => ValueRef::Float(f64::from_bits(reader.u64()?)),
        3 => ValueRef::Text(reader.bytes_u32()?),
        4 => ValueRef::Blob(reader.bytes_u32()?),
        5 => ValueRef::Null,
        _ => return Err(Malformed { offset: reader.offset(), what: "a value's code" }),
    })
}

/// Converts a decoding error to SQLITE_CORRUPT. Only the node writes stored results, so a result
/// that cannot be decoded is corrupt.
pub(crate) fn from_malformed(malformed: Malformed) -> SqlError {
    let text = format!("the stored result of a request cannot be read: {malformed}");
    SqlError::new(ffi::SQLITE_CORRUPT, &text)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    struct Anything;

    impl RowSink for Anything {
        fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
            Ok(())
        }

        fn row(&mut self, _: &[ValueRef<'_>]) -> Result<(), SqlError> {
            Ok(())
        }
    }

    fn recorded() -> Vec<u8> {
        let mut recorder = RowEncoder::default();
        let columns =
            [Column { name: "a", declared: Some("DATE") }, Column { name: "b", declared: None }];
        recorder.columns(Columns::listed(&columns)).unwrap();
        recorder.row(&[ValueRef::Integer(-2), ValueRef::Float(1.5)]).unwrap();
        recorder.row(&[ValueRef::Text(b"t"), ValueRef::Blob(&[0, 255])]).unwrap();
        recorder.row(&[ValueRef::Null, ValueRef::Null]).unwrap();
        recorder.finish()
    }

    #[test]
    fn golden_results() {
        let rows = concat!(
            "02000000",
            "0100000061",
            "01",
            "0400000044415445",
            "0100000062",
            "00",
            "01",
            "01feffffffffffffff",
            "02000000000000f83f",
            "01",
            "030100000074",
            "040200000000ff",
            "01",
            "05",
            "05",
            "00",
        );
        assert_eq!(hex::encode(recorded()), rows);
        let ran = ExecSummary {
            last_insert_rowid: -1,
            changes: 2,
            total_changes: 3,
            ..ExecSummary::default()
        };
        let statement = StoredResult::statement(0x0102_0304_0506_0708, &ran, recorded());
        let head = "01010807060504030201ffffffffffffffff02000000000000000300000000000000";
        let failure =
            StoredResult::Failure { fingerprint: 1, code: 1555, message: "UNIQUE".to_owned() };
        let transaction =
            StoredResult::Transaction { last_insert_rowid: 9, changes: 1, outcome: b"ok".to_vec() };
        for (stored, golden) in [
            (statement, format!("{head}{rows}")),
            (failure, "0102010000000000000013060000".to_owned() + "06000000554e49515545"),
            (transaction, "010309000000000000000100000000000000".to_owned() + "020000006f6b"),
        ] {
            let bytes = stored.encode().unwrap();
            assert_eq!(hex::encode(&bytes), golden);
            assert_eq!(StoredResult::decode(&bytes).unwrap(), stored);
        }
        assert_eq!(replay(&recorded(), &mut Anything).unwrap(), (2, 3));
    }

    proptest! {
        #[test]
        fn noise_never_panics(mut bytes in prop::collection::vec(0_u8..8, 0..80)) {
            let _ = StoredResult::decode(&bytes);
            let _ = replay(&bytes, &mut Anything);
            bytes.splice(0..0, recorded());
            let _ = replay(&bytes, &mut Anything);
        }
    }
}
