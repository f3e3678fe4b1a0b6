//! Little-endian fields of messages and stored data: a [`Reader`], and writers for composed fields.
//! Byte fields are slices of the input, not copies. This module knows no message and no file.
//!
//! *Invariant*: reading arbitrary bytes never panics. It never reserves memory for more items than
//! the remaining bytes can hold.

use std::io;

use bytes::{Buf, BufMut, Bytes};

use quire_store::log::{LogId, Vote};

/// Error of a read. The text names the first wrong field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed {0}")]
pub struct Malformed(pub &'static str);

impl From<Malformed> for io::Error {
    fn from(error: Malformed) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}

#[derive(Clone, Debug)]
pub struct Reader {
    rest: Bytes,
}

impl Reader {
    pub fn new(bytes: Bytes) -> Reader {
        Reader { rest: bytes }
    }

    fn need(&self, bytes: usize, what: &'static str) -> Result<(), Malformed> {
        if self.rest.len() < bytes { Err(Malformed(what)) } else { Ok(()) }
    }

    pub fn u8(&mut self, what: &'static str) -> Result<u8, Malformed> {
        self.need(1, what)?;
        Ok(self.rest.get_u8())
    }

    /// Reads a byte that must be 0 or 1.
    pub fn flag(&mut self, what: &'static str) -> Result<bool, Malformed> {
        match self.u8(what)? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(Malformed(what)),
        }
    }

    pub fn u16(&mut self, what: &'static str) -> Result<u16, Malformed> {
        self.need(2, what)?;
        Ok(self.rest.get_u16_le())
    }

    pub fn u32(&mut self, what: &'static str) -> Result<u32, Malformed> {
        self.need(4, what)?;
        Ok(self.rest.get_u32_le())
    }

    pub fn u64(&mut self, what: &'static str) -> Result<u64, Malformed> {
        self.need(8, what)?;
        Ok(self.rest.get_u64_le())
    }

    pub fn u128(&mut self, what: &'static str) -> Result<u128, Malformed> {
        self.need(16, what)?;
        Ok(self.rest.get_u128_le())
    }

    /// Reads the next `len` bytes, shared with the input.
    pub fn bytes(&mut self, len: usize, what: &'static str) -> Result<Bytes, Malformed> {
        self.need(len, what)?;
        Ok(self.rest.split_to(len))
    }

    /// Reads a u32 length and that many bytes.
    pub fn sized_bytes(&mut self, what: &'static str) -> Result<Bytes, Malformed> {
        let len = self.u32(what)? as usize;
        self.bytes(len, what)
    }

    /// Reads a u16 length and that many bytes of UTF-8.
    pub fn text(&mut self, what: &'static str) -> Result<String, Malformed> {
        let len = usize::from(self.u16(what)?);
        let bytes = self.bytes(len, what)?;
        String::from_utf8(bytes.into()).map_err(|_| Malformed(what))
    }

    /// Reads a u32 count of items. Fails unless `item_bytes_min` bytes remain for each item.
    pub fn count(&mut self, item_bytes_min: usize, what: &'static str) -> Result<usize, Malformed> {
        let count = self.u32(what)? as usize;
        let bytes = count.checked_mul(item_bytes_min).ok_or(Malformed(what))?;
        self.need(bytes, what)?;
        Ok(count)
    }

    pub fn log_id(&mut self, what: &'static str) -> Result<LogId, Malformed> {
        Ok(LogId { term: self.u64(what)?, index: self.u64(what)? })
    }

    /// Reads a flag and a log id. The log id has bytes even if the flag is 0.
    pub fn log_id_option(&mut self, what: &'static str) -> Result<Option<LogId>, Malformed> {
        let some = self.flag(what)?;
        let id = self.log_id(what)?;
        Ok(some.then_some(id))
    }

    pub fn vote(&mut self, what: &'static str) -> Result<Vote, Malformed> {
        Ok(Vote { term: self.u64(what)?, node: self.u64(what)?, committed: self.flag(what)? })
    }

    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub fn rest(self) -> Bytes {
        self.rest
    }

    /// Fails if any bytes remain.
    pub fn finish(self, what: &'static str) -> Result<(), Malformed> {
        if self.rest.is_empty() { Ok(()) } else { Err(Malformed(what)) }
    }
}

/// Writes a u16 length and the text. Cuts a text that is too long between two characters.
pub fn put_text(out: &mut impl BufMut, text: &str) {
    let mut len = text.len().min(usize::from(u16::MAX));
    while !text.is_char_boundary(len) {
        len -= 1;
    }
    out.put_u16_le(len as u16);
    out.put_slice(&text.as_bytes()[..len]);
}

pub fn put_log_id_option(out: &mut impl BufMut, id: Option<LogId>) {
    out.put_u8(u8::from(id.is_some()));
    put_log_id(out, id.unwrap_or(LogId { term: 0, index: 0 }));
}

pub fn put_log_id(out: &mut impl BufMut, id: LogId) {
    out.put_u64_le(id.term);
    out.put_u64_le(id.index);
}

pub fn put_vote(out: &mut impl BufMut, vote: Vote) {
    out.put_u64_le(vote.term);
    out.put_u64_le(vote.node);
    out.put_u8(u8::from(vote.committed));
}
