//! What an operator does with projections. `quire projections` has the same commands.
//!
//! This module never runs a handler. It records a request and wakes the listeners. The application's
//! projectors do the work, now or at their next run.

use super::error::Error;
use super::registration::Registration;
use crate::db::{Database, DbError, ReadLevel, Row};
use crate::schema;

/// Most failures that [`failures`] returns.
const FAILURES_MAX: usize = 1000;

/// State of a projection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// Name of the projection.
    pub name: String,
    /// Name of its stream.
    pub stream: String,
    /// Type of its aggregates. `None` for a projection of the whole stream.
    pub aggregate_type: Option<String>,
    /// Number of the stream's last event.
    pub head: u64,
    /// The generation that is in use.
    pub active: Generation,
    /// The generation that a rebuild is making.
    pub building: Option<Generation>,
}

/// State of one copy of a projection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Generation {
    /// Its number, from 1.
    pub number: u64,
    /// Highest number of a handled event.
    pub position: u64,
    /// Events that it has not looked at yet.
    pub lag: u64,
    /// Failed aggregates. For a projection of the whole stream: 1 if its last attempt has failed.
    pub failed: u64,
}

/// A failed aggregate, or the failure of a projection of the whole stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The generation in which it has failed.
    pub generation: u64,
    /// Id of the aggregate, or empty.
    pub aggregate_id: String,
    /// Number of its last handled event.
    pub position: u64,
    /// Text of the error.
    pub error: String,
}

/// Returns the state of all projections, by name.
pub async fn list(db: &dyn Database) -> Result<Vec<Status>, Error> {
    schema::check(db).await?;
    let mut all = Vec::new();
    for projection in Registration::all(db).await? {
        all.push(describe(db, projection).await?);
    }
    Ok(all)
}

/// Returns the state of one projection.
pub async fn status(db: &dyn Database, name: &str) -> Result<Status, Error> {
    describe(db, load(db, name).await?).await
}

/// Returns the first 1,000 failures of each generation of a projection.
pub async fn failures(db: &dyn Database, name: &str) -> Result<Vec<Failure>, Error> {
    let (projection, mut all) = (load(db, name).await?, Vec::new());
    for generation in [projection.active, projection.building] {
        let sql = format!(
            "SELECT part, position, failed FROM ev_checkpoint WHERE name = ?1 AND part >= ?2 AND \
             failed IS NOT NULL ORDER BY part LIMIT {FAILURES_MAX}"
        );
        let query = projection.checkpoint(generation, "").bind(sql);
        for mut row in db.read(ReadLevel::Linearizable, query).await? {
            let (aggregate_id, position, error) = (row.take(0)?, row.take(1)?, row.take(2)?);
            all.push(Failure { generation, aggregate_id, position, error });
        }
    }
    Ok(all)
}

/// Lets failed aggregates continue at the event that has failed: one, or all. Returns their number.
pub async fn retry(db: &dyn Database, name: &str, aggregate: Option<&str>) -> Result<u64, Error> {
    let projection = load(db, name).await?;
    let sql = format!(
        "UPDATE ev_checkpoint SET failed = NULL, locked = 0 WHERE name IN (?1, ?3) AND part {} ?2 \
         AND failed IS NOT NULL",
        if aggregate.is_some() { "=" } else { ">=" }
    );
    let clear = projection.checkpoint(projection.active, aggregate.unwrap_or_default()).bind(sql);
    Ok(projection
        .request(db, clear.bind(projection.checkpoint(projection.building, "").name))
        .await?)
}

/// Replaces a projection by an empty generation at once, and ends any rebuild. Readers see partial
/// results until it has caught up. Returns the new generation.
pub async fn reset(db: &dyn Database, name: &str) -> Result<u64, Error> {
    let projection = load_rebuildable(db, name).await?;
    let new = projection.active.max(projection.building) + 1;
    change(db, &projection, new, 0).await.map(|()| new)
}

/// Has a new generation built while the old one stays in use. The projector swaps them when the new
/// one has caught up. Returns the new generation, also if it was being built already.
pub async fn rebuild(db: &dyn Database, name: &str) -> Result<u64, Error> {
    let projection = load_rebuildable(db, name).await?;
    let new = projection.active + 1;
    change(db, &projection, projection.active, new).await.map(|()| new)
}

async fn load(db: &dyn Database, name: &str) -> Result<Registration, Error> {
    schema::check(db).await?;
    Registration::load(db, name).await
}

async fn load_rebuildable(db: &dyn Database, name: &str) -> Result<Registration, Error> {
    let projection = load(db, name).await?;
    let why = "does not allow that, because its effects would happen twice: see can_rebuild";
    let refused = Error::Invalid(format!("the projection {name} {why}"));
    if projection.can_rebuild { Ok(projection) } else { Err(refused) }
}

async fn change(
    db: &dyn Database,
    of: &Registration,
    active: u64,
    building: u64,
) -> Result<(), Error> {
    match of.request(db, of.set_generations(active, building)).await {
        Err(DbError::Unmet { .. }) => {
            Err(Error::Invalid(format!("the projection {} has just changed: look again", of.name)))
        }
        changed => Ok(changed.map(drop)?),
    }
}

async fn describe(db: &dyn Database, projection: Registration) -> Result<Status, Error> {
    let active = generation(db, &projection, projection.active).await?;
    let building = match projection.building {
        0 => None,
        number => Some(generation(db, &projection, number).await?),
    };
    let Registration { name, stream, aggregate_type, head, .. } = projection;
    Ok(Status { name, stream, aggregate_type, head, active, building })
}

async fn generation(
    db: &dyn Database,
    of: &Registration,
    number: u64,
) -> Result<Generation, Error> {
    let sql =
        "SELECT MAX(position), COUNT(failed) FROM ev_checkpoint WHERE name = ?1 AND part >= ?2";
    let row = db.read_one(of.checkpoint(number, "").bind(sql.to_owned())).await?;
    let mut row = row.unwrap_or(Row(Vec::new()));
    let (position, failed) = (row.take::<Option<u64>>(0)?.unwrap_or(0), row.take(1)?);
    Ok(Generation { number, position, failed, lag: of.lag(db, number).await? })
}
