//! Schema gate of an application: all nodes share one database and are upgraded one at a time. No
//! node ever sees a schema that its program cannot use.
//!
//! Each node has a row in the table `quire_nodes`. The row holds the node's *schema level*: the
//! schema updates and the API extensions of its program. A starting node *publishes* its level: it
//! writes the level into its row. The node *migrates* (applies the missing updates) only when every
//! other node has published the same level; until then it waits. So the last node to be upgraded
//! migrates for all, once, in one transaction. A node that is too old for the database gets an
//! error.
//!
//! Until the migration, nodes can go back to the old program. Backward-compatible updates need no
//! wait, and can be left in place: see [`Module::with_compatible`].
//!
//! A program that needs no gate can run its migrations when it starts: see [`embed_migrations!`].
//!
//! ```no_run
//! # async fn example() -> Result<(), quire_schema::Error> {
//! use std::path::Path;
//! use std::sync::Arc;
//! use quire_schema::{Cluster, Module, Registration, Status};
//! use quire_client::{MemoryStore, Options, Server};
//!
//! let me = Registration { id: 1, name: "one".into(), address: "10.0.0.1:9001".into() };
//! let cluster = Cluster::builder()
//!     .module(Module::read("app", Path::new("schema"))?)
//!     .registration(me)
//!     .build();
//! let servers = MemoryStore::new(vec![Server::at("10.0.0.1:9001")]);
//! cluster.open(Arc::new(servers), Options::default())?;
//! match cluster.ensure_schema("10.0.0.1:9001", Path::new("/var/lib/app")).await? {
//!     Status::Ready => println!("on to work"),
//!     Status::Waiting(behind) => println!("{behind} nodes have not been upgraded yet"),
//! }
//! # Ok(()) }
//! ```
//!
//! | module | content |
//! |---|---|
//! | `builder` | the parts of a [`Cluster`] and their defaults |
//! | `handle` | [`Cluster`]: opens the database, passes the gate, runs transactions |
//! | `gate` | schema levels, and how a node joins, publishes, waits, rehearses and migrates |
//! | [`nodes`] | the table `quire_nodes` |
//! | `schema` | the schema engine, which applies the updates |
//! | `migrate` | `quire migrate`: the engine without a gate |
//! | `embedded`, `location` | [`embed_migrations!`]; a folder on the disk or in the program |
//! | `alter_column` | libSQL's ALTER COLUMN, as statements of SQLite |
//! | `sections` | the up and down sections of a file |
//! | `placeholders`, `as_written` | a file's placeholders; files that run despite objections |
//! | `database` | the database, replicated or an SQLite file; its transactions and retries |
//! | `tables`, `old_names` | the names of the gate's tables, now and in Quire 0.1 |
//! | `foreign_keys` | foreign keys off and on within a migration |
//! | `statement` | the tables that one statement names |
//! | `backup` | the copy of the database that is made before a migration |
//!
//! *Invariant*: a migration is committed only in a transaction that has read in every node's row
//! that its program can use the result. If several nodes try to migrate, the database's write lock
//! lets one run at a time. After one has committed, the others find no missing update.

#![warn(missing_docs, unreachable_pub)]

// Public only for the node.
#[doc(hidden)]
pub mod alter_column;
mod as_written;
mod backup;
mod builder;
mod database;
mod embedded;
mod error;
mod foreign_keys;
mod gate;
mod handle;
mod location;
// Public only for the command.
#[doc(hidden)]
pub mod migrate;
pub mod nodes;
mod old_names;
mod placeholders;
mod schema;
mod sections;
mod statement;
mod tables;
// Public only for the node and the commands.
#[cfg(feature = "local")]
#[doc(hidden)]
pub mod vector_index;

pub use backup::FILE as BACKUP_FILE;
pub use builder::{
    Builder, DATABASE, FileSystem, LocalFileSystem, Opener, ReplicatedOpener, SchemaProvider,
    StandardSchema, fresh_schema, standard_module,
};
#[cfg(feature = "local")]
pub use database::local::Local;
pub use database::query::{config, count, set_config};
pub use database::retry::{RETRIES_MAX, RETRY_DELAY, RealSleeper, Sleeper};
pub use database::transaction::Work;
pub use database::{Answer, Database, Pieces, Replicated, Tx};
pub use embedded::Migrations;
pub use error::{DatabaseError, DatabaseErrorKind, Error};
pub use foreign_keys::{FIRE_ACTIONS, foreign_keys_switch};
pub use gate::derived::Claim;
pub use gate::join::{Registration, accept};
pub use gate::level::{ApiExtensions, BasicApiExtensions, Detail, Extensions, Level};
#[doc(hidden)]
pub use gate::rehearsal::rehearse;
pub use gate::status::{Gate, NodeStatus};
pub use gate::wait::{Notify, Polling, Signal, WaitOptions, Watch, WhenBehind};
pub use gate::{PATCH_FILE, UNCLUSTERED};
pub use handle::{Cluster, Exclusive, Status};
#[doc(hidden)]
pub use include_dir;
pub use old_names::{OLD_NAMES_QUERY, with_present_names};
pub use schema::RehearsalReport;
pub use schema::files::{EXTENSIONS, MODULE, read_extensions, stray_extensions};
pub use schema::{Change, Check, Finish, Hook, Module, Schema, Update, script, stray_files};
