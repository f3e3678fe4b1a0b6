//! One log for a whole system, with three kinds of plug-ins. Its *version* is the number of events.
//!
//! | plug-in | runs | can refuse an event | its state |
//! |---|---|---|---|
//! | [`StatelessProcessor`] | in the append's transaction | yes | tables of the same database |
//! | [`StatefulProcessor`] | before the commit, and to catch up | yes | anywhere, in two phases |
//! | [`Reactor`] | after the commit, at least once | no | anywhere |
//!
//! | file | content |
//! |---|---|
//! | `db`, `tx` | the log and its transactions, without plug-ins |
//! | `codec` | events as Rust types |
//! | `plugins` | the three traits |
//! | `state`, `append`, `sync`, `listen` | the [`Conductor`] |
//! | `iterator` | reads forward and backward |
//!
//! *Invariant*: an event that the processors have validated at version n gets version n + 1.

mod append;
mod codec;
mod db;
mod error;
mod iterator;
mod listen;
mod plugins;
mod state;
mod sync;
mod tx;

pub use codec::{Codec, Message};
pub use db::{Db, Listener};
pub use error::Error;
pub use iterator::EventIterator;
pub use listen::{Listen, poll_every};
pub use plugins::{ApplyError, Commit, Reactor, StatefulProcessor, StatelessProcessor};
pub use state::{Conductor, Plugins};
pub use tx::{Event, Reader, TxReadOnly, TxRw, Writer};
