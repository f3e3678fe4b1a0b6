//! New rowids for concurrent transactions. SQLite would give each of them the same one, the largest
//! of its snapshot plus 1. So the leader has a counter for each table, from which a transaction
//! *reserves* numbers.
//!
//! Other writers can still take such a number, or a higher one. A [`super::reporter`] records their
//! work here. All of this exists only while a concurrent transaction is open, so an idle database
//! has SQLite's own rowids.
//!
//! *Invariant*: no number is reserved twice. [`ReservedRowids::claim`] fails for a number that a
//! holder of the write slot has written since it was reserved.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use rusqlite::ffi;

use super::footprint::{Footprint, TableId};
use super::recent::RecentUse;
use crate::sqlite::Value;

/// Once this many tables have counters, a new one drops all counters without reserved numbers.
const TABLES_MAX: usize = 1024;

/// Limit of [`RowidCounter::written`]. Beyond it, the last range grows to hold each further number.
const RANGES_MAX: usize = 32;

/// The counters of one database.
#[derive(Default)]
pub(crate) struct Rowids {
    /// Number of [`RowidsGuard`] values. It changes under the lock of `state`.
    users: AtomicUsize,
    /// Set if holders of the write slot take their rowids from the counters, too.
    binds_slot_holders: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    period: BusyPeriod,
    counters: BTreeMap<Box<str>, RowidCounter>,
    recent: RecentUse,
}

/// Id of a span of time in which at least one concurrent transaction was always open. The counters
/// and `recent` are reset at its end.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct BusyPeriod(u64);

#[derive(Default)]
struct RowidCounter {
    /// Largest number that was given out or committed.
    last: i64,
    /// Higher numbers that holders of the slot have written, and perhaps rolled back. The counter
    /// skips them, but does not jump to them: a huge rolled-back number would raise it for good.
    written: Vec<RangeInclusive<i64>>,
    /// Reserved numbers that no writer has taken.
    reserved: BTreeSet<i64>,
    /// AUTOINCREMENT's sequence when a holder of the slot first used this counter. Numbers up to it
    /// may have been written, and deleted again, before the counter existed.
    floor: Option<i64>,
}

/// The largest numbers of a table, as a transaction sees them.
#[derive(Clone, Copy)]
pub(crate) struct LargestRowids {
    pub rowid: i64,
    /// 0 without AUTOINCREMENT.
    pub sequence: i64,
    /// Largest rowid that the transaction has inserted itself, and may still roll back.
    pub own: Option<i64>,
}

/// Keeps the counters alive. A transaction holds it until its commit is applied, because
/// transactions that begin before then do not see its rows.
pub(crate) struct RowidsGuard(Arc<Rowids>);

pub(crate) struct ReservedRowids {
    rowids: Arc<Rowids>,
    table: Box<str>,
    pub numbers: RangeInclusive<i64>,
    is_claimed: bool,
}

impl RowidCounter {
    /// Returns `None` if SQLite should choose the numbers.
    fn draw(&mut self, largest: LargestRowids, count: i64) -> Option<RangeInclusive<i64>> {
        let seen = largest.rowid.max(largest.sequence);
        if seen > self.last && largest.own == Some(seen) {
            // The counter must not follow a number that may be rolled back.
            return None;
        }

        let mut before = self.last.max(seen);
        self.written.sort_by_key(|range| *range.start());
        for range in &self.written {
            if *range.start() <= before.checked_add(count)? {
                before = before.max(*range.end());
            }
        }
        self.raise(before.checked_add(count)?);
        Some(before + 1..=self.last)
    }

    fn raise(&mut self, last: i64) {
        self.last = self.last.max(last);
        self.written.retain(|range| *range.end() > self.last);
    }

    fn mark_written(&mut self, rowid: i64) {
        self.reserved.remove(&rowid);
        if rowid <= self.last || self.written.iter().any(|range| range.contains(&rowid)) {
            return;
        }
        let is_full = self.written.len() >= RANGES_MAX;
        match self.written.last_mut() {
            Some(range) if is_full || *range.end() == rowid - 1 => {
                *range = rowid.min(*range.start())..=rowid.max(*range.end());
            }
            _ => self.written.push(rowid..=rowid),
        }
    }
}

impl State {
    fn counter(&mut self, table: &str) -> Option<&mut RowidCounter> {
        if !self.counters.contains_key(table) {
            if self.counters.len() >= TABLES_MAX {
                self.counters.retain(|_, counter| !counter.reserved.is_empty());
            }
            self.counters.insert(table.into(), RowidCounter::default());
        }
        self.counters.get_mut(table)
    }
}

impl Rowids {
    pub(crate) fn register_user(self: &Arc<Rowids>) -> RowidsGuard {
        let _state = self.state.lock();
        self.users.fetch_add(1, Ordering::SeqCst);
        RowidsGuard(self.clone())
    }

    /// Returns the number of concurrent transactions, including those that wait for a quorum.
    #[inline]
    pub(crate) fn users(&self) -> usize {
        self.users.load(Ordering::SeqCst)
    }

    pub(crate) fn set_binds_slot_holders(&self, binds_slot_holders: bool) {
        self.binds_slot_holders.store(binds_slot_holders, Ordering::Relaxed);
    }

    /// True when each holder of the write slot must leave reserved numbers alone.
    pub(crate) fn binds_slot_holders(&self) -> bool {
        self.binds_slot_holders.load(Ordering::Relaxed)
    }

    /// True when SQLite's next rowid may be one that is reserved.
    pub(crate) fn is_contended(&self, table: &str) -> bool {
        self.state.lock().counters.get(table).is_some_and(|counter| !counter.reserved.is_empty())
    }

    /// Returns the first of `register_user` numbers for the holder of the slot. `None` if SQLite
    /// should choose them.
    pub(crate) fn take(&self, table: &str, largest: LargestRowids, count: i64) -> Option<i64> {
        let mut state = self.state.lock();
        let counter = state.counters.get_mut(table)?;
        counter.floor.get_or_insert(largest.sequence);
        counter.draw(largest, count).map(|numbers| *numbers.start())
    }

    /// Like [`Rowids::take`], for a concurrent transaction.
    pub(crate) fn reserve(
        self: &Arc<Rowids>,
        table: &str,
        largest: LargestRowids,
        count: i64,
    ) -> Option<ReservedRowids> {
        let mut state = self.state.lock();
        let counter = state.counter(table)?;
        let numbers = counter.draw(largest, count)?;
        counter.reserved.extend(numbers.clone());
        Some(ReservedRowids {
            rowids: self.clone(),
            table: table.into(),
            numbers,
            is_claimed: false,
        })
    }

    pub(crate) fn record_statement(
        &self,
        footprint: &Footprint,
        params: &[Value],
        version: u64,
    ) -> BusyPeriod {
        let mut state = self.state.lock();
        state.recent.record_statement(footprint, params, version);
        state.period
    }

    /// Records that the holder of the slot, which will make `version`, has changed a row of the
    /// table `name`. `operation` is SQLite's code for an insert, an update or a delete.
    pub(super) fn record_write(&self, operation: i32, name: &str, rowid: i64, version: u64) {
        let mut state = self.state.lock();
        if self.users() == 0 {
            return;
        }
        let table = TableId::of(name);
        let is_insert = operation == ffi::SQLITE_INSERT;
        if is_insert {
            // An insert sets all values, so an addition to this row must not seem to precede it.
            state.recent.record_read(table, rowid, version);
        }
        state.recent.record_write(table, rowid, version);
        state.recent.keys.record_write(table, is_insert.then_some(rowid), version);
        if let Some(counter) = state.counter(name).filter(|_| operation != ffi::SQLITE_DELETE) {
            counter.mark_written(rowid);
        }
    }

    pub(super) fn raise_counter(&self, table: &str, rowid: i64) {
        if let Some(counter) = self.state.lock().counters.get_mut(table) {
            counter.raise(rowid);
        }
    }

    /// Locks the counters, and returns the record of what the holders of the slot have done.
    pub(in crate::sqlite) fn recent(&self) -> MappedMutexGuard<'_, RecentUse> {
        MutexGuard::map(self.state.lock(), |state| &mut state.recent)
    }
}

impl ReservedRowids {
    /// Returns true if the holder of the slot may use the numbers. `sequence` is AUTOINCREMENT's,
    /// or 0.
    pub(crate) fn claim(&mut self, sequence: i64) -> bool {
        // A replay can restart, on another thread or with the current time. Its first attempt may
        // have removed these numbers from `reserved`, but they are still ours.
        if self.is_claimed {
            return true;
        }

        let mut state = self.rowids.state.lock();
        let Some(counter) = state.counters.get_mut(&self.table) else { return false };
        let floor = *counter.floor.get_or_insert(sequence);
        let are_free = || self.numbers.clone().all(|number| counter.reserved.contains(&number));
        self.is_claimed = *self.numbers.start() > floor && are_free();
        self.is_claimed
    }
}

impl Drop for ReservedRowids {
    fn drop(&mut self) {
        if let Some(counter) = self.rowids.state.lock().counters.get_mut(&self.table) {
            for number in self.numbers.clone() {
                counter.reserved.remove(&number);
            }
        }
    }
}

impl Drop for RowidsGuard {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        if self.0.users.fetch_sub(1, Ordering::SeqCst) == 1 {
            *state = State { period: BusyPeriod(state.period.0 + 1), ..State::default() };
        }
    }
}
