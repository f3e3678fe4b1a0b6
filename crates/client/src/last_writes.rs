//! Keeps a session from reading `last_insert_rowid()` or `changes()` on the wrong connection.
//!
//! The server holds both values for each connection. A session can move to another connection
//! between two statements, for example when the leader changes. There the functions would return 0,
//! or the values of another caller.

use parking_lot::Mutex;

use super::error::DriverError;
use super::retry::op::Op;
use super::sql::{self, Piece, Verb};
use super::transport::connection::Connection;
use crate::wire::Request;
use quire_base::sql::counters::{self, Counter};

/// True when `op` calls `last_insert_rowid()` or `changes()`.
pub(super) fn are_needed_by(op: &Op) -> bool {
    counters::calls_any(op.sql().unwrap_or_default())
}

/// Ids of the connections on which a session last wrote.
#[derive(Debug, Default)]
pub(super) struct LastWrites(Mutex<WriteConnections>);

#[derive(Debug, Default)]
struct WriteConnections {
    /// Connection that holds the session's `last_insert_rowid()`.
    inserted_on: Option<u64>,
    /// Connection that holds the session's `changes()`.
    changed_on: Option<u64>,
}

impl LastWrites {
    /// Refuses `op` if it needs a value of another connection. Otherwise records its writes.
    pub(super) fn admit(&self, op: &Op, connection: &Connection) -> Result<(), DriverError> {
        let (mut numbers, here) = (self.0.lock(), connection.number());
        let mut admit = |text: Option<&str>| numbers.admit(text.unwrap_or_default(), here);
        match op {
            Op::Batch(Request::Batch { statements, .. })
            | Op::BatchRows(Request::Batch { statements, .. }) => {
                statements.iter().try_for_each(|item| admit(item.sql.as_str()))
            }
            _ => admit(op.sql()),
        }
    }
}

impl WriteConnections {
    /// Checks and records the statements of `text`, which are about to run on connection `here`.
    fn admit(&mut self, text: &str, here: u64) -> Result<(), DriverError> {
        if (self.inserted_on, self.changed_on) == (Some(here), Some(here)) {
            return Ok(());
        }
        for Piece { text, .. } in sql::pieces(text) {
            for (counter, on) in Counter::ALL.into_iter().zip([self.inserted_on, self.changed_on]) {
                if on.is_some_and(|on| on != here)
                    && counter.is_called_by(text)
                    && !only_stores_calls(text)
                {
                    let function = counter.function();
                    return Err(DriverError::Invalid(format!(
                        "{function}() is lost, because the session has moved to another \
                         connection; the statement was not executed: use one transaction for the \
                         write and this statement, or RETURNING"
                    )));
                }
            }
            if Counter::Changes.is_set_by(text) {
                self.changed_on = Some(here);
            }
            if Counter::Rowid.is_set_by(text) {
                self.inserted_on = Some(here);
            }
        }
        Ok(())
    }
}

/// True for CREATE TRIGGER and CREATE VIEW. They store their function calls and do not run them.
fn only_stores_calls(statement: &str) -> bool {
    let stores = |word: &str| ["TRIGGER", "VIEW"].iter().any(|it| it.eq_ignore_ascii_case(word));
    Verb::of(statement) == Verb::Create && sql::words(statement).take(3).any(stores)
}
