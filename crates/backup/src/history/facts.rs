//! What a restore must know of a cluster, beyond the files of its archives: its name, the databases
//! that it had, and the clusters that it was recovered from. The file needs no private key.
//!
//! *Invariant*: a database's time in the list is never shorter than its real one. So a restore may
//! name too many missing databases, but not too few.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use quire_base::DatabaseId;

use super::directory::ROOT;
use crate::place::{Place, PlaceError};

const FORMAT: u32 = 1;

/// The file's name is the cluster's, with this end.
pub(super) const SUFFIX: &str = "-facts.json";

/// Dropped databases that stay in the list, and the limit of the file.
const DROPPED_MAX: usize = 2000;
const BYTES_MAX: u64 = 16 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    format: u32,
    pub cluster: String,
    /// The name that an operator has given to the cluster.
    pub name: Option<String>,
    /// The oldest first.
    pub recovered_from: Vec<Ancestor>,
    pub written_ms: u64,
    /// Ordered by id.
    pub databases: Vec<Known>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestor {
    pub cluster: String,
    /// Time at which its successor first led.
    pub until_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known {
    pub id: DatabaseId,
    /// Its last name.
    pub name: String,
    /// `None` if the log no longer had the entry that made it.
    pub origin: Option<Origin>,
    /// The last time at which it did not exist yet, or 0.
    pub since_ms: u64,
    /// The first time at which it was found dropped or replaced.
    pub until_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// It began empty. Any client may have done that, just by opening the name.
    Created,
    /// An import or a restore has made it, so an operator meant it to have this name.
    Imported,
}

impl Facts {
    /// Makes the facts of a cluster without a name and without databases.
    pub fn new(cluster: &str) -> Facts {
        Facts {
            format: FORMAT,
            cluster: cluster.to_owned(),
            name: None,
            recovered_from: Vec::new(),
            written_ms: 0,
            databases: Vec::new(),
        }
    }

    pub fn database(&self, id: DatabaseId) -> Option<&Known> {
        let at = self.databases.binary_search_by_key(&id, |it| it.id).ok()?;
        self.databases.get(at)
    }

    pub fn descends_from(&self, cluster: &str) -> bool {
        self.recovered_from.iter().any(|it| it.cluster == cluster)
    }

    /// Makes the list of databases that of `present`. The others are noted as dropped. Returns the
    /// ids that are new, in their order.
    pub fn observe(
        &mut self,
        mut present: BTreeMap<DatabaseId, String>,
        now_ms: u64,
    ) -> Vec<DatabaseId> {
        for known in &mut self.databases {
            match present.remove(&known.id) {
                Some(name) => known.name = name,
                None => known.until_ms = known.until_ms.or(Some(now_ms)),
            }
        }

        let new = present.keys().copied().collect();
        let since_ms = self.written_ms.min(now_ms);
        for (id, name) in present {
            self.databases.push(Known { id, name, origin: None, since_ms, until_ms: None });
        }
        self.written_ms = now_ms;
        self.tidy();
        new
    }

    /// Adds what an earlier leader has written. `self` is what the present one has seen.
    fn inherit(&mut self, stored: Facts) {
        for known in &mut self.databases {
            match stored.database(known.id) {
                Some(earlier) => {
                    known.origin = known.origin.or(earlier.origin);
                    known.since_ms = earlier.since_ms;
                }
                None if known.since_ms == 0 => {
                    known.since_ms = stored.written_ms.min(self.written_ms);
                }
                None => {}
            }
        }

        let mut dropped = stored.databases;
        dropped.retain(|earlier| self.database(earlier.id).is_none());
        for earlier in &mut dropped {
            earlier.until_ms = earlier.until_ms.or(Some(self.written_ms));
        }
        self.databases.append(&mut dropped);
        self.tidy();
    }

    fn tidy(&mut self) {
        self.databases.sort_by_key(|it| it.id);
        let dropped = self.databases.iter().filter(|it| it.until_ms.is_some()).count();
        let mut surplus = dropped.saturating_sub(DROPPED_MAX);
        self.databases.retain(|it| {
            let is_forgotten = surplus > 0 && it.until_ms.is_some();
            surplus -= usize::from(is_forgotten);
            !is_forgotten
        });
    }

    fn file(archive: &Place, cluster: &str) -> Place {
        archive.join(ROOT).join(&format!("{cluster}{SUFFIX}"))
    }

    /// Returns `None` if the place has no facts of this cluster.
    pub fn read<'a>(archive: &'a Place, cluster: &'a str) -> BoxFuture<'a, Result<Option<Facts>>> {
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }

        Box::pin(async move {
            let file = Facts::file(archive, cluster);
            let Some(bytes) = file.size().await? else { return Ok(None) };
            let damaged = || format!("{file} is damaged");
            ensure!(bytes <= BYTES_MAX, damaged());
            let json = file.read(0..bytes).await?;

            let Format { format } = serde_json::from_slice(&json).with_context(damaged)?;
            ensure!(format <= FORMAT, "{file} has format {format}, of a newer version of quire");
            let facts: Facts = serde_json::from_slice(&json).with_context(damaged)?;
            let is_ordered = facts.databases.is_sorted_by_key(|it| it.id);
            ensure!(facts.cluster == cluster && is_ordered, damaged());
            Ok(Some(facts))
        })
    }

    /// Writes the facts, with the databases that the place knows from earlier leaders.
    pub fn publish(mut self, archive: &Place) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            match Facts::read(archive, &self.cluster).await {
                Ok(Some(stored)) => self.inherit(stored),
                Ok(None) => {}
                Err(error) if error.is::<PlaceError>() => return Err(error),
                // A list without the dropped databases is better than a damaged one.
                Err(error) => {
                    tracing::warn!(target: "quire::backup::history", %error, "an archive is damaged");
                }
            }
            Facts::file(archive, &self.cluster).put(serde_json::to_vec(&self)?).await
        })
    }
}
