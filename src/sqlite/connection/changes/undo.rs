//! Tells whether SQLite has undone a failed statement. SQLite's API says so only to a virtual table
//! that takes part in the transaction. So this module has such a table, without rows.
//!
//! *Invariant*: the table has a reserved name, and no statement can read or change its rows.

use std::cell::Cell;
use std::ffi::c_int;

use rusqlite::ffi;

use super::{Connection, SqlError};
use crate::sqlite::vtab;

/// Makes the table a part of the open transaction.
const JOIN: &str = "INSERT INTO main._quire_undo SELECT 0 WHERE 0";

thread_local! {
    /// SQLite calls the table on the thread that runs the statement.
    static IS_UNDONE: Cell<bool> = const { Cell::new(false) };
}

static MODULE: vtab::Module = vtab::Module {
    name: c"_quire_undo",
    declaration: c"CREATE TABLE x(unused)",
    is_innocuous: false,
    callbacks: ffi::sqlite3_module {
        iVersion: 2,
        xBestIndex: Some(refuse_read),
        xUpdate: Some(refuse_write),
        xBegin: Some(begin),
        xRollbackTo: Some(mark_undone),
        ..vtab::CALLBACKS
    },
};

impl Connection {
    /// Runs `work`. Also returns true if SQLite has undone a statement of `work`. A transaction
    /// that may write must be open.
    pub(super) fn watch_undo<T>(&self, work: impl FnOnce() -> T) -> Result<(T, bool), SqlError> {
        if !self.recorder.has_undo_table.get() {
            let registered = vtab::register(&self.raw, &MODULE);
            registered.map_err(|error| super::not_recorded(SqlError::from(error).code))?;
            self.recorder.has_undo_table.set(true);
        }
        let counters = self.counters();
        self.execute_internal(JOIN)?;
        self.set_counters(&counters);
        IS_UNDONE.set(false);
        let done = work();
        Ok((done, IS_UNDONE.get()))
    }
}

extern "C" fn refuse_read(_: *mut ffi::sqlite3_vtab, _: *mut ffi::sqlite3_index_info) -> c_int {
    ffi::SQLITE_ERROR
}

extern "C" fn refuse_write(
    _: *mut ffi::sqlite3_vtab,
    _: c_int,
    _: *mut *mut ffi::sqlite3_value,
    _: *mut i64,
) -> c_int {
    ffi::SQLITE_READONLY
}

extern "C" fn begin(_: *mut ffi::sqlite3_vtab) -> c_int {
    ffi::SQLITE_OK
}

extern "C" fn mark_undone(_: *mut ffi::sqlite3_vtab, _: c_int) -> c_int {
    IS_UNDONE.set(true);
    ffi::SQLITE_OK
}
