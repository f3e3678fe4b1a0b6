//! History of a database's recent versions, so that an embedded replica (a client's local copy)
//! gets only the pages that it lacks. It is in memory only, and begins at the base after a restart.
//!
//! *Invariant*: the digests and the page versions grow with the database, not with the number of
//! its commits.

use std::collections::{BTreeMap, VecDeque};

use super::page::PageNo;
use super::position::Point;

/// Limit of the remembered digests, and of the remembered pages.
const ENTRIES_MAX: usize = 1 << 20;

/// Digests kept for each page of the database. A small one is cheap to send whole.
const DIGESTS_PER_PAGE: usize = 16;

/// The low half of the digest of each version before the applied one, the oldest first.
#[derive(Default)]
pub(super) struct Digests(VecDeque<u64>);

impl Digests {
    /// Records the digest of `left`, the applied version that is being superseded.
    #[inline]
    pub(super) fn push(&mut self, left: &Point) {
        let max = (left.page_count as usize + 1).saturating_mul(DIGESTS_PER_PAGE);
        if self.0.len() >= max.min(ENTRIES_MAX) {
            self.0.pop_front();
        }
        self.0.push_back(left.digest as u64);
    }

    pub(super) fn had(&self, applied: &Point, version: u64, digest: u128) -> bool {
        match applied.version.checked_sub(version) {
            Some(0) => applied.digest == digest,
            age => {
                let at = age.and_then(|age| self.0.len().checked_sub(age.try_into().ok()?));
                at.is_some_and(|at| self.0[at] == digest as u64)
            }
        }
    }
}

/// The version that last changed each page of the base, if that is above `floor`.
#[derive(Default)]
pub(super) struct PageVersions {
    floor: u64,
    versions: BTreeMap<PageNo, u64>,
}

impl PageVersions {
    pub(super) fn new(floor: u64) -> PageVersions {
        PageVersions { floor, versions: BTreeMap::new() }
    }

    pub(super) fn record(&mut self, page: PageNo, version: u64) {
        if self.versions.len() < ENTRIES_MAX || self.versions.contains_key(&page) {
            self.versions.insert(page, version);
        } else {
            self.floor = self.floor.max(version);
        }
    }

    /// Empties a full table. Called after a checkpoint to `version` has recorded its pages.
    pub(super) fn make_room(&mut self, version: u64) {
        if self.versions.len() >= ENTRIES_MAX {
            *self = PageVersions::new(version);
        }
    }

    /// True if it is known that `page` has not changed after `version`.
    pub(super) fn is_unchanged(&self, page: PageNo, version: u64) -> bool {
        version >= self.floor && self.versions.get(&page).is_none_or(|at| *at <= version)
    }

    /// Returns the pages that changed after `version`, or `None` if that is not known.
    pub(super) fn after(&self, version: u64) -> Option<impl Iterator<Item = PageNo>> {
        let later = self.versions.iter().filter(move |(_, at)| **at > version);
        (version >= self.floor).then(|| later.map(|(page, _)| *page))
    }
}
