//! Reads and writes the simple values that all formats share. Numbers are little-endian.
//!
//! *Invariant*: no I/O. For any input, reading returns a value or [`Malformed`] and never panics. A
//! [`Reader`] never reads or allocates more than its slice holds.

use std::{fmt, io};

use bytes::{Buf, Bytes};

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub struct Malformed {
    /// Offset of the value in bytes, or 0 if it is not known.
    pub offset: usize,
    /// Description of the value that was expected there.
    pub what: &'static str,
}

impl Malformed {
    pub const fn expected(what: &'static str) -> Malformed {
        Malformed { offset: 0, what }
    }
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.offset {
            0 => write!(f, "malformed bytes: expected {}", self.what),
            offset => write!(f, "malformed bytes at offset {offset}: expected {}", self.what),
        }
    }
}

impl From<Malformed> for io::Error {
    fn from(error: Malformed) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

/// Bytes that can be split without a copy: a borrowed slice, or reference-counted `Bytes`.
pub trait Input: Buf + Clone {
    /// Returns the first `len` bytes, which must exist.
    fn head(&self, len: usize) -> Self;
}

impl Input for &[u8] {
    #[inline]
    fn head(&self, len: usize) -> Self {
        &self[..len]
    }
}

impl Input for Bytes {
    fn head(&self, len: usize) -> Bytes {
        self.slice(..len)
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Reader<B> {
    rest: B,
    offset: usize,
}

impl<'a> Reader<&'a [u8]> {
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Self {
        Reader { rest: bytes, offset: 0 }
    }

    /// Reads a `u32` length, then that many bytes of UTF-8 text.
    pub fn text_u32(&mut self) -> Result<&'a str, Malformed> {
        let malformed = self.expected("UTF-8 text");
        std::str::from_utf8(self.bytes_u32()?).map_err(|_| malformed)
    }
}

impl Reader<Bytes> {
    /// Makes a reader that returns parts of `bytes`, not copies.
    pub fn shared(bytes: Bytes) -> Self {
        Reader { rest: bytes, offset: 0 }
    }
}

macro_rules! read_numbers {
    ($($type:ident),*) => {$(
        pub fn $type(&mut self) -> Result<$type, Malformed> {
            self.array(stringify!($type)).map($type::from_le_bytes)
        }
    )*};
}

impl<B: Input> Reader<B> {
    pub fn offset(&self) -> usize {
        self.offset
    }

    /// Returns the bytes that are not read yet.
    pub fn rest(&self) -> B {
        self.rest.clone()
    }

    pub fn is_empty(&self) -> bool {
        !self.rest.has_remaining()
    }

    fn expected(&self, what: &'static str) -> Malformed {
        Malformed { offset: self.offset, what }
    }

    fn advance(&mut self, len: usize) {
        self.rest.advance(len);
        self.offset += len;
    }

    pub fn array<const N: usize>(&mut self, what: &'static str) -> Result<[u8; N], Malformed> {
        let head = *self.rest.chunk().first_chunk().ok_or(self.expected(what))?;
        self.advance(N);
        Ok(head)
    }

    read_numbers!(u8, u16, u32, u64, u128);

    /// Reads a byte that must be 0 or 1.
    pub fn flag(&mut self) -> Result<bool, Malformed> {
        let malformed = self.expected("0 or 1");
        match self.u8()? {
            byte @ (0 | 1) => Ok(byte == 1),
            _ => Err(malformed),
        }
    }

    pub fn take(&mut self, len: usize) -> Result<B, Malformed> {
        if len > self.rest.remaining() {
            return Err(self.expected("bytes"));
        }
        let head = self.rest.head(len);
        self.advance(len);
        Ok(head)
    }

    /// Reads a `u32` count of items. Fails unless `item_bytes_min` bytes remain for each item.
    pub fn count(&mut self, item_bytes_min: usize) -> Result<usize, Malformed> {
        let malformed = self.expected("a count that fits the remaining bytes");
        let count = usize::try_from(self.u32()?).map_err(|_| malformed)?;
        if count.saturating_mul(item_bytes_min) > self.rest.remaining() {
            return Err(malformed);
        }
        Ok(count)
    }

    /// Reads a `u32` length, then that many bytes.
    pub fn bytes_u32(&mut self) -> Result<B, Malformed> {
        let len = self.u32()?;
        self.take(usize::try_from(len).unwrap_or(usize::MAX))
    }

    /// Fails when bytes are left.
    pub fn finish(self) -> Result<(), Malformed> {
        if self.is_empty() { Ok(()) } else { Err(self.expected("the end")) }
    }
}

/// Appends the length as a `u32`, then the bytes. `None` when there are 4 GiB or more.
#[must_use]
pub fn put_bytes_u32(out: &mut Vec<u8>, bytes: &[u8]) -> Option<()> {
    out.extend_from_slice(&u32::try_from(bytes.len()).ok()?.to_le_bytes());
    out.extend_from_slice(bytes);
    Some(())
}
