//! The file `metadata1` in the directory of libdqlite's host program. dqlite reads it first, and
//! fails unless it begins with its format's number. So dqlite does not start empty beside Quire's
//! data.
//!
//! *Invariant*: a founder writes the file only when it belongs to a cluster. So the file also tells
//! an emptied member from a new one.

use std::io;
use std::path::Path;

use quire_disk::RealDisk;

pub(super) const NAME: &str = "metadata1";

const CONTENT: &[u8; 32] = b"Quire has this data, in quire/.\n";

#[allow(clippy::disallowed_methods, reason = "this file is in the host's directory")]
pub(super) fn is_in(dir: &Path) -> bool {
    std::fs::read(dir.join(NAME)).is_ok_and(|content| content == CONTENT)
}

pub(super) fn write(dir: &Path) -> io::Result<()> {
    if is_in(dir) {
        return Ok(());
    }
    quire_disk::replace(&*RealDisk::open_shared(dir)?, NAME, CONTENT)
}
