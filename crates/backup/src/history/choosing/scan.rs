//! Lists a destination, and reads the manifests and segment headers for an [`ArchiveSurvey`].
//!
//! *Invariant*: a part that cannot be read is recorded, and does not hide the others.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;
use futures::{StreamExt as _, stream};

use quire_base::DatabaseId;

use super::copies;
use super::survey::ArchiveSurvey;
use crate::history::directory::ArchiveListing;
use crate::history::manifest::Manifest;
use crate::history::root::{REQUESTS_MAX, root_of};
use crate::history::segment::read_head;
use crate::history::timeline::Timeline;
use crate::storage_path::StoragePath;

/// The directories that a survey lists.
#[derive(Clone, Copy)]
enum DirectoryFilter<'a> {
    All,
    /// Only those of databases that may have had this name, by the manifests, or have these ids.
    Likely(&'a str, &'a [DatabaseId]),
}

impl DirectoryFilter<'_> {
    fn has(self, directory: &str, stored: &BTreeMap<String, Vec<Manifest>>) -> bool {
        let DirectoryFilter::Likely(name, ids) = self else { return true };
        let Some((cluster, id)) = parse_directory_name(directory) else { return true };
        let Some(all) = stored.get(cluster).filter(|all| !all.is_empty()) else { return true };
        let may_have_had_name =
            |manifest: &Manifest| manifest.database(id).is_none_or(|it| it.may_have_had_name(name));
        ids.contains(&id) || all.iter().any(may_have_had_name)
    }
}

/// The chosen side of a forked cluster, and all its sides (see `copies.rs`).
type CopyView<'a> = (&'a Arc<Manifest>, &'a [Arc<Manifest>]);

/// Reads `CLUSTER-ID`. Other programs leave directories such as `CLUSTER-ID (1)`.
fn parse_directory_name(name: &str) -> Option<(&str, DatabaseId)> {
    let (cluster, id) = name.split_once('-')?;
    cluster.bytes().all(|byte| byte.is_ascii_hexdigit()).then_some((cluster, id.parse().ok()?))
}

impl ArchiveSurvey {
    /// With `database`, it has only the timelines of the databases that have ever had this name.
    pub async fn read(archive: &StoragePath, database: Option<&str>) -> Result<ArchiveSurvey> {
        ArchiveSurvey::read_view(archive, database, DirectoryFilter::All, None).await
    }

    /// Like [`ArchiveSurvey::read`] for one name, but it uses the manifests to skip the directories
    /// of other databases. They can lag behind a rename, so `ids` are those that have the name in a
    /// running cluster. If the files show that a manifest is outdated, it lists all.
    pub async fn read_one(
        archive: &StoragePath,
        name: &str,
        ids: &[DatabaseId],
    ) -> Result<ArchiveSurvey> {
        let survey =
            ArchiveSurvey::read_view(archive, Some(name), DirectoryFilter::Likely(name, ids), None)
                .await?;
        let agrees = |timeline: &Timeline| {
            let is_as_listed = timeline.manifest_entry().is_some_and(|known| {
                known.name == timeline.database()
                    && known.until_ms.is_some() == timeline.is_dropped()
            });
            is_as_listed && survey.has_current_manifest(timeline.cluster())
        };
        let is_settled = !survey.timelines.is_empty() && survey.timelines.iter().all(agrees);
        if is_settled && survey.unreadable_manifests.is_empty() {
            return Ok(survey);
        }
        ArchiveSurvey::read(archive, Some(name)).await
    }

    /// Reads the destination again, without the files of all copies of the cluster but `copy`.
    pub async fn read_copy(
        &self,
        archive: &StoragePath,
        copy: &Arc<Manifest>,
    ) -> Result<ArchiveSurvey> {
        let all = self.copies.get(&copy.cluster).map_or(&[][..], Vec::as_slice);
        ArchiveSurvey::read_view(archive, None, DirectoryFilter::All, Some((copy, all))).await
    }

    async fn read_view(
        archive: &StoragePath,
        database: Option<&str>,
        listed: DirectoryFilter<'_>,
        view: Option<CopyView<'_>>,
    ) -> Result<ArchiveSurvey> {
        // The manifests come first, because they can spare the listings of many directories.
        let root = root_of(archive);
        let mut survey = ArchiveSurvey::default();
        let mut directories = Vec::new();
        let mut stored: BTreeMap<String, Vec<Manifest>> = BTreeMap::new();
        for entry in root.list().await? {
            let Some(bytes) = entry.bytes else {
                directories.push(entry.name);
                continue;
            };
            let Some((cluster, _)) = Manifest::parse_name(&entry.name) else { continue };
            match Manifest::read_file(&root, &entry.name, bytes).await {
                Ok(manifest) => stored.entry(cluster.to_owned()).or_default().extend(manifest),
                Err(error) => {
                    survey.unreadable_manifests.insert(cluster.to_owned(), error);
                }
            }
        }

        directories
            .retain(|name| parse_directory_name(name).is_some() && listed.has(name, &stored));
        let mut reads = Vec::new();
        for name in &directories {
            let view = view.filter(|(copy, _)| name.starts_with(&copy.cluster));
            reads.push(read_timelines(root.join(name), database, view));
        }
        let found: Vec<_> = stream::iter(reads).buffered(REQUESTS_MAX).collect().await;
        for (name, timelines) in directories.into_iter().zip(found) {
            match timelines {
                Ok(timelines) => survey.timelines.extend(timelines),
                Err(error) => {
                    survey.unreadable_directories.insert(name, error);
                }
            }
        }

        // Each timeline gets the manifest of the copy that wrote it. `view` drops the others.
        for (cluster, stored) in stored {
            match view.filter(|(copy, _)| copy.cluster == cluster) {
                Some((copy, all)) => {
                    let is_own = |timeline: &Timeline| {
                        copies::owners(timeline, all).iter().any(|it| Arc::ptr_eq(it, copy))
                    };
                    survey
                        .timelines
                        .retain(|timeline| timeline.cluster() != cluster || is_own(timeline));
                    copies::order_timelines(&mut survey.timelines, copy);
                    survey.add_manifest(cluster, vec![copy.clone()]);
                }
                None => {
                    let found = copies::find(stored, &survey.timelines_in(&cluster));
                    survey.add_manifest(cluster, found);
                }
            }
        }

        survey.add_recoveries().await;
        survey.add_successions();
        if let Some(name) = database {
            survey.add_clusters_without_files(name);
        }

        // A database's id is a position in the log, which a recovered cluster continues.
        survey.timelines.sort_by_cached_key(|timeline| {
            let recoveries = timeline.manifest.as_ref().map_or(0, |it| it.recovered_from.len());
            (recoveries, timeline.cluster().to_owned(), timeline.id(), timeline.run())
        });
        Ok(survey)
    }

    /// Sets `recovered_until` and `begin` in the timelines before and after a recovery.
    async fn add_recoveries(&mut self) {
        let mut reads = Vec::new();
        for timeline in &mut self.timelines {
            let successors =
                self.manifests.values().filter(|it| it.descends_from(timeline.cluster()));
            let first_leaders = successors.filter_map(|it| it.leaders.first());
            // The recovery's own entry lies between the kept ones and those of the first leader.
            timeline.recovered_until =
                first_leaders.map(|it| it.first_index.saturating_sub(1)).min();

            let is_successor =
                timeline.manifest.as_ref().is_some_and(|it| !it.recovered_from.is_empty());
            let first =
                timeline.segments().next().filter(|_| is_successor).map(|it| it.file.clone());
            if let Some(file) = first {
                reads.push(async move {
                    timeline.begin =
                        read_head(&file.path, file.bytes).await.ok().map(|it| it.begin);
                });
            }
        }
        stream::iter(reads).buffer_unordered(REQUESTS_MAX).count().await;
    }

    /// Sets each timeline's `clusters_without_files`: the unrelated or later clusters that had a
    /// database `name`, but have no files of it here.
    fn add_clusters_without_files(&mut self, name: &str) {
        let mut without_timelines: Vec<&Arc<Manifest>> = self.manifests.values().collect();
        without_timelines.retain(|manifest| {
            manifest.databases.iter().any(|known| known.name == name)
                && self.timelines.iter().all(|timeline| timeline.cluster() != manifest.cluster)
        });

        for timeline in &mut self.timelines {
            let is_no_ancestor = |manifest: &&Arc<Manifest>| {
                let succession = self.successions.get(&manifest.cluster);
                !timeline.descends_from(&manifest.cluster)
                    && succession.is_none_or(|it| !it.clusters.contains(timeline.cluster()))
            };
            timeline.clusters_without_files =
                without_timelines.iter().copied().filter(is_no_ancestor).cloned().collect();
        }
    }

    /// Gives each timeline of `cluster` the manifest of its copy.
    fn add_manifest(&mut self, cluster: String, all: Vec<Arc<Manifest>>) {
        let Some(newest) = all.last() else { return };
        let has_fork = all.len() > 1;
        for timeline in self.timelines.iter_mut().filter(|it| it.cluster() == cluster) {
            let owner = copies::owners(timeline, &all).pop().unwrap_or(newest);
            timeline.manifest = Some(owner.clone());
            if has_fork {
                timeline.diverged_from = copies::first_diverged(timeline, &all);
            }
        }

        self.manifests.insert(cluster.clone(), newest.clone());
        if has_fork {
            self.copies.insert(cluster, all);
        }
    }
}

async fn read_timelines(
    directory: StoragePath,
    database: Option<&str>,
    view: Option<CopyView<'_>>,
) -> Result<Vec<Timeline>> {
    let mut listed = ArchiveListing::list_names(directory).await?;
    if let Some((copy, all)) = view {
        listed.retain_runs(|run| !copies::is_foreign(run, copy, all));
    }
    if database.is_some_and(|name| !listed.has_name(name)) {
        return Ok(Vec::new());
    }
    listed.find_timelines().await?;

    let mut timelines = listed.timelines();
    for timeline in &mut timelines {
        // If this file is damaged, the restore that needs it says so.
        if let Some(tip) = timeline.tip.clone() {
            timeline.end = read_head(&tip.path, tip.bytes).await.ok().map(|head| head.end);
        }
    }
    Ok(timelines)
}
