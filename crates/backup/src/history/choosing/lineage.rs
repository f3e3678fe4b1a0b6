//! The order of timelines, and their descriptions for operators.
//!
//! *Invariant*: no clock orders two timelines. The order comes from the links between runs, from
//! positions in the log, and from the recoveries that a cluster has recorded.

use quire_base::DatabaseId;

use super::as_of::AsOf;
use crate::format::Header;
use crate::history::manifest::{DatabaseOrigin, Manifest};
use crate::history::name::RunLink;
use crate::history::summary::show_time;
use crate::history::timeline::Timeline;

/// Returns a cluster as lists show it: with its name, if it has one.
pub(super) fn show_cluster(cluster: &str, manifest: Option<&Manifest>) -> String {
    let mut shown = match manifest.and_then(|it| it.name.as_ref()) {
        Some(name) => format!("the cluster {name} ({cluster})"),
        None => format!("the cluster {cluster}"),
    };
    if let Some(ancestor) = manifest.and_then(|it| it.recovered_from.last()) {
        shown += &format!(", recovered from {}", ancestor.cluster);
    }
    shown
}

/// Returns the timelines that end a history: no other one of `timelines` continues their database.
pub(super) fn last_timelines<'a>(timelines: &[&'a Timeline]) -> Vec<&'a Timeline> {
    let is_continued = |timeline: &Timeline| {
        timelines.iter().any(|it| it.id() == timeline.id() && it.follows(timeline))
    };
    timelines.iter().copied().filter(|timeline| !is_continued(timeline)).collect()
}

impl Timeline {
    /// Returns the time of its first version that can be restored.
    pub(crate) fn first_ms(&self) -> u64 {
        match self.backups().next() {
            Some(backup) => backup.file.name.latest_ms,
            None => self.files.first().map_or(0, |it| it.file.name.earliest_ms),
        }
    }

    /// Returns the time at which it ends. If a clock was set back, its files have later times.
    pub fn end_ms(&self) -> u64 {
        let end = self.end.filter(|end| end.version == self.last_version());
        end.map_or_else(|| self.latest_ms(), |end| end.time.ms)
    }

    /// Returns the index of the last log entry that it covers, if the survey has read that.
    pub fn end_index(&self) -> Option<u64> {
        self.end.map(|end| end.index.saturating_sub(1))
    }

    /// True when no copy of its cluster has written another history.
    pub fn is_unforked(&self) -> bool {
        !self.is_forked && self.diverged_from.is_none()
    }

    /// True when `backup` has a later state of the same database, and there is no fork. If the
    /// archive was turned off, a later backup of its last version counts too.
    pub fn is_continued_by(&self, backup: &Header) -> bool {
        let is_after_end = self.is_off() && backup.log_index > self.end_index();
        (backup.cluster.as_deref(), backup.database_id) == (Some(self.cluster()), Some(self.id()))
            && (backup.version, is_after_end) > (self.last_version(), false)
            && self.is_unforked()
    }

    /// True when its cluster was recovered or restored from `cluster`.
    pub fn is_derived_from(&self, cluster: &str) -> bool {
        let mut predecessors = self.manifest.iter().flat_map(|it| &it.restored_from);
        self.descends_from(cluster) || predecessors.any(|it| it.cluster == cluster)
    }

    /// True when its last version is known to have this digest.
    pub fn ends_with(&self, digest: u128) -> bool {
        self.digest_of(self.last_version()) == Some(digest)
    }

    /// True when its cluster encrypted the file that it wrote last.
    pub fn is_encrypted(&self) -> bool {
        let newest = self.tip.as_ref().or(self.files.last().map(|it| &it.file));
        newest.is_some_and(|it| it.name.is_encrypted)
    }

    pub fn origin(&self) -> Option<DatabaseOrigin> {
        self.manifest_entry()?.origin
    }

    /// True if an operator is known to have given the database this name: by a rename, an import,
    /// a restore or a copy.
    pub(super) fn is_named_on_purpose(&self, name: &str) -> bool {
        self.names().any(|it| it != name)
            || self.origin().is_some_and(DatabaseOrigin::is_deliberate)
    }

    /// Returns the original database that this one was restored from, or itself, as `CLUSTER-ID`.
    pub fn lineage(&self) -> String {
        let restored = self.manifest_entry().and_then(|it| it.lineage.clone());
        restored.unwrap_or_else(|| format!("{}-{}", self.cluster(), self.id()))
    }

    /// Returns the digest of `version`, if that is the last one and the survey has read it.
    pub fn digest_of(&self, version: u64) -> Option<u128> {
        self.end.filter(|end| end.version == version).map(|end| end.digest)
    }

    pub fn has_manifest(&self) -> bool {
        self.manifest.is_some()
    }

    /// Returns the database's names, from its files and from the manifest, with duplicates.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let in_files = self.files.iter().map(|it| &it.file.name.database);
        let listed = self
            .manifest_entry()
            .into_iter()
            .flat_map(|it| it.earlier_names.iter().chain([&it.name]));
        in_files.chain(listed).map(String::as_str)
    }

    /// Returns the id of the database that has `name` in the cluster's manifest.
    pub fn holder_of(&self, name: &str) -> Option<DatabaseId> {
        self.manifest.as_ref()?.living().find(|it| it.name == name).map(|it| it.id)
    }

    /// If this database began empty after another of its name was dropped, returns the drop's time.
    pub fn earlier_drop_ms(&self) -> Option<u64> {
        let own = self.manifest_entry().filter(|it| it.origin == Some(DatabaseOrigin::Created))?;
        let mut all = self.manifest.as_ref()?.databases.iter();
        all.rfind(|it| it.name == own.name && it.id < own.id)?.until_ms
    }

    /// True when log entries before the database's drop were purged before they were archived.
    pub fn has_gap_before_drop(&self) -> bool {
        self.is_dropped() && self.end.is_some_and(|end| !end.time.is_known)
    }

    /// True when the database was certainly dropped or replaced by the time `ms`.
    pub(super) fn was_dropped_by(&self, ms: u64) -> bool {
        if self.has_gap_before_drop() {
            return self
                .manifest_entry()
                .and_then(|it| it.until_ms)
                .is_some_and(|until_ms| until_ms <= ms);
        }
        self.is_dropped() && self.end_ms() <= ms
    }

    /// Returns the name that the manifest lists after the end of this timeline, if that is a new
    /// one.
    fn later_name(&self) -> Option<&str> {
        let known = self.manifest_entry().filter(|it| it.until_ms.is_none())?;
        // The manifest may also be older than the timeline.
        let is_later = self.manifest.as_ref()?.next_index > self.end?.index;
        (is_later && known.name != self.database()).then_some(&known.name)
    }

    /// Returns a time by which its cluster had recorded a later version than `version`.
    pub(super) fn superseded_by_ms(&self, version: u64) -> Option<u64> {
        let has_passed = self.manifest_version()?.min(self.last_version()) > version;
        has_passed.then_some(self.manifest.as_ref()?.written_ms)
    }

    /// Returns why the end of this timeline is known not to be the last state of its database.
    pub fn why_stale(&self) -> Option<String> {
        let end = format!("version {} at {}", self.last_version(), show_time(self.end_ms()));
        if self.has_gap_before_drop() {
            return Some(format!("its archive has a gap between {end} and the drop"));
        }
        if self.is_dropped() || self.replaced_by.is_some() {
            return None;
        }
        if self.is_off() {
            return Some(format!("its archive here was turned off after {end}"));
        }
        // The manifest's version may be on the other side of a fork.
        if self.is_forked {
            return None;
        }

        let lacking = match self.manifest_version().filter(|it| *it > self.last_version()) {
            Some(recorded) => format!("had version {recorded}"),
            None => format!("was renamed from {} to {}", self.database(), self.later_name()?),
        };
        Some(format!(
            "a file is missing, or was never written: the database {lacking}, but its archive ends \
             with {end}"
        ))
    }

    /// True when its cluster was recovered from `cluster`.
    pub fn descends_from(&self, cluster: &str) -> bool {
        self.manifest.as_ref().is_some_and(|manifest| manifest.descends_from(cluster))
    }

    /// True for timelines of one cluster, or of a cluster and one that was recovered from it.
    pub(crate) fn is_related(&self, other: &Timeline) -> bool {
        self.cluster() == other.cluster()
            || self.descends_from(other.cluster())
            || other.descends_from(self.cluster())
    }

    /// True when `earlier` was over before this timeline ended, in the same history.
    pub(crate) fn follows(&self, earlier: &Timeline) -> bool {
        // The copy of the cluster that wrote this fork may know nothing of any other timeline.
        if earlier.is_fork() && !earlier.is_dropped() {
            return false;
        }

        if self.cluster() != earlier.cluster() {
            // A timeline with writes that the recovery has lost is a history of its own.
            let has_all_writes = if self.id() == earlier.id() {
                self.first_version() >= earlier.last_version()
                    && !earlier.outlasts_recovery()
                    && !self.contradicts_end_of(earlier)
            } else {
                earlier.is_dropped()
            };
            return has_all_writes && self.descends_from(earlier.cluster());
        }
        if self.id() == earlier.id() {
            return earlier.replaced_by.is_some() && self.run() > earlier.run();
        }

        // An id is the log index at which a database was created. A rename can give an older
        // database the name of a newer one, so compare the timelines' last log indexes first.
        match self.end.zip(earlier.end) {
            Some((own, other)) => (own.index, self.id()) > (other.index, earlier.id()),
            None => self.id() > earlier.id(),
        }
    }

    /// True when `next` begins with a backup of the same database at this timeline's last version.
    pub(super) fn adjoins(&self, next: &Timeline) -> bool {
        let is_same_version =
            next.backups().next().is_some_and(|first| first.to == self.last_version());
        is_same_version && next.id() == self.id() && next.follows(self)
    }

    /// True when its cluster was recovered from a log that ends before this timeline does. The
    /// versions may not show that, because new writes take the numbers of the lost ones.
    fn outlasts_recovery(&self) -> bool {
        let Some((first_lost, end)) = self.recovered_until.zip(self.end) else { return false };
        // An equal index is the old log's end, or else the timestamp entry of a lost commit.
        let is_log_longer = self.manifest.as_ref().is_some_and(|it| it.next_index > first_lost);
        end.index > first_lost || (end.index == first_lost && is_log_longer)
    }

    /// True when this timeline begins with the last version of `earlier`, but with other content.
    fn contradicts_end_of(&self, earlier: &Timeline) -> bool {
        let joint = self.begin.zip(earlier.end);
        joint.is_some_and(|(begin, end)| begin.version == end.version && begin.digest != end.digest)
    }

    /// Returns the time from which `cluster` has succeeded this timeline's cluster, if it has.
    pub fn succeeded_ms(&self, cluster: &str) -> Option<u64> {
        let succession = self.succession.as_ref()?;
        succession.clusters.contains(cluster).then_some(succession.since_ms)
    }

    pub fn count_successors(&self) -> usize {
        self.succession.as_ref().map_or(0, |it| it.clusters.len())
    }

    /// True when `as_of` means `other`, of a successor or a predecessor, and not this timeline.
    /// Like `ArchiveSurvey::is_superseded_by`, for two timelines of one database name.
    pub(super) fn is_superseded_by(&self, other: &Timeline, as_of: AsOf) -> bool {
        match (as_of, self.succeeded_ms(other.cluster()), other.succeeded_ms(self.cluster())) {
            // If the restore has failed for this database, a client may have created it empty.
            (AsOf::Latest, Some(_), _) => other.origin().is_some_and(DatabaseOrigin::is_deliberate),
            (AsOf::Time(ms), Some(since_ms), _) => since_ms <= ms && self.latest_ms() <= ms,
            (AsOf::Time(ms), _, Some(since_ms)) => ms < since_ms && ms < self.first_ms(),
            _ => false,
        }
    }

    pub fn cluster_name(&self) -> Option<&str> {
        self.manifest.as_ref()?.name.as_deref()
    }

    /// True when `word` is the id or the name of its cluster.
    pub(super) fn is_of(&self, word: &str) -> bool {
        self.cluster() == word || self.cluster_name() == Some(word)
    }

    /// True when this timeline has or had the name `word`. Each new leader changes its last part.
    pub(super) fn is_named(&self, word: &str) -> bool {
        let directory = format!("{}-{}", self.cluster(), self.id());
        let Some(rest) = word.strip_prefix(&directory) else { return false };
        rest.is_empty() || self.runs.iter().any(|run| rest == format!("-{run:x}"))
    }

    /// Describes this timeline, so that an operator can choose it.
    pub fn describe(&self) -> String {
        let began = match (self.link, self.origin()) {
            (RunLink::Gap(0), _) => {
                "began after lost files or an outage, or on a copy of the cluster"
            }
            (RunLink::Gap(_), _) => "began after a gap",
            (RunLink::Follows(1..), _) => "began when the archive was turned on again",
            (RunLink::Continues(_), _) => "its start has expired or is lost",
            (_, Some(DatabaseOrigin::Imported)) => "an import or a restore made the database",
            (_, Some(DatabaseOrigin::Created)) => "the database was created empty",
            (_, Some(DatabaseOrigin::Copied)) => "the database began as a copy of another one",
            (_, None) => "began with a backup",
        };
        let ended = match self.replaced_by {
            _ if self.has_gap_before_drop() => "then came a gap, and it was dropped or replaced",
            _ if self.is_dropped() => "then it was dropped or replaced",
            Some(RunLink::Gap(_)) => "then came a gap",
            Some(_) => "then the archive was turned off",
            None if self.is_off() => "then the archive was turned off",
            None => "it is open",
        };
        let is_one_side = self.is_fork() || self.diverged_from.is_some();
        let fork = if is_one_side { ", one side of a fork" } else { "" };

        format!(
            "{} of {}{fork}: version {} at {} to version {} at {}, {} KiB of files; {began}, and \
             {ended}",
            self.database(),
            show_cluster(self.cluster(), self.manifest.as_deref()),
            self.first_version(),
            show_time(self.first_ms()),
            self.last_version(),
            show_time(self.end_ms()),
            self.bytes().div_ceil(1024),
        )
    }
}
