//! Change data capture. It is on in a database that has the tables of [`CHANGES_TABLES`]. Each
//! statement writes its changed rows there, within its own transaction. So a change exists if and
//! only if its transaction is committed, and ROLLBACK TO needs no special handling.
//!
//! A change's `position` is the number of bytes of all changes up to and including this one. So a
//! reader can prove that it has missed none, and the size of the table is known without a scan.
//!
//! *Invariant*: a statement that cannot record its changes is undone. The newest change is never
//! removed.

mod undo;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rusqlite::{OptionalExtension as _, ffi, params};

use super::super::guard::{is_key_table, is_reserved};
use super::super::preupdate::{self, ChangedRow, ChangedRows, PreupdateCollector};
use super::super::tokens::is_any;
use super::super::{SqlText, json};
use super::{
    Connection, DatabaseView, ExecSummary, RowSink, SqlError, Statement, Verb, WatchedSink,
    insert_bounded,
};
use quire_base::{Permission, sql};

/// Names and columns of the two tables. A change is JSON in a blob, so that its length is the same
/// in a database in UTF-16. The second table has one row: a random id that is new each time capture
/// is turned on, and the retention in seconds and bytes.
pub(crate) const CHANGES_TABLES: [(&str, &str); 2] = [
    ("_quire_changes", "(position INTEGER PRIMARY KEY, at INTEGER NOT NULL, change BLOB NOT NULL)"),
    ("_quire_changes_kept", "(recording INTEGER, seconds INTEGER, bytes INTEGER)"),
];

const STATE: &str = "/* quire */ SELECT unixepoch(), seconds, bytes, \
    (SELECT coalesce(max(position), 0) FROM main._quire_changes) FROM main._quire_changes_kept";
const INSERT: &str = "/* quire */ INSERT INTO main._quire_changes VALUES(?1, ?2, ?3)";
const FIRST: &str =
    "/* quire */ SELECT position, at FROM main._quire_changes ORDER BY position LIMIT 1";
const FORGET: &str = "/* quire */ DELETE FROM main._quire_changes WHERE position = ?1";
const TABLES: &str = "/* quire */ SELECT name FROM main.sqlite_schema WHERE type = 'table'";
const MENTIONS_FAIL: &str = "/* quire */ \
    SELECT 1 FROM main.sqlite_schema WHERE instr(lower(sql), 'fail') \
    UNION ALL SELECT 1 FROM temp.sqlite_schema WHERE instr(lower(sql), 'fail')";

/// A new value of one of these is a change of the schema.
const SCHEMA_NUMBERS: [&str; 3] = [
    "/* quire */ PRAGMA main.schema_version",
    "/* quire */ PRAGMA main.user_version",
    "/* quire */ PRAGMA main.application_id",
];

/// Full-text tables keep changes in memory until a savepoint begins.
const WRITE_BUFFERS: [&str; 2] =
    ["/* quire */ SAVEPOINT quire_buffers", "/* quire */ RELEASE quire_buffers"];

/// Names of the rowid in a key, as JSON strings. The first one that no column of the key has is
/// used.
const ROWID_NAMES: [&[u8]; 3] = [b"\"rowid\"", b"\"_rowid_\"", b"\"oid\""];

/// Value of `hidden` in `PRAGMA table_xinfo` for a virtual column.
const VIRTUAL: i64 = 2;

/// Number of old changes that a statement may remove beyond the number that it adds.
const FORGOTTEN_MORE: usize = 4;

/// Limit of the tables in [`ChangeRecorder::tables`].
const TABLES_MAX: usize = 256;

#[derive(Default)]
pub(super) struct ChangeRecorder {
    /// In a box, because SQLite has its address.
    collector: Box<PreupdateCollector>,
    is_on: Cell<bool>,
    /// Cleared when another connection may have turned the recording on or off.
    is_checked: Cell<bool>,
    /// Cache of each table's columns. They are empty for the shadow tables of FTS and R-tree.
    tables: RefCell<BTreeMap<String, Arc<[TableColumn]>>>,
    /// Set while a rollback could undo a change of the schema, and make `tables` wrong.
    may_undo_schema: Cell<bool>,
    /// Set once the connection has the table of [`undo`].
    has_undo_table: Cell<bool>,
}

struct TableColumn {
    /// Name as a JSON string.
    name: Vec<u8>,
    is_key: bool,
    /// False for a virtual column, and for the encryption keys in `ev_key`, which must be erasable.
    is_recorded: bool,
}

/// State of `_quire_changes` while one statement appends to it.
struct AppendState {
    now: i64,
    seconds_kept: i64,
    bytes_kept: i64,
    position: i64,
    added: usize,
}

impl ChangeRecorder {
    pub(super) fn mark_unchecked(&self) {
        self.is_checked.set(false);
    }

    pub(super) fn forget_tables(&self) {
        self.tables.borrow_mut().clear();
    }
}

/// True if a statement that writes may have a change to record.
fn may_need_change(sql: SqlText<'_>) -> bool {
    match sql.verb {
        Verb::Pragma => sql::pragma_argument(sql.text)
            .is_some_and(|(name, _)| is_any(name, &["user_version", "application_id"])),
        verb => verb.counts_changes() || matches!(verb, Verb::Create | Verb::Alter | Verb::Other),
    }
}

impl Connection {
    /// Sets or removes SQLite's preupdate hook, before `sql` is prepared.
    #[inline]
    pub(super) fn update_capture_hook(&self, sql: SqlText<'_>) -> Result<(), SqlError> {
        let recorder = &self.recorder;
        if self.guard.permission() == Permission::Node {
            // This statement may turn the recording on or off.
            recorder.is_checked.set(false);
            return Ok(());
        }
        let is_vacuum = sql.verb == Verb::Vacuum;
        if self.link.view() == DatabaseView::Applied || !may_need_change(sql) && !is_vacuum {
            return Ok(());
        }
        if !recorder.is_checked.get() {
            self.set_hook()?;
        }
        if is_vacuum && recorder.is_on.get() {
            self.stop.uncounted(|| self.check_keys_survive_vacuum())?;
        }
        Ok(())
    }

    fn set_hook(&self) -> Result<(), SqlError> {
        let recorder = &self.recorder;
        let exists = || self.raw.table_exists(Some("main"), CHANGES_TABLES[0].0);
        let is_on = self.stop.uncounted(|| self.unguarded(exists))?;
        if is_on && !preupdate::IS_BUILT_IN {
            let why = "this database records its changes, but this node was built without \
                       SQLite's preupdate hook: see docs/changes.md";
            return Err(SqlError::new(ffi::SQLITE_ERROR, why));
        }
        if recorder.is_on.replace(is_on) != is_on {
            recorder.collector.hook(&self.raw, is_on);
            self.statements.borrow_mut().clear();
        }
        recorder.is_checked.set(true);
        Ok(())
    }

    /// Fails if a table has no primary key. VACUUM would give its rows other rowids, and no change
    /// would say so.
    fn check_keys_survive_vacuum(&self) -> Result<(), SqlError> {
        let names: Vec<String> =
            self.run_own_statement(TABLES, |it| it.query_map([], |row| row.get(0))?.collect())?;
        self.recorder.forget_tables();
        for name in names.iter().filter(|name| !is_reserved(name) && !name.starts_with("sqlite_")) {
            let columns = self.columns_of(name)?;
            if !columns.is_empty() && !has_key(&columns) {
                let why = format!(
                    "VACUUM would renumber the rows of {name}, and this database records its \
                     changes: give the table a primary key, or stop the recording first"
                );
                return Err(SqlError::new(ffi::SQLITE_ERROR, &why));
            }
        }
        Ok(())
    }

    #[inline]
    pub(super) fn is_captured(&self, sql: SqlText<'_>) -> bool {
        self.recorder.is_on.get()
            && self.guard.permission() != Permission::Node
            && may_need_change(sql)
    }

    /// Runs a statement that writes, and records its changes, in one savepoint.
    pub(super) fn step_recorded(
        &self,
        sql: SqlText<'_>,
        statement: &mut Statement,
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        let recorder = &self.recorder;
        if self.is_autocommit() && recorder.may_undo_schema.replace(false) {
            recorder.forget_tables();
        }
        let changes_schema = !sql.verb.counts_changes();
        let mut sink = WatchedSink { sink, refused: false };
        let mut counters = None;
        let ran = self.in_savepoint(|| {
            let schema = match changes_schema.then(|| self.read_schema_numbers()).transpose() {
                Ok(schema) => schema,
                Err(error) => return (Err(error), true),
            };
            let ran = match self.step_collecting(sql, statement, &mut sink) {
                Ok(ran) => ran,
                Err(error) => {
                    drop(recorder.collector.take());
                    return (Err(error), true);
                }
            };
            counters = Some(self.counters());
            match self.take_records().and_then(|it| self.record(&it, schema)) {
                Ok(()) => (ran, false),
                Err(error) => (Err(error), true),
            }
        });
        if let Some(counters) = &counters {
            self.set_counters(counters);
        }
        ran
    }

    /// Runs a statement while the collector is on. Fails if the statement must be undone. The inner
    /// result is an error if the statement keeps its earlier rows, by the conflict rule FAIL.
    fn step_collecting(
        &self,
        sql: SqlText<'_>,
        statement: &mut Statement,
        sink: &mut WatchedSink<'_>,
    ) -> Result<Result<ExecSummary, SqlError>, SqlError> {
        let collector = &self.recorder.collector;
        let counters = self.counters();
        let may_keep_rows = |error: &SqlError| {
            error.primary() == ffi::SQLITE_CONSTRAINT
                && error.code != ffi::SQLITE_CONSTRAINT_DATATYPE
                && !self.is_autocommit()
                && sql.verb.counts_changes()
        };
        collector.begin();
        let error = match self.step_writing(sql, statement, sink) {
            Ok(ran) => return Ok(Ok(ran)),
            Err(error) if sink.refused || !may_keep_rows(&error) => return Err(error),
            // SQLite sets `changes()` to 0 when it undoes a statement.
            Err(error) if self.raw.changes() > 0 => return Ok(Err(error)),
            Err(error) => error,
        };
        // FAIL at the first row keeps the rows of triggers, and looks the same as ABORT. So run it
        // again under `watch_undo`, which is too slow to use for every statement.
        let may_fail = sql.text.to_ascii_lowercase().contains("fail")
            || self.run_own_statement(MENTIONS_FAIL, |it| it.exists([]))?;
        if !may_fail {
            return Err(error);
        }
        if self.take_records()?.each(drop, |_| Err(())).is_ok() {
            // Only temporary tables may have changed, and SQLite has kept or undone that.
            return if self.has_client_state() { Ok(Err(error)) } else { Err(error) };
        }
        self.execute_internal("ROLLBACK TO quire_internal")?;
        self.set_counters(&counters);
        collector.begin();
        match self.watch_undo(|| self.step_writing(sql, statement, sink))? {
            (Err(error), is_undone) if is_undone || sink.refused || !may_keep_rows(&error) => {
                Err(error)
            }
            (ran, _) => Ok(ran),
        }
    }

    /// Ends the collection, after virtual tables have written their buffers.
    fn take_records(&self) -> Result<ChangedRows, SqlError> {
        let run = |sql| self.run_own_statement(sql, |it| it.execute([])).map(drop);
        let written = WRITE_BUFFERS.into_iter().try_for_each(run);
        written.and(self.recorder.collector.take().map_err(not_recorded))
    }

    /// Writes the changes of a statement. `schema` has the [`SCHEMA_NUMBERS`] before the statement,
    /// if the statement may have changed the schema.
    fn record(&self, records: &ChangedRows, schema: Option<[i64; 3]>) -> Result<(), SqlError> {
        let has_new_schema = schema.is_some() && schema != Some(self.read_schema_numbers()?);
        self.recorder.may_undo_schema.update(|was| was || has_new_schema);
        if self.recorder.may_undo_schema.get() {
            self.recorder.forget_tables();
        }

        let mut appending = None;
        let mut virtual_tables = BTreeSet::new();
        records.each(not_recorded, |ChangedRow { table, before, after }| {
            let columns = self.columns_of(table)?;
            if columns.is_empty() {
                if has_new_schema
                    && !self.unguarded(|| self.raw.table_exists(Some("main"), table))?
                {
                    // DROP TABLE deletes the rows first if foreign keys refer to them.
                    return Ok(());
                }
                // A shadow table has the name of its virtual table, and a suffix.
                virtual_tables.extend(table.rsplit_once('_').map(|(name, _)| name.to_owned()));
                return Ok(());
            }
            let mut append = |before, after| {
                self.append(&mut appending, &describe(table, before, after, &columns))
            };
            // The JSON of an update has only the row's old key. If the new key needs another rowid,
            // the change becomes a delete and an insert.
            let gets_rowid = !before.is_empty()
                && !after.is_empty()
                && needs_rowid(&after, &columns)
                && (before.first() != after.first() || !needs_rowid(&before, &columns));
            if gets_rowid {
                append(&before, &[])?;
                append(&[], &after)
            } else {
                append(&before, &after)
            }
        })?;

        for table in virtual_tables {
            let change = serde_json::json!({ "kind": "virtual", "table": table });
            self.append(&mut appending, change.to_string().as_bytes())?;
        }
        if has_new_schema {
            self.append(&mut appending, br#"{"kind":"schema"}"#)?;
        }
        appending.map_or(Ok(()), |appending| self.forget_changes(&appending))
    }

    fn read_schema_numbers(&self) -> Result<[i64; 3], SqlError> {
        let read = |sql| self.run_own_statement(sql, |it| it.query_row([], |row| row.get(0)));
        let [schema, user, application] = SCHEMA_NUMBERS.map(read);
        Ok([schema?, user?, application?])
    }

    fn columns_of(&self, table: &str) -> Result<Arc<[TableColumn]>, SqlError> {
        if let Some(known) = self.recorder.tables.borrow().get(table) {
            return Ok(known.clone());
        }
        let columns: Arc<[_]> = self.unguarded(|| read_columns(&self.raw, table))?.into();
        insert_bounded(&self.recorder.tables, TABLES_MAX, table.to_owned(), columns.clone());
        Ok(columns)
    }

    fn append(&self, appending: &mut Option<AppendState>, change: &[u8]) -> Result<(), SqlError> {
        let read = |row: &rusqlite::Row<'_>| {
            let (now, seconds_kept, bytes_kept, position) = row.try_into()?;
            Ok(AppendState { now, seconds_kept, bytes_kept, position, added: 0 })
        };
        let state = match appending {
            Some(state) => state,
            None => appending.insert(self.run_own_statement(STATE, |it| it.query_row([], read))?),
        };
        state.position = state.position.saturating_add(change.len() as i64);
        state.added += 1;
        let row = params![state.position, state.now, change];
        self.run_own_statement(INSERT, |it| it.execute(row)).map(drop)
    }

    /// Deletes the oldest changes beyond the limits in `_quire_changes_kept`. The newest one stays,
    /// because the next position is computed from it.
    fn forget_changes(&self, state: &AppendState) -> Result<(), SqlError> {
        let is_old = |(position, at): &(i64, i64)| {
            *position < state.position
                && (state.position.saturating_sub(*position) > state.bytes_kept
                    || state.now.saturating_sub(*at) > state.seconds_kept)
        };
        for _ in 0..state.added + FORGOTTEN_MORE {
            let first = self
                .run_own_statement(FIRST, |it| it.query_row([], |row| row.try_into()).optional())?;
            let Some((position, _)) = first.filter(is_old) else { break };
            self.run_own_statement(FORGET, |it| it.execute([position]))?;
        }
        Ok(())
    }
}

/// Returns the columns of an ordinary table, and none for any other. Uses PRAGMA statements,
/// because a client's temporary table can hide a function such as `pragma_table_list`.
fn read_columns(raw: &rusqlite::Connection, table: &str) -> rusqlite::Result<Vec<TableColumn>> {
    let mut is_ordinary = false;
    let mut columns = Vec::new();
    raw.pragma(Some("main"), "table_list", table, |row| {
        is_ordinary = row.get_ref("type")?.as_bytes()? == b"table";
        Ok(())
    })?;
    if is_ordinary {
        raw.pragma(Some("main"), "table_xinfo", table, |row| {
            let mut name = Vec::new();
            json::put_text(&mut name, row.get_ref("name")?.as_bytes()?);
            let key: i64 = row.get("pk")?;
            let hidden: i64 = row.get("hidden")?;
            let is_secret = is_key_table(table) && name.eq_ignore_ascii_case(b"\"secret\"");
            let is_recorded = hidden != VIRTUAL && !is_secret;
            columns.push(TableColumn { name, is_key: key > 0, is_recorded });
            Ok(())
        })?;
    }
    Ok(columns)
}

fn has_key(columns: &[TableColumn]) -> bool {
    columns.iter().any(|column| column.is_key)
}

/// True if the primary key does not identify a row. SQLite lets many rows have NULL in their key.
fn needs_rowid(values: &[&[u8]], columns: &[TableColumn]) -> bool {
    let mut row = columns.iter().zip(values.iter().skip(1));
    !has_key(columns) || row.any(|(column, value)| column.is_key && *value == b"null")
}

fn not_recorded(code: i32) -> SqlError {
    SqlError::new(code, "there is no memory or disk space to record the changes of the statement")
}

/// Returns a change as JSON. The key is the row's primary key before the change, with the rowid if
/// that is needed.
fn describe(table: &str, before: &[&[u8]], after: &[&[u8]], columns: &[TableColumn]) -> Vec<u8> {
    let (kind, keyed) = match (before.is_empty(), after.is_empty()) {
        (true, _) => ("insert", after),
        (_, true) => ("delete", before),
        _ => ("update", before),
    };
    let mut out = format!(r#"{{"kind":"{kind}","table":"#).into_bytes();
    json::put(&mut out, table);
    out.extend_from_slice(b",\"key\":");
    if has_key(columns) {
        put_row(&mut out, keyed, columns, |column| column.is_key);
    }
    if let Some(rowid) = keyed.first().filter(|_| needs_rowid(keyed, columns)) {
        let is_free = |name: &&[u8]| !columns.iter().any(|it| it.is_key && it.name == *name);
        let name = ROWID_NAMES.into_iter().find(is_free).unwrap_or(b"\"\"");
        let opener: &[u8] = if out.pop_if(|last| *last == b'}').is_some() { b"," } else { b"{" };
        out.extend([opener, name, b":", *rowid, b"}"].concat());
    }
    for (name, values) in [(&b",\"before\":"[..], before), (b",\"after\":", after)] {
        out.extend_from_slice(name);
        put_row(&mut out, values, columns, |column| column.is_recorded);
    }
    out.push(b'}');
    out
}

fn put_row(
    out: &mut Vec<u8>,
    values: &[&[u8]],
    columns: &[TableColumn],
    is_wanted: fn(&TableColumn) -> bool,
) {
    let mut opener = b'{';
    let after_rowid = values.iter().skip(1);
    for (column, value) in columns.iter().zip(after_rowid).filter(|(column, _)| is_wanted(column)) {
        out.push(std::mem::replace(&mut opener, b','));
        out.extend_from_slice(&column.name);
        out.push(b':');
        out.extend_from_slice(value);
    }
    out.extend_from_slice(if opener == b'{' { b"null" } else { b"}" });
}
