//! The list of databases that a backup of all databases, or of a set such as `t_*`, writes. It
//! shows a restore which backups are of dropped databases, and which are missing.
//!
//! *Invariant*: a list has each database of its set, also one that got no backup.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};

use quire_base::{DatabaseId, DatabaseSet};

use super::format::Header;
use super::storage_path::StoragePath;

const FORMAT: u32 = 1;

/// No database has this name.
const DIRECTORY: &str = "_lists";

/// A file is named after its cluster and its prefix, with this suffix.
const SUFFIX: &str = "all.json";
const BYTES_MAX: u64 = 256 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    format: u32,
    pub cluster: String,
    /// The list covers the names that begin with this.
    pub prefix: String,
    /// In the form of RFC 3339.
    pub taken: String,
    /// The list has all changes up to this entry of the cluster's log.
    pub log_index: u64,
    pub databases: Vec<InventoryEntry>,
    /// The destinations of their archives, as far as the writer may know them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub archived_to: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InventoryEntry {
    pub id: DatabaseId,
    pub name: String,
    /// The version that its newest backup must have reached, or 0 if it needs none.
    pub version: u64,
}

impl Inventory {
    /// `unix` is the present time.
    pub fn new(
        cluster: String,
        set: &DatabaseSet,
        unix: Duration,
        log_index: u64,
        databases: Vec<InventoryEntry>,
    ) -> Inventory {
        let taken = humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + unix).to_string();
        let prefix = set.prefix().to_owned();
        let archived_to = BTreeSet::new();
        Inventory { format: FORMAT, cluster, prefix, taken, log_index, databases, archived_to }
    }

    pub fn covers(&self, name: &str) -> bool {
        name.starts_with(&self.prefix)
    }

    /// True when the same cluster wrote this list after `backup`.
    pub fn is_later_than(&self, backup: &Header) -> bool {
        if backup.cluster.as_ref() != Some(&self.cluster) {
            return false;
        }
        // An id is the index of the entry that has made the database.
        let had_begun = backup.database_id.is_some_and(|id| id < self.log_index);
        backup.log_index.map_or(had_begun && backup.taken <= self.taken, |it| it < self.log_index)
    }

    fn file_name(&self) -> String {
        format!("{}-{}{SUFFIX}", self.cluster, self.prefix)
    }

    /// Replaces the list of the same cluster and set, unless that is a later one.
    pub async fn write(&self, destination: &StoragePath) -> Result<()> {
        let file = destination.join(DIRECTORY).join(&self.file_name());
        if let Some(bytes) = file.size().await?
            && Inventory::read(&file, bytes).await.is_ok_and(|it| it.log_index > self.log_index)
        {
            return Ok(());
        }
        file.put(serde_json::to_vec(self)?).await.context("cannot write the list of databases")
    }

    /// Returns the cluster of each list at the destination, with the list or its error.
    pub async fn read_all(destination: &StoragePath) -> Result<Vec<(String, Result<Inventory>)>> {
        let directory = destination.join(DIRECTORY);
        let mut all = Vec::new();
        for entry in directory.list().await? {
            let name = entry.name.strip_suffix(SUFFIX).and_then(|it| it.split_once('-'));
            let Some(((cluster, _), bytes)) = name.zip(entry.bytes) else { continue };
            let file = directory.join(&entry.name);
            let mut list = Inventory::read(&file, bytes).await;
            // A backup may have replaced it with a file of another size.
            if list.is_err()
                && let Ok(Some(bytes)) = file.size().await
            {
                list = Inventory::read(&file, bytes).await;
            }
            all.push((cluster.to_owned(), list));
        }
        Ok(all)
    }

    async fn read(file: &StoragePath, bytes: u64) -> Result<Inventory> {
        ensure!(bytes <= BYTES_MAX, "{file} is damaged");
        Inventory::parse(&file.read(0..bytes).await?).with_context(|| format!("{file} is damaged"))
    }

    fn parse(json: &[u8]) -> Result<Inventory> {
        let list: Inventory = serde_json::from_slice(json)?;
        ensure!(
            list.format <= FORMAT,
            "it has format {}, of a newer version of quire",
            list.format
        );
        Ok(list)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Inventory {
        Inventory::parse(include_bytes!("../../../cluster-tests/data/backup-list-1.json")).unwrap()
    }

    #[test]
    fn the_stored_sample_is_read() {
        let list = sample();
        assert_eq!(list.file_name(), "3af0bf3e3249e19a-t_all.json");
        assert_eq!(
            list.databases[0],
            InventoryEntry { id: 4, name: "t_acme".to_owned(), version: 12 }
        );
        assert!(list.archived_to.contains("s3://bucket/quire"));
        assert!(list.covers("t_new") && !list.covers("shop"));
    }

    #[test]
    fn the_log_orders_a_backup_and_a_list_whatever_the_clocks_say() {
        let list = sample();
        let is_earlier = |seconds, id, log_index| {
            let mut header = Header::new("t_a", Duration::from_secs(seconds), 1, (4096, 1), 0);
            (header.cluster, header.database_id) = (Some(list.cluster.clone()), Some(id));
            header.log_index = log_index;
            list.is_later_than(&header)
        };
        let future = 4_000_000_000;
        assert!(is_earlier(future, 4, Some(39)) && !is_earlier(0, 4, Some(40)));
        assert!(is_earlier(0, 4, None) && !is_earlier(future, 4, None) && !is_earlier(0, 41, None));
    }
}
