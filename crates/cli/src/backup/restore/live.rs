//! Compares an archive with the running cluster that has written it.
//!
//! *Invariant*: no database is set back to the end of its own archive while it has later commits.
//! That end is older than the operator has asked for, as after an outage, or in a copy of the place.

use std::collections::BTreeMap;

use anyhow::Result;

use quire_backup::history::Line;
use quire_base::DatabaseId;
use quire_client::Client;

use crate::api::Api;

/// The databases of the running cluster, by id.
#[derive(Default)]
pub(super) struct Live(BTreeMap<DatabaseId, LiveDatabase>);

struct LiveDatabase {
    name: String,
    version: u64,
}

impl Live {
    /// Reads `names`, or all databases. Returns none unless the running cluster is `cluster`.
    pub(super) async fn read(
        api: &Api,
        client: &Client,
        cluster: &str,
        names: Option<Vec<String>>,
    ) -> Result<Live> {
        let mut live = Live::default();
        if api.get("/cluster").await.unwrap_or_default()["cluster"] != cluster {
            return Ok(live);
        }

        let names = match names {
            Some(names) => names,
            None => client.databases().await?,
        };
        for name in names {
            // A database that is too damaged to tell its version may be replaced.
            if let Ok(digest) = client.digest(&name, false).await {
                live.0.insert(digest.database, LiveDatabase { name, version: digest.version });
            }
        }
        Ok(live)
    }

    /// Says so if the database of `line` has commits beyond the end of that line.
    pub(super) fn why_ahead_of(&self, line: &Line) -> Option<String> {
        let LiveDatabase { name, version } = self.0.get(&line.id())?;
        let last = line.last_version();
        (*version > last).then(|| {
            format!(
                "this archive lacks the last commits: it ends with version {last}, but {name} has \
                 version {version}"
            )
        })
    }

    /// Returns the names of the databases for which `is_known` fails.
    pub(super) fn unknown(&self, is_known: impl Fn(DatabaseId) -> bool) -> Vec<&str> {
        let unknown = self.0.iter().filter(|(id, _)| !is_known(**id));
        unknown.map(|(_, database)| database.name.as_str()).collect()
    }
}
