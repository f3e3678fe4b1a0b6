//! Plain SQLite, which gives the answers that a node is expected to give. Each session has its own
//! connection. SQLite runs in WAL mode, so readers and writers do not wait for each other, as on a
//! node.

use quire::sqlite::{SqlError, Value, ValueRef};
use rusqlite::config::DbConfig;
use rusqlite::fallible_iterator::FallibleIterator;
use rusqlite::types;
use rusqlite::{Batch, Connection, Statement};
use tempfile::TempDir;

use super::{Answer, Rows};

pub struct Plain {
    connections: Vec<Connection>,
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
        Plain { connections: (0..sessions).map(|_| connect()).collect(), _dir: dir }
    }

    pub fn in_transaction(&self, session: usize) -> bool {
        !self.connections[session].is_autocommit()
    }

    /// Runs all statements of `sql`. Each statement takes as many of the next `params` as it needs.
    pub fn run(&self, session: usize, sql: &str, params: &[Value]) -> Answer {
        let connection = &self.connections[session];
        let (mut rows, mut given) = (Rows::default(), params.iter());
        let mut statements = Batch::new(connection, sql);
        loop {
            look_at_schema(connection);
            match statements.next().map_err(SqlError::from) {
                Ok(None) => break,
                Ok(Some(mut statement)) => step(&mut statement, &mut given, &mut rows)?,
                Err(error) => return Err((error.code, error.message)),
            }
        }
        rows.counters = (connection.last_insert_rowid(), connection.changes());
        Ok(rows)
    }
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
