//! Choice of the connection for a statement, from its first words. The session corrects this choice
//! if SQLite finds that the statement needs another connection.
//!
//! *Invariant*: the functions are pure.

use crate::sqlite::pragma;
use quire_base::sql::{self, Verb};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Needs a connection of the session's own.
    Own,
    /// Treated as a write. This is the default, also for text that is not valid SQL.
    Write,
    /// Looks like a read. Preparing may show that it writes, as `WITH .. INSERT` does.
    ProbablyRead,
}

pub(crate) fn kind_of(sql: &str) -> Kind {
    match Verb::of(sql) {
        Verb::Begin
        | Verb::Rollback
        | Verb::Commit
        | Verb::Savepoint
        | Verb::Release
        | Verb::Attach
        | Verb::Vacuum => Kind::Own,
        Verb::Select | Verb::With | Verb::Explain => Kind::ProbablyRead,
        Verb::Pragma if !pragma::writes(sql) => Kind::ProbablyRead,
        _ => Kind::Write,
    }
}

/// Returns true for BEGIN IMMEDIATE, BEGIN EXCLUSIVE, VACUUM and a PRAGMA that writes. They need
/// the write slot from their start, but SQLite may report them as read-only.
pub(crate) fn begins_writing(sql: &str) -> bool {
    match Verb::of(sql) {
        Verb::Begin => {
            let second = sql::words(sql).nth(1).unwrap_or_default();
            ["IMMEDIATE", "EXCLUSIVE"].iter().any(|word| word.eq_ignore_ascii_case(second))
        }
        Verb::Vacuum => true,
        Verb::Pragma => pragma::writes(sql),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_words() {
        assert_eq!(kind_of("-- hi\n begin immediate"), Kind::Own);
        assert_eq!(kind_of("insert into t values(1)"), Kind::Write);
        assert_eq!(kind_of("SELECT 1"), Kind::ProbablyRead);
        assert_eq!(kind_of("rollback;"), Kind::Own);
        assert!(begins_writing("BEGIN /* x */ IMMEDIATE") && !begins_writing("BEGIN"));
        assert!(begins_writing("begin exclusive") && !begins_writing("BEGIN DEFERRED"));
        // `PRAGMA optimize` may run ANALYZE, which writes. SQLite may still report it as read-only.
        assert!(kind_of("PRAGMA optimize") == Kind::Write && begins_writing("PRAGMA optimize"));
    }
}
