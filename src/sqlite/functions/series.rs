//! `generate_series(START, STOP, STEP)`: a table of the integers from START to STOP. The default of
//! STOP is 4294967295, and of STEP 1. A negative STEP counts down.
//!
//! This file uses SQLite's C interface, because rusqlite's traits for virtual tables differ between
//! the versions that an application may choose.
//!
//! SQLite calls this code from C, so a panic would abort the process. The arithmetic therefore uses
//! 128 bits and cannot overflow.
#![allow(unsafe_code)]

use std::ffi::{c_char, c_int};
use std::slice;

use rusqlite::ffi::{self, sqlite3_vtab, sqlite3_vtab_cursor};
use rusqlite::types::ValueRef;

use super::scalar::{Number, number};
use crate::sqlite::vtab::{self, close, open};

/// Indexes of the hidden columns `start`, `stop` and `step`. SQLite passes the function's arguments
/// as constraints on these columns.
const ARGUMENTS: [c_int; 3] = [1, 2, 3];

const STOP: i64 = 0xffff_ffff;

pub(super) static MODULE: vtab::Module = vtab::Module {
    name: c"generate_series",
    declaration: c"CREATE TABLE x(value, start HIDDEN, stop HIDDEN, step HIDDEN)",
    is_innocuous: true,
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

/// `base` is the first field, so a pointer to it is a pointer to the cursor.
#[derive(Default)]
#[repr(C)]
struct Cursor {
    base: sqlite3_vtab_cursor,
    value: i128,
    /// Start, stop and step.
    arguments: [i64; 3],
}

impl Cursor {
    fn rowid(&self) -> i64 {
        i64::try_from(self.value).unwrap_or_default()
    }
}

/// Selects the arguments that this query plan can supply. `filter` receives the selection as the
/// bit mask `given`.
unsafe extern "C" fn best_index(
    table: *mut sqlite3_vtab,
    info: *mut ffi::sqlite3_index_info,
) -> c_int {
    // SAFETY: SQLite passes a valid plan.
    let info = unsafe { &mut *info };
    let (mut given, mut count) = (0, 0);
    for (bit, column) in ARGUMENTS.into_iter().enumerate() {
        let mut wanted = false;
        for at in 0..info.nConstraint as usize {
            // SAFETY: both arrays have `nConstraint` elements.
            let (constraint, usage) =
                unsafe { (&*info.aConstraint.add(at), &mut *info.aConstraintUsage.add(at)) };
            let equals = c_int::from(constraint.op) == ffi::SQLITE_INDEX_CONSTRAINT_EQ;
            if constraint.iColumn != column || !equals {
                continue;
            }
            wanted = true;
            if constraint.usable != 0 && given & 1 << bit == 0 {
                given |= 1 << bit;
                count += 1;
                (usage.argvIndex, usage.omit) = (count, 1);
            }
        }
        if column == ARGUMENTS[0] && !wanted {
            let missing = c"first argument to \"generate_series()\" missing or unusable";
            // SAFETY: the table is valid, and the text has no `%`. SQLite frees the message.
            unsafe { (*table).zErrMsg = ffi::sqlite3_mprintf(missing.as_ptr()) };
            return ffi::SQLITE_ERROR;
        }
        if wanted && given & 1 << bit == 0 {
            // The argument depends on a table that this plan reads later. Rejecting the plan makes
            // SQLite try another join order.
            return ffi::SQLITE_CONSTRAINT;
        }
    }
    let bounded = given & 0b11 == 0b11;
    if bounded {
        info.estimatedCost = 2.0;
    }
    info.estimatedRows = if bounded { 1000 } else { i64::from(i32::MAX) };
    info.idxNum = given;
    ffi::SQLITE_OK
}

unsafe extern "C" fn filter(
    cursor: *mut sqlite3_vtab_cursor,
    given: c_int,
    _: *const c_char,
    _: c_int,
    values: *mut *mut ffi::sqlite3_value,
) -> c_int {
    // SAFETY: `open` made the cursor.
    let cursor = unsafe { &mut *cursor.cast::<Cursor>() };
    cursor.arguments = [0, STOP, 1];
    for (at, bit) in (0..ARGUMENTS.len()).filter(|bit| given & 1 << bit != 0).enumerate() {
        // SAFETY: SQLite passes one value for each bit that `best_index` has set.
        match unsafe { integer(*values.add(at)) } {
            Ok(Some(argument)) => cursor.arguments[bit] = argument,
            Ok(None) => {
                // A NULL argument gives no rows, so this sets the empty series from 1 to 0.
                cursor.arguments = [1, 0, 1];
                break;
            }
            Err(code) => return code,
        }
    }
    if cursor.arguments[2] == 0 {
        cursor.arguments[2] = 1;
    }
    cursor.value = i128::from(cursor.arguments[0]);
    ffi::SQLITE_OK
}

unsafe extern "C" fn next(cursor: *mut sqlite3_vtab_cursor) -> c_int {
    // SAFETY: `open` made the cursor.
    let cursor = unsafe { &mut *cursor.cast::<Cursor>() };
    cursor.value += i128::from(cursor.arguments[2]);
    ffi::SQLITE_OK
}

unsafe extern "C" fn eof(cursor: *mut sqlite3_vtab_cursor) -> c_int {
    // SAFETY: `open` made the cursor.
    let Cursor { value, arguments: [_, stop, step], .. } = unsafe { &*cursor.cast::<Cursor>() };
    let stop = i128::from(*stop);
    c_int::from(if *step > 0 { *value > stop } else { *value < stop })
}

unsafe extern "C" fn column(
    cursor: *mut sqlite3_vtab_cursor,
    context: *mut ffi::sqlite3_context,
    column: c_int,
) -> c_int {
    // SAFETY: `open` made the cursor, and SQLite passes the context of the result.
    unsafe {
        let cursor = &*cursor.cast::<Cursor>();
        let argument = ARGUMENTS.iter().position(|of| *of == column);
        let value = argument.map_or(cursor.rowid(), |at| cursor.arguments[at]);
        ffi::sqlite3_result_int64(context, value);
    }
    ffi::SQLITE_OK
}

unsafe extern "C" fn rowid(cursor: *mut sqlite3_vtab_cursor, rowid: *mut i64) -> c_int {
    // SAFETY: `open` made the cursor, and SQLite passes an out-pointer for the rowid.
    unsafe { *rowid = (*cursor.cast::<Cursor>()).rowid() };
    ffi::SQLITE_OK
}

/// Converts an argument to an integer, or to `None` if it is NULL. Any other value that is not a
/// number becomes 0. The error is SQLite's code.
///
/// # Safety
/// `value` must be an argument of the running callback.
unsafe fn integer(value: *mut ffi::sqlite3_value) -> Result<Option<i64>, c_int> {
    // SAFETY: the value is valid, and so is its text until the callback returns.
    let number = unsafe {
        match ffi::sqlite3_value_type(value) {
            ffi::SQLITE_NULL => return Ok(None),
            ffi::SQLITE_INTEGER => Some(Number::Integer(ffi::sqlite3_value_int64(value))),
            ffi::SQLITE_FLOAT => Some(Number::Real(ffi::sqlite3_value_double(value))),
            ffi::SQLITE_TEXT => {
                let text = ffi::sqlite3_value_text(value);
                if text.is_null() {
                    return Err(ffi::SQLITE_NOMEM);
                }
                let length = ffi::sqlite3_value_bytes(value) as usize;
                number(ValueRef::Text(slice::from_raw_parts(text, length)))
            }
            _ => None,
        }
    };
    Ok(Some(match number {
        Some(Number::Integer(integer)) => integer,
        Some(Number::Real(real)) => real as i64,
        None => 0,
    }))
}
