//! The engine for PostgreSQL. The statements of a batch are sent without waiting for each other.
//!
//! *Invariant*: after each new LISTEN, all watches are woken. So a commit is not missed while no
//! connection listens.

use std::collections::HashMap;
use std::error::Error as _;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::BytesMut;
use futures::TryStreamExt as _;
use futures::future::{BoxFuture, join_all, poll_fn};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};
use tokio_postgres::{AsyncMessage, Client, Config, Socket};

use super::database::Database;
use super::dialect::{Dialect, replace_parameters};
use super::error::DbError;
use super::options::PoolOptions;
use super::pool::{Connection, Connector, judge};
use super::pooled::Pooled;
use super::statement::{Done, Statement};
use super::value::{Row, Value};
use super::watch::{Feed, Signals};
use crate::BoxError;

/// Most prepared statements of a connection.
const PREPARED_MAX: usize = 256;

/// Interval and time limit of the check that the listening connection still works.
const LISTEN_CHECK: Duration = Duration::from_secs(5);

/// Pause after the listening connection has failed.
const LISTEN_PAUSE: Duration = Duration::from_millis(500);

/// Makes a handle on a PostgreSQL database. `tls` is `tokio_postgres::NoTls`, or a connector such
/// as that of `tokio-postgres-rustls`. The first call connects.
pub fn postgres<T>(config: Config, tls: T, options: PoolOptions) -> Arc<dyn Database>
where
    T: MakeTlsConnect<Socket, Stream: Send, TlsConnect: Send> + Clone + Send + Sync + 'static,
    <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
{
    let dial = move |signals: Option<Arc<Signals>>| {
        let (config, tls) = (config.clone(), tls.clone());
        Box::pin(async move {
            let (client, mut socket) = config.connect(tls).await?;
            let task = tokio::spawn(async move {
                while let Some(Ok(message)) = poll_fn(|cx| socket.poll_message(cx)).await {
                    if let (AsyncMessage::Notification(topic), Some(to)) = (message, &signals) {
                        to.notify(topic.payload());
                    }
                }
            });
            Ok((Open { client, prepared: HashMap::new(), task: task.abort_handle() }, task))
        }) as Dialing
    };
    Pooled::open(Server { dial: Arc::new(dial), feed: Feed::default() }, options)
}

/// A future connection, and its task, which ends when the connection breaks.
type Dialing = BoxFuture<'static, Result<(Open, tokio::task::JoinHandle<()>), DbError>>;

/// Connects. Notifications go to the given signals.
type Dial = dyn Fn(Option<Arc<Signals>>) -> Dialing + Send + Sync;

struct Server {
    dial: Arc<Dial>,
    feed: Feed,
}

struct Open {
    client: Client,
    prepared: HashMap<String, tokio_postgres::Statement>,
    task: AbortHandle,
}

impl Drop for Open {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[async_trait]
impl Connector for Server {
    fn dialect(&self) -> Dialect {
        Dialect::Postgres
    }

    async fn connect(&self) -> Result<Box<dyn Connection>, DbError> {
        Ok(Box::new((self.dial)(None).await?.0))
    }

    fn listen(&self, signals: &Arc<Signals>) -> bool {
        let (dial, signals) = (self.dial.clone(), signals.clone());
        self.feed.start(async move {
            loop {
                if let Err(error) = listen(&*dial, &signals).await {
                    tracing::debug!(%error, "watches poll until PostgreSQL notifies again");
                }
                signals.notify_all();
                sleep(LISTEN_PAUSE).await;
            }
        });
        true
    }
}

/// Passes notifications on until the connection ends.
async fn listen(dial: &Dial, signals: &Arc<Signals>) -> Result<(), BoxError> {
    const LISTEN: &str = "LISTEN ev_commit";
    let (open, mut task) = timeout(LISTEN_CHECK, dial(Some(signals.clone()))).await??;
    timeout(LISTEN_CHECK, open.client.batch_execute(LISTEN)).await??;
    signals.notify_all();
    while timeout(LISTEN_CHECK, &mut task).await.is_err() {
        timeout(LISTEN_CHECK, open.client.batch_execute(LISTEN)).await??;
    }
    Ok(())
}

impl Open {
    async fn prepare(&mut self, sql: &str) -> Result<tokio_postgres::Statement, DbError> {
        if let Some(prepared) = self.prepared.get(sql) {
            return Ok(prepared.clone());
        }
        if self.prepared.len() >= PREPARED_MAX {
            self.prepared.clear();
        }
        let text = replace_parameters(Dialect::Postgres, sql, |number| format!("${number}"));
        let prepared = self.client.prepare(&text).await?;
        self.prepared.insert(sql.to_owned(), prepared.clone());
        Ok(prepared)
    }

    async fn run_prepared(
        &self,
        prepared: &tokio_postgres::Statement,
        params: &[Value],
    ) -> Result<Done, DbError> {
        let mut rows = pin!(self.client.query_raw(prepared, params).await?);
        let first = rows.try_next().await?;
        while first.is_some() && rows.try_next().await?.is_some() {}
        let value = first.and_then(|row| Row(vec![row.try_get(0).ok()?]).first_integer());
        Ok(Done { rows: rows.rows_affected().unwrap_or(0), value })
    }

    async fn run_all(&mut self, statements: &[Statement]) -> Result<Vec<Done>, DbError> {
        let mut done = Vec::with_capacity(statements.len());
        while let Some(next) = statements.get(done.len()) {
            // Only the first statement is prepared now: a later one may need a table that it makes.
            let first = self.prepare(&next.sql).await?;
            let rest = &statements[done.len()..];
            let known = rest[1..].iter().map_while(|it| self.prepared.get(&*it.sql));
            let sent = [&first].into_iter().chain(known).zip(rest);
            let sent: Vec<_> = sent.map(|(it, of)| self.run_prepared(it, &of.params)).collect();
            for (result, statement) in join_all(sent).await.into_iter().zip(rest) {
                done.push(judge(done.len(), statement.expect, result)?);
            }
        }
        Ok(done)
    }

    async fn read_all(&mut self, query: &Statement) -> Result<Vec<Row>, DbError> {
        let prepared = self.prepare(&query.sql).await?;
        let mut rows = pin!(self.client.query_raw(&prepared, &query.params).await?);
        let (mut all, mut bytes) = (Vec::new(), 0);
        // Rows beyond the limit are read too, because an error may follow them.
        while let Some(row) = rows.try_next().await? {
            if bytes < query.bytes_max {
                let values = (0..row.len()).map(|column| row.try_get(column));
                let row = Row(values.collect::<Result<_, _>>()?);
                bytes += row.bytes();
                all.push(row);
            }
        }
        Ok(all)
    }

    /// A change of a table can make a prepared statement fail until it is prepared again.
    fn forget_if_refused<T>(&mut self, result: Result<T, DbError>) -> Result<T, DbError> {
        if matches!(result, Err(DbError::Refused(_))) {
            self.prepared.clear();
        }
        result
    }
}

#[async_trait]
impl Connection for Open {
    async fn command(&mut self, sql: &'static str) -> Result<(), DbError> {
        Ok(self.client.batch_execute(sql).await?)
    }

    async fn run(&mut self, statements: Vec<Statement>) -> Result<Vec<Done>, DbError> {
        let result = self.run_all(&statements).await;
        self.forget_if_refused(result)
    }

    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, DbError> {
        let result = self.read_all(&query).await;
        self.forget_if_refused(result)
    }
}

impl ToSql for Value {
    fn to_sql(&self, to: &Type, out: &mut BytesMut) -> Result<IsNull, BoxError> {
        match (self, to) {
            (Value::Null, _) => Ok(IsNull::Yes),
            (Value::Integer(number), &Type::BOOL) => (*number != 0).to_sql(to, out),
            (Value::Integer(number), &Type::INT2) => i16::try_from(*number)?.to_sql(to, out),
            (Value::Integer(number), &Type::INT4) => i32::try_from(*number)?.to_sql(to, out),
            (Value::Integer(number), _) => number.to_sql_checked(to, out),
            (Value::Real(number), &Type::FLOAT4) => (*number as f32).to_sql(to, out),
            (Value::Real(number), _) => number.to_sql_checked(to, out),
            (Value::Text(text), _) => text.to_sql_checked(to, out),
            (Value::Blob(blob), _) => (&blob[..]).to_sql_checked(to, out),
        }
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

impl FromSql<'_> for Value {
    fn from_sql(of: &Type, raw: &[u8]) -> Result<Value, BoxError> {
        Ok(match *of {
            Type::BOOL => i64::from(bool::from_sql(of, raw)?).into(),
            Type::INT2 => i64::from(i16::from_sql(of, raw)?).into(),
            Type::INT4 => i32::from_sql(of, raw)?.into(),
            Type::INT8 => i64::from_sql(of, raw)?.into(),
            Type::FLOAT4 => f64::from(f32::from_sql(of, raw)?).into(),
            Type::FLOAT8 => f64::from_sql(of, raw)?.into(),
            Type::BYTEA => raw.into(),
            _ if <String as FromSql>::accepts(of) => String::from_sql(of, raw)?.into(),
            _ => return Err(format!("cast the type {of} to bigint, float8 or text").into()),
        })
    }

    fn from_sql_null(_: &Type) -> Result<Value, BoxError> {
        Ok(Value::Null)
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

impl From<tokio_postgres::Error> for DbError {
    fn from(error: tokio_postgres::Error) -> DbError {
        let Some(answer) = error.as_db_error() else {
            let text = error.source().map_or(error.to_string(), |why| format!("{error}: {why}"));
            let is_io = error.source().is_some_and(|why| why.is::<std::io::Error>());
            return if is_io || error.is_closed() {
                DbError::Lost(text)
            } else {
                DbError::Refused(text)
            };
        };
        let (code, text) = (answer.code(), answer.message().to_owned());
        match *code {
            SqlState::UNIQUE_VIOLATION => DbError::Duplicate { statement: 0 },
            SqlState::T_R_DEADLOCK_DETECTED
            | SqlState::T_R_SERIALIZATION_FAILURE
            | SqlState::LOCK_NOT_AVAILABLE
            | SqlState::TOO_MANY_CONNECTIONS => DbError::Busy(text),
            SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT
            // A server that has become a standby; a new connection may reach the primary.
            | SqlState::READ_ONLY_SQL_TRANSACTION => DbError::Lost(text),
            // Classes of broken connections, of shutdowns, and of failing disks.
            _ if ["08", "57", "58"].iter().any(|class| code.code().starts_with(class)) => {
                DbError::Lost(text)
            }
            _ => DbError::Refused(text),
        }
    }
}
