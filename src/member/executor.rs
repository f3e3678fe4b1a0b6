//! Divides the threads for SQL among the statements. SQLite cannot pause a statement, so an endless
//! statement would keep its thread.
//!
//! A statement is *long* once it has run for [`limits::LONG_STATEMENT_AFTER`]. Then it needs a
//! permit to continue. If no permit is free, the statement is *displaced*: SQLite interrupts it.
//!
//! *Invariant*: long statements never hold all threads. Queries always leave threads for writers.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use rusqlite::ffi;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::Failure;
use crate::sqlite::{Cancel, SqlError};
use quire_base::{Executor, limits};

/// Work that competes for the threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SqlJobKind {
    Query,
    /// Any statement of a session that holds a write slot.
    Write,
}

pub(crate) struct SqlExecutor {
    executor: Executor,
    slices: Semaphore,
    long: Semaphore,
    /// Permits that only writes may take, in addition to `long`.
    long_writes: Semaphore,
    scans: Arc<Semaphore>,
    /// Number of free inline permits.
    inline: AtomicUsize,
}

/// Permit to run a short statement on a thread that serves clients. There is one permit for each
/// core, and one thread more. So even when statements are slow, a thread is left for the sockets.
pub(crate) struct InlinePermit<'a>(&'a AtomicUsize);

impl Drop for InlinePermit<'_> {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Release);
    }
}

impl SqlExecutor {
    pub(crate) fn new(executor: Executor) -> SqlExecutor {
        SqlExecutor {
            executor,
            slices: Semaphore::new(limits::READING_THREADS_MAX),
            long: Semaphore::new(limits::LONG_STATEMENTS_MAX),
            long_writes: Semaphore::new(limits::LONG_WRITES_MORE),
            scans: Arc::new(Semaphore::new(limits::SCANS_MAX)),
            inline: AtomicUsize::new(std::thread::available_parallelism().map_or(1, usize::from)),
        }
    }

    pub(crate) fn try_inline(&self) -> Option<InlinePermit<'_>> {
        let take = |count: usize| count.checked_sub(1);
        let taken = self.inline.fetch_update(Ordering::Acquire, Ordering::Relaxed, take);
        taken.is_ok().then(|| InlinePermit(&self.inline))
    }

    /// Runs `work` on a thread for SQL. `cancel` can stop the work. Returns the result, and true if
    /// the work was displaced. Work with a `permit` from [`SqlExecutor::wait_for_permit`] is never
    /// displaced.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: SqlJobKind,
        mut permit: Option<SemaphorePermit<'_>>,
        cancel: &Cancel,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<(T, bool), Failure> {
        let _slice = match job {
            SqlJobKind::Query => self.slices.acquire().await.ok(),
            SqlJobKind::Write => None,
        };
        let mut running = std::pin::pin!(self.executor.blocking(work));
        let done = match tokio::time::timeout(limits::LONG_STATEMENT_AFTER, &mut running).await {
            Ok(done) => done,
            Err(_) => {
                permit = permit.or_else(|| self.take_permit(job));
                cancel.set_displaced(permit.is_none());
                running.await
            }
        };
        // `None`: the node is stopping, or the statement panicked.
        Ok((done.ok_or(Failure::LeadershipLost)?, cancel.set_displaced(false)))
    }

    fn take_permit(&self, job: SqlJobKind) -> Option<SemaphorePermit<'_>> {
        let reserved =
            if job == SqlJobKind::Write { self.long_writes.try_acquire().ok() } else { None };
        reserved.or_else(|| self.long.try_acquire().ok())
    }

    /// Waits until a displaced query may run again. `None` after a timeout or `cancel`.
    pub(crate) async fn wait_for_permit(&self, cancel: &Cancel) -> Option<SemaphorePermit<'_>> {
        tokio::select! {
            biased;
            () = cancel.cancelled() => None,
            permit = self.long.acquire() => permit.ok(),
            () = tokio::time::sleep(limits::LONG_QUERY_WAIT_MAX) => None,
        }
    }

    /// Runs `work`, which reads a whole database. `None` if the node is stopping.
    pub(crate) async fn scan<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let permit = self.scans.clone().acquire_owned().await;
        // The closure owns the permit, because the scan runs on even if the client disconnects.
        self.executor.blocking(move || (work(), permit).0).await
    }
}

/// Adds the reason to the error of a displaced statement, unless its client has stopped it.
pub(crate) fn explain_displaced(error: SqlError, cancel: &Cancel) -> SqlError {
    if error.primary() != ffi::SQLITE_INTERRUPT || cancel.is_cancelled() {
        return error;
    }
    let text = "the statement was interrupted: too many long statements run on this node; retry \
                later, or find them with `quire sessions`";
    SqlError::new(error.code, text)
}
