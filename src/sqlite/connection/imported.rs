//! Checks an imported database before clients can use it.
//!
//! *Invariant*: the checks only read. A refusal is one sentence that names the first problems.

use rusqlite::ffi;

use super::super::CONCURRENT_TABLE;
use super::super::guard::{defines_reserved, is_reserved};
use super::changes::CHANGES_TABLES;
use super::once::{COLUMNS, ID_TABLES};
use super::{
    Cancel, Columns, Connection, ExtraParams, RowSink, SqlError, SqlText, Value, ValueRef,
};
use quire_base::phrases::{ADVICE_NO_CHECK, ADVICE_RECOVER, NAMES_RESERVED};
use quire_base::sql::lexer::quoted;

/// Most problems that one refusal names.
const PROBLEMS_MAX: usize = 3;

/// Most characters of a name or message from the file in a refusal.
const SHOWN_CHARS_MAX: usize = 200;

/// Starts of SQLite's messages about features that a node does not have or does not allow. A view
/// can be broken in other ways, for example after DROP TABLE. It is then just as broken in SQLite.
const UNSUPPORTED: [&str; 7] = [
    "unknown function",
    "no such module",
    "no such function",
    "no such collation",
    "no such tokenizer",
    "unsafe use of",
    "not authorized",
];

/// Sink that keeps all rows. Only for the node's own queries with small results.
#[derive(Default)]
pub struct AllRows(pub Vec<Vec<Value>>);

impl RowSink for AllRows {
    fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        self.0.push(values.iter().map(|value| value.stored().to_value()).collect());
        Ok(())
    }

    fn begin(&mut self, _: super::Delivery) -> bool {
        self.0.clear();
        true
    }
}

/// Row of `sqlite_schema`.
struct Definition {
    kind: String,
    name: String,
    table: String,
    sql: String,
}

impl Connection {
    /// Fails if the database misuses the node's reserved names. With `all`, also fails if
    /// `PRAGMA integrity_check` does, or if the schema needs something that the node does not have.
    pub(crate) fn check_imported(&self, all: bool, cancel: &Cancel) -> Result<(), SqlError> {
        let count = self
            .texts("SELECT count(*) FROM sqlite_schema", &[], cancel)
            .map_err(as_damaged_file)?;
        let count: u64 = count.concat().concat().parse().unwrap_or(0);
        let mut problems = Vec::new();
        let mut from = Some(i64::MIN);
        // Reads one definition at a time, because the schema may be large.
        for _ in 0..count {
            let (rowid, definition) =
                self.next_definition(from, cancel).map_err(as_damaged_file)?;
            from = rowid.checked_add(1);
            let problem = if definition.misuses_reserved() {
                Some(NAMES_RESERVED.to_owned())
            } else if all {
                self.unsupported_by(&definition, cancel)?
            } else {
                None
            };
            let Definition { kind, name, .. } = &definition;
            problems.extend(problem.map(|why| shown(&format!("{kind} {name}: {why}"))));
            if problems.len() == PROBLEMS_MAX {
                break;
            }
        }
        if !problems.is_empty() {
            let problems = problems.join("; ");
            let why = format!("the file has a schema that quire cannot use ({problems})");
            return Err(SqlError::new(ffi::SQLITE_ERROR, &why));
        }
        if !all {
            return Ok(());
        }
        let found =
            self.texts("PRAGMA integrity_check(1)", &[], cancel).map_err(as_damaged_file)?;
        match found.first().and_then(|row| row.first()).map(String::as_str) {
            Some("ok") | None => Ok(()),
            Some(problem) => Err(explain(problem)),
        }
    }

    /// Returns the row of `_quire_changes_kept`, if the database records its changes.
    pub(crate) fn read_capture_settings(&self) -> Result<Option<[i64; 3]>, SqlError> {
        let sql = "SELECT recording, seconds, bytes FROM _quire_changes_kept LIMIT 1";
        let row = match self.texts(sql, &[], &Cancel::default()) {
            Err(error) if error.is_no_table() => return Ok(None),
            rows => rows?.concat(),
        };
        let numbers: Vec<i64> = row.iter().filter_map(|text| text.parse().ok()).collect();
        Ok(numbers.try_into().ok())
    }

    /// Returns the first definition with a rowid of `from` or more. Fails if there is none: keys
    /// that are out of order could hide a definition from the checks.
    fn next_definition(
        &self,
        from: Option<i64>,
        cancel: &Cancel,
    ) -> Result<(i64, Definition), SqlError> {
        let disorder = || SqlError::new(ffi::SQLITE_CORRUPT, "sqlite_schema is out of order");
        let from = from.ok_or_else(disorder)?;
        let sql = "SELECT rowid, CAST(type AS TEXT), CAST(name AS TEXT), CAST(tbl_name AS TEXT), \
                   CAST(sql AS TEXT) FROM sqlite_schema WHERE rowid >= ? ORDER BY rowid LIMIT 1";
        let row = self.texts(sql, &[Value::Integer(from)], cancel)?.pop().unwrap_or_default();
        let [rowid, kind, name, table, sql] = row.try_into().map_err(|_| disorder())?;
        let rowid = rowid.parse().ok().filter(|rowid| *rowid >= from).ok_or_else(disorder)?;
        Ok((rowid, Definition { kind, name, table, sql }))
    }

    /// Prepares statements that use a definition, as a client would. Returns SQLite's message if
    /// one of them needs a feature that the node does not have.
    fn unsupported_by(&self, of: &Definition, cancel: &Cancel) -> Result<Option<String>, SqlError> {
        let table = quoted(&of.table);
        let mut statements = vec![format!("SELECT * FROM {table}")];
        if of.kind != "view" && !of.table.starts_with("sqlite_") && !is_reserved(&of.table) {
            // Preparing a write also compiles the table's triggers, indexes and constraints.
            let columns = "SELECT name FROM pragma_table_info(?)";
            let columns = self.texts(columns, &[of.table.as_str().into()], cancel);
            let set = |name: &String| format!("{} = NULL", quoted(name));
            let all: Vec<String> = columns.unwrap_or_default().iter().flatten().map(set).collect();
            statements.push(format!("INSERT INTO {table} DEFAULT VALUES"));
            statements.push(format!("UPDATE {table} SET {}", all.join(", ")));
            statements.push(format!("DELETE FROM {table}"));
        }
        // The statements for a table cover its indexes and triggers. Only a trigger on a view needs
        // statements of its own.
        let is_covered = of.kind == "index" || of.kind == "trigger" && !self.is_view(of, cancel)?;
        for statement in statements.iter().filter(|_| !is_covered) {
            match self.describe(statement) {
                Err(error) if UNSUPPORTED.iter().any(|it| error.message.contains(it)) => {
                    return Ok(Some(error.message));
                }
                Err(error) if error.cause.is_some() => return Err(error),
                _ => {}
            }
        }
        Ok(None)
    }

    fn is_view(&self, of: &Definition, cancel: &Cancel) -> Result<bool, SqlError> {
        let sql = "SELECT 1 FROM sqlite_schema WHERE type = 'view' AND name = ?";
        Ok(!self.texts(sql, &[of.table.as_str().into()], cancel)?.is_empty())
    }

    /// Runs a query, and returns its values as texts.
    fn texts(
        &self,
        sql: &str,
        params: &[Value],
        cancel: &Cancel,
    ) -> Result<Vec<Vec<String>>, SqlError> {
        let mut rows = AllRows::default();
        // The time limit for clients' statements does not apply: a large file takes long to check.
        let run =
            || self.prepare_and_step(SqlText::new(sql), params, ExtraParams::Refused, &mut rows);
        self.stop.watch_until(std::time::Duration::MAX, cancel, run)?;
        let text = |value| match value {
            Value::Integer(integer) => integer.to_string(),
            Value::Text(text) => text.to_string_lossy().into_owned(),
            _ => String::new(),
        };
        Ok(rows.0.into_iter().map(|row| row.into_iter().map(text).collect()).collect())
    }
}

impl Definition {
    /// True if the definition uses a reserved name, but is none of the node's own tables, which a
    /// backup contains.
    fn misuses_reserved(&self) -> bool {
        let of_ids = ID_TABLES.map(|name| (name, COLUMNS));
        let mut own = CHANGES_TABLES.into_iter().chain(of_ids).chain([CONCURRENT_TABLE]);
        let is_own_table = own.any(|(name, of)| self.sql == format!("CREATE TABLE {name}{of}"));
        let is_own_index = self.sql.is_empty()
            && ID_TABLES.iter().any(|table| self.name == format!("sqlite_autoindex_{table}_1"));
        let is_used = is_reserved(&self.name) || is_reserved(&self.table);
        (is_used || defines_reserved(&self.sql)) && !is_own_table && !is_own_index
    }
}

/// Shortens a text from the file to one line without control characters.
fn shown(text: &str) -> String {
    text.chars().take(SHOWN_CHARS_MAX).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Adds the remedy to a finding of `PRAGMA integrity_check`.
fn explain(problem: &str) -> SqlError {
    let is_of_rows =
        ["CHECK constraint failed", "NULL value in", "non-", "NUMERIC value", "TEXT value"];
    let remedy = if let Some(of_pages) = problem.strip_prefix("*** in database main ***\n") {
        return as_damaged_file(SqlError::new(ffi::SQLITE_CORRUPT, of_pages));
    } else if problem.starts_with("non-unique") {
        "remove the duplicates and run REINDEX"
    } else if is_of_rows.iter().any(|start| problem.starts_with(start)) {
        "correct the rows"
    } else if problem.starts_with("fts5: ") || problem.contains("inverted index") {
        "give the full-text table the command 'rebuild'"
    } else if problem.contains("index ") {
        "an index differs from its table, so run REINDEX"
    } else {
        return as_damaged_file(SqlError::new(ffi::SQLITE_CORRUPT, problem));
    };
    SqlError::new(ffi::SQLITE_ERROR, &format!("{}: {remedy}{ADVICE_NO_CHECK}", shown(problem)))
}

/// Rewords a corruption error so that it blames the imported file.
fn as_damaged_file(error: SqlError) -> SqlError {
    let codes = [ffi::SQLITE_CORRUPT, ffi::SQLITE_NOTADB, ffi::SQLITE_ERROR];
    if error.cause.is_some() || !codes.contains(&error.primary()) {
        return error;
    }
    let why =
        format!("the file is damaged ({}){ADVICE_RECOVER}{ADVICE_NO_CHECK}", shown(&error.message));
    SqlError::new(ffi::SQLITE_ERROR, &why)
}
