//! The *manifest* has what a restore must know of a cluster, beyond the files of its archives: its
//! name, the databases that it had, and the clusters that it was recovered from. Each leader writes
//! a file of its own, which needs no private key.
//!
//! A leader is known by a random *token*. That tells it from the leaders of a *copy*: a second
//! cluster with the same id, which was started from copies of the data directories.
//!
//! *Invariant*: a database's recorded lifetime (`since_ms` to `until_ms`) covers the real one. So a
//! restore may name too many missing databases, but not too few.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};

use quire_base::DatabaseId;

use super::name::RANDOM_BITS;
use super::root::root_of;
use crate::format::{Predecessor, format_of};
use crate::storage_path::{DestinationError, StoragePath};

const FORMAT: u32 = 1;

/// The file's name is `CLUSTER-TOKEN` with this suffix.
const SUFFIX: &str = "-facts.json";

/// Most dropped databases that stay in the list.
const DROPPED_MAX: usize = 2000;
const BYTES_MAX: u64 = 256 << 20;

/// Earlier names of a database that stay in the list.
const EARLIER_NAMES_MAX: usize = 8;

/// Attempts to read a file that keeps changing.
const READS_MAX: usize = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    format: u32,
    pub cluster: String,
    /// The name that an operator has given to the cluster.
    pub name: Option<String>,
    /// The oldest first.
    pub recovered_from: Vec<Ancestor>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restored_from: Vec<Predecessor>,
    /// The cluster's last leaders. The last one has written this manifest.
    pub leaders: Vec<LeaderRecord>,
    pub written_ms: u64,
    /// The index after the last log entry that this leader had applied.
    pub next_index: u64,
    /// The archives that are on at this destination, each with a version that it must have.
    pub archived: BTreeMap<DatabaseId, u64>,
    /// Ordered by id.
    pub databases: Vec<ManifestEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ancestor {
    pub cluster: String,
    /// Time at which its successor first led.
    pub until_ms: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestEntry {
    pub id: DatabaseId,
    /// Its last name.
    pub name: String,
    /// The names that it had before, the oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_names: Vec<String>,
    /// `None` if neither the cluster's records nor its log show it.
    pub origin: Option<DatabaseOrigin>,
    /// For a restored database: the original that it descends from, as `CLUSTER-ID`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lineage: Option<String>,
    /// True for a database without an archive here that has never had a commit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_empty: bool,
    /// True while its only commits are the migrations that nodes run at startup (the schema gate).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unwritten: bool,
    /// The last time at which it did not exist yet, or 0.
    pub since_ms: u64,
    /// The first time at which it was found dropped or replaced.
    pub until_ms: Option<u64>,
    /// Retention of its archive at this destination; the last one if the archive is off.
    pub keep_ms: Option<u64>,
}

impl ManifestEntry {
    /// False if the database has certainly had other names only.
    pub(super) fn may_have_had_name(&self, name: &str) -> bool {
        self.has_had_name(name) || self.earlier_names.len() >= EARLIER_NAMES_MAX
    }

    pub(super) fn has_had_name(&self, name: &str) -> bool {
        self.name == name || self.earlier_names.iter().any(|it| it == name)
    }

    fn add_earlier_name(&mut self, name: String) {
        if self.has_had_name(&name) {
            return;
        }
        if self.earlier_names.len() >= EARLIER_NAMES_MAX {
            self.earlier_names.remove(0);
        }
        self.earlier_names.push(name);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DatabaseOrigin {
    /// It began empty. Any client may have done that, just by opening the name.
    Created,
    /// An import or a restore has made it, so an operator meant it to have this name.
    Imported,
    /// It began as a copy of another database.
    Copied,
}

impl DatabaseOrigin {
    /// True if an operator has chosen its name and content. A client's mere open does not.
    pub fn is_deliberate(self) -> bool {
        self != DatabaseOrigin::Created
    }
}

/// One member's time as the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderRecord {
    pub token: u64,
    /// The leaders before it have made only the log entries below this index.
    pub first_index: u64,
    pub since_ms: u64,
}

impl LeaderRecord {
    /// Returns the token of the runs that `ArchiveRun::begin` makes with `random`.
    pub fn token_for(random: u64) -> u64 {
        random >> (64 - RANDOM_BITS)
    }
}

impl Manifest {
    pub fn new(cluster: &str) -> Manifest {
        Manifest { format: FORMAT, cluster: cluster.to_owned(), ..Manifest::default() }
    }

    pub fn database(&self, id: DatabaseId) -> Option<&ManifestEntry> {
        let at = self.databases.binary_search_by_key(&id, |it| it.id).ok()?;
        self.databases.get(at)
    }

    /// Returns the databases that were not dropped or replaced.
    pub fn living(&self) -> impl Iterator<Item = &ManifestEntry> {
        self.databases.iter().filter(|it| it.until_ms.is_none())
    }

    /// Returns the token of the leader that wrote this manifest.
    pub fn token(&self) -> u64 {
        self.leaders.last().map_or(0, |it| it.token)
    }

    pub(crate) fn has_leader(&self, token: u64) -> bool {
        self.leaders.iter().any(|it| it.token == token)
    }

    pub(crate) fn leader_after(&self, token: u64) -> Option<&LeaderRecord> {
        self.leaders.iter().skip_while(|it| it.token != token).nth(1)
    }

    /// True when a later leader wrote this manifest, and its log has all entries of `earlier`.
    pub(crate) fn succeeds(&self, earlier: &Manifest) -> bool {
        let next = self.leader_after(earlier.token());
        next.is_some_and(|next| earlier.next_index <= next.first_index)
    }

    /// True when this manifest is of another copy than the one that `token` leads now.
    /// `all` are the cluster's manifests at one destination.
    pub fn is_of_other_copy(&self, token: u64, all: &[Manifest]) -> bool {
        self.token() != token && all.iter().all(|other| !other.succeeds(self))
    }

    pub fn descends_from(&self, cluster: &str) -> bool {
        self.recovered_from.iter().any(|it| it.cluster == cluster)
    }

    /// True when this unnamed cluster may have replaced `named`, which is called `name`. It began
    /// after `named` had ended, or it began later and has a restored database of the same name.
    pub(super) fn may_have_replaced(&self, name: &str, named: &Manifest) -> bool {
        if self.name.is_some() || named.name.as_deref() != Some(name) {
            return false;
        }

        let since_ms = |manifest: &Manifest| manifest.leaders.first().map_or(0, |it| it.since_ms);
        let is_restored = |own: &ManifestEntry| {
            own.origin == Some(DatabaseOrigin::Imported)
                && named.databases.iter().any(|it| it.name == own.name)
        };
        let has_later_restore =
            since_ms(self) > since_ms(named) && self.databases.iter().any(is_restored);
        since_ms(self) > named.written_ms || has_later_restore
    }

    /// Updates the list to the databases that are `present`, and marks the others as dropped.
    /// Returns the ids that are new, in their order.
    pub fn observe(
        &mut self,
        mut present: BTreeMap<DatabaseId, String>,
        now_ms: u64,
    ) -> Vec<DatabaseId> {
        for known in &mut self.databases {
            match present.remove(&known.id) {
                Some(name) => {
                    let before = std::mem::replace(&mut known.name, name);
                    known.add_earlier_name(before);
                }
                None => known.until_ms = known.until_ms.or(Some(now_ms)),
            }
        }

        let new = present.keys().copied().collect();
        let since_ms = self.written_ms.min(now_ms);
        for (id, name) in present {
            self.databases.push(ManifestEntry { id, name, since_ms, ..ManifestEntry::default() });
        }
        self.written_ms = now_ms;
        self.sort_and_prune();
        new
    }

    /// Removes what may have happened since `leader` began.
    pub(super) fn forget_from(&mut self, leader: &LeaderRecord) {
        self.databases.retain(|it| it.id < leader.first_index);
        for known in &mut self.databases {
            known.until_ms.take_if(|ms| *ms >= leader.since_ms);
        }
        self.archived.clear();
        self.written_ms = 0;
    }

    /// Returns the closest manifest of `stored`, cut back to any fork from this one.
    fn nearest_in(&self, stored: &[Manifest]) -> Option<Manifest> {
        let last_shared =
            |other: &Manifest| self.leaders.iter().rposition(|it| other.has_leader(it.token));
        let is_own = |other: &Manifest| other.token() == self.token() || self.succeeds(other);
        let nearest = stored.iter().max_by_key(|it| (last_shared(it), is_own(it)))?;
        let mut manifest = nearest.clone();
        if !is_own(nearest) {
            let token = self.leaders[last_shared(nearest)?].token;
            for next in [self, nearest].into_iter().filter_map(|it| it.leader_after(token)) {
                manifest.forget_from(next);
            }
        }
        Some(manifest)
    }

    /// Merges an earlier leader's manifest into the current leader's.
    fn inherit(&mut self, stored: Manifest) {
        for (id, version) in &mut self.archived {
            *version = stored.archived.get(id).copied().unwrap_or(0).max(*version);
        }
        for known in &mut self.databases {
            match stored.database(known.id) {
                Some(earlier) => {
                    known.origin = known.origin.or(earlier.origin);
                    known.lineage = known.lineage.take().or_else(|| earlier.lineage.clone());
                    known.keep_ms = known.keep_ms.or(earlier.keep_ms);
                    known.since_ms = earlier.since_ms;
                    let own =
                        std::mem::replace(&mut known.earlier_names, earlier.earlier_names.clone());
                    for name in [earlier.name.clone()].into_iter().chain(own) {
                        known.add_earlier_name(name);
                    }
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
            // The database may have been written to just before a drop that no leader saw.
            earlier.is_empty &= earlier.until_ms.is_some();
            earlier.until_ms = earlier.until_ms.or(Some(self.written_ms));
        }
        self.databases.append(&mut dropped);
        self.sort_and_prune();
    }

    fn sort_and_prune(&mut self) {
        self.databases.sort_by_key(|it| it.id);
        let dropped = self.databases.iter().filter(|it| it.until_ms.is_some()).count();
        let mut surplus = dropped.saturating_sub(DROPPED_MAX);
        self.databases.retain(|it| {
            let is_forgotten = surplus > 0 && it.until_ms.is_some();
            surplus -= usize::from(is_forgotten);
            !is_forgotten
        });
    }

    fn file_name(cluster: &str, token: u64) -> String {
        format!("{cluster}-{token:05x}{SUFFIX}")
    }

    /// Returns the cluster and the token in the name of a manifest's file.
    pub(super) fn parse_name(name: &str) -> Option<(&str, u64)> {
        let (cluster, token) = name.strip_suffix(SUFFIX)?.split_once('-')?;
        let token = u64::from_str_radix(token, 16).ok()?;
        cluster.bytes().all(|byte| byte.is_ascii_hexdigit()).then_some((cluster, token))
    }

    /// Returns `None` if the next leader has removed the file since the listing.
    pub(super) async fn read_file(
        root: &StoragePath,
        name: &str,
        bytes: u64,
    ) -> Result<Option<Manifest>> {
        let file = root.join(name);
        let damaged = || format!("{file} is damaged");
        let mut bytes = bytes;
        let mut reads = 0;
        let (json, format) = loop {
            ensure!(bytes <= BYTES_MAX, damaged());
            let read = async {
                let json = file.read(0..bytes).await?;
                let format = format_of(&json).with_context(damaged)?;
                anyhow::Ok((json, format))
            };
            let error = match read.await {
                Ok(read) => break read,
                Err(error) => error,
            };

            // Its leader may have replaced it with a file of another size.
            reads += 1;
            match file.size().await? {
                None => return Ok(None),
                Some(size) if size != bytes && reads < READS_MAX => bytes = size,
                Some(_) => return Err(error),
            }
        };

        ensure!(format <= FORMAT, "{file} has format {format}, of a newer version of quire");
        let manifest: Manifest = serde_json::from_slice(&json).with_context(damaged)?;
        let is_ordered = manifest.databases.is_sorted_by_key(|it| it.id);
        ensure!(
            Manifest::file_name(&manifest.cluster, manifest.token()) == name && is_ordered,
            damaged()
        );
        Ok(Some(manifest))
    }

    /// Returns the manifests of the cluster's leaders, and the tokens of the damaged files.
    async fn read_with_damaged(
        archive: &StoragePath,
        cluster: &str,
    ) -> Result<(Vec<Manifest>, Vec<u64>)> {
        let root = root_of(archive);
        let mut all = Vec::new();
        let mut damaged = Vec::new();
        for entry in root.list().await? {
            let own = Manifest::parse_name(&entry.name).filter(|(of, _)| *of == cluster);
            let Some(((_, token), bytes)) = own.zip(entry.bytes) else { continue };
            match Manifest::read_file(&root, &entry.name, bytes).await {
                Ok(manifest) => all.extend(manifest),
                Err(error) if error.is::<DestinationError>() => return Err(error),
                Err(error) => {
                    tracing::warn!(target: "quire::backup::history", %error, "an archive is damaged");
                    damaged.push(token);
                }
            }
        }
        Ok((all, damaged))
    }

    /// Returns the readable manifests that the leaders of `cluster` have left at the destination.
    pub async fn read_all(archive: &StoragePath, cluster: &str) -> Result<Vec<Manifest>> {
        Ok(Manifest::read_with_damaged(archive, cluster).await?.0)
    }

    /// Writes the manifest, with the databases that the destination knows from earlier leaders.
    /// Then it removes the files of those leaders. Returns the manifests of the other copies.
    pub async fn publish(mut self, archive: &StoragePath) -> Result<Vec<Manifest>> {
        let (stored, mut damaged) = Manifest::read_with_damaged(archive, &self.cluster).await?;
        if let Some(nearest) = self.nearest_in(&stored) {
            self.inherit(nearest);
        }
        let file = |token| root_of(archive).join(&Manifest::file_name(&self.cluster, token));
        file(self.token()).put(serde_json::to_vec(&self)?).await?;

        // The new file has all that those of earlier leaders had, so they can go. The files of
        // other copies stay, because they show the fork.
        let (earlier, mut others): (Vec<Manifest>, Vec<Manifest>) =
            stored.into_iter().partition(|it| self.succeeds(it));
        damaged.retain(|token| self.leader_after(*token).is_some());
        damaged.extend(earlier.iter().map(Manifest::token));
        for token in damaged {
            // A file that stays, as in a bucket that forbids removals, misleads no reader.
            let _ = file(token).remove().await;
        }

        // A deposed leader finds the file of its successor.
        others.retain(|it| it.token() != self.token() && !it.succeeds(&self));
        Ok(others)
    }
}
