//! Reads the state of the running cluster, the target of the restore.
//!
//! *Invariant*: a cluster that does not answer is an error. A refused request, as for lack of a
//! role, counts as an empty answer.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, anyhow};
use futures::{StreamExt as _, stream};

use quire_base::{DatabaseId, DatabaseSet};
use quire_client::{Client, Database, DriverError};

use super::RestoreRequest;
use super::source::RestoreSource;
use crate::api::answers::{
    AccessMode, ArchiveList, ClusterIdentity, DatabasePage, ListedDatabase, Users,
};
use crate::api::{Api, unless_refused};
use crate::data::database::list_one_by_one;
use crate::data::sets::{self, SetRoles};
use crate::data::upload::UnchangedError;

/// Concurrent requests about single databases.
const REQUESTS_MAX: usize = 8;

/// How the running cluster is related to the saved one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Relation {
    #[default]
    Unrelated,
    Same,
    Recovered,
    /// It has the name of the saved cluster. It may have got that name before its first restore.
    SameName,
}

#[derive(Default)]
pub(super) struct TargetCluster {
    pub identity: ClusterIdentity,
    pub relation: Relation,
    pub databases: BTreeMap<String, TargetDatabase>,
    /// Number of further databases that it allows.
    pub databases_left: Option<usize>,
    /// The database that nodes migrate at startup, before they serve it (the schema gate).
    pub gated: Option<String>,

    pub has_access_control: bool,
    /// The names that have tokens or roles of their own.
    pub granted: BTreeSet<String>,
    pub set_roles: SetRoles,

    /// The names that have an archive, also those of dropped databases.
    pub archived: BTreeSet<String>,
    /// The names whose archives are at the restore's destination, and work.
    pub archived_here: BTreeSet<String>,
    /// These three are read only if encrypted files are restored. For a cluster without keys, the
    /// other two say whether it has any archive or schedule, and which restored names those cover.
    pub has_keys: bool,
    pub makes_backups: bool,
    pub saved_unencrypted: BTreeSet<String>,
}

/// A database of the running cluster.
#[derive(Default)]
pub(super) struct TargetDatabase {
    pub id: DatabaseId,
    pub version: u64,
    pub pages: u64,
    /// Read only if a saved database has its name. `None` too if the database is damaged.
    pub digest: Option<u128>,
    pub is_imported: bool,
    /// True if the leader can prove that no client has written to it.
    pub is_unwritten: bool,
    /// Read only if `--only-missing` keeps it instead of a saved database.
    pub has_rows: Option<bool>,
    /// If a restore has made it: the `restore_key` and the `lineage` of that `SavedVersion`.
    pub restore_key: Option<String>,
    pub lineage: Option<String>,
}

impl TargetDatabase {
    fn of(listed: ListedDatabase) -> (String, TargetDatabase) {
        let ListedDatabase { name, id, version, pages, import, is_unwritten, .. } = listed;
        let is_imported = import.is_some();
        let import = import.unwrap_or_default();
        let present = TargetDatabase {
            id,
            version,
            pages,
            digest: None,
            is_imported,
            is_unwritten,
            has_rows: None,
            restore_key: import.source,
            lineage: import.lineage,
        };
        (name, present)
    }

    /// True if a client has written to it. A restore or a first migration gives version 1.
    pub(super) fn was_written(&self) -> bool {
        self.version > 1 && !self.is_unwritten
    }

    /// True if it has no commit, or only the migrations of the schema gate.
    pub(super) fn has_no_data(&self) -> bool {
        self.is_unwritten && (self.version == 0 || !self.is_imported)
    }
}

async fn list(
    api: &Api,
    client: &Client,
) -> Result<impl Iterator<Item = (String, TargetDatabase)>> {
    let all = DatabaseSet::all();
    let listed = match unless_refused(sets::list(api, &all).await)? {
        Some(listed) => listed,
        None => list_one_by_one(client, &all).await?,
    };
    Ok(listed.into_iter().map(TargetDatabase::of))
}

/// Returns the names of the databases that do not count as missing.
pub(super) async fn written_names(request: &RestoreRequest<'_>) -> Result<BTreeSet<String>> {
    let (api, client) = (request.args.cluster.api(), request.args.cluster.client()?);
    let listed = list(&api, &client).await?;
    Ok(listed.filter(|(_, it)| !it.has_no_data()).map(|(name, _)| name).collect())
}

pub(super) async fn read_identity(api: &Api) -> Result<ClusterIdentity> {
    let identity = unless_refused(ClusterIdentity::read(api).await)
        .map_err(|error| UnchangedError(anyhow!("cannot tell which cluster this is: {error:#}")))?;
    Ok(identity.unwrap_or_default())
}

fn relation_of(own: &ClusterIdentity, source: &RestoreSource) -> Relation {
    if source.cluster.is_empty() {
        Relation::Unrelated
    } else if own.cluster == source.cluster {
        Relation::Same
    } else if own.continues(&source.cluster) {
        Relation::Recovered
    } else if own.name.is_some() && own.name == source.cluster_name {
        Relation::SameName
    } else {
        Relation::Unrelated
    }
}

impl TargetCluster {
    pub(super) async fn read(
        request: &RestoreRequest<'_>,
        source: &RestoreSource,
    ) -> Result<TargetCluster> {
        let api = request.args.cluster.api();
        let client = request.args.cluster.client()?;
        let identity = read_identity(&api).await?;
        let relation = relation_of(&identity, source);
        let mut running = TargetCluster { identity, relation, ..TargetCluster::default() };

        running.read_databases(&api, &client).await?;
        running.read_targets(&api, &client, source).await?;
        running.read_grants(&api).await?;

        let has_ends = source.saved.iter().any(|it| it.end.is_some());
        if relation != Relation::Unrelated && has_ends {
            running.read_archives(&api, request).await?;
        }
        if source.saved.iter().any(|it| it.is_encrypted) {
            unless_refused(running.read_encryption(&api, &client, source).await)?;
        }
        if request.args.only_missing {
            running.look_for_rows(&client, source).await;
        }
        Ok(running)
    }

    pub(super) fn by_id(&self, id: DatabaseId) -> Option<(&str, &TargetDatabase)> {
        let (name, present) = self.databases.iter().find(|(_, it)| it.id == id)?;
        Some((name, present))
    }

    /// True when it has a database with this name, or the archive of a dropped one.
    pub(super) fn knows(&self, name: &str) -> bool {
        self.databases.contains_key(name) || self.archived.contains(name)
    }

    async fn read_databases(&mut self, api: &Api, client: &Client) -> Result<()> {
        self.databases.extend(list(api, client).await?);

        let page: Option<DatabasePage> = unless_refused(api.get_as("/db?limit=1").await)?;
        self.databases_left = page.and_then(|page| page.room);
        let gate = client.schema().await.ok();
        self.gated = gate.and_then(|gate| gate.database.as_str().map(str::to_owned));
        Ok(())
    }

    /// Reads the digest and the origin of the databases whose names the restore wants.
    async fn read_targets(
        &mut self,
        api: &Api,
        client: &Client,
        source: &RestoreSource,
    ) -> Result<()> {
        let wanted: BTreeSet<&str> = source.saved.iter().map(|it| it.name.as_str()).collect();
        let has_same_name = self.relation == Relation::SameName;
        let ask = async |name: &str, present: &mut TargetDatabase| {
            present.digest = match client.digest(name, false).await {
                Ok(digest) => Some(digest.value()),
                Err(DriverError::Sqlite { .. }) => None,
                Err(error) => return Err(error.into()),
            };
            // Only the log records an import under a leader of 0.16.
            if has_same_name && present.version == 1 && !present.is_imported {
                let path = format!("/cluster/name?database_id={}", present.id);
                let answer: Option<ClusterIdentity> = unless_refused(api.get_as(&path).await)?;
                present.is_imported = answer.is_some_and(|it| it.is_imported == Some(true));
            }
            anyhow::Ok(())
        };

        let targets = self.databases.iter_mut().filter(|(name, _)| wanted.contains(name.as_str()));
        let questions: Vec<_> = targets.map(|(name, present)| ask(name, present)).collect();
        let mut answers = stream::iter(questions).buffer_unordered(REQUESTS_MAX);
        while let Some(answer) = answers.next().await {
            answer?;
        }
        Ok(())
    }

    async fn read_grants(&mut self, api: &Api) -> Result<()> {
        let Some(listed): Option<Users> = unless_refused(api.get_as("/users").await)? else {
            return Ok(());
        };
        self.set_roles = SetRoles::of(&listed);
        let Users { access, users } = listed;
        self.has_access_control = access == AccessMode::Users;
        for user in users {
            self.granted.extend(user.roles.into_keys());
            self.granted.extend(user.tokens.into_iter().filter_map(|token| token.database));
        }
        Ok(())
    }

    async fn read_archives(&mut self, api: &Api, request: &RestoreRequest<'_>) -> Result<()> {
        let Some(listed) = unless_refused(ArchiveList::get(api, None).await)? else {
            return Ok(());
        };
        let destinations = BTreeSet::from_iter(listed.archives.iter().map(|it| &*it.destination));
        let here = request.find_own_destination(&destinations).await;

        let mut failing = BTreeSet::new();
        for status in &listed.archives {
            self.archived.insert(status.database.clone());
            if status.error.is_some() {
                failing.insert(&status.database);
            } else if here.contains(status.destination.as_str()) {
                self.archived_here.insert(status.database.clone());
            }
        }
        self.archived_here.retain(|name| !failing.contains(name));
        Ok(())
    }

    async fn read_encryption(
        &mut self,
        api: &Api,
        client: &Client,
        source: &RestoreSource,
    ) -> Result<()> {
        self.has_keys = !api.recipients().await?.is_empty();
        if self.has_keys {
            return Ok(());
        }
        let archives = ArchiveList::get(api, None).await?;
        let schedules = client.schedules().await?;
        let scheduled = schedules.iter().filter_map(|it| it.schedule.database.as_str());
        let archived = archives.archives.iter().map(|it| it.database.as_str());
        let patterns = BTreeSet::from_iter(scheduled.chain(archived));
        self.makes_backups = !patterns.is_empty();

        for name in source.saved.iter().map(|it| it.name.as_str()) {
            let has_pattern = DatabaseSet::patterns_of(name).any(|it| patterns.contains(&*it));
            if has_pattern || archives.rule_for_name(name).is_some() {
                self.saved_unencrypted.insert(name.to_owned());
            }
        }
        Ok(())
    }

    /// Sets `has_rows` for the databases that began empty, and have the name of a saved one.
    async fn look_for_rows(&mut self, client: &Client, source: &RestoreSource) {
        let is_own = self.identity.continues(&source.cluster);
        let saved = source.saved.iter().map(|it| (it.name.as_str(), it.id));
        let unsaved = source.unsaved.iter().map(|it| (it.diagnostic.about.as_str(), it.id));
        let kept = source.kept.iter().map(|(name, id)| (name.as_str(), Some(*id)));
        for (name, id) in saved.chain(unsaved).chain(kept) {
            let Some(present) = self.databases.get_mut(name) else { continue };
            let is_original = is_own && id == Some(present.id);
            if !is_original && !present.is_imported && self.gated.as_deref() != Some(name) {
                present.has_rows = has_rows(&client.database(name)).await.ok();
            }
        }
    }
}

async fn has_rows(database: &Database) -> Result<bool> {
    const QUERIES: &str = "SELECT format('SELECT 1 FROM \"%w\" LIMIT 1', name) FROM pragma_table_list \
        WHERE schema = 'main' AND type = 'table' AND name NOT GLOB 'sqlite_*' \
        AND ltrim(name, '_') NOT GLOB 'quire_*'";
    for query in database.query_as::<String>(QUERIES, ()).await? {
        if !database.query_as::<i64>(&query, ()).await?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}
