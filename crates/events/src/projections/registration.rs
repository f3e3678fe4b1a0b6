//! A projection's row in `ev_projection`, and the queries about its progress.
//!
//! A *generation* is one copy of a projection's state. The *active* one is in use. During a rebuild,
//! a second one is being built. Each has its own checkpoints, one for each aggregate. The checkpoint
//! with an empty part belongs to the whole stream.
//!
//! *Invariant*: generations only grow, and a commit checks that its generation is still wanted.

use std::ops::RangeInclusive;

use super::error::Error;
use super::message::ProjectionNotification;
use crate::checkpoint::Checkpoint;
use crate::db::{Batch, Database, DbError, Dialect, ReadLevel, Row, Statement, WriteId};
use crate::schema;

/// Events that one query for aggregates with news looks at.
pub(super) const SCANNED_AT_ONCE: u64 = 5000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Registration {
    pub(super) name: String,
    pub(super) log_id: i64,
    pub(super) table: String,
    /// `None` for a projection of the whole stream.
    pub(super) aggregate_type: Option<String>,
    pub(super) can_rebuild: bool,
    pub(super) active: u64,
    /// The generation that is being built, or 0.
    pub(super) building: u64,
    /// Lowest generation that may still have rows.
    pub(super) oldest: u64,
    pub(super) stream: String,
    /// Head of the stream when the row was read.
    pub(super) head: u64,
}

/// Returns the counter that operators raise to wake the listeners of a stream.
pub(super) fn requests(log_id: i64) -> Checkpoint {
    Checkpoint::new("projection requests", log_id.to_string())
}

const SELECT: &str = "SELECT p.name, log_id, events, aggregate_type, can_rebuild, generation, \
                      building, oldest, l.name, head FROM ev_projection p JOIN ev_log l ON id = log_id";

impl Registration {
    pub(super) async fn all(db: &dyn Database) -> Result<Vec<Registration>, Error> {
        let query = Statement::new(format!("{SELECT} ORDER BY p.name"));
        db.read(ReadLevel::Linearizable, query).await?.into_iter().map(Self::from_row).collect()
    }

    pub(super) async fn load(db: &dyn Database, name: &str) -> Result<Registration, Error> {
        let query = Statement::new(format!("{SELECT} WHERE p.name = ?1")).bind(name);
        let unknown = || Error::Invalid(format!("there is no projection {name}"));
        Registration::from_row(db.read_one(query).await?.ok_or_else(unknown)?)
    }

    fn from_row(mut row: Row) -> Result<Registration, Error> {
        Ok(Registration {
            name: row.take(0)?,
            log_id: row.take(1)?,
            table: row.take(2)?,
            aggregate_type: row.take(3)?,
            can_rebuild: row.take::<i64>(4)? != 0,
            active: row.take(5)?,
            building: row.take(6)?,
            oldest: row.take(7)?,
            stream: row.take(8)?,
            head: row.take(9)?,
        })
    }

    pub(super) fn checkpoint(&self, generation: u64, part: &str) -> Checkpoint {
        Checkpoint::new(format!("projection:{generation}:{}", self.name), part)
    }

    /// Returns a statement that is unmet if the generation is outdated. An operator's change then
    /// waits until the transaction has ended.
    pub(super) fn check_wanted(&self, dialect: Dialect, generation: u64) -> Statement {
        let sql = "SELECT 1 FROM ev_projection WHERE name = ?1 AND ?2 IN (generation, building)";
        let check = Statement::new(format!("{sql}{}", dialect.share_lock()));
        check.bind(&self.name).bind(generation).expect(1)
    }

    /// Returns a statement that sets both generations, unless they have changed since the load.
    pub(super) fn set_generations(&self, active: u64, building: u64) -> Statement {
        let sql = "UPDATE ev_projection SET generation = ?4, building = ?5 \
                   WHERE name = ?1 AND generation = ?2 AND building = ?3";
        let update = Statement::new(sql).bind(&self.name).bind(self.active).bind(self.building);
        update.bind(active).bind(building).expect(1)
    }

    /// Commits a change, and has all projectors of the stream catch up. Returns its changed rows.
    pub(super) async fn request(
        &self,
        db: &dyn Database,
        change: Statement,
    ) -> Result<u64, DbError> {
        let counter = requests(self.log_id);
        let raise =
            "UPDATE ev_checkpoint SET position = position + 1 WHERE name = ?1 AND part = ?2";
        let statements = vec![change, counter.create(db.dialect()), counter.bind(raise.to_owned())];
        let batch = Batch { statements, topics: vec![format!("log:{}", self.log_id)] };
        Ok(db.write(&WriteId::random(), batch).await?.first().map_or(0, |done| done.rows))
    }

    /// Returns the number up to which a generation has looked at all events.
    pub(super) async fn settled(&self, db: &dyn Database, generation: u64) -> Result<u64, DbError> {
        let sql = "SELECT scanned_to FROM ev_checkpoint WHERE name = ?1 AND part = ?2";
        let row = db.read_one(self.checkpoint(generation, "").bind(sql.to_owned())).await?;
        row.map_or(Ok(0), |mut row| row.take(0))
    }

    /// Splits the numbers after `settled` into ranges for [`Registration::behind`].
    pub(super) fn ranges(&self, settled: u64) -> Vec<RangeInclusive<u64>> {
        let firsts = (settled.saturating_add(1)..=self.head).step_by(SCANNED_AT_ONCE as usize);
        firsts.map(|first| first..=self.head.min(first + SCANNED_AT_ONCE - 1)).collect()
    }

    /// Returns the aggregates with events in `range` that a generation has not looked at.
    pub(super) async fn behind(
        &self,
        db: &dyn Database,
        generation: u64,
        range: RangeInclusive<u64>,
    ) -> Result<Vec<Behind>, DbError> {
        // The inner query keeps every engine on the primary key.
        let sql = format!(
            "SELECT source_id, MAX(seq), COUNT(*), COUNT(failed) FROM (SELECT seq, source_type, \
             source_id FROM {} WHERE log_id = ?1 AND seq BETWEEN ?2 AND ?3 LIMIT {SCANNED_AT_ONCE}) e \
             LEFT JOIN ev_checkpoint c ON name = ?4 AND part = source_id \
             WHERE source_type = ?5 AND seq > COALESCE(scanned_to, 0) GROUP BY source_id ORDER BY 2",
            self.table
        );
        let query = Statement::new(sql).bind(self.log_id).bind(*range.start()).bind(*range.end());
        let query =
            query.bind(self.checkpoint(generation, "").name).bind(self.aggregate_type.clone());
        let behind = |mut row: Row| {
            let notification =
                ProjectionNotification { aggregate_id: row.take(0)?, no: row.take(1)? };
            Ok(Behind { notification, events: row.take(2)?, has_failed: row.take::<u64>(3)? > 0 })
        };
        db.read(ReadLevel::Linearizable, query).await?.into_iter().map(behind).collect()
    }

    /// Returns true if the stream has an aggregate of the projection's type with this id.
    pub(super) async fn has_aggregate(&self, db: &dyn Database, id: &str) -> Result<bool, DbError> {
        let hint = db.dialect().index_hint(&schema::index_name(&self.table, "source"));
        let sql = format!(
            "SELECT 1 FROM {}{hint} WHERE log_id = ?1 AND source_type = ?2 AND source_id = ?3 LIMIT 1",
            self.table
        );
        let query = Statement::new(sql).bind(self.log_id).bind(self.aggregate_type.clone());
        Ok(db.read_one(query.bind(id)).await?.is_some())
    }

    /// Fails if an aggregate of the active generation is ahead of the stream.
    pub(super) async fn check_positions(&self, db: &dyn Database) -> Result<(), Error> {
        let sql = "SELECT scanned_to, head FROM ev_checkpoint c, ev_log l \
                   WHERE c.name = ?1 AND part >= ?2 AND l.id = ?3 AND scanned_to > head LIMIT 1";
        let query = self.checkpoint(self.active, "").bind(sql.to_owned()).bind(self.log_id);
        let Some(mut row) = db.read_one(query).await? else { return Ok(()) };
        Err(Error::PositionBeyondEnd { position: row.take(0)?, head: row.take(1)? })
    }

    /// Returns the number of events that a generation has not looked at.
    pub(super) async fn lag(&self, db: &dyn Database, generation: u64) -> Result<u64, DbError> {
        let (settled, mut lag) = (self.settled(db, generation).await?, 0);
        if self.aggregate_type.is_none() {
            return Ok(self.head.saturating_sub(settled));
        }
        for range in self.ranges(settled) {
            lag +=
                self.behind(db, generation, range).await?.iter().map(|it| it.events).sum::<u64>();
        }
        Ok(lag)
    }
}

/// An aggregate with events that its projection has not looked at.
pub(super) struct Behind {
    pub(super) notification: ProjectionNotification,
    pub(super) events: u64,
    pub(super) has_failed: bool,
}
