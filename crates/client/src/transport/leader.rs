//! Finds the leader. A search asks all members: voters first, then stand-bys, then spares. If a
//! node names a leader, the search asks that address, too. The search repeats with growing pauses
//! until a node says that it leads.
//!
//! Each round begins with a [vote](super::vote) of the given addresses on the client's cluster. The
//! search trusts only the nodes of that cluster.
//!
//! All callers share one search, and each waits until its own deadline. The search ends when it
//! finds a leader, or after [`Options::call_timeout`](crate::Options).
//!
//! After a search, the client asks the leader for the list of members. A later call repeats this
//! *refresh* if the last one is at least [`Options::refresh_every`](crate::Options) old. The client
//! saves the list in its `ServerStore`. So the client finds the cluster even when all members are
//! replaced, one by one.
//!
//! *Invariant*: at most one search and one refresh run per client. A search asks at most
//! [`PROBES_MAX`] addresses at a time.

pub(crate) mod frozen;
mod identity;

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt, Shared};
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tracing::Instrument as _;

use super::background::Background;
use super::connection::Connection;
use super::members::Members;
use super::vote::{ClusterId, Vote, VoteVerdict};
use crate::metrics::Counters;
use crate::retry::attempt::SendFault;
use crate::wire::{Request, Response};
use crate::{DriverError, Options, Outcome, Server, ServerStore};
use frozen::Checks;
use quire_base::Randomness;

const PROBES_MAX: usize = 10;

/// Maximum number of times that members are asked again while a round waits for a slow address.
const REPEATS_MAX: usize = 16;

type Search = Shared<BoxFuture<'static, Option<Arc<str>>>>;

/// A leader's address, and a connection to it.
type FoundLeader = (Arc<str>, Box<Connection>);

/// Source of the addresses that define a client's cluster.
pub(crate) enum AddressSource {
    Fixed(Vec<Server>),
    Stored(Arc<dyn ServerStore>),
}

pub(crate) struct Leaders {
    options: Arc<Options>,
    given: AddressSource,
    /// The cluster that the given addresses last voted for. `None` until a node has answered.
    cluster: watch::Sender<Option<Option<ClusterId>>>,
    counters: Arc<Counters>,
    background: Arc<Background>,
    state: Mutex<State>,
    refreshing: AtomicBool,
    closed: AtomicBool,
}

#[derive(Default)]
struct State {
    members: Members,
    /// The leader, until it refuses a call or fails.
    current: Option<Arc<str>>,
    search: Option<Search>,
    /// Time of the last request for the members.
    refreshed: Option<Instant>,
    checks: Checks,
}

/// Growing pauses with jitter, so that clients do not all retry at once.
pub(crate) struct Backoff {
    pause: Duration,
    longest: Duration,
    random: Arc<dyn Randomness>,
}

impl Backoff {
    const FIRST: Duration = Duration::from_millis(20);
    const LONGEST: Duration = Duration::from_secs(1);

    /// Maximum pause between two rounds of a search. An election takes about a second, and a longer
    /// pause would delay the first writes after it. Short pauses cost little, because all callers
    /// of a client share one search.
    const LONGEST_IN_SEARCH: Duration = Duration::from_millis(150);

    pub(crate) fn new(options: &Options) -> Backoff {
        let (pause, longest) = (Backoff::FIRST, Backoff::LONGEST);
        Backoff { pause, longest, random: options.random.clone() }
    }

    fn in_search(options: &Options) -> Backoff {
        Backoff { longest: Backoff::LONGEST_IN_SEARCH, ..Backoff::new(options) }
    }

    /// Waits for a random 50 to 100% of the pause. Returns false if the deadline comes first.
    pub(crate) async fn wait(&mut self, deadline: Instant) -> bool {
        let half = self.pause / 2;
        let half_us = u64::try_from(half.as_micros()).unwrap_or(u64::MAX);
        let jitter = Duration::from_micros(self.random.next_u64() % half_us.max(1));
        self.pause = (self.pause * 2).min(self.longest);
        let until = Instant::now() + half + jitter;
        tokio::time::sleep_until(until.min(deadline)).await;
        until < deadline
    }
}

/// Guard that clears `Leaders::refreshing` on drop, even if the refresh task is dropped unfinished.
struct RefreshGuard(Arc<Leaders>);

impl Drop for RefreshGuard {
    fn drop(&mut self) {
        self.0.refreshing.store(false, Ordering::Release);
    }
}

/// Result of a Leader request to one address.
enum Probe {
    Leads(Box<Connection>),
    NamesLeader(String, Box<Connection>),
    KnowsNone(Box<Connection>),
    Fails(Outcome),
}

impl Probe {
    fn connection(&self) -> Option<&Connection> {
        match self {
            Probe::Leads(it) | Probe::NamesLeader(_, it) | Probe::KnowsNone(it) => Some(it),
            Probe::Fails(_) => None,
        }
    }

    fn cluster(&self) -> Option<ClusterId> {
        self.connection()?.identity().cluster
    }
}

/// Servers that answered and do not lead. They may know why there is no leader.
type NonLeaders = Vec<(Arc<str>, Box<Connection>)>;

/// An address to ask, and whether to follow a redirect. If the flag is true and this server names
/// another node as the leader, that node is asked in the same round. A server that is asked again
/// has its connection already.
type ProbeRequest = (Arc<str>, bool, Option<Box<Connection>>);

impl Leaders {
    pub(crate) fn new(
        given: AddressSource,
        options: Arc<Options>,
        counters: Arc<Counters>,
        background: Arc<Background>,
    ) -> Leaders {
        let (refreshing, closed) = (AtomicBool::new(false), AtomicBool::new(false));
        let (state, cluster) = (Mutex::default(), watch::Sender::new(None));
        Leaders { options, given, cluster, counters, background, state, refreshing, closed }
    }

    /// Returns the leader's address. Searches for it if it is not known.
    pub(crate) async fn find(self: &Arc<Self>, deadline: Instant) -> Result<Arc<str>, DriverError> {
        let mut backoff = Backoff::new(&self.options);
        loop {
            let search = {
                let mut state = self.state.lock();
                if let Some(current) = state.current.clone() {
                    drop(state);
                    self.refresh_if_due(&current);
                    return Ok(current);
                }
                if self.closed.load(Ordering::Acquire) {
                    return Err(DriverError::Closed);
                }
                state.search.get_or_insert_with(|| self.clone().start()).clone()
            };
            match timeout_at(deadline, search.clone()).await {
                Ok(Some(address)) => return Ok(address),
                Ok(None) => self.clear_search(&search),
                Err(_) => return Err(self.no_leader()),
            }
            let is_tied = self.state.lock().members.tie.is_some();
            if is_tied || !backoff.wait(deadline).await {
                return Err(self.no_leader());
            }
        }
    }

    /// Removes the finished `search` from the state, so that the next caller starts a new search.
    /// The search task normally does this itself, but not if its runtime shut down before the task
    /// ended.
    fn clear_search(&self, search: &Search) {
        let mut state = self.state.lock();
        if state.search.as_ref().is_some_and(|current| current.ptr_eq(search)) {
            state.search = None;
        }
    }

    pub(crate) fn no_leader(&self) -> DriverError {
        self.state.lock().members.no_leader()
    }

    /// Records that an address failed or does not lead, and the reason.
    pub(crate) fn record_failure(&self, address: &Arc<str>, outcome: Outcome) {
        let mut state = self.state.lock();
        if state.current.as_ref() == Some(address) {
            state.current = None;
        }
        state.members.record_outcome(address, outcome);
    }

    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.state.lock().checks.idle_connection = None;
    }

    /// Returns the next member to read from, or `None` if the caller must ask the leader. A spare
    /// is picked only if `spares` is true.
    pub(super) async fn pick(
        self: &Arc<Self>,
        spares: bool,
        deadline: Instant,
    ) -> Option<Arc<str>> {
        if self.state.lock().members.is_empty() {
            self.load(deadline).await;
        }
        self.wait_for_cluster(deadline).await.then_some(())?;
        let mut state = self.state.lock();
        if !state.members.is_confirmed() && state.current.is_none() {
            // The list of members has not come from a server yet. Start a search, which gets that
            // list for later reads. This read does not wait for the search.
            state.search.get_or_insert_with(|| self.clone().start());
        }
        let picked = state.members.next(spares, Instant::now())?;
        let current = state.current.clone();
        drop(state);
        if let Some(current) = &current {
            self.refresh_if_due(current);
        }
        (current.as_deref() != Some(&*picked)).then(|| picked.into())
    }

    pub(super) fn avoid(&self, address: &str) {
        self.state.lock().members.avoid(address, Instant::now());
    }

    fn start(self: Arc<Self>) -> Search {
        self.counters.searches.add();
        let background = self.background.clone();
        let span = tracing::debug_span!("quire.search", db.system.name = "sqlite");
        let search = async move {
            let deadline = Instant::now() + self.options.call_timeout;
            let found = self.search(None, deadline).await;
            let address = found.as_ref().map(|(address, _)| address.clone());
            {
                let mut state = self.state.lock();
                state.current.clone_from(&address);
                state.search = None;
                state.refreshed = address.is_some().then(Instant::now);
                if let Some(leader) = &address {
                    state.members.record_leader(leader);
                }
            }
            match found {
                Some((leader, connection)) => {
                    tracing::debug!(%leader, "found the leader");
                    self.clone().refresh(connection);
                }
                None => self.counters.searches_failed.add(),
            }
            address
        };
        let task = background.spawn(search.instrument(span));
        async move { task?.await.ok().flatten() }.boxed().shared()
    }

    /// Searches among all addresses except `without`. Ends at once if they disagree on the cluster.
    async fn search(&self, without: Option<&Arc<str>>, deadline: Instant) -> Option<FoundLeader> {
        let mut backoff = Backoff::in_search(&self.options);
        while !self.closed.load(Ordering::Acquire) {
            let mut non_leaders = Vec::new();
            self.load(deadline).await;
            let (given, [known, first]) = {
                let mut state = self.state.lock();
                state.members.tie = None;
                (state.members.given(), state.members.candidates())
            };
            let mut found =
                self.probe_round(&known, &given, without, deadline, &mut non_leaders).await;
            if let Ok(None) = found {
                // The store's first list votes only if no member of its current list answers.
                let voters = if non_leaders.is_empty() { &first[..] } else { &[] };
                found = self.probe_round(&first, voters, without, deadline, &mut non_leaders).await;
            }
            match found {
                Ok(None) => self.collect_statuses(non_leaders, deadline).await,
                Ok(found) => return found,
                Err(tie) => {
                    self.state.lock().members.tie = Some(tie);
                    return None;
                }
            }
            if !backoff.wait(deadline).await {
                return None;
            }
        }
        None
    }

    async fn load(&self, deadline: Instant) {
        let store = match &self.given {
            AddressSource::Fixed(servers) => {
                return self.state.lock().members.load(servers.clone());
            }
            AddressSource::Stored(store) => store,
        };
        match timeout_at(deadline, store.get()).await {
            Ok(Ok(servers)) => self.state.lock().members.load(servers),
            Ok(Err(error)) => tracing::warn!(%error, "the list of servers cannot be read"),
            Err(_) => tracing::warn!("the list of servers was not read in time"),
        }
    }

    /// Asks addresses, and the leaders that they name, until one leads the cluster of `voters`. The
    /// error says that the voters disagree on the cluster.
    async fn probe_round(
        &self,
        addresses: &[String],
        voters: &[String],
        without: Option<&Arc<str>>,
        deadline: Instant,
        non_leaders: &mut NonLeaders,
    ) -> Result<Option<FoundLeader>, String> {
        let mut asked: HashSet<String> = without.iter().map(|it| it.to_string()).collect();
        let mut voters: HashSet<&str> =
            voters.iter().filter(|it| !asked.contains(*it)).map(String::as_str).collect();
        let addresses = addresses.iter().filter(|address| asked.insert(address.to_string()));
        let mut queue: VecDeque<ProbeRequest> =
            addresses.map(|to| (to[..].into(), true, None)).collect();
        let mut vote = Vote::new(voters.len(), self.cluster());
        let (mut probes, mut held_answers, mut repeats) = (FuturesUnordered::new(), Vec::new(), 0);
        loop {
            while probes.len() < PROBES_MAX
                && let Some((address, follow, connection)) = queue.pop_front()
            {
                probes.push(async move {
                    let probe = self.probe(&address, connection, deadline).await;
                    (address, follow, probe)
                });
            }

            // Wait for the next answer, the end of the vote, or the time to ask the others again.
            let repeat_at = Instant::now() + self.options.probe_timeout / 8;
            let repeat_at = (repeats < REPEATS_MAX).then_some(repeat_at);
            let due = match vote.verdict() {
                VoteVerdict::Open(until) => until.into_iter().chain(repeat_at).min(),
                // The vote has timed out since the last iteration, so process the held answers now.
                _ if !held_answers.is_empty() => Some(Instant::now()),
                _ => repeat_at,
            };
            let next = match due {
                Some(due) => timeout_at(due, probes.next()).await,
                None => Ok(probes.next().await),
            };
            match next {
                Ok(None) => return Ok(None),
                Ok(Some((address, follow, probe))) => {
                    if probe.connection().is_some() {
                        vote.record_answer();
                    }
                    // A probe cut off by the deadline is no failure: a slow majority may exist.
                    if Instant::now() < deadline && voters.remove(&*address) {
                        vote.cast(&address, probe.cluster());
                    }
                    held_answers.push((address, follow, probe));
                }
                // The slow address may be a frozen leader that the others have replaced.
                Err(_) if due == repeat_at => {
                    queue.extend(non_leaders.drain(..).map(|(to, open)| (to, true, Some(open))));
                    repeats += 1;
                }
                Err(_) => {}
            }

            let is_open = match vote.verdict() {
                VoteVerdict::Tied(why) => return Err(why),
                VoteVerdict::Chosen(cluster) if vote.has_answer() => {
                    self.cluster.send_replace(Some(cluster));
                    false
                }
                _ => true,
            };

            // An answer that names a cluster waits until the vote has chosen ours.
            let is_due = |(.., probe): &mut (_, _, Probe)| !is_open || probe.cluster().is_none();
            for (address, follow, probe) in held_answers.extract_if(.., is_due) {
                let (outcome, connection) = match self.reject_other_cluster(&address, probe) {
                    Probe::Leads(connection) => {
                        let cluster = connection.identity().cluster.or(self.cluster());
                        self.cluster.send_replace(Some(cluster));
                        return Ok(Some((address, connection)));
                    }
                    Probe::NamesLeader(named, connection) => {
                        self.counters.redirects.add();
                        if follow && asked.insert(named.clone()) {
                            queue.push_front((named.as_str().into(), false, None));
                        }
                        // The next round of the search asks `named`, even if this round does not.
                        self.state.lock().members.hint(&named);
                        (Outcome::NamedLeader(named), Some(connection))
                    }
                    Probe::KnowsNone(connection) => (Outcome::KnowsNoLeader, Some(connection)),
                    Probe::Fails(outcome) => (outcome, None),
                };
                self.state.lock().members.record_outcome(&address, outcome);
                if let Some(connection) = connection
                    && non_leaders.len() < PROBES_MAX
                {
                    non_leaders.push((address, connection));
                }
            }
        }
    }

    /// Turns the answer of a node of another cluster into a failure.
    fn reject_other_cluster(&self, address: &str, probe: Probe) -> Probe {
        match probe.connection().map(Connection::identity) {
            Some(identity) if !self.is_ours(identity) => {
                return Probe::Fails(identity::other_cluster());
            }
            Some(identity) => self.state.lock().members.record_node(address, identity.node),
            None => {}
        }
        probe
    }

    /// Sends a request that needs the token.
    async fn request(
        &self,
        connection: &mut Connection,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, SendFault> {
        connection.authenticate(&self.options, deadline).await?;
        connection.request(request, deadline).await
    }

    /// Asks each server in `non_leaders` why there is no leader, for the client's error message. A
    /// dqlite server refuses this Status request.
    async fn collect_statuses(&self, non_leaders: NonLeaders, deadline: Instant) {
        let answered = deadline.min(Instant::now() + self.options.probe_timeout);
        let ask = |(address, mut connection): (Arc<str>, Box<Connection>)| async move {
            if let Ok(Response::StatusOk(status)) =
                self.request(&mut connection, &Request::Status, answered).await
            {
                self.state.lock().members.record_status(&address, status);
            }
        };
        futures_util::future::join_all(non_leaders.into_iter().map(ask)).await;
    }

    async fn probe(
        &self,
        address: &Arc<str>,
        open: Option<Box<Connection>>,
        deadline: Instant,
    ) -> Probe {
        let dialled = deadline.min(Instant::now() + self.options.dial_timeout);
        let is_new = open.is_none();
        let connection = match open {
            Some(connection) => Ok(connection),
            None => Connection::dial(&self.options, address, false, &self.counters, dialled).await,
        };
        let mut connection = match connection {
            Ok(connection) => connection,
            Err(outcome) => return Probe::Fails(outcome),
        };
        let now = Instant::now();
        let answered = deadline.min(now + self.options.probe_timeout);
        let answer = async {
            if is_new && let Some(refusal) = connection.greet(true, answered).await? {
                return Ok(refusal);
            }
            connection.request(&Request::Leader, answered).await
        };
        let (answer, node) = (answer.await, connection.identity().node);
        match answer {
            Ok(Response::Node { id, address: named }) => match named.as_str() {
                Some("") => Probe::KnowsNone(connection),
                // The leader may advertise another address than the one that this client dials.
                Some(named) if node.map_or(*named == **address, |node| node == id) => {
                    self.verify(address, connection, answered).await
                }
                Some(named) if super::address::check_for(&*self.options.dial, named).is_ok() => {
                    Probe::NamesLeader(named.into(), connection)
                }
                _ => Probe::Fails(Outcome::Broke(format!("named `{named}`, which is no address"))),
            },
            Ok(_) => Probe::Fails(Outcome::Broke("an answer to another question".to_owned())),
            Err(_) if Instant::now() >= answered => {
                Probe::Fails(Outcome::TimedOut(answered.saturating_duration_since(now)))
            }
            Err(fault) => Probe::Fails(Outcome::Broke(fault.cause().to_owned())),
        }
    }

    /// Checks a node that says that it leads. A node that has lost its quorum may still say so.
    ///
    /// If the node's previous answer was "not leader" or "no leader", this function asks for the
    /// node's status. It rejects the node if the status gives a reason why there is no leader. A
    /// dqlite server does not know the Status request, and counts as the leader.
    async fn verify(
        &self,
        address: &Arc<str>,
        mut connection: Box<Connection>,
        answered: Instant,
    ) -> Probe {
        if !self.is_ours(connection.identity()) || !self.state.lock().members.has_refused(address) {
            return Probe::Leads(connection);
        }
        match self.request(&mut connection, &Request::Status, answered).await {
            Ok(Response::StatusOk(status)) if !status.why.as_bytes().is_empty() => {
                self.state.lock().members.record_status(address, status);
                Probe::KnowsNone(connection)
            }
            Ok(_) => Probe::Leads(connection),
            Err(fault) => Probe::Fails(Outcome::Broke(fault.cause().to_owned())),
        }
    }

    /// Starts a refresh of the members if the last refresh is at least `refresh_every` old.
    fn refresh_if_due(self: &Arc<Self>, leader: &Arc<str>) {
        {
            let mut state = self.state.lock();
            let due = |at: Instant| at.elapsed() >= self.options.refresh_every;
            if state.refreshed.is_some_and(|at| !due(at)) {
                return;
            }
            state.refreshed = Some(Instant::now());
        }
        let (leaders, leader) = (self.clone(), leader.clone());
        self.background.spawn(async move {
            if let Ok(connection) = leaders.greet(&leader).await
                && leaders.is_ours(connection.identity())
            {
                leaders.refresh(connection);
            }
        });
    }

    /// Starts a task that asks the leader for the members and saves them.
    fn refresh(self: Arc<Self>, mut connection: Box<Connection>) {
        if self.refreshing.swap(true, Ordering::AcqRel) {
            return;
        }
        let (alone, background) = (RefreshGuard(self.clone()), self.background.clone());
        background.spawn(async move {
            let _alone = alone;
            let answered = Instant::now() + self.options.probe_timeout;
            let answer =
                self.request(&mut connection, &Request::Cluster { format: 1 }, answered).await;
            let (leader, address) = (connection.identity(), connection.address().clone());
            drop(connection);
            if let Ok(Response::Nodes { nodes }) = answer {
                self.counters.refreshes.add();
                let changed = self.state.lock().members.confirm(&nodes);
                if let (Some(servers), AddressSource::Stored(store)) = (changed, &self.given)
                    && self.reaches_leader(&servers, leader, &address).await
                {
                    self.save_members(&**store, servers).await;
                }
            }
        });
    }

    async fn save_members(&self, store: &dyn ServerStore, servers: Vec<Server>) {
        let deadline = Instant::now() + self.options.call_timeout;
        match timeout_at(deadline, store.set(servers.clone())).await {
            Ok(Ok(())) => self.state.lock().members.stored = servers,
            Ok(Err(error)) => tracing::warn!(%error, "the list of servers cannot be written"),
            Err(_) => tracing::warn!("the list of servers was not written in time"),
        }
    }
}
