//! What a store keeps under its state's lock: the three versions, the pending ones between applied
//! and head, and who reads or waits for which.

use std::collections::{BTreeMap, VecDeque};

use futures::channel::oneshot;

use quire_base::DeltaId;
use quire_base::planted::{Bug, planted};

use super::{Resolution, VersionWait};
use crate::pages::delta::encoded::EncodedDelta;
use crate::pages::page::PageNo;
use crate::pages::position::{LogPosition, Point};
use crate::pages::recent::Digests;
use crate::pages::spill::PendingBytes;

pub(in crate::pages) struct PendingVersion {
    pub(in crate::pages) point: Point,
    pub(super) pages: Vec<PageNo>,
    pub(super) proposed: bool,
    /// Number of parts that Raft already has.
    pub(super) parts_taken: u32,
    pub(in crate::pages) encoded: EncodedDelta,
    pub(super) _ahead: PendingBytes,
}

#[derive(Clone, Copy)]
pub(super) struct Rewind {
    /// Epoch that the rewind ended.
    pub(super) ended: u64,
    /// Last version that survived the rewind.
    pub(super) floor: u64,
}

#[derive(Default)]
pub(in crate::pages) struct State {
    pub(in crate::pages) base: Point,
    pub(in crate::pages) base_log_position: LogPosition,
    pub(in crate::pages) applied: Point,
    pub(in crate::pages) log_position: LogPosition,
    pub(in crate::pages) head: Point,
    pub(super) digests: Digests,
    /// Counts rewinds and openings of the write slot. A connection's cache is valid for one epoch.
    pub(super) epoch: u64,
    /// Term in which transactions may publish, or `None` while they must not.
    pub(super) open: Option<u64>,
    /// Sequence number in the id of the last delta that this node made. Never reset, so that no two
    /// deltas of one term have the same id.
    pub(super) sequence: u64,
    pub(in crate::pages) pending: VecDeque<PendingVersion>,
    pub(super) unproposed: usize,
    pub(super) pending_bytes: usize,
    pub(super) rewinds: VecDeque<Rewind>,
    pub(super) readers: BTreeMap<u64, u32>,
    /// Snapshots below this version are invalid, and no images are kept for them.
    pub(in crate::pages) oldest_readable: u64,
    pub(super) waiters: Waiters,
    pub(super) waiter_count: u64,
}

impl State {
    /// Frees the memory of `pending` if it is empty. Returns true when the base is at the head.
    pub(in crate::pages) fn free_unused(&mut self) -> bool {
        if self.pending.is_empty() {
            self.pending = VecDeque::new();
        }
        self.pending.is_empty() && self.base.version == self.applied.version
    }

    /// Returns the versions for which the overlay must keep page images, in ascending order: the
    /// older versions that valid snapshots still read, then the applied version.
    pub(in crate::pages) fn versions_in_use(&self) -> Vec<u64> {
        let applied = self.applied.version;
        let from = self.oldest_readable.min(applied);
        let mut keep: Vec<u64> = self.readers.range(from..applied).map(|(v, _)| *v).collect();
        keep.push(applied);
        keep
    }

    pub(in crate::pages) fn pin(&mut self, version: u64) {
        *self.readers.entry(version).or_insert(0) += 1;
    }

    pub(in crate::pages) fn unpin(&mut self, version: u64) {
        if let Some(count) = self.readers.get_mut(&version) {
            *count -= 1;
            if *count == 0 {
                self.readers.remove(&version);
            }
        }
    }

    pub(super) fn survives(&self, epoch: u64, version: u64) -> bool {
        if epoch == self.epoch {
            return true;
        }
        // Exactly one rewind ends an epoch. That rewind is in the list unless the store forgot it.
        match self.rewinds.iter().find(|rewind| rewind.ended >= epoch) {
            Some(rewind) => rewind.ended == epoch && version <= rewind.floor,
            None => false,
        }
    }

    /// Marks the first pending delta that matches `which`, and all later deltas, as not proposed.
    /// The caller knows that the first delta will never be applied, so the fence will refuse the
    /// later deltas. Their waiters then get a definite failure instead of an unknown outcome.
    /// Returns false if no delta matches.
    pub(super) fn mark_unappliable_from(&mut self, which: impl Fn(DeltaId) -> bool) -> bool {
        let Some(at) = self.pending.iter().position(|pending| which(pending.point.delta)) else {
            return false;
        };
        self.pending.iter_mut().skip(at).for_each(|pending| pending.proposed = false);
        true
    }

    /// Returns the oldest pending version that Raft does not have completely.
    pub(super) fn next_unproposed(&mut self) -> Option<&mut PendingVersion> {
        let proposed = self.pending.len().checked_sub(self.unproposed);
        self.pending.get_mut(proposed.expect("each unproposed version is pending"))
    }

    pub(super) fn wait(&mut self, version: u64) -> VersionWait {
        let (sender, receiver) = oneshot::channel();
        self.waiter_count += 1;
        self.waiters.insert((version, self.waiter_count), sender);
        VersionWait::Later(receiver)
    }

    /// Moves applied to the oldest pending version.
    pub(in crate::pages) fn advance(&mut self, log_position: LogPosition) {
        let pending = self.pending.pop_front().expect("the caller has found a pending version");
        assert_eq!(pending.point.version, self.applied.version + 1, "pending versions have no gap");
        self.pending_bytes -= pending.encoded.bytes();
        self.unproposed = self.unproposed.min(self.pending.len());
        self.digests.push(&self.applied);
        self.applied = pending.point;
        self.log_position = log_position;
    }

    /// Removes and returns the waiters for applied versions. The caller must release the state's
    /// lock before it notifies the waiters.
    pub(in crate::pages) fn take_resolved(&mut self) -> Waiters {
        // Runs whenever applied advances, so it also checks the order of the three versions.
        let is_base_applied = self.base.version <= self.applied.version;
        assert!(is_base_applied || planted(Bug::CheckpointOfHead), "base <= applied");
        assert!(self.applied.version <= self.head.version, "applied <= head");

        let later = self.waiters.split_off(&(self.applied.version + 1, 0));
        std::mem::replace(&mut self.waiters, later)
    }
}

/// Waiters by version, then in order of their arrival.
pub(in crate::pages) type Waiters = BTreeMap<(u64, u64), oneshot::Sender<Resolution>>;
