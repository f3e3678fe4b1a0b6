//! Chooses the backups to restore from a directory that several clusters may have used.
//!
//! [`choose`] takes two steps. It finds the one cluster that the operator can mean, and then the last
//! backup of that cluster for each database. A file's time comes from a clock, so the choice is
//! checked against the ids and versions in the headers.
//!
//! *Invariant*: the chosen backups are of one cluster. If it is unclear which cluster is meant, or
//! which backup is its newest, nothing is chosen.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use anyhow::{Result, bail, ensure};
use bytesize::ByteSize;

use quire_backup::history::{Alternative, Unclear};
use quire_backup::listing::{self, Found};
use quire_backup::owner::{UNNAMED, newest_by_cluster};
use quire_backup::{Header, Place};
use quire_base::DatabaseName;

use super::Failures;
use crate::backup::history::past::list_readings;
use crate::backup::identity::Identity;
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
    pub own: Option<&'a Identity>,
}

/// A backup with a readable header.
struct Candidate {
    backup: listing::Backup,
    header: Header,
}

impl Candidate {
    fn describe(&self) -> String {
        format!("{} ({})", self.backup.file, describe(&self.header))
    }

    /// True when the headers say that this backup is later than `last`, or of a copy that differs.
    fn contradicts(&self, last: &Candidate) -> bool {
        // The ids of databases grow, and so do the versions of each.
        let order = |header: &Header| Some((header.database_id?, header.version));
        let Some((own, of_last)) = order(&self.header).zip(order(&last.header)) else {
            return false;
        };
        own > of_last || (own == of_last && self.header.digest != last.header.digest)
    }

    /// True when this earlier backup is of another database that had the same name as that of `last`.
    fn is_namesake_of(&self, last: &Candidate) -> bool {
        match self.header.database_id.zip(last.header.database_id) {
            Some((own, of_last)) => own != of_last,
            // An old header has no id. But versions begin again in a new database.
            None => self.header.version > last.header.version,
        }
    }
}

/// The backups under one name.
pub(super) struct Candidates {
    name: DatabaseName,
    /// Ordered by their times.
    all: Vec<Candidate>,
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
                Ok(header) => all.push(Candidate { backup, header }),
                Err(error) => unread = Some((backup.taken, error)),
            }
        }
        let headers: Vec<&Header> = all.iter().map(|it| &it.header).collect();
        let by_cluster = newest_by_cluster(&headers);
        let is_empty = by_cluster.is_empty() && unread.is_none();
        Ok((!is_empty).then_some(Candidates { name, all, by_cluster, unread }))
    }

    fn has_only_unnamed(&self) -> bool {
        self.by_cluster.keys().all(|cluster| cluster == UNNAMED)
    }

    /// Returns the newest backup of `cluster`. Fails if that file is probably not the wanted one.
    fn take(mut self, cluster: &str) -> Result<Option<Place>> {
        let at = self.by_cluster.get(cluster).copied();
        // An unreadable file may be the wanted one. Taking an older one would hide that.
        if let Some((taken, error)) = self.unread.take()
            && at.is_none_or(|at| self.all[at].backup.taken <= taken)
        {
            return Err(error);
        }
        let Some(at) = at else { return Ok(None) };

        let last = &self.all[at];
        let file = &last.backup.file;
        let is_past = last.backup.taken <= SystemTime::now() + CLOCKS_APART_MAX;
        ensure!(is_past, "{file} has a date in the future, so it may not be the newest: {ADVICE}");
        let of = &last.header.database;
        let name = &self.name;
        ensure!(of == name.as_str(), "{file} is a backup of {of}, not of {name}: {ADVICE}");

        let is_of_same_cluster = |it: &&Candidate| it.header.cluster == last.header.cluster;
        let earlier: Vec<&Candidate> = self.all[..at].iter().filter(is_of_same_cluster).collect();
        check_order(&earlier, last)?;
        check_namesakes(&earlier, last)?;
        Ok(Some(file.clone()))
    }
}

/// Only a clock says that `last` is the last backup. Fails if a header says otherwise.
fn check_order(earlier: &[&Candidate], last: &Candidate) -> Result<()> {
    if let Some(rival) = earlier.iter().rfind(|it| it.contradicts(last)) {
        bail!(
            "it is unclear which backup is the last, as after a wrong clock, a rename, or with a \
             copy of the cluster: name the file {} or {}",
            last.describe(),
            rival.describe()
        );
    }
    Ok(())
}

/// Fails if the operator may want an earlier database of this name, which was dropped by mistake.
fn check_namesakes(earlier: &[&Candidate], last: &Candidate) -> Result<()> {
    let (namesakes, mut own): (Vec<&Candidate>, Vec<&Candidate>) =
        earlier.iter().partition(|it| it.is_namesake_of(last));
    let Some(namesake) = namesakes.last() else { return Ok(()) };
    let both = format!("{} or {}", last.describe(), namesake.describe());
    own.push(last);

    // An import has replaced the earlier database on purpose. Only the backups that are made soon
    // after it may know of it.
    if own.iter().any(|it| it.header.is_imported) {
        note(format_args!(
            "note: an import or a restore has replaced this database: taking the first of {both}"
        ));
        return Ok(());
    }

    // Sizes and digests prove nothing. A client may have created all the tables again, and the first
    // backup of the dropped database may be just as empty. An old header leaves only a suspicion.
    if namesake.header.database_id.is_some() {
        bail!(
            "two databases have had this name, and the earlier one may have been dropped by \
             mistake: name the file {both}"
        );
    }
    note(format_args!(
        "warning: two databases seem to have had this name, or a clock was wrong: taking the \
         first of {both}"
    ));
    Ok(())
}

/// True when `cluster` has no name, and has made all its backups after the last one of a cluster
/// that is called `name`. After a second loss, the name alone would choose the state of the first.
fn may_stand_for(
    cluster: &str,
    name: &str,
    newest: &BTreeMap<&str, &Header>,
    all: &[Candidates],
) -> bool {
    let headers = all.iter().flat_map(|it| &it.all).map(|it| &it.header);
    let first = headers.filter(|it| it.cluster_or_unnamed() == cluster).map(|it| &it.taken).min();
    let mut named = newest.values().filter(|it| it.cluster_name.as_deref() == Some(name));
    newest[cluster].cluster_name.is_none() && named.any(|last| Some(&last.taken) < first)
}

/// True when no backup of `cluster` has more than a restore or a first migration.
fn awaits_data(cluster: &str, all: &[Candidates]) -> bool {
    let headers = all.iter().flat_map(|it| &it.all).map(|it| &it.header);
    headers.filter(|it| it.cluster_or_unnamed() == cluster).all(|it| it.version <= 1)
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
        let name = newest[cluster].cluster_name.as_deref();
        let may_have_name = match own.filter(|own| own.cluster == *cluster) {
            // A backup from one member lacks the name.
            Some(Identity { name: Some(own), .. }) => name.is_none() && own == asked,
            Some(_) if awaits_data(cluster, all) => false,
            _ => may_stand_for(cluster, asked, newest, all),
        };
        asked == *cluster || name == Some(asked) || may_have_name
    };
    let possible: Vec<&str> = newest.keys().copied().filter(is_asked).collect();
    let option = |(cluster, header): (&&str, &&Header)| {
        let name = header.cluster_name.as_deref().unwrap_or(cluster);
        let what = format!("the cluster {name}, with {} as its last backup", describe(header));
        Alternative::of_cluster(cluster, what)
    };

    let why = match (&possible[..], asked) {
        ([cluster], _) => {
            for other in newest.iter().filter(|(it, _)| *it != cluster).map(option) {
                note(format_args!("note: passed over {}: {}", other.flags, other.description));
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
            let header = &candidates.all[*at].header;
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
