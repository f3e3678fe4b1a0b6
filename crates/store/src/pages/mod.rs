//! The versioned page store. Each database is an ordinary SQLite file on disk (the base), and an
//! overlay of newer page images in memory. A delta turns one version into the next. ARCHITECTURE.md
//! defines these words.
//!
//! - `page`, `delta`, `encoded`: a page, a transaction's changes, and a delta as Raft gets it.
//! - `position`: the version of a database and its place in the log.
//! - `base_file`, `base`: the database file with its page hashes, open only while it is used.
//! - `overlay`, `spill`: page images in memory, and temporary files for images that do not fit.
//! - `store`: one database. `freeze` makes a delta, `apply` applies it, `fold` is the checkpoint.
//! - `catalog`, `record`, `node_wide`: all databases, the checkpoint record, and shared resources.
//! - `changes`, `moves`: renaming and dropping databases, and then their files.
//! - `view`, `incoming`, `install`: sending, receiving and installing copies of databases.
//!
//! The page store depends neither on SQLite's calls nor on Raft.
//!
//! *Invariant*: only applied pages reach the base file. A page of the base file is served only if
//! it matches its hash. A delta is applied only if it was made on the applied version. The database
//! id, version number, id of the previous delta and digests in the delta's header must all match.

mod apply;
mod base;
mod base_file;
mod catalog;
mod changes;
#[cfg(test)]
mod copies;
mod delta;
mod encoded;
mod error;
mod fold;
mod formats;
mod freeze;
mod incoming;
mod install;
mod moves;
mod node_wide;
mod overlay;
mod page;
mod position;
mod record;
mod spill;
mod store;
mod view;

pub use apply::Part;
pub use catalog::{Catalog, PAGE_SIZE};
pub use changes::{Change, Changed};
pub use delta::{ChangedPage, DeltaHeader, encode_changed, encode_whole};
pub use encoded::Parts;
pub use error::{PagesError, Removal};
pub use formats::newer_format;
pub use freeze::{Freeze, Frozen};
pub use incoming::{Incoming, Ready, Scope};
pub use page::{PageNo, is_page_size, lock_byte_page, page_hash};
pub use position::{Applied, DatabaseDescription, Folded, Place, Point, put_name, read_name};
pub use store::snapshot::Snapshot;
pub use store::{ApplyOutcome, Outgoing, Resolution, Store, Waiting};
pub use view::{View, ViewedDatabase};
