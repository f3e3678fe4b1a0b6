//! A private copy of a database, on which the schema gate makes a dry run of its migrations.
//!
//! Nothing is copied in advance. A transaction reads the applied version, and keeps the pages that
//! it changes as any transaction does: in memory, and then in temporary files. Its statements
//! follow the rules of a migration's session.
//!
//! *Invariant*: the copy takes no write slot, and publishes nothing.

use std::sync::Arc;

use rusqlite::ffi;

use super::no_rows::NoRows;
use super::work::{Work, bytes_of};
use crate::sqlite::{
    Cancel, Columns, Connection, ConnectionOptions, DatabaseView, ExecSummary, ExtraParams,
    RowSink, SqlError, SqlText, Value, ValueRef, VfsLink,
};
use quire_base::memory::{Account, Reservation};
use quire_base::{Executor, Permission, phrases};
use quire_client::Rows;
use quire_schema::{Answer, Database, DatabaseError, DatabaseErrorKind, FIRE_ACTIONS, Pieces, Tx};
use quire_store::pages::Store;

pub(crate) struct PrivateCopy {
    pub store: Arc<Store>,
    /// Their `view` is ignored: the copy has its own.
    pub options: ConnectionOptions,
    /// Space for a transaction's changed pages. A migration that needs more may still be valid.
    pub room_bytes: u64,
    pub account: Arc<Account>,
    pub executor: Executor,
}

impl Database for PrivateCopy {
    fn ping(&self) -> Answer<'_, ()> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn begin(&self) -> Answer<'_, Box<dyn Tx>> {
        let has_less_room = self.room_bytes < self.options.transaction_bytes_max;
        let options = ConnectionOptions {
            view: DatabaseView::Copy,
            shared: false,
            transaction_bytes_max: self.options.transaction_bytes_max.min(self.room_bytes),
            ..self.options.clone()
        };
        let store = self.store.clone();
        let account = self.account.clone();
        let executor = self.executor;
        Box::pin(async move {
            let opened = executor.blocking(move || Connection::open(store, &options)).await;
            let connection = Box::new(opened.ok_or_else(ended)?.map_err(classify)?);
            connection.lend(&account, Permission::Admin);
            connection.link().allow_write(true);
            let mut transaction = Transaction {
                link: connection.link().clone(),
                connection: Some(connection),
                account,
                executor,
                cancel: Cancel::default(),
                has_less_room,
                next_fires_actions: false,
            };
            transaction.execute("BEGIN IMMEDIATE", Vec::new()).await?;
            Ok(Box::new(transaction) as Box<dyn Tx>)
        })
    }

    fn copy(&self) -> Answer<'_, Box<dyn Pieces>> {
        Box::pin(std::future::ready(Err(DatabaseError::refused("a private copy has no backup"))))
    }
}

struct Transaction {
    /// `None` while a statement runs.
    connection: Option<Box<Connection>>,
    link: Arc<VfsLink>,
    account: Arc<Account>,
    executor: Executor,
    cancel: Cancel,
    /// Set if the copy has less room than a transaction may change.
    has_less_room: bool,
    /// Set if the next statement must fire the actions of foreign keys.
    next_fires_actions: bool,
}

impl Transaction {
    async fn run<S: RowSink + Send + 'static>(
        &mut self,
        sql: SqlText<'_>,
        params: Vec<Value>,
        sink: S,
    ) -> Result<(ExecSummary, S), DatabaseError> {
        let mut work = Work::new(sql, params, ExtraParams::Refused, None, &self.cancel, sink);
        work.keys.is_migration = true;
        work.keys.is_explicitly_on =
            std::mem::replace(&mut self.next_fires_actions, sql.text == FIRE_ACTIONS);

        let connection = self.connection.take().ok_or_else(ended)?;
        let write = move || (work.write(&connection).result, work.sink, connection);
        let (ran, sink, connection) = self.executor.blocking(write).await.ok_or_else(ended)?;
        self.connection = Some(connection);
        match ran {
            Ok(ran) => Ok((ran, sink)),
            Err(error) if self.has_less_room && error.message.contains(phrases::TOO_LARGE) => Err(
                DatabaseError::new(DatabaseErrorKind::Lost, "the private copy has no more room"),
            ),
            Err(error) => Err(classify(error)),
        }
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        self.link.allow_write(false);
        self.cancel.cancel();
        // Freeing a large transaction takes too long for a thread that serves sockets.
        if let (Some(connection), Executor::Threads) = (self.connection.take(), self.executor)
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn_blocking(move || drop(connection));
        }
    }
}

impl Tx for Transaction {
    fn execute<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, u64> {
        Box::pin(async move {
            let sql = SqlText::new(sql);
            let (ran, _) = self.run(sql, params, NoRows::of(sql)).await?;
            Ok(ran.changes)
        })
    }

    fn query<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, Rows> {
        Box::pin(async move {
            let held = self.account.empty_reservation();
            let sink = ChargedRows { columns: Vec::new(), rows: Vec::new(), held };
            let (_, ChargedRows { columns, rows, .. }) =
                self.run(SqlText::new(sql), params, sink).await?;
            Ok(Rows::new(columns, rows))
        })
    }

    /// SQLite checks the deferred foreign keys only here.
    fn commit(mut self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(async move { self.execute("COMMIT", Vec::new()).await.map(drop) })
    }

    fn rollback(self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(std::future::ready(Ok(())))
    }
}

struct ChargedRows {
    columns: Vec<String>,
    rows: Vec<Vec<Value>>,
    held: Reservation,
}

impl RowSink for ChargedRows {
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
        self.columns = columns.names().map(str::to_owned).collect();
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        let row = Vec::from_iter(values.iter().map(|value| value.stored().to_value()));
        let bytes = size_of_val(&row) + size_of_val(row.as_slice()) + bytes_of(&row);
        let charged = self.held.resize(self.held.bytes() + bytes as u64);
        charged.map_err(|full| SqlError::new(ffi::SQLITE_NOMEM, &full.to_string()))?;
        self.rows.push(row);
        Ok(())
    }
}

fn ended() -> DatabaseError {
    DatabaseError::new(DatabaseErrorKind::Lost, "the private copy is gone")
}

/// An error of the copy's storage is transient: the real migration may not have it. An exceeded
/// limit is not, because the real migration has the same limits.
fn classify(error: SqlError) -> DatabaseError {
    use ffi::{SQLITE_CORRUPT, SQLITE_FULL, SQLITE_INTERRUPT, SQLITE_IOERR};
    let of_copy = [SQLITE_CORRUPT, SQLITE_FULL, SQLITE_INTERRUPT, SQLITE_IOERR];
    let is_of_copy = error.cause.is_some() || of_copy.contains(&error.primary());
    if is_of_copy && !phrases::is_limit_error(&error.message) {
        return DatabaseError::new(DatabaseErrorKind::Lost, error.message);
    }
    DatabaseError::refused(error.message)
}
