//! Detects a Hrana stream on a WebSocket whose only request leaves a setting, a temporary object or
//! an empty transaction. Its client probably expects that state on its next stream.
//!
//! `close_stream` is a later message than the request. If it arrives within [`CLOSE_WAIT_MAX`], the
//! request is refused as it is over HTTP. Otherwise the socket's next write fails.
//!
//! *Invariant*: a stream's state is recorded before its request is answered, so no later message of
//! the client arrives before that.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::unused::{Leftover, LostStateError};
use crate::sqlite::SqlText;
use quire_base::sql::{self, Verb};

/// Longest wait for a `close_stream` that the client has sent together with its request.
pub(crate) const CLOSE_WAIT_MAX: Duration = Duration::from_millis(20);

/// The state that a stream's first request has left. The stream and its socket share it.
#[derive(Clone, Default)]
pub(crate) struct StreamLeftover(Arc<Mutex<LeftoverState>>);

#[derive(Default)]
struct LeftoverState {
    leftover: Option<Leftover>,
    /// Set once a second request has shown that the client reuses the stream.
    is_used: bool,
}

impl StreamLeftover {
    /// Records the state that the stream's first request leaves, if a write could rely on it.
    pub(crate) fn record(&self, leftovers: &[Leftover]) {
        // The leader stores an OFF for all sockets, and no write depends on `auto_vacuum`.
        let matters = |it: &&Leftover| !matches!(it, Leftover::KeysOff | Leftover::AutoVacuum);
        self.0.lock().leftover = leftovers.iter().find(matters).copied();
    }

    /// Marks the state as used, so that it needs no warning when its stream closes.
    pub(crate) fn mark_used(&self) {
        self.0.lock().is_used = true;
    }

    fn unused(&self) -> Option<Leftover> {
        let state = self.0.lock();
        state.leftover.filter(|_| !state.is_used)
    }
}

/// Unused state that ended with a closed stream, until a write on the socket has failed for it.
#[derive(Default)]
pub(crate) struct LostLeftover(Option<Leftover>);

impl LostLeftover {
    /// Records that a stream closes, and loses the state that no request has used.
    pub(crate) fn record_close(&mut self, stream: &StreamLeftover) {
        self.0 = stream.unused().or(self.0);
    }

    /// Fails once, for the first request that may write without the lost state.
    pub(crate) fn check<'a>(
        &mut self,
        statements: impl Iterator<Item = &'a str>,
        stream: &StreamLeftover,
    ) -> Result<(), LostStateError> {
        let Some(lost) = self.0 else { return Ok(()) };
        // The streams of a pool each begin with the same settings.
        if lost != Leftover::Transaction && stream.0.lock().leftover == Some(lost) {
            return Ok(());
        }
        if !may_write(statements) {
            return Ok(());
        }

        self.0 = None;
        Err(LostStateError(lost))
    }
}

/// True when one of the statements may change the database.
pub(super) fn may_write<'a>(statements: impl Iterator<Item = &'a str>) -> bool {
    statements.map(SqlText::new).any(|sql| {
        sql.verb != Verb::Pragma
            && sql.control().is_none()
            && !sql.is_read_only()
            && !sql::leaves_state(sql.text)
    })
}
