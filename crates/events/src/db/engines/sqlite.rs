//! The engine for an SQLite file on this machine. Several processes may share the file.
//!
//! *Invariant*: SQLite runs only on threads that may block. Each commit is synced.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use rusqlite::types::{Null, ValueRef};
use rusqlite::{ErrorCode, ToSql, ffi, params_from_iter};

use super::pool::{Connection, Connector, check_row_count};
use super::pooled::PooledDatabase;
use crate::db::{Database, DbError, Dialect, Done, PoolOptions, Row, Statement, Value};

/// Time for which one attempt waits for a writer of another process.
const BUSY_TIMEOUT: Duration = Duration::from_secs(1);

/// Makes a handle on an SQLite file. The first call opens or creates the file.
pub fn sqlite(path: impl Into<PathBuf>, options: PoolOptions) -> Arc<dyn Database> {
    PooledDatabase::open(File(path.into()), options)
}

struct File(PathBuf);

/// A connection. `None` while a blocking thread uses it, and after a cancelled call.
struct FileConnection(Option<rusqlite::Connection>);

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, DbError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| DbError::Lost(error.to_string()))
}

#[async_trait]
impl Connector for File {
    fn dialect(&self) -> Dialect {
        Dialect::Sqlite
    }

    async fn connect(&self) -> Result<Box<dyn Connection>, DbError> {
        let path = self.0.clone();
        let open = move || {
            let connection = rusqlite::Connection::open(&path)?;
            if connection.path().is_none_or(str::is_empty) {
                let text = "SQLite needs a file: each connection would have its own memory";
                return Err(DbError::Refused(text.to_owned()));
            }
            connection.busy_timeout(BUSY_TIMEOUT)?;
            connection.set_prepared_statement_cache_capacity(64);
            connection.execute_batch(
                "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA foreign_keys = ON;
                 PRAGMA secure_delete = ON",
            )?;
            Ok(connection)
        };
        Ok(Box::new(FileConnection(Some(blocking(open).await??))))
    }
}

impl FileConnection {
    async fn with<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&rusqlite::Connection) -> Result<T, DbError> + Send + 'static,
    ) -> Result<T, DbError> {
        let connection = self.0.take().ok_or(DbError::Lost("a call was given up".to_owned()))?;
        let (result, connection) = blocking(move || (work(&connection), connection)).await?;
        self.0 = Some(connection);
        result
    }
}

#[async_trait]
impl Connection for FileConnection {
    async fn command(&mut self, sql: &'static str) -> Result<(), DbError> {
        self.with(move |connection| Ok(connection.execute_batch(sql)?)).await
    }

    async fn run(&mut self, statements: Vec<Statement>) -> Result<Vec<Done>, DbError> {
        self.with(move |connection| {
            let one = |(index, it): (_, &Statement)| {
                check_row_count(index, it.expect, run(connection, it))
            };
            statements.iter().enumerate().map(one).collect()
        })
        .await
    }

    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, DbError> {
        self.with(move |connection| read(connection, &query)).await
    }
}

fn run(connection: &rusqlite::Connection, statement: &Statement) -> Result<Done, DbError> {
    let mut prepared = connection.prepare_cached(&statement.sql)?;
    let counts = quire_base::sql::Verb::of(&statement.sql).counts_changes() && !prepared.readonly();
    let mut rows = prepared.query(params_from_iter(statement.params.iter().map(parameter)))?;
    let mut done = Done::default();
    while let Some(row) = rows.next()? {
        if done.rows == 0 {
            done.value = row.get(0).ok();
        }
        done.rows += 1;
    }
    Ok(if counts { Done { rows: connection.changes(), ..done } } else { done })
}

fn read(connection: &rusqlite::Connection, query: &Statement) -> Result<Vec<Row>, DbError> {
    let mut prepared = connection.prepare_cached(&query.sql)?;
    let columns = prepared.column_count();
    let mut rows = prepared.query(params_from_iter(query.params.iter().map(parameter)))?;
    let (mut all, mut bytes) = (Vec::new(), 0);
    while bytes < query.bytes_max
        && let Some(row) = rows.next()?
    {
        let values = (0..columns).map(|column| row.get_ref(column).map(value_of));
        let row = Row(values.collect::<Result<_, _>>()?);
        bytes += row.bytes();
        all.push(row);
    }
    Ok(all)
}

fn value_of(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(number) => number.into(),
        ValueRef::Real(number) => number.into(),
        ValueRef::Text(text) => str::from_utf8(text).map_or_else(|_| text.into(), Value::from),
        ValueRef::Blob(blob) => blob.into(),
    }
}

fn parameter(value: &Value) -> Box<dyn ToSql + '_> {
    match value {
        Value::Null => Box::new(Null),
        Value::Integer(number) => Box::new(number),
        Value::Real(number) => Box::new(number),
        Value::Text(text) => Box::new(text),
        Value::Blob(blob) => Box::new(&blob[..]),
    }
}

impl From<rusqlite::Error> for DbError {
    fn from(error: rusqlite::Error) -> DbError {
        match error.sqlite_error().map(|error| (error.code, i32::from(error.extended_code))) {
            Some((_, ffi::SQLITE_CONSTRAINT_UNIQUE | ffi::SQLITE_CONSTRAINT_PRIMARYKEY)) => {
                DbError::Duplicate { statement: 0 }
            }
            Some((ErrorCode::DatabaseBusy, _)) => DbError::Busy(error.to_string()),
            // A commit that fails with an I/O error may still be in the file.
            Some((ErrorCode::SystemIoFailure, _)) => DbError::Lost(error.to_string()),
            _ => DbError::Refused(error.to_string()),
        }
    }
}
