//! The crate's tables, named `ev_…`. An application that migrates with `quire_schema` (the *schema
//! gate*) adds `module()` to its updates. Any other calls [`create_schema`] at its start.
//!
//! Updates are numbered, and only add. The last statement of each records its number in
//! `ev_schema`, with the oldest version of the crate's schema that can still use the tables.
//!
//! A released update never changes, because a database that has its number does not run it again.
//!
//! *Invariant*: an update can be repeated after any of its statements, because MariaDB commits each
//! statement that changes a table's definition.

use std::time::Duration;

use crate::db::{Access, Database, DbError, Dialect, Retries, Statement, Status};

/// Number of updates that this build knows.
pub(crate) const VERSION: u64 = 2;

/// Number of updates that this build needs. The later ones only guard against accidents.
const VERSION_MIN: u64 = 1;

/// Length of a table's name. PostgreSQL cuts the longer names of its indices at 63 bytes.
const TABLE_NAME_BYTES_MAX: usize = 50;

/// Time after which a change of the schema is not tried again.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);

/// All tables. `ev_schema` is dropped first, so that a half-dropped schema counts as missing.
const TABLES: [&str; 11] = [
    "ev_schema",
    "ev_log",
    "ev_event",
    "ev_tag",
    "ev_lease",
    "ev_checkpoint",
    "ev_key",
    "ev_request",
    "ev_instance",
    "ev_queue",
    "ev_projection",
];

/// Returns the updates in order. An empty line separates two statements.
fn updates(dialect: Dialect) -> [&'static str; VERSION as usize] {
    match dialect {
        Dialect::Sqlite => [include_str!("schema/sqlite.sql"), include_str!("schema/sqlite.2.sql")],
        Dialect::Postgres => {
            [include_str!("schema/postgres.sql"), include_str!("schema/postgres.2.sql")]
        }
        Dialect::MariaDb => [include_str!("schema/mysql.sql"), include_str!("schema/mysql.2.sql")],
    }
}

/// Returns the tables as the module `events` of a schema gate.
#[cfg(feature = "gate")]
pub fn module() -> quire_schema::Module {
    let mut module = quire_schema::Module::new("events");
    for (number, update) in (1..).zip(updates(Dialect::Sqlite)) {
        module.add(quire_schema::Update::sql(&format!("{number:04}_events.sql"), update));
    }
    module
}

/// Creates the tables, or updates them. Any number of processes may call this at the same time.
///
/// With its binary log on, MySQL lets only an administrator create triggers. For another user, this
/// logs a warning and leaves out the triggers that refuse UPDATE and DELETE of events.
pub async fn create_schema(db: &dyn Database) -> Result<(), DbError> {
    let version = version(db).await?;
    match change(db, updates_after(db.dialect(), version)).await {
        Err(DbError::Refused(why)) if version >= VERSION_MIN => {
            tracing::warn!(why, "the tables for events work, but their update was refused");
            Ok(())
        }
        changed => changed,
    }
}

/// Returns the INSERT that adds the log with the kind `?1` and the name `?2`.
pub(crate) fn add_log(dialect: Dialect) -> &'static str {
    match dialect {
        // SQLite would give out the id of a deleted row again, although its events stay.
        Dialect::Sqlite => {
            "INSERT INTO ev_log(id, kind, name) VALUES(1 + max( \
             coalesce((SELECT max(id) FROM ev_log), 0), \
             coalesce((SELECT max(log_id) FROM ev_event), 0)), ?1, ?2)"
        }
        Dialect::Postgres | Dialect::MariaDb => "INSERT INTO ev_log(kind, name) VALUES(?1, ?2)",
    }
}

/// Returns the statements that tables of this version lack. Version 0 has no tables.
pub(crate) fn updates_after(dialect: Dialect, version: u64) -> Vec<Statement> {
    let missing = updates(dialect).into_iter().skip(version.min(VERSION) as usize);
    missing.flat_map(statements).map(Statement::new).collect()
}

fn statements(update: &str) -> Vec<String> {
    update.replace("\r\n", "\n").split("\n\n").map(str::to_owned).collect()
}

/// Returns the statements that create a table like `ev_event`. They fail if it exists.
#[cfg(feature = "projections")]
pub(crate) fn event_table(dialect: Dialect, table: &str) -> Vec<String> {
    let all = statements(updates(dialect)[0]).into_iter();
    let rename = |sql: String| {
        let parts: Vec<_> =
            sql.split("ev_event_").map(|it| it.replace("ev_event", table)).collect();
        parts.join(&index_name(table, "")).replace("TABLE IF NOT EXISTS", "TABLE")
    };
    all.filter(|sql| sql.contains("ev_event")).map(rename).collect()
}

/// Returns the default name of a stream's table or view, if the stream's name allows one.
pub(crate) fn stream_table(stream: &str) -> Option<String> {
    let mut name = stream.to_ascii_lowercase();
    name.retain(|it| it.is_ascii_alphanumeric() || it == '_');
    let table = format!("events_{}", name.trim_end_matches('_'));
    (table != "events_" && table.len() <= TABLE_NAME_BYTES_MAX).then_some(table)
}

/// Returns the name of an index or a trigger of a table of events.
pub(crate) fn index_name(table: &str, what: &str) -> String {
    format!("ev_{}_{what}", table.trim_start_matches("ev_"))
}

/// Returns true if a table or a view has this name.
pub(crate) async fn has_table(db: &dyn Database, name: &str) -> Result<bool, DbError> {
    let exists = match db.dialect() {
        Dialect::Sqlite => "SELECT 1 FROM sqlite_schema WHERE name = ?1 COLLATE NOCASE",
        Dialect::Postgres => "SELECT 1 WHERE to_regclass(?1::text) IS NOT NULL",
        Dialect::MariaDb => {
            "SELECT 1 FROM information_schema.tables \
             WHERE table_schema = DATABASE() AND table_name = ?1"
        }
    };
    Ok(db.read_one(Statement::new(exists).bind(name)).await?.is_some())
}

/// Drops all tables of this crate, with their data. Does nothing if they are missing. Drop the
/// tables and views of event streams first.
pub async fn drop_schema(db: &dyn Database) -> Result<(), DbError> {
    let drop = |table| Statement::new(format!("DROP TABLE IF EXISTS {table}"));
    let mut statements = Vec::from(TABLES.map(drop));
    if db.dialect() == Dialect::Postgres {
        statements.push(Statement::new("DROP FUNCTION IF EXISTS ev_keep, ev_head"));
    }
    change(db, statements).await
}

/// Checks that the schema gate, if there is one, is ready, and that this build can use the tables.
pub async fn check(db: &dyn Database) -> Result<(), DbError> {
    match db.status() {
        Status::Ready => {}
        Status::Waiting(behind) => {
            return Err(DbError::Busy(format!("{behind} nodes have not been upgraded yet")));
        }
        Status::Closed(why) => return Err(DbError::Busy(why)),
    }
    if version(db).await? < VERSION_MIN {
        let text = "the tables for events are missing or old: call create_schema, or add \
                    schema::module() to the schema gate";
        return Err(DbError::Refused(text.to_owned()));
    }
    Ok(())
}

/// Returns the number of applied updates. Fails if this build is too old for them.
pub(crate) async fn version(db: &dyn Database) -> Result<u64, DbError> {
    if !has_table(db, "ev_schema").await? {
        return Ok(0);
    }
    let newest = "SELECT version, readable_from FROM ev_schema ORDER BY version DESC LIMIT 1";
    let Some(mut row) = db.read_one(Statement::new(newest)).await? else { return Ok(0) };
    let (version, readable_from): (u64, u64) = (row.take(0)?, row.take(1)?);
    if readable_from > VERSION {
        return Err(DbError::Refused(format!(
            "the tables for events have version {version}, and this program knows only version \
             {VERSION}: upgrade the program"
        )));
    }
    Ok(version)
}

/// Runs statements that are safe to repeat, in one transaction if the engine allows that.
async fn change(db: &dyn Database, mut statements: Vec<Statement>) -> Result<(), DbError> {
    if statements.is_empty() {
        return Ok(());
    }
    if db.dialect() == Dialect::Postgres {
        // Two CREATE TABLE IF NOT EXISTS at the same time would fail. The number spells "ev_s".
        statements.insert(0, Statement::new("SELECT pg_advisory_xact_lock(1702256499)"));
    }
    let attempt = || async {
        let mut tx = db.begin(Access::Write).await?;
        tx.run(statements.clone()).await?;
        tx.commit(Vec::new()).await
    };
    Retries::new(CHANGE_TIMEOUT).run(attempt).await
}
