//! The file `run-as-written` of a folder, which has the name of one SQL file on each line.
//!
//! The schema gate and `quire migrate` refuse a file that may not do what its author or its tool
//! meant. A file that some database has applied cannot be edited. Listing it here lets it run.
//!
//! *Invariant*: each line names a file, or is an error.

use std::collections::BTreeSet;

use crate::error::Error;
use crate::location::SourcePath;

pub(crate) const FILE: &str = "run-as-written";

/// Reads the file `list`, which names one file of its folder on each line. It may be missing.
pub(crate) fn read_list(dir: &SourcePath, list: &str) -> Result<BTreeSet<String>, Error> {
    let path = dir.join(list);
    let mut listed = BTreeSet::new();
    for (number, line) in path.read_items()?.unwrap_or_default() {
        if !dir.join(&line).is_file() {
            return Err(Error::File(format!(
                "{}: line {number} names {line:?}, which is no file of the folder",
                path.path().display()
            )));
        }
        listed.insert(line.trim_start_matches("./").to_owned());
    }
    Ok(listed)
}

/// Returns the advice that ends an error: how to run the file `name` anyway.
pub(crate) fn advice(name: &str) -> String {
    let name = name.escape_debug();
    format!(
        "only if you are sure that it may run as it is, add the line `{name}` to the folder's file \
         {FILE}"
    )
}

/// Like [`advice`], for files that are refused together.
pub(crate) fn advice_for_all(names: &[&str]) -> String {
    if let [name] = names {
        return advice(name);
    }
    let lines: Vec<String> =
        names.iter().map(|name| format!("`{}`", name.escape_debug())).collect();
    format!(
        "only if you are sure that each of them must run, add the lines {} to the folder's file \
         {FILE}",
        lines.join(" and ")
    )
}
