//! Keeps dqlite's Python client from reporting a lost transaction as committed.
//!
//! After some error codes, that client assumes a rollback and forgets its transaction. Its next
//! `commit()` then succeeds without asking the node. The session avoids those codes for all clients
//! where a statement fails in SQLite. This file covers the other refusals of a request.
//!
//! The client is recognized by the id in its Client request: go-dqlite and our clients give none.
//!
//! *Invariant*: within a transaction, that client gets no code after which it would forget the
//! transaction and keep the connection.

use quire_client::wire::{Response, code};

use super::{DqliteConnection, Refusal};
use crate::member::session::ended_because;

/// The primary codes after which the client forgets its transaction: ABORT, NOMEM, INTERRUPT,
/// IOERR, CORRUPT and FULL.
const ROLLBACK_CODES: [u64; 6] = [4, code::NOMEM, code::INTERRUPT, code::IOERR, code::CORRUPT, 13];

impl DqliteConnection {
    /// Call this before each request.
    pub(super) fn track_python_transaction(&mut self) {
        self.is_python_transaction = self.has_client_id
            && self.open.as_ref().is_some_and(|open| open.session.client_has_transaction());
    }

    /// Returns the refusal that the client must get in place of `refusal`.
    pub(super) fn adapt_for_python(&mut self, refusal: Refusal) -> Refusal {
        if !self.is_python_transaction || !ROLLBACK_CODES.contains(&(refusal.code & 0xFF)) {
            return refusal;
        }
        match refusal.code {
            // After dqlite's own two codes, the client gives up the connection.
            code::NOT_LEADER => refusal,
            code::OUTCOME_UNKNOWN => Refusal { code: code::LEADERSHIP_LOST, ..refusal },
            // A script may have committed the transaction before the statement that has failed.
            _ if self.session().is_some_and(|it| !it.client_has_transaction()) => refusal,
            _ => self.end_transaction(&refusal.text),
        }
    }

    /// Returns the last answer of a connection whose next request has found no memory.
    pub(crate) fn refuse_for_memory(&mut self, why: &str) -> Response {
        self.track_python_transaction();
        let refusal = self.adapt_for_python(Refusal::new(code::NOMEM, why));
        Response::failure(refusal.code, &refusal.text)
    }

    fn end_transaction(&mut self, cause: &str) -> Refusal {
        let why = format!("a request in it failed ({cause})");
        if let Some(session) = self.session() {
            session.roll_back(&why);
        }
        Refusal::new(code::TRANSACTION_ENDED, ended_because(&why))
    }
}
