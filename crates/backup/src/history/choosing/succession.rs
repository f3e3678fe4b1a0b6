//! Tells a cluster that has replaced a lost one from a second cluster beside it, such as staging.
//!
//! A restore of all databases records its *predecessor* in the new cluster, except with
//! `--no-archives`. That cluster is the *successor* if it has no other name, and if the predecessor
//! has written no database since. If several clusters qualify, at most one may have new commits,
//! and that one succeeds all others. Anything else needs the operator's choice.
//!
//! *Invariant*: a successor has its own ids and versions. So a restore takes the timelines of one
//! of the two clusters, and never joins them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quire_base::DatabaseName;

use super::as_of::AsOf;
use super::survey::ArchiveSurvey;
use crate::format::Predecessor;
use crate::history::manifest::{DatabaseOrigin, Manifest, ManifestEntry};
use crate::history::timeline::{Succession, Timeline};

/// A cluster that may be the successor of those that it was restored from.
pub struct SuccessorClaim<'a> {
    pub cluster: &'a str,
    pub name: Option<&'a str>,
    pub restored_from: &'a [Predecessor],
    /// True if clients have written to it since its restore.
    pub is_written: bool,
}

/// Returns the successor of each cluster that has one, with the time at which it took over.
/// `has_written_since` tells whether a predecessor has written since it was restored.
pub fn successors<'a>(
    clusters: &[SuccessorClaim<'a>],
    has_written_since: impl Fn(&Predecessor) -> bool,
) -> BTreeMap<&'a str, (&'a str, u64)> {
    let mut claims: BTreeMap<&str, Vec<(&SuccessorClaim<'a>, &Predecessor)>> = BTreeMap::new();
    for claim in clusters {
        for predecessor in claim.restored_from {
            claims.entry(&predecessor.cluster).or_default().push((claim, predecessor));
        }
    }

    let mut found = BTreeMap::new();
    for (cluster, mut claims) in claims {
        let name = clusters.iter().find(|it| it.cluster == cluster).and_then(|it| it.name);
        claims.sort_by_key(|(claim, predecessor)| (claim.is_written, predecessor.since_ms));
        let Some(((last, predecessor), discarded)) = claims.split_last() else { continue };
        let has_other_name = last.name.is_some() && last.name != name;
        let has_rival = discarded.iter().any(|(claim, _)| claim.is_written);
        if has_other_name || has_rival || has_written_since(predecessor) {
            continue;
        }

        let mut before = cluster;
        for (claim, own) in &claims {
            found.insert(before, (claim.cluster, own.since_ms.min(predecessor.since_ms)));
            before = claim.cluster;
        }
    }
    found
}

fn is_system(database: &str) -> bool {
    database == DatabaseName::system().as_str()
}

impl ArchiveSurvey {
    /// Returns the sum of the versions of the databases that `cluster` archives here. For timelines
    /// that this survey has not read, it uses the manifest.
    fn commits_of(&self, cluster: &str) -> u64 {
        let Some(manifest) = self.manifest_of(cluster) else { return 0 };
        let mut versions = manifest.archived.clone();
        for timeline in self.timelines_in(cluster) {
            versions.entry(timeline.id()).and_modify(|it| *it = timeline.last_version().max(*it));
        }
        let of_users = manifest.living().filter(|it| !is_system(&it.name));
        of_users.filter_map(|it| versions.get(&it.id)).sum()
    }

    fn latest_ms_of(&self, cluster: &str) -> u64 {
        let listed_ms = self.manifest_of(cluster).map(|it| it.written_ms);
        self.timelines_in(cluster)
            .into_iter()
            .map(Timeline::latest_ms)
            .chain(listed_ms)
            .max()
            .unwrap_or(0)
    }

    /// True if a database was written or dropped since the restore. The node's own database does
    /// not count, because a mere start of the old machine writes to it.
    fn has_written_since(&self, predecessor: &Predecessor) -> bool {
        let Predecessor { cluster, commits, latest_ms, .. } = predecessor;
        let timelines =
            self.timelines_in(cluster).into_iter().filter(|it| !is_system(it.database()));
        let known = self.manifest_of(cluster).into_iter().flat_map(|it| &it.databases);
        let mut times =
            timelines.map(Timeline::latest_ms).chain(known.filter_map(|it| it.until_ms));
        self.commits_of(cluster) > *commits || times.any(|ms| ms > *latest_ms)
    }

    /// Returns the predecessors to record in a restore from `cluster`: itself, and the clusters
    /// that it was recovered from.
    pub fn predecessors(&self, cluster: &str) -> Vec<Predecessor> {
        let ancestors = self.manifest_of(cluster).into_iter().flat_map(|it| &it.recovered_from);
        let all = ancestors.map(|it| it.cluster.as_str()).chain([cluster]);
        let note = |cluster: &str| Predecessor {
            cluster: cluster.to_owned(),
            commits: self.commits_of(cluster),
            latest_ms: self.latest_ms_of(cluster),
            ..Predecessor::default()
        };
        all.map(note).collect()
    }

    /// Returns the archived databases that a partial restore has not brought into `cluster`, unless
    /// an operator has restored or dropped them since. Each comes with the predecessor that had it.
    pub fn left_behind(&self, cluster: &str) -> Vec<(&str, &str)> {
        let Some(own) = self.manifest_of(cluster) else { return Vec::new() };
        // An empty database that a client has created under that name does not count as restored.
        // Nor does a later restore of that database.
        let lineage = |it: &ManifestEntry| {
            it.lineage.clone().unwrap_or_else(|| format!("{cluster}-{}", it.id))
        };
        let living = own.living();
        let created = own.databases.iter().filter(|it| it.origin == Some(DatabaseOrigin::Created));
        let strays =
            &BTreeSet::from_iter(living.map(lineage)) & &BTreeSet::from_iter(created.map(lineage));
        let has_had = |name: &str| {
            own.databases.iter().any(|it| it.has_had_name(name) && !strays.contains(&lineage(it)))
        };
        let partial = own.restored_from.iter().filter(|it| it.is_partial);

        let mut left = Vec::new();
        for manifest in partial.filter_map(|it| self.manifest_of(&it.cluster)) {
            for known in manifest.archived.keys().filter_map(|id| manifest.database(*id)) {
                if known.until_ms.is_none() && !is_system(&known.name) && !has_had(&known.name) {
                    left.push((known.name.as_str(), manifest.cluster.as_str()));
                }
            }
        }
        left
    }

    /// False only if the destination shows that no client has changed what the restore has brought.
    fn is_written(&self, manifest: &Manifest) -> bool {
        let timelines = self.timelines_in(&manifest.cluster);
        let is_changed = |known: &ManifestEntry| {
            let first =
                timelines.iter().find(|it| it.id() == known.id).map(|it| it.first_version());
            let last = timelines.iter().rfind(|it| it.id() == known.id).map(|it| it.last_version());
            let version = last.max(manifest.archived.get(&known.id).copied());
            let is_as_restored =
                known.origin == Some(DatabaseOrigin::Imported) && version <= first.max(Some(1));
            let has_no_commit = known.is_empty || known.is_unwritten || version == Some(0);
            !is_system(&known.name) && !is_as_restored && !has_no_commit
        };
        manifest.databases.iter().any(is_changed)
    }

    /// Returns the last cluster that was recovered or restored from `cluster`, or else itself.
    pub fn last_successor<'a>(&'a self, cluster: &'a str) -> &'a str {
        let follows = |earlier: &str, later: &Manifest| {
            later.descends_from(earlier) || self.succeeded_ms(earlier, &later.cluster).is_some()
        };
        let heirs = self.manifests.values().filter(|it| follows(cluster, it));
        let mut last =
            heirs.filter(|it| !self.manifests.values().any(|next| follows(&it.cluster, next)));
        last.next().map_or(cluster, |it| &it.cluster)
    }

    pub(super) fn add_successions(&mut self) {
        let mut claims = Vec::new();
        for manifest in self.manifests.values() {
            let name = manifest.name.as_deref();
            claims.push(SuccessorClaim {
                cluster: &manifest.cluster,
                name,
                restored_from: &manifest.restored_from,
                is_written: self.is_written(manifest),
            });
        }
        let direct = successors(&claims, |it| self.has_written_since(it));

        let mut successions = BTreeMap::new();
        for (predecessor, (successor, since_ms)) in &direct {
            let mut clusters = BTreeSet::new();
            let mut pending = vec![*successor];
            while let Some(cluster) = pending.pop() {
                if cluster != *predecessor && clusters.insert(cluster.to_owned()) {
                    let recovered = self.manifests.values().filter(|it| it.descends_from(cluster));
                    pending.extend(recovered.map(|it| it.cluster.as_str()));
                    pending.extend(direct.get(cluster).map(|(next, _)| *next));
                }
            }
            let succession = Succession { clusters, since_ms: *since_ms };
            successions.insert((*predecessor).to_owned(), Arc::new(succession));
        }

        for timeline in &mut self.timelines {
            timeline.succession = successions.get(timeline.cluster()).cloned();
        }
        self.successions = successions;
    }

    /// Returns the time from which `later` has been the successor of `earlier`, if it is.
    pub(super) fn succeeded_ms(&self, earlier: &str, later: &str) -> Option<u64> {
        let succession = self.successions.get(earlier)?;
        succession.clusters.contains(later).then_some(succession.since_ms)
    }

    /// True when one of the two clusters has succeeded the other, and `as_of` means `other`.
    pub(super) fn is_superseded_by(&self, cluster: &str, other: &str, as_of: AsOf) -> bool {
        let timelines = || self.timelines_in(cluster).into_iter();
        match (as_of, self.succeeded_ms(cluster, other), self.succeeded_ms(other, cluster)) {
            (AsOf::Latest, Some(_), _) => true,
            (AsOf::Time(ms), Some(since_ms), _) => {
                since_ms <= ms && timelines().all(|it| it.latest_ms() <= ms)
            }
            (AsOf::Time(ms), _, Some(since_ms)) => {
                ms < since_ms && timelines().all(|it| ms < it.first_ms())
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_one_heir_of_a_cluster_that_has_ended_is_its_successor() {
        let from_a = [Predecessor {
            cluster: "a".to_owned(),
            commits: 9,
            latest_ms: 4,
            since_ms: 5,
            is_partial: false,
        }];
        let heir = |cluster, name| SuccessorClaim {
            cluster,
            name,
            restored_from: &from_a,
            is_written: true,
        };
        let successor = |heirs: Vec<SuccessorClaim<'_>>, has_written_since: bool| {
            let mut clusters =
                vec![SuccessorClaim { restored_from: &[], ..heir("a", Some("production")) }];
            clusters.extend(heirs);
            let found = successors(&clusters, |_| has_written_since);
            let next = |cluster: &&str| found.get(cluster).map(|(it, _)| *it);
            std::iter::successors(next(&"a"), next).last().map(str::to_owned)
        };
        let discarded = SuccessorClaim { is_written: false, ..heir("c", None) };
        assert_eq!(successor(vec![heir("b", None), discarded], false).as_deref(), Some("b"));

        assert_eq!(successor(vec![heir("b", Some("production"))], false).as_deref(), Some("b"));
        assert_eq!(successor(vec![heir("b", None)], false).as_deref(), Some("b"));
        assert_eq!(successor(vec![heir("b", None)], true), None);
        assert_eq!(successor(vec![heir("b", Some("staging"))], false), None);
        assert_eq!(successor(vec![heir("b", None), heir("c", None)], false), None);
    }
}
