//! Plain SQLite, which gives the answers that a node is expected to give. Each session has its own
//! connection. SQLite runs in WAL mode, so readers and writers do not wait for each other, as on a
//! node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use quire::internal::sqlite::{SqlError, Value, ValueRef};
use quire_base::sql;
use rusqlite::config::DbConfig;
use rusqlite::functions::{Context, FunctionFlags};
use rusqlite::types;
use rusqlite::{Connection, Statement, ffi};
use tempfile::TempDir;

use super::{Answer, Rows};

pub struct Plain {
    connections: Vec<Connection>,
    /// The statements of each session's open transaction, with their parameters and answers.
    transactions: Vec<Vec<(String, Vec<Value>, Answer)>>,
    _dir: TempDir,
}

impl Plain {
    pub fn new(sessions: usize) -> Plain {
        let dir = tempfile::tempdir().unwrap();
        let connect = || {
            let connection = Connection::open(dir.path().join("plain.db")).unwrap();
            let settings = "PRAGMA page_size = 4096; PRAGMA journal_mode = WAL; \
                PRAGMA wal_autocheckpoint = 0; PRAGMA synchronous = OFF; \
                PRAGMA foreign_keys = ON; PRAGMA cell_size_check = ON; PRAGMA busy_timeout = 0";
            connection.execute_batch(settings).unwrap();
            connection.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true).unwrap();
            connection
        };
        let connections = (0..sessions).map(|_| connect()).collect();
        Plain { connections, transactions: vec![Vec::new(); sessions], _dir: dir }
    }

    /// Makes `unixepoch('subsec')` and `uuidv7()` use these milliseconds as the time.
    pub fn follow_clock(&self, millis: &Arc<AtomicU32>) {
        let flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_INNOCUOUS;
        for connection in &self.connections {
            let now = millis.clone();
            let seconds = move |_: &mut Context<'_>| Ok(f64::from(now.load(Relaxed)) / 1000.0);
            connection.create_scalar_function("unixepoch", 1, flags, seconds).unwrap();
            let now = millis.clone();
            let uuid = move |_: &mut Context<'_>| Ok(format!("{:012x}", now.load(Relaxed)));
            connection.create_scalar_function("uuidv7", 0, flags, uuid).unwrap();
        }
    }

    pub fn in_transaction(&self, session: usize) -> bool {
        !self.connections[session].is_autocommit()
    }

    /// Runs all statements of `sql`. Each statement takes as many of the next `params` as it needs.
    ///
    /// With `catches_up`, a transaction that SQLite refuses for its old snapshot begins again, as on
    /// a node. It must then get the same answers.
    pub fn run(&mut self, session: usize, sql: &str, params: &[Value], catches_up: bool) -> Answer {
        let (connection, earlier) = (&self.connections[session], &mut self.transactions[session]);
        let (mut rows, mut given) = (Rows::default(), params.iter().cloned());
        for piece in sql::pieces(sql) {
            let params: Vec<Value> = given.by_ref().take(sql::parameters(piece.text)).collect();
            let mut answer = run_one(connection, piece.text, &params);
            if catches_up && matches!(answer, Err((ffi::SQLITE_BUSY_SNAPSHOT, _))) {
                begin_again(connection, earlier)?;
                answer = run_one(connection, piece.text, &params);
            }
            match connection.is_autocommit() {
                true => earlier.clear(),
                false => earlier.push((piece.text.to_owned(), params, answer.clone())),
            }
            let answer = answer?;
            rows.rows.extend(answer.rows);
            rows.columns = answer.columns;
        }
        rows.counters = (connection.last_insert_rowid(), connection.changes());
        Ok(rows)
    }
}

fn begin_again(
    connection: &Connection,
    earlier: &[(String, Vec<Value>, Answer)],
) -> Result<(), (i32, String)> {
    let is_deferred: bool =
        connection.query_row("PRAGMA defer_foreign_keys", [], |it| it.get(0)).unwrap();
    connection
        .execute_batch(&format!("ROLLBACK; PRAGMA defer_foreign_keys = {is_deferred}"))
        .unwrap();
    match earlier.iter().find(|(sql, params, answer)| run_one(connection, sql, params) != *answer) {
        Some((sql, ..)) => Err((ffi::SQLITE_BUSY_SNAPSHOT, format!("another answer to {sql}"))),
        None => Ok(()),
    }
}

fn run_one(connection: &Connection, sql: &str, params: &[Value]) -> Answer {
    look_at_schema(connection);
    let mut rows = Rows::default();
    let prepared = connection.prepare(sql).map_err(SqlError::from);
    step(&mut prepared.map_err(|it| (it.code, it.message))?, &mut params.iter(), &mut rows)?;
    Ok(rows)
}

/// Reloads the schema if another connection has changed it. Without this, a pragma such as
/// `table_info` would answer from the old schema. SQLite checks the schema when a statement names a
/// missing table, so this function prepares such a statement. Preparing begins no transaction and
/// takes no snapshot.
fn look_at_schema(connection: &Connection) {
    assert!(connection.prepare("SELECT * FROM there_is_no_such_table").is_err());
}

fn step<'a>(
    statement: &mut Statement<'_>,
    given: &mut impl Iterator<Item = &'a Value>,
    rows: &mut Rows,
) -> Result<(), (i32, String)> {
    let told = |error: rusqlite::Error| {
        let error = SqlError::from(error);
        (error.code, error.message)
    };
    for number in 1..=statement.parameter_count() {
        let Some(value) = given.next() else { break };
        let value = theirs(value.as_ref());
        statement.raw_bind_parameter(number, value).map_err(told)?;
    }
    let mut stepped = statement.raw_query();
    while let Some(row) = stepped.next().map_err(told)? {
        let count = row.as_ref().column_count();
        rows.push((0..count).map(|column| ours(row.get_ref(column).unwrap())));
    }
    drop(stepped);
    let shown = |column: rusqlite::Column<'_>| {
        (column.name().to_owned(), column.decl_type().map(str::to_owned))
    };
    rows.columns = statement.columns().map(shown).collect();
    Ok(())
}

fn theirs(value: ValueRef<'_>) -> types::ValueRef<'_> {
    match value.stored() {
        ValueRef::Integer(integer) => types::ValueRef::Integer(integer),
        ValueRef::Float(float) => types::ValueRef::Real(float),
        ValueRef::Text(text) => types::ValueRef::Text(text),
        ValueRef::Blob(blob) => types::ValueRef::Blob(blob),
        _ => types::ValueRef::Null,
    }
}

fn ours(value: types::ValueRef<'_>) -> ValueRef<'_> {
    match value {
        types::ValueRef::Null => ValueRef::Null,
        types::ValueRef::Integer(integer) => ValueRef::Integer(integer),
        types::ValueRef::Real(float) => ValueRef::Float(float),
        types::ValueRef::Text(text) => ValueRef::Text(text),
        types::ValueRef::Blob(blob) => ValueRef::Blob(blob),
    }
}
