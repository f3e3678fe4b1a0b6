//! SQLite over the page store: the virtual file system, connections on it, and the rules for SQL.
//!
//! This module knows neither Raft nor sockets. The commits of a connection become deltas of a
//! [`Store`](quire_store::pages::Store). `member` decides which session may commit, and when an
//! answer may leave the node.
//!
//! *Invariant*: only `vfs`, `heap`, `query`, `preupdate`, `functions`, `inputs`, `reporter` and
//! `vtab` have unsafe code. A client's SQL cannot open a file by name, for example with ATTACH.

/// Name and columns of an empty marker table. If it exists, each plain BEGIN is concurrent.
pub(crate) const CONCURRENT_TABLE: (&str, &str) = ("_quire_concurrent", "(unused INTEGER)");

/// Prefix of the statements that the node itself runs.
const MARK: &str = "/* quire */";

mod concurrent;
pub(crate) mod connection;
pub(crate) mod functions;
mod guard;
mod heap;
mod inputs;
pub(crate) mod json;
mod layout;
pub(crate) mod link;
pub(crate) mod pragma;
pub(crate) mod preupdate;
mod program;
mod query;
mod stop;
mod stored;
mod temp;
mod verdict;
mod vfs;
mod vtab;

pub(crate) use concurrent::rowids::{Rowids, RowidsGuard};
pub use connection::{
    AllRows, BatchStatement, Columns, Connection, ConnectionOptions, Delivery, ExecSummary,
    ExtraParams, Invocation, InvokedSql, OnceRequest, Retention, RowSink, SqlError, StepBudget,
};
pub(crate) use connection::{CHANGES_TABLES, RequestClock};
pub(crate) use heap::ensure_installed as install_allocator;
pub use heap::fail_allocation;
pub use link::DatabaseView;
pub(crate) use link::{PublishedDelta, ReadVersion, VfsLink};
pub(crate) use quire_base::sql::classified::SqlText;
pub(crate) use quire_base::sql::lexer as tokens;
pub use quire_client::wire::{Value, ValueRef};
pub use stop::{Cancel, TimeLimit};
pub use stored::StoredResult;
pub use temp::TempSpace;
pub(crate) use vfs::give_back_memory;
pub use vfs::set_thread_clock;
