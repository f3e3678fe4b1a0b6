//! The network side of a node. One listener accepts clients and peers and tells them apart by the
//! first eight bytes. The gateway speaks the dqlite protocol with one client.
//!
//! | file | content |
//! |---|---|
//! | [`listen`] | addresses, sockets, the accept loop |
//! | `sockets` | limits on the number of sockets, and of clients with an open database |
//! | `closings` | log lines about closed connections |
//! | [`gateway`] | one client's connection: requests in, answers out |
//! | `cores` | keeps a server thread and its local client on different CPU cores |
//! | `peek` | avoids a separate TCP acknowledgement for each query of go-dqlite |
//! | `request` | the answer to each request; `request::batch`: requests with many statements |
//! | `refusal` | the code and the text of each error |
//! | `change` | requests that change the members of the cluster |
//! | `admin` | requests of operators that change no member |
//! | `databases` | requests that create, rename, drop and import databases, or schedule backups |
//! | `statements` | the texts of a client's prepared statements |
//! | `sink` | rows, from SQLite straight into messages |
//! | `dump` | a whole database, from a snapshot straight into a message |
//! | `schema` | the state of the schema gate |
//! | `sessions` | the list of sessions, and how an operator ends one |
//!
//! *Invariant*: `member` makes all decisions, and this module only asks. A connection's memory is
//! bounded by its requests, its prepared statements, one message of rows, and a few pieces of a
//! dump. A request is charged to the client's memory account (`quire_base::memory`) before it is
//! read.

mod admin;
mod change;
mod closings;
mod cores;
mod databases;
mod dump;
pub(crate) mod gateway;
pub(crate) mod listen;
mod peek;
mod refusal;
mod request;
mod schema;
mod sessions;
mod sink;
mod sockets;
mod statements;

pub use closings::Closings;
pub use listen::{Listener, serve};
pub use schema::SchemaReporter;
pub use sessions::SessionRecords;
pub use sockets::Sockets;
