//! The engine for a Quire cluster, or for a node in this process. A write is one round trip.
//!
//! The leader reports new versions of the whole database, not topics. So each commit wakes all
//! watches, also a commit by plain SQL, and a restore.
//!
//! *Invariant*: the watches are woken after each error, too. So they poll while no leader answers.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use quire_base::{Fate, ReadLevel};
use quire_client::wire::{ValueRef, code};
use quire_client::{
    BatchResult, BatchStatement, Begin, BeginOnce, DatabaseVersion, DriverError, RequestId,
    RowStream, Transaction, Value as WireValue,
};
use tokio::time::sleep;

use crate::db::watch::{SignalTask, Signals, Watch};
use crate::db::{
    Access, Batch, Begun, Database, DbError, Dialect, Done, EngineTx, Retries, Row, Statement,
    Status, Tx, Value, WriteId,
};

/// Shortest time between two wake-ups. It limits how often subscribers query a busy database.
const WAKE_PAUSE: Duration = Duration::from_millis(2);

/// Time for which a leader may be unresponsive before the watches poll.
const WATCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Interval of that polling.
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// A database of a Quire cluster.
pub struct Cluster {
    database: quire_client::Database,
    signals: Arc<Signals>,
    signal_task: SignalTask,
    #[cfg(feature = "gate")]
    gate: Option<tokio::sync::watch::Receiver<quire_schema::Gate>>,
}

impl Cluster {
    /// Uses a handle of the application's client, with its pool and its time limit. All watches
    /// share one connection.
    pub fn new(database: quire_client::Database) -> Cluster {
        Cluster {
            database,
            signals: Arc::default(),
            signal_task: SignalTask::default(),
            #[cfg(feature = "gate")]
            gate: None,
        }
    }

    /// Takes [`Database::status`] from the application's schema gate. Logs and data stores then
    /// open only when the gate is ready.
    #[cfg(feature = "gate")]
    #[must_use]
    pub fn behind(self, gate: &quire_schema::Cluster) -> Cluster {
        Cluster { gate: Some(gate.gate()), ..self }
    }

    fn retries(&self) -> Retries {
        Retries::new(self.database.call_timeout())
    }
}

#[async_trait]
impl Database for Cluster {
    fn dialect(&self) -> Dialect {
        Dialect::Sqlite
    }

    async fn read(&self, level: ReadLevel, query: Statement) -> Result<Vec<Row>, DbError> {
        query.check_reads()?;
        let database = self.database.clone().read_level(level);
        let read = || async {
            let rows = database.query_stream(&query.sql, params(&query)).await;
            collect(&mut rows.map_err(uncommitted)?, query.bytes_max).await
        };
        self.retries().run(read).await
    }

    async fn write(&self, id: &WriteId, batch: Batch) -> Result<Vec<Done>, DbError> {
        batch.check()?;
        let id = RequestId::given(id.bytes(), id.age());
        let write =
            || async { Ok(done(self.database.batch_results_once(&id, statements(&batch)).await?)) };
        self.retries().run(write).await
    }

    async fn begin(&self, access: Access) -> Result<Tx, DbError> {
        let kind = if access == Access::Read { Begin::Deferred } else { Begin::Immediate };
        let begin = || async { self.database.begin_with(kind).await.map_err(uncommitted) };
        Ok(Tx::new(Box::new(self.retries().run(begin).await?), access))
    }

    async fn begin_once(&self, id: &WriteId) -> Result<Begun, DbError> {
        let id = RequestId::given(id.bytes(), id.age());
        // `Begun::Open` promises that no earlier attempt committed. A deposed leader cannot know.
        let database = self.database.clone().read_level(ReadLevel::Linearizable);
        let begin = || async { Ok(database.begin_once(&id, Begin::Immediate).await?) };
        Ok(match self.retries().run(begin).await? {
            BeginOnce::Begun(open) => Begun::Open(Tx::new(Box::new(open), Access::Write)),
            BeginOnce::AlreadyCommitted(outcome) => Begun::Before(outcome),
        })
    }

    fn watch(&self, topic: &str) -> Watch {
        let database = self.database.clone().timeout(WATCH_TIMEOUT);
        self.signal_task.start(report_commits(database, self.signals.clone()));
        self.signals.watch(topic, None)
    }

    fn status(&self) -> Status {
        #[cfg(feature = "gate")]
        match self.gate.as_ref().map(|gate| gate.borrow().clone()) {
            None | Some(quire_schema::Gate::Ready) => {}
            Some(quire_schema::Gate::Waiting(behind)) => return Status::Waiting(behind),
            Some(closed) => return Status::Closed(closed.to_string()),
        }
        Status::Ready
    }
}

async fn report_commits(database: quire_client::Database, signals: Arc<Signals>) {
    let mut seen = DatabaseVersion::default();
    loop {
        let changed = database.changed(seen).await;
        signals.notify_all();
        match changed {
            Ok(version) => {
                seen = version;
                sleep(WAKE_PAUSE).await;
            }
            Err(error) => {
                tracing::debug!(%error, "watches poll until a leader answers");
                seen = DatabaseVersion::default();
                sleep(POLL_PAUSE).await;
            }
        }
    }
}

#[async_trait]
impl EngineTx for Transaction {
    async fn run(&mut self, batch: Batch) -> Result<Vec<Done>, DbError> {
        self.batch_results(statements(&batch)).await.map(done).map_err(uncommitted)
    }

    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, DbError> {
        let mut rows = self.query_stream(&query.sql, params(&query)).await.map_err(uncommitted)?;
        let kept = collect(&mut rows, query.bytes_max).await?;
        // Drains the rest, because interrupting the statement could abort the transaction.
        while rows.next_batch().await.map_err(uncommitted)?.is_some() {}
        Ok(kept)
    }

    async fn commit(self: Box<Self>, outcome: Vec<u8>) -> Result<(), DbError> {
        Ok(self.commit_with(&outcome).await?)
    }

    async fn rollback(self: Box<Self>) {
        // After an error the connection is closed, which rolls back too.
        let _ = Transaction::rollback(*self).await;
    }
}

async fn collect(rows: &mut RowStream<'_>, bytes_max: usize) -> Result<Vec<Row>, DbError> {
    let (mut all, mut bytes) = (Vec::new(), 0);
    while let Some(part) = rows.next_batch().await.map_err(uncommitted)? {
        for row in part.into_iter().map(row) {
            bytes += row.bytes();
            all.push(row);
            if bytes >= bytes_max {
                return Ok(all);
            }
        }
    }
    Ok(all)
}

fn statements(batch: &Batch) -> Vec<BatchStatement> {
    let convert = |statement: &Statement| {
        let plain = BatchStatement::from((&statement.sql, params(statement)));
        statement.expect.into_iter().fold(plain, BatchStatement::must_change)
    };
    batch.statements.iter().map(convert).collect()
}

fn done(results: Vec<BatchResult>) -> Vec<Done> {
    results.into_iter().map(|BatchResult { rows, value }| Done { rows, value }).collect()
}

fn params(statement: &Statement) -> Vec<WireValue> {
    statement.params.iter().cloned().map(WireValue::from).collect()
}

impl From<Value> for WireValue {
    fn from(value: Value) -> WireValue {
        match value {
            Value::Null => WireValue::Null,
            Value::Integer(number) => WireValue::Integer(number),
            Value::Real(number) => WireValue::Float(number),
            Value::Text(text) => WireValue::Text(text.into()),
            Value::Blob(blob) => WireValue::Blob(blob),
        }
    }
}

/// A text that is not UTF-8 becomes a blob.
impl From<ValueRef<'_>> for Value {
    fn from(value: ValueRef<'_>) -> Value {
        match value.stored() {
            ValueRef::Integer(number) => Value::Integer(number),
            ValueRef::Float(number) => Value::Real(number),
            ValueRef::Text(text) => str::from_utf8(text).map_or_else(|_| text.into(), Value::from),
            ValueRef::Blob(blob) => Value::from(blob),
            _ => Value::Null,
        }
    }
}

fn row(row: quire_client::Row) -> Row {
    let convert = |value: WireValue| match value {
        // A payload may be large, so it is not copied.
        WireValue::Blob(blob) => Value::Blob(blob),
        other => Value::from(other.as_ref()),
    };
    Row(row.into_values().into_iter().map(convert).collect())
}

/// Converts the error of a call that cannot have committed anything.
fn uncommitted(error: DriverError) -> DbError {
    match error.into() {
        DbError::OutcomeUnknown(cause) => DbError::Lost(cause),
        other => other,
    }
}

impl From<DriverError> for DbError {
    fn from(error: DriverError) -> DbError {
        let statement = error.batch_statement().unwrap_or(0);
        match error {
            DriverError::OutcomeUnknown { cause } => DbError::OutcomeUnknown(cause),
            DriverError::Sqlite { code: code::WRONG_ROW_COUNT, .. } => DbError::Unmet { statement },
            _ if error.is_unique_violation() => DbError::Duplicate { statement },
            _ => match error.fate() {
                Fate::RetryHere => DbError::Busy(error.to_string()),
                Fate::RetryElsewhere => DbError::Lost(error.to_string()),
                _ => DbError::Refused(error.to_string()),
            },
        }
    }
}
