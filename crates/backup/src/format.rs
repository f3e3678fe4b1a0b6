//! The bytes of a backup file, as drawn in docs/format.md. The file is valid Zstandard, so
//! `zstd -d` gives the plain SQLite file:
//!
//! 1. a skippable frame with the [`Header`] as JSON;
//! 2. the database in compressed frames of [`FRAME_BYTES`];
//! 3. the *closing frame*, a skippable frame with the length and checksum of each compressed frame.
//!
//! `zstd -d` accepts a file that is cut between two frames. The closing frame detects that.
//!
//! *Invariant*: the functions do no I/O. A checksum covers every byte of the file.

use std::io;

use serde::{Deserialize, Serialize};

use quire_base::codec::Reader;
use quire_base::sqlite_file::{BACKUP_MAGIC, SQLITE_MAGIC};
use quire_store::pages::is_page_size;

/// Bytes of the database in each compressed frame but the last.
pub(super) const FRAME_BYTES: usize = 4 << 20;

/// Largest compressed frame. Data that cannot be compressed grows a little.
pub(super) const COMPRESSED_BYTES_MAX: u32 = 5 << 20;

/// First bytes of a backup file, and of its closing frame: Zstandard's mark of a skippable frame.
pub const MAGIC: [u8; 4] = BACKUP_MAGIC;

const END: &[u8; 8] = b"QUIREEND";
const FORMAT: u32 = 1;
const COMPRESSION_LEVEL: i32 = 3;

/// Largest first frame.
pub(super) const HEADER_BYTES_MAX: u64 = 4096;

/// Description of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    format: u32,
    pub database: String,
    /// Time of the backup, in the form of RFC 3339.
    pub taken: String,
    pub version: u64,
    pub page_size: u32,
    pub pages: u32,
    /// Digest of the database at `version`, as `quire digest` prints it.
    #[serde(with = "hexadecimal")]
    pub digest: u128,
    /// The cluster's id (see `owner::cluster_name`). Earlier releases neither write nor read this
    /// key and the following ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The name that an operator had given to the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_name: Option<String>,
    /// Id of the database in that cluster. A database that replaces another has a higher one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database_id: Option<u64>,
    /// The last entry of the cluster's log that was applied when the backup was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_index: Option<u64>,
    /// True when an import, a copy or a restore is known to have made the database.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_imported: bool,
    /// For a restored database: the original that it descends from, as `CLUSTER-ID`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lineage: Option<String>,
    /// The clusters that this one was restored from.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restored_from: Vec<Predecessor>,
    /// Name of the schedule that made the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// Backups in this directory that have no `cluster` belong to other clusters, up to this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) foreign_until: Option<String>,
}

/// A cluster that another one was restored from.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Predecessor {
    pub cluster: String,
    /// The sum of its archived databases' versions, and the time of its newest file, at the
    /// restore. Later writes raise them. Both are 0 after a restore of backups.
    pub commits: u64,
    #[serde(default)]
    pub latest_ms: u64,
    /// Time of the restore.
    #[serde(default)]
    pub since_ms: u64,
    /// True if the restore has failed for a database.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_partial: bool,
}

pub(super) mod hexadecimal {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(crate) fn serialize<S: Serializer>(digest: &u128, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&format!("{digest:032x}"))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u128, D::Error> {
        u128::from_str_radix(&String::deserialize(from)?, 16).map_err(D::Error::custom)
    }
}

/// Entry of the closing frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameEntry {
    pub(super) bytes: u32,
    pub(super) checksum: u32,
}

impl Header {
    /// Describes a backup that is taken now. `unix` is the present time.
    pub fn new(
        database: &str,
        unix: std::time::Duration,
        version: u64,
        (page_size, pages): (u32, u32),
        digest: u128,
    ) -> Header {
        let taken = humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + unix).to_string();
        let database = database.to_owned();
        Header {
            format: FORMAT,
            database,
            taken,
            version,
            page_size,
            pages,
            digest,
            ..Header::default()
        }
    }

    pub fn bytes(&self) -> u64 {
        u64::from(self.pages) * u64::from(self.page_size)
    }

    pub(super) fn frames(&self) -> u64 {
        self.bytes().div_ceil(FRAME_BYTES as u64)
    }

    pub(super) fn encode(&self) -> io::Result<Vec<u8>> {
        Ok(skippable(&serde_json::to_vec(self)?, b""))
    }

    /// Reads the first frame from the start of a file. Returns the header and the frame's length.
    /// An error completes the sentence "FILE ...".
    pub(super) fn decode(start: &[u8]) -> Result<(Header, u64), String> {
        if start.starts_with(SQLITE_MAGIC) {
            return Err("is an SQLite file, not a backup: use `quire import`".to_owned());
        }
        if start.starts_with(crate::encryption::MAGIC) {
            return Err("is encrypted: use `quire restore` with --identity".to_owned());
        }
        if !start.starts_with(&MAGIC) {
            return Err("is no backup of quire, or it is damaged at byte 0".to_owned());
        }
        let damaged =
            || "is damaged or cut short in its header, at the start of the file".to_owned();
        let (json, bytes) = read_skippable(start, b"").ok_or_else(damaged)?;
        let format = format_of(json).map_err(|_| damaged())?;
        if format > FORMAT {
            return Err(format!(
                "has format {format}, of a newer version of quire: use that version"
            ));
        }
        let header: Header = serde_json::from_slice(json).map_err(|_| damaged())?;
        let is_valid = usize::try_from(header.page_size).is_ok_and(is_page_size);
        if is_valid { Ok((header, bytes as u64)) } else { Err(damaged()) }
    }
}

/// Reads only the key `format` of a JSON object, because a newer format may have other keys.
pub(super) fn format_of(json: &[u8]) -> serde_json::Result<u32> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    serde_json::from_slice(json).map(|Format { format }| format)
}

/// Makes a skippable frame. It contains `content`, the checksum of all bytes before, and `end`.
pub(super) fn skippable(content: &[u8], end: &[u8]) -> Vec<u8> {
    let bytes = u32::try_from(content.len() + 4 + end.len()).unwrap_or(u32::MAX);
    let mut out = [&MAGIC[..], &bytes.to_le_bytes(), content].concat();
    out.extend(crc32c::crc32c(&out).to_le_bytes());
    out.extend(end);
    out
}

/// Reads the output of [`skippable`]. Returns the content and the frame's length.
pub(super) fn read_skippable<'a>(bytes: &'a [u8], end: &[u8]) -> Option<(&'a [u8], usize)> {
    let mut reader = Reader::new(bytes.strip_prefix(&MAGIC)?);
    let body = reader.bytes_u32().ok()?;
    let (content, checksum) = body.strip_suffix(end)?.split_last_chunk::<4>()?;
    let is_whole = crc32c::crc32c(&bytes[..8 + content.len()]) == u32::from_le_bytes(*checksum);
    is_whole.then_some((content, 8 + body.len()))
}

/// Returns the length of a closing frame that lists `frames` frames.
pub(super) fn closing_bytes(frames: u64) -> u64 {
    8 + 8 * frames + 4 + END.len() as u64
}

pub(super) fn encode_closing(frames: &[FrameEntry]) -> Vec<u8> {
    let numbers = frames.iter().flat_map(|frame| [frame.bytes, frame.checksum]);
    skippable(&numbers.flat_map(u32::to_le_bytes).collect::<Vec<u8>>(), END)
}

/// True when `tail`, the end of a file, ends as a closing frame does.
pub(super) fn is_closed(tail: &[u8]) -> bool {
    tail.ends_with(END)
}

pub(super) fn decode_closing(bytes: &[u8]) -> Option<Vec<FrameEntry>> {
    let (content, _) = read_skippable(bytes, END).filter(|(_, read)| *read == bytes.len())?;
    let mut reader = Reader::new(content);
    let frame = |_| Some(FrameEntry { bytes: reader.u32().ok()?, checksum: reader.u32().ok()? });
    (0..content.len() / 8).map(frame).collect()
}

pub(super) fn compress(pages: &[u8]) -> io::Result<(Vec<u8>, FrameEntry)> {
    let mut compressor = zstd::bulk::Compressor::new(COMPRESSION_LEVEL)?;
    compressor.include_checksum(true)?;
    let compressed = compressor.compress(pages)?;
    let bytes = u32::try_from(compressed.len()).map_err(io::Error::other)?;
    let frame = FrameEntry { bytes, checksum: crc32c::crc32c(&compressed) };
    Ok((compressed, frame))
}

/// Returns the `bytes` bytes of the database in a compressed frame, or `None` if it is damaged.
pub(super) fn decompress(compressed: &[u8], frame: FrameEntry, bytes: usize) -> Option<Vec<u8>> {
    (crc32c::crc32c(compressed) == frame.checksum).then_some(())?;
    zstd::bulk::decompress(compressed, bytes).ok().filter(|pages| pages.len() == bytes)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;

    fn header(pages: u32) -> Header {
        Header::new("shop", Duration::from_secs(86_400), 3, (4096, pages), 0x55 << 64 | 0x44)
    }

    fn with_crc(bytes: &[u8]) -> Vec<u8> {
        [bytes, &crc32c::crc32c(bytes).to_le_bytes()].concat()
    }

    /// Compares the layout with docs/format.md. The values have no meaning.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let json = concat!(
            r#"{"format":1,"database":"shop","taken":"1970-01-02T00:00:00Z","version":3,"#,
            r#""page_size":4096,"pages":2,"digest":"00000000000000550000000000000044"}"#,
        );
        let length = u32::try_from(json.len() + 4).unwrap().to_le_bytes();
        let first = with_crc(&[&b"\x51\x2a\x4d\x18"[..], &length, json.as_bytes()].concat());
        assert_eq!(header(2).encode().unwrap(), first);
        assert_eq!(Header::decode(&first), Ok((header(2), first.len() as u64)));

        let frames = vec![FrameEntry { bytes: 258, checksum: 7 }];
        let mut closing = with_crc(b"\x51\x2a\x4d\x18\x14\0\0\0\x02\x01\0\0\x07\0\0\0");
        closing.extend(b"QUIREEND");
        assert_eq!(encode_closing(&frames), closing);
        assert_eq!(closing_bytes(1), closing.len() as u64);
        assert_eq!(decode_closing(&closing), Some(frames));
    }

    #[test]
    fn zstandard_alone_gives_the_pages() {
        let header = header(1025);
        let pages: Vec<u8> = (0..=250).cycle().take(1025 * 4096).collect();
        let (mut file, mut frames) = (header.encode().unwrap(), Vec::new());
        for piece in pages.chunks(FRAME_BYTES) {
            let (compressed, frame) = compress(piece).unwrap();
            assert!(decompress(&compressed, frame, piece.len()).unwrap() == piece);
            file.extend(compressed);
            frames.push(frame);
        }
        file.extend(encode_closing(&frames));
        assert_eq!((frames.len(), header.frames()), (2, 2));
        assert!(zstd::decode_all(&file[..]).unwrap() == pages);
    }

    #[test]
    fn a_newer_format_is_named() {
        let error = Header::decode(&skippable(br#"{"format":2,"pages":[]}"#, b"")).unwrap_err();
        assert!(error.starts_with("has format 2, of a newer version"), "{error}");
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
            let marked = [&MAGIC[..], &bytes].concat();
            for bytes in [skippable(&bytes, b""), skippable(&bytes, END), marked, bytes] {
                let frame = FrameEntry { bytes: 0, checksum: crc32c::crc32c(&bytes) };
                let _ = Header::decode(&bytes);
                let _ = decode_closing(&bytes);
                let _ = decompress(&bytes, frame, 4096);
            }
        }
    }
}
