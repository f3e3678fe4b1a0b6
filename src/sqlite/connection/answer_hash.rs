//! Hashes the answer to a statement, so that a replay can compare its own answer with it.

use rusqlite::ffi;
use xxhash_rust::xxh3::Xxh3;

use super::rows::hash_value;
use super::{Columns, Delivery, Ran, RowSink, SqlError, ValueRef};

/// What a client was told about a statement.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct AnswerHash {
    pub hash: u128,
    /// Set if the client did not get the end of the answer, but only this many parts: the columns,
    /// and each row.
    pub cut_after: Option<u64>,
    pub has_failed: bool,
}

#[derive(Default)]
pub(super) struct AnswerHasher {
    pub hash: Xxh3,
    pub parts: u64,
    /// Set once a part was refused.
    pub is_cut: bool,
}

/// Hashes an answer. In the first run it passes the answer on, and in a replay it cuts it.
pub(super) struct Listener<'a> {
    pub hearing: &'a mut AnswerHasher,
    pub client: Option<&'a mut dyn RowSink>,
    pub cut_after: Option<u64>,
}

impl Listener<'_> {
    fn pass_on(
        &mut self,
        part: impl FnOnce(&mut dyn RowSink) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        self.hearing.parts += 1;
        let passed = match &mut self.client {
            Some(client) => part(*client),
            None if self.cut_after == Some(self.hearing.parts) => {
                Err(SqlError::new(ffi::SQLITE_ERROR, "the client has read no further"))
            }
            None => Ok(()),
        };
        self.hearing.is_cut |= passed.is_err();
        passed
    }
}

impl RowSink for Listener<'_> {
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
        for column in columns.iter() {
            for text in [column.name, column.declared.unwrap_or_default()] {
                hash_value(&mut self.hearing.hash, ValueRef::Text(text.as_bytes()));
            }
        }
        self.pass_on(|client| client.columns(columns))
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        values.iter().for_each(|value| hash_value(&mut self.hearing.hash, *value));
        self.pass_on(|client| client.row(values))
    }

    fn begin(&mut self, delivery: Delivery) -> bool {
        self.client.as_mut().is_none_or(|client| client.begin(delivery))
    }

    fn is_full(&self) -> bool {
        self.client.as_ref().is_some_and(|client| client.is_full())
    }
}

/// True for an error that says nothing about the data.
pub(super) fn is_stop(error: &SqlError) -> bool {
    matches!(error.primary(), ffi::SQLITE_INTERRUPT | ffi::SQLITE_TOOBIG)
}

impl AnswerHasher {
    /// `end` is `None` if more rows follow. `wrote` has the counters of a statement that writes.
    pub(super) fn told(
        &mut self,
        end: Option<Result<(), &SqlError>>,
        wrote: Option<Ran>,
    ) -> AnswerHash {
        let is_stopped = |end: &Result<(), &SqlError>| wrote.is_none() && end.is_err_and(is_stop);
        let Some(end) = end.filter(|end| !self.is_cut && !is_stopped(end)) else {
            let hash = self.hash.digest128();
            return AnswerHash { hash, cut_after: Some(self.parts), has_failed: false };
        };
        if let Err(error) = end {
            self.hash.update(&error.code.to_le_bytes());
            self.hash.update(error.message.as_bytes());
        }
        if let Some(Ran { last_insert_rowid, changes, .. }) = wrote {
            self.hash.update(&last_insert_rowid.to_le_bytes());
            self.hash.update(&changes.to_le_bytes());
        }
        AnswerHash { hash: self.hash.digest128(), cut_after: None, has_failed: end.is_err() }
    }
}
