//! The network side of a node. One listener accepts clients and peers and tells them apart by the
//! first eight bytes. The gateway speaks the dqlite protocol with one client, and `http` speaks
//! HTTP.
//!
//! | file | content |
//! |---|---|
//! | [`listen`] | addresses, sockets, the accept loop |
//! | `porter`, `visit` | tells protocols apart, and performs TLS handshakes |
//! | `context` | the parts of a node that every connection uses |
//! | `http` | queries, Hrana, changes, files, users and metrics over HTTP |
//! | `sockets` | limits on the number of sockets, and of clients with an open database |
//! | `closings` | log lines about closed connections |
//! | [`gateway`] | one client's connection: requests in, answers out |
//! | `cores` | keeps a server thread and its local client on different CPU cores |
//! | `peek` | avoids a separate TCP acknowledgement for each query of go-dqlite |
//! | `request` | the answer to each request; `request::permit`: the role that each one needs |
//! | `refusal` | the code and the text of each error |
//! | `change` | requests that change the members of the cluster |
//! | `admin` | requests of operators that change no member |
//! | `databases` | requests that create, rename, drop and import databases, or schedule backups |
//! | `statements` | the texts of a client's prepared statements |
//! | `sink` | rows, from SQLite straight into messages |
//! | `dump` | a whole database, from a snapshot straight into a message |
//! | `schema` | the state of the schema gate |
//! | `timing` | durations of statements, and the slow ones |
//! | `sessions` | the list of sessions, and how an operator ends one |
//!
//! *Invariant*: `member` and `access` make all decisions, and this module only asks. A connection's
//! memory is bounded by its requests, its prepared statements, one message of rows, and a few
//! pieces of a dump. A request is charged to the client's memory account (`quire_base::memory`)
//! before it is read.

mod admin;
mod change;
mod closings;
mod context;
mod cores;
mod databases;
mod denied;
mod dump;
pub(crate) mod gateway;
mod http;
pub(crate) mod listen;
mod peek;
mod porter;
mod refusal;
mod request;
mod schema;
mod sessions;
mod sink;
mod sockets;
mod statements;
mod timing;
mod visit;

pub use closings::Closings;
pub use context::ConnectionContext;
pub use listen::{Listener, Listeners, serve};
pub use porter::TUNNEL;
pub use schema::SchemaReporter;
pub use sessions::SessionRecords;
pub use sockets::Sockets;
