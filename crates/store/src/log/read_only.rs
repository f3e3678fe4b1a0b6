//! Read-only access to a log. Shows the same content as `Log::open` would.
//!
//! *Invariant*: changes nothing on the disk.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use super::entry::{Entry, LogError, LogId, LogState};
use super::index::Index;
use super::record::{SEGMENT_HEADER_BYTES, decode, seal};
use super::recover::{RecoveredLog, recover};
use quire_disk::{Disk, DiskFile, read_exact_at};

pub struct ReadOnlyLog {
    state: LogState,
    index: Index,
    segments: BTreeMap<u64, Arc<dyn DiskFile>>,
    /// The records of the last sync, which `Log::open` would copy into a new segment. `fresh` is
    /// that segment's number.
    last_group: Vec<u8>,
    fresh: u64,
}

impl ReadOnlyLog {
    /// Reads a log. `covered` is the last entry that the checkpoint contains, so the entries up to
    /// `covered` may be missing. Fails on damage as `Log::open` does, but does not check the file
    /// `log.end`.
    pub fn at(disk: &dyn Disk, covered: Option<LogId>) -> Result<ReadOnlyLog, LogError> {
        let mut recovered = recover(disk, covered)?;
        let (fresh, start) = (recovered.next_segment, SEGMENT_HEADER_BYTES as u64);
        seal(&mut recovered.last_group, recovered.group, fresh, start);
        recovered.apply_last_group(fresh, start)?;
        let RecoveredLog { state, index, segments, last_group, .. } = recovered;
        Ok(ReadOnlyLog {
            state,
            index,
            segments: segments.into_iter().collect(),
            last_group,
            fresh,
        })
    }

    pub fn state(&self) -> LogState {
        self.state
    }

    /// Indices of the first and the last entry.
    pub fn indices(&self) -> Option<(u64, u64)> {
        Some((self.index.first()?, self.state.last?.index))
    }

    /// Reads the entry of this index. `None` when it is missing.
    pub fn entry(&self, index: u64) -> io::Result<Option<Entry>> {
        let Some(location) = self.index.get(index) else { return Ok(None) };
        let len = usize::try_from(location.bytes).map_err(|_| io::ErrorKind::FileTooLarge)?;
        let mut bytes = vec![0; len];
        if location.segment == self.fresh {
            let at = usize::try_from(location.offset).unwrap_or(usize::MAX) - SEGMENT_HEADER_BYTES;
            bytes.copy_from_slice(&self.last_group[at..at + len]);
        } else if let Some(file) = self.segments.get(&location.segment) {
            read_exact_at(&**file, &mut bytes, location.offset)?;
        }
        let decoded = decode(&bytes, location.segment, location.offset);
        let entry = decoded.and_then(|decoded| decoded.record.to_entry());
        Ok(Some(entry.ok_or(io::ErrorKind::InvalidData)?))
    }
}
