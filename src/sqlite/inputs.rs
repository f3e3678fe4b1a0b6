//! What a statement takes from outside of its database: the time, random bytes, and new rowids.
//! A replay repeats them, except that it may use the current time.
//!
//! *Invariant*: outside of [`Inputs::supply`], the time and the random functions are SQLite's own.
#![allow(unsafe_code)]

use std::cell::RefCell;
use std::ffi::{CStr, c_int};

use rusqlite::ffi;

use super::SqlError;

/// SQL function that returns the rowid for the row with this index.
pub(super) const ROWID_FUNCTION: &CStr = c"quire_rowid";

/// Random bytes beyond this limit differ in a replay. That is a conflict if the client saw them.
const RANDOM_BYTES_MAX: usize = 64 << 10;

/// The time that a statement gets when it reads the clock in a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplayTime {
    /// Its original time, because no other writer has come in between.
    Original,
    /// Its original time, although other writers came later. The transaction then seems older than
    /// those writers, so it counts as overtaken: see `concurrent/recent.rs`.
    Backdated,
    Present,
}

#[derive(Default)]
pub(super) struct Inputs {
    /// Unix time in milliseconds.
    now: Option<i64>,
    /// The time of the first run, once a replay has begun.
    original: Option<Option<i64>>,
    random: Vec<u8>,
    /// Bytes of `random` that this run has used.
    random_used: usize,
    first_rowid: Option<i64>,
}

thread_local! {
    static SUPPLIED: RefCell<Option<Inputs>> = const { RefCell::new(None) };
}

impl Inputs {
    pub(super) fn new(first_rowid: Option<i64>) -> Inputs {
        Inputs { first_rowid, ..Inputs::default() }
    }

    /// Runs `work`, which steps a statement. It gets the recorded inputs, and new ones are
    /// recorded.
    pub(super) fn supply<T>(&mut self, work: impl FnOnce() -> T) -> T {
        struct SupplyGuard<'a>(&'a mut Inputs);
        impl Drop for SupplyGuard<'_> {
            fn drop(&mut self) {
                *self.0 = SUPPLIED.take().unwrap_or_default();
            }
        }
        SUPPLIED.set(Some(std::mem::take(self)));
        let _lent = SupplyGuard(self);
        work()
    }

    /// Prepares another run of the statement.
    pub(super) fn rewind(&mut self, time: ReplayTime) {
        self.random_used = 0;
        let original = *self.original.get_or_insert(self.now);
        self.now = original.filter(|_| time != ReplayTime::Present);
    }

    /// Returns the time that the statement has read in its first run.
    pub(super) fn original_time(&self) -> Option<i64> {
        self.original.unwrap_or(self.now)
    }

    pub(super) fn bytes(&self) -> usize {
        self.random.len()
    }

    /// Overwrites the start of `fresh` with the bytes of an earlier run, and records the rest.
    fn repeat_random(&mut self, fresh: &mut [u8]) {
        let earlier = self.random.get(self.random_used..).unwrap_or_default();
        let (repeated, new) = fresh.split_at_mut(earlier.len().min(fresh.len()));
        repeated.copy_from_slice(&earlier[..repeated.len()]);
        self.random.extend(new.iter().take(RANDOM_BYTES_MAX - self.random.len()));
        self.random_used = self.random_used.saturating_add(fresh.len());
    }
}

/// Returns the time for the running statement.
pub(super) fn now(clock: impl FnOnce() -> i64) -> i64 {
    SUPPLIED.with_borrow_mut(|inputs| match inputs {
        Some(inputs) => *inputs.now.get_or_insert_with(clock),
        None => clock(),
    })
}

/// Defines [`ROWID_FUNCTION`], and replaces `random()` and `randomblob()`.
pub(super) fn register(connection: &rusqlite::Connection) -> Result<(), SqlError> {
    type Function =
        unsafe extern "C" fn(*mut ffi::sqlite3_context, c_int, *mut *mut ffi::sqlite3_value);
    let functions: [(&CStr, c_int, c_int, Function); 3] = [
        (c"random", 0, ffi::SQLITE_INNOCUOUS, random),
        (c"randomblob", 1, ffi::SQLITE_INNOCUOUS, randomblob),
        (ROWID_FUNCTION, 1, ffi::SQLITE_DIRECTONLY, rowid),
    ];
    for (name, arguments, flag, function) in functions {
        let (flags, nothing) = (ffi::SQLITE_UTF8 | flag, std::ptr::null_mut());
        // SAFETY: the connection is open. Each function reads only that many arguments.
        let code = unsafe {
            let (db, name, function) = (connection.handle(), name.as_ptr(), Some(function));
            ffi::sqlite3_create_function_v2(
                db, name, arguments, flags, nothing, function, None, None, None,
            )
        };
        if code != ffi::SQLITE_OK {
            return Err(SqlError::new(code, "out of memory"));
        }
    }
    Ok(())
}

/// # Safety
/// `out` must have `len` writable bytes.
unsafe fn fill_randomly(out: *mut u8, len: c_int) {
    // SAFETY: by the contract above. SQLite has written all bytes before they are borrowed.
    let fresh = unsafe {
        ffi::sqlite3_randomness(len, out.cast());
        std::slice::from_raw_parts_mut(out, len.unsigned_abs() as usize)
    };
    SUPPLIED.with_borrow_mut(|inputs| inputs.as_mut().map(|it| it.repeat_random(fresh)));
}

/// Returns random bytes that a replay of the running statement gets again.
pub(super) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    // SAFETY: `bytes` has that many bytes.
    unsafe { fill_randomly(bytes.as_mut_ptr(), N.try_into().unwrap_or(0)) };
    bytes
}

unsafe extern "C" fn random(
    context: *mut ffi::sqlite3_context,
    _: c_int,
    _: *mut *mut ffi::sqlite3_value,
) {
    // `abs()` fails for the lowest integer.
    let number = i64::from_le_bytes(random_bytes()).max(-i64::MAX);
    // SAFETY: SQLite passes a valid context.
    unsafe { ffi::sqlite3_result_int64(context, number) }
}

unsafe extern "C" fn randomblob(
    context: *mut ffi::sqlite3_context,
    _: c_int,
    arguments: *mut *mut ffi::sqlite3_value,
) {
    // SAFETY: SQLite passes a valid context and one argument. The blob has `len` bytes from
    // SQLite's allocator, which charges them to the client. SQLite frees them.
    unsafe {
        let db = ffi::sqlite3_context_db_handle(context);
        let len = c_int::try_from(ffi::sqlite3_value_int64(*arguments).max(1)).ok();
        let len_max = ffi::sqlite3_limit(db, ffi::SQLITE_LIMIT_LENGTH, -1);
        let Some(len) = len.filter(|len| *len <= len_max) else {
            return ffi::sqlite3_result_error_toobig(context);
        };
        let blob = ffi::sqlite3_malloc(len);
        if blob.is_null() {
            return ffi::sqlite3_result_error_nomem(context);
        }
        fill_randomly(blob.cast(), len);
        ffi::sqlite3_result_blob(context, blob, len, Some(ffi::sqlite3_free));
    }
}

unsafe extern "C" fn rowid(
    context: *mut ffi::sqlite3_context,
    _: c_int,
    arguments: *mut *mut ffi::sqlite3_value,
) {
    let first = SUPPLIED.with_borrow(|inputs| inputs.as_ref()?.first_rowid);
    // SAFETY: SQLite passes a valid context and one argument, and copies the message.
    unsafe {
        match first.and_then(|first| first.checked_add(ffi::sqlite3_value_int64(*arguments))) {
            Some(rowid) => ffi::sqlite3_result_int64(context, rowid),
            None => {
                ffi::sqlite3_result_error(context, c"quire_rowid() is for the node".as_ptr(), -1)
            }
        }
    }
}
