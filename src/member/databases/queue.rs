//! A write slot's queue. It decides when the holder is rolled back, and when a waiter times out.
//!
//! A node cannot tell a frozen client from one that waits for a payment service. So a holder that
//! reaches an extensible limit is not ended at once:
//!
//! - An idle holder gets a grace period (*grace*), until the first waiting client would give up.
//! - A working holder gets *overtime*, until the first *patient* client would give up. A patient
//!   client has a timeout longer than the limit. The others fail meanwhile, as they do in SQLite.
//!
//! A holder that runs a schema migration is never ended, and clients wait for it.
//!
//! *Invariant*: no client times out during a grace or a migration, and no patient one during
//! overtime. That time is added to their timeouts. A background write ends no holder.

use std::collections::VecDeque;
use std::time::Duration;

use futures::channel::oneshot;

use quire_base::limits;

use super::write::{SlotGuard, SlotTurn, SlotUse};

/// A holder is ended this long before a waiter would give up.
const MARGIN: Duration = Duration::from_millis(100);

/// Longest time that clients wait for a holder in all, with its overtime.
const EXTENDED_MAX: Duration = Duration::from_secs(10 * 60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriterKind {
    Client,
    /// A write of Quire's own that may be skipped, such as a heartbeat.
    Background,
}

/// Time that others may wait for a holder.
#[derive(Clone, Copy)]
pub(crate) struct HoldLimit {
    pub waited_max: Duration,
    pub is_extensible: bool,
}

/// The limit that ends a holder's transaction.
#[derive(Clone, Copy)]
pub(crate) enum ExceededLimit {
    IdleWriter,
    Transaction,
}

pub(super) struct SlotTicket {
    number: u64,
    turn: SlotTurn,
    writer: WriterKind,
    timeout: Duration,
    /// Waiting time that does not count, because an extension has caused it.
    credit: Duration,
    pub sender: oneshot::Sender<SlotGuard>,
}

impl SlotTicket {
    fn is_client(&self) -> bool {
        self.writer == WriterKind::Client
    }

    fn is_patient(&self) -> bool {
        self.is_client() && self.timeout > limits::TRANSACTION_MAX
    }

    fn deadline(&self) -> Duration {
        self.turn.since.saturating_add(self.timeout)
    }

    /// Returns how much longer this waiter can wait for the holder.
    fn time_left(&self, now: Duration) -> Duration {
        // Capped, or each connection of a frozen client's pool would cost another timeout.
        let credit = self.credit.min(limits::IDLE_WRITER_MAX);
        self.deadline().saturating_add(credit).saturating_sub(now + MARGIN)
    }
}

#[derive(Default)]
struct Stopwatch {
    earlier: Duration,
    running_since: Option<Duration>,
}

impl Stopwatch {
    fn read(&self, now: Duration) -> Duration {
        self.earlier + self.running_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    fn set_running(&mut self, runs: bool, now: Duration) {
        self.earlier = self.read(now);
        self.running_since = runs.then_some(now);
    }

    /// Returns the time until the watch shows `max`, or `None` if it is stopped below that.
    fn until(&self, max: Duration, now: Duration) -> Option<Duration> {
        let left = max.saturating_sub(self.read(now));
        (left.is_zero() || self.running_since.is_some()).then_some(left)
    }
}

struct Grace {
    /// Time that clients had waited when the grace began.
    waited_before: Duration,
    /// Set when a client has left the queue, for example after a client-side timeout. If all
    /// clients did that, a frozen holder would otherwise stay.
    has_lost_client: bool,
}

/// How long the present holder has kept others waiting, and the extensions that it has got.
#[derive(Default)]
struct SlotTenure {
    clients_waited: Stopwatch,
    anyone_waited: Stopwatch,
    grace: Option<Grace>,
    overtime_since: Option<Duration>,
    migration_since: Option<Duration>,
    /// A holder may send one statement during its grace, and then freeze again. So no client gives
    /// up before this time, by which the holder would be found idle again.
    no_timeout_until: Duration,
}

/// All points in time are on the monotonic clock.
#[derive(Default)]
pub(super) struct SlotQueue {
    pub holder: Option<SlotTurn>,
    /// Number of holders that have given the slot back.
    pub release_count: u64,
    waiting: VecDeque<SlotTicket>,
    tickets: u64,
    tenure: SlotTenure,
    /// Time by which the backlog from a grace period should be cleared.
    caught_up_at: Duration,
}

impl SlotQueue {
    pub(super) fn usage(&self, now: Duration) -> SlotUse {
        SlotUse {
            holder: self.holder,
            waited: self.tenure.clients_waited.read(now),
            waiting: self.waiting.iter().map(|ticket| ticket.turn).collect(),
        }
    }

    // ---- waiters

    /// Adds a waiter, and returns the number of its ticket.
    pub(super) fn join(
        &mut self,
        turn: SlotTurn,
        writer: WriterKind,
        timeout: Duration,
        sender: oneshot::Sender<SlotGuard>,
    ) -> u64 {
        self.tickets += 1;
        let number = self.tickets;
        let credit = self.caught_up_at.saturating_sub(turn.since);
        self.waiting.push_back(SlotTicket { number, turn, writer, timeout, credit, sender });
        self.update_stopwatches(turn.since);
        number
    }

    /// Removes a waiter. Returns false if it has got the slot already.
    pub(super) fn leave(&mut self, number: u64, now: Duration) -> bool {
        let Some(ticket) = self.position(number).and_then(|at| self.waiting.remove(at)) else {
            return false;
        };
        if let Some(grace) = &mut self.tenure.grace {
            grace.has_lost_client |= ticket.is_client();
        }
        self.update_stopwatches(now);
        true
    }

    /// For a waiter past its timeout: the time until its next check, or zero if it must give up.
    pub(super) fn further_wait(&self, number: u64, now: Duration) -> Duration {
        let Some(ticket) = self.position(number).and_then(|at| self.waiting.get(at)) else {
            // The slot is on its way to this waiter.
            return MARGIN;
        };
        if !ticket.is_client() || now >= ticket.deadline().saturating_add(EXTENDED_MAX) {
            return Duration::ZERO;
        }

        let SlotTenure { grace, overtime_since, migration_since, no_timeout_until, .. } =
            &self.tenure;
        let all_wait = grace.is_some() || migration_since.is_some();
        if all_wait || (overtime_since.is_some() && ticket.is_patient()) {
            return MARGIN;
        }
        let gives_up = ticket.deadline().saturating_add(ticket.credit).max(*no_timeout_until);
        gives_up.saturating_sub(now).min(MARGIN)
    }

    fn position(&self, number: u64) -> Option<usize> {
        self.waiting.binary_search_by_key(&number, |ticket| ticket.number).ok()
    }

    fn update_stopwatches(&mut self, now: Duration) {
        let has_client = self.waiting.iter().any(SlotTicket::is_client);
        self.tenure.clients_waited.set_running(has_client, now);
        self.tenure.anyone_waited.set_running(!self.waiting.is_empty(), now);
    }

    // ---- the holder

    /// Makes the first waiter the holder, and returns its ticket.
    pub(super) fn advance(&mut self, now: Duration) -> Option<SlotTicket> {
        self.end_grace(now);
        self.end_overtime(now);
        self.end_migration(now);
        self.tenure = SlotTenure::default();
        self.release_count += 1;

        let next = self.waiting.pop_front();
        self.holder = next.as_ref().map(|next| SlotTurn { since: now, ..next.turn });
        if next.is_none() {
            self.caught_up_at = Duration::ZERO;
        }
        self.update_stopwatches(now);
        next
    }

    /// True when one more waiter can shorten the holder's time.
    pub(super) fn new_waiter_matters(&self) -> bool {
        let SlotTenure { clients_waited, grace, overtime_since, .. } = &self.tenure;
        clients_waited.running_since.is_none() || grace.is_some() || overtime_since.is_some()
    }

    /// Returns the waiting time that counts against the limit of an idle holder.
    pub(super) fn waited(&self, idle: HoldLimit, now: Duration) -> Duration {
        self.idle_watch(idle).read(now)
    }

    /// A background write may begin a grace, because that ends no holder. A client with a short
    /// timeout then gets past a holder that has long been frozen.
    fn idle_watch(&self, idle: HoldLimit) -> &Stopwatch {
        if idle.is_extensible { &self.tenure.anyone_waited } else { &self.tenure.clients_waited }
    }

    /// Returns the time that an idle holder has left, or `None` if no waiter limits it. Begins the
    /// grace when that is due.
    pub(super) fn check_idle(&mut self, limit: HoldLimit, now: Duration) -> Option<Duration> {
        let left = self.idle_watch(limit).until(limit.waited_max, now)?;
        if !left.is_zero() || !limit.is_extensible {
            return Some(left);
        }

        let waited_before = self.tenure.clients_waited.read(now);
        let grace =
            self.tenure.grace.get_or_insert(Grace { waited_before, has_lost_client: false });
        if grace.has_lost_client {
            return Some(Duration::ZERO);
        }
        let clients = self.waiting.iter().filter(|ticket| ticket.is_client());
        clients.map(|ticket| ticket.time_left(now)).min()
    }

    /// Returns the time that the holder has left in all, or `None` if no waiter limits it. Begins
    /// the overtime when that is due.
    pub(super) fn check_total(&mut self, limit: HoldLimit, now: Duration) -> Option<Duration> {
        let left = self.tenure.clients_waited.until(limit.waited_max, now)?;
        if !left.is_zero() || !limit.is_extensible {
            return Some(left);
        }

        self.tenure.overtime_since.get_or_insert(now);
        let at_most = self.tenure.clients_waited.until(EXTENDED_MAX, now);
        let patient = self.waiting.iter().filter(|ticket| ticket.is_patient());
        patient.map(|ticket| ticket.time_left(now)).chain(at_most).min()
    }

    pub(super) fn has_grace(&self) -> bool {
        self.tenure.grace.is_some()
    }

    pub(super) fn end_grace(&mut self, now: Duration) {
        let Some(grace) = self.tenure.grace.take() else { return };
        if !self.waiting.iter().any(SlotTicket::is_client) {
            return;
        }

        // A late waiter gets the full credit too: the grace has delayed the queue before it.
        let added = self.tenure.clients_waited.read(now).saturating_sub(grace.waited_before);
        for ticket in &mut self.waiting {
            ticket.credit = (ticket.credit + added).max(MARGIN);
        }
        self.caught_up_at = self.caught_up_at.max(now) + added;
        self.tenure.no_timeout_until = now + limits::IDLE_WRITER_MAX + MARGIN;
    }

    pub(super) fn begin_migration(&mut self, now: Duration) {
        self.tenure.migration_since.get_or_insert(now);
    }

    fn end_migration(&mut self, now: Duration) {
        let Some(since) = self.tenure.migration_since.take() else { return };
        for ticket in &mut self.waiting {
            ticket.credit += now.saturating_sub(since.max(ticket.turn.since)) + MARGIN;
        }
    }

    fn end_overtime(&mut self, now: Duration) {
        let Some(since) = self.tenure.overtime_since.take() else { return };
        for ticket in self.waiting.iter_mut().filter(|ticket| ticket.is_patient()) {
            ticket.credit += now.saturating_sub(since.max(ticket.turn.since));
        }
    }
}
