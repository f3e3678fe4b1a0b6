//! Encoding of the fields that Raft's messages and stored data share: texts, log ids and votes.
//!
//! *Invariant*: [`ReadFields`] reads what the `put_` functions write.

use bytes::{BufMut, Bytes};

use quire_base::codec::{Malformed, Reader};
use quire_store::log::{LogId, Vote};

pub(crate) trait ReadFields {
    /// Reads a u16 length and that many bytes of UTF-8.
    fn text(&mut self) -> Result<String, Malformed>;
    fn log_id(&mut self) -> Result<LogId, Malformed>;
    /// Reads a flag and a log id. A flag of 0 means `None`, but the bytes of a log id still follow.
    fn log_id_option(&mut self) -> Result<Option<LogId>, Malformed>;
    fn vote(&mut self) -> Result<Vote, Malformed>;
}

impl ReadFields for Reader<Bytes> {
    fn text(&mut self) -> Result<String, Malformed> {
        let malformed = Malformed { offset: self.offset(), what: "UTF-8 text" };
        let len = usize::from(self.u16()?);
        String::from_utf8(self.take(len)?.into()).map_err(|_| malformed)
    }

    fn log_id(&mut self) -> Result<LogId, Malformed> {
        Ok(LogId { term: self.u64()?, index: self.u64()? })
    }

    fn log_id_option(&mut self) -> Result<Option<LogId>, Malformed> {
        Ok(self.flag()?.then_some(self.log_id()?))
    }

    fn vote(&mut self) -> Result<Vote, Malformed> {
        Ok(Vote { term: self.u64()?, node: self.u64()?, committed: self.flag()? })
    }
}

/// Writes a u16 length and the text. A text that is too long is cut at a character boundary.
pub(crate) fn put_text(out: &mut impl BufMut, text: &str) {
    let len = text.floor_char_boundary(usize::from(u16::MAX));
    out.put_u16_le(len as u16);
    out.put_slice(&text.as_bytes()[..len]);
}

pub(crate) fn put_log_id_option(out: &mut impl BufMut, id: Option<LogId>) {
    out.put_u8(u8::from(id.is_some()));
    put_log_id(out, id.unwrap_or(LogId { term: 0, index: 0 }));
}

pub(crate) fn put_log_id(out: &mut impl BufMut, id: LogId) {
    out.put_u64_le(id.term);
    out.put_u64_le(id.index);
}

pub(crate) fn put_vote(out: &mut impl BufMut, vote: Vote) {
    out.put_u64_le(vote.term);
    out.put_u64_le(vote.node);
    out.put_u8(u8::from(vote.committed));
}
