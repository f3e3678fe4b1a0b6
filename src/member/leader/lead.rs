//! Gain and loss of leadership. The write slots open when this node leads and has applied all
//! earlier log entries. When another node leads, a newer term begins, or this node is cut off,
//! pending transactions are dropped.
//!
//! Slots are opened and closed on the apply thread. Opening or closing a slot may block until a
//! writer has published its version, and the consensus thread must never block. The task in this
//! module awaits each such change before it starts the next, so the changes keep their order.
//!
//! *Invariant*: a write slot opens in a term only after two conditions hold. First, a quorum has
//! confirmed the leadership, in answer to a request that was sent in that term. Second, everything
//! committed before that confirmation is applied here.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::{Leader, Leadership};
use crate::raft::CoreView;
use quire_base::limits::COMMIT_TIMEOUT;
use quire_base::planted::{Bug, planted};
use quire_store::pages::Store;

const CONFIRM_PAUSE: Duration = Duration::from_millis(20);

impl Leader {
    /// Follows the state of Raft until consensus ends.
    pub(crate) async fn run(self: Arc<Self>) {
        let core = &self.shared.core;
        loop {
            let (mut view, outdated) = core.watch_view();
            self.shared.network.set_members(&view.members);
            if view.fatal.is_some() {
                return self.end(&view).await;
            }
            let is_cut_off = core.is_cut_off();
            if is_cut_off {
                view.leader = None;
                self.reconfirm(view.term);
            }
            if self.reconcile_slots(&view).await {
                continue;
            }
            tokio::select! {
                biased;
                alive = outdated => if !alive {
                    return self.end(&core.view()).await;
                },
                () = self.reconfirmation.notified() => {}
                () = core.wait_until_cut_off(), if !is_cut_off => {}
                () = core.wait_for_contact(), if is_cut_off => {}
            }
        }
    }

    /// Opens or closes the write slots to match `view`. Returns true if the leadership could not be
    /// confirmed. The caller then calls again without waiting for a new view.
    async fn reconcile_slots(&self, view: &CoreView) -> bool {
        if !view.leads {
            self.close(view).await;
            return false;
        }
        if self.paused.load(Ordering::Acquire) {
            return false;
        }
        if self.leadership.borrow().open_term == Some(view.term) {
            self.publish_members(view);
            if self.are_slots_open(view.term).await {
                return false;
            }
            // A slot is closed although this node still leads: its database was rewound, for
            // example because a delta of another epoch was applied. The leadership must be
            // confirmed again.
            self.reconfirm(view.term);
        }
        self.close(view).await;
        if self.confirm_term().await {
            self.open(&self.shared.core.view(), view.term).await;
            return false;
        }
        tokio::time::sleep(CONFIRM_PAUSE).await;
        true
    }

    // ANCHOR: confirm_term
    /// Returns true once a quorum has confirmed the leadership and this node has applied its whole
    /// log. Waiting for the committed entries is not enough. After a rewind in the same term, the
    /// log may still hold uncommitted deltas of this node, and new writes must build on them.
    async fn confirm_term(&self) -> bool {
        let core = &self.shared.core;
        let Ok(Ok(_)) = tokio::time::timeout(COMMIT_TIMEOUT, core.read_index()).await else {
            return false;
        };
        match core.progress() {
            (Some(last), _) => core.wait_applied(last, COMMIT_TIMEOUT).await,
            (None, _) => true,
        }
    }
    // ANCHOR_END: confirm_term

    /// Opens slots of new databases. True if all slots are open in `term`, or if writes are paused.
    async fn are_slots_open(&self, term: u64) -> bool {
        let stores = self.shared.catalog.all();
        // A slot is closed after a rewind, or because its database is new. Only the slots of new
        // databases are opened here.
        let open_new =
            move |stores: &[Arc<Store>]| stores.iter().all(|store| store.open_slot_if_new(term));
        let is_open = stores.iter().all(|store| store.open_term() == Some(term))
            || self.change_slots(stores.clone(), open_new).await;
        self.close_if_paused(stores).await || is_open
    }

    /// Opens the slots in `term`. All earlier log entries must be applied.
    async fn open(&self, view: &CoreView, term: u64) {
        if !view.leads || view.term != term {
            return;
        }
        let stores = self.shared.catalog.all();
        let opened = self.change_each(stores.clone(), move |store| _ = store.open_slot(term));
        if !opened.await || self.close_if_paused(stores).await {
            return;
        }
        let now_ms = quire_base::millis(self.shared.now());
        self.leads_since_ms.store(now_ms, Ordering::Release);
        let opened = self.leadership.send_if_modified(|now| {
            // A handover may have begun after the slots were opened.
            if self.paused.load(Ordering::Acquire) {
                return false;
            }
            *now = Leadership {
                leader: view.leader.clone(),
                open_term: Some(term),
                members: view.members.clone(),
            };
            true
        });
        if opened {
            tracing::info!(term, node = self.shared.id, "this node leads");
        }
        // A rewind may have dropped a large delta after some of its parts were in the log. Wakes
        // the proposer, which tells the replicas to discard these parts.
        self.published.notify_one();
    }

    /// Stops writes and drops all pending transactions. Called when this node does not lead, and
    /// before each confirmation of its leadership.
    async fn close(&self, view: &CoreView) {
        let was_open = self.leadership.borrow().open_term.is_some();
        self.leadership.send_if_modified(|now| {
            let next = Leadership {
                leader: view.leader.clone().filter(|_| !view.leads && view.fatal.is_none()),
                open_term: None,
                members: view.members.clone(),
            };
            let changed = *now != next;
            *now = next;
            changed
        });
        if was_open {
            let node = self.shared.id;
            tracing::info!(term = view.term, node, "this node does not lead any more");
        }
        if planted(Bug::AppliedByVersion) {
            return;
        }
        let mut stores = self.shared.catalog.all();
        stores.retain(|store| store.may_be_ahead());
        if !stores.is_empty() {
            self.change_each(stores, |store| store.rewind()).await;
        }
    }

    async fn end(&self, view: &CoreView) {
        self.close(view).await;
        let why = view.fatal.clone().unwrap_or_else(|| "consensus has ended".to_owned());
        if !self.stopping.load(Ordering::Acquire) {
            self.shared.catalog.node_end().fail(&why);
        }
    }

    fn publish_members(&self, view: &CoreView) {
        self.leadership.send_if_modified(|now| {
            let changed = now.members != view.members;
            now.members.clone_from(&view.members);
            if now.open_term.is_some() {
                now.leader.clone_from(&view.leader);
            }
            changed
        });
    }

    /// Makes this node refuse writes until a quorum confirms its leadership again, even in the same
    /// term. Wakes [`Leader::run`], which closes the slots. Called after a proposal of
    /// `term` failed, after the state machine rewound a database, or when no quorum answers.
    pub(super) fn reconfirm(&self, term: u64) {
        let closed = self.leadership.send_if_modified(|now| {
            let mine = now.open_term == Some(term);
            if mine {
                (now.open_term, now.leader) = (None, None);
            }
            mine
        });
        if closed {
            tracing::warn!(term, "writes stop until this node's leadership is confirmed again");
            self.reconfirmation.notify_one();
        }
    }

    /// If writes are paused, closes the slots of `stores` and returns true. Every function that
    /// opens slots calls this afterwards, because a pause may have begun while it opened them.
    pub(crate) async fn close_if_paused(&self, stores: Vec<Arc<Store>>) -> bool {
        let paused = self.paused.load(Ordering::Acquire);
        if paused {
            self.change_each(stores, |store| store.close_slot()).await;
        }
        paused
    }

    /// Runs `change` on `stores` on the apply thread and returns its result. If `change` panics,
    /// the node ends and the result is `false`.
    async fn change_slots(
        &self,
        stores: Vec<Arc<Store>>,
        change: impl FnOnce(&[Arc<Store>]) -> bool + Send + 'static,
    ) -> bool {
        let changed = self.apply.run(move || change(&stores)).await;
        changed.unwrap_or_else(|| {
            let why = "a change of the write slots panicked: this is a bug";
            self.shared.catalog.node_end().fail(why);
            false
        })
    }

    /// Like [`Leader::change_slots`], for a change that cannot fail.
    pub(super) async fn change_each(
        &self,
        stores: Vec<Arc<Store>>,
        change: impl Fn(&Arc<Store>) + Send + 'static,
    ) -> bool {
        let change_all = move |stores: &[Arc<Store>]| {
            stores.iter().for_each(change);
            true
        };
        self.change_slots(stores, change_all).await
    }
}
