//! A statement's rule for extra parameters, its summary, and a session's counters.

/// Rule for extra parameters, when a request has more than its statement takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExtraParams {
    /// The extra parameters belong to the following statements of the request.
    Kept,
    /// Extra parameters are an error: the statement does not run.
    Refused,
}

/// Result of a statement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExecSummary {
    /// True when the statement is not read-only. Otherwise the next three fields are 0.
    pub wrote: bool,
    pub last_insert_rowid: i64,
    pub changes: u64,
    /// Growth of `total_changes()`.
    pub total_changes: u64,
    /// Number of parameters that the statement took.
    pub parameters: usize,
    pub columns: usize,
    pub rows: u64,
}

/// A session's values of the SQL functions `last_insert_rowid()`, `changes()` and
/// `total_changes()`. `Connection::set_counters` copies them to the session's own connection.
#[derive(Clone, Copy, Debug, Default)]
pub struct SessionCounters {
    pub last_insert_rowid: i64,
    pub changes: u64,
    pub total_changes: u64,
}

impl SessionCounters {
    /// Returns SQLite's own values, which count the statements of one connection.
    pub(crate) fn of_sqlite(raw: &rusqlite::Connection) -> SessionCounters {
        SessionCounters {
            last_insert_rowid: raw.last_insert_rowid(),
            changes: raw.changes(),
            total_changes: raw.total_changes(),
        }
    }
}
