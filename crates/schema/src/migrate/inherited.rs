//! The table `quire_inherited`, described in docs/format.md: the versions that the history of
//! another tool held when Quire first saw it.
//!
//! A project that has squashed its migrations reuses their numbers. So a number in such a history
//! refers to a pending file only if it was added after Quire's first run.
//!
//! *Invariant*: the row of a history is written once, unless the user says to ignore the histories.

use std::collections::{BTreeMap, BTreeSet};

use super::number::FileNumber;
use super::other_tools::{Row, RowOutcome, ToolHistory};
use super::takeover::OrderedFiles;
use crate::database::Tx;
use crate::database::query::{has_table, rows};
use crate::error::{Context, Error};
use quire_client::params;

const FORMAT: u64 = 1;

const TABLE: &str = "CREATE TABLE IF NOT EXISTS quire_inherited(\
    history TEXT PRIMARY KEY NOT NULL, versions TEXT NOT NULL, format INTEGER NOT NULL)";

type VersionSet = BTreeSet<String>;

#[derive(Default)]
pub(crate) struct Inheritance {
    stored: BTreeMap<String, VersionSet>,
    /// What each history holds now.
    present: BTreeMap<String, VersionSet>,
    /// Time of Quire's first run, in seconds since 1970. `None` during that run.
    since: Option<i64>,
}

impl Inheritance {
    pub(super) async fn read(tx: &mut dyn Tx, since: Option<i64>) -> Result<Inheritance, Error> {
        let mut inherited = Inheritance { since, ..Inheritance::default() };
        if since.is_none() || !has_table(tx, "quire_inherited").await? {
            return Ok(inherited);
        }
        let sql = "SELECT history, versions, format FROM quire_inherited";
        let found: Vec<(String, String, u64)> =
            rows(tx, sql, params![]).await.within("the table quire_inherited")?;
        for (history, versions, format) in found {
            let versions = serde_json::from_str(&versions).ok().filter(|_| format == FORMAT);
            let later = "quire_inherited was written by a later quire: use that version";
            inherited.stored.insert(history, versions.ok_or_else(|| Error::other(later))?);
        }
        Ok(inherited)
    }

    /// Returns the positions of the files added to `history` since then. `indexes` has each row's
    /// file.
    pub(super) fn compare(
        &mut self,
        history: &ToolHistory,
        indexes: &[Option<usize>],
        files: &OrderedFiles<'_>,
    ) -> Vec<usize> {
        let versions = history.rows.iter().map(|row| row.version.clone());
        self.present.insert(history.table.clone(), versions.collect());
        let Some(since) = self.since else { return Vec::new() };

        let stored = self.stored.get(&history.table);
        let is_new_row = |row: &Row| match stored {
            Some(stored) => !stored.contains(&row.version),
            // If no file has the history's last version, its rows are about squashed files.
            None => indexes.last() != Some(&None) && row.applied_at.is_none_or(|at| at >= since),
        };
        let highest = stored.into_iter().flatten().filter_map(|it| FileNumber::of(it)).max();

        let mut newly_applied = Vec::new();
        for (row, index) in history.rows.iter().zip(indexes).filter(|(row, _)| is_new_row(row)) {
            match row.outcome {
                RowOutcome::Applied => newly_applied.extend(*index),
                // A history of one row, the current version, implies all lower numbers.
                RowOutcome::AppliedUpTo | RowOutcome::Failed if history.rows.len() == 1 => {
                    let last = FileNumber::of(&row.version);
                    newly_applied.extend((0..files.texts.len()).filter(|index| {
                        let number = FileNumber::of(files.versions.path(*index));
                        highest < number && number <= last
                    }));
                }
                _ => {}
            }
        }
        newly_applied
    }

    /// Stores, for the next run, each history that has no row yet. With `replaces`, stores all.
    pub(crate) async fn write(&self, tx: &mut dyn Tx, replaces: bool) -> Result<(), Error> {
        for (history, versions) in &self.present {
            if self.stored.get(history).is_some_and(|stored| !replaces || stored == versions) {
                continue;
            }
            let versions = serde_json::Value::from_iter(versions.iter().cloned()).to_string();
            tx.execute(TABLE, params![]).await?;
            let sql = "REPLACE INTO quire_inherited VALUES (?, ?, ?)";
            tx.execute(sql, params![history, versions, FORMAT]).await?;
        }
        Ok(())
    }
}
