//! Positions of databases, and their encoding in files and messages. A *position* is a version of a
//! database ([`Point`]) and the log position of the delta that made that version ([`LogPosition`]).
//! `docs/format.md` describes the bytes.

use bytes::BufMut as _;

use quire_base::codec::{Malformed, Reader};
use quire_base::{DatabaseId, DatabaseName, DeltaId};

use crate::log::LogId;

/// Size of an encoded position: see [`DatabasePosition::encode`].
pub(super) const POSITION_BYTES: usize = 8 + 4 + 16 + 16 + 8 + 4;

/// A database at one version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Point {
    /// Number of committed transactions.
    pub version: u64,
    pub page_count: u32,
    /// XOR of all page hashes.
    pub digest: u128,
    /// Id of the delta that made this version.
    pub delta: DeltaId,
}

/// Position of a delta in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    pub index: u64,
    /// Number of the delta within the entry, from 1. The value 0 is before the first delta.
    pub ordinal: u32,
}

/// Position of a database: of its base in the checkpoint record, or of a copy in a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabasePosition {
    pub point: Point,
    /// Log position of the delta that made this version.
    pub log_position: LogPosition,
}

impl DatabasePosition {
    /// Appends version, page count, digest, delta id and log position.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        let DatabasePosition { point, log_position } = self;
        out.put_u64_le(point.version);
        out.put_u32_le(point.page_count);
        out.put_u128_le(point.digest);
        out.put_u64_le(point.delta.term);
        out.put_u64_le(point.delta.sequence);
        out.put_u64_le(log_position.index);
        out.put_u32_le(log_position.ordinal);
    }

    pub(super) fn decode(reader: &mut Reader<&[u8]>) -> Result<DatabasePosition, Malformed> {
        Ok(DatabasePosition {
            point: Point {
                version: reader.u64()?,
                page_count: reader.u32()?,
                digest: reader.u128()?,
                delta: DeltaId { term: reader.u64()?, sequence: reader.u64()? },
            },
            log_position: LogPosition { index: reader.u64()?, ordinal: reader.u32()? },
        })
    }
}

/// Description of a database, in the checkpoint record or in a transfer to another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseDescription {
    pub id: DatabaseId,
    pub name: DatabaseName,
    /// In bytes.
    pub page_size: usize,
    /// Version, and the log position of the delta that made it.
    pub position: DatabasePosition,
}

impl DatabaseDescription {
    /// Encodes the name and the position. The id and the page size are sent separately.
    pub fn encode_name_and_position(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_name(&mut out, &self.name);
        self.position.encode(&mut out);
        out
    }

    /// Reads the output of [`DatabaseDescription::encode_name_and_position`].
    pub fn read_name_and_position(
        id: DatabaseId,
        page_size: usize,
        reader: &mut Reader<&[u8]>,
    ) -> Result<DatabaseDescription, Malformed> {
        let (name, position) = (read_name(reader)?, DatabasePosition::decode(reader)?);
        Ok(DatabaseDescription { id, name, page_size, position })
    }
}

/// Appends a length, a count or a page size as a `u32`.
pub fn put_len(out: &mut Vec<u8>, len: usize) {
    out.put_u32_le(u32::try_from(len).expect("a length, count or page size fits into 32 bits"));
}

/// Appends `bytes` with their length.
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_len(out, bytes.len());
    out.extend_from_slice(bytes);
}

pub fn put_name(out: &mut Vec<u8>, name: &DatabaseName) {
    put_bytes(out, name.as_str().as_bytes());
}

/// Reads the output of [`put_name`].
pub fn read_name(reader: &mut Reader<&[u8]>) -> Result<DatabaseName, Malformed> {
    let offset = reader.offset();
    let name = DatabaseName::stored(reader.text_u32()?);
    name.map_err(|_| Malformed { offset, what: "a database name" })
}

/// Progress of Raft's state machine: the last applied log entry, and the membership at that entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppliedState {
    pub last: Option<LogId>,
    /// The last applied membership, encoded by `raft`.
    pub membership: Vec<u8>,
}
