//! Reads frames from a connection between nodes, and writes queued frames to it.
//!
//! Reading and writing can be cancelled at any await and continued later. The partial state is in
//! [`PeerConnection`], not in a future. So one task can wait for a frame, for room to write and
//! for new data at the same time.
//!
//! *Invariant*: frames leave in the order in which they were queued. Every returned body matches
//! its checksum.

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};

use crate::raft::codec::frames::{FrameQueue, HEADER_BYTES, HELLO_BYTES_MAX, Header, PeerFrame};
use quire_base::limits;
use quire_client::Stream;

/// Buffer space for one read from the stream. The rest of a partly received body does not use this
/// buffer: it is read directly into the body's own allocation.
const READ_BYTES: usize = 64 << 10;

const WRITE_SLICES: usize = 64;

pub struct FrameReader {
    stream: ReadHalf<Box<dyn Stream>>,
    buffer: BytesMut,
    partial: Option<(Header, BytesMut)>,
    body_bytes_max: usize,
}

impl FrameReader {
    /// Returns the next frame's kind and body; `None` if the peer closed the stream between two
    /// frames. Can be cancelled at any await.
    pub async fn next(&mut self) -> io::Result<Option<(u8, Bytes)>> {
        loop {
            if let Some(frame) = self.take()? {
                return Ok(Some(frame));
            }
            let read = match &mut self.partial {
                Some((header, body)) => {
                    let missing = header.body_bytes - body.len();
                    let mut rest = body.limit(missing);
                    self.stream.read_buf(&mut rest).await?
                }
                None => {
                    self.buffer.reserve(READ_BYTES);
                    self.stream.read_buf(&mut self.buffer).await?
                }
            };
            if read == 0 {
                if self.partial.is_none() && self.buffer.is_empty() {
                    return Ok(None);
                }
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Returns a frame if it was read completely. Each body has its own allocation, because a log
    /// entry that stays in memory points into its body. With a shared buffer, the entry would keep
    /// other frames in memory too.
    fn take(&mut self) -> io::Result<Option<(u8, Bytes)>> {
        if self.partial.is_none() {
            let Some(header) = self.buffer.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
            let header = Header::parse(header, self.body_bytes_max)?;
            self.buffer.advance(HEADER_BYTES);
            let mut body = BytesMut::with_capacity(header.body_bytes);
            let here = header.body_bytes.min(self.buffer.len());
            body.put_slice(&self.buffer[..here]);
            self.buffer.advance(here);
            self.partial = Some((header, body));
        }
        match self.partial.take_if(|(header, body)| body.len() == header.body_bytes) {
            Some((header, body)) => {
                header.check(&body)?;
                Ok(Some((header.kind, body.freeze())))
            }
            None => Ok(None),
        }
    }
}

pub struct FrameWriter {
    stream: WriteHalf<Box<dyn Stream>>,
    queue: FrameQueue,
    unflushed: bool,
}

impl FrameWriter {
    pub fn push(&mut self, frame: PeerFrame) {
        self.queue.push(frame);
        self.unflushed = true;
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        self.queue.remaining()
    }

    /// True when [`FrameWriter::write_some`] has anything to do.
    pub fn pending(&self) -> bool {
        self.unflushed
    }

    /// Writes queued frames with one system call, or flushes after the last one. Never returns if
    /// nothing is pending. Can be cancelled at any await.
    pub async fn write_some(&mut self) -> io::Result<()> {
        if self.queue.has_remaining() {
            let written = {
                let mut slices = [io::IoSlice::new(&[]); WRITE_SLICES];
                let filled = self.queue.chunks_vectored(&mut slices);
                self.stream.write_vectored(&slices[..filled]).await?
            };
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.queue.advance(written);
            Ok(())
        } else if self.unflushed {
            self.stream.flush().await?;
            self.unflushed = false;
            Ok(())
        } else {
            std::future::pending().await
        }
    }

    pub async fn write_all(&mut self) -> io::Result<()> {
        while self.pending() {
            self.write_some().await?;
        }
        Ok(())
    }
}

pub struct PeerConnection {
    pub reader: FrameReader,
    pub writer: FrameWriter,
}

impl PeerConnection {
    /// Wraps `stream`, on which the preamble has already been sent or read. Accepts only bodies of
    /// up to [`HELLO_BYTES_MAX`] until [`PeerConnection::admit`] is called.
    pub fn new(stream: Box<dyn Stream>) -> PeerConnection {
        let (read, write) = tokio::io::split(stream);
        let reader = FrameReader {
            stream: read,
            buffer: BytesMut::new(),
            partial: None,
            body_bytes_max: HELLO_BYTES_MAX,
        };
        let writer = FrameWriter { stream: write, queue: FrameQueue::default(), unflushed: false };
        PeerConnection { reader, writer }
    }

    /// Accepts frames of full size from now on. Called after the hello has identified the peer.
    pub fn admit(&mut self) {
        self.admit_up_to(limits::PEER_FRAME_BYTES_MAX);
    }

    /// Accepts bodies of up to `body_bytes_max` from now on. Called after the hello has identified
    /// the peer.
    pub(crate) fn admit_up_to(&mut self, body_bytes_max: usize) {
        self.reader.body_bytes_max = body_bytes_max;
    }

    /// Returns the next frame. An end of the stream is an error.
    pub async fn expect(&mut self) -> io::Result<(u8, Bytes)> {
        self.reader.next().await?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Returns the stream, for another protocol after the hello.
    pub fn into_stream(self) -> io::Result<Box<dyn Stream>> {
        let PeerConnection { reader, writer } = self;
        if !reader.buffer.is_empty() || reader.partial.is_some() || writer.pending() {
            let what = "unexpected bytes after the hello";
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        Ok(reader.stream.unsplit(writer.stream))
    }

    /// Writes a frame and all frames queued before it.
    pub async fn send(&mut self, frame: PeerFrame) -> io::Result<()> {
        self.writer.push(frame);
        self.writer.write_all().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::codec::frames::{FrameBuilder, kind};

    /// A frame arrives complete although the read is cancelled many times.
    #[tokio::test]
    async fn reading_may_be_cut_off_anywhere() {
        let (here, there) = tokio::io::duplex(1000);
        let mut local = PeerConnection::new(Box::new(here));
        let mut theirs = PeerConnection::new(Box::new(there));
        theirs.admit();
        let payload = Bytes::from(vec![7u8; 300_000]);
        let mut frame = FrameBuilder::new(kind::PAGES, 0);
        frame.payload(&payload);
        local.writer.push(frame.finish());
        let sending = tokio::spawn(async move {
            let mut local = local;
            while local.writer.pending() {
                local.writer.write_some().await.unwrap();
                tokio::time::sleep(std::time::Duration::from_millis(2)).await;
            }
        });
        let got = loop {
            let cut = std::time::Duration::from_millis(1);
            match tokio::time::timeout(cut, theirs.reader.next()).await {
                Ok(frame) => break frame.unwrap().unwrap(),
                Err(_) => continue,
            }
        };
        assert_eq!(got, (kind::PAGES, payload));
        sending.await.unwrap();
        assert!(theirs.reader.next().await.unwrap().is_none());
    }

    #[tokio::test]
    async fn a_stranger_cannot_make_us_reserve_memory() {
        let (here, mut there) = tokio::io::duplex(1000);
        let mut local = PeerConnection::new(Box::new(here));
        there.write_all(&[0, 0, 0, 1, kind::HELLO, 0, 0, 0, 0]).await.unwrap();
        let error = local.reader.next().await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }
}
