//! PRAGMAs that callers have set through a [`Database`](super::Database), such as
//! `foreign_keys = OFF`. A PRAGMA changes only one connection, but the next call may borrow
//! another connection of the pool. So each connection repeats these PRAGMAs before its next call.
//!
//! *Invariant*: a database has at most two statements for each setting.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::retry::attempt::{AttemptError, CallEffect, classify_failure, classify_fault};
use super::sql;
use super::transport::connection::Connection;
use crate::wire::{Params, Request, Response};

#[derive(Default)]
pub(super) struct PoolPragmas {
    /// Counts the changes of `statements`.
    generation: AtomicU64,
    /// Last statements of each setting, by database and by the setting's name.
    statements: Mutex<BTreeMap<String, BTreeMap<String, Vec<String>>>>,
}

impl PoolPragmas {
    /// Records the PRAGMAs of a text that has succeeded. If it has BEGIN or COMMIT (`controls`),
    /// its connection is closed, and new settings end with the text.
    pub(super) fn record(&self, database: &str, text: &str, controls: bool) {
        for piece in sql::pieces(text).filter(|piece| sql::leaves_state(piece.text)) {
            let Some((name, _)) = sql::pragma_argument(piece.text) else { continue };
            let name = name.to_ascii_lowercase();
            // This setting ends with its transaction. An EXPLAIN has rows, which Exec refuses.
            if name == "defer_foreign_keys" || sql::Verb::of(piece.text) != sql::Verb::Pragma {
                continue;
            }
            let mut statements = self.statements.lock();
            let known = statements.entry(database.to_owned()).or_default();
            if !controls || known.contains_key(&name) {
                // A node treats an ON after an OFF differently from an ON alone, so keep both.
                let kept = usize::from(name == "foreign_keys");
                let last = known.entry(name).or_default();
                last.drain(..last.len().saturating_sub(kept));
                last.push(piece.text.to_owned());
                self.generation.fetch_add(1, Ordering::Release);
            }
        }
    }

    #[cfg(feature = "diesel")]
    pub(super) fn copy_from(&self, other: &PoolPragmas) {
        let statements = other.statements.lock().clone();
        *self.statements.lock() = statements;
        self.generation.fetch_add(1, Ordering::Release);
    }

    /// True when `connection` needs [`PoolPragmas::repeat_on`] before its next call.
    pub(super) fn are_newer_than(&self, connection: &Connection) -> bool {
        connection.pragma_generation != self.generation.load(Ordering::Acquire)
    }

    pub(super) async fn repeat_on(
        &self,
        connection: &mut Connection,
        deadline: Instant,
    ) -> Result<(), AttemptError> {
        let generation = self.generation.load(Ordering::Acquire);
        let Some(name) = connection.database() else { return Ok(()) };
        let statements = self.statements.lock().get(name).cloned().unwrap_or_default();
        for statement in statements.values().flatten() {
            let (database, params) = (u64::from(connection.database_id()), Params::default());
            let request = Request::ExecSql { database, sql: statement.as_str().into(), params };
            let answer = connection.request(&request, deadline).await;
            let answer = answer.map_err(|fault| classify_fault(CallEffect::Read, &fault))?;
            if let Response::Failure { code, message } = answer {
                return Err(classify_failure(CallEffect::Read, code, &message));
            }
        }
        connection.pragma_generation = generation;
        Ok(())
    }
}
