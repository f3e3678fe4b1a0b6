//! The feed of a store in a database. All stores have a row in `ev_log`, and the columns of
//! `ev_event`.
//!
//! *Invariant*: one statement reads a page, the event before it, and the head. So a restore cannot
//! come between them.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;

use super::{BackwardPage, Feed, Page, Position};
use crate::db::{Database, DbError, Row, Statement, Watch};
use crate::limits::{self, FILTERS_MAX, NAME_BYTES_MAX, PAGE_BYTES_MAX, PAGE_EVENTS_MAX};
use crate::log::{Error, Event, Filter, LogTable, dropped};
use crate::persistence::Envelope;
use crate::schema;

/// Kind in `ev_log` of a stream that has its own table.
const STREAM_TABLE: &str = "stream table";

/// Which of the crate's APIs writes a store. Stores of different kinds may have the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// A [`Log`](crate::log::Log), or a log that is written over HTTP.
    Log,
    /// A conductor's log.
    Conductor,
    /// A data store of [`persistence`](crate::persistence). Its name is the application's key.
    DataStore,
    /// A stream of `projections`.
    Stream,
}

impl Kind {
    fn as_str(self) -> &'static str {
        match self {
            Kind::Log => "log",
            Kind::Conductor => "conductor",
            Kind::DataStore => "persistence",
            Kind::Stream => "stream",
        }
    }

    pub(crate) fn from_stored(kind: &str) -> Option<Kind> {
        if kind == STREAM_TABLE { Some(Kind::Stream) } else { kind.parse().ok() }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for Kind {
    type Err = Error;

    fn from_str(text: &str) -> Result<Kind, Error> {
        let all = [Kind::Log, Kind::Conductor, Kind::DataStore, Kind::Stream];
        let why = "the kinds of logs are log, conductor, persistence and stream";
        all.into_iter().find(|it| it.as_str() == text).ok_or_else(|| Error::Invalid(why.to_owned()))
    }
}

/// A store of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogInfo {
    /// Which API writes it.
    pub kind: Kind,
    /// Its name.
    pub name: String,
    /// Number of its last event.
    pub head: u64,
}

/// Returns all stores, by name. A database without the crate's tables has none.
pub async fn list(db: &dyn Database) -> Result<Vec<LogInfo>, Error> {
    let mut all = Vec::new();
    if schema::version(db).await? > 0 {
        let query = Statement::new("SELECT kind, name, head FROM ev_log ORDER BY name, kind");
        for mut row in db.read_all(query).await? {
            let (kind, name, head) = (row.take::<String>(0)?, row.take(1)?, row.take(2)?);
            all.extend(Kind::from_stored(&kind).map(|kind| LogInfo { kind, name, head }));
        }
    }
    Ok(all)
}

/// The events of a store in a database. It takes no lock, and writes nothing. Cheap to clone.
///
/// An event of a data store has its envelope's data as payload, and the other fields as metadata.
/// Its number is its offset plus 1.
#[derive(Clone)]
pub struct SqlFeed {
    pub(crate) db: Arc<dyn Database>,
    /// Its id is 0 until the log is found, and may change in a restore.
    log: Arc<Mutex<LogTable>>,
}

impl SqlFeed {
    /// Opens a store that exists.
    pub async fn open(db: Arc<dyn Database>, kind: Kind, name: &str) -> Result<SqlFeed, Error> {
        limits::check_name("the log's name", name, NAME_BYTES_MAX).map_err(Error::Invalid)?;
        schema::check(&*db).await?;
        if let Some(log) = LogTable::find(&*db, kind.as_str(), name).await? {
            return Ok(SqlFeed::of(db, log));
        }
        let other = Statement::new("SELECT kind FROM ev_log WHERE name = ?1").bind(name);
        if kind == Kind::Stream
            && let Some(log) = LogTable::find(&*db, STREAM_TABLE, name).await?
        {
            let table = schema::stream_table(name).unwrap_or_default();
            if !schema::has_table(&*db, &table).await? {
                let why = "has a table that only its strategy knows: use SqlEventStore::feed";
                return Err(Error::Invalid(format!("the stream {name} {why}")));
            }
            return Ok(SqlFeed::of(db, log.in_table(table)));
        }
        let other = db.read_value::<String>(other).await?;
        Err(match other.as_deref().and_then(Kind::from_stored) {
            Some(other) => Error::Invalid(format!("{name} has the kind {other}, not {kind}")),
            None => Error::Gone(name.to_owned()),
        })
    }

    pub(crate) fn of(db: Arc<dyn Database>, log: LogTable) -> SqlFeed {
        SqlFeed { db, log: Arc::new(Mutex::new(log)) }
    }

    /// Returns the position of the last event.
    pub async fn head(&self) -> Result<Position, Error> {
        self.head_after(Position::START).await
    }

    /// Returns the position of the event with this number.
    pub async fn position(&self, number: u64) -> Result<Position, Error> {
        Ok(self.select(Position::unmarked(number), &[], 0, false).await?.0)
    }

    /// Returns a statement that makes its batch fail if a restore has removed the event `at`.
    pub async fn check(&self, at: Position) -> Result<Statement, Error> {
        self.head_after(at).await?;
        Ok(self.log().check_position(at))
    }

    /// Like [`SqlFeed::head`], but fails if the event at `after` is lost.
    pub(crate) async fn head_after(&self, after: Position) -> Result<Position, Error> {
        Ok(self.select(after, &[], 0, false).await?.1.next)
    }

    /// Reads up to `limit` events that match any of the filters, newest first. Begins before a
    /// position, or else with the last event. Fails like [`Feed::read`] if that position is lost.
    pub async fn read_backward(
        &self,
        before: Option<Position>,
        any_of: &[Filter],
        limit: usize,
    ) -> Result<BackwardPage, Error> {
        check_filters(any_of)?;
        let limit = limit.clamp(1, PAGE_EVENTS_MAX);
        let head = self.head_after(before.unwrap_or_default()).await?;
        let last = before.map_or(head.number(), |before| before.number().saturating_sub(1));

        // One more row tells whether there is a next page.
        let query = self.log().select_backward(last, any_of, limit + 1);
        let rows = self.db.read_all(query).await?;
        let is_cut = rows.iter().map(Row::bytes).sum::<usize>() >= PAGE_BYTES_MAX;
        let has_more = is_cut || rows.len() > limit;

        // After a restore or a drop in between, the rows would be those of another log.
        self.head_after(before.unwrap_or(head)).await?;

        let events = rows.into_iter().take(limit).map(Event::from_row);
        let mut events = events.collect::<Result<Vec<_>, _>>()?;
        let next = events.last().filter(|_| has_more).map(Position::of);
        self.unpack(&mut events);
        Ok(BackwardPage { events, next, head: head.number() })
    }

    /// For a data store, decodes each event's stored [`Envelope`] into payload and metadata.
    fn unpack(&self, events: &mut [Event]) {
        if self.log.lock().kind == Kind::DataStore.as_str() {
            events.iter_mut().for_each(|event| Envelope::unpack(&mut event.content));
        }
    }

    /// Reads a page of events without their payloads.
    #[cfg(any(feature = "http", feature = "projections"))]
    pub(crate) async fn read_without_payloads(&self, after: Position) -> Result<Page, Error> {
        Ok(self.select(after, &[], PAGE_EVENTS_MAX, false).await?.1)
    }

    /// Returns the log as it was last found.
    pub(crate) fn log(&self) -> LogTable {
        self.log.lock().clone()
    }

    /// Looks the log up again.
    pub(crate) async fn find(&self) -> Result<LogTable, Error> {
        let old = self.log();
        let found = LogTable::find(&*self.db, old.kind, &old.name).await?;
        let found = found.ok_or_else(|| Error::Gone(old.name.clone()))?;
        // A reader at position 0 has no event whose loss would reveal the drop.
        if found.id() != old.id() && dropped::is_dropped(&*self.db, &old).await? {
            return Err(Error::Gone(old.name));
        }
        let found = found.in_table(old.events);
        *self.log.lock() = found.clone();
        Ok(found)
    }

    /// Returns `after` with its fingerprint, and the page after it. With a limit of 0, the page has
    /// no events and ends at the head.
    async fn select(
        &self,
        after: Position,
        any_of: &[Filter],
        limit: usize,
        has_payloads: bool,
    ) -> Result<(Position, Page), Error> {
        let (mut log, position) = (self.log(), after.number());
        loop {
            let query = log.select_after(position, any_of, limit, has_payloads);
            let mut rows = self.db.read_all(query).await?;
            if let Some(head) = rows.first_mut().map_or(Ok(None), |row| row.take(HEAD_COLUMN))? {
                return page(rows, after, any_of, limit, head);
            }
            // The log has no event from `after` on, or is missing, or has another id.
            let head = match self.find().await {
                Ok(found) if found.id() != log.id() => {
                    log = found;
                    continue;
                }
                Ok(_) if position == 0 => return Ok(Default::default()),
                Ok(_) => log.head_from_row(self.db.read_one(log.select_head()).await?)?,
                Err(Error::Gone(_)) if position > 0 => 0,
                Err(error) => return Err(error),
            };
            return Err(Error::BeyondHead { position, head });
        }
    }
}

fn check_filters(any_of: &[Filter]) -> Result<(), Error> {
    limits::check_count("filters", any_of.len(), FILTERS_MAX)
        .and(any_of.iter().try_for_each(Filter::check))
        .map_err(Error::Invalid)
}

/// Columns of [`LogTable::select_after`].
const PAYLOAD_COLUMN: usize = 10;
const HEAD_COLUMN: usize = 11;

fn event(mut row: Row) -> Result<Event, DbError> {
    let payload: Option<Bytes> = row.take(PAYLOAD_COLUMN)?;
    row.0[PAYLOAD_COLUMN] = payload.unwrap_or_default().into();
    Event::from_row(row)
}

fn page(
    rows: Vec<Row>,
    mut after: Position,
    any_of: &[Filter],
    limit: usize,
    head: u64,
) -> Result<(Position, Page), Error> {
    let mut all = rows.into_iter().map(event);
    if after.number() > 0 {
        let before = all.next().transpose()?.filter(|event| after.is_of(event));
        let lost = Error::BeyondHead { position: after.number(), head };
        after = Position::of(&before.ok_or(lost)?);
    }
    let (mut events, mut last_unmatched) = (Vec::new(), None);
    for event in all {
        let event = match event {
            // The next read reports the damaged row.
            Err(_) if !events.is_empty() => break,
            event => event?,
        };
        if event.position > head || limit > 0 && events.len() == limit {
            break;
        }
        // The last event is among the rows, even if it does not match.
        if limit > 0 && (any_of.is_empty() || any_of.iter().any(|it| it.matches(&event))) {
            events.push(event);
        } else {
            last_unmatched = Some(event);
        }
    }
    let next = last_unmatched.as_ref().or(events.last()).map_or(after, Position::of);
    // Manual SQL may have raised the head without adding an event. A reader must not wait for it.
    let head = if next == after { after.number() } else { head };
    Ok((after, Page { events, next, head }))
}

#[async_trait]
impl Feed for SqlFeed {
    async fn read(&self, after: Position, any_of: &[Filter], limit: usize) -> Result<Page, Error> {
        check_filters(any_of)?;
        let (_, mut page) =
            self.select(after, any_of, limit.clamp(1, PAGE_EVENTS_MAX), true).await?;
        self.unpack(&mut page.events);
        Ok(page)
    }

    fn watch(&self) -> Watch {
        self.db.watch(&self.log().topic())
    }

    fn name(&self) -> String {
        let log = self.log.lock();
        format!("{}:{}", Kind::from_stored(log.kind).unwrap_or(Kind::Log), log.name)
    }
}
