//! Batches: several statements in one request. A batch takes the write slot once, and outside a
//! transaction makes one delta and one commit.

use rusqlite::ffi;

use crate::sqlite::{BatchStatement, Cancel, RowSink, SqlError, pragma};
use quire_base::sql;

use super::super::Failure;
use super::client_transaction::RequestEnding;
use super::work::Work;
use super::{QueryAnswer, Session, only_statement};

impl Session {
    /// Runs statements as one transaction, or as a part of the open transaction: all take effect,
    /// or none. `sink` gets one row for each statement, with `last_insert_rowid()` and the number
    /// of changed rows.
    pub async fn batch<S: RowSink + Send + 'static>(
        &mut self,
        statements: Vec<BatchStatement>,
        cancel: &Cancel,
        sink: S,
    ) -> Result<QueryAnswer<S>, Failure> {
        let ending = if self.client_has_transaction() {
            RequestEnding::None
        } else {
            RequestEnding::Autocommit
        };
        let checked = self.check_batch(&statements);
        let work = checked.map(|()| Work::batch(statements, self.request, cancel, sink));
        let counters = self.counters;
        let answer = self.answer(work, || ending).await;

        // A client runs the statements of a failed batch again, and they must not count twice. But
        // a transaction that is recorded for a replay keeps its counters, as the replay would.
        if answer.is_err() && self.transcribing().is_none() {
            self.counters = counters;
            self.restore_counters();
        }
        answer
    }

    /// Checks that each text is one statement, and that none begins or ends a transaction or a
    /// savepoint. A setting is refused here, because preparing its PRAGMA would apply it.
    fn check_batch(&self, statements: &[BatchStatement]) -> Result<(), Failure> {
        for (number, BatchStatement { sql, .. }) in (1..).zip(statements) {
            let wrong = match only_statement(sql) {
                Ok(statement) if pragma::setting(statement).is_some_and(|it| !it.is_default()) => {
                    "it changes a setting or a temporary table of the connection: run it alone"
                }
                Ok(statement) if sql::control(statement).is_none() => continue,
                Ok(_) => "it begins or ends a transaction",
                Err(_) => "it is not one statement",
            };
            return Err(SqlError::new(ffi::SQLITE_ERROR, wrong).in_batch(number).into());
        }
        match statements.first() {
            Some(first) => self.check_request(&first.sql),
            None => Err(Failure::EmptyStatement),
        }
    }
}
