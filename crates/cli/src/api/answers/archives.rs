//! Answers about archives.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use quire_backup::bucket::RequestCounts;
use quire_base::DatabaseId;

/// Answer to `GET /archives`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ArchiveList {
    pub archives: Vec<ArchiveStatus>,
    pub rules: Vec<ArchiveRule>,
    pub cluster: Option<String>,
    /// The requests that the leader has sent, by bucket.
    pub requests: BTreeMap<String, RequestCounts>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ArchiveStatus {
    pub database: String,
    pub destination: String,
    pub keep_seconds: u64,
    pub every_seconds: u64,
    /// The last version in the archive. `None` until the archive is known to match the database.
    pub version: Option<u64>,
    /// All commits that are older than this are in the archive.
    pub lag_seconds: f64,
    pub is_dropped: bool,
    /// Times at which the archive resumed after a gap, in milliseconds since 1970.
    pub gaps: Vec<u64>,
    pub error: Option<String>,
    /// The alarm that `quire health` shows for this archive.
    #[serde(rename = "concern")]
    pub alarm: Option<String>,
    /// True when the cluster's current encryption keys suffice to restore the newest version.
    pub has_current_keys: bool,
    /// `id` and `keys` are for the leader's own use, and are not sent.
    #[serde(skip)]
    pub id: DatabaseId,
    #[serde(skip)]
    pub keys: Option<String>,
}

/// A rule without a destination excludes its databases from archiving.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ArchiveRule {
    pub pattern: String,
    pub destination: Option<String>,
    pub keep_seconds: Option<u64>,
    pub every_seconds: u64,
}

/// Answer to a request that turns archives on or off.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ArchiveChange {
    pub warning: Option<String>,
    /// Only with `?keep_history`: the length of the archive's history, if the request was ignored
    /// because it would shorten that history.
    pub kept_seconds: Option<u64>,
}

/// Answer to a `POST` for archives: those that it has brought up to date.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FlushedArchives {
    /// The newest last.
    pub destinations: Vec<String>,
    pub cluster: String,
    /// The ids of their databases.
    pub databases: Vec<DatabaseId>,
}

/// Answer to `GET /encryption`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Encryption {
    /// The public keys for which the members encrypt.
    pub recipients: Vec<String>,
}
