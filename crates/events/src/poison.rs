//! *Poison events* are those that a consumer cannot decode or handle. Each is recorded with its
//! reason, as a row of `ev_checkpoint`. docs/format.md has the columns.
//!
//! *Invariant*: the row of a *parked* (set aside) event is written in the commit that moves the
//! checkpoint past it, and deleted in the commit of its effects. So these happen once.

use std::any::Any;
use std::collections::BTreeSet;
use std::error::Error;
use std::fmt;

use bytes::Bytes;

use crate::checkpoint::Checkpoint;
use crate::db::{Database, DbError, Row, Statement};
use crate::limits::PARKED_MAX;
use crate::{BoxError, log, payload, persistence};

/// Topic of the commits with which an operator retries or skips an event.
pub(crate) const TOPIC: &str = "poison";

/// Characters of an error's text that are stored.
const ERROR_CHARS_MAX: usize = 1000;

const COLUMNS: &str = "position, scanned_to, failed, state";

/// What has become of a poison event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The consumer, or one aggregate of it, waits at the event.
    Stopped,
    /// The consumer has set the event aside, and continued. An operator can retry or skip it.
    Parked,
    /// An operator has decided that the consumer never gets the event, also in a rebuild.
    Skipped,
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            State::Stopped => "stopped",
            State::Parked => "parked",
            State::Skipped => "skipped",
        })
    }
}

/// An event that a consumer could not decode or handle.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Poison {
    /// Generation of the projection, which each reset or rebuild raises. 1 for a reactor.
    pub generation: u64,
    /// Id of the aggregate that waits for the event, or empty.
    pub part: String,
    /// Number of the event.
    pub position: u64,
    /// Type of the event.
    pub kind: String,
    /// What has become of it.
    pub state: State,
    /// Number of failed attempts.
    pub attempts: u32,
    /// The last error. That of a skipped event begins with the operator's reason.
    pub error: String,
}

/// The poison events of one generation of a consumer.
#[derive(Clone)]
pub(crate) struct Poisons {
    /// Name of the consumer.
    pub(crate) consumer: String,
    /// Name of this generation's checkpoints. Equals `consumer` if that has no generations.
    pub(crate) checkpoint_name: String,
    pub(crate) generation: u64,
}

/// What operators have asked for.
pub(crate) struct OperatorRequests {
    pub(crate) skipped: BTreeSet<u64>,
    /// Parked events to try again.
    pub(crate) due: Vec<Poison>,
}

/// An attempt that has failed.
pub(crate) struct FailedAttempt<'a> {
    pub(crate) part: &'a str,
    pub(crate) position: u64,
    pub(crate) kind: &'a str,
    pub(crate) error: &'a (dyn Error + Send + Sync + 'static),
}

impl Poisons {
    /// Names the poison events of a consumer without generations.
    pub(crate) fn of(consumer: &str) -> Poisons {
        Poisons {
            consumer: consumer.to_owned(),
            checkpoint_name: consumer.to_owned(),
            generation: 1,
        }
    }

    /// Returns the name of the rows with this state.
    pub(crate) fn name(&self, state: State) -> String {
        let of = if state == State::Skipped { &self.consumer } else { &self.checkpoint_name };
        format!("poison:{state}:{of}")
    }

    /// Returns the key of an event's row. A stream or an aggregate is stopped by at most one event.
    pub(crate) fn row(&self, poison: &Poison) -> Checkpoint {
        let Poison { state, part, position, .. } = poison;
        let part = if *state == State::Stopped { part.clone() } else { position.to_string() };
        Checkpoint::new(self.name(*state), part)
    }

    pub(crate) fn delete(&self, poison: &Poison) -> Statement {
        self.row(poison).delete()
    }

    /// Returns the statements that record an event. With `is_due`, its retry needs no operator.
    pub(crate) fn save(&self, poison: &Poison, is_due: bool) -> Vec<Statement> {
        let insert = format!(
            "INSERT INTO ev_checkpoint(name, part, {COLUMNS}, locked) \
             VALUES(?1, ?2, ?3, ?4, ?5, ?6, ?7)"
        );
        let Poison { generation, part, kind, .. } = poison;
        let about = serde_json::json!([kind, part, generation]).to_string().into_bytes();
        let insert = self.row(poison).bind(insert).bind(poison.position).bind(poison.attempts);
        let insert = insert.bind(storable(&poison.error)).bind(about).bind(i64::from(is_due));
        vec![self.delete(poison), insert]
    }

    /// Returns the statement that records another failure of a parked event.
    pub(crate) fn park_again(&self, poison: &Poison, error: &dyn Error) -> Statement {
        let sql = "UPDATE ev_checkpoint SET locked = 0, scanned_to = scanned_to + 1, failed = ?3 \
                   WHERE name = ?1 AND part = ?2";
        self.row(poison).bind(sql.to_owned()).bind(storable(&error.to_string()))
    }

    pub(crate) async fn operator_requests(
        &self,
        db: &dyn Database,
    ) -> Result<OperatorRequests, DbError> {
        let sql = format!(
            "SELECT {COLUMNS}, locked FROM ev_checkpoint \
             WHERE name IN (?1, ?2) AND (name = ?1 OR locked = 1) ORDER BY position"
        );
        let query = Statement::new(sql).bind(self.name(State::Skipped));
        let mut orders = OperatorRequests { skipped: BTreeSet::new(), due: Vec::new() };
        for mut row in db.read_all(query.bind(self.name(State::Parked))).await? {
            match row.take::<i64>(4)? {
                0 => _ = orders.skipped.insert(row.take(0)?),
                _ => orders.due.push(decode(row, State::Parked)?),
            }
        }
        Ok(orders)
    }

    /// Decides if an event stops its consumer or is parked. The second result is true if a later
    /// attempt will park it. With a `park_after` of 0, no event is parked.
    pub(crate) async fn classify_failure(
        &self,
        db: &dyn Database,
        attempt: FailedAttempt<'_>,
        park_after: u32,
    ) -> Result<(Poison, bool), DbError> {
        let FailedAttempt { part, position, kind, error } = attempt;
        let sql = "SELECT (SELECT scanned_to FROM ev_checkpoint WHERE name = ?1 AND part = ?2 AND \
                   position = ?3), (SELECT COUNT(*) FROM ev_checkpoint WHERE name = ?4)";
        let query = Statement::new(sql).bind(self.name(State::Stopped)).bind(part).bind(position);
        let row = db.read_one(query.bind(self.name(State::Parked))).await?;
        let mut row = row.unwrap_or(Row(Vec::new()));
        let attempts = row.take::<Option<u32>>(0)?.unwrap_or(0).saturating_add(1);
        let may_park = park_after > 0 && row.take::<u64>(1)? < PARKED_MAX && !is_transient(error);
        let is_parked = may_park && attempts >= park_after;
        let poison = Poison {
            generation: self.generation,
            part: part.to_owned(),
            position,
            kind: kind.to_owned(),
            state: if is_parked { State::Parked } else { State::Stopped },
            attempts,
            error: error.to_string(),
        };
        Ok((poison, may_park && !is_parked))
    }

    /// Returns the events with this state: the one with a number, or else the first 1,000.
    #[cfg(feature = "projections")]
    pub(crate) async fn list(
        &self,
        db: &dyn Database,
        state: State,
        position: Option<u64>,
    ) -> Result<Vec<Poison>, DbError> {
        let is_open = if state == State::Stopped { IS_STILL_STOPPED } else { "name <> ?2" };
        let sql = format!(
            "SELECT {COLUMNS} FROM ev_checkpoint p WHERE name = ?1 AND {is_open} AND position {} ?3 \
             ORDER BY position LIMIT {PARKED_MAX}",
            if position.is_some() { "=" } else { ">" }
        );
        let query = Statement::new(sql).bind(self.name(state)).bind(&self.checkpoint_name);
        let rows = db.read_all(query.bind(position.unwrap_or(0))).await?;
        rows.into_iter().map(|row| decode(row, state)).collect()
    }
}

/// Condition that the row `p` of a stopped event still applies: no checkpoint `?2` is past it.
#[cfg(feature = "projections")]
pub(crate) const IS_STILL_STOPPED: &str = "NOT EXISTS (SELECT 1 FROM ev_checkpoint c \
    WHERE c.name = ?2 AND c.part = p.part AND c.scanned_to >= p.position)";

fn decode(mut row: Row, state: State) -> Result<Poison, DbError> {
    let about = serde_json::from_slice(&row.take::<Bytes>(3)?);
    let (kind, part, generation) =
        about.map_err(|why| DbError::Refused(format!("the row of a poison event: {why}")))?;
    let (position, attempts, error) = (row.take(0)?, row.take(1)?, row.take(2)?);
    Ok(Poison { generation, part, position, kind, state, attempts, error })
}

/// Returns the beginning of an error's text, in a form that every engine stores.
pub(crate) fn storable(error: &str) -> String {
    error.chars().filter(|it| *it != '\0').take(ERROR_CHARS_MAX).collect()
}

fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |error| (*error).source())
}

/// Returns the database or payload error that `error` wraps transparently, which `source` skips.
fn unwrap<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    #[cfg(feature = "conductor")]
    match error.downcast_ref() {
        Some(crate::conductor::Error::Log(error)) => return unwrap(error),
        Some(crate::conductor::Error::Payload(error)) => return error,
        _ => {}
    }
    #[cfg(feature = "erasure")]
    if let Some(crate::erasure::Error::Db(error)) = error.downcast_ref() {
        return error;
    }
    #[cfg(feature = "projections")]
    if let Some(crate::projections::Error::Db(error)) = error.downcast_ref() {
        return error;
    }
    match (error.downcast_ref(), error.downcast_ref()) {
        (Some(log::Error::Db(error)), _) | (_, Some(persistence::Error::Db(error))) => error,
        _ => error,
    }
}

/// True for an error that is not the event's fault: an outage, or a program that is too old.
fn is_transient(error: &(dyn Error + 'static)) -> bool {
    causes(error).map(unwrap).any(|cause| {
        cause.downcast_ref::<DbError>().is_some_and(DbError::is_temporary)
            || matches!(cause.downcast_ref(), Some(payload::Error::TooNew { .. }))
    })
}

/// Logs and counts an event that was recorded.
pub(crate) fn report(consumer: &str, poison: &Poison, is_undecoded: bool) {
    let Poison { position, kind, state, error, .. } = poison;
    let reason = if is_undecoded { "decoding" } else { "handler" };
    if poison.attempts == 1 || *state == State::Parked {
        tracing::warn!(consumer, position, kind, %state, reason, error,
            "an event has failed: see `quire projections status`");
    }
    #[cfg(feature = "metrics")]
    metrics::counter!("quire_poison_events_total", "consumer" => consumer.to_owned(),
        "state" => state.to_string(), "reason" => reason)
    .increment(1);
}

/// True if a payload's error is among the causes.
pub(crate) fn is_undecoded(error: &(dyn Error + 'static)) -> bool {
    causes(error).map(unwrap).any(|cause| {
        #[cfg(feature = "conductor")]
        if let Some(crate::conductor::Error::NotRegistered(_)) = cause.downcast_ref() {
            return true;
        }
        cause.is::<payload::Error>() || cause.is::<serde_json::Error>()
    })
}

/// Turns a handler's panic into an error.
pub(crate) fn panic_to_error(panic: Box<dyn Any + Send>) -> BoxError {
    let text = panic.downcast_ref::<&str>().copied();
    if let Some(text) = text.or(panic.downcast_ref::<String>().map(String::as_str)) {
        return text.into();
    }
    panic.downcast().map_or_else(|_| "unknown panic: (not a text or an error)".into(), |it| *it)
}

/// Returns the reason why the database has refused a handler's statements.
pub(crate) fn refusal(error: DbError) -> BoxError {
    match error {
        DbError::Unmet { .. } => "a statement changed another number of rows".into(),
        DbError::Duplicate { .. } => "a statement repeats a unique value".into(),
        error => error.into(),
    }
}
