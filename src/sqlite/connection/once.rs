//! Requests with an id (an idempotency key) are executed at most once, even if the client retries.
//! The request's transaction also writes its result to an internal table, which Raft replicates
//! like any other. So a later leader that has the request's changes also has its row.
//!
//! ```sql
//! CREATE TABLE _quire_requests(
//!     position INTEGER PRIMARY KEY,  -- bytes of all results stored before, with their overhead
//!     id BLOB NOT NULL UNIQUE,       -- id of the request
//!     at INTEGER NOT NULL,           -- time in ms, by `RequestClock`
//!     result BLOB NOT NULL)          -- a `StoredResult`
//! ```
//!
//! The first request with an id creates the table. Storing a row also removes what is beyond
//! the limits of [`Retention`]. A request is refused if it is so old that its row may have
//! been deleted. So no request runs twice.
//!
//! A follower adds an id to a write that it forwards. Those ids are in `_quire_attempts`, which has
//! the same columns and smaller limits. So they never evict the id of a client.
//!
//! *Invariant*: one transaction commits both the effect of a request and its row.

mod retention;

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use rusqlite::{OptionalExtension as _, Statement, ffi, params};
use xxhash_rust::xxh3::Xxh3;

use quire_base::planted::{Bug, planted};
use quire_base::{DatabaseId, RequestId, limits};
use quire_store::pages::Store;

use super::super::stored::{RowEncoder, StoredResult, from_malformed, replay};
use super::super::{MARK, ValueRef, heap};
use super::error::ErrorDetail;
use super::rows::hash_value;
use super::{Columns, Connection, ExecSummary, ExtraParams, RowSink, SqlError, SqlText, Value};
pub use retention::Retention;

const BEGIN: &str = "/* quire */ BEGIN IMMEDIATE";
const COMMIT: &str = "/* quire */ COMMIT";
pub(super) const COLUMNS: &str = "(\
    position INTEGER PRIMARY KEY, id BLOB NOT NULL UNIQUE, at INTEGER NOT NULL, \
    result BLOB NOT NULL)";

/// A table of request ids, with the statements for it.
struct IdTable {
    name: &'static str,
    find: &'static str,
    first: &'static str,
    last: &'static str,
    insert: &'static str,
    forget: &'static str,
}

macro_rules! table {
    ($name:literal) => {
        IdTable {
            name: $name,
            find: concat!("/* quire */ SELECT result FROM main.", $name, " WHERE id = ?1"),
            first: concat!(
                "/* quire */ SELECT position, at FROM main.",
                $name,
                " ORDER BY position LIMIT 1"
            ),
            last: concat!(
                "/* quire */ SELECT position, at, length(result) FROM main.",
                $name,
                " ORDER BY position DESC LIMIT 1"
            ),
            insert: concat!("/* quire */ INSERT INTO main.", $name, " VALUES(?1, ?2, ?3, ?4)"),
            forget: concat!("/* quire */ DELETE FROM main.", $name, " WHERE position <= ?1"),
        }
    };
}

const OF_CLIENTS: IdTable = table!("_quire_requests");
const OF_FOLLOWERS: IdTable = table!("_quire_attempts");

/// Names of the tables of request ids.
pub(crate) const ID_TABLES: [&str; 2] = [OF_CLIENTS.name, OF_FOLLOWERS.name];

/// Size of rows that certainly fit into a stored result, together with its header.
const OPTIONAL_ROWS_BYTES_MAX: usize = limits::REQUEST_RESULT_BYTES_MAX - 64;

#[derive(Clone, Copy, Debug)]
pub struct OnceRequest {
    pub id: RequestId,
    /// Upper bound of the time since the client first sent the request.
    pub age: Duration,
    /// The table's next `position`, as read before the first attempt. If set, `age` is not used.
    pub after: Option<i64>,
    /// Time of arrival, on this node's monotonic clock.
    pub now: Duration,
    /// Time at which this node became leader, on the same clock.
    pub leads_since: Duration,
    /// Time of arrival, as Unix time. While the table has no row, `RequestClock` counts on from
    /// this value.
    pub unix: Duration,
    pub retention: Retention,
}

/// Clock for the `at` column of the rows. It is used to decide if a request's row may have been
/// deleted. The clock advances only while a node leads, so it can fall behind real time but never
/// run ahead. The time of day on the machines does not matter.
///
/// Let `now` be the request's arrival on this clock, and `age` its [`OnceRequest::age`]. Then
/// `now - age` is at or before the client's first attempt. Suppose that `now - age` is later than
/// the `at` of the oldest kept row. Then any row of this request is newer than that oldest row, and
/// has not been deleted.
///
/// All connections of a node share the clock.
#[derive(Debug, Default)]
pub struct RequestClock(Mutex<BTreeMap<DatabaseId, Stopwatch>>);

/// State of the [`RequestClock`] for one database. The clock's time is `at` plus the time that has
/// passed since `since`.
#[derive(Debug, Default)]
struct Stopwatch {
    /// Epoch of the database in which the measurement began. A new epoch restarts the measurement,
    /// because the table may then have other rows.
    epoch: Option<u64>,
    since: Duration,
    /// `at` of the newest row when the measurement began.
    at: i64,
    /// Arrival of the last request, on the monotonic clock.
    seen: Duration,
    /// Cached result of counting the table's rows in this epoch.
    excess: Option<retention::ExcessRows>,
}

impl RequestClock {
    /// Records that the rows of a database may have been written at any time until `now`.
    pub(crate) fn mark_written(&self, database: DatabaseId, now: Duration) {
        self.0.lock().entry(database).or_default().seen = now;
    }

    /// Forgets each database for which `exists` is false.
    pub fn retain(&self, exists: impl Fn(DatabaseId) -> bool) {
        self.0.lock().retain(|database, _| exists(*database));
    }

    /// Returns the arrival of `request` on this clock. `last` is the `at` of the newest row.
    fn time_of(&self, request: &OnceRequest, store: &Store, last: i64) -> i64 {
        let epoch = store.epoch();
        let mut watches = self.0.lock();
        let watch = watches.entry(store.id()).or_default();
        if watch.epoch != Some(epoch) {
            // Restarts the measurement: the clock continues from `last` at the time `watch.since`.
            // Every existing row was written before that time, so the clock cannot run ahead.
            watch.since = request.leads_since.max(watch.seen);
            watch.epoch = Some(epoch);
            watch.at = last;
            watch.excess = None;
        }
        watch.seen = watch.seen.max(request.now);
        let passed = request.now.saturating_sub(watch.since);
        watch.at.saturating_add(millis(passed)).max(last)
    }
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

/// Hashes statements and their parameters. The hash is stored with the result, so that the node can
/// refuse a different request that reuses the id.
pub(super) fn fingerprint<'a>(statements: impl IntoIterator<Item = (&'a str, &'a [Value])>) -> u64 {
    let mut hash = Xxh3::new();
    for (sql, params) in statements {
        hash.update(sql.as_bytes());
        for value in params {
            hash_value(&mut hash, value.as_ref());
        }
    }
    hash.digest()
}

/// Passes rows on, and records them as long as they can be stored.
struct RecordingSink<'a> {
    sink: &'a mut dyn RowSink,
    /// `None` once the rows are too large, if the sink does not need them stored.
    recorder: Option<RowEncoder>,
}

impl RecordingSink<'_> {
    fn record(
        &mut self,
        put: impl FnOnce(&mut dyn RowSink) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        match self.recorder.as_mut().map(|recorder| put(recorder)) {
            Some(Err(too_large)) if self.sink.needs_stored_rows() => return Err(too_large),
            Some(Err(_)) => self.recorder = None,
            Some(Ok(())) | None => {}
        }
        Ok(())
    }

    /// Returns what to store for a statement that has succeeded.
    fn finish(self, fingerprint: u64, ran: &ExecSummary) -> StoredResult {
        let needs_rows = self.sink.needs_stored_rows();
        match self.recorder.map(RowEncoder::finish) {
            Some(rows) if needs_rows || rows.len() <= OPTIONAL_ROWS_BYTES_MAX => {
                StoredResult::statement(fingerprint, ran, rows)
            }
            // The row still prevents a second execution.
            _ => StoredResult::failure(fingerprint, &OnceRequest::unstored()),
        }
    }
}

impl RowSink for RecordingSink<'_> {
    fn columns(&mut self, columns: Columns<'_>) -> Result<(), SqlError> {
        self.sink.columns(columns)?;
        self.record(|recorder| recorder.columns(columns))
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        self.sink.row(values)?;
        self.record(|recorder| recorder.row(values))
    }
}

impl Connection {
    /// Runs `sql`, one statement outside of any transaction, unless the request was executed
    /// before. For a repeat, `sink` and the caller get the stored answer. An error that leaves
    /// changes (`INSERT OR FAIL`) is stored as the answer. Any other error changes nothing.
    ///
    /// Afterwards, counters such as `changes()` include the node's writes to `_quire_requests`.
    /// [`Connection::set_counters`] sets them back to the session's values.
    pub(super) fn execute_once(
        &self,
        request: &OnceRequest,
        sql: SqlText<'_>,
        params: &[Value],
        extra_params: ExtraParams,
        sink: &mut dyn RowSink,
    ) -> Result<ExecSummary, SqlError> {
        let fingerprint = fingerprint([(sql.text, params)]);
        let ran = self.find_or_run(request, fingerprint, sink, |sink| {
            self.step_numbered(sql, params, extra_params, sink)
        });
        ran.map_err(|error| self.add_details(error))
    }

    /// Runs `work` and stores its result, in one transaction. If `request` was executed before,
    /// returns the stored result instead.
    pub(super) fn find_or_run(
        &self,
        request: &OnceRequest,
        fingerprint: u64,
        sink: &mut dyn RowSink,
        work: impl FnOnce(&mut dyn RowSink) -> Result<ExecSummary, SqlError>,
    ) -> Result<ExecSummary, SqlError> {
        self.begin_statement();
        self.check_valid()?;
        self.refresh_statistics()?;
        self.run_own_statement(BEGIN, execute)?;
        if let Some(stored) = self.find(request).transpose() {
            self.roll_back();
            return replay_result(stored?, fingerprint, sink);
        }

        let ran = self.run_and_store(request, fingerprint, sink, work).and_then(|ran| {
            let committed = heap::unlimited(|| self.run_own_statement(COMMIT, execute));
            self.ok_if_committed(committed).and(ran)
        });
        self.roll_back();
        ran
    }

    /// Runs `work` and stores its result. `Ok(Err(_))` means that `work` failed but kept changes.
    /// The caller commits on every `Ok`.
    fn run_and_store(
        &self,
        request: &OnceRequest,
        fingerprint: u64,
        sink: &mut dyn RowSink,
        work: impl FnOnce(&mut dyn RowSink) -> Result<ExecSummary, SqlError>,
    ) -> Result<Result<ExecSummary, SqlError>, SqlError> {
        let before = self.raw.total_changes();
        let mut recording = RecordingSink { sink, recorder: Some(RowEncoder::default()) };
        let result = work(&mut recording);
        let stored = match &result {
            Ok(ran) => recording.finish(fingerprint, ran),
            // A statement with `OR FAIL` keeps the changes that it made before the error. These
            // changes are committed, so the error is stored as the result.
            Err(error)
                if error.primary() == ffi::SQLITE_CONSTRAINT
                    && !self.raw.is_autocommit()
                    && self.raw.total_changes() > before =>
            {
                StoredResult::failure(fingerprint, error)
            }
            Err(_) => return result.map(Ok),
        };
        self.store_result(request, &stored)?;
        Ok(result)
    }

    /// Looks up the stored result of a request. Call this before the request's transaction begins.
    /// Fails if the result may have been deleted.
    pub fn find_request(&self, request: &OnceRequest) -> Result<Option<StoredResult>, SqlError> {
        self.begin_statement();
        self.find(request).map_err(|error| self.add_details(error))
    }

    fn find(&self, request: &OnceRequest) -> Result<Option<StoredResult>, SqlError> {
        let found = self.run_own_statement(request.retention.table().find, |statement| {
            statement
                .query_row([request.id.0.as_slice()], |row| row.get::<_, Vec<u8>>(0))
                .optional()
        });
        match found {
            Ok(Some(result)) => StoredResult::decode(&result).map(Some).map_err(from_malformed),
            Ok(None) => self.check_not_forgotten(request).map(|()| None),
            Err(error) if error.is_no_table() => match request.after {
                None | Some(0) => Ok(None),
                Some(_) => Err(OnceRequest::forgotten()),
            },
            Err(error) => Err(error),
        }
    }

    /// Fails if the request is so old that its row may have been deleted. Deleted rows are older
    /// than the oldest remaining row. A client's first attempt is checked too, because it can be
    /// delayed and arrive after the client's retry.
    fn check_not_forgotten(&self, request: &OnceRequest) -> Result<(), SqlError> {
        let table = request.retention.table();
        let Some((position, oldest)) = self.run_own_statement(table.first, first)? else {
            return Ok(());
        };
        if let Some(after) = request.after {
            let end = self.run_own_statement(table.last, last)?.map_or(0, |last| last.end());
            let is_known = (position..=end).contains(&after);
            return if is_known { Ok(()) } else { Err(OnceRequest::forgotten()) };
        }
        if position == 0 {
            return Ok(());
        }
        // The client measured the age, and its clock may run slower than the node's: add a margin.
        let age = request.age + request.age / limits::CLOCK_DRIFT_PARTS;
        let last = self.run_own_statement(table.last, last)?.map_or(oldest, |last| last.at);
        if self.time_of(request, last).saturating_sub(millis(age)) > oldest {
            return Ok(());
        }
        Err(OnceRequest::forgotten())
    }

    fn time_of(&self, request: &OnceRequest, last: i64) -> i64 {
        // The rows of followers must not set the clock by which the age of a client's id is judged.
        // Their own time only decides when they are deleted.
        if request.retention == Retention::OF_FOLLOWERS {
            return millis(request.unix);
        }
        self.requests.time_of(request, self.link.store(), last)
    }

    /// Stores the result of `request` in the open transaction, and deletes the oldest rows.
    pub fn store_result(
        &self,
        request: &OnceRequest,
        stored: &StoredResult,
    ) -> Result<(), SqlError> {
        if planted(Bug::RequestForgotten) {
            return Ok(());
        }
        let table = request.retention.table();
        let result = stored.encode()?;
        let before = match self.run_own_statement(table.last, last) {
            Err(error) if error.is_no_table() => {
                self.ensure_secure_delete(SqlText::new("CREATE TABLE"))?;
                let create = format!("{MARK} CREATE TABLE main.{}{COLUMNS}", table.name);
                self.run_own_statement(&create, execute)?;
                None
            }
            before => before?,
        };
        let position = before.as_ref().map_or(0, NewestRow::end);
        let at = self.time_of(request, before.map_or(millis(request.unix), |before| before.at));
        let inserted = self.run_own_statement(table.insert, |statement| {
            statement.execute(params![position, request.id.0.as_slice(), at, result])
        });
        if let Err(error) = inserted {
            // A duplicate id means that another connection committed the same request after our
            // lookup. When the client sends the request again, it gets the stored result.
            let twice = error.code == ffi::SQLITE_CONSTRAINT_UNIQUE;
            let text =
                "this request was executed on another connection: send it again to get the result";
            return Err(if twice { SqlError::new(ffi::SQLITE_BUSY_SNAPSHOT, text) } else { error });
        }
        let bytes = i64::try_from(result.len()).unwrap_or(i64::MAX);
        self.forget_old_requests(request.retention, &NewestRow { position, at, bytes })
    }

    /// Stores the result of a client's open transaction, just before the client's COMMIT runs. An
    /// error leaves the transaction unchanged.
    pub fn store_transaction_result(
        &self,
        request: &OnceRequest,
        stored: &StoredResult,
    ) -> Result<(), SqlError> {
        self.begin_statement();
        self.check_valid()?;
        let saved = self.execute_internal("SAVEPOINT quire_request");
        let remembered = saved.and_then(|()| {
            let remembered = self.store_despite_query_only(request, stored);
            if remembered.is_err() {
                self.undo_transaction_result();
            }
            remembered
        });
        remembered.map_err(|error| self.add_details(error))
    }

    /// A client may set `PRAGMA query_only` after its last write, and SQLite still commits.
    fn store_despite_query_only(
        &self,
        request: &OnceRequest,
        stored: &StoredResult,
    ) -> Result<(), SqlError> {
        let is_query_only = || {
            let read = || self.raw.pragma_query_value(None, "query_only", |row| row.get(0));
            self.unguarded(read).unwrap_or(false)
        };
        // Check the PRAGMA only after a refusal, so that other COMMITs do not pay for it.
        match self.store_result(request, stored) {
            Err(error) if error.code == ffi::SQLITE_READONLY && is_query_only() => {}
            remembered => return remembered,
        }

        self.execute_internal("PRAGMA query_only = OFF")?;
        let remembered = self.store_result(request, stored);
        self.execute_internal("PRAGMA query_only = ON")?;
        remembered
    }

    /// Undoes [`Connection::store_transaction_result`] if the transaction was not committed.
    pub fn undo_transaction_result(&self) {
        self.enter();
        let undo = "ROLLBACK TO quire_request; RELEASE quire_request";
        if !self.is_autocommit()
            && let Err(error) = self.execute_internal(undo)
        {
            tracing::debug!(%error, "a rollback failed");
            self.roll_back();
        }
    }

    /// Runs a cached statement of the node itself.
    pub(super) fn run_own_statement<T>(
        &self,
        sql: &str,
        with: impl FnOnce(&mut Statement<'_>) -> rusqlite::Result<T>,
    ) -> Result<T, SqlError> {
        debug_assert!(sql.starts_with(MARK));
        // The guard's checks stay off while the statement runs, not only while it is prepared.
        // After a schema change, SQLite prepares the statement again during the run.
        self.guard.set_internal(true);
        let done = self.raw.prepare_cached(sql).and_then(|mut statement| with(&mut statement));
        self.guard.set_internal(false);
        Ok(done?)
    }
}

impl OnceRequest {
    /// Error code for a request that is so old that its stored result may have been deleted.
    pub const FORGOTTEN: i32 = 1101;

    pub fn forgotten() -> SqlError {
        let text = "this request is too old to know whether it was executed, and nothing was \
                    executed now: check the data before you send it with a new id";
        SqlError::new(OnceRequest::FORGOTTEN, text)
    }

    pub(crate) fn reused() -> SqlError {
        let text = "this request id was used for another request, so nothing was done: give each \
                    request its own id";
        SqlError { detail: ErrorDetail::IdReused, ..SqlError::new(ffi::SQLITE_MISUSE, text) }
    }

    /// Returns the error for the repeat of a request whose answer was too large to store.
    pub(crate) fn unstored() -> SqlError {
        let text = "this request was executed, but its answer was too large to keep";
        SqlError::new(OnceRequest::FORGOTTEN, text)
    }
}

fn execute(statement: &mut Statement<'_>) -> rusqlite::Result<()> {
    statement.execute([]).map(drop)
}

fn first(statement: &mut Statement<'_>) -> rusqlite::Result<Option<(i64, i64)>> {
    statement.query_row([], |row| row.try_into()).optional()
}

struct NewestRow {
    position: i64,
    at: i64,
    /// Size of the row's `result`.
    bytes: i64,
}

impl NewestRow {
    /// Returns the position of the next row.
    fn end(&self) -> i64 {
        let overhead = limits::REQUEST_OVERHEAD_BYTES.cast_signed();
        self.position.saturating_add(overhead).saturating_add(self.bytes)
    }
}

fn last(statement: &mut Statement<'_>) -> rusqlite::Result<Option<NewestRow>> {
    let row = statement.query_row([], |row| row.try_into()).optional()?;
    Ok(row.map(|(position, at, bytes)| NewestRow { position, at, bytes }))
}

fn replay_result(
    stored: StoredResult,
    fingerprint: u64,
    sink: &mut dyn RowSink,
) -> Result<ExecSummary, SqlError> {
    match stored {
        StoredResult::Statement {
            fingerprint: of,
            last_insert_rowid,
            changes,
            total_changes,
            rows: recorded,
        } if of == fingerprint => {
            let (columns, rows) = replay(&recorded, sink)?;
            Ok(ExecSummary {
                wrote: true,
                last_insert_rowid,
                changes,
                total_changes,
                parameters: 0,
                columns,
                rows,
            })
        }
        StoredResult::Failure { fingerprint: of, code, message } if of == fingerprint => {
            Err(SqlError::new(code, &message))
        }
        _ => Err(OnceRequest::reused()),
    }
}
