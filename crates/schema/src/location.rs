//! A file or a directory of migrations: on the disk, or embedded in the program.
//!
//! All readers of a folder go through this type, so both kinds follow the same rules.

use std::ffi::OsString;
use std::io;
use std::path::{Component, Path, PathBuf};

use include_dir::{Dir, DirEntry};

#[derive(Clone)]
pub(crate) struct Location {
    path: PathBuf,
    /// The embedded folder within which `path` counts.
    embedded: Option<&'static Dir<'static>>,
}

impl Location {
    pub(crate) fn on_disk(path: &Path) -> Location {
        Location { path: path.to_owned(), embedded: None }
    }

    pub(crate) fn embedded(folder: &'static Dir<'static>) -> Location {
        Location { path: PathBuf::from("."), embedded: Some(folder) }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn join(&self, name: impl AsRef<Path>) -> Location {
        Location { path: self.path.join(name), embedded: self.embedded }
    }

    pub(crate) fn is_dir(&self) -> bool {
        match self.embedded {
            Some(folder) => self.entries_in(folder).is_ok(),
            None => self.path.is_dir(),
        }
    }

    pub(crate) fn is_file(&self) -> bool {
        match self.embedded {
            Some(folder) => self.bytes_in(folder).is_ok(),
            None => self.path.is_file(),
        }
    }

    pub(crate) fn exists(&self) -> bool {
        match self.embedded {
            Some(_) => self.is_file() || self.is_dir(),
            None => self.path.exists(),
        }
    }

    pub(crate) fn is_broken_link(&self) -> bool {
        self.embedded.is_none() && self.path.is_symlink() && !self.path.exists()
    }

    /// See [`quire_base::text::read`].
    pub(crate) fn read(&self) -> io::Result<String> {
        match self.embedded {
            Some(folder) => quire_base::text::decode(self.bytes_in(folder)?),
            None => quire_base::text::read(&self.path),
        }
    }

    /// See [`quire_base::text::read_lines`].
    pub(crate) fn read_lines(&self) -> io::Result<String> {
        match self.embedded {
            Some(_) => Ok(quire_base::text::tidy(&self.read()?)),
            None => quire_base::text::read_lines(&self.path),
        }
    }

    /// Returns all names in this directory, in no order.
    pub(crate) fn list(&self) -> io::Result<Vec<OsString>> {
        let Some(folder) = self.embedded else {
            return std::fs::read_dir(&self.path)?.map(|entry| Ok(entry?.file_name())).collect();
        };
        let names = self.entries_in(folder)?.iter().filter_map(|entry| entry.path().file_name());
        Ok(names.map(OsString::from).collect())
    }

    fn entries_in(
        &self,
        folder: &'static Dir<'static>,
    ) -> io::Result<&'static [DirEntry<'static>]> {
        let path = self.plain_path();
        let dir = if path.as_os_str().is_empty() { Some(folder) } else { folder.get_dir(path) };
        Ok(dir.ok_or(io::ErrorKind::NotFound)?.entries())
    }

    fn bytes_in(&self, folder: &'static Dir<'static>) -> io::Result<&'static [u8]> {
        Ok(folder.get_file(self.plain_path()).ok_or(io::ErrorKind::NotFound)?.contents())
    }

    /// The path without `./`.
    fn plain_path(&self) -> PathBuf {
        self.path.components().filter(|part| *part != Component::CurDir).collect()
    }
}
