//! Reads any store of events: a log, a conductor's log, a data store, or a stream of projections.
//! The stores have different writers, and one kind of reader.
//!
//! | file | content |
//! |---|---|
//! | `position` | [`Position`], which notices a restore |
//! | `sql` | [`SqlFeed`], the feed of every store in a database |
//! | `subscription` | [`follow`] |
//!
//! *Invariant*: a read succeeds only if the store still has the event after which it reads.

mod position;
mod sql;
mod subscription;

use std::sync::Arc;

use async_trait::async_trait;

use crate::db::Watch;
use crate::log::{Error, Event, Filter};

pub use position::Position;
pub use sql::{Kind, LogInfo, SqlFeed, list};
pub(crate) use subscription::PageSize;
pub use subscription::{Subscription, follow};

/// Events in the order of their numbers, which count from 1. A feed never decodes a payload.
#[async_trait]
pub trait Feed: Send + Sync + 'static {
    /// Reads up to `limit` events after a position that match any of the filters. Without a filter,
    /// all events match.
    ///
    /// # Errors
    ///
    /// [`Error::BeyondHead`] if the event at `after` is missing, or is another one now: see
    /// [`Position::is_of`].
    async fn read(&self, after: Position, any_of: &[Filter], limit: usize) -> Result<Page, Error>;

    /// Watches for new events.
    fn watch(&self) -> Watch;

    /// Returns a name that distinguishes this feed from others. It may be empty.
    fn name(&self) -> String {
        String::new()
    }
}

/// Result of [`Feed::read`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The matching events.
    pub events: Vec<Event>,
    /// Position for the next read. It also moves over events that do not match.
    pub next: Position,
    /// Number of the store's last event. The reader has caught up when `next` has this number.
    pub head: u64,
}

/// Result of [`SqlFeed::read_backward`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackwardPage {
    /// The matching events, newest first.
    pub events: Vec<Event>,
    /// Position before which the next read continues. `None` if no older event matches.
    pub next: Option<Position>,
    /// Number of the store's last event.
    pub head: u64,
}

#[async_trait]
impl<T: Feed + ?Sized> Feed for Arc<T> {
    async fn read(&self, after: Position, any_of: &[Filter], limit: usize) -> Result<Page, Error> {
        T::read(self, after, any_of, limit).await
    }

    fn watch(&self) -> Watch {
        T::watch(self)
    }

    fn name(&self) -> String {
        T::name(self)
    }
}
