//! Transfers a snapshot over a connection, from a source to a sink.
//! docs/format.md shows the exchange under "Peer frames".
//!
//! The sender first lists the databases (the *offer*). Then it handles their pages in *blocks* of
//! consecutive pages. It sends the hashes of the block, and the receiver reports the pages that it
//! lacks. The sender sends the missing pages in compressed chunks. Only a limited number of chunks
//! may be unacknowledged. The hashes of the next block are sent before the pages of the current
//! block, so neither side waits. A new attempt after a broken connection sends only pages that are
//! still missing.
//!
//! *Invariant*: the receiver gets only whole pages that were offered. It gets the `END` frame only
//! after all pages that it lacked.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::io;
use std::sync::Arc;

use bytes::{BufMut, Bytes};

use super::{
    DatabaseOffer, PageHash, PageRange, ReadySnapshot, SnapshotOffer, SnapshotSink, SnapshotSource,
};
use crate::raft::codec::fields::ReadFields as _;
use crate::raft::codec::fields::{put_log_id_option, put_text, put_vote};
use crate::raft::codec::frames::{FrameBuilder, PeerFrame, kind};
use crate::raft::codec::membership::{put_stored_membership, read_stored_membership};
use crate::raft::transport::connection::PeerConnection;
use crate::raft::types::{RaftVote, SnapshotMeta, log_id, log_vote, raft_log_id, raft_vote};
use quire_base::codec::{Malformed, Reader};
use quire_base::{DatabaseId, Executor, limits};
use quire_store::pages::is_page_size;

#[derive(Debug, thiserror::Error)]
pub(crate) enum TransferError {
    /// The connection broke, or the peer broke the protocol.
    #[error("the connection for the snapshot broke: {0}")]
    Broken(#[from] io::Error),
    #[error("the receiver failed: {0}")]
    Failed(String),
    /// This side could not read or write its own databases, or could not decompress a chunk.
    #[error("this node failed to handle the snapshot: {0}")]
    Local(io::Error),
}

impl From<Malformed> for TransferError {
    fn from(error: Malformed) -> TransferError {
        TransferError::Broken(error.into())
    }
}

fn invalid(what: &'static str) -> TransferError {
    Malformed::expected(what).into()
}

/// Runs a call of a source or a sink on a thread that may block.
async fn run_blocking<T: Send + 'static>(
    executor: Executor,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, TransferError> {
    let stopping = || io::Error::other("the node is stopping");
    executor.blocking(work).await.unwrap_or_else(|| Err(stopping())).map_err(TransferError::Local)
}

/// Waits for a read or write of the connection, unless the peer is unresponsive.
async fn with_idle_timeout<T>(io: impl Future<Output = io::Result<T>>) -> Result<T, TransferError> {
    let done = tokio::time::timeout(limits::SNAPSHOT_IDLE_MAX, io).await;
    Ok(done.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))?)
}

async fn next(connection: &mut PeerConnection) -> Result<(u8, Reader<Bytes>), TransferError> {
    let (frame_kind, body) = with_idle_timeout(connection.expect()).await?;
    Ok((frame_kind, Reader::shared(body)))
}

/// Consecutive pages of one database. Their hashes are sent in one frame.
#[derive(Clone, Copy, Debug)]
struct PageBlock {
    database: DatabaseId,
    page_bytes: u32,
    pages: PageRange,
}

fn blocks(databases: &[DatabaseOffer]) -> impl Iterator<Item = PageBlock> {
    databases.iter().flat_map(|database| {
        let step = limits::SNAPSHOT_HASHES_MAX;
        (0..database.page_count.div_ceil(step)).map(move |block| {
            let before = block * step;
            let count = (database.page_count - before).min(step);
            let pages = PageRange { first: before + 1, count };
            PageBlock { database: database.id, page_bytes: database.page_bytes, pages }
        })
    })
}

struct Sender<'a> {
    connection: &'a mut PeerConnection,
    source: Arc<dyn SnapshotSource>,
    executor: Executor,
    in_flight: usize,
    answers: VecDeque<Vec<PageRange>>,
    installed: Option<RaftVote>,
}

/// Sends a snapshot and waits until it is installed. Returns the receiver's vote.
pub(crate) async fn send(
    connection: &mut PeerConnection,
    from: u64,
    vote: &RaftVote,
    meta: SnapshotMeta,
    source: Arc<dyn SnapshotSource>,
    executor: Executor,
) -> Result<RaftVote, TransferError> {
    let databases = {
        let source = source.clone();
        run_blocking(executor, move || Ok(source.databases())).await?
    };
    let offer = SnapshotOffer { from, meta, databases };
    push_offer(connection, vote, &offer);
    let mut sender = Sender {
        connection,
        source,
        executor,
        in_flight: 0,
        answers: VecDeque::new(),
        installed: None,
    };
    let mut blocks = blocks(&offer.databases).peekable();
    if let Some(first) = blocks.peek() {
        sender.send_hashes(*first).await?;
    }
    while let Some(block) = blocks.next() {
        if let Some(following) = blocks.peek() {
            sender.send_hashes(*following).await?;
        }
        sender.send_missing(block).await?;
    }
    sender.put(FrameBuilder::new(kind::END, 0).finish()).await?;
    loop {
        if let Some(vote) = sender.installed {
            return Ok(vote);
        }
        sender.receive_frame().await?;
    }
}

impl Sender<'_> {
    async fn send_hashes(&mut self, block: PageBlock) -> Result<(), TransferError> {
        let source = self.source.clone();
        let hashes =
            run_blocking(self.executor, move || source.hashes(block.database, block.pages)).await?;
        if hashes.len() != block.pages.count as usize {
            let what = format!("read {} hashes of {} pages", hashes.len(), block.pages.count);
            return Err(TransferError::Local(io::Error::other(what)));
        }
        let mut frame = FrameBuilder::new(kind::HASHES, 16 + hashes.len() * 16);
        let fields = frame.fields();
        fields.put_u64_le(block.database);
        fields.put_u32_le(block.pages.first);
        fields.put_u32_le(block.pages.count);
        for hash in hashes {
            fields.put_u128_le(hash);
        }
        self.put(frame.finish()).await
    }

    /// Waits until the receiver lists its missing pages of `block`, and sends these pages.
    async fn send_missing(&mut self, block: PageBlock) -> Result<(), TransferError> {
        let missing = loop {
            match self.answers.pop_front() {
                Some(missing) => break missing,
                None => self.receive_frame().await?,
            }
        };
        check_ranges(&missing, block.pages)?;
        let pages_max = (limits::SNAPSHOT_CHUNK_BYTES_MAX / block.page_bytes as usize) as u32;
        for range in missing {
            let end = range.first + range.count;
            for first in (range.first..end).step_by(pages_max as usize) {
                let count = pages_max.min(end - first);
                while self.in_flight >= limits::SNAPSHOT_CHUNKS_IN_FLIGHT_MAX {
                    self.receive_frame().await?;
                }
                self.send_chunk(block, PageRange { first, count }).await?;
            }
        }
        Ok(())
    }

    async fn send_chunk(
        &mut self,
        block: PageBlock,
        pages: PageRange,
    ) -> Result<(), TransferError> {
        let source = self.source.clone();
        let bytes = pages.count as usize * block.page_bytes as usize;
        let compressed = run_blocking(self.executor, move || {
            let mut raw = Vec::with_capacity(bytes);
            source.read(block.database, pages, &mut raw)?;
            if raw.len() != bytes {
                let what = format!("read {} bytes of pages instead of {bytes}", raw.len());
                return Err(io::Error::other(what));
            }
            Ok(Bytes::from(lz4_flex::block::compress(&raw)))
        });
        let compressed = compressed.await?;
        let mut frame = FrameBuilder::new(kind::PAGES, 16);
        let fields = frame.fields();
        fields.put_u64_le(block.database);
        fields.put_u32_le(pages.first);
        fields.put_u32_le(pages.count);
        frame.payload(&compressed);
        self.in_flight += 1;
        self.put(frame.finish()).await
    }

    /// Writes a frame, and handles arriving frames meanwhile. The receiver reads nothing while it
    /// writes. So if the sender did not read here, both sides could block on full socket buffers.
    async fn put(&mut self, frame: PeerFrame) -> Result<(), TransferError> {
        self.connection.writer.push(frame);
        while self.connection.writer.pending() {
            let PeerConnection { reader, writer } = &mut *self.connection;
            let frame = tokio::select! {
                biased;
                written = writer.write_some() => {
                    written?;
                    continue;
                }
                frame = reader.next() => frame?,
                () = tokio::time::sleep(limits::SNAPSHOT_IDLE_MAX) => {
                    return Err(io::Error::from(io::ErrorKind::TimedOut).into());
                }
            };
            let (frame_kind, body) = frame.ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?;
            self.handle_frame(frame_kind, Reader::shared(body))?;
        }
        Ok(())
    }

    async fn receive_frame(&mut self) -> Result<(), TransferError> {
        let (frame_kind, reader) = next(self.connection).await?;
        self.handle_frame(frame_kind, reader)
    }

    fn handle_frame(
        &mut self,
        frame_kind: u8,
        mut reader: Reader<Bytes>,
    ) -> Result<(), TransferError> {
        match frame_kind {
            kind::MISSING => {
                let mut missing = Vec::new();
                for _ in 0..reader.count(8)? {
                    let first = reader.u32()?;
                    missing.push(PageRange { first, count: reader.u32()? });
                }
                self.answers.push_back(missing);
            }
            kind::TAKEN => {
                self.in_flight = self
                    .in_flight
                    .checked_sub(1)
                    .ok_or(Malformed::expected("an acknowledgement of sent pages"))?;
            }
            kind::ALIVE => {}
            kind::INSTALLED => self.installed = Some(raft_vote(reader.vote()?)),
            kind::FAILED => return Err(TransferError::Failed(reader.text()?)),
            _ => return Err(invalid("frame of a snapshot's receiver")),
        }
        Ok(())
    }
}

/// Checks that the ranges are ascending, disjoint and within `pages`.
fn check_ranges(ranges: &[PageRange], pages: PageRange) -> Result<(), TransferError> {
    let mut from = u64::from(pages.first);
    let end = from + u64::from(pages.count);
    for range in ranges {
        let first = u64::from(range.first);
        if first < from || range.count == 0 || first + u64::from(range.count) > end {
            return Err(invalid("range of missing pages"));
        }
        from = first + u64::from(range.count);
    }
    Ok(())
}

fn push_offer(connection: &mut PeerConnection, vote: &RaftVote, offer: &SnapshotOffer) {
    let mut frame = FrameBuilder::new(kind::OFFER, 256);
    let fields = frame.fields();
    put_vote(fields, log_vote(vote));
    put_log_id_option(fields, offer.meta.last_log_id.as_ref().map(log_id));
    put_stored_membership(fields, &offer.meta.last_membership);
    fields.put_u32_le(offer.databases.len() as u32);
    connection.writer.push(frame.finish());
    for database in &offer.databases {
        let mut frame = FrameBuilder::new(kind::DATABASE, 16 + database.description.len());
        let fields = frame.fields();
        fields.put_u64_le(database.id);
        fields.put_u32_le(database.page_bytes);
        fields.put_u32_le(database.page_count);
        frame.payload(&database.description);
        connection.writer.push(frame.finish());
    }
}

async fn read_offer(
    connection: &mut PeerConnection,
    from: u64,
) -> Result<Option<(RaftVote, SnapshotOffer)>, TransferError> {
    let mut reader = match connection.reader.next().await? {
        None => return Ok(None),
        Some((kind::OFFER, body)) => Reader::shared(body),
        Some(_) => return Err(invalid("offer of a snapshot")),
    };
    let vote = raft_vote(reader.vote()?);
    let last_log_id = reader.log_id_option()?.map(raft_log_id);
    let last_membership = read_stored_membership(&mut reader)?;
    let count = reader.u32()?;
    reader.finish()?;
    let mut databases = Vec::new();
    for _ in 0..count {
        let (kind::DATABASE, mut reader) = next(connection).await? else {
            return Err(invalid("database of an offer"));
        };
        let id = reader.u64()?;
        let page_bytes = reader.u32()?;
        let page_count = reader.u32()?;
        let description = reader.rest();
        let sound = is_page_size(page_bytes as usize);
        // A page count of `u32::MAX` is refused, so that the end of a range fits into a `u32`.
        if !sound || page_count == u32::MAX || description.len() > limits::SNAPSHOT_INFO_BYTES_MAX {
            return Err(invalid("database of an offer"));
        }
        databases.push(DatabaseOffer { id, page_bytes, page_count, description });
    }
    let meta = SnapshotMeta { last_log_id, last_membership };
    Ok(Some((vote, SnapshotOffer { from, meta, databases })))
}

struct Receiver<'a> {
    connection: &'a mut PeerConnection,
    sink: Option<Box<dyn SnapshotSink>>,
    executor: Executor,
    databases: BTreeMap<DatabaseId, DatabaseOffer>,
}

/// Receives one snapshot from node `from` into the sink that `open` makes. Passes the finished
/// snapshot to `install`, which returns this node's vote. Returns `false` if the peer closed the
/// connection without an offer.
pub(crate) async fn receive<I, F>(
    connection: &mut PeerConnection,
    from: u64,
    executor: Executor,
    open: impl FnOnce() -> io::Result<Box<dyn SnapshotSink>> + Send + 'static,
    install: I,
) -> Result<bool, TransferError>
where
    I: FnOnce(RaftVote, SnapshotMeta, ReadySnapshot) -> F,
    F: Future<Output = io::Result<RaftVote>>,
{
    let Some((vote, offer)) = read_offer(connection, from).await? else { return Ok(false) };
    let databases = offer.databases.iter().map(|it| (it.id, it.clone())).collect();
    let mut receiver = Receiver { connection, sink: None, executor, databases };
    let received = receiver.run(vote, offer, open, install).await;
    if let Err(TransferError::Local(error)) = &received {
        let reason = error.to_string();
        let mut frame = FrameBuilder::new(kind::FAILED, reason.len() + 2);
        put_text(frame.fields(), &reason);
        with_idle_timeout(receiver.connection.send(frame.finish())).await?;
        // The sender is still writing. If this side closed now, the error message could be lost. So
        // wait for the sender to close first.
        let closed = async { while let Ok(Some(_)) = receiver.connection.reader.next().await {} };
        let _ = tokio::time::timeout(limits::SNAPSHOT_FAILURE_WAIT_MAX, closed).await;
    }
    received.map(|()| true)
}

impl Receiver<'_> {
    async fn run<I, F>(
        &mut self,
        vote: RaftVote,
        offer: SnapshotOffer,
        open: impl FnOnce() -> io::Result<Box<dyn SnapshotSink>> + Send + 'static,
        install: I,
    ) -> Result<(), TransferError>
    where
        I: FnOnce(RaftVote, SnapshotMeta, ReadySnapshot) -> F,
        F: Future<Output = io::Result<RaftVote>>,
    {
        let meta = offer.meta.clone();
        let sink = run_blocking(self.executor, move || {
            let mut sink = open()?;
            sink.begin(&offer)?;
            Ok(sink)
        });
        self.sink = Some(with_keepalive(self.connection, sink).await?);
        loop {
            match next(self.connection).await? {
                (kind::HASHES, reader) => self.hashes(reader).await?,
                (kind::PAGES, reader) => self.pages(reader).await?,
                (kind::END, _) => break,
                _ => return Err(invalid("frame of a snapshot's sender")),
            }
        }
        let executor = self.executor;
        let Some(sink) = self.sink.take() else { return Err(invalid("second end")) };
        let finish = async {
            let ready = run_blocking(executor, move || sink.finish()).await?;
            install(vote, meta, ready).await.map_err(TransferError::Local)
        };
        let vote = with_keepalive(self.connection, finish).await?;
        let mut frame = FrameBuilder::new(kind::INSTALLED, 24);
        put_vote(frame.fields(), log_vote(&vote));
        with_idle_timeout(self.connection.send(frame.finish())).await
    }

    /// Returns the offer of the database `id`. Fails if the database was not offered, or if `pages`
    /// lie outside it.
    fn offered(&self, id: DatabaseId, pages: PageRange) -> Result<DatabaseOffer, TransferError> {
        let database = self.databases.get(&id);
        let database = database.ok_or(Malformed::expected("a database that was offered"))?;
        let end = u64::from(pages.first) + u64::from(pages.count);
        if pages.first == 0 || pages.count == 0 || end > u64::from(database.page_count) + 1 {
            return Err(invalid("page that was not offered"));
        }
        Ok(database.clone())
    }

    async fn hashes(&mut self, mut reader: Reader<Bytes>) -> Result<(), TransferError> {
        let id = reader.u64()?;
        let first = reader.u32()?;
        let count = reader.count(16)?;
        let pages = PageRange { first, count: count as u32 };
        let database = self.offered(id, pages)?.id;
        let mut hashes: Vec<PageHash> = Vec::with_capacity(count);
        for _ in 0..count {
            hashes.push(reader.u128()?);
        }
        let missing = self.with_sink(move |sink| sink.missing(database, first, &hashes)).await?;
        let mut frame = FrameBuilder::new(kind::MISSING, 4 + missing.len() * 8);
        let fields = frame.fields();
        fields.put_u32_le(missing.len() as u32);
        for range in missing {
            fields.put_u32_le(range.first);
            fields.put_u32_le(range.count);
        }
        with_idle_timeout(self.connection.send(frame.finish())).await
    }

    async fn pages(&mut self, mut reader: Reader<Bytes>) -> Result<(), TransferError> {
        let id = reader.u64()?;
        let first = reader.u32()?;
        let count = reader.u32()?;
        let database = self.offered(id, PageRange { first, count })?;
        let bytes = u64::from(count) * u64::from(database.page_bytes);
        if bytes > limits::SNAPSHOT_CHUNK_BYTES_MAX as u64 {
            return Err(invalid("size of a chunk"));
        }
        let compressed = reader.rest();
        let taken = self.with_sink(move |sink| {
            let raw = lz4_flex::block::decompress(&compressed, bytes as usize);
            match raw {
                Ok(raw) if raw.len() as u64 == bytes => sink.receive(id, first, &raw),
                _ => Err(Malformed::expected("a valid chunk").into()),
            }
        });
        taken.await?;
        with_idle_timeout(self.connection.send(FrameBuilder::new(kind::TAKEN, 0).finish())).await
    }

    async fn with_sink<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut dyn SnapshotSink) -> io::Result<T> + Send + 'static,
    ) -> Result<T, TransferError> {
        let Some(mut sink) = self.sink.take() else { return Err(invalid("frame after the end")) };
        let working = run_blocking(self.executor, move || {
            let result = work(&mut *sink);
            Ok((sink, result))
        });
        let (sink, result) = with_keepalive(self.connection, working).await?;
        self.sink = Some(sink);
        result.map_err(TransferError::Local)
    }
}

/// Waits for `work`, and sends `ALIVE` frames meanwhile, so that the sender does not time out.
async fn with_keepalive<T>(
    connection: &mut PeerConnection,
    work: impl Future<Output = Result<T, TransferError>>,
) -> Result<T, TransferError> {
    let mut work = std::pin::pin!(work);
    loop {
        tokio::select! {
            biased;
            result = work.as_mut() => return result,
            () = tokio::time::sleep(limits::SNAPSHOT_IDLE_MAX / 10) => {
                with_idle_timeout(connection.send(FrameBuilder::new(kind::ALIVE, 0).finish())).await?;
            }
        }
    }
}
