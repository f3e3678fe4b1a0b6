//! Reads a log page by page. No connection or transaction stays open between two pages.
//!
//! *Invariant*: a reader moves only past events that it has fetched, up to a head that it has read
//! before them. A call that fails or is given up loses no event, and can be repeated.

use std::collections::VecDeque;
use std::sync::Arc;

use super::error::Error;
use super::event::{Event, Filter};
use super::table::{LogTable, Window};
use crate::db::{Database, ReadLevel, Watch};

/// The matching events that a log had when the cursor was made.
pub struct Cursor {
    db: Arc<dyn Database>,
    log: LogTable,
    filter: Filter,
    window: Window,
    head: u64,
    page: VecDeque<Event>,
}

impl Cursor {
    /// Makes a cursor without events.
    pub(super) fn new(db: Arc<dyn Database>, log: LogTable, filter: Filter) -> Cursor {
        let window = Window::new(0..=0, false);
        Cursor { db, log, filter, window, head: 0, page: VecDeque::new() }
    }

    /// Reads the head, and selects the events up to it from `first` to `last`.
    pub(super) async fn select(&mut self, first: u64, last: u64, back: bool) -> Result<(), Error> {
        self.filter.check().map_err(Error::Invalid)?;
        self.head = self.log.head_from_row(self.db.read_one(self.log.select_head()).await?)?;
        self.window = Window::new(first..=last.min(self.head), back);
        Ok(())
    }

    /// Returns the log's head when the cursor was made. A writer that has decided on the cursor's
    /// events passes this position to `Condition::NoneSince`.
    pub fn head(&self) -> u64 {
        self.head
    }

    /// Returns the next event, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Event>, Error> {
        while self.page.is_empty() && !self.window.is_empty() {
            let query = self.log.select(Event::COLUMNS, &self.filter, &self.window);
            let rows = self.window.note(self.db.read(ReadLevel::Linearizable, query).await)?;
            let mut window = self.window.clone();
            window.advance(&rows)?;
            self.page = rows.into_iter().map(Event::from_row).collect::<Result<_, _>>()?;
            self.window = window;
        }
        Ok(self.page.pop_front())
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
pub struct Follower {
    cursor: Cursor,
    watch: Watch,
    /// Position up to which the cursor has selected events.
    selected: u64,
    /// Version of the watch before the head was last read.
    seen: Option<u64>,
}

impl Follower {
    pub(super) fn new(cursor: Cursor, after: u64) -> Follower {
        let watch = cursor.db.watch(&cursor.log.topic());
        Follower { cursor, watch, selected: after, seen: None }
    }

    /// Returns the next event, and waits for it if necessary. After an error, call again.
    pub async fn next(&mut self) -> Result<Event, Error> {
        loop {
            if let Some(event) = self.cursor.next().await? {
                return Ok(event);
            }
            if let Some(seen) = self.seen {
                self.watch.changed(seen).await;
            }
            let seen = self.watch.version();
            self.cursor.select(self.selected.saturating_add(1), u64::MAX, false).await?;
            let (position, head) = (self.selected, self.cursor.head);
            if head < position {
                return Err(Error::BeyondHead { position, head });
            }
            (self.selected, self.seen) = (head, Some(seen));
        }
    }
}
