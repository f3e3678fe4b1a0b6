//! The layouts of SQLite's WAL and of its index, as <https://sqlite.org/walformat.html> defines
//! them.

use quire_store::pages::PageNo;

/// The index begins with two copies of its header. A commit writes the second one first.
pub const HEADER_BYTES: usize = 48;

/// Offset in the index of the number of frames that checkpoints have copied into the database.
pub(super) const BACKFILLED_AT: usize = 96;

/// Offset of `nBackfillAttempted`: the frame count that the latest checkpoint has tried to copy.
const BACKFILL_ATTEMPTED_AT: usize = 128;

/// The start of the index: its header, and the state of checkpoints.
pub(super) const INDEX_START_BYTES: usize = 132;

const SALT_AT: usize = 32;
const LOG_HEADER_BYTES: u64 = 32;
pub const FRAME_HEADER_BYTES: usize = 24;

const INDEX_VERSION: u32 = 3_007_000;

/// Changes when SQLite restarts the WAL. Each frame repeats it.
pub type Salt = [u8; 8];

/// The header of the index. Its numbers have the machine's byte order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalIndexHeader([u8; HEADER_BYTES]);

impl WalIndexHeader {
    /// Returns `None` while a writer changes the copies, or if the version is unknown.
    pub fn parse(copies: &[u8; 2 * HEADER_BYTES]) -> Option<WalIndexHeader> {
        let (first, second) = copies.split_first_chunk()?;
        let header = WalIndexHeader(*first);
        let checksum = (0..40).step_by(8).fold((0_u32, 0_u32), |(a, b), at| {
            let a = a.wrapping_add(header.number(at)).wrapping_add(b);
            (a, b.wrapping_add(header.number(at + 4)).wrapping_add(a))
        });
        let is_whole = first == second && checksum == (header.number(40), header.number(44));
        (is_whole && header.number(0) == INDEX_VERSION).then_some(header)
    }

    fn number(&self, at: usize) -> u32 {
        u32::from_ne_bytes(std::array::from_fn(|index| self.0[at + index]))
    }

    /// Returns how much the counter of commits has grown. It wraps around.
    pub fn commits_since(&self, earlier: &WalIndexHeader) -> i32 {
        self.number(8).wrapping_sub(earlier.number(8)).cast_signed()
    }

    /// Returns the number of committed frames.
    pub fn frames(&self) -> u32 {
        self.number(16)
    }

    /// Returns the size of the database. It is known only if the WAL has a frame.
    pub fn page_count(&self) -> PageNo {
        self.number(20)
    }

    pub fn salt(&self) -> Salt {
        std::array::from_fn(|index| self.0[SALT_AT + index])
    }
}

/// How far checkpoints have come. Each one that writes to the database changes this.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Backfill {
    salt: Salt,
    frames: [u8; 4],
}

impl Backfill {
    /// Returns `None` while a checkpoint runs.
    pub(super) fn parse(index: &[u8; INDEX_START_BYTES]) -> Option<Backfill> {
        let salt = *index[SALT_AT..].first_chunk()?;
        let frames = *index[BACKFILLED_AT..].first_chunk()?;
        (index[BACKFILL_ATTEMPTED_AT..] == frames).then_some(Backfill { salt, frames })
    }
}

pub struct WalFrame<'a> {
    /// Never 0.
    pub page: PageNo,
    pub ends_commit: bool,
    pub content: &'a mut [u8],
}

impl WalFrame<'_> {
    /// Returns `None` unless the bytes are a frame of the WAL with that salt.
    pub fn parse(bytes: &mut [u8], salt: Salt) -> Option<WalFrame<'_>> {
        let (header, content) = bytes.split_first_chunk_mut::<FRAME_HEADER_BYTES>()?;
        let page = PageNo::from_be_bytes(*header.first_chunk()?);
        let ends_commit = header[4..8] != [0; 4];
        let frame = WalFrame { page, ends_commit, content };
        (page != 0 && header[8..16] == salt).then_some(frame)
    }
}

/// Returns the offset in the WAL of a frame, which counts from 0.
pub(super) fn frame_offset(frame: u32, page_size: usize) -> u64 {
    LOG_HEADER_BYTES + u64::from(frame) * (FRAME_HEADER_BYTES + page_size) as u64
}
