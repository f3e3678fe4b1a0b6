//! Local SQLite database, which is not replicated. The database is a file, or in memory for
//! [`exercise_update`](crate::Schema::exercise_update) and for trying a schema out.
//!
//! A transaction begins as IMMEDIATE, not EXCLUSIVE. Both keep other writers out, but IMMEDIATE
//! lets another connection read the database for the backup.
//!
//! *Invariant*: there is one transaction at a time. SQLite is called through `spawn_blocking`, with
//! two exceptions: opening the database, and rolling back a dropped transaction.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rusqlite::backup::Backup;
use rusqlite::config::DbConfig::{self, SQLITE_DBCONFIG_ENABLE_FKEY as FOREIGN_KEYS};
use rusqlite::types::Value as Stored;
use rusqlite::{Connection, OpenFlags, params_from_iter};
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::{Answer, Database, Pieces, Tx};
use crate::{DatabaseError, foreign_keys_switch, vector_index};
use quire_client::sql::pragma::Pragma;
use quire_client::wire::code;
use quire_client::{Rows, Value};

const COPY_PAGES: std::ffi::c_int = 256;

/// Database in a file or in memory.
pub struct Local {
    path: Option<PathBuf>,
    connection: Arc<Mutex<Connection>>,
}

impl Local {
    /// Opens the database in the file at `path`, or creates it. `busy` limits the wait for another
    /// program's write lock.
    ///
    /// # Errors
    ///
    /// SQLite cannot open the file.
    pub fn open(path: &Path, busy: Duration) -> Result<Local, DatabaseError> {
        Local::with(Some(path.to_owned()), Connection::open(path)?, busy)
    }

    /// Creates an empty database in memory.
    ///
    /// # Errors
    ///
    /// SQLite cannot allocate memory.
    pub fn in_memory() -> Result<Local, DatabaseError> {
        Local::with(None, Connection::open_in_memory()?, Duration::ZERO)
    }

    /// Creates an empty database in memory, to which `add` adds SQL functions.
    #[doc(hidden)]
    pub fn in_memory_with(
        add: fn(&Connection) -> rusqlite::Result<()>,
    ) -> Result<Local, DatabaseError> {
        let connection = Connection::open_in_memory()?;
        add(&connection)?;
        // ATTACH would create a file on this machine.
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_ATTACH_CREATE, false)?;
        Local::with(None, connection, Duration::ZERO)
    }

    fn with(
        path: Option<PathBuf>,
        connection: Connection,
        busy: Duration,
    ) -> Result<Local, DatabaseError> {
        connection.busy_timeout(busy)?;
        connection.pragma_update(None, "foreign_keys", true)?;
        Ok(Local { path, connection: Arc::new(Mutex::new(connection)) })
    }
}

/// Runs `work` on a thread that may block. The work continues if the caller drops the future.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, DatabaseError> + Send + 'static,
) -> Result<T, DatabaseError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or_else(|error| Err(DatabaseError::refused(error.to_string())))
}

impl Database for Local {
    fn ping(&self) -> Answer<'_, ()> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn begin(&self) -> Answer<'_, Box<dyn Tx>> {
        Box::pin(async {
            let connection = self.connection.clone().lock_owned().await;
            blocking(move || {
                // A cancelled migration may have left foreign keys off.
                if !connection.db_config(FOREIGN_KEYS)? {
                    connection.set_db_config(FOREIGN_KEYS, true)?;
                }
                connection.execute_batch("BEGIN IMMEDIATE")?;
                Ok(Box::new(LocalTx { connection: Some(connection) }) as Box<dyn Tx>)
            })
            .await
        })
    }

    fn copy(&self) -> Answer<'_, Box<dyn Pieces>> {
        Box::pin(async {
            let Some(path) = self.path.clone() else {
                return Ok(Box::new(WholeFile(None)) as Box<dyn Pieces>);
            };
            let bytes = blocking(move || copy(&path)).await?;
            Ok(Box::new(WholeFile(Some(bytes))) as Box<dyn Pieces>)
        })
    }
}

/// Returns the committed state of the database at `path`, read through a separate connection.
fn copy(path: &Path) -> Result<Bytes, DatabaseError> {
    let from = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
    let temporary = quire_client::side_files::beside(path, ".copy");
    let failed =
        |error: std::io::Error| DatabaseError::refused(format!("{}: {error}", temporary.display()));
    {
        let mut to = Connection::open(&temporary)?;
        Backup::new(&from, &mut to)?.run_to_completion(COPY_PAGES, Duration::ZERO, None)?;
    }
    let bytes = std::fs::read(&temporary).map_err(failed);
    std::fs::remove_file(&temporary).map_err(failed)?;
    Ok(Bytes::from(bytes?))
}

struct WholeFile(Option<Bytes>);

impl Pieces for WholeFile {
    fn next(&mut self) -> Answer<'_, Option<Bytes>> {
        Box::pin(std::future::ready(Ok(self.0.take())))
    }
}

struct LocalTx {
    /// `None` while a statement runs. Stays `None` if the caller drops the statement's future.
    connection: Option<OwnedMutexGuard<Connection>>,
}

impl LocalTx {
    async fn with<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Connection) -> Result<T, DatabaseError> + Send + 'static,
    ) -> Result<T, DatabaseError> {
        // The transaction moves to the blocking thread as `lent`, and comes back after `work`. If
        // the caller drops this future, `work` still finishes. Dropping `lent` then rolls back.
        let mut lent = LocalTx { connection: self.connection.take() };
        let done;
        (*self, done) = blocking(move || {
            let ended = || DatabaseError::refused("the transaction has ended");
            let done = work(lent.connection.as_mut().ok_or_else(ended)?);
            Ok((lent, done))
        })
        .await?;
        done
    }

    fn end(mut self: Box<Self>, sql: &'static str) -> Answer<'static, ()> {
        Box::pin(async move {
            self.with(move |connection| {
                if sql == "ROLLBACK" && connection.is_autocommit() {
                    // SQLite has already rolled back.
                    return Ok(());
                }
                Ok(connection.execute_batch(sql)?)
            })
            .await
        })
    }
}

impl Drop for LocalTx {
    fn drop(&mut self) {
        if let Some(connection) = &self.connection
            && !connection.is_autocommit()
            && let Err(error) = connection.execute_batch("ROLLBACK")
        {
            tracing::warn!(%error, "a transaction could not be rolled back");
        }
    }
}

impl Tx for LocalTx {
    fn execute<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, u64> {
        let sql = sql.to_owned();
        Box::pin(self.with(move |connection| {
            if !collect(connection, &sql, params)?.rows.is_empty() {
                // `execute` on a replicated database also refuses a statement that returns rows.
                return Err(DatabaseError::refused(code::ROWS_YIELDED));
            }
            Ok(connection.changes())
        }))
    }

    fn query<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, Rows> {
        let sql = sql.to_owned();
        Box::pin(self.with(move |connection| collect(connection, &sql, params)))
    }

    fn commit(self: Box<Self>) -> Answer<'static, ()> {
        self.end("COMMIT")
    }

    fn rollback(self: Box<Self>) -> Answer<'static, ()> {
        self.end("ROLLBACK")
    }
}

fn collect(connection: &Connection, sql: &str, params: Vec<Value>) -> Result<Rows, DatabaseError> {
    if let Some(on) = foreign_keys_switch(sql) {
        connection.set_db_config(FOREIGN_KEYS, on)?;
        return Ok(Rows::new(Vec::new(), Vec::new()));
    }
    let pragma = Pragma::parse_exact(sql).filter(|pragma| pragma.is("foreign_keys"));
    if let Some(on) = pragma.and_then(|pragma| pragma.boolean())
        && on != connection.db_config(FOREIGN_KEYS)?
    {
        let text = "PRAGMA foreign_keys has no effect in this transaction: put it into an update";
        return Err(DatabaseError::refused(text));
    }
    let replaced = vector_index::replacement(connection, sql)?;
    let mut statement = connection.prepare(replaced.as_deref().unwrap_or(sql))?;
    let columns: Vec<String> = statement.column_names().map(str::to_owned).collect();
    let width = columns.len();
    let params = params.into_iter().map(stored).collect::<Result<Vec<Stored>, _>>()?;
    let mut rows = statement.query(params_from_iter(params))?;
    let mut collected = Vec::new();
    while let Some(row) = rows.next()? {
        let values = (0..width).map(|at| row.get::<_, Stored>(at).map(loaded));
        collected.push(values.collect::<Result<Vec<Value>, _>>()?);
    }
    Ok(Rows::new(columns, collected))
}

fn stored(value: Value) -> Result<Stored, DatabaseError> {
    let text = |text: quire_client::Text| match String::from_utf8(text.as_bytes().to_vec()) {
        Ok(text) => Ok(Stored::Text(text)),
        Err(_) => Err(DatabaseError::refused("a text parameter is not UTF-8; pass a blob")),
    };
    Ok(match value {
        Value::Integer(value) | Value::UnixTime(value) => Stored::Integer(value),
        Value::Boolean(value) => Stored::Integer(i64::from(value)),
        Value::Float(value) => Stored::Real(value),
        Value::Text(value) | Value::Iso8601(value) => text(value)?,
        Value::Blob(value) => Stored::Blob(value.into()),
        Value::Null => Stored::Null,
        Value::Refused(why) => return Err(DatabaseError::refused(format!("a parameter {why}"))),
    })
}

fn loaded(value: Stored) -> Value {
    match value {
        Stored::Null => Value::Null,
        Stored::Integer(value) => Value::Integer(value),
        Stored::Real(value) => Value::Float(value),
        Stored::Text(value) => Value::from(value),
        Stored::Blob(value) => Value::Blob(value.into()),
    }
}
