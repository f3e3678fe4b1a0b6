//! Statements that take effect as a whole or not at all. SQLite keeps the rows before an error if
//! the conflict rule is FAIL: in the statement, in a constraint, or in a trigger.
//!
//! *Invariant*: after an error of [`Connection::run_whole`], the statement has changed nothing.

use quire_base::sql;

use super::once::fingerprint;
use super::{Cancel, Connection, Ran, Request, RowSink, SqlError, Surplus, Value, note_blocking};

fn has_fail(sql: &str) -> bool {
    sql::words(sql).any(|word| word.eq_ignore_ascii_case("FAIL"))
}

impl Connection {
    /// True when `sql` may fail and keep some of its changes. The caller holds the write slot.
    pub(crate) fn may_keep_part(&self, sql: &str) -> bool {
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
        let found = self.unjudged(search).ok()?;
        self.fail_in_schema.set(Some((version, found)));
        Some(found)
    }

    /// Like [`Connection::run`], or [`Connection::run_once`] with a `request`. Any error undoes the
    /// whole statement.
    pub(crate) fn run_whole(
        &self,
        request: Option<&Request>,
        sql: &str,
        params: &[Value],
        cancel: &Cancel,
        sink: &mut dyn RowSink,
    ) -> Result<Ran, SqlError> {
        note_blocking();
        let step = |sink: &mut dyn RowSink| {
            self.with_prepared(sql, |it| self.step(sql, it, params, Surplus::Refused, sink))
        };
        let ran = self.stop.watch(cancel, || {
            let ran = match request {
                Some(request) => {
                    self.find_or_run(request, fingerprint([(sql, params)]), sink, |sink| {
                        step(sink).inspect_err(|_| self.roll_back())
                    })
                }
                None => self.in_savepoint(|| {
                    let ran = step(sink);
                    let has_failed = ran.is_err();
                    (ran, has_failed)
                }),
            };
            ran.map_err(|error| self.explain(error))
        });
        self.within_time(ran)
    }
}
