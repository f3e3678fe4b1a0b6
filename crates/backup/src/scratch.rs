//! Chooses the directory for temporary copies of databases.

use std::path::{Path, PathBuf};

/// Returns `$TMPDIR`, or `data_dir` if only that is writable, as under a read-only root. Blocks.
pub fn directory(data_dir: Option<&Path>) -> PathBuf {
    let usual = std::env::temp_dir();
    let takes_files = |dir: &Path| tempfile::tempfile_in(dir).is_ok();
    match data_dir {
        Some(data_dir) if !takes_files(&usual) && takes_files(data_dir) => data_dir.to_owned(),
        _ => usual,
    }
}

/// Returns the context for an error of a file in `directory`.
pub fn cannot_write(directory: &Path) -> String {
    format!("cannot write in {} (TMPDIR chooses another directory)", directory.display())
}
