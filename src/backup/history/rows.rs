//! Finds the rows in which two versions of a database differ. A connection has the newer version as
//! `main`, and the older one as `earlier`.
//!
//! *Invariant*: a listed row has its exact values. The counts include the rows that are not listed.

use std::ops::Range;

use anyhow::{Context as _, Result, ensure};
use rusqlite::types::ValueRef as Stored;
use rusqlite::{Connection, Row};
use serde::Serialize;
use serde_json::value::RawValue;

use crate::sqlite::tokens::quoted;
use crate::sqlite::{ValueRef, json};

/// The keys of personal data in `quire-events`. Listing its rows would reveal erased keys.
const ERASABLE_KEYS: &str = "ev_key";

/// How many more rows an answer may list.
#[derive(Clone, Copy)]
pub(super) struct RowBudget {
    rows: usize,
    bytes: usize,
}

impl RowBudget {
    pub(super) const NONE: RowBudget = RowBudget { rows: 0, bytes: 0 };
    pub(super) const FOR_ONE_COMMIT: RowBudget = RowBudget { rows: 10_000, bytes: 8 << 20 };

    /// Charges a row to the budget. Returns false if the row does not fit.
    fn take(&mut self, row: &Row<'_>) -> bool {
        if self.rows == 0 {
            return false;
        }
        let values = (0..).map_while(|at: usize| row.get_ref(at).ok());
        let bytes = values.map(|value| 8 + value.as_bytes().map_or(0, <[u8]>::len)).sum();
        let Some(bytes_left) = self.bytes.checked_sub(bytes) else { return false };
        *self = RowBudget { rows: self.rows - 1, bytes: bytes_left };
        true
    }
}

#[derive(Default, Serialize)]
pub(super) struct TableChange {
    pub(super) name: String,
    /// True if a virtual table keeps its data in this table. Its rows are only counted.
    is_shadow: bool,
    /// False if the table is new, has other columns, or cannot be read. The counts are then 0.
    is_compared: bool,
    inserted: u64,
    updated: u64,
    deleted: u64,
    /// Its CREATE TABLE at that version.
    definition: String,
    /// Without generated columns.
    columns: Vec<String>,
    rows: Vec<RowVersions>,
}

#[derive(Clone, Copy)]
pub(crate) enum ChangeKind {
    Inserted,
    Updated,
    Deleted,
}

impl TableChange {
    /// Returns the number of rows with a kind of change, or with any. `None` if it is unknown.
    pub(super) fn count(&self, kind: Option<ChangeKind>) -> Option<u64> {
        self.is_compared.then(|| match kind {
            Some(ChangeKind::Inserted) => self.inserted,
            Some(ChangeKind::Updated) => self.updated,
            Some(ChangeKind::Deleted) => self.deleted,
            None => self.inserted + self.updated + self.deleted,
        })
    }
}

#[derive(Serialize)]
struct RowVersions {
    rowid: Option<i64>,
    before: Option<Box<RawValue>>,
    after: Option<Box<RawValue>>,
}

/// Compares `tables`, and leaves out those with equal rows.
pub(super) fn compare(
    connection: &Connection,
    tables: Vec<String>,
    mut room: RowBudget,
) -> Vec<TableChange> {
    let mut changes = Vec::new();
    for name in tables {
        match compare_table(connection, &name, &mut room) {
            Ok(change) if change.inserted + change.updated + change.deleted == 0 => {}
            Ok(change) => changes.push(change),
            Err(error) => {
                tracing::debug!(table = ?name, "the rows of a commit are not compared: {error:#}");
                changes.push(TableChange { name, ..TableChange::default() });
            }
        }
    }
    changes
}

fn compare_table(connection: &Connection, name: &str, room: &mut RowBudget) -> Result<TableChange> {
    let columns = columns_of(connection, name, "main")?;
    ensure!(columns == columns_of(connection, name, "earlier")?, "its columns have changed");
    let RowIdentity { rowid, is_same_row } = RowIdentity::of(connection, name)?;

    // `old` and `new` are the two versions of a row. 1 and 1.0 differ, and so do 'a' and 'A'.
    let list = |side: &str, term: fn(String) -> String| {
        let terms = columns.iter().map(|column| term(format!("{side}.{}", quoted(column))));
        terms.collect::<Vec<_>>().join(", ")
    };
    let values = |side: &str| list(side, |column| column);
    let exactly = |side: &str| list(side, |it| format!("+{it} COLLATE BINARY, typeof({it})"));
    let rowid_of = |side: &str| rowid.map_or("NULL".to_owned(), |rowid| format!("{side}.{rowid}"));
    let old = format!("earlier.{} AS old", quoted(name));
    let new = format!("main.{} AS new", quoted(name));
    let only_in = |side: &str, table: &str, other: &str| {
        format!(
            "SELECT {}, {} FROM {table} WHERE NOT EXISTS (SELECT 1 FROM {other} WHERE {is_same_row})",
            rowid_of(side),
            values(side),
        )
    };
    let in_both = format!(
        "SELECT {}, {}, {} FROM {old} CROSS JOIN {new} ON {is_same_row} WHERE ({}) IS NOT ({})",
        rowid_of("old"),
        values("old"),
        values("new"),
        exactly("old"),
        exactly("new"),
    );

    // `before` and `after` are the positions of the two versions among the columns of the query.
    let mut rows = Vec::new();
    let shadow = "SELECT 1 FROM pragma_table_list(?) WHERE schema = 'main' AND type = 'shadow'";
    let is_shadow = connection.prepare(shadow)?.exists([name])?;
    let may_list = !is_shadow && !name.eq_ignore_ascii_case(ERASABLE_KEYS);
    let mut collect = |query: &str, before: Option<&Range<usize>>, after: Option<&Range<usize>>| {
        let mut statement = connection.prepare(query)?;
        let mut found = statement.query([])?;
        let mut count = 0;
        while let Some(row) = found.next()? {
            count += 1;
            if may_list && room.take(row) {
                rows.push(RowVersions {
                    rowid: row.get(0)?,
                    before: before.map(|positions| to_json(row, positions)).transpose()?,
                    after: after.map(|positions| to_json(row, positions)).transpose()?,
                });
            }
        }
        anyhow::Ok(count)
    };
    let first = 1..1 + columns.len();
    let second = first.end..first.end + columns.len();
    let deleted = collect(&only_in("old", &old, &new), Some(&first), None)?;
    let updated = collect(&in_both, Some(&first), Some(&second))?;
    let inserted = collect(&only_in("new", &new, &old), None, Some(&first))?;

    let stored_sql = "SELECT sql FROM main.sqlite_schema WHERE type = 'table' AND name = ?";
    let definition = connection.query_row(stored_sql, [name], |row| row.get(0))?;
    let name = name.to_owned();
    Ok(TableChange {
        name,
        is_shadow,
        is_compared: true,
        inserted,
        updated,
        deleted,
        definition,
        columns,
        rows,
    })
}

fn columns_of(connection: &Connection, table: &str, schema: &str) -> Result<Vec<String>> {
    let mut names = connection.prepare("SELECT name FROM pragma_table_info(?, ?)")?;
    Ok(names.query_map([table, schema], |row| row.get(0))?.collect::<Result<_, _>>()?)
}

/// How the rows of two versions are matched: by rowid, or by primary key.
struct RowIdentity {
    /// A name of the rowid that no column hides. `None` for a table without rowids.
    rowid: Option<&'static str>,
    /// A condition on `old` and `new`.
    is_same_row: String,
}

impl RowIdentity {
    fn of(connection: &Connection, table: &str) -> Result<RowIdentity> {
        // For the name of a table, this PRAGMA has rows only if the table has no rowids.
        let mut parts =
            connection.prepare("SELECT name, coll FROM pragma_index_xinfo(?, 'main') WHERE key")?;
        let terms = parts.query_map([table], |row| {
            let column = quoted(&row.get::<_, String>(0)?);
            let collation = quoted(&row.get::<_, String>(1)?);
            Ok(format!("old.{column} = new.{column} COLLATE {collation}"))
        })?;
        let terms: Vec<String> = terms.collect::<Result<_, _>>()?;
        if !terms.is_empty() {
            return Ok(RowIdentity { rowid: None, is_same_row: terms.join(" AND ") });
        }

        let mut hiding = connection
            .prepare("SELECT 1 FROM pragma_table_xinfo(?, 'main') WHERE lower(name) = ?")?;
        let is_free = |name: &&str| matches!(hiding.exists([table, *name]), Ok(false));
        let rowid = ["rowid", "_rowid_", "oid"].into_iter().find(is_free);
        let rowid = rowid.context("its columns hide the rowid")?;
        Ok(RowIdentity { rowid: Some(rowid), is_same_row: format!("old.{rowid} = new.{rowid}") })
    }
}

fn to_json(row: &Row<'_>, positions: &Range<usize>) -> Result<Box<RawValue>> {
    let mut out = Vec::new();
    for at in positions.clone() {
        out.push(if out.is_empty() { b'[' } else { b',' });
        let value = match row.get_ref(at)? {
            Stored::Null => ValueRef::Null,
            Stored::Integer(integer) => ValueRef::Integer(integer),
            Stored::Real(float) => ValueRef::Float(float),
            Stored::Text(text) => ValueRef::Text(text),
            Stored::Blob(blob) => ValueRef::Blob(blob),
        };
        json::put_excerpt(&mut out, value, usize::MAX);
    }
    out.push(b']');
    Ok(RawValue::from_string(String::from_utf8(out)?)?)
}
