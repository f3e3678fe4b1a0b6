//! Collects the erasures made after a backup or archived version: first from the live databases,
//! then from the archives' newest versions, and last from later backups.
//!
//! *Invariant*: a source that exists and cannot be read is an error.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::Path;

use anyhow::{Result, ensure};
use tokio::sync::{Mutex, OnceCell};

use quire_backup::StoragePath;
use quire_backup::encryption::Identities;
use quire_backup::erasures::{self, ErasureCoverage, LiveDatabase, SavedState};
use quire_backup::history::ArchiveSurvey;
use quire_base::{DatabaseId, DatabaseName, DatabaseSet};
use quire_client::{Client, DriverError};
use quire_events::erasure;

use super::count;
use crate::api::answers::{ClusterIdentity, ListedDatabase};
use crate::api::{Api, UnansweredRequest, unless_refused};
use crate::backup::history::past;
use crate::data::database::ClusterArgs;
use crate::data::readable::ReadHandle;
use crate::data::sets;
use crate::process::note;
use crate::scratch;

/// Caches the listings of the sources, so each is listed once however many databases are restored.
pub(crate) struct ErasureSources<'a> {
    api: Api,
    client: Client,
    keys: &'a Identities,
    /// Holds `None` if the cluster refuses to identify itself, or if the command needs no cluster
    /// and none answers.
    running: OnceCell<Option<LiveCluster>>,
    surveys: Mutex<BTreeMap<String, ArchiveSurvey>>,
}

struct LiveCluster {
    identity: ClusterIdentity,
    databases: Vec<ListedDatabase>,
}

/// The backup or archived version to restore, and where it was found.
pub(crate) struct LocatedState {
    pub state: SavedState,
    /// The destination with the backups or archives, unless only the running cluster has named it.
    pub destination: Option<StoragePath>,
}

impl<'a> ErasureSources<'a> {
    pub(crate) fn new(cluster: &ClusterArgs, keys: &'a Identities) -> Result<ErasureSources<'a>> {
        let api = cluster.api();
        let client = cluster.client_no_create()?;
        Ok(ErasureSources {
            api,
            client,
            keys,
            running: OnceCell::new(),
            surveys: Mutex::default(),
        })
    }

    /// Repeats the later erasures in a temporary file with the state `found`.
    pub(crate) async fn repeat_in(&self, file: &Path, found: &LocatedState) -> Result<()> {
        // A file with a damaged schema shows no keys either, and must still come back.
        if !erasures::has_key_table(file).unwrap_or(false) {
            return Ok(());
        }
        let running = async || match self.read_running().await {
            Err(error) if error.is::<UnansweredRequest>() && found.destination.is_some() => {
                Ok(None)
            }
            read => read,
        };
        self.running.get_or_try_init(running).await?;

        let mut subjects = Vec::new();
        self.read(found, None, &mut subjects).await?;
        subjects.sort();
        subjects.dedup();
        if !subjects.is_empty() {
            erasures::erase_in(file, &subjects)?;
            note(format_args!("note: repeated {} of {}", count(&subjects), found.state.name));
        }
        Ok(())
    }

    /// Adds the later erasures to `subjects`, apart from those of the database `replaced`, which
    /// the caller has. Returns true if none can be missing.
    pub(super) async fn read(
        &self,
        LocatedState { state, destination }: &LocatedState,
        replaced: Option<DatabaseId>,
        subjects: &mut Vec<String>,
    ) -> Result<bool> {
        let running = self.running.get_or_try_init(|| self.read_running()).await?;
        let mut read = Vec::from_iter(replaced);
        let mut destinations = Vec::from_iter(destination.clone());
        let mut own = "";
        let mut own_destinations = Vec::new();
        if let Some(running) = running {
            if self.read_live(running, state, &mut read, subjects).await? {
                return Ok(true);
            }
            own = &running.identity.cluster;
            let name = DatabaseName::new(&state.name)?;
            own_destinations = past::flushed_destinations(&self.api, &name, &read).await?;
            destinations.extend(own_destinations.iter().cloned());
        }
        destinations.sort_by_key(StoragePath::to_string);
        destinations.dedup_by_key(|it| it.to_string());

        let scratch = (self.keys, &*scratch::directory());
        let mut is_complete = false;
        let mut surveys = self.surveys.lock().await;
        for destination in &destinations {
            let survey = match surveys.entry(destination.to_string()) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(new) => new.insert(ArchiveSurvey::read(destination, None).await?),
            };
            ensure!(
                own_destinations.iter().all(|it| it.to_string() != destination.to_string())
                    || survey.timelines.iter().any(|it| it.cluster() == own),
                "the cluster archives {} to {destination}, but this machine does not see those files",
                state.name
            );
            is_complete |= state.read_archived(survey, (own, &read), scratch, subjects).await?;
        }
        if let Some(destination) = destination {
            state.read_backed_up(destination, scratch, subjects).await?;
        }
        Ok(is_complete)
    }

    async fn read_running(&self) -> Result<Option<LiveCluster>> {
        let Some(identity) = unless_refused(ClusterIdentity::read(&self.api).await)? else {
            return Ok(None);
        };
        let listed = unless_refused(sets::list(&self.api, &DatabaseSet::all()).await)?;
        Ok(Some(LiveCluster { identity, databases: listed.unwrap_or_default() }))
    }

    /// Adds the subjects of the databases that descend from `state`, and their ids to `read`.
    /// Returns true if one of them knows all erasures.
    async fn read_live(
        &self,
        running: &LiveCluster,
        state: &SavedState,
        read: &mut Vec<DatabaseId>,
        subjects: &mut Vec<String>,
    ) -> Result<bool> {
        let mut is_complete = false;
        for ListedDatabase { name, id, import, .. } in &running.databases {
            let is_imported = import.as_ref().is_some_and(|it| !it.is_copy);
            let lineage = import.as_ref().and_then(|it| it.lineage.as_deref());
            let live = LiveDatabase { name, id: *id, is_imported, lineage };
            let knowledge = state.coverage_in(&live, |cluster| running.identity.continues(cluster));
            if knowledge == ErasureCoverage::Nothing {
                continue;
            }
            if !read.contains(id) && self.read_database(name, *id, subjects).await? {
                read.push(*id);
            }
            is_complete |= knowledge == ErasureCoverage::All && read.contains(id);
        }
        Ok(is_complete)
    }

    /// Returns false if the database is damaged, or was renamed or dropped since the listing.
    async fn read_database(
        &self,
        name: &str,
        id: DatabaseId,
        subjects: &mut Vec<String>,
    ) -> Result<bool> {
        let mut found = Vec::new();
        let read = async {
            let readable = ReadHandle::open(&self.client, name, None).await?;
            anyhow::Ok(erasure::read_all(&*readable.db, &mut found).await?)
        };
        let read = read.await;
        match self.client.digest(name, false).await {
            Ok(digest) if digest.database == id => {}
            Ok(_) | Err(DriverError::Sqlite { .. }) => return Ok(false),
            Err(error) => return Err(error.into()),
        }
        subjects.extend(found);
        match read {
            Err(error) if erasures::is_damage(&error.to_string()) => Ok(false),
            read => read.map(|()| true),
        }
    }
}
