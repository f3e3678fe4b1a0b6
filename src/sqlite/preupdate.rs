//! SQLite's preupdate hook. It collects the rows that one statement changes in the database `main`.
//!
//! The hook must not use its connection, so it cannot know the names of columns. It only writes a
//! *record* for each row: the table's name, and the rowid and the values before and after. The
//! fields are JSON, except for the name. [`super::connection`] turns the records into changes.
//!
//! *Invariant*: if a row could not be collected, [`PreupdateCollector::take`] fails.
#![allow(unsafe_code)]
#![cfg_attr(not(preupdate_hook), allow(dead_code, unused_imports, unused_variables))]

use std::ffi::{CStr, c_char, c_int, c_void};

use parking_lot::Mutex;
use rusqlite::ffi;

use super::query::value_ref;
use super::temp::TempFile;
use super::{ValueRef, json};
use quire_base::limits;

/// Separators of a record's fields, and of the values in a field. JSON has neither byte.
const FIELD: u8 = 0x1E;
const VALUE: u8 = 0x1F;

/// Bytes of records that are kept in memory. More go to a temporary file.
const BUFFER_BYTES: usize = 256 << 10;

/// Largest value that is recorded once its record has reached [`limits::CHANGE_BYTES_MAX`].
const SMALL_VALUE_BYTES_MAX: usize = 256;

/// True if this build has the hook: see `build.rs`.
pub(crate) const IS_BUILT_IN: bool = cfg!(preupdate_hook);

#[derive(Default)]
pub(super) struct PreupdateCollector(Mutex<Option<ChangedRows>>);

/// Records of one statement, each after its length. The older ones are in `file`.
#[derive(Default)]
pub(super) struct ChangedRows {
    file: Option<TempFile>,
    buffer: Vec<u8>,
    /// SQLite's code for the first failure to collect a row.
    failure: Option<c_int>,
}

/// One changed row. `before` and `after` have the rowid, and then the values. `before` is empty for
/// an insert, and `after` for a delete.
pub(super) struct ChangedRow<'a> {
    pub table: &'a str,
    pub before: Vec<&'a [u8]>,
    pub after: Vec<&'a [u8]>,
}

impl PreupdateCollector {
    /// Sets or removes the hook. SQLite must prepare statements again afterwards: without a hook,
    /// `DELETE FROM t` visits no rows. The collector must outlive the connection, and not move.
    pub(super) fn hook(&self, connection: &rusqlite::Connection, is_on: bool) {
        #[cfg(preupdate_hook)]
        // SAFETY: the connection is open. `Connection` keeps the collector in a box, and drops it
        // after the connection is closed.
        unsafe {
            let context = std::ptr::from_ref(self).cast_mut().cast();
            ffi::sqlite3_preupdate_hook(connection.handle(), is_on.then_some(collect), context);
        }
    }

    /// Collects the rows of the next statement. Rows outside of `begin` and `take` are ignored.
    pub(super) fn begin(&self) {
        *self.0.lock() = Some(ChangedRows::default());
    }

    pub(super) fn take(&self) -> Result<ChangedRows, c_int> {
        let records = self.0.lock().take().unwrap_or_default();
        records.failure.map_or(Ok(records), Err)
    }
}

impl ChangedRows {
    /// Calls `visit` for each record in order. `failed` makes the error of a failed read.
    pub(super) fn each<E>(
        &self,
        failed: impl Fn(c_int) -> E,
        mut visit: impl FnMut(ChangedRow<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let (mut offset, mut piece) = (0, Vec::new());
        while let Some(file) = self.file.as_ref().filter(|file| offset < file.size()) {
            let mut length = [0; 4];
            file.read(offset, &mut length).map_err(&failed)?;
            piece.resize(u32::from_le_bytes(length) as usize, 0);
            file.read(offset + 4, &mut piece).map_err(&failed)?;
            offset += 4 + piece.len() as i64;
            visit(ChangedRow::parse(&piece))?;
        }
        let mut rest = &self.buffer[..];
        while let Some((length, after)) = rest.split_first_chunk() {
            let (record, next) = after.split_at(u32::from_le_bytes(*length) as usize);
            visit(ChangedRow::parse(record))?;
            rest = next;
        }
        Ok(())
    }

    /// Appends the record that `write` writes.
    fn push(
        &mut self,
        write: impl FnOnce(&mut Vec<u8>, usize) -> Result<(), c_int>,
    ) -> Result<(), c_int> {
        let start = self.buffer.len() + 4;
        self.buffer.extend([0; 4]);
        write(&mut self.buffer, start)?;
        let length = u32::try_from(self.buffer.len() - start).map_err(|_| ffi::SQLITE_TOOBIG)?;
        self.buffer[start - 4..start].copy_from_slice(&length.to_le_bytes());
        if self.buffer.len() > BUFFER_BYTES {
            let file = self.file.get_or_insert_with(|| TempFile::new(0));
            file.write(file.size(), &self.buffer)?;
            self.buffer.clear();
        }
        Ok(())
    }
}

impl<'a> ChangedRow<'a> {
    fn parse(bytes: &'a [u8]) -> ChangedRow<'a> {
        // The name comes last, because it may contain a separator.
        let mut fields = bytes.splitn(3, |byte| *byte == FIELD);
        let mut next = || fields.next().unwrap_or_default();
        let values = |field: &'a [u8]| field.split(|byte| *byte == VALUE).skip(1).collect();
        let (before, after) = (values(next()), values(next()));
        ChangedRow { before, after, table: str::from_utf8(next()).unwrap_or_default() }
    }
}

/// # Safety
/// Only SQLite may call this, as the hook that [`PreupdateCollector::hook`] has set.
#[cfg(preupdate_hook)]
unsafe extern "C" fn collect(
    context: *mut c_void,
    db: *mut ffi::sqlite3,
    operation: c_int,
    database: *const c_char,
    table: *const c_char,
    old_rowid: i64,
    new_rowid: i64,
) {
    // SAFETY: `context` is the collector. SQLite passes two C strings that outlive this call.
    let (collector, database, table) = unsafe {
        (&*context.cast::<PreupdateCollector>(), CStr::from_ptr(database), CStr::from_ptr(table))
    };
    let mut records = collector.0.lock();
    let Some(records) = records.as_mut().filter(|it| database == c"main" && it.failure.is_none())
    else {
        return;
    };
    let (has_old, has_new) = (operation != ffi::SQLITE_INSERT, operation != ffi::SQLITE_DELETE);
    let pushed = records.push(|out, start| {
        // SAFETY: this runs inside the hook, and reads only the values that the operation has.
        unsafe {
            let old = has_old.then_some(ffi::sqlite3_preupdate_old as ReadValue);
            let new = has_new.then_some(ffi::sqlite3_preupdate_new as ReadValue);
            for (read, rowid) in [(old, old_rowid), (new, new_rowid)] {
                if let Some(read) = read {
                    out.push(VALUE);
                    json::put(out, &rowid);
                    for column in 0..ffi::sqlite3_preupdate_count(db) {
                        out.push(VALUE);
                        put_bounded(out, start, value_of(db, read, column)?);
                    }
                }
                out.push(FIELD);
            }
        }
        out.extend_from_slice(table.to_bytes());
        Ok(())
    });
    records.failure = pushed.err();
}

/// Appends a value to the record that begins at `start`. A large value is `{"omitted":BYTES}`.
fn put_bounded(out: &mut Vec<u8>, start: usize, value: ValueRef<'_>) {
    let is_full = out.len() - start > limits::CHANGE_BYTES_MAX;
    let bytes_max = if is_full { SMALL_VALUE_BYTES_MAX } else { limits::CHANGE_VALUE_BYTES_MAX };
    match value {
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) if bytes.len() > bytes_max => {
            json::put(out, &serde_json::json!({ "omitted": bytes.len() }));
        }
        value => json::put_value(out, value),
    }
}

type ReadValue =
    unsafe extern "C" fn(*mut ffi::sqlite3, c_int, *mut *mut ffi::sqlite3_value) -> c_int;

/// # Safety
/// Only inside the hook. The value is valid until the hook returns.
unsafe fn value_of<'a>(
    db: *mut ffi::sqlite3,
    read: ReadValue,
    column: c_int,
) -> Result<ValueRef<'a>, c_int> {
    let mut value = std::ptr::null_mut();
    // SAFETY: by the contract above.
    match unsafe { read(db, column, &raw mut value) } {
        // SAFETY: SQLite has just set the value.
        ffi::SQLITE_OK => unsafe { value_ref(value) }.ok_or(ffi::SQLITE_NOMEM),
        // A virtual column has no stored value.
        ffi::SQLITE_RANGE | ffi::SQLITE_MISUSE => Ok(ValueRef::Null),
        code => Err(code),
    }
}
