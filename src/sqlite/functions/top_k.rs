//! libSQL's `vector_top_k(INDEX, VECTOR, K)`: a table with the keys of the K nearest rows.
//!
//! The search is an ordinary query with ORDER BY and LIMIT, on the caller's connection. So it has
//! the caller's role, snapshot, and limits of time and memory.
//!
//! This file uses SQLite's C interface for the same reason as `series`, and must not panic either.
#![allow(unsafe_code)]

use std::ffi::{CStr, CString, c_char, c_int};
use std::{ptr, slice};

use quire_schema::vector_index::VectorIndexDefinition;
use rusqlite::ffi::{self, sqlite3_value, sqlite3_vtab, sqlite3_vtab_cursor};

use crate::sqlite::SqlError;
use crate::sqlite::tokens::quoted;
use crate::sqlite::vtab::{self, Table, close, open};

const ID_COLUMN: c_int = 3;

const USAGE: &str = "vector_top_k takes the name of an index, a vector, and a number of rows";

pub(super) static MODULE: vtab::Module = vtab::Module {
    name: c"vector_top_k",
    // The hidden columns are the function's arguments. All names are libSQL's.
    declaration: c"CREATE TABLE x(idx HIDDEN, vector HIDDEN, k HIDDEN, id)",
    is_innocuous: false,
    callbacks: ffi::sqlite3_module {
        xBestIndex: Some(best_index),
        xOpen: Some(open::<Cursor>),
        xClose: Some(close::<Cursor>),
        xFilter: Some(filter),
        xNext: Some(next),
        xEof: Some(eof),
        xColumn: Some(column),
        xRowid: Some(rowid),
        ..vtab::CALLBACKS
    },
};

impl Table {
    /// Returns the query for the index `name`. Its parameters are the vector and the number of
    /// rows.
    fn search_for(&self, name: &str) -> Result<String, SqlError> {
        let (schema, index) = name.split_once('.').unwrap_or(("main", name));
        let [schema_text, index_text] = [schema, index].map(|name| name.replace('\'', "''"));
        let schema = quoted(schema);
        let missing = || refused(&format!("there is no vector index {name}"));

        // SQLite lists the indexed column, and then the table's key. A rowid has no name.
        let mut columns = self.prepare(&format!(
            "SELECT s.sql, s.tbl_name, coalesce(c.name, '_rowid_') \
             FROM {schema}.sqlite_schema s, pragma_index_xinfo(s.name, '{schema_text}') c \
             WHERE s.type = 'index' AND s.name = '{index_text}' COLLATE NOCASE \
                AND s.sql IS NOT NULL ORDER BY c.seqno"
        ))?;
        if !columns.step()? {
            return Err(missing());
        }
        let stored = columns.text(0)?;
        let VectorIndexDefinition { metric, condition } =
            VectorIndexDefinition::of_stored(&stored).ok_or_else(missing)?;
        let (table, vector) = (quoted(&columns.text(1)?), quoted(&columns.text(2)?));
        let mut keys = Vec::new();
        while columns.step()? {
            keys.push(quoted(&columns.text(2)?));
        }
        let [key] = &keys[..] else {
            return Err(refused("a table WITHOUT ROWID needs a primary key of one column"));
        };

        // A vector of zeros has no cosine. The key makes the order of equal distances repeatable.
        Ok(format!(
            "SELECT {key} FROM {schema}.{table} WHERE {vector} IS NOT NULL AND {condition} \
             ORDER BY vector_distance_{metric}({vector}, ?1) NULLS LAST, 1 LIMIT ?2"
        ))
    }

    /// Prepares the search, and binds its parameters.
    ///
    /// # Safety
    /// `arguments` must be those of the running callback.
    unsafe fn search(&self, arguments: &[*mut sqlite3_value]) -> Result<Query, SqlError> {
        let &[index, vector, count] = arguments else { return Err(refused(USAGE)) };
        // SAFETY: the values are valid, and SQLite copies those that are bound.
        unsafe {
            // A negative LIMIT would mean all rows. LIMIT itself refuses what is no whole number.
            if ffi::sqlite3_value_type(index) != ffi::SQLITE_TEXT
                || ffi::sqlite3_value_double(count) < 0.0
            {
                return Err(refused(USAGE));
            }
            let name = copy_text(ffi::sqlite3_value_text(index).cast())?;
            let query = self.prepare(&self.search_for(&name)?)?;
            query.check(ffi::sqlite3_bind_value(query.statement, 1, vector))?;
            query.check(ffi::sqlite3_bind_value(query.statement, 2, count))?;
            Ok(query)
        }
    }

    fn prepare(&self, sql: &str) -> Result<Query, SqlError> {
        let sql = CString::new(sql).map_err(|_| refused("a name has a NUL"))?;
        let mut statement = ptr::null_mut();
        // SAFETY: the connection is open, and the text ends with a NUL.
        let code = unsafe {
            ffi::sqlite3_prepare_v2(self.db, sql.as_ptr(), -1, &raw mut statement, ptr::null_mut())
        };
        let query = Query { db: self.db, statement };
        query.check(code)?;
        Ok(query)
    }
}

/// A statement that runs within the caller's statement.
struct Query {
    db: *mut ffi::sqlite3,
    statement: *mut ffi::sqlite3_stmt,
}

impl Query {
    /// Returns true if there is another row.
    fn step(&mut self) -> Result<bool, SqlError> {
        // SAFETY: the statement is prepared.
        let code = unsafe { ffi::sqlite3_step(self.statement) };
        self.check(code)?;
        Ok(code == ffi::SQLITE_ROW)
    }

    /// Reads a column of the present row. It must not be NULL.
    fn text(&self, column: c_int) -> Result<String, SqlError> {
        // SAFETY: the statement is prepared, and the text is valid until its next step.
        unsafe { copy_text(ffi::sqlite3_column_text(self.statement, column).cast()) }
    }

    /// Keeps SQLite's error code, so that a statement that exceeds its step budget is retried.
    fn check(&self, code: c_int) -> Result<(), SqlError> {
        if matches!(code, ffi::SQLITE_OK | ffi::SQLITE_ROW | ffi::SQLITE_DONE) {
            return Ok(());
        }
        // SAFETY: the connection is open, and its message is valid until the next call.
        let message = unsafe { copy_text(ffi::sqlite3_errmsg(self.db)) }?;
        Err(SqlError::new(code, &message))
    }
}

impl Drop for Query {
    fn drop(&mut self) {
        // SAFETY: the statement is prepared or null, and is not used again.
        unsafe { ffi::sqlite3_finalize(self.statement) };
    }
}

/// `base` is the first field, so a pointer to it is a pointer to the cursor.
#[derive(Default)]
#[repr(C)]
struct Cursor {
    base: sqlite3_vtab_cursor,
    /// The search, while it is on a row.
    search: Option<Query>,
    /// Number of that row.
    position: i64,
}

impl Cursor {
    /// Moves to the next row of `search`. Returns the code for SQLite.
    fn advance(&mut self, mut search: Query) -> c_int {
        match search.step() {
            Ok(has_row) => {
                self.search = has_row.then_some(search);
                self.position = self.position.saturating_add(1);
                ffi::SQLITE_OK
            }
            Err(error) => self.fail(&error),
        }
    }

    /// Gives the error's message to SQLite, and returns its code.
    fn fail(&mut self, error: &SqlError) -> c_int {
        let message = CString::new(error.message.as_str()).unwrap_or_default();
        // SAFETY: SQLite has set the cursor's table, and frees the message.
        unsafe {
            (*self.base.pVtab).zErrMsg = ffi::sqlite3_mprintf(c"%s".as_ptr(), message.as_ptr());
        }
        error.code
    }
}

fn refused(why: &str) -> SqlError {
    SqlError::new(ffi::SQLITE_ERROR, &format!("vector index(search): {why}"))
}

/// Copies a text of SQLite, which gives a null pointer if it lacks memory.
///
/// # Safety
/// `text` must be null, or end with a NUL.
unsafe fn copy_text(text: *const c_char) -> Result<String, SqlError> {
    if text.is_null() {
        return Err(SqlError::new(ffi::SQLITE_NOMEM, "out of memory"));
    }
    // SAFETY: the text ends with a NUL.
    Ok(unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned())
}

/// Asks for the arguments in their order. `filter` reports a missing one.
unsafe extern "C" fn best_index(_: *mut sqlite3_vtab, info: *mut ffi::sqlite3_index_info) -> c_int {
    // SAFETY: SQLite passes a valid plan.
    let info = unsafe { &mut *info };
    for column in 0..ID_COLUMN {
        // SAFETY: the array has `nConstraint` elements.
        let all = (0..info.nConstraint as usize).map(|at| unsafe { *info.aConstraint.add(at) });
        let argument = all.enumerate().find(|(_, constraint)| {
            constraint.iColumn == column
                && c_int::from(constraint.op) == ffi::SQLITE_INDEX_CONSTRAINT_EQ
        });
        let Some((at, constraint)) = argument else {
            // SQLite also asks about each side of an OR alone. The default cost rules that plan
            // out.
            return ffi::SQLITE_OK;
        };
        if constraint.usable == 0 {
            // The argument depends on a table that this plan reads later.
            return ffi::SQLITE_CONSTRAINT;
        }
        // SAFETY: this array has `nConstraint` elements too.
        let usage = unsafe { &mut *info.aConstraintUsage.add(at) };
        (usage.argvIndex, usage.omit) = (column + 1, 1);
    }
    // With libSQL's estimates, a join has the same order of rows as there.
    (info.estimatedCost, info.estimatedRows) = (1.0, 100);
    ffi::SQLITE_OK
}

unsafe extern "C" fn filter(
    cursor: *mut sqlite3_vtab_cursor,
    _: c_int,
    _: *const c_char,
    count: c_int,
    values: *mut *mut sqlite3_value,
) -> c_int {
    // SAFETY: `open` made the cursor.
    let cursor = unsafe { &mut *cursor.cast::<Cursor>() };
    (cursor.search, cursor.position) = (None, 0);
    // SAFETY: `vtab::connect` made the cursor's table, and SQLite passes `count` values.
    let search = unsafe {
        let arguments = if count > 0 { slice::from_raw_parts(values, count as usize) } else { &[] };
        (*cursor.base.pVtab.cast::<Table>()).search(arguments)
    };
    match search {
        Ok(search) => cursor.advance(search),
        Err(error) => cursor.fail(&error),
    }
}

unsafe extern "C" fn next(cursor: *mut sqlite3_vtab_cursor) -> c_int {
    // SAFETY: `open` made the cursor.
    let cursor = unsafe { &mut *cursor.cast::<Cursor>() };
    cursor.search.take().map_or(ffi::SQLITE_OK, |search| cursor.advance(search))
}

unsafe extern "C" fn eof(cursor: *mut sqlite3_vtab_cursor) -> c_int {
    // SAFETY: `open` made the cursor.
    c_int::from(unsafe { &*cursor.cast::<Cursor>() }.search.is_none())
}

unsafe extern "C" fn column(
    cursor: *mut sqlite3_vtab_cursor,
    context: *mut ffi::sqlite3_context,
    column: c_int,
) -> c_int {
    // SAFETY: `open` made the cursor, its search is on a row, and SQLite copies the value.
    unsafe {
        if column == ID_COLUMN
            && let Some(search) = &(*cursor.cast::<Cursor>()).search
        {
            ffi::sqlite3_result_value(context, ffi::sqlite3_column_value(search.statement, 0));
        }
    }
    ffi::SQLITE_OK
}

/// As in libSQL, a key that is an integer is also the rowid.
unsafe extern "C" fn rowid(cursor: *mut sqlite3_vtab_cursor, rowid: *mut i64) -> c_int {
    // SAFETY: `open` made the cursor, its search is on a row, and SQLite passes an out-pointer.
    unsafe {
        let cursor = &*cursor.cast::<Cursor>();
        *rowid = match cursor.search.as_ref().map(|search| search.statement) {
            Some(row) if ffi::sqlite3_column_type(row, 0) == ffi::SQLITE_INTEGER => {
                ffi::sqlite3_column_int64(row, 0)
            }
            _ => cursor.position,
        };
    }
    ffi::SQLITE_OK
}
