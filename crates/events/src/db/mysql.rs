//! The engine for MariaDB and MySQL. Each statement is a round trip.
//!
//! *Invariant*: an UPDATE counts the rows that it finds, changed or not, as on the other engines.

use std::sync::Arc;

use async_trait::async_trait;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Opts, OptsBuilder, Params, Value as MyValue};
use quire_base::sql::Verb;

use super::database::Database;
use super::dialect::{Dialect, replace_parameters};
use super::error::DbError;
use super::options::PoolOptions;
use super::pool::{Connection, Connector, judge};
use super::pooled::Pooled;
use super::statement::{Done, Statement};
use super::value::{Row, Value};

/// The last setting exists only in MariaDB. It keeps a paused process from holding its locks.
const SETTINGS: &str = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
    SET autocommit = 1 /*M!100300 , idle_write_transaction_timeout = 10 */";

/// Makes a handle on a MariaDB or MySQL database. The first call connects.
pub fn mysql(server: Opts, options: PoolOptions) -> Arc<dyn Database> {
    let server = OptsBuilder::from_opts(server).client_found_rows(true).prefer_socket(false);
    Pooled::open(Server(server.into()), options)
}

struct Server(Opts);

#[async_trait]
impl Connector for Server {
    fn dialect(&self) -> Dialect {
        Dialect::MariaDb
    }

    async fn connect(&self) -> Result<Box<dyn Connection>, DbError> {
        let mut connection = Conn::new(self.0.clone()).await?;
        connection.query_drop(SETTINGS).await?;
        Ok(Box::new(connection))
    }
}

/// Runs a statement, and calls `each` with its rows. Returns the number of changed rows.
async fn execute(
    connection: &mut Conn,
    statement: &Statement,
    mut each: impl FnMut(Row) + Send,
) -> Result<u64, DbError> {
    if statement.params.is_empty() && Verb::of(&statement.sql) == Verb::Create {
        // MySQL cannot prepare CREATE TRIGGER.
        connection.query_drop(&*statement.sql).await?;
        return Ok(connection.affected_rows());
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
impl Connection for Conn {
    async fn command(&mut self, sql: &'static str) -> Result<(), DbError> {
        Ok(self.query_drop(sql).await?)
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
            let changed = execute(self, statement, count).await;
            let result = changed.map(|changed| Done { rows: done.rows.max(changed), ..done });
            all.push(judge(all.len(), statement.expect, result)?);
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
        execute(self, &query, keep).await?;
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

impl From<mysql_async::Error> for DbError {
    fn from(error: mysql_async::Error) -> DbError {
        use mysql_async::{DriverError, Error};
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
