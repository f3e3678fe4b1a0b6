//! Event stores. A store has named *streams*, and each numbers its messages from 1.
//!
//! | file | content |
//! |---|---|
//! | `traits` | [`EventStore`] and its read-only part |
//! | `memory` | a store in memory |
//! | `strategy`, `search` | tables and columns; matchers as SQL |
//! | `sql` | a store on a database |
//! | `conjoined` | a store with handlers in the append's transaction |

mod conjoined;
mod memory;
mod search;
mod sql;
mod strategy;
mod traits;

pub use conjoined::{ConjoinedEventStore, ConjoinedHandler};
pub use memory::MemoryEventStore;
pub use sql::SqlEventStore;
pub use strategy::{MessageFactory, PersistenceStrategy, SharedTable, TablePerStream};
pub use traits::{EventStore, EventStream, ReadOnlyEventStore};
