//! Temporary files of commands. Under a read-only root they go to the node's data directory.

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use tempfile::TempDir;

use crate::credentials;
use quire_backup::scratch;

pub(crate) fn directory() -> PathBuf {
    scratch::directory(credentials::data_dir().as_deref())
}

/// Creates a directory that is removed with the result.
pub(crate) fn new_directory() -> Result<TempDir> {
    let parent = directory();
    TempDir::with_prefix_in(".quire-", &parent).with_context(|| scratch::cannot_write(&parent))
}
