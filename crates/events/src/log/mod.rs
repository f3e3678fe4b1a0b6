//! Event logs. A database has any number of them. Each numbers its events from 1, without a gap.
//! Only a log that was dropped and created again begins later, after the last dropped number.
//!
//! An append first raises the log's *head*, its highest number. That locks the log's row until the
//! commit. The append then checks its conditions, and inserts its events below the new head.
//!
//! | file | content |
//! |---|---|
//! | `event` | events, filters and conditions |
//! | `error` | reasons why an append or a read fails |
//! | `table` | the SQL for one log |
//! | `plan` | an append as a batch, and the meaning of its results |
//! | `pages`, `read` | pages of rows; cursors and followers |
//! | `dropped` | what a dropped log leaves behind |
//! | `handle` | [`Log`] |
//!
//! *Invariant*: number n + 1 is given out only after n was committed or rolled back. So a reader
//! that sees an event also sees all events before it.

pub(crate) mod dropped;
mod error;
mod event;
mod handle;
mod pages;
mod plan;
mod read;
mod table;

pub use error::Error;
pub use event::{Condition, Event, Filter, NewEvent, Source};
pub use handle::{Log, append_all};
pub(crate) use pages::Pages;
pub use plan::{Append, Plan};
pub use read::{Cursor, Follower};
pub use table::{LogTable, Window};
