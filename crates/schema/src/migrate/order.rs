//! Puts the files of a folder in order: by number, dates as dates, and as drizzle's journal says.
//!
//! *Invariant*: only files that have a date, or only files of the journal, swap positions with each
//! other. Any other file keeps the position that its number gives it.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use super::folder::{File, Folder};
use super::number::{self, Date, FileNumber};
use crate::as_written;
use crate::error::Error;
use crate::location::SourcePath;
use crate::statement::is_listed;

const JOURNAL: &str = "meta/_journal.json";

/// Words that suggest a down file, if another file has the same number.
const UNDOING: &str = "down downgrade revert rollback unapply undo uninstall";

/// Words in which a name may differ from its down file, or from its form for another database.
const VARYING: &str = "add create drop remove mysql postgres postgresql sqlite sqlite3";

/// drizzle's list of the files. It is empty for the folder of another tool.
#[derive(Default)]
pub(crate) struct Journal {
    /// Position of each file.
    positions: BTreeMap<String, usize>,
    /// Files by time of creation, which is their key in drizzle's history.
    files: BTreeMap<i64, Vec<String>>,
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
    pub(super) fn read(dir: &SourcePath) -> Result<Journal, Error> {
        let path = dir.join(JOURNAL);
        let mut journal = Journal::default();
        if !path.exists() {
            return Ok(journal);
        }
        let text = path.read_lines()?;
        let stored: StoredJournal = serde_json::from_str(&text).map_err(|error| {
            Error::File(format!("{} is no journal of drizzle: {error}", path.path().display()))
        })?;

        for (position, entry) in stored.entries.into_iter().enumerate() {
            let file = format!("{}.sql", entry.tag);
            journal.positions.insert(file.clone(), position);
            journal.files.entry(entry.when).or_default().push(file);
        }
        Ok(journal)
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &str> {
        self.positions.keys().map(String::as_str)
    }

    pub(super) fn position(&self, file: &str) -> Option<usize> {
        self.positions.get(file).copied()
    }

    /// True when there is a journal, and it does not list this file.
    pub(super) fn omits(&self, file: &str) -> bool {
        !self.positions.is_empty() && self.position(file).is_none()
    }

    /// Returns `None` also if several files have this time.
    pub(super) fn file_created_at(&self, millis: i64) -> Option<&str> {
        match self.files.get(&millis)?.as_slice() {
            [file] => Some(file),
            _ => None,
        }
    }
}

pub(super) fn sort(folder: &mut Folder) {
    let Folder { files, repeatables, journal, .. } = folder;
    // Files with one number keep the order of their names, but `9/V1__a` precedes `10/V1__a`.
    let directory = |file: &File| file.name.split('/').next().and_then(FileNumber::of);
    files.sort_by_cached_key(|file| (file.number.clone(), directory(file)));
    if !folder.options.is_numeric {
        folder.is_reordered = sort_some(files, |file| Date::of(&file.name));
        sort_some(files, |file| journal.position(&file.name));
    }

    // Flyway orders them by their description, in which `_` is a blank.
    repeatables.sort_by_cached_key(|file| {
        number::file_name(&file.name).trim_end_matches(".sql").replace('_', " ")
    });
}

/// Returns the files that drizzle's journal lists, and that the folder lacks.
pub(super) fn missing_files(folder: &Folder) -> Vec<String> {
    let present: BTreeSet<&str> = folder.files.iter().map(|file| file.name.as_str()).collect();
    let is_lacking = |name: &&str| !present.contains(*name) && !folder.options.skips(name);
    folder.journal.files().filter(is_lacking).map(str::to_owned).collect()
}

/// Refuses a pending file that may be the down file or a variant of another with its number.
pub(super) fn check_shared_numbers(folder: &Folder, pending: &[&File]) -> Result<(), Error> {
    for file in pending {
        let Some(ambiguity) = number_clash(folder, file) else { continue };
        // The advice covers each file that would be refused next for this number.
        let names: Vec<&str> = pending
            .iter()
            .filter(|other| other.number == file.number && number_clash(folder, other).is_some())
            .map(|other| other.name.as_str())
            .collect();
        let advice = as_written::advice_for_all(&names);
        return Err(Error::other(format!("{ambiguity}: leave that one out with --skip; {advice}")));
    }
    Ok(())
}

fn number_clash(folder: &Folder, file: &File) -> Option<String> {
    let is_of_prisma = folder.is_prisma && file.name.ends_with("/migration.sql");
    if file.number.is_none() || is_of_prisma || folder.journal.position(&file.name).is_some() {
        return None;
    }

    let words = |file: &File| -> Vec<String> {
        let all = number::title(&file.name).split(['_', '-', ' ']);
        all.filter(|word| !is_listed(word, VARYING)).map(str::to_lowercase).collect()
    };
    let others = folder.files.iter().filter(|other| other.number == file.number);
    for other in others.filter(|other| other.name != file.name) {
        let ambiguity = if folder.journal.position(&other.name).is_some() {
            "may be left over from a merge, because drizzle's journal lacks it"
        } else if words(file).iter().any(|word| is_listed(word, UNDOING)) {
            "may be its down file"
        } else if file.text == other.text || words(file) == words(other) {
            "one may be a copy, a variant or the down file of the other"
        } else {
            continue;
        };
        return Some(format!(
            "{} has the same number as {}, and {ambiguity}",
            file.name.escape_debug(),
            other.name.escape_debug()
        ));
    }
    None
}

/// Sorts the files that have a key, and leaves the others in place. Returns true if one moved.
fn sort_some<K: Ord>(files: &mut Vec<File>, key: impl Fn(&File) -> Option<K>) -> bool {
    let keyed = files.iter().enumerate().filter_map(|(index, file)| Some((key(file)?, index)));
    let mut keyed: Vec<(K, usize)> = keyed.collect();
    let indexes: Vec<usize> = keyed.iter().map(|(_, index)| *index).collect();
    keyed.sort();

    let mut targets: Vec<usize> = (0..files.len()).collect();
    for ((_, old), new) in keyed.into_iter().zip(indexes) {
        targets[old] = new;
    }
    let has_moved = !targets.is_sorted();

    let sorted: BTreeMap<usize, File> = targets.into_iter().zip(files.drain(..)).collect();
    files.extend(sorted.into_values());
    has_moved
}
