//! Decides which files a run records, and which it runs, before any of them runs.
//!
//! *Invariant*: no file runs that another tool's history lists as applied, unless the user says so.

use super::Migration;
use super::folder::{File, Folder};
use super::history::{self, Comparison, State};
use super::takeover::{Advice, Files, Takeover};
use crate::database::Tx;
use crate::database::query::rows;
use crate::error::Error;
use crate::tables;
use quire_client::params;

pub(super) struct Plan<'a> {
    pub(super) pending: Vec<Pending<'a>>,
    /// True when the database has tables, and nothing says which files have made them.
    pub(super) lacks_history: bool,
    pub(super) warnings: Vec<String>,
}

pub(super) struct Pending<'a> {
    pub(super) file: &'a File,
    /// The database already contains the file, so it is only recorded.
    pub(super) is_baseline: bool,
}

impl<'a> Plan<'a> {
    pub(super) async fn make(tx: &mut dyn Tx, run: &Migration<'a>) -> Result<Plan<'a>, Error> {
        let folder = run.folder;
        let applied = history::read(tx).await?;
        let is_first_run = applied.is_empty();
        let comparison = Comparison::of(folder, applied);
        let others = Others::read(tx, folder, &comparison).await?;

        // An empty database gets all files, so that one command line serves old and new ones.
        let tables = tables::of_application(tx).await?;
        let has_tables = tables.iter().any(|table| !others.takeover.tables.contains(table));
        let baseline = run.baseline.filter(|_| has_tables || others.takeover.has_history());

        let is_settled = |entry: &&history::Entry| !matches!(entry.state, State::NotSql);
        for entry in comparison.missing.iter().chain(comparison.files.iter().filter(is_settled)) {
            entry.check(folder)?;
        }
        if !run.ignores_history && others.would_repeat(baseline, is_first_run) {
            return Err(Error::other(others.explain()));
        }

        let mut pending = Vec::new();
        for (place, (file, entry)) in folder.all().zip(&comparison.files).enumerate() {
            let is_baseline = match (&file.number, &file.text) {
                (None, Some(text)) => {
                    let is_taken_over = baseline.is_some() && entry.applied_at.is_none();
                    is_taken_over && others.takeover.is_repeated(&file.name, text)
                }
                _ => Some(place) <= baseline,
            };
            if !is_baseline {
                entry.check(folder)?;
            }
            if entry.state != State::Applied {
                pending.push(Pending { file, is_baseline });
            }
        }

        let lacks_history = is_first_run && has_tables && baseline.is_none();
        let mut warnings = Vec::new();
        if lacks_history && !run.ignores_history {
            warnings.push(warn_of_tables(tx).await?);
        }
        if !run.ignores_history {
            warnings.extend(others.warn_of_gap(&comparison, baseline));
        }
        warnings.extend(warn_of_order(&pending).filter(|_| folder.is_reordered));
        Ok(Plan { pending, lacks_history, warnings })
    }
}

/// The histories of other tools, compared with a folder.
pub(super) struct Others<'a> {
    folder: &'a Folder,
    files: Files<'a>,
    takeover: Takeover,
    /// Position of the first numbered file that our own history lacks.
    first_pending: usize,
}

impl<'a> Others<'a> {
    pub(super) async fn read(
        tx: &mut dyn Tx,
        folder: &'a Folder,
        comparison: &Comparison,
    ) -> Result<Others<'a>, Error> {
        let texts = folder.files.iter().map(|file| file.text.as_deref()).collect();
        let files = Files { versions: folder.versions(), texts, journal: &folder.journal };
        let takeover = Takeover::read(tx, &files, "quire_migrations").await?;
        let numbered = &comparison.files[..folder.files.len()];
        let first_pending = numbered.iter().take_while(|it| it.applied_at.is_some()).count();
        Ok(Others { folder, files, takeover, first_pending })
    }

    /// True when a run could repeat what another tool has done. That may also happen after the
    /// first run, if a deployment still uses the other tool.
    pub(super) fn would_repeat(&self, baseline: Option<usize>, is_first_run: bool) -> bool {
        let first_to_run = self.first_pending.max(baseline.map_or(0, |last| last + 1));
        let lacks_baseline = is_first_run && baseline.is_none() && self.takeover.has_history();

        // A project that has merged its old files uses their numbers again, for new ones.
        let is_comparable = is_first_run || self.takeover.fits_files();
        lacks_baseline || is_comparable && self.takeover.last_certain() >= Some(first_to_run)
    }

    pub(super) fn explain(&self) -> String {
        let baseline = |place| format!("--baseline {}", self.files.versions.baseline(place));
        let run_all = format!(
            "--ignore-history runs all pending files, even if that tool has applied them{}",
            self.folder.order_hint()
        );
        let advice = Advice { baseline: &baseline, run_all: &run_all };
        self.takeover.explain(&self.files, self.first_pending, &advice)
    }

    /// Names a file that the baseline covers, although the other tool has not applied it.
    fn warn_of_gap(&self, comparison: &Comparison, baseline: Option<usize>) -> Option<String> {
        let baseline = baseline.filter(|_| self.takeover.last_applied().is_some())?;
        let is_absent = |place: &usize| {
            !self.takeover.is_applied(*place) && comparison.files[*place].applied_at.is_none()
        };
        let place = (self.first_pending..=baseline).find(is_absent)?;
        Some(format!(
            "--baseline covers {}, which the other tool's history does not list as applied",
            self.files.versions.path(place).escape_debug()
        ))
    }
}

async fn warn_of_tables(tx: &mut dyn Tx) -> Result<String, Error> {
    let mut warning = "the database had tables, but no history of migrations, so all files run: \
                       if it contains the first ones, that needs --baseline"
        .to_owned();
    // Programs without a tool often count their migrations there.
    let version = rows::<i64>(tx, "PRAGMA user_version", params![]).await?.pop().unwrap_or(0);
    if version != 0 {
        warning += &format!(" (its user_version is {version})");
    }
    Ok(warning)
}

/// Names two files that most other tools would run in the opposite order.
fn warn_of_order(pending: &[Pending<'_>]) -> Option<String> {
    let runs = pending.iter().filter(|it| !it.is_baseline && it.file.number.is_some());
    let files: Vec<&File> = runs.map(|it| it.file).collect();
    let pair = files.windows(2).find(|pair| pair[0].number > pair[1].number)?;
    Some(format!(
        "by its date, {} runs before {}; to compare them as plain numbers, as goose and sqlx do, \
         pass --numeric-order",
        pair[0].name.escape_debug(),
        pair[1].name.escape_debug()
    ))
}
