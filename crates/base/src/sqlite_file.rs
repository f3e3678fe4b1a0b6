//! The header of an SQLite file: where its fields are, and how an import reads it.

use std::ops::Range;

pub const SQLITE_MAGIC: &[u8] = b"SQLite format 3\0";
/// First bytes of a backup, which users mistake for an SQLite file.
pub const BACKUP_MAGIC: [u8; 4] = 0x184D_2A51_u32.to_le_bytes();
pub const HEADER_BYTES: usize = 100;

/// Offsets in SQLite's header.
pub const PAGE_SIZE_AT: usize = 16;
const RESERVED_AT: usize = 20;
const CHANGE_COUNTER_AT: usize = 24;
pub const PAGE_COUNT_AT: usize = 28;
const SCHEMA_FORMAT_AT: usize = 44;
const VERSION_VALID_FOR_AT: usize = 92;

/// Two bytes that are 2 in a file with a WAL, and 1 in the cluster.
pub const VERSIONS: Range<usize> = 18..20;
/// The number that counts the changes of the schema.
pub const SCHEMA_COOKIE: Range<usize> = 40..44;

/// Value of both versions in a file in WAL mode. It is the highest that SQLite knows.
const VERSION_WAL: u8 = 2;
const SCHEMA_FORMAT_MAX: u32 = 4;

pub struct FileHeader {
    pub page_size: u32,
    /// `None` if an old version of SQLite wrote the file last. The file's size then counts.
    pub pages: Option<u32>,
    /// True when each page ends with bytes for an extension. A node cannot use such pages.
    pub has_reserved_bytes: bool,
}

impl FileHeader {
    /// Reads the start of a file that begins with [`SQLITE_MAGIC`]. An error completes the sentence
    /// "FILE ...". `version` is that of SQLite.
    pub fn read(start: &[u8], version: &str) -> Result<FileHeader, String> {
        let header = start.first_chunk::<HEADER_BYTES>();
        let header = header.ok_or("is cut short: it ends in its header")?;
        let number = |at: usize| header[at..][..4].iter().fold(0, |n, it| n << 8 | u32::from(*it));
        if header[VERSIONS].iter().any(|version| *version > VERSION_WAL)
            || number(SCHEMA_FORMAT_AT) > SCHEMA_FORMAT_MAX
        {
            return Err(format!(
                "has a newer format than SQLite {version} can read: import a `.dump` of it"
            ));
        }
        let is_counted = number(CHANGE_COUNTER_AT) == number(VERSION_VALID_FOR_AT);
        Ok(FileHeader {
            page_size: match number(PAGE_SIZE_AT) >> 16 {
                1 => 1 << 16,
                size => size,
            },
            pages: Some(number(PAGE_COUNT_AT)).filter(|pages| is_counted && *pages > 0),
            has_reserved_bytes: header[RESERVED_AT] != 0,
        })
    }
}

/// Changes page 1 to the form that a node needs: no WAL mode, and a true count of pages.
pub fn prepare_first_page(page: &mut [u8], pages: u32) {
    page[VERSIONS].fill(1);
    page[PAGE_COUNT_AT..][..4].copy_from_slice(&pages.to_be_bytes());
}
