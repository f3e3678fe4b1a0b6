//! Backups. A backup is one compressed file with one version of one database.
//!
//! | file | content |
//! |---|---|
//! | `format` | the bytes of a backup file |
//! | `storage_path` | a file or directory on this machine, or in an S3 bucket |
//! | `bucket` | the shared clients of buckets, and the count of their requests |
//! | `encryption` | public and private keys, and files in the format of `age` |
//! | `file` | writes a backup file, and reads it with all checks |
//! | `stream` | makes and reads the bytes of a backup in order, as over HTTP |
//! | `listing` | a directory of backups: names and listing |
//! | `inventory` | the list of databases that a run of backups leaves |
//! | `owner` | decides which cluster a backup belongs to |
//! | `retention` | removes old backups |
//! | `destination` | compares the spellings of a destination |
//! | `scratch` | the directory for temporary copies |
//! | `threads` | runs work that may block |
//! | `erasures` | finds the erasures of keys that came after a saved state |
//! | `history` | the continuous archive: each commit, between backups |
//!
//! A *destination* is the directory or bucket that has the backups and archives.
//!
//! It does not restore. A restore is an import of the pages that `file` reads.
//!
//! *Invariant*: a backup gets its name only when it is complete. An old backup is removed only
//! after a new one of its cluster was read back and matched its digest.

pub mod bucket;
pub mod destination;
pub mod encryption;
pub mod erasures;
mod file;
mod format;
pub mod history;
pub mod inventory;
pub mod listing;
pub mod owner;
pub mod retention;
pub mod scratch;
mod storage_path;
pub mod stream;
mod threads;

pub use file::{BackupReader, is_sound, write_to};
pub use format::{Header, MAGIC};
pub use storage_path::{DestinationError, StoragePath};
pub use threads::blocking;
