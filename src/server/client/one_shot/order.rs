//! Keeps the order between a one-shot statement and the writes around it on one socket. Each has
//! its own stream, and a client may send them all before the first answer.
//!
//! *Invariant*: only the first request of a stream waits, and only for earlier requests. Such a
//! stream holds no lock, so the waits cannot deadlock.

use tokio::sync::watch;

use super::unused::{Leftover, LostStateError};
use crate::sqlite::pragma;

use super::late::may_write;

/// A request that others may wait for, until the channel closes. If the request fails, the value is
/// the state that it should have set.
type PendingRequest = watch::Receiver<Option<Leftover>>;

/// The unanswered first requests of a socket's streams. The socket's permits limit their number.
#[derive(Default)]
pub(crate) struct RequestOrder {
    one_shot: Vec<PendingRequest>,
    writes: Vec<PendingRequest>,
}

impl RequestOrder {
    /// Adds the first request of a stream, by its statements and the states that they leave.
    pub(crate) fn add<'a, I: Iterator<Item = &'a str>>(
        &mut self,
        statements: impl Fn() -> I,
        leftovers: Vec<Leftover>,
    ) -> OrderGuard {
        let writes = may_write(statements());
        let sets_foreign_keys =
            leftovers.contains(&Leftover::KeysOff) || has_one_shot_on(statements);
        let is_one_shot = sets_foreign_keys || !leftovers.is_empty();
        if !is_one_shot && !writes {
            return OrderGuard::default();
        }

        for requests in [&mut self.one_shot, &mut self.writes] {
            requests.retain(|request| request.has_changed().is_ok());
        }

        // A write may rely on an earlier setting, so it waits to learn whether that has succeeded.
        let mut earlier = Vec::new();
        if writes || sets_foreign_keys {
            earlier.extend_from_slice(&self.one_shot);
        }
        // `foreign_keys = ON` must not lift the stored OFF before an earlier write has run.
        if sets_foreign_keys {
            earlier.extend_from_slice(&self.writes);
        }

        let (later, unanswered) = watch::channel(None);
        if is_one_shot {
            self.one_shot.push(unanswered);
        } else {
            self.writes.push(unanswered);
        }
        OrderGuard { leftovers, writes, sets_foreign_keys, earlier, later: Some(later) }
    }
}

/// True if the request ends with `foreign_keys = ON` and, unlike libSQL's `migrate()`, has no OFF.
fn has_one_shot_on<'a, I: Iterator<Item = &'a str>>(statements: impl Fn() -> I) -> bool {
    statements().last().and_then(pragma::foreign_keys) == Some(true)
        && !statements().any(|sql| pragma::foreign_keys(sql) == Some(false))
}

/// The position of one request in the [`RequestOrder`]. Dropping it releases later requests.
#[derive(Default)]
pub(crate) struct OrderGuard {
    /// The states that the request leaves for later requests.
    pub leftovers: Vec<Leftover>,
    writes: bool,
    sets_foreign_keys: bool,
    earlier: Vec<PendingRequest>,
    /// The later requests wait until this is dropped.
    later: Option<watch::Sender<Option<Leftover>>>,
}

impl OrderGuard {
    /// Records that the stream stays open. Then other streams wait only for its
    /// `PRAGMA foreign_keys`.
    pub(crate) fn mark_open(&mut self) {
        if !self.sets_foreign_keys {
            self.later = None;
        }
    }

    /// Waits for the earlier requests. Fails for a write behind a one-shot statement that has
    /// failed.
    pub(crate) async fn wait(&mut self) -> Result<(), LostStateError> {
        for mut request in std::mem::take(&mut self.earlier) {
            while request.changed().await.is_ok() {}
            let lost = *request.borrow();
            if self.writes
                && let Some(lost) = lost
            {
                return Err(LostStateError(lost));
            }
        }
        Ok(())
    }

    /// Makes the writes that wait for this request fail.
    pub(crate) fn fail_waiting_writes(&self) {
        // No write depends on `auto_vacuum`.
        let lost = self.leftovers.iter().find(|it| **it != Leftover::AutoVacuum);
        if let Some(later) = &self.later {
            later.send_replace(lost.copied());
        }
    }
}
