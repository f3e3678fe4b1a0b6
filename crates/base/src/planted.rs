//! Known bugs that a test can put back, one at a time, to check that the tests find them.
//!
//! Each [`Bug`] breaks one rule of the engine. The code that keeps the rule calls [`planted`], and
//! breaks the rule if the result is `true`. Without the feature `planted` the result is always
//! `false`, so no released program contains these bugs. A process has at most one bug, from its
//! start to its end. [`plant`] chooses the bug. If [`planted`] is called before `plant`, the
//! environment variable `QUIRE_PLANTED_BUG` chooses the bug.
//!
//! *Invariant*: without the feature no bug can be planted. The node's configuration never plants a
//! bug.

macro_rules! bugs {
    ($($(#[doc = $rule:literal])+ $bug:ident = $name:literal,)+) => {
        /// Known bug. The comment on each variant states the rule that the bug breaks.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($(#[doc = $rule])+ $bug,)+
        }

        impl Bug {
            pub const ALL: &[(&str, Bug)] = &[$(($name, Bug::$bug),)+];
        }
    };
}

bugs! {
    // The log.
    /// A group of records is reported durable only after the log was synced.
    AckBeforeSync = "ack-before-sync",
    /// A vote is durable before the node reports it.
    VoteNotSynced = "vote-not-synced",
    /// A vote is reported durable only when all entries that were queued before it are durable.
    VoteBeforeEntries = "vote-before-entries",
    /// After a failed sync nothing is reported durable.
    SyncErrorIgnored = "sync-error-ignored",
    /// At start, the log copies its last group of records into a new segment. The copy is synced
    /// before the segment's header is written.
    LastGroupUnsynced = "last-group-unsynced",
    /// A bad record that is followed by a valid record counts as damage, not as a last write that a
    /// crash has interrupted.
    DamageAsTornTail = "damage-as-torn-tail",

    // Files and checkpoints.
    /// A file that was replaced by a rename still has its new content after a power cut.
    RenameNotSynced = "rename-not-synced",
    /// A log entry is purged only if the checkpoint record on the disk covers it.
    PurgePastRecord = "purge-past-record",
    /// The checkpoint record covers only entries that are durable in this node's own log.
    RecordAheadOfLog = "record-ahead-of-log",
    /// The checkpoint record covers no log entry of a delta that has arrived only in part.
    RecordPastStage = "record-past-stage",
    /// A page of the base is overwritten only when its new image is durable elsewhere.
    CheckpointFileUnsynced = "checkpoint-file-unsynced",
    /// The checkpoint record is written only when the checkpoints of all databases have ended.
    RecordBeforeBases = "record-before-bases",
    /// Only applied versions reach the base file.
    CheckpointOfHead = "checkpoint-of-head",
    /// A reader of an older version keeps seeing that version while a checkpoint overwrites pages.
    CheckpointOverReaders = "checkpoint-over-readers",
    /// The base file serves a page only when the page matches its hash.
    PageHashIgnored = "page-hash-ignored",
    /// A cached hash is forgotten when a checkpoint overwrites its page.
    OldHashKept = "old-hash-kept",
    /// A page that was read ahead is checked like any other.
    ReadAheadUnchecked = "read-ahead-unchecked",

    // Copies from other members.
    /// A snapshot's receiver reuses a local page only if it has the hash that the sender offered.
    SnapshotMixed = "snapshot-mixed",
    /// A snapshot's receiver keeps a database only if its base file has the offered version.
    SnapshotKeepsOverlay = "snapshot-keeps-overlay",
    /// A repaired copy is used only after it has applied the log as far as the rest of the node.
    RepairedTooEarly = "repaired-too-early",

    // Apply, rewind.
    /// A delta is applied once, on the version that it was made on.
    AppliedTwice = "applied-twice",
    /// A pending version becomes applied only if its delta id and digest match the committed delta.
    /// Pending versions are dropped when another term begins. The bug breaks both rules.
    AppliedByVersion = "applied-by-version",
    /// A rewind removes all page images of the versions that it drops.
    RewoundPagesKept = "speculation-kept",
    /// A connection that has seen a dropped version is never used again.
    ConnectionReused = "connection-reused",

    // Leadership, reads and answers.
    /// A restarted leader does not campaign before a pre-vote.
    LeaderRestored = "leader-restored",
    /// A linearizable read waits for a quorum round that began after the read arrived.
    StaleRead = "stale-read",
    /// A lease read is answered only while a quorum's last answer is younger than the lease.
    LeaseOutlived = "lease-outlived",
    /// A restarted node stays out of elections until any lease from before its restart has expired.
    LeaseForgotten = "lease-forgotten",
    /// A lease read relies on no member that may end its lease early.
    LeaseWaived = "lease-waived",
    /// After the leader's port refuses connections, a follower still waits out the *short lease*:
    /// the shortened lease that allows a fast failover.
    ShortLeaseCut = "short-lease-cut",
    /// A lease read relies on no short lease that was not renewed in time.
    ShortLeaseOutlived = "short-lease-outlived",
    /// An answer is sent only when every version that it depends on is applied.
    AnswerBeforeApply = "answer-before-debt",
    /// The same holds for an answer that is buffered until the COMMIT in the same request.
    HeldAnswerSent = "held-answer-sent",
    /// A check of the read level serves only the transaction for which it was made.
    ReadCheckReused = "level-outlived",
    /// That check serves later requests only if the transaction had its snapshot by then.
    CheckWithoutSnapshot = "check-without-snapshot",
    /// A buffered answer keeps the versions that it depends on after its connection is released.
    DependenciesDropped = "dependencies-dropped",
    /// An answer from the cached schema depends on the version of that schema.
    SchemaDependencyMissed = "cached-schema-unread",
    /// A reader begins on the applied version, never on the head.
    HeadServed = "head-served",
    /// A request with an id is executed only once, because its transaction also stores the id.
    RequestForgotten = "request-forgotten",
    /// A voter is removed or demoted only while a majority of the remaining voters answers.
    MajorityUnchecked = "majority-unchecked",

    // Replays of `BEGIN CONCURRENT` transactions.
    /// A replay compares each answer with the one that the client got.
    AnswerNotCompared = "answer-not-compared",
    /// A replay leaves out a query only if its pages are unchanged.
    ChangedReadSkipped = "changed-read-skipped",
    /// Those pages include the ones that the connection's last commit has left in its cache.
    WrittenPageUnlisted = "written-page-unlisted",
    /// A replay uses a reserved rowid only if no other writer has taken it.
    RowidTaken = "rowid-taken",

    // The schema gate, which keeps clients out until all members have the same schema.
    /// A node's gate opens only when every row of `quire_nodes` has this node's schema level.
    GateOpensEarly = "gate-alone",
    /// A schema update that fails in its dry run on a private copy stops the rollout.
    RehearsalIgnored = "rehearsal-ignored",
}

impl Bug {
    pub fn named(name: &str) -> Option<Bug> {
        Bug::ALL.iter().find(|(known, _)| *known == name).map(|(_, bug)| *bug)
    }
}

/// Environment variable that plants a bug in a process.
pub const VARIABLE: &str = "QUIRE_PLANTED_BUG";

/// True when this process has the bug.
#[cfg(not(feature = "planted"))]
#[inline(always)]
pub const fn planted(_: Bug) -> bool {
    false
}

#[cfg(feature = "planted")]
static PLANTED: std::sync::OnceLock<Option<Bug>> = std::sync::OnceLock::new();

#[cfg(feature = "planted")]
pub fn planted(bug: Bug) -> bool {
    let from_environment = || {
        let name = std::env::var(VARIABLE).ok()?;
        let bug = Bug::named(&name);
        tracing::warn!(name, known = bug.is_some(), "a bug is planted: this node loses data");
        bug
    };
    *PLANTED.get_or_init(from_environment) == Some(bug)
}

/// Plants a bug in this process. `false` when `plant` or `planted` was called before.
#[cfg(feature = "planted")]
pub fn plant(bug: Bug) -> bool {
    PLANTED.set(Some(bug)).is_ok()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::Bug;

    #[test]
    fn names_are_unique_and_found() {
        let names: BTreeSet<&str> = Bug::ALL.iter().map(|(name, _)| *name).collect();
        assert_eq!(names.len(), Bug::ALL.len());
        for (name, bug) in Bug::ALL {
            assert_eq!(Bug::named(name), Some(*bug));
        }
        assert_eq!(Bug::named("none"), None);
    }

    fn sources(dir: &Path, text: &mut String) {
        for entry in std::fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                sources(&path, text);
            } else {
                text.push_str(&std::fs::read_to_string(path).unwrap_or_default());
            }
        }
    }

    /// The code must call `planted` for each bug. Otherwise no test can find that bug.
    #[test]
    fn each_has_a_place_in_the_code() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut text = String::new();
        for dir in ["src", "crates"] {
            sources(&root.join(dir), &mut text);
        }
        for (name, bug) in Bug::ALL {
            assert!(text.contains(&format!("planted(Bug::{bug:?})")), "{name}");
        }
    }
}
