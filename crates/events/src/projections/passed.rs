//! Counts the events that a generation has *passed*: its checkpoint has moved beyond them under a
//! build that did not handle their type.
//!
//! A generation has a *tally* for each type that any of its projectors has handled. A projector
//! that brings a new type counts the events of it that are behind the checkpoints. From then on,
//! each commit counts the events of the types that its own build lacks.
//!
//! A projector of release 0.16 or earlier does neither, and does not record its types. So each
//! newer commit also stores the position that it has reached, its *mark*. Events between the mark
//! and the checkpoint *may* have been passed.
//!
//! *Invariant*: a tally changes in the commit that moves the checkpoint. Adding a type locks the
//! projection's row, for which those commits wait. So each passed event is counted once.

use std::collections::BTreeMap;

use super::instances::Types;
use super::registration::ProjectionRow;
use crate::checkpoint::{Checkpoint, IS_NAMED};
use crate::db::{Database, DbError, Dialect, Statement};
use crate::poison::State;

/// Events of one type that a projection lacks, although a build of it handles that type.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Passed {
    /// The generation that lacks them.
    pub generation: u64,
    /// Type of the events.
    pub kind: String,
    /// Number of events that a build without this type has passed.
    pub events: u64,
    /// Number of further events that a projector of release 0.16 or earlier has moved over, while a
    /// newer one was in use. They are missing if its build did not handle the type.
    pub doubtful: u64,
}

/// The tallies and marks of one generation.
pub(super) struct Tallies<'a> {
    pub(super) of: &'a ProjectionRow,
    pub(super) generation: u64,
}

/// The events of a stream or an aggregate that one commit moves over.
pub(super) struct CommitRange<'a> {
    pub(super) part: &'a str,
    /// Where the last projector that keeps tallies has left the checkpoint.
    pub(super) counted_to: u64,
    pub(super) from: u64,
    pub(super) to: u64,
}

impl Tallies<'_> {
    pub(super) fn name(&self) -> String {
        format!("projection:passed:{}:{}", self.generation, self.of.name)
    }

    pub(super) fn marks_name(&self) -> String {
        format!("projection:mark:{}:{}", self.generation, self.of.name)
    }

    fn checkpoints_name(&self) -> String {
        self.of.checkpoint(self.generation, "").name
    }

    /// Creates missing tallies for the types `own`. Returns those that only other builds handle.
    pub(super) async fn register_types(
        &self,
        db: &dyn Database,
        own: &Types,
    ) -> Result<Types, DbError> {
        loop {
            let select = Statement::new("SELECT part, locked FROM ev_checkpoint WHERE name = ?1");
            let (mut known, mut statements) = (Types::new(), Vec::new());
            for mut row in db.read_all(select.clone().bind(self.name())).await? {
                let (kind, is_hidden): (String, bool) = (row.take(0)?, row.take::<i64>(1)? != 0);
                if is_hidden && own.contains(&kind) {
                    let show = format!("UPDATE ev_checkpoint SET locked = 0 WHERE {IS_NAMED}");
                    statements.push(Checkpoint::new(self.name(), &kind).bind(show));
                }
                known.insert(kind);
            }
            let is_first = known.is_empty();
            if is_first {
                statements
                    .extend(self.first_marks(self.of.low_watermark(db, self.generation).await?));
            }
            statements.extend(own.difference(&known).map(|kind| self.first_tally(kind, is_first)));
            if statements.is_empty() {
                return Ok(&known - own);
            }

            let lock = Statement::new("UPDATE ev_projection SET oldest = oldest WHERE name = ?1");
            let is_unchanged = select.bind(self.name()).expect(known.len() as u64);
            statements.splice(..0, [lock.bind(&self.of.name), is_unchanged]);
            match db.write_new(statements).await {
                // Another projector has added a type meanwhile.
                Err(DbError::Unmet { .. }) => {}
                written => return written.map(|_| &known - own),
            }
        }
    }

    /// Sets the first marks at the checkpoints' positions. An aggregate without a mark uses that of
    /// the whole stream.
    fn first_marks(&self, low_watermark: u64) -> [Statement; 3] {
        let of_aggregates = "INSERT INTO ev_checkpoint(name, part, scanned_to) SELECT ?1, part, scanned_to \
                             FROM ev_checkpoint WHERE name = ?3 AND part <> '' AND scanned_to > ?2";
        let of_stream = "INSERT INTO ev_checkpoint(name, part, scanned_to) VALUES(?1, '', ?2)";
        let statement = |sql: &'static str| Statement::new(sql).bind(self.marks_name());
        [
            statement("DELETE FROM ev_checkpoint WHERE name = ?1"),
            statement(of_stream).bind(low_watermark),
            statement(of_aggregates).bind(low_watermark).bind(self.checkpoints_name()),
        ]
    }

    /// Counts the events of a new type that are behind their checkpoint.
    ///
    /// Before the first tally, nobody has recorded the handled types. Only an event after the last
    /// handled one is then known to be passed.
    fn first_tally(&self, kind: &str, is_first: bool) -> Statement {
        let mut insert = Statement::new("").bind(self.name()).bind(kind).bind(kind);
        let events = self.events_of("c.part", &mut insert);
        let checkpoints = insert.name_parameter(self.checkpoints_name());
        let mut only_known = String::new();
        if is_first {
            let poisons = self.of.poisons(self.generation);
            let [parked, skipped] =
                [State::Parked, State::Skipped].map(|it| insert.name_parameter(poisons.name(it)));
            only_known = format!(
                " AND e.seq > c.position AND e.seq NOT IN \
                 (SELECT position FROM ev_checkpoint WHERE name IN ({parked}, {skipped}))"
            );
        }
        insert.sql = format!(
            "INSERT INTO ev_checkpoint(name, part, position) SELECT ?1, ?2, COUNT(*) \
             FROM {} e, ev_checkpoint c WHERE c.name = {checkpoints} AND {events} AND e.type = ?3 \
             AND e.seq <= c.scanned_to{only_known}",
            self.of.table
        )
        .into();
        insert
    }

    /// Returns the condition for the events `e` of the checkpoint whose part is the SQL `part`.
    fn events_of(&self, part: &str, statement: &mut Statement) -> String {
        let log = format!("e.log_id = {}", statement.name_parameter(self.of.log_id));
        let Some(kind) = &self.of.aggregate_type else { return log };
        let kind = statement.name_parameter(kind);
        format!("{log} AND e.source_type = {kind} AND e.source_id = {part} AND e.source_id <> ''")
    }

    /// Returns the updates of tallies and mark for a commit of a build that handles `own`.
    pub(super) fn count(
        &self,
        dialect: Dialect,
        own: &Types,
        step: &CommitRange<'_>,
    ) -> Vec<Statement> {
        let mut statements = vec![self.add("position", step.part, step.from, step.to, own)];
        if step.counted_to < step.from {
            statements.push(self.add(
                "scanned_to",
                step.part,
                step.counted_to,
                step.from,
                &Types::new(),
            ));
        }
        let mark = Checkpoint::new(self.marks_name(), step.part);
        let update = format!("UPDATE ev_checkpoint SET scanned_to = ?3 WHERE {IS_NAMED}");
        statements.extend([mark.create(dialect), mark.bind(update).bind(step.to)]);
        statements
    }

    /// Adds the events after `from` up to `to` to a column of each tally, except those of `except`.
    fn add(&self, column: &str, part: &str, from: u64, to: u64, except: &Types) -> Statement {
        let mut update = Statement::new("").bind(self.name()).bind(from).bind(to);
        let part = self.of.aggregate_type.as_ref().map(|_| update.name_parameter(part));
        let events = self.events_of(&part.unwrap_or_default(), &mut update);
        let except: String =
            except.iter().map(|kind| format!(", {}", update.name_parameter(kind))).collect();
        update.sql = format!(
            "UPDATE ev_checkpoint SET {column} = {column} + (SELECT COUNT(*) FROM {} e WHERE {events} \
             AND e.type = ev_checkpoint.part AND e.seq > ?2 AND e.seq <= ?3) \
             WHERE name = ?1 AND part NOT IN (''{except})",
            self.of.table
        )
        .into();
        update
    }

    /// Returns the types of which events are missing, or may be.
    pub(super) async fn list(&self, db: &dyn Database) -> Result<Vec<Passed>, DbError> {
        // The part after UNION ALL counts the untallied events between marks and checkpoints.
        let mut query = Statement::new("")
            .bind(self.name())
            .bind(self.checkpoints_name())
            .bind(self.marks_name());
        let events = self.events_of("c.part", &mut query);
        let mark = "COALESCE(m.scanned_to, s.scanned_to)";
        query.sql = format!(
            "SELECT part, position, scanned_to FROM ev_checkpoint WHERE name = ?1 AND locked = 0 \
             UNION ALL SELECT t.part, 0, COUNT(*) FROM ev_checkpoint c \
             JOIN ev_checkpoint s ON s.name = ?3 AND s.part = '' \
             LEFT JOIN ev_checkpoint m ON m.name = ?3 AND m.part = c.part \
             CROSS JOIN {} e CROSS JOIN ev_checkpoint t \
             WHERE c.name = ?2 AND c.scanned_to > {mark} \
             AND {events} AND e.seq > {mark} AND e.seq <= c.scanned_to \
             AND t.name = ?1 AND t.part = e.type AND t.locked = 0 GROUP BY t.part",
            self.of.table
        )
        .into();

        let mut sums = BTreeMap::<String, (i64, i64)>::new();
        for mut row in db.read_all(query).await? {
            let (events, doubtful) = sums.entry(row.take(0)?).or_default();
            *events += row.take::<i64>(1)?;
            *doubtful += row.take::<i64>(2)?;
        }
        let all = sums.into_iter().map(|(kind, (events, doubtful))| Passed {
            generation: self.generation,
            kind,
            events: events.try_into().unwrap_or(0),
            doubtful: doubtful.try_into().unwrap_or(0),
        });
        Ok(all.filter(|passed| passed.events > 0 || passed.doubtful > 0).collect())
    }

    /// Subtracts reported events from their tally. Also hides the tally until a projector handles
    /// its type again, because the application may no longer use that type.
    pub(super) fn accept(&self, passed: &Passed) -> Statement {
        let update = format!(
            "UPDATE ev_checkpoint SET position = position - ?3, scanned_to = scanned_to - ?4, \
             locked = 1 WHERE {IS_NAMED}"
        );
        Checkpoint::new(self.name(), &passed.kind)
            .bind(update)
            .bind(passed.events)
            .bind(passed.doubtful)
    }
}
