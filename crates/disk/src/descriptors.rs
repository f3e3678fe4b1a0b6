//! Waits for a free file descriptor, in work that must not fail.
//!
//! A process can run out of descriptors for a moment, because its sockets and the application that
//! embeds the node use them too. That is no sign of a failing disk or a damaged file.

use std::io;

use rustix::io::Errno;

use quire_base::limits::{DESCRIPTOR_PAUSE, DESCRIPTOR_WAIT_MAX};

/// Error of work that opens files.
pub trait OpenError {
    /// True if the process or the system had no free file descriptor.
    fn lacks_descriptor(&self) -> bool;
}

impl OpenError for io::Error {
    fn lacks_descriptor(&self) -> bool {
        matches!(Errno::from_io_error(self), Some(Errno::MFILE | Errno::NFILE))
    }
}

/// Runs `work` again while it lacks a file descriptor, at most for [`DESCRIPTOR_WAIT_MAX`]. Blocks.
/// `work` must be safe to repeat after any of its steps.
pub fn with_descriptor<T, E: OpenError>(mut work: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let pauses_max = DESCRIPTOR_WAIT_MAX.as_millis() / DESCRIPTOR_PAUSE.as_millis();
    let mut pauses = 0;
    loop {
        let result = work();
        if !result.as_ref().is_err_and(E::lacks_descriptor) || pauses == pauses_max {
            return result;
        }
        if pauses == 0 {
            tracing::warn!("waiting for a free file descriptor: raise `ulimit -n`");
        }
        pauses += 1;
        std::thread::sleep(DESCRIPTOR_PAUSE);
    }
}
