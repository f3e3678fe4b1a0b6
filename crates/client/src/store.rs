//! Stores for the addresses of a cluster: the trait [`ServerStore`] and three implementations.
//!
//! | store | location |
//! |---|---|
//! | [`MemoryStore`] | memory, so it is lost at exit |
//! | `YamlStore` | a file such as go-dqlite's `cluster.yaml` (feature `yaml`) |
//! | `SqliteStore` | a table `servers` of an SQLite file, as in go-dqlite (feature `sqlite`) |
//!
//! The client reads the store whenever it searches for the leader. The client writes the store when
//! the leader's list of members differs from the stored list, unless the leader's own address does
//! not lead to it from this machine.
//!
//! *Invariant*: a store is replaced as a whole. A crash leaves the old list or the new one.

#[cfg(feature = "sqlite")]
mod sqlite;
#[cfg(feature = "yaml")]
mod yaml;

use std::io;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

#[cfg(feature = "sqlite")]
pub use sqlite::SqliteStore;
#[cfg(feature = "yaml")]
pub use yaml::YamlStore;

pub use quire_base::Role;

/// Maximum number of servers in a store.
pub const SERVERS_MAX: usize = 64;

/// A server of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    /// Id of the server; 0 if only the address is known.
    #[serde(rename = "ID", default)]
    pub id: u64,
    /// Address for clients.
    #[serde(rename = "Address")]
    pub address: String,
    /// Role of the server.
    #[serde(rename = "Role", default = "voter", with = "role")]
    pub role: Role,
}

fn voter() -> Role {
    Role::Voter
}

/// Serializes a role as its number, like go-dqlite.
mod role {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    use super::Role;

    pub(super) fn serialize<S: Serializer>(role: &Role, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(role.code())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Role, D::Error> {
        let code = u64::deserialize(from)?;
        let none =
            || D::Error::custom(format!("{code} is no role: 0 votes, 1 stands by, 2 is spare"));
        Role::from_code(code).ok_or_else(none)
    }
}

impl Server {
    /// Makes a server from its address alone. The client treats it as a voter.
    pub fn at(address: impl Into<String>) -> Server {
        Server { id: 0, address: address.into(), role: Role::Voter }
    }
}

/// Storage for the list of servers. Several tasks may call its methods at the same time.
pub trait ServerStore: Send + Sync + 'static {
    /// Returns the known servers in any order. The list may be empty.
    ///
    /// # Errors
    ///
    /// The store cannot be read. The client continues with the servers that it knows.
    fn get(&self) -> BoxFuture<'_, io::Result<Vec<Server>>>;

    /// Replaces the whole list. A store on disk syncs the list before it returns.
    ///
    /// # Errors
    ///
    /// The store cannot be written or synced. It then holds the old list or the new one. The client
    /// logs the error.
    fn set(&self, servers: Vec<Server>) -> BoxFuture<'_, io::Result<()>>;
}

/// A list in memory.
#[derive(Debug, Default)]
pub struct MemoryStore {
    servers: Mutex<Vec<Server>>,
}

impl MemoryStore {
    /// Makes a store with these servers.
    pub fn new(servers: Vec<Server>) -> MemoryStore {
        MemoryStore { servers: Mutex::new(servers) }
    }
}

impl ServerStore for MemoryStore {
    fn get(&self) -> BoxFuture<'_, io::Result<Vec<Server>>> {
        let servers = self.servers.lock().clone();
        Box::pin(std::future::ready(Ok(servers)))
    }

    fn set(&self, servers: Vec<Server>) -> BoxFuture<'_, io::Result<()>> {
        *self.servers.lock() = servers;
        Box::pin(std::future::ready(Ok(())))
    }
}

/// Runs file work on a thread that may block.
#[cfg(any(feature = "sqlite", feature = "yaml"))]
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(io::Error::other(error)))
}
