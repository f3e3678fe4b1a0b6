//! New rowids for concurrent transactions. SQLite would give each of them the same one, the largest
//! of its snapshot plus 1. So the leader counts for each table, and a transaction *reserves* numbers.
//!
//! Other writers can still take such a number. SQLite's update hook reports that here. The counters
//! exist only while a concurrent transaction is open, so an idle database has SQLite's own rowids.
//!
//! *Invariant*: no number is reserved twice. [`Reserved::claim`] fails for a number that a holder of
//! the write slot has written since it was reserved.
#![allow(unsafe_code)]

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{CStr, c_char, c_int, c_void};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;
use rusqlite::ffi;

use super::link::Link;

/// Tables above this number keep a counter only while they have reserved numbers.
const TABLES_MAX: usize = 1024;

/// The counters of one database.
#[derive(Default)]
pub(crate) struct Rowids {
    /// Number of [`Counting`] values. It changes under the lock of `counters`.
    users: AtomicUsize,
    /// Set if holders of the write slot take their rowids from the counters, too.
    is_for_all: AtomicBool,
    counters: Mutex<Counters>,
}

type Counters = BTreeMap<Box<str>, Counter>;

#[derive(Default)]
struct Counter {
    /// Largest number that was reserved or written.
    last: i64,
    /// Reserved numbers that no writer has taken.
    free: BTreeSet<i64>,
    /// AUTOINCREMENT's sequence when a holder of the slot first used this counter. Numbers up to it
    /// may have been written, and deleted again, before the counter existed.
    floor: Option<i64>,
}

/// The largest numbers of a table, as a transaction sees them.
#[derive(Clone, Copy)]
pub(super) struct Largest {
    pub rowid: i64,
    /// 0 without AUTOINCREMENT.
    pub sequence: i64,
}

/// Keeps the counters alive. A transaction has it until its commit is applied: a transaction that
/// begins earlier does not see its rows.
pub(crate) struct Counting(Arc<Rowids>);

pub(super) struct Reserved {
    rowids: Arc<Rowids>,
    table: Box<str>,
    pub numbers: RangeInclusive<i64>,
    is_claimed: bool,
}

impl Counter {
    fn draw(&mut self, largest: Largest, count: i64) -> Option<RangeInclusive<i64>> {
        let before = self.last.max(largest.rowid).max(largest.sequence);
        self.last = before.checked_add(count)?;
        Some(before + 1..=self.last)
    }
}

fn counter_of<'a>(counters: &'a mut Counters, table: &str) -> Option<&'a mut Counter> {
    if !counters.contains_key(table) {
        if counters.len() >= TABLES_MAX {
            counters.retain(|_, counter| !counter.free.is_empty());
        }
        counters.insert(table.into(), Counter::default());
    }
    counters.get_mut(table)
}

impl Rowids {
    pub(crate) fn count(self: &Arc<Rowids>) -> Counting {
        let _counters = self.counters.lock();
        self.users.fetch_add(1, Ordering::SeqCst);
        Counting(self.clone())
    }

    /// Returns the number of concurrent transactions, with those that wait for their quorum.
    pub(crate) fn users(&self) -> usize {
        self.users.load(Ordering::Relaxed)
    }

    pub(crate) fn set_for_all(&self, is_for_all: bool) {
        self.is_for_all.store(is_for_all, Ordering::Relaxed);
    }

    /// True when a holder of the write slot may have to ask [`Rowids::is_contended`].
    #[inline]
    pub(super) fn concern_all(&self) -> bool {
        self.is_for_all.load(Ordering::Relaxed) && self.users() > 0
    }

    /// True when SQLite's next rowid may be one that is reserved.
    pub(super) fn is_contended(&self, table: &str) -> bool {
        self.counters.lock().get(table).is_some_and(|counter| !counter.free.is_empty())
    }

    /// Returns the first of `count` numbers for the holder of the slot. `None` if the numbers are
    /// used up.
    pub(super) fn take(&self, table: &str, largest: Largest, count: i64) -> Option<i64> {
        let mut counters = self.counters.lock();
        let counter = counters.get_mut(table)?;
        counter.floor.get_or_insert(largest.sequence);
        counter.draw(largest, count).map(|numbers| *numbers.start())
    }

    /// Like [`Rowids::take`], for a concurrent transaction.
    pub(super) fn reserve(
        self: &Arc<Rowids>,
        table: &str,
        largest: Largest,
        count: i64,
    ) -> Option<Reserved> {
        let mut counters = self.counters.lock();
        let counter = counter_of(&mut counters, table)?;
        let numbers = counter.draw(largest, count)?;
        counter.free.extend(numbers.clone());
        Some(Reserved { rowids: self.clone(), table: table.into(), numbers, is_claimed: false })
    }

    fn note_written(&self, table: &str, rowid: i64) {
        let mut counters = self.counters.lock();
        if self.users.load(Ordering::SeqCst) > 0
            && let Some(counter) = counter_of(&mut counters, table)
        {
            counter.last = counter.last.max(rowid);
            counter.free.remove(&rowid);
        }
    }
}

impl Reserved {
    /// Returns true if the holder of the slot may use the numbers. `sequence` is AUTOINCREMENT's, or 0.
    pub(super) fn claim(&mut self, sequence: i64) -> bool {
        // A replay that began again has written the numbers itself.
        self.is_claimed = self.is_claimed
            || self.rowids.counters.lock().get_mut(&self.table).is_some_and(|counter| {
                self.numbers.start() > counter.floor.get_or_insert(sequence)
                    && self.numbers.clone().all(|number| counter.free.contains(&number))
            });
        self.is_claimed
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        if let Some(counter) = self.rowids.counters.lock().get_mut(&self.table) {
            for number in self.numbers.clone() {
                counter.free.remove(&number);
            }
        }
    }
}

impl Drop for Counting {
    fn drop(&mut self) {
        let mut counters = self.0.counters.lock();
        if self.0.users.fetch_sub(1, Ordering::SeqCst) == 1 {
            counters.clear();
        }
    }
}

/// Reports the rows that one connection writes.
pub(super) struct Reporter {
    pub rowids: Arc<Rowids>,
    link: Arc<Link>,
}

impl Reporter {
    /// Sets the update hook. The result must outlive the connection.
    pub(super) fn hook(
        connection: &rusqlite::Connection,
        link: Arc<Link>,
        rowids: Arc<Rowids>,
    ) -> Arc<Reporter> {
        let reporter = Arc::new(Reporter { rowids, link });
        let context = Arc::as_ptr(&reporter).cast_mut().cast();
        // SAFETY: the connection is open. `Connection` drops the reporter after it is closed.
        unsafe { ffi::sqlite3_update_hook(connection.handle(), Some(report), context) };
        reporter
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
    let Reporter { rowids, link } = unsafe { &*context.cast::<Reporter>() };
    let is_counting = rowids.users.load(Ordering::SeqCst) > 0;
    if !is_counting || operation == ffi::SQLITE_DELETE || !link.may_write() {
        return;
    }
    // SAFETY: SQLite passes two C strings that outlive this call.
    let (database, table) = unsafe { (CStr::from_ptr(database), CStr::from_ptr(table)) };
    if let Some(table) = table.to_str().ok().filter(|_| database == c"main") {
        rowids.note_written(table, rowid);
    }
}
