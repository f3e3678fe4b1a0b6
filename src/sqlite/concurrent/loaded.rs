//! The pages that SQLite has loaded since it last emptied its cache, in their order.
//!
//! The VFS does not see which cached pages a query uses. But the query can have used only those
//! that were loaded when it ended. If none of them has changed, a replay can skip the query.
//!
//! *Invariant*: unless the list is `None`, it has each stored page that is in SQLite's cache.

use parking_lot::Mutex;

use quire_base::planted::{Bug, planted};
use quire_store::pages::{PageNo, Snapshot};

const PAGES_MAX: usize = 1024;

/// `None` before the first `clear`, and after the list has overflowed.
#[derive(Default)]
pub(crate) struct LoadedPages(Mutex<Option<Vec<PageNo>>>);

impl LoadedPages {
    pub(crate) fn clear(&self) {
        self.0.lock().get_or_insert_default().clear();
    }

    pub(crate) fn add_loaded(&self, page: PageNo) {
        let mut loaded = self.0.lock();
        match &mut *loaded {
            Some(pages) if pages.len() < PAGES_MAX => pages.push(page),
            _ => *loaded = None,
        }
    }

    /// A page that SQLite writes stays in its cache, and may never have been loaded.
    pub(crate) fn add_written(&self, page: PageNo) {
        if !planted(Bug::WrittenPageUnlisted) {
            self.add_loaded(page);
        }
    }

    /// Returns the length of the list, or `usize::MAX` if it is not known.
    pub(crate) fn count(&self) -> usize {
        self.0.lock().as_ref().map_or(usize::MAX, Vec::len)
    }

    /// Counts the pages at the list's start that are unchanged since `snapshot`. Page 1 is ignored,
    /// because each commit changes it, so the caller must compare the schema.
    pub(crate) fn count_unchanged(&self, snapshot: &Snapshot) -> usize {
        if snapshot.is_head() || planted(Bug::ChangedReadSkipped) {
            return usize::MAX;
        }
        let is_unchanged = |page: &&PageNo| **page == 1 || snapshot.is_page_current(**page);
        self.0.lock().iter().flatten().take_while(is_unchanged).count()
    }
}
