//! Event streams, aggregates, and read models. `docs/projections.md` is the guide.
//!
//! | file | content |
//! |---|---|
//! | `metadata`, `message`, `error` | messages, and matchers of their metadata |
//! | `store` | event stores: in memory, and on a database |
//! | `aggregate` | aggregates, and their repository |
//! | `query` | handlers of events: queries and projections |
//! | `notify` | listeners, queues of notifications, and their workers |
//! | `projector` | runs projections, and stores their state |
//! | `instances`, `passed` | two builds at once: which one runs, and which events were missed |
//! | [`admin`] | status, retry, skip, reset and rebuild, for operators |
//! | `metrics` | measurements |
//!
//! *Invariant*: a projection's position, its state and its handlers' statements are committed in
//! one write. That write checks the previous position and the lease's fencing token.

pub mod admin;
mod aggregate;
mod error;
mod instances;
mod message;
mod metadata;
mod metrics;
mod notify;
mod passed;
mod projector;
mod query;
mod reactors;
mod registration;
mod store;

#[cfg(feature = "metrics")]
pub use self::metrics::RecorderMetrics;
pub use self::metrics::{Metrics, NopMetrics};
pub use crate::payload::{Payload, Registry};
pub use aggregate::{AggregateRoot, Repository, Root};
pub use error::Error;
pub use message::{AggregateId, Changed, Message, ProjectionNotification, random_uuid};
pub use metadata::{Constraint, Matcher, Metadata, Operator};
pub use notify::{
    DurableQueue, Listener, NotificationQueue, NotificationQueuer, ProcessHandler,
    ProjectionNotificationProcessor, ProjectionTrigger, Queued, Running, StreamListener,
};
pub use projector::{
    AggregateProjector, EventStreamLoader, ProjectionErrorAction, ProjectionErrorCallback,
    ProjectionRawState, ProjectorOptions, ProjectorStorage, ProjectorTransaction, StreamProjector,
    aggregate_projection_event_stream_loader, stream_projection_event_stream_loader,
};
pub use query::{Effects, Projection, ProjectionStateSerialization, Query, QueryExecutor};
pub use store::{
    ConjoinedEventStore, ConjoinedHandler, EventStore, EventStream, MemoryEventStore,
    MessageFactory, PersistenceStrategy, ReadOnlyEventStore, SharedTable, SqlEventStore,
    TablePerStream,
};
/// The signal that stops a projector.
pub use tokio_util::sync::CancellationToken;
/// The type of a message's id.
pub use uuid::Uuid;
