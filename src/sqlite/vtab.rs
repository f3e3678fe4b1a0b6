//! What the node's virtual tables share. Each table and each cursor is a box that begins with
//! SQLite's structure for it.
#![allow(unsafe_code)]

use std::ffi::{CStr, c_int};

use rusqlite::ffi::{self, sqlite3_module, sqlite3_vtab, sqlite3_vtab_cursor};
use rusqlite::{Connection, Error, Result};

pub(super) fn register(
    raw: &Connection,
    name: &CStr,
    module: &'static sqlite3_module,
) -> Result<()> {
    let data = std::ptr::null_mut();
    // SAFETY: the connection is open, SQLite copies the name, and the module is static.
    match unsafe { ffi::sqlite3_create_module_v2(raw.handle(), name.as_ptr(), module, data, None) }
    {
        ffi::SQLITE_OK => Ok(()),
        code => Err(Error::SqliteFailure(ffi::Error::new(code), None)),
    }
}

pub(super) unsafe extern "C" fn disconnect<T>(table: *mut sqlite3_vtab) -> c_int {
    // SAFETY: the module's `xConnect` made a box of `T`, and SQLite does not use it again.
    drop(unsafe { Box::from_raw(table.cast::<T>()) });
    ffi::SQLITE_OK
}

pub(super) unsafe extern "C" fn open<C: Default>(
    _: *mut sqlite3_vtab,
    cursor: *mut *mut sqlite3_vtab_cursor,
) -> c_int {
    // SAFETY: SQLite passes an out-pointer for the cursor. `close` frees the cursor.
    unsafe { *cursor = Box::into_raw(Box::<C>::default()).cast() };
    ffi::SQLITE_OK
}

pub(super) unsafe extern "C" fn close<C>(cursor: *mut sqlite3_vtab_cursor) -> c_int {
    // SAFETY: `open` made the box, and SQLite does not use it again.
    drop(unsafe { Box::from_raw(cursor.cast::<C>()) });
    ffi::SQLITE_OK
}
