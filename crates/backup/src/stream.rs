//! Makes and reads the bytes of a backup from its start to its end, without a file.
//!
//! *Invariant*: at most two frames are in memory. [`BackupDecoder::next`] reports the end only
//! after the closing frame has matched all frames before it.

use anyhow::{Result, anyhow, bail, ensure};
use bytes::{Buf as _, Bytes, BytesMut};
use futures::{Stream, TryStreamExt as _};

use super::format::{
    self, COMPRESSED_BYTES_MAX, FRAME_BYTES, FrameEntry, HEADER_BYTES_MAX, Header,
};
use super::threads::blocking;

/// Collects the pieces of a stream, so that a reader can take any number of bytes.
pub struct StreamBuffer<S> {
    pieces: S,
    pub bytes: BytesMut,
}

impl<S: Stream<Item = Result<Bytes>> + Unpin> StreamBuffer<S> {
    pub fn new(pieces: S) -> StreamBuffer<S> {
        StreamBuffer { pieces, bytes: BytesMut::new() }
    }

    /// Reads until `count` bytes are collected. Returns false if the stream ends before.
    pub async fn fill(&mut self, count: usize) -> Result<bool> {
        while self.bytes.len() < count {
            let Some(piece) = self.pieces.try_next().await? else { return Ok(false) };
            self.bytes.extend_from_slice(&piece);
        }
        Ok(true)
    }
}

/// Turns the pages of a database into the frames of a backup.
pub struct BackupEncoder<S> {
    pages: StreamBuffer<S>,
    first: Option<Vec<u8>>,
    bytes_left: usize,
    /// The frames so far. `None` after the closing frame.
    frames: Option<Vec<FrameEntry>>,
}

impl<S: Stream<Item = Result<Bytes>> + Unpin> BackupEncoder<S> {
    pub fn new(header: &Header, pages: S) -> Result<BackupEncoder<S>> {
        let first = Some(header.encode()?);
        let bytes_left = usize::try_from(header.bytes())?;
        Ok(BackupEncoder {
            pages: StreamBuffer::new(pages),
            first,
            bytes_left,
            frames: Some(vec![]),
        })
    }

    pub async fn next(&mut self) -> Result<Option<Vec<u8>>> {
        if self.first.is_some() {
            return Ok(self.first.take());
        }
        let bytes = self.bytes_left.min(FRAME_BYTES);
        if bytes == 0 {
            return Ok(self.frames.take().map(|frames| format::encode_closing(&frames)));
        }
        ensure!(self.pages.fill(bytes).await?, "the copy of the database ended early");
        let pages = self.pages.bytes.split_to(bytes);
        let (compressed, frame) = blocking(move || format::compress(&pages)).await?;
        self.frames.get_or_insert_default().push(frame);
        self.bytes_left -= bytes;
        Ok(Some(compressed))
    }
}

/// Turns the bytes of a backup into pages. The caller must compare them with the header's digest.
pub struct BackupDecoder<S> {
    input: StreamBuffer<S>,
    pub header: Header,
    frames: Vec<FrameEntry>,
    /// Offset of the next frame.
    offset: u64,
}

impl<S: Stream<Item = Result<Bytes>> + Unpin> BackupDecoder<S> {
    pub async fn open(pieces: S) -> Result<BackupDecoder<S>> {
        let mut input = StreamBuffer::new(pieces);
        input.fill(usize::try_from(HEADER_BYTES_MAX)?).await?;
        let (header, offset) =
            Header::decode(&input.bytes).map_err(|why| anyhow!("the body {why}"))?;
        input.bytes.advance(usize::try_from(offset)?);
        Ok(BackupDecoder { input, header, frames: Vec::new(), offset })
    }

    /// Returns the next whole pages, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let offset = self.offset;
        let input = &mut self.input;
        let left = self.header.bytes().saturating_sub((self.frames.len() * FRAME_BYTES) as u64);
        if left == 0 {
            let closing = format::encode_closing(&self.frames);
            input.fill(closing.len() + 1).await?;
            ensure!(
                input.bytes == closing,
                "the backup is cut short or damaged: no closing frame fits at byte {offset}"
            );
            return Ok(None);
        }
        input.fill(usize::try_from(COMPRESSED_BYTES_MAX)?).await?;
        let Ok(length) = zstd::zstd_safe::find_frame_compressed_size(&input.bytes) else {
            bail!("the backup is cut short or damaged in the frame at byte {offset}");
        };
        let compressed = input.bytes.split_to(length);
        let frame =
            FrameEntry { bytes: u32::try_from(length)?, checksum: crc32c::crc32c(&compressed) };
        let bytes = usize::try_from(left)?.min(FRAME_BYTES);
        let pages = blocking(move || Ok(format::decompress(&compressed, frame, bytes))).await?;
        self.offset += length as u64;
        self.frames.push(frame);
        match pages {
            Some(pages) => Ok(Some(pages.into())),
            None => bail!("the backup is damaged in the bytes {offset} to {}", self.offset),
        }
    }
}
