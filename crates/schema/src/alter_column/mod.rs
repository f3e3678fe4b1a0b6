//! Turns libSQL's ALTER COLUMN into statements of SQLite, for Hrana and for `quire migrate`. An
//! import changes the type of a column in the same way.
//!
//! The table is rebuilt under its own name, so views and other tables need no change. libSQL only
//! edits the schema's text, which can leave rows that break the new definition.
//!
//! *Invariant*: with foreign keys off, the statements keep each row and its rowid, or one fails.

pub(crate) mod transaction;

use serde::Deserialize;

use crate::error::DatabaseError;
use quire_client::sql::lexer::{offset, quoted, tokens, unquote};
use quire_client::sql::{self, Verb};

/// Table that holds the rows during a rebuild.
const COPY: &str = "main._alter_column_copy";

/// Query whose parameter is [`ColumnAlteration::table`]. It returns the table's schema as JSON.
pub const DESCRIBE: &str = "SELECT json_object('name', s.name, 'create', s.sql, \
    'has_rowid', json(iif(l.wr, 'false', 'true')), \
    'temporary', (SELECT name FROM sqlite_temp_schema WHERE tbl_name = s.name COLLATE NOCASE), \
    'columns', json((SELECT json_group_array(json_object('name', c.name, 'pk', c.pk, \
        'hidden', c.hidden)) FROM pragma_table_xinfo(s.name, 'main') c)), \
    'dependents', json((SELECT json_group_array(d.sql ORDER BY d.rowid) FROM main.sqlite_schema d \
        WHERE d.type IN ('index', 'trigger') AND d.tbl_name = s.name COLLATE NOCASE \
        AND d.sql IS NOT NULL))) \
    FROM main.sqlite_schema s, pragma_table_list l WHERE l.schema = 'main' AND l.type = 'table' \
    AND s.type = 'table' AND s.name = l.name AND l.name = ? COLLATE NOCASE";

/// The answer to [`DESCRIBE`].
#[derive(Deserialize)]
pub struct TableSchema {
    name: String,
    pub create: String,
    has_rowid: bool,
    /// A temporary table with the same name, or a temporary trigger on the table.
    temporary: Option<String>,
    columns: Vec<Column>,
    /// SQL of the indexes and triggers.
    dependents: Vec<String>,
}

/// Row of `PRAGMA table_xinfo`.
#[derive(Deserialize)]
struct Column {
    name: String,
    pk: u32,
    hidden: u32,
}

/// libSQL's `ALTER TABLE table ALTER COLUMN column TO definition`.
pub struct ColumnAlteration<'a> {
    table: String,
    column: String,
    /// The new definition, which begins with the column's name.
    definition: &'a str,
}

fn is(token: Option<&str>, word: &str) -> bool {
    token.is_some_and(|token| token.eq_ignore_ascii_case(word))
}

fn refused(why: &str) -> DatabaseError {
    DatabaseError::refused(format!("ALTER COLUMN: {why}"))
}

fn needs_rebuild(what: &str) -> DatabaseError {
    refused(&format!(
        "{what} cannot be changed this way: in one file or migrate() call, create a new table, \
         copy the rows, drop the old table and rename the new one"
    ))
}

/// Splits `sql` at the commas outside of parentheses. Stops at a `)` that it has not opened. The
/// parts have no comments at their ends.
fn split_list(sql: &str) -> Vec<&str> {
    let (mut parts, mut range, mut depth) = (Vec::new(), None::<std::ops::Range<usize>>, 0);
    for token in tokens(sql) {
        match (token, depth) {
            (")" | ";", 0) => break,
            (",", 0) => parts.extend(range.take()),
            _ => {
                depth += i32::from(token == "(") - i32::from(token == ")");
                let at = offset(sql, token);
                range.get_or_insert(at..at).end = at + token.len();
            }
        }
    }
    parts.into_iter().chain(range).filter_map(|range| sql.get(range)).collect()
}

/// Returns the definitions of the columns and of the constraints in a CREATE TABLE.
pub fn definitions(create: &str) -> Vec<&str> {
    let open = tokens(create).find(|token| *token == "(");
    split_list(open.and_then(|open| create.get(offset(create, open) + 1..)).unwrap_or_default())
}

impl<'a> ColumnAlteration<'a> {
    /// Returns `None` for any other statement, and for one with wrong syntax.
    pub fn parse(sql: &'a str) -> Option<ColumnAlteration<'a>> {
        if Verb::of(sql) != Verb::Alter {
            return None;
        }
        let mut rest = tokens(sql::skip_blank(sql)).skip(1).peekable();
        is(rest.next(), "TABLE").then_some(())?;
        let mut table = unquote(rest.next()?);
        if table.eq_ignore_ascii_case("main") && rest.next_if_eq(&".").is_some() {
            table = unquote(rest.next()?);
        }
        (is(rest.next(), "ALTER") && is(rest.next(), "COLUMN")).then_some(())?;
        let column = unquote(rest.next()?);
        is(rest.next(), "TO").then_some(())?;
        let tail = sql.get(offset(sql, rest.next()?)..)?;
        let definition = *split_list(tail).first()?;
        let is_all = sql::is_blank(tail.strip_prefix(definition)?);
        is_all.then_some(ColumnAlteration { table, column, definition })
    }

    /// Returns the table's CREATE statement with the new definition of the column.
    fn changed(&self, create: &str) -> Result<String, DatabaseError> {
        let has_name = |definition: &str| {
            tokens(definition)
                .next()
                .is_some_and(|it| unquote(it).eq_ignore_ascii_case(&self.column))
        };
        if !has_name(self.definition) {
            return Err(refused("the name must stay: use ALTER TABLE .. RENAME COLUMN"));
        }
        let old = definitions(create).into_iter().find(|definition| has_name(definition));
        let old = old.ok_or_else(|| refused(&format!("no such column: {}", self.column)))?;
        let has = |definition: &str, word: &str| tokens(definition).any(|it| is(Some(it), word));
        if has(old, "UNIQUE") != has(self.definition, "UNIQUE") {
            return Err(needs_rebuild("a UNIQUE constraint"));
        }
        if has(self.definition, "PRIMARY") {
            return Err(needs_rebuild("the primary key"));
        }
        let (mut changed, at) = (create.to_owned(), offset(create, old));
        changed.replace_range(at..at + old.len(), self.definition);
        Ok(changed)
    }

    pub fn table(&self) -> &str {
        &self.table
    }

    /// Returns the statements to run, in one transaction and with foreign keys off. `described` is
    /// the answer to [`DESCRIBE`] in that transaction.
    pub fn statements(&self, described: Option<&str>) -> Result<Vec<String>, DatabaseError> {
        let table = TableSchema::parse(&self.table, described)?;
        let create = self.changed(&table.create)?;
        let Some(changed) = table.column(&self.column) else {
            return Err(refused(&format!("no such column: {}", self.column)));
        };

        // A primary key of one column is the rowid or not, depending on its type.
        let is_whole_key = changed.pk == 1 && table.columns.iter().all(|column| column.pk <= 1);
        if is_whole_key || changed.hidden != 0 {
            return Err(needs_rebuild("a primary key or generated column"));
        }
        table.rebuild(create)
    }
}

impl TableSchema {
    pub fn parse(name: &str, described: Option<&str>) -> Result<TableSchema, DatabaseError> {
        let described = described.ok_or_else(|| refused(&format!("no such table: {name}")))?;
        serde_json::from_str(described).map_err(|error| refused(&error.to_string()))
    }

    fn column(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name))
    }

    /// Returns the statements that rebuild the table with `create`, which has the same columns.
    pub fn rebuild(self, create: String) -> Result<Vec<String>, DatabaseError> {
        if self.temporary.is_some() {
            return Err(refused(
                "a temporary table or trigger has this table's name: drop it first",
            ));
        }
        let columns = self.stored_columns();
        let target = format!("main.{}", quoted(&self.name));

        // The plus sign removes the column's affinity, so the copy converts no value.
        let values: Vec<_> =
            (0..).zip(&columns).map(|(at, column)| format!("+{column} AS c{at}")).collect();
        let mut all =
            vec![format!("CREATE TABLE {COPY} AS SELECT {} FROM {target}", values.join(", "))];

        // DROP TABLE would delete the AUTOINCREMENT counter, so its row is renamed meanwhile.
        let has_counter = tokens(&create).any(|token| is(Some(token), "AUTOINCREMENT"));
        let name = self.name.replace('\'', "''");
        let rename_counter = |old: &str, new: &str| {
            format!("UPDATE main.sqlite_sequence SET name = '{new}' WHERE name = '{old}'")
        };
        all.extend(has_counter.then(|| rename_counter(&name, COPY)));
        all.extend([format!("DROP TABLE {target}"), create]);
        all.extend(has_counter.then(|| rename_counter(COPY, &name)));

        // OR ABORT overrides a conflict rule in the table that would skip or replace rows.
        let columns = columns.join(", ");
        all.push(format!("INSERT OR ABORT INTO {target}({columns}) SELECT * FROM {COPY}"));
        all.push(format!("DROP TABLE {COPY}"));
        all.extend(self.dependents);
        Ok(all)
    }

    /// Returns the quoted names of the columns to copy, with the rowid.
    fn stored_columns(&self) -> Vec<String> {
        let rowid =
            ["rowid", "_rowid_", "oid"].into_iter().find(|name| self.column(name).is_none());
        let stored = self.columns.iter().filter(|column| column.hidden == 0);
        let stored = stored.map(|column| quoted(&column.name));
        rowid.filter(|_| self.has_rowid).map(str::to_owned).into_iter().chain(stored).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_definition_of_the_column_changes() {
        let create = "CREATE TABLE \"t(\"(a DEFAULT ',b ', /* b, */ [B] NUM(1, 2) -- old\n, c)";
        let alter =
            "alter table main.`t(` alter column \"b\" to b text CHECK (b IN (1, 2)); -- end";
        assert_eq!(
            ColumnAlteration::parse(alter).unwrap().changed(create).unwrap(),
            "CREATE TABLE \"t(\"(a DEFAULT ',b ', /* b, */ b text CHECK (b IN (1, 2)) -- old\n, c)"
        );
        for other in ["b SET NOT NULL", "b TO b, d", "b TO b) --", "b TO b; SELECT 1", "b TO"] {
            assert!(
                ColumnAlteration::parse(&format!("ALTER TABLE t ALTER COLUMN {other}")).is_none()
            );
        }
    }
}
