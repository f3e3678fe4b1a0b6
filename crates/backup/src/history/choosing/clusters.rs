//! Finds the cluster that an operator means, among those that have written to one destination.
//!
//! *Invariant*: a cluster is chosen only if the flags and the wanted time exclude all others.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Result, bail, ensure};

use super::as_of::AsOf;
use super::choice::named;
use super::lineage::{last_timelines, show_cluster};
use super::survey::ArchiveSurvey;
use super::unclear::{Alternative, AmbiguityError};
use crate::history::manifest::Manifest;
use crate::history::summary::show_time;
use crate::history::timeline::Timeline;

/// Names of databases that describe a cluster.
const NAMES_MAX: usize = 5;

/// What an operator has asked for.
#[derive(Clone, Copy)]
pub struct PlanScope<'a> {
    pub as_of: AsOf,
    /// The id or the name of a cluster.
    pub from_cluster: Option<&'a str>,
    /// The running cluster.
    pub own: Option<&'a str>,
    /// The values of `--line`: timelines, or one side of a forked cluster (see `copies.rs`).
    pub timelines: &'a [String],
    /// True for `--allow-stale`: an archive's last version may be used even if it is outdated.
    pub allows_stale: bool,
    /// True when the command may repeat a restore into the running cluster that was interrupted.
    pub may_continue: bool,
}

/// Returns the cluster, if `word` has the form `CLUSTER-copy-TOKEN`.
fn cluster_of_copy(word: &str) -> Option<&str> {
    word.split_once("-copy-").map(|(cluster, _)| cluster)
}

impl ArchiveSurvey {
    /// Returns all clusters at the destination, even one of which only the manifest is left.
    fn clusters(&self) -> BTreeSet<&str> {
        let unread = self.unreadable_directories.keys().filter_map(|name| name.split('-').next());
        let listed = self.manifests.iter().filter(|(_, it)| it.living().next().is_some());
        let listed = listed.map(|(cluster, _)| cluster.as_str());
        self.timelines.iter().map(Timeline::cluster).chain(unread).chain(listed).collect()
    }

    /// Describes a cluster, so that an operator can choose it.
    pub fn describe_cluster(&self, cluster: &str) -> String {
        let title = show_cluster(cluster, self.manifest_of(cluster));
        let timelines = self.timelines_in(cluster);
        let Some(first_ms) = timelines.iter().map(|it| it.first_ms()).min() else {
            return format!("{title}: its files are lost");
        };
        let end_ms = timelines.iter().map(|it| it.end_ms()).max().unwrap_or(0);
        let bytes: u64 = timelines.iter().map(|it| it.bytes()).sum();

        let mut living = last_timelines(&timelines);
        living.retain(|it| !it.is_dropped() && !it.database().starts_with('_'));
        let version =
            |it: &&Timeline| format!("{} at version {}", it.database(), it.last_version());
        let mut names: Vec<String> = living.iter().take(NAMES_MAX).map(version).collect();
        if living.len() > NAMES_MAX || living.is_empty() {
            names.push(format!("{} databases in all", living.len()));
        }
        format!(
            "{title}: {} to {}, {} KiB of files; {}",
            show_time(first_ms),
            show_time(end_ms),
            bytes.div_ceil(1024),
            names.join(", ")
        )
    }

    /// True when `as_of` cannot mean `other`, because `cluster` was recovered from it, or it
    /// from `cluster`.
    fn rules_out(&self, cluster: &str, other: &str, as_of: AsOf) -> bool {
        let recovery_ms = |new: &str, old: &str| {
            let mut ancestors = self.manifest_of(new)?.recovered_from.iter();
            ancestors.find(|it| it.cluster == old).map(|it| it.until_ms)
        };
        let others = self.timelines_in(other);

        if let Some(until_ms) = recovery_ms(cluster, other) {
            // A database may have been written, and dropped, between two recoveries.
            let is_own = |it: &&Timeline| {
                it.cluster() == cluster || recovery_ms(cluster, it.cluster()).is_some()
            };
            let own: Vec<&Timeline> = self.timelines.iter().filter(is_own).collect();
            let is_continued = |old: &&Timeline| {
                old.is_dropped() || own.iter().any(|new| new.id() == old.id() && new.follows(old))
            };
            return match as_of {
                AsOf::Time(ms) => until_ms <= ms && others.iter().all(|it| it.latest_ms() <= ms),
                _ => last_timelines(&others).iter().all(is_continued),
            };
        }
        match (recovery_ms(other, cluster), as_of) {
            (Some(recovery_ms), AsOf::Time(ms)) => {
                let mut pieces = others.iter().flat_map(|it| &it.files);
                ms < recovery_ms && pieces.all(|it| ms < it.file.name.earliest_ms)
            }
            _ => false,
        }
    }

    /// Returns the timelines that the values of `--line` name.
    pub(super) fn requested_timelines(&self, words: &[String]) -> Result<Vec<&Timeline>> {
        let everything: Vec<&Timeline> = self.timelines.iter().collect();
        let mut asked = Vec::new();
        for word in words.iter().filter(|it| cluster_of_copy(it).is_none()) {
            let timelines = named(&everything, word);
            ensure!(!timelines.is_empty(), "there is no timeline {word}: see `quire history`");
            asked.extend(timelines);
        }
        Ok(asked)
    }

    pub(super) fn cluster_for(&self, scope: &PlanScope<'_>, asked: &[&Timeline]) -> Result<String> {
        let of_copy = scope.timelines.iter().find_map(|word| cluster_of_copy(word));
        let cluster = self.choose_cluster(scope, scope.from_cluster.or(of_copy), asked)?;
        ensure!(of_copy.is_none_or(|it| it == cluster), "that copy is of another cluster");
        Ok(cluster)
    }

    /// If the wanted cluster has a fork, returns the copy that is meant. A plan then needs the
    /// survey of [`ArchiveSurvey::read_copy`].
    pub fn copy_for(&self, scope: &PlanScope<'_>) -> Result<Option<Arc<Manifest>>> {
        let cluster = self.cluster_for(scope, &self.requested_timelines(scope.timelines)?)?;
        let copy = self.choose_copy(&cluster, scope.timelines)?;
        let names_copy = scope.timelines.iter().any(|word| cluster_of_copy(word).is_some());
        ensure!(copy.is_some() || !names_copy, "the cluster has no fork here: leave out --line");
        Ok(copy)
    }

    /// True when `word` is the id or the name of `cluster`, or the name of a cluster that it may
    /// have replaced. If `prod` was lost, and then its unnamed successor too, the name alone would
    /// miss all that the successor wrote.
    fn may_mean(&self, word: &str, cluster: &str, scope: &PlanScope<'_>) -> bool {
        let Some(manifest) = self.manifest_of(cluster) else { return word == cluster };
        let has_begun = match scope.as_of {
            AsOf::Time(ms) => manifest.leaders.first().is_some_and(|it| it.since_ms <= ms),
            AsOf::Latest | AsOf::Version(_) => true,
        };
        let is_successor = has_begun
            && !self.is_unwritten_target(cluster, scope)
            && self.manifests.values().any(|named| manifest.may_have_replaced(word, named));

        word == cluster || manifest.name.as_deref() == Some(word) || is_successor
    }

    /// True for the running cluster, while no client has written to it.
    fn is_unwritten_target(&self, cluster: &str, scope: &PlanScope<'_>) -> bool {
        scope.own == Some(cluster) && !self.timelines_in(cluster).iter().any(|it| it.was_written())
    }

    /// Removes a lost cluster or its successor from `possible`, whichever is not meant.
    fn follow_successions(&self, possible: &mut Vec<&str>, scope: &PlanScope<'_>) {
        // A restore may have been interrupted after it had turned on the new cluster's archives.
        // Its repetition must still read those of the old cluster.
        let all = possible.clone();
        possible.retain(|cluster| {
            let is_successor = all.iter().any(|it| self.succeeded_ms(it, cluster).is_some());
            !(scope.may_continue && is_successor && self.is_unwritten_target(cluster, scope))
        });

        let all = possible.clone();
        possible
            .retain(|it| !all.iter().any(|other| self.is_superseded_by(it, other, scope.as_of)));
    }

    fn choose_cluster(
        &self,
        scope: &PlanScope<'_>,
        asked: Option<&str>,
        timelines: &[&Timeline],
    ) -> Result<String> {
        let as_of = scope.as_of;
        let all = self.clusters();
        ensure!(!all.is_empty(), "there is no archive");
        let is_asked = |cluster: &&str| {
            asked.is_none_or(|asked| self.may_mean(asked, cluster, scope))
                && (timelines.is_empty()
                    || timelines.iter().any(|timeline| timeline.cluster() == *cluster))
        };
        let mut possible: Vec<&str> = all.iter().copied().filter(is_asked).collect();
        self.follow_successions(&mut possible, scope);

        let is_only = |cluster: &&&str| {
            possible.iter().all(|other| other == *cluster || self.rules_out(cluster, other, as_of))
        };
        if let Some(cluster) = possible.iter().find(is_only) {
            return Ok((*cluster).to_owned());
        }

        let (why, listed) = if possible.is_empty() {
            ("there is no archive of such a cluster", Vec::from_iter(all))
        } else if asked.is_some() {
            ("there are archives of several clusters that this name may mean", possible)
        } else {
            ("there are archives of several clusters", possible)
        };
        let option = |it: &&str| Alternative::of_cluster(it, self.describe_cluster(it));
        bail!(AmbiguityError { why: why.to_owned(), options: listed.iter().map(option).collect() })
    }
}
