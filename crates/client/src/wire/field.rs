//! Fields of a message's body: integers, texts and blobs. A text ends with a NUL. A blob begins
//! with its length. Both are padded to whole words of eight bytes. [`Fields`] reads a body; the
//! `put_*` functions append to a message.
//!
//! *Invariant*: [`Fields`] never reads beyond the body. Each length in the body is checked against
//! the number of remaining bytes before it is used.

use bytes::{BufMut, BytesMut};

use super::error::WireError;
use quire_base::codec::Reader;

/// Length of a word in bytes. Texts and blobs are padded to whole words.
pub(super) const WORD: usize = 8;

/// Reader of the fields of a body. The `field` argument of a method names the field in errors,
/// which helps to debug a client.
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

    /// Reads `len` bytes, and skips the padding up to the next word boundary. The bytes may start
    /// in the middle of a word: `before` is the number of bytes of that word that were already
    /// read.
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
        let len = find_nul(self.0.rest()).ok_or(WireError::Truncated(field))?;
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

    /// Reads a count, and then that many items. Allocates only for the items that the body has.
    pub(super) fn list<T>(
        &mut self,
        count_field: &'static str,
        read: impl Fn(&mut Fields<'a>) -> Result<T, WireError>,
    ) -> Result<Vec<T>, WireError> {
        (0..self.u64(count_field)?).map(|_| read(self)).collect()
    }
}

pub(super) fn find_nul(bytes: &[u8]) -> Option<usize> {
    memchr::memchr(0, bytes)
}

/// Returns the number of bytes that pad `len` to a multiple of [`WORD`].
pub(super) fn padding(len: usize) -> usize {
    len.next_multiple_of(WORD).saturating_sub(len)
}

pub(crate) fn len_u64(len: usize) -> u64 {
    u64::try_from(len).unwrap_or(u64::MAX)
}

/// Appends a text, a NUL and padding. A text has no length field, so it cannot contain a NUL. Like
/// dqlite, this function cuts `text` at its first NUL.
pub(super) fn put_text(out: &mut BytesMut, text: &[u8]) {
    put_text_without_nul(out, find_nul(text).and_then(|at| text.get(..at)).unwrap_or(text));
}

#[inline]
pub(super) fn put_text_without_nul(out: &mut BytesMut, text: &[u8]) {
    out.put_slice(text);
    // Writing a whole word is quicker than a call of `memset`.
    out.put_u64_le(0);
    out.truncate(out.len() - text.len() % WORD);
}

pub(super) fn put_blob(out: &mut BytesMut, blob: &[u8]) {
    out.put_u64_le(len_u64(blob.len()));
    out.put_slice(blob);
    out.put_bytes(0, padding(blob.len()));
}
