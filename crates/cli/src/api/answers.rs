//! The answers of the HTTP routes, with the fields that commands read.
//!
//! *Invariant*: unknown fields are ignored, and missing fields get their default. So a command
//! works with older and newer nodes. A field that a node may set to null is an `Option`.

use std::collections::BTreeMap;

use serde::Deserialize;

/// Answer to `GET /cluster`: the cluster as one member sees it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ClusterState {
    /// Id of the member that has answered.
    pub node: u64,
    pub cluster: Option<String>,
    pub term: u64,
    /// `None` while the member knows no leader.
    pub leader: Option<u64>,
    pub members: Vec<Member>,
    /// Reason why the member cannot serve clients.
    pub trouble: Option<String>,
    pub warnings: Vec<String>,
    /// The leader's warning about members that do not answer.
    pub unreachable: Option<String>,
    pub roles: RoleTargets,
}

impl ClusterState {
    /// True when the member that has answered is the leader.
    pub(crate) fn is_from_leader(&self) -> bool {
        self.leader == Some(self.node)
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Member {
    pub id: u64,
    pub address: String,
    pub role: String,
    /// Number of log entries that the member lacks, if that is known.
    pub lag_entries: Option<u64>,
}

/// The settings by which a leader assigns roles.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct RoleTargets {
    pub automatic: bool,
    pub voters: usize,
    pub standbys: usize,
}

/// Answer to `GET /cluster/name`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ClusterName {
    /// Id of the cluster.
    pub cluster: Option<String>,
    pub name: Option<String>,
}

/// Answer to `DELETE /cluster/loss`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ClearedLoss {
    /// Ids of the members that the report of lost writes has named.
    pub cleared: Vec<u64>,
}

/// Answer to `POST /invitations`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Invitation {
    pub invitation: String,
}

/// Answer to `GET /slow`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct SlowStatements {
    pub statements: Vec<SlowStatement>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct SlowStatement {
    /// Unix time of the statement's end, in seconds.
    pub at: Option<u64>,
    pub database: String,
    pub seconds: f64,
    pub statement: String,
}

/// Answer to `GET /db`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Databases {
    pub databases: Vec<String>,
}

/// Answer to `PUT /db/NAME/changes`. The answer to `DELETE` has no limits.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct KeptChanges {
    pub keep_seconds: Option<u64>,
    pub keep_bytes: Option<u64>,
}

/// Answer to `GET /db` for one page.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct DatabasePage {
    pub databases: Vec<String>,
    pub details: Vec<Listed>,
    pub next: Option<String>,
    /// Number of further databases that the cluster allows. Only an admin gets it.
    pub room: Option<usize>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Listed {
    pub name: String,
    pub id: u64,
    pub version: u64,
    pub pages: u64,
    /// Set if an import, a copy or a restore has made the database.
    pub import: Option<Import>,
    /// True if the leader can prove that no client has written to it.
    pub is_unwritten: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Import {
    pub is_copy: bool,
    /// These two are `None` unless a restore has made the database.
    pub source: Option<String>,
    pub lineage: Option<String>,
}

/// Answer to `POST /db/NAME/copy`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Copied {
    pub bytes: u64,
    pub version: u64,
}

/// Answer to `GET /users`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Users {
    /// `open` if access control is off, and `users` if it is on.
    pub access: String,
    pub users: Vec<User>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct User {
    pub name: String,
    pub has_password: bool,
    /// Role by database. `*` stands for all databases.
    pub roles: BTreeMap<String, String>,
    pub tokens: Vec<Token>,
}

/// A token's id and limits.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Token {
    pub id: String,
    pub database: Option<String>,
    pub role: Option<String>,
    /// Unix time, in seconds.
    pub expires: Option<i64>,
}

/// Answer to `POST /users/NAME/tokens`, `PUT /access` and `PUT /accounts`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct AccessChange {
    /// The new token, if the request has made one.
    pub token: Option<String>,
    pub warning: Option<String>,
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
            "trouble": "it knows no leader", "warnings": [], "access": "open", "authorities": [],
        });

        let cluster = ClusterState::deserialize(&answer).unwrap();

        assert!(!cluster.is_from_leader());
        assert!(!cluster.roles.automatic && cluster.unreachable.is_none());
        assert_eq!(cluster.members[0].lag_entries, None);
    }
}
