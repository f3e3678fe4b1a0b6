//! `last_insert_rowid()` and `changes()` belong to a session, and over HTTP most requests get a new
//! one. A client that sends an INSERT, and then a write with its rowid, would store 0.
//!
//! *Invariant*: a query is never refused. Its 0 changes no data, and may be what the client expects.

use rusqlite::ffi;

use crate::sqlite::SqlError;
use crate::sqlite::tokens::tokens;
use quire_base::sql::{self, Verb};

/// Knows whether a session's counters mean anything.
#[derive(Default)]
pub(super) struct Counters {
    has_written: bool,
}

impl Counters {
    /// Takes each statement of the client. Fails for a first write that needs an earlier one.
    pub(super) fn admit(&mut self, statement: &str) -> Result<(), SqlError> {
        let writes_rows = Verb::of(statement).counts_changes() && !sql::is_read_only(statement);
        if self.has_written || !writes_rows {
            return Ok(());
        }
        if reads_counter_before_first_row(statement) {
            let why = "last_insert_rowid() and changes() would be 0, because this session has not \
                       written yet: send both writes in one request or one transaction, or pass \
                       the first one's result as a parameter";
            return Err(SqlError::new(ffi::SQLITE_ERROR, why));
        }
        self.has_written = true;
        Ok(())
    }
}

/// A call in RETURNING, or in a later row of VALUES, sees the statement's own rows.
fn reads_counter_before_first_row(statement: &str) -> bool {
    let is_counter = |name: &str| {
        name.eq_ignore_ascii_case("last_insert_rowid") || name.eq_ignore_ascii_case("changes")
    };
    let mut depth = 0;
    let mut previous = ["", ""];
    for token in tokens(statement) {
        match (previous, token) {
            ([name, "("], ")") if is_counter(name) => return true,
            ([")", ","], "(") if depth == 0 => return false,
            _ if token.eq_ignore_ascii_case("RETURNING") => return false,
            (_, "(") => depth += 1,
            (_, ")") => depth -= 1,
            _ => {}
        }
        previous = [previous[1], token];
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_first_write_that_would_get_0_is_refused() {
        for (script, is_admitted) in [
            ("INSERT INTO line VALUES(last_insert_rowid(), 1)", false),
            ("INSERT INTO line VALUES((SELECT 1), (LAST_INSERT_ROWID( )))", false),
            ("SELECT 1; BEGIN; UPDATE t SET n = 1 WHERE changes() > 0", false),
            ("WITH o AS (SELECT last_insert_rowid() AS id) DELETE FROM t WHERE id IN o", false),
            ("WITH o AS (SELECT last_insert_rowid()) SELECT * FROM o", true),
            ("SELECT last_insert_rowid(), changes()", true),
            ("INSERT INTO o VALUES(1); INSERT INTO line VALUES(last_insert_rowid())", true),
            ("INSERT INTO o VALUES(1) RETURNING last_insert_rowid()", true),
            ("INSERT INTO tree(parent) VALUES (NULL), (last_insert_rowid())", true),
            ("INSERT INTO changes(text) VALUES('changes()')", true),
            ("CREATE TRIGGER t AFTER INSERT ON o BEGIN SELECT last_insert_rowid(); END", true),
        ] {
            let mut counters = Counters::default();
            let admitted = sql::pieces(script).try_for_each(|piece| counters.admit(piece.text));
            assert_eq!(admitted.is_ok(), is_admitted, "{script}");
        }
    }
}
