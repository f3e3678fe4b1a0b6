//! Compares an archive with the running cluster that has written it, or has gone on from it.
//!
//! *Invariant*: no database is set back to the end of its own archive while it has later commits.
//! That end is older than the operator has asked for, as after an outage, or in a copy of the place.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use quire_backup::history::Line;
use quire_base::{DatabaseId, DatabaseName, DatabaseSet};
use quire_client::wire::code;
use quire_client::{Client, DriverError};

use crate::api::{Api, unless_refused};
use crate::backup::history::past::Source;
use crate::backup::identity::Identity;
use crate::backup::statuses::Archives;
use crate::data::sets;
use crate::process::note;

const DROPPED_SINCE: &str = "that database was dropped or replaced since";

/// Where a restore takes its data from.
pub(super) struct Origin<'a> {
    /// The id of the archived cluster, and its name.
    pub cluster: &'a str,
    pub name: Option<&'a str>,
    /// The place, if the operator has named one.
    pub place: Option<&'a str>,
}

/// What the running cluster is to the archived one.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Relation {
    #[default]
    Stranger,
    Same,
    Recovered,
    /// It has the name of the archived cluster. It may have got that name before its first restore.
    Namesake,
}

/// The databases of the running cluster.
#[derive(Default)]
pub(super) struct Live {
    relation: Relation,
    databases: BTreeMap<DatabaseId, LiveDatabase>,
    /// The names that have an archive, also those of dropped databases.
    archived: BTreeSet<String>,
}

struct LiveDatabase {
    name: String,
    version: u64,
    digest: u128,
    /// Asked only at version 1, where it tells data from the first migration.
    is_imported: bool,
}

impl LiveDatabase {
    /// A restore, or the first migration of an application, gives version 1.
    fn was_written(&self) -> bool {
        self.version > 1
    }
}

async fn relation_to(api: &Api, origin: &Origin<'_>) -> Result<Relation> {
    let Some(own) = unless_refused(Identity::read(api).await)? else {
        return Ok(Relation::Stranger);
    };
    let has_name = origin.name.is_some() && own.name.as_deref() == origin.name;
    Ok(if own.cluster == origin.cluster {
        Relation::Same
    } else if own.continues(origin.cluster) {
        Relation::Recovered
    } else if has_name {
        Relation::Namesake
    } else {
        Relation::Stranger
    })
}

fn lacks_last_commits(line: &Line, since: &str) -> String {
    let last = line.last_version();
    format!("this archive lacks the last commits: it ends with version {last}, but {since}")
}

async fn is_imported(api: &Api, id: DatabaseId) -> Result<bool> {
    let answer = unless_refused(api.get(&format!("/cluster/name?database_id={id}")).await)?;
    Ok(answer.is_some_and(|it| it["is_imported"] == true))
}

impl Live {
    /// Reads the database `only`, or all. Reads none if the cluster is a stranger to `origin`.
    pub(super) async fn read(
        api: &Api,
        client: &Client,
        origin: &Origin<'_>,
        only: Option<&DatabaseName>,
    ) -> Result<Live> {
        let mut live = Live { relation: relation_to(api, origin).await?, ..Live::default() };
        if live.relation == Relation::Stranger {
            return Ok(live);
        }

        let listed = Archives::get(api, only.map(DatabaseName::as_str)).await;
        if let Some(listed) = unless_refused(listed)? {
            live.archived.extend(listed.archives.into_iter().map(|it| it.database));
        }
        let mut names = client.databases().await?;
        names.retain(|name| only.is_none_or(|only| only.as_str() == name));
        for name in names {
            match client.digest(&name, false).await {
                Ok(digest) => {
                    let is_imported =
                        digest.version == 1 && is_imported(api, digest.database).await?;
                    let database = LiveDatabase {
                        name,
                        version: digest.version,
                        digest: digest.value(),
                        is_imported,
                    };
                    live.databases.insert(digest.database, database);
                }
                // It was dropped since the list was made.
                Err(DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(live)
    }

    /// True when the cluster may have a later state of the archived one.
    pub(super) fn is_related(&self) -> bool {
        match self.relation {
            Relation::Stranger => false,
            Relation::Same | Relation::Recovered => true,
            Relation::Namesake => self.databases.values().any(LiveDatabase::was_written),
        }
    }

    /// True when the cluster has a database with this name, or the archive of a dropped one.
    pub(super) fn knows(&self, name: &DatabaseName) -> bool {
        self.named(name).is_some() || self.archived.contains(name.as_str())
    }

    fn named(&self, name: &DatabaseName) -> Option<&LiveDatabase> {
        self.databases.values().find(|it| it.name == name.as_str())
    }

    /// True for the database of a new cluster. An import may have brought newer data than `line`
    /// has. The cluster remembers an import only for a while, so an archive counts as one too.
    fn awaits_data(&self, name: &DatabaseName, line: &Line) -> bool {
        let Some(live) = self.named(name) else { return false };
        let is_archived = self.archived.contains(name.as_str());
        let has_other_data = live.is_imported && !line.ends_with(live.digest);
        live.version == 0 || !(live.was_written() || is_archived || has_other_data)
    }

    /// Says so if `line` ends with a drop, and a later database `name` has other data.
    pub(super) fn why_succeeded(&self, name: &DatabaseName, line: &Line) -> Option<String> {
        let live = self.named(name).filter(|_| line.is_dropped())?;
        (!self.awaits_data(name, line) && !line.ends_with(live.digest)).then(|| {
            format!("this archive ends with a drop, and the running cluster has a later {name}")
        })
    }

    pub(super) fn has_id(&self, id: DatabaseId) -> bool {
        self.databases.contains_key(&id)
    }

    /// Says so if the database `name` has had, or may have had, commits beyond the end of `line`.
    pub(super) async fn why_ahead_of(
        &self,
        api: &Api,
        origin: &Origin<'_>,
        name: &DatabaseName,
        line: &Line,
    ) -> Option<String> {
        if line.is_dropped() {
            return None;
        }
        let since = match (self.relation, self.databases.get(&line.id())) {
            (Relation::Stranger, _) => return None,
            // The restore would replace the database that has its name now.
            (Relation::Same, Some(live)) if live.name != name.as_str() => {
                format!("that database has been renamed to {} since", live.name)
            }
            (Relation::Same, Some(live)) if live.version <= line.last_version() => return None,
            (Relation::Same, Some(live)) => format!("{} has version {}", live.name, live.version),
            // Its archive would have ended with a last file.
            (Relation::Same, None) => DROPPED_SINCE.to_owned(),
            (Relation::Namesake, _) if self.awaits_data(name, line) => return None,
            // Versions prove nothing here. A recovery can lose some, and then use them again.
            (Relation::Recovered | Relation::Namesake, _) => {
                if !self.knows(name) || Source::is_complete_at(api, name, origin.place).await {
                    return None;
                }
                format!("{name} has gone on in the running cluster, which does not archive it here")
            }
        };
        Some(lacks_last_commits(line, &since))
    }

    /// Like [`Live::why_ahead_of`], for a restore under a name that is free or of another database.
    /// The archived database may have any name now.
    pub(super) async fn why_ahead_elsewhere(
        &self,
        api: &Api,
        origin: &Origin<'_>,
        line: &Line,
    ) -> Result<Option<String>> {
        if self.relation == Relation::Stranger || line.is_dropped() || origin.place.is_none() {
            return Ok(None);
        }
        let name = line.database();
        if self.relation != Relation::Same {
            // An operator may want just the old data, or the successor may not have got any yet.
            note(format_args!(
                "warning: the running cluster has taken the place of the archived one. What it has \
                 written to {name} since is not in this line"
            ));
            return Ok(None);
        }

        let Some(all) = sets::list(api, &DatabaseSet::all()).await? else { return Ok(None) };
        let since = match all.iter().find(|it| it.id == line.id()) {
            Some(live) if live.version <= line.last_version() => return Ok(None),
            // Its writers have gone on since the archive was read.
            Some(live)
                if Source::is_complete_at(api, &DatabaseName::new(&live.name)?, origin.place)
                    .await =>
            {
                return Ok(None);
            }
            Some(live) => format!("{} has version {}", live.name, live.version),
            None => DROPPED_SINCE.to_owned(),
        };
        Ok(Some(lacks_last_commits(line, &since)))
    }

    /// Returns the names of the databases for which `is_known` fails.
    pub(super) fn unknown(&self, is_known: impl Fn(DatabaseId) -> bool) -> Vec<&str> {
        if self.relation != Relation::Same {
            return Vec::new();
        }
        let unknown = self.databases.iter().filter(|(id, _)| !is_known(**id));
        unknown.map(|(_, database)| database.name.as_str()).collect()
    }
}
