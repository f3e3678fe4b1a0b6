//! Chooses the backups to restore from a directory that several clusters may have used.
//!
//! *Invariant*: the chosen backups are of one cluster. If it is unclear which cluster is meant, or
//! which backup is its newest, nothing is chosen.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use anyhow::{Result, bail, ensure};

use quire_backup::archive::{self, Found};
use quire_backup::owner::{UNNAMED, newest_by_cluster};
use quire_backup::{Header, Place};
use quire_base::DatabaseName;

use crate::process::note;

/// Largest difference between the clocks of two machines that counts as normal.
const CLOCKS_APART_MAX: Duration = Duration::from_secs(600);

const ADVICE: &str = "name a file of `quire backup list`";

/// The newest backups of one database.
pub(super) struct Candidates {
    name: DatabaseName,
    by_cluster: BTreeMap<String, (archive::Backup, Header)>,
    /// Time and error of the newest backup with an unreadable header. It may be of any cluster.
    unread: Option<(SystemTime, anyhow::Error)>,
}

impl Candidates {
    /// Returns `None` if the database has no backup.
    pub(super) async fn find(archive: &Place, name: DatabaseName) -> Result<Option<Candidates>> {
        let (mut read, mut unread) = (Vec::new(), None);
        for Found { backup, header } in archive::survey(archive, &name).await? {
            match header {
                Ok(header) => read.push((backup, header)),
                Err(error) => unread = Some((backup.taken, error)),
            }
        }
        let newest = newest_by_cluster(&read.iter().map(|(_, it)| it).collect::<Vec<_>>());
        let mut read: BTreeMap<usize, _> = read.into_iter().enumerate().collect();
        let take = |(cluster, at): (String, usize)| Some((cluster, read.remove(&at)?));
        let by_cluster: BTreeMap<_, _> = newest.into_iter().filter_map(take).collect();
        let is_empty = by_cluster.is_empty() && unread.is_none();
        Ok((!is_empty).then_some(Candidates { name, by_cluster, unread }))
    }

    fn has_only_unnamed(&self) -> bool {
        self.by_cluster.keys().all(|cluster| cluster == UNNAMED)
    }

    /// Returns the newest backup of `cluster`. Fails if that file is probably not the wanted one.
    fn take(mut self, cluster: &str) -> Result<Option<Place>> {
        let chosen = self.by_cluster.remove(cluster);
        if let Some((taken, error)) = self.unread
            && chosen.as_ref().is_none_or(|(backup, _)| backup.taken <= taken)
        {
            return Err(error);
        }
        let Some((archive::Backup { file, taken, .. }, header)) = chosen else { return Ok(None) };
        let is_past = taken <= SystemTime::now() + CLOCKS_APART_MAX;
        ensure!(is_past, "{file} has a date in the future, so it may not be the newest: {ADVICE}");
        let (of, name) = (header.database, self.name);
        ensure!(of == name.as_str(), "{file} is a backup of {of}, not of {name}: {ADVICE}");
        Ok(Some(file))
    }
}

/// Returns a file for each database. The cluster is `asked`, or else the only one in `archive`, or
/// else `own`: the cluster that gets the databases.
pub(super) async fn choose(
    archive: &Place,
    all: Vec<Candidates>,
    asked: Option<&str>,
    own: impl Future<Output = Option<String>>,
) -> Result<Vec<(DatabaseName, Place)>> {
    // A database that was dropped before an upgrade has only unnamed backups. That is no sign of a
    // second cluster.
    let counted = all.iter().filter(|it| asked.is_some() || !it.has_only_unnamed());
    let mut newest: BTreeMap<String, String> = BTreeMap::new();
    for (cluster, (_, header)) in counted.flat_map(|it| &it.by_cluster) {
        let time = newest.entry(cluster.clone()).or_default();
        *time = header.taken.as_str().max(time).to_owned();
    }
    let listed: Vec<_> = newest.iter().map(|(of, time)| format!("{of} until {time}")).collect();
    let found = format!("{archive} has backups of the clusters {}", listed.join(", "));
    let cluster = match asked {
        Some(asked) if newest.is_empty() || newest.contains_key(asked) => asked.to_owned(),
        Some(asked) => bail!("{found}, and none of {asked}"),
        None if newest.len() <= 1 => newest.keys().next().map_or(UNNAMED, |it| it).to_owned(),
        None => {
            let Some(own) = own.await.filter(|own| newest.contains_key(own)) else {
                bail!("{found}: choose one with --from-cluster; nothing was changed");
            };
            note(format_args!(
                "warning: {found}; taking those of this cluster, {own} (see --from-cluster)"
            ));
            own
        }
    };
    let mut files = Vec::new();
    for candidates in all {
        let name = candidates.name.clone();
        let is_unnamed = newest.len() <= 1 && asked.is_none() && candidates.has_only_unnamed();
        match candidates.take(if is_unnamed { UNNAMED } else { &cluster })? {
            Some(file) => files.push((name, file)),
            None => {
                note(format_args!("warning: {name} is left out: it has no backup of {cluster}"))
            }
        }
    }
    Ok(files)
}
