//! Keeps the host program's signals away from the node's threads.
#![allow(unsafe_code)]

use std::ptr;

/// Applies to this thread, and to those that it starts.
pub(crate) fn block_signals() {
    // SAFETY: `sigfillset` initialises the set, and the calls keep no pointer.
    unsafe {
        let mut set = std::mem::zeroed();
        libc::sigfillset(&raw mut set);
        for fault in [libc::SIGSEGV, libc::SIGBUS, libc::SIGFPE, libc::SIGILL] {
            libc::sigdelset(&raw mut set, fault);
        }
        libc::pthread_sigmask(libc::SIG_BLOCK, &raw const set, ptr::null_mut());
    }
}
