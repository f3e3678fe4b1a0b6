//! Statements with conditions, and batches of them.
//!
//! *Invariant*: this module does no I/O.

use std::borrow::Cow;

use quire_base::sql;

use super::error::DbError;
use super::value::Value;
use crate::limits::{self, BATCH_BYTES_MAX, BATCH_STATEMENTS_MAX};

/// One SQL statement with its parameters.
#[derive(Clone, Debug, PartialEq)]
pub struct Statement {
    /// The text. Its parameters are `?1`, `?2` and so on.
    pub sql: Cow<'static, str>,
    /// Values of the parameters.
    pub params: Vec<Value>,
    /// In a batch: the number of rows that the statement must change, or a query must return.
    pub expect: Option<u64>,
    /// In a read: no more rows are returned once their total size has reached this.
    pub bytes_max: usize,
}

impl Statement {
    /// Makes a statement without parameters.
    pub fn new(sql: impl Into<Cow<'static, str>>) -> Statement {
        Statement { sql: sql.into(), params: Vec::new(), expect: None, bytes_max: usize::MAX }
    }

    /// Adds the value of the next parameter.
    #[must_use]
    pub fn bind(mut self, value: impl Into<Value>) -> Statement {
        self.params.push(value.into());
        self
    }

    /// Makes the whole batch fail with [`DbError::Unmet`] unless the statement has this many rows.
    #[must_use]
    pub fn expect(self, rows: u64) -> Statement {
        Statement { expect: Some(rows), ..self }
    }

    /// Adds a parameter and returns its name, for a text that is still being built.
    pub fn name_parameter(&mut self, value: impl Into<Value>) -> String {
        self.params.push(value.into());
        format!("?{}", self.params.len())
    }

    /// Refuses a statement that may write.
    pub fn check_reads(&self) -> Result<(), DbError> {
        // On PostgreSQL, EXPLAIN ANALYZE and SELECT INTO write. Elsewhere `analyze` can be a name.
        let writing: &[&str] = match sql::Verb::of(&self.sql) {
            sql::Verb::Explain => &["ANALYZE", "ANALYSE", "INTO"],
            _ => &["INTO"],
        };
        let writes = |word: &str| writing.iter().any(|it| it.eq_ignore_ascii_case(word));
        if sql::is_read_only(&self.sql) && !sql::words(&self.sql).any(writes) {
            return Ok(());
        }
        Err(DbError::Refused("a read must be a SELECT".to_owned()))
    }

    /// Refuses a statement that would end its transaction.
    pub(super) fn check_no_transaction_control(&self) -> Result<(), DbError> {
        // These words control transactions on PostgreSQL or MariaDB, but not on SQLite.
        let is_word = |word: &&str| word.eq_ignore_ascii_case(sql::operation(&self.sql));
        if sql::control(&self.sql).is_some() || ["START", "ABORT", "PREPARE"].iter().any(is_word) {
            return Err(DbError::Refused("a statement must not control transactions".to_owned()));
        }
        Ok(())
    }
}

/// Statements that are committed together or not at all.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Batch {
    /// The statements, in order.
    pub statements: Vec<Statement>,
    /// Topics of the watches that the commit must wake.
    pub topics: Vec<String>,
}

impl Batch {
    /// Refuses a batch that is too large, or that would end its transaction.
    pub fn check(&self) -> Result<(), DbError> {
        let values = self.statements.iter().flat_map(|statement| &statement.params);
        limits::check_count("statements in the batch", self.statements.len(), BATCH_STATEMENTS_MAX)
            .and(limits::check_size("the batch", values.map(Value::bytes).sum(), BATCH_BYTES_MAX))
            .map_err(DbError::Refused)?;
        self.statements.iter().try_for_each(Statement::check_no_transaction_control)
    }
}

impl From<Vec<Statement>> for Batch {
    fn from(statements: Vec<Statement>) -> Batch {
        Batch { statements, topics: Vec::new() }
    }
}

impl From<Statement> for Batch {
    fn from(statement: Statement) -> Batch {
        vec![statement].into()
    }
}

/// Result of one statement of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Done {
    /// Number of rows that the statement changed. For a query, the number that it returned.
    pub rows: u64,
    /// First value of the first returned row, if that value is an integer.
    pub value: Option<i64>,
}

impl Done {
    /// Returns the value of the statement at `index`, which must have returned a number.
    pub(crate) fn number(done: &[Done], index: usize) -> Result<u64, DbError> {
        let value = done.get(index).and_then(|done| done.value).map(i64::cast_unsigned);
        // The value is missing only if the id was reused, so that `done` is another write's result.
        value.ok_or_else(|| DbError::Refused("the write's id was used for another write".into()))
    }
}

#[cfg(test)]
mod tests {
    use super::Statement;

    #[test]
    fn a_function_or_a_name_does_not_make_a_read_a_write() {
        for (sql, reads) in [
            ("WITH w(s) AS (VALUES ('a-b')) SELECT replace(s, '-', '+') FROM w", true),
            ("WITH w(s) AS (SELECT 'ab') SELECT insert(s, 1, 1, 'x') FROM w", true),
            ("SELECT analyze FROM t WHERE a = :into", true),
            ("WITH gone AS (DELETE FROM t RETURNING a) SELECT * FROM gone", false),
            ("WITH w AS (SELECT 1) REPLACE INTO t SELECT * FROM w", false),
            ("EXPLAIN (ANALYSE) DELETE FROM t", false),
            ("SELECT 1 INTO t", false),
        ] {
            assert_eq!(Statement::new(sql).check_reads().is_ok(), reads, "{sql}");
        }
    }
}
