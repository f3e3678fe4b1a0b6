//! A *walk* replays consecutive commits, and opens the database before and after each in SQLite.
//!
//! *Invariant*: between two commits, both temporary files hold the same version.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use rusqlite::{Connection, OpenFlags};
use tempfile::NamedTempFile;

use quire_base::sqlite_file::SCHEMA_COOKIE;
use quire_store::pages::PageNo;

use super::schema::{self, SchemaRows};
use super::{REPLAYED_BYTES_MAX, add_pages, connect, database_bytes, file_bytes, tables_with};
use crate::encryption::Identities;
use crate::history::rebuild::{RebuiltFile, rebuild};
use crate::history::segment::{self, DeltaRecord};
use crate::history::summary::spans;
use crate::history::timeline::{Timeline, TimelineFile};

/// Each step reads the whole database, so a walk through a large one has fewer steps.
const WALKED_BYTES_MAX: u64 = 64 << 20;

/// One commit of a walk.
pub struct WalkStep {
    pub version: u64,
    pub time_ms: u64,
    pub pages: usize,
    /// Has the version after the commit as `main`, and the one before it as `earlier`.
    pub connection: Connection,
    /// Statements that lead from the earlier schema to the new one, if the two differ.
    pub sql: Option<String>,
    /// The tables of `main` in which a page has changed.
    pub tables: Vec<String>,
}

/// Returns the last version of the first segment that reaches the time `ms`.
pub fn version_near(timelines: &[Timeline], ms: u64) -> Option<u64> {
    let segments = timelines.iter().flat_map(Timeline::segments);
    segments.filter(|it| it.file.name.latest_ms >= ms).map(|it| it.to).min()
}

/// The commits after the version `from`, up to the version `to`.
pub struct Walk<'a> {
    timeline: &'a Timeline,
    from: u64,
    to: u64,
    /// The version of the backup that the replay begins with.
    earliest: u64,
    /// If set, only the commits that may have changed this table are visited.
    table: Option<&'a str>,
}

impl<'a> Walk<'a> {
    /// Returns the newest commit up to the version `until` that a walk can show.
    pub fn newest(timelines: &[Timeline], until: u64) -> Option<u64> {
        let all = timelines.iter().flat_map(spans);
        let ends = all.map(|span| (span.first_version, span.last_version.min(until)));
        ends.filter(|(first, last)| first < last).map(|(_, last)| last).max()
    }

    /// Plans a walk of at most `steps_max` commits, which ends with the version `to`.
    pub async fn plan(timelines: &'a [Timeline], to: u64, steps_max: u64) -> Result<Walk<'a>> {
        ensure!(
            timelines.iter().all(|timeline| !timeline.is_forked),
            "the archive has several histories of this database, which `quire history` lists"
        );
        let mut starts = timelines.iter().filter_map(|timeline| {
            let backup = timeline.backups().rev().find(|backup| backup.to < to)?;
            let (segments, reached) = timeline.chain(backup.to, to);
            (reached == to).then_some((timeline, backup, segments))
        });
        let missing = || format!("the archive lacks version {to}, or the one before it");
        let (timeline, backup, segments) = starts.next().with_context(missing)?;
        ensure!(starts.next().is_none(), "several timelines of the archive have a version {to}");

        ensure!(
            segments.iter().chain([&backup]).all(|piece| !piece.file.name.is_encrypted),
            "the archive is encrypted, and no member has its key"
        );
        let bytes = database_bytes(backup).await? + file_bytes(&segments);
        ensure!(
            bytes <= REPLAYED_BYTES_MAX,
            "the leader replays at most {} MiB of an archive",
            REPLAYED_BYTES_MAX >> 20
        );

        let steps = (WALKED_BYTES_MAX / bytes.max(1)).min(steps_max).max(1);
        Ok(Walk {
            timeline,
            from: to.saturating_sub(steps).max(backup.to),
            to,
            earliest: backup.to,
            table: None,
        })
    }

    /// Leaves out the commits that have not touched `table`. These cost little, so the caller can
    /// give the walk another `length`.
    pub fn of_table(self, table: &'a str, length: Option<u64>) -> Walk<'a> {
        let from =
            length.map_or(self.from, |length| self.to.saturating_sub(length).max(self.earliest));
        Walk { from, table: Some(table), ..self }
    }

    /// Returns the version before the first commit.
    pub fn start(&self) -> u64 {
        self.from
    }

    /// Gives each commit to `visit`, the oldest first. This blocks its thread.
    pub async fn run(
        &self,
        directory: &Path,
        visit: &mut dyn FnMut(WalkStep) -> Result<()>,
    ) -> Result<()> {
        let keys = Identities::default();
        let mut rebuilt = rebuild(self.timeline, self.from, &keys, directory).await?;
        let earlier = tempfile::Builder::new().prefix(".quire-").tempfile_in(directory)?;
        std::fs::copy(rebuilt.file.path(), earlier.path())?;

        let mut pages = BTreeSet::new();
        let mut watched =
            self.table.map(|name| WatchedTable::at(&mut rebuilt, name)).transpose()?;
        let (segments, _) = self.timeline.chain(self.from, self.to);
        for TimelineFile { file, to } in segments {
            let mut each = |_: &segment::SegmentHead, record: DeltaRecord<'_>| {
                if !(rebuilt.version..self.to.min(*to)).contains(&record.header.base_version) {
                    return Ok(());
                }
                rebuilt.apply(&record, &file.path)?;
                add_pages(&mut pages, &record)?;
                if record.is_last {
                    let touched = watched.as_mut().map(|it| it.advance(&mut rebuilt, &pages));
                    if touched.transpose()?.unwrap_or(true) {
                        visit(describe(&mut rebuilt, &earlier, &pages)?)?;
                    }
                    copy_pages(&rebuilt, &earlier, &pages)?;
                    pages.clear();
                }
                Ok(())
            };
            segment::read(&file.path, file.bytes, &keys, &mut each).await?;
        }

        // The caller may write these rows back, so the pages must have the leader's digest.
        ensure!(rebuilt.version == self.to, "the archive lacks version {}", rebuilt.version + 1);
        rebuilt.finish()
    }
}

/// The pages of one table. A commit that changes its rows changes one of these, even if it only
/// adds a child page.
struct WatchedTable<'a> {
    name: &'a str,
    pages: BTreeSet<PageNo>,
    schema_cookie: [u8; 4],
}

impl<'a> WatchedTable<'a> {
    fn at(rebuilt: &mut RebuiltFile, name: &'a str) -> Result<WatchedTable<'a>> {
        let connection = connect(rebuilt)?;
        connection.execute_batch("CREATE VIRTUAL TABLE temp.pages USING dbstat(main)")?;
        let mut select = connection.prepare(
            "SELECT pageno FROM temp.pages WHERE name =
               (SELECT name FROM main.sqlite_schema WHERE type = 'table' AND name = ? COLLATE NOCASE)",
        )?;
        let pages = select.query_map([name], |row| row.get(0))?.collect::<Result<_, _>>()?;
        Ok(WatchedTable { name, pages, schema_cookie: schema_cookie(rebuilt)? })
    }

    /// Moves on to the next commit. Returns true if that may have changed the table.
    fn advance(&mut self, rebuilt: &mut RebuiltFile, changed: &BTreeSet<PageNo>) -> Result<bool> {
        let has_same_schema = schema_cookie(rebuilt)? == self.schema_cookie;
        if has_same_schema && self.pages.is_disjoint(changed) {
            return Ok(false);
        }
        *self = WatchedTable::at(rebuilt, self.name)?;
        Ok(true)
    }
}

/// Returns the field of SQLite's header that counts the changes of the schema.
fn schema_cookie(rebuilt: &mut RebuiltFile) -> Result<[u8; 4]> {
    let mut cookie = [0; 4];
    rebuilt.flush()?;
    if rebuilt.pages > 0 {
        rebuilt.file.as_file().read_exact_at(&mut cookie, SCHEMA_COOKIE.start as u64)?;
    }
    Ok(cookie)
}

fn describe(
    rebuilt: &mut RebuiltFile,
    earlier: &NamedTempFile,
    pages: &BTreeSet<PageNo>,
) -> Result<WalkStep> {
    let connection = connect(rebuilt)?;
    let tables = tables_with(&connection, pages)?;

    let before = Connection::open_with_flags(earlier.path(), OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    let sql = sql_between(&before, &connection, pages)?;

    let path = earlier.path().to_str().context("the path of TMPDIR is not UTF-8")?;
    connection.execute("ATTACH ? AS earlier", [path])?;
    Ok(WalkStep {
        version: rebuilt.version,
        time_ms: rebuilt.time_ms,
        pages: pages.len(),
        connection,
        sql,
        tables,
    })
}

/// Returns the SQL for all that a commit has changed beside rows.
fn sql_between(
    before: &Connection,
    after: &Connection,
    pages: &BTreeSet<PageNo>,
) -> Result<Option<String>> {
    let new_value = |pragma: &str| {
        let read =
            |of: &Connection| of.pragma_query_value(None, pragma, |row| row.get::<_, i64>(0));
        let value = read(after)?;
        anyhow::Ok((value != read(before)?).then_some(value))
    };

    let mut statements = Vec::new();
    let mut is_rewritten = false;
    if new_value("schema_version")?.is_some() {
        let old = SchemaRows::read(before)?;
        let new = SchemaRows::read(after)?;
        is_rewritten = old.statements_to(&new, pages).is_empty();
        statements = old.without_reserved().statements_to(&new.without_reserved(), pages);
    }
    // A table that is dropped or renamed loses its counter too.
    if statements.is_empty() {
        statements = lowered_counters(before, after)?;
    }
    for pragma in ["user_version", "application_id"] {
        statements.extend(new_value(pragma)?.map(|value| format!("PRAGMA {pragma} = {value}")));
    }
    Ok((is_rewritten || !statements.is_empty()).then(|| schema::join(&statements)))
}

/// Returns the SQL for each AUTOINCREMENT counter that was set back. No row shows that.
fn lowered_counters(before: &Connection, after: &Connection) -> Result<Vec<String>> {
    let new_counters = counters(after)?;
    let mut statements = Vec::new();
    for (name, old) in counters(before)? {
        match new_counters.get(&name) {
            None => statements.push(format!("DELETE FROM sqlite_sequence WHERE name = {name}")),
            Some(new) if *new < old => {
                statements
                    .push(format!("UPDATE sqlite_sequence SET seq = {new} WHERE name = {name}"));
            }
            Some(_) => {}
        }
    }
    Ok(statements)
}

/// Returns the AUTOINCREMENT counters, by the quoted names of their tables.
fn counters(connection: &Connection) -> Result<BTreeMap<String, i64>> {
    if !connection
        .prepare("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'")?
        .exists([])?
    {
        return Ok(BTreeMap::new());
    }
    let mut all = connection.prepare(
        "SELECT quote(name), CAST(seq AS INTEGER) FROM sqlite_sequence WHERE seq NOT NULL",
    )?;
    Ok(all.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?.collect::<Result<_, _>>()?)
}

/// Brings `earlier` to the version of `rebuilt`, from which it differs in `pages`.
fn copy_pages(
    rebuilt: &RebuiltFile,
    earlier: &NamedTempFile,
    pages: &BTreeSet<PageNo>,
) -> Result<()> {
    let mut page = vec![0; rebuilt.page_size as usize];
    for number in pages {
        let offset = rebuilt.offset(*number);
        rebuilt.file.as_file().read_exact_at(&mut page, offset)?;
        earlier.as_file().write_all_at(&page, offset)?;
    }
    Ok(earlier.as_file().set_len(rebuilt.file.as_file().metadata()?.len())?)
}
