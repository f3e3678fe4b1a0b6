//! Statements that take effect as a whole or not at all. SQLite keeps the rows before an error if
//! the conflict rule is FAIL: in the statement, in a constraint, or in a trigger.
//!
//! *Invariant*: after an error of [`Connection::atomically`], its work has changed nothing.

use quire_base::sql;

use super::once::fingerprint;
use super::{
    Connection, ExecSummary, ExtraParams, OnceRequest, RowSink, SqlError, SqlText, Value,
    check_may_block,
};

fn has_fail(sql: &str) -> bool {
    sql::words(sql).any(|word| word.eq_ignore_ascii_case("FAIL"))
}

impl Connection {
    /// True when `sql` may fail and keep some of its changes. The caller holds the write slot.
    pub(crate) fn may_fail_partially(&self, sql: &str) -> bool {
        has_fail(sql) || self.schema_has_fail().unwrap_or(true)
    }

    /// Returns `None` if the schema cannot be read.
    fn schema_has_fail(&self) -> Option<bool> {
        let version = self.link.newest_schema().ok()?;
        if let Some((_, found)) = self.fail_in_schema.get().filter(|(of, _)| *of == version) {
            return Some(found);
        }
        let search = || -> rusqlite::Result<bool> {
            let candidates = "SELECT sql FROM main.sqlite_schema WHERE instr(lower(sql), 'fail')";
            let mut statement = self.raw.prepare(candidates)?;
            let mut texts = statement.query_map([], |row| row.get::<_, String>(0))?;
            texts.try_fold(false, |found, text| Ok(found || has_fail(&text?)))
        };
        let found = self.unguarded(search).ok()?;
        self.fail_in_schema.set(Some((version, found)));
        Some(found)
    }

    pub(super) fn execute_atomic(
        &self,
        request: Option<&OnceRequest>,
        sql: SqlText<'_>,
        params: &[Value],
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        check_may_block();
        self.atomically(request, [(sql.text, params)], sink, |sink| {
            self.with_prepared(sql, |it| self.step(sql, it, params, ExtraParams::Refused, sink))
        })
    }

    /// Runs `work`, which steps `statements`, and undoes all of it after any error.
    pub(super) fn atomically<'a>(
        &self,
        request: Option<&OnceRequest>,
        statements: impl IntoIterator<Item = (&'a str, &'a [Value])>,
        sink: &mut dyn RowSink,
        work: impl FnOnce(&mut dyn RowSink) -> Result<ExecSummary, SqlError>,
    ) -> Result<ExecSummary, SqlError> {
        let ran = match request {
            // A request with an id is always a whole transaction. So the rollback undoes no earlier
            // statement of the client.
            Some(request) => self.find_or_run(request, fingerprint(statements), sink, |sink| {
                work(sink).inspect_err(|_| self.roll_back())
            }),
            None => self.in_savepoint(|| {
                let ran = work(sink);
                let has_failed = ran.is_err();
                (ran, has_failed)
            }),
        };
        ran.map_err(|error| self.add_details(error))
    }
}
