//! Finds the most up-to-date data directory of a cluster's members, by its last log entry.
//!
//! *Invariant*: an empty directory, or one that is named twice, never counts as a further member.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::anyhow;

use super::source::DqliteDirectory;
use crate::node::hosted::{FOUNDERS, HostDir};
use quire_base::MemberInfo;
use quire_cli::process::{CommandError, note, say};
use quire_store::log::LogId;

/// Advice for a member's directory that cannot be used.
pub(super) const OTHER_MEMBERS: &str = "If this directory is damaged, leave it out, and name only \
                                        those of the other members";

pub(super) struct MemberDirectory {
    pub dir: PathBuf,
    last: LogId,
    /// The last entry once a pending recovery has run. Other members may have run theirs already.
    rank: LogId,
    pub members: Vec<MemberInfo>,
    /// `None` for dqlite, whose clusters have no id.
    cluster: Option<u64>,
}

impl MemberDirectory {
    /// Describes a directory without a cluster's id, and without a pending recovery.
    fn new(dir: &Path, last: LogId, members: Vec<MemberInfo>) -> MemberDirectory {
        MemberDirectory { dir: dir.into(), last, rank: last, members, cluster: None }
    }

    pub(super) fn of_dqlite(source: &DqliteDirectory) -> MemberDirectory {
        let (term, index) = source.last;
        MemberDirectory::new(&source.dir, LogId { term, index }, source.members.clone())
    }

    pub(super) fn of_quire(path: &Path) -> Result<MemberDirectory, CommandError> {
        let dir = HostDir::new(path);
        if let Some(name) = dir.file_of_dqlite()? {
            return Err(CommandError::Usage(format!(
                "{} has dqlite's file {name}: name the directories that Quire's library has used",
                path.display()
            )));
        }

        let unreadable = |error| {
            let message = anyhow!("{}: {error}. {OTHER_MEMBERS}", path.display());
            CommandError::Operation(message)
        };
        let last = dir.last_entry().map_err(|error| {
            if error.is_configuration() { error.into() } else { unreadable(error) }
        })?;
        let Some(last) = last else {
            return Ok(MemberDirectory::new(path, LogId { term: 0, index: 0 }, Vec::new()));
        };
        let (cluster, members) = dir.cluster()?;
        let rank = dir.last_entry_after_start(last)?;
        Ok(MemberDirectory { dir: path.into(), last, rank, members, cluster: Some(cluster) })
    }

    fn is_of_other_cluster(&self, newest: &MemberDirectory) -> bool {
        if let Some((own, other)) = self.cluster.zip(newest.cluster) {
            return own != other;
        }
        match self.members.len() {
            0 => return false,
            // A sole member leads, so only a later copy of its directory can be ahead of it.
            1 => return self.members != newest.members,
            _ => {}
        }

        // The bootstrap node has the same id in all clusters, so it counts only as a sole member.
        let is_listed = |member: &MemberInfo| {
            let is_same = |it: &MemberInfo| it.id == member.id && it.address == member.address;
            let is_distinctive = newest.members.len() == 1 || !FOUNDERS.contains(&member.id);
            is_distinctive && newest.members.iter().any(is_same)
        };
        !self.members.iter().any(is_listed)
    }

    fn addresses(&self) -> String {
        let addresses: Vec<&str> = self.members.iter().map(|it| it.address.as_str()).collect();
        addresses.join(", ")
    }
}

/// Prints each directory's last log entry, and returns the index of the newest in `logs`.
pub(super) fn choose(logs: &[MemberDirectory]) -> Result<usize, CommandError> {
    let with_data = (0..logs.len()).filter(|at| !logs[*at].members.is_empty());
    let Some(at) = with_data.rev().max_by_key(|at| logs[*at].rank) else {
        let dirs: Vec<String> = logs.iter().map(|it| it.dir.display().to_string()).collect();
        return Err(CommandError::Usage(format!(
            "{} has no cluster's data: name the directory that the program gives to the library. It \
             has the file metadata1, and LXD's is database/global",
            dirs.join(", ")
        )));
    };
    let newest = &logs[at];
    if let Some(other) = logs.iter().find(|log| log.is_of_other_cluster(newest)) {
        return Err(CommandError::Usage(format!(
            "{} (members: {}) and {} (members: {}) are of different clusters, or of different \
             recoveries: name only the directories of the one to keep",
            newest.dir.display(),
            newest.addresses(),
            other.dir.display(),
            other.addresses(),
        )));
    }

    let mut counted = BTreeSet::new();
    for log in logs {
        let shown = log.dir.display();
        if log.members.is_empty() {
            say(format_args!("{shown}: no data"));
            continue;
        }
        let LogId { term, index } = log.last;
        let mark = if std::ptr::eq(log, newest) { ", the newest" } else { "" };
        say(format_args!("{shown}: term {term}, entry {index}{mark}"));
        counted.insert(log.dir.canonicalize().unwrap_or_else(|_| log.dir.clone()));
    }

    let voters = newest.members.iter().filter(|it| it.votes()).count();
    if counted.len() <= voters / 2 {
        note(format_args!(
            "warning: the cluster has {voters} voters, and one that you did not name may have newer \
             writes: name the directories of all"
        ));
    }
    Ok(at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_base::Role;

    fn log(members: &[(u64, &str)]) -> MemberDirectory {
        let member = |&(id, address): &(u64, &str)| MemberInfo {
            id,
            address: address.into(),
            role: Role::Voter,
        };
        let last = LogId { term: 1, index: 1 };
        let members = members.iter().map(member).collect();
        MemberDirectory { dir: PathBuf::new(), last, rank: last, members, cluster: None }
    }

    #[test]
    fn clusters_at_the_same_addresses_are_told_apart_by_their_members() {
        let newest = log(&[(1, "a"), (20, "b"), (30, "c")]);
        assert!(log(&[(1, "a"), (21, "b"), (31, "c")]).is_of_other_cluster(&newest));
        assert!(log(&[(1, "x"), (20, "y")]).is_of_other_cluster(&newest));
        assert!(!log(&[(1, "a"), (20, "b")]).is_of_other_cluster(&newest));
        assert!(log(&[(1, "a")]).is_of_other_cluster(&newest));
        assert!(!newest.is_of_other_cluster(&log(&[(1, "a")])));
    }
}
