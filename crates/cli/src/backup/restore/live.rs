//! Compares an archive with the running cluster that has written it.
//!
//! *Invariant*: no database is set back to the end of its own archive while it has later commits.
//! That end is older than the operator has asked for, as after an outage, or in a copy of the place.

use std::collections::BTreeMap;

use anyhow::Result;

use quire_backup::history::Line;
use quire_base::{DatabaseId, DatabaseName};
use quire_client::Client;

use crate::api::Api;
use crate::backup::history::past::Source;
use crate::backup::identity::Identity;

/// The databases of the running cluster, by id.
#[derive(Default)]
pub(super) struct Live {
    databases: BTreeMap<DatabaseId, LiveDatabase>,
    /// True when the running cluster was recovered from the archived one.
    is_recovered: bool,
}

struct LiveDatabase {
    name: String,
    version: u64,
}

impl Live {
    /// Reads `names`, or all databases. Returns none unless the running cluster is `cluster`, or was
    /// recovered from it.
    pub(super) async fn read(
        api: &Api,
        client: &Client,
        cluster: &str,
        names: Option<Vec<String>>,
    ) -> Result<Live> {
        let Ok(identity) = Identity::read(api).await else { return Ok(Live::default()) };
        if !identity.continues(cluster) {
            return Ok(Live::default());
        }

        let names = match names {
            Some(names) => names,
            None => client.databases().await?,
        };
        let mut databases = BTreeMap::new();
        for name in names {
            // A database that is too damaged to tell its version may be replaced.
            if let Ok(digest) = client.digest(&name, false).await {
                databases.insert(digest.database, LiveDatabase { name, version: digest.version });
            }
        }
        Ok(Live { databases, is_recovered: identity.cluster != cluster })
    }

    /// Says so if the database of `line` has, or may have, commits beyond the end of that line.
    pub(super) async fn why_ahead_of(&self, api: &Api, line: &Line) -> Option<String> {
        let LiveDatabase { name, version } = self.databases.get(&line.id())?;
        let last = line.last_version();
        if !self.is_recovered {
            return (*version > last).then(|| {
                format!(
                    "this archive lacks the last commits: it ends with version {last}, but {name} \
                     has version {version}"
                )
            });
        }

        // A recovery can lose commits, and then use their versions again. So versions prove nothing.
        let is_archived = Source::complete(api, &DatabaseName::new(name).ok()?).await;
        (!is_archived).then(|| {
            format!(
                "this archive ends before the cluster's recovery, with version {last}, and no \
                 archive has what {name} has committed since"
            )
        })
    }

    /// Returns the names of the databases for which `is_known` fails.
    pub(super) fn unknown(&self, is_known: impl Fn(DatabaseId) -> bool) -> Vec<&str> {
        let unknown = self.databases.iter().filter(|(id, _)| !is_known(**id));
        unknown.map(|(_, database)| database.name.as_str()).collect()
    }
}
