//! The decision whether a failed call is tried again.
//!
//! *Invariant*: once an attempt may have been committed, only the database's answer about its id
//! settles the outcome. Giving up before that is [`DbError::OutcomeUnknown`].

use std::time::Duration;

use quire_base::Fate;
use tokio::time::{Instant, sleep};

use super::error::DbError;
use crate::backoff::Backoff;

/// The attempts of a read, or of a write that has an id.
#[derive(Debug)]
pub struct Retries {
    begun: Instant,
    timeout: Duration,
    failures: u32,
    may_have_committed: bool,
}

impl Retries {
    /// Begins a call. No attempt begins after `timeout`.
    pub fn new(timeout: Duration) -> Retries {
        Retries { begun: Instant::now(), timeout, failures: 0, may_have_committed: false }
    }

    /// Pauses if the call should be tried again. Otherwise returns the error for the caller.
    pub async fn after(&mut self, error: DbError) -> Result<(), DbError> {
        self.failures += 1;
        self.may_have_committed |= error.fate() == Fate::OutcomeUnknown;
        // A statement has run, so the id was new: no earlier attempt has committed.
        self.may_have_committed &= error.statement().is_none();
        let pause = Backoff::SHORT.pause(self.failures);
        if error.is_temporary() && self.begun.elapsed() + pause < self.timeout {
            tracing::debug!(%error, "a call is repeated");
            sleep(pause).await;
            return Ok(());
        }
        Err(match error {
            DbError::OutcomeUnknown(_) => error,
            _ if self.may_have_committed => DbError::OutcomeUnknown(error.to_string()),
            _ => error,
        })
    }

    /// Calls `attempt` until it succeeds, or until [`Retries::after`] gives up.
    pub async fn run<T, F>(mut self, mut attempt: impl FnMut() -> F) -> Result<T, DbError>
    where
        F: Future<Output = Result<T, DbError>>,
    {
        loop {
            let error = match attempt().await {
                Ok(value) => return Ok(value),
                Err(error) => error,
            };
            self.after(error).await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn doubt_lasts_until_the_database_answers() {
        let unknown = || DbError::OutcomeUnknown("no answer".into());
        let (lost, unmet) = (DbError::Lost("down".into()), DbError::Unmet { statement: 0 });
        for (first, later, fate) in [
            (lost.clone(), lost.clone(), Fate::RetryElsewhere),
            (unknown(), lost, Fate::OutcomeUnknown),
            (unknown(), DbError::Refused("denied".into()), Fate::OutcomeUnknown),
            (unknown(), unmet, Fate::Reject),
        ] {
            let mut first = Some(first);
            let fail = || std::future::ready(Err::<(), _>(first.take().unwrap_or(later.clone())));
            let error = Retries::new(Duration::from_secs(5)).run(fail).await.unwrap_err();
            assert_eq!(error.fate(), fate, "{error}");
        }
    }
}
