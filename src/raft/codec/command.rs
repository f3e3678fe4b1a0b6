//! Encoding of the state machine's commands. A command applies deltas, stores a part of a large
//! delta, discards an unfinished delta, creates a database, or changes the catalog.
//!
//! *Invariant*: decoding never panics and copies no delta.

use bytes::{BufMut as _, Bytes};

use quire_base::codec::{Malformed, Reader};
use quire_base::{DatabaseId, DatabaseName, DeltaId};
use quire_store::pages::{
    CatalogChange, DeltaPart, put_bytes, put_len, put_name, read_name, read_page_size,
};

use crate::raft::types::Command;

const DELTAS: u8 = 1;
const CREATE: u8 = 2;
const PART: u8 = 3;
const DISCARD: u8 = 4;
const CHANGE: u8 = 5;

/// Kinds of a change of the catalog.
const CHANGE_CREATE: u8 = 1;
const CHANGE_RENAME: u8 = 2;
const CHANGE_DROP: u8 = 3;

/// A discard for this id, which no database has, is a timestamp entry: its sequence number is the
/// leader's clock. Encoding it as a discard lets older releases apply it, as a no-op.
pub(crate) const TIMESTAMP_ID: DatabaseId = 0;

/// Bytes that a command adds to each delta.
pub(crate) const DELTA_OVERHEAD_BYTES: usize = 4;

#[derive(Debug)]
pub enum DecodedCommand<'a> {
    /// Deltas of any databases, to apply in this order.
    Deltas(Vec<&'a [u8]>),
    Create {
        name: DatabaseName,
        page_size: usize,
    },
    /// A part of a delta that is too large for one entry.
    Part(DeltaPart<'a>),
    /// Discards the stored parts of this delta, because the remaining parts will not come.
    Discard {
        database: DatabaseId,
        id: DeltaId,
    },
    Change(CatalogChange),
}

pub fn deltas(deltas: &[Bytes]) -> Command {
    let bytes: usize = deltas.iter().map(|delta| delta.len() + DELTA_OVERHEAD_BYTES).sum();
    let mut out = Vec::with_capacity(bytes + 5);
    out.push(DELTAS);
    put_len(&mut out, deltas.len());
    for delta in deltas {
        put_bytes(&mut out, delta);
    }
    Command(out.into())
}

pub fn create(name: &DatabaseName, page_size: usize) -> Command {
    let mut out = vec![CREATE];
    put_name(&mut out, name);
    put_len(&mut out, page_size);
    Command(out.into())
}

pub fn part(part: &DeltaPart<'_>) -> Command {
    let mut out = Vec::with_capacity(part.bytes.len() + 34);
    out.push(PART);
    put_delta(part.database, part.id, &mut out);
    out.put_u32_le(part.number);
    out.push(u8::from(part.last));
    put_bytes(&mut out, part.bytes);
    Command(out.into())
}

pub fn discard(database: DatabaseId, id: DeltaId) -> Command {
    let mut out = vec![DISCARD];
    put_delta(database, id, &mut out);
    Command(out.into())
}

/// Encodes a timestamp entry. `ms` is Unix time.
pub(crate) fn timestamp(ms: u64) -> Command {
    discard(TIMESTAMP_ID, DeltaId { term: 0, sequence: ms })
}

pub fn change(change: &CatalogChange) -> Command {
    let mut out = vec![CHANGE];
    match change {
        CatalogChange::Create { name, page_size } => {
            out.push(CHANGE_CREATE);
            put_len(&mut out, *page_size);
            name.iter().for_each(|name| put_name(&mut out, name));
        }
        CatalogChange::Rename { id, from, name, replaces } => {
            out.push(CHANGE_RENAME);
            out.put_u64_le(*id);
            // No database has the id 0, because the log's first entry is a membership.
            out.extend_from_slice(&replaces.unwrap_or(0).to_le_bytes());
            put_name(&mut out, from);
            put_name(&mut out, name);
        }
        CatalogChange::Drop { id, name } => {
            out.push(CHANGE_DROP);
            out.put_u64_le(*id);
            put_name(&mut out, name);
        }
    }
    Command(out.into())
}

fn read_change(reader: &mut Reader<&[u8]>) -> Result<CatalogChange, Malformed> {
    Ok(match reader.u8()? {
        CHANGE_CREATE => {
            let page_size = read_page_size(reader)?;
            let name = if reader.rest().is_empty() { None } else { Some(read_name(reader)?) };
            CatalogChange::Create { name, page_size }
        }
        CHANGE_RENAME => {
            let (id, replaces) = (reader.u64()?, Some(reader.u64()?).filter(|id| *id != 0));
            CatalogChange::Rename {
                id,
                from: read_name(reader)?,
                name: read_name(reader)?,
                replaces,
            }
        }
        CHANGE_DROP => CatalogChange::Drop { id: reader.u64()?, name: read_name(reader)? },
        _ => return Err(Malformed::expected("a change of a known kind")),
    })
}

fn put_delta(database: DatabaseId, id: DeltaId, out: &mut Vec<u8>) {
    out.put_u64_le(database);
    out.put_u64_le(id.term);
    out.put_u64_le(id.sequence);
}

fn read_delta(reader: &mut Reader<&[u8]>) -> Result<(DatabaseId, DeltaId), Malformed> {
    Ok((reader.u64()?, DeltaId { term: reader.u64()?, sequence: reader.u64()? }))
}

/// True when this build knows the kind of the command in `bytes`. The first byte is the kind.
pub fn is_known(bytes: &[u8]) -> bool {
    matches!(bytes.first(), Some(&(DELTAS | CREATE | PART | DISCARD | CHANGE)))
}

pub fn decode(bytes: &[u8]) -> Result<DecodedCommand<'_>, Malformed> {
    let mut reader = Reader::new(bytes);
    let decoded = match reader.u8()? {
        DELTAS => {
            let count = reader.u32()?;
            let mut deltas = Vec::new();
            for _ in 0..count {
                deltas.push(reader.bytes_u32()?);
            }
            DecodedCommand::Deltas(deltas)
        }
        CREATE => {
            let name = read_name(&mut reader)?;
            DecodedCommand::Create { name, page_size: read_page_size(&mut reader)? }
        }
        CHANGE => DecodedCommand::Change(read_change(&mut reader)?),
        PART => {
            let (database, id) = read_delta(&mut reader)?;
            let (number, last) = (reader.u32()?, reader.u8()? != 0);
            DecodedCommand::Part(DeltaPart {
                database,
                id,
                number,
                last,
                bytes: reader.bytes_u32()?,
            })
        }
        DISCARD => {
            let (database, id) = read_delta(&mut reader)?;
            DecodedCommand::Discard { database, id }
        }
        _ => {
            return Err(Malformed::expected("a command of a known kind"));
        }
    };
    reader.finish()?;
    Ok(decoded)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_command_comes_back() {
        let Command(bytes) = deltas(&[Bytes::from_static(b"one"), Bytes::from_static(b"two")]);
        assert!(is_known(&bytes) && !is_known(b"") && !is_known(&[CHANGE + 1]));
        let Ok(DecodedCommand::Deltas(all)) = decode(&bytes) else { panic!("deltas") };
        assert_eq!(all, [b"one", b"two"]);
        let Command(bytes) = create(&DatabaseName::new("shop").unwrap(), 4096);
        let Ok(DecodedCommand::Create { name, page_size }) = decode(&bytes) else {
            panic!("create")
        };
        assert_eq!((name.as_str(), page_size), ("shop", 4096));
        let id = DeltaId { term: 3, sequence: 9 };
        let sent = DeltaPart { database: 7, id, number: 2, last: true, bytes: b"pages" };
        let Command(bytes) = part(&sent);
        let Ok(DecodedCommand::Part(got)) = decode(&bytes) else { panic!("part") };
        assert_eq!(got, sent);
        let Command(bytes) = discard(7, id);
        assert!(
            matches!(decode(&bytes), Ok(DecodedCommand::Discard { database: 7, id: of }) if of == id)
        );
    }

    /// The expected bytes are those of docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let Command(bytes) = deltas(&[Bytes::from_static(b"one"), Bytes::from_static(b"four")]);
        assert_eq!(bytes, &b"\x01\x02\0\0\0\x03\0\0\0one\x04\0\0\0four"[..]);
        let Command(bytes) = create(&DatabaseName::new("shop").unwrap(), 4096);
        assert_eq!(bytes, &b"\x02\x04\0\0\0shop\0\x10\0\0"[..]);
        let id = DeltaId { term: 3, sequence: 9 };
        let drawn_id = b"\x07\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0";
        let Command(bytes) =
            part(&DeltaPart { database: 7, id, number: 2, last: true, bytes: b"page" });
        let drawn = [&b"\x03"[..], drawn_id, b"\x02\0\0\0\x01\x04\0\0\0page"].concat();
        assert_eq!(bytes, drawn);
        let Command(bytes) = discard(7, id);
        assert_eq!(bytes, [&b"\x04"[..], drawn_id].concat());
        let [from, name] = ["b", "a"].map(|name| DatabaseName::new(name).unwrap());
        let rename = b"\x05\x02\x07\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x01\0\0\0b\x01\0\0\0a";
        let system = Some(DatabaseName::system());
        for (drawn, sent) in [
            (&b"\x05\x01\0\x02\0\0"[..], CatalogChange::Create { name: None, page_size: 512 }),
            (
                b"\x05\x01\0\x02\0\0\x06\0\0\0_quire",
                CatalogChange::Create { name: system, page_size: 512 },
            ),
            (rename, CatalogChange::Rename { id: 7, from, name: name.clone(), replaces: Some(3) }),
            (b"\x05\x03\x07\0\0\0\0\0\0\0\x01\0\0\0a", CatalogChange::Drop { id: 7, name }),
        ] {
            assert_eq!(change(&sent).0, drawn);
            assert!(matches!(decode(drawn), Ok(DecodedCommand::Change(got)) if got == sent));
        }
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            let _ = decode(&bytes);
        }
    }
}
