//! The table `quire_migrations`, described in docs/format.md, and its comparison with a folder.
//!
//! *Invariant*: a row matches one file: by name, or else by number and text.

use std::collections::BTreeMap;

use super::entries::is_repeatable;
use super::folder::{File, Folder};
use super::number::FileNumber;
use crate::database::Tx;
use crate::database::query::{has_table, rows};
use crate::error::{Context, Error};
use crate::old_names;
use crate::schema::digest;
use crate::sections::DownSection;
use quire_client::params;

/// Format of the row of a numbered SQL file.
const FORMAT_SQL: u64 = 1;

/// Format of the row of a repeatable file, or of a migration in another language.
const FORMAT_OTHER: u64 = 2;

const TABLE: &str = "CREATE TABLE IF NOT EXISTS quire_migrations(\
    file TEXT PRIMARY KEY NOT NULL, digest TEXT NOT NULL, \
    applied_at INTEGER NOT NULL, format INTEGER NOT NULL)";

pub(super) struct AppliedFile {
    /// `None` for a repeatable file.
    number: Option<FileNumber>,
    file: String,
    /// Empty for a migration in another language.
    digest: String,
    at: String,
}

impl AppliedFile {
    /// A recorded migration in another language may since have been translated to SQL.
    fn has_text_of(&self, folder: &Folder, file: &File) -> bool {
        self.digest.is_empty() || self.digest == digest_of(folder, file)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Applied,
    Pending,
    Changed,
    Missing,
    OutOfOrder,
    /// Pending, and written in another language.
    NotSql,
}

impl State {
    pub fn name(self) -> &'static str {
        match self {
            State::Applied => "applied",
            State::Pending => "pending",
            State::Changed => "changed",
            State::Missing => "missing",
            State::OutOfOrder => "out of order",
            State::NotSql => "not SQL",
        }
    }
}

/// File of the folder, of the history, or of both.
pub struct FileStatus {
    pub file: String,
    pub state: State,
    /// Time in the form of RFC 3339.
    pub applied_at: Option<String>,
}

impl FileStatus {
    /// Fails if this file would make a new database differ from this one.
    pub fn check(&self, folder: &Folder) -> Result<(), Error> {
        let name = self.file.escape_debug();
        let cause = match self.state {
            State::Applied | State::Pending => return Ok(()),
            State::OutOfOrder if folder.options.allows_out_of_order => return Ok(()),
            State::Changed => {
                "has changed after it was applied: if the database needs the change, \
                 put it into a new file, and restore this one; otherwise accept the \
                 text with `quire migrate repair DATABASE DIR`"
                    .to_owned()
            }
            State::Missing if folder.skipped.iter().any(|it| self.file.starts_with(it)) => {
                "was applied, but is left out now: pass --recursive and --skip as before".to_owned()
            }
            State::Missing => "was applied, but is missing in the folder: put it back; if it was \
                               renamed, undo that, because under the new name it would run again"
                .to_owned(),
            State::OutOfOrder if folder.is_embedded => {
                "is new, but comes before an applied file: `Migrations::out_of_order` runs it"
                    .to_owned()
            }
            State::OutOfOrder => {
                "is new, but comes before an applied file: pass --out-of-order to run it".to_owned()
            }
            State::NotSql => format!(
                "has a number, but its name is not that of an SQL file that migrates up: if the \
                 database already contains it, cover it with --baseline; if it is not needed, \
                 leave it out with --skip {name}"
            ),
        };
        Err(Error::other(format!("{name} {cause}")))
    }
}

pub(super) async fn read(tx: &mut dyn Tx) -> Result<Vec<AppliedFile>, Error> {
    if has_table(tx, "quire_schema_modules").await? || old_names::are_used(tx).await? {
        return Err(Error::other(
            "a schema gate manages this database: add the files to the nodes' --schema directory",
        ));
    }
    if !has_table(tx, "quire_migrations").await? {
        return Ok(Vec::new());
    }
    let sql = "SELECT file, digest, strftime('%Y-%m-%dT%H:%M:%SZ', applied_at, 'unixepoch'), \
               format FROM quire_migrations";
    let stored: Vec<(String, String, String, u64)> =
        rows(tx, sql, params![]).await.within("the table quire_migrations")?;

    let mut applied = Vec::new();
    for (file, digest, at, format) in stored {
        let number = FileNumber::of(&file).filter(|_| !is_repeatable(&file));
        let is_known = match format {
            FORMAT_SQL => number.is_some(),
            FORMAT_OTHER => is_repeatable(&file) || number.is_some() && digest.is_empty(),
            _ => false,
        };
        if !is_known {
            let text = format!("{file:?} was applied by a later quire: use that version");
            return Err(Error::other(text));
        }
        applied.push(AppliedFile { number, file, digest, at });
    }
    Ok(applied)
}

/// Returns the time of the first run, in seconds since 1970.
pub(super) async fn first_run(tx: &mut dyn Tx) -> Result<Option<i64>, Error> {
    if !has_table(tx, "quire_migrations").await? {
        return Ok(None);
    }
    let sql = "SELECT CAST(min(applied_at) AS INTEGER) FROM quire_migrations";
    Ok(rows(tx, sql, params![]).await?.pop().flatten())
}

pub(super) async fn insert(tx: &mut dyn Tx, folder: &Folder, file: &File) -> Result<(), Error> {
    let is_numbered_sql = file.number.is_some() && file.text.is_some();
    let format = if is_numbered_sql { FORMAT_SQL } else { FORMAT_OTHER };
    tx.execute(TABLE, params![]).await?;
    let sql = "REPLACE INTO quire_migrations VALUES (?, ?, strftime('%s'), ?)";
    tx.execute(sql, params![&file.name, digest_of(folder, file), format]).await?;
    Ok(())
}

/// Records the present text of each file that has changed since it ran. Returns their names.
pub(super) async fn repair(tx: &mut dyn Tx, folder: &Folder) -> Result<Vec<String>, Error> {
    let comparison = FolderComparison::of(folder, read(tx).await?);
    comparison.missing.iter().try_for_each(|entry| entry.check(folder))?;

    let mut repaired = Vec::new();
    for (file, entry) in folder.files.iter().zip(comparison.files) {
        if entry.state == State::Changed {
            let sql = "UPDATE quire_migrations SET digest = ? WHERE file = ?";
            tx.execute(sql, params![digest_of(folder, file), &file.name]).await?;
            repaired.push(entry.file);
        }
    }
    Ok(repaired)
}

/// A repeatable file's digest covers its placeholders' values, so a new value runs it again.
fn digest_of(folder: &Folder, file: &File) -> String {
    match &file.text {
        Some(text) if file.number.is_none() => digest::of_tidy(&folder.fill(file, text)),
        Some(text) => digest::of_tidy(text),
        None => String::new(),
    }
}

/// A folder, compared with a history.
pub(super) struct FolderComparison {
    /// One entry for each of [`Folder::all`].
    pub(super) files: Vec<FileStatus>,
    pub(super) missing: Vec<FileStatus>,
}

impl FolderComparison {
    pub(super) fn of(folder: &Folder, applied: Vec<AppliedFile>) -> FolderComparison {
        let mut by_name: BTreeMap<String, AppliedFile> =
            applied.into_iter().map(|row| (row.file.clone(), row)).collect();
        let mut rows: Vec<Option<AppliedFile>> =
            folder.all().map(|file| by_name.remove(&file.name)).collect();

        let mut missing = Vec::new();
        for row in by_name.into_values() {
            // A renamed file must match in text: another branch or a down file may reuse a number.
            let is_renamed = |(file, own): (&File, &Option<AppliedFile>)| {
                let is_free = own.is_none() && file.down != DownSection::ByName;
                is_free && file.number == row.number && row.has_text_of(folder, file)
            };
            match folder.files.iter().zip(&rows).position(is_renamed) {
                Some(index) => rows[index] = Some(row),
                // Ignore a missing file that is repeatable or in another language.
                None if row.number.is_none() || row.digest.is_empty() => {}
                None => missing.push(row),
            }
        }

        let last_applied = rows[..folder.files.len()].iter().rposition(Option::is_some);
        // Most tools order by plain number, so the highest number is in order, whatever its date.
        let highest = rows.iter().flatten().filter_map(|row| row.number.clone()).max();
        let is_late = |index, file: &File| Some(index) < last_applied && file.number <= highest;
        let entry = |(index, (file, row)): (usize, (&File, Option<AppliedFile>))| FileStatus {
            file: file.name.clone(),
            state: state_of(folder, file, row.as_ref(), is_late(index, file)),
            applied_at: row.map(|row| row.at),
        };
        let missing_entry = |row: AppliedFile| FileStatus {
            file: row.file,
            state: State::Missing,
            applied_at: Some(row.at),
        };
        FolderComparison {
            files: folder.all().zip(rows).enumerate().map(entry).collect(),
            missing: missing.into_iter().map(missing_entry).collect(),
        }
    }

    /// True if the history has each numbered file of the folder, and further ones.
    pub(super) fn is_ahead_of(&self, folder: &Folder) -> bool {
        let numbered = &self.files[..folder.files.len()];
        !self.missing.is_empty() && numbered.iter().all(|entry| entry.state == State::Applied)
    }

    /// Returns all entries in order, each missing file before the first higher number.
    pub(super) fn into_entries(self) -> Vec<FileStatus> {
        let mut entries = self.files;
        for entry in self.missing {
            let number = FileNumber::of(&entry.file);
            let index = entries.partition_point(|other| {
                !is_repeatable(&other.file) && FileNumber::of(&other.file) <= number
            });
            entries.insert(index, entry);
        }
        entries
    }
}

fn state_of(
    folder: &Folder,
    file: &File,
    row: Option<&AppliedFile>,
    precedes_applied: bool,
) -> State {
    match row {
        Some(row) if row.has_text_of(folder, file) => State::Applied,
        Some(_) if file.number.is_none() => State::Pending,
        Some(_) => State::Changed,
        None if file.text.is_none() => State::NotSql,
        None if precedes_applied => State::OutOfOrder,
        None => State::Pending,
    }
}
