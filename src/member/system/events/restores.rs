//! Remembers what the readers of event logs need after a restore: the [`Trail`] (the last
//! positions) of each log of a database that is replaced, renamed or dropped, and the last position
//! (*head*) of each log of an import.
//!
//! Both are in the node's own database, so a restored database stays exactly as its backup was.
//!
//! *Invariant*: without a record, a reader that has stored its whole position still notices the
//! restore, and only lacks the advice where to resume. So no failure here stops a restore.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use quire_events::db::{self, Statement};
use quire_events::feed::{self, Kind, LogInfo, Position, SqlFeed};
use quire_events::http::{LostPosition, ResumePoint, Trail};
use tokio::time::timeout;

use super::local_copy;
use crate::member::Member;
use crate::member::databases::database::Database;
use crate::member::databases::write::SlotGuard;
use crate::member::rows::params;
use crate::member::tables::{self, EVENT_POSITIONS, statement};
use crate::sqlite::{BatchStatement, Cancel};
use quire_base::{DatabaseName, ReadLevel};

/// Logs of one database that get a record.
const LOGS_MAX: usize = 100;

/// Positions in the trail of one log, and in all trails of one database.
const TRAIL_EVENTS_MAX: usize = 10_000;
const DATABASE_EVENTS_MAX: usize = 50_000;

/// Size of all records. Beyond it, the oldest are deleted.
const RECORDS_BYTES_MAX: i64 = 16 << 20;

/// Time limit for reading the logs of one database, and the part of it for the write slot.
const READ_TIME_MAX: Duration = Duration::from_secs(3);
const SLOT_WAIT_MAX: Duration = Duration::from_secs(1);

const CREATE_INDEX: &str = "CREATE INDEX IF NOT EXISTS event_positions_log ON event_positions(import, database, kind, log)";
const ADD: &str = "INSERT INTO event_positions \
    SELECT coalesce(max(until), 0) + 64 + length(?2 || ?4 || ?5), ?1, ?2, ?3, ?4, ?5 \
    FROM event_positions";
const FORGET: &str =
    "DELETE FROM event_positions WHERE until < (SELECT max(until) FROM event_positions) - ?1";
const TRAILS: &str = "SELECT positions FROM event_positions \
    WHERE import = 0 AND database = ?1 AND kind = ?2 AND log = ?3 ORDER BY until DESC LIMIT 16";
const HEADS: &str = "SELECT DISTINCT kind, log, positions FROM event_positions WHERE import = ?1 ORDER BY log, kind";

/// An event log of an imported database, with its last position at the import.
pub(crate) struct ImportedLog {
    pub kind: Kind,
    pub name: String,
    pub head: Position,
}

/// On the leader: records the heads of the logs of an import that has no name yet, and returns
/// them.
pub(crate) async fn record_heads(member: &Arc<Member>, import: &Arc<Database>) -> Vec<ImportedLog> {
    let mut logs = Vec::new();
    let read = async {
        for (LogInfo { kind, name, .. }, feed) in open_logs(local_copy(member, import)).await? {
            logs.push(ImportedLog { kind, name, head: feed.head().await? });
        }
        Ok(())
    };
    read_in_time(import.name(), read).await;

    let id = import.store().id().cast_signed();
    let record = |log: &ImportedLog| add(id, "", log.kind, &log.name, &log.head.to_string());
    save(member, logs.iter().map(record).collect()).await;
    logs
}

/// On the leader: records the trails of a database that is about to lose its name, perhaps to an
/// import with the logs `successors`. Hold the returned slot until then, to block appends.
pub(crate) async fn record_trails(
    member: &Arc<Member>,
    name: &DatabaseName,
    successors: &[ImportedLog],
) -> Option<SlotGuard> {
    member.leading_term().ok()?;
    let database = member.find_database(name)?;
    let mut slot = None;
    let mut records = Vec::new();
    let read = async {
        let logs = open_logs(local_copy(member, &database)).await?;
        if logs.is_empty() {
            return Ok(());
        }

        // Most readers are at the very last event, so the trail must have it.
        slot = database.slot().take(SLOT_WAIT_MAX, &Cancel::default()).await.ok();
        let store = database.store();
        store.wait_applied(store.head().version, store.epoch()).resolved().await;

        let count = TRAIL_EVENTS_MAX.min(DATABASE_EVENTS_MAX / logs.len());
        for (log, feed) in logs {
            let successor = successors.iter().find(|it| it.kind == log.kind && it.name == log.name);
            let trail = Trail::read(&feed, count, successor.map(|it| it.head.number())).await?;
            records.push(add(0, name.as_str(), log.kind, &log.name, &trail.to_string()));
        }
        Ok(())
    };
    read_in_time(name, read).await;
    save(member, records).await;
    slot
}

async fn open_logs(db: Arc<dyn db::Database>) -> Result<Vec<(LogInfo, SqlFeed)>> {
    let mut all = Vec::new();
    for log in feed::list(&*db).await?.into_iter().take(LOGS_MAX) {
        // A stream may have a table that only its application knows.
        if let Ok(feed) = SqlFeed::open(db.clone(), log.kind, &log.name).await {
            all.push((log, feed));
        }
    }
    Ok(all)
}

async fn read_in_time(database: &DatabaseName, read: impl Future<Output = Result<()>>) {
    let ended = timeout(READ_TIME_MAX, Box::pin(read)).await;
    if let Err(error) = ended.unwrap_or_else(|late| Err(late.into())) {
        tracing::info!(%database, %error, "the positions of any event logs were not all read");
    }
}

fn add(import: i64, database: &str, kind: Kind, log: &str, positions: &str) -> BatchStatement {
    statement(ADD, params![import, database, kind.to_string(), log, positions])
}

async fn save(member: &Arc<Member>, records: Vec<BatchStatement>) {
    if records.is_empty() {
        return;
    }
    let mut all = vec![statement(CREATE_INDEX, Vec::new())];
    all.extend(records);
    all.push(statement(FORGET, params![RECORDS_BYTES_MAX]));
    if let Err(error) = Box::pin(tables::write(member, &[EVENT_POSITIONS], all)).await {
        tracing::warn!(%error, "readers of event logs will not be told where to resume");
    }
}

/// The records about one database, in this member's copy.
pub(crate) struct ResumeRecords {
    member: Arc<Member>,
    database: Arc<Database>,
}

impl ResumeRecords {
    pub(crate) fn of(member: &Arc<Member>, name: &DatabaseName) -> Option<ResumeRecords> {
        Some(ResumeRecords { member: member.clone(), database: member.find_database(name)? })
    }

    /// Finds where a reader resumes whose position no longer exists after a restore.
    pub(crate) async fn resume(&self, lost: &LostPosition) -> Result<ResumePoint> {
        timeout(READ_TIME_MAX, self.find_resume(lost)).await?
    }

    async fn find_resume(&self, lost: &LostPosition) -> Result<ResumePoint> {
        let db = local_copy(&self.member, &self.database);
        if lost.is_dropped(&*db).await? {
            return Ok(ResumePoint::Dropped);
        }

        let feed = SqlFeed::open(db.clone(), lost.kind, &lost.log).await?;
        let trails = self.trails(lost.kind, &lost.log).await?;
        let is_earlier = |position: &Position| position.number() < lost.position.number();
        for trail in &trails {
            if trail.contains(lost.position)
                && let Some(shared) = trail.last_shared(&feed).await?.filter(is_earlier)
            {
                return Ok(ResumePoint::After(shared));
            }
        }

        // No trail proves a shared position. So the head of the import is returned only if no
        // earlier log is known to differ there.
        let imported = self.imported_logs().await?;
        let log = imported.iter().find(|it| it.kind == lost.kind && it.name == lost.log);
        let head = log.map(|log| log.head).filter(is_earlier);
        let head = head.filter(|head| !trails.iter().any(|trail| trail.contradicts(*head)));
        let Some(head) = head else { return Ok(ResumePoint::Unknown) };

        // The log may have been dropped since the import.
        let at_head = LostPosition { position: head, ..lost.clone() };
        let is_gone = head != Position::START && at_head.is_dropped(&*db).await?;
        Ok(if is_gone { ResumePoint::Unknown } else { ResumePoint::RestoredHead(head) })
    }

    /// Returns the logs that the database had when it was imported, if it was.
    pub(crate) async fn imported_logs(&self) -> Result<Vec<ImportedLog>> {
        let mut logs = Vec::new();
        for mut row in self.read(Statement::new(HEADS).bind(self.database.store().id())).await? {
            let kind = row.take::<String>(0)?.parse()?;
            let head = row.take::<String>(2)?.parse()?;
            logs.push(ImportedLog { kind, name: row.take(1)?, head });
        }
        Ok(logs)
    }

    /// Returns the last position that a log shares with the same log in the replaced database.
    pub(crate) async fn shared_with_replaced(&self, log: &ImportedLog) -> Result<Option<Position>> {
        let trails = self.trails(log.kind, &log.name).await?;
        let Some(trail) = trails.first() else { return Ok(None) };
        let db = local_copy(&self.member, &self.database);
        let compare = async {
            let feed = SqlFeed::open(db, log.kind, &log.name).await?;
            trail.last_shared(&feed).await
        };
        let shared = timeout(READ_TIME_MAX, compare).await??;
        // After a rename and back, the newest trail is the log's own, and has its later events.
        Ok(shared.filter(|shared| shared.number() <= log.head.number()))
    }

    /// Returns the highest number that a `Kind::Log` had in earlier databases of this name, or 0.
    pub(crate) async fn highest_earlier_number(&self, log: &str) -> Result<u64> {
        let trails = timeout(READ_TIME_MAX, self.trails(Kind::Log, log)).await??;
        Ok(trails.iter().map(Trail::head).max().unwrap_or(0))
    }

    /// Returns the trails of the log in earlier databases of this name, newest first.
    async fn trails(&self, kind: Kind, log: &str) -> Result<Vec<Trail>> {
        let query = Statement::new(TRAILS).bind(self.database.name().as_str());
        let rows = self.read(query.bind(kind.to_string()).bind(log)).await?;
        rows.into_iter().map(|mut row| Ok(row.take::<String>(0)?.parse()?)).collect()
    }

    /// Unlike [`tables::read`], this limits the size of the result, and ends when the caller gives
    /// up.
    async fn read(&self, query: Statement) -> Result<Vec<db::Row>> {
        let Some(system) = self.member.find_database(&DatabaseName::system()) else {
            return Ok(Vec::new());
        };
        match local_copy(&self.member, &system).read(ReadLevel::Local, query).await {
            Err(db::DbError::Refused(why)) if why.contains("no such table") => Ok(Vec::new()),
            rows => Ok(rows?),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_sample_is_read_and_old_records_make_room() {
        let connection = tables::tests::open_sample("event-positions-1.sql", &[EVENT_POSITIONS]);
        connection.execute_batch(CREATE_INDEX).unwrap();
        let head = || connection.query_row(HEADS, [7], |row| row.get::<_, String>(2));
        let trail = || {
            connection.query_row(TRAILS, ["shop", "log", "orders"], |row| row.get::<_, String>(0))
        };
        let stored: Trail = trail().unwrap().parse().unwrap();
        assert!(stored.contains(head().unwrap().parse().unwrap()));

        let long = "0 ".repeat(1000);
        connection.execute(ADD, (0, "shop", "log", "orders", &long)).unwrap();
        assert_eq!(connection.execute(FORGET, [3000]), Ok(0));
        assert_eq!(connection.execute(FORGET, [2000]), Ok(2));
        assert_eq!(trail(), Ok(long));
    }
}
