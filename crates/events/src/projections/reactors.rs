//! Finds the consumers and the conductors' reactors of a database, by their checkpoints.

use super::error::Error;
use crate::checkpoint::Progress;
use crate::consumer::{ConsumerState, PREFIX};
use crate::db::{Database, Dialect, Row, Statement};
use crate::feed;
use crate::poison::Poisons;

pub(super) struct Reactor {
    /// A consumer's name. For a conductor's reactor: `LOG/ID`.
    pub(super) name: String,
    pub(super) stream: String,
    /// Head of its log. If the log is in another database: its position.
    pub(super) head: u64,
    pub(super) position: u64,
    pub(super) poisons: Poisons,
}

pub(super) async fn all(db: &dyn Database) -> Result<Vec<Reactor>, Error> {
    let (logs, mut all) = (feed::list(db).await?, Vec::new());
    for mut row in checkpoints(db, PREFIX).await? {
        let stored: String = row.take(2)?;
        let progress = Progress::from_row(Some(row))?;
        let (ConsumerState { feed, .. }, position) =
            (ConsumerState::of(&progress), progress.position);
        let log = logs.iter().find(|log| format!("{}:{}", log.kind, log.name) == feed);
        all.push(Reactor {
            name: stored[PREFIX.len()..].to_owned(),
            stream: log.map_or(feed, |log| log.name.clone()),
            head: log.map_or(position, |log| log.head),
            position,
            poisons: Poisons::of(&stored),
        });
    }
    let conductors = Statement::new("SELECT id, name, head FROM ev_log WHERE kind = 'conductor'");
    for mut log in db.read_all(conductors).await? {
        let (stored, stream) = (format!("conductor:{}", log.take::<i64>(0)?), log.take(1)?);
        let (stream, head): (String, u64) = (stream, log.take(2)?);
        let query = Statement::new("SELECT part, position FROM ev_checkpoint WHERE name = ?1");
        for mut row in db.read_all(query.bind(&stored)).await? {
            let (id, position): (String, u64) = (row.take(0)?, row.take(1)?);
            let (name, poisons) =
                (format!("{stream}/{id}"), Poisons::of(&format!("{stored}:{id}")));
            all.push(Reactor { name, stream: stream.clone(), head, position, poisons });
        }
    }
    Ok(all)
}

/// Returns position, state and name of the checkpoints that begin with `prefix`.
async fn checkpoints(db: &dyn Database, prefix: &str) -> Result<Vec<Row>, Error> {
    // Only PostgreSQL may sort names by a locale, instead of by their bytes.
    let order = if db.dialect() == Dialect::Postgres { " COLLATE \"C\"" } else { "" };
    let sql = format!(
        "SELECT position, state, name FROM ev_checkpoint \
         WHERE name{order} > ?1 AND name{order} < ?2 AND part = ?3"
    );
    let query = Statement::new(sql).bind(prefix).bind(prefix.replace(':', ";")).bind("");
    Ok(db.read_all(query).await?)
}
