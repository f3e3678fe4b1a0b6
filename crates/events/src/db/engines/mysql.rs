//! The engine for MariaDB and MySQL. Each statement is a round trip.
//!
//! *Invariant*: an UPDATE counts the rows that it finds, changed or not, as on the other engines.

use std::sync::Arc;

use async_trait::async_trait;
use mysql_async::prelude::Queryable as _;
use mysql_async::{
    Conn, DriverError, Error, IoError, Opts, OptsBuilder, Params, SslOpts, Value as MyValue,
};
use quire_base::sql::Verb;

use super::pool::{Connection, Connector, check_row_count, is_bad_certificate};
use super::pooled::PooledDatabase;
use crate::db::dialect::{Dialect, replace_parameters};
use crate::db::url::take_options;
use crate::db::{Access, Database, DbError, Done, PoolOptions, Row, Statement, Value};

/// The last setting exists only in MariaDB. It keeps a paused process from holding its locks.
const SETTINGS: &str = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
    SET autocommit = 1 /*M!100300 , idle_write_transaction_timeout = 10 */";

/// MySQL's substitute for `idle_write_transaction_timeout`. It would also close the pool's idle
/// connections, so it is set only during a write.
const SET_IDLE_TIMEOUT: &str = "SET SESSION wait_timeout = 10";

/// Error of CREATE TRIGGER for a user without SUPER, while the binary log is on.
const TRIGGER_NEEDS_SUPER: u16 = 1419;

/// Makes a handle on a MariaDB or MySQL database. The first call connects. TLS needs the feature
/// `mysql-tls`, or a TLS feature of `mysql_async`.
pub fn mysql(server: Opts, options: PoolOptions) -> Arc<dyn Database> {
    let server = OptsBuilder::from_opts(server).client_found_rows(true).prefer_socket(false);
    PooledDatabase::open(Server(server.into()), options)
}

/// Makes a handle from a URL.
pub(crate) fn connect(url: &str, options: PoolOptions) -> Result<Arc<dyn Database>, DbError> {
    let (url, [authority]) = take_options(url, ["ssl-ca"]);
    let server = Opts::from_url(&url).map_err(Error::from)?;
    if server.ssl_opts().is_none() && authority.is_none() {
        return Ok(mysql(server, options));
    }
    check_driver_has_tls()?;
    let tls = with_roots(server.ssl_opts().cloned().unwrap_or_default(), authority)?;
    Ok(mysql(OptsBuilder::from_opts(server).ssl_opts(tls).into(), options))
}

/// Trusts only the certificates in the file `authority`. Without it, adds those of the system.
#[cfg(feature = "mysql-tls")]
fn with_roots(tls: SslOpts, authority: Option<String>) -> Result<SslOpts, DbError> {
    let (roots, tls) = match authority {
        Some(path) => {
            (super::tls::read_certificates("ssl-ca", &path)?, tls.with_disable_built_in_roots(true))
        }
        None if tls.disable_built_in_roots() => return Ok(tls),
        None => (super::tls::system_roots(), tls),
    };
    Ok(tls.with_root_certs(roots.iter().map(|root| root.to_vec().into()).collect()))
}

#[cfg(not(feature = "mysql-tls"))]
fn with_roots(tls: SslOpts, authority: Option<String>) -> Result<SslOpts, DbError> {
    if authority.is_some() { Err(no_tls()) } else { Ok(tls) }
}

fn no_tls() -> DbError {
    DbError::Refused("TLS needs the feature mysql-tls of quire-events".to_owned())
}

/// Fails if the driver was built without TLS. It would panic in the handshake.
///
/// The application may have turned on the driver's TLS itself, which no `cfg` of this crate shows.
/// Only with TLS has `SslOpts` an inherent `client_identity`, which shadows the trait's below.
fn check_driver_has_tls() -> Result<(), DbError> {
    #[allow(dead_code, reason = "unused if the driver has TLS")]
    trait WithoutTls {
        fn client_identity(&self) -> Option<()> {
            Some(())
        }
    }
    impl WithoutTls for SslOpts {}
    if SslOpts::default().client_identity().is_none() { Ok(()) } else { Err(no_tls()) }
}

struct Server(Opts);

struct MysqlConnection {
    connection: Conn,
    /// The session's `wait_timeout` outside of writes. MariaDB has `None`, and keeps its value.
    usual_wait: Option<u64>,
    /// True during a write with [`SET_IDLE_TIMEOUT`].
    has_idle_timeout: bool,
}

#[async_trait]
impl Connector for Server {
    fn dialect(&self) -> Dialect {
        Dialect::MariaDb
    }

    async fn connect(&self) -> Result<Box<dyn Connection>, DbError> {
        if self.0.ssl_opts().is_some() {
            check_driver_has_tls()?;
            // The driver uses the default provider. rustls panics if it has two and no default.
            #[cfg(feature = "mysql-tls")]
            let _ = super::tls::provider().install_default();
        }
        let mut connection = Conn::new(self.0.clone()).await.map_err(connect_error)?;
        connection.query_drop(SETTINGS).await?;
        let wait = "SELECT @@session.wait_timeout FROM DUAL WHERE VERSION() NOT LIKE '%MariaDB%'";
        let usual_wait = connection.query_first(wait).await?;
        Ok(Box::new(MysqlConnection { connection, usual_wait, has_idle_timeout: false }))
    }
}

/// Converts the error of a new connection. Wrong settings of TLS are not retried.
fn connect_error(error: Error) -> DbError {
    let is_permanent = match &error {
        Error::Io(IoError::Io(cause)) => is_bad_certificate(cause),
        Error::Driver(cause) => matches!(cause, DriverError::NoClientSslFlagFromServer),
        #[cfg(feature = "mysql-tls")]
        Error::Io(IoError::Tls(_)) => true,
        _ => false,
    };
    if is_permanent { DbError::Refused(error.to_string()) } else { error.into() }
}

/// Returns true for one of this crate's append-only triggers. They only guard against accidents.
fn is_append_only_trigger(sql: &str) -> bool {
    sql.starts_with("CREATE TRIGGER IF NOT EXISTS ev_") && sql.contains("'events are append-only")
}

/// Runs a statement, and calls `each` with its rows. Returns the number of changed rows.
async fn execute(
    connection: &mut Conn,
    statement: &Statement,
    mut each: impl FnMut(Row) + Send,
) -> Result<u64, DbError> {
    if statement.params.is_empty() && Verb::of(&statement.sql) == Verb::Create {
        // MySQL cannot prepare CREATE TRIGGER.
        return match connection.query_drop(&*statement.sql).await {
            Ok(()) => Ok(connection.affected_rows()),
            Err(Error::Server(it))
                if it.code == TRIGGER_NEEDS_SUPER && is_append_only_trigger(&statement.sql) =>
            {
                tracing::warn!(
                    sql = &*statement.sql,
                    "a trigger that keeps events unchanged is left out, because it needs SUPER \
                     while the binary log is on: an administrator can create it"
                );
                Ok(0)
            }
            Err(error) => Err(error.into()),
        };
    }
    // The server's parameters have no numbers, so each use gets its own copy of the value.
    let mut values = Vec::new();
    let sql = replace_parameters(Dialect::MariaDb, &statement.sql, |number| {
        values.extend(statement.params.get(number.wrapping_sub(1)).map(to_server));
        "?".to_owned()
    });
    let params = if values.is_empty() { Params::Empty } else { Params::Positional(values) };
    let mut result = connection.exec_iter(sql, params).await?;
    // For a statement with rows, the client still has the count of the previous statement.
    let changed = if result.columns_ref().is_empty() { result.affected_rows() } else { 0 };
    while let Some(row) = result.next().await? {
        each(Row(row.unwrap().into_iter().map(from_server).collect()));
    }
    result.drop_result().await?;
    Ok(changed)
}

#[async_trait]
impl Connection for MysqlConnection {
    async fn command(&mut self, sql: &'static str) -> Result<(), DbError> {
        Ok(self.connection.query_drop(sql).await?)
    }

    async fn begin(&mut self, sql: &'static str, access: Access) -> Result<(), DbError> {
        self.has_idle_timeout = access == Access::Write && self.usual_wait.is_some();
        if !self.has_idle_timeout {
            return self.command(sql).await;
        }
        Ok(self.connection.query_drop(format!("{SET_IDLE_TIMEOUT}; {sql}")).await?)
    }

    async fn end(&mut self, sql: &'static str) -> Result<(), DbError> {
        let Some(wait) = self.usual_wait.filter(|_| self.has_idle_timeout) else {
            return self.command(sql).await;
        };
        // The SET comes first: if it failed after COMMIT, a committed write would look failed.
        Ok(self.connection.query_drop(format!("SET SESSION wait_timeout = {wait}; {sql}")).await?)
    }

    async fn run(&mut self, statements: Vec<Statement>) -> Result<Vec<Done>, DbError> {
        let mut all = Vec::with_capacity(statements.len());
        for statement in &statements {
            let mut done = Done::default();
            let count = |row: Row| {
                if done.rows == 0 {
                    done.value = row.first_integer();
                }
                done.rows += 1;
            };
            let changed = execute(&mut self.connection, statement, count).await;
            let result = changed.map(|changed| Done { rows: done.rows.max(changed), ..done });
            all.push(check_row_count(all.len(), statement.expect, result)?);
        }
        Ok(all)
    }

    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, DbError> {
        let (mut all, mut bytes) = (Vec::new(), 0);
        let keep = |row: Row| {
            if bytes < query.bytes_max {
                bytes += row.bytes();
                all.push(row);
            }
        };
        execute(&mut self.connection, &query, keep).await?;
        Ok(all)
    }
}

fn to_server(value: &Value) -> MyValue {
    match value {
        Value::Null => MyValue::NULL,
        Value::Integer(number) => MyValue::Int(*number),
        Value::Real(number) => MyValue::Double(*number),
        Value::Text(text) => MyValue::Bytes(text.clone().into()),
        Value::Blob(blob) => MyValue::Bytes(blob.to_vec()),
    }
}

fn from_server(value: MyValue) -> Value {
    match value {
        MyValue::NULL => Value::Null,
        MyValue::Int(number) => number.into(),
        MyValue::UInt(number) => number.into(),
        MyValue::Float(number) => f64::from(number).into(),
        MyValue::Double(number) => number.into(),
        MyValue::Bytes(bytes) => bytes.into(),
        time @ (MyValue::Date(..) | MyValue::Time(..)) => {
            time.as_sql(false).trim_matches('\'').into()
        }
    }
}

impl From<Error> for DbError {
    fn from(error: Error) -> DbError {
        let text = error.to_string();
        match error {
            Error::Server(answer) => match answer.code {
                1062 => DbError::Duplicate { statement: 0 },
                // Too many connections, a timeout at a lock, a deadlock.
                1040 | 1205 | 1213 => DbError::Busy(answer.message),
                // A shutdown, a broken or killed connection, a failed commit, a read-only server.
                1053 | 1152 | 1158..=1161 | 1180 | 1290 | 1317 | 1927 | 4031 => {
                    DbError::Lost(answer.message)
                }
                _ => DbError::Refused(answer.message),
            },
            Error::Url(_)
            | Error::Driver(
                DriverError::StmtParamsMismatch { .. }
                | DriverError::PacketTooLarge
                | DriverError::UnknownAuthPlugin { .. },
            ) => DbError::Refused(text),
            _ => DbError::Lost(text),
        }
    }
}
