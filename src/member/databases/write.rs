//! The *write slot* of one database: its holder may write. Sessions get the slot in the order of
//! their requests. With the slot comes an open SQLite connection for autocommit statements.
//!
//! A transaction returns the slot as soon as it has published its delta. The next transaction runs
//! on top of that delta at once. Only the client's answer waits for the quorum.
//!
//! The slot measures how long other sessions have waited for its holder. That time decides when the
//! node rolls an idle transaction back. It does not grow while the queue is empty.
//!
//! *Invariant*: the slot has at most one holder. Each waiting session has its own timeout.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::channel::oneshot;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::sqlite::{Cancel, Connection};
use quire_base::Clock;
use quire_base::memory::Account;
use quire_base::planted::{Bug, planted};
use quire_store::pages::Store;

use crate::member::Failure;

/// Opens the connection for autocommit statements. Each epoch needs a new one.
pub(crate) type Connect = Box<dyn Fn() -> Option<Box<Connection>> + Send + Sync>;

/// Session that holds the slot or waits for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Turn {
    /// Number of the session, or 0 if it has none.
    pub session: u64,
    /// Time when the session got the slot or began to wait, on the monotonic clock.
    pub since: Duration,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlotUse {
    pub holder: Option<Turn>,
    /// Time that other sessions have waited for the holder.
    pub waited: Duration,
    /// Queue of sessions, the next holder first.
    pub waiting: Vec<Turn>,
}

struct Ticket {
    number: u64,
    turn: Turn,
    sender: oneshot::Sender<SlotGuard>,
}

#[derive(Default)]
struct Queue {
    holder: Option<Turn>,
    waiting: VecDeque<Ticket>,
    tickets: u64,
    /// Number of holders that have given the slot back.
    turns: u64,
    /// Unused connection for autocommit statements, with its epoch.
    warm: Option<(u64, Box<Connection>)>,
    /// Time that other sessions have waited for this holder, without the wait that began at
    /// `since`.
    waited: Duration,
    /// Start of the current wait for this holder. `None` while no session waits.
    since: Option<Duration>,
}

impl Queue {
    fn waited(&self, now: Duration) -> Duration {
        self.waited + self.since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// Starts or stops the measurement of waiting time after a change of the queue.
    fn follow_waiting(&mut self, now: Duration) {
        if self.waiting.is_empty() {
            (self.waited, self.since) = (self.waited(now), None);
        } else if self.since.is_none() {
            self.since = Some(now);
        }
    }
}

struct SlotState {
    line: Mutex<Queue>,
    store: Arc<Store>,
    connect: Connect,
    clock: Arc<dyn Clock>,
    /// Notified when a session begins to wait.
    contended: Notify,
}

pub struct WriteSlot {
    shared: Arc<SlotState>,
}

/// Right to use the slot. Dropping it gives the slot to the next session in the queue.
pub struct SlotGuard {
    shared: Arc<SlotState>,
    /// True if dropping this guard passes the slot on.
    holds: bool,
}

impl Drop for SlotGuard {
    fn drop(&mut self) {
        if self.holds {
            self.shared.pass_to_next();
        }
    }
}

impl SlotState {
    /// Gives the slot to the next session in the queue, or leaves it free.
    fn pass_to_next(self: &Arc<SlotState>) {
        loop {
            let next = {
                let now = self.clock.monotonic();
                let mut line = self.line.lock();
                line.turns += 1;
                let next = line.waiting.pop_front();
                line.holder = next.as_ref().map(|next| Turn { since: now, ..next.turn });
                (line.waited, line.since) = (Duration::ZERO, None);
                line.follow_waiting(now);
                next
            };
            let Some(Ticket { sender, .. }) = next else { return };
            match sender.send(SlotGuard { shared: self.clone(), holds: true }) {
                Ok(()) => return,
                // The session no longer waits, so the loop tries the next session. Disarm the
                // guard, or its drop would call this function a second time.
                Err(mut guard) => guard.holds = false,
            }
        }
    }
}

impl SlotGuard {
    /// Takes the connection for autocommit statements, with its epoch. Returns `None` if no
    /// connection can be opened. [`SlotGuard::keep_warm`] puts the connection back. Until then its
    /// memory is charged to `account`.
    pub fn connection(
        &self,
        account: &Arc<Account>,
        permission: quire_base::Permission,
    ) -> Option<(u64, Box<Connection>)> {
        let epoch = self.shared.store.epoch();
        let warm = self.shared.line.lock().warm.take();
        // A connection of an earlier epoch may have seen versions that were dropped.
        let good = warm.filter(|(of, _)| *of == epoch || planted(Bug::ConnectionReused));
        let (of, connection) = match good {
            Some(warm) => warm,
            None => (epoch, (self.shared.connect)()?),
        };
        connection.link().allow_write(true);
        connection.lend(account, permission);
        Some((of, connection))
    }

    pub fn keep_warm(&self, epoch: u64, connection: Box<Connection>) {
        connection.roll_back();
        connection.link().allow_write(false);
        connection.put_aside();
        if connection.is_autocommit() {
            self.shared.line.lock().warm = Some((epoch, connection));
        }
    }

    pub fn waited(&self) -> Duration {
        self.shared.line.lock().waited(self.shared.clock.monotonic())
    }

    /// Returns when the total time that other sessions have waited for this holder reaches `max`.
    pub async fn until_waited(&self, max: Duration) {
        loop {
            let contended = self.shared.contended.notified();
            let (waited, is_waiting) = {
                let line = self.shared.line.lock();
                (line.waited(self.shared.clock.monotonic()), line.since.is_some())
            };
            if waited >= max {
                return;
            }
            if is_waiting {
                tokio::time::sleep(max.saturating_sub(waited)).await;
            } else {
                contended.await;
            }
        }
    }
}

impl WriteSlot {
    /// Creates a free slot. `connect` opens a connection that is valid for one epoch of `store`.
    pub fn new(clock: Arc<dyn Clock>, store: Arc<Store>, connect: Connect) -> WriteSlot {
        let (line, contended) = (Mutex::default(), Notify::new());
        WriteSlot { shared: Arc::new(SlotState { line, store, connect, clock, contended }) }
    }

    /// Closes the connection for autocommit statements, unless a holder uses it.
    pub(super) fn close_idle(&self) {
        let warm = self.shared.line.lock().warm.take();
        drop(warm);
    }

    pub fn is_used(&self) -> bool {
        self.shared.line.lock().holder.is_some()
    }

    /// Returns the number of holders that have given the slot back.
    pub(crate) fn turns(&self) -> u64 {
        self.shared.line.lock().turns
    }

    pub fn used_by(&self) -> SlotUse {
        let line = self.shared.line.lock();
        SlotUse {
            holder: line.holder,
            waited: line.waited(self.shared.clock.monotonic()),
            waiting: line.waiting.iter().map(|ticket| ticket.turn).collect(),
        }
    }

    /// Waits for the slot, at most for `timeout` and until `cancel`.
    pub async fn take(
        &self,
        session: u64,
        timeout: Duration,
        cancel: &Cancel,
    ) -> Result<SlotGuard, Failure> {
        let (sender, mut receiver) = oneshot::channel();
        let turn = Turn { session, since: self.shared.clock.monotonic() };
        let queued = {
            let mut line = self.shared.line.lock();
            if line.holder.is_none() {
                line.holder = Some(turn);
                return Ok(SlotGuard { shared: self.shared.clone(), holds: true });
            }
            line.tickets += 1;
            let number = line.tickets;
            line.waiting.push_back(Ticket { number, turn, sender });
            line.follow_waiting(turn.since);
            Queued { shared: &self.shared, number }
        };
        self.shared.contended.notify_waiters();
        let failure = tokio::select! {
            biased;
            turn = &mut receiver => return turn.map_err(|_| Failure::NotLeader),
            () = cancel.cancelled() => Failure::Interrupted,
            () = tokio::time::sleep(timeout) => Failure::Busy,
        };
        drop(queued);
        // The slot may have arrived at the last moment. Then the session takes it.
        receiver.try_recv().ok().flatten().ok_or(failure)
    }
}

/// Entry in the queue. Dropping it removes the session from the queue.
struct Queued<'a> {
    shared: &'a Arc<SlotState>,
    number: u64,
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        let mut line = self.shared.line.lock();
        line.waiting.retain(|ticket| ticket.number != self.number);
        line.follow_waiting(self.shared.clock.monotonic());
    }
}
