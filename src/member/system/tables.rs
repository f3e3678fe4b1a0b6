//! The tables of `_quire`, the node's own database, and the functions that read and write them.
//! The rules of a table are in the module that its comment names. docs/format.md has the meaning
//! of each column.
//!
//! The first write to a table creates it. Until then, and in a cluster without `_quire`, a query
//! of it has no rows. Only leaders of 0.16 write a further table, `copies`, which `origins` reads.
//!
//! *Invariant*: a definition never changes, because members of other releases use the same table.

use std::sync::Arc;

use crate::member::rows::{FromRow, decode};
use crate::member::{Failure, Member, Session};
use crate::sqlite::{AllRows, BatchStatement, Cancel, Value};
use quire_base::{DatabaseId, DatabaseName, ReadLevel};

/// A table's name and columns, as CREATE TABLE has them.
#[derive(Clone, Copy)]
pub(crate) struct Table(&'static str);

// `crate::access`. It creates the first seven together.
pub(crate) const ACCESS: [Table; 7] = [
    Table("settings(key TEXT PRIMARY KEY, value)"),
    Table("users(name TEXT PRIMARY KEY, password TEXT)"),
    Table("grants(user TEXT, database TEXT, role TEXT, PRIMARY KEY(user, database))"),
    Table(
        "tokens(id TEXT PRIMARY KEY, hash BLOB, user TEXT, database TEXT, role TEXT, \
         expires INTEGER)",
    ),
    Table("invitations(id TEXT PRIMARY KEY, hash BLOB, expires INTEGER, used_by TEXT)"),
    Table("members(node INTEGER PRIMARY KEY, certificate TEXT)"),
    Table("rule_changes(number INTEGER PRIMARY KEY, kind TEXT, key TEXT)"),
];
/// A row without a token is a role.
pub(crate) const DROPPED_GRANTS: Table = Table(
    "dropped_grants(number INTEGER PRIMARY KEY, lineage TEXT, database TEXT, user TEXT, \
     role TEXT, token TEXT, hash BLOB, expires INTEGER)",
);

// `crate::backup::schedule`
pub(crate) const BACKUP_SCHEDULES: Table = Table(
    "backup_schedules(database TEXT, destination TEXT, every_ms INTEGER, keep INTEGER, \
     succeeded_ms INTEGER DEFAULT 0, member INTEGER DEFAULT 0, error TEXT DEFAULT '', \
     PRIMARY KEY(database, destination))",
);

// `archives`
pub(super) const ARCHIVES: Table = Table(
    "archives(id INTEGER, destination TEXT, database TEXT, keep_ms INTEGER, since INTEGER, \
     PRIMARY KEY(id, destination))",
);
pub(super) const ARCHIVES_OFF: Table = Table(
    "archives_off(id INTEGER, destination TEXT, database TEXT, keep_ms INTEGER, since INTEGER, \
     PRIMARY KEY(id, destination))",
);
pub(super) const ARCHIVE_RULES: Table =
    Table("archive_rules(pattern TEXT PRIMARY KEY, destination TEXT, keep_ms INTEGER)");
pub(super) const ARCHIVE_STARTS: Table = Table(
    "archive_starts(id INTEGER, destination TEXT, since INTEGER, cluster TEXT, \
     PRIMARY KEY(id, destination))",
);
pub(super) const ARCHIVE_INTERVALS: Table =
    Table("archive_intervals(pattern TEXT PRIMARY KEY, every_ms INTEGER)");
pub(super) const ENCRYPTION: Table = Table("encryption(recipients TEXT)");

// `copies`
pub(super) const COPIED: Table = Table("copied(noticed INTEGER)");

// `events::restores`
/// `until` is the running total of the rows' bytes. `import` is 0 in a row with the last positions
/// of a replaced log.
pub(super) const EVENT_POSITIONS: Table = Table(
    "event_positions(until INTEGER PRIMARY KEY, import INTEGER, database TEXT, kind TEXT, \
     log TEXT, positions TEXT)",
);

// `gate_commits`
pub(super) const GATE_COMMITS: Table =
    Table("gate_commits(database INTEGER PRIMARY KEY, version INTEGER)");

// `foreign_keys_off`
pub(super) const FOREIGN_KEYS_OFF: Table = Table(
    "foreign_keys_off(database INTEGER, user TEXT, only_drops INTEGER, session INTEGER, \
     expires INTEGER, PRIMARY KEY(database, user, only_drops, session))",
);
pub(super) const FOREIGN_KEYS_NEW_TABLES: Table = Table(
    "foreign_keys_new_tables(database INTEGER, user TEXT, name INTEGER, session INTEGER, \
     expires INTEGER, PRIMARY KEY(database, user, name))",
);

// `lease_reads`
pub(super) const LEASE_READS: Table = Table("lease_reads(database INTEGER PRIMARY KEY)");

// `losses`
pub(super) const LOST_WRITES: Table =
    Table("lost_writes(node INTEGER PRIMARY KEY, term INTEGER, entry INTEGER, noticed INTEGER)");

// `cluster_info`
pub(super) const CLUSTER_NAME: Table = Table("cluster_name(name TEXT)");
pub(super) const CLUSTERS: Table = Table("clusters(cluster TEXT UNIQUE, since_ms INTEGER)");
/// Unlike `clusters`, this is written without an archive too.
pub(super) const REPLACED_CLUSTERS: Table = Table("replaced_clusters(cluster TEXT UNIQUE)");
/// A recovered cluster keeps the rows of the one before it. So each row names its `successor`: the
/// cluster that was restored from `cluster`.
pub(super) const PREDECESSORS: Table = Table(
    "predecessors(successor TEXT, cluster TEXT, commits INTEGER, latest_ms INTEGER, \
     since_ms INTEGER, is_partial INTEGER, PRIMARY KEY(successor, cluster))",
);
pub(super) const LEADERS: Table = Table(
    "leaders(slot INTEGER PRIMARY KEY, number INTEGER, cluster TEXT, term INTEGER, \
     token INTEGER, first_index INTEGER, since_ms INTEGER)",
);

// `origins`
pub(super) const ORIGINS: Table =
    Table("origins(database INTEGER PRIMARY KEY, is_copy INTEGER, source TEXT, lineage TEXT)");

// `replicas`
pub(super) const REPLICA_READERS: Table = Table("replica_readers(database TEXT PRIMARY KEY)");
pub(super) const REPLICA_GENERATIONS: Table = Table(
    "replica_generations(database TEXT PRIMARY KEY, cluster INTEGER, first INTEGER, \
     current INTEGER, start TEXT)",
);

// `supervisors` writes it, and `databases::supervised` reads it.
pub(crate) const SUPERVISED: Table = Table(
    "supervised(database TEXT PRIMARY KEY, supervisor INTEGER, machine TEXT, since_ms INTEGER, \
     alert TEXT)",
);

impl Table {
    /// Returns the statement that creates the table, unless it exists.
    pub(crate) fn create_sql(self) -> String {
        format!("CREATE TABLE IF NOT EXISTS {}", self.0)
    }

    /// Like [`write()`], for one statement that changes this table.
    pub(super) async fn write(
        self,
        member: &Arc<Member>,
        sql: &str,
        params: Vec<Value>,
    ) -> Result<(), Failure> {
        write(member, &[self], vec![statement(sql, params)]).await
    }
}

pub(crate) fn statement(sql: &str, params: Vec<Value>) -> BatchStatement {
    BatchStatement { sql: sql.to_owned(), params, changes: None, may_return: true }
}

/// On the leader: creates those of `tables` that are missing, and runs `statements`. All that is
/// one transaction.
pub(crate) async fn write(
    member: &Arc<Member>,
    tables: &[Table],
    statements: Vec<BatchStatement>,
) -> Result<(), Failure> {
    let creations = tables.iter().map(|table| statement(&table.create_sql(), Vec::new()));
    let batch = creations.chain(statements).collect();
    let mut session = Session::new(member.clone(), member.open_system_database().await?);
    session.batch(batch, &Cancel::default(), AllRows::default()).await.map(drop)
}

/// Returns the id and the applied version of this member's copy. While they stay the same, so do
/// all rows.
pub(crate) fn version(member: &Member) -> Option<(DatabaseId, u64)> {
    let store = member.catalog().by_name(&DatabaseName::system())?;
    Some((store.id(), store.applied().version))
}

/// Runs a query on this member's copy, which needs no leader. Leaves out rows that do not fit `T`.
pub(crate) async fn read<T: FromRow>(
    member: &Member,
    sql: &'static str,
    params: Vec<Value>,
) -> Result<Vec<T>, Failure> {
    match member.find_database(&DatabaseName::system()) {
        Some(system) => member.databases.read_rows(system, sql, params).await,
        None => Ok(Vec::new()),
    }
}

/// Like [`read`]. Returns `None` unless there is exactly one row, and it fits `T`.
pub(super) async fn read_one<T: FromRow>(
    member: &Member,
    sql: &'static str,
    params: Vec<Value>,
) -> Result<Option<T>, Failure> {
    let rows: Vec<Vec<Value>> = read(member, sql, params).await?;
    Ok(<[_; 1]>::try_from(rows).ok().and_then(|[row]| T::from_row(row)))
}

/// Like [`read`]. Returns true if there is any row.
pub(super) async fn exists(
    member: &Member,
    sql: &'static str,
    params: Vec<Value>,
) -> Result<bool, Failure> {
    Ok(!read::<Vec<Value>>(member, sql, params).await?.is_empty())
}

/// Like [`read`], but waits until this member may answer at `level`, as a client's query does.
pub(crate) async fn read_at<T: FromRow>(
    member: &Arc<Member>,
    level: ReadLevel,
    sql: &str,
) -> Result<Vec<T>, Failure> {
    let Some(system) = member.find_database(&DatabaseName::system()) else { return Ok(Vec::new()) };
    let mut session = Session::new(member.clone(), system);
    session.set_level(level);
    match session.query(sql, Vec::new(), &Cancel::default(), AllRows::default()).await {
        Ok(answer) => Ok(decode(answer.into_sink().0)),
        Err(Failure::Sql(error)) if error.is_no_table() => Ok(Vec::new()),
        Err(failure) => Err(failure),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use rusqlite::Connection;
    use rusqlite::types::{self, ValueRef};

    use super::*;

    /// Opens a database with a stored sample. Checks that it has `tables`, exactly as this build
    /// defines them.
    pub(crate) fn open_sample(name: &str, tables: &[Table]) -> Connection {
        let path = format!("{}/cluster-tests/data/{name}", env!("CARGO_MANIFEST_DIR"));
        let connection = Connection::open_in_memory().unwrap();
        connection.execute_batch(&std::fs::read_to_string(path).unwrap()).unwrap();

        let stored: Vec<String> = query(&connection, "SELECT sql FROM sqlite_schema", Vec::new());
        for Table(definition) in tables {
            assert!(stored.contains(&format!("CREATE TABLE {definition}")), "{name}: {definition}");
        }
        connection
    }

    /// Like [`read`], on a plain connection.
    pub(crate) fn query<T: FromRow>(
        connection: &Connection,
        sql: &str,
        params: Vec<Value>,
    ) -> Vec<T> {
        let params = params.into_iter().map(|param| match param {
            Value::Integer(number) => types::Value::Integer(number),
            Value::Text(text) => types::Value::Text(text.to_string()),
            other => panic!("no query has a parameter such as {other:?}"),
        });
        let value = |value: ValueRef<'_>| match value {
            ValueRef::Integer(number) => Value::Integer(number),
            ValueRef::Text(_) => value.as_str().unwrap().into(),
            _ => Value::Null,
        };

        let mut prepared = connection.prepare(sql).unwrap();
        let columns = prepared.column_count();
        let rows = prepared.query_map(rusqlite::params_from_iter(params), |row| {
            (0..columns).map(|at| row.get_ref(at).map(value)).collect()
        });
        decode(rows.unwrap().map(Result::unwrap).collect())
    }
}
