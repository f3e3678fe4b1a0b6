//! Answers about the cluster and its members.

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::AccessMode;
use crate::api::Api;
use quire_backup::history::Predecessor;
use quire_base::NodeId;

/// Answer to `GET /cluster`: the cluster as one member sees it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClusterState {
    /// Id of the member that has answered.
    pub node: NodeId,
    pub cluster: Option<String>,
    pub term: u64,
    /// `None` while the member knows no leader.
    pub leader: Option<NodeId>,
    pub members: Vec<MemberSummary>,
    /// Reason why the member cannot serve clients.
    pub trouble: Option<String>,
    pub warnings: Vec<String>,
    /// The leader's warning about members that do not answer.
    pub unreachable: Option<String>,
    pub roles: RoleTargets,
    pub access: AccessMode,
    /// Fingerprints of the CAs that are derived from the cluster's secret.
    pub authorities: Vec<String>,
    pub disk_free_bytes: u64,
}

impl ClusterState {
    /// True when the member that has answered is the leader.
    pub(crate) fn is_from_leader(&self) -> bool {
        self.leader == Some(self.node)
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MemberSummary {
    pub id: NodeId,
    pub address: String,
    pub role: String,
    /// Number of log entries that the member lacks, if that is known.
    pub lag_entries: Option<u64>,
    /// Time since the member's last answer. Only the leader knows it.
    pub answered_seconds: Option<f64>,
}

/// The settings by which a leader assigns roles.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct RoleTargets {
    pub automatic: bool,
    pub voters: usize,
    pub standbys: usize,
}

/// Answer to `GET /cluster/name`. A restore uses it to tell this cluster from others.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClusterIdentity {
    /// The id under which archives and backups know the cluster.
    pub cluster: String,
    pub name: Option<String>,
    pub recovered_from: Vec<String>,
    pub restored_from: Vec<Predecessor>,
    /// Describes the database that the request has named, as does `lineage`.
    pub is_imported: Option<bool>,
    /// For a restored database: the original that it descends from, as `CLUSTER-ID`.
    pub lineage: Option<String>,
    /// True when a user was once removed, or a token revoked.
    pub has_revoked: bool,
}

impl ClusterIdentity {
    pub(crate) async fn read(api: &Api) -> Result<ClusterIdentity> {
        api.get_as("/cluster/name").await
    }

    /// True when the running cluster is `cluster`, or was recovered from it.
    pub(crate) fn continues(&self, cluster: &str) -> bool {
        self.cluster == cluster || self.recovered_from.iter().any(|it| it == cluster)
    }
}

/// Answer to `DELETE /cluster/loss`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClearedLoss {
    /// Ids of the members that the report of lost writes has named.
    pub cleared: Vec<NodeId>,
}

/// Answer to `DELETE /cluster/copy`, which confirms that a cluster from copied data directories has
/// replaced the original.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ConfirmedCopy {
    /// False if there was nothing to confirm.
    pub confirmed: bool,
}

/// Answer to `POST /invitations`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Invitation {
    pub invitation: String,
}

/// Answer to `GET /slow`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SlowStatements {
    pub statements: Vec<SlowStatement>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SlowStatement {
    /// Unix time of the statement's end, in seconds.
    pub at: u64,
    pub database: String,
    pub seconds: f64,
    pub statement: String,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_node_without_a_leader_is_understood() {
        let answer = json!({
            "node": 2, "cluster": null, "term": 7, "leader": null,
            "members": [{
                "id": 2, "address": "a:1", "role": "voter",
                "lag_entries": null, "answered_seconds": null,
            }],
            "trouble": "it knows no leader", "warnings": [], "unreachable": null,
            "roles": { "automatic": true, "voters": 3, "standbys": 3 },
            "access": "open", "authorities": [], "disk_free_bytes": 0, "of_a_later_release": 1,
        });

        let cluster = ClusterState::deserialize(&answer).unwrap();

        assert!(!cluster.is_from_leader());
        assert_eq!(cluster.members[0].lag_entries, None);
    }
}
