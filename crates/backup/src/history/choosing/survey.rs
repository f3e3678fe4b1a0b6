//! What a destination has: the lines of its databases, and the manifests of its clusters.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Result;

use crate::history::facts::Facts;
use crate::history::line::{Line, Succession};

#[derive(Default)]
pub struct Survey {
    /// A line stands after the lines of its cluster that began before it.
    pub lines: Vec<Line>,
    /// By cluster. Quire 0.15 wrote none.
    pub facts: BTreeMap<String, Arc<Facts>>,
    /// The last facts of each copy, for the clusters that have a fork.
    pub copies: BTreeMap<String, Vec<Arc<Facts>>>,
    /// Why a manifest cannot be read, by cluster.
    pub unread_facts: BTreeMap<String, anyhow::Error>,
    /// Why a database's directory cannot be read, by its name.
    pub unread_directories: BTreeMap<String, anyhow::Error>,
    /// By the cluster that has a successor.
    pub(super) successions: BTreeMap<String, Arc<Succession>>,
}

impl Survey {
    /// True when the place has no file of any archive.
    pub fn is_empty(&self) -> bool {
        let has_no_faults = self.unread_facts.is_empty() && self.unread_directories.is_empty();
        self.lines.is_empty() && self.facts.is_empty() && has_no_faults
    }

    /// Fails if a directory could not be read. It may be that of the wanted database.
    pub fn require_directories(mut self) -> Result<Survey> {
        match self.unread_directories.pop_first() {
            Some((_, error)) => Err(error),
            None => Ok(self),
        }
    }

    /// True when the place has a manifest of `cluster`, even a damaged one.
    pub fn has_file_of_facts(&self, cluster: &str) -> bool {
        self.facts.contains_key(cluster) || self.unread_facts.contains_key(cluster)
    }

    pub(super) fn facts_of(&self, cluster: &str) -> Option<&Facts> {
        self.facts.get(cluster).map(|it| &**it)
    }

    pub(super) fn lines_in(&self, cluster: &str) -> Vec<&Line> {
        self.lines.iter().filter(|line| line.cluster() == cluster).collect()
    }
}
