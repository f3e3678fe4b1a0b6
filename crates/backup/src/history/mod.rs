//! The continuous archive of a database: backups, and *segments* with the commits between them.
//! docs/format.md has the files, and docs/decisions/0065 the reasons.
//!
//! A *run* is what one leader has written without a break. A *line* is a run with the runs that it
//! continues. A *span* is a range of versions of a line that can be restored.
//!
//! | file | content |
//! |---|---|
//! | `name` | what the name of a file says |
//! | `segment` | the bytes of a segment |
//! | `directory` | lists the files of a database, joins them to lines, and removes old ones |
//! | `forks` | tells a run that repeats commits from one with another history |
//! | `facts` | a cluster's name, its databases, and the clusters that it was recovered from |
//! | `copies` | tells apart the copies of a cluster, after a fork |
//! | `succession` | tells a restored cluster that has replaced a lost one from a second cluster |
//! | `survey` | reads the lines and the facts of a whole place |
//! | `lineage` | which line followed which, and what tells lines apart |
//! | `writer` | adds files, and merges small ones |
//! | `summary` | spans and notable commits, for an operator |
//! | `condition` | what the leader finds when it looks at its own files |
//! | `details` | replays commits, to find their SQL, their tables and their rows |
//! | `readings` | finds all versions that a time may mean |
//! | `choice` | picks the one that an operator means |
//! | `clusters`, `plan` | do the same for a whole cluster, and for each of its databases |
//! | `unclear` | the error if the operator must choose |
//! | `rebuild` | makes an SQLite file of one version, and checks a line |
//!
//! *Invariant*: a file never changes. It is removed only after another one has its commits, or
//! after they have left the time that is kept.

mod choice;
mod clusters;
mod condition;
mod copies;
mod details;
mod directory;
mod facts;
mod forks;
mod lineage;
mod name;
mod plan;
mod readings;
mod rebuild;
mod segment;
mod succession;
mod summary;
mod survey;
#[cfg(test)]
mod tests;
mod unclear;
mod writer;

pub use choice::{AsOf, choose};
pub use directory::{Directory, End, Line, check_mark, directory_of, mark};
pub use name::{Link, began_ms};
pub use readings::Choice;
pub use rebuild::{Rebuilt, is_outdated, rebuild, verify};
pub use segment::{Batch, Commit, Position, Time};
pub use summary::{Span, SpanEnd, Summary, show_time, spans, summarize};
pub use survey::lines_of;
pub use writer::{Run, Writer};

#[doc(hidden)]
pub use {
    choice::{Wanted, select},
    condition::{Condition, Witness, check_storage},
    details::walk::{Step, Walk, version_near},
    details::{REPLAYED_BYTES_MAX, add_details},
    directory::renew_mark,
    facts::Leader,
    facts::{Ancestor, Facts, Known, Origin},
    plan::{Lack, Missing, Plan, Scope, plan, plan_some},
    rebuild::lacks_start,
    segment::PageUse,
    succession::{Claim, Predecessor, successors},
    summary::{Notable, Report, report},
    survey::Survey,
    unclear::{Alternative, Unclear},
};
