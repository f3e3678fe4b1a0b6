//! What an operator does with projections and reactors. `quire projections` has the same commands.
//!
//! This module never runs a handler. It records a request and wakes the listeners. The
//! application's projectors do the work, now or at their next run.

use super::error::Error;
use super::instances::Instance;
pub use super::passed::Passed;
use super::reactors::{self, Reactor};
use super::registration::{self, ProjectionRow};
use crate::db::{Batch, Database, DbError, Row, Statement};
use crate::log::LogTable;
use crate::poison::{self, IS_STILL_STOPPED, Poison, Poisons, State};
use crate::schema;

/// Most failures of each generation that [`failures`] returns.
const FAILURES_MAX: usize = 1000;

/// Most attempts of [`reset`] and [`rebuild`].
const ATTEMPTS_MAX: usize = 16;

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

/// State of one generation: a copy of a projection's data. Each reset or rebuild makes a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Generation {
    /// Its number, from 1.
    pub number: u64,
    /// Highest number of a handled event.
    pub position: u64,
    /// Events that it has not looked at yet.
    pub lag: u64,
    /// Number of parked events, plus failed or stopped aggregates. A stopped stream counts as 1.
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
    for projection in ProjectionRow::all(db).await? {
        all.push(describe(db, projection).await?);
    }
    Ok(all)
}

/// Returns the state of all consumers and conductors' reactors, by name. A conductor's reactor has
/// the name `LOG/ID`.
pub async fn list_reactors(db: &dyn Database) -> Result<Vec<Status>, Error> {
    schema::check(db).await?;
    let mut all = Vec::new();
    for reactor in reactors::all(db).await? {
        all.push(describe_reactor(db, reactor).await?);
    }
    all.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(all)
}

/// Returns the state of one projection or reactor. A lag of 0 does not mean that it has every
/// event: see [`passed`].
pub async fn status(db: &dyn Database, name: &str) -> Result<Status, Error> {
    match Consumer::find(db, name).await? {
        Consumer::Projection(projection) => describe(db, projection).await,
        Consumer::Reactor(reactor) => describe_reactor(db, reactor).await,
    }
}

/// Returns the events that have stopped a projection or a reactor, or are parked or skipped: the
/// first 1,000 of each state and generation.
pub async fn poison(db: &dyn Database, name: &str) -> Result<Vec<Poison>, Error> {
    Consumer::find(db, name).await?.poison(db, None).await
}

/// Returns the events that a projection lacks because another build of the application, which does
/// not handle their type, has moved past them. A [`rebuild`] brings them in. A reactor has none.
pub async fn passed(db: &dyn Database, name: &str) -> Result<Vec<Passed>, Error> {
    let Consumer::Projection(projection) = Consumer::find(db, name).await? else {
        return Ok(Vec::new());
    };
    let mut all = projection.tallies(projection.active).list(db).await?;
    if projection.building != 0 {
        all.extend(projection.tallies(projection.building).list(db).await?);
    }
    Ok(all)
}

/// Accepts the loss of the events that [`passed`] reports now, and returns them.
pub async fn accept_passed(db: &dyn Database, name: &str) -> Result<Vec<Passed>, Error> {
    let (projection, all) = (load(db, name).await?, passed(db, name).await?);
    let accept = |passed: &Passed| projection.tallies(passed.generation).accept(passed);
    projection.write_and_notify(db, all.iter().map(accept).collect::<Vec<_>>()).await?;
    Ok(all)
}

/// Returns the number of projectors that pause because another one handles more event types.
pub async fn standing_back(db: &dyn Database, name: &str) -> Result<usize, Error> {
    let all = Instance::all(db, name).await?;
    Ok(all.iter().filter(|one| all.iter().any(|other| other.handles_more_than(&one.types))).count())
}

/// Requests a retry of a stopped or parked event.
pub async fn retry_event(db: &dyn Database, name: &str, position: u64) -> Result<(), Error> {
    let consumer = Consumer::find(db, name).await?;
    let mut statements = Vec::new();
    for (poisons, event) in consumer.unresolved_events(db, name, position).await? {
        let due = "UPDATE ev_checkpoint SET locked = 1 WHERE name = ?1 AND part = ?2";
        statements.push(match event.state {
            State::Parked => poisons.row(&event).bind(due.to_owned()),
            _ => resume(&poisons, &event),
        });
    }
    consumer.write_and_notify(db, statements).await
}

/// Makes a projection or a reactor skip a stopped or parked event, in all later generations too.
pub async fn skip(db: &dyn Database, name: &str, position: u64, why: &str) -> Result<(), Error> {
    let consumer = Consumer::find(db, name).await?;
    let mut statements = Vec::new();
    for (poisons, event) in consumer.unresolved_events(db, name, position).await? {
        statements.push(match event.state {
            State::Parked => poisons.delete(&event).expect(1),
            _ => resume(&poisons, &event),
        });
        let error = format!("{why} ({})", event.error);
        statements.extend(poisons.save(&Poison { state: State::Skipped, error, ..event }, false));
    }
    consumer.write_and_notify(db, statements).await
}

/// Returns the statement that clears the failure of the checkpoint that an event has stopped.
fn resume(poisons: &Poisons, event: &Poison) -> Statement {
    let sql = "UPDATE ev_checkpoint SET failed = NULL WHERE name = ?1 AND part = ?2";
    Statement::new(sql).bind(&poisons.checkpoint_name).bind(&event.part)
}

enum Consumer {
    Projection(ProjectionRow),
    Reactor(Reactor),
}

impl Consumer {
    async fn find(db: &dyn Database, name: &str) -> Result<Consumer, Error> {
        schema::check(db).await?;
        if let Some(projection) = ProjectionRow::find(db, name).await? {
            return Ok(Consumer::Projection(projection));
        }
        let reactor = reactors::all(db).await?.into_iter().find(|it| it.name == name);
        reactor.map(Consumer::Reactor).ok_or_else(|| registration::unknown(name))
    }

    fn generations(&self) -> Vec<Poisons> {
        match self {
            Consumer::Reactor(reactor) => vec![reactor.poisons.clone()],
            Consumer::Projection(it) => [it.active, it.building]
                .iter()
                .filter(|n| **n > 0)
                .map(|n| it.poisons(*n))
                .collect(),
        }
    }

    async fn poison(&self, db: &dyn Database, position: Option<u64>) -> Result<Vec<Poison>, Error> {
        let (generations, mut all) = (self.generations(), Vec::new());
        let skipped = generations[0].list(db, State::Skipped, position).await?;
        for poisons in &generations {
            all.extend(poisons.list(db, State::Stopped, position).await?);
            all.extend(poisons.list(db, State::Parked, position).await?);
        }
        // A skipped event keeps its row as stopped until the consumer moves past it. List it once.
        all.retain(|event| !skipped.iter().any(|it| it.position == event.position));
        all.extend(skipped);
        Ok(all)
    }

    /// Returns an event once for each generation that it has stopped or that has parked it.
    async fn unresolved_events(
        &self,
        db: &dyn Database,
        name: &str,
        position: u64,
    ) -> Result<Vec<(Poisons, Poison)>, Error> {
        let of_generation = |event: Poison| {
            let poisons =
                self.generations().into_iter().find(|it| it.generation == event.generation);
            poisons.filter(|_| event.state != State::Skipped).map(|poisons| (poisons, event))
        };
        let all = Vec::from_iter(
            self.poison(db, Some(position)).await?.into_iter().filter_map(of_generation),
        );
        let why = || format!("the event {position} is neither stopped nor parked in {name}");
        if all.is_empty() { Err(Error::Invalid(why())) } else { Ok(all) }
    }

    /// Commits a change, and wakes the consumer.
    async fn write_and_notify(
        &self,
        db: &dyn Database,
        statements: Vec<Statement>,
    ) -> Result<(), Error> {
        let written = match self {
            Consumer::Projection(projection) => {
                projection.write_and_notify(db, statements).await.map(drop)
            }
            Consumer::Reactor(_) => {
                let batch = Batch { statements, topics: vec![poison::TOPIC.to_owned()] };
                db.write_new(batch).await.map(drop)
            }
        };
        match written {
            Err(DbError::Unmet { .. }) => {
                Err(Error::Invalid("the event has just been handled".into()))
            }
            written => Ok(written?),
        }
    }
}

/// Returns the first 1,000 failures of each generation of a projection. A reactor has none.
pub async fn failures(db: &dyn Database, name: &str) -> Result<Vec<Failure>, Error> {
    let Consumer::Projection(projection) = Consumer::find(db, name).await? else {
        return Ok(Vec::new());
    };
    let mut all = Vec::new();
    for generation in [projection.active, projection.building] {
        let sql = format!(
            "SELECT part, position, failed FROM ev_checkpoint WHERE name = ?1 AND part >= ?2 AND \
             failed IS NOT NULL ORDER BY part LIMIT {FAILURES_MAX}"
        );
        let query = projection.checkpoint(generation, "").bind(sql);
        for mut row in db.read_all(query).await? {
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
        .write_and_notify(db, clear.bind(projection.checkpoint(projection.building, "").name))
        .await?)
}

/// Replaces a projection by an empty generation at once, and ends any rebuild. Readers see partial
/// results until it has caught up. Returns the new generation.
///
/// If its log was dropped, the projection moves to the new log of that name.
pub async fn reset(db: &dyn Database, name: &str) -> Result<u64, Error> {
    begin_generation(db, name, Start::AtOnce).await
}

/// Requests a new generation, which is built while the old one stays in use. The projector swaps
/// them when it has caught up. Returns the new generation, also if it was being built already.
pub async fn rebuild(db: &dyn Database, name: &str) -> Result<u64, Error> {
    begin_generation(db, name, Start::WhenBuilt).await
}

/// When a new generation comes into use.
#[derive(Clone, Copy)]
enum Start {
    AtOnce,
    WhenBuilt,
}

/// Retries if the generations have changed since they were read, as when a rebuild ends.
async fn begin_generation(db: &dyn Database, name: &str, start: Start) -> Result<u64, Error> {
    for _ in 0..ATTEMPTS_MAX {
        let projection = load_rebuildable(db, name).await?;
        let (new, statements) = match start {
            Start::AtOnce => plan_reset(db, &projection).await?,
            Start::WhenBuilt => plan_rebuild(&projection)?,
        };
        match projection.write_and_notify(db, statements).await {
            Err(DbError::Unmet { .. }) => {}
            changed => return Ok(changed.map(|_| new)?),
        }
    }
    Err(Error::Invalid(format!("the generations of the projection {name} keep changing")))
}

async fn plan_reset(db: &dyn Database, of: &ProjectionRow) -> Result<(u64, Vec<Statement>), Error> {
    let new = of.active.max(of.building) + 1;
    let mut statements = vec![of.set_generations(new, 0)];
    if let Some(dropped) = of.dropped_log()
        && let Some(log) = LogTable::find(db, "log", dropped).await?
    {
        let update = Statement::new("UPDATE ev_projection SET log_id = ?2 WHERE name = ?1");
        statements.push(update.bind(&of.name).bind(log.id()));
    } else {
        of.check_not_dropped()?;
    }
    Ok((new, statements))
}

fn plan_rebuild(of: &ProjectionRow) -> Result<(u64, Vec<Statement>), Error> {
    of.check_not_dropped()?;
    let new = of.active + 1;
    Ok((new, vec![of.set_generations(of.active, new)]))
}

async fn load(db: &dyn Database, name: &str) -> Result<ProjectionRow, Error> {
    match Consumer::find(db, name).await? {
        Consumer::Projection(projection) => Ok(projection),
        Consumer::Reactor(_) => Err(Error::Invalid(format!(
            "{name} is a reactor: it has no generations, and is retried by the number of an event"
        ))),
    }
}

async fn load_rebuildable(db: &dyn Database, name: &str) -> Result<ProjectionRow, Error> {
    let projection = load(db, name).await?;
    let why = "does not allow that, because its effects would happen twice: see can_rebuild";
    let refused = Error::Invalid(format!("the projection {name} {why}"));
    if projection.can_rebuild { Ok(projection) } else { Err(refused) }
}

async fn describe(db: &dyn Database, projection: ProjectionRow) -> Result<Status, Error> {
    let active = generation(db, &projection, projection.active).await?;
    let building = match projection.building {
        0 => None,
        number => Some(generation(db, &projection, number).await?),
    };
    let ProjectionRow { name, stream, aggregate_type, head, .. } = projection;
    Ok(Status { name, stream, aggregate_type, head, active, building })
}

async fn generation(
    db: &dyn Database,
    of: &ProjectionRow,
    number: u64,
) -> Result<Generation, Error> {
    let sql =
        "SELECT MAX(position), COUNT(failed) FROM ev_checkpoint WHERE name = ?1 AND part >= ?2";
    let row = db.read_one(of.checkpoint(number, "").bind(sql.to_owned())).await?;
    let mut row = row.unwrap_or(Row(Vec::new()));
    let (position, failed): (u64, u64) = (row.take::<Option<u64>>(0)?.unwrap_or(0), row.take(1)?);
    let failed = failed + count_poison(db, &of.poisons(number)).await?;
    Ok(Generation { number, position, failed, lag: of.lag(db, number).await? })
}

async fn describe_reactor(db: &dyn Database, reactor: Reactor) -> Result<Status, Error> {
    let Reactor { name, stream, head, position, poisons } = reactor;
    let (lag, failed) = (head.saturating_sub(position), count_poison(db, &poisons).await?);
    let active = Generation { number: 1, position, lag, failed };
    Ok(Status { name, stream, aggregate_type: None, head, active, building: None })
}

/// Counts parked events, and stopped ones that wait for an operator at a checkpoint without error.
async fn count_poison(db: &dyn Database, poisons: &Poisons) -> Result<u64, DbError> {
    let sql = format!(
        "SELECT COUNT(*) FROM ev_checkpoint p WHERE name IN (?1, ?3) AND (name = ?3 OR locked = 0 \
         AND {IS_STILL_STOPPED} AND NOT EXISTS (SELECT 1 FROM ev_checkpoint c WHERE \
         c.name = ?2 AND c.part = p.part AND c.failed IS NOT NULL))"
    );
    let query =
        Statement::new(sql).bind(poisons.name(State::Stopped)).bind(&poisons.checkpoint_name);
    Ok(db.read_value::<u64>(query.bind(poisons.name(State::Parked))).await?.unwrap_or(0))
}
