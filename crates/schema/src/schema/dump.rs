//! Flattened schema: one text with the definitions that all updates made. An empty database can run
//! it instead of the updates.
//!
//! *Invariant*: the text has every definition, except for internal ones: `sqlite_*`, `_quire_*`,
//! the tables in `BOOKKEEPING`, the gate's view `nodes`, and the shadow tables of virtual tables.
//! Formatting does not change what a definition means.

use super::{Schema, bookkeeping};
use crate::database::query::{has_table, rows};
use crate::database::{Database, Tx, end};
use crate::error::{Context, Error};
use crate::old_names::{self, with_present_names};
use crate::tables::{BOOKKEEPING, NODES_TRIGGERS, NODES_VIEW, PUBLICATIONS_TRIGGER};
use quire_base::sql::lexer;
use quire_client::params;

impl Schema {
    /// Returns the flattened schema of a database that has all updates. The text has tables,
    /// indices, views and triggers, each sorted by name. It sets `user_version` and
    /// `application_id`, unless they are 0. A last statement records the number of updates. The
    /// text has no other rows.
    ///
    /// # Errors
    ///
    /// [`Error::UpdateLevel`]: the database has more or fewer updates than this schema.
    /// [`Error::MissingUpdates`]: the updates recorded in the database have a gap.
    pub async fn dump(&self, database: &dyn Database) -> Result<String, Error> {
        let tx = database.begin().await.within("failed to begin")?;
        let mut tx = with_present_names(tx).await?;
        let text = dump(&mut *tx, self.len()).await;
        end(tx, text).await
    }
}

async fn dump(tx: &mut dyn Tx, expected: u64) -> Result<String, Error> {
    if old_names::are_translated(tx) && !old_names::are_kept(tx).await? {
        return Err(Error::other(
            "this database is of Quire 0.1: start a node with its schema gate first",
        ));
    }
    let current =
        if has_table(tx, "quire_schema").await? { bookkeeping::current(tx).await? } else { 0 };
    if current == 0 {
        return Err(Error::other("expected schema table to contain at least one row"));
    }
    if current != expected {
        return Err(Error::UpdateLevel { current, expected });
    }
    // The query skips indices without SQL (`sqlite_autoindex_*`): SQLite creates them with their
    // table.
    let sql = "SELECT type, name, tbl_name, sql FROM sqlite_master \
               WHERE sql IS NOT NULL AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' \
               AND name NOT LIKE '\\_quire\\_%' ESCAPE '\\' ORDER BY name";
    let found: Vec<(String, String, String, String)> = rows(tx, sql, params![]).await?;
    // Shadow tables, which hold the data of a virtual table, are left out: the virtual table
    // creates them itself.
    let shadows: Vec<String> =
        rows(tx, "SELECT name FROM pragma_table_list WHERE type = 'shadow'", params![]).await?;
    let bookkeeping = BOOKKEEPING.map(|table| tx.gate_sql(table));
    let mut text = String::new();
    for kind in ["table", "index", "view", "trigger"] {
        for (_, name, table, sql) in found.iter().filter(|(of, ..)| of == kind) {
            let is_gates = sql == NODES_VIEW
                || name == PUBLICATIONS_TRIGGER
                || NODES_TRIGGERS.contains(&sql.as_str());
            if is_gates || bookkeeping.iter().any(|own| own == table) || shadows.contains(name) {
                continue;
            }
            text += &if kind == "table" { format_table(sql) } else { sql.clone() };
            text += ";\n";
        }
    }
    for pragma in ["PRAGMA user_version", "PRAGMA application_id"] {
        if let [value] = rows::<i64>(tx, pragma, params![]).await?[..]
            && value != 0
        {
            text += &format!("{pragma} = {value};\n");
        }
    }
    let table = tx.gate_sql("quire_schema");
    text +=
        &format!("INSERT INTO {table}(version, updated_at) VALUES ({current}, strftime('%s'));\n");
    Ok(text)
}

/// Breaks lines at each `", "`, except in quotes, in comments, and in lines with `UNIQUE`.
fn format_table(sql: &str) -> String {
    let commas = lexer::tokens(sql).filter(|token| *token == ",");
    let mut commas = commas.map(|comma| lexer::offset(sql, comma)).peekable();
    let mut out = String::new();
    for line in sql.split_inclusive('\n') {
        let start = lexer::offset(sql, line);
        let stays_whole = line.contains("UNIQUE");
        let mut copied = 0;
        while let Some(comma) = commas.next_if(|at| *at < start + line.len()) {
            let at = comma - start;
            if !stays_whole && line[at..].starts_with(", ") {
                out.extend([&line[copied..at], ",\n    "]);
                copied = at + ", ".len();
            }
        }
        out += &line[copied..];
    }
    out
}

#[cfg(test)]
mod tests {
    use super::format_table;

    /// A line break at every ", " would change quoted text, such as a column's default value.
    #[test]
    fn lines_are_broken_where_it_changes_nothing() {
        for (sql, expected) in [
            ("CREATE TABLE t(a, b, c)", "CREATE TABLE t(a,\n    b,\n    c)"),
            ("CREATE TABLE t(a,\nUNIQUE (a, b))", "CREATE TABLE t(a,\nUNIQUE (a, b))"),
            ("CREATE TABLE t(a DEFAULT 'x, y', b)", "CREATE TABLE t(a DEFAULT 'x, y',\n    b)"),
            ("CREATE TABLE t(a, -- x, y\nb)", "CREATE TABLE t(a,\n    -- x, y\nb)"),
            ("CREATE TABLE t(a /* x, 'y */, b)", "CREATE TABLE t(a /* x, 'y */,\n    b)"),
            ("CREATE TABLE t([a, b], \"c, d\")", "CREATE TABLE t([a, b],\n    \"c, d\")"),
        ] {
            assert_eq!(format_table(sql), expected);
        }
    }
}
