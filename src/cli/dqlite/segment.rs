//! dqlite's log files, the *segments*: the format's number, then batches of entries.
//!
//! A batch has the checksums of its header and of its data, the number of its entries, a 16-byte
//! header for each, and their data. An *open* segment is still being written, and ends with zeros.

use anyhow::{Result, bail, ensure};

use super::encoding::{FORMAT, Fields as _, checksum};
use super::pages::PageFiles;

/// dqlite preallocates an open segment with this size.
pub(super) const OPEN_BYTES: usize = 8 << 20;

pub(super) const COMMAND: u8 = 1;
pub(super) const MEMBERS: u8 = 3;

/// The only command that changes a database.
const FRAMES: u8 = 2;

pub(super) struct Entry<'a> {
    pub term: u64,
    pub kind: u8,
    pub data: &'a [u8],
}

/// Returns the entries, and whether the last batch is torn. That is an error unless `may_be_torn`.
pub(super) fn entries(
    segment: &[u8],
    is_open: bool,
    may_be_torn: bool,
) -> Result<(Vec<Entry<'_>>, bool)> {
    let written = segment.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let unused = if is_open { segment.len() - written } else { 0 };
    let (mut rest, mut entries) = (segment, Vec::new());
    if !is_open || written > 0 {
        rest.format()?;
    }
    while rest.len() > unused {
        let at = segment.len() - rest.len();
        let Some(batch) = batch(&mut rest) else {
            let has_batch = |at: usize| batch(&mut &segment[at..]).is_some();
            ensure!(
                is_open && !(at + 8..written).step_by(8).any(has_batch),
                "it is damaged or cut short at byte {at}"
            );
            ensure!(may_be_torn, "its last write, at byte {at}, is damaged or cut short{TORN}");
            return Ok((entries, true));
        };
        entries.extend(batch);
    }
    Ok((entries, false))
}

/// Advice for damage that a power cut can also cause.
pub(super) const TORN: &str = ". If the machine lost power during that write, add --drop-torn-end";

fn batch<'a>(bytes: &mut &'a [u8]) -> Option<Vec<Entry<'a>>> {
    let sums = [bytes.array().ok()?, bytes.array().ok()?].map(u32::from_le_bytes);
    let count = usize::try_from(u64::from_le_bytes(*bytes.first_chunk()?)).ok()?;
    let head = bytes.split_off(..count.checked_mul(16)?.checked_add(8)?)?;
    (count > 0 && checksum(head) == sums[0]).then_some(())?;
    let data = *bytes;
    let entry = |mut about: &[u8]| {
        let (term, [kind, _, _, _]) = (about.number().ok()?, about.array().ok()?);
        let length = usize::try_from(u32::from_le_bytes(about.array().ok()?)).ok()?;
        Some(Entry { term, kind, data: &bytes.split_off(..length.next_multiple_of(8))?[..length] })
    };
    let entries = head[8..].chunks(16).map(entry).collect::<Option<_>>()?;
    (checksum(&data[..data.len() - bytes.len()]) == sums[1]).then_some(entries)
}

/// Applies a command of dqlite's log: writes its pages.
pub(super) fn apply(mut command: &[u8], pages: &mut PageFiles) -> Result<()> {
    match command.array::<8>()? {
        [FORMAT, FRAMES, ..] => {}
        [FORMAT, 1..=4, ..] => return Ok(()),
        _ => bail!("it has a command of an unknown dqlite"),
    }
    let (name, _transaction) = (command.text::<8>()?, command.number()?);
    let [_, _, _, _, is_commit, ..] = command.array::<8>()?;
    ensure!(is_commit != 0, "it has a part of a transaction, as only dqlite before 1.0 wrote them");
    let count = u32::from_le_bytes(command.array()?);
    let [size @ .., _, _] = command.array::<4>()?;
    let numbers = (0..count).map(|_| command.number()).collect::<Result<Vec<_>>>()?;
    let mut page = vec![0; super::pages::page_size(u16::from_le_bytes(size))?];
    for number in numbers {
        command.fill(&mut page)?;
        pages.write(&name, number, &page)?;
    }
    Ok(())
}
