//! What a restore must know about the running cluster.

use anyhow::Result;
use serde::Deserialize;

use crate::api::{Api, unless_refused};
use quire_backup::history::Predecessor;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Identity {
    /// The id under which archives and backups know the cluster.
    pub cluster: String,
    pub name: Option<String>,
    pub recovered_from: Vec<String>,
    /// `None` if the leader is older than 0.17, and records no restores.
    pub restored_from: Option<Vec<Predecessor>>,
    /// These two are of the database that the request has named.
    pub is_imported: Option<bool>,
    pub lineage: Option<String>,
    /// True when a user was once removed, or a token revoked.
    pub has_revoked: bool,
}

impl Identity {
    pub(crate) async fn read(api: &Api) -> Result<Identity> {
        let answer = match unless_refused(api.get("/cluster/name").await)? {
            Some(answer) => answer,
            // A node of 0.15 tells only the id.
            None => api.get("/cluster").await?,
        };
        Ok(serde_json::from_value(answer)?)
    }

    /// True when the running cluster is `cluster`, or was recovered from it.
    pub(crate) fn continues(&self, cluster: &str) -> bool {
        self.cluster == cluster || self.recovered_from.iter().any(|it| it == cluster)
    }
}
