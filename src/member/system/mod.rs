//! SQL that the node runs for itself. It uses a member and its sessions as a client does.

pub(crate) mod archives;
pub(crate) mod builds;
pub(crate) mod copies;
pub(crate) mod database_settings;
pub(crate) mod events;
pub(crate) mod gate_commits;
pub(crate) mod keys_off;
pub(crate) mod lease_reads;
pub(crate) mod losses;
pub(crate) mod naming;
pub(crate) mod origins;
mod recording;
pub(crate) mod replicas;
pub(crate) mod supervisors;
mod unwritten;

use std::sync::Arc;

use crate::member::{Failure, Member, Session};
use crate::sqlite::{AllRows, BatchStatement, Cancel, Value};
use quire_base::DatabaseName;

/// On the leader: changes a table of the node's own database, which `create` makes if necessary.
async fn write(
    member: &Arc<Member>,
    create: &str,
    sql: &str,
    params: Vec<Value>,
) -> Result<(), Failure> {
    let statement = |sql: &str, params| BatchStatement {
        sql: sql.to_owned(),
        params,
        changes: None,
        may_return: true,
    };
    let statements = vec![statement(create, Vec::new()), statement(sql, params)];
    let mut session = Session::new(member.clone(), member.open_system_database().await?);
    session.batch(statements, &Cancel::default(), AllRows::default()).await.map(drop)
}

/// Reads this member's copy of the node's own database. A missing table has no rows.
pub(crate) async fn read(member: &Member, sql: String) -> Result<Vec<Vec<Value>>, Failure> {
    let Some(database) = member.find_database(&DatabaseName::system()) else {
        return Ok(Vec::new());
    };
    let account = member.memory().open_account();
    let read = move || database.read_all(&account, &sql);
    Ok(member.env().executor.blocking(read).await.ok_or(Failure::NotLeader)??)
}

#[cfg(test)]
pub(crate) mod tests {
    use rusqlite::Connection;
    use rusqlite::types::ValueRef;

    use super::Value;

    /// Opens a database with a stored sample of tables.
    pub(crate) fn open_sample(name: &str) -> Connection {
        let path = format!("{}/cluster-tests/data/{name}", env!("CARGO_MANIFEST_DIR"));
        let connection = Connection::open_in_memory().unwrap();
        connection.execute_batch(&std::fs::read_to_string(path).unwrap()).unwrap();
        connection
    }

    pub(crate) fn rows(connection: &Connection, sql: &str) -> Vec<Vec<Value>> {
        let mut read = connection.prepare(sql).unwrap();
        let columns = read.column_count();
        let value = |value: ValueRef<'_>| match value {
            ValueRef::Integer(number) => Value::Integer(number),
            ValueRef::Text(_) => value.as_str().unwrap().into(),
            _ => Value::Null,
        };
        let rows =
            read.query_map([], |row| (0..columns).map(|at| row.get_ref(at).map(value)).collect());
        rows.unwrap().map(Result::unwrap).collect()
    }
}
