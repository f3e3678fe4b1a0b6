//! Projectors. Any number of processes may run the same projection.
//!
//! | file | content |
//! |---|---|
//! | `options` | settings, loaders of events, and the actions after an error |
//! | `storage` | the lease and the checkpoint of a stream or an aggregate |
//! | `load` | reads the events from a feed, a store or a loader |
//! | `batches` | gives events to the handler, and commits them in batches |
//! | `core` | one notification from the lock to its outcome; rebuilds |
//! | `stream`, `aggregate` | the two projectors |

mod aggregate;
mod batches;
mod core;
mod load;
mod options;
mod storage;
mod stream;

pub use aggregate::AggregateProjector;
pub use options::{
    EventStreamLoader, ProjectionErrorAction, ProjectionErrorCallback, ProjectorOptions,
    aggregate_projection_event_stream_loader, stream_projection_event_stream_loader,
};
pub use storage::{ProjectionRawState, ProjectorStorage, ProjectorTransaction};
pub use stream::StreamProjector;
