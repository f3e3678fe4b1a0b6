//! `last_insert_rowid()` and `changes()` belong to a session, and over HTTP most requests get a new
//! one. A client that sends an INSERT, and then a write with its rowid, would store 0.
//!
//! *Invariant*: a query is never refused. Its 0 changes no data, and may be what the client
//! expects.

use rusqlite::ffi;

use crate::sqlite::SqlError;
use crate::sqlite::tokens::{is_any, tokens, unquote};
use quire_base::sql::counters::Counter;

/// Tracks whether the session has set `changes()` and `last_insert_rowid()` yet.
#[derive(Default)]
pub(crate) struct CounterCheck {
    has_written: bool,
    has_inserted: bool,
}

impl CounterCheck {
    /// Call it for each statement. Fails for a write that reads a counter which is not set yet.
    pub(crate) fn admit(&mut self, statement: &str) -> Result<(), SqlError> {
        if self.has_inserted || !Counter::Changes.is_set_by(statement) {
            return Ok(());
        }
        if calls_before_first_row(statement, Counter::Rowid) {
            return Err(refusal(Counter::Rowid, "inserted"));
        }
        if !self.has_written && calls_before_first_row(statement, Counter::Changes) {
            return Err(refusal(Counter::Changes, "written"));
        }

        self.has_written = true;
        self.has_inserted = Counter::Rowid.is_set_by(statement);
        Ok(())
    }
}

fn refusal(counter: Counter, done: &str) -> SqlError {
    let function = counter.function();
    let why = format!(
        "{function}() would be 0, because this session has not {done} yet: send both writes in one \
         request or one transaction, or pass the first one's result as a parameter"
    );
    SqlError::new(ffi::SQLITE_ERROR, &why)
}

/// True if `statement` reads `counter` before it has written a row. A call in RETURNING, or in a
/// later row of VALUES, sees the statement's own rows.
fn calls_before_first_row(statement: &str, counter: Counter) -> bool {
    let function = counter.function();
    let mut depth = 0;
    let mut previous = ["", ""];
    for token in tokens(statement) {
        match (previous, token) {
            ([name, "("], ")") if unquote(name).eq_ignore_ascii_case(function) => return true,
            ([")", ","], "(") if depth == 0 => return false,
            _ if is_any(token, &["RETURNING"]) => return false,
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
    use quire_base::sql;

    #[test]
    fn only_a_write_that_would_get_0_is_refused() {
        for (script, is_admitted) in [
            ("INSERT INTO line VALUES(last_insert_rowid(), 1)", false),
            ("INSERT INTO line VALUES((SELECT 1), (LAST_INSERT_ROWID( )))", false),
            ("SELECT 1; BEGIN; UPDATE t SET n = 1 WHERE changes() > 0", false),
            ("WITH o AS (SELECT last_insert_rowid() AS id) DELETE FROM t WHERE id IN o", false),
            ("WITH o AS (SELECT last_insert_rowid()) SELECT * FROM o", true),
            ("UPDATE t SET n = 1; INSERT INTO line VALUES(\"last_insert_rowid\"())", false),
            ("UPDATE t SET n = 1; INSERT INTO log SELECT 1 WHERE changes() > 0", true),
            (
                "WITH a AS (SELECT 1) REPLACE INTO o VALUES(1); UPDATE t SET n = last_insert_rowid()",
                true,
            ),
            ("SELECT last_insert_rowid(), changes()", true),
            ("INSERT INTO o VALUES(1); INSERT INTO line VALUES(last_insert_rowid())", true),
            ("INSERT INTO o VALUES(1) RETURNING last_insert_rowid()", true),
            ("INSERT INTO tree(parent) VALUES (NULL), (last_insert_rowid())", true),
            ("INSERT INTO changes(text) VALUES('changes()')", true),
            ("CREATE TRIGGER t AFTER INSERT ON o BEGIN SELECT last_insert_rowid(); END", true),
        ] {
            let mut counters = CounterCheck::default();
            let admitted = sql::pieces(script).try_for_each(|piece| counters.admit(piece.text));
            assert_eq!(admitted.is_ok(), is_admitted, "{script}");
        }
    }
}
