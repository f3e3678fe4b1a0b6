//! The provider for a file of the key-value store redb. One process at a time has the file open.
//!
//! *Invariant*: a batch is answered only after redb has synced it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use redb::{DatabaseError, ReadableDatabase as _, ReadableTable, TableDefinition};

use super::error::Error;
use super::key_value::{PairVisitor, Storage, Stores, View, WriteView};
use super::store::{DataStore, Provider};
use crate::db::{DbError, Retries};

type Raw = &'static [u8];

const TABLE: TableDefinition<'_, Raw, Raw> = TableDefinition::new("ev_persistence");

/// Keeps data in one table of a redb file. Clones share the locks of the data stores.
#[derive(Clone)]
pub struct RedbProvider(Arc<Stores<Arc<redb::Database>>>);

impl RedbProvider {
    /// Uses a file that the application has open. Make only one provider for it.
    pub fn new(database: Arc<redb::Database>) -> RedbProvider {
        RedbProvider(Stores::new(database))
    }

    /// Opens or creates a file. While it is open elsewhere, waits up to `wait`, and then fails with
    /// [`DbError::Busy`]. The file is closed when the provider and its stores are dropped.
    pub async fn open_file(path: impl Into<PathBuf>, wait: Duration) -> Result<Self, Error> {
        let path = path.into();
        let open = || async {
            let (file, shown) = (path.clone(), path.display());
            match tokio::task::spawn_blocking(|| redb::Database::create(file)).await {
                Ok(Ok(database)) => Ok(database),
                Ok(Err(DatabaseError::DatabaseAlreadyOpen)) => {
                    Err(DbError::Busy(format!("{shown} is open in another provider")))
                }
                Ok(Err(error)) => Err(DbError::Refused(format!("cannot open {shown}: {error}"))),
                Err(error) => Err(DbError::Refused(format!("cannot open {shown}: {error}"))),
            }
        };
        Ok(RedbProvider::new(Arc::new(Retries::new(wait).run(open).await?)))
    }
}

#[async_trait]
impl Provider for RedbProvider {
    async fn open(&self, application_key: &str) -> Result<Arc<dyn DataStore>, Error> {
        self.0.open(application_key)
    }
}

fn failed(error: impl Into<redb::Error>) -> Error {
    DbError::Refused(format!("the redb file failed: {}", error.into())).into()
}

impl Storage for Arc<redb::Database> {
    const BLOCKS: bool = true;

    fn read<T>(&self, work: impl FnOnce(&dyn View) -> Result<T, Error>) -> Result<T, Error> {
        match self.begin_read().map_err(failed)?.open_table(TABLE) {
            Ok(table) => work(&RedbTable(table)),
            // Only a write can create the table.
            Err(redb::TableError::TableDoesNotExist(_)) => self.write(|table| work(table)),
            Err(error) => Err(failed(error)),
        }
    }

    fn write<T>(
        &self,
        work: impl FnOnce(&mut dyn WriteView) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let transaction = self.begin_write().map_err(failed)?;
        let value = work(&mut RedbTable(transaction.open_table(TABLE).map_err(failed)?))?;
        transaction.commit().map_err(|error| DbError::OutcomeUnknown(error.to_string()))?;
        Ok(value)
    }
}

/// The table in a transaction.
struct RedbTable<T>(T);

impl<T: ReadableTable<Raw, Raw>> View for RedbTable<T> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.0.get(key).map_err(failed)?.map(|value| value.value().to_vec()))
    }

    fn scan(&self, from: &[u8], each: PairVisitor<'_>) -> Result<(), Error> {
        for pair in self.0.range(from..).map_err(failed)? {
            let (key, value) = pair.map_err(failed)?;
            if !each(key.value(), value.value())? {
                break;
            }
        }
        Ok(())
    }
}

impl WriteView for RedbTable<redb::Table<'_, Raw, Raw>> {
    fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        let before = match value {
            Some(value) => self.0.insert(key, value),
            None => self.0.remove(key),
        };
        before.map(drop).map_err(failed)
    }
}
