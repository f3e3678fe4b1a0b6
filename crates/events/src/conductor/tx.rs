//! Transactions on the conductor's log. The database's transaction begins at the first statement.
//! So a processor that uses no tables holds no lock while it runs.
//!
//! *Invariant*: a transaction that may write first locks the log's head. So such transactions run
//! one after the other on every engine.

use std::sync::Arc;
use std::time::SystemTime;

use async_trait::async_trait;

use super::error::Error;
use crate::checkpoint::{Checkpoint, Progress};
use crate::db::transaction::begin_attempt;
use crate::db::{Access, Batch, Database, DbError, Done, Row, Statement, Tx, WriteId};
use crate::log::{self, Append, Condition, Filter, LogTable, NewEvent, Plan, Window};

/// A stored event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Number of the event, from 1. An append ignores it.
    pub version: u64,
    /// Name of the event's type.
    pub type_name: String,
    /// The content, as JSON.
    pub payload: String,
    /// `application/json`, with the payload's version: see [`crate::payload`].
    pub media_type: String,
    /// Time of the append. Microseconds are kept.
    pub time: SystemTime,
    /// Revision of the writer's source code.
    pub revision_vcs: String,
}

impl Event {
    /// Makes an event of this moment.
    pub fn new(type_name: impl Into<String>, payload: impl Into<String>) -> Event {
        Event {
            version: 0,
            type_name: type_name.into(),
            payload: payload.into(),
            media_type: "application/json".to_owned(),
            time: SystemTime::now(),
            revision_vcs: String::new(),
        }
    }

    pub(super) fn of(stored: &log::Event) -> Event {
        let meta: serde_json::Value = serde_json::from_str(&stored.meta).unwrap_or_default();
        Event {
            version: stored.position,
            type_name: stored.kind.clone(),
            payload: String::from_utf8_lossy(&stored.payload).into_owned(),
            media_type: stored.media_type.clone(),
            time: stored.created_at,
            revision_vcs: meta["revision_vcs"].as_str().unwrap_or_default().to_owned(),
        }
    }

    fn into_new(self) -> Result<NewEvent, log::Error> {
        serde_json::from_str::<serde::de::IgnoredAny>(&self.payload)
            .map_err(|why| log::Error::Invalid(format!("an event's payload is no JSON: {why}")))?;
        Ok(NewEvent {
            created_at: self.time,
            media_type: self.media_type,
            meta: serde_json::json!({ "revision_vcs": self.revision_vcs }).to_string(),
            ..NewEvent::new(self.type_name, self.payload)
        })
    }
}

/// A log and its database.
#[derive(Clone)]
pub(super) struct Tables {
    pub(super) db: Arc<dyn Database>,
    pub(super) log: LogTable,
}

/// Returns the checkpoint that holds a projection's version.
pub(super) fn projection(log: &LogTable, id: i32) -> Checkpoint {
    Checkpoint::new(format!("conductor:{}", log.id()), id.to_string())
}

/// Reads the log.
#[async_trait]
pub trait Reader: Send {
    /// Returns the builder of the log's SQL statements.
    fn log(&self) -> &LogTable;

    /// Runs a statement of the application, and returns its rows.
    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, Error>;

    /// Returns the version of the newest event, or 0.
    async fn read_system_version(&mut self) -> Result<u64, Error> {
        let row = self.read(self.log().select_head()).await?.pop();
        Ok(self.log().head_from_row(row)?)
    }

    /// Returns up to `count` events from the version `at` on, or from there backward.
    async fn read_events(
        &mut self,
        at: u64,
        reverse: bool,
        count: usize,
    ) -> Result<Vec<Event>, Error> {
        let mut window = Window::new(if reverse { 1..=at } else { at..=u64::MAX }, reverse);
        let mut events = Vec::new();
        while events.len() < count && !window.is_empty() {
            window.limit(count - events.len());
            let query = self.log().select(log::Event::COLUMNS, &Filter::default(), &window);
            let rows = self.read(query).await?;
            window.advance(&rows)?;
            for row in rows {
                events.push(Event::of(&log::Event::from_row(row)?));
            }
        }
        Ok(events)
    }

    /// Returns the event with this version.
    async fn read_event_at_version(&mut self, version: u64) -> Result<Option<Event>, Error> {
        Ok(self.read_events(version, false, 1).await?.pop().filter(|it| it.version == version))
    }

    /// Returns the first event after this version.
    async fn read_event_after_version(&mut self, version: u64) -> Result<Option<Event>, Error> {
        Ok(self.read_events(version.saturating_add(1), false, 1).await?.pop())
    }

    /// Returns the version of a projection, or `None` if it was never initialised.
    async fn read_projection_version(&mut self, id: i32) -> Result<Option<u64>, Error> {
        let row = self.read(projection(self.log(), id).select()).await?.pop();
        Ok(row.map(|row| Progress::from_row(Some(row))).transpose()?.map(|it| it.position))
    }
}

/// Writes the log.
#[async_trait]
pub trait Writer: Reader {
    /// Runs statements of the application, and returns the result of each.
    async fn run(&mut self, batch: Batch) -> Result<Vec<Done>, Error>;

    /// Appends an event if the log has the version `assumed`. Returns the new version. A mismatch
    /// ends the transaction.
    async fn append_event(&mut self, assumed: u64, event: Event) -> Result<u64, Error>;

    /// Gives a new projection the version 0. Returns the projection's version.
    async fn init_projection_version(&mut self, id: i32) -> Result<u64, Error> {
        let checkpoint = projection(self.log(), id);
        let statements = vec![checkpoint.create(self.log().dialect()), checkpoint.select()];
        Ok(Done::number(&self.run(statements.into()).await?, 1)?)
    }

    /// Sets a projection's version, also to a lower one.
    async fn set_projection_version(&mut self, id: i32, version: u64) -> Result<(), Error> {
        let sql = "UPDATE ev_checkpoint SET position = ?3 WHERE name = ?1 AND part = ?2";
        let update = projection(self.log(), id).bind(sql.to_owned()).bind(version);
        let is_known = self.run(update.into()).await?.iter().any(|done| done.rows > 0);
        if is_known { Ok(()) } else { Err(Error::UnknownProjection(id)) }
    }
}

/// Reads outside of a transaction.
#[async_trait]
impl Reader for &Tables {
    fn log(&self) -> &LogTable {
        &self.log
    }

    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, Error> {
        Ok(self.db.read_all(query).await?)
    }
}

/// A transaction that sees one state of the database. It refuses statements that write.
pub struct TxReadOnly<'a> {
    tables: &'a Tables,
    open: Option<Tx>,
}

impl<'a> TxReadOnly<'a> {
    pub(super) fn new(tables: &'a Tables) -> TxReadOnly<'a> {
        TxReadOnly { tables, open: None }
    }

    /// Ends the transaction. If an error had aborted it already, returns that error.
    pub(super) async fn end(self) -> Option<DbError> {
        self.open?.abort().await
    }
}

#[async_trait]
impl Reader for TxReadOnly<'_> {
    fn log(&self) -> &LogTable {
        &self.tables.log
    }

    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, Error> {
        let open = match &mut self.open {
            Some(open) => open,
            None => self.open.insert(self.tables.db.begin(Access::Read).await?),
        };
        Ok(open.read(query).await?)
    }
}

/// A transaction that may write. After an error of the database, it cannot be committed.
pub struct TxRw<'a> {
    tables: &'a Tables,
    id: WriteId,
    /// Version that the log must have when the transaction begins.
    assumed: Option<u64>,
    state: State,
}

enum State {
    Unused,
    Open(Tx),
    /// The log had another version than assumed.
    Outdated,
    /// The transaction could not begin.
    Failed(DbError),
}

impl<'a> TxRw<'a> {
    pub(super) fn new(tables: &'a Tables, id: WriteId) -> TxRw<'a> {
        TxRw { tables, id, assumed: None, state: State::Unused }
    }

    /// Makes the first statement fail unless the log then has this version.
    pub(super) fn assume(&mut self, version: u64) {
        self.assumed = Some(version);
    }

    pub(super) fn is_outdated(&self) -> bool {
        matches!(self.state, State::Outdated)
    }

    pub(super) fn is_unused(&self) -> bool {
        matches!(self.state, State::Unused)
    }

    /// Appends as the last step of the transaction. Without earlier statements, that is one write.
    pub(super) async fn append_last(&mut self, assumed: u64, event: Event) -> Result<u64, Error> {
        if !self.is_unused() {
            return self.append_within(assumed, event).await;
        }
        let (plan, batch) = self.plan(assumed, event)?;
        Ok(plan.heads(self.tables.db.write(&self.id, batch).await)?[0])
    }

    async fn append_within(&mut self, assumed: u64, event: Event) -> Result<u64, Error> {
        let (plan, batch) = self.plan(assumed, event)?;
        let open = self.open().await?;
        if let Some(earlier) = open.failure() {
            return Err(earlier.clone().into());
        }
        let heads = plan.heads(open.run(batch).await);
        if matches!(heads, Err(log::Error::Conflict { .. })) {
            self.state = State::Outdated;
        }
        Ok(heads?[0])
    }

    pub(super) async fn commit(self) -> Result<(), DbError> {
        match self.state {
            State::Unused => Ok(()),
            State::Open(open) => open.commit(Vec::new()).await,
            State::Outdated => Err(DbError::Refused("version mismatch".to_owned())),
            State::Failed(error) => Err(error),
        }
    }

    /// Rolls back. If an error had aborted the transaction already, returns that error.
    pub(super) async fn rollback(self) -> Option<DbError> {
        match self.state {
            State::Open(open) => open.abort().await,
            State::Failed(error) => Some(error),
            State::Unused | State::Outdated => None,
        }
    }

    fn plan(&self, assumed: u64, event: Event) -> Result<(Plan, Batch), log::Error> {
        let (events, only_if) = (vec![event.into_new()?], vec![Condition::Head(assumed)]);
        Plan::new(vec![Append { log: &self.tables.log, events, only_if }], None)
    }

    async fn open(&mut self) -> Result<&mut Tx, Error> {
        if self.is_unused() {
            self.state = self.begin().await.unwrap_or_else(State::Failed);
        }
        match &mut self.state {
            State::Open(open) => Ok(open),
            State::Failed(error) => Err(error.clone().into()),
            State::Outdated | State::Unused => Err(Error::VersionMismatch),
        }
    }

    async fn begin(&mut self) -> Result<State, DbError> {
        let mut open = begin_attempt(&*self.tables.db, &self.id).await?;
        let log = &self.tables.log;
        let mut lock = vec![log.raise_head(0)];
        lock.extend(self.assumed.map(|version| log.check_head(version)));
        // Any other error stays in the transaction, which returns it for each later statement.
        Ok(match open.run(lock).await {
            Err(DbError::Unmet { statement: 1 }) => State::Outdated,
            _ => State::Open(open),
        })
    }
}

#[async_trait]
impl Reader for TxRw<'_> {
    fn log(&self) -> &LogTable {
        &self.tables.log
    }

    async fn read(&mut self, query: Statement) -> Result<Vec<Row>, Error> {
        Ok(self.open().await?.read(query).await?)
    }
}

#[async_trait]
impl Writer for TxRw<'_> {
    async fn run(&mut self, batch: Batch) -> Result<Vec<Done>, Error> {
        Ok(self.open().await?.run(batch).await?)
    }

    async fn append_event(&mut self, assumed: u64, event: Event) -> Result<u64, Error> {
        if self.assumed.is_some() {
            let text = "a processor must not append: do that in a reactor";
            return Err(log::Error::Invalid(text.to_owned()).into());
        }
        self.append_within(assumed, event).await
    }
}
