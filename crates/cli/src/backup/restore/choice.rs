//! Chooses the backups to restore from a directory that several clusters may have used.
//!
//! *Invariant*: the chosen backups are of one cluster. If it is unclear which cluster is meant, or
//! which backup is its newest, nothing is chosen.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use anyhow::{Result, bail, ensure};
use bytesize::ByteSize;

use quire_backup::history::Unclear;
use quire_backup::listing::{self, Found};
use quire_backup::owner::{UNNAMED, newest_by_cluster};
use quire_backup::{Header, Place};
use quire_base::DatabaseName;

use super::Failures;
use crate::backup::history::past::list_readings;
use crate::process::note;

/// Largest difference between the clocks of two machines that counts as normal.
const CLOCKS_APART_MAX: Duration = Duration::from_secs(600);

const ADVICE: &str = "name a file of `quire backup list`";

/// The file of each database, and the databases for which none could be chosen.
#[derive(Default)]
pub(super) struct Chosen {
    /// The cluster that has made the files.
    pub cluster: String,
    pub files: Vec<(DatabaseName, Place)>,
    pub failures: Failures,
}

#[derive(Clone, Copy)]
pub(super) struct Asked<'a> {
    /// The value of `--from-cluster`.
    pub cluster: Option<&'a str>,
    /// The running cluster.
    pub own: Option<&'a str>,
}

/// The backups of one database.
pub(super) struct Candidates {
    name: DatabaseName,
    /// Ordered by their times.
    all: Vec<(listing::Backup, Header)>,
    /// Position of each cluster's last backup in `all`.
    by_cluster: BTreeMap<String, usize>,
    /// Time and error of the newest backup with an unreadable header. It may be of any cluster.
    unread: Option<(SystemTime, anyhow::Error)>,
}

fn describe(header: &Header) -> String {
    let Header { database, version, taken, .. } = header;
    format!("{database} at version {version} of {taken}, {}", ByteSize(header.bytes()))
}

impl Candidates {
    /// Returns `None` if the database has no backup.
    pub(super) async fn find(archive: &Place, name: DatabaseName) -> Result<Option<Candidates>> {
        let mut all = Vec::new();
        let mut unread = None;
        for Found { backup, header } in listing::survey(archive, &name).await? {
            match header {
                Ok(header) => all.push((backup, header)),
                Err(error) => unread = Some((backup.taken, error)),
            }
        }
        let by_cluster = newest_by_cluster(&all.iter().map(|(_, it)| it).collect::<Vec<_>>());
        let is_empty = by_cluster.is_empty() && unread.is_none();
        Ok((!is_empty).then_some(Candidates { name, all, by_cluster, unread }))
    }

    fn has_only_unnamed(&self) -> bool {
        self.by_cluster.keys().all(|cluster| cluster == UNNAMED)
    }

    /// Returns the newest backup of `cluster`. Fails if that file is probably not the wanted one.
    fn take(mut self, cluster: &str) -> Result<Option<Place>> {
        let at = self.by_cluster.get(cluster).copied();
        if let Some((taken, error)) = self.unread.take()
            && at.is_none_or(|at| self.all[at].0.taken <= taken)
        {
            return Err(error);
        }
        let Some(at) = at else { return Ok(None) };

        let (listing::Backup { file, taken, .. }, header) = &self.all[at];
        let is_past = *taken <= SystemTime::now() + CLOCKS_APART_MAX;
        ensure!(is_past, "{file} has a date in the future, so it may not be the newest: {ADVICE}");
        let (of, name) = (&header.database, &self.name);
        ensure!(of == name.as_str(), "{file} is a backup of {of}, not of {name}: {ADVICE}");

        self.check_order(at)?;
        Ok(Some(file.clone()))
    }

    /// Only a clock says that the backup at `at` is the last. Fails if its content says otherwise.
    fn check_order(&self, at: usize) -> Result<()> {
        let (backup, last) = &self.all[at];
        let earlier: Vec<_> =
            self.all[..at].iter().filter(|(_, it)| it.cluster == last.cluster).collect();

        // The ids of databases grow, and so do the versions of each.
        let order = |header: &Header| Some((header.database_id?, header.version));
        let contradicts = |header: &Header| {
            let Some((other, own)) = order(header).zip(order(last)) else { return false };
            other > own || (other == own && header.digest != last.digest)
        };
        let both = |(other, header): &(listing::Backup, Header)| {
            let (own, last) = (&backup.file, describe(last));
            format!("{own} ({last}) or {} ({})", other.file, describe(header))
        };
        if let Some(rival) = earlier.iter().rfind(|(_, it)| contradicts(it)) {
            bail!(
                "it is unclear which backup is the last, as after a wrong clock, a rename, or with \
                 a copy of the cluster: name the file {}",
                both(rival)
            );
        }

        // Versions begin again when a database is replaced, or is dropped and created again.
        let is_other = |header: &Header| match header.database_id.zip(last.database_id) {
            Some((other, own)) => other != own,
            None => header.version > last.version,
        };
        let Some(other) = earlier.iter().rfind(|(_, it)| is_other(it)) else { return Ok(()) };

        // An import follows what it replaces. Only the backups made soon after it may know of it.
        let mut own = self.all[..=at].iter().map(|(_, it)| it);
        if own.any(|it| it.is_imported && it.cluster == last.cluster && !is_other(it)) {
            note(format_args!(
                "note: an import or a restore has replaced this database: taking the first of {}",
                both(other)
            ));
            return Ok(());
        }

        // A database that a client has created again has less than the dropped one, so that case
        // needs the operator's word.
        let header = &other.1;
        let has_less = (last.bytes(), last.version) < (header.bytes(), header.version);
        let is_restored = earlier.iter().any(|(_, it)| is_other(it) && it.digest == last.digest);
        ensure!(
            header.database_id.is_none() || !has_less || is_restored,
            "two databases have had this name, and the earlier one may have been dropped by \
             mistake: name the file {}",
            both(other)
        );
        note(format_args!(
            "warning: two databases seem to have had this name, or a clock was wrong: taking the \
             first of {}",
            both(other)
        ));
        Ok(())
    }
}

/// True when `cluster` has no name, and has made all its backups after the last one of a cluster
/// that is called `name`. After a second loss, the name alone would choose the state of the first.
fn may_stand_for(
    cluster: &str,
    name: &str,
    newest: &BTreeMap<&str, &Header>,
    all: &[Candidates],
) -> bool {
    let headers = all.iter().flat_map(|it| &it.all).map(|(_, header)| header);
    let first = headers.filter(|it| it.cluster_or_unnamed() == cluster).map(|it| &it.taken).min();
    let mut named = newest.values().filter(|it| it.cluster_name.as_deref() == Some(name));
    newest[cluster].cluster_name.is_none() && named.any(|last| Some(&last.taken) < first)
}

/// Returns the only cluster of `newest` that `asked` allows. `newest` has each cluster's last backup.
fn choose_cluster(
    archive: &Place,
    newest: &BTreeMap<&str, &Header>,
    all: &[Candidates],
    Asked { cluster: asked, own }: Asked<'_>,
) -> Result<String> {
    let is_asked = |cluster: &&str| {
        let Some(asked) = asked else { return true };
        let is_successor = own != Some(cluster) && may_stand_for(cluster, asked, newest, all);
        asked == *cluster || newest[cluster].cluster_name.as_deref() == Some(asked) || is_successor
    };
    let possible: Vec<&str> = newest.keys().copied().filter(is_asked).collect();
    let option = |(cluster, header): (&&str, &&Header)| {
        let name = header.cluster_name.as_deref().unwrap_or(cluster);
        let what = format!("the cluster {name}, with {} as its last backup", describe(header));
        (format!("--from-cluster {cluster}"), what)
    };

    let why = match (&possible[..], asked) {
        ([cluster], _) => {
            for (flag, what) in newest.iter().filter(|(it, _)| *it != cluster).map(option) {
                note(format_args!("note: passed over {flag}: {what}"));
            }
            return Ok((*cluster).to_owned());
        }
        ([], _) if newest.is_empty() => return Ok(asked.unwrap_or(UNNAMED).to_owned()),
        ([], Some(asked)) => {
            format!("{archive} has backups of other clusters, and none of {asked}")
        }
        _ => format!("{archive} has backups of several clusters"),
    };
    Err(list_readings(Unclear { why, options: newest.iter().map(option).collect() }.into()))
}

/// Returns a file for each database. The cluster is `asked`, or else the only one in `archive`. The
/// cluster that gets the databases has no preference: after a loss, its own backups are empty.
pub(super) fn choose(archive: &Place, all: Vec<Candidates>, asked: Asked<'_>) -> Result<Chosen> {
    // A database that was dropped before an upgrade has only unnamed backups. That is no sign of a
    // second cluster.
    let mut newest: BTreeMap<&str, &Header> = BTreeMap::new();
    for candidates in all.iter().filter(|it| asked.cluster.is_some() || !it.has_only_unnamed()) {
        for (cluster, at) in &candidates.by_cluster {
            let header = &candidates.all[*at].1;
            let known = newest.entry(cluster).or_insert(header);
            if known.taken < header.taken {
                *known = header;
            }
        }
    }
    let cluster = choose_cluster(archive, &newest, &all, asked)?;

    let mut chosen = Chosen { cluster: cluster.clone(), ..Chosen::default() };
    for candidates in all {
        let name = candidates.name.clone();
        let is_unnamed = asked.cluster.is_none() && candidates.has_only_unnamed();
        match candidates.take(if is_unnamed { UNNAMED } else { &cluster }) {
            Ok(Some(file)) => chosen.files.push((name, file)),
            Ok(None) => {
                note(format_args!("warning: {name} is left out: it has no backup of {cluster}"));
            }
            Err(error) => chosen.failures.add(name, format!("{error:#}")),
        }
    }
    Ok(chosen)
}
