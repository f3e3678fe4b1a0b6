//! Reasons to stop a running statement: a client's [`Cancel`], a time limit, or a budget of steps.
//! SQLite's progress handler checks them from time to time.
//!
//! *Invariant*: a *short* statement, one that runs in [`StopCheck::with_short_budget`], ends within
//! its budget of steps. All others are checked for cancellation and timeout from start to end.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use futures::task::AtomicWaker;
use parking_lot::Mutex;

use quire_base::Clock;

/// Steps of SQLite's virtual machine between two checks.
pub(crate) const STEPS_BETWEEN_CHECKS: i32 = 1000;

/// Budget of a short statement, in calls of the progress handler: well below a millisecond of work.
const SHORT_CHECKS_MAX: i64 = 8;

const NO_BUDGET: i64 = i64::MAX;

/// Handle that asks a running statement to stop. All clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct Cancel(Arc<CancelState>);

#[derive(Debug, Default)]
struct CancelState {
    asked: AtomicBool,
    displaced: AtomicBool,
    /// Waker of the task that awaits `Cancel::cancelled`. One waker is enough, because a statement
    /// waits for only one thing at a time.
    waiting: AtomicWaker,
}

impl Cancel {
    /// Stops the statement at the next check of the progress handler, or at once if it is still
    /// waiting to run. Has no effect once the statement commits.
    pub fn cancel(&self) {
        self.0.asked.store(true, Ordering::Release);
        self.0.waiting.wake();
    }

    /// With `true`, stops the statement because the node needs the statement's thread. With
    /// `false`, takes that request back. Returns the previous value.
    pub(crate) fn set_displaced(&self, is_displaced: bool) -> bool {
        self.0.displaced.swap(is_displaced, Ordering::AcqRel)
    }

    pub fn is_cancelled(&self) -> bool {
        self.0.asked.load(Ordering::Acquire)
    }

    /// Waits until [`Cancel::cancel`] is called. Only one such future is woken at a time.
    pub async fn cancelled(&self) {
        std::future::poll_fn(|context| {
            self.0.waiting.register(context.waker());
            if self.is_cancelled() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

#[derive(Clone)]
pub struct TimeLimit {
    pub clock: Arc<dyn Clock>,
    /// Longest time of a statement, including the time in which the client reads the rows.
    pub max: Duration,
}

struct WatchedStatement {
    cancel: Cancel,
    /// Deadline of the statement, on the monotonic clock of `TimeLimit`.
    until: Duration,
}

/// State that a connection and its progress handler share. The handler runs on the thread that uses
/// the connection, so only one thread at a time uses this state.
pub(crate) struct StopCheck {
    limit: Option<TimeLimit>,
    /// Remaining budget of a short statement, in checks. `NO_BUDGET`: no budget applies.
    checks_left: AtomicI64,
    /// Number of all checks so far.
    checks: AtomicU64,
    watched: Mutex<Option<WatchedStatement>>,
    timed_out: AtomicBool,
}

impl StopCheck {
    pub(crate) fn new(limit: Option<TimeLimit>) -> Arc<StopCheck> {
        Arc::new(StopCheck {
            limit,
            checks_left: AtomicI64::new(NO_BUDGET),
            checks: AtomicU64::new(0),
            watched: Mutex::default(),
            timed_out: AtomicBool::new(false),
        })
    }

    /// Returns the deadline of a statement that begins now, on the monotonic clock of `TimeLimit`.
    pub(crate) fn deadline(&self) -> Duration {
        let limit = self.limit.as_ref();
        limit.map_or(Duration::MAX, |limit| limit.clock.monotonic().saturating_add(limit.max))
    }

    /// Runs a statement, or a part of one, that `cancel` or the deadline `until` may stop.
    pub(crate) fn watch_until<T>(
        &self,
        until: Duration,
        cancel: &Cancel,
        work: impl FnOnce() -> T,
    ) -> T {
        *self.watched.lock() = Some(WatchedStatement { cancel: cancel.clone(), until });
        let result = work();
        *self.watched.lock() = None;
        result
    }

    /// Runs a statement that stops when its budget of steps is used up.
    pub(crate) fn with_short_budget<T>(&self, work: impl FnOnce() -> T) -> T {
        self.checks_left.store(SHORT_CHECKS_MAX, Ordering::Relaxed);
        let result = work();
        self.checks_left.store(NO_BUDGET, Ordering::Relaxed);
        result
    }

    /// Runs `work` without counting its steps against the budget of a short statement.
    pub(crate) fn uncounted<T>(&self, work: impl FnOnce() -> T) -> T {
        let left = self.checks_left.swap(NO_BUDGET, Ordering::Relaxed);
        let result = work();
        self.checks_left.store(left, Ordering::Relaxed);
        result
    }

    /// Returns a measure of the connection's work so far, in [`STEPS_BETWEEN_CHECKS`].
    pub(crate) fn checks(&self) -> u64 {
        self.checks.load(Ordering::Relaxed)
    }

    /// Answers SQLite's progress handler: true when the running statement must stop.
    pub(crate) fn should_stop(&self) -> bool {
        self.checks.fetch_add(1, Ordering::Relaxed);
        let left = self.checks_left.load(Ordering::Relaxed);
        if left != NO_BUDGET {
            self.checks_left.store(left - 1, Ordering::Relaxed);
            return left <= 0;
        }
        let watched = self.watched.lock();
        let Some(WatchedStatement { cancel, until }) = &*watched else { return false };
        if cancel.is_cancelled() || cancel.0.displaced.load(Ordering::Acquire) {
            return true;
        }
        let late = self.limit.as_ref().is_some_and(|limit| limit.clock.monotonic() > *until);
        if late {
            self.timed_out.store(true, Ordering::Relaxed);
        }
        late
    }

    /// Returns the time limit if the last statement timed out. Clears `timed_out`.
    pub(crate) fn take_timed_out(&self) -> Option<Duration> {
        let timed_out = self.timed_out.swap(false, Ordering::Relaxed);
        self.limit.as_ref().filter(|_| timed_out).map(|limit| limit.max)
    }
}
