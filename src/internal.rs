//! The node's inner parts, for Quire's own program, library, tests and fuzz targets. They change in
//! any release.

pub use crate::cli::main;
pub use crate::metrics::Metrics;
pub use crate::server::{Listener, http_paths, rewrite_attempt};

pub mod member {
    pub use crate::member::session::QueryAnswer;
    pub use crate::member::{Failure, ImportTarget, Member, ReplacePolicy, Session, session};
}

pub mod node {
    pub use crate::node::hosted::{HostDir, new_id};
    pub use crate::node::recovery::offline::{OfflineNode, open_at_rest};
    pub use crate::node::startup::identity::StoredIdentity;
}

pub mod raft {
    pub use crate::raft::{
        ChangeTurn, CommandOutcome, WriteFailure, command, connection, frames, machine, membership,
        messages, names, promises, runtime,
    };
}

pub mod sqlite {
    pub use crate::sqlite::connection::{SessionCounters, StatementInfo};
    pub use crate::sqlite::{
        AllRows, BatchStatement, StepBudget, Cancel, Columns, Connection, ConnectionOptions, Delivery,
        Invocation, ExecSummary, OnceRequest, Retention, RowSink, SqlError, InvokedSql, StoredResult, ExtraParams,
        TempSpace, TimeLimit, Value, ValueRef, DatabaseView, fail_allocation, set_thread_clock,
    };
}

pub mod tls {
    pub use crate::tls::{TlsFiles, IssuedCert, Secret, Tls};
}
