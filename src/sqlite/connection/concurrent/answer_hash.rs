//! Hashes the answer to a statement, so that a replay can compare its own answer with it.

use rusqlite::ffi;
use xxhash_rust::xxh3::Xxh3;

use crate::sqlite::connection::rows::hash_value;
use crate::sqlite::connection::{Columns, Delivery, ExecSummary, RowSink, SqlError, ValueRef};

/// What a client was told about a statement: its columns, rows, error and counters.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct AnswerHash {
    hash: u128,
    /// Set if the client did not get the end of the answer, but only this many *parts*. The columns
    /// are one part, and so is each row.
    cut_after: Option<u64>,
    has_failed: bool,
}

impl AnswerHash {
    /// The answer of a statement that has not run yet.
    pub(crate) const NOTHING: AnswerHash =
        AnswerHash { hash: 0, cut_after: Some(0), has_failed: false };

    /// True if the statement was stopped before the client got any part of an answer.
    pub(super) fn is_nothing(&self) -> bool {
        self.cut_after == Some(0)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed
    }
}

/// Computes the [`AnswerHash`] of one statement, even if its rows are fetched in several calls.
#[derive(Default)]
pub(super) struct AnswerHasher {
    hash: Xxh3,
    parts: u64,
    /// Set once a part was refused.
    is_cut: bool,
}

impl AnswerHasher {
    /// Returns the sink for a statement's first run. It passes the answer on to `client`.
    pub(super) fn forwarding_to<'a>(&'a mut self, client: &'a mut dyn RowSink) -> HashingSink<'a> {
        HashingSink { hasher: self, client: Some(client), cut_after: None }
    }

    /// Returns the sink for a replay. It takes only as many parts as the client got of `original`.
    pub(super) fn repeating(&mut self, original: &AnswerHash) -> HashingSink<'_> {
        HashingSink { hasher: self, client: None, cut_after: original.cut_after }
    }

    /// Returns the hash of the answer so far. `wrote` has the counters of a statement that writes.
    /// `outcome` is `Ok(None)` if the sink is full: the client may or may not ask for more rows.
    pub(super) fn digest(
        &mut self,
        outcome: Result<&Option<ExecSummary>, &SqlError>,
        wrote: Option<ExecSummary>,
    ) -> AnswerHash {
        // If the answer is incomplete, only the parts that the client got are compared. An
        // interrupted read counts as incomplete, because its error would not recur in a replay.
        let has_end = match outcome {
            Ok(summary) => summary.is_some(),
            Err(error) => wrote.is_some() || !is_stop(error),
        };
        if self.is_cut || !has_end {
            let hash = self.hash.digest128();
            return AnswerHash { hash, cut_after: Some(self.parts), has_failed: false };
        }

        if let Err(error) = outcome {
            self.hash.update(&error.code.to_le_bytes());
            self.hash.update(error.message.as_bytes());
        }
        if let Some(ExecSummary { last_insert_rowid, changes, .. }) = wrote {
            self.hash.update(&last_insert_rowid.to_le_bytes());
            self.hash.update(&changes.to_le_bytes());
        }

        AnswerHash { hash: self.hash.digest128(), cut_after: None, has_failed: outcome.is_err() }
    }
}

/// Sink that gives columns and rows to an [`AnswerHasher`].
pub(super) struct HashingSink<'a> {
    hasher: &'a mut AnswerHasher,
    /// The client's sink. A replay has none.
    client: Option<&'a mut dyn RowSink>,
    /// Number of the part at which a replay stops its statement.
    cut_after: Option<u64>,
}

impl HashingSink<'_> {
    /// Counts a part that was just hashed, and gives it to the client, if there is one.
    fn pass_on(
        &mut self,
        part: impl FnOnce(&mut dyn RowSink) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        self.hasher.parts += 1;
        let passed = match &mut self.client {
            Some(client) => part(*client),
            // Rows that the client has never seen cannot cause a conflict.
            None if self.cut_after == Some(self.hasher.parts) => {
                Err(SqlError::new(ffi::SQLITE_ERROR, "the client has read no further"))
            }
            None => Ok(()),
        };
        self.hasher.is_cut |= passed.is_err();
        passed
    }
}

impl RowSink for HashingSink<'_> {
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
        for column in columns.iter() {
            for text in [column.name, column.declared.unwrap_or_default()] {
                hash_value(&mut self.hasher.hash, ValueRef::Text(text.as_bytes()));
            }
        }
        self.pass_on(|client| client.columns(columns))
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        for value in values {
            hash_value(&mut self.hasher.hash, *value);
        }
        self.pass_on(|client| client.row(values))
    }

    fn begin(&mut self, delivery: Delivery) -> bool {
        match &mut self.client {
            Some(client) => client.begin(delivery),
            None => true,
        }
    }

    fn is_full(&self) -> bool {
        self.client.as_ref().is_some_and(|client| client.is_full())
    }
}

/// True if an interrupt or a limit has stopped the statement. That says nothing about the data.
pub(super) fn is_stop(error: &SqlError) -> bool {
    matches!(error.primary(), ffi::SQLITE_INTERRUPT | ffi::SQLITE_TOOBIG)
}
