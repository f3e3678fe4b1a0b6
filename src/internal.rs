//! The node's inner parts, for Quire's own program, library, tests and fuzz targets. They change in
//! any release.

pub use crate::cli::main;
pub use crate::metrics::Metrics;
pub use crate::server::{Listener, http_paths, rewrite_attempt};

pub mod member {
    pub use crate::member::session::Answer;
    pub use crate::member::{Failure, ImportTarget, Member, Replace, Session, session};
}

pub mod node {
    pub use crate::node::hosted::{HostDir, new_id};
    pub use crate::node::recovery::offline::{Offline, open_at_rest};
    pub use crate::node::startup::identity::StoredIdentity;
}

pub mod raft {
    pub use crate::raft::{
        ChangeTurn, Outcome, WriteFailure, command, connection, frames, machine, membership,
        messages, names, promises, runtime,
    };
}

pub mod sqlite {
    pub use crate::sqlite::connection::{Counters, Described};
    pub use crate::sqlite::{
        AllRows, BatchStatement, Budget, Cancel, Columns, Connection, ConnectionOptions, Delivery,
        Invocation, Ran, Request, Retention, RowSink, SqlError, Statements, Stored, Surplus,
        TempSpace, TimeLimit, Value, ValueRef, View, fail_allocation, set_thread_clock,
    };
}

pub mod tls {
    pub use crate::tls::{Files, Issued, Secret, Tls};
}
