//! `quire migrate`: runs a folder of SQL files as updates of a database that has no gate.
//!
//! | file | content |
//! |---|---|
//! | `folder` | finds the files and their numbers |
//! | `body` | the part of a file that runs |
//! | `history` | the table of applied files, compared with the folder |
//!
//! *Invariant*: one transaction reads the history, runs all pending files and records them. So a
//! retry or a second command never applies a file twice.

mod body;
mod folder;
mod history;

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::database::retry::{Deadline, RealSleeper, Retries};
use crate::database::{Database, Tx, end};
use crate::error::{Context, DatabaseError, Error};
use crate::schema::{BOOKKEEPING_MAX, Schema, Script, allow_long_change};
use crate::tables;
use quire_base::Fate;

pub use body::Body;
pub use folder::{Folder, Number};
pub use history::{Entry, State};

/// Settings of one run.
pub struct Migration<'a> {
    pub folder: &'a Folder,
    /// Last file that the database already contains. An empty database still gets all files.
    pub baseline: Option<&'a Number>,
    /// Rolls back instead of committing.
    pub is_dry: bool,
    /// Limit of the wait for a leader and for the write lock.
    pub timeout: Duration,
}

/// Pending file that a run has recorded.
pub struct Step {
    pub file: String,
    /// The file did not run, because the database already contains it.
    pub is_baseline: bool,
    pub has_down_section: bool,
}

/// Returns the state of each file, without blocking writers. `None` is a missing database.
pub fn status(
    folder: &Folder,
    database: Option<quire_client::Database>,
) -> BoxFuture<'_, Result<Vec<Entry>, Error>> {
    Box::pin(async move {
        let Some(database) = database else { return Ok(history::compare(folder, Vec::new())) };
        let mut tx = database.begin().await.map_err(DatabaseError::from)?;
        let applied = history::read(&mut tx).await;
        Ok(history::compare(folder, end(Box::new(tx), applied).await?))
    })
}

impl Migration<'_> {
    /// Applies all pending files or none. The box has this crate compile the code.
    pub fn run<'a>(
        &'a self,
        database: &'a dyn Database,
    ) -> BoxFuture<'a, Result<Vec<Step>, Error>> {
        Box::pin(async move {
            let (mut deadline, mut retries) = (Deadline::after(self.timeout), Retries::default());
            let mut outcome = "no file was applied";
            loop {
                let error = match self.attempt(database, &mut deadline).await {
                    Ok(steps) => return Ok(steps),
                    Err(error) => error,
                };
                if error.is_outcome_unknown() {
                    outcome = "all pending files or none were applied (see `quire migrate status`)";
                } else if !error.is_transient() {
                    return Err(error.context(outcome));
                }
                retries.wait(&RealSleeper, deadline, error).await.within(outcome)?;
            }
        })
    }

    async fn attempt(
        &self,
        database: &dyn Database,
        deadline: &mut Deadline,
    ) -> Result<Vec<Step>, Error> {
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

    async fn apply(&self, tx: &mut dyn Tx) -> Result<Vec<Step>, Error> {
        let applied = history::read(tx).await?;
        let entries = history::compare(self.folder, applied);
        entries.iter().try_for_each(Entry::check)?;
        let count = entries.partition_point(|entry| entry.state == State::Applied);
        let has_tables = tables::has_application(tx).await?;
        let mut steps = Vec::new();
        for (number, file) in self.folder.files.iter().skip(count) {
            allow_long_change(tx).await?;
            history::insert(tx, file).await?;
            let is_baseline = has_tables && Some(number) <= self.baseline;
            let body = Body::of(if is_baseline { "" } else { &file.text }).within(&file.name)?;
            match Script::new(tx, &file.name, true).run_migration(&body.sql).await {
                Err(error) if has_tables && count == 0 && error.fate() == Fate::Reject => {
                    return Err(Error::other(format!(
                        "{error}; if the database already contains the first files, name the last \
                         of them with --baseline NUMBER"
                    )));
                }
                done => done?,
            }
            let has_down_section = body.has_down_section;
            steps.push(Step { file: file.name.clone(), is_baseline, has_down_section });
        }
        Ok(steps)
    }
}
