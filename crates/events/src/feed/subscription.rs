//! Follows a feed. The next page is read while the caller works on the present one.
//!
//! *Invariant*: the position moves only past events that have arrived. A call that fails or is
//! cancelled loses no event, and can be repeated.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;

use super::{Feed, Page, Position};
use crate::db::{DbError, Watch};
use crate::limits::{FIRST_PAGE_EVENTS, PAGE_EVENTS_MAX};
use crate::log::{Error, Event, Filter};

/// Pause before a permanent error is returned again, so that the caller does not spin.
const REPEAT_PAUSE: Duration = Duration::from_millis(100);

/// Number of events for a reader's next page. It begins low, and grows while the pages are full.
#[derive(Clone, Copy)]
pub(crate) struct PageSize(pub(crate) usize);

impl Default for PageSize {
    fn default() -> PageSize {
        PageSize(FIRST_PAGE_EVENTS)
    }
}

impl PageSize {
    pub(crate) fn adapt(&mut self, page: &Page) {
        if page.events.len() == self.0 {
            self.0 = (self.0 * 4).min(PAGE_EVENTS_MAX);
        } else if page.next.number() < page.head {
            self.0 = page.events.len().max(1);
        }
    }
}

/// All matching events after a position, also those of the future.
pub struct Subscription {
    feed: Arc<dyn Feed>,
    any_of: Arc<[Filter]>,
    watch: Watch,
    page: VecDeque<Event>,
    size: PageSize,
    /// Positions before and after the events of `page`.
    position: Position,
    next: Position,
    /// Set once a read has reached the head: the watch's version from before that read.
    seen: Option<u64>,
    /// The running read, and the version of the watch before it.
    reading: Option<(JoinHandle<Result<Page, Error>>, u64)>,
    /// Error after a restore. It stays, because the log may grow past the position again.
    rewound: Option<Error>,
}

/// Follows the events after a position that match any of the filters, or all without a filter.
pub fn follow(feed: impl Feed, after: Position, any_of: Vec<Filter>) -> Subscription {
    Subscription {
        watch: feed.watch(),
        feed: Arc::new(feed),
        any_of: any_of.into(),
        page: VecDeque::new(),
        size: PageSize::default(),
        position: after,
        next: after,
        seen: None,
        reading: None,
        rewound: None,
    }
}

impl Subscription {
    /// Returns the next event, and waits for it if necessary. After an error, call again. Only
    /// [`Error::BeyondHead`] is permanent: follow again from a position that the restore has kept.
    pub async fn next(&mut self) -> Result<Event, Error> {
        loop {
            if let Some(event) = self.page.pop_front() {
                self.position = Position::of(&event);
                return Ok(event);
            }
            self.position = self.next;
            if let Some(error) = self.rewound.clone() {
                tokio::time::sleep(REPEAT_PAUSE).await;
                return Err(error);
            }
            if let Some(seen) = self.seen {
                self.watch.changed(seen).await;
                self.seen = None;
            }
            self.read_page().await.inspect_err(|error| match error {
                Error::BeyondHead { .. } => self.rewound = Some(error.clone()),
                // The page's size may have caused a timeout.
                _ => self.size = PageSize(1),
            })?;
        }
    }

    /// Returns the position from which another subscription would continue this one.
    pub fn position(&self) -> Position {
        self.position
    }

    async fn read_page(&mut self) -> Result<(), Error> {
        let (read, seen) = self.start_read();
        let (read, seen) = (read.await, *seen);
        self.reading = None;
        let page = read.map_err(|ended| DbError::Lost(ended.to_string()))??;
        self.size.adapt(&page);
        (self.page, self.next) = (page.events.into(), page.next);
        if self.next.number() < page.head {
            self.start_read();
        } else {
            self.seen = Some(seen);
        }
        Ok(())
    }

    fn start_read(&mut self) -> &mut (JoinHandle<Result<Page, Error>>, u64) {
        self.reading.get_or_insert_with(|| {
            let (feed, any_of, seen) =
                (self.feed.clone(), self.any_of.clone(), self.watch.version());
            let (after, limit) = (self.next, self.size.0);
            (tokio::spawn(async move { feed.read(after, &any_of, limit).await }), seen)
        })
    }
}
