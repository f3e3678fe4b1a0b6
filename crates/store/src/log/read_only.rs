//! Read-only access to a log. Shows the same content as `Log::open` would.
//!
//! *Invariant*: changes nothing on the disk.

use std::io;

use super::entry::{Entry, LogError, LogId, LogState};
use super::record::{SEGMENT_HEADER_BYTES, decode};
use super::recover::{RecoveredLog, recover};
use quire_disk::{Disk, read_exact_at};

pub struct ReadOnlyLog {
    recovered: RecoveredLog,
}

impl ReadOnlyLog {
    /// Reads a log. `covered` is the last entry that the checkpoint contains, so the entries up to
    /// `covered` may be missing. Fails on damage as `Log::open` does, but does not check the file
    /// `log.end`.
    pub fn at(disk: &dyn Disk, covered: Option<LogId>) -> Result<ReadOnlyLog, LogError> {
        let mut recovered = recover(disk, covered)?;
        recovered.apply_last_group()?;
        Ok(ReadOnlyLog { recovered })
    }

    pub fn state(&self) -> LogState {
        self.recovered.replay.state
    }

    /// Indices of the first and the last entry.
    pub fn indices(&self) -> Option<(u64, u64)> {
        Some((self.recovered.replay.index.first()?, self.state().last?.index))
    }

    /// Reads the entry of this index. `None` when it is missing.
    pub fn entry(&self, index: u64) -> io::Result<Option<Entry>> {
        let RecoveredLog { replay, segments, last_group, next_segment, .. } = &self.recovered;
        let Some(location) = replay.index.get(index) else { return Ok(None) };
        let len = usize::try_from(location.bytes).map_err(|_| io::ErrorKind::FileTooLarge)?;
        let mut bytes = vec![0; len];
        if location.segment == *next_segment {
            // `Log::open` would copy the last group into that segment. Here it stays in memory.
            let at = usize::try_from(location.offset).unwrap_or(usize::MAX) - SEGMENT_HEADER_BYTES;
            bytes.copy_from_slice(&last_group[at..at + len]);
        } else if let Some(file) = segments.get(&location.segment) {
            read_exact_at(&**file, &mut bytes, location.offset)?;
        }
        let decoded = decode(&bytes, location.segment, location.offset);
        let entry = decoded.and_then(|decoded| decoded.record.to_entry());
        Ok(Some(entry.ok_or(io::ErrorKind::InvalidData)?))
    }
}
