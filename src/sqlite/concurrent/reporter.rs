//! Reports what one connection writes and reads to its database's [`Rowids`], while concurrent
//! transactions are open. SQLite's update hook calls this for each changed row.
//!
//! *Invariant*: a writer that overlaps a concurrent transaction reports each of its statements, or
//! else reports that it may have used any table.
#![allow(unsafe_code)]

use std::collections::BTreeMap;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::sync::Arc;

use parking_lot::Mutex;
use rusqlite::ffi;

use super::footprint::Footprint;
use super::rowids::{BusyPeriod, Rowids};
use crate::sqlite::Value;
use crate::sqlite::link::VfsLink;

pub(crate) struct Reporter {
    pub rowids: Arc<Rowids>,
    link: Arc<VfsLink>,
    transaction: Mutex<Transaction>,
}

/// What is known about the connection's open transaction.
#[derive(Default)]
struct Transaction {
    reported: ReportCoverage,
    /// The largest rowid that it has inserted into each table.
    inserted: BTreeMap<Box<str>, i64>,
    /// Set once a statement was rolled back. Any row of `inserted` may then be gone.
    has_undone: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum ReportCoverage {
    #[default]
    NoStatement,
    AllStatements(BusyPeriod),
    NotAll,
}

impl Reporter {
    /// Sets the update hook. The result must outlive the connection.
    pub(crate) fn hook(
        connection: &rusqlite::Connection,
        link: Arc<VfsLink>,
        rowids: Arc<Rowids>,
    ) -> Arc<Reporter> {
        let reporter = Arc::new(Reporter { rowids, link, transaction: Mutex::default() });
        let context = Arc::as_ptr(&reporter).cast_mut().cast();
        // SAFETY: the connection is open. `Connection` drops the reporter after it is closed.
        unsafe { ffi::sqlite3_update_hook(connection.handle(), Some(report), context) };
        reporter
    }

    /// True when the connection holds the write slot, and concurrent transactions are open.
    #[inline]
    pub(crate) fn is_reporting(&self) -> bool {
        self.rowids.users() > 0 && self.link.may_write()
    }

    /// Returns the version that the holder of the write slot will make.
    pub(crate) fn next_version(&self) -> u64 {
        self.link.store().head().version + 1
    }

    /// Reports a statement of the open transaction. `None` if it is not known how it uses the
    /// tables.
    pub(crate) fn report_statement(&self, footprint: Option<&Footprint>, params: &[Value]) {
        let period =
            footprint.map(|it| self.rowids.record_statement(it, params, self.next_version()));
        let reported = &mut self.transaction.lock().reported;
        *reported = match period.map(ReportCoverage::AllStatements) {
            Some(all) if *reported == all || *reported == ReportCoverage::NoStatement => all,
            _ => ReportCoverage::NotAll,
        };
        if *reported == ReportCoverage::NotAll && self.is_reporting() {
            let version = self.next_version();
            self.rowids.recent().record_unknown(version);
        }
    }

    /// Returns the largest rowid that the open transaction has inserted into `table`.
    pub(crate) fn largest_inserted(&self, table: &str) -> Option<i64> {
        self.transaction.lock().inserted.get(table).copied()
    }

    pub(crate) fn mark_undone(&self) {
        self.transaction.lock().has_undone = true;
    }

    pub(crate) fn report_commit(&self) {
        let transaction = self.transaction.lock();
        if transaction.has_undone {
            return;
        }
        for (table, rowid) in &transaction.inserted {
            self.rowids.raise_counter(table, *rowid);
        }
    }

    pub(crate) fn end_transaction(&self) {
        *self.transaction.lock() = Transaction::default();
    }

    fn report_row(&self, operation: c_int, table: &str, rowid: i64) {
        let mut transaction = self.transaction.lock();
        if operation == ffi::SQLITE_INSERT {
            match transaction.inserted.get_mut(table) {
                Some(largest) => *largest = rowid.max(*largest),
                None => drop(transaction.inserted.insert(table.into(), rowid)),
            }
        }
        if self.link.may_write() {
            let version = self.next_version();
            self.rowids.record_write(operation, table, rowid, version);
            // The statement may have begun before any concurrent transaction did.
            if transaction.reported == ReportCoverage::NotAll {
                self.rowids.recent().record_unknown(version);
            }
        }
    }
}

/// # Safety
/// Only SQLite may call this, as the hook that [`Reporter::hook`] has set.
unsafe extern "C" fn report(
    context: *mut c_void,
    operation: c_int,
    database: *const c_char,
    table: *const c_char,
    rowid: i64,
) {
    // SAFETY: `context` is the reporter.
    let reporter = unsafe { &*context.cast::<Reporter>() };
    if reporter.rowids.users() == 0 {
        return;
    }
    // SAFETY: SQLite passes two C strings that outlive this call.
    let (database, table) = unsafe { (CStr::from_ptr(database), CStr::from_ptr(table)) };
    if let Some(table) = table.to_str().ok().filter(|_| database == c"main") {
        reporter.report_row(operation, table, rowid);
    }
}
