//! Handles lost data and lost quorums. `offline`, `reconfigure` and `salvage` work on the directory
//! of a stopped node. The other modules run in the node.

pub(super) mod ended;
pub(super) mod losses;
pub(crate) mod offline;
pub(super) mod reconfigure;
pub(super) mod recovering;
pub(crate) mod salvage;

/// Returns `content` and its checksum, as a small file of these modules has them.
fn with_checksum(content: &[u8]) -> Vec<u8> {
    [content, &crc32c::crc32c(content).to_le_bytes()].concat()
}

/// Undoes [`with_checksum`]. `None` if the bytes are damaged.
fn checked_content(bytes: &[u8]) -> Option<&[u8]> {
    let (content, sum) = bytes.split_last_chunk::<4>()?;
    (crc32c::crc32c(content).to_le_bytes() == *sum).then_some(content)
}
