//! The continuous archive of a database: backups, and *segments* with the commits between them.
//! docs/format.md has the files, and docs/decisions/0065 the reasons.
//!
//! A *run* is what one leader has written without a break. A *timeline* is a run with the runs that
//! it continues: one unbroken history, as in PostgreSQL. A *span* is a range of versions of a
//! timeline that can be restored.
//!
//! Each file uses only those above it.
//!
//! | file | content |
//! |---|---|
//! | `name` | what the name of a file says |
//! | `segment` | the bytes of a segment |
//! | `root` | the directory of all archives at a destination, and its marker |
//! | `manifest` | a cluster's name, its databases, and the clusters that it was recovered from |
//! | `timeline` | a timeline and its files |
//! | `forks` | tells a run that repeats commits from one with another history |
//! | `directory` | lists the files of a database, joins them to timelines, and removes old ones |
//! | `writer` | adds files, and merges small ones |
//! | `summary` | spans and notable commits, for an operator |
//! | `condition` | what the leader finds when it looks at its own files |
//! | `rebuild` | makes an SQLite file of one version, and checks a timeline |
//! | `details` | replays commits, to find their SQL, their tables and their rows |
//! | `choosing` | finds the versions that an operator means |
//!
//! *Invariant*: a file never changes. It is removed only after another one has its commits, or
//! after they have left the retention period.

mod choosing;
mod condition;
mod details;
mod directory;
mod forks;
mod manifest;
mod name;
mod rebuild;
mod root;
mod segment;
mod summary;
#[cfg(test)]
mod tests;
mod timeline;
mod writer;

pub use crate::format::Predecessor;
pub use choosing::as_of::AsOf;
pub use choosing::choice::{VersionQuery, select};
pub use choosing::clusters::PlanScope;
pub use choosing::plan::{ClusterPlan, MissingCause, MissingDatabase, plan};
pub use choosing::readings::VersionChoice;
pub use choosing::succession::{SuccessorClaim, successors};
pub use choosing::survey::ArchiveSurvey;
pub use choosing::unclear::{Alternative, AmbiguityError};
pub use condition::{ProbeFile, RunCondition};
pub use details::walk::{Walk, WalkStep, version_near};
pub use details::{REPLAYED_BYTES_MAX, add_details};
pub use directory::{ArchiveEnd, ArchiveListing};
pub use manifest::{Ancestor, DatabaseOrigin, LeaderRecord, Manifest, ManifestEntry};
pub use name::{RunLink, began_ms};
pub use rebuild::{RebuiltFile, is_outdated, lacks_start, rebuild, verify};
pub use root::{
    check_mark, check_storage, directory_of, mark, remove_empty_directories, renew_mark,
};
pub use segment::{ArchivePosition, CommitBatch, CommitSummary, CommitTime, PageUse};
pub use summary::{HistoryReport, NotableCommit, SpanEnd, VersionSpan, report, show_time, spans};
pub use timeline::Timeline;
pub use writer::{ArchiveRun, SegmentWriter};
