//! Deadline and retries of one call: at most ten retries, 250 ms apart.
//!
//! *Invariant*: no retry begins after the deadline.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, timeout};

use crate::error::{DatabaseError, DatabaseErrorKind, Error};

/// Pause between two attempts.
pub const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Number of retries after the first attempt.
pub const RETRIES_MAX: u32 = 10;

/// Timer for the pauses between attempts. Tests can replace it.
pub trait Sleeper: Send + Sync + 'static {
    /// Waits for this long.
    fn sleep(&self, pause: Duration) -> BoxFuture<'_, ()>;
}

/// [`Sleeper`] that uses Tokio's timer.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealSleeper;

impl Sleeper for RealSleeper {
    fn sleep(&self, pause: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(pause))
    }
}

/// Time limit of a call, unless the builder sets another.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Time limit of one call with all its retries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline {
    begun: Instant,
    timeout: Duration,
}

impl Deadline {
    pub(crate) fn after(timeout: Duration) -> Deadline {
        Deadline { begun: Instant::now(), timeout }
    }

    pub(crate) fn left(self) -> Duration {
        self.timeout.saturating_sub(self.begun.elapsed())
    }

    /// Moves the deadline later by `time`.
    pub(crate) fn extend(&mut self, time: Duration) {
        self.begun += time;
    }

    /// Returns the error of a call that has reached its deadline.
    pub(crate) fn error(self, kind: DatabaseErrorKind) -> Error {
        let timeout = humantime::format_duration(self.timeout);
        let text = match kind {
            DatabaseErrorKind::OutcomeUnknown => {
                format!("timed out after {timeout} in the commit: its outcome is unknown")
            }
            _ => format!(
                "timed out after {timeout}: the cluster has no leader (see `quire health`), or a \
                 transaction takes long (see `quire sessions`)"
            ),
        };
        DatabaseError::new(kind, text).into()
    }

    /// Runs `work`. At the deadline, cancels it and returns an error of the kind `late`.
    pub(crate) async fn limit<T>(
        self,
        late: DatabaseErrorKind,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        timeout(self.left(), work).await.unwrap_or_else(|_| Err(self.error(late)))
    }
}

/// Number of retries that one call has made so far.
#[derive(Debug, Default)]
pub(crate) struct Retries(u32);

impl Retries {
    /// Waits before the next attempt. Fails with [`Error::Retries`] when no retry is left, or when
    /// the pause would reach the deadline.
    pub(crate) async fn wait(
        &mut self,
        sleeper: &dyn Sleeper,
        deadline: Deadline,
        error: Error,
    ) -> Result<(), Error> {
        if self.0 == RETRIES_MAX || deadline.left() <= RETRY_DELAY {
            return Err(Error::Retries(Box::new(error)));
        }
        self.0 += 1;
        tracing::debug!(%error, retries = self.0, "retrying the transaction");
        sleeper.sleep(RETRY_DELAY).await;
        Ok(())
    }
}
