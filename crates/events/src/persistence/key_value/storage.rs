//! A map from bytes to bytes, in the order of its keys, with transactions.

use crate::persistence::error::Error;

/// Receives a key and its value. Returns true to get the next pair.
pub(crate) type PairVisitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<bool, Error>;

pub(crate) trait Storage: Send + Sync + 'static {
    /// True if a transaction may wait for a disk, and so needs a thread that may block.
    const BLOCKS: bool;

    /// Runs `work` on one snapshot of the map.
    fn read<T>(&self, work: impl FnOnce(&dyn View) -> Result<T, Error>) -> Result<T, Error>;

    /// Runs `work` as the only writer, and commits its changes if it succeeds.
    fn write<T>(
        &self,
        work: impl FnOnce(&mut dyn WriteView) -> Result<T, Error>,
    ) -> Result<T, Error>;
}

pub(crate) trait View {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;

    /// Visits the pairs in order, from the key `from` on.
    fn scan(&self, from: &[u8], each: PairVisitor<'_>) -> Result<(), Error>;
}

pub(crate) trait WriteView: View {
    /// Stores a value. `None` removes the key.
    fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error>;
}
