//! Fields of a body: integers, texts and blobs. A text ends with a NUL and is padded to whole
//! words. A blob follows its length. [`Fields`] reads a body; `put_*` append to a message.
//!
//! *Invariant*: [`Fields`] never reads beyond its bytes. A length found in them is checked
//! against the bytes that are there before it is used.

use bytes::{BufMut, BytesMut};

use super::error::WireError;
use quire_base::codec::Reader;

/// Length of a word in bytes. Texts and blobs are padded to whole words.
pub(super) const WORD: usize = 8;

/// Unread fields of a body. An error names the field, for the author of the client.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fields<'a>(Reader<&'a [u8]>);

impl<'a> Fields<'a> {
    pub(super) fn new(body: &'a [u8]) -> Fields<'a> {
        Fields(Reader::new(body))
    }

    pub(super) fn rest(&self) -> &'a [u8] {
        self.0.rest()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.rest().is_empty()
    }

    pub(super) fn u64(&mut self, field: &'static str) -> Result<u64, WireError> {
        Ok(u64::from_le_bytes(self.array(field)?))
    }

    pub(super) fn i64(&mut self, field: &'static str) -> Result<i64, WireError> {
        Ok(i64::from_le_bytes(self.array(field)?))
    }

    pub(super) fn u32(&mut self, field: &'static str) -> Result<u32, WireError> {
        Ok(u32::from_le_bytes(self.array(field)?))
    }

    /// Returns the next word without consuming it; `None` at the end.
    pub(super) fn peek(&self) -> Option<u64> {
        self.0.rest().first_chunk().map(|word| u64::from_le_bytes(*word))
    }

    pub(super) fn array<const N: usize>(
        &mut self,
        field: &'static str,
    ) -> Result<[u8; N], WireError> {
        self.0.array(field).map_err(|_| WireError::Truncated(field))
    }

    pub(super) fn bytes(&mut self, len: usize, field: &'static str) -> Result<&'a [u8], WireError> {
        self.0.take(len).map_err(|_| WireError::Truncated(field))
    }

    /// Reads `len` bytes and the padding that fills their last word. `before` is the number of
    /// bytes of their first word that were already read.
    pub(super) fn padded(
        &mut self,
        len: usize,
        before: usize,
        field: &'static str,
    ) -> Result<&'a [u8], WireError> {
        let head = self.bytes(len, field)?;
        let used = len.checked_add(before).ok_or(WireError::Truncated(field))?;
        self.bytes(padding(used), field)?;
        Ok(head)
    }

    /// Reads a text and drops its NUL.
    pub(super) fn text(&mut self, field: &'static str) -> Result<&'a [u8], WireError> {
        let len = self.0.rest().iter().position(|&b| b == 0).ok_or(WireError::Truncated(field))?;
        let text = self.bytes(len, field)?;
        // The padding includes the NUL, so it has at least one byte.
        self.bytes(WORD - len % WORD, field)?;
        Ok(text)
    }

    pub(super) fn blob(&mut self, field: &'static str) -> Result<&'a [u8], WireError> {
        let len = self.u64(field)?;
        let len = usize::try_from(len).map_err(|_| WireError::Truncated(field))?;
        self.padded(len, 0, field)
    }
}

/// Returns the number of bytes that pad `len` to a multiple of [`WORD`].
pub(super) fn padding(len: usize) -> usize {
    len.next_multiple_of(WORD).saturating_sub(len)
}

pub(super) fn len_u64(len: usize) -> u64 {
    u64::try_from(len).unwrap_or(u64::MAX)
}

/// Appends a text up to its first NUL, as dqlite does: texts have no length field.
pub(super) fn put_text(out: &mut BytesMut, text: &[u8]) {
    let text = text.split(|&b| b == 0).next().unwrap_or_default();
    out.put_slice(text);
    out.put_bytes(0, WORD - text.len() % WORD);
}

pub(super) fn put_blob(out: &mut BytesMut, blob: &[u8]) {
    out.put_u64_le(len_u64(blob.len()));
    out.put_slice(blob);
    out.put_bytes(0, padding(blob.len()));
}
