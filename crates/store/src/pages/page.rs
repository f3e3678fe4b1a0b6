//! One page of a database: its image and its hash.

use std::sync::Arc;
use std::{fmt, io};

use twox_hash::XxHash3_128;

use super::spill::{HeapPage, SpillFile};
use quire_base::codec::{Malformed, Reader};

/// Number of a page, from 1 as in SQLite.
pub type PageNo = u32;

/// True for a page size that SQLite allows.
pub fn is_page_size(bytes: usize) -> bool {
    bytes.is_power_of_two() && (512..=65_536).contains(&bytes)
}

pub fn read_page_size(reader: &mut Reader<&[u8]>) -> Result<usize, Malformed> {
    let offset = reader.offset();
    let bytes = reader.u32()? as usize;
    if is_page_size(bytes) { Ok(bytes) } else { Err(Malformed { offset, what: "a page size" }) }
}

/// Number of the page that holds SQLite's lock bytes, at 1 GiB. SQLite stores no data in this page.
pub fn lock_byte_page(page_size: usize) -> PageNo {
    (0x4000_0000 / page_size) as PageNo + 1
}

/// Returns the 128-bit hash of a page's content, seeded by the page number.
pub fn page_hash(number: PageNo, content: &[u8]) -> u128 {
    // Unlike xxhash-rust, this library chooses the processor's widest instructions at run time.
    XxHash3_128::oneshot_with_seed(u64::from(number), content)
}

/// Content of a page.
#[derive(Clone)]
pub enum PageBody {
    Heap(Arc<HeapPage>),
    /// In a temporary file without a name, which many pages share (see `spill.rs`).
    File {
        file: Arc<SpillFile>,
        /// Start of the page in the file, in bytes.
        offset: u64,
    },
}

impl PageBody {
    pub(crate) fn is_spilled(&self) -> bool {
        matches!(self, PageBody::File { .. })
    }

    /// Fills `out` with bytes of the page, from offset `within` on.
    pub fn read(&self, within: usize, out: &mut [u8]) -> io::Result<()> {
        match self {
            PageBody::Heap(bytes) => {
                let part = bytes.get(within..within + out.len());
                out.copy_from_slice(part.ok_or(io::ErrorKind::UnexpectedEof)?);
                Ok(())
            }
            PageBody::File { file, offset } => file.read(out, offset + within as u64),
        }
    }

    /// Returns the content. Reads a page that is in a file into `buffer`, which is one page long.
    pub fn load<'a>(&'a self, buffer: &'a mut [u8]) -> io::Result<&'a [u8]> {
        match self {
            PageBody::Heap(bytes) => Ok(bytes),
            PageBody::File { file, offset } => {
                file.read(buffer, *offset)?;
                Ok(buffer)
            }
        }
    }
}

impl fmt::Debug for PageBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PageBody::Heap(bytes) => write!(f, "{} bytes in memory", bytes.len()),
            PageBody::File { offset, .. } => write!(f, "at {offset} of a file"),
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Image {
    pub body: PageBody,
    pub hash: u128,
}

#[cfg(test)]
mod tests {
    use super::page_hash;

    #[test]
    fn both_libraries_agree_for_each_page_size() {
        for (number, shift) in [1, 2, 257, 1 << 20, u32::MAX].into_iter().cycle().zip(9..=16) {
            let content: Vec<u8> = (0..1_u32 << shift).map(|at| (at % 251) as u8).collect();
            let expected = xxhash_rust::xxh3::xxh3_128_with_seed(&content, u64::from(number));
            assert_eq!(page_hash(number, &content), expected);
        }
    }

    /// Base files and deltas of earlier builds contain these hashes, so the hashes must not change.
    #[test]
    fn hashes_stay_what_they_are() {
        assert_eq!(page_hash(1, &[0; 4096]), 0x0d50_bb48_e798_74b4_eca1_fdaf_b7b0_bd2a);
        assert_ne!(page_hash(2, &[0; 4096]), page_hash(1, &[0; 4096]));
    }
}
