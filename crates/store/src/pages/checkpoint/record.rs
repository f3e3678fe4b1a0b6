//! The node's checkpoint record. It says which version each base file has, and where replay of the
//! log begins.
//!
//! The files `checkpoint` and `checkpoint.copy` both contain the record. Each is replaced by a
//! rename; the newer readable file is used. Format 2 adds what changes of the catalog need
//! (`changes.rs`, `moves.rs`).
//!
//! *Invariant*: the record has format 1 until the first change of the catalog, so that earlier
//! builds can read it.

use std::collections::BTreeMap;
use std::io;

use bytes::BufMut as _;

use quire_base::codec::{Malformed, Reader};
use quire_base::{DatabaseId, DatabaseName};
use quire_disk::{self, Disk};

use crate::log::LogId;
use crate::pages::error::PagesError;
use crate::pages::page::read_page_size;
use crate::pages::position::{AppliedState, DatabaseDescription, DatabasePosition};
use crate::pages::position::{put_bytes, put_len, put_name, read_name};

const MAGIC_1: &[u8; 8] = b"QUIRECP1";
pub(crate) const MAGIC: &[u8; 8] = b"QUIRECP2";
pub(crate) const RECORD_PATH: &str = "checkpoint";
const COPY_PATH: &str = "checkpoint.copy";

#[derive(Default, Debug, PartialEq, Eq)]
pub(crate) struct CheckpointRecord {
    pub(crate) applied: AppliedState,
    pub(crate) databases: Vec<DatabaseDescription>,
    /// Log entry of the last change of the catalog that `databases` includes.
    pub(crate) last_change: Option<LogId>,
    /// Stems (file names without extension) that differ from the database's name, after `moves`.
    pub(crate) stems: BTreeMap<DatabaseId, DatabaseName>,
    pub(crate) moves: Vec<FileMove>,
}

/// Renaming or removal of all files with the stem `from`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileMove {
    pub(crate) from: DatabaseName,
    /// New stem. `None` removes the files.
    pub(crate) to: Option<DatabaseName>,
}

impl CheckpointRecord {
    pub(crate) fn stem_of(&self, database: &DatabaseDescription) -> DatabaseName {
        self.stems.get(&database.id).unwrap_or(&database.name).clone()
    }
}

/// Reads the record and its copy, and returns the newer readable one. Returns an empty record if
/// both are missing.
pub(crate) fn read_record(disk: &dyn Disk) -> Result<CheckpointRecord, PagesError> {
    let read = |path| match quire_disk::read_all(disk, path) {
        Ok(bytes) => decode_record(&bytes).map(Some),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    };
    let (record, copy) = (read(RECORD_PATH), read(COPY_PATH));
    let recency = |record: &CheckpointRecord| {
        let versions = record.databases.iter().map(|database| database.position.point.version);
        (record.applied.last, record.last_change, versions.fold(0, u64::wrapping_add))
    };
    match (record, copy) {
        (Ok(Some(record)), Ok(Some(copy))) if recency(&record) < recency(&copy) => Ok(copy),
        (Ok(Some(record)), _) => Ok(record),
        (record, Ok(Some(copy))) => {
            let why = record.err().map_or("it is missing".to_owned(), |error| error.to_string());
            tracing::warn!(why, "cannot read the checkpoint record; using its copy");
            Ok(copy)
        }
        (record, _) => record.map(Option::unwrap_or_default),
    }
}

/// Replaces the copy, then the record. After a crash, the newer readable file is correct.
pub(crate) fn write_record(disk: &dyn Disk, record: &CheckpointRecord) -> io::Result<()> {
    let bytes = encode_record(record);
    quire_disk::replace(disk, COPY_PATH, &bytes)?;
    quire_disk::replace(disk, RECORD_PATH, &bytes)
}

/// Makes `record` durable in both files. A start calls this before it makes the record's moves,
/// because an earlier record does not fit the moved files.
pub(crate) fn make_record_durable(disk: &dyn Disk, record: &CheckpointRecord) -> io::Result<()> {
    let bytes = encode_record(record);
    let has_it = |path| quire_disk::read_all(disk, path).is_ok_and(|found| found == bytes);
    if has_it(COPY_PATH) && has_it(RECORD_PATH) {
        // The earlier process may have ended between the rename and the fsync.
        return disk.sync_dir("");
    }
    write_record(disk, record)
}

pub(crate) fn encode_record(record: &CheckpointRecord) -> Vec<u8> {
    let mut out = if record.last_change.is_some() { MAGIC } else { MAGIC_1 }.to_vec();
    match record.applied.last {
        Some(last) => {
            out.push(1);
            out.put_u64_le(last.term);
            out.put_u64_le(last.index);
        }
        None => out.extend_from_slice(&[0; 17]),
    }
    put_bytes(&mut out, &record.applied.membership);
    put_len(&mut out, record.databases.len());
    for entry in &record.databases {
        out.put_u64_le(entry.id);
        put_name(&mut out, &entry.name);
        put_len(&mut out, entry.page_size);
        entry.position.encode(&mut out);
    }
    if let Some(last_change) = record.last_change {
        encode_changes(record, last_change, &mut out);
    }
    let crc = crc32c::crc32c(&out);
    out.put_u32_le(crc);
    out
}

fn encode_changes(record: &CheckpointRecord, last_change: LogId, out: &mut Vec<u8>) {
    out.put_u64_le(last_change.term);
    out.put_u64_le(last_change.index);
    put_len(out, record.stems.len());
    for (id, stem) in &record.stems {
        out.put_u64_le(*id);
        put_name(out, stem);
    }
    put_len(out, record.moves.len());
    for FileMove { from, to } in &record.moves {
        put_name(out, from);
        out.push(u8::from(to.is_some()));
        to.iter().for_each(|to| put_name(out, to));
    }
}

fn decode_changes(
    reader: &mut Reader<&[u8]>,
    record: &mut CheckpointRecord,
) -> Result<(), Malformed> {
    record.last_change = Some(LogId { term: reader.u64()?, index: reader.u64()? });
    for _ in 0..reader.u32()? {
        record.stems.insert(reader.u64()?, read_name(reader)?);
    }
    for _ in 0..reader.u32()? {
        let from = read_name(reader)?;
        let to = if reader.u8()? != 0 { Some(read_name(reader)?) } else { None };
        record.moves.push(FileMove { from, to });
    }
    Ok(())
}

pub(crate) fn decode_record(bytes: &[u8]) -> Result<CheckpointRecord, PagesError> {
    let damaged = |what: &str| PagesError::Directory(format!("the checkpoint record {what}"));
    let Some((body, crc)) = bytes.split_last_chunk::<4>() else {
        return Err(damaged("is too short"));
    };
    let has_changes = body.starts_with(MAGIC);
    if !has_changes && !body.starts_with(MAGIC_1) {
        return Err(damaged("has an unknown format"));
    }
    if crc32c::crc32c(body) != u32::from_le_bytes(*crc) {
        return Err(damaged("does not match its checksum"));
    }
    decode_record_body(&body[MAGIC.len()..], has_changes)
        .map_err(|error| damaged(&format!("cannot be read: {error}")))
}

fn decode_record_body(body: &[u8], has_changes: bool) -> Result<CheckpointRecord, Malformed> {
    let mut reader = Reader::new(body);
    let present = reader.u8()? != 0;
    let id = LogId { term: reader.u64()?, index: reader.u64()? };
    let membership = reader.bytes_u32()?.to_vec();
    let mut databases = Vec::new();
    for _ in 0..reader.u32()? {
        let id = reader.u64()?;
        let name = read_name(&mut reader)?;
        let page_size = read_page_size(&mut reader)?;
        let position = DatabasePosition::decode(&mut reader)?;
        databases.push(DatabaseDescription { id, name, page_size, position });
    }
    let applied = AppliedState { last: present.then_some(id), membership };
    let mut record = CheckpointRecord { applied, databases, ..CheckpointRecord::default() };
    if has_changes {
        decode_changes(&mut reader, &mut record)?;
    }
    reader.finish()?;
    Ok(record)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages::position::{LogPosition, Point};
    use quire_base::DeltaId;

    /// Compares the layout with docs/format.md. The values have no meaning.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let point = Point {
            version: 3,
            page_count: 2,
            digest: 0x55 << 64 | 0x44,
            delta: DeltaId { term: 1, sequence: 6 },
        };
        let position =
            DatabasePosition { point, log_position: LogPosition { index: 11, ordinal: 7 } };
        let name = DatabaseName::new("shop").unwrap();
        let last = Some(LogId { term: 1, index: 11 });
        let record = CheckpointRecord {
            applied: AppliedState { last, membership: vec![0xee; 3] },
            databases: vec![DatabaseDescription { id: 8, name, page_size: 4096, position }],
            ..CheckpointRecord::default()
        };
        let word = |number: u64| number.to_le_bytes();
        let half = |number: u32| number.to_le_bytes();
        let position = [
            &word(3)[..],
            &half(2),
            &word(0x44),
            &word(0x55),
            &word(1),
            &word(6),
            &word(11),
            &half(7),
        ]
        .concat();
        assert_eq!(position.len(), 56);
        let mut expected = [
            &b"QUIRECP1\x01"[..],
            &word(1),
            &word(11),
            b"\x03\0\0\0\xee\xee\xee",
            &half(1),
            &word(8),
            b"\x04\0\0\0shop",
            &half(4096),
            &position,
        ]
        .concat();
        expected.extend(crc32c::crc32c(&expected).to_le_bytes());
        assert_eq!(encode_record(&record), expected);
        assert_eq!(decode_record(&expected).unwrap(), record);

        let name = |name| DatabaseName::stored(name).unwrap();
        let record = CheckpointRecord {
            last_change: Some(LogId { term: 1, index: 12 }),
            stems: [(8, name("_8"))].into(),
            moves: vec![
                FileMove { from: name("a"), to: None },
                FileMove { from: name("b"), to: Some(name("_8")) },
            ],
            ..record
        };
        let mut expected = [
            b"QUIRECP2",
            &expected[8..expected.len() - 4],
            &word(1),
            &word(12),
            &half(1),
            &word(8),
            b"\x02\0\0\0_8",
            &half(2),
            b"\x01\0\0\0a\0",
            b"\x01\0\0\0b\x01\x02\0\0\0_8",
        ]
        .concat();
        expected.extend(crc32c::crc32c(&expected).to_le_bytes());
        assert_eq!(encode_record(&record), expected);
        assert_eq!(decode_record(&expected).unwrap(), record);

        let empty = encode_record(&CheckpointRecord::default());
        assert_eq!(empty[..33], [&b"QUIRECP1"[..], &[0; 25]].concat());
        assert_eq!(
            (empty.len(), decode_record(&empty).unwrap()),
            (37, CheckpointRecord::default())
        );
    }
}
