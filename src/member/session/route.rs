//! Choice of the connection for a statement, from its first word. The session corrects this choice
//! if SQLite finds that the statement needs another connection.
//!
//! *Invariant*: the functions are pure.

use crate::sqlite::{SqlText, pragma};
use quire_base::sql::{self, Verb};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// For what looks like a read. Preparing may show that it writes, as `WITH .. INSERT` does.
    Reader,
    /// For writes. This is the default, also for text that is not valid SQL.
    Slot,
    /// The session's own connection.
    Own,
}

pub(crate) fn route_of(sql: SqlText<'_>) -> Route {
    match sql.verb {
        Verb::Begin
        | Verb::Rollback
        | Verb::Commit
        | Verb::Savepoint
        | Verb::Release
        | Verb::Attach
        | Verb::Vacuum => Route::Own,
        Verb::Select | Verb::With | Verb::Explain => Route::Reader,
        Verb::Pragma if !pragma::writes(sql.text) => Route::Reader,
        _ => Route::Slot,
    }
}

/// Returns true for BEGIN IMMEDIATE, BEGIN EXCLUSIVE, VACUUM and a PRAGMA that writes. They need
/// the write slot from their start, but SQLite may report them as read-only.
pub(crate) fn begins_writing(sql: SqlText<'_>) -> bool {
    match sql.verb {
        Verb::Begin => {
            let second = sql::words(sql.text).nth(1).unwrap_or_default();
            ["IMMEDIATE", "EXCLUSIVE"].iter().any(|word| word.eq_ignore_ascii_case(second))
        }
        Verb::Vacuum => true,
        Verb::Pragma => pragma::writes(sql.text),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_words() {
        let route_of = |sql| route_of(SqlText::new(sql));
        let begins_writing = |sql| begins_writing(SqlText::new(sql));
        assert_eq!(route_of("-- hi\n begin immediate"), Route::Own);
        assert_eq!(route_of("insert into t values(1)"), Route::Slot);
        assert_eq!(route_of("SELECT 1"), Route::Reader);
        assert_eq!(route_of("rollback;"), Route::Own);
        assert!(begins_writing("BEGIN /* x */ IMMEDIATE") && !begins_writing("BEGIN"));
        assert!(begins_writing("begin exclusive") && !begins_writing("BEGIN DEFERRED"));
        // `PRAGMA optimize` may run ANALYZE, which writes. SQLite may still report it as read-only.
        assert!(route_of("PRAGMA optimize") == Route::Slot && begins_writing("PRAGMA optimize"));
    }
}
