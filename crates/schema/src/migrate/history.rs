//! The table `quire_migrations`, described in docs/format.md, and its comparison with a folder.
//!
//! *Invariant*: if each entry passes [`Entry::check`], the applied files are the folder's first.

use std::collections::BTreeMap;

use super::folder::{File, Folder, Number};
use crate::database::Tx;
use crate::database::query::{has_table, rows};
use crate::error::{Context, Error};
use crate::old_names;
use crate::schema::digest;
use quire_client::params;

const FORMAT: u64 = 1;

const TABLE: &str = "CREATE TABLE IF NOT EXISTS quire_migrations(\
    file TEXT PRIMARY KEY NOT NULL, digest TEXT NOT NULL, \
    applied_at INTEGER NOT NULL, format INTEGER NOT NULL)";

pub(super) struct Applied {
    number: Number,
    file: String,
    digest: String,
    at: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Applied,
    Pending,
    Changed,
    Missing,
    OutOfOrder,
}

impl State {
    pub fn name(self) -> &'static str {
        match self {
            State::Applied => "applied",
            State::Pending => "pending",
            State::Changed => "changed",
            State::Missing => "missing",
            State::OutOfOrder => "out of order",
        }
    }
}

/// File of the folder, of the history, or of both.
pub struct Entry {
    pub file: String,
    pub state: State,
    /// Time in the form of RFC 3339.
    pub applied_at: Option<String>,
}

impl Entry {
    /// Fails if this file would make a new database differ from this one.
    pub fn check(&self) -> Result<(), Error> {
        let cause = match self.state {
            State::Applied | State::Pending => return Ok(()),
            State::Changed => {
                "has changed after it was applied: restore its text, and put the change into a new \
                 file"
            }
            State::Missing => "was applied, but is missing in the folder: put it back",
            State::OutOfOrder => {
                "is new, but comes before an applied file: give it a higher number"
            }
        };
        Err(Error::other(format!("{} {cause}", self.file.escape_debug())))
    }
}

pub(super) async fn read(tx: &mut dyn Tx) -> Result<Vec<Applied>, Error> {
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
    let stored = rows(tx, sql, params![]).await.within("the table quire_migrations")?;
    let applied = |(file, digest, at, format): (String, _, _, u64)| match Number::of(&file) {
        Some(number) if format == FORMAT => Ok(Applied { number, file, digest, at }),
        _ => Err(Error::other(format!("{file:?} was applied by a later quire: use that version"))),
    };
    stored.into_iter().map(applied).collect()
}

pub(super) async fn insert(tx: &mut dyn Tx, file: &File) -> Result<(), Error> {
    tx.execute(TABLE, params![]).await?;
    let sql = "INSERT INTO quire_migrations VALUES (?, ?, strftime('%s'), ?)";
    tx.execute(sql, params![&file.name, digest::of_tidy(&file.text), FORMAT]).await?;
    Ok(())
}

/// Returns the entries in order. The number identifies a file, so the rest of its name may change.
pub(super) fn compare(folder: &Folder, applied: Vec<Applied>) -> Vec<Entry> {
    let last = applied.iter().map(|row| &row.number).max();
    let mut entries = BTreeMap::new();
    for (number, file) in &folder.files {
        let state = if Some(number) < last { State::OutOfOrder } else { State::Pending };
        entries.insert(number.clone(), Entry { file: file.name.clone(), state, applied_at: None });
    }
    for row in applied {
        let (file, state) = match folder.files.get(&row.number) {
            None => (&row.file, State::Missing),
            Some(file) if digest::of_tidy(&file.text) == row.digest => (&file.name, State::Applied),
            Some(file) => (&file.name, State::Changed),
        };
        entries.insert(row.number, Entry { file: file.clone(), state, applied_at: Some(row.at) });
    }
    entries.into_values().collect()
}
