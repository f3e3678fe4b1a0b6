//! Direct-mapped cache of the page hashes in the files `NAME.sum`, so that reading a page of a base
//! takes one system call. All databases of a node share its slots. Each holds one block of hashes.
//!
//! *Invariant*: a cached hash never rejects a page. A page that does not match it is compared with
//! the hash in the file. A database takes a new [`CacheKey`] before it reads the pages that a
//! checkpoint has written.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;

use quire_base::limits;

use super::base_file::BaseFile;
use super::page::PageNo;

const BLOCK_PAGES: u32 = 256;

/// The slots hold at most 16 MiB: the hashes of 4 GiB of pages.
const SLOTS: usize = 4096;

/// Cache key of one database's hashes, unique on this node. A new one invalidates its cached
/// blocks.
pub(super) type CacheKey = u64;

pub(super) struct HashCache {
    slots: Box<[RwLock<Option<Box<HashBlock>>>]>,
    /// Number of slots in use. A node with little memory uses fewer than [`SLOTS`].
    slots_used: AtomicU64,
    next_key: AtomicU64,
}

struct HashBlock {
    cache_key: CacheKey,
    number: u32,
    /// Fewer than [`BLOCK_PAGES`] at the end of the file.
    hashes: Vec<u128>,
}

impl HashCache {
    pub(super) fn new() -> HashCache {
        let slots = (0..SLOTS).map(|_| RwLock::default()).collect();
        HashCache { slots, slots_used: AtomicU64::new(SLOTS as u64), next_key: AtomicU64::new(0) }
    }

    pub(super) fn fit_to_memory(&self, memory: u64) {
        self.slots_used.store(limits::scaled(SLOTS, memory) as u64, Ordering::Relaxed);
    }

    pub(super) fn new_cache_key(&self) -> CacheKey {
        self.next_key.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the hash of `page`. Reads its block from `base` after a cache miss.
    pub(super) fn hash(
        &self,
        base: &BaseFile,
        cache_key: CacheKey,
        page: PageNo,
    ) -> io::Result<Option<u128>> {
        let (number, within) = ((page - 1) / BLOCK_PAGES, ((page - 1) % BLOCK_PAGES) as usize);
        let slot = self.slot(cache_key, number);
        if let Some(block) = &*slot.read()
            && (block.cache_key, block.number) == (cache_key, number)
        {
            return Ok(block.hashes.get(within).copied());
        }

        let hashes = base.hashes(number * BLOCK_PAGES + 1, BLOCK_PAGES)?;
        let hash = hashes.get(within).copied();
        *slot.write() = Some(Box::new(HashBlock { cache_key, number, hashes }));
        Ok(hash)
    }

    /// The blocks of one edition get neighbouring slots, so that they do not replace each other.
    fn slot(&self, cache_key: CacheKey, number: u32) -> &RwLock<Option<Box<HashBlock>>> {
        let first = cache_key.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
        &self.slots
            [((first + u64::from(number)) % self.slots_used.load(Ordering::Relaxed)) as usize]
    }

    pub(super) fn clear(&self) {
        for slot in &self.slots {
            *slot.write() = None;
        }
    }
}
