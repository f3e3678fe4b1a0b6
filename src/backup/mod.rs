//! Backups. The crate `quire-backup` has their files, directories and buckets.
//!
//! | file | content |
//! |---|---|
//! | `job` | a member makes a backup for the leader |
//! | `schedule` | the leader stores schedules, and starts their jobs |
//! | `history` | the leader writes continuous archives |
//!
//! *Invariant*: credentials are never replicated.

pub(crate) mod history;
pub(crate) mod job;
pub(crate) mod schedule;
