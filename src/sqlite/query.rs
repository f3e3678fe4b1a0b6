//! Prepared statements of clients. rusqlite's statements are not used: they borrow their connection
//! and copy each parameter. They also panic when SQLite has no memory for a value.
//!
//! *Invariant*: a statement is used only with the connection that prepared it. It is dropped before
//! that connection.
#![allow(unsafe_code)]

use std::ffi::{CStr, c_char, c_int};

use rusqlite::ffi;
use smallvec::SmallVec;

use quire_base::{Permission, limits};
use quire_client::wire::{Value, ValueRef};

use super::connection::{Column, SqlError};

/// Values of a row, valid until the next step.
pub(crate) type Row<'a> = SmallVec<[ValueRef<'a>; 16]>;

/// A prepared statement. The pointer is null if the SQL text is empty or has only comments.
pub(crate) struct Statement(*mut ffi::sqlite3_stmt);

// SAFETY: SQLite lets any thread use a statement, one at a time. The type is not Sync, so two
// threads cannot share it.
unsafe impl Send for Statement {}

fn error_of(db: *mut ffi::sqlite3, code: c_int) -> SqlError {
    // SAFETY: `db` is an open connection, or null. Only `sqlite3_errstr` is called for null. The
    // message is a valid C string until the next use of the connection.
    unsafe {
        let is_last = !db.is_null() && ffi::sqlite3_errcode(db) == code;
        let message = if is_last { ffi::sqlite3_errmsg(db) } else { ffi::sqlite3_errstr(code) };
        let message = (!message.is_null()).then(|| CStr::from_ptr(message).to_string_lossy());
        SqlError::new(code, message.as_deref().map_or("out of memory", without_json_path))
    }
}

/// A vector index raises its errors as a "bad JSON path" error. Unwraps the real message.
fn without_json_path(message: &str) -> &str {
    let path = message.strip_prefix("bad JSON path: '").and_then(|rest| rest.strip_suffix('\''));
    path.filter(|path| path.starts_with("vector index(insert): ")).unwrap_or(message)
}

fn no_memory() -> SqlError {
    SqlError::new(ffi::SQLITE_NOMEM, "out of memory")
}

#[cold]
fn too_big_for_answer(bytes: usize) -> SqlError {
    let text = format!(
        "string or blob too big: a value has {bytes} bytes, but an answer takes at most {}: read \
         it in parts with substr()",
        limits::VALUE_BYTES_MAX
    );
    SqlError::new(ffi::SQLITE_TOOBIG, &text)
}

/// Reads a C string of SQLite. `None` for null.
///
/// # Safety
/// `text` must be null or a C string that stays valid while the result is used.
unsafe fn text<'a>(text: *const c_char) -> Option<&'a str> {
    // SAFETY: by the contract above.
    (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) }.to_str().unwrap_or_default())
}

impl Statement {
    pub(crate) fn prepare(
        connection: &rusqlite::Connection,
        sql: &str,
    ) -> Result<Statement, SqlError> {
        let too_big = |_| SqlError::new(ffi::SQLITE_TOOBIG, "string or blob too big");
        let len = c_int::try_from(sql.len()).map_err(too_big)?;
        let (mut statement, mut end) = (std::ptr::null_mut(), std::ptr::null());
        let keeps = ffi::SQLITE_PREPARE_PERSISTENT;
        // SAFETY: the connection is open and borrowed by this thread. `sql` is `len` readable
        // bytes.
        let (db, code) = unsafe {
            let db = connection.handle();
            let start: *const c_char = sql.as_ptr().cast();
            (db, ffi::sqlite3_prepare_v3(db, start, len, keeps, &raw mut statement, &raw mut end))
        };
        if code != ffi::SQLITE_OK {
            return Err(error_of(db, code));
        }
        let statement = Statement(statement);
        // The callers have split the text. If SQLite splits it elsewhere, the rest would be lost.
        let rest = sql.get(end.addr().wrapping_sub(sql.as_ptr().addr())..).unwrap_or_default();
        if rest.starts_with('\0') || quire_base::sql::is_blank(rest) {
            return Ok(statement);
        }
        Err(SqlError::new(ffi::SQLITE_ERROR, "the text has more than one statement"))
    }

    pub(crate) fn parameters(&self) -> usize {
        // SAFETY: the statement is open or null. SQLite returns 0 for null.
        usize::try_from(unsafe { ffi::sqlite3_bind_parameter_count(self.0) }).unwrap_or(0)
    }

    pub(crate) fn is_readonly(&self) -> bool {
        // SAFETY: the statement is open or null. SQLite treats null as read-only.
        unsafe { ffi::sqlite3_stmt_readonly(self.0) != 0 }
    }

    pub(crate) fn is_explain(&self) -> bool {
        // SAFETY: the statement is open or null. SQLite returns 0 for null.
        unsafe { ffi::sqlite3_stmt_isexplain(self.0) != 0 }
    }

    /// Returns true if the statement has made a full scan since the last call.
    pub(crate) fn take_has_scanned(&mut self) -> bool {
        let steps = ffi::SQLITE_STMTSTATUS_FULLSCAN_STEP;
        // SAFETY: the statement is open, because it is not null.
        !self.0.is_null() && unsafe { ffi::sqlite3_stmt_status(self.0, steps, 1) } != 0
    }

    fn bytes(&self) -> usize {
        if self.0.is_null() {
            return 0;
        }
        let used = ffi::SQLITE_STMTSTATUS_MEMUSED;
        // SAFETY: the statement is open.
        usize::try_from(unsafe { ffi::sqlite3_stmt_status(self.0, used, 0) }).unwrap_or(usize::MAX)
    }

    /// Binds `params` without a copy, runs `work`, resets the statement. Missing values are NULL.
    ///
    /// Integers stay bound. A plan can depend on one, as in `LIMIT ?`, or in `active = ?` with 0 or
    /// 1. SQLite prepares the statement again whenever such a value changes, also to NULL.
    pub(crate) fn with_params<T>(
        &mut self,
        params: &[Value],
        work: impl FnOnce(&mut Statement) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        struct BindingGuard<'a>(&'a mut Statement, &'a [Value]);
        impl Drop for BindingGuard<'_> {
            fn drop(&mut self) {
                self.0.reset();
                for (number, value) in (1..).zip(self.1.iter().take(self.0.parameters())) {
                    if !matches!(value.as_ref().stored(), ValueRef::Integer(_)) {
                        // SAFETY: the statement has a parameter, so it is open. It was just reset.
                        unsafe { ffi::sqlite3_bind_null(self.0.0, number) };
                    }
                }
            }
        }
        let bound = BindingGuard(self, params);
        // SAFETY: the parameters outlive `bound`, which unbinds all that are borrowed.
        unsafe { bound.0.bind(params) }?;
        work(bound.0)
    }

    /// Binds `params`, and NULL for missing ones. Surplus values are ignored.
    ///
    /// # Safety
    /// The values must not move until the bindings are cleared or the statement ends.
    unsafe fn bind(&self, params: &[Value]) -> Result<(), SqlError> {
        let params = params.iter().chain(std::iter::repeat(&Value::Null));
        for (number, value) in (1..).zip(params.take(self.parameters())) {
            // SAFETY: by the contract above.
            let code = unsafe { self.bind_one(number, value) };
            if code != ffi::SQLITE_OK {
                return Err(self.error(code));
            }
        }
        Ok(())
    }

    /// # Safety
    /// As [`Statement::bind`].
    unsafe fn bind_one(&self, number: c_int, value: &Value) -> c_int {
        let (statement, keep) = (self.0, ffi::SQLITE_STATIC());
        // SAFETY: by the contract above, the bytes do not move. The pointer of an empty slice is
        // not null, so SQLite does not read it as NULL.
        unsafe {
            match value.as_ref().stored() {
                ValueRef::Integer(integer) => ffi::sqlite3_bind_int64(statement, number, integer),
                ValueRef::Float(float) => ffi::sqlite3_bind_double(statement, number, float),
                ValueRef::Text(text) => {
                    let (at, len) = (text.as_ptr().cast(), text.len() as u64);
                    let utf8 = ffi::SQLITE_UTF8 as u8;
                    ffi::sqlite3_bind_text64(statement, number, at, len, keep, utf8)
                }
                ValueRef::Blob(blob) => {
                    let (at, len) = (blob.as_ptr().cast(), blob.len() as u64);
                    ffi::sqlite3_bind_blob64(statement, number, at, len, keep)
                }
                _ => ffi::sqlite3_bind_null(statement, number),
            }
        }
    }

    fn error(&self, code: c_int) -> SqlError {
        // SAFETY: the statement is open, or null, which has no connection.
        error_of(unsafe { ffi::sqlite3_db_handle(self.0) }, code)
    }

    /// Goes to the next row. Returns false when there is none.
    pub(crate) fn step(&mut self) -> Result<bool, SqlError> {
        // SAFETY: the statement is open or null. SQLite answers null with an error.
        match unsafe { ffi::sqlite3_step(self.0) } {
            ffi::SQLITE_ROW => Ok(true),
            ffi::SQLITE_DONE => Ok(false),
            code => Err(self.error(code)),
        }
    }

    pub(crate) fn reset(&mut self) {
        // The return code is ignored, because it only repeats the error of the last step.
        // SAFETY: the statement is open, or null, which is ignored.
        let _ = unsafe { ffi::sqlite3_reset(self.0) };
    }

    pub(crate) fn column_count(&self) -> usize {
        // SAFETY: the statement is open, or null, which has no columns.
        usize::try_from(unsafe { ffi::sqlite3_column_count(self.0) }).unwrap_or(0)
    }

    /// Returns the columns. The first step may change them, if the schema has changed.
    pub(crate) fn columns(&self) -> impl Iterator<Item = Column<'_>> {
        self.column_numbers().map(|at| {
            // SAFETY: `at` is below the column count. Names are valid until the next step.
            unsafe {
                let name = text(ffi::sqlite3_column_name(self.0, at)).unwrap_or_default();
                Column { name, declared: text(ffi::sqlite3_column_decltype(self.0, at)) }
            }
        })
    }

    fn column_numbers(&self) -> std::ops::Range<c_int> {
        0..c_int::try_from(self.column_count()).unwrap_or(0)
    }

    pub(crate) fn read_row<'a>(&'a self, row: &mut Row<'a>) -> Result<(), SqlError> {
        for at in self.column_numbers() {
            let value = self.value(at).ok_or_else(no_memory)?;
            if let ValueRef::Text(bytes) | ValueRef::Blob(bytes) = value
                && bytes.len() > limits::VALUE_BYTES_MAX as usize
            {
                return Err(too_big_for_answer(bytes.len()));
            }
            row.push(value);
        }
        Ok(())
    }

    /// Returns a value, or `None` if SQLite had no memory for it.
    fn value(&self, at: c_int) -> Option<ValueRef<'_>> {
        // SAFETY: `at` is below the column count, and there is a row. The connection has no mutex,
        // so its values need no protection. They are valid until the next step.
        unsafe { value_ref(ffi::sqlite3_column_value(self.0, at)) }
    }
}

/// Reads a value of SQLite. Returns `None` if SQLite had no memory for it.
///
/// # Safety
/// `value` must stay valid and unchanged while the result is used.
#[inline]
pub(super) unsafe fn value_ref<'a>(value: *mut ffi::sqlite3_value) -> Option<ValueRef<'a>> {
    // SAFETY: by the contract above. Text and blob are read before their length, as SQLite demands.
    unsafe {
        let bytes = |start: *const u8| {
            let len = usize::try_from(ffi::sqlite3_value_bytes(value)).unwrap_or(0);
            (!start.is_null()).then(|| std::slice::from_raw_parts(start, len))
        };
        // SQLite returns null when it is out of memory, and also for an empty blob.
        Some(match ffi::sqlite3_value_type(value) {
            ffi::SQLITE_INTEGER => ValueRef::Integer(ffi::sqlite3_value_int64(value)),
            ffi::SQLITE_FLOAT => ValueRef::Float(ffi::sqlite3_value_double(value)),
            ffi::SQLITE_TEXT => ValueRef::Text(bytes(ffi::sqlite3_value_text(value))?),
            ffi::SQLITE_BLOB if ffi::sqlite3_value_bytes(value) == 0 => ValueRef::Blob(&[]),
            ffi::SQLITE_BLOB => ValueRef::Blob(bytes(ffi::sqlite3_value_blob(value).cast())?),
            _ => ValueRef::Null,
        })
    }
}

impl Drop for Statement {
    fn drop(&mut self) {
        // SAFETY: the statement is finalized once, and its connection is still open.
        unsafe { ffi::sqlite3_finalize(self.0) };
    }
}

/// A statement with its bound parameters. It stays open while its rows are read in several calls.
pub(crate) struct OpenQuery {
    /// Declared before its parameters, so that it is dropped first.
    statement: Statement,
    _params: Vec<Value>,
}

impl OpenQuery {
    pub(crate) fn new(statement: Statement, params: Vec<Value>) -> Result<OpenQuery, SqlError> {
        let query = OpenQuery { statement, _params: params };
        // SAFETY: the parameters do not change, and they outlive the statement.
        unsafe { query.statement.bind(&query._params) }?;
        Ok(query)
    }

    pub(crate) fn statement(&mut self) -> &mut Statement {
        &mut self.statement
    }
}

pub(crate) struct CachedStatement {
    sql: Box<str>,
    pub statement: Statement,
    /// Permission that a user of the statement needs.
    pub needed: Permission,
    /// False if each run must begin with a new compilation.
    pub is_reusable: bool,
    /// Memory of the text and the statement.
    bytes: usize,
}

/// Prepared statements that a connection keeps for reuse. The most recently used statement is last.
/// Their number and their total size are bounded.
#[derive(Default)]
pub(crate) struct StatementCache {
    kept: Vec<CachedStatement>,
    bytes: usize,
}

impl StatementCache {
    pub(crate) fn take(&mut self, sql: &str) -> Option<CachedStatement> {
        let at = self.kept.iter().rposition(|prepared| &*prepared.sql == sql)?;
        let prepared = self.kept.remove(at);
        self.bytes -= prepared.bytes;
        Some(prepared)
    }

    /// Keeps a statement, and drops the oldest ones beyond the limits.
    pub(crate) fn put(&mut self, prepared: CachedStatement) {
        if prepared.bytes > limits::CACHED_STATEMENTS_BYTES_MAX {
            return;
        }
        self.bytes += prepared.bytes;
        self.kept.push(prepared);
        while self.kept.len() > limits::CACHED_STATEMENTS_MAX
            || self.bytes > limits::CACHED_STATEMENTS_BYTES_MAX
        {
            self.bytes -= self.kept.remove(0).bytes;
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = StatementCache::default();
    }
}

impl CachedStatement {
    pub(crate) fn new(sql: &str, statement: Statement, needed: Permission) -> CachedStatement {
        let bytes = statement.bytes() + sql.len();
        CachedStatement { sql: sql.into(), statement, needed, is_reusable: true, bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_value(statement: &mut Statement, params: &[Value]) -> Option<i64> {
        let read = statement.with_params(params, |statement| {
            assert!(statement.step()?);
            Ok(match statement.value(0) {
                Some(ValueRef::Integer(integer)) => Some(integer),
                _ => None,
            })
        });
        read.unwrap()
    }

    #[test]
    fn the_same_integers_need_no_new_plan() {
        let connection = rusqlite::Connection::open_in_memory().unwrap();
        connection.execute_batch("CREATE TABLE t(a, b); INSERT INTO t VALUES(1, 'x')").unwrap();
        let sql = "SELECT a FROM t WHERE a = ? AND b = ? LIMIT ?";
        let mut statement = Statement::prepare(&connection, sql).unwrap();
        for _ in 0..10 {
            assert_eq!(first_value(&mut statement, &[1.into(), "x".into(), 5.into()]), Some(1));
        }
        let counter = ffi::SQLITE_STMTSTATUS_REPREPARE;
        // SAFETY: the statement is open.
        assert_eq!(unsafe { ffi::sqlite3_stmt_status(statement.0, counter, 0) }, 1);
    }

    #[test]
    fn a_missing_parameter_is_null_and_not_the_one_before() {
        let connection = rusqlite::Connection::open_in_memory().unwrap();
        let mut statement = Statement::prepare(&connection, "SELECT ?").unwrap();
        assert_eq!(first_value(&mut statement, &[7.into()]), Some(7));
        assert_eq!(first_value(&mut statement, &[]), None);
    }
}
