//! The provider that keeps its data in memory, for tests and examples.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::RwLock;

use super::error::Error;
use super::key_value::{PairVisitor, Storage, Stores, View, WriteView};
use super::store::{DataStore, Provider};

/// Keeps data for as long as the provider or one of its stores exists. Clones share the data.
#[derive(Clone, Default)]
pub struct MemoryProvider(Arc<Stores<RwLock<Map>>>);

#[async_trait]
impl Provider for MemoryProvider {
    async fn open(&self, application_key: &str) -> Result<Arc<dyn DataStore>, Error> {
        self.0.open(application_key)
    }
}

#[derive(Default)]
struct Map {
    pairs: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The keys that the open transaction has changed, with their earlier values.
    undo: Vec<(Vec<u8>, Option<Vec<u8>>)>,
}

impl Map {
    fn replace(&mut self, key: &[u8], value: Option<Vec<u8>>) -> Option<Vec<u8>> {
        match value {
            Some(value) => self.pairs.insert(key.to_vec(), value),
            None => self.pairs.remove(key),
        }
    }
}

impl Storage for RwLock<Map> {
    const BLOCKS: bool = false;

    fn read<T>(&self, work: impl FnOnce(&dyn View) -> Result<T, Error>) -> Result<T, Error> {
        work(&*RwLock::read(self))
    }

    fn write<T>(
        &self,
        work: impl FnOnce(&mut dyn WriteView) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut map = RwLock::write(self);
        let result = work(&mut *map);
        let undo = std::mem::take(&mut map.undo);
        if result.is_err() {
            for (key, value) in undo.into_iter().rev() {
                map.replace(&key, value);
            }
        }
        result
    }
}

impl View for Map {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.pairs.get(key).cloned())
    }

    fn scan(&self, from: &[u8], each: PairVisitor<'_>) -> Result<(), Error> {
        for (key, value) in self.pairs.range::<[u8], _>((Bound::Included(from), Bound::Unbounded)) {
            if !each(key, value)? {
                break;
            }
        }
        Ok(())
    }
}

impl WriteView for Map {
    fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        let before = self.replace(key, value.map(<[u8]>::to_vec));
        self.undo.push((key.to_vec(), before));
        Ok(())
    }
}
