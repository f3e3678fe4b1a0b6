//! What a destination has: the timelines of its databases, and the manifests of its clusters.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;

use crate::history::manifest::Manifest;
use crate::history::timeline::{Succession, Timeline};

#[derive(Default)]
pub struct ArchiveSurvey {
    /// A timeline stands after the timelines of its cluster that began before it.
    pub timelines: Vec<Timeline>,
    /// By cluster. Quire 0.15 wrote none.
    pub manifests: BTreeMap<String, Arc<Manifest>>,
    /// The last manifest of each copy, for the clusters that have a fork.
    pub copies: BTreeMap<String, Vec<Arc<Manifest>>>,
    /// Why a manifest cannot be read, by cluster.
    pub unread_manifests: BTreeMap<String, anyhow::Error>,
    /// Why a database's directory cannot be read, by its name.
    pub unread_directories: BTreeMap<String, anyhow::Error>,
    /// By the cluster that has a successor.
    pub(super) successions: BTreeMap<String, Arc<Succession>>,
}

impl ArchiveSurvey {
    /// True when the destination has no file of any archive.
    pub fn is_empty(&self) -> bool {
        let has_no_faults = self.unread_manifests.is_empty() && self.unread_directories.is_empty();
        self.timelines.is_empty() && self.manifests.is_empty() && has_no_faults
    }

    /// Fails if a directory could not be read. It may be that of the wanted database.
    pub fn require_directories(mut self) -> Result<ArchiveSurvey> {
        match self.unread_directories.pop_first() {
            Some((_, error)) => Err(error),
            None => Ok(self),
        }
    }

    /// True when the destination has a manifest of `cluster`, even a damaged one.
    pub fn has_manifest_file(&self, cluster: &str) -> bool {
        self.manifests.contains_key(cluster) || self.unread_manifests.contains_key(cluster)
    }

    pub fn manifest_of(&self, cluster: &str) -> Option<&Manifest> {
        self.manifests.get(cluster).map(|it| &**it)
    }

    pub(super) fn timelines_in(&self, cluster: &str) -> Vec<&Timeline> {
        self.timelines.iter().filter(|timeline| timeline.cluster() == cluster).collect()
    }
}
