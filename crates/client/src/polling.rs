//! Waits for the other side of an open transaction without putting the thread to sleep.
//!
//! All other writers wait while a transaction's statements go back and forth. On a fast connection,
//! waking a thread takes longer than the statement. So client and node poll for a moment first.
//!
//! Polling keeps the thread. A yield to tokio would wake its other threads, at the same cost.
//!
//! *Invariant*: at most one thread of a process polls. After a slow answer a connection polls less
//! often.

use std::any::Any;
use std::io::ErrorKind;
use std::mem::MaybeUninit;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use socket2::SockRef;
use tokio::sync::Semaphore;

use super::address::Stream;

/// Longest time of polling for one message.
const POLL_MAX: Duration = Duration::from_micros(150);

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
    /// Returns when `stream` has something to read, or after a moment. The caller then reads as
    /// usual. A stream that is no socket of the system is not polled.
    pub fn poll(&mut self, stream: &dyn Stream) {
        let Some(socket) = socket_of(stream) else { return };
        self.poll_while(|| {
            socket
                .peek(&mut [MaybeUninit::uninit()])
                .is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
        });
    }

    fn poll_while(&mut self, mut is_empty: impl FnMut() -> bool) {
        if self.skips > 0 {
            self.skips -= 1;
            return;
        }
        let Ok(_only) = POLLER.try_acquire() else { return };
        let begun = Instant::now();
        loop {
            let (is_empty, is_late) = (is_empty(), begun.elapsed() > POLL_MAX);
            if is_late {
                self.skips = self.penalty;
                self.penalty = (self.penalty * 2 + 1).min(SKIPS_MAX);
                return;
            }
            if !is_empty {
                self.penalty /= 2;
                return;
            }
            // The other side may need this core.
            std::thread::yield_now();
        }
    }
}

fn socket_of(stream: &dyn Any) -> Option<SockRef<'_>> {
    #[cfg(unix)]
    if let Some(unix) = stream.downcast_ref::<tokio::net::UnixStream>() {
        return Some(unix.into());
    }
    stream.downcast_ref::<tokio::net::TcpStream>().map(SockRef::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_connection_is_seldom_polled() {
        let (mut polling, mut attempts) = (Polling::default(), 0);
        for _ in 0..1000 {
            let mut polled = false;
            polling.poll_while(|| {
                polled = true;
                true
            });
            attempts += u32::from(polled);
        }
        assert!(attempts <= 12, "{attempts}");
    }
}
