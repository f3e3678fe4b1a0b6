//! The SQL functions that count a session's writes. A session uses many connections, and the node
//! writes its own tables on them. So SQLite's counters of one connection would be wrong.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use rusqlite::functions::FunctionFlags;

use super::super::vfs;
use super::{Connection, SessionCounters, SqlError};

#[derive(Default)]
pub(super) struct SeededCounters {
    changes: AtomicU64,
    /// Session's `total_changes()` minus the connection's, at the time of
    /// [`Connection::set_counters`].
    total_changes: AtomicI64,
    /// Connection's own `total_changes()` at the time of [`Connection::set_counters`].
    own_total_changes: AtomicU64,
    /// Set when a statement has set `changes()` since [`Connection::set_counters`], even to 0.
    pub(super) counted: AtomicBool,
}

impl SeededCounters {
    /// Returns the session's counters, given those of its connection.
    fn of_session(&self, own: SessionCounters) -> SessionCounters {
        let has_written = own.total_changes != self.own_total_changes.load(Ordering::Relaxed);
        let is_own = has_written || self.counted.load(Ordering::Relaxed);
        let changes = if is_own { own.changes } else { self.changes.load(Ordering::Relaxed) };
        let earlier = self.total_changes.load(Ordering::Relaxed);
        SessionCounters {
            changes,
            total_changes: own.total_changes.saturating_add_signed(earlier),
            ..own
        }
    }
}

impl Connection {
    /// Replaces the SQL functions `last_insert_rowid()`, `changes()` and `total_changes()`. The new
    /// functions also count the session's earlier statements on other connections: see
    /// `set_counters`.
    pub(super) fn override_counters(&mut self) -> Result<(), SqlError> {
        type CounterFunction = fn(SessionCounters) -> i64;
        let functions: [(&str, CounterFunction); 3] = [
            ("last_insert_rowid", |counters| counters.last_insert_rowid),
            ("changes", |counters| counters.changes.cast_signed()),
            ("total_changes", |counters| counters.total_changes.cast_signed()),
        ];
        for (name, answer) in functions {
            let counters = self.counters.clone();
            let flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_INNOCUOUS;
            self.raw.create_scalar_function(name, 0, flags, move |context| {
                Ok(answer(counters.of_session(vfs::counts_of(context)?)))
            })?;
        }
        Ok(())
    }

    /// Sets this connection's counters to those of the session that now owns it.
    pub fn set_counters(&self, counters: &SessionCounters) {
        vfs::set_last_insert_rowid(&self.raw, counters.last_insert_rowid);
        let own = self.raw.total_changes();
        let total = counters.total_changes.cast_signed().saturating_sub_unsigned(own);
        self.counters.changes.store(counters.changes, Ordering::Relaxed);
        self.counters.total_changes.store(total, Ordering::Relaxed);
        self.counters.own_total_changes.store(own, Ordering::Relaxed);
        self.counters.counted.store(false, Ordering::Relaxed);
    }

    /// Returns the values that the three SQL functions have now.
    pub(super) fn counters(&self) -> SessionCounters {
        self.counters.of_session(SessionCounters::of_sqlite(&self.raw))
    }
}
