//! Answers about databases.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use quire_base::{DatabaseId, NodeId};

/// Answer to `GET /db`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DatabaseNames {
    pub databases: Vec<String>,
}

/// Answer to `GET /db` for one page.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DatabasePage {
    pub databases: Vec<String>,
    pub details: Vec<ListedDatabase>,
    pub next: Option<String>,
    /// Number of further databases that the cluster allows. Only an admin gets it.
    pub room: Option<usize>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ListedDatabase {
    pub name: String,
    pub id: DatabaseId,
    pub version: u64,
    pub pages: u64,
    pub bytes: u64,
    /// Set if an import, a copy or a restore has made the database.
    pub import: Option<ImportOrigin>,
    /// True if the leader can prove that no client has written to it.
    #[serde(default)]
    pub is_unwritten: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportOrigin {
    pub is_copy: bool,
    /// For a restore: the restore command's description of the backup or archived version.
    pub source: Option<String>,
    /// For a restore: the original database, before any restores, as `CLUSTER-ID`.
    pub lineage: Option<String>,
}

/// Answer to an upload or a copy.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ImportSummary {
    pub bytes: u64,
    /// For a copy: the version of its source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// Number of the erasures that were repeated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub erasures: Option<usize>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unrepeated_erasures: Vec<String>,
}

impl ImportSummary {
    pub fn warn(&mut self, warning: String) {
        self.warning = Some(match self.warning.take() {
            Some(earlier) => format!("{earlier}; {warning}"),
            None => warning,
        });
    }
}

/// Answer to `GET /db/NAME/settings`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SettingsInfo {
    pub concurrent: bool,
    pub changes: bool,
    pub reads: String,
    pub replicas: bool,
}

/// Answer to `GET /db/NAME/supervised`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SupervisionInfo {
    pub is_on: bool,
    /// The machine that holds the lease, and so runs the program.
    pub primary: Option<String>,
    /// Unix time at which it took the lease.
    pub since_ms: Option<u64>,
    /// The machines that have a copy, and wait for the lease.
    pub standbys: Vec<String>,
    pub alert: Option<String>,
}

/// Answer to `GET /db/NAME/lease-reads`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DefaultReadLevel {
    pub level: String,
}

/// Answer to `PUT /db/NAME/changes`. The answer to `DELETE` has no limits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ChangeLimits {
    pub keep_bytes: Option<u64>,
    pub keep_seconds: Option<u64>,
}

/// Answer to `GET /db/NAME/restored-logs`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RestoredLogs {
    pub logs: Vec<RestoredLog>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RestoredLog {
    pub kind: String,
    pub name: String,
    pub restored_head: String,
    pub resume_after: Option<String>,
}

/// Answer to `GET /db/NAME/statements`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StatementList {
    pub node: NodeId,
    pub statements: Vec<StatementTotals>,
}

/// The sums of all calls of one statement.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StatementTotals {
    pub statement: String,
    /// Unix time of the first call that is counted here, in seconds.
    pub since: u64,
    pub calls: u64,
    pub errors: u64,
    #[serde(rename = "seconds", with = "seconds")]
    pub time: Duration,
    pub rows_returned: u64,
    pub rows_changed: u64,
    pub full_scans: u64,
    pub slot_waits: u64,
    #[serde(rename = "slot_wait_seconds", with = "seconds")]
    pub slot_wait: Duration,
    pub conflicts: u64,
}

mod seconds {
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    use super::Duration;

    pub(super) fn serialize<S: Serializer>(time: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_f64(time.as_secs_f64())
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Duration, D::Error> {
        Duration::try_from_secs_f64(f64::deserialize(from)?).map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node before 0.17 lists only names. Its databases must not seem to be gone.
    #[test]
    fn a_page_without_details_is_no_empty_page() {
        assert!(serde_json::from_str::<DatabasePage>(r#"{"databases": ["shop"]}"#).is_err());
    }
}
