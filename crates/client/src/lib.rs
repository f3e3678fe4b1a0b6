//! The client of a cluster. It finds the leader and keeps a bounded pool of connections to it. The
//! client retries reads, writes with a request id, and writes that were certainly not executed. If
//! the outcome of a write is unknown, the error says so.
//!
//! ```no_run
//! # async fn example() -> Result<(), quire_client::DriverError> {
//! use quire_client::{Client, Options};
//!
//! let members = ["10.0.0.1:9001", "10.0.0.2:9001", "10.0.0.3:9001"];
//! let client = Client::new(members, Options::default())?;
//! let shop = client.database("shop");
//! shop.execute("INSERT INTO orders(item, count) VALUES (?, ?)", ("tea", 2)).await?;
//! let rows = shop.query("SELECT item, count FROM orders", ()).await?;
//! # let _ = rows; Ok(())
//! # }
//! ```
//!
//! | module | content |
//! |---|---|
//! | `options`, `connect` | settings of a client; a database handle from a URL |
//! | `database`, `session`, `statements` | handles, and their methods that run statements |
//! | `transaction` | transactions, savepoints, batches, and writes that are executed once |
//! | `executor` | [`Executor`], the trait of all of these |
//! | [`types`] | values, parameters, results, and rows as Rust types |
//! | `retry` | a call with its attempts, and the decision whether it may be repeated |
//! | `transport` | connections ([`Dial`]), their pool, and the search for the leader |
//! | [`store`] | the saved list of servers: memory, a YAML file, an SQLite table |
//! | `last_writes` | checks that SQL calls `last_insert_rowid()` on the connection that inserted |
//! | `dump` | downloads a whole database |
//! | `replica` | a local copy of a database (feature `replica`) |
//! | `catalog` | creates, renames, drops and imports databases; schedules of backups |
//! | `supervisor` | the connection of `quire run` |
//! | `blocking` | the client for programs that are not async (feature `blocking`) |
//! | `diesel` | a backend for Diesel (feature `diesel`) |
//! | `testing` | a node for each test (feature `testing`) |
//! | `metrics` | counters of a client; the feature `metrics` exports them to the crate `metrics` |
//! | [`sql`] | splits SQL into statements, detects read-only ones, and hashes them for tracing |
//!
//! The client speaks the dqlite protocol and works with a dqlite server, too. The Hello request
//! asks for Quire's extensions: read levels, reads on a follower, digests. A dqlite server, also
//! called an *old server* in this crate, refuses Hello. The client then does without the
//! extensions.
//!
//! *Invariant*: every wait has a deadline, and every queue has a limit.

#![warn(missing_docs, missing_debug_implementations, unreachable_pub)]

/// Implements `Debug` with some fields of a type, never with the values of SQL parameters.
macro_rules! debug_fields {
    ($type:ident $(<$life:lifetime>)? { $($field:ident),* }) => {
        impl std::fmt::Debug for $type $(<$life>)? {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let mut shown = f.debug_struct(stringify!($type));
                $(shown.field(stringify!($field), &self.$field);)*
                shown.finish_non_exhaustive()
            }
        }
    };
}

#[cfg(feature = "blocking")]
pub mod blocking;
mod catalog;
mod connect;
mod database;
#[cfg(feature = "diesel")]
pub mod diesel;
mod dump;
mod error;
mod executor;
mod last_writes;
mod metrics;
mod options;
mod pipeline;
#[cfg(feature = "replica")]
mod replica;
mod retry;
mod session;
mod settings;
#[doc(hidden)]
pub mod side_files;
mod statements;
pub mod store;
mod supervisor;
#[cfg(all(feature = "testing", unix))]
pub mod testing;
#[cfg(test)]
mod tests;
mod transaction;
mod transport;
pub mod types;
#[doc(hidden)]
pub mod wire;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

pub use catalog::Import;
pub use database::{Database, Statement};
pub use dump::Dump;
pub use error::{Attempt, DriverError, Outcome};
pub use executor::Executor;
pub use metrics::Metrics;
pub use options::{Options, ReadFrom};
#[doc(hidden)]
pub use pipeline::Pipeline;
pub use quire_base::sql;
#[cfg(feature = "replica")]
pub use replica::{Replica, Synced};
pub use retry::request_id::RequestId;
pub use session::Session;
#[cfg(feature = "sqlite")]
pub use store::SqliteStore;
#[cfg(feature = "yaml")]
pub use store::YamlStore;
pub use store::{MemoryStore, Role, Server, ServerStore};
#[doc(hidden)]
pub use supervisor::SupervisorConnection;
pub use transaction::batch::{BatchResult, BatchStatement};
pub use transaction::closure::TransactionOptions;
pub use transaction::once::BeginOnce;
pub use transaction::{Begin, Savepoint, Transaction};
pub use transport::address::{Dial, PlainDial, Stream};
#[doc(hidden)]
pub use transport::polling::Polling;
#[cfg(feature = "tls")]
pub use transport::tls::TlsDial;
#[doc(hidden)]
pub use transport::vote::{ClusterId, Vote, VoteVerdict};
#[cfg(feature = "serde_json")]
pub use types::json::{Json, from_json};
pub use types::params::{IntoParams, NamedParams};
pub use types::rows::{ExecResult, RowStream, Rows};
#[cfg(any(feature = "chrono", feature = "time"))]
pub use types::times::SqliteTime;
pub use types::typed::Row;

pub use crate::wire::response::{Digest, Status};
pub use crate::wire::{DatabaseVersion, ImportTarget, Schedule, ScheduleStatus};
pub use crate::wire::{NodeInfo, SchemaNode, SchemaStatus, SessionInfo, Sessions, Text, Value};
pub use quire_base::ReadLevel;

use crate::wire::{Request, Response, ScheduleAction};
use metrics::Counters;
use retry::attempt::{CallEffect, unexpected};
use retry::call::{Call, CallTarget, Inner};
use retry::op::Op;
use transport::address;
use transport::background::{Background, callers_runtime};
use transport::leader::{AddressSource, Leaders};
use transport::pool::Pool;

/// A client of a cluster, which sends its calls to the leader. A client made by [`Client::at`]
/// sends them to one member instead. Clones of a client share its connections. Several tokio
/// runtimes may use one client, even at the same time.
#[derive(Clone)]
pub struct Client {
    inner: Arc<Inner>,
}

debug_fields!(Client {});

/// The leader of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// Id of the node.
    pub id: u64,
    /// Address of the node.
    pub address: String,
}

/// Properties of a member that the leader uses to choose voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Description {
    /// Number of the failure domain. Members with the same number may fail together.
    pub failure_domain: u64,
    /// Members with a lower weight are preferred as voters.
    pub weight: u64,
}

impl Client {
    /// Makes a client from the addresses of some or all members. It connects at its first call, and
    /// uses only the cluster that most of these addresses belong to.
    ///
    /// # Errors
    ///
    /// [`DriverError::Invalid`]: there is no address, or a malformed one.
    pub fn new<A: Into<String>>(
        addresses: impl IntoIterator<Item = A>,
        options: Options,
    ) -> Result<Client, DriverError> {
        let addresses: Vec<String> = addresses.into_iter().map(A::into).collect();
        if addresses.is_empty() {
            return Err(DriverError::Invalid("no address given".to_owned()));
        }
        addresses.iter().try_for_each(|address| address::check(address))?;
        let servers = addresses.into_iter().map(Server::at).collect();
        Ok(Client::of_cluster(AddressSource::Fixed(servers), options))
    }

    /// Makes a client that reads its servers from a store. It updates the store when members
    /// change. The client connects at its first call.
    pub fn with_store(store: Arc<dyn ServerStore>, options: Options) -> Client {
        Client::of_cluster(AddressSource::Stored(store), options)
    }

    fn of_cluster(given: AddressSource, options: Options) -> Client {
        let (options, counters) = (Arc::new(options), Arc::new(Counters::default()));
        let background = Arc::new(Background::new(&*options.dial));
        let leaders = Leaders::new(given, options.clone(), counters.clone(), background.clone());
        Client::with_target(options, CallTarget::Leader(Arc::new(leaders)), counters, background)
    }

    fn with_target(
        options: Arc<Options>,
        target: CallTarget,
        counters: Arc<Counters>,
        background: Arc<Background>,
    ) -> Client {
        let pool = Pool::new(&options, counters.clone(), background);
        Client { inner: Arc::new(Inner { options, target, pool, counters }) }
    }

    /// Makes a client that shares no connection with this one, and begins with its settings.
    #[cfg(feature = "diesel")]
    fn with_own_pool(&self) -> Client {
        let Inner { options, target, pool, counters } = &*self.inner;
        let client = Client::with_target(
            options.clone(),
            target.clone(),
            counters.clone(),
            pool.background(),
        );
        client.inner.pool.settings.copy_from(&pool.settings);
        client
    }

    /// Makes a client of one member, leader or not: for local reads, digests and administration. It
    /// never searches for the leader. It has its own connections and metrics.
    ///
    /// # Errors
    ///
    /// [`DriverError::Invalid`]: the address is malformed.
    pub fn at(&self, address: &str) -> Result<Client, DriverError> {
        address::check_for(&*self.inner.options.dial, address)?;
        let (options, background) = (self.inner.options.clone(), self.inner.pool.background());
        let target = CallTarget::Member(address.into());
        Ok(Client::with_target(options, target, Arc::default(), background))
    }

    /// Returns an address for [`Client::at`] at which the member `id` answers: the one that the
    /// cluster has `listed`, or else one that this client was given, such as a forwarded port.
    ///
    /// # Errors
    ///
    /// [`DriverError::Member`]: no address leads to that member. It holds the result of `listed`.
    pub async fn locate(&self, id: u64, listed: &str) -> Result<String, DriverError> {
        callers_runtime()?;
        let CallTarget::Leader(leaders) = &self.inner.target else { return Ok(listed.to_owned()) };
        leaders.locate(id, listed).await.map_err(|outcome| DriverError::at_member(listed, outcome))
    }

    /// Succeeds if a node of this client's cluster answers at `address`. It needs no leader.
    #[doc(hidden)]
    pub async fn check_address(&self, address: &str) -> Result<(), DriverError> {
        callers_runtime()?;
        let CallTarget::Leader(leaders) = &self.inner.target else { return Ok(()) };
        leaders
            .identify(address)
            .await
            .map(drop)
            .map_err(|outcome| DriverError::at_member(address, outcome))
    }

    /// Returns the address to which calls go now. The leader may advertise another one.
    #[doc(hidden)]
    pub async fn address_in_use(&self) -> Result<String, DriverError> {
        let call = self.call(CallEffect::Read, Instant::now() + self.inner.options.call_timeout);
        let (mut lent, _) = self.inner.run(call, &Op::Plain(Request::Leader)).await?;
        Ok(lent.get().map_err(|fault| unexpected(fault.cause()))?.address().to_string())
    }

    /// Closes the client and all its clones. New calls fail with [`DriverError::Closed`]. Waits up
    /// to `within` for running calls. Returns true when all of them ended.
    ///
    /// Dropping all clones also closes the connections: idle connections at once, the others when
    /// their call ends.
    pub async fn close(&self, within: Duration) -> bool {
        if let CallTarget::Leader(leaders) = &self.inner.target {
            leaders.close();
        }
        self.inner.pool.close(Instant::now() + within).await
    }

    /// Returns the counters of this client and its clones.
    pub fn metrics(&self) -> Metrics {
        self.inner.counters.snapshot(self.inner.pool.idle())
    }

    /// Makes a handle on a database. The first call opens the database.
    pub fn database(&self, name: &str) -> Database {
        Database::new(self.clone(), name)
    }

    /// Returns the id and the address of the leader, according to the answering node.
    pub async fn leader(&self) -> Result<Leader, DriverError> {
        match self.request(Request::Leader).await? {
            Response::Node { id, address } => Ok(Leader { id, address: address.to_string() }),
            _ => Err(unexpected("no leader")),
        }
    }

    /// Returns the members with their roles.
    pub async fn cluster(&self) -> Result<Vec<NodeInfo>, DriverError> {
        match self.request(Request::Cluster { format: 1 }).await? {
            Response::Nodes { nodes } => Ok(nodes),
            _ => Err(unexpected("no nodes")),
        }
    }

    /// Succeeds when the leader answers. A client of one member asks that member.
    pub async fn ping(&self) -> Result<(), DriverError> {
        self.leader().await.map(drop)
    }

    /// Adds a member as a spare, which does not vote. The new node does not have to be running yet.
    pub async fn add(&self, id: u64, address: &str) -> Result<(), DriverError> {
        self.request(Request::Add { id, address: address.into() }).await.map(drop)
    }

    /// Gives a member a role. A new voter must catch up first, so the call may need a longer
    /// [`Options::call_timeout`].
    pub async fn assign(&self, id: u64, role: Role) -> Result<(), DriverError> {
        self.request(Request::Assign { id, role: Some(role.code()) }).await.map(drop)
    }

    /// Removes a member.
    pub async fn remove(&self, id: u64) -> Result<(), DriverError> {
        self.request(Request::Remove { id }).await.map(drop)
    }

    /// Removes the member `old` and makes `new` a voter in its place. The new voter catches up
    /// first, so the number of copies of a write never drops. If `new` is `None`, the leader
    /// chooses among the members that do not vote. The call then fails with `SQLITE_BUSY` if none
    /// of them is ready.
    pub async fn replace(&self, old: u64, new: Option<u64>) -> Result<(), DriverError> {
        self.request(Request::Replace { old, new: new.unwrap_or(0) }).await.map(drop)
    }

    /// Hands leadership to the voter `to`. `None` lets the leader choose.
    pub async fn transfer(&self, to: Option<u64>) -> Result<(), DriverError> {
        self.request(Request::Transfer { id: to.unwrap_or(0) }).await.map(drop)
    }

    /// Returns the failure domain and the weight of the answering node.
    pub async fn describe(&self) -> Result<Description, DriverError> {
        match self.request(Request::Describe { format: 0 }).await? {
            Response::Metadata { failure_domain, weight } => {
                Ok(Description { failure_domain, weight })
            }
            _ => Err(unexpected("no description")),
        }
    }

    /// Sets the [`Description::weight`] of the answering node. The value is lost when that node
    /// stops.
    pub async fn set_weight(&self, weight: u64) -> Result<(), DriverError> {
        self.request(Request::Weight { weight }).await.map(drop)
    }

    /// Returns the digest of a database on the answering node. With `deep`, the node reads and
    /// checks the pages, and does not rely on their stored hashes.
    pub async fn digest(&self, database: &str, deep: bool) -> Result<Digest, DriverError> {
        let flags = if deep { crate::wire::request::DIGEST_DEEP } else { 0 };
        match self.request(Request::Digest { database: database.into(), flags }).await? {
            Response::DigestOk(digest) => Ok(digest),
            _ => Err(unexpected("no digest")),
        }
    }

    /// Returns the names of the databases.
    pub async fn databases(&self) -> Result<Vec<String>, DriverError> {
        match self.request(Request::Databases).await? {
            Response::DatabasesOk { names } => Ok(names.iter().map(Text::to_string).collect()),
            _ => Err(unexpected("no databases")),
        }
    }

    /// Copies a database's applied pages into its base file, on the answering node.
    pub async fn checkpoint(&self, database: &str) -> Result<(), DriverError> {
        self.request(Request::Checkpoint { database: database.into() }).await.map(drop)
    }

    /// Returns the answering node's view of the cluster: its term, its last contact with a leader,
    /// and the reachable members. If there is no leader, the status says why.
    pub async fn status(&self) -> Result<Status, DriverError> {
        match self.request(Request::Status).await? {
            Response::StatusOk(status) => Ok(status),
            _ => Err(unexpected("no status")),
        }
    }

    /// Returns the state of the schema gate and the schema level of each node, as the answering
    /// node sees them.
    ///
    /// # Errors
    ///
    /// [`DriverError::Sqlite`] with code 1: the node has no schema gate.
    pub async fn schema(&self) -> Result<SchemaStatus, DriverError> {
        match self.request(Request::Schema).await? {
            Response::SchemaOk(status) => Ok(status),
            _ => Err(unexpected("no schema")),
        }
    }

    /// Returns the answering node's client sessions. Sessions that have kept other sessions waiting
    /// the longest come first.
    pub async fn sessions(&self) -> Result<Sessions, DriverError> {
        match self.request(Request::Sessions).await? {
            Response::SessionsOk(reply) => Ok(reply),
            _ => Err(unexpected("no sessions")),
        }
    }

    /// Ends the statement or the transaction of a session, or closes its connection if it has
    /// neither. Returns a constant that says what ended, such as
    /// [`crate::wire::sessions::ENDED_TRANSACTION`].
    ///
    /// # Errors
    ///
    /// [`DriverError::Sqlite`] with code 12: there is no such session.
    pub async fn end_session(&self, id: u64) -> Result<u64, DriverError> {
        match self.request(Request::EndSession { id }).await? {
            Response::SessionEnded { what } => Ok(what),
            _ => Err(unexpected("no end of a session")),
        }
    }

    /// Sends an administrative request, which needs no open database. A request that is safe to
    /// repeat is retried when its answer is lost. Any other request is retried only if it was not
    /// executed.
    pub async fn request(&self, request: Request) -> Result<Response, DriverError> {
        let effect = match &request {
            Request::Leader
            | Request::Cluster { .. }
            | Request::Describe { .. }
            | Request::Digest { .. }
            | Request::Databases
            | Request::Status
            | Request::Schema
            | Request::Sessions
            | Request::Checkpoint { .. }
            | Request::Import(_)
            | Request::Schedule(ScheduleAction::List | ScheduleAction::Add(_))
            | Request::Dump { .. } => CallEffect::Read,
            Request::Client { .. }
            | Request::Catalog(_)
            | Request::Schedule(ScheduleAction::Remove(..))
            | Request::Add { .. }
            | Request::Assign { .. }
            | Request::Remove { .. }
            | Request::Transfer { .. }
            | Request::EndSession { .. }
            | Request::Replace { .. }
            | Request::Weight { .. } => CallEffect::Write,
            _ => return Err(DriverError::Invalid("that request needs a database".to_owned())),
        };
        let call = self.call(effect, Instant::now() + self.inner.options.call_timeout);
        let (_lent, response) = self.inner.run(call, &Op::Plain(request)).await?;
        Ok(response)
    }

    /// Describes a call that needs no open database.
    fn call(&self, effect: CallEffect, deadline: Instant) -> Call<'static> {
        Call {
            database: None,
            level: None,
            effect,
            from: ReadFrom::Leader,
            opens_transaction: false,
            collects_rows: false,
            once: None,
            last_writes: None,
            version_min: 0,
            deadline,
        }
    }
}

/// Compiles the Rust code of docs/clients.md as a doctest.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/clients.md")]
struct ClientsDocument;
