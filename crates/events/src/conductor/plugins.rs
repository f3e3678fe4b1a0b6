//! The three kinds of plug-ins. A processor may be called several times for one event.

use async_trait::async_trait;
use futures::future::BoxFuture;

use super::codec::Message;
use super::tx::{TxReadOnly, TxRw};
use crate::BoxError;
use crate::backoff::Backoff;

/// Keeps its state in tables of the log's database. Only the instance that appends calls it.
#[async_trait]
pub trait StatelessProcessor: Send + Sync {
    /// Validates an event. An error refuses it. Writes to `tx` are committed with the event.
    /// Calling the conductor from here would deadlock.
    async fn process(&self, event: &Message, tx: &mut TxRw<'_>) -> Result<(), BoxError>;
}

/// Second phase of [`StatefulProcessor::apply`]. It is awaited after the event is committed, and
/// dropped if the event is refused.
pub type Commit<'a> = BoxFuture<'a, Result<(), BoxError>>;

/// Reason why a [`StatefulProcessor`] does not accept an event.
#[derive(Debug)]
pub enum ApplyError {
    /// The processor has another version than the caller assumed.
    OutOfSync,
    /// The processor refuses the event, or has failed.
    Failed(BoxError),
}

impl<E: Into<BoxError>> From<E> for ApplyError {
    fn from(error: E) -> ApplyError {
        ApplyError::Failed(error.into())
    }
}

/// Keeps its state outside of the log's database, for example in memory. It gets every event.
#[async_trait]
pub trait StatefulProcessor: Send + Sync {
    /// Prepares the event after the version `assumed`. Nothing may change before the commit.
    async fn apply<'a>(&'a self, assumed: u64, event: &Message) -> Result<Commit<'a>, ApplyError>;

    /// Returns the version of the last committed event.
    async fn version(&self) -> Result<u64, BoxError>;

    /// Returns the names of the types that the processor reads, or `None` for all. Events of other
    /// types need not be registered: it gets them without their content, and only counts them.
    fn event_types(&self) -> Option<&[&str]> {
        None
    }

    /// Returns the pauses after failures while the processor catches up.
    fn backoff(&self) -> Backoff {
        Backoff::default()
    }
}

/// Has effects after an event is committed, such as sending mail. One instance at a time runs it.
#[async_trait]
pub trait Reactor: Send + Sync {
    /// Returns the id under which the reactor's version is stored. It must never change.
    fn projection_id(&self) -> i32;

    /// Handles the next event. After an error or a crash, the reactor gets the same event again.
    /// Until it returns, other reactors wait, and `tx` keeps any connection that it has used.
    async fn react(&self, event: &Message, tx: &mut TxReadOnly<'_>) -> Result<(), BoxError>;

    /// Returns the names of the types that the reactor gets, or `None` for all. A reactor that
    /// lists its types keeps running even while a stateful processor fails.
    fn event_types(&self) -> Option<&[&str]> {
        None
    }

    /// Returns the pauses after failures.
    fn backoff(&self) -> Backoff {
        Backoff::default()
    }
}
