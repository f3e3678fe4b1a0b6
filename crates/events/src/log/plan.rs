//! Turns appends into one batch, and that batch's results back into positions or a reason.
//!
//! *Invariant*: logs are locked in the order of their ids, so two appends cannot deadlock. Each
//! condition is a statement after the lock. In the same statement, PostgreSQL would check the
//! condition against the state from before its wait for the lock.

use super::error::Error;
use super::event::{Condition, Filter, NewEvent};
use super::table::LogTable;
use crate::db::{Batch, DbError, Done, Statement};
use crate::feed::Position;
use crate::lease::Fence;
use crate::limits::{self, APPEND_EVENTS_MAX};

/// Events for one log, with their conditions.
#[derive(Clone, Debug)]
pub struct Append<'a> {
    /// The log: see `Log::table`.
    pub log: &'a LogTable,
    /// The events, in order.
    pub events: Vec<NewEvent>,
    /// Conditions that must all hold.
    pub only_if: Vec<Condition>,
}

/// Meaning of the results of a batch of appends. The caller may add its own statements at the end
/// of the batch, or run the batch in a transaction.
#[derive(Debug, Default)]
pub struct Plan {
    /// For each statement: the error to report if it has the wrong row count or finds a duplicate.
    reasons: Vec<Option<Error>>,
    /// For each append, the index of the statement that reads its new head.
    heads: Vec<usize>,
}

impl Plan {
    /// Checks the appends and builds their batch. Each log may occur once.
    pub fn new(appends: Vec<Append<'_>>, fence: Option<&Fence>) -> Result<(Plan, Batch), Error> {
        Plan::with_exact_versions(appends, fence, &[])
    }

    /// Like [`Plan::new`]. Where `exact` is true for an event, its source's version must follow the
    /// stored one without a gap.
    pub(super) fn with_exact_versions(
        appends: Vec<Append<'_>>,
        fence: Option<&Fence>,
        exact: &[bool],
    ) -> Result<(Plan, Batch), Error> {
        check(&appends).map_err(Error::Invalid)?;
        let mut appends: Vec<_> = appends.into_iter().enumerate().collect();
        appends.sort_by_key(|(_, append)| append.log.id());
        let mut plan = Plan { reasons: Vec::new(), heads: vec![0; appends.len()] };
        let mut batch = Batch::default();
        if let (Some(fence), Some((_, append))) = (fence, appends.first()) {
            plan.add(&mut batch, fence.check(append.log.dialect()), Some(Error::Fenced));
        }
        for (index, append) in appends {
            plan.add_append(&mut batch, index, append, exact);
        }
        batch.check().map_err(|error| Error::Invalid(error.to_string()))?;
        Ok((plan, batch))
    }

    /// Returns the new head of each append's log, which is the position of its last event.
    pub fn heads(&self, result: Result<Vec<Done>, DbError>) -> Result<Vec<u64>, Error> {
        let done = result.map_err(|error| {
            let reason = error.statement().and_then(|index| self.reasons.get(index)?.clone());
            reason.unwrap_or(Error::Db(error))
        })?;
        self.heads.iter().map(|index| Ok(Done::number(&done, *index)?)).collect()
    }

    pub(super) fn add(&mut self, batch: &mut Batch, statement: Statement, reason: Option<Error>) {
        batch.statements.push(statement);
        self.reasons.push(reason);
    }

    fn add_append(&mut self, batch: &mut Batch, index: usize, append: Append<'_>, exact: &[bool]) {
        let (Append { log, events, only_if }, count) = (&append, append.events.len() as u64);
        let log = *log;
        self.add(batch, log.raise_head(count), Some(Error::Gone(log.name.clone())));
        for (condition, rule) in only_if.iter().enumerate() {
            let conflict = Some(Error::Conflict { append: index, condition });
            let check = match rule {
                // Not by the head: in a recreated log, that has just skipped the dropped numbers.
                Condition::Head(0) => log.check_none(&Filter::default(), 0),
                Condition::Head(head) => log.check_head(head.saturating_add(count)),
                Condition::NoneSince { filter, after } => {
                    let reached = log.check_position(Position::unmarked(*after));
                    self.add(batch, reached, conflict.clone());
                    log.check_none(filter, *after)
                }
            };
            self.add(batch, check, conflict);
        }
        if !events.is_empty() {
            batch.topics.push(log.topic());
        }
        let mut exact = exact.iter();
        for (event, events_after) in append.events.into_iter().zip((0..count).rev()) {
            let is_next = exact.next() == Some(&true);
            if let Some(source) = event.source.as_ref().filter(|source| source.version.is_some()) {
                let taken = Some(Error::VersionTaken(source.clone()));
                self.add(batch, log.check_version(source, is_next), taken);
            }
            let mut duplicate = event.id.clone().map(Error::DuplicateEvent);
            for insert in log.insert(event, events_after) {
                self.add(batch, insert, duplicate.take());
            }
        }
        self.heads[index] = batch.statements.len();
        self.add(batch, log.select_head(), None);
    }
}

fn check(appends: &[Append<'_>]) -> Result<(), String> {
    if appends.is_empty() {
        return Err("there is no append".to_owned());
    }
    let events = appends.iter().map(|append| append.events.len()).sum();
    limits::check_count("events in the append", events, APPEND_EVENTS_MAX)?;
    for (index, Append { log, events, only_if }) in appends.iter().enumerate() {
        if appends[..index].iter().any(|earlier| earlier.log.id() == log.id()) {
            return Err(format!("the log {} occurs twice in one write", log.name));
        }
        events.iter().try_for_each(|event| event.check(log.payload_bytes_max))?;
        for condition in only_if {
            if let Condition::NoneSince { filter, .. } = condition {
                filter.check()?;
            }
        }
    }
    Ok(())
}
