//! Frames: a header and a body. The header has the body's length in eight-byte words (u32), the
//! type (u8), the schema (u8) and two zero bytes. [`FrameDecoder`] turns a stream of bytes into
//! whole frames.
//!
//! The decoder allocates for bytes that have arrived, not for the length that the header announces.
//! That length is checked against a limit as soon as the header has arrived. The limit can change
//! during a connection: the server uses a small limit until the client sends Open.
//!
//! *Invariant*: the buffer's capacity is at most twice the arrived bytes plus
//! [`FrameDecoder::READ_BYTES`]. The decoder does not keep the memory of a large frame after
//! returning that frame.

use bytes::{BufMut, Bytes, BytesMut};

use super::Handshake;
use super::error::WireError;
use super::field::{Fields, WORD, len_u64};

/// Header of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// Length of the body in words of eight bytes.
    pub words: u32,
    /// Request type from a client, response type from a server.
    pub kind: u8,
    /// Version of the body's layout for this message type. Unrelated to the SQL schema.
    pub schema: u8,
}

impl Header {
    /// Length of a header in bytes.
    pub const BYTES: usize = 8;

    /// Reads a header and ignores its last two bytes.
    pub fn from_bytes(bytes: [u8; Header::BYTES]) -> Header {
        let [a, b, c, d, kind, schema, _, _] = bytes;
        Header { words: u32::from_le_bytes([a, b, c, d]), kind, schema }
    }

    /// Returns the encoded header.
    pub fn to_bytes(self) -> [u8; Header::BYTES] {
        let [a, b, c, d] = self.words.to_le_bytes();
        [a, b, c, d, self.kind, self.schema, 0, 0]
    }

    /// Returns the length of header and body in bytes.
    pub fn frame_bytes(self) -> u64 {
        (u64::from(self.words) + 1) * len_u64(WORD)
    }

    /// Fails if the frame has no body, or if header and body together exceed `bytes_max`.
    pub fn check(self, bytes_max: usize) -> Result<(), WireError> {
        if self.words == 0 {
            return Err(WireError::EmptyBody);
        }
        let (bytes, bytes_max) = (self.frame_bytes(), len_u64(bytes_max));
        if bytes > bytes_max {
            return Err(WireError::TooLong { bytes, bytes_max });
        }
        Ok(())
    }
}

/// Whole frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// Header of the frame.
    pub header: Header,
    /// Body of `8 * words` bytes.
    pub body: Bytes,
}

/// Collects received bytes and returns whole frames.
#[derive(Debug)]
pub struct FrameDecoder {
    buffer: BytesMut,
    frame_bytes_max: usize,
}

impl FrameDecoder {
    /// Minimum free space in bytes after [`FrameDecoder::space`] has enlarged the buffer.
    pub const READ_BYTES: usize = 16 << 10;

    /// Creates a decoder that refuses frames of more than `frame_bytes_max` bytes, header included.
    pub fn new(frame_bytes_max: usize) -> FrameDecoder {
        FrameDecoder { buffer: BytesMut::new(), frame_bytes_max }
    }

    /// Changes the limit for the next frames.
    pub fn set_frame_bytes_max(&mut self, frame_bytes_max: usize) {
        self.frame_bytes_max = frame_bytes_max;
    }

    /// Returns the capacity that the buffer will have after the next [`FrameDecoder::space`] call.
    pub fn next_capacity(&self) -> usize {
        let (len, capacity) = (self.buffer.len(), self.buffer.capacity());
        let header = self.buffer.first_chunk().copied().map(Header::from_bytes);
        let frame = header.and_then(|header| usize::try_from(header.frame_bytes()).ok());
        let frame = frame.unwrap_or_default();
        let ends_here = (len + 1..=capacity).contains(&frame) && frame > FrameDecoder::READ_BYTES;
        if ends_here || capacity - len >= FrameDecoder::READ_BYTES / 4 {
            return capacity;
        }
        // Each growth copies the buffer. Doubling, up to the frame's length, keeps the copies few.
        len.saturating_mul(2).min(frame).max(len + FrameDecoder::READ_BYTES)
    }

    /// Returns the buffer, with at least one free byte. The caller appends received bytes to it.
    pub fn space(&mut self) -> &mut BytesMut {
        let capacity = self.next_capacity();
        if capacity > self.buffer.capacity() {
            // `BytesMut::reserve` could allocate too much, or keep the memory of earlier frames.
            let mut larger = BytesMut::with_capacity(capacity);
            larger.put_slice(&self.buffer);
            self.buffer = larger;
        }
        &mut self.buffer
    }

    /// Appends received bytes.
    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.put_slice(bytes);
    }

    /// Returns the number of received bytes that were not returned yet.
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Consumes the first eight bytes of a connection, which select the protocol, and returns them
    /// as an integer. Returns `None` until all eight have arrived.
    pub fn handshake_word(&mut self) -> Option<u64> {
        let word = u64::from_le_bytes(*self.buffer.first_chunk()?);
        drop(self.buffer.split_to(Handshake::BYTES));
        Some(word)
    }

    /// Returns the next whole frame; `None` until it is there. An error makes the stream unusable.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, WireError> {
        let Some(header) = self.buffer.first_chunk().copied() else { return Ok(None) };
        let header = Header::from_bytes(header);
        header.check(self.frame_bytes_max)?;
        let Ok(bytes) = usize::try_from(header.frame_bytes()) else {
            return Err(WireError::TooLong {
                bytes: header.frame_bytes(),
                bytes_max: len_u64(self.frame_bytes_max),
            });
        };
        if self.buffer.len() < bytes {
            return Ok(None);
        }
        let mut frame = self.buffer.split_to(bytes).freeze();
        if bytes > FrameDecoder::READ_BYTES {
            // The remaining bytes share one allocation with the large frame. Copy them, so that
            // dropping the frame frees that allocation.
            self.buffer = BytesMut::from(&*self.buffer);
        }
        let body = frame.split_off(Header::BYTES);
        Ok(Some(Frame { header, body }))
    }
}

impl Frame {
    pub(super) fn reader(&self) -> Fields<'_> {
        Fields::new(&self.body)
    }
}

/// Appends room for a header and returns its offset. The caller then appends the fields and passes
/// the offset to [`close`].
pub(super) fn open(out: &mut BytesMut) -> usize {
    let start = out.len();
    out.put_bytes(0, Header::BYTES);
    start
}

/// Fills in the header of the message that begins at `start`. On error the message is removed.
pub(super) fn close(
    out: &mut BytesMut,
    start: usize,
    kind: u8,
    schema: u8,
) -> Result<(), WireError> {
    let body = out.len().saturating_sub(start).saturating_sub(Header::BYTES);
    let words = u32::try_from(body / WORD);
    let header = out.get_mut(start..).and_then(|message| message.first_chunk_mut());
    if let (Ok(words), Some(header)) = (words, header) {
        *header = Header { words, kind, schema }.to_bytes();
        return Ok(());
    }
    out.truncate(start);
    let bytes_max = (u64::from(u32::MAX) + 1) * len_u64(WORD);
    Err(WireError::TooLong { bytes: len_u64(body), bytes_max })
}
