//! Records for which database each token and role of an export was given. Tokens and roles refer to
//! a database by its name, and that name may later belong to another customer's database.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use quire_base::DatabaseSet;

use super::accounts::AccountsBody;
use crate::api::answers::{ClusterIdentity, ListedDatabase};
use crate::api::{Api, unless_refused};
use crate::data::sets;

#[derive(Serialize, Deserialize)]
pub(super) struct NameHolders {
    cluster: String,
    /// By the database's name. A lineage, `CLUSTER-ID`, identifies a database across restores. A
    /// recovered cluster has had several ids, so its database has a lineage for each.
    lineages: BTreeMap<String, Vec<String>>,
}

impl NameHolders {
    /// Returns `None` if no database has a token or a role of its own.
    pub(super) async fn read(api: &Api, accounts: &AccountsBody) -> Result<Option<NameHolders>> {
        let (identity, databases) = list_granted(api, &accounts.granted_names()).await?;
        let entry = |it: &ListedDatabase| (it.name.clone(), lineages(&identity, it));
        let lineages = BTreeMap::from_iter(databases.iter().map(entry));
        Ok((!lineages.is_empty()).then_some(NameHolders { cluster: identity.cluster, lineages }))
    }

    /// Returns those of `names` that are known to belong to another database now. A database that
    /// was created or imported in another cluster has no lineage to compare, and is not returned.
    pub(super) async fn reassigned(
        &self,
        api: &Api,
        names: &BTreeSet<&str>,
    ) -> Result<BTreeSet<String>> {
        let (identity, mut databases) = list_granted(api, names).await?;
        databases.retain(|present| {
            let Some(saved) = self.lineages.get(&present.name) else { return false };
            (restored_lineage(present).is_some() || identity.continues(&self.cluster))
                && !lineages(&identity, present).iter().any(|it| saved.contains(it))
        });
        Ok(databases.into_iter().map(|it| it.name).collect())
    }
}

async fn list_granted(
    api: &Api,
    names: &BTreeSet<&str>,
) -> Result<(ClusterIdentity, Vec<ListedDatabase>)> {
    let listed = unless_refused(sets::list(api, &DatabaseSet::all()).await)?;
    let mut databases = listed.unwrap_or_default();
    databases.retain(|it| names.contains(it.name.as_str()));
    Ok((ClusterIdentity::read(api).await?, databases))
}

fn restored_lineage(database: &ListedDatabase) -> Option<&String> {
    database.import.as_ref()?.lineage.as_ref()
}

fn lineages(identity: &ClusterIdentity, database: &ListedDatabase) -> Vec<String> {
    if let Some(lineage) = restored_lineage(database) {
        return vec![lineage.clone()];
    }
    let clusters = identity.recovered_from.iter().chain([&identity.cluster]);
    clusters.map(|cluster| format!("{cluster}-{}", database.id)).collect()
}
