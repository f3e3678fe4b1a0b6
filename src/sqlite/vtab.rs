//! What the node's virtual tables share. Each table and each cursor is a box that begins with
//! SQLite's structure for it.
#![allow(unsafe_code)]

use std::ffi::{CStr, c_char, c_int, c_void};

use rusqlite::ffi::{self, sqlite3_module, sqlite3_vtab, sqlite3_vtab_cursor};
use rusqlite::{Connection, Error, Result};

/// A virtual table that exists without CREATE VIRTUAL TABLE.
pub(super) struct Module {
    pub name: &'static CStr,
    pub declaration: &'static CStr,
    /// True if views and triggers may use the table even in an untrusted schema.
    pub is_innocuous: bool,
    /// Must be built on [`CALLBACKS`].
    pub callbacks: sqlite3_module,
}

pub(super) const CALLBACKS: sqlite3_module = sqlite3_module {
    xConnect: Some(connect),
    xDisconnect: Some(disconnect),
    // SAFETY: the other fields are a number and optional functions, for which zero is valid.
    ..unsafe { std::mem::zeroed() }
};

/// `base` is the first field, so a pointer to it is a pointer to the table.
#[repr(C)]
pub(super) struct Table {
    base: sqlite3_vtab,
    /// Stays open for as long as the table and its cursors exist.
    pub db: *mut ffi::sqlite3,
}

pub(super) fn register(raw: &Connection, module: &'static Module) -> Result<()> {
    let name = module.name.as_ptr();
    let data: *mut c_void = std::ptr::from_ref(module).cast_mut().cast();
    // SAFETY: the connection is open, and the module is static. `connect` only reads `data`.
    match unsafe {
        ffi::sqlite3_create_module_v2(raw.handle(), name, &module.callbacks, data, None)
    } {
        ffi::SQLITE_OK => Ok(()),
        code => Err(Error::SqliteFailure(ffi::Error::new(code), None)),
    }
}

unsafe extern "C" fn connect(
    db: *mut ffi::sqlite3,
    data: *mut c_void,
    _: c_int,
    _: *const *const c_char,
    table: *mut *mut sqlite3_vtab,
    _: *mut *mut c_char,
) -> c_int {
    // SAFETY: SQLite passes its connection, the module that `register` gave it, and an out-pointer
    // for the table. `disconnect` frees the table.
    unsafe {
        let module = &*data.cast::<Module>();
        let code = ffi::sqlite3_declare_vtab(db, module.declaration.as_ptr());
        if code == ffi::SQLITE_OK {
            if module.is_innocuous {
                ffi::sqlite3_vtab_config(db, ffi::SQLITE_VTAB_INNOCUOUS);
            }
            *table = Box::into_raw(Box::new(Table { base: sqlite3_vtab::default(), db })).cast();
        }
        code
    }
}

unsafe extern "C" fn disconnect(table: *mut sqlite3_vtab) -> c_int {
    // SAFETY: `connect` made the box, and SQLite does not use it again.
    drop(unsafe { Box::from_raw(table.cast::<Table>()) });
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
