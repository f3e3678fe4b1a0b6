//! A client's session as a [`Database`] of `quire-events`, for one request. So roles, limits and
//! metrics apply to event logs, consumers' checkpoints and applications' leases, as to SQL.
//!
//! *Invariant*: a linearizable read sees all writes that were acknowledged before the request.

use std::sync::Arc;
use std::time::Duration;

use quire_events::async_trait;
use quire_events::db::{
    Access, Batch, Begun, Database, DbError, Dialect, Done, Row, Signals, Statement, Tx, Watch,
    WriteId,
};
use quire_events::http::Refusal;
use rusqlite::ffi;

use crate::member::Failure;
use crate::member::events::values;
use crate::member::session::QueryAnswer;
use crate::server::client::{ClientError, ClientRequestId, SessionOptions};
use crate::sqlite::BatchStatement;
use quire_base::{DatabaseName, ReadLevel};
use quire_client::wire::code;

use super::once::RequestKey;
use super::problem::Problem;
use super::request::HttpRequest;
use super::statement::JsonSession;
use super::value_sink::ValueSink;

pub(super) struct SessionDatabase {
    pub state: tokio::sync::Mutex<State>,
    /// The request's `Idempotency-Key`.
    request_id: Option<ClientRequestId>,
}

pub(super) struct State {
    pub json: JsonSession,
    /// Read level of the next read. After one read at the request's level, the others can be local.
    level: ReadLevel,
    /// The last error, as it was returned and as `/query` would report it.
    failed: Option<(DbError, Problem)>,
}

impl SessionDatabase {
    pub(super) async fn open(
        call: &HttpRequest,
        name: &DatabaseName,
        options: SessionOptions,
        key: Option<&RequestKey>,
    ) -> Result<Arc<SessionDatabase>, Problem> {
        let json = JsonSession::open(&call.client, name, options).await?;
        let request_id =
            key.map(|key| key.request_id(call, json.session.database_id())).transpose()?;
        let state = State { json, level: options.level.unwrap_or_default().level, failed: None };
        Ok(Arc::new(SessionDatabase { state: tokio::sync::Mutex::new(state), request_id }))
    }

    /// Returns the id for the request's write. Without a key, the node does not remember that id.
    pub(super) fn write_id(&self) -> WriteId {
        self.request_id.map_or_else(WriteId::random, |request_id| {
            WriteId::given(request_id.id.0, Duration::ZERO)
        })
    }

    /// Returns the session's own error, if that error is the reason of `refusal`.
    pub(super) fn problem_of(&self, refusal: &Refusal) -> Option<Problem> {
        let (error, problem) = self.state.try_lock().ok()?.failed.take()?;
        let message = refusal.renumber(&problem.message);
        (refusal.cause == Some(error)).then_some(Problem { message, ..problem })
    }
}

impl State {
    fn fail(&mut self, error: ClientError) -> DbError {
        const UNMET: i32 = code::WRONG_ROW_COUNT as i32;
        let (code, index) = match &error {
            ClientError::Failed(Failure::Sql(error)) => (error.code, error.batch_index()),
            _ => (ffi::SQLITE_ERROR, None),
        };
        let problem = Problem::from(error);
        let error = match (code, index, problem.status.as_u16()) {
            (UNMET, Some(statement), _) => DbError::Unmet { statement },
            (ffi::SQLITE_CONSTRAINT_PRIMARYKEY | ffi::SQLITE_CONSTRAINT_UNIQUE, Some(at), _) => {
                DbError::Duplicate { statement: at }
            }
            (_, _, 503) => DbError::Lost(problem.message.clone()),
            (_, _, 504) => DbError::OutcomeUnknown(problem.message.clone()),
            _ => DbError::Refused(problem.message.clone()),
        };
        self.failed = Some((error.clone(), problem));
        error
    }
}

fn no_transaction() -> DbError {
    DbError::Refused("a request has no open transaction".to_owned())
}

#[async_trait]
impl Database for SessionDatabase {
    fn dialect(&self) -> Dialect {
        Dialect::Sqlite
    }

    async fn read(&self, level: ReadLevel, query: Statement) -> Result<Vec<Row>, DbError> {
        let mut guard = self.state.lock().await;
        let state = &mut *guard;
        let level = if level == ReadLevel::Local { level } else { state.level };
        state.json.session.set_level(level.into());
        let sink = ValueSink::new(query.bytes_max, state.json.session.record.account());
        let answer = state.json.start_into(&query.sql, values(query.params), sink).await;
        let (has_more, mut sink) = match answer {
            Ok(answer) => (matches!(answer, QueryAnswer::More(_)), answer.into_sink()),
            Err(error) => return Err(state.fail(error)),
        };
        let rows = std::mem::take(&mut sink.rows);
        if has_more {
            // The full sink refuses the next row. That ends the statement, and frees its snapshot.
            let _ = Box::pin(state.json.read_on(sink)).await;
        }
        if level != ReadLevel::Local {
            state.level = ReadLevel::Local;
        }
        Ok(rows)
    }

    async fn write(&self, id: &WriteId, batch: Batch) -> Result<Vec<Done>, DbError> {
        batch.check()?;
        let (mut statements, mut texts) = (Vec::new(), Vec::new());
        for Statement { sql, params, expect: changes, .. } in batch.statements {
            let (text, params) = (String::from(&*sql), values(params));
            statements.push(BatchStatement { sql: text, params, changes, may_return: true });
            texts.push(sql);
        }
        let request_id = self.request_id.filter(|request_id| request_id.id.0 == id.bytes());
        let mut guard = self.state.lock().await;
        let state = &mut *guard;
        // A batch that commits nothing is a read, and a former leader must not answer it.
        state.json.session.set_level(ReadLevel::Linearizable.into());
        state.json.request_id = request_id;
        let rows = match state.json.batch(statements, &texts).await {
            Ok(answer) => answer.into_sink().rows,
            Err(error) => return Err(state.fail(error)),
        };
        let done = |mut row: Row| Done { rows: row.take(1).unwrap_or(0), value: row.take(2).ok() };
        Ok(rows.into_iter().map(done).collect())
    }

    async fn begin(&self, _: Access) -> Result<Tx, DbError> {
        Err(no_transaction())
    }

    async fn begin_once(&self, _: &WriteId) -> Result<Begun, DbError> {
        Err(no_transaction())
    }

    /// Returns a watch that only polls. The node's event streams wait for versions instead.
    fn watch(&self, topic: &str) -> Watch {
        Signals::default().watch(topic, Some(Duration::from_secs(1)))
    }
}
