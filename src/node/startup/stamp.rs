//! File `stamp`: detects that a data directory is a copy, such as a restored backup.
//!
//! The file holds its own birth time. No program can set that time, so the two differ in a copy. A
//! restore that overwrites the file keeps the birth time of the newer file. So a node replaces the
//! file whenever its log has changed.
//!
//! *Invariant*: only a node that knows its directory to be current renews the file. So a copy is
//! still detected after a restart.

use std::io;

use quire_disk::{self, Disk};

const PATH: &str = "stamp";

const RECOVERED: &[u8] = b"recovered\n";

/// True if the directory is a copy, or its stamp is damaged. Earlier builds wrote no stamp.
pub(super) fn is_copy(disk: &dyn Disk) -> io::Result<bool> {
    if !disk.exists(PATH)? {
        return Ok(false);
    }
    Ok(content_for(disk, PATH)? != Some(quire_disk::read_all(disk, PATH)?))
}

/// Marks the directory as the original. Returns false if the file system has no birth times.
pub(crate) fn renew(disk: &dyn Disk) -> io::Result<bool> {
    const NEW: &str = "stamp.new";
    if content_for(disk, "node.toml")?.is_none() {
        remove(disk, PATH)?;
        return Ok(false);
    }
    // A file that was left by a crash would keep its birth time.
    remove(disk, NEW)?;
    let file = disk.create(NEW)?;
    file.write_at(&content_for(disk, NEW)?.unwrap_or_default(), 0)?;
    file.sync()?;
    disk.rename(NEW, PATH)?;
    disk.sync_dir("").map(|()| true)
}

/// Makes the directory count as a copy, after a recovery with several voters.
pub(crate) fn mark_recovered(disk: &dyn Disk) -> io::Result<()> {
    quire_disk::replace(disk, PATH, RECOVERED)
}

pub(super) fn is_recovered(disk: &dyn Disk) -> bool {
    quire_disk::read_all(disk, PATH).is_ok_and(|content| content == RECOVERED)
}

fn remove(disk: &dyn Disk, path: &str) -> io::Result<()> {
    if disk.exists(path)? { disk.remove(path) } else { Ok(()) }
}

fn content_for(disk: &dyn Disk, path: &str) -> io::Result<Option<Vec<u8>>> {
    let born = disk.birth_time(path)?;
    Ok(born.map(|born| format!("{}.{:09}\n", born.as_secs(), born.subsec_nanos()).into_bytes()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use quire_disk::RealDisk;

    #[test]
    fn a_copy_is_told_from_the_original() {
        let root = tempfile::tempdir().unwrap();
        let [dir, moved] = ["dir", "moved"].map(|name| root.path().join(name));
        let disk = RealDisk::open(&dir).unwrap();
        fs::write(dir.join("node.toml"), "").unwrap();
        assert!(!is_copy(&*disk).unwrap(), "a directory of an earlier build");
        assert!(renew(&*disk).unwrap() && !is_copy(&*disk).unwrap());
        let older = fs::read(dir.join(PATH)).unwrap();
        // The clock of a file system may tick only every few milliseconds.
        while fs::read(dir.join(PATH)).unwrap() == older {
            renew(&*disk).unwrap();
        }
        drop(disk);
        fs::rename(&dir, &moved).unwrap();
        let disk = RealDisk::open(&moved).unwrap();
        assert!(!is_copy(&*disk).unwrap(), "moved");
        fs::write(moved.join(PATH), &older).unwrap();
        assert!(is_copy(&*disk).unwrap(), "overwritten by an older copy");
        fs::remove_file(moved.join(PATH)).unwrap();
        fs::write(moved.join(PATH), &older).unwrap();
        assert!(is_copy(&*disk).unwrap(), "replaced by an older copy");
    }

    #[test]
    fn a_stamp_on_a_disk_without_birth_times_came_with_a_copy() {
        let disk = quire_fake_disk::FakeDisk::new();
        quire_disk::replace(&disk, PATH, b"1.000000000\n").unwrap();
        assert!(is_copy(&disk).unwrap());
        assert!(!renew(&disk).unwrap() && !is_copy(&disk).unwrap());
    }
}
