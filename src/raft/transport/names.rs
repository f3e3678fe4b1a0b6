//! DNS cache: the IP addresses of other nodes' host names.
//!
//! A lookup can take seconds, and an election cannot wait that long. So each name has a task that
//! refreshes it periodically, and a connection uses the last answer. The names of all members are
//! kept, also on a follower that connects to none of them until its leader dies.
//!
//! A stale address only delays a connection, because the hello checks the node's id and cluster.
//!
//! *Invariant*: a caller waits only for the first lookup of a name. A name has one lookup at a
//! time, which no caller can cancel. A failed lookup removes no address.

mod dial;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{fmt, io};

use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::{Instant, sleep_until, timeout};

use quire_base::MemberInfo;
use quire_base::address::{check_listen, for_members, has_host_name};

pub(crate) use dial::NamedDial;

/// Pause between the lookups of a name to which nothing connects.
const REFRESH_EVERY: Duration = Duration::from_secs(10);

/// Shortest time between lookups. Each new connection triggers one, as the node may have moved.
const REFRESH_MIN: Duration = Duration::from_secs(1);

/// Longest wait for a lookup. By default, the C library gives each unresponsive name server 5 s,
/// and knows up to three servers.
pub(crate) const LOOKUP_MAX: Duration = Duration::from_secs(12);

/// A first lookup that has run this long is reported as a failure.
const LATE_AFTER: Duration = Duration::from_secs(2);

/// A name that belongs to no member is evicted when it was unused for this long.
const UNUSED_MAX: Duration = Duration::from_secs(60);

/// Limit of the names, and so of the threads for lookups. A member's name is never refused.
const NAMES_MAX: usize = 256;

/// Resolver of host names.
pub trait NameService: Send + Sync {
    /// Resolves `address`, which is `host:port`.
    fn look_up(&self, address: &str) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>>;
}

/// The C library's name service. Each lookup has a thread of its own: the runtime has few threads
/// that may block, checkpoints need them, and a stop waits for them.
pub struct SystemNameService;

impl NameService for SystemNameService {
    fn look_up(&self, address: &str) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        let address = address.to_owned();
        Box::pin(async move {
            let (sender, answer) = oneshot::channel();
            std::thread::Builder::new().name("quire-lookup".to_owned()).spawn(move || {
                // The node may have stopped.
                let _ = sender.send(address.to_socket_addrs().map(Vec::from_iter));
            })?;
            answer.await.map_err(io::Error::other)?
        })
    }
}

/// Why the last lookup of a name gave no address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameFailure {
    pub address: String,
    pub why: String,
    /// True if connections still use the addresses of an earlier lookup.
    pub has_addresses: bool,
}

impl fmt::Display for NameFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot resolve {}: {}", self.address, self.why)
    }
}

/// The names that one node knows. Clones share them.
#[derive(Clone)]
pub(crate) struct HostNames {
    lookup: Arc<dyn NameService>,
    runtime: Handle,
    table: Arc<Mutex<Table>>,
}

#[derive(Default)]
struct Table {
    names: BTreeMap<String, Arc<HostName>>,
    of_members: BTreeSet<String>,
}

struct HostName {
    address: String,
    /// `None` until the first lookup has ended.
    answer: watch::Sender<Option<ResolvedName>>,
    refresh: Notify,
    added_at: Instant,
    used_at: Mutex<Instant>,
    order: Mutex<dial::AddressOrder>,
}

#[derive(Clone, Default)]
struct ResolvedName {
    /// Result of the last lookup that succeeded.
    addresses: Vec<SocketAddr>,
    /// Set if the last lookup failed.
    failure: Option<String>,
}

/// False for IP addresses, Unix sockets, and addresses that only a host program (libdqlite)
/// understands.
fn needs_lookup(address: &str) -> bool {
    has_host_name(address) && check_listen(address).is_ok()
}

impl HostNames {
    /// The refresh tasks run on the current runtime.
    pub(crate) fn new(lookup: Arc<dyn NameService>) -> HostNames {
        HostNames { lookup, runtime: Handle::current(), table: Arc::default() }
    }

    pub(crate) fn of_system() -> HostNames {
        HostNames::new(Arc::new(SystemNameService))
    }

    /// Pins the names of these members in the cache, and unpins those of former members.
    pub(crate) fn pin_members(&self, members: &[MemberInfo]) {
        let addresses = members.iter().map(|member| for_members(&member.address));
        let named = addresses.filter(|address| needs_lookup(address));
        self.table.lock().of_members = named.clone().map(str::to_owned).collect();
        for address in named {
            self.begin(address);
        }
    }

    /// Begins the first lookup of `address`, unless it has begun or is not needed.
    pub(crate) fn begin(&self, address: &str) {
        if needs_lookup(address) {
            // Whoever needs the name later gets the error.
            let _ = self.name(address);
        }
    }

    /// Waits for the first lookups of `listed`, for up to [`LOOKUP_MAX`]. Call it before a check
    /// that treats a node as absent if it does not answer quickly.
    pub(crate) async fn wait_for(&self, listed: &[String]) {
        let lookups = listed.iter().map(|listed| self.addresses(for_members(listed)));
        let _ = timeout(LOOKUP_MAX, join_all(lookups)).await;
    }

    /// Returns the last known IP addresses of `address`: at least one.
    pub(crate) async fn addresses(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        if !needs_lookup(address) {
            return Ok(vec![address.parse().map_err(io::Error::other)?]);
        }
        self.name(address)?.addresses().await
    }

    /// Like [`HostNames::addresses`], but waits for the end of another lookup.
    pub(crate) async fn look_up_again(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        let name = self.name(address)?;
        let mut answers = name.answer.subscribe();
        name.refresh.notify_one();
        timeout(LOOKUP_MAX, answers.changed()).await?.map_err(io::Error::other)?;
        name.addresses().await
    }

    pub(crate) fn failure(&self, address: &str) -> Option<NameFailure> {
        self.known(address)?.failure()
    }

    /// Records that a connection to `address` was not admitted. Another node may have answered, or
    /// a frozen one, so the next connection prefers the name's other addresses.
    pub(crate) fn mark_not_admitted(&self, address: &str) {
        if let Some(name) = self.known(address) {
            name.order.lock().mark_not_admitted();
        }
    }

    fn known(&self, address: &str) -> Option<Arc<HostName>> {
        self.table.lock().names.get(address).cloned()
    }

    /// Returns the entry of `address`. Adds it and starts its task, if it is new.
    fn name(&self, address: &str) -> io::Result<Arc<HostName>> {
        let now = Instant::now();
        let mut table = self.table.lock();
        if let Some(name) = table.names.get(address) {
            *name.used_at.lock() = now;
            return Ok(name.clone());
        }
        if table.names.len() >= NAMES_MAX && !table.of_members.contains(address) {
            return Err(io::Error::other("this node is looking up too many host names"));
        }

        let name = Arc::new(HostName {
            address: address.to_owned(),
            answer: watch::Sender::new(None),
            refresh: Notify::new(),
            added_at: now,
            used_at: Mutex::new(now),
            order: Mutex::default(),
        });
        table.names.insert(address.to_owned(), name.clone());
        let task = name.clone().run_refresh(self.lookup.clone(), Arc::downgrade(&self.table));
        self.runtime.spawn(task);
        Ok(name)
    }
}

impl Table {
    /// Returns true if it has removed the name.
    fn remove_if_unused(&mut self, name: &HostName) -> bool {
        let is_unused =
            !self.of_members.contains(&name.address) && name.used_at.lock().elapsed() >= UNUSED_MAX;
        if is_unused {
            self.names.remove(&name.address);
        }
        is_unused
    }
}

impl HostName {
    async fn addresses(&self) -> io::Result<Vec<SocketAddr>> {
        let mut answers = self.answer.subscribe();
        let answer = answers.wait_for(Option::is_some).await.map_err(io::Error::other)?.clone();
        let ResolvedName { addresses, failure } = answer.unwrap_or_default();
        match failure {
            Some(why) if addresses.is_empty() => Err(io::Error::other(why)),
            _ => Ok(addresses),
        }
    }

    fn failure(&self) -> Option<NameFailure> {
        let answer = self.answer.borrow();
        let why = match &*answer {
            Some(answer) => answer.failure.clone()?,
            None if self.added_at.elapsed() < LATE_AFTER => return None,
            None => "the name server has not answered yet".to_owned(),
        };
        let has_addresses = answer.as_ref().is_some_and(|answer| !answer.addresses.is_empty());
        Some(NameFailure { address: self.address.clone(), why, has_addresses })
    }

    /// The name's task. It ends when the name is unused, or the node has ended.
    async fn run_refresh(
        self: Arc<HostName>,
        lookup: Arc<dyn NameService>,
        table: Weak<Mutex<Table>>,
    ) {
        let mut logged = None;
        loop {
            let began = Instant::now();
            self.record(lookup.look_up(&self.address).await);

            // Only failures of members' names are logged. Others are returned to the caller.
            let is_member = table
                .upgrade()
                .is_some_and(|table| table.lock().of_members.contains(&self.address));
            let failure = self.failure();
            if is_member && failure != logged {
                self.log(failure.as_ref());
                logged = failure;
            }

            let _ = timeout(REFRESH_EVERY, self.refresh.notified()).await;
            sleep_until(began + REFRESH_MIN).await;
            if table.upgrade().is_none_or(|table| table.lock().remove_if_unused(&self)) {
                return;
            }
        }
    }

    fn record(&self, found: io::Result<Vec<SocketAddr>>) {
        self.answer.send_modify(|answer| {
            let answer = answer.get_or_insert_default();
            match found {
                Ok(addresses) if addresses.is_empty() => {
                    answer.failure = Some("the name has no usable address".to_owned());
                }
                Ok(addresses) => *answer = ResolvedName { addresses, failure: None },
                Err(error) => answer.failure = Some(error.to_string()),
            }
        });
    }

    fn log(&self, failure: Option<&NameFailure>) {
        match failure {
            Some(failure) if failure.has_addresses => {
                tracing::warn!("{failure}; this node uses that member's last known addresses");
            }
            Some(failure) => tracing::warn!("{failure}; this node cannot connect to that member"),
            None => tracing::info!(address = self.address, "a member's name resolves again"),
        }
    }
}
