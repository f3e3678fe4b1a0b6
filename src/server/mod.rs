//! The network side of a node. `net` accepts a connection and picks its protocol: `dqlite`, `http`,
//! or `hrana` on top of HTTP. A protocol decodes requests and encodes answers. `client` has the
//! rules for all clients, and `admin` the administrative operations that the protocols share.
//!
//! *Invariant*: `member` and `access` make all decisions, and this module only asks. A connection's
//! memory is bounded by its requests, its prepared statements, one message of rows, and a few
//! pieces of a dump. A request is charged to the client's memory account (`quire_base::memory`)
//! before it is read.

mod admin;
mod client;
mod context;
mod dqlite;
mod hrana;
mod http;
mod net;

pub(crate) use admin::schema::SchemaReporter;
pub(crate) use client::records::SessionRecords;
pub(crate) use context::ConnectionContext;
pub use http::relay::attempt::rewrite_attempt;
pub use http::routes::paths as http_paths;
pub(crate) use net::listen::Callers;
pub use net::listen::Listener;
pub(crate) use net::listen::{Listeners, serve};
pub(crate) use net::own_name::NameWatcher;
pub(crate) use net::sockets::Sockets;
