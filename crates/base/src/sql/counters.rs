//! Finds the statements that set or read `last_insert_rowid()` and `changes()`. Both belong to a
//! connection, so they are lost whenever a client's statements do not share one.
//!
//! Only the text is read. So a call in a view or a trigger is not found, and each INSERT counts as
//! a new rowid, even if it fails or inserts nothing.

use super::{SqlText, Verb, calls};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counter {
    Rowid,
    Changes,
}

impl Counter {
    pub const ALL: [Counter; 2] = [Counter::Rowid, Counter::Changes];

    /// Name of the SQL function.
    pub fn function(self) -> &'static str {
        match self {
            Counter::Rowid => "last_insert_rowid",
            Counter::Changes => "changes",
        }
    }

    pub fn is_called_by(self, statement: &str) -> bool {
        calls(statement, self.function())
    }

    pub fn is_set_by(self, statement: &str) -> bool {
        let sql = SqlText::new(statement);
        let inserts =
            || sql.verb == Verb::Insert || sql.verb == Verb::With && sql.has_any_word(&["INTO"]);
        sql.verb.counts_changes() && !sql.is_read_only() && (self == Counter::Changes || inserts())
    }
}

/// True when a statement calls either function.
pub fn calls_any(statement: &str) -> bool {
    Counter::ALL.iter().any(|counter| counter.is_called_by(statement))
}
