//! The engine for PostgreSQL. The statements of a batch are sent without waiting for each other.
//!
//! A pooler such as PgBouncer may run each transaction in another session. A statement's name could
//! mean another process's statement there, and LISTEN would hear nothing. So behind a pooler,
//! statements have no names and watches poll.
//!
//! *Invariant*: after each LISTEN, all watches are woken. So a commit is not missed while no
//! connection listens, and a lost notification delays a reader by at most [`LISTEN_CHECK`].

use std::collections::HashMap;
use std::error::Error as _;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::TryStreamExt as _;
use futures::future::{BoxFuture, join_all, poll_fn};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::types::Type;
use tokio_postgres::{AsyncMessage, Client, Config, NoTls, RowStream, SimpleQueryMessage, Socket};

use super::pool::{Connection, Connector, check_row_count, is_bad_certificate};
use super::pooled::PooledDatabase;
use crate::BoxError;
use crate::db::dialect::{Dialect, replace_parameters};
use crate::db::url::take_options;
use crate::db::watch::{SignalTask, Signals};
use crate::db::{Database, DbError, Done, PoolOptions, Row, Statement, Value};

/// Most prepared statements of a connection.
const PREPARED_MAX: usize = 256;

/// Interval and time limit of the check that the listening connection still works.
const LISTEN_CHECK: Duration = Duration::from_secs(5);

/// Pause after the listening connection has failed.
const LISTEN_PAUSE: Duration = Duration::from_millis(500);

/// `application_name` of a connection that has none.
const APPLICATION: &str = "quire-events";

/// Makes a handle on a PostgreSQL database. `tls` is `tokio_postgres::NoTls`, or a connector such
/// as that of `tokio-postgres-rustls`. The first call connects.
pub fn postgres<T>(config: Config, tls: T, options: PoolOptions) -> Arc<dyn Database>
where
    T: MakeTlsConnect<Socket, Stream: Send, TlsConnect: Send> + Clone + Send + Sync + 'static,
    <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
{
    open(config, tls, false, options)
}

/// Makes a handle from a URL.
pub(crate) fn connect(url: &str, options: PoolOptions) -> Result<Arc<dyn Database>, DbError> {
    let (url, [mode, roots, certificate, key]) =
        take_options(url, ["sslmode", "sslrootcert", "sslcert", "sslkey"]);
    let mut config: Config = url.parse()?;
    let default = if roots.as_deref() == Some("system") { "verify-full" } else { "prefer" };
    let mode = mode.as_deref().unwrap_or(default);
    config.ssl_mode(match mode {
        "disable" => SslMode::Disable,
        "allow" | "prefer" => SslMode::Prefer,
        "require" | "verify-ca" | "verify-full" => SslMode::Require,
        _ => {
            let text = "sslmode must be disable, allow, prefer, require, verify-ca or verify-full";
            return Err(DbError::Refused(text.to_owned()));
        }
    });
    let is_optional = config.get_ssl_mode() == SslMode::Prefer;
    if mode == "disable" {
        return Ok(postgres(config, NoTls, options));
    }
    #[cfg(feature = "postgres-tls")]
    {
        let tls = super::postgres_tls::connector(mode, roots, certificate, key)?;
        Ok(open(config, tls, is_optional, options))
    }
    #[cfg(not(feature = "postgres-tls"))]
    {
        if is_optional && roots.or(certificate).or(key).is_none() {
            return Ok(postgres(config, NoTls, options));
        }
        Err(DbError::Refused("TLS needs the feature postgres-tls of quire-events".to_owned()))
    }
}

/// Makes a handle. With `falls_back`, a connection that fails with TLS is tried without TLS.
fn open<T>(mut config: Config, tls: T, falls_back: bool, options: PoolOptions) -> Arc<dyn Database>
where
    T: MakeTlsConnect<Socket, Stream: Send, TlsConnect: Send> + Clone + Send + Sync + 'static,
    <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
{
    if config.get_application_name().is_none_or(str::is_empty) {
        config.application_name(APPLICATION);
    }
    let dial = move |signals: Option<Arc<Signals>>| {
        let (mut config, tls) = (config.clone(), tls.clone());
        Box::pin(async move {
            let connected = match config.connect(tls.clone()).await {
                Err(first) if falls_back && may_be_due_to_tls(&first) => {
                    let second = config.ssl_mode(SslMode::Disable).connect(tls).await;
                    second.map_err(|second| if first.code().is_some() { first } else { second })
                }
                connected => connected,
            };
            let (client, mut socket) = connected.map_err(connect_error)?;
            let task = tokio::spawn(async move {
                while let Some(Ok(message)) = poll_fn(|cx| socket.poll_message(cx)).await {
                    if let (AsyncMessage::Notification(topic), Some(to)) = (message, &signals) {
                        to.notify(topic.payload());
                    }
                }
            });
            let mut open = PgConnection { client, prepared: None, task: task.abort_handle() };
            if has_own_session(&open.client, &config).await? {
                open.prepared = Some(HashMap::new());
            }
            Ok((open, task))
        }) as Dialing
    };
    let poll_every = options.or_default().poll_every.min(LISTEN_CHECK);
    PooledDatabase::open(
        Server { dial: Arc::new(dial), signal_task: SignalTask::default(), poll_every },
        options,
    )
}

/// Returns true if the handshake has failed, or if `pg_hba.conf` has refused the connection.
fn may_be_due_to_tls(error: &tokio_postgres::Error) -> bool {
    error.code().is_none_or(|code| *code == SqlState::INVALID_AUTHORIZATION_SPECIFICATION)
}

fn connect_error(error: tokio_postgres::Error) -> DbError {
    let is_permanent =
        error.source().and_then(|why| why.downcast_ref()).is_some_and(is_bad_certificate);
    match error.into() {
        DbError::Lost(text) if is_permanent => DbError::Refused(text),
        other => other,
    }
}

/// Returns true if the server's session was started by this connection, and not by a pooler.
///
/// The settings of a startup message become the values that RESET restores. A pooler starts its
/// sessions with its own message, and passes a client's settings on with SET.
async fn has_own_session(client: &Client, config: &Config) -> Result<bool, DbError> {
    const STARTUP: &str = "SELECT reset_val FROM pg_catalog.pg_settings WHERE source = 'client' \
                           AND name IN ('application_name', 'client_encoding') ORDER BY name";
    let answer = match client.simple_query(STARTUP).await.map_err(DbError::from) {
        // An administrator may hide the view. Unnamed statements and polling work everywhere.
        Err(DbError::Refused(_)) => return Ok(false),
        answer => answer?,
    };
    let values = answer.iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.get(0),
        _ => None,
    });
    // The server cuts a name at 63 bytes, and replaces other characters than printable ASCII.
    let name = config.get_application_name().unwrap_or_default();
    let kept: String = name.chars().take_while(|it| matches!(it, ' '..='~')).take(60).collect();
    Ok(matches!(Vec::from_iter(values)[..], [stored, _] if stored.starts_with(&kept)))
}

/// A pending connect. Gives the connection and its task, which ends when the connection breaks.
type Dialing = BoxFuture<'static, Result<(PgConnection, tokio::task::JoinHandle<()>), DbError>>;

/// Connects. Notifications go to the given signals.
type Dial = dyn Fn(Option<Arc<Signals>>) -> Dialing + Send + Sync;

struct Server {
    dial: Arc<Dial>,
    signal_task: SignalTask,
    /// Interval of polling behind a pooler.
    poll_every: Duration,
}

struct PgConnection {
    client: Client,
    /// Prepared statements by their SQL. `None` behind a pooler.
    prepared: Option<HashMap<String, tokio_postgres::Statement>>,
    task: AbortHandle,
}

impl Drop for PgConnection {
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
        let (dial, signals, poll_every) = (self.dial.clone(), signals.clone(), self.poll_every);
        self.signal_task.start(async move {
            loop {
                if let Err(error) = listen(&*dial, &signals, poll_every).await {
                    tracing::debug!(%error, "watches poll until PostgreSQL notifies again");
                }
                signals.notify_all();
                sleep(LISTEN_PAUSE).await;
            }
        });
        true
    }
}

/// Passes notifications on until the connection ends. Behind a pooler, polls instead.
async fn listen(dial: &Dial, signals: &Arc<Signals>, poll_every: Duration) -> Result<(), BoxError> {
    let (open, mut task) = timeout(LISTEN_CHECK, dial(Some(signals.clone()))).await??;
    if open.prepared.is_none() {
        drop(open);
        tracing::debug!("watches poll, because a pooler may not pass notifications on");
        loop {
            signals.notify_all();
            sleep(poll_every).await;
        }
    }
    loop {
        timeout(LISTEN_CHECK, open.client.batch_execute("LISTEN ev_commit")).await??;
        signals.notify_all();
        if timeout(LISTEN_CHECK, &mut task).await.is_ok() {
            return Ok(());
        }
    }
}

fn with_numbered_parameters(sql: &str) -> String {
    replace_parameters(Dialect::Postgres, sql, |number| format!("${number}"))
}

impl PgConnection {
    /// Prepares a statement, unless the connection is behind a pooler.
    async fn prepare(&mut self, sql: &str) -> Result<(), DbError> {
        let Some(prepared) = self.prepared.as_mut().filter(|it| !it.contains_key(sql)) else {
            return Ok(());
        };
        if prepared.len() >= PREPARED_MAX {
            prepared.clear();
        }
        prepared.insert(sql.to_owned(), self.client.prepare(&with_numbered_parameters(sql)).await?);
        Ok(())
    }

    /// Sends a statement: by its name if it is prepared, and else with its text.
    async fn send(&self, statement: &Statement) -> Result<RowStream, DbError> {
        let Statement { sql, params, .. } = statement;
        if let Some(prepared) = self.prepared.as_ref().and_then(|all| all.get(&**sql)) {
            return Ok(self.client.query_raw(prepared, params).await?);
        }
        // The server infers the types, as it does for a prepared statement.
        let type_of = |value: &Value| match value {
            Value::Blob(_) => Type::BYTEA,
            _ => Type::UNKNOWN,
        };
        let params = Vec::from_iter(params.iter().map(|value| (value, type_of(value))));
        Ok(self.client.query_typed_raw(&with_numbered_parameters(sql), params).await?)
    }

    async fn run_one(&self, statement: &Statement) -> Result<Done, DbError> {
        let mut rows = pin!(self.send(statement).await?);
        let first = rows.try_next().await?;
        while first.is_some() && rows.try_next().await?.is_some() {}
        let value = first.and_then(|row| Row(vec![row.try_get(0).ok()?]).first_integer());
        Ok(Done { rows: rows.rows_affected().unwrap_or(0), value })
    }

    async fn run_all(&mut self, statements: &[Statement]) -> Result<Vec<Done>, DbError> {
        let mut done = Vec::with_capacity(statements.len());
        while let Some(next) = statements.get(done.len()) {
            // Prepares only the next statement: a later one may need a table that it creates.
            self.prepare(&next.sql).await?;
            let rest = &statements[done.len()..];
            let is_ready = |it: &&Statement| {
                self.prepared.as_ref().is_none_or(|all| all.contains_key(&*it.sql))
            };
            let sent: Vec<_> =
                rest.iter().take_while(is_ready).map(|it| self.run_one(it)).collect();
            for (result, statement) in join_all(sent).await.into_iter().zip(rest) {
                done.push(check_row_count(done.len(), statement.expect, result)?);
            }
        }
        Ok(done)
    }

    async fn read_all(&mut self, query: &Statement) -> Result<Vec<Row>, DbError> {
        self.prepare(&query.sql).await?;
        let mut rows = pin!(self.send(query).await?);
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
        if let (Err(DbError::Refused(_)), Some(prepared)) = (&result, &mut self.prepared) {
            prepared.clear();
        }
        result
    }
}

#[async_trait]
impl Connection for PgConnection {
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
