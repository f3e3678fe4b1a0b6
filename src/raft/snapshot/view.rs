//! Adapters that let the page store send and receive snapshots.
//!
//! [`ViewSource`] sends a *view*: all databases at one log index. [`IncomingSink`] receives it.
//!
//! *Invariant*: until a `ViewSource` is dropped, it keeps its view and the log entries after the
//! view's index ([`PurgeHold`]).

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use super::holds::PurgeHold;
use super::{
    DatabaseOffer, PageHash, PageRange, ReadySnapshot, SnapshotOffer, SnapshotSink, SnapshotSource,
};
use crate::raft::machine::{applied_of, io_error};
use quire_base::DatabaseId;
use quire_base::codec::Reader;
use quire_store::log::LogId;
use quire_store::pages::{
    Catalog, CatalogView, DatabaseDescription, IncomingTransfer, PagesError, TransferScope,
    ViewedDatabase,
};

pub(crate) struct ViewSource {
    view: CatalogView,
    _purge_hold: PurgeHold,
}

impl ViewSource {
    /// Creates a source that sends `view`. `purge_hold` keeps the log entries after the view.
    pub(crate) fn new(view: CatalogView, purge_hold: PurgeHold) -> ViewSource {
        ViewSource { view, _purge_hold: purge_hold }
    }

    fn viewed(&self, database: DatabaseId) -> io::Result<&ViewedDatabase> {
        let none = || io::Error::other("the snapshot has no such database");
        self.view.by_id(database).ok_or_else(none)
    }
}

/// Describes a database for a receiver. A snapshot of all databases adds `last_change`, the log
/// entry of the last change of the catalog.
pub(crate) fn offer_of(
    description: &DatabaseDescription,
    last_change: Option<LogId>,
) -> DatabaseOffer {
    let mut about = description.encode_name_and_position();
    about.extend(last_change.iter().flat_map(|it| [it.term, it.index]).flat_map(u64::to_le_bytes));
    DatabaseOffer {
        id: description.id,
        page_bytes: u32::try_from(description.page_size).expect("a page has at most 64 KiB"),
        page_count: description.position.point.page_count,
        description: Bytes::from(about),
    }
}

/// Decodes the arguments of [`offer_of`]. Fails if the page count in the description differs from
/// `offer.page_count`.
pub(crate) fn description_of(
    offer: &DatabaseOffer,
) -> io::Result<(DatabaseDescription, Option<LogId>)> {
    let page_size = offer.page_bytes as usize;
    let mut reader = Reader::new(&offer.description);
    let description =
        DatabaseDescription::read_name_and_position(offer.id, page_size, &mut reader)?;
    let last_change = if reader.rest().is_empty() {
        None
    } else {
        Some(LogId { term: reader.u64()?, index: reader.u64()? })
    };
    reader.finish()?;
    if description.position.point.page_count == offer.page_count {
        Ok((description, last_change))
    } else {
        Err(io::Error::other("the snapshot offer has two different page counts for a database"))
    }
}

impl SnapshotSource for ViewSource {
    fn databases(&self) -> Vec<DatabaseOffer> {
        let offer =
            |viewed: &ViewedDatabase| offer_of(viewed.description(), self.view.last_change());
        self.view.databases().iter().map(offer).collect()
    }

    fn hashes(&self, database: DatabaseId, pages: PageRange) -> io::Result<Vec<PageHash>> {
        self.viewed(database)?.hashes(pages.first, pages.count).map_err(io_error)
    }

    fn read(&self, database: DatabaseId, pages: PageRange, out: &mut Vec<u8>) -> io::Result<()> {
        self.viewed(database)?.read(pages.first, pages.count, out).map_err(io_error)
    }
}

/// Sink that receives a snapshot of all databases into this node's page store.
pub(crate) struct IncomingSink {
    catalog: Arc<Catalog>,
    incoming: Option<IncomingTransfer>,
}

impl IncomingSink {
    pub(crate) fn new(catalog: Arc<Catalog>) -> IncomingSink {
        IncomingSink { catalog, incoming: None }
    }

    fn incoming(&mut self) -> io::Result<&mut IncomingTransfer> {
        let none = || io::Error::other("received pages before the offer of a snapshot");
        self.incoming.as_mut().ok_or_else(none)
    }

    /// Reports the error that ends this transfer, in the logs and in the node's health.
    fn report_failure(&self, error: PagesError) -> io::Error {
        let error = io_error(error);
        tracing::warn!(%error, "cannot receive a snapshot; the sender will try again");
        self.catalog.record_incoming_failure(error.to_string());
        error
    }
}

/// Joins consecutive page numbers into ranges.
pub(crate) fn ranges(pages: &[u32]) -> Vec<PageRange> {
    let mut ranges: Vec<PageRange> = Vec::new();
    for page in pages {
        match ranges.last_mut() {
            Some(range) if range.first + range.count == *page => range.count += 1,
            _ => ranges.push(PageRange { first: *page, count: 1 }),
        }
    }
    ranges
}

impl SnapshotSink for IncomingSink {
    fn begin(&mut self, offer: &SnapshotOffer) -> io::Result<()> {
        let description = offer.databases.iter().map(description_of);
        let (databases, changes): (Vec<_>, Vec<_>) = description.collect::<io::Result<_>>()?;
        // A snapshot without databases cannot carry `last_change`. That is safe: it has no
        // unfinished delta, so its receiver replays no entry that the snapshot includes.
        let last_change = changes.into_iter().flatten().max();
        let pages: u64 = offer.databases.iter().map(|offer| u64::from(offer.page_count)).sum();
        tracing::info!(
            from = offer.from,
            databases = databases.len(),
            pages,
            "this node is too far behind the log and receives a snapshot"
        );
        let scope = TransferScope::Whole { applied: applied_of(&offer.meta), last_change };
        let incoming = IncomingTransfer::begin(&self.catalog, scope, databases);
        self.incoming = Some(incoming.map_err(|error| self.report_failure(error))?);
        Ok(())
    }

    fn missing(
        &mut self,
        database: DatabaseId,
        first: u32,
        hashes: &[PageHash],
    ) -> io::Result<Vec<PageRange>> {
        let missing = self.incoming()?.missing(database, first, hashes);
        Ok(ranges(&missing.map_err(|error| self.report_failure(error))?))
    }

    fn receive(&mut self, database: DatabaseId, first: u32, pages: &[u8]) -> io::Result<()> {
        self.incoming()?.receive(database, first, pages).map_err(|error| self.report_failure(error))
    }

    fn finish(mut self: Box<Self>) -> io::Result<ReadySnapshot> {
        let none = || io::Error::other("received the end of a snapshot before its offer");
        let incoming = self.incoming.take().ok_or_else(none)?;
        let count = incoming.page_count();
        let ready = incoming.finish().map_err(|error| self.report_failure(error))?;
        tracing::info!(
            received = count.received,
            found = count.found,
            "the snapshot is complete and is being installed"
        );
        Ok(ReadySnapshot(Box::new(ready)))
    }
}
