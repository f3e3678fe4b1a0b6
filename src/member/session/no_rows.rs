//! The sink for statements that must not return rows.

use rusqlite::ffi;

use crate::sqlite::{Columns, RowSink, SqlError, SqlText, ValueRef, pragma};
use quire_client::wire::code;

/// A row causes an error.
pub(super) struct NoRows {
    /// Set for a PRAGMA such as `PRAGMA busy_timeout = N`, whose row is ignored.
    of_setting: bool,
}

impl NoRows {
    pub(super) fn of(sql: SqlText<'_>) -> NoRows {
        NoRows { of_setting: pragma::echoes_value(sql) }
    }
}

impl RowSink for NoRows {
    fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    fn row(&mut self, _: &[ValueRef<'_>]) -> Result<(), SqlError> {
        if self.of_setting {
            return Ok(());
        }
        Err(SqlError::new(ffi::SQLITE_ERROR, code::ROWS_YIELDED))
    }
}
