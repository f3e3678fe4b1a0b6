//! Continuous archives. The leader reads its log, and `quire_backup::history` writes the files.
//!
//! | file | content |
//! |---|---|
//! | `cursor` | finds the commits of one database in the log |
//! | `archiver` | writes one archive: its commits, its backups, and their expiry |
//! | `status` | lag, gaps and errors, for operators |
//! | `watch` | each member's task: starts archivers, or asks the leader what they need of the log |
//! | `requests` | what an operator asks for |
//!
//! *Invariant*: no write waits for an archive. An archive that lacks commits says so.

mod archiver;
mod cursor;
pub(crate) mod requests;
pub(crate) mod status;
pub(crate) mod watch;
