//! The files that SQLite keeps beside a database, and finds only by their names.
//!
//! SQLite applies a WAL or a journal to whichever database has that name. So a WAL that a crash has
//! left puts old pages into a new file, without any error.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

/// The ends of the names of all side files.
pub const SUFFIXES: [&str; 3] = ["-wal", "-journal", SHARED_MEMORY];

/// The WAL index. It holds no pages, and SQLite rebuilds it.
const SHARED_MEMORY: &str = "-shm";

/// Returns `path` with `suffix` at the end of its name.
pub fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Checks that no leftover WAL or journal would apply to a new database at `path`.
///
/// # Errors
///
/// A side file of `path` may hold pages, or `path` would be the side file of another file.
pub fn check_none_beside(path: &Path) -> io::Result<()> {
    // A connection that only reads can leave an empty log, which does no harm.
    let has_content = |path: &Path| path.metadata().is_ok_and(|file| file.len() > 0);
    let refuse = |why| Err(io::Error::new(io::ErrorKind::AlreadyExists, why));
    let name = path.display();

    let mut found = Vec::new();
    for suffix in SUFFIXES.into_iter().filter(|suffix| *suffix != SHARED_MEMORY) {
        let side = beside(path, suffix);
        if has_content(side.as_path()) {
            found.push(side.display().to_string());
        }
    }
    if !found.is_empty() {
        return refuse(format!(
            "SQLite would mix {name} with what an earlier database of that name has left: name \
             another file, or close the programs that use it and move away {}",
            found.join(" and ")
        ));
    }

    let file_name = path.file_name().and_then(OsStr::to_str).unwrap_or_default();
    let owner = SUFFIXES.iter().find_map(|suffix| file_name.strip_suffix(suffix));
    match owner.map(|owner| path.with_file_name(owner)) {
        Some(owner) if owner.is_file() => refuse(format!(
            "SQLite would take {name} for a side file of {}, and remove it: name another file",
            owner.display()
        )),
        _ => Ok(()),
    }
}
