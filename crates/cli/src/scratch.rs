//! Temporary files of commands. If the root is read-only, they go to the node's data directory.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use tempfile::{NamedTempFile, TempDir};

use crate::credentials;
use quire_backup::scratch;
use quire_base::owners;

pub(crate) fn directory() -> PathBuf {
    scratch::directory(credentials::data_dir().as_deref())
}

/// Creates a directory that only this user can read, and that is removed with the result.
pub(crate) fn new_directory() -> Result<TempDir> {
    let parent = directory();
    let mut builder = tempfile::Builder::new();
    builder.prefix(".quire-").permissions(Permissions::from_mode(0o700));
    builder.tempdir_in(&parent).with_context(|| scratch::cannot_write(&parent))
}

/// Creates a file that only this user can read, and that is removed unless it is persisted.
pub(crate) fn file_in(directory: &Path) -> io::Result<NamedTempFile> {
    NamedTempFile::new_in(directory).map_err(owners::explain(directory))
}
