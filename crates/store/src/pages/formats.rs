//! Detects files that a newer build of Quire has written. The checkpoint record, each `NAME.ckpt`
//! and the install record begin with a magic number. Its last byte is the file's format number.
//!
//! *Invariant*: this module only reads.

use std::io;

use quire_disk::{Disk, DiskFile, if_found};

use super::checkpoint::{database, record};
use super::transfer::install;

/// Returns a message about the first file with a newer format, if there is one.
pub fn newer_format(disk: &dyn Disk) -> io::Result<Option<String>> {
    let mut files = vec![
        (record::RECORD_PATH.to_owned(), record::MAGIC),
        (install::record_path(), install::MAGIC),
    ];
    for name in disk.list("databases")? {
        if name.ends_with(".ckpt") {
            files.push((format!("databases/{name}"), database::MAGIC));
        }
    }
    for (path, magic) in files {
        let Some(file) = if_found(disk.open(&path))? else { continue };
        if let Some(format) = newer_than(&*file, magic)? {
            return Ok(Some(format!("{path} has format {format}")));
        }
    }
    Ok(None)
}

/// Returns the file's format number if it is higher than the last byte of `magic`. The file's
/// checksum must match, so that a damaged byte is not mistaken for a newer format.
fn newer_than(file: &dyn DiskFile, magic: &[u8; 8]) -> io::Result<Option<char>> {
    let mut head = [0; 8];
    let got = file.read_at(&mut head, 0)?;
    let ([kind @ .., format], [own_kind @ .., known]) = (&head, magic);
    if got < head.len() || kind != own_kind || format <= known || !format.is_ascii_graphic() {
        return Ok(None);
    }
    let Some(end) = file.len()?.checked_sub(4) else { return Ok(None) };
    Ok(database::matches_checksum(file, end)?.then(|| char::from(*format)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::catalog::Catalog;
    use super::newer_format;
    use quire_disk::{Disk, replace};
    use quire_fake_disk::FakeDisk;

    fn with_checksum(content: &[u8]) -> Vec<u8> {
        [content, &crc32c::crc32c(content).to_le_bytes()].concat()
    }

    #[test]
    fn a_later_number_is_newer_and_a_bad_byte_is_not() {
        let disk = FakeDisk::new();
        Catalog::open(Arc::new(disk.clone())).unwrap().checkpoint().unwrap();
        disk.create_dir("incoming").unwrap();
        assert_eq!(newer_format(&disk).unwrap(), None);
        for (path, magic) in [
            ("checkpoint", b"QUIRECP3"),
            ("databases/shop.ckpt", b"QUIRECK2"),
            ("incoming/install", b"QUIREIN9"),
        ] {
            let before = disk.bytes(path);
            let newer = [&magic[..], b"whatever it may be"].concat();
            replace(&disk, path, &newer).unwrap();
            assert_eq!(newer_format(&disk).unwrap(), None, "{path}: a byte that went bad");
            replace(&disk, path, &with_checksum(&newer)).unwrap();
            let expected = format!("{path} has format {}", char::from(magic[7]));
            assert_eq!(newer_format(&disk).unwrap(), Some(expected));
            match before {
                Ok(bytes) => replace(&disk, path, &bytes).unwrap(),
                Err(_) => disk.remove(path).unwrap(),
            }
        }
        assert_eq!(newer_format(&disk).unwrap(), None);
    }
}
