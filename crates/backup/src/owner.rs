//! Decides which cluster a backup belongs to, for retention and for restores.
//!
//! A header names its cluster. An *unnamed* backup has no such name, because Quire 0.14 or earlier
//! made it. It belongs to a cluster only if it fits into the history of that cluster's database.
//!
//! *Invariant*: the functions do no I/O. A backup with a cluster's name belongs to no other cluster.

use std::collections::BTreeMap;

use super::encryption::fingerprint;
use super::format::Header;

/// The placeholder for the cluster of unnamed backups.
pub const UNNAMED: &str = "none";

/// Returns the hash of `id` that names a cluster in backups. `None` for 0, the id before a join.
pub fn cluster_name(id: u64) -> Option<String> {
    // The id itself stays secret: whoever knows it could pose as a member.
    (id != 0).then(|| fingerprint(&id.to_le_bytes()))
}

/// Returns the name of a schedule in its backups. One database has one schedule for a destination.
pub fn schedule_name(destination: &str) -> String {
    fingerprint(destination.as_bytes())
}

impl Header {
    pub fn cluster_or_unnamed(&self) -> &str {
        self.cluster.as_deref().unwrap_or(UNNAMED)
    }

    /// True when the database of `later` may once have had the content of this backup.
    fn may_precede(&self, later: &Header) -> bool {
        let is_same = (self.version, self.digest) == (later.version, later.digest);
        self.page_size == later.page_size && (self.version < later.version || is_same)
    }

    /// True when this backup has commits of the same database that `other` lacks.
    pub fn is_ahead_of(&self, other: &Header) -> bool {
        let is_same_database = self.database_id.is_some()
            && (&self.cluster, self.database_id) == (&other.cluster, other.database_id);
        is_same_database && self.version > other.version
    }

    /// True when the retention that follows this backup may count and remove `earlier`.
    pub(super) fn owns(&self, earlier: &Header) -> bool {
        let is_same_cluster = match &earlier.cluster {
            Some(_) => earlier.cluster == self.cluster,
            None => self.foreign_until.as_ref().is_none_or(|until| *until < earlier.taken),
        };
        let is_of_other_schedule = match (&self.schedule, &earlier.schedule) {
            (Some(own), Some(other)) => own != other,
            _ => false,
        };
        is_same_cluster && self.database == earlier.database && !is_of_other_schedule
    }

    /// Returns the time of the newest unnamed backup that is not of this backup's cluster. No older
    /// unnamed backup is of that cluster either. `earlier` has the oldest backup first.
    pub(super) fn find_foreign_until(&self, earlier: &[&Header]) -> Option<String> {
        // What an earlier header has recorded still holds. It cannot be found again later, because
        // the growing version of this database makes any unnamed backup look like its past.
        let own = earlier.iter().copied().filter(|it| it.cluster == self.cluster).chain([self]);
        let recorded = own.filter_map(|it| it.foreign_until.clone()).max();

        // Where a second cluster writes, an unnamed backup may be that one's, whatever its version.
        let is_shared = earlier.iter().any(|it| it.cluster.is_some() && it.cluster != self.cluster);
        let mut later = self;
        for backup in earlier.iter().rev() {
            let is_foreign = backup.cluster.is_none() && (is_shared || !backup.may_precede(later));
            if is_foreign {
                return recorded.max(Some(backup.taken.clone()));
            }
            later = backup;
        }
        recorded
    }
}

/// Returns the position of each cluster's newest backup in `headers`, which has the oldest first.
pub fn newest_by_cluster(headers: &[&Header]) -> BTreeMap<String, usize> {
    let mut newest = BTreeMap::new();
    for (at, header) in headers.iter().enumerate() {
        newest.insert(header.cluster_or_unnamed().to_owned(), at);
    }

    // The unnamed backups may be those of the only other cluster, from before its upgrade.
    if newest.len() == 2
        && let Some(&unnamed) = newest.get(UNNAMED)
        && let Some(named) = headers.iter().rposition(|it| it.cluster.is_some())
        && is_one_history(headers, named, unnamed)
    {
        let cluster = headers[named].cluster_or_unnamed().to_owned();
        return BTreeMap::from([(cluster, named.max(unnamed))]);
    }
    newest
}

/// True when the backups at these two positions may be of one database. During a rolling upgrade, a
/// cluster makes backups of both kinds in any order.
fn is_one_history(headers: &[&Header], named: usize, unnamed: usize) -> bool {
    if named < unnamed {
        return headers[named].may_precede(headers[unnamed]);
    }
    let foreign_until = headers[named].find_foreign_until(&headers[..named]);
    foreign_until.is_none_or(|until| until < headers[unnamed].taken)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Reads backups such as `a7`: version 7 of the cluster `a`. `-7` is unnamed.
    fn headers(words: &str) -> Vec<Header> {
        let header = |(second, word): (u64, &str)| {
            let (cluster, version) = word.split_at(1);
            let (time, version) = (Duration::from_secs(second), version.parse().unwrap());
            let mut header = Header::new("shop", time, version, (4096, 1), second.into());
            header.cluster = (cluster != "-").then(|| cluster.to_owned());
            header
        };
        (0..).zip(words.split(' ')).map(header).collect()
    }

    /// Returns the versions of the backups that the last one owns.
    fn owned(mut all: Vec<Header>) -> Vec<u64> {
        let mut last = all.pop().unwrap();
        last.foreign_until = last.find_foreign_until(&all.iter().collect::<Vec<_>>());
        all.iter().filter(|it| last.owns(it)).map(|it| it.version).collect()
    }

    #[test]
    fn a_cluster_owns_its_name_and_the_unnamed_backups_of_its_history() {
        for (backups, expected) in [
            ("a1 b2 a3 a4", &[1, 3][..]),
            ("-1 -2 a3", &[1, 2]),
            ("-1 a2 -3 a4", &[1, 2, 3]),
            // The database was restored after the upgrade, so its versions began again.
            ("-8 a9 a1", &[8, 9]),
            ("-1 -9 a3", &[]),
            ("-1 -9 -2 a3", &[2]),
            // The same version with another digest is another database.
            ("-3 a3", &[]),
            ("-1 b2 a3", &[]),
            ("-1 a2 -3", &[]),
        ] {
            assert_eq!(owned(headers(backups)), expected, "{backups}");
        }
    }

    #[test]
    fn a_foreign_backup_stays_foreign_when_the_version_overtakes_it() {
        let mut all = headers("-9 a20 a21");
        all[1].foreign_until = Some(all[0].taken.clone());
        assert_eq!(owned(all), [20]);
    }

    #[test]
    fn a_schedule_does_not_own_the_backups_of_another() {
        let mut all = headers("a1 a2 a3 a4");
        for (at, destination) in [(0, "/one"), (1, "/two"), (3, "/one")] {
            all[at].schedule = Some(schedule_name(destination));
        }
        assert_eq!(owned(all), [1, 3]);
    }

    #[test]
    fn a_restore_tells_an_upgraded_cluster_from_two_clusters() {
        for (backups, expected) in [
            ("-1 -2", &[("none", 1)][..]),
            ("-1 a2", &[("a", 1)]),
            ("a1 -2", &[("a", 1)]),
            ("-9 a2", &[("a", 1), ("none", 0)]),
            ("a9 -2", &[("a", 0), ("none", 1)]),
            ("a1 b2 a3", &[("a", 2), ("b", 1)]),
        ] {
            let found = newest_by_cluster(&headers(backups).iter().collect::<Vec<_>>());
            let found: Vec<_> = found.iter().map(|(name, at)| (name.as_str(), *at)).collect();
            assert_eq!(found, expected, "{backups}");
        }
    }
}
