//! Stops waiting for a *frozen* leader: a paused process or a lost machine. Such a leader closes no
//! connection, so to a call it looks like a long statement.
//!
//! A call that has heard nothing for half of [`Options::probe_timeout`](crate::Options) starts a
//! *check*, which sends a Leader request to the unresponsive node. The connection is kept for the
//! next check, so a long poll opens no further ones. Without an answer, the check searches for a
//! leader among the other members.
//!
//! *Invariant*: a call gives up on a node only if that node does not answer on a new connection,
//! and another node says that it leads. At most one check runs per client. A client that knows only
//! one member runs no check.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, FutureExt, Shared, select};
use tokio::time::{Instant, sleep, sleep_until};

use super::{Leaders, Probe};
use crate::Outcome;
use crate::transport::connection::Connection;
use crate::wire::Request;

/// Cause in the error of a call that has given up on a frozen leader.
pub(crate) const FROZEN: &str = "no answer, and another member leads now";

/// A check of the leader. Its result is false if its task was dropped unfinished.
type Check = Shared<BoxFuture<'static, bool>>;

/// A node's address, and the time at which its check ended.
type CheckedNode = Option<(Arc<str>, Instant)>;

#[derive(Default)]
pub(super) struct Checks {
    running: Option<Check>,
    /// The last node that was found alive.
    alive: CheckedNode,
    /// The last node that was found frozen.
    frozen: CheckedNode,
    /// Connection on which the last check was answered.
    pub(super) idle_connection: Option<Box<Connection>>,
}

enum Liveness {
    Alive(Option<Box<Connection>>),
    /// Holds the new leader.
    Frozen(Arc<str>, Box<Connection>),
    /// The node does not answer, and no other one leads.
    Undecided,
}

fn time_of(checked: &CheckedNode, address: &str) -> Option<Instant> {
    checked.as_ref().filter(|(node, _)| **node == *address).map(|(_, at)| *at)
}

/// Runs `work`, which has waited for `address` from `since` on. Returns `None` if that node is a
/// frozen leader. Without `leaders`, it only runs `work`.
pub(crate) async fn unless_frozen<T>(
    leaders: Option<&Arc<Leaders>>,
    address: &Arc<str>,
    since: Instant,
    work: impl Future<Output = T>,
) -> Option<T> {
    let frozen = async {
        match leaders {
            Some(leaders) => leaders.wait_until_frozen(address, since).await,
            None => pending().await,
        }
    };
    match select(pin!(work), pin!(frozen)).await {
        Either::Left((done, _)) => Some(done),
        Either::Right(_) => None,
    }
}

impl Leaders {
    /// Returns the time without an answer after which a node is checked.
    pub(crate) fn check_after(&self) -> Duration {
        self.options.probe_timeout / 2
    }

    /// Returns true if `address` was found frozen, and has not become the leader again.
    pub(crate) fn is_known_frozen(&self, address: &Arc<str>) -> bool {
        let state = self.state.lock();
        time_of(&state.checks.frozen, address).is_some() && state.current.as_ref() != Some(address)
    }

    async fn wait_until_frozen(self: &Arc<Self>, suspect: &Arc<str>, since: Instant) {
        let mut heard = since;
        loop {
            sleep_until(heard + self.check_after()).await;
            let check = {
                let mut state = self.state.lock();
                if time_of(&state.checks.frozen, suspect).is_some_and(|at| at >= since) {
                    return;
                }
                if let Some(at) = time_of(&state.checks.alive, suspect).filter(|at| *at > heard) {
                    heard = at;
                    continue;
                }
                // Include the given addresses, which may have joined since the members were listed.
                let known = state.members.candidates().concat();
                if known.iter().all(|it| **it == **suspect) || self.closed.load(Ordering::Acquire) {
                    heard = Instant::now();
                    continue;
                }
                let start = || self.clone().start_check(suspect.clone());
                state.checks.running.get_or_insert_with(start).clone()
            };
            if !check.clone().await {
                self.state.lock().checks.running.take_if(|running| running.ptr_eq(&check));
                heard = Instant::now();
            }
        }
    }

    fn start_check(self: Arc<Self>, suspect: Arc<str>) -> Check {
        let background = self.background.clone();
        let task = background.spawn(async move {
            let verdict = self.check(&suspect).await;
            self.record_liveness(suspect, verdict);
        });
        let has_ended = async move {
            let Some(task) = task else { return false };
            task.await.is_ok()
        };
        has_ended.boxed().shared()
    }

    async fn check(&self, suspect: &Arc<str>) -> Liveness {
        let limit = self.options.probe_timeout;
        let kept =
            self.state.lock().checks.idle_connection.take().filter(|it| it.address() == suspect);
        if let Some(mut connection) = kept
            && connection.request(&Request::Leader, Instant::now() + limit / 8).await.is_ok()
        {
            return Liveness::Alive(Some(connection));
        }
        let deadline = Instant::now() + limit;
        let alive = async {
            match self.probe(suspect, None, deadline).await {
                Probe::Leads(it) | Probe::NamesLeader(_, it) | Probe::KnowsNone(it) => Some(it),
                Probe::Fails(Outcome::TimedOut(_) | Outcome::Unreachable(_)) => pending().await,
                // A node that is stopping or full refuses connections, but answers its calls.
                Probe::Fails(_) => None,
            }
        };
        let new_leader = async {
            sleep(limit / 4).await;
            // With high latency, TCP, TLS and the token alone can take longer than `limit`.
            self.search(Some(suspect), deadline + self.options.dial_timeout).await
        };
        match select(pin!(alive), pin!(new_leader)).await {
            Either::Left((connection, _)) => Liveness::Alive(connection),
            Either::Right((Some((leader, connection)), _)) => Liveness::Frozen(leader, connection),
            Either::Right((None, _)) => Liveness::Undecided,
        }
    }

    fn record_liveness(self: Arc<Self>, suspect: Arc<str>, verdict: Liveness) {
        let (mut state, now) = (self.state.lock(), Instant::now());
        state.checks.running = None;
        match verdict {
            Liveness::Alive(connection) => {
                state.checks.alive = Some((suspect, now));
                state.checks.idle_connection =
                    connection.filter(|_| !self.closed.load(Ordering::Acquire));
                drop(state);
                self.close_unused(now);
            }
            Liveness::Frozen(leader, connection) => {
                tracing::debug!(%suspect, %leader, "left a frozen leader");
                state.members.record_outcome(&suspect, Outcome::Broke(FROZEN.to_owned()));
                state.members.avoid(&suspect, now);
                state.members.record_leader(&leader);
                state.checks.frozen = Some((suspect, now));
                (state.current, state.refreshed) = (Some(leader), Some(now));
                drop(state);
                self.refresh(connection);
            }
            Liveness::Undecided => {}
        }
    }

    /// Closes the kept connection soon, unless a check after `checked` uses it.
    fn close_unused(self: &Arc<Self>, checked: Instant) {
        let (leaders, due) = (Arc::downgrade(self), checked + 2 * self.options.probe_timeout);
        self.background.spawn(async move {
            sleep_until(due).await;
            let Some(leaders) = leaders.upgrade() else { return };
            let mut state = leaders.state.lock();
            if state.checks.alive.as_ref().is_some_and(|(_, at)| *at == checked) {
                state.checks.idle_connection = None;
            }
        });
    }
}
