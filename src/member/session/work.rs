//! A statement with everything that it needs to run on any thread.
//!
//! *Invariant*: the functions here block only while SQLite runs. They never wait for the write
//! slot, a quorum or the client.

use std::cell::Cell;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::sqlite::connection::ExtraParams;
use crate::sqlite::connection::foreign_keys::{KeyActions, KeyRules, dropped_table};
use crate::sqlite::{
    BatchStatement, Cancel, Connection, Delivery, ExecSummary, Invocation, InvokedSql, OnceRequest,
    RowSink, SqlError, SqlText, StepBudget, Value,
};
use quire_base::sql::{self, Verb};

use super::route::{Route, route_of};

/// A write may run on a thread that serves sockets only if its text and parameters together have at
/// most this many bytes.
const SMALL_BYTES_MAX: usize = 64 << 10;

/// Returns the *shape* of a statement: its [`sql::fingerprint`], which ignores literals. It is
/// cached by a plain hash of the text, because programs repeat their statements.
pub(crate) fn shape_of(sql: &str) -> u64 {
    thread_local! {
        static RECENT: [Cell<(u64, u64)>; 256] = const { [const { Cell::new((0, 0)) }; 256] };
    }

    let hash = xxh3_64(sql.as_bytes());
    RECENT.with(|recent| {
        let entry = &recent[usize::from(hash.to_le_bytes()[0])];
        let (known_hash, known_shape) = entry.get();
        if known_hash == hash {
            return known_shape;
        }

        let shape = sql::fingerprint(sql);
        entry.set((hash, shape));
        shape
    })
}

/// Statement or batch that is ready to run. It is boxed, or each future on its way would hold a
/// copy.
pub(crate) struct Work<S> {
    /// Text of the statement. For a batch, the last statement that sets `changes()`, or else the
    /// first statement.
    pub sql: Arc<str>,
    pub verb: Verb,
    /// Connection to try first. A batch counts as a write.
    pub route: Route,
    params: Vec<Value>,
    surplus: ExtraParams,
    /// Statements of a batch. They run instead of `sql`.
    batch: Vec<BatchStatement>,
    pub request: Option<OnceRequest>,
    /// Set if an error must undo the statement, even with ON CONFLICT FAIL.
    pub is_atomic: bool,
    /// How foreign key actions are handled.
    pub keys: KeyRules,
    pub cancel: Cancel,
    pub sink: S,
}

/// Text and parameters of a query. Its rows are read in several steps: see [`read_slice`].
#[derive(Clone)]
pub(crate) struct SlicedQuery {
    sql: Arc<str>,
    params: Vec<Value>,
    surplus: ExtraParams,
}

impl SlicedQuery {
    /// Returns a hash of the text without literals, like [`Work::shape`].
    pub(crate) fn shape(&self) -> u64 {
        shape_of(&self.sql)
    }
}

pub(crate) struct WriteSummary {
    pub result: Result<ExecSummary, SqlError>,
    /// Counters such as `changes()` after the statement, even if it failed. `None` if the statement
    /// was read-only or did not run.
    pub counters: Option<ExecSummary>,
    /// Set if the statement has not run, because it needs a connection of the session's own.
    pub needs_own_connection: bool,
    pub has_scanned: bool,
    /// True if this run has changed a row. A repeated request has only the first run's counts.
    pub has_changed: bool,
}

impl<S> Work<S> {
    pub(crate) fn statement(&self) -> SqlText<'_> {
        SqlText { text: &self.sql, verb: self.verb }
    }

    pub(crate) fn params(&self) -> &[Value] {
        &self.params
    }

    /// True for one INSERT, UPDATE or DELETE, unless its foreign key actions must be refused, which
    /// a replay cannot do.
    pub(crate) fn changes_only_rows(&self) -> bool {
        self.verb.counts_changes()
            && self.batch.is_empty()
            && self.keys.actions == KeyActions::AsSet
    }
}

impl<S: RowSink> Work<S> {
    pub(crate) fn new(
        sql: SqlText<'_>,
        params: Vec<Value>,
        surplus: ExtraParams,
        request: Option<OnceRequest>,
        cancel: &Cancel,
        sink: S,
    ) -> Box<Work<S>> {
        Box::new(Work {
            sql: sql.text.into(),
            verb: sql.verb,
            route: route_of(sql),
            params,
            surplus,
            batch: Vec::new(),
            request,
            is_atomic: false,
            keys: KeyRules::default(),
            cancel: cancel.clone(),
            sink,
        })
    }

    /// Creates the work for several statements that run as one transaction.
    pub(crate) fn batch(
        batch: Vec<BatchStatement>,
        request: Option<OnceRequest>,
        cancel: &Cancel,
        sink: S,
    ) -> Box<Work<S>> {
        let counts = |statement: &&BatchStatement| Verb::of(&statement.sql).counts_changes();
        let representative = batch.iter().rfind(counts).or(batch.first());
        let sql = SqlText::new(representative.map_or("", |statement| &statement.sql));

        let work = Work::new(sql, Vec::new(), ExtraParams::Refused, request, cancel, sink);
        Box::new(Work { route: Route::Slot, batch, ..*work })
    }

    /// Returns a hash of the text without its literals, plus the length of a batch. The node uses
    /// this hash to remember which statements were slow.
    pub(crate) fn shape(&self) -> u64 {
        shape_of(&self.sql).wrapping_add(self.batch.len() as u64)
    }

    /// Returns true if the text and the parameters together fit into [`SMALL_BYTES_MAX`].
    pub(crate) fn is_small(&self) -> bool {
        let batch_bytes: usize =
            self.batch.iter().map(|each| each.sql.len() + bytes_of(&each.params)).sum();
        self.sql.len() + bytes_of(&self.params) + batch_bytes <= SMALL_BYTES_MAX
    }

    /// Runs a reading statement. Returns `None` without effect if it is slow or fills the sink.
    pub(crate) fn try_short_read(
        &mut self,
        connection: &Connection,
    ) -> Option<Result<ExecSummary, SqlError>> {
        let sql = SqlText { text: &self.sql, verb: self.verb };
        let statements = InvokedSql::One { sql, params: &self.params, extra_params: self.surplus };
        let query = Invocation { statements, request: None };
        if_within_budget(connection.execute(query, StepBudget::Short, &self.cancel, &mut self.sink))
    }

    /// Converts the work to a query after [`Work::try_short_read`] returned `None`.
    pub(crate) fn into_query(self) -> (SlicedQuery, Cancel, S) {
        let Work { sql, params, surplus, cancel, sink, .. } = self;
        (SlicedQuery { sql, params, surplus }, cancel, sink)
    }

    /// Runs a writing statement in autocommit mode. Returns `None` without effect if it is slow.
    pub(crate) fn try_short_write(&mut self, connection: &Connection) -> Option<WriteSummary> {
        // Only `write` has the safeguards that these statements need.
        if self.needs_key_rules() || self.needs_undo(connection) {
            return None;
        }

        let changes_before = connection.total_changes();
        let result = if_within_budget(self.execute(connection, StepBudget::Short))?;
        Some(WriteSummary::collect(connection, result, changes_before))
    }

    /// Runs the statement to its end, however long that takes. The sink holds all of its rows.
    pub(crate) fn write(&mut self, connection: &Connection) -> WriteSummary {
        self.sink.begin(Delivery::Buffered);
        let changes_before = connection.total_changes();

        let rules = || {
            let in_transaction = !connection.is_autocommit() || !self.batch.is_empty();
            KeyRules { in_transaction, ..self.keys.clone() }
        };
        connection.set_key_rules(self.needs_key_rules().then(rules));
        let result = self.execute(connection, StepBudget::Unlimited);
        // Another session may use the connection next.
        connection.set_key_rules(None);

        WriteSummary::collect(connection, result, changes_before)
    }

    fn execute(
        &mut self,
        connection: &Connection,
        budget: StepBudget,
    ) -> Result<ExecSummary, SqlError> {
        let sql = SqlText { text: &self.sql, verb: self.verb };
        let statements = if !self.batch.is_empty() {
            InvokedSql::Batch(&self.batch)
        } else if budget == StepBudget::Unlimited && self.needs_undo(connection) {
            InvokedSql::Atomic { sql, params: &self.params }
        } else {
            InvokedSql::One { sql, params: &self.params, extra_params: self.surplus }
        };
        let invocation = Invocation { statements, request: self.request.as_ref() };
        connection.execute(invocation, budget, &self.cancel, &mut self.sink)
    }

    /// True if the client may wrongly believe that foreign keys are off, or the work drops a table.
    fn needs_key_rules(&self) -> bool {
        let drops = |verb: Verb, sql: &str| verb == Verb::Other && dropped_table(sql).is_some();
        self.keys.actions == KeyActions::Refused
            || drops(self.verb, &self.sql)
            || self.batch.iter().any(|it| drops(Verb::of(&it.sql), &it.sql))
    }

    /// True if an error must undo the whole statement, but SQLite might keep a part of it.
    fn needs_undo(&self, connection: &Connection) -> bool {
        self.is_atomic && connection.may_fail_partially(&self.sql)
    }
}

impl WriteSummary {
    /// Takes from `connection` what it has recorded about the statement that has just ended.
    fn collect(
        connection: &Connection,
        result: Result<ExecSummary, SqlError>,
        changes_before: u64,
    ) -> WriteSummary {
        let needs_own_connection =
            result.is_err() && connection.findings().needs_own_connection && connection.is_shared();

        // A statement that has failed can have changed the counters, too.
        let noted = connection.take_last_write();
        let ran = match &result {
            Ok(ran) if ran.wrote => Some(*ran),
            _ => noted,
        };

        WriteSummary {
            result,
            counters: ran,
            needs_own_connection,
            has_scanned: connection.take_has_scanned(),
            has_changed: connection.total_changes() != changes_before,
        }
    }
}

/// Returns `None` if the work must run again, with [`StepBudget::Unlimited`].
pub(super) fn if_within_budget<T>(result: Result<T, SqlError>) -> Option<Result<T, SqlError>> {
    Some(result).filter(|result| !result.as_ref().is_err_and(SqlError::is_over_budget))
}

/// Returns the bytes of the texts and blobs among `params`.
pub(super) fn bytes_of(params: &[Value]) -> usize {
    let sizes = params.iter().map(|value| match value {
        Value::Text(text) | Value::Iso8601(text) => text.as_bytes().len(),
        Value::Blob(blob) => blob.len(),
        _ => 0,
    });
    sizes.sum()
}

/// Reads rows until the sink is full or the query ends. Returns `None` if more rows follow. `query`
/// is `Some` to begin a query, and `None` to continue the connection's open query.
pub(crate) fn read_slice(
    connection: &Connection,
    query: Option<SlicedQuery>,
    cancel: &Cancel,
    sink: &mut dyn RowSink,
) -> Result<Option<ExecSummary>, SqlError> {
    if let Some(SlicedQuery { sql, params, surplus }) = query {
        sink.begin(Delivery::Stream);
        connection.open_query(&sql, params, surplus)?;
    }
    connection.fetch_rows(cancel, sink)
}
