//! Lists the statements of a request with their conditions, so that a follower can decide whether
//! it may retry the request.
//!
//! *Invariant*: a statement gets a [`Precondition`] only if it cannot run unless that holds.

use std::collections::BTreeMap;

use crate::server::http::relay::repeat::{Precondition, RepeatRule};
use quire_base::sql;
use quire_schema::alter_column::ColumnAlteration;

use super::messages::{Batch, BatchCond, CursorBody, PipelineBody, RequestKind, SingleBody};

/// Table in which Turso's sync SDK records its pushes. So a push needs no request id.
const PUSHES: &str = "turso_sync_last_change_id";

/// The statements of a request. A method returns `None` if the request must not be sent again.
#[derive(Default)]
struct SqlList<'a> {
    all: Vec<(&'a str, Precondition)>,
    /// The texts that the request has stored so far.
    stored: BTreeMap<i32, &'a str>,
    describes: bool,
}

impl<'a> SqlList<'a> {
    fn text(&self, sql: Option<&'a str>, id: Option<i32>) -> Option<&'a str> {
        sql.or_else(|| self.stored.get(&id?).copied())
    }

    fn add(&mut self, sql: &'a str, needs: Precondition) -> Option<()> {
        // The node turns ALTER COLUMN into a transaction of its own.
        if ColumnAlteration::parse(sql).is_some() || sql.contains(PUSHES) {
            return None;
        }
        self.all.push((sql, needs));
        Some(())
    }

    fn add_batch(&mut self, batch: &'a Batch) -> Option<()> {
        for (at, step) in batch.steps.iter().enumerate() {
            let needs =
                step.condition.as_ref().map_or(Precondition::Nothing, |it| needs_of(it, at));
            self.add(self.text(step.stmt.sql.as_deref(), step.stmt.sql_id)?, needs)?;
        }
        Some(())
    }

    fn add_pipeline(&mut self, pipeline: &'a PipelineBody) -> Option<()> {
        for request in &pipeline.requests {
            match request.kind {
                RequestKind::Execute => {
                    let stmt = request.stmt.as_ref()?;
                    self.add(self.text(stmt.sql.as_deref(), stmt.sql_id)?, Precondition::Nothing)?;
                }
                RequestKind::Batch => self.add_batch(request.batch.as_ref()?)?,
                RequestKind::Sequence => {
                    let script = self.text(request.sql.as_deref(), request.sql_id)?;
                    for (at, piece) in sql::pieces(script).enumerate() {
                        let needs =
                            if at == 0 { Precondition::Nothing } else { Precondition::Success };
                        self.add(piece.text, needs)?;
                    }
                }
                RequestKind::StoreSql => {
                    self.stored.insert(request.sql_id?, request.sql.as_deref()?);
                }
                RequestKind::CloseSql => {
                    self.stored.remove(&request.sql_id?);
                }
                RequestKind::Describe => self.describes = true,
                RequestKind::GetAutocommit | RequestKind::Close => {}
                _ => return None,
            }
        }
        Some(())
    }

    fn repeat_rule(add: impl FnOnce(&mut SqlList<'a>) -> Option<()>) -> RepeatRule {
        let mut statements = SqlList::default();
        if add(&mut statements).is_none() {
            return RepeatRule::Never;
        }
        match RepeatRule::of(statements.all) {
            // A retried `describe` would see the schema after the write.
            RepeatRule::WithId if statements.describes => RepeatRule::Never,
            repeat => repeat,
        }
    }
}

/// Returns the strongest precondition that the condition of step `at` implies.
fn needs_of(condition: &BatchCond, at: usize) -> Precondition {
    match condition {
        BatchCond::Ok { step } if at.checked_sub(1) == Some(*step) => Precondition::Success,
        BatchCond::Not { cond } if matches!(**cond, BatchCond::IsAutocommit) => {
            Precondition::Transaction
        }
        BatchCond::And { conds } => {
            let all: Vec<Precondition> = conds.iter().map(|cond| needs_of(cond, at)).collect();
            let strongest_first = [Precondition::Transaction, Precondition::Success];
            strongest_first
                .into_iter()
                .find(|needs| all.contains(needs))
                .unwrap_or(Precondition::Nothing)
        }
        _ => Precondition::Nothing,
    }
}

pub(super) fn of_pipeline(pipeline: &PipelineBody) -> RepeatRule {
    SqlList::repeat_rule(|statements| statements.add_pipeline(pipeline))
}

pub(super) fn of_cursor(cursor: &CursorBody) -> RepeatRule {
    SqlList::repeat_rule(|statements| statements.add_batch(&cursor.batch))
}

pub(super) fn of_single(single: &SingleBody) -> RepeatRule {
    SqlList::repeat_rule(|statements| match (&single.stmt, &single.batch) {
        (Some(stmt), None) => statements.add(stmt.sql.as_deref()?, Precondition::Nothing),
        (None, Some(batch)) => statements.add_batch(batch),
        _ => None,
    })
}
