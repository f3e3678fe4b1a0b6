//! One attempt of a forwarded request that carries a follower's request id (idempotency key), and
//! its outcome on the leader. `runner` runs its statements.

pub(crate) mod runner;

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::server::http::once::RequestKey;

/// Header of a forwarded request, with a [`RelayAttempt`].
pub(crate) const ATTEMPT_HEADER: &str = "quire-attempt";

/// One attempt of a forwarded request. As text: `first KEY` or `repeat KEY`.
#[derive(Clone, Copy)]
pub(crate) struct RelayAttempt {
    pub(in crate::server::http) key: RequestKey,
    /// True when an earlier attempt may have been executed.
    pub is_repeat: bool,
}

impl RelayAttempt {
    pub(crate) fn parse(text: &str) -> Option<RelayAttempt> {
        let (kind, key) = text.split_once(' ')?;
        Some(RelayAttempt { key: RequestKey::parse(key)?, is_repeat: kind != "first" })
    }
}

impl fmt::Display for RelayAttempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.is_repeat { "repeat" } else { "first" }, self.key)
    }
}

/// For the fuzz target: reads a value of the header `quire-attempt`, and writes it again.
pub fn rewrite_attempt(text: &str) -> Option<String> {
    RelayAttempt::parse(text).map(|attempt| attempt.to_string())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AttemptStatus {
    Open,
    /// The transaction has committed, and the session has given its answers.
    Committed,
    /// The id may have expired, so an earlier execution cannot be ruled out. Nothing ran.
    Forgotten,
}

/// An attempt that runs on this member. The request and its session share it.
pub(crate) struct RunningAttempt {
    attempt: RelayAttempt,
    status: Mutex<AttemptStatus>,
}

impl RunningAttempt {
    pub(crate) fn new(attempt: RelayAttempt) -> Arc<RunningAttempt> {
        Arc::new(RunningAttempt { attempt, status: Mutex::new(AttemptStatus::Open) })
    }

    /// True when the client must not get the answer of this attempt.
    pub(crate) fn is_declined(&self) -> bool {
        match *self.status.lock() {
            // A retry's error would hide that an earlier attempt can still commit.
            AttemptStatus::Open => self.attempt.is_repeat,
            AttemptStatus::Committed => false,
            AttemptStatus::Forgotten => true,
        }
    }
}
