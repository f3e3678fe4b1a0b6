//! The *proposer*: the only task that appends deltas to the log. A second task,
//! [`watch_proposals`], waits for the outcome of each appended entry.
//!
//! Databases take turns, with one log entry of limited size each. An entry has several small
//! deltas, or one *part* (a piece) of a large delta. Only a few parts are *in flight* (proposed but
//! not applied) at a time. So a large transaction neither fills the memory nor delays the other
//! databases.
//!
//! *Invariant*: one task appends. A database's deltas are appended in order, each in the term of
//! its epoch. At most [`limits::PARTS_IN_FLIGHT_MAX`] parts are proposed and not applied.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinHandle;

use super::Leader;
use crate::raft::command::DELTA_OVERHEAD_BYTES;
use crate::raft::core::PendingWrite;
use crate::raft::{Command, WriteFailure, command};
use quire_base::{DeltaId, limits};
use quire_store::pages::{DeltaPart, OutgoingDelta, Store};

struct Proposal {
    store: Arc<Store>,
    ids: Vec<DeltaId>,
    /// Time of the proposal, on the monotonic clock.
    at: Duration,
    /// Permit that a part holds until it is applied. Limits the number of parts in flight.
    in_flight: Option<OwnedSemaphorePermit>,
}

type ProposalResult = (Result<PendingWrite, WriteFailure>, Proposal);

struct Proposer {
    leader: Arc<Leader>,
    sender: mpsc::Sender<ProposalResult>,
    parts: Arc<Semaphore>,
    /// Index of the database that came first in the last round.
    turn: usize,
    /// The last delta for which a discard entry was proposed.
    discarded: Option<DeltaId>,
}

/// Starts the task that appends deltas, and the task that handles the outcomes.
pub(crate) fn spawn_proposer(leader: &Arc<Leader>) -> [JoinHandle<()>; 2] {
    let (sender, receiver) = mpsc::channel(limits::PROPOSALS_OPEN_MAX);
    let outcomes = tokio::spawn(watch_proposals(leader.clone(), receiver));
    // With one part at a time, the disks and the network would wait for each other.
    let parts = leader.shared.memory.scaled(limits::PARTS_IN_FLIGHT_MAX).max(2);
    let parts = Arc::new(Semaphore::new(parts));
    let mut proposer = Proposer { leader: leader.clone(), sender, parts, turn: 0, discarded: None };
    let appending = tokio::spawn(async move {
        loop {
            proposer.leader.published.notified().await;
            while proposer.round().await {}
        }
    });
    [appending, outcomes]
}

impl Proposer {
    // ANCHOR: round
    /// Proposes one entry for each database that has new deltas. Returns true if it proposed any.
    async fn round(&mut self) -> bool {
        let mut stores = self.leader.shared.catalog.take_outgoing();
        if stores.is_empty() {
            return false;
        }
        self.turn = (self.turn + 1) % stores.len();
        stores.rotate_left(self.turn);
        self.leader.databases_polled.fetch_add(stores.len() as u64, Ordering::Relaxed);

        let mut any = false;
        for store in stores {
            // An import fills a hidden database. Its deltas count as parts, so that imports delay
            // other writes no more than a large transaction does.
            let in_flight = if store.next_is_part() || store.name().is_hidden() {
                // If too many parts are in flight, skips this database for now. `watch_proposals`
                // wakes the proposer again when one of these parts has been applied or has failed.
                let Ok(permit) = self.parts.clone().try_acquire_owned() else {
                    store.mark_outgoing();
                    continue;
                };
                Some(permit)
            } else {
                None
            };

            let Some(first) = store.take_outgoing() else {
                self.discard_abandoned(&store).await;
                continue;
            };
            any = true;
            let term = first.id.term;
            let (command, ids) = self.entry(&store, first).await;
            let at = self.leader.shared.now();
            // An archive dates each commit by the last entry with a time before it.
            self.leader.propose_timestamp(term).await;
            let written = match command {
                Ok(command) => self.leader.shared.core.write(command, term).await,
                Err(error) => {
                    tracing::error!(database = %store.name(), %error,
                        "cannot read a part of a large transaction: the transaction fails");
                    Err(WriteFailure::Unknown)
                }
            };

            if store.has_outgoing() {
                store.mark_outgoing();
            }
            let proposal = Proposal { store, ids, at, in_flight };
            if self.sender.send((written, proposal)).await.is_err() {
                return false;
            }
        }
        any
    }
    // ANCHOR_END: round

    async fn entry(
        &self,
        store: &Arc<Store>,
        first: OutgoingDelta,
    ) -> (std::io::Result<Command>, Vec<DeltaId>) {
        match first.part {
            None => {
                let (bytes, ids) = gather(store, first);
                (Ok(command::deltas(&bytes)), ids)
            }
            Some((parts, number)) => {
                let (database, id) = (store.id(), first.id);
                let read = move || {
                    let bytes = parts.read(number)?;
                    let last = number + 1 == parts.count();
                    Ok(command::part(&DeltaPart { database, id, number, last, bytes: &bytes }))
                };
                let command = self.leader.shared.env.executor.blocking(read).await;
                let stopping = || Err(std::io::Error::other("the node is stopping"));
                (command.unwrap_or_else(stopping), vec![id])
            }
        }
    }

    /// Tells the replicas to discard the first parts of a large delta that a rewind has dropped.
    /// The log keeps the entries of an incomplete delta. So without the discard entry, the log
    /// could not be purged until the next write to the database.
    async fn discard_abandoned(&mut self, store: &Arc<Store>) {
        let Some((id, _)) = store.stage() else { return };
        let Some(term) = store.open_term() else { return };
        if store.is_pending(id) || self.discarded == Some(id) {
            return;
        }
        self.discarded = Some(id);
        let at = self.leader.shared.now();
        let written = self.leader.shared.core.write(command::discard(store.id(), id), term).await;
        let proposal = Proposal { store: store.clone(), ids: Vec::new(), at, in_flight: None };
        // A failed discard is not retried: a later delta or term discards the parts as well.
        let _ = self.sender.send((written, proposal)).await;
    }
}

/// Collects `first` and the small deltas after it for one entry, until their total size reaches
/// [`limits::ENTRY_GATHERED_BYTES`]. The last delta may bring the total above that size.
fn gather(store: &Arc<Store>, first: OutgoingDelta) -> (Vec<Bytes>, Vec<DeltaId>) {
    let mut size = first.bytes.len() + DELTA_OVERHEAD_BYTES;
    let (mut bytes, mut ids) = (vec![first.bytes], vec![first.id]);
    while size < limits::ENTRY_GATHERED_BYTES
        && !store.next_is_part()
        && let Some(next) = store.take_outgoing()
    {
        size += next.bytes.len() + DELTA_OVERHEAD_BYTES;
        bytes.push(next.bytes);
        ids.push(next.id);
    }
    (bytes, ids)
}

/// Handles the outcomes of proposals in order. A failure rewinds the database. A success is not
/// reported here: the state machine reports it when it applies the entry.
async fn watch_proposals(leader: Arc<Leader>, mut receiver: mpsc::Receiver<ProposalResult>) {
    while let Some((written, proposal)) = receiver.recv().await {
        let applied = match written {
            Ok(written) => written.applied().await.map(drop),
            Err(failure) => Err(failure),
        };
        let Proposal { store, ids, at, in_flight } = proposal;
        if let Some(permit) = in_flight {
            drop(permit);
            leader.published.notify_one();
        }
        let Err(failure) = applied else {
            let took = leader.shared.now().saturating_sub(at);
            leader.shared.metrics.commit_duration_seconds.observe(took.as_secs_f64());
            leader.shared.metrics.group_commit_transactions.observe(ids.len() as f64);
            continue;
        };
        leader.shared.metrics.proposals_failed.inc();
        // Rewinds only if a delta of the failed entry is still pending. The database may have been
        // rewound already. Then its pending deltas belong to a later epoch and must stay.
        let Some(id) = ids.iter().find(|id| store.is_pending(**id)) else { continue };
        leader.reconfirm(id.term);
        let rewind = move |store: &Arc<Store>| match failure {
            WriteFailure::NotAppended => store.rewind_not_appended(&ids),
            WriteFailure::Unknown => store.rewind(),
        };
        leader.change_each(vec![store], rewind).await;
    }
}
