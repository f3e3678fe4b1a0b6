//! Removes the oldest backups of a database, after a new one was read back.
//!
//! *Invariant*: only backups that the new one [owns](super::owner) are counted or removed, unless
//! the operator asks for more. A backup that is found damaged does not count. One with later
//! commits than the new one always stays.

use std::collections::BTreeSet;
use std::time::SystemTime;

use anyhow::{Context as _, Result};
use futures::future::BoxFuture;

use super::file::is_sound;
use super::format::Header;
use super::storage_path::DestinationError;
use crate::listing::ListedBackup;

/// Start of the error of a retention. The new backup is good in spite of this error.
pub const NOT_REMOVED: &str = quire_base::phrases::NOT_REMOVED;

/// Verifying all kept backups would cost too much. One is verified for each that is to be removed,
/// the newest first. For a database up to `CHECKED_BYTES_MAX`, at least this many are.
const CHECKED_MAX: usize = 4;
const CHECKED_BYTES_MAX: u64 = 16 << 20;

#[derive(Clone, Copy)]
pub struct Retention {
    /// Number of backups to keep, with the new one.
    pub keep: u64,
    /// True when every backup counts, also one of another cluster or with a damaged header.
    pub of_any_cluster: bool,
}

impl Retention {
    /// Lowers `keep`, so that a backup is removed if the next one is also older than `since`. If
    /// unchanged databases get no backups, the count alone would keep deleted rows many times as
    /// long. `newest` must be later than `since`.
    pub fn since(self, since: SystemTime, newest: &Header, earlier: &[ListedBackup]) -> Retention {
        let own = earlier.iter().filter(|it| it.header.as_ref().is_ok_and(|it| newest.owns(it)));
        let later = own.filter(|it| it.backup.taken >= since).count() as u64;
        // Two more stay: `newest`, and the last one before `since`, which has that time's state.
        Retention { keep: self.keep.min(later + 2), ..self }
    }

    /// Applies the retention to the backups before `newest`. Returns the number of backups that it
    /// has left alone, because they belong to another cluster or schedule, or to an unknown one.
    /// Those of the clusters that this one was restored from also stay, but are not counted.
    pub fn apply(
        self,
        newest: &Header,
        earlier: Vec<ListedBackup>,
    ) -> BoxFuture<'_, Result<usize>> {
        Box::pin(async move { self.remove_surplus(newest, earlier).await.context(NOT_REMOVED) })
    }

    async fn remove_surplus(self, newest: &Header, earlier: Vec<ListedBackup>) -> Result<usize> {
        let predecessors = predecessors(newest, &earlier);

        // Only these may be removed. Another may be the last backup of some cluster or schedule.
        let mut own = Vec::new();
        let mut foreign = 0;
        let mut unread = None;
        for ListedBackup { backup, header } in earlier {
            match header {
                // The new backup is from a member that is behind, or from a copy of the cluster.
                Ok(header) if header.is_ahead_of(newest) => {}
                Ok(header) if newest.owns(&header) => own.push(backup.file),
                _ if self.of_any_cluster => own.push(backup.file),
                Ok(header) if predecessors.contains(header.cluster_or_unnamed()) => {}
                Err(error) if error.is::<DestinationError>() => unread = Some(error),
                _ => foreign += 1,
            }
        }

        // The new backup is one of those to keep.
        let wanted = usize::try_from(self.keep.saturating_sub(1)).unwrap_or(usize::MAX);
        let checked = match own.len().saturating_sub(wanted) {
            surplus if surplus > 0 && newest.bytes() <= CHECKED_BYTES_MAX => {
                surplus.max(CHECKED_MAX)
            }
            surplus => surplus,
        };

        // From the newest back. A damaged backup must not push out a sound one, so it takes no
        // room. Only the newest are read, to save traffic.
        let mut kept = 0;
        let mut removed = Vec::new();
        while let Some(file) = own.pop() {
            let has_room = kept < wanted;
            let is_trusted = kept >= checked;
            if has_room && (is_trusted || is_sound(&file).await?) {
                kept += 1;
            } else {
                removed.push(file);
            }
        }

        // The oldest goes first, because a store may lock young files.
        while let Some(file) = removed.pop() {
            file.remove().await?;
        }
        unread.map_or(Ok(foreign), Err)
    }
}

/// Returns the clusters that the one of `newest` was restored from, and theirs in turn.
fn predecessors(newest: &Header, earlier: &[ListedBackup]) -> BTreeSet<String> {
    let named_by = |header: &Header| header.restored_from.clone().into_iter().map(|it| it.cluster);
    let mut clusters: BTreeSet<String> = named_by(newest).collect();
    for header in earlier.iter().rev().filter_map(|it| it.header.as_ref().ok()) {
        if clusters.contains(header.cluster_or_unnamed()) {
            clusters.extend(named_by(header));
        }
    }
    clusters
}
