//! A fault inside a running statement.
//!
//! On a real node, the apply thread rewinds a database while another thread runs a statement on it.
//! The simulation has one thread. So the statement calls an SQL function that rewinds.
#![allow(unsafe_code, reason = "only an extension can add a function to the node's connections")]

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::{c_char, c_int};
use std::sync::Arc;

use quire_store::pages::Store;
use rusqlite::auto_extension::{init_auto_extension, register_auto_extension};
use rusqlite::functions::FunctionFlags;
use rusqlite::{Connection, ffi};

/// Takes the number of a case, and returns 1.
pub const FUNCTION: &str = "rewind_of_case";

thread_local! {
    static ARMED: RefCell<BTreeMap<usize, Arc<Store>>> = RefCell::default();
    static REWINDS: Cell<usize> = const { Cell::new(0) };
}

/// Gives the function to all later connections, and disarms it. Call this after a node has started,
/// because a node must be the first to use SQLite.
pub fn install() -> rusqlite::Result<()> {
    ARMED.take();
    // SAFETY: the extension opens and closes no connection, and does not change SQLite's list.
    unsafe { register_auto_extension(extension) }
}

/// Makes the next call for the case `number` rewind `store`.
pub fn arm(number: usize, store: Arc<Store>) {
    ARMED.with_borrow_mut(|armed| armed.insert(number, store));
}

pub fn rewinds() -> usize {
    REWINDS.get()
}

unsafe extern "C" fn extension(
    connection: *mut ffi::sqlite3,
    error: *mut *mut c_char,
    _: *const ffi::sqlite3_api_routines,
) -> c_int {
    // SAFETY: both pointers come from SQLite, which is opening that connection.
    unsafe { init_auto_extension(connection, error, add_function) }
}

fn add_function(connection: Connection) -> rusqlite::Result<()> {
    connection.create_scalar_function(FUNCTION, 1, FunctionFlags::SQLITE_UTF8, |call| {
        let number = call.get::<u32>(0)? as usize;
        if let Some(store) = ARMED.with_borrow_mut(|armed| armed.remove(&number)) {
            store.rewind();
            REWINDS.set(REWINDS.get() + 1);
        }
        Ok(1)
    })
}
