//! Decides which files a run records, and which it runs, before any of them runs.
//!
//! *Invariant*: an applied file is only compared with its history row. No other check refuses it.

use super::Migration;
use super::baseline::PlannedRun;
use super::departures;
use super::folder::{File, Folder};
use super::history::{self, FolderComparison, State};
use super::number::{self, FileNumber};
use super::order;
use super::takeover::{Advice, OrderedFiles, Takeover};
use super::untracked::{self, UntrackedFile};
use crate::database::Tx;
use crate::error::Error;
use crate::sections::Sections;

pub(super) struct RunPlan<'a> {
    pub(super) pending: Vec<PendingFile<'a>>,
    /// True when the database has tables, and nothing says which files have made them.
    pub(super) lacks_history: bool,
    pub(super) warnings: Vec<String>,
}

pub(super) struct PendingFile<'a> {
    pub(super) file: &'a File,
    /// The database already contains the file, so it is only recorded.
    pub(super) is_baseline: bool,
}

impl<'a> RunPlan<'a> {
    pub(super) async fn make(tx: &mut dyn Tx, run: &Migration<'a>) -> Result<RunPlan<'a>, Error> {
        let folder = run.folder;
        let applied = history::read(tx).await?;
        let is_first_run = applied.is_empty();
        let comparison = FolderComparison::of(folder, applied);
        if comparison.is_ahead_of(folder) {
            return RunPlan::for_newer_database(folder, &comparison);
        }
        let mut others = OtherTools::read(tx, folder, &comparison).await?;

        // An empty database gets all files, so that one command line serves old and new ones.
        let has_content = !is_first_run || others.takeover.has_content();
        let baseline = run.baseline.filter(|_| has_content);

        // A file in another language is checked below, because the baseline may cover it.
        let is_settled = |entry: &&history::FileStatus| !matches!(entry.state, State::NotSql);
        for entry in comparison.missing.iter().chain(comparison.files.iter().filter(is_settled)) {
            entry.check(folder)?;
        }
        let mut warnings = Vec::new();
        if !run.ignores_history {
            others.exclude_late_merged_files(&comparison);
            warnings.extend(others.check_run(baseline, is_first_run)?);
            if let Some(baseline) = baseline.filter(|_| is_first_run) {
                others.check_order(baseline)?;
            }
        }

        let mut checked = Vec::new();
        let mut pending = Vec::new();
        for (index, (file, entry)) in folder.all().zip(&comparison.files).enumerate() {
            let is_baseline = match (&file.number, &file.text) {
                (None, Some(text)) => {
                    let is_taken_over = baseline.is_some() && entry.applied_at.is_none();
                    let is_repeated =
                        |text: &str| others.takeover.has_applied_repeatable(&file.name, text);
                    is_taken_over && (is_repeated(&folder.fill(file, text)) || is_repeated(text))
                }
                _ => Some(index) <= baseline && others.pending.binary_search(&index).is_ok(),
            };
            if !is_baseline {
                entry.check(folder)?;
            }
            if entry.state == State::Applied {
                continue;
            }
            if !is_baseline && !file.is_as_written {
                checked.push(file);
                if let Some(objection) = &file.objection {
                    return Err(Error::other(format!("{} {objection}", file.name.escape_debug())));
                }
            }
            pending.push(PendingFile { file, is_baseline });
        }

        order::check_shared_numbers(folder, &checked)?;
        let is_done = |index: &usize| {
            comparison.files[*index].applied_at.is_some() || Some(*index) <= baseline
        };
        let done = (0..folder.files.len()).rfind(is_done).map(|index| &folder.files[index]);
        departures::check(folder, &checked, done, others.takeover.has_history())?;

        let lacks_history = is_first_run && has_content && baseline.is_none();
        if lacks_history && !run.ignores_history {
            if run.needs_history {
                return Err(Error::other(
                    "the database has tables, but no history of migrations: name the last file that \
                     it contains with --baseline, or pass --ignore-history to run all files",
                ));
            }
            if !others.takeover.has_history() {
                check_untracked(tx, &pending).await?;
            }
        }

        others.takeover.inherited.write(tx, run.ignores_history).await?;
        warnings.extend(warn_of_order(&pending).filter(|_| folder.is_reordered));
        warnings.extend(warn_of_directories(&pending));
        Ok(RunPlan { pending, lacks_history, warnings })
    }

    /// Runs nothing: the folder's repeatable files would replace those of the newer release.
    fn for_newer_database(
        folder: &Folder,
        comparison: &FolderComparison,
    ) -> Result<RunPlan<'a>, Error> {
        if !folder.options.allows_newer {
            comparison.missing.iter().try_for_each(|entry| entry.check(folder)).map_err(
                |error| {
                    Error::other(format!(
                        "{error}. To roll back to an older folder, pass --allow-newer"
                    ))
                },
            )?;
        }
        Ok(RunPlan { pending: Vec::new(), lacks_history: false, warnings: Vec::new() })
    }
}

/// The histories of other tools, compared with a folder.
pub(super) struct OtherTools<'a> {
    folder: &'a Folder,
    files: OrderedFiles<'a>,
    takeover: Takeover,
    /// Positions of the numbered files that our own history lacks.
    pending: Vec<usize>,
}

impl<'a> OtherTools<'a> {
    pub(super) async fn read(
        tx: &mut dyn Tx,
        folder: &'a Folder,
        comparison: &FolderComparison,
    ) -> Result<OtherTools<'a>, Error> {
        let texts = folder.files.iter().map(|file| file.text.as_deref()).collect();
        let files = OrderedFiles { versions: folder.versions(), texts, journal: &folder.journal };
        let since = history::first_run(tx).await?;
        let takeover = Takeover::read(tx, &files, "quire_migrations", since).await?;
        let is_pending = |index: &usize| comparison.files[*index].applied_at.is_none();
        let pending = (0..folder.files.len()).filter(is_pending).collect();
        Ok(OtherTools { folder, files, takeover, pending })
    }

    /// `--baseline` may stay in a deploy script. It must not cover a file that was merged later,
    /// with a lower or a used number, unless the other tool has applied that very file.
    fn exclude_late_merged_files(&mut self, comparison: &FolderComparison) {
        let files = &self.folder.files;
        self.pending.retain(|&index| {
            let is_number_used = files.iter().zip(&comparison.files).any(|(other, entry)| {
                entry.applied_at.is_some() && other.number == files[index].number
            });
            if is_number_used {
                return self.takeover.identifies(index);
            }
            comparison.files[index].state != State::OutOfOrder
                || self.takeover.listed.contains(&index)
        });
    }

    /// Refuses a baseline that covers other files by date than by number, unless a history shows
    /// which of them the database contains.
    fn check_order(&self, baseline: usize) -> Result<(), Error> {
        let is_proven =
            self.takeover.ends_with_known_file() && self.takeover.has_applied_same_file(baseline);
        if !self.folder.is_reordered || is_proven {
            return Ok(());
        }

        let by_number = self.files.versions.up_to(baseline);
        let is_disputed =
            |index: &&usize| (**index <= baseline) != by_number.binary_search(index).is_ok();
        let Some(index) = self.pending.iter().find(is_disputed) else { return Ok(()) };
        Err(Error::other(format!(
            "whether the baseline covers {} depends on the order of the files: if they were \
             applied by their plain numbers, as by most tools and by Quire 0.15, pass \
             --numeric-order; if they were applied by their dates, add --ignore-history",
            self.files.versions.path(*index).escape_debug()
        )))
    }

    /// See [`Takeover::check_run`].
    pub(super) fn check_run(
        &self,
        baseline: Option<usize>,
        is_first_run: bool,
    ) -> Result<Option<String>, Error> {
        let advice = Advice {
            baseline: &|index| format!("--baseline {}", self.files.versions.baseline(index)),
            ignore_history: "add --ignore-history",
        };
        let is_as_written = |index: &usize| self.folder.files[*index].is_as_written;
        let as_written = self.pending.iter().copied().filter(is_as_written).collect();
        let start =
            PlannedRun { pending: self.pending.clone(), is_first_run, baseline, as_written };
        let checked = self.takeover.check_run(&self.files, &start, &advice);
        let hint =
            "if the dates of different widths were applied as plain numbers, pass --numeric-order";
        match checked {
            Err(error) if self.folder.is_reordered => Err(Error::other(format!("{error}; {hint}"))),
            checked => checked,
        }
    }
}

async fn check_untracked(tx: &mut dyn Tx, pending: &[PendingFile<'_>]) -> Result<(), Error> {
    let files = pending.iter().map(|it| it.file);
    let up =
        |file: &File| Sections::of(&file.name, file.text.as_deref().unwrap_or(""), file.down).up;
    let ups: Vec<String> = files.clone().map(up).collect();
    let files: Vec<UntrackedFile<'_>> = files
        .zip(&ups)
        .map(|(file, sql)| UntrackedFile {
            name: &file.name,
            sql,
            is_as_written: file.is_as_written,
        })
        .collect();
    untracked::check(tx, &files, "--baseline").await
}

/// Names two files that most other tools would run in the opposite order.
fn warn_of_order(pending: &[PendingFile<'_>]) -> Option<String> {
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

/// Names two files of Flyway that run against the order of their numbered directories.
fn warn_of_directories(pending: &[PendingFile<'_>]) -> Option<String> {
    let mut runs = Vec::new();
    for PendingFile { file, is_baseline } in pending {
        let directory =
            file.name.split_once('/').and_then(|(directory, _)| FileNumber::of(directory));
        if let Some(directory) = directory.filter(|_| !is_baseline && number::is_flyway(&file.name))
        {
            runs.push((directory, file.name.escape_debug()));
        }
    }

    let pair = runs.windows(2).find(|pair| pair[0].0 > pair[1].0)?;
    Some(format!(
        "by its version, {} runs before {}, as in Flyway; Quire 0.15 went by the directories",
        pair[0].1, pair[1].1
    ))
}
