//! Helpers for small queries in a transaction, and the table `quire_config`.
//!
//! *Invariant*: a result with an unexpected number of rows or type of value is an error.

use serde::de::DeserializeOwned;

use super::Tx;
use crate::error::{DatabaseError, Error};
use quire_client::{Value, params};

/// Returns the one number of a query such as `SELECT count(*) ..`.
///
/// # Errors
///
/// An error of the database, or a result other than one row with one number.
pub async fn count(tx: &mut dyn Tx, sql: &str, params: Vec<Value>) -> Result<u64, Error> {
    let rows = tx.query(sql, params).await?.rows;
    match rows.as_slice() {
        [] => Err(Error::other("no rows returned")),
        [row] => match row.as_slice() {
            [Value::Integer(count)] => {
                u64::try_from(*count).map_err(|_| Error::other("failed to scan count column"))
            }
            _ => Err(Error::other("failed to scan count column")),
        },
        _ => Err(Error::other("more than one row returned")),
    }
}

/// Like [`count`], but translates the gate's table names: see [`Tx::gate_sql`].
pub(crate) async fn count_in_gate_tables(
    tx: &mut dyn Tx,
    sql: &str,
    params: Vec<Value>,
) -> Result<u64, Error> {
    let sql = tx.gate_sql(sql);
    count(tx, &sql, params).await
}

/// Runs a statement on the gate's tables: see [`Tx::gate_sql`].
pub(crate) async fn execute(
    tx: &mut dyn Tx,
    sql: &str,
    params: Vec<Value>,
) -> Result<u64, DatabaseError> {
    let sql = tx.gate_sql(sql);
    tx.execute(&sql, params).await
}

/// Returns the rows of a query as typed values; see [`quire_client::Row::to`].
pub(crate) async fn rows<T: DeserializeOwned>(
    tx: &mut dyn Tx,
    sql: &str,
    params: Vec<Value>,
) -> Result<Vec<T>, Error> {
    let sql = tx.gate_sql(sql);
    let rows = tx.query(&sql, params).await?;
    Ok(rows.to().map_err(DatabaseError::from)?)
}

pub(crate) async fn has_table(tx: &mut dyn Tx, name: &str) -> Result<bool, Error> {
    // In a database of Quire 0.1, the module `old_names` replaces the gate's table names by their
    // old names. It changes only the SQL text, so `name` must be in the text, not a parameter.
    let sql =
        format!("SELECT count(*) FROM sqlite_master WHERE type = 'table' AND name = '{name}'");
    Ok(count_in_gate_tables(tx, &sql, params![]).await? > 0)
}

/// Runs a statement that must change exactly one row.
pub(crate) async fn update_one(
    tx: &mut dyn Tx,
    sql: &str,
    params: Vec<Value>,
) -> Result<(), Error> {
    match execute(tx, sql, params).await? {
        1 => Ok(()),
        n => Err(Error::UpdatedRows(n)),
    }
}

/// Returns the value of a key in the table `quire_config`, if there is one.
///
/// # Errors
///
/// An error of the database.
pub async fn config(tx: &mut dyn Tx, key: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT value FROM quire_config WHERE key = ? AND value IS NOT NULL";
    Ok(rows::<String>(tx, sql, params![key]).await?.pop())
}

/// Sets a key in the table `quire_config`; an empty value removes the key.
///
/// # Errors
///
/// An error of the database.
pub async fn set_config(tx: &mut dyn Tx, key: &str, value: &str) -> Result<(), Error> {
    if value.is_empty() {
        execute(tx, "DELETE FROM quire_config WHERE key = ?", params![key]).await?;
        return Ok(());
    }
    let sql = "INSERT INTO quire_config(key, value) VALUES (?, ?) \
               ON CONFLICT(key) DO UPDATE SET value = excluded.value";
    execute(tx, sql, params![key, value]).await?;
    Ok(())
}
