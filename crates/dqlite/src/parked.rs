//! Keeps a stopped node's socket bound, and closes each connection to it.
//!
//! go-dqlite's `WithExternalConn` still passes connections to that socket, and panics if one is
//! refused. dqlite's members redial after a second, when most programs have exited. Quire's redial
//! at once.
//!
//! *Invariant*: only a random (autobind) name is kept. Another process may need any other name.

use std::collections::VecDeque;
use std::os::unix::net::UnixListener;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;

use crate::bind::BoundSocket;

const KEPT_MAX: usize = 8;

/// Pause after a failure, such as a lack of descriptors.
const RETRY_AFTER: Duration = Duration::from_millis(50);

/// The thread ends at its first failed `accept` after the sender is dropped.
type ParkedEntry = (ParkedListener, Sender<()>, JoinHandle<()>);

/// The oldest is the first.
static KEPT: Mutex<VecDeque<ParkedEntry>> = Mutex::new(VecDeque::new());

pub(crate) struct ParkedListener {
    address: String,
    listener: UnixListener,
}

impl ParkedListener {
    pub(crate) fn of(bound: &BoundSocket, address: &str) -> Option<ParkedListener> {
        let is_autobind =
            |name: &&str| name.len() == 5 && name.bytes().all(|it| it.is_ascii_hexdigit());
        address.strip_prefix('@').filter(is_autobind)?;
        let BoundSocket::Abstract(listener) = bound else { return None };
        Some(ParkedListener { address: address.to_owned(), listener: listener.try_clone().ok()? })
    }

    /// Parks the socket of a node that has stopped. Returns `None` if it is closed instead.
    pub(crate) fn park(self) -> Option<()> {
        let listener = self.listener.try_clone().ok()?;
        listener.set_nonblocking(false).ok()?;
        let (keep_alive, wanted) = channel();
        let close_each = move || {
            while listener.accept().is_ok()
                || wanted.recv_timeout(RETRY_AFTER) == Err(RecvTimeoutError::Timeout)
            {}
        };
        let thread = Builder::new().name("quire-vacant".to_owned()).spawn(close_each).ok()?;
        let mut kept = KEPT.lock();
        if kept.len() == KEPT_MAX {
            kept.pop_front().map(end);
        }
        kept.push_back((self, keep_alive, thread));
        Some(())
    }
}

/// Lets this process bind `address` again.
pub(crate) fn free(address: &str) {
    let mut kept = KEPT.lock();
    let at = kept.iter().position(|(parked, ..)| parked.address == address);
    at.and_then(|at| kept.remove(at)).map(end);
}

fn end((parked, keep_alive, thread): ParkedEntry) -> Option<()> {
    drop(keep_alive);
    // This fails the thread's `accept`.
    rustix::net::shutdown(&parked.listener, rustix::net::Shutdown::Both).ok()?;
    thread.join().ok()
}
