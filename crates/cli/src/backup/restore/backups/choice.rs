//! Chooses the backups to restore from a directory that several clusters may have used.
//!
//! [`choose`] takes two steps. It finds the one cluster that the operator can mean, and then the
//! last backup of that cluster, or of one that it has replaced by a restore, for each database. A
//! file's time comes from a clock, so the choice is checked against the ids and versions in the
//! headers.
//!
//! *Invariant*: the chosen backups are of one cluster and those that it has replaced. If it is
//! unclear which cluster is meant, or which backup is its newest, nothing is chosen.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, bail, ensure};
use bytesize::ByteSize;

use quire_backup::history::{Alternative, AmbiguityError, Predecessor, SuccessorClaim, successors};
use quire_backup::listing::{self, ListedBackup};
use quire_backup::owner::{UNNAMED, newest_by_cluster};
use quire_backup::{Header, StoragePath};
use quire_base::DatabaseName;

use super::super::RestoreRequest;
use super::super::diagnostics::{Diagnostic, DiagnosticKind};
use super::super::source::{RestoreSource, SavedVersion, UnsavedDatabase};
use super::{Inventories, newest_by_id};
use crate::api::answers::ClusterIdentity;
use crate::backup::history::past::print_alternatives;

/// Largest difference between the clocks of two machines that counts as normal.
const CLOCKS_APART_MAX: Duration = Duration::from_secs(600);

const ADVICE: &str = "name a file of `quire backup list`";

/// A backup with a readable header.
pub(in crate::backup::restore) struct BackupCandidate {
    pub backup: listing::Backup,
    pub header: Header,
}

impl BackupCandidate {
    fn describe(&self) -> String {
        format!("{} ({})", self.backup.file, describe(&self.header))
    }

    /// True when the headers show that this backup is later than `last`, or from a fork.
    fn contradicts(&self, last: &BackupCandidate) -> bool {
        // The ids of databases grow, and so do the versions of each.
        let order = |header: &Header| Some((header.database_id?, header.version));
        let Some((own, of_last)) = order(&self.header).zip(order(&last.header)) else {
            return false;
        };
        // A rename can give an older database the name of a newer one.
        if let Some((index, last_index)) = self.header.log_index.zip(last.header.log_index)
            && own.0 != of_last.0
        {
            return index > last_index;
        }
        own > of_last || (own == of_last && self.header.digest != last.header.digest)
    }

    /// True when this earlier backup is of another database that had the same name as that of `last`.
    fn is_other_database_than(&self, last: &BackupCandidate) -> bool {
        match self.header.database_id.zip(last.header.database_id) {
            Some((own, of_last)) => own != of_last,
            // An old header has no id. But versions begin again in a new database.
            None => self.header.version > last.header.version,
        }
    }
}

/// The backups under one name.
pub(in crate::backup::restore) struct BackupCandidates {
    pub name: DatabaseName,
    /// Ordered by their times.
    pub all: Vec<BackupCandidate>,
    /// Position of each cluster's last backup in `all`.
    by_cluster: BTreeMap<String, usize>,
    /// Time and error of the newest backup with an unreadable header. It may be of any cluster.
    unreadable: Option<(SystemTime, anyhow::Error)>,
}

fn describe(header: &Header) -> String {
    let Header { database, version, taken, .. } = header;
    format!("{database} at version {version} of {taken}, {}", ByteSize(header.bytes()))
}

impl BackupCandidates {
    /// Returns `None` if the database has no backup.
    pub(super) async fn find(
        archive: &StoragePath,
        name: DatabaseName,
    ) -> Result<Option<BackupCandidates>> {
        let mut all = Vec::new();
        let mut unread = None;
        for ListedBackup { backup, header } in listing::survey(archive, &name).await? {
            match header {
                Ok(header) => all.push(BackupCandidate { backup, header }),
                Err(error) => unread = Some((backup.taken, error)),
            }
        }
        let headers: Vec<&Header> = all.iter().map(|it| &it.header).collect();
        let by_cluster = newest_by_cluster(&headers);
        let is_empty = by_cluster.is_empty() && unread.is_none();
        Ok((!is_empty).then_some(BackupCandidates { name, all, by_cluster, unreadable: unread }))
    }

    /// Returns the error of an unreadable file that may be a later backup than `candidate`.
    pub fn damage_after(&self, candidate: &BackupCandidate) -> Option<&anyhow::Error> {
        let (taken, error) = self.unreadable.as_ref()?;
        (*taken >= candidate.backup.taken).then_some(error)
    }

    /// Returns the newest backup of the first of `clusters` with one, unless a later one is
    /// damaged.
    fn newest(&self, clusters: &[String]) -> Option<&Header> {
        let at = clusters.iter().find_map(|it| self.by_cluster.get(it))?;
        Some(&self.all[*at]).filter(|it| self.damage_after(it).is_none()).map(|it| &it.header)
    }

    fn has_only_unnamed(&self) -> bool {
        self.by_cluster.keys().all(|cluster| cluster == UNNAMED)
    }

    /// Returns the newest backup of the first of `clusters` that has one, with any diagnostic.
    /// Fails if that file is probably not the wanted one.
    fn into_newest(
        mut self,
        clusters: &[String],
        lists: &Inventories,
    ) -> Result<Option<(BackupCandidate, Option<Diagnostic>)>> {
        let mut newest = clusters.iter().filter_map(|it| self.by_cluster.get(it).copied());
        let at = newest.next();
        let of_predecessor = newest.next();
        // An unreadable file may be the wanted one. Taking an older one would hide that.
        if let Some((taken, error)) = self.unreadable.take()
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

        let is_of_same_cluster = |it: &&BackupCandidate| it.header.cluster == last.header.cluster;
        let earlier: Vec<&BackupCandidate> =
            self.all[..at].iter().filter(is_of_same_cluster).collect();
        check_order(&earlier, last)?;
        // Ignore earlier databases of this name that still exist under another one.
        let list = lists.covering(last.header.cluster_or_unnamed(), name.as_str());
        let lives = |it: &BackupCandidate| {
            let id = it.header.database_id.filter(|_| it.is_other_database_than(last));
            list.zip(id).is_some_and(|(list, id)| list.by_id(id).is_some_and(|it| it.name != *of))
        };
        let earlier = Vec::from_iter(earlier.into_iter().filter(|it| !lives(it)));
        let diagnostic = check_reused_name(&earlier, last, of_predecessor.map(|at| &self.all[at]))?;
        Ok(Some((self.all.swap_remove(at), diagnostic)))
    }
}

/// Only a clock says that `last` is the last backup. Fails if a header says otherwise.
fn check_order(earlier: &[&BackupCandidate], last: &BackupCandidate) -> Result<()> {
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

/// Fails if the operator may want an earlier database of this name, which was dropped by mistake,
/// or not restored from the cluster before.
fn check_reused_name(
    earlier: &[&BackupCandidate],
    last: &BackupCandidate,
    of_predecessor: Option<&BackupCandidate>,
) -> Result<Option<Diagnostic>> {
    let (namesakes, mut own): (Vec<&BackupCandidate>, Vec<&BackupCandidate>) =
        earlier.iter().partition(|it| it.is_other_database_than(last));
    let Some(namesake) = namesakes.last().copied().or(of_predecessor) else { return Ok(None) };
    let taking = format!("taking {}, and not {}", last.describe(), namesake.describe());
    own.push(last);

    // An import has replaced the earlier database on purpose. Quire 0.16 set `is_imported` only in
    // the backups made soon after it.
    if own.iter().any(|it| it.header.is_imported) {
        let text = format!("an import or a restore has replaced this database: {taking}");
        return Ok(Some(Diagnostic::new(DiagnosticKind::SkippedTimeline, text)));
    }

    // Only a rename gives an older database the name of a newer one.
    if !namesakes.is_empty() && last.header.database_id < namesake.header.database_id {
        let text = format!("a rename has replaced this database: {taking}");
        return Ok(Some(Diagnostic::new(DiagnosticKind::SkippedTimeline, text)));
    }

    // Sizes and digests prove nothing. A client may have created all the tables again, and the
    // first backup of the dropped database may be just as empty. A header without an id only warns.
    if namesake.header.database_id.is_some() {
        bail!(
            "two databases have had this name, and the earlier one may have been dropped by \
             mistake: name the file {} or {}",
            last.describe(),
            namesake.describe()
        );
    }
    let text = format!("two databases seem to have had this name, or a clock was wrong: {taking}");
    Ok(Some(Diagnostic::new(DiagnosticKind::BeganEmpty, text)))
}

/// True when `cluster` has no name, and has made all its backups after the last one of a cluster
/// that is called `name`. After a second loss, the name alone would choose the state of the first.
fn may_have_replaced(
    cluster: &str,
    name: &str,
    newest: &BTreeMap<&str, &Header>,
    all: &[BackupCandidates],
) -> bool {
    let headers = all.iter().flat_map(|it| &it.all).map(|it| &it.header);
    let first = headers.filter(|it| it.cluster_or_unnamed() == cluster).map(|it| &it.taken).min();
    let mut named = newest.values().filter(|it| it.cluster_name.as_deref() == Some(name));
    newest[cluster].cluster_name.is_none() && named.any(|last| Some(&last.taken) < first)
}

/// True when no backup of `cluster` is past version 1, which a restore or a first migration gives.
fn is_unwritten(cluster: &str, all: &[BackupCandidates]) -> bool {
    let headers = all.iter().flat_map(|it| &it.all).map(|it| &it.header);
    headers.filter(|it| it.cluster_or_unnamed() == cluster).all(|it| it.version <= 1)
}

/// Returns the successor of each cluster that has one. `newest` has each cluster's last backup.
fn find_successors<'a>(
    newest: &BTreeMap<&'a str, &'a Header>,
    all: &'a [BackupCandidates],
) -> BTreeMap<&'a str, (&'a str, u64)> {
    let mut claims = Vec::new();
    for cluster in newest.keys().copied() {
        // A backup made with `--at` lacks the cluster's name and its predecessors.
        let headers = all.iter().flat_map(|it| &it.all).map(|it| &it.header);
        let own = headers.filter(|it| it.cluster_or_unnamed() == cluster);
        let with_identity =
            own.filter(|it| it.cluster_name.is_some() || !it.restored_from.is_empty());
        if let Some(Header { cluster_name, restored_from, .. }) =
            with_identity.max_by_key(|it| &it.taken)
        {
            let (name, is_written) = (cluster_name.as_deref(), !is_unwritten(cluster, all));
            claims.push(SuccessorClaim { cluster, name, restored_from, is_written });
        }
    }

    successors(&claims, |Predecessor { cluster, since_ms, .. }| {
        let restored = UNIX_EPOCH + Duration::from_millis(*since_ms);
        let is_later =
            |it: &&Header| !humantime::parse_rfc3339(&it.taken).is_ok_and(|it| it <= restored);
        newest.get(cluster.as_str()).is_some_and(is_later)
    })
}

/// Returns `cluster`, and then those of `possible` that it has replaced, the newest first.
fn with_predecessors(
    cluster: &str,
    possible: &[&str],
    successors: &BTreeMap<&str, (&str, u64)>,
) -> Vec<String> {
    let mut clusters = vec![cluster.to_owned()];
    let is_next = |it: &str, found: &[String]| {
        let successor = successors.get(it).map(|(successor, _)| *successor);
        !found.iter().any(|known| known == it)
            && found.iter().any(|known| Some(&**known) == successor)
    };
    while let Some(next) = possible.iter().find(|it| is_next(it, &clusters)) {
        clusters.push((*next).to_owned());
    }
    clusters
}

/// Returns the one cluster that `asked` allows, and then those that it has replaced. `own` is the
/// running cluster.
fn choose_clusters<'a>(
    archive: &StoragePath,
    newest: &BTreeMap<&'a str, &'a Header>,
    all: &'a [BackupCandidates],
    asked: Option<&str>,
    own: Option<&ClusterIdentity>,
) -> Result<Vec<String>> {
    let is_asked = |cluster: &&str| {
        let Some(asked) = asked else { return true };
        let name = newest[cluster].cluster_name.as_deref();
        let may_have_name = match own.filter(|own| own.cluster == *cluster) {
            // A backup made with `--at` lacks the cluster's name.
            Some(ClusterIdentity { name: Some(own), .. }) => name.is_none() && own == asked,
            Some(_) if is_unwritten(cluster, all) => false,
            _ => may_have_replaced(cluster, asked, newest, all),
        };
        asked == *cluster || name == Some(asked) || may_have_name
    };
    let possible: Vec<&str> = newest.keys().copied().filter(is_asked).collect();
    let successors = find_successors(newest, all);
    let mut successions = possible.iter().map(|it| with_predecessors(it, &possible, &successors));
    if let Some(clusters) = successions.find(|it| it.len() == possible.len()) {
        return Ok(clusters);
    }

    let why = match (&possible[..], asked) {
        ([], _) if newest.is_empty() => return Ok(vec![asked.unwrap_or(UNNAMED).to_owned()]),
        ([], Some(asked)) => {
            format!("{archive} has backups of other clusters, and none of {asked}")
        }
        _ => format!("{archive} has backups of several clusters"),
    };
    Err(print_alternatives(
        AmbiguityError { why, options: newest.iter().map(option_for).collect() }.into(),
    ))
}

fn option_for((cluster, header): (&&str, &&Header)) -> Alternative {
    let name = header.cluster_name.as_deref().unwrap_or(cluster);
    let what = format!("the cluster {name}, with {} as its last backup", describe(header));
    Alternative::of_cluster(cluster, what)
}

/// Returns the names whose last database was dropped, replaced or renamed, with the reason. `last`
/// is the last backup of the first of `clusters`.
fn find_gone(
    all: &[BackupCandidates],
    clusters: &[String],
    last: Option<&Header>,
    lists: &Inventories,
) -> BTreeMap<DatabaseName, String> {
    let by_id = BTreeMap::from_iter(clusters.iter().map(|it| (it, newest_by_id(all, it))));
    let why_renamed = |header: &Header| {
        let (candidates, _) = by_id.get(header.cluster.as_ref()?)?.get(&header.database_id?)?;
        let name = &candidates.name;
        (name.as_str() != header.database).then(|| format!("was renamed to {name}"))
    };
    // If the successor's restore was complete, each database that it lacks was dropped.
    let why_not_inherited = |header: &Header| {
        let last = last.filter(|it| it.cluster != header.cluster)?;
        let is_whole = last.restored_from.iter().all(|it| !it.is_partial);
        let list = lists.covering(last.cluster.as_ref()?, &header.database).filter(|_| is_whole)?;
        let why = format!("no longer existed at {}", list.inventory.taken);
        list.by_name(&header.database).is_none().then_some(why)
    };

    let why_gone = |candidates: &BackupCandidates| {
        let header =
            candidates.newest(clusters).filter(|it| it.database == candidates.name.as_str())?;
        let why = lists.why_gone(header).or_else(|| why_renamed(header));
        Some((candidates.name.clone(), why.or_else(|| why_not_inherited(header))?))
    };
    all.iter().filter_map(why_gone).collect()
}

/// Returns a file for each database. The cluster is that of `--from-cluster`, or else the only one
/// in `archive`. The running cluster has no preference: after a loss, its own backups are empty.
pub(super) async fn choose(
    request: &RestoreRequest<'_>,
    archive: &StoragePath,
    all: Vec<BackupCandidates>,
    lists: &Inventories,
) -> Result<RestoreSource> {
    let asked = request.args.from_cluster.as_deref();
    let own = match asked {
        Some(_) => ClusterIdentity::read(&request.args.cluster.api()).await.ok(),
        None => None,
    };

    // A database that was dropped before an upgrade has only unnamed backups. That is no sign of a
    // second cluster.
    let mut newest: BTreeMap<&str, &Header> = BTreeMap::new();
    for candidates in all.iter().filter(|it| asked.is_some() || !it.has_only_unnamed()) {
        for (cluster, at) in &candidates.by_cluster {
            let header = &candidates.all[*at].header;
            let known = newest.entry(cluster).or_insert(header);
            if known.taken < header.taken {
                *known = header;
            }
        }
    }
    let clusters = choose_clusters(archive, &newest, &all, asked, own.as_ref())?;
    let cluster = &clusters[0];

    let mut source = RestoreSource::default();
    if let Some(header) = newest.get(cluster.as_str()).filter(|_| cluster != UNNAMED) {
        source.cluster.clone_from(cluster);
        source.cluster_name.clone_from(&header.cluster_name);
        source.predecessors =
            vec![Predecessor { cluster: cluster.clone(), ..Predecessor::default() }];
    }
    for other in newest.iter().filter(|(it, _)| !clusters.iter().any(|used| used == *it)) {
        let Alternative { flags, description } = option_for(other);
        let text = format!("passed over {flags}: {description}");
        source.diagnostics.push(Diagnostic::new(DiagnosticKind::SkippedCluster, text));
    }

    let mut gone = find_gone(&all, &clusters, newest.get(cluster.as_str()).copied(), lists);
    let unnamed = [UNNAMED.to_owned()];
    for candidates in all {
        let name = candidates.name.clone();
        if let Some(why) = gone.remove(&name) {
            let text = format!("{name} is left out, because that database {why}");
            source.diagnostics.push(Diagnostic::new(DiagnosticKind::LeftOut, text));
            continue;
        }
        let is_unnamed = asked.is_none() && candidates.has_only_unnamed();
        match candidates.into_newest(if is_unnamed { &unnamed } else { &clusters }, lists) {
            Ok(Some((BackupCandidate { backup, header }, diagnostic))) => {
                let saved = SavedVersion::of_listed(request.target_of(&name), &backup, &header);
                source
                    .saved
                    .push(SavedVersion { diagnostics: Vec::from_iter(diagnostic), ..saved });
            }
            Ok(None) => {
                let text = format!("{name} is left out: it has no backup of {cluster}");
                source.diagnostics.push(Diagnostic::new(DiagnosticKind::LeftUnchanged, text));
            }
            Err(error) => {
                source.unsaved.push(UnsavedDatabase::of(Diagnostic::of_error(name, &error)));
            }
        }
    }
    Ok(source)
}
