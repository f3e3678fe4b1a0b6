//! Notices that another program has written a file while it was imported.

use std::fs::File;
use std::io::{self, Read};
use std::time::SystemTime;

/// A file, with its size and modification time from before it was read.
pub struct FileStamp {
    file: File,
    before: (u64, SystemTime),
}

impl FileStamp {
    /// Returns `None` for a pipe, whose bytes are read only once.
    pub fn of(file: &File) -> io::Result<Option<FileStamp>> {
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Ok(None);
        }
        Ok(Some(FileStamp {
            file: file.try_clone()?,
            before: (metadata.len(), metadata.modified()?),
        }))
    }

    pub fn check(&self) -> io::Result<()> {
        let now = self.file.metadata()?;
        if (now.len(), now.modified()?) == self.before {
            return Ok(());
        }
        Err(io::Error::other(
            "the file has changed during the import: wait until it is complete, or import a copy",
        ))
    }
}

/// Has no bytes. Chained to the end of the file, it fails if the file has changed.
impl Read for FileStamp {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.check().map(|()| 0)
    }
}
