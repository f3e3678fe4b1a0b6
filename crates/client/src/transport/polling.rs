//! Waits for the next message of an open transaction without putting the thread to sleep.
//!
//! All other writers wait while a transaction's statements go back and forth. On a fast connection,
//! waking a thread takes longer than the statement. So client and node first poll: for a moment
//! they check the socket in a loop.
//!
//! The loop blocks the thread and does not yield to tokio. A yield would wake other threads, which
//! is as slow as sleeping.
//!
//! *Invariant*: at most one thread of a process polls. After a slow answer a connection polls less
//! often.

use std::any::Any;
use std::io::{self, ErrorKind, Read as _};
use std::mem::MaybeUninit;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use socket2::SockRef;
use tokio::sync::Semaphore;

use super::address::Stream;
use crate::wire::FrameDecoder;

/// Longest time of polling for one message.
const POLL_MAX: Duration = Duration::from_micros(150);

/// Largest number of times in a row that polling is skipped after it has timed out.
const SKIPS_MAX: u32 = 256;

/// Largest number of reads in a row that bypass tokio and use the socket directly. The next read
/// goes through tokio, so that the other tasks of the thread can run.
const READS_MAX: u32 = 3;

/// Largest size of a read that bypasses tokio. The rest of a longer message is read through tokio.
const READ_BYTES_MAX: usize = 1024;

/// The process's only permit to poll. A machine with one core has no permit: there, polling would
/// take the core from a sender on the same machine.
static POLLER: LazyLock<Semaphore> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Semaphore::new(usize::from(cores > 1))
});

/// Polling state of one connection. If polling times out repeatedly, more and more waits for a
/// message skip polling.
#[derive(Debug, Default)]
pub struct Polling {
    /// Number of times that polling will still be skipped.
    skips: u32,
    /// Value that `skips` gets when polling times out the next time.
    penalty: u32,
    /// Number of calls of `poll` in a row that were allowed to bypass tokio.
    reads: u32,
}

impl Polling {
    /// Waits a moment for bytes from `stream`. Returns true if bytes were added to `decoder`.
    /// Otherwise the caller reads through tokio; that read also detects a broken connection. Only
    /// a `TcpStream` or `UnixStream` is polled, not a stream that wraps one (such as TLS).
    pub fn poll(&mut self, stream: &dyn Stream, decoder: &mut FrameDecoder) -> bool {
        let Some(socket) = socket_of(stream) else { return false };
        let is_empty = |result: &io::Result<usize>| {
            result.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
        };
        if self.reads == READS_MAX || decoder.buffered_bytes() > 0 {
            self.reads = 0;
            self.poll_while(|| is_empty(&socket.peek(&mut [MaybeUninit::uninit()])));
            return false;
        }
        self.reads += 1;
        let (mut buffer, mut read) = ([0; READ_BYTES_MAX], Ok(0));
        self.poll_while(|| {
            read = (&*socket).read(&mut buffer);
            is_empty(&read)
        });
        decoder.push(&buffer[..read.unwrap_or(0)]);
        decoder.buffered_bytes() > 0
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
            // The sender may run on this machine and need this core.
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
