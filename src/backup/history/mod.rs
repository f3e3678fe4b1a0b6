//! Continuous archives. The leader reads its log, and `quire_backup::history` writes the files.
//!
//! An archive has backups of one database, and *segments* with the commits between them. A *run* is
//! what one leader writes without a break. A *timeline* is a run with the runs that it continues:
//! one unbroken history. The *destination* is the directory or bucket.
//!
//! # The path of one commit
//!
//! Read the files in this order. Those with a path are in `crates/backup/src`.
//!
//! 1. **Log.** A commit is a delta in the Raft log, and its client has its answer already.
//!    `watch.rs` has started an archiver for the database, and wakes it if it was idle.
//! 2. **Round.** Once a second, `catch_up` in `archiver.rs` brings the archive up to the database.
//!    It waits longer for an interval that the operator has chosen, or if `pace.rs` rate-limits
//!    many busy tenants of a database set.
//! 3. **Cursor.** `cursor.rs` finds the database's deltas in the log, and gives each its time.
//!    `mentions.rs` tells it in which entries to look, and `entries.rs` reads them.
//! 4. **Batch.** `history/segment.rs` collects them in memory. It also has the bytes of a segment.
//! 5. **Segment.** `history/writer.rs` writes the batch as a file, and reads the file back.
//! 6. **Release of the log.** Once the segment is read back, the archiver raises its
//!    `needed_index`. `watch.rs` takes the lowest of all archives, and followers ask for it. A checkpoint
//!    purges the log up to there (`purge` in `src/node/checkpoints.rs`). If an archive falls too
//!    far behind, the log is purged anyway. The archive then has a *gap*, and gets a new timeline.
//! 7. **Merge.** `history/writer.rs` replaces 16 small segments by one.
//! 8. **Restore.** The command begins in `backup/restore.rs` of the crate `quire-cli`.
//!    `history/directory.rs` joins the names of the files to timelines, and
//!    `history/choosing/choice.rs` finds the version that an operator means. `history/rebuild.rs`
//!    applies the segments to a backup, and checks the digest. The result is imported like any
//!    SQLite file.
//! 9. **Expiry.** `upkeep.rs` adds newer backups, and removes the files that no restore within the
//!    retention period needs.
//!
//! # The files
//!
//! Each uses only those above it.
//!
//! | file | content |
//! |---|---|
//! | `entries`, `mentions`, `cursor` | read the log |
//! | `pace`, `storage` | what the archives at one destination share |
//! | `tenure` | the token that tells this leader's files from those of a copy of the cluster |
//! | `origin` | finds out whether a client, an import, a copy or a restore has made a database |
//! | `manifest` | writes the cluster's name and its list of databases to each destination |
//! | `status` | lag, gaps, forks and errors, for operators |
//! | `waiting` | how a request waits for an archiver |
//! | `upkeep`, `archiver`, `watch` | the tasks that write the archives |
//! | `finish` | writes the last commits when the leader stops |
//! | `settings` | turns archives and encryption on and off |
//! | `requests` | what else an operator asks for |
//! | `rows`, `commits` | list the archived commits, and the rows that each has changed |
//! | `erasures` | reads the erased subjects at the end of an archive, for an upload |
//!
//! *Invariant*: no write waits for an archive. An archive that lacks commits says so.

mod archiver;
pub(crate) mod commits;
mod cursor;
mod entries;
pub(crate) mod erasures;
pub(crate) mod finish;
pub(crate) mod manifest;
mod mentions;
pub(crate) mod origin;
mod pace;
pub(crate) mod requests;
mod rows;
pub(crate) mod settings;
pub(crate) mod status;
mod storage;
mod tenure;
mod upkeep;
mod waiting;
pub(crate) mod watch;
