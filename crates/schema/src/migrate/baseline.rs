//! Checks a *baseline*, the last file that a database is said to contain already, against the
//! histories in that database. The gate and `quire migrate` share these rules.
//!
//! *Invariant*: unless the user ignores the histories, the first run repeats no file that they
//! list, and the baseline covers no file that they show as unapplied. In later runs, a matching
//! number alone blocks a file only if the other tool added it after the first run.

use super::takeover::{Advice, OrderedFiles, Takeover};
use crate::as_written;
use crate::error::Error;
use crate::sections::{DownSection, Sections};
use crate::statement::{self, Use, is_listed};
use quire_client::sql;

/// What a run is about to do with the numbered files.
pub(crate) struct PlannedRun {
    /// Positions of the files that our own history lacks, in order.
    pub(crate) pending: Vec<usize>,
    /// True when our own history is empty.
    pub(crate) is_first_run: bool,
    /// Position of the last file that is only recorded.
    pub(crate) baseline: Option<usize>,
    /// Positions of the files that are listed in `run-as-written`.
    pub(crate) as_written: Vec<usize>,
}

impl PlannedRun {
    fn recorded(&self) -> impl Iterator<Item = usize> {
        self.pending.iter().copied().filter(|index| Some(*index) <= self.baseline)
    }

    fn to_run(&self) -> impl Iterator<Item = usize> {
        self.pending.iter().copied().filter(|index| Some(*index) > self.baseline)
    }
}

/// The database has none of the tables that the files of a baseline create.
struct NoTables;

/// Returns the tables that exist after these files have run.
pub(super) fn tables_after(texts: &[&str]) -> Vec<String> {
    let mut tables: Vec<String> = Vec::new();
    for text in texts {
        let up = Sections::of("", text, DownSection::ByComments).up;
        for piece in sql::pieces(&up) {
            let is_lasting = !sql::leaves_state(piece.text)
                && sql::words(piece.text).take(3).any(|word| is_listed(word, "TABLE"));
            let (gone, new) = match statement::tables(piece.text)[..] {
                [(Use::Create, new), ..] if is_lasting => (Some(new), Some(new)),
                [(Use::Drop, gone), ..] => (Some(gone), None),
                [(Use::Alter, gone), (Use::RenameTo, new), ..] => (Some(gone), Some(new)),
                _ => (None, None),
            };
            tables.retain(|table| !gone.is_some_and(|gone| table.eq_ignore_ascii_case(gone)));
            tables.extend(new.map(str::to_owned));
        }
    }
    tables
}

impl Takeover {
    /// False for an empty database, which gets all files whatever the baseline is. The empty table
    /// of another tool does not count, and neither do the tables of `quire-events`.
    pub(crate) fn has_content(&self) -> bool {
        self.has_history() || !self.other_tables.is_empty()
    }

    /// Compares the database with the tables that the files up to `baseline` create. Fails if it
    /// has none of them. Returns a warning if it lacks some.
    fn compare_tables(
        &self,
        files: &OrderedFiles<'_>,
        baseline: usize,
    ) -> Result<Option<String>, NoTables> {
        // A file in another language, or a placeholder, may stand for any name.
        let texts: Option<Vec<&str>> = files.texts.iter().take(baseline + 1).copied().collect();
        let Some(texts) = texts.filter(|all| !all.iter().any(|it| it.contains("${"))) else {
            return Ok(None);
        };

        let expected = tables_after(&texts);
        let is_missing = |table: &&String| {
            let mut present = self.other_tables.iter().chain(&self.tables);
            !present.any(|it| it.eq_ignore_ascii_case(table))
        };
        let missing: Vec<String> =
            expected.iter().filter(is_missing).map(|it| it.escape_debug().to_string()).collect();
        if missing.is_empty() {
            return Ok(None);
        }
        if missing.len() == expected.len() {
            return Err(NoTables);
        }
        Ok(Some(format!(
            "the files of the baseline are recorded without running, although the database lacks \
             their tables {}",
            missing.join(", ")
        )))
    }

    /// True when the run would repeat the work of another tool.
    fn would_repeat_files(&self, start: &PlannedRun) -> bool {
        if start.is_first_run {
            return start.to_run().any(|index| Some(index) <= self.last_certain());
        }

        // A deployment may still use the other tool. But squashed migrations reuse numbers, and a
        // library numbers its own. So the name or the checksum must match.
        let mut to_check = start.to_run().filter(|index| !start.as_written.contains(index));
        self.ends_with_known_file() && to_check.any(|index| self.identifies(index))
    }

    /// Fails if another tool has applied the number of a pending file since Quire's first run.
    fn check_applied_since_takeover(
        &self,
        files: &OrderedFiles<'_>,
        start: &PlannedRun,
        advice: &Advice<'_>,
    ) -> Result<(), Error> {
        let is_newly_applied =
            |index: &usize| self.applied_since_takeover.contains(index) && !self.differs(*index);
        let mut to_check = start.to_run().filter(|index| !start.as_written.contains(index));
        let Some(first) = to_check.find(is_newly_applied) else { return Ok(()) };
        let last = start.to_run().filter(is_newly_applied).last().unwrap_or(first);
        let name = files.versions.path(first);
        Err(Error::other(format!(
            "{} may run twice, because the history of {} has its number, and is not known to have \
             had it at Quire's first run: if that tool has applied this file, stop using the tool, \
             and pass {}; {}",
            name.escape_debug(),
            self.sources(),
            (advice.baseline)(last),
            as_written::advice(name)
        )))
    }

    /// Fails if a history contradicts the run. Returns a warning if one is ambiguous.
    pub(crate) fn check_run(
        &self,
        files: &OrderedFiles<'_>,
        start: &PlannedRun,
        advice: &Advice<'_>,
    ) -> Result<Option<String>, Error> {
        let name = |index: usize| files.versions.path(index).escape_debug();
        let first_pending = start.pending.first().copied().unwrap_or(files.texts.len());
        let explained = || self.explain(files, first_pending, advice);

        // With two histories, a lower baseline would repeat a file that one of them lists.
        if start.is_first_run && self.is_ambiguous() && start.baseline == self.last_applied() {
            let ends = self.show_ends(files);
            return Ok(Some(format!("the histories differ ({ends}), so the baseline decides")));
        }
        let needs_decision =
            start.baseline.is_none() && self.may_cover_files || self.is_ambiguous();
        if start.is_first_run && needs_decision || self.would_repeat_files(start) {
            return Err(Error::other(explained()));
        }

        if !start.is_first_run {
            self.check_applied_since_takeover(files, start, advice)?;
        }

        let mut warning = start.to_run().next().and_then(|first| self.show_duplicate(files, first));

        let edited = start.recorded().filter(|index| self.edited.contains(index));
        let edited: Vec<String> = edited.map(|index| name(index).to_string()).collect();
        if !edited.is_empty() {
            warning = Some(format!(
                "the baseline covers files that were edited after they ran, so the database may \
                 lack those edits: {}",
                edited.join(", ")
            ));
        }

        // The user may have completed a failed file by hand, as we advise.
        if let Some(index) = start.recorded().find(|index| self.has_failed(*index)) {
            warning = Some(format!("the baseline covers {}, which had failed", name(index)));
        }

        // The baseline records files without running them, so a history should confirm each.
        let is_proven = |index: usize| {
            self.has_applied_same_file(index)
                || self.precedes_failed(index)
                || self.has_failed(index)
                || self.applied_since_takeover.contains(&index) && !self.differs(index)
        };
        let Some(index) = start.recorded().find(|index| !is_proven(*index)) else {
            return Ok(warning);
        };
        let covers = format!("the baseline covers {}", name(index));
        if !start.is_first_run {
            return Err(Error::other(format!(
                "{covers}, but this database is migrated by Quire, and has not run that file: to \
                 run it, leave the baseline out; only if you have applied it by hand, {}",
                advice.ignore_history
            )));
        }
        if !self.has_history() {
            // Tools create the table on any command, so the files may have run by other means.
            if !self.tables.is_empty() {
                let tables = self.tables.join(" and ");
                let tables = tables.escape_debug();
                warning =
                    Some(format!("{covers}, but the history in {tables} has no applied file"));
            }
            // The database may be new, and hold only a table of another program.
            return match start.baseline.map(|baseline| self.compare_tables(files, baseline)) {
                Some(Err(NoTables)) => Err(Error::other(format!(
                    "{covers}, but the database has none of the tables of the covered files: to \
                     run them, leave the baseline out; only if it does contain them, {}",
                    advice.ignore_history
                ))),
                Some(Ok(lacking)) => Ok(lacking.or(warning)),
                None => Ok(warning),
            };
        }

        // If no file has the history's last version, the old files may have been squashed.
        if self.ends_with_known_file() {
            return Err(Error::other(format!("{covers}, but {}", explained())));
        }
        Ok(Some(format!("{covers}, which the history of {} does not confirm", self.sources())))
    }
}
