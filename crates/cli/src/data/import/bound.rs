//! Runs a dump's single-row INSERTs through one prepared statement. To compile each of them would
//! take most of an import's time.
//!
//! *Invariant*: a row is stored as if SQLite had compiled its INSERT.

use std::borrow::Cow;

use rusqlite::types::Null;
use rusqlite::{Connection, Result, Statement};

use quire_base::sql::lexer;

use crate::data::files::statements::head_of;

enum Literal<'a> {
    Null,
    Integer(i64),
    /// SQLite parses these digits itself, because Rust's result may differ in the last bit.
    Float(&'a str),
    Text(Cow<'a, str>),
    Blob(Vec<u8>),
}

pub(super) struct BoundInserts<'c> {
    sqlite: &'c Connection,
    read_float: Statement<'c>,
    /// The previous statement, if a single-row INSERT: its text up to VALUES, and its handle.
    last: Option<(String, Statement<'c>)>,
}

impl<'c> BoundInserts<'c> {
    pub(super) fn new(sqlite: &'c Connection) -> Result<BoundInserts<'c>> {
        let read_float = sqlite.prepare("SELECT CAST(? AS REAL)")?;
        Ok(BoundInserts { sqlite, read_float, last: None })
    }

    /// Runs `statement` if it inserts one row of plain values. Otherwise returns false.
    pub(super) fn run(&mut self, statement: &str) -> Result<bool> {
        let Some((head, mut insert, row)) = self.prepare(statement) else { return Ok(false) };
        for (number, literal) in (1_usize..).zip(row) {
            match literal {
                Literal::Null => insert.raw_bind_parameter(number, Null)?,
                Literal::Integer(integer) => insert.raw_bind_parameter(number, integer)?,
                Literal::Float(digits) => {
                    let float: f64 = self.read_float.query_row([digits], |row| row.get(0))?;
                    insert.raw_bind_parameter(number, float)?
                }
                Literal::Text(text) => insert.raw_bind_parameter(number, &*text)?,
                Literal::Blob(blob) => insert.raw_bind_parameter(number, blob)?,
            }
        }
        // With `PRAGMA count_changes`, an INSERT returns a row.
        let mut rows = insert.raw_query();
        while rows.next()?.is_some() {}
        drop(rows);
        self.last = Some((head, insert));
        Ok(true)
    }

    fn prepare<'a>(
        &mut self,
        statement: &'a str,
    ) -> Option<(String, Statement<'c>, Vec<Literal<'a>>)> {
        if let Some((head, insert)) = self.last.take()
            && let Some(rest) = statement.strip_prefix(&head)
        {
            let row = only_row(rest).filter(|row| row.len() == insert.parameter_count())?;
            return Some((head, insert, row));
        }

        let head = head_of(statement)?;
        let row = only_row(&statement[head.len()..])?;
        // If this fails, the caller runs the original statement, whose error has the right offset.
        let insert = self.sqlite.prepare(&format!("{head}({})", vec!["?"; row.len()].join(",")));
        Some((head.to_owned(), insert.ok()?, row))
    }
}

/// Reads `(1, 'a');`.
fn only_row(text: &str) -> Option<Vec<Literal<'_>>> {
    let mut rest = text.trim_ascii_start().strip_prefix('(')?;
    let mut row = Vec::with_capacity(16);
    loop {
        let (literal, after) = literal(rest.trim_ascii_start())?;
        row.push(literal);
        match after.trim_ascii_start().split_at_checked(1)? {
            (",", after) => rest = after,
            (")", ";") => return Some(row),
            _ => return None,
        }
    }
}

/// Returns the value with which `text` begins, and the rest of `text`.
fn literal(text: &str) -> Option<(Literal<'_>, &str)> {
    if text.starts_with('\'') {
        let (string, rest) = text.split_at(lexer::tokens(text).next()?.len());
        let inner = string.get(1..string.len() - 1)?;
        let unquoted =
            if inner.contains('\'') { inner.replace("''", "'").into() } else { inner.into() };
        return Some((Literal::Text(unquoted), rest));
    }
    if let Some(blob) = text.strip_prefix("X'").or(text.strip_prefix("x'")) {
        let (digits, rest) = blob.split_once('\'')?;
        return Some((Literal::Blob(hex::decode(digits).ok()?), rest));
    }
    if let Some(rest) = text.strip_prefix("NULL") {
        return Some((Literal::Null, rest));
    }

    let is_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e');
    let (number, rest) = text.split_at(text.bytes().take_while(is_digit).count());
    let literal = match number.parse() {
        Ok(integer) => Literal::Integer(integer),
        Err(_) if number.contains('.') && number.parse::<f64>().is_ok() => Literal::Float(number),
        Err(_) => return None,
    };
    Some((literal, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "CREATE TABLE t(a, b TEXT, c INTEGER, d REAL, e NUMERIC)";

    fn stored(sqlite: &Connection) -> Vec<String> {
        let mut all = sqlite.prepare("SELECT * FROM t").unwrap();
        let show = |row: &rusqlite::Row<'_>| {
            Ok(format!("{:?}", [0, 1, 2, 3, 4].map(|at| row.get_ref_unwrap(at))))
        };
        all.query_map([], show).unwrap().map(Result::unwrap).collect()
    }

    #[test]
    fn a_row_is_stored_as_by_its_own_statement() {
        let bound = "NULL|0|-0|+7|007|9223372036854775807|-9223372036854775808|1.5|-0.0|1.|.5|2.0|\
                     0.1000000000000000055|1.0e+20|4.94e-324|9.0e+999|''|''''|'it''s'|'1.50'|'é\n);'|\
                     X''|x'00fF'| 1 ";
        let others = "9223372036854775808|1e5|0x10|1-2|- 1|1_000|'a'+'b'|NULL IS NULL|null|TRUE|\
                      \"a\"|(1)|1 /* , */|abs(-1)";
        let [ours, theirs] = [(); 2].map(|()| Connection::open_in_memory().unwrap());
        [&ours, &theirs].iter().for_each(|it| it.execute_batch(TABLE).unwrap());
        let mut inserts = BoundInserts::new(&ours).unwrap();
        for (values, is_bound) in [(bound, true), (others, false)] {
            for value in values.split('|') {
                let insert = format!("INSERT INTO t VALUES({});", [value; 5].join(","));
                assert_eq!(inserts.run(&insert).unwrap(), is_bound, "{insert}");
                if is_bound {
                    theirs.execute_batch(&insert).unwrap();
                }
            }
        }
        assert_eq!(stored(&ours), stored(&theirs));
    }

    #[test]
    fn any_other_statement_is_left_to_sqlite() {
        let sqlite = Connection::open_in_memory().unwrap();
        sqlite.execute_batch("CREATE TABLE t(a UNIQUE)").unwrap();
        let mut inserts = BoundInserts::new(&sqlite).unwrap();
        for (n, other) in (0..).zip([
            "INSERT INTO t VALUES(-1, 2);",
            "INSERT INTO t VALUES(-1), (-2);",
            "INSERT INTO t VALUES(-1) ON CONFLICT DO NOTHING;",
            "INSERT INTO t VALUES(-1)",
            "INSERT INTO t VALUES('open);",
            "INSERT INTO t VALUES(x'0');",
            "INSERT INTO t SELECT 1 UNION VALUES(-1);",
            "INSERT INTO missing VALUES(-1);",
            "SELECT 1;",
        ]) {
            assert!(inserts.run(&format!("INSERT INTO t VALUES({n});")).unwrap());
            assert!(!inserts.run(other).unwrap(), "{other}");
        }
        let error = inserts.run("INSERT INTO t VALUES(1);").unwrap_err();
        assert_eq!(error.to_string(), "UNIQUE constraint failed: t.a");
        assert_eq!(sqlite.query_row("SELECT count(*) FROM t", [], |row| row.get(0)), Ok(9));
    }
}
