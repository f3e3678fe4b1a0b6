//! One sending of a request to which a follower has given a request id, and what has become of it
//! on the leader. `runner` runs its statements.

pub(crate) mod runner;

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::server::http::once::Key;

/// Header of a forwarded request, with an [`Attempt`].
pub(crate) const ATTEMPT_HEADER: &str = "quire-attempt";

/// One sending of a request. As text: `first KEY` or `repeat KEY`.
#[derive(Clone, Copy)]
pub(crate) struct Attempt {
    pub(in crate::server::http) key: Key,
    /// True when an earlier attempt may have been executed.
    pub is_repeat: bool,
}

impl Attempt {
    pub(crate) fn parse(text: &str) -> Option<Attempt> {
        let (kind, key) = text.split_once(' ')?;
        Some(Attempt { key: Key::parse(key)?, is_repeat: kind != "first" })
    }
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.is_repeat { "repeat" } else { "first" }, self.key)
    }
}

/// For the fuzz target: reads a value of the header `quire-attempt`, and writes it again.
pub fn rewrite_attempt(text: &str) -> Option<String> {
    Attempt::parse(text).map(|attempt| attempt.to_string())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Open,
    /// The transaction has committed, and the session has given its answers.
    Committed,
    /// The database cannot tell whether it has executed the request. Nothing ran.
    Forgotten,
}

/// An attempt that runs on this member. The request and its session share it.
pub(crate) struct RunningAttempt {
    attempt: Attempt,
    verdict: Mutex<Verdict>,
}

impl RunningAttempt {
    pub(crate) fn new(attempt: Attempt) -> Arc<RunningAttempt> {
        Arc::new(RunningAttempt { attempt, verdict: Mutex::new(Verdict::Open) })
    }

    /// True when the client must not get the answer of this attempt.
    pub(crate) fn is_declined(&self) -> bool {
        match *self.verdict.lock() {
            // The error of a repeat would hide that an earlier attempt can still commit.
            Verdict::Open => self.attempt.is_repeat,
            Verdict::Committed => false,
            Verdict::Forgotten => true,
        }
    }
}
