//! The Files message, which is the answer to Dump. It is written and read piece by piece, because a
//! database may not fit in memory. The server writes the message while it reads the database
//! ([`put_files_head`], [`put_file_head`]). The client decodes the bytes as they arrive
//! ([`FilesDecoder`]). [`super::Response::Files`] has the same encoding, but holds the whole
//! message in memory.
//!
//! *Invariant*: for each file, the decoder returns exactly as many bytes as the file's size field
//! says. The decoder holds only received bytes that it has not returned yet.

use bytes::{BufMut, Bytes, BytesMut};

use super::error::WireError;
use super::field::{Fields, WORD, len_u64, put_text};
use super::frame::Header;
use super::response::kind;
use crate::types::value::Text;

/// Most bytes that the decoder buffers while it waits for the end of a file's name and size.
const NAME_BYTES_MAX: usize = 4 << 10;

/// Size in bytes of the longest possible message, including its header. The limit comes from the
/// header, which stores the number of eight-byte words in 32 bits.
pub const FILES_BYTES_MAX: u64 = 32 << 30;

/// Begins a Files message with its header and the count of files. `files` has a name and a size for
/// each file; the size must be a multiple of 8. For each file, the caller then calls
/// [`put_file_head`] and appends the file's bytes.
pub fn put_files_head(out: &mut BytesMut, files: &[(&[u8], u64)]) -> Result<(), WireError> {
    let mut bytes = len_u64(WORD);
    for (name, size) in files {
        if !size.is_multiple_of(len_u64(WORD)) {
            return Err(WireError::Malformed("size of a file"));
        }
        let text = name.len() + WORD - name.len() % WORD;
        bytes = bytes.saturating_add(len_u64(text + WORD)).saturating_add(*size);
    }
    let words = u32::try_from(bytes / len_u64(WORD));
    let words = words.map_err(|_| WireError::TooLong { bytes, bytes_max: FILES_BYTES_MAX })?;
    out.put_slice(&Header { words, kind: kind::FILES, schema: 0 }.to_bytes());
    out.put_u64_le(len_u64(files.len()));
    Ok(())
}

/// Appends the name and size of one file. The caller then appends the file's bytes, without
/// padding.
pub fn put_file_head(out: &mut BytesMut, name: &[u8], size: u64) {
    put_text(out, name);
    out.put_u64_le(size);
}

/// Part of a Files message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FilesPiece {
    /// Beginning of a file.
    File {
        /// Name of the file.
        name: Text,
        /// Size of the file in bytes.
        size: u64,
    },
    /// Bytes of the current file.
    Content(Bytes),
    /// End of the message.
    End,
}

/// Reads the body of a Files message as it arrives.
#[derive(Debug)]
pub struct FilesDecoder {
    buffer: BytesMut,
    /// Bytes of the body that were not read yet, including those that have not arrived.
    body_left: u64,
    /// Number of files that the decoder has not begun to read; `None` until it has read the count.
    files_left: Option<u64>,
    /// Bytes of the current file that were not returned yet.
    file_left: u64,
}

impl FilesDecoder {
    /// Creates a decoder for the message with this header.
    pub fn new(header: Header) -> Result<FilesDecoder, WireError> {
        if header.kind != kind::FILES {
            return Err(WireError::UnknownResponse(header.kind));
        }
        let body_left = u64::from(header.words) * len_u64(WORD);
        let (buffer, files_left) = (BytesMut::new(), None);
        Ok(FilesDecoder { buffer, body_left, files_left, file_left: 0 })
    }

    /// Returns the buffer to which the caller appends received bytes.
    pub fn space(&mut self) -> &mut BytesMut {
        &mut self.buffer
    }

    /// Returns the next piece; `None` until more bytes arrive.
    pub fn next_piece(&mut self) -> Result<Option<FilesPiece>, WireError> {
        if self.file_left > 0 {
            return self.content();
        }
        match self.files_left {
            None => self.count(),
            Some(0) if self.body_left == 0 => Ok(Some(FilesPiece::End)),
            Some(0) => Err(WireError::Malformed("length of a message of files")),
            Some(left) => self.file(left),
        }
    }

    fn content(&mut self) -> Result<Option<FilesPiece>, WireError> {
        let wanted = usize::try_from(self.file_left).unwrap_or(usize::MAX);
        let bytes = self.buffer.len().min(wanted);
        if bytes == 0 {
            return Ok(None);
        }
        self.file_left = self.file_left.saturating_sub(len_u64(bytes));
        self.take(bytes).map(|content| Some(FilesPiece::Content(content)))
    }

    fn count(&mut self) -> Result<Option<FilesPiece>, WireError> {
        let Some(count) = self.buffer.first_chunk().map(|word| u64::from_le_bytes(*word)) else {
            return Ok(None);
        };
        self.take(WORD)?;
        // A file takes at least two words, for its name and size. So the body limits the count.
        if count > self.body_left / len_u64(2 * WORD) {
            return Err(WireError::Truncated("a file name"));
        }
        self.files_left = Some(count);
        self.next_piece()
    }

    fn file(&mut self, left: u64) -> Result<Option<FilesPiece>, WireError> {
        let mut reader = Fields::new(&self.buffer);
        let head = reader.text("a file name").and_then(|name| {
            let name = Text::from(name);
            Ok((name, reader.u64("a file")?))
        });
        let used = self.buffer.len().saturating_sub(reader.rest().len());
        let Ok((name, size)) = head else {
            let long =
                self.buffer.len() > NAME_BYTES_MAX || self.body_left <= len_u64(self.buffer.len());
            return if long { Err(WireError::Truncated("a file name")) } else { Ok(None) };
        };
        self.take(used)?;
        if size > self.body_left || !size.is_multiple_of(len_u64(WORD)) {
            return Err(WireError::Malformed("size of a file"));
        }
        self.files_left = Some(left.saturating_sub(1));
        self.file_left = size;
        Ok(Some(FilesPiece::File { name, size }))
    }

    fn take(&mut self, bytes: usize) -> Result<Bytes, WireError> {
        let Some(left) = self.body_left.checked_sub(len_u64(bytes)) else {
            return Err(WireError::Truncated("a file"));
        };
        self.body_left = left;
        Ok(self.buffer.split_to(bytes).freeze())
    }
}
