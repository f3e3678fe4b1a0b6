//! The files that SQLite keeps beside a database, and finds only by their names.
//!
//! SQLite applies a log or a journal to whichever database has that name. So a log that a crash
//! has left puts old pages into a new file, without any error.

use std::ffi::OsStr;
use std::io;
use std::path::Path;

const SUFFIXES: [&str; 3] = ["-wal", "-journal", "-shm"];

/// Checks that SQLite would read a database at `path` by itself. Call it before writing one.
///
/// # Errors
///
/// A side file of `path` exists, or `path` would be the side file of another file.
pub fn check_none_beside(path: &Path) -> io::Result<()> {
    let exists = |path: &Path| path.symlink_metadata().is_ok();
    let refuse = |why| Err(io::Error::new(io::ErrorKind::AlreadyExists, why));
    let name = path.display();

    let mut found = Vec::new();
    for suffix in SUFFIXES {
        let mut side = path.as_os_str().to_owned();
        side.push(suffix);
        if exists(side.as_ref()) {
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
