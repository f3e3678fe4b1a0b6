//! The conductor's log without plug-ins: transactions, and notifications of new events.
//!
//! *Invariant*: a closure may run several times, but only one of its transactions is committed.

use std::sync::Arc;

use async_trait::async_trait;
use futures::future::BoxFuture;

use super::error::Error;
use super::tx::{Tables, TxReadOnly, TxRw};
use crate::db::transaction::{RETRY_FOR, resolve};
use crate::db::{Database, DbError, Retries, WriteId};
use crate::feed::SqlFeed;
use crate::log::LogTable;

/// A conductor's log in a database. Cheap to clone.
#[derive(Clone)]
pub struct Db(pub(super) Tables);

impl Db {
    /// Opens the log `system`, and creates it if it is missing.
    pub async fn open(db: Arc<dyn Database>) -> Result<Db, Error> {
        Db::open_named(db, "system").await
    }

    /// Like [`Db::open`], with another name. So a database can hold several conductors' logs.
    pub async fn open_named(db: Arc<dyn Database>, name: &str) -> Result<Db, Error> {
        Ok(Db(Tables { log: LogTable::open(&*db, "conductor", name).await?, db }))
    }

    /// Returns the log as a feed, for readers of any store.
    pub fn feed(&self) -> SqlFeed {
        SqlFeed::of(self.0.db.clone(), self.0.log.clone())
    }

    /// Runs `work` on one snapshot of the database. After a lost connection, `work` runs again.
    pub async fn tx_read_only<'a, T, E: From<Error>>(
        &'a self,
        mut work: impl for<'t> FnMut(&'t mut TxReadOnly<'a>) -> BoxFuture<'t, Result<T, E>>,
    ) -> Result<T, E> {
        let mut retries = Retries::new(RETRY_FOR);
        loop {
            let mut tx = TxReadOnly::new(&self.0);
            let result = work(&mut tx).await;
            match tx.end().await.filter(DbError::is_temporary) {
                Some(failure) => retries.after(failure).await.map_err(Error::from)?,
                None => return result,
            }
        }
    }

    /// Runs `work` in a transaction. It is committed if `work` succeeds, and rolled back after an
    /// error or a panic. If it is lost with its connection or its leader, `work` runs again.
    ///
    /// ```no_run
    /// # use quire_events::conductor::{Db, Error, Event, Reader as _, Writer as _};
    /// # async fn example(db: Db) -> Result<u64, Error> {
    /// db.tx_rw(|tx| {
    ///     Box::pin(async move {
    ///         let version = tx.read_system_version().await?;
    ///         tx.append_event(version, Event::new("Started", "{}")).await
    ///     })
    /// })
    /// .await
    /// # }
    /// ```
    pub async fn tx_rw<'a, T, E: From<Error>>(
        &'a self,
        mut work: impl for<'t> FnMut(&'t mut TxRw<'a>) -> BoxFuture<'t, Result<T, E>>,
    ) -> Result<T, E> {
        let (id, mut retries) = (WriteId::random(), Retries::new(RETRY_FOR));
        loop {
            let mut tx = TxRw::new(&self.0, id);
            let failure = match work(&mut tx).await {
                Ok(value) => {
                    let failure = resolve(&*self.0.db, &id, tx.commit().await).await;
                    let Some(failure) = failure.map_err(Error::from)? else { return Ok(value) };
                    failure
                }
                Err(error) => tx.rollback().await.filter(DbError::is_temporary).ok_or(error)?,
            };
            retries.after(failure).await.map_err(Error::from)?;
        }
    }
}

/// Reports new events.
#[async_trait]
pub trait Listener: Send + Sync {
    /// Calls `on_ready` once, and then `on_inserted` with the version of each later event. Returns
    /// only after an error. To stop it, drop the future.
    async fn listen_event_inserted(
        &self,
        on_ready: &mut (dyn FnMut() + Send),
        on_inserted: &mut (dyn FnMut(u64) -> Result<(), Error> + Send),
    ) -> Error;
}

#[async_trait]
impl Listener for Db {
    async fn listen_event_inserted(
        &self,
        on_ready: &mut (dyn FnMut() + Send),
        on_inserted: &mut (dyn FnMut(u64) -> Result<(), Error> + Send),
    ) -> Error {
        let (watch, feed, mut reported) = (self.0.db.watch(&self.0.log.topic()), self.feed(), None);
        loop {
            let seen = watch.version();
            let head = match feed.head_after(reported.unwrap_or_default()).await {
                Ok(head) => head,
                Err(error) => return error.into(),
            };
            match reported.replace(head) {
                None => on_ready(),
                Some(last) => {
                    let mut new = last.number() + 1..=head.number();
                    if let Err(error) = new.try_for_each(&mut *on_inserted) {
                        return error;
                    }
                }
            }
            watch.changed(seen).await;
        }
    }
}
