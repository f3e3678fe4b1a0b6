//! Cursors and followers. They hold at most two pages of events in memory.
//!
//! *Invariant*: a reader moves only past events that it has fetched, up to a head that it has read
//! before them. A call that fails or is cancelled loses no event, and can be repeated.

use std::ops::RangeInclusive;
use std::sync::Arc;

use super::dropped;
use super::error::Error;
use super::event::{Event, Filter};
use super::pages::Pages;
use super::table::{LogTable, Window};
use crate::db::{Database, DbError, Dialect};
use crate::feed::Subscription;

/// The matching events that a log had when the cursor was made.
pub struct Cursor {
    db: Arc<dyn Database>,
    log: LogTable,
    pages: Pages,
    head: u64,
    /// Error of a damaged row. It stays, so that a caller cannot skip the event by accident.
    damage: Option<DbError>,
}

impl Cursor {
    /// Reads the head, and selects the events up to it that have these numbers.
    pub(super) async fn open(
        db: &Arc<dyn Database>,
        log: &LogTable,
        filter: Filter,
        numbers: RangeInclusive<u64>,
        is_backward: bool,
    ) -> Result<Cursor, Error> {
        filter.check().map_err(Error::Invalid)?;
        let ends = db.read_one(log.select_head_and_last_dropped()).await?;
        let mut ends = ends.ok_or_else(|| Error::Gone(log.name.clone()))?;
        let head: u64 = ends.take(0)?;

        let last_dropped: u64 = ends.take(1)?;
        let (first, last) = numbers.into_inner();
        let position = if is_backward { last } else { first - 1 };
        if (1..=last_dropped).contains(&position) {
            return Err(Error::BeyondHead { position, head });
        }

        let table = log.clone();
        let select = move |window: &Window| table.select(Event::COLUMNS, &filter, window);
        let window = Window::new(first..=last.min(head), is_backward);
        let pages = Pages::new(db.clone(), window, usize::MAX, select);
        Ok(Cursor { db: db.clone(), log: log.clone(), pages, head, damage: None })
    }

    /// Returns the log's head when the cursor was made. A writer whose decision depends on the
    /// cursor's events passes this position to `Condition::NoneSince`.
    pub fn head(&self) -> u64 {
        self.head
    }

    /// Returns the next event, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Event>, Error> {
        self.damage.clone().map_or(Ok(()), Err)?;
        let row = self.pages.next().await?;

        // A drop removes all events at once, so it shows as an empty page. Only logs in SQLite's
        // dialect can be dropped.
        if self.pages.found_nothing && self.db.dialect() == Dialect::Sqlite {
            if dropped::is_dropped(&*self.db, &self.log).await? {
                return Err(Error::Gone(self.log.name.clone()));
            }
            self.pages.found_nothing = false;
        }

        let event = row.map(Event::from_row).transpose();
        Ok(event.inspect_err(|error| self.damage = Some(error.clone()))?)
    }

    /// Reads all remaining events into memory.
    pub async fn collect(mut self) -> Result<Vec<Event>, Error> {
        let mut events = Vec::new();
        while let Some(event) = self.next().await? {
            events.push(event);
        }
        Ok(events)
    }
}

/// All matching events after a position, also those of the future.
pub struct Follower(pub(super) Subscription);

impl Follower {
    /// Returns the next event, and waits for it if necessary. After an error, call again. Only
    /// [`Error::BeyondHead`] is permanent: follow again from a position that the restore has kept.
    pub async fn next(&mut self) -> Result<Event, Error> {
        self.0.next().await
    }
}
