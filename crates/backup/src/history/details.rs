//! Finds the SQL and the tables of *notable* commits: schema changes and large ones. It replays the
//! archive into a temporary file, and compares the versions before and after each commit.
//!
//! *Invariant*: no file of an archive stores these details. So an encrypted archive shows them only
//! to the holder of its key, and writing an archive costs nothing for them.

mod schema;
pub(super) mod walk;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Result;
use rusqlite::{Connection, OpenFlags};

use quire_base::codec::Reader;
use quire_store::pages::{ChangedPage, PageNo};

use super::rebuild::{RebuiltFile, is_damage, is_outdated, rebuild};
use super::segment::{self, DeltaRecord};
use super::summary::{HistoryReport, NotableCommit};
use super::timeline::{Timeline, TimelineFile};
use crate::encryption::{Identities, KeyError};
use crate::file::read_header;
use schema::SchemaRows;

/// Default limit of the backups and segments that are replayed for details.
pub const REPLAYED_BYTES_MAX: u64 = 256 << 20;

/// Finding the tables reads the whole database, so it is skipped for smaller schema changes.
const LARGE_PAGES_MIN: u32 = 16;

const TABLES_MAX: usize = 20;

#[derive(Debug, thiserror::Error)]
#[error("that takes a long replay, which `quire history --full` makes")]
struct ReplayTooLong;

/// The notable commits that are replayed from the same backup.
struct ReplayGroup<'a> {
    timeline: &'a Timeline,
    backup: &'a TimelineFile,
    /// For each version, its index in the report.
    wanted: BTreeMap<u64, usize>,
}

/// Adds details to the commits of `timelines`, the newest first, until `bytes_max` are replayed.
/// The report gets a note for what is left out. This blocks its thread while it uses the file.
pub async fn add_details(
    report: &mut HistoryReport,
    timelines: &[Timeline],
    keys: &Identities,
    directory: &Path,
    bytes_max: u64,
) {
    let mut bytes_left = bytes_max;
    for replay in plan(report, timelines) {
        let Err(error) = replay.run(report, keys, directory, &mut bytes_left).await else {
            continue;
        };
        // The report lists versions as restorable that may need a damaged file.
        if is_of_damaged_file(&error) {
            report.add_fault(format!("{error:#}"));
            continue;
        }

        let why = if !error.is::<KeyError>() {
            format!("{error:#}")
        } else if keys.is_empty() {
            "the archive is encrypted, so give its key to `quire history --identity`".to_owned()
        } else {
            "they are encrypted for another key".to_owned()
        };
        report.add_note(format!("SQL and tables of some commits are not shown: {why}"));
    }
}

/// SQLite's errors do not count: a sound archive may hold a database that SQLite cannot read.
fn is_of_damaged_file(error: &anyhow::Error) -> bool {
    let is_of_details = error.is::<ReplayTooLong>() || error.is::<rusqlite::Error>();
    is_damage(error) && !is_outdated(error) && !is_of_details
}

/// Groups the commits by the last backup before them. The group of the newest commit comes first.
fn plan<'a>(report: &mut HistoryReport, timelines: &'a [Timeline]) -> Vec<ReplayGroup<'a>> {
    let mut replays: Vec<ReplayGroup<'a>> = Vec::new();
    let mut lacks_backup = false;
    for (index, notable) in report.commits.iter().enumerate().rev() {
        let version = notable.commit.version;
        let Some(timeline) = timelines.iter().find(|timeline| timeline.name == notable.timeline)
        else {
            continue;
        };
        let backup = timeline.backups().rev().find(|it| it.to < version);
        let Some(backup) = backup.filter(|it| timeline.chain(it.to, version).1 == version) else {
            lacks_backup = true;
            continue;
        };
        if let Some(replay) = replays.iter_mut().find(|it| std::ptr::eq(it.backup, backup)) {
            replay.wanted.insert(version, index);
        } else {
            replays.push(ReplayGroup {
                timeline,
                backup,
                wanted: BTreeMap::from([(version, index)]),
            });
        }
    }
    if lacks_backup {
        let why = "the versions before them have expired or are missing";
        report.add_note(format!("SQL and tables of some commits are not shown: {why}"));
    }
    replays
}

impl ReplayGroup<'_> {
    async fn run(
        &self,
        report: &mut HistoryReport,
        keys: &Identities,
        directory: &Path,
        bytes_left: &mut u64,
    ) -> Result<()> {
        let last = self.wanted.keys().next_back().copied().unwrap_or(0);
        let (segments, _) = self.timeline.chain(self.backup.to, last);

        let bytes = database_bytes(self.backup).await? + file_bytes(&segments);
        *bytes_left = bytes_left.checked_sub(bytes).ok_or(ReplayTooLong)?;

        let mut rebuilt = rebuild(self.timeline, self.backup.to, keys, directory).await?;
        for fault in rebuilt.faults.drain(..) {
            report.add_fault(fault);
        }

        let commits = &mut report.commits;
        let mut open: Option<OpenCommit> = None;
        for TimelineFile { file, to } in segments {
            let mut each = |_: &segment::SegmentHead, record: DeltaRecord<'_>| {
                let version = record.header.base_version + 1;
                // A segment may begin before the backup, and end in another timeline.
                if version <= rebuilt.version || version > last.min(*to) {
                    return Ok(());
                }
                let Some(notable) = self.wanted.get(&version).and_then(|at| commits.get_mut(*at))
                else {
                    return rebuilt.apply(&record, &file.path);
                };

                let mut commit = match open.take() {
                    Some(commit) => commit,
                    None => OpenCommit::begin(notable, &mut rebuilt)?,
                };
                rebuilt.apply(&record, &file.path)?;
                add_pages(&mut commit.pages, &record)?;
                if record.is_last {
                    commit.describe(notable, &mut rebuilt)?;
                } else {
                    open = Some(commit);
                }
                Ok(())
            };
            segment::read(&file.path, file.bytes, keys, &mut each).await?;
        }
        Ok(())
    }
}

async fn database_bytes(backup: &TimelineFile) -> Result<u64> {
    Ok(read_header(&backup.file.path, backup.file.bytes).await?.bytes())
}

fn file_bytes(segments: &[&TimelineFile]) -> u64 {
    segments.iter().map(|it| it.file.bytes).sum()
}

fn add_pages(pages: &mut BTreeSet<PageNo>, record: &DeltaRecord<'_>) -> Result<()> {
    let mut reader = Reader::new(record.pages);
    while !reader.is_empty() {
        pages.insert(ChangedPage::decode(&mut reader)?.number);
    }
    Ok(())
}

/// A notable commit of which some records are applied.
struct OpenCommit {
    /// Only for a change of the schema.
    schema_before: Option<SchemaRows>,
    pages: BTreeSet<PageNo>,
}

impl OpenCommit {
    fn begin(notable: &NotableCommit, rebuilt: &mut RebuiltFile) -> Result<OpenCommit> {
        let mut schema_before = None;
        if notable.commit.changes_schema {
            schema_before = Some(SchemaRows::read(&connect(rebuilt)?)?);
        }
        Ok(OpenCommit { schema_before, pages: BTreeSet::new() })
    }

    fn describe(self, notable: &mut NotableCommit, rebuilt: &mut RebuiltFile) -> Result<()> {
        let connection = connect(rebuilt)?;
        if let Some(before) = &self.schema_before {
            let statements = before.statements_to(&SchemaRows::read(&connection)?, &self.pages);
            notable.sql = Some(schema::join(&statements));
            if !statements.is_empty() && notable.commit.pages < LARGE_PAGES_MIN {
                return Ok(());
            }
        }

        let mut tables = tables_with(&connection, &self.pages)?;
        if tables.len() > TABLES_MAX {
            let more = tables.split_off(TABLES_MAX).len();
            tables.push(format!("and {more} more"));
        }
        notable.tables = Some(tables);
        Ok(())
    }
}

/// Opens the version that the replay has reached.
fn connect(rebuilt: &mut RebuiltFile) -> Result<Connection> {
    rebuilt.flush()?;
    rebuilt.file.as_file().set_len(u64::from(rebuilt.pages) * u64::from(rebuilt.page_size))?;
    Ok(Connection::open_with_flags(rebuilt.file.path(), OpenFlags::SQLITE_OPEN_READ_ONLY)?)
}

/// Returns the tables that own any of `pages`, themselves or by an index. A table that has lost all
/// its rows is among them, because its root page has changed.
fn tables_with(connection: &Connection, pages: &BTreeSet<PageNo>) -> Result<Vec<String>> {
    // The database may have a table of its own with the name `dbstat`.
    connection.execute_batch("CREATE VIRTUAL TABLE temp.pages USING dbstat(main)")?;
    let mut owners = connection.prepare(
        "SELECT page.pageno, object.tbl_name
         FROM temp.pages page CROSS JOIN main.sqlite_schema object ON object.name = page.name
         WHERE object.type IN ('table', 'index')",
    )?;

    let mut counts = BTreeMap::<String, usize>::new();
    let mut rows = owners.query([])?;
    while let Some(row) = rows.next()? {
        if pages.contains(&row.get(0)?) {
            *counts.entry(row.get(1)?).or_default() += 1;
        }
    }

    let mut tables = Vec::from_iter(counts);
    // SQLite and Quire keep their own records in the same commit.
    tables.retain(|(name, _)| !name.starts_with("sqlite_") && !name.starts_with("_quire_"));
    tables.sort_by_key(|(_, count)| Reverse(*count));
    Ok(tables.into_iter().map(|(name, _)| name).collect())
}
