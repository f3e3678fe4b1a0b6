//! What the node itself reads of its clients' event logs: `lags` for the metrics, and `restores`
//! for the position at which a reader continues. This file lets `quire-events` read this member's
//! copy.
//!
//! *Invariant*: clients control the tables' content, so each result has a size limit, and a query
//! is cancelled when its caller drops it.

pub(crate) mod lags;
pub(crate) mod restores;

use std::sync::Arc;

use quire_events::async_trait;
use quire_events::db::{
    self, Access, Batch, Begun, DbError, Dialect, Done, Row, Signals, Statement, Tx, Watch, WriteId,
};
use rusqlite::ffi;

use crate::member::Member;
use crate::member::databases::database::Database;
use crate::sqlite::{
    Cancel, Columns, Delivery, ExtraParams, Invocation, RowSink, SqlError, StepBudget, Value,
    ValueRef,
};
use quire_base::{Permission, ReadLevel};

/// A larger result is an error.
const RESULT_BYTES_MAX: usize = 8 << 20;

/// The applied state of a database on this member, for reads at any level.
struct LocalCopy {
    member: Arc<Member>,
    database: Arc<Database>,
    cancel: Cancel,
}

fn local_copy(member: &Arc<Member>, database: &Arc<Database>) -> Arc<dyn db::Database> {
    let cancel = Cancel::default();
    Arc::new(LocalCopy { member: member.clone(), database: database.clone(), cancel })
}

impl Drop for LocalCopy {
    fn drop(&mut self) {
        self.cancel.cancel();
    }
}

fn only_reads() -> DbError {
    DbError::Refused("the node only reads the events of its clients".to_owned())
}

#[async_trait]
impl db::Database for LocalCopy {
    fn dialect(&self) -> Dialect {
        Dialect::Sqlite
    }

    async fn read(&self, _: ReadLevel, query: Statement) -> Result<Vec<Row>, DbError> {
        let account = self.member.memory().open_account();
        let database = self.database.clone();
        let cancel = self.cancel.clone();
        let read = move || {
            let bytes_max = query.bytes_max.min(RESULT_BYTES_MAX);
            let mut sink = BoundedRows { rows: Vec::new(), bytes: 0, bytes_max };
            let params = values(query.params);
            let reader = database.reader(&account, Permission::Admin)?;
            let ran = reader.connection.execute(
                Invocation::new(&query.sql, &params, ExtraParams::Refused),
                StepBudget::Unlimited,
                &cancel,
                &mut sink,
            );
            database.return_reader(reader);

            // The sink ends a page of events by refusing its next row.
            let is_whole_page = sink.bytes >= query.bytes_max;
            if is_whole_page { Ok(sink.rows) } else { ran.map(|_| sink.rows) }
        };
        let rows = self.member.env().executor.blocking(read).await;
        let rows = rows.ok_or_else(|| DbError::Lost("the node is stopping".to_owned()))?;
        rows.map_err(|error: SqlError| DbError::Refused(error.to_string()))
    }

    async fn write(&self, _: &WriteId, _: Batch) -> Result<Vec<Done>, DbError> {
        Err(only_reads())
    }

    async fn begin(&self, _: Access) -> Result<Tx, DbError> {
        Err(only_reads())
    }

    async fn begin_once(&self, _: &WriteId) -> Result<Begun, DbError> {
        Err(only_reads())
    }

    fn watch(&self, topic: &str) -> Watch {
        Signals::default().watch(topic, None)
    }
}

struct BoundedRows {
    rows: Vec<Row>,
    bytes: usize,
    bytes_max: usize,
}

impl RowSink for BoundedRows {
    fn columns(&mut self, _: Columns<'_>) -> Result<(), SqlError> {
        Ok(())
    }

    fn row(&mut self, values: &[ValueRef<'_>]) -> Result<(), SqlError> {
        if self.bytes >= self.bytes_max {
            return Err(SqlError::new(ffi::SQLITE_INTERRUPT, "too many rows"));
        }
        let row = Row(values.iter().copied().map(db::Value::from).collect());
        self.bytes += row.bytes();
        self.rows.push(row);
        Ok(())
    }

    fn begin(&mut self, _: Delivery) -> bool {
        self.rows.clear();
        self.bytes = 0;
        true
    }
}

/// Converts the parameters of a statement of `quire-events`.
pub(crate) fn values(params: Vec<db::Value>) -> Vec<Value> {
    params.into_iter().map(Value::from).collect()
}
