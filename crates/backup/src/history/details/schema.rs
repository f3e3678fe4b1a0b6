//! Turns the difference between two schemas into SQL. A commit has only pages, so the text that a
//! client sent is gone. SQLite keeps that of each CREATE, and the rest follows from a comparison.
//!
//! *Invariant*: a table that has lost all its rows with its definition is never shown as altered.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use rusqlite::Connection;

use quire_base::sql::lexer::quoted;
use quire_store::pages::PageNo;

/// Limit of the SQL of one commit.
const SQL_BYTES_MAX: usize = 16 << 10;

/// A rename of a column changes page 1, and may change a page of the schema.
const RENAME_PAGES_MAX: usize = 2;

const SAME_SCHEMA: &str =
    "/* the same schema as before: an ANALYZE, a VACUUM, or a DROP with the same CREATE */";

/// A row of `sqlite_schema`.
struct SchemaRow {
    rowid: i64,
    kind: String,
    name: String,
    table: String,
    /// 0 for all that has no pages: a view, a trigger, a virtual table.
    root: PageNo,
    sql: String,
    columns: Vec<String>,
    has_rows: bool,
}

/// The objects by kind and name.
pub(super) struct SchemaRows(BTreeMap<(String, String), SchemaRow>);

/// Quotes a name only if a reader could not tell where it ends.
fn quote_if_needed(name: &str) -> String {
    let is_plain = name.starts_with(|first: char| !first.is_ascii_digit())
        && name.chars().all(|letter| letter.is_alphanumeric() || letter == '_');
    if is_plain { name.to_owned() } else { quoted(name) }
}

impl SchemaRow {
    fn is_table(&self) -> bool {
        self.kind == "table"
    }

    /// True when `after` looks like this table after an ALTER TABLE. A table that is dropped and
    /// created in one commit may get the same row and root page, but then that page is emptied.
    fn is_same_table_as(&self, after: &SchemaRow, changed: &BTreeSet<PageNo>) -> bool {
        let has_same_position = (self.rowid, self.root) == (after.rowid, after.root);
        let has_kept_rows = after.has_rows || !changed.contains(&self.root);
        self.is_table() && after.is_table() && has_same_position && has_kept_rows
    }

    /// Returns the ALTER TABLE that changes one column, if that explains `after`.
    fn alteration(&self, after: &SchemaRow, changed: &BTreeSet<PageNo>) -> Option<String> {
        let gone: Vec<_> = self.columns.iter().filter(|it| !after.columns.contains(it)).collect();
        let new: Vec<_> = after.columns.iter().filter(|it| !self.columns.contains(it)).collect();
        let is_rename = |from: &str, to: &str| {
            let has_written = changed.contains(&self.root) || changed.len() > RENAME_PAGES_MAX;
            !has_written && differs_only_in(&self.sql, from, &after.sql, to)
        };
        let action = match (&gone[..], &new[..]) {
            ([], [_]) => format!("ADD COLUMN {}", added_definition(&self.sql, &after.sql)?),
            ([column], []) => format!("DROP COLUMN {}", quote_if_needed(column)),
            // Dropping the last column and adding another gives the same columns, but loses data.
            // Unlike a rename, it writes to more than the one or two pages of the schema.
            ([from], [to]) if is_rename(from, to) => {
                format!("RENAME COLUMN {} TO {}", quote_if_needed(from), quote_if_needed(to))
            }
            _ => return None,
        };
        Some(format!("ALTER TABLE {} {action}", quote_if_needed(&after.name)))
    }
}

/// ADD COLUMN puts a comma and the column's definition into the stored SQL.
fn added_definition<'a>(before: &str, after: &'a str) -> Option<&'a str> {
    let length = after.len().checked_sub(before.len())?;
    let same = before.bytes().zip(after.bytes()).take_while(|(a, b)| a == b).count();
    (0..=same).rev().find_map(|at| {
        let definition = after.get(at..at + length)?.strip_prefix(", ")?;
        (after.get(at + length..)? == before.get(at..)?).then_some(definition)
    })
}

/// True when two statements have the same words, except that `to` stands for `from`.
fn differs_only_in(before: &str, from: &str, after: &str, to: &str) -> bool {
    let words = |sql: &str| -> Vec<String> {
        let words = sql.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
        words.filter(|word| !word.is_empty()).map(str::to_owned).collect()
    };
    let before = words(before);
    let after = words(after);
    let is_same = |(old, new): (&String, &String)| old == new || (old == from && new == to);
    before.len() == after.len() && before.iter().zip(&after).all(is_same)
}

impl SchemaRows {
    pub(super) fn read(connection: &Connection) -> Result<SchemaRows> {
        let mut list = connection.prepare(
            "SELECT rowid, type, name, tbl_name, coalesce(rootpage, 0), sql FROM sqlite_schema
             WHERE sql IS NOT NULL AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'",
        )?;
        let mut columns = connection.prepare("SELECT name FROM pragma_table_xinfo(?)")?;

        let mut objects = BTreeMap::new();
        let mut rows = list.query([])?;
        while let Some(row) = rows.next()? {
            let mut object = SchemaRow {
                rowid: row.get(0)?,
                kind: row.get(1)?,
                name: row.get(2)?,
                table: row.get(3)?,
                root: row.get(4)?,
                sql: String::from_utf8_lossy(row.get_ref(5)?.as_bytes()?).into_owned(),
                columns: Vec::new(),
                has_rows: false,
            };
            // A virtual table may need a module that this connection lacks.
            if object.is_table() && object.root > 0 {
                let names = columns.query_map([&object.name], |row| row.get(0))?;
                object.columns = names.collect::<Result<_, _>>()?;
                let any_row = format!("SELECT 1 FROM {} NOT INDEXED", quoted(&object.name));
                // If SQLite cannot tell, the table is shown as dropped and created.
                let found = connection.prepare(&any_row).and_then(|mut it| it.exists([]));
                object.has_rows = found.unwrap_or(false);
            }
            objects.insert((object.kind.clone(), object.name.clone()), object);
        }
        Ok(SchemaRows(objects))
    }

    /// Leaves out the node's own tables, which appear with the first write that needs them.
    pub(super) fn without_reserved(mut self) -> SchemaRows {
        self.0.retain(|_, object| !object.table.starts_with("_quire_"));
        self
    }

    fn find(&self, like: &SchemaRow) -> Option<&SchemaRow> {
        self.0.get(&(like.kind.clone(), like.name.clone()))
    }

    fn in_order(&self) -> Vec<&SchemaRow> {
        let mut objects: Vec<&SchemaRow> = self.0.values().collect();
        objects.sort_by_key(|it| it.rowid);
        objects
    }

    fn equals_but_for_positions(&self, other: &SchemaRows) -> bool {
        let is_equal =
            |(a, b): (&SchemaRow, &SchemaRow)| a.sql == b.sql && a.has_rows == b.has_rows;
        self.0.len() == other.0.len() && self.0.values().zip(other.0.values()).all(is_equal)
    }

    /// Returns statements that lead to the schema `after`. The commit wrote the pages `changed`.
    pub(super) fn statements_to(
        &self,
        after: &SchemaRows,
        changed: &BTreeSet<PageNo>,
    ) -> Vec<String> {
        let by_rowid: BTreeMap<i64, &SchemaRow> =
            after.0.values().map(|it| (it.rowid, it)).collect();

        // First the tables that have kept their row and root page, with another name or definition.
        let mut alterations = Vec::new();
        let mut altered_rowids = BTreeSet::new();
        for old in self.in_order() {
            let Some(new) = by_rowid.get(&old.rowid) else { continue };
            if old.sql == new.sql || !old.is_same_table_as(new, changed) {
                continue;
            }
            let statement = if old.name == new.name {
                old.alteration(new, changed)
            } else if old.columns == new.columns {
                Some(format!(
                    "ALTER TABLE {} RENAME TO {}",
                    quote_if_needed(&old.name),
                    quote_if_needed(&new.name)
                ))
            } else {
                continue;
            };
            alterations.push(statement.unwrap_or_else(|| format!("/* changed to */ {}", new.sql)));
            altered_rowids.insert(old.rowid);
        }

        // SQLite rewrites the indexes, views and triggers of what is renamed.
        let has_renamed = alterations.iter().any(|it| it.contains(" RENAME "));
        // Only VACUUM moves an object to another row. Otherwise it was dropped and created again.
        let may_be_vacuum = self.equals_but_for_positions(after);
        let is_explained = |object: &SchemaRow, other: Option<&SchemaRow>| {
            let stayed = other.filter(|it| it.rowid == object.rowid || may_be_vacuum);
            altered_rowids.contains(&object.rowid)
                || stayed.is_some_and(|it| it.sql == object.sql)
                || (has_renamed && stayed.is_some() && !object.is_table())
        };
        let mut dropped = self.in_order();
        dropped.retain(|old| !is_explained(old, after.find(old)));
        let mut created = after.in_order();
        created.retain(|new| !is_explained(new, self.find(new)));

        // Indexes and triggers go with their table.
        let dropped_tables: BTreeSet<&str> =
            dropped.iter().filter(|it| it.name == it.table).map(|it| it.name.as_str()).collect();
        dropped.retain(|it| it.name == it.table || !dropped_tables.contains(it.table.as_str()));

        let drop = |it: &&SchemaRow| {
            format!("DROP {} {}", it.kind.to_uppercase(), quote_if_needed(&it.name))
        };
        let creations = created.iter().map(|it| it.sql.clone());
        dropped.iter().map(drop).chain(alterations).chain(creations).collect()
    }
}

/// Returns the statements of one commit as one text of limited size.
pub(super) fn join(statements: &[String]) -> String {
    if statements.is_empty() {
        return SAME_SCHEMA.to_owned();
    }
    let mut sql = statements.join(";\n");
    if let Some((cut, _)) = sql.char_indices().find(|(at, _)| *at >= SQL_BYTES_MAX) {
        sql.replace_range(cut.., " /* and more */");
    }
    sql
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An operator looks for the migration that went wrong. Each kind of change must read as what
    /// was done, and a table that lost its rows must not look renamed or altered.
    #[test]
    fn a_change_of_the_schema_reads_as_its_statements() -> Result<()> {
        let start = "CREATE TABLE \"a b\"(x); CREATE TABLE t(id INTEGER PRIMARY KEY, a, b);
            CREATE INDEX i ON t(a); INSERT INTO t VALUES(1, 2, 3)";
        let same = |sql: &'static str| (sql, sql);
        for (sql, expected) in [
            same("CREATE TABLE u(x UNIQUE)"),
            same("CREATE VIEW v AS SELECT 1"),
            same("DROP TABLE t"),
            same("DROP TABLE \"a b\""),
            same("DROP INDEX i"),
            same("ALTER TABLE t RENAME TO u"),
            same("ALTER TABLE t ADD COLUMN é TEXT DEFAULT ', '"),
            same("ALTER TABLE t DROP COLUMN b"),
            same("ALTER TABLE t RENAME COLUMN a TO c"),
            same("DROP TABLE t;\nCREATE TABLE u(id INTEGER PRIMARY KEY, a, b)"),
            same("DROP TABLE t;\nCREATE TABLE t(id INTEGER PRIMARY KEY, a, b, c)"),
            same("DROP INDEX i;\nCREATE INDEX i ON t(b)"),
            (
                "ALTER TABLE t ADD c; ALTER TABLE t ADD d",
                "/* changed to */ CREATE TABLE t(id INTEGER PRIMARY KEY, a, b, c, d)",
            ),
            (
                "ALTER TABLE t DROP b; ALTER TABLE t ADD c",
                "/* changed to */ CREATE TABLE t(id INTEGER PRIMARY KEY, a, c)",
            ),
            (
                "CREATE TABLE n(id); INSERT INTO n SELECT id FROM t; DROP TABLE t;
                 ALTER TABLE n RENAME TO t",
                "DROP TABLE t;\nCREATE TABLE \"t\"(id)",
            ),
            (
                "CREATE TABLE n(x); DROP TABLE \"a b\"; ALTER TABLE n RENAME TO \"a b\";
                 DROP INDEX i",
                "DROP TABLE \"a b\";\nDROP INDEX i;\nCREATE TABLE \"a b\"(x)",
            ),
            ("VACUUM", SAME_SCHEMA),
        ] {
            let file = tempfile::NamedTempFile::new()?;
            let connection = Connection::open(file.path())?;
            connection.execute_batch(&format!("PRAGMA synchronous = OFF; {start}"))?;
            let before = SchemaRows::read(&connection)?;
            let old = std::fs::read(file.path())?;

            connection.execute_batch(sql)?;
            let new = std::fs::read(file.path())?;
            let pages = old.chunks(4096).zip(new.chunks(4096)).zip(1..);
            let changed = pages.filter(|((old, new), _)| old != new).map(|(_, at)| at).collect();
            let statements = before.statements_to(&SchemaRows::read(&connection)?, &changed);
            assert_eq!(join(&statements), expected, "{sql}");
        }
        Ok(())
    }
}
