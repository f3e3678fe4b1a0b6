//! Core of one member: writes, reads, client sessions and changes of leadership. It opens no
//! socket: other modules call it with the requests of clients and peers.
//!
//! Each part owns its state, and uses only the parts before it in this table.
//!
//! | part | contents |
//! |---|---|
//! | `failure`, `alarms`, `description`, `archiving` | plain values |
//! | `disk_watch` | notices that the disk hangs |
//! | `shared` | handles to Raft, the log, the network and the catalog |
//! | `releases` | the releases of the other members |
//! | `disk_inquiry` | asks another member if its disk works |
//! | `executor` | limits on the threads that statements use |
//! | `leader` | gain, loss and handover of leadership; the task that appends deltas to the log |
//! | `reads` | checks of the read levels |
//! | `disk_space` | refusal of writes when disks are full |
//! | `databases` | connections and write slots; creating, renaming, dropping and importing |
//! | `membership` | members, their roles, and the admission of clients |
//! | `health` | diagnosis, stalled disks, and repair of a damaged copy |
//! | `facade` | [`Member`], which starts the parts and passes calls to them |
//! | [`session`] | statements, transactions and answers of one client |
//! | `system` | SQL that the node runs for itself |
//!
//! *Invariant*: no answer, not even an error, depends on a version above applied. Only one task
//! appends deltas to the log. A connection that has seen a dropped version is never used again.

mod alarms;
mod archiving;
mod databases;
mod description;
mod disk_inquiry;
mod disk_space;
mod disk_watch;
mod executor;
mod facade;
mod failure;
mod health;
mod leader;
pub(crate) mod membership;
mod reads;
mod releases;
pub mod session;
mod shared;
mod system;

pub use databases::import::{ImportTarget, ReplacePolicy};
pub use facade::Member;
pub(crate) use facade::MemberParts;
pub use failure::Failure;
pub(crate) use leader::Leadership;
pub(crate) use leader::drain::OpenTransaction;
pub(crate) use releases::Release;
pub use session::Session;

pub(crate) use alarms::{Alarm, Alarms};
pub(crate) use archiving::{AppliedEnd, ArchiveKey, ArchiveState, Archiving, ParkedArchiver};
pub(crate) use databases::{database, rows, write};
pub(crate) use description::MemberDescription;
pub(crate) use disk_watch::DiskWatch;
pub(crate) use health::{contacts::ping_error as trouble_of_call, diagnosis};
pub(crate) use leader::TIMESTAMP_AHEAD_MAX_MS;
pub(crate) use shared::wait_durable;
pub(crate) use system::{
    archives, builds, cluster_info, copies, database_settings, events, foreign_keys_off,
    gate_commits, lease_reads, losses, origins, replicas, supervisors, tables,
};
use {disk_space::DiskSpace, leader::Leader, reads::Reads, shared::Shared};
