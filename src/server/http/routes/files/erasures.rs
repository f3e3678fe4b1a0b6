//! An *erasure* overwrites the key that encrypts the events of one person. An upload may be older
//! than an erasure, and still have that key. This file repeats such erasures after the upload.
//!
//! *Invariant*: an erasure that was read is either repeated, or listed in the answer. A missing or
//! damaged database stops no upload, which may be the cure for it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};

use crate::backup::history;
use crate::member::{Member, archives, cluster_info, origins};
use quire_backup::erasures::{
    ErasureCoverage, LiveDatabase, SavedState, is_damage, shows_key_table,
};
use quire_backup::owner::cluster_name;
use quire_base::{DatabaseId, Freshness};
use quire_client::Client;
use quire_events::db::Cluster;
use quire_events::erasure;

use super::ImportSummary;

/// Time limit for the check for keys, which only decides whether to warn.
const PROBE_MAX: Duration = Duration::from_secs(10);

pub(super) struct UploadErasures {
    client: Client,
    name: String,
    replaces: bool,
    state: SavedState,
    /// True once the uploaded pages have contained the table of encryption keys.
    has_key_table: bool,
    subjects: Vec<String>,
    /// Why `subjects` may be incomplete.
    why_incomplete: Option<String>,
}

impl UploadErasures {
    pub(super) fn new(
        client: Client,
        name: String,
        replaces: bool,
        state: SavedState,
    ) -> UploadErasures {
        let (subjects, why_incomplete) = (Vec::new(), None);
        UploadErasures {
            client,
            name,
            replaces,
            state,
            has_key_table: false,
            subjects,
            why_incomplete,
        }
    }

    pub(super) fn inspect(&mut self, pages: &[u8]) {
        self.has_key_table = self.has_key_table || shows_key_table(pages);
    }

    /// Collects the erasures after the last page. Fails if some exist, and cannot be read.
    pub(super) async fn collect(&mut self, member: &Arc<Member>) -> Result<()> {
        let read = self.read(member).await;
        self.subjects.sort();
        self.subjects.dedup();
        read.map_err(|error| {
            anyhow!(
                "cannot read the erasures of {} ({error:#}): try again, or use ?no_erasures, with \
                 which erased keys may work again",
                self.state.name
            )
        })
    }

    async fn read(&mut self, member: &Arc<Member>) -> Result<()> {
        if !self.replaces && !self.has_key_table {
            return Ok(());
        }
        member.check_level(Freshness::default()).await?;
        let mut clusters = Vec::from_iter(cluster_name(member.network().cluster()));
        clusters.extend(cluster_info::recovered_from(member).await?);
        let is_own = |cluster: &str| clusters.iter().any(|it| it == cluster);
        let imports = origins::from_id(member, 0).await?;

        // First ask the live databases: the replaced one, and those that may know later erasures.
        let mut read: Vec<DatabaseId> = Vec::new();
        let mut is_complete = false;
        self.why_incomplete = self.replaces.then(|| "it was missing".to_owned());
        for store in member.catalog().all().into_iter().filter(|it| !it.name().is_hidden()) {
            let (name, id) = (store.name(), store.id());
            let is_imported = imports.get(&id).is_some_and(|it| !it.is_copy);
            let lineage = imports.get(&id).and_then(|it| it.lineage.as_deref());
            let live = LiveDatabase { name: name.as_str(), id, is_imported, lineage };
            let knowledge = self.state.coverage_in(&live, is_own);
            let is_replaced = self.replaces && live.name == self.name;
            if !is_replaced && (knowledge == ErasureCoverage::Nothing || !self.has_key_table) {
                continue;
            }

            let database = Cluster::new(self.client.database(live.name));
            let damage = match erasure::read_all(&database, &mut self.subjects).await {
                Ok(()) => None,
                Err(error) if is_damage(&error.to_string()) => Some(error.to_string()),
                Err(error) => return Err(error.into()),
            };
            if damage.is_none() {
                read.push(id);
                is_complete |= knowledge == ErasureCoverage::All;
            }
            if is_replaced {
                self.why_incomplete = damage;
            }
        }

        // If none of them knows all erasures, ask the archives of the databases that were not read.
        let id = self.state.id_in(is_own);
        let mut archived = archives::list(member).await?;
        archived.retain(|it| it.database == self.state.name || Some(it.id) == id);
        archived.retain(|it| !read.contains(&it.id));
        if self.has_key_table && !is_complete && !archived.is_empty() {
            let subjects;
            (subjects, is_complete) =
                history::erasures::read(member, self.state.clone(), archived, read).await?;
            self.subjects.extend(subjects);
        }
        self.why_incomplete.take_if(|_| is_complete || !self.has_key_table);
        Ok(())
    }

    /// Erases the keys of `subjects` in the uploaded database, and reports the result in `answer`.
    pub(super) async fn repeat(self, answer: &mut ImportSummary) {
        let name = &self.name;
        if let Some(why) = &self.why_incomplete
            && self.may_have_keys().await
        {
            answer.warn(format!(
                "the erasures of the earlier {name} are unknown ({why}), so erased keys may work \
                 again: give a saved list to `quire erasures repeat`"
            ));
        }
        if self.subjects.is_empty() {
            return;
        }

        let database = Cluster::new(self.client.database(name));
        let why = match erasure::repeat(&database, &self.subjects).await {
            Ok(true) => {
                answer.erasures = Some(self.subjects.len());
                return;
            }
            Ok(false) => format!("{name} has no table ev_key now"),
            Err(error) => error.to_string(),
        };
        answer.warn(format!(
            "the erasures were not repeated ({why}), so erased keys may work again: keep \
             unrepeated_erasures for `quire erasures repeat`"
        ));
        answer.unrepeated_erasures = self.subjects;
    }

    async fn may_have_keys(&self) -> bool {
        let database = Cluster::new(self.client.database(&self.name).timeout(PROBE_MAX));
        erasure::has_keys(&database).await.unwrap_or(true)
    }
}
