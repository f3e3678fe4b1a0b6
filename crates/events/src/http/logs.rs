//! Finds, lists and creates logs.
//!
//! *Invariant*: no request migrates existing tables. The application's schema gate may do that.

use std::sync::Arc;

use serde::Serialize;

use super::json;
use super::refusal::{NO_LOG, Refusal};
use crate::db::{Database, DbError, ReadLevel, Statement};
use crate::feed::{self, Kind, LogInfo, SqlFeed};
use crate::log::{self, LogTable};
use crate::schema;

const FIND: &str = "SELECT id FROM ev_log WHERE kind = 'log' AND name = ?1 \
    AND (SELECT max(readable_from) FROM ev_schema) <= ?2";

/// Finds a log by a local read, without a quorum. It may miss the log, or return a stale id.
pub(super) async fn find_locally(
    db: &dyn Database,
    name: &str,
) -> Result<Option<LogTable>, DbError> {
    let find = Statement::new(FIND).bind(name).bind(schema::VERSION);
    let row = match db.read(ReadLevel::Local, find).await {
        Err(DbError::Refused(why)) if why.contains("no such table") => None,
        rows => rows?.pop(),
    };
    let id = row.and_then(|row| row.first_integer());
    Ok(id.map(|id| LogTable::new(db.dialect(), "log", id, name)))
}

pub(super) async fn find(db: &dyn Database, name: &str) -> Result<LogTable, Refusal> {
    if schema::version(db).await? == 0 {
        return Err(Refusal::no_log(name));
    }
    LogTable::find(db, "log", name).await?.ok_or_else(|| Refusal::no_log(name))
}

pub(super) async fn open_feed(
    db: Arc<dyn Database>,
    kind: Kind,
    name: &str,
) -> Result<SqlFeed, Refusal> {
    if schema::version(&*db).await? == 0 {
        return Err(Refusal::no_log(name));
    }
    SqlFeed::open(db, kind, name).await.map_err(|error| match error {
        // A log of another kind has the name.
        log::Error::Invalid(why) => Refusal::new(404, NO_LOG, why),
        other => other.into(),
    })
}

pub(super) async fn require_tables(db: &dyn Database) -> Result<(), Refusal> {
    if schema::version(db).await? == 0 {
        let why = "the database has no tables for events: PUT /db/DB/logs/NAME creates them";
        return Err(Refusal::new(404, "NO_TABLES", why));
    }
    Ok(())
}

pub(super) async fn list(db: &dyn Database) -> Result<String, Refusal> {
    #[derive(Serialize)]
    struct ListedLog {
        kind: String,
        name: String,
        head: u64,
    }
    #[derive(Serialize)]
    struct LogList {
        logs: Vec<ListedLog>,
    }

    let listed =
        |log: LogInfo| ListedLog { kind: log.kind.to_string(), name: log.name, head: log.head };
    let logs = feed::list(db).await?.into_iter().map(listed).collect();
    Ok(json::to_text(&LogList { logs }))
}

/// Creates a log, and the tables if they are missing. Returns true if the log is new.
pub(super) async fn create(db: &dyn Database, name: &str) -> Result<bool, Refusal> {
    let is_empty = schema::version(db).await? == 0;
    let mut statements = if is_empty { schema::updates_after(db.dialect(), 0) } else { Vec::new() };
    let create = db.dialect().unless_present(schema::add_log(db.dialect()), "id");
    statements.push(Statement::new(create).bind("log").bind(name));
    let done = db.write_new(statements).await?;
    Ok(done.last().is_some_and(|done| done.rows == 1))
}
