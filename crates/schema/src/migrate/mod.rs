//! `quire migrate`: runs a folder of SQL files as updates of a database that has no gate.
//!
//! | file | content |
//! |---|---|
//! | `folder`, `entries` | finds the files, and tells their kinds |
//! | `number`, `order` | the number or date in a name, and the order of the files |
//! | `versions` | the file that a version means |
//! | `settings` | Flyway's settings for one file |
//! | `body` | the SQL of a file that runs |
//! | `history` | the table of applied files, compared with the folder |
//! | `other_tools`, `takeover` | the histories of other tools, and the baseline that they imply |
//! | `proof` | whether a row of such a history is about our file |
//! | `baseline` | whether a baseline fits the histories |
//! | `inherited` | what those histories held at Quire's first run |
//! | `untracked` | files that must not run on a database without a history |
//! | `departures` | files that the folder's own tool would run in another way |
//! | `plan` | the files that a run records or runs |
//!
//! *Invariant*: one transaction reads the history, runs all pending files and records them. So a
//! retry or a second command never applies a file twice.

pub(crate) mod baseline;
pub(crate) mod body;
mod departures;
pub(crate) mod entries;
mod folder;
mod history;
mod inherited;
mod number;
pub(crate) mod order;
mod other_tools;
mod plan;
mod proof;
mod settings;
pub(crate) mod takeover;
pub(crate) mod untracked;
pub(crate) mod versions;

use std::time::Duration;

use tokio::time::Instant;

use crate::as_written;
use crate::database::retry::{Deadline, RealSleeper, Retries};
use crate::database::{Database, Tx, end};
use crate::error::{Context, DatabaseError, Error};
use crate::foreign_keys::{self, ForeignKeys};
use crate::placeholders::{self, ValueNeed};
use crate::schema::{BOOKKEEPING_MAX, Schema, Script, allow_long_change, temporary};
use folder::File;
use history::FolderComparison;
use plan::{OtherTools, PendingFile, RunPlan};
use quire_base::Fate;

pub use body::MigrationBody;
pub use folder::{Folder, FolderOptions};
pub use history::{FileStatus, State};
pub use number::FileNumber;

/// Settings of one run.
pub struct Migration<'a> {
    pub folder: &'a Folder,
    /// Position of the last file that the database already contains, from
    /// [`Folder::find_baseline`]. An empty database still gets all files.
    pub baseline: Option<usize>,
    /// Runs the files after the baseline and no others, whatever a history says.
    pub ignores_history: bool,
    /// Begins each file with foreign keys on. Otherwise they stay off, and a broken reference is
    /// only a warning.
    pub has_foreign_keys: bool,
    /// Refuses a database that has tables but no history. Otherwise only files that would change
    /// its rows are refused.
    pub needs_history: bool,
    /// Runs no file, and only accepts the present text of the applied ones.
    pub is_repair: bool,
    /// Rolls back instead of committing.
    pub is_dry: bool,
    /// Limit of the wait for a leader and for the write lock.
    pub timeout: Duration,
}

/// What a run has done.
#[derive(Default)]
pub struct MigrationReport {
    pub steps: Vec<MigrationStep>,
    pub warnings: Vec<String>,
}

impl MigrationReport {
    /// Gives all files with the same warning one line.
    fn warn(&mut self, file: &str, warning: &str) {
        let (file, end) = (file.escape_debug(), format!(": {warning}"));
        match self.warnings.iter_mut().find(|line| line.ends_with(&end)) {
            Some(line) => line.insert_str(line.len() - end.len(), &format!(", {file}")),
            None => self.warnings.push(format!("{file}{end}")),
        }
    }
}

/// File that a run has recorded.
pub struct MigrationStep {
    pub file: String,
    pub action: StepAction,
}

pub enum StepAction {
    Ran,
    RanUpSection,
    /// The file has no statement.
    RanNothing,
    /// The file did not run, because the database already contains it.
    Recorded,
    /// The file was edited after it ran, and its new text is accepted.
    Repaired,
}

pub struct MigrationStatus {
    pub entries: Vec<FileStatus>,
    /// What another tool has done to files that are pending for us.
    pub warning: Option<String>,
    /// True if the database has all files of the folder and more, and the folder allows that.
    pub is_newer: bool,
}

impl MigrationStatus {
    /// Fails where a migration would refuse the folder.
    pub fn check(&self, folder: &Folder) -> Result<(), Error> {
        self.entries.iter().filter(|_| !self.is_newer).try_for_each(|entry| entry.check(folder))
    }
}

/// Returns the state of each file, without blocking writers. `None` is a missing database.
pub async fn status(
    folder: &Folder,
    database: Option<quire_client::Database>,
) -> Result<MigrationStatus, Error> {
    let Some(database) = database else {
        let entries = FolderComparison::of(folder, Vec::new()).into_entries();
        return Ok(MigrationStatus { entries, warning: None, is_newer: false });
    };
    let mut tx = database.begin().await.map_err(DatabaseError::from)?;
    let status = read_status(&mut tx, folder).await;
    end(Box::new(tx), status).await
}

async fn read_status(tx: &mut dyn Tx, folder: &Folder) -> Result<MigrationStatus, Error> {
    let applied = history::read(tx).await?;
    let is_first_run = applied.is_empty();
    let comparison = FolderComparison::of(folder, applied);
    let others = OtherTools::read(tx, folder, &comparison).await?;
    let warning =
        others.check_run(None, is_first_run).unwrap_or_else(|error| Some(error.to_string()));
    let is_newer = folder.options.allows_newer && comparison.is_ahead_of(folder);
    Ok(MigrationStatus { entries: comparison.into_entries(), warning, is_newer })
}

impl Migration<'_> {
    /// Applies all pending files or none.
    pub async fn run(&self, database: &dyn Database) -> Result<MigrationReport, Error> {
        let mut deadline = Deadline::after(self.timeout);
        let mut retries = Retries::default();
        let mut outcome = "no file was applied";
        loop {
            let error = match self.attempt(database, &mut deadline).await {
                Ok(report) => return Ok(report),
                Err(error) => error,
            };
            if error.is_outcome_unknown() {
                outcome = "all pending files or none were applied (see `quire migrate status`)";
            } else if !error.is_transient() {
                return Err(error.context(outcome));
            }
            retries.wait(&RealSleeper, deadline, error).await.within(outcome)?;
        }
    }

    async fn attempt(
        &self,
        database: &dyn Database,
        deadline: &mut Deadline,
    ) -> Result<MigrationReport, Error> {
        let mut tx = Schema::begin(database).await?;
        let begun = Instant::now();
        let mut done = self.apply(&mut *tx).await;
        if done.is_ok() && !self.is_dry {
            done = end(tx, done).await;
        } else {
            tx.set_statement_timeout(BOOKKEEPING_MAX);
            // If this fails, the closed connection rolls back.
            let _ = tx.rollback().await;
        }
        deadline.extend(begun.elapsed());
        done
    }

    async fn apply(&self, tx: &mut dyn Tx) -> Result<MigrationReport, Error> {
        if self.is_repair {
            let repaired = history::repair(tx, self.folder).await?.into_iter();
            let steps =
                repaired.map(|file| MigrationStep { file, action: StepAction::Repaired }).collect();
            return Ok(MigrationReport { steps, warnings: Vec::new() });
        }

        let RunPlan { pending, lacks_history, warnings } = RunPlan::make(tx, self).await?;
        let mut report = MigrationReport { steps: Vec::new(), warnings };

        // Files that have left a foreign key broken. A later file may repair it.
        let mut with_violations = Vec::new();
        let mut may_hide_violations = false;
        for PendingFile { file, is_baseline } in pending {
            allow_long_change(tx).await?;
            history::insert(tx, self.folder, file).await?;
            if is_baseline {
                report
                    .steps
                    .push(MigrationStep { file: file.name.clone(), action: StepAction::Recorded });
                continue;
            }
            let ran = self.run_file(tx, file, &mut report).await;
            let mut keys = ran
                .map_err(|error| self.advise(error, lacks_history, !with_violations.is_empty()))?;
            may_hide_violations |= keys.may_hide_violations();
            if keys.new_violations(tx).await.within(&file.name)?.is_some() {
                keys.snapshot_all_tables(tx).await.within(&file.name)?;
                with_violations.push((file, keys));
            }
        }

        for (file, keys) in with_violations {
            let Some(damage) = keys.new_violations(tx).await? else { continue };
            let text = format!("{}: {damage}", file.name.escape_debug());
            if self.has_foreign_keys {
                let advice = "to accept that in released files, pass --no-foreign-keys";
                return Err(Error::other(format!("{text}; {advice}")));
            }
            report.warnings.push(text);
        }
        if may_hide_violations {
            report.warnings.extend(foreign_keys::warn_of_orphans(tx).await?);
        }
        Ok(report)
    }

    /// Runs one file. Returns what is needed to check its foreign keys.
    async fn run_file(
        &self,
        tx: &mut dyn Tx,
        file: &File,
        report: &mut MigrationReport,
    ) -> Result<ForeignKeys, Error> {
        let name = &file.name;
        let text = file.text.as_deref().unwrap_or_default();
        let MigrationBody { sql, has_down_section } =
            MigrationBody::of_file(name, text, file.down, file.is_as_written).within(name)?;
        let unfilled = self.check_placeholders(file, &sql).within(name)?;

        let script = Script::new(tx, name, true).released(file.is_as_written);
        let ran =
            script.run_migration(&self.folder.fill(file, &sql), self.has_foreign_keys).await?;

        for warning in unfilled.into_iter().chain(ran.warnings) {
            report.warn(name, &warning);
        }
        let action = match (quire_client::sql::is_blank(&sql), has_down_section) {
            (_, true) => StepAction::RanUpSection,
            (true, false) => StepAction::RanNothing,
            (false, false) => StepAction::Ran,
        };
        report.steps.push(MigrationStep { file: name.clone(), action });
        Ok(ran.keys)
    }

    /// Refuses a placeholder without a value, unless it may be meant as text. Returns a warning
    /// about a value that is not used.
    fn check_placeholders(&self, file: &File, sql: &str) -> Result<Option<String>, Error> {
        let values = &self.folder.options.placeholders;
        if file.is_as_written {
            let mut all = placeholders::find(sql).into_iter();
            let unfilled = all.find(|found| values.contains_key(found.name));
            return Ok(unfilled.map(|found| {
                format!(
                    "the placeholder {} stays text in spite of its value, because the file is \
                     listed in {}",
                    found.text.escape_debug(),
                    as_written::FILE
                )
            }));
        }

        // A missing value is an error even in a string if the user gives any (a name may be
        // misspelled), or if the file is Flyway's, where each `${NAME}` is a placeholder.
        let expects_values =
            !values.is_empty() || file.number.is_none() || number::is_flyway(&file.name);

        for found in placeholders::find(sql) {
            if found.need == ValueNeed::Never || values.contains_key(found.name) {
                continue;
            }
            let cause = format!(
                "the placeholder {} has no value: pass --placeholder '{}=VALUE'",
                found.text.escape_debug(),
                found.name.escape_debug()
            );
            if found.need == ValueNeed::Always || expects_values {
                let advice = as_written::advice(&file.name);
                return Err(Error::other(format!("{cause}; {advice}")));
            }
        }
        Ok(None)
    }

    /// Adds to the error of a statement the option that may avoid it.
    fn advise(&self, error: Error, lacks_history: bool, has_broken_keys: bool) -> Error {
        let Error::Statement { file, cause, .. } = &error else { return error };
        if error.fate() != Fate::Reject {
            return error;
        }
        let texts = self.folder.all().filter_map(|it| Some((&*it.name, it.text.as_deref()?)));
        let earlier = texts.take_while(|(name, _)| name != file);
        if let Some(advice) = temporary::explain_missing(&error, earlier) {
            return Error::other(format!("{error}; {advice}"));
        }

        // SQLite names the schema when it misses the parent table of a foreign key.
        let is_about_keys = cause.text.to_ascii_lowercase().contains("foreign key")
            || cause.text.starts_with("no such table: main.")
            || has_broken_keys && cause.text.contains("no such table");
        let advice = if lacks_history {
            "if the database already contains the first files, name the last of them with \
             --baseline NUMBER"
        } else if is_about_keys && self.has_foreign_keys {
            "if the files were written for SQLite without foreign keys, pass --no-foreign-keys"
        } else if cause.text.contains("no such function") {
            "if the application defines it, let the application migrate an SQLite file, import \
             that, and pass --baseline"
        } else {
            return error;
        };
        Error::other(format!("{error}; {advice}"))
    }
}
