//! Inserts the rows of a CSV or JSON file into a table, for `quire import` and for `.import`.
//!
//! The file is checked before the transaction begins, so a slow pipe holds up no other writer.
//!
//! *Invariant*: all rows are inserted or none, unless the user gives `--commit-every`. A file is
//! refused before the first change.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, anyhow, bail, ensure};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use crate::process::{note, unless_interrupted};
use quire_client::{DriverError, Session, Value};

use super::bookmark::{self, Bookmark, UnfinishedImports};
use super::insert::ImportPart;
use super::references;
use super::report::{LoadArgs, print_notes, show_rows};
use super::rows::{RowFile, advice, refusal};
use super::table::ClusterTable;
use crate::data::files::column::Column;
use crate::data::files::input::FileFormat;
use crate::data::files::plan::Options;
use crate::data::files::remarks::{self, FileFinding};

/// Only a deferred foreign key can break a constraint at the commit.
#[derive(Debug, thiserror::Error)]
#[error("at the commit: {0}")]
struct CommitFailed(DriverError);

/// A file that has passed the first pass.
pub(crate) struct TableLoad {
    table: ClusterTable,
    file: Arc<RowFile>,
    run: LoadArgs,
    /// What the summary says beyond its first line.
    notes: Vec<FileFinding>,
    /// The number of rows, if `rehearse` has counted them and printed the summary.
    rehearsed: Option<u64>,
    unfinished: UnfinishedImports,
    /// The progress of the earlier command that this one resumes.
    start: LoadProgress,
}

#[derive(Clone, Copy, Default)]
struct LoadProgress {
    /// The position after the file's rows that are stored, also by an earlier command.
    committed: Bookmark,
    /// Number of rows that this command has stored.
    inserted: u64,
    /// The rows of a commit that has no answer yet.
    in_doubt: Option<PartExtent>,
}

/// The rows of one *part*, which is one transaction of the import.
#[derive(Clone, Copy)]
enum PartExtent {
    /// More rows follow after this position.
    UpTo(Bookmark),
    Rest,
}

#[derive(Clone, Copy, PartialEq)]
enum PartEnding {
    Commit,
    /// For `--dry-run`: inserts the first part, and rolls it back.
    Trial,
    /// Like `Trial`, but after a failed commit, only to find the row that breaks a foreign key.
    Diagnosis,
}

impl TableLoad {
    /// Reads the file without changing anything. A dry run writes the first rows to `out`.
    /// There is no `session` if the database is missing.
    pub(crate) async fn check(
        mut session: Option<&mut Session>,
        (path, format): (&Path, Option<FileFormat>),
        mut table: ClusterTable,
        (options, run): (Options, LoadArgs),
        out: &mut dyn Write,
    ) -> Result<TableLoad> {
        let mut unfinished = UnfinishedImports::default();
        if let Some(session) = &mut session {
            table.read_samples(session).await?;
            unfinished = UnfinishedImports::read(session, &table, run).await?;
        }

        let is_accepted =
            options.accepts(remarks::SKIPPED_ROWS) && options.accepts(remarks::REPLACED_ROWS);
        ensure!(
            !(run.strict && run.commit_every.is_some() && table.may_drop_rows) || is_accepted,
            "ON CONFLICT or a trigger of {} may take rows after a part is stored: leave out \
             --commit-every, or use --accept skipped-rows,replaced-rows",
            table.name
        );

        let path = path.to_owned();
        let columns = table.columns.clone();
        let file =
            spawn_blocking(move || RowFile::open(&path, format, &columns, options)).await??;
        let mut findings = file.plan.findings.clone();
        if table.stores_only_index {
            findings.push(FileFinding::new(remarks::ONLY_INDEX, &table.name));
        }
        let notes = run
            .check_findings(findings, &file.options)
            .map_err(|error| refusal(&file.name, &error))?;

        let mut load = TableLoad {
            table,
            file: Arc::new(file),
            run,
            notes,
            rehearsed: None,
            unfinished,
            start: LoadProgress::default(),
        };
        if run.dry_run || run.resume > 0 || !load.unfinished.bookmarks.is_empty() {
            load.rehearse(session, out).await.map_err(|error| refusal(&load.file.name, &error))?;
        }
        Ok(load)
    }

    async fn rehearse(&mut self, session: Option<&mut Session>, out: &mut dyn Write) -> Result<()> {
        let file = self.file.clone();
        let resume = self.run.resume;
        let bookmarks = self.unfinished.bookmarks.clone();
        let rehearsal = spawn_blocking(move || file.rehearse(resume, &bookmarks)).await??;
        let (start, mut conflict) =
            self.unfinished.start(&self.table, resume, &rehearsal.fitting)?;
        if let (None, Some(session), Some(row)) = (&conflict, session, &rehearsal.last_skipped) {
            let columns = &self.file.plan.columns;
            conflict = bookmark::check_last_row(session, &self.table, columns, row).await?;
        }
        self.report(Vec::from_iter(conflict))?;
        self.start.committed = start;
        self.rehearsed = Some(rehearsal.count - resume);

        self.print_summary();
        if self.run.dry_run && !rehearsal.first_rows.is_empty() {
            let (names, rows) = self.file.as_stored(&rehearsal.first_rows)?;
            show_rows(out, &names, &rows)?;
        }
        Ok(())
    }

    fn print_summary(&self) {
        let plan = &self.file.plan;
        let define = |it: &Column| format!("{} {}", it.name, it.declared).trim_end().to_owned();
        note(format_args!(
            "{}: {}, {}table {}({})",
            self.file.name,
            plan.detected.join(", "),
            if self.table.columns.is_empty() { "new " } else { "" },
            self.table.name,
            plan.columns.iter().map(define).collect::<Vec<_>>().join(", ")
        ));
        print_notes(&self.notes);
    }

    fn report(&self, findings: Vec<FileFinding>) -> Result<()> {
        self.run.report(findings, &self.file.options)
    }

    /// Returns the number of rows that a dry run has found.
    pub(crate) fn rehearsed_rows(&self) -> u64 {
        self.rehearsed.unwrap_or(0)
    }

    /// Inserts the rows, and returns their number. A dry run rolls them back.
    pub(crate) async fn insert(&self, session: &mut Session) -> Result<u64> {
        let mut progress = self.start;
        let result = self.insert_from(session, &mut progress).await;
        result.map_err(|error| self.failure(&error, progress))
    }

    /// Like [`Self::insert`], but Ctrl-C and SIGTERM give an error that says what is stored.
    pub(crate) async fn insert_until_signal(&self, session: &mut Session) -> Result<u64> {
        let mut progress = self.start;
        let result = unless_interrupted(self.insert_from(session, &mut progress)).await;
        result.map_err(|error| self.failure(&error, progress))
    }

    async fn insert_from(&self, session: &mut Session, progress: &mut LoadProgress) -> Result<u64> {
        ensure!(
            self.run.commit_every.is_none() || !session.in_transaction(),
            "--commit-every cannot be used in a transaction"
        );
        if self.rehearsed.is_none() {
            self.print_summary();
        }
        let ending = if self.run.dry_run { PartEnding::Trial } else { PartEnding::Commit };
        let Err(mut error) = self.attempt(session, ending, progress).await else {
            return Ok(self.rehearsed.unwrap_or(progress.inserted));
        };

        // The failed commit has ended the transaction, so only another one can find the line.
        if error.downcast_ref().is_some_and(|CommitFailed(cause)| cause.is_constraint())
            && let Err(found) = self.attempt(session, PartEnding::Diagnosis, progress).await
            && found.to_string().contains("FOREIGN KEY")
        {
            error = found;
        }
        Err(error)
    }

    /// Says what is stored after an error, and how to resume.
    fn failure(&self, error: &anyhow::Error, progress: LoadProgress) -> anyhow::Error {
        let name = &self.file.name;
        let committed = progress.committed.rows;
        match progress.in_doubt {
            Some(PartExtent::Rest) if committed == 0 => anyhow!(
                "{name}: all rows were imported, or none ({error:#}). The commit may still be on \
                 its way, so count the rows after BEGIN IMMEDIATE, which waits for it"
            ),
            Some(PartExtent::Rest) => anyhow!(
                "{name}: the first {committed} rows are stored, or all ({error:#}): go on with \
                 --resume {committed}, which is refused if the import has finished"
            ),
            Some(PartExtent::UpTo(perhaps)) => anyhow!(
                "{name}: the first {committed} rows are stored, or {} ({error:#}): go on with \
                 --resume {committed}, which names the right number if this one is wrong",
                perhaps.rows
            ),
            None if committed == 0 => refusal(name, error),
            None => anyhow!(
                "{name}: {}; the first {committed} rows are stored, so go on with --resume \
                 {committed}",
                advice(error)
            ),
        }
    }

    async fn attempt(
        &self,
        session: &mut Session,
        ending: PartEnding,
        progress: &mut LoadProgress,
    ) -> Result<()> {
        let part = ImportPart::new(&self.table, &self.file.plan.columns, !session.in_transaction());
        let mut attempt = LoadAttempt { load: self, session, part, ending, progress };
        let result = attempt.fill().await;
        attempt.part.undo(attempt.session).await;
        result
    }
}

/// One pass that sends the rows of a file to the cluster.
struct LoadAttempt<'a> {
    load: &'a TableLoad,
    session: &'a mut Session,
    part: ImportPart<'a>,
    ending: PartEnding,
    progress: &'a mut LoadProgress,
}

impl LoadAttempt<'_> {
    /// Leaves the last transaction open, unless it has committed it.
    async fn fill(&mut self) -> Result<()> {
        let is_new = self.load.table.columns.is_empty();
        self.part.begin(self.session, self.progress.inserted == 0).await?;
        // A new table has no constraints to test.
        if is_new && self.ending != PartEnding::Commit {
            return Ok(());
        }

        let (sender, mut batches) = mpsc::channel(4);
        let file = self.load.file.clone();
        let skipped = self.progress.committed.rows;
        let part_rows = self.load.run.commit_every;
        let reader = spawn_blocking(move || file.send(skipped, part_rows, &sender));
        let mut part_end = None;
        while let Some(batch) = batches.recv().await {
            if let Some(end) = part_end {
                if self.ending == PartEnding::Trial {
                    note(format_args!(
                        "note: constraints are tried on {} rows only",
                        self.part.sent
                    ));
                }
                self.finish(PartExtent::UpTo(end)).await?;
                if self.ending != PartEnding::Commit {
                    return Ok(());
                }
                note(format_args!("note: the first {} rows are stored", end.rows));
                self.part.begin(self.session, false).await?;
            }
            self.part.insert(self.session, &batch).await?;
            part_end = batch.end;
        }

        reader.await??;
        self.finish(PartExtent::Rest).await
    }

    /// Prints the notes of a part. Then commits it, or only checks its foreign keys.
    async fn finish(&mut self, extent: PartExtent) -> Result<()> {
        if self.ending != PartEnding::Diagnosis {
            self.load.report(self.part.losses(self.session).await?)?;
        }
        if self.ending != PartEnding::Commit {
            return self.check_references().await;
        }
        self.move_bookmark(extent).await?;

        // Set before the commit, because a signal may cancel the wait for its answer.
        self.progress.in_doubt = Some(extent);
        match self.part.commit(self.session).await {
            Ok(()) => self.progress.in_doubt = None,
            Err(DriverError::OutcomeUnknown { cause }) => bail!(cause),
            Err(error) => {
                self.progress.in_doubt = None;
                bail!(CommitFailed(error));
            }
        }
        self.progress.inserted += self.part.sent;
        if let PartExtent::UpTo(end) = extent {
            self.progress.committed = end;
        }
        Ok(())
    }

    /// Records in the open transaction what its commit will have stored.
    async fn move_bookmark(&mut self, extent: PartExtent) -> Result<()> {
        let table = &self.load.table;
        let obsolete = &self.load.unfinished.obsolete;
        if self.progress.inserted == 0 {
            for old in obsolete {
                bookmark::remove(self.session, table, *old).await?;
            }
        }

        // The last commit of a killed command may have arrived after this one read the bookmark.
        let has_bookmark = self.progress.committed.rows > 0;
        if has_bookmark && !bookmark::remove(self.session, table, self.progress.committed).await? {
            bail!("another command has gone on with this import, or has restarted it");
        }

        match extent {
            PartExtent::UpTo(end) => bookmark::add(self.session, table, end).await,
            PartExtent::Rest if has_bookmark || !obsolete.is_empty() => {
                bookmark::drop_table_if_unused(self.session).await
            }
            PartExtent::Rest => Ok(()),
        }
    }

    /// Fails with the line of a row of this part that the commit would refuse.
    async fn check_references(&mut self) -> Result<()> {
        if !self.load.table.defers_keys {
            return Ok(());
        }
        let broken =
            references::broken(self.session, &self.load.table, &self.load.file.plan.columns)
                .await?;
        if broken.is_empty() {
            return Ok(());
        }

        let file = self.load.file.clone();
        let skipped = self.progress.committed.rows;
        let rows = skipped..skipped + self.part.sent;
        let mut check =
            move |line: u64, row: &[Value]| match broken.iter().find_map(|key| key.fault_of(row)) {
                Some(fault) => Err(anyhow!("line {line}: {fault}")),
                None => Ok(()),
            };
        spawn_blocking(move || file.each_row(rows, &mut check)).await?.map(drop)
    }
}
