//! Exclusive access to the directory `incoming/` for one transfer, with its progress and last
//! failure.
//!
//! *Invariant*: there is one transfer at a time.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};

use crate::pages::Catalog;

/// Guard of `incoming/`. `state` is locked during file writes, so the other fields are outside it.
#[derive(Default)]
pub(crate) struct TransferClaims {
    state: Mutex<ClaimState>,
    pub(super) progress: Mutex<Option<TransferProgress>>,
    /// True while a complete transfer relies on base files of this member: see `kept.rs`.
    pub(super) keeps_files: AtomicBool,
    /// Reason why the last snapshot failed, and the index that was applied then.
    failure: Mutex<Option<(String, Option<u64>)>>,
}

/// Progress of a transfer: the number of pages that this member has, and the total.
#[derive(Clone, Copy, Debug)]
pub struct TransferProgress {
    pub pages: u64,
    pub pages_total: u64,
}

impl TransferClaims {
    pub(crate) fn keeps_files(&self) -> bool {
        self.keeps_files.load(Ordering::Acquire)
    }
}

impl Catalog {
    /// Returns the progress of the transfer to this member, if one is running.
    pub fn incoming_progress(&self) -> Option<TransferProgress> {
        *self.claims.progress.lock()
    }

    /// Remembers why this member could not receive a snapshot. Blocks.
    pub fn record_incoming_failure(&self, why: String) {
        let applied = self.applied().last.map(|last| last.index);
        *self.claims.failure.lock() = Some((why, applied));
    }

    /// Returns why the last snapshot failed, unless the member has applied more entries since.
    /// `applied` is the index of its last applied entry.
    pub fn incoming_failure(&self, applied: Option<u64>) -> Option<String> {
        let (why, applied_then) = self.claims.failure.lock().clone()?;
        (applied <= applied_then).then_some(why)
    }
}

#[derive(Default)]
pub(super) struct ClaimState {
    /// Number of the newest transfer. Older ones must stop.
    newest: u64,
    /// True while there is a transfer.
    open: bool,
    /// True while a complete transfer waits for its install. No other transfer may begin then.
    pub(super) ready: bool,
}

/// Right to write under `incoming/`, until a newer transfer takes it.
pub(super) struct TransferClaim {
    pub(super) claims: Arc<TransferClaims>,
    number: u64,
}

impl TransferClaim {
    /// Takes the right to write. If `whole` (a transfer of all databases), cancels an incomplete
    /// transfer. Fails while a complete transfer waits for its install. Without `whole`, also fails
    /// while another transfer is running.
    pub(super) fn take(claims: &Arc<TransferClaims>, whole: bool) -> io::Result<TransferClaim> {
        let mut state = claims.state.lock();
        if state.ready || state.open && !whole {
            return Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                "another transfer is running; try again later",
            ));
        }
        state.newest += 1;
        state.open = true;
        Ok(TransferClaim { claims: claims.clone(), number: state.newest })
    }

    /// Locks out all other transfers while the guard lives. Fails if a newer transfer has begun.
    pub(super) fn lock_if_newest(&self) -> io::Result<MutexGuard<'_, ClaimState>> {
        let state = self.claims.state.lock();
        if state.newest == self.number {
            Ok(state)
        } else {
            Err(io::Error::other("a newer transfer has replaced this one"))
        }
    }
}

impl Drop for TransferClaim {
    fn drop(&mut self) {
        let mut state = self.claims.state.lock();
        if state.newest == self.number {
            state.open = false;
            state.ready = false;
            self.claims.keeps_files.store(false, Ordering::Release);
            *self.claims.progress.lock() = None;
        }
    }
}
