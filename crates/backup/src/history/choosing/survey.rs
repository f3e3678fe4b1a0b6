//! What a destination has: the timelines of its databases, and the manifests of its clusters.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;

use crate::history::manifest::Manifest;
use crate::history::timeline::{Succession, Timeline};

#[derive(Default)]
pub struct ArchiveSurvey {
    /// Within a cluster, ordered by database id, and then by age.
    pub timelines: Vec<Timeline>,
    /// By cluster. Quire 0.15 wrote none.
    pub manifests: BTreeMap<String, Arc<Manifest>>,
    /// For each forked cluster: the last manifest of each side (see `copies.rs`).
    pub copies: BTreeMap<String, Vec<Arc<Manifest>>>,
    /// Why a manifest cannot be read, by cluster.
    pub unreadable_manifests: BTreeMap<String, anyhow::Error>,
    /// Why a database's directory cannot be read, by its name.
    pub unreadable_directories: BTreeMap<String, anyhow::Error>,
    /// The successors of each lost cluster.
    pub(super) successions: BTreeMap<String, Arc<Succession>>,
}

impl ArchiveSurvey {
    /// True when the destination has no file of any archive.
    pub fn is_empty(&self) -> bool {
        let has_no_faults =
            self.unreadable_manifests.is_empty() && self.unreadable_directories.is_empty();
        self.timelines.is_empty() && self.manifests.is_empty() && has_no_faults
    }

    /// Fails if a directory could not be read. It may be that of the wanted database.
    pub fn require_directories(mut self) -> Result<ArchiveSurvey> {
        match self.unreadable_directories.pop_first() {
            Some((_, error)) => Err(error),
            None => Ok(self),
        }
    }

    /// True when the destination has a manifest of `cluster`, even a damaged one.
    pub fn has_manifest_file(&self, cluster: &str) -> bool {
        self.manifests.contains_key(cluster) || self.unreadable_manifests.contains_key(cluster)
    }

    pub fn manifest_of(&self, cluster: &str) -> Option<&Manifest> {
        self.manifests.get(cluster).map(|it| &**it)
    }

    pub(super) fn timelines_in(&self, cluster: &str) -> Vec<&Timeline> {
        self.timelines.iter().filter(|timeline| timeline.cluster() == cluster).collect()
    }
}
