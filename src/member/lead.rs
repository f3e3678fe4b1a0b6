//! Gain and loss of leadership. The write slots open when this node leads and has applied all
//! earlier log entries. When another node leads or a newer term begins, pending transactions are
//! dropped.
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

use tokio::task::JoinHandle;

use crate::raft::{Core, CoreView};
use quire_base::planted::{Bug, planted};
use quire_store::pages::Store;

use super::{Leadership, Member};

const CONFIRM_PAUSE: Duration = Duration::from_millis(20);

pub(crate) fn spawn(member: &Arc<Member>) -> JoinHandle<()> {
    let member = member.clone();
    tokio::spawn(async move {
        let mut core = member.core.clone();
        loop {
            let view = core.view();
            member.network.learn(&view.members);
            if view.fatal.is_some() {
                return member.end(&view).await;
            }
            if follow(&member, &core, &view).await {
                continue;
            }
            tokio::select! {
                biased;
                alive = core.changed() => if !alive {
                    return member.end(&core.view()).await;
                },
                () = member.reconfirmation.notified() => {}
            }
        }
    })
}

/// Starts the task that stops the Raft core after a fatal error anywhere in the node.
pub(crate) fn spawn_ender(member: &Arc<Member>) -> JoinHandle<()> {
    let member = member.clone();
    tokio::spawn(async move {
        member.catalog.node_end().failure().await;
        member.core.stop().await;
    })
}

/// Opens or closes the write slots to match `view`. Returns true if the leadership could not be
/// confirmed. The caller then calls again without waiting for a new view.
async fn follow(member: &Arc<Member>, core: &Core, view: &CoreView) -> bool {
    if !view.leads {
        member.close(view).await;
        return false;
    }
    if member.paused.load(Ordering::Acquire) {
        return false;
    }
    if member.leadership.borrow().open_term == Some(view.term) {
        member.note_members(view);
        if member.are_slots_settled(view.term).await {
            return false;
        }
        // A slot is closed although this node still leads: its database was rewound, for example
        // because a delta of another epoch was applied. The leadership must be confirmed again.
        member.reconfirm(view.term);
    }
    member.close(view).await;
    if confirm(member, core).await {
        member.open(&core.view(), view.term).await;
        return false;
    }
    tokio::time::sleep(CONFIRM_PAUSE).await;
    true
}

/// Returns true once a quorum has confirmed the leadership and this node has applied its whole log.
/// Waiting for the committed entries is not enough. After a rewind in the same term, the log may
/// still hold uncommitted deltas of this node, and new writes must build on them.
async fn confirm(member: &Arc<Member>, core: &Core) -> bool {
    let limit = member.options.commit_timeout;
    let Ok(Ok(_)) = tokio::time::timeout(limit, core.read_index()).await else { return false };
    match core.progress() {
        (Some(last), _) => core.wait_applied(last, limit).await,
        (None, _) => true,
    }
}

impl Member {
    /// Runs `change` on `stores` on the apply thread and returns its result. If `change` panics,
    /// the node ends and the result is `false`.
    pub(super) async fn change_slots(
        &self,
        stores: Vec<Arc<Store>>,
        change: impl FnOnce(&[Arc<Store>]) -> bool + Send + 'static,
    ) -> bool {
        let changed = self.apply.run(move || change(&stores)).await;
        changed.unwrap_or_else(|| {
            self.catalog.node_end().fail("a change of the write slots panicked: this is a bug");
            false
        })
    }

    /// Opens slots of new databases. True if all slots are open in `term`, or if writes are paused.
    async fn are_slots_settled(&self, term: u64) -> bool {
        let stores = self.catalog.all();
        let is_open = stores.iter().all(|store| store.open_term() == Some(term))
            // A slot is closed after a rewind, or because its database is new. Only the slots of
            // new databases are opened here.
            || self
                .change_slots(stores.clone(), move |stores| {
                    stores.iter().all(|store| store.open_new(term))
                })
                .await;
        self.closed_again(stores).await || is_open
    }

    /// Opens the slots in `term`. All earlier log entries must be applied.
    async fn open(&self, view: &CoreView, term: u64) {
        if !view.leads || view.term != term {
            return;
        }
        let stores = self.catalog.all();
        let opened = self.change_slots(stores.clone(), move |stores| {
            for store in stores {
                store.open_slot(term);
            }
            true
        });
        if !opened.await || self.closed_again(stores).await {
            return;
        }
        let now_ms = u64::try_from(self.env.clock.monotonic().as_millis()).unwrap_or(u64::MAX);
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
            tracing::info!(term, node = self.id, "this node leads");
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
            tracing::info!(term = view.term, node = self.id, "this node does not lead any more");
        }
        if planted(Bug::AppliedByVersion) {
            return;
        }
        let mut stores = self.catalog.all();
        stores.retain(|store| store.may_be_ahead());
        if !stores.is_empty() {
            let rewind = |stores: &[Arc<Store>]| {
                stores.iter().for_each(|store| store.rewind());
                true
            };
            self.change_slots(stores, rewind).await;
        }
    }

    async fn end(&self, view: &CoreView) {
        self.close(view).await;
        let why = view.fatal.clone().unwrap_or_else(|| "consensus has ended".to_owned());
        if !self.stopping.load(Ordering::Acquire) {
            self.catalog.node_end().fail(&why);
        }
    }

    fn note_members(&self, view: &CoreView) {
        self.leadership.send_if_modified(|now| {
            let changed = now.members != view.members;
            now.members.clone_from(&view.members);
            if now.open_term.is_some() {
                now.leader.clone_from(&view.leader);
            }
            changed
        });
    }

    /// Stops accepting writes. This node then no longer names itself as the leader.
    pub(super) fn stop_leading(&self) {
        self.leadership.send_modify(|now| {
            if now.open_term.take().is_some() {
                now.leader = None;
            }
        });
    }

    /// Waits until this node accepts writes or knows another leader, at most for `limit`.
    pub async fn wait_for_leader(&self, limit: Duration) {
        let mut leadership = self.watch_leadership();
        let known = leadership.wait_for(|now| now.leader.is_some());
        // A timeout is no error here: the caller looks up the leader afterwards.
        let _ = tokio::time::timeout(limit, known).await;
    }

    /// Makes this node refuse writes until a quorum confirms its leadership again, even in the same
    /// term. Wakes the task in this module, which closes the slots. Called after a proposal of
    /// `term` failed, or after the state machine rewound a database.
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
}
