//! Steps a statement that writes, and undoes what SQLite would keep of it after an error.

use std::sync::atomic::Ordering;

use rusqlite::ffi;

use super::rows::{WatchedSink, step_all, step_rows};
use super::schema::FORGET_SCHEMA;
use super::{
    Connection, ExecSummary, RowSink, SessionCounters, SqlError, SqlText, Statement, Verb,
};

impl Connection {
    /// Steps a statement that writes to its end, and records the counters, also if it fails.
    pub(super) fn step_writing(
        &self,
        sql: SqlText<'_>,
        statement: &mut Statement,
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        let before = self.raw.total_changes();
        let returning = statement.column_count() > 0;
        let mut changes = None;
        let stepped = if returning {
            self.step_returning(statement, sink, &mut changes)
        } else {
            self.ok_if_committed(step_all(statement, sink))
        };

        let interrupted =
            |error: &SqlError| error.primary() == ffi::SQLITE_INTERRUPT && !self.is_autocommit();
        if stepped.as_ref().is_err_and(interrupted) {
            // SQLite usually rolls back the transaction when a write is interrupted. It does not if
            // the interrupt comes after the statement's last step, so the rollback is done here.
            self.roll_back();
        }
        if stepped.is_err() && sql.verb == Verb::Alter {
            // SQLite has undone the failed ALTER in the database, but not in its cached schema.
            self.execute_internal(FORGET_SCHEMA)?;
        }

        if sql.verb.counts_changes() {
            self.counters.counted.store(true, Ordering::Relaxed);
        }
        if let Some(changes) = changes
            && changes != self.raw.changes()
        {
            self.set_counters(&SessionCounters { changes, ..self.counters() });
        }
        let ran = ExecSummary {
            wrote: true,
            last_insert_rowid: self.raw.last_insert_rowid(),
            changes: changes.unwrap_or(self.raw.changes()),
            total_changes: self.raw.total_changes() - before,
            ..ExecSummary::default()
        };
        // A failed statement changes the counters, too.
        self.last_write.set(Some(ran));
        let (columns, rows) = stepped?;
        Ok(ExecSummary { columns, rows, ..ran })
    }

    /// Steps a statement that writes and returns rows. Undoes the statement if the sink fails or a
    /// row is too large. A reset alone would keep the changes. If SQLite itself fails, it
    /// undoes the statement (except with `OR FAIL`).
    fn step_returning(
        &self,
        statement: &mut Statement,
        sink: &mut dyn RowSink,
        changes: &mut Option<u64>,
    ) -> Result<(usize, u64), SqlError> {
        if self.is_autocommit() {
            let stepped = step_rows(statement, sink);
            if stepped.is_ok() {
                statement.reset();
            } else {
                self.commit_veto.reset_without_commit(statement);
            }
            return self.ok_if_committed(stepped);
        }

        let mut sink = WatchedSink { sink, refused: false };
        self.in_savepoint(|| {
            let stepped = step_all(statement, &mut sink);
            // At the savepoint's end, FTS5 writes its index, which overwrites `changes()`.
            *changes = Some(self.raw.changes());
            let lacks_row =
                |error: &SqlError| error.may_roll_back() || error.code == ffi::SQLITE_TOOBIG;
            let undo = sink.refused || stepped.as_ref().is_err_and(lacks_row);
            (stepped, undo)
        })
    }

    /// Runs `work` in a savepoint. If no transaction is open, the savepoint is the transaction.
    /// `work` returns its result, and a flag that is true if its changes must be undone.
    pub(super) fn in_savepoint<T>(
        &self,
        work: impl FnOnce() -> (Result<T, SqlError>, bool),
    ) -> Result<T, SqlError> {
        let alone = self.raw.is_autocommit();
        self.execute_internal("SAVEPOINT quire_internal")?;
        let (done, undo) = work();

        if self.raw.is_autocommit() {
            // An error has ended the whole transaction, and the savepoint with it.
            return done;
        }
        if undo && alone {
            // The savepoint is the whole transaction. ROLLBACK TO and RELEASE would commit it, and
            // create an empty version.
            self.roll_back();
            return done;
        }

        let undone =
            if undo { self.execute_internal("ROLLBACK TO quire_internal") } else { Ok(()) };
        // If the savepoint is the whole transaction, RELEASE commits. RELEASE can fail and leave
        // the savepoint open, so the changes are then undone below.
        let released = undone.and_then(|()| self.execute_internal("RELEASE quire_internal"));
        let released = self.ok_if_committed(released);
        let undo_all = "ROLLBACK TO quire_internal; RELEASE quire_internal";
        if released.is_err() && (alone || self.execute_internal(undo_all).is_err()) {
            self.roll_back();
        }
        released.and(done)
    }
}
