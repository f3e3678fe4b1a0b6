//! Notifications of new events, on their way from a listener to the workers of a projector.
//!
//! | file | content |
//! |---|---|
//! | `listener` | watches or polls a stream |
//! | `queue`, `durable` | queues: in memory, and in a data store |
//! | `processor` | the workers |
//!
//! *Invariant*: a notification is only a hint. A projector reads the events from the stream, and a
//! full catch-up finds whatever a lost notification would have said.

mod durable;
mod listener;
mod processor;
mod queue;

pub use durable::DurableQueue;
pub use listener::{Listener, ProjectionTrigger, StreamListener};
pub use processor::{ProcessHandler, ProjectionNotificationProcessor, Running};
pub use queue::{NotificationQueue, NotificationQueuer, Queued};
pub(super) use queue::{RETRY_DELAY, delay_or_default};
