//! Waits for the other side of an open transaction without putting the thread to sleep.
//!
//! All other writers wait while a transaction's statements go back and forth. On a fast connection,
//! waking a thread takes longer than the statement. So client and node poll for a moment first.
//!
//! *Invariant*: at most one task of a process polls, and other tasks run between its polls. After a
//! slow answer a connection polls less often.

use std::pin::Pin;
use std::sync::LazyLock;
use std::task::Poll;
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

/// Longest time of polling for one message.
const POLL_MAX: Duration = Duration::from_micros(200);

/// Largest number of waits between two attempts to poll.
const SKIPS_MAX: u32 = 256;

/// Right to poll. With one core, polling would only delay the other side.
static POLLER: LazyLock<Semaphore> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Semaphore::new(usize::from(cores > 1))
});

/// Polling state of one connection: the waits to skip after a failed attempt.
#[derive(Debug, Default)]
pub struct Polling {
    /// Waits that are left until the next attempt.
    skips: u32,
    /// Waits to skip after the next attempt, if that fails.
    penalty: u32,
}

impl Polling {
    /// Polls `message` for a moment. After `None` the caller waits for it as usual.
    pub async fn poll<F: Future>(&mut self, mut message: Pin<&mut F>) -> Option<F::Output> {
        if self.skips > 0 {
            self.skips -= 1;
            return None;
        }
        let _only = POLLER.try_acquire().ok()?;
        let begun = Instant::now();
        while begun.elapsed() < POLL_MAX {
            let once = std::future::poll_fn(|context| Poll::Ready(message.as_mut().poll(context)));
            if let Poll::Ready(message) = once.await {
                self.penalty /= 2;
                return Some(message);
            }
            // The other side may need this core.
            std::thread::yield_now();
            tokio::task::yield_now().await;
        }
        self.skips = self.penalty;
        self.penalty = (self.penalty * 2 + 1).min(SKIPS_MAX);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_slow_connection_is_seldom_polled() {
        let (mut polling, mut attempts) = (Polling::default(), 0);
        for _ in 0..1000 {
            let never = async {
                attempts += 1;
                std::future::pending::<()>().await;
            };
            assert_eq!(polling.poll(std::pin::pin!(never)).await, None);
        }
        assert!(attempts <= 12, "{attempts}");
    }
}
