//! A file or a directory of migrations: on the disk, or embedded in the program.
//!
//! All readers of a folder go through this type, so both kinds follow the same rules.

use std::ffi::OsString;
use std::io;
use std::path::{Component, Path, PathBuf};

use include_dir::{Dir, DirEntry};

use crate::error::Error;
use quire_base::text;

#[derive(Clone)]
pub(crate) struct SourcePath {
    path: PathBuf,
    /// The embedded folder to which `path` is relative. `None` for the disk.
    embedded: Option<&'static Dir<'static>>,
}

impl SourcePath {
    pub(crate) fn on_disk(path: &Path) -> SourcePath {
        SourcePath { path: path.to_owned(), embedded: None }
    }

    pub(crate) fn embedded(folder: &'static Dir<'static>) -> SourcePath {
        SourcePath { path: PathBuf::from("."), embedded: Some(folder) }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn join(&self, name: impl AsRef<Path>) -> SourcePath {
        SourcePath { path: self.path.join(name), embedded: self.embedded }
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
    pub(crate) fn read(&self) -> Result<String, Error> {
        let content = match self.embedded {
            Some(folder) => self.bytes_in(folder).and_then(text::decode),
            None => text::read(&self.path),
        };
        content.map_err(|error| self.failed(&error))
    }

    /// See [`quire_base::text::read_lines`].
    pub(crate) fn read_lines(&self) -> Result<String, Error> {
        self.tidy_text().map_err(|error| self.failed(&error))
    }

    /// Reads a file with one item on each line. Returns each item with the number of its line, or
    /// `None` if the file is missing. Skips empty lines, and comments that begin with `#`.
    pub(crate) fn read_items(&self) -> Result<Option<Vec<(usize, String)>>, Error> {
        let content = match self.tidy_text() {
            Ok(content) => content,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(self.failed(&error)),
        };
        let lines = (1..).zip(content.lines().map(|line| line.trim().to_owned()));
        Ok(Some(lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')).collect()))
    }

    fn tidy_text(&self) -> io::Result<String> {
        match self.embedded {
            Some(folder) => Ok(text::tidy(&text::decode(self.bytes_in(folder)?)?)),
            None => text::read_lines(&self.path),
        }
    }

    pub(crate) fn failed(&self, error: &io::Error) -> Error {
        Error::File(format!("{}: {error}", self.path.display()))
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
