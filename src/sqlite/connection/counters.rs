//! The SQL functions that count a session's writes. A session uses many connections, and the node
//! writes its own tables on them. So SQLite's counters of one connection would be wrong.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use rusqlite::functions::FunctionFlags;

use super::super::vfs;
use super::{Connection, Counters, SqlError};

#[derive(Default)]
pub(super) struct SeededCounters {
    changes: AtomicI64,
    /// Session's `total_changes()` minus the connection's, at the time of [`Connection::seed`].
    total_changes: AtomicI64,
    /// Connection's own `total_changes()` at the time of [`Connection::seed`].
    own_total_changes: AtomicI64,
    /// Set when a statement has set `changes()` since [`Connection::seed`], even to 0.
    pub(super) counted: AtomicBool,
}

impl SeededCounters {
    fn changes(&self, own: &vfs::Counts) -> i64 {
        let has_written = own.total_changes != self.own_total_changes.load(Ordering::Relaxed);
        if has_written || self.counted.load(Ordering::Relaxed) {
            own.changes
        } else {
            self.changes.load(Ordering::Relaxed)
        }
    }

    fn total_changes(&self, own: &vfs::Counts) -> i64 {
        self.total_changes.load(Ordering::Relaxed).saturating_add(own.total_changes)
    }
}

impl Connection {
    /// Replaces the SQL functions `last_insert_rowid()`, `changes()` and `total_changes()`. The new
    /// functions also count the session's earlier statements on other connections: see `seed`.
    pub(super) fn override_counters(&mut self) -> Result<(), SqlError> {
        type Answer = fn(&SeededCounters, &vfs::Counts) -> i64;
        let functions: [(&str, Answer); 3] = [
            ("last_insert_rowid", |_, own| own.last_insert_rowid),
            ("changes", SeededCounters::changes),
            ("total_changes", SeededCounters::total_changes),
        ];
        for (name, answer) in functions {
            let counters = self.counters.clone();
            let flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_INNOCUOUS;
            self.raw.create_scalar_function(name, 0, flags, move |context| {
                Ok(answer(&counters, &vfs::counts_of(context)?))
            })?;
        }
        Ok(())
    }

    /// Sets this connection's counters to those of the session that now owns it.
    pub fn seed(&self, counters: &Counters) {
        let as_i64 = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
        vfs::set_last_insert_rowid(&self.raw, counters.last_insert_rowid);
        let own = as_i64(self.raw.total_changes());
        let total = as_i64(counters.total_changes).saturating_sub(own);
        self.counters.changes.store(as_i64(counters.changes), Ordering::Relaxed);
        self.counters.total_changes.store(total, Ordering::Relaxed);
        self.counters.own_total_changes.store(own, Ordering::Relaxed);
        self.counters.counted.store(false, Ordering::Relaxed);
    }

    /// Returns the values that the three SQL functions have now.
    pub(super) fn counters(&self) -> Counters {
        let own = vfs::Counts {
            last_insert_rowid: self.raw.last_insert_rowid(),
            changes: self.raw.changes().cast_signed(),
            total_changes: self.raw.total_changes().cast_signed(),
        };
        Counters {
            last_insert_rowid: own.last_insert_rowid,
            changes: self.counters.changes(&own).cast_unsigned(),
            total_changes: self.counters.total_changes(&own).cast_unsigned(),
        }
    }
}
