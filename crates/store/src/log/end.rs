//! File `log.end`: number and file length of the newest segment of the log. Without this file, a
//! segment that was shortened or removed would go unnoticed.
//!
//! A segment is preallocated, so its file length is known from the start. `log.end` is written once
//! for each segment: after the segment's header is durable, and before anything in the segment is
//! acknowledged.
//!
//! *Invariant*: the file never names a segment without a durable header.

use std::io;

use super::entry::LogError;
use super::recover::RecoveredLog;
use quire_disk::{self, Disk};

pub(super) const PATH: &str = "log.end";

/// Writes `log.end`. If that fails, the log still works. The file's old content stays valid, but
/// the loss of a newer segment is then not detected.
pub(super) fn write(disk: &dyn Disk, segment: u64, bytes: u64) {
    let mut content = [segment.to_le_bytes(), bytes.to_le_bytes()].concat();
    content.extend(crc32c::crc32c(&content).to_le_bytes());
    if let Err(error) = quire_disk::replace(disk, PATH, &content) {
        tracing::warn!(%error, "cannot record the end of the Raft log");
    }
}

/// Fails when the newest segment is older or shorter than `log.end` says. Also fails when `log.end`
/// names the newest segment, and that segment ends in damage that no interrupted write explains.
/// Without a valid `log.end`, any end is accepted.
pub(super) fn check(disk: &dyn Disk, recovered: &RecoveredLog) -> Result<(), LogError> {
    let Some((segment, bytes)) = read(disk)? else { return Ok(()) };
    let found = match recovered.newest {
        // A newer segment is valid: the node stopped before it updated `log.end`, or the update
        // failed.
        Some((number, _)) if number > segment => return Ok(()),
        Some((number, found)) if number == segment => found,
        _ => 0,
    };
    if found < bytes {
        return Err(LogError::EndLost { segment, found, bytes });
    }
    recovered.damaged_tail.map_or(Ok(()), |offset| Err(LogError::EndDamaged { segment, offset }))
}

/// Removes `log.end`, so that `Log::open` no longer checks for lost or damaged records at the log's
/// end. Damage before the end is still an error. Called, for example, when an operator accepts the
/// loss of the last records.
pub fn forget_end(disk: &dyn Disk) -> io::Result<()> {
    quire_disk::discard(disk, PATH)
}

/// Reads the segment's number and length from `log.end`. `None` when the file is damaged or
/// missing. Earlier Quire versions wrote no such file.
fn read(disk: &dyn Disk) -> io::Result<Option<(u64, u64)>> {
    if !disk.exists(PATH)? {
        return Ok(None);
    }
    let content = quire_disk::read_all(disk, PATH)?;
    let number = |at: usize| {
        let bytes = content.get(at..at + 8).and_then(|bytes| bytes.try_into().ok());
        bytes.map(u64::from_le_bytes)
    };
    let sum = content.get(..16).map(|numbers| crc32c::crc32c(numbers).to_le_bytes());
    let is_whole = content.get(16..) == sum.as_ref().map(|sum| &sum[..]);
    Ok(number(0).zip(number(8)).filter(|_| is_whole))
}
