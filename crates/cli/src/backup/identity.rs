//! What a restore must know about the running cluster.

use anyhow::Result;
use serde::Deserialize;

use crate::api::Api;
use quire_backup::history::Predecessor;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Identity {
    /// The id under which archives and backups know the cluster.
    pub cluster: String,
    pub name: Option<String>,
    pub recovered_from: Vec<String>,
    pub restored_from: Vec<Predecessor>,
    /// These two are of the database that the request has named.
    pub is_imported: Option<bool>,
    pub lineage: Option<String>,
    /// True when a user was once removed, or a token revoked.
    pub has_revoked: bool,
}

impl Identity {
    pub(crate) async fn read(api: &Api) -> Result<Identity> {
        api.get_as("/cluster/name").await
    }

    /// True when the running cluster is `cluster`, or was recovered from it.
    pub(crate) fn continues(&self, cluster: &str) -> bool {
        self.cluster == cluster || self.recovered_from.iter().any(|it| it == cluster)
    }
}
