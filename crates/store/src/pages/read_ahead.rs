//! Reads several pages of a base with one system call, for a reader that goes through them in
//! order.
//!
//! *Invariant*: a page that was read ahead is served only if it matches the page's current hash. So
//! a checkpoint need not invalidate these bytes.

use std::io;

use quire_base::planted::{Bug, planted};

use super::base_file::BaseFile;
use super::page::{PageNo, page_hash};

const WINDOW_BYTES: usize = 64 << 10;

/// Largest forward step that counts as sequential. A table scan skips interleaved index pages.
const STEP_PAGES_MAX: PageNo = 8;

/// Sequential reads in a row that count as a scan. A lookup in a small database makes fewer.
const STEPS_OF_SCAN: u32 = 8;

/// Read-ahead buffer of one reader. It is allocated when a scan is detected.
#[derive(Default)]
pub struct ReadAhead {
    last: PageNo,
    steps: u32,
    first: PageNo,
    /// Unchecked content of the pages from `first` on.
    window: Vec<u8>,
}

impl ReadAhead {
    /// Fills `out` with the page that has the hash `expected`. Returns false if the caller must
    /// read the page itself.
    pub(super) fn read(
        &mut self,
        base: &BaseFile,
        page: PageNo,
        expected: u128,
        out: &mut [u8],
    ) -> io::Result<bool> {
        let is_step = page > self.last && page - self.last <= STEP_PAGES_MAX;
        self.steps = if is_step { self.steps.saturating_add(1) } else { 0 };
        self.last = page;
        if self.steps >= STEPS_OF_SCAN && self.find(page, out.len()).is_none() {
            self.first = page;
            self.window.resize(WINDOW_BYTES, 0);
            let got = base.read_unchecked(page, &mut self.window)?;
            self.window.truncate(got);
        }

        let Some(content) = self.find(page, out.len()) else { return Ok(false) };
        out.copy_from_slice(content);
        Ok(page_hash(page, out) == expected || planted(Bug::ReadAheadUnchecked))
    }

    fn find(&self, page: PageNo, page_size: usize) -> Option<&[u8]> {
        self.window.chunks_exact(page_size).nth(page.checked_sub(self.first)? as usize)
    }
}
