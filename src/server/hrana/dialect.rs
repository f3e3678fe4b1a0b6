//! SQL that libSQL's tools send, and that SQLite would refuse or answer differently.
//!
//! *Invariant*: all resulting statements run in the client's session, with the client's role.

use std::borrow::Cow;

use crate::server::client::ClientError;
use crate::server::http::statement::{JsonSession, sql_error};
use crate::sqlite::tokens::{offset, quoted, tokens, unquote};
use quire_base::sql::{self, Control, Verb};

/// Condition with which drizzle-kit leaves out the tables of libSQL's server.
const WITHOUT_SERVER_TABLES: &str = r"NOT LIKE 'libsql\_%' ESCAPE";

const WITHOUT_RESERVED: &str = r"WITH sqlite_master AS (SELECT * FROM main.sqlite_master
    WHERE tbl_name NOT LIKE '\_quire\_%' ESCAPE '\') ";

/// Table that holds the rows during a rebuild.
const COPY: &str = "main._alter_column_copy";

/// Translates libSQL's `BEGIN READONLY`. A query of the schema that leaves out the tables of
/// libSQL's server also leaves out those of the node. Otherwise its tool would try to drop them.
pub(super) fn for_sqlite(sql: &str) -> Cow<'_, str> {
    if Verb::of(sql) == Verb::Select && sql.contains(WITHOUT_SERVER_TABLES) {
        return format!("{WITHOUT_RESERVED}{}", sql::skip_blank(sql)).into();
    }
    let is_read_only = sql::control(sql) == Some(Control::Begin)
        && sql::words(sql).nth(1).is_some_and(|word| word.eq_ignore_ascii_case("READONLY"))
        && sql::tokens(sql)
            .skip(2)
            .all(|token| token == ";" || token.eq_ignore_ascii_case("TRANSACTION"));
    if is_read_only { "BEGIN TRANSACTION READONLY" } else { sql }.into()
}

/// libSQL's `ALTER TABLE table ALTER COLUMN column TO definition`.
pub(super) struct AlterColumn<'a> {
    table: String,
    column: String,
    /// The new definition, which begins with the column's name.
    definition: &'a str,
}

fn is(token: Option<&str>, word: &str) -> bool {
    token.is_some_and(|token| token.eq_ignore_ascii_case(word))
}

fn refused(why: &str) -> ClientError {
    sql_error(rusqlite::ffi::SQLITE_ERROR, &format!("ALTER COLUMN: {why}"))
}

fn needs_rebuild(what: &str) -> ClientError {
    refused(&format!(
        "{what} cannot be changed this way: in one migrate() call, create a new table, copy the \
         rows, drop the old table and rename the new one"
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

impl<'a> AlterColumn<'a> {
    /// Returns `None` for any other statement, and for one with wrong syntax.
    pub(super) fn parse(sql: &'a str) -> Option<AlterColumn<'a>> {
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
        is_all.then_some(AlterColumn { table, column, definition })
    }

    /// Returns the table's CREATE statement with the new definition of the column.
    fn changed(&self, create: &str) -> Result<String, ClientError> {
        let has_name = |definition: &str| {
            tokens(definition)
                .next()
                .is_some_and(|it| unquote(it).eq_ignore_ascii_case(&self.column))
        };
        if !has_name(self.definition) {
            return Err(refused("the name must stay: use ALTER TABLE .. RENAME COLUMN"));
        }
        let list = tokens(create).find(|token| *token == "(");
        let list = list.and_then(|open| create.get(offset(create, open) + 1..)).unwrap_or_default();
        let old = split_list(list).into_iter().find(|definition| has_name(definition));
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

    /// Changes the column, or changes nothing.
    pub(super) async fn run(&self, session: &mut JsonSession) -> Result<(), ClientError> {
        let (begin, keep, undo) = match session.session.client_has_transaction() {
            true => (
                "SAVEPOINT alter_column",
                "RELEASE alter_column",
                &["ROLLBACK TO alter_column", "RELEASE alter_column"][..],
            ),
            false => ("BEGIN IMMEDIATE", "COMMIT", &["ROLLBACK"][..]),
        };
        session.run(begin).await?;
        let has_keys = session.select::<(i64,)>("PRAGMA foreign_keys", vec![]).await? == [(1,)];
        session.run("PRAGMA foreign_keys = OFF").await?;
        let rebuilt = self.rebuild(session).await;
        let resume = has_keys.then_some(&"PRAGMA foreign_keys = ON");
        if rebuilt.is_ok() {
            for sql in resume.into_iter().chain([&keep]) {
                session.run(sql).await?;
            }
        } else {
            for sql in resume.into_iter().chain(undo) {
                // These fail if the first error has ended the transaction.
                if session.run(sql).await.is_err() {
                    session.session.roll_back("ALTER COLUMN failed");
                }
            }
        }
        rebuilt
    }

    /// Makes the table again under its own name, so views and other tables need no change. libSQL
    /// only edits the schema's text, which can leave rows that break the new definition.
    async fn rebuild(&self, session: &mut JsonSession) -> Result<(), ClientError> {
        let name = || vec![self.table.clone().into()];
        let find = "SELECT s.name, s.sql, l.wr FROM main.sqlite_schema s, pragma_table_list l \
            WHERE l.schema = 'main' AND l.type = 'table' AND s.type = 'table' \
            AND s.name = l.name AND l.name = ? COLLATE NOCASE";
        let found = session.select::<(String, String, i64)>(find, name()).await?.pop();
        let (table, create, without_rowid) =
            found.ok_or_else(|| refused(&format!("no such table: {}", self.table)))?;
        let create = self.changed(&create)?;
        let temporary = "SELECT 1 FROM sqlite_temp_schema WHERE tbl_name = ? COLLATE NOCASE";
        if !session.select::<(i64,)>(temporary, name()).await?.is_empty() {
            return Err(refused(
                "a temporary table or trigger has this table's name: drop it first",
            ));
        }
        let columns = self.stored_columns(session, without_rowid == 0).await?;
        let dependents = "SELECT sql FROM main.sqlite_schema WHERE type IN ('index', 'trigger') \
            AND tbl_name = ? COLLATE NOCASE AND sql IS NOT NULL ORDER BY rowid";
        let dependents = session.select::<(String,)>(dependents, name()).await?;
        let mut sequence = None;
        if tokens(&create).any(|token| is(Some(token), "AUTOINCREMENT")) {
            let last = "SELECT seq FROM main.sqlite_sequence WHERE name = ? COLLATE NOCASE";
            sequence = session.select::<(i64,)>(last, name()).await?.pop();
        }

        let target = format!("main.{}", quoted(&table));
        // The plus sign removes the column's affinity, so the copy converts no value.
        let values: Vec<_> =
            (0..).zip(&columns).map(|(at, it)| format!("+{it} AS c{at}")).collect();
        let copy = format!("CREATE TABLE {COPY} AS SELECT {} FROM {target}", values.join(", "));
        for sql in [copy, format!("DROP TABLE {target}"), create] {
            session.run(&sql).await?;
        }
        if let Some((last,)) = sequence {
            let restore = format!("INSERT INTO main.sqlite_sequence VALUES (?, {last})");
            session.select::<()>(&restore, vec![table.into()]).await?;
        }
        // OR ABORT overrides a conflict rule in the table that would skip or replace rows.
        let fill =
            format!("INSERT OR ABORT INTO {target}({}) SELECT * FROM {COPY}", columns.join(", "));
        let dependents = dependents.into_iter().map(|(sql,)| sql);
        for sql in [fill, format!("DROP TABLE {COPY}")].into_iter().chain(dependents) {
            session.run(&sql).await?;
        }
        Ok(())
    }

    /// Returns the quoted names of the columns to copy, with the rowid.
    async fn stored_columns(
        &self,
        session: &mut JsonSession,
        has_rowid: bool,
    ) -> Result<Vec<String>, ClientError> {
        let list = "SELECT name, pk, hidden FROM pragma_table_xinfo(?, 'main')";
        let all =
            session.select::<(String, i64, i64)>(list, vec![self.table.clone().into()]).await?;
        let find = |name: &str| all.iter().find(|(known, ..)| known.eq_ignore_ascii_case(name));
        match find(&self.column) {
            Some((_, 0, 0)) => {}
            Some(_) => return Err(needs_rebuild("a primary key or generated column")),
            None => return Err(refused(&format!("no such column: {}", self.column))),
        }
        let rowid = ["rowid", "_rowid_", "oid"].into_iter().find(|it| find(it).is_none());
        let stored = all.iter().filter(|(.., hidden)| *hidden == 0).map(|(name, ..)| quoted(name));
        Ok(rowid.filter(|_| has_rowid).map(str::to_owned).into_iter().chain(stored).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_translation_drops_no_statement() {
        assert_eq!(for_sqlite("begin readonly;"), "BEGIN TRANSACTION READONLY");
        for sql in ["BEGIN READONLY; SELECT 1", "BEGIN READONLY\nSELECT 1"] {
            assert_eq!(for_sqlite(sql), sql);
        }
    }

    #[test]
    fn only_the_definition_of_the_column_changes() {
        let create = "CREATE TABLE \"t(\"(a DEFAULT ',b ', /* b, */ [B] NUM(1, 2) -- old\n, c)";
        let alter =
            "alter table main.`t(` alter column \"b\" to b text CHECK (b IN (1, 2)); -- end";
        assert_eq!(
            AlterColumn::parse(alter).unwrap().changed(create).unwrap(),
            "CREATE TABLE \"t(\"(a DEFAULT ',b ', /* b, */ b text CHECK (b IN (1, 2)) -- old\n, c)"
        );
        for other in ["b SET NOT NULL", "b TO b, d", "b TO b) --", "b TO b; SELECT 1", "b TO"] {
            assert!(AlterColumn::parse(&format!("ALTER TABLE t ALTER COLUMN {other}")).is_none());
        }
    }
}
