//! Puts the files of a folder in order: by number, dates as dates, and as drizzle's journal says.
//!
//! *Invariant*: only files that have a date, or only files of the journal, change places with each
//! other. Any other file keeps the place that its number gives it.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;

use super::folder::{File, Folder, Selection};
use super::number::{self, Date};
use crate::error::{Error, failed};

const JOURNAL: &str = "meta/_journal.json";

/// drizzle's list of the files. It is empty for the folder of another tool.
#[derive(Default)]
pub(crate) struct Journal {
    /// Position of each file.
    positions: BTreeMap<String, usize>,
    /// File for each time of creation, by which drizzle's history knows it.
    files: BTreeMap<i64, String>,
}

#[derive(Deserialize)]
struct StoredJournal {
    entries: Vec<StoredEntry>,
}

#[derive(Deserialize)]
struct StoredEntry {
    tag: String,
    when: i64,
}

impl Journal {
    pub(super) fn read(dir: &Path) -> Result<Journal, Error> {
        let path = dir.join(JOURNAL);
        let mut journal = Journal::default();
        if !path.exists() {
            return Ok(journal);
        }
        let text = quire_text::read_lines(&path).map_err(|error| failed(&path, &error))?;
        let stored: StoredJournal = serde_json::from_str(&text).map_err(|error| {
            Error::File(format!("{} is no journal of drizzle: {error}", path.display()))
        })?;

        for (position, entry) in stored.entries.into_iter().enumerate() {
            let file = format!("{}.sql", entry.tag);
            journal.positions.insert(file.clone(), position);
            journal.files.insert(entry.when, file);
        }
        Ok(journal)
    }

    pub(super) fn position(&self, file: &str) -> Option<usize> {
        self.positions.get(file).copied()
    }

    pub(super) fn file_created_at(&self, millis: i64) -> Option<&str> {
        self.files.get(&millis).map(String::as_str)
    }
}

pub(super) fn sort(folder: &mut Folder, selection: &Selection) {
    let Folder { files, repeatables, journal, .. } = folder;
    files.sort_by(|one, other| one.number.cmp(&other.number));
    if !selection.is_numeric {
        folder.is_reordered = sort_some(files, |file| Date::of(&file.name));
        sort_some(files, |file| journal.position(&file.name));
    }

    // Flyway orders them by their description, in which `_` is a blank.
    repeatables.sort_by_cached_key(|file| {
        number::file_name(&file.name).trim_end_matches(".sql").replace('_', " ")
    });

    let last_listed = files.iter().rposition(|file| journal.position(&file.name).is_some());
    for file in &files[..last_listed.unwrap_or(0)] {
        if journal.position(&file.name).is_none() {
            let name = file.name.escape_debug();
            folder.warnings.push(format!(
                "{name} is not in {JOURNAL}, so drizzle does not run it: to do the same, pass \
                 --skip {name}"
            ));
        }
    }
}

/// Sorts the files that have a key, within the places that they have. Returns true if one moved.
fn sort_some<K: Ord>(files: &mut Vec<File>, key: impl Fn(&File) -> Option<K>) -> bool {
    let keyed = files.iter().enumerate().filter_map(|(place, file)| Some((key(file)?, place)));
    let mut keyed: Vec<(K, usize)> = keyed.collect();
    let places: Vec<usize> = keyed.iter().map(|(_, place)| *place).collect();
    keyed.sort();

    let mut targets: Vec<usize> = (0..files.len()).collect();
    for ((_, old), new) in keyed.into_iter().zip(places) {
        targets[old] = new;
    }
    let has_moved = !targets.is_sorted();

    let placed: BTreeMap<usize, File> = targets.into_iter().zip(files.drain(..)).collect();
    files.extend(placed.into_values());
    has_moved
}
