//! Lets the clients' open transactions end before a member stops, or a stopping leader hands over.
//!
//! A handover loses each open transaction, and most clients must report that to their program. But
//! they can repeat a BEGIN on the next leader. So new transactions wait until the handover is over.
//!
//! *Invariant*: this only delays requests. No guarantee about writes depends on it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{RwLock, RwLockWriteGuard};
use tokio::time::{Instant, sleep};

use crate::member::Member;

/// Longest wait for the end of the next transaction. A client may never end its transaction.
const NEXT_END_MAX: Duration = Duration::from_secs(1);

/// Longest wait for all of them. With distant members or slow disks, they end slowly, one by one.
const DRAIN_MAX: Duration = Duration::from_secs(2);

const PAUSE: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct TransactionDrain {
    /// Each BEGIN briefly takes this lock for reading. A drain holds it for writing.
    entrance: RwLock<()>,
    open: Arc<AtomicUsize>,
}

/// Counts as an open transaction until it is dropped.
pub(crate) struct OpenTransaction(Arc<AtomicUsize>);

impl Drop for OpenTransaction {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Member {
    /// Waits for the end of a drain, and counts a new transaction.
    pub(crate) async fn enter_transaction(&self) -> OpenTransaction {
        let _passing = self.leader.transactions.entrance.read().await;
        self.count_transaction()
    }

    /// Counts a transaction that is open already.
    pub(crate) fn count_transaction(&self) -> OpenTransaction {
        let open = &self.leader.transactions.open;
        open.fetch_add(1, Ordering::Relaxed);
        OpenTransaction(open.clone())
    }

    /// Waits until no client has a transaction, at most for [`DRAIN_MAX`]. New transactions wait
    /// until the result is dropped. Does nothing if this node is alone.
    pub(crate) async fn drain_transactions(&self) -> Option<RwLockWriteGuard<'_, ()>> {
        if self.leader.shared.others().is_empty() {
            return None;
        }

        let TransactionDrain { entrance, open } = &self.leader.transactions;
        let closed = entrance.write().await;
        let began = Instant::now();
        let mut last_end = began;
        let mut left = open.load(Ordering::Relaxed);
        while left > 0 && last_end.elapsed() < NEXT_END_MAX && began.elapsed() < DRAIN_MAX {
            sleep(PAUSE).await;
            let still_open = open.load(Ordering::Relaxed);
            if still_open < left {
                last_end = Instant::now();
            }
            left = still_open;
        }
        Some(closed)
    }
}
