//! The *write slot* of one database: its holder may write. Sessions get the slot in the order of
//! their requests. With the slot comes an open SQLite connection for autocommit statements.
//!
//! A transaction returns the slot as soon as it has published its delta. The next transaction runs
//! on top of that delta at once. Only the client's answer waits for the quorum.
//!
//! The slot's `SlotQueue` decides how long a holder may keep others waiting.
//!
//! *Invariant*: the slot has at most one holder. Each waiting session has its own timeout.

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

use super::queue::{ExceededLimit, HoldLimit, SlotQueue, WriterKind};
use crate::member::Failure;

/// Opens the connection for autocommit statements. Each epoch needs a new one.
pub(crate) type ConnectionFactory = Box<dyn Fn() -> Option<Box<Connection>> + Send + Sync>;

/// Session that holds the slot or waits for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotTurn {
    /// Number of the session, or 0 if it has none.
    pub session: u64,
    /// Time when the session got the slot or began to wait, on the monotonic clock.
    pub since: Duration,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlotUse {
    pub holder: Option<SlotTurn>,
    /// Time that other sessions have waited for the holder.
    pub waited: Duration,
    /// Queue of sessions, the next holder first.
    pub waiting: Vec<SlotTurn>,
}

struct SlotState {
    queue: Mutex<SlotQueue>,
    /// Unused connection for autocommit statements, with its epoch.
    warm: Mutex<Option<(u64, Box<Connection>)>>,
    store: Arc<Store>,
    connect: ConnectionFactory,
    clock: Arc<dyn Clock>,
    /// Notified when a change of the queue may shorten the holder's time.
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
            let next = self.queue.lock().advance(self.clock.monotonic());
            let Some(next) = next else { return };
            match next.sender.send(SlotGuard { shared: self.clone(), holds: true }) {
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
    /// connection can be opened. [`SlotGuard::return_connection`] puts the connection back. Until
    /// then its memory is charged to `account`.
    pub fn connection(
        &self,
        account: &Arc<Account>,
        permission: quire_base::Permission,
    ) -> Option<(u64, Box<Connection>)> {
        let epoch = self.shared.store.epoch();
        let warm = self.shared.warm.lock().take();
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

    pub(crate) fn return_connection(&self, epoch: u64, connection: Box<Connection>) {
        connection.roll_back();
        connection.link().allow_write(false);
        connection.mark_idle();
        if connection.is_autocommit() {
            *self.shared.warm.lock() = Some((epoch, connection));
        }
    }

    /// Lets clients wait beyond their timeouts, until this holder gives the slot back.
    pub(crate) fn begin_migration(&self) {
        self.shared.queue.lock().begin_migration(self.shared.clock.monotonic());
    }

    /// Returns the waiting time of others that counts against the limit `idle`.
    pub(crate) fn waited(&self, idle: HoldLimit) -> Duration {
        self.shared.queue.lock().waited(idle, self.shared.clock.monotonic())
    }

    /// Returns true if the holder has exceeded its total time, and must roll back.
    pub(crate) fn is_overdue(&self, total: HoldLimit) -> bool {
        let left = self.shared.queue.lock().check_total(total, self.shared.clock.monotonic());
        left == Some(Duration::ZERO)
    }

    /// Waits until the holder, which counts as idle meanwhile, exceeds a limit.
    pub(crate) async fn idle_until_exceeded(
        &self,
        idle: HoldLimit,
        total: HoldLimit,
    ) -> ExceededLimit {
        let mut pause = GraceGuard { shared: &self.shared, ends_grace: false };
        let exceeded = loop {
            let contended = self.shared.contended.notified();
            let (idle_left, total_left) = {
                let mut queue = self.shared.queue.lock();
                let now = self.shared.clock.monotonic();
                let left = (queue.check_idle(idle, now), queue.check_total(total, now));
                pause.ends_grace = queue.has_grace();
                left
            };

            if idle_left == Some(Duration::ZERO) {
                break ExceededLimit::IdleWriter;
            }
            if total_left == Some(Duration::ZERO) {
                break ExceededLimit::Transaction;
            }
            match idle_left.into_iter().chain(total_left).min() {
                Some(left) => _ = tokio::time::timeout(left, contended).await,
                None => contended.await,
            }
        };

        // The grace lasts through the rollback, so that no waiter gives up just before its turn.
        pause.ends_grace = false;
        exceeded
    }
}

/// Ends the grace of an idle holder when its client sends the next request.
struct GraceGuard<'a> {
    shared: &'a SlotState,
    ends_grace: bool,
}

impl Drop for GraceGuard<'_> {
    fn drop(&mut self) {
        if self.ends_grace {
            self.shared.queue.lock().end_grace(self.shared.clock.monotonic());
        }
    }
}

impl WriteSlot {
    /// Creates a free slot. `connect` opens a connection that is valid for one epoch of `store`.
    pub fn new(clock: Arc<dyn Clock>, store: Arc<Store>, connect: ConnectionFactory) -> WriteSlot {
        let (queue, warm, contended) = (Mutex::default(), Mutex::default(), Notify::new());
        WriteSlot { shared: Arc::new(SlotState { queue, warm, store, connect, clock, contended }) }
    }

    /// Closes the connection for autocommit statements, unless a holder uses it.
    pub(super) fn close_idle(&self) {
        let warm = self.shared.warm.lock().take();
        drop(warm);
    }

    pub fn is_used(&self) -> bool {
        self.shared.queue.lock().holder.is_some()
    }

    /// Returns the number of holders that have given the slot back.
    pub(crate) fn release_count(&self) -> u64 {
        self.shared.queue.lock().release_count
    }

    pub fn used_by(&self) -> SlotUse {
        self.shared.queue.lock().usage(self.shared.clock.monotonic())
    }

    /// Like [`WriteSlot::take_as`], for the node itself, which waits as a client without a session.
    pub async fn take(&self, timeout: Duration, cancel: &Cancel) -> Result<SlotGuard, Failure> {
        self.take_as(WriterKind::Client, 0, timeout, cancel).await
    }

    /// Waits for the slot, for `timeout` and until `cancel`. The time by which the queue extends a
    /// holder's limit does not count.
    pub(super) async fn take_as(
        &self,
        writer: WriterKind,
        session: u64,
        timeout: Duration,
        cancel: &Cancel,
    ) -> Result<SlotGuard, Failure> {
        let (sender, mut receiver) = oneshot::channel();
        let turn = SlotTurn { session, since: self.shared.clock.monotonic() };
        let (queued, wakes_holder) = {
            let mut queue = self.shared.queue.lock();
            if queue.holder.is_none() {
                queue.holder = Some(turn);
                return Ok(SlotGuard { shared: self.shared.clone(), holds: true });
            }
            let wakes_holder = queue.new_waiter_matters();
            let number = queue.join(turn, writer, timeout, sender);
            (QueueGuard { shared: &self.shared, number }, wakes_holder)
        };
        if wakes_holder {
            self.shared.contended.notify_waiters();
        }

        let failure = tokio::select! {
            biased;
            turn = &mut receiver => return turn.map_err(|_| Failure::NotLeader),
            () = cancel.cancelled() => Failure::Interrupted,
            () = queued.time_out(timeout) => Failure::Busy,
        };
        drop(queued);
        // The slot may have arrived at the last moment. Then the session takes it.
        receiver.try_recv().ok().flatten().ok_or(failure)
    }
}

/// Entry in the queue. Dropping it removes the session from the queue.
struct QueueGuard<'a> {
    shared: &'a Arc<SlotState>,
    number: u64,
}

impl QueueGuard<'_> {
    async fn time_out(&self, timeout: Duration) {
        let mut wait = timeout;
        loop {
            tokio::time::sleep(wait).await;
            wait =
                self.shared.queue.lock().further_wait(self.number, self.shared.clock.monotonic());
            if wait.is_zero() {
                return;
            }
        }
    }
}

impl Drop for QueueGuard<'_> {
    fn drop(&mut self) {
        let has_left = self.shared.queue.lock().leave(self.number, self.shared.clock.monotonic());
        if has_left {
            self.shared.contended.notify_waiters();
        }
    }
}
