//! Id of a write, with the count of its attempts that may have been executed.
//!
//! *Invariant*: an attempt that was sent counts as possibly executed until the client knows that it
//! was not executed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::attempt::{AttemptError, CallEffect, classify_failure};
use crate::error::{DriverError, Outcome};
use crate::wire::{Text, code};

/// Identifies one write or one transaction over all its attempts. Clones are the same id.
///
/// The age of an id is the time since its first use. The server remembers ids for a limited time,
/// and refuses an id that it may have forgotten already.
#[derive(Clone, Debug)]
pub struct RequestId {
    bytes: [u8; 16],
    /// Age of the id when this value was made.
    age: Duration,
    sent: Arc<Mutex<SendHistory>>,
}

#[derive(Debug, Default)]
struct SendHistory {
    first: Option<Instant>,
    /// Number of attempts that may have been executed.
    maybe_executed: usize,
}

impl RequestId {
    /// Makes an id from the caller's bytes, for example from a message or a web form. `age` is the
    /// longest possible time since the id's first use by any client. `age` is zero if the id is
    /// certainly new.
    pub fn given(bytes: [u8; 16], age: Duration) -> RequestId {
        RequestId { bytes, age, sent: Arc::default() }
    }

    /// Returns the bytes of the id.
    pub fn bytes(&self) -> [u8; 16] {
        self.bytes
    }

    /// Returns true when any attempt with this id may have been executed.
    pub(crate) fn may_be_executed(&self) -> bool {
        self.sent.lock().maybe_executed > 0
    }
}

/// One attempt at a call with an id.
pub(crate) struct OnceAttempt<'a> {
    id: &'a RequestId,
    /// Set while this attempt may have been executed.
    in_doubt: AtomicBool,
}

impl<'a> OnceAttempt<'a> {
    pub(crate) fn new(id: &'a RequestId) -> OnceAttempt<'a> {
        OnceAttempt { id, in_doubt: AtomicBool::new(false) }
    }

    pub(crate) fn bytes(&self) -> [u8; 16] {
        self.id.bytes
    }

    /// Returns true when any attempt with this id may have been executed.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.id.may_be_executed()
    }

    /// Records that the attempt is being sent. Returns the id's age in milliseconds, which is 0 for
    /// the first use of a new id.
    pub(crate) fn mark_sent(&self) -> u64 {
        let mut sent = self.id.sent.lock();
        if !self.in_doubt.swap(true, Ordering::Relaxed) {
            sent.maybe_executed += 1;
        }
        let since = match sent.first {
            Some(first) => first.elapsed().max(Duration::from_millis(1)),
            None => {
                sent.first = Some(Instant::now());
                Duration::ZERO
            }
        };
        quire_base::millis(self.id.age + since)
    }

    /// Records that this attempt was certainly not executed. Earlier attempts may have been.
    pub(crate) fn mark_not_executed(&self) {
        let mut sent = self.id.sent.lock();
        if self.in_doubt.swap(false, Ordering::Relaxed) {
            sent.maybe_executed -= 1;
        }
    }

    /// Decides if the call is retried or fails after a Failure answer to this attempt.
    pub(super) fn classify(&self, number: u64, message: &Text) -> AttemptError {
        if number == code::REQUEST_FORGOTTEN {
            return AttemptError::Fail(DriverError::OutcomeUnknown { cause: message.to_string() });
        }
        // The server can return the errors in `early` before it looks up the id. So such an error
        // does not tell if an earlier attempt was executed. If one may have been, the call is
        // retried.
        const FULL: u64 = 13;
        let early = [code::BUSY, code::NOMEM, FULL, code::INTERRUPT, code::CORRUPT, code::IOERR];
        if !code::is_outcome_unknown(number) {
            self.mark_not_executed();
        }
        match classify_failure(CallEffect::Read, number, message) {
            AttemptError::Fail(DriverError::Sqlite { .. })
                if early.contains(&(number & 0xFF)) && self.is_in_doubt() =>
            {
                AttemptError::Again(Outcome::Broke(message.to_string()))
            }
            // The database was renamed or dropped, with its stored request ids.
            AttemptError::Fail(_) if number == code::CANTOPEN && self.is_in_doubt() => {
                AttemptError::Fail(DriverError::OutcomeUnknown { cause: message.to_string() })
            }
            failure => failure,
        }
    }
}
