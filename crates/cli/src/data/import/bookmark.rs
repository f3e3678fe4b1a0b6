//! Stores the progress of an import with `--commit-every` in the database, for `--resume`.
//!
//! *Invariant*: a bookmark changes in the transaction that stores its rows. So it is right however
//! the command has ended, and an import resumes only at a bookmark that matches the file.

use anyhow::{Result, anyhow, bail, ensure};

use quire_base::sql::lexer::quoted;
use quire_client::{DriverError, Session, Value, params};

use super::report::LoadArgs;
use super::table::ClusterTable;
use crate::data::files::column::Column;
use crate::data::files::remarks::{self, FileFinding};

const DEFINITION: &str = "quire_imports(target TEXT NOT NULL COLLATE NOCASE, \
                          stored INTEGER NOT NULL, checksum INTEGER NOT NULL, \
                          PRIMARY KEY(target, stored, checksum)";

/// Marks `quire_imports` as created by an import. If an operator has created it, it is not dropped.
const TEMPORARY: &str = "/* dropped when it is empty */";

const SCHEMA: &str = "SELECT sql FROM main.sqlite_schema WHERE name = 'quire_imports'";

/// Most bookmarks of one table that are read.
const BOOKMARKS_MAX: i64 = 1000;

/// Most columns that `check_last_row` compares. SQLite limits the depth of an expression.
const COMPARED_MAX: usize = 100;

/// A position in a file: the number of rows before it, and the checksum of their values.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Bookmark {
    pub rows: u64,
    checksum: u32,
}

/// Computes the bookmark after each row of a file.
#[derive(Default)]
pub(super) struct RowHasher {
    rows: u64,
    crc: flate2::Crc,
    bytes: Vec<u8>,
}

impl RowHasher {
    pub(super) fn add(&mut self, columns: &[Column], row: &[Value]) {
        self.bytes.clear();
        let mut put = |tag: u8, bytes: &[u8]| {
            self.bytes.push(tag);
            self.bytes.extend((bytes.len() as u64).to_le_bytes());
            self.bytes.extend(bytes);
        };

        // Fixing a later JSON row may add a column or a default, which must not change this row's
        // checksum. So NULLs, and the presence flags of columns with defaults, are skipped.
        let values = row.iter().filter(|value| !matches!(value, Value::Boolean(_)));
        for (column, value) in columns.iter().zip(values) {
            match value {
                Value::Integer(integer) => put(b'i', &integer.to_le_bytes()),
                Value::Float(float) => put(b'f', &float.to_le_bytes()),
                Value::Text(text) => put(b't', text.as_bytes()),
                Value::Blob(blob) => put(b'b', blob),
                _ => continue,
            }
            put(b'c', column.name.as_bytes());
        }

        self.bytes.push(b'\n');
        self.crc.update(&self.bytes);
        self.rows += 1;
    }

    pub(super) fn bookmark(&self) -> Bookmark {
        Bookmark { rows: self.rows, checksum: self.crc.sum() }
    }
}

/// The imports into one table that have not finished.
#[derive(Default)]
pub(super) struct UnfinishedImports {
    pub bookmarks: Vec<Bookmark>,
    /// The bookmarks that this import removes, because their rows are gone or the user says so.
    pub obsolete: Vec<Bookmark>,
    /// Number of rows in the table, counted only up to the largest bookmark.
    table_rows: u64,
}

impl UnfinishedImports {
    pub(super) async fn read(
        session: &mut Session,
        table: &ClusterTable,
        run: LoadArgs,
    ) -> Result<Self> {
        const BOOKMARKS: &str = "SELECT stored, checksum FROM main.quire_imports WHERE target = ?
            ORDER BY stored DESC LIMIT ?";
        if session.query(SCHEMA, params![]).await?.rows.is_empty() {
            return Ok(UnfinishedImports::default());
        }

        let found: Vec<(i64, i64)> =
            session.query_as(BOOKMARKS, params![&*table.name, BOOKMARKS_MAX]).await?;
        let mut bookmarks = Vec::new();
        for (rows, checksum) in found {
            bookmarks.push(Bookmark { rows: rows.try_into()?, checksum: checksum.try_into()? });
        }

        let mut table_rows = 0;
        if let Some(largest) = bookmarks.first()
            && !table.columns.is_empty()
        {
            let rows = format!("SELECT 1 FROM {} LIMIT {}", table.quoted, largest.rows);
            let count = format!("SELECT count(*) FROM ({rows})");
            let counts: Vec<i64> = session.query_as(&count, params![]).await?;
            table_rows = counts.first().map_or(0, |count| count.unsigned_abs());
        }

        // A trigger may have put the rows elsewhere.
        let is_emptied = table_rows == 0 && !table.may_drop_rows;
        if is_emptied || run.restart {
            return Ok(UnfinishedImports { obsolete: bookmarks, ..UnfinishedImports::default() });
        }
        Ok(UnfinishedImports { bookmarks, obsolete: Vec::new(), table_rows })
    }

    /// Returns the position at which the import begins, and perhaps a refusal. Fails if rows would
    /// be stored twice or left out. `fitting` has the bookmarks that the file's first rows match.
    pub(super) fn start(
        &self,
        table: &ClusterTable,
        resume: u64,
        fitting: &[Bookmark],
    ) -> Result<(Bookmark, Option<FileFinding>)> {
        let name = &table.name;
        if let Some(&start) = fitting.iter().find(|bookmark| bookmark.rows == resume) {
            let has_lost_rows = self.table_rows < resume && !table.may_drop_rows;
            let detail = format!("{} of {resume}", self.table_rows);
            return Ok((
                start,
                has_lost_rows.then(|| FileFinding::new(remarks::MISSING_ROWS, &detail)),
            ));
        }
        if let Some(Bookmark { rows, .. }) = fitting.last() {
            bail!(
                "an unfinished import has stored the first {rows} rows of this file in {name}: go \
                 on with --resume {rows}, or use --restart if you have deleted those rows"
            );
        }

        match self.bookmarks.first() {
            None if resume == 0 => Ok((Bookmark::default(), None)),
            None => bail!(
                "--resume {resume} finds no unfinished import into {name}: either it has stored \
                 all its rows, or none are there, so count them before you import the file again"
            ),
            Some(Bookmark { rows, .. }) if resume == 0 => {
                let finding =
                    FileFinding::new(remarks::UNFINISHED, &format!("it stored {rows} rows"));
                Ok((Bookmark::default(), Some(finding)))
            }
            Some(Bookmark { rows, .. }) => bail!(
                "an unfinished import has stored {rows} rows in {name}, but the file now begins \
                 with other values: go on with the same options and the same first rows, or put \
                 the missing rows into a file of their own and import that with --restart"
            ),
        }
    }
}

/// Returns a refusal if the table lacks `row`, the last one before a bookmark. The table may have
/// been dropped and filled with as many other rows, which a count does not show.
pub(super) async fn check_last_row(
    session: &mut Session,
    table: &ClusterTable,
    columns: &[Column],
    row: &[Value],
) -> Result<Option<FileFinding>> {
    // NULL may have become a default, or a new id.
    let given = columns.iter().zip(row).filter(|(_, value)| !matches!(value, Value::Null));
    let (tests, values): (Vec<String>, Vec<Value>) = given
        .take(COMPARED_MAX)
        .map(|(column, value)| (format!("{} = ?", quoted(&column.name)), value.clone()))
        .unzip();
    if table.may_drop_rows || tests.is_empty() {
        return Ok(None);
    }

    let query = format!("SELECT 1 FROM {} WHERE {} LIMIT 1", table.quoted, tests.join(" AND "));
    let is_missing = session.query(&query, &values[..]).await?.rows.is_empty();
    Ok(is_missing
        .then(|| FileFinding::new(remarks::MISSING_ROWS, "the last one was deleted or changed")))
}

/// Records the first part of an import, in the open transaction.
pub(super) async fn add(
    session: &mut Session,
    table: &ClusterTable,
    bookmark: Bookmark,
) -> Result<()> {
    const INSERT: &str = "INSERT OR IGNORE INTO main.quire_imports VALUES(?, ?, ?)";
    if session.query(SCHEMA, params![]).await?.rows.is_empty() {
        let create = format!("CREATE TABLE main.{DEFINITION} {TEMPORARY})");
        session.execute(&create, params![]).await.map_err(|error| match error {
            DriverError::Sqlite { .. } => anyhow!(
                "--commit-every cannot create the table for its progress ({error}): a user with \
                 the role schema can run `CREATE TABLE {DEFINITION})`"
            ),
            error => error.into(),
        })?;
    }

    let done = session.execute(INSERT, &key(table, bookmark)?[..]).await?;
    ensure!(done.rows_affected == 1, "another import has just stored the same rows");
    Ok(())
}

/// Removes a bookmark in the open transaction. Returns false if it is not there.
pub(super) async fn remove(
    session: &mut Session,
    table: &ClusterTable,
    bookmark: Bookmark,
) -> Result<bool> {
    const DELETE: &str =
        "DELETE FROM main.quire_imports WHERE target = ? AND stored = ? AND checksum = ?";
    if session.query(SCHEMA, params![]).await?.rows.is_empty() {
        return Ok(false);
    }
    Ok(session.execute(DELETE, &key(table, bookmark)?[..]).await?.rows_affected == 1)
}

/// Drops the table of bookmarks in the open transaction, if no import needs it.
pub(super) async fn drop_table_if_unused(session: &mut Session) -> Result<()> {
    const ANY: &str = "SELECT 1 FROM main.quire_imports LIMIT 1";
    let definitions: Vec<String> = session.query_as(SCHEMA, params![]).await?;
    let is_temporary = definitions.iter().any(|sql| sql.contains(TEMPORARY));
    if !is_temporary || !session.query(ANY, params![]).await?.rows.is_empty() {
        return Ok(());
    }

    match session.execute("DROP TABLE main.quire_imports", params![]).await {
        // This user may not drop tables. An empty one does no harm.
        Err(DriverError::Sqlite { .. }) if session.in_transaction() => Ok(()),
        done => Ok(done.map(drop)?),
    }
}

fn key(table: &ClusterTable, bookmark: Bookmark) -> Result<[Value; 3]> {
    let rows = Value::Integer(bookmark.rows.try_into()?);
    Ok([table.name.as_str().into(), rows, Value::Integer(bookmark.checksum.into())])
}
