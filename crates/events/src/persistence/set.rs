//! The open stores of several applications.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::Mutex;

use super::error::Error;
use super::store::{DataStore, Provider};

/// Opens each application's store once. The set closes its stores: callers must not.
pub struct DataStoreSet {
    provider: Arc<dyn Provider>,
    stores: Mutex<BTreeMap<String, Arc<dyn DataStore>>>,
}

impl DataStoreSet {
    /// Makes an empty set.
    pub fn new(provider: Arc<dyn Provider>) -> DataStoreSet {
        DataStoreSet { provider, stores: Mutex::default() }
    }

    /// Returns an application's store, and opens it at the first call. Opens it again after it has
    /// lost its lock.
    pub async fn get(&self, application_key: &str) -> Result<Arc<dyn DataStore>, Error> {
        let mut stores = self.stores.lock().await;
        if let Some(store) = stores.get(application_key).filter(|store| store.is_usable()) {
            return Ok(store.clone());
        }
        if let Some(lost) = stores.remove(application_key)
            && let Err(error) = lost.close().await
        {
            tracing::warn!(%error, application_key, "a data store is opened again");
        }
        let store = self.provider.open(application_key).await?;
        stores.insert(application_key.to_owned(), store.clone());
        Ok(store)
    }

    /// Closes all stores, also after an error. The set is then empty, and can be used again.
    pub async fn close(&self) -> Result<(), Error> {
        let (mut stores, mut errors) = (self.stores.lock().await, Vec::new());
        while let Some((_, store)) = stores.pop_first() {
            errors.extend(store.close().await.err());
        }
        match errors.len() {
            0 => Ok(()),
            1 => Err(errors.remove(0)),
            _ => Err(Error::Several(errors)),
        }
    }
}
