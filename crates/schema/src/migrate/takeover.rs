//! Compares the histories of other tools with our files, so that no file runs a second time.
//!
//! *Invariant*: a baseline is suggested only if exactly the files up to it are applied.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest, Sha256};

use super::inherited::Inheritance;
use super::order::Journal;
use super::other_tools::{self, HistoryKey, Row, RowOutcome, ToolHistory};
use super::proof::{Evidence, flyway_checksum};
use super::versions::VersionIndex;
use crate::database::Tx;
use crate::error::Error;
use crate::statement::is_listed;

/// Tables of `quire-events`. An application may create them before its first migration.
const EVENT_TABLES: &str = "ev_log ev_event ev_tag ev_lease ev_checkpoint ev_projection ev_key \
    ev_request ev_instance ev_queue ev_schema";

/// The files that are about to run, in their order.
pub(crate) struct OrderedFiles<'a> {
    pub(crate) versions: VersionIndex<'a>,
    /// SQL of each file, if it has any.
    pub(crate) texts: Vec<Option<&'a str>>,
    pub(crate) journal: &'a Journal,
}

/// The advice in an error, which differs between the gate and `quire migrate`.
pub(crate) struct Advice<'a> {
    /// Returns the option that makes the file at this position the baseline.
    pub(crate) baseline: &'a (dyn Fn(usize) -> String + Sync),
    /// Names the option that ignores the histories.
    pub(crate) ignore_history: &'a str,
}

/// What other tools have done to a database.
#[derive(Default)]
pub(crate) struct Takeover {
    /// Tables of all histories, also of empty ones.
    pub(crate) tables: Vec<String>,
    /// The application's other tables, without those of `quire-events`.
    pub(super) other_tables: Vec<String>,
    /// Tool and table of each history that has rows.
    sources: Vec<String>,
    /// True unless each history ends before the first file.
    pub(super) may_cover_files: bool,
    /// Positions of the applied files.
    applied: BTreeSet<usize>,
    /// The same for each table by itself, with its name.
    applied_by_table: Vec<(String, BTreeSet<usize>)>,
    /// Positions of the applied files that have a row of their own.
    pub(super) listed: BTreeSet<usize>,
    /// Positions of the applied files whose name or checksum a history has.
    identified: BTreeSet<usize>,
    /// Positions of the applied files for which a history has another name or checksum.
    different: BTreeSet<usize>,
    /// Positions of the applied files that were edited since, as their tool allows.
    pub(super) edited: BTreeSet<usize>,
    /// Positions of the files whose SQL has run as a version that no longer has a file, with that
    /// version. Such a file may have been renumbered, or it may repeat the SQL on purpose.
    duplicates: BTreeMap<usize, String>,
    /// A version that has failed, with the position of its file.
    failed: Option<(String, Option<usize>)>,
    /// The newest version of a history, if no file has it. Or else a version 0 that the files lack.
    unknown: Option<String>,
    /// Flyway's checksum of each applied repeatable file.
    repeatable_checksums: BTreeMap<String, String>,
    pub(crate) inherited: Inheritance,
    /// Positions of the files whose numbers another tool has recorded since Quire's first run.
    pub(super) applied_since_takeover: BTreeSet<usize>,
}

impl Takeover {
    /// Reads the histories, except for the table `own`. `since` is the time of Quire's first run.
    pub(crate) async fn read(
        tx: &mut dyn Tx,
        files: &OrderedFiles<'_>,
        own: &str,
        since: Option<i64>,
    ) -> Result<Takeover, Error> {
        let inherited = Inheritance::read(tx, since).await?;
        let mut takeover = Takeover { inherited, ..Takeover::default() };
        for history in other_tools::read(tx).await? {
            if history.table != own {
                takeover.add(&history, files);
            }
        }

        let mut tables = crate::tables::of_application(tx).await?;
        let has_events = tables.iter().any(|table| table == "ev_schema");
        let is_of_events = |table: &str| has_events && is_listed(table, EVENT_TABLES);
        tables.retain(|table| !takeover.tables.contains(table) && !is_of_events(table));
        takeover.other_tables = tables;
        Ok(takeover)
    }

    fn add(&mut self, history: &ToolHistory, files: &OrderedFiles<'_>) {
        let indexes = files.indexes(history);
        // Such a table is a history only if it names one of the files.
        if history.key == HistoryKey::Guess && indexes.iter().all(Option::is_none) {
            return;
        }
        self.tables.push(history.table.clone());
        // Other histories have names or checksums, so they cannot be mistaken for our files'.
        if history.key == HistoryKey::Version && history.evidence == Evidence::Nothing {
            self.applied_since_takeover.extend(self.inherited.compare(history, &indexes, files));
        }
        if !history.rows.is_empty() {
            let table = history.table.escape_debug();
            self.sources.push(format!("{} (table {table})", history.tool));
        }

        self.duplicates.extend(files.duplicates(history, &indexes));
        let is_earlier = history.key == HistoryKey::Version
            && history.rows.iter().all(|row| files.all_come_after(row));
        self.may_cover_files |=
            !history.rows.is_empty() && !is_earlier || !self.duplicates.is_empty();

        let mut applied = BTreeSet::new();
        // An unknown version before a known one is no trouble: projects remove their oldest files.
        let mut unknown = None;
        for (row, index) in history.rows.iter().zip(indexes) {
            match (row.outcome, index) {
                (RowOutcome::Failed, _) => self.failed = Some((row.version.clone(), index)),
                (_, Some(at))
                    if history
                        .evidence
                        .has_pending_changeset(row, files.texts[at].unwrap_or("")) =>
                {
                    self.failed = Some((row.version.clone(), index));
                    self.identified.insert(at);
                    self.listed.insert(at);
                }
                (RowOutcome::Deleted, _) => {}
                (RowOutcome::AppliedRepeatable, _) => {
                    self.repeatable_checksums.insert(row.version.clone(), row.checksum.clone());
                }
                // Flyway's baseline, for example, need not be the version of a file.
                (RowOutcome::AppliedUpTo, None) => match files.versions.below(&row.version) {
                    Some(indexes) => applied.extend(indexes),
                    None => unknown = Some(row.version.clone()),
                },
                (RowOutcome::Applied, None) => unknown = Some(row.version.clone()),
                (outcome, Some(index)) => {
                    applied.insert(index);
                    if outcome == RowOutcome::AppliedUpTo {
                        applied.extend(files.versions.up_to(index));
                    }
                    unknown = None;

                    let text = files.texts[index].filter(|_| outcome == RowOutcome::Applied);
                    let Some(text) = text else { continue };
                    let path = files.versions.path(index);
                    if history.evidence.refutes(row, path, text) {
                        self.different.insert(index);
                        continue;
                    }
                    self.listed.insert(index);
                    if history.evidence.identifies(row, path, text) {
                        self.identified.insert(index);
                    }
                    if history.evidence.shows_edit(row, text) {
                        self.edited.insert(index);
                    }
                }
            }
        }

        self.unknown =
            self.unknown.take().or(unknown).or_else(|| files.unmatched_version_zero(history));
        if history.key == HistoryKey::Drizzle {
            // drizzle never applies a file outside its journal, so such a file is no gap.
            let earlier = 0..applied.last().copied().unwrap_or(0);
            applied
                .extend(earlier.filter(|index| files.journal.omits(files.versions.path(*index))));
        }
        self.applied.extend(&applied);
        if !applied.is_empty() || history.rows.is_empty() {
            self.applied_by_table.push((history.table.clone(), applied));
        }
    }

    /// True when another tool has applied or begun any migration.
    pub(crate) fn has_history(&self) -> bool {
        !self.sources.is_empty()
    }

    /// True when two tables have different files. The project may have changed its tool. But one
    /// table may also belong to another folder, such as that of the seeds.
    pub(super) fn is_ambiguous(&self) -> bool {
        self.applied_by_table.windows(2).any(|two| two[0].1 != two[1].1)
    }

    /// Formats the last applied file of each history table, for a message.
    pub(super) fn show_ends(&self, files: &OrderedFiles<'_>) -> String {
        let show = |(table, applied): &(String, BTreeSet<usize>)| {
            let last = applied.last().map_or("no file", |index| files.versions.path(*index));
            format!("{} ends with {}", table.escape_debug(), last.escape_debug())
        };
        Vec::from_iter(self.applied_by_table.iter().map(show)).join(", and ")
    }

    /// Returns the position of the last file that another tool has applied.
    pub(super) fn last_applied(&self) -> Option<usize> {
        self.applied.last().copied()
    }

    /// Returns the position of the last file that is applied, or that precedes a failed one.
    pub(super) fn last_certain(&self) -> Option<usize> {
        let failed = self.failed.as_ref().and_then(|(_, index)| *index);
        self.last_applied().max(failed.and_then(|index| index.checked_sub(1)))
    }

    /// False when the history ends with a version that no file has.
    pub(super) fn ends_with_known_file(&self) -> bool {
        self.unknown.is_none()
    }

    fn is_applied(&self, index: usize) -> bool {
        self.applied.contains(&index)
    }

    /// True when another tool has applied something else under the number of this file.
    pub(super) fn differs(&self, index: usize) -> bool {
        self.different.contains(&index)
    }

    /// True when another tool has applied this file, as far as its history can tell.
    pub(crate) fn has_applied_same_file(&self, index: usize) -> bool {
        self.is_applied(index) && !self.differs(index)
    }

    /// True when a history has the name or the checksum of this file, and not only its number.
    pub(super) fn identifies(&self, index: usize) -> bool {
        self.identified.contains(&index)
    }

    pub(super) fn has_failed(&self, index: usize) -> bool {
        self.failed.as_ref().is_some_and(|(_, failed)| *failed == Some(index))
    }

    /// True for the files before a failed ("dirty") version, in a history of only that one row.
    pub(super) fn precedes_failed(&self, index: usize) -> bool {
        self.applied.is_empty() && Some(index) <= self.last_certain()
    }

    /// True when Flyway has applied the repeatable file `name` with this text.
    pub(super) fn has_applied_repeatable(&self, name: &str, text: &str) -> bool {
        self.repeatable_checksums.get(name) == Some(&flyway_checksum(text))
    }

    /// Names the first file from the position `first` on that seems pending, but may have run.
    pub(super) fn show_duplicate(&self, files: &OrderedFiles<'_>, first: usize) -> Option<String> {
        let (index, version) = self.duplicates.range(first..).find(|it| !self.is_applied(*it.0))?;
        let name = files.versions.path(*index).escape_debug();
        Some(format!("the SQL of {name} has already run as version {version:?}"))
    }

    pub(super) fn sources(&self) -> String {
        self.sources.join(" and ")
    }

    /// Says which baseline the history implies, or why it implies none. The files before the
    /// position `first` are in our own history.
    pub(super) fn explain(
        &self,
        files: &OrderedFiles<'_>,
        first: usize,
        advice: &Advice<'_>,
    ) -> String {
        let name = |index: usize| files.versions.path(index).escape_debug();
        let baseline = advice.baseline;
        let last = self.last_applied();
        let hole = (first..last.unwrap_or(0)).find(|index| !self.is_applied(*index));

        let different = self.different.range(first..).next();
        let duplicate = self.show_duplicate(files, first);

        let finding = match (&self.failed, &self.unknown, hole, last, different) {
            _ if self.is_ambiguous() => format!(
                "which implies no baseline, because the tables have different files ({}): find out \
                 which table belongs to your files, and give its last version as the baseline",
                self.show_ends(files)
            ),
            (.., Some(index)) => format!(
                "which implies no baseline, because it has another name or checksum than {}: use \
                 the files that the tool has applied, or find out which of yours the database \
                 contains, and give the last as the baseline",
                name(*index)
            ),
            (Some((_, Some(index))), ..) => {
                let undone = match index.checked_sub(1) {
                    Some(before) => format!("pass {}", baseline(before)),
                    None => "run all files".to_owned(),
                };
                format!(
                    "which implies no baseline, because {} has failed or is dirty: complete it by \
                     hand and pass {}, or undo it and {undone}",
                    name(*index),
                    baseline(*index),
                )
            }
            (Some((version, None)), ..) => format!(
                "which implies no baseline, because {version:?} has failed or is dirty: repair it \
                 with that tool"
            ),
            _ if duplicate.is_some() => format!(
                "which implies no baseline, because {}: find out which of your files the database \
                 contains, and give the last as the baseline",
                duplicate.unwrap_or_default()
            ),
            (_, Some(version), ..) => format!(
                "which implies no baseline, because no file has its version {version:?}: use the \
                 folder that has it, or give the last file that the database contains as the \
                 baseline"
            ),
            (_, _, Some(hole), Some(last), _) => format!(
                "which implies no baseline, because {} is applied, but the earlier {} is not: \
                 apply the missing files with that tool, and then pass {}",
                name(last),
                name(hole),
                baseline(last),
            ),
            (.., Some(last), _) => format!(
                "which has applied the files up to {}: pass {} to run only the later ones",
                name(last),
                baseline(last),
            ),
            (.., None, _) => "which has applied none of the numbered files".to_owned(),
        };
        format!(
            "the database has the history of {}, {finding}; but if your files are not that tool's, \
             or were renumbered, that would skip the wrong ones, so instead {}: then the pending \
             files after the baseline run, or all without one",
            self.sources(),
            advice.ignore_history
        )
    }
}

impl OrderedFiles<'_> {
    /// True when all files come after this applied version. A version 0 may be our file 1.
    fn all_come_after(&self, row: &Row) -> bool {
        matches!(row.outcome, RowOutcome::Applied | RowOutcome::AppliedUpTo)
            && self.versions.find("1") != Some(0)
            && self.versions.below(&row.version).is_some_and(|lower| lower.is_empty())
    }

    /// Returns the position of the file of each row.
    fn indexes(&self, history: &ToolHistory) -> Vec<Option<usize>> {
        let rows = history.rows.iter();
        match history.key {
            HistoryKey::Version if history.evidence == Evidence::Prisma => {
                let by_hash = self.hashes();
                rows.map(|row| self.prisma_index(row, &by_hash)).collect()
            }
            HistoryKey::Version => rows.map(|row| self.versions.find(&row.version)).collect(),
            HistoryKey::Guess => rows.map(|row| self.versions.find_path(&row.version)).collect(),
            HistoryKey::Drizzle => {
                let mut by_hash = self.hashes();
                rows.map(|row| self.drizzle_index(row, &mut by_hash)).collect()
            }
        }
    }

    /// Returns each file whose checksum is in a row that matches no file, with that row's version.
    fn duplicates(&self, history: &ToolHistory, indexes: &[Option<usize>]) -> Vec<(usize, String)> {
        let mut lost = BTreeMap::new();
        for (row, index) in history.rows.iter().zip(indexes) {
            if let (RowOutcome::Deleted, _) | (RowOutcome::Applied, None) = (row.outcome, index) {
                lost.insert(&row.checksum, &row.version);
            }
        }
        let duplicate = |(index, text): (usize, &Option<&str>)| {
            let version = *lost.get(&history.evidence.checksum((*text)?)?)?;
            Some((index, version.clone()))
        };
        self.texts.iter().enumerate().filter_map(duplicate).collect()
    }

    /// Returns an applied version 0 if the files begin with 1, as those of a gate must. Each file
    /// may then have a higher number than it has in the history.
    fn unmatched_version_zero(&self, history: &ToolHistory) -> Option<String> {
        let is_zero =
            |row: &&Row| row.outcome == RowOutcome::Applied && row.version.parse() == Ok(0_u64);
        let zero =
            history.rows.iter().find(is_zero).filter(|_| history.key == HistoryKey::Version)?;
        (self.versions.find("1") == Some(0)).then(|| zero.version.clone())
    }

    /// Returns the positions of the files for each SHA-256 of a text, the last position first.
    fn hashes(&self) -> BTreeMap<String, Vec<usize>> {
        let mut by_hash: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (index, text) in self.texts.iter().enumerate().rev() {
            let Some(text) = text else { continue };
            by_hash.entry(hex::encode(Sha256::digest(text.as_bytes()))).or_default().push(index);
        }
        by_hash
    }

    /// A merge may change a migration's timestamp, but not the rest of its name or its checksum.
    fn prisma_index(&self, row: &Row, by_hash: &BTreeMap<String, Vec<usize>>) -> Option<usize> {
        let has_words =
            |index: &usize| !Evidence::Name.refutes(row, self.versions.path(*index), "");
        let renumbered = || by_hash.get(&row.checksum)?.iter().copied().rfind(has_words);
        self.versions.find(&row.version).or_else(renumbered)
    }

    /// The journal comes first, because drizzle lets a project edit an applied file.
    fn drizzle_index(
        &self,
        row: &Row,
        by_hash: &mut BTreeMap<String, Vec<usize>>,
    ) -> Option<usize> {
        let by_hash = by_hash.get_mut(&row.checksum).and_then(Vec::pop);
        let listed = row.version.parse().ok().and_then(|time| self.journal.file_created_at(time));
        listed.and_then(|name| self.versions.find_name(name)).or(by_hash)
    }
}
