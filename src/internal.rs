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
        CommandOutcome, IfBusy, WriteFailure, command, connection, frames, high_water, machine,
        membership, messages, names, runtime,
    };
}

pub mod sqlite {
    pub use crate::sqlite::connection::{SessionCounters, StatementInfo};
    pub use crate::sqlite::{
        AllRows, BatchStatement, Cancel, Columns, Connection, ConnectionOptions, DatabaseView,
        Delivery, ExecSummary, ExtraParams, Invocation, InvokedSql, OnceRequest, Retention,
        RowSink, SqlError, StepBudget, StoredResult, TempSpace, TimeLimit, Value, ValueRef,
        fail_allocation, set_thread_clock,
    };
}

pub mod tls {
    pub use crate::tls::{IssuedCert, Secret, Tls, TlsFiles};
}
