//! Retries: at most ten, 250 ms apart, and only after transient errors.
//!
//! *Invariant*: an error that a retry does not change is returned after one call.

use std::time::Duration;

use futures::future::BoxFuture;

use super::error::Error;

/// Pause between two attempts.
pub const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Number of retries after the first attempt.
pub const RETRIES_MAX: u32 = 10;

/// Timer for pauses.
pub trait Sleeper: Send + Sync + 'static {
    /// Waits for this long.
    fn sleep(&self, pause: Duration) -> BoxFuture<'_, ()>;
}

/// Timer of the runtime.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealSleeper;

impl Sleeper for RealSleeper {
    fn sleep(&self, pause: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(pause))
    }
}

/// Retries of one call.
#[derive(Debug, Default)]
pub struct Retries(u32);

impl Retries {
    /// Waits before the next attempt. `worth` is true when a retry may succeed. Dropping the future
    /// cancels the call.
    ///
    /// # Errors
    ///
    /// The error itself if there is no retry, or [`Error::Retries`] with the last error.
    pub async fn wait_to_retry(
        &mut self,
        sleeper: &dyn Sleeper,
        error: Error,
        worth: bool,
    ) -> Result<(), Error> {
        if !worth {
            return Err(error);
        }
        if self.0 == RETRIES_MAX {
            return Err(Error::Retries(Box::new(error)));
        }
        self.0 += 1;
        tracing::debug!(%error, retries = self.0, "retrying the transaction");
        sleeper.sleep(RETRY_DELAY).await;
        Ok(())
    }
}
