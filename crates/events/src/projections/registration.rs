//! A projection's row in `ev_projection`, and the queries about its progress.
//!
//! A *generation* is one copy of a projection's state. The *active* one is in use. During a
//! rebuild, a second one is being built. Each has its own checkpoints, one for each aggregate. The
//! checkpoint with an empty part belongs to the whole stream.
//!
//! *Invariant*: generation numbers only grow. A commit checks that its generation is not outdated.

use std::ops::RangeInclusive;

use super::error::Error;
use super::message::ProjectionNotification;
use super::passed::Tallies;
use crate::checkpoint::Checkpoint;
use crate::db::{Batch, Database, DbError, Dialect, Row, Statement};
use crate::log::dropped;
use crate::poison::{Poisons, State};
use crate::schema;

/// Events that one query scans when it looks for lagging aggregates.
pub(super) const SCANNED_AT_ONCE: u64 = 5000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProjectionRow {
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
    /// True if the stream was dropped.
    pub(super) is_dropped: bool,
    /// Last number of the dropped logs that had the stream's name, or 0.
    pub(super) last_dropped: u64,
}

/// Returns the counter that operators raise to wake the listeners of a stream.
pub(super) fn request_counter(log_id: i64) -> Checkpoint {
    Checkpoint::new("projection requests", log_id.to_string())
}

pub(super) fn unknown(name: &str) -> Error {
    Error::Invalid(format!("there is no projection {name}"))
}

/// Returns a query for [`ProjectionRow::from_row`] that ends with `rest`.
fn select(rest: &str) -> Statement {
    Statement::new(format!(
        "SELECT p.name, log_id, events, aggregate_type, can_rebuild, generation, building, oldest, \
         l.name, head, kind, {} FROM ev_projection p JOIN ev_log l ON id = log_id {rest}",
        dropped::LAST_NUMBER
    ))
}

impl ProjectionRow {
    pub(super) async fn all(db: &dyn Database) -> Result<Vec<ProjectionRow>, Error> {
        let query = select("ORDER BY p.name");
        db.read_all(query).await?.into_iter().map(Self::from_row).collect()
    }

    pub(super) async fn find(
        db: &dyn Database,
        name: &str,
    ) -> Result<Option<ProjectionRow>, Error> {
        let query = select("WHERE p.name = ?1").bind(name);
        db.read_one(query).await?.map(ProjectionRow::from_row).transpose()
    }

    fn from_row(mut row: Row) -> Result<ProjectionRow, Error> {
        Ok(ProjectionRow {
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
            is_dropped: row.take::<String>(10)? == dropped::KIND,
            last_dropped: row.take(11)?,
        })
    }

    /// Returns the name that the stream had, if it was dropped.
    pub(super) fn dropped_log(&self) -> Option<&str> {
        self.stream.strip_prefix(&dropped::name_prefix(self.log_id)).filter(|_| self.is_dropped)
    }

    /// Fails if the stream was dropped. A new log of its name does not continue the state.
    pub(super) fn check_not_dropped(&self) -> Result<(), Error> {
        let Some(log) = self.dropped_log() else { return Ok(()) };
        Err(Error::Invalid(format!(
            "the log {log} of the projection {} was dropped: create the log again, and then run \
             `quire projections reset` or give the projection another name",
            self.name
        )))
    }

    pub(super) fn checkpoint(&self, generation: u64, part: &str) -> Checkpoint {
        Checkpoint::new(format!("projection:{generation}:{}", self.name), part)
    }

    pub(super) fn tallies(&self, generation: u64) -> Tallies<'_> {
        Tallies { of: self, generation }
    }

    pub(super) fn poisons(&self, generation: u64) -> Poisons {
        // Generation 0 does not exist, so its name can stand for the projection as a whole.
        let [consumer, checkpoint_name] = [0, generation].map(|it| self.checkpoint(it, "").name);
        Poisons { consumer, checkpoint_name, generation }
    }

    /// Returns a statement that fails its batch if the generation is outdated. Its row lock makes
    /// an operator's change wait until the transaction has ended.
    pub(super) fn check_generation(&self, dialect: Dialect, generation: u64) -> Statement {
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
    pub(super) async fn write_and_notify(
        &self,
        db: &dyn Database,
        change: impl Into<Batch>,
    ) -> Result<u64, DbError> {
        let counter = request_counter(self.log_id);
        let raise =
            "UPDATE ev_checkpoint SET position = position + 1 WHERE name = ?1 AND part = ?2";
        let mut statements = change.into().statements;
        statements.extend([counter.create(db.dialect()), counter.bind(raise.to_owned())]);
        let batch = Batch { statements, topics: vec![format!("log:{}", self.log_id)] };
        Ok(db.write_new(batch).await?.first().map_or(0, |done| done.rows))
    }

    /// Returns the number up to which a generation has looked at all events, except for those of
    /// aggregates that [`ProjectionRow::stopped_aggregates`] finds.
    pub(super) async fn low_watermark(
        &self,
        db: &dyn Database,
        generation: u64,
    ) -> Result<u64, DbError> {
        let sql = "SELECT scanned_to FROM ev_checkpoint WHERE name IN (?1, ?3) AND part = ?2 \
                   ORDER BY scanned_to DESC";
        let query = self.checkpoint(generation, "").bind(sql.to_owned());
        let query = query.bind(self.watermark_past_stops(generation).name);
        Ok(db.read_value::<u64>(query).await?.unwrap_or(0))
    }

    /// Returns the checkpoint for [`ProjectionRow::low_watermark`] that may move past stopped
    /// aggregates. The whole stream's must not: a projector of release 0.14 would never look at
    /// them again.
    pub(super) fn watermark_past_stops(&self, generation: u64) -> Checkpoint {
        Checkpoint::new(format!("poison:settled:{}", self.poisons(generation).checkpoint_name), "")
    }

    /// Returns the statements that record that all aggregates have looked at their events up to
    /// `no`, or are stopped.
    pub(super) fn raise_watermark(
        &self,
        dialect: Dialect,
        generation: u64,
        no: u64,
    ) -> Vec<Statement> {
        let sql = "UPDATE ev_checkpoint SET scanned_to = ?3 WHERE name = ?1 AND part = ?2 AND scanned_to < ?3";
        // MySQL lets an UPDATE read its own table only through a derived one.
        let no_stops =
            "NOT EXISTS (SELECT 1 FROM (SELECT part FROM ev_checkpoint WHERE name = ?4 LIMIT 1) s)";
        let (past, all) = (self.watermark_past_stops(generation), self.checkpoint(generation, ""));
        let stops = self.poisons(generation).name(State::Stopped);
        vec![
            past.create(dialect),
            past.bind(sql.to_owned()).bind(no),
            all.create(dialect),
            all.bind(format!("{sql} AND {no_stops}")).bind(no).bind(stops),
        ]
    }

    /// Splits the numbers after `low_watermark` into ranges for
    /// [`ProjectionRow::lagging_aggregates`].
    pub(super) fn ranges(&self, low_watermark: u64) -> Vec<RangeInclusive<u64>> {
        let low_watermark = low_watermark.max(self.last_dropped);
        let firsts =
            (low_watermark.saturating_add(1)..=self.head).step_by(SCANNED_AT_ONCE as usize);
        firsts.map(|first| first..=self.head.min(first + SCANNED_AT_ONCE - 1)).collect()
    }

    /// Returns the aggregates with events in `range` that a generation has not looked at.
    pub(super) async fn lagging_aggregates(
        &self,
        db: &dyn Database,
        generation: u64,
        range: RangeInclusive<u64>,
    ) -> Result<Vec<LaggingAggregate>, DbError> {
        // The inner query keeps every engine on the primary key.
        let sql = format!(
            "SELECT source_id, MAX(seq), COUNT(*), COUNT(c.failed), COUNT(p.part) FROM (SELECT seq, \
             source_type, source_id FROM {} WHERE log_id = ?1 AND seq BETWEEN ?2 AND ?3 \
             LIMIT {SCANNED_AT_ONCE}) e LEFT JOIN ev_checkpoint c ON c.name = ?4 AND c.part = source_id \
             LEFT JOIN ev_checkpoint p ON p.name = ?6 AND p.part = source_id \
             AND p.position > COALESCE(c.scanned_to, 0) WHERE source_type = ?5 AND source_id <> '' \
             AND seq > COALESCE(c.scanned_to, 0) GROUP BY source_id ORDER BY 2",
            self.table
        );
        let query = Statement::new(sql).bind(self.log_id).bind(*range.start()).bind(*range.end());
        let poisons = self.poisons(generation);
        let query = query.bind(&poisons.checkpoint_name).bind(self.aggregate_type.clone());
        let rows = db.read_all(query.bind(poisons.name(State::Stopped))).await?;
        rows.into_iter().map(LaggingAggregate::from_row).collect()
    }

    /// Returns a page of the aggregates that a poison event has stopped, after the id `after`. Each
    /// has the count of its events left up to `low_watermark`. One that has caught up since has
    /// `no` 0.
    pub(super) async fn stopped_aggregates(
        &self,
        db: &dyn Database,
        generation: u64,
        low_watermark: u64,
        after: &str,
    ) -> Result<Vec<LaggingAggregate>, DbError> {
        let hint = db.dialect().index_hint(&schema::index_name(&self.table, "source"));
        let left = format!(
            "FROM {}{hint} WHERE log_id = ?1 AND source_type = ?2 AND source_id = p.part \
             AND seq > COALESCE(c.scanned_to, 0)",
            self.table
        );
        let sql = format!(
            "SELECT p.part, (SELECT COALESCE(MAX(seq), 0) {left}), \
             (SELECT COUNT(*) {left} AND seq <= ?3), CASE WHEN c.failed IS NULL THEN 0 ELSE 1 END, \
             p.position FROM ev_checkpoint p LEFT JOIN ev_checkpoint c ON c.name = ?4 AND \
             c.part = p.part WHERE p.name = ?5 AND p.part > ?6 ORDER BY p.part LIMIT {SCANNED_AT_ONCE}"
        );
        let query = Statement::new(sql).bind(self.log_id).bind(self.aggregate_type.clone());
        let poisons = self.poisons(generation);
        let query = query
            .bind(low_watermark)
            .bind(&poisons.checkpoint_name)
            .bind(poisons.name(State::Stopped));
        let rows = db.read_all(query.bind(after)).await?;
        rows.into_iter().map(LaggingAggregate::from_row).collect()
    }

    /// Returns the aggregates with work before `low_watermark`, where
    /// [`ProjectionRow::lagging_aggregates`] does not look: they were stopped, or an operator
    /// retries one of their parked events.
    pub(super) async fn resumed_aggregates(
        &self,
        db: &dyn Database,
        generation: u64,
        low_watermark: u64,
    ) -> Result<Vec<ProjectionNotification>, DbError> {
        let (poisons, mut after) = (self.poisons(generation), String::new());
        // The number is past the head, so that the notification is not skipped as handled already.
        let of_parked = |aggregate_id| ProjectionNotification { no: self.head + 1, aggregate_id };
        let due = poisons.operator_requests(db).await?.due.into_iter();
        let mut all = Vec::from_iter(due.map(|poison| of_parked(poison.part)));
        loop {
            let some = self.stopped_aggregates(db, generation, low_watermark, &after).await?;
            let Some(last) = some.last() else { return Ok(all) };
            after.clone_from(&last.notification.aggregate_id);
            for LaggingAggregate { notification, events, has_failed, stopped_at: stop } in some {
                if notification.no == 0 {
                    let row =
                        Checkpoint::new(poisons.name(State::Stopped), notification.aggregate_id);
                    let sql =
                        "DELETE FROM ev_checkpoint WHERE name = ?1 AND part = ?2 AND position = ?3";
                    db.write_new(row.bind(sql.to_owned()).bind(stop)).await?;
                } else if events > 0 && !has_failed {
                    all.push(notification);
                }
            }
        }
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
        let (low_watermark, mut lag) = (self.low_watermark(db, generation).await?, 0);
        if self.aggregate_type.is_none() {
            return Ok(self.head.saturating_sub(low_watermark.max(self.last_dropped)));
        }
        for range in self.ranges(low_watermark) {
            lag += self
                .lagging_aggregates(db, generation, range)
                .await?
                .iter()
                .map(|it| it.events)
                .sum::<u64>();
        }
        let mut after = String::new();
        loop {
            let some = self.stopped_aggregates(db, generation, low_watermark, &after).await?;
            let Some(last) = some.last() else { return Ok(lag) };
            after.clone_from(&last.notification.aggregate_id);
            lag += some.iter().map(|it| it.events).sum::<u64>();
        }
    }
}

/// An aggregate with events that its projection has not looked at.
pub(super) struct LaggingAggregate {
    pub(super) notification: ProjectionNotification,
    pub(super) events: u64,
    pub(super) has_failed: bool,
    /// Above 0 if an event has stopped it. [`ProjectionRow::stopped_aggregates`] gives the event's
    /// number.
    pub(super) stopped_at: u64,
}

impl LaggingAggregate {
    fn from_row(mut row: Row) -> Result<LaggingAggregate, DbError> {
        let notification = ProjectionNotification { aggregate_id: row.take(0)?, no: row.take(1)? };
        let has_failed = row.take::<u64>(3)? > 0;
        Ok(LaggingAggregate {
            notification,
            events: row.take(2)?,
            has_failed,
            stopped_at: row.take(4)?,
        })
    }
}
