//! A bounded pool of connections. A connection never changes its database. The pool lends the idle
//! connection that fits best: one with the wanted database and read level, else one with the wanted
//! database, else one that has not opened a database yet. If none fits and the pool is full, the
//! oldest idle connection closes to make room.
//!
//! A connection belongs to the tokio runtime that opened it. Only callers in that runtime can
//! borrow the connection.
//!
//! Callers wait in the order of arrival. [`Options::waiters_max`](crate::Options) limits their
//! number.
//!
//! If a caller abandons a statement, the pool interrupts it and reads its answer. The connection is
//! closed if that takes longer than [`Options::cancel_timeout`](crate::Options).
//!
//! *Invariant*: idle, lent and interrupted connections together never exceed
//! `Options::connections_max`. A connection returns to the pool only when all its answers have been
//! read ([`Connection::is_reusable`]).

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use super::background::{Background, callers_runtime};
use super::connection::Connection;
use crate::metrics::Counters;
use crate::retry::attempt::SendFault;
use crate::{DriverError, Options};
use quire_base::Freshness;

const CONNECTIONS_MAX: usize = 1 << 20;

pub(crate) struct Pool {
    idle: Mutex<VecDeque<Box<Connection>>>,
    permits: Arc<Semaphore>,
    connections_max: usize,
    waiting: AtomicUsize,
    waiters_max: usize,
    cancel_timeout: Duration,
    closed: AtomicBool,
    counters: Arc<Counters>,
    background: Arc<Background>,
    pub(crate) settings: crate::settings::PoolPragmas,
}

#[derive(Clone, Copy)]
pub(crate) struct ConnectionSpec<'a> {
    pub(crate) address: &'a Arc<str>,
    pub(crate) database: Option<&'a str>,
    pub(crate) level: Option<Freshness>,
    /// True when the member may serve reads without being the leader.
    pub(crate) follower: bool,
}

/// Guard that counts one waiting caller.
struct Waiter<'a>(&'a AtomicUsize);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Pool {
    pub(crate) fn new(
        options: &Options,
        counters: Arc<Counters>,
        background: Arc<Background>,
    ) -> Arc<Pool> {
        let connections_max = options.connections_max.clamp(1, CONNECTIONS_MAX);
        Arc::new(Pool {
            idle: Mutex::new(VecDeque::new()),
            permits: Arc::new(Semaphore::new(connections_max)),
            connections_max,
            waiting: AtomicUsize::new(0),
            waiters_max: options.waiters_max,
            cancel_timeout: options.cancel_timeout,
            closed: AtomicBool::new(false),
            counters,
            background,
            settings: Default::default(),
        })
    }

    pub(crate) fn background(&self) -> Arc<Background> {
        self.background.clone()
    }

    /// Waits for a permit, and lends the idle connection that fits best. If none fits, the caller
    /// opens one, and passes it to [`LentConnection::fill`].
    pub(crate) async fn lend(
        self: &Arc<Self>,
        wanted: ConnectionSpec<'_>,
        deadline: Instant,
    ) -> Result<LentConnection, DriverError> {
        let permit = self.permit(deadline).await?;
        if self.is_closed() {
            return Err(DriverError::Closed);
        }
        Ok(LentConnection {
            connection: self.take(wanted),
            pool: self.clone(),
            permit: Some(permit),
        })
    }

    async fn permit(&self, deadline: Instant) -> Result<OwnedSemaphorePermit, DriverError> {
        if self.is_closed() {
            return Err(DriverError::Closed);
        }
        if let Ok(permit) = self.permits.clone().try_acquire_owned() {
            return Ok(permit);
        }
        if self.waiting.fetch_add(1, Ordering::Relaxed) >= self.waiters_max {
            self.waiting.fetch_sub(1, Ordering::Relaxed);
            self.counters.pool_refusals.add();
            return Err(DriverError::Overloaded { waiters_max: self.waiters_max });
        }
        let _waiter = Waiter(&self.waiting);
        self.counters.pool_waits.add();
        let busy = |_| DriverError::TimedOut("all connections are in use".to_owned());
        let permit = timeout_at(deadline, self.permits.clone().acquire_owned()).await;
        permit.map_err(busy)?.map_err(|_| DriverError::Closed)
    }

    fn take(&self, wanted: ConnectionSpec<'_>) -> Option<Box<Connection>> {
        let ConnectionSpec { address, database, level, follower } = wanted;
        let runtime = callers_runtime().ok();
        let mut idle = self.idle.lock();
        loop {
            let here = |c: &Connection| {
                c.address() == address && c.is_follower() == follower && c.runtime() == runtime
            };
            let same = |c: &Connection| here(c) && (database.is_none() || c.database() == database);
            let best = idle
                .iter()
                .rposition(|c| same(c) && c.level() == level)
                .or_else(|| idle.iter().rposition(|c| same(c)))
                .or_else(|| idle.iter().rposition(|c| here(c) && c.database().is_none()));
            let Some(mut connection) = best.and_then(|at| idle.remove(at)) else { break };
            if connection.is_alive() {
                return Some(connection);
            }
        }
        // No idle connection fits, so the caller will open a new one. Close the oldest idle
        // connections to stay within `connections_max`.
        while idle.len() > self.permits.available_permits() {
            idle.pop_front();
        }
        None
    }

    /// Closes the idle connections to an address that failed or no longer leads.
    pub(crate) fn close_idle_to(&self, address: &str) {
        self.idle.lock().retain(|connection| **connection.address() != *address);
    }

    pub(crate) fn idle(&self) -> usize {
        self.idle.lock().len()
    }

    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Closes the pool and its idle connections, and waits for the lent connections. Returns true
    /// if they all came back before `deadline`.
    pub(crate) async fn close(&self, deadline: Instant) -> bool {
        self.closed.store(true, Ordering::Release);
        self.idle.lock().clear();
        let all = u32::try_from(self.connections_max).unwrap_or(u32::MAX);
        let all_back = match callers_runtime() {
            Ok(_) => {
                matches!(timeout_at(deadline, self.permits.acquire_many(all)).await, Ok(Ok(_)))
            }
            // Without a runtime there is no timer, so `close` cannot wait.
            Err(_) => self.permits.try_acquire_many(all).is_ok(),
        };
        // Waiting callers fail now.
        self.permits.close();
        all_back
    }

    /// Keeps a connection for the next caller, or closes it if it is not reusable.
    fn give_back(&self, connection: Box<Connection>) {
        if !connection.is_reusable() {
            return;
        }
        let mut idle = self.idle.lock();
        // `close` sets `closed` and then empties `idle`. Checking `closed` under the lock ensures
        // that no connection is added after that.
        if !self.is_closed() {
            idle.push_back(connection);
        }
    }
}

/// A lent connection. Dropping it returns the connection to the pool, if it is reusable.
pub(crate) struct LentConnection {
    /// `None` until a new connection is opened, and after `discard` or `give_up`.
    connection: Option<Box<Connection>>,
    pool: Arc<Pool>,
    permit: Option<OwnedSemaphorePermit>,
}

impl LentConnection {
    pub(crate) fn is_empty(&self) -> bool {
        self.connection.is_none()
    }

    pub(crate) fn fill(&mut self, connection: Box<Connection>) {
        self.connection = Some(connection);
    }

    pub(crate) fn get(&mut self) -> Result<&mut Connection, SendFault> {
        self.connection
            .as_deref_mut()
            .ok_or_else(|| SendFault::NotSent("the connection is closed".into()))
    }

    pub(crate) fn discard(&mut self) {
        self.connection = None;
    }

    /// Closes the connection, unless its statement timed out and can be interrupted. In that case
    /// `drop` interrupts the statement.
    pub(crate) fn give_up(&mut self) {
        let late = |c: &mut Box<Connection>| c.is_late() && c.is_interruptible();
        self.connection = self.connection.take_if(late);
    }
}

impl Drop for LentConnection {
    fn drop(&mut self) {
        // The permit is released only after the connection is back in the pool or closed. Otherwise
        // another caller could open a connection above the limit.
        let Some(mut connection) = self.connection.take() else { return };
        if !connection.is_interruptible() {
            return self.pool.give_back(connection);
        }
        let (pool, permit) = (self.pool.clone(), self.permit.take());
        pool.counters.cancels.add();
        self.pool.background.spawn(async move {
            let deadline = Instant::now() + pool.cancel_timeout;
            if connection.interrupt(deadline).await.is_ok() {
                pool.give_back(connection);
            }
            drop(permit);
        });
    }
}
