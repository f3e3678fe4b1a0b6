//! The versioned page store. Each database is an ordinary SQLite file on disk (the base), and an
//! overlay of newer page images in memory. A delta turns one version into the next. ARCHITECTURE.md
//! defines these words.
//!
//! - `page`, `delta`: a page, and a transaction's changes from the commit on the leader until they
//!   are applied.
//! - `position`: the version of a database and its log position.
//! - `base_file`, `base`: the database file with its page hashes, open only while it is used.
//! - `hash_cache`, `read_ahead`: save system calls of reads from the base.
//! - `overlay`, `spill`: page images in memory, and temporary files for images that do not fit.
//! - `recent`: which pages have changed since a version, for embedded replicas.
//! - `store`: one database.
//! - `catalog`, `changes`, `node_wide`: all databases, their renames and drops, shared resources.
//! - `checkpoint`, `overlap`: copy applied pages into the base files, for several databases at
//!   once.
//! - `transfer`: sends, receives and installs copies of databases.
//!
//! The page store depends neither on SQLite's calls nor on Raft.
//!
//! *Invariant*: only applied pages reach the base file. A page of the base file is served only if
//! it matches its hash. A delta is applied only if it was made on the applied version. The database
//! id, version number, id of the previous delta and digests in the delta's header must all match.

mod base;
mod base_file;
mod catalog;
mod changes;
mod checkpoint;
mod delta;
mod error;
mod formats;
mod hash_cache;
mod node_wide;
mod overlap;
mod overlay;
mod page;
mod position;
mod read_ahead;
mod recent;
mod spill;
mod store;
#[cfg(test)]
mod tests;
mod transfer;

pub use catalog::{Catalog, PAGE_SIZE};
pub use changes::{CatalogChange, CatalogOutcome};
pub use delta::apply::DeltaPart;
pub use delta::encoded::DeltaParts;
pub use delta::freeze::{DirtyPages, FrozenDelta};
pub use delta::{ChangedPage, DeltaHeader, encode_changed, encode_whole};
pub use error::{EndOnPanic, PagesError, Removal};
pub use formats::newer_format;
pub use page::{PageNo, is_page_size, lock_byte_page, page_hash, read_page_size};
pub use position::{AppliedState, DatabaseDescription, DatabasePosition, LogPosition, Point};
pub use position::{put_bytes, put_len, put_name, read_name};
pub use read_ahead::ReadAhead;
pub use spill::{HeapLoan, SpillSpace};
pub use store::snapshot::Snapshot;
pub use store::{ApplyOutcome, OutgoingDelta, Resolution, Store, VersionWait};
pub use transfer::incoming::{IncomingTransfer, ReadyTransfer, TransferScope};
pub use transfer::view::{CatalogView, ViewedDatabase};
