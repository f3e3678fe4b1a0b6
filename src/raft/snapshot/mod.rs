//! Interface between the state machine and the transfer of a snapshot ([`transfer`]). The
//! state machine knows databases and pages. The transfer knows frames and flow control.
//!
//! A follower that is too far behind gets a *view*: all databases as they were at one log index.
//! Later writes do not change a view. The sender reads the view through a [`SnapshotSource`]. The
//! receiver stores it through a [`SnapshotSink`]:
//!
//! - The sink gets the list of databases (the *offer*) and the hashes of their pages. It reports
//!   the pages that it lacks. It reuses pages from its own base or from an interrupted transfer, if
//!   their hashes match.
//! - It receives pages in chunks.
//! - At the end it verifies and syncs everything, and returns a [`ReadySnapshot`].
//!
//! openraft gets only the [`ReadySnapshot`], not the pages. All other work of openraft waits during
//! an install. So an install only renames files and copies no data.
//!
//! All methods of a source or a sink may block, so the transfer calls them through
//! [`Executor::blocking`]. A sink gets one call at a time. The source is dropped when the transfer
//! ends. An unfinished sink is dropped then too. It may leave the received pages on disk, for the
//! sink of the next attempt.
//!
//! *Invariant*: no page reaches a base file before [`SnapshotSink::finish`] has verified all of
//! them. A source always returns the same bytes for the same pages.
//!
//! [`Executor::blocking`]: quire_base::Executor::blocking

pub(crate) mod holds;
pub(crate) mod transfer;
pub(crate) mod view;

use std::any::Any;
use std::io;
use std::sync::Arc;

use bytes::Bytes;

use super::types::SnapshotMeta;
use quire_base::DatabaseId;

/// Hash of one page's number and content.
pub(crate) type PageHash = u128;

/// Consecutive pages of one database. Page numbers begin at 1, as in SQLite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageRange {
    pub first: u32,
    /// Number of pages, at least 1.
    pub count: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseOffer {
    pub id: DatabaseId,
    /// Page size: a power of two from 512 to 65,536.
    pub page_bytes: u32,
    pub page_count: u32,
    /// The database's name, version, digest and log position, as the state machine encodes them.
    /// The transfer does not decode these bytes. At most [`limits::SNAPSHOT_INFO_BYTES_MAX`] long.
    ///
    /// [`limits::SNAPSHOT_INFO_BYTES_MAX`]: quire_base::limits::SNAPSHOT_INFO_BYTES_MAX
    pub description: Bytes,
}

/// Description of a snapshot: everything except its pages.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SnapshotOffer {
    pub from: u64,
    /// Last entry in the snapshot, and the membership at that entry.
    pub meta: SnapshotMeta,
    /// All databases, in the order in which they are sent.
    pub databases: Vec<DatabaseOffer>,
}

/// Sender's side of a transfer: a view of all databases that later writes do not change.
pub trait SnapshotSource: Send + Sync + 'static {
    fn databases(&self) -> Vec<DatabaseOffer>;

    /// Hashes of `pages`, in page order. All of these pages exist.
    fn hashes(&self, database: DatabaseId, pages: PageRange) -> io::Result<Vec<PageHash>>;

    /// Appends the bytes of `pages` to `out`, in page order. All of these pages exist.
    fn read(&self, database: DatabaseId, pages: PageRange, out: &mut Vec<u8>) -> io::Result<()>;
}

/// Receiver's side of one transfer. An error ends the transfer. The next attempt uses a new sink.
pub(crate) trait SnapshotSink: Send + 'static {
    /// Begins the transfer of `offer`. An error refuses the snapshot.
    fn begin(&mut self, offer: &SnapshotOffer) -> io::Result<()>;

    /// Returns the pages that the sink lacks, as disjoint ranges in ascending order. `hashes` are
    /// the sender's hashes of the pages from `first` on. A page is not missing if the sink has a
    /// copy with the same hash.
    fn missing(
        &mut self,
        database: DatabaseId,
        first: u32,
        hashes: &[PageHash],
    ) -> io::Result<Vec<PageRange>>;

    /// Stores whole pages from `first` on. The sink has reported them as missing.
    fn receive(&mut self, database: DatabaseId, first: u32, pages: &[u8]) -> io::Result<()>;

    /// Verifies digests, makes all data durable and returns the snapshot, ready for the install.
    fn finish(self: Box<Self>) -> io::Result<ReadySnapshot>;
}

/// Received snapshot: verified and durable, but not installed.
pub struct ReadySnapshot(pub Box<dyn Any + Send>);

/// Snapshot data that openraft passes on.
pub enum SnapshotHandle {
    /// A snapshot without pages. It represents the last checkpoint on this node's disk.
    MetadataOnly,
    Source(Arc<dyn SnapshotSource>),
    Ready(ReadySnapshot),
}
