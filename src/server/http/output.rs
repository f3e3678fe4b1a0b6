//! A response body that is streamed while it is produced. A short one is sent in one piece, so an
//! error can still replace it. A long one is sent as the client reads it.
//!
//! *Invariant*: if the work fails after the first piece, the connection breaks. So no client takes
//! a part of an answer for the whole.

use std::io;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::mpsc;

use crate::server::client::memory::charge_result;
use crate::sqlite::json;
use quire_base::limits;
use quire_base::memory::Reservation;

use super::problem::{HttpResult, Problem, typed};

/// Size of the pieces of a long answer.
pub(crate) const PIECE_BYTES: usize = 64 << 10;

/// Pause before a broken answer ends its connection, so that the last piece can leave first.
const BREAK_AFTER: Duration = Duration::from_millis(50);

pub(crate) struct Output {
    /// Bytes that are not sent yet.
    pub bytes: Vec<u8>,
    to: OutputTarget,
    has_begun: bool,
}

enum OutputTarget {
    /// An empty piece means that the answer is complete.
    Pieces(mpsc::Sender<Bytes>),
    /// The answer stays in memory, and is charged.
    Whole(Reservation),
}

impl Output {
    /// Makes an output for one message of a WebSocket.
    pub(crate) fn whole(held: Reservation) -> Output {
        Output { bytes: Vec::with_capacity(512), to: OutputTarget::Whole(held), has_begun: false }
    }

    /// Returns all bytes, and the memory that is charged for them.
    pub(crate) fn into_whole(self) -> Result<(Vec<u8>, Option<Reservation>), Problem> {
        let OutputTarget::Whole(mut held) = self.to else { return Ok((self.bytes, None)) };
        charge_result(&mut held, self.bytes.len())?;
        Ok((self.bytes, Some(held)))
    }

    #[inline]
    pub(crate) fn put(&mut self, text: &str) {
        self.bytes.extend_from_slice(text.as_bytes());
    }

    pub(crate) fn put_json(&mut self, before: &str, value: &impl serde::Serialize, after: &str) {
        self.put(before);
        json::put(&mut self.bytes, value);
        self.put(after);
    }

    /// True once the status 200 is sent.
    pub(crate) fn has_begun(&self) -> bool {
        self.has_begun
    }

    pub(crate) fn is_full(&self) -> bool {
        self.bytes.len() >= PIECE_BYTES
    }

    /// Sends all bytes. Waits while the client does not read.
    pub(crate) async fn flush(&mut self) -> Result<(), Problem> {
        if let OutputTarget::Whole(held) = &mut self.to {
            return Ok(charge_result(held, self.bytes.capacity())?);
        }
        // Each piece is a copy. A waiting piece must not keep a large buffer alive.
        for piece in std::mem::take(&mut self.bytes).chunks(PIECE_BYTES) {
            self.send(Bytes::copy_from_slice(piece)).await?;
        }
        Ok(())
    }

    async fn send(&mut self, piece: Bytes) -> Result<(), Problem> {
        let OutputTarget::Pieces(pieces) = &self.to else { return Ok(()) };
        self.has_begun = true;
        let sent = pieces.send_timeout(piece, limits::WRITE_STALL_MAX).await;
        sent.map_err(|_| Problem::not_read())
    }

    pub(crate) async fn closed(&self) {
        match &self.to {
            OutputTarget::Pieces(pieces) => pieces.closed().await,
            OutputTarget::Whole(_) => std::future::pending().await,
        }
    }
}

/// The last item of a body whose work has failed. It breaks the connection.
pub(super) async fn break_off() -> io::Result<Bytes> {
    tokio::time::sleep(BREAK_AFTER).await;
    Err(io::Error::other("the answer is incomplete"))
}

/// Answers with what `work` writes. `work` returns its output when it is done.
pub(crate) async fn respond<F>(
    content_type: &'static str,
    work: impl FnOnce(Output) -> F,
) -> HttpResult
where
    F: Future<Output = Result<Output, Problem>> + Send + 'static,
{
    let (pieces, received) = mpsc::channel(1);
    let to = OutputTarget::Pieces(pieces);
    let work = work(Output { bytes: Vec::with_capacity(512), to, has_begun: false });
    send_while_made(content_type, Box::pin(work), received).await
}

async fn send_while_made(
    content_type: &'static str,
    work: BoxFuture<'static, Result<Output, Problem>>,
    mut received: mpsc::Receiver<Bytes>,
) -> HttpResult {
    let mut work = Box::pin(async move {
        let mut output = work.await?;
        if output.has_begun {
            output.flush().await?;
            output.send(Bytes::new()).await?;
        }
        Ok(output.bytes)
    });
    let first = tokio::select! {
        biased;
        // Work that has sent a piece cannot succeed here: its last, empty piece would find no room.
        done = &mut work => return done.map(|whole| typed(content_type, whole)),
        Some(first) = received.recv() => first,
    };
    tokio::spawn(work);
    let rest = futures::stream::unfold(Some(received), async |received| {
        let mut received = received?;
        match received.recv().await {
            Some(piece) if piece.is_empty() => None,
            Some(piece) => Some((Ok(piece), Some(received))),
            None => Some((break_off().await, None)),
        }
    });
    let pieces = futures::StreamExt::chain(futures::stream::iter([Ok(first)]), rest);
    Ok(typed(content_type, Body::from_stream(pieces)))
}
