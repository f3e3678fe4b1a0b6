//! Continuous archives. The leader reads its log, and `quire_backup::history` writes the files.
//!
//! | file | content |
//! |---|---|
//! | `cursor` | finds the commits of one database in the log |
//! | `storage` | what the archives at one destination share |
//! | `archiver` | writes the commits of one archive, and begins a new line after a gap |
//! | `upkeep` | checks one archive, renews its files, and removes the expired ones |
//! | `facts` | writes the cluster's name and its list of databases into each place |
//! | `tenure` | the token that tells this leader's files from those of a copy of the cluster |
//! | `forks` | notices a copy of the cluster that writes to the same archives |
//! | `status` | lag, gaps and errors, for operators |
//! | `watch` | each member's task: starts and wakes archivers, or asks the leader what they need of the log |
//! | `waiting` | how a request waits for an archiver |
//! | `finish` | writes the last commits when the leader stops |
//! | `settings` | turns archives and encryption on and off |
//! | `requests` | what else an operator asks for |
//!
//! *Invariant*: no write waits for an archive. An archive that lacks commits says so.

mod archiver;
mod cursor;
pub(crate) mod facts;
pub(crate) mod finish;
mod forks;
pub(crate) mod requests;
pub(crate) mod settings;
pub(crate) mod status;
mod storage;
mod tenure;
mod upkeep;
mod waiting;
pub(crate) mod watch;
