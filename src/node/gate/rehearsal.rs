//! A *rehearsal* is a dry run of the schema updates on a [private copy](PrivateCopy) of the
//! replica, while the gate waits for other nodes. So an update that fails on the data stops a
//! rollout at its first node, while the old nodes still serve.
//!
//! *Invariant*: a rehearsal lasts only while the gate waits. It takes at most a quarter of the free
//! space, and gives up when half of that space is gone, whoever has taken it.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::NodeGate;
use super::notice::RehearsalState;
use crate::member::session::PrivateCopy;
use crate::sqlite::{ConnectionOptions, DatabaseView, TempSpace, TimeLimit};
use quire_base::limits;
use quire_base::planted::{Bug, planted};
use quire_schema::{Gate, RehearsalReport};
use quire_store::pages::Store;

/// The changed pages may use the free space divided by this, and so may SQLite's temporary files.
const ROOM_PART: u64 = 8;

/// Interval between two measurements of the free space.
const MEASURE_EVERY: Duration = Duration::from_millis(50);

/// After a failure, the pause is this many times as long as the rehearsal, within these limits.
const PAUSE_PER_FAILURE: u32 = 4;
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(300);

impl NodeGate {
    pub(super) async fn rehearse_while_waiting(&self) -> Infallible {
        let is_waiting = |gate: &Gate| matches!(gate, Gate::Waiting(_));
        let mut gate = self.cluster.gate();
        loop {
            // These waits cannot fail: `self.cluster` owns the channel's sender.
            self.announce(|notice| notice.rehearsal = RehearsalState::Unfinished);
            let _ = gate.wait_for(is_waiting).await;
            tokio::select! {
                biased;
                () = async { _ = gate.wait_for(|gate| !is_waiting(gate)).await } => {}
                never = self.rehearse_until_passed() => match never {},
            }
        }
    }

    /// Repeats a rehearsal that has failed, because an operator may repair the data.
    async fn rehearse_until_passed(&self) -> Infallible {
        let node = self.member.id();
        loop {
            let began = Instant::now();
            let outcome = self.rehearse().await;
            let has_changed = self.notice.lock().rehearsal != outcome;
            self.announce(|notice| notice.rehearsal = outcome.clone());
            match outcome {
                RehearsalState::Failed(error) if has_changed => {
                    tracing::error!(node, error, "the update has failed in its rehearsal");
                }
                RehearsalState::Failed(_) => {}
                RehearsalState::GivenUp(why) => {
                    tracing::warn!(node, why, "the rollout goes on without this node's rehearsal");
                    break;
                }
                RehearsalState::Passed | RehearsalState::Unfinished => break,
            }
            let pause = began.elapsed().saturating_mul(PAUSE_PER_FAILURE);
            sleep(pause.clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
        std::future::pending().await
    }

    async fn rehearse(&self) -> RehearsalState {
        if !self.member.config().schema.rehearse {
            return RehearsalState::Passed;
        }
        self.catch_up().await;
        let (Some(store), Some(room)) = (self.store(), self.measure_room().await) else {
            return RehearsalState::GivenUp("its copy of the database is not available".to_owned());
        };

        let copy = self.private_copy(store, room / ROOM_PART);
        let rehearsed = tokio::select! {
            biased;
            rehearsed = quire_schema::rehearse(self.module.clone(), &copy) => rehearsed,
            () = self.wait_for_room_below(room / 2) => {
                return RehearsalState::GivenUp("half of the disk's free space is gone".to_owned());
            }
        };
        match rehearsed {
            Ok(rehearsed) => {
                self.log_passed(&rehearsed);
                RehearsalState::Passed
            }
            Err(error) if error.is_transient() => RehearsalState::GivenUp(error.to_string()),
            Err(_) if planted(Bug::RehearsalIgnored) => RehearsalState::Passed,
            Err(error) => RehearsalState::Failed(error.to_string()),
        }
    }

    fn private_copy(&self, store: Arc<Store>, bytes_max: u64) -> PrivateCopy {
        let config = self.member.config();
        let env = self.member.env();
        let pages = self.member.catalog().spill_space();
        let account = self.member.memory().open_account();
        let time_limit = |max| TimeLimit { clock: env.clock.clone(), max };
        // Clients' writes share the node's limit for spilled pages, so leave them half.
        let room_bytes = bytes_max.min(pages.bytes_max() / 2);
        let options = ConnectionOptions {
            view: DatabaseView::Copy,
            shared: false,
            transaction_bytes_max: config.limits.transaction_bytes,
            cache_kib: limits::CACHE_KIB.min(account.cache_kib_max()),
            space: TempSpace::with_spill_space(pages, self.disk.clone(), bytes_max),
            time_limit: config.timeouts.statement.map(time_limit),
            requests: Arc::default(),
        };
        PrivateCopy { store, options, room_bytes, account, executor: env.executor }
    }

    /// Returns the free bytes beyond the node's reserve.
    async fn measure_room(&self) -> Option<u64> {
        let catalog = self.member.catalog().clone();
        let measure =
            move || catalog.measure_free_space().map(|()| catalog.room().bytes_above_reserve());
        self.member.env().executor.blocking(measure).await?.ok()
    }

    async fn wait_for_room_below(&self, bytes: u64) {
        loop {
            sleep(MEASURE_EVERY).await;
            if self.measure_room().await.is_none_or(|room| room < bytes) {
                return;
            }
        }
    }

    fn log_passed(&self, rehearsed: &RehearsalReport) {
        let (node, updates) = (self.member.id(), rehearsed.updates.len());
        let took = format!("{:.1?}", rehearsed.took());
        match &rehearsed.ended_before {
            None => tracing::info!(node, updates, took, "the rehearsal has passed"),
            Some(before) => {
                tracing::info!(
                    node,
                    updates,
                    took,
                    before,
                    "the rehearsal ends before code in Rust"
                );
            }
        }
    }
}
