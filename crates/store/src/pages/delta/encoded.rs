//! An encoded delta on its way to Raft. A delta that is too large for one log entry, or for the
//! node's memory, is split into parts, which are kept in a file.
//!
//! Parts end between pages, so that each can be applied separately. The first part begins with the
//! delta's header.
//!
//! *Invariant*: the parts in their order are the bytes of the whole delta. No part is larger than
//! [`limits::PART_BYTES_MAX`].

use std::io;
use std::sync::Arc;

use bytes::Bytes;

use quire_base::limits;

use super::DeltaHeader;
use crate::pages::spill::{SpillFile, SpillSpace};

/// Largest size of a changed page: 65,536 bytes of content and the fields before them.
const CHANGED_PAGE_BYTES_MAX: usize = 65_536 + 16;

/// A part ends with the page that makes it reach this size. The rest of `PART_BYTES_MAX` is room
/// for that page and for the delta's header.
const PART_BYTES: usize = limits::PART_BYTES_MAX - CHANGED_PAGE_BYTES_MAX - DeltaHeader::BYTES;

#[derive(Clone)]
pub(crate) enum EncodedDelta {
    /// Fits into one log entry.
    Whole(Bytes),
    Parts(Arc<DeltaParts>),
}

impl EncodedDelta {
    pub(crate) fn bytes(&self) -> usize {
        match self {
            EncodedDelta::Whole(bytes) => bytes.len(),
            EncodedDelta::Parts(parts) => usize::try_from(parts.file.bytes()).unwrap_or(usize::MAX),
        }
    }
}

pub struct DeltaParts {
    header: Vec<u8>,
    file: Arc<SpillFile>,
    /// End of each part in the file. The file does not contain the header.
    ends: Vec<u64>,
}

impl DeltaParts {
    pub fn count(&self) -> u32 {
        u32::try_from(self.ends.len()).expect("a delta has no more parts than pages")
    }

    /// Returns the encoded header, which is the beginning of the first part.
    pub fn header(&self) -> &[u8] {
        &self.header
    }

    /// Returns the bytes of part `number`, counted from 0.
    pub fn read(&self, number: u32) -> io::Result<Vec<u8>> {
        let at = number as usize;
        let end = self.ends.get(at).copied().ok_or(io::ErrorKind::NotFound)?;
        let start = if number == 0 { 0 } else { self.ends[at - 1] };
        let mut bytes = if number == 0 { self.header.clone() } else { Vec::new() };
        let from = bytes.len();
        bytes.resize(from + usize::try_from(end - start).unwrap_or(usize::MAX), 0);
        self.file.read(&mut bytes[from..], start)?;
        Ok(bytes)
    }
}

/// Collects the changed pages of a delta. [`PagesWriter::with_header`] adds the header at the end.
pub(crate) struct PagesWriter {
    space: Arc<SpillSpace>,
    /// While `file` is `None`: space for the header, then all pages so far. Afterwards: only the
    /// pages of the unfinished part.
    buffer: Vec<u8>,
    /// End offset of each part, not counting the delta's header.
    ends: Vec<u64>,
    file: Option<Arc<SpillFile>>,
}

impl PagesWriter {
    pub(crate) fn new(space: &Arc<SpillSpace>) -> PagesWriter {
        let buffer = vec![0; DeltaHeader::BYTES];
        PagesWriter { space: space.clone(), buffer, ends: Vec::new(), file: None }
    }

    /// Returns the buffer to which the caller appends the next changed page. The caller then calls
    /// [`PagesWriter::page_done`].
    pub(crate) fn page(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    /// Ends the current part if it has reached `PART_BYTES`. If the delta is then too large for one
    /// log entry, moves the finished parts to a file.
    pub(crate) fn page_done(&mut self) -> io::Result<()> {
        let ended = self.ends.last().copied().unwrap_or(0);
        let written = match &self.file {
            None => (self.buffer.len() - DeltaHeader::BYTES) as u64,
            Some(_) => ended + self.buffer.len() as u64,
        };
        if written - ended < PART_BYTES as u64 {
            return Ok(());
        }
        self.ends.push(written);
        self.spill_buffer()
    }

    /// Moves the buffered pages to the file. Does nothing while the whole delta fits into memory.
    fn spill_buffer(&mut self) -> io::Result<()> {
        match &self.file {
            Some(file) if !self.buffer.is_empty() => {
                file.append(&self.buffer)?;
                self.buffer.clear();
            }
            None if self.buffer.len() > self.space.delta_bytes_max() => {
                let file = SpillFile::new(&self.space)?;
                file.append(&self.buffer[DeltaHeader::BYTES..])?;
                self.buffer = Vec::with_capacity(limits::PART_BYTES_MAX);
                self.file = Some(file);
            }
            _ => {}
        }
        Ok(())
    }

    /// Writes the remaining pages. After that only the header is missing.
    pub(crate) fn end(&mut self) -> io::Result<()> {
        self.spill_buffer()?;
        if let Some(file) = &self.file
            && self.ends.last() != Some(&file.bytes())
        {
            self.ends.push(file.bytes());
        }
        Ok(())
    }

    pub(crate) fn has_parts(&self) -> bool {
        self.file.is_some()
    }

    /// Puts the header before the pages. Must follow [`PagesWriter::end`].
    pub(crate) fn with_header(mut self, header: &DeltaHeader) -> EncodedDelta {
        let mut encoded = Vec::with_capacity(DeltaHeader::BYTES);
        header.encode(&mut encoded);
        let Some(file) = self.file else {
            self.buffer[..DeltaHeader::BYTES].copy_from_slice(&encoded);
            return EncodedDelta::Whole(self.buffer.into());
        };
        EncodedDelta::Parts(Arc::new(DeltaParts { header: encoded, file, ends: self.ends }))
    }
}
