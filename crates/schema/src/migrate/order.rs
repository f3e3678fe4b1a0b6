//! Puts the files of a folder in order: by number, dates as dates, and as drizzle's journal says.
//!
//! *Invariant*: only files that have a date, or only files of the journal, change places with each
//! other. Any other file keeps the place that its number gives it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::Deserialize;

use super::entries;
use super::folder::{File, Folder, Selection};
use super::number::{self, Date};
use crate::as_written;
use crate::error::{Error, failed};

const JOURNAL: &str = "meta/_journal.json";

/// drizzle's list of the files. It is empty for the folder of another tool.
#[derive(Default)]
pub(crate) struct Journal {
    /// Position of each file.
    positions: BTreeMap<String, usize>,
    /// Files for each time of creation, by which drizzle's history knows them.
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

    /// Returns `None` also if several files have this time.
    pub(super) fn file_created_at(&self, millis: i64) -> Option<&str> {
        match self.files.get(&millis)?.as_slice() {
            [file] => Some(file),
            _ => None,
        }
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

    if !selection.is_numeric {
        check_years_last(folder);
        check_short_years(folder);
        check_order_as_text(folder);
    }
}

/// Compares drizzle's journal with the folder. drizzle runs exactly the files that it lists.
pub(super) fn check_journal(folder: &mut Folder, selection: &Selection) -> Result<(), Error> {
    let Folder { files, journal, .. } = folder;
    if journal.positions.is_empty() {
        return Ok(());
    }

    let present: BTreeSet<&String> = files.iter().map(|file| &file.name).collect();
    let is_left_out = |name: &str| selection.skip.iter().any(|it| entries::matches(it, name));
    let mut listed = journal.positions.keys();
    if let Some(name) = listed.find(|name| !present.contains(name) && !is_left_out(name)) {
        let name = name.escape_debug();
        return Err(Error::File(format!(
            "{JOURNAL} lists {name}, which is missing in the folder: put it back; only if no \
             database needs it, pass --skip {name}"
        )));
    }

    for file in files.iter_mut().filter(|file| journal.position(&file.name).is_none()) {
        file.objection = Some(format!(
            "would run, although drizzle does not run it, because it is not in {JOURNAL}: pass \
             --skip {}; {}",
            file.name.escape_debug(),
            as_written::advice(&file.name)
        ));
    }
    Ok(())
}

/// Looks at names such as `15-02-2024_a.sql`. Their numbers do not give the order of their dates.
/// We cannot sort them, because the day or the month may come first.
fn check_years_last(folder: &mut Folder) {
    let dates = folder.files.iter().filter_map(|file| number::date_with_year_last(&file.name));
    let dates: Vec<[u32; 3]> = dates.collect();
    let day_first: Vec<[u32; 3]> = dates.iter().map(|&[a, b, year]| [year, b, a]).collect();
    let month_first: Vec<[u32; 3]> = dates.iter().map(|&[a, b, year]| [year, a, b]).collect();

    let mut readings = vec![day_first, month_first];
    readings.retain(|reading| reading.iter().all(|[_, month, _]| *month <= 12));
    let in_order = readings.iter().filter(|reading| reading.is_sorted()).count();
    if in_order == readings.len() {
        return;
    }

    let cure = "begin the names of new files with the year, or accept the order of the numbers \
                with --numeric-order";
    if in_order > 0 {
        let doubt = "files with dates that end with the year may not run in the order of the dates";
        folder.warnings.push(format!("{doubt}: {cure}"));
        return;
    }
    for file in &mut folder.files {
        if number::date_with_year_last(&file.name).is_some() {
            file.objection = Some(format!(
                "has a date that ends with the year, so the files would not run in the order of \
                 their dates: {cure}"
            ));
        }
    }
}

/// Warns if names such as `240301_c.sql` and `240102120000_b.sql` are not in the order of their
/// dates. We cannot sort them, because they may be no dates.
fn check_short_years(folder: &mut Folder) {
    let names = folder.files.iter().map(|file| file.name.as_str());
    let dated: Vec<(&str, Date)> =
        names.filter_map(|name| Some((name, Date::with_short_year(name)?))).collect();
    let Some([(first, _), (second, _)]) = dated.windows(2).find(|pair| pair[0].1 > pair[1].1)
    else {
        return;
    };
    folder.warnings.push(format!(
        "{} runs before {}, although it may have a later date: write years with four digits, or \
         accept the order of the numbers with --numeric-order",
        first.escape_debug(),
        second.escape_debug()
    ));
}

/// Prisma and Diesel order their directories as texts, so they run `10_b` before `2_c`. A database
/// that got the files one by one has still had the order of the numbers.
fn check_order_as_text(folder: &mut Folder) {
    let directories = folder.files.iter().filter_map(|file| {
        file.name.strip_suffix("/migration.sql").or(file.name.strip_suffix("/up.sql"))
    });
    let directories: Vec<&str> = directories.collect();
    // Diesel ignores the dashes of a date.
    let is_swapped = |pair: &&[&str]| pair[0].replace('-', "") > pair[1].replace('-', "");
    let Some([first, second]) = directories.windows(2).find(is_swapped) else {
        return;
    };
    folder.warnings.push(format!(
        "{} runs before {}, but Prisma and Diesel may run it later: give the numbers one width, or \
         accept the order of the numbers with --numeric-order",
        first.escape_debug(),
        second.escape_debug()
    ));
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
