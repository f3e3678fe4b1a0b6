//! On the leader: checks one archive, writes new backups, and removes those that have expired. An
//! idle database needs that too, because a bucket's lifecycle rule may remove old files.
//!
//! One round of this work is an *inspection*. The upkeep writes backups itself. For a segment, or
//! to learn if files are lost, it asks the archiver through their shared [`ArchiveState`].
//!
//! *Invariant*: no restore within the retention period needs a file that is older than twice that
//! time. An inspection of an idle archive is one listing.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::StreamExt as _;
use tokio::time::{Instant, timeout_at};

use super::cursor::DatabaseMoment;
use super::mentions::Mentions;
use super::storage::SharedDestination;
use super::tenure::LeaderTenure;
use super::waiting::{SharedArchiveState, send_request};
use crate::backup::job::{header_of, pieces, recipients};
use crate::member::archives::{self, Archive, ArchiveEdit, ArchiveSettings};
use crate::member::{ArchiveState, Member, copies};
use quire_backup::StoragePath;
use quire_backup::history::{ArchiveListing, ArchiveRun, Manifest, RunCondition};
use quire_backup::history::{
    began_ms, check_storage, directory_of, remove_empty_directories, renew_mark,
};
use quire_backup::owner::cluster_name;
use quire_base::{DatabaseName, millis};
use quire_store::pages::Snapshot;

/// Time between two inspections: the shortest, after an error, while the database changes, and
/// while it is idle. None is longer than a quarter of the retention period.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(10);
const PAUSE_WHILE_BUSY: Duration = Duration::from_secs(600);
const PAUSE_WHILE_IDLE: Duration = Duration::from_secs(3600);

/// Longest pause while a dropped database's files have expired, but are not removed yet.
const PAUSE_WHILE_OVERDUE_MS: u64 = 60_000;

/// A bucket answers a listing with one request for this many files. An idle archive with more gets
/// a longer pause, so that its request rate stays the same.
const FILES_PER_REQUEST: usize = 1000;

/// A new backup is due when a restore would replay this many changed pages, and this many for each
/// page of the database.
const REPLAY_MIN: u64 = 4 << 20;
const REPLAY_PER_PAGE: u64 = 16;

/// Returns the time between two inspections of an idle archive.
fn idle_pause(keep: Duration, files: usize) -> Duration {
    let requests = u32::try_from(files / FILES_PER_REQUEST + 1).unwrap_or(u32::MAX);
    PAUSE_WHILE_IDLE.saturating_mul(requests).min(keep / 4)
}

/// One archive, with the handles that its inspections and its archiver share.
#[derive(Clone)]
pub(super) struct Upkeep {
    pub member: Arc<Member>,
    pub archive: Archive,
    pub state: SharedArchiveState,
    pub storage: Arc<SharedDestination>,
    pub mentions: Arc<Mentions>,
    pub tenure: LeaderTenure,
}

impl Upkeep {
    pub(super) fn now_ms(&self) -> u64 {
        millis(self.member.env().clock.unix())
    }

    /// Returns the start of the retention period.
    pub(super) fn retention_start_ms(&self) -> u64 {
        self.now_ms().saturating_sub(self.archive.keep_ms)
    }

    /// Returns the cluster's id, as the names of the archive's directories have it.
    pub(super) fn cluster(&self) -> Result<String> {
        cluster_name(self.member.network().cluster()).context("there is no cluster")
    }

    pub(super) async fn wait_until(&self, is_met: impl FnMut(&ArchiveState) -> bool) {
        // This cannot fail, because we hold the sender.
        let _ = self.state.subscribe().wait_for(is_met).await;
    }

    /// Returns the database as it is now. Fails once a later leader's entries are applied.
    pub(super) async fn moment(&self) -> Result<DatabaseMoment> {
        let moment = DatabaseMoment::now(&self.member, self.archive.id).await?;
        ensure!(moment.end.term <= self.tenure.term, "this node no longer leads");
        Ok(moment)
    }

    /// Returns the archive's directory. Fails for a destination without its marker, which may be a
    /// mount point without its storage. Commits that went there would be hidden by the next mount.
    pub(super) async fn checked_directory(&self) -> Result<StoragePath> {
        let destination = self.storage.path().await?;
        let directory = directory_of(destination, &self.cluster()?, self.archive.id);
        check_storage(destination, &directory).await?;
        Ok(directory)
    }

    /// Adds a backup of `snapshot`, which was the newest version at `time_ms`. Returns the name of
    /// the file.
    pub(super) async fn back_up(
        &self,
        run: &ArchiveRun,
        snapshot: Snapshot,
        name: &DatabaseName,
        time_ms: u64,
    ) -> Result<String> {
        let header = header_of(&self.member, &snapshot, name);
        let keys = recipients(&self.member).await?;
        // The listing that showed no backup may have been of an empty mount point.
        self.checked_directory().await?;

        // Pages that the archiver counts during the backup are later changes, and stay counted.
        let replay_before = self.state.borrow().replay_pages;
        let file = run.back_up(&header, time_ms, pieces(snapshot).boxed(), &keys).await?;
        self.state.send_modify(|state| state.replay_pages -= replay_before);

        tracing::info!(database = %name, version = header.version, "an archive has a new backup");
        Ok(file)
    }

    /// Inspects the archive at the start of `run`, and then from time to time. Never returns.
    pub(super) async fn run_inspections(&self, run: &ArchiveRun) {
        let keep = Duration::from_millis(self.archive.keep_ms);
        let mut mark_renewed_at = None;

        // Until the archiver has reached the database, the files may be those of another history.
        self.wait_until(|state| state.version.is_some()).await;

        loop {
            let began = Instant::now();
            let deadline = |pause: Duration| began + pause.min(keep / 4);
            let seen_version = self.state.borrow().version;
            let asked = self.state.borrow().backups_requested;

            let inspected = self.inspect(run, &mut mark_renewed_at).await;
            let error = inspected.as_ref().err().map(|error| format!("{error:#}"));
            self.state.send_modify(|state| {
                if error.is_some() {
                    state.backups_failed = asked;
                }
                state.upkeep_error = error;
            });
            let Ok(file_count) = inspected else {
                tokio::time::sleep(PAUSE_AFTER_ERROR.min(keep / 4)).await;
                continue;
            };

            // Wake early for new encryption keys, a long replay, or a request for a backup.
            tokio::time::sleep_until(deadline(PAUSE_MIN)).await;
            let is_urgent = |state: &ArchiveState| {
                let has_new_keys = state.keys.as_ref() != Some(&state.wanted_keys);
                has_new_keys || state.backups_requested > asked || self.is_replay_long(state)
            };
            if timeout_at(deadline(PAUSE_WHILE_BUSY), self.wait_until(is_urgent)).await.is_ok() {
                continue;
            }

            // A database that has changed is inspected now. An idle one must cause few requests.
            let is_due = |state: &ArchiveState| is_urgent(state) || state.version != seen_version;
            let idle_deadline = deadline(idle_pause(keep, file_count));
            let _ = timeout_at(idle_deadline, self.wait_until(is_due)).await;
        }
    }

    /// True when a restore would replay so many changed pages that a new backup pays.
    fn is_replay_long(&self, state: &ArchiveState) -> bool {
        let store = self.member.catalog().by_id(self.archive.id);
        let pages = store.map_or(0, |store| store.applied().page_count);
        state.replay_pages > REPLAY_MIN.max(REPLAY_PER_PAGE * u64::from(pages))
    }

    /// Checks the archive, renews its files, and removes the expired ones. Returns the number of
    /// files that it found.
    async fn inspect(
        &self,
        run: &ArchiveRun,
        mark_renewed_at: &mut Option<Instant>,
    ) -> Result<usize> {
        // Each destination has one archive of `_quire`, so that one refreshes the marker file.
        if self.archive.is_system() {
            self.renew_marker_if_due(mark_renewed_at).await?;
        }

        // The version is read first, so the listing must have all commits up to it.
        let version = self.state.borrow().version.unwrap_or(0);
        let listed = self.storage.list(&run.directory).await?;
        // A fork shows here at the latest, and so before any file is removed.
        let forked_until_ms = listed.forked_until_ms();
        self.state.send_modify(|state| state.forked_until_ms = forked_until_ms);

        let mut condition = RunCondition::of(run, &listed);
        if condition.has_lost_history(version, self.retention_start_ms()) {
            // A merge during the listing looks the same, so the archiver, which merges, must
            // decide. If files are lost, it ends this run.
            self.wait_for_check().await;
            condition = RunCondition::of(run, &self.storage.list(&run.directory).await?);
        }

        // On a full disk no backup succeeds until old files are removed. So expire before failing.
        let renewed = self.renew(run, &condition, version).await;
        if listed.has_expired_files(self.retention_start_ms()) {
            self.expire().await?;
        }
        renewed?;
        Ok(listed.count_files())
    }

    /// Rewrites the destination's marker file, before a lifecycle rule could remove it. Also
    /// removes empty directories.
    async fn renew_marker_if_due(&self, renewed_at: &mut Option<Instant>) -> Result<()> {
        // An empty mount point must not get a marker.
        self.checked_directory().await?;

        let every = Duration::from_millis(self.archive.keep_ms / 2);
        if renewed_at.is_none_or(|at| at.elapsed() >= every) {
            let destination = self.storage.path().await?;
            renew_mark(destination).await?;
            if copies::may_delete(&self.member).await {
                remove_empty_directories(destination, &self.cluster()?).await?;
            }
            *renewed_at = Some(Instant::now());
        }
        Ok(())
    }

    /// Writes the backup and the segment that are due. The archive has the commits up to `version`.
    async fn renew(&self, run: &ArchiveRun, condition: &RunCondition, version: u64) -> Result<()> {
        // The files are read for their encryption keys only once after each change of the keys.
        let keys = recipients(&self.member).await?;
        let is_checked = self.state.borrow().keys.as_deref() == Some(keys.fingerprint());
        let asked = self.state.borrow().backups_requested;
        let is_asked = asked > self.state.borrow().backups_done;
        let replaces_backup = is_asked || !(is_checked || condition.is_backup_for(&keys).await?);
        let replaces_segment = is_asked || !(is_checked || condition.is_segment_for(&keys).await?);

        // Even an idle archive renews its files within the retention period. The next inspection
        // may be a quarter of that time away.
        let busy_age_max = self.archive.keep_ms / 4;
        let idle_age_max = self.archive.keep_ms / 4 * 3;

        let (backup_version, backup_ms) = condition.newest_backup().unwrap_or_default();
        let has_changed = backup_version < version;
        let age_max = if has_changed { busy_age_max } else { idle_age_max };
        let is_backup_old = condition.backup_age_ms(self.now_ms()).is_none_or(|age| age > age_max);
        let is_replay_long = self.is_replay_long(&self.state.borrow());

        if is_backup_old || is_replay_long || replaces_backup {
            let _backup_permit = self.storage.acquire_backup_permit().await?;
            let moment = self.moment().await?;
            let Some((snapshot, name)) = moment.database else { return Ok(()) };
            // A late file of a leader that was frozen and deposed would look like a fork.
            self.member.confirm_by_quorum().await?;

            // Of two backups of a version, a restore takes that with the later time. After the
            // clock was set back, that must still be the new one.
            let earliest_ms = if replaces_backup { backup_ms + 1 } else { 0 };
            self.back_up(run, snapshot, &name, moment.end.time_ms.max(earliest_ms)).await?;
        }

        // The next leader resumes from the newest segment, and a restore to a time needs it too.
        let is_segment_old =
            condition.segment_age_ms(self.now_ms()).is_none_or(|age| age > idle_age_max);
        if is_segment_old || replaces_segment {
            self.wait_for_segment().await;
        }

        self.state.send_modify(|state| {
            state.keys = Some(keys.fingerprint().to_owned());
            state.backups_done = asked;
        });
        Ok(())
    }

    /// Has the archiver write a segment. If that fails, the run ends, and this wait with it.
    async fn wait_for_segment(&self) {
        let request = send_request(&self.state, ArchiveState::ask_for_segment);
        self.wait_until(|state| state.segments_done >= request).await;
    }

    /// Has the archiver look for lost files. If it finds some, the run ends, and this wait with it.
    async fn wait_for_check(&self) {
        let request = send_request(&self.state, ArchiveState::ask_for_check);
        self.wait_until(|state| state.checks_done >= request).await;
    }

    /// Removes the expired files, unless this cluster may be a clone of another. Returns the rest.
    pub(super) async fn expire(&self) -> Result<ArchiveListing> {
        let directory = self.checked_directory().await?;
        let left = if copies::may_delete(&self.member).await {
            ArchiveListing::expire(directory, self.now_ms(), self.longest_keep_ms().await?).await?
        } else {
            ArchiveListing::list(directory).await?
        };
        self.record_gaps(left.gaps());
        Ok(left)
    }

    /// Returns the longest retention period among the forks of this cluster. They share the older
    /// files, so we must not remove what another one still needs.
    async fn longest_keep_ms(&self) -> Result<u64> {
        let all = Manifest::read_all(self.storage.path().await?, &self.cluster()?).await?;
        let rivals =
            all.iter().filter(|manifest| manifest.is_of_other_copy(self.tenure.token(), &all));
        let times = rivals.filter_map(|manifest| manifest.database(self.archive.id)?.keep_ms);
        Ok(times.fold(self.archive.keep_ms, u64::max))
    }

    /// Shows gaps in the archive's status. `runs` are those that began after a gap.
    pub(super) fn record_gaps(&self, runs: Vec<u64>) {
        self.state.send_modify(|state| state.add_gaps(runs.into_iter().map(began_ms)));
    }

    /// After a drop: waits out the retention period, and removes the files and the archive's row.
    pub(super) async fn wait_for_expiry(&self) -> Result<()> {
        let keep_ms = self.archive.keep_ms;
        loop {
            let newest_timeline = self.expire().await?.timelines().pop();
            self.state.send_modify(|state| {
                state.version = newest_timeline.as_ref().map(|timeline| timeline.last_version());
                state.is_dropped = true;
                state.error = None;
                state.upkeep_error = None;
                // No commit can follow. So the log is not needed, and no request has to wait.
                state.needed_index = u64::MAX;
                state.segments_done = u64::MAX;
            });

            // A timeline that lacks its end may be another cluster's, so it stays.
            let Some(timeline) = newest_timeline.filter(|timeline| timeline.is_dropped()) else {
                break;
            };

            // Files can be overdue by our clock, and not yet by that of the destination.
            let left_ms =
                timeline.latest_ms().saturating_add(keep_ms).saturating_sub(self.now_ms());
            let pause_ms = if left_ms > 0 { left_ms } else { keep_ms.min(PAUSE_WHILE_OVERDUE_MS) };
            tokio::time::sleep(Duration::from_millis(pause_ms) + PAUSE_MIN).await;
        }

        // Taking the lock lets the next database with this name inherit the setting first.
        let mut settings = ArchiveSettings::lock(&self.member).await?;
        Ok(settings.edit(vec![ArchiveEdit::remove(&self.archive)]).await?)
    }

    /// Records in the cluster that the archive should have files, so that a later leader notices
    /// their loss.
    pub(super) async fn record_start(&self) -> Result<()> {
        let cluster = self.cluster()?;
        if !archives::has_started(&self.member, &self.archive, &cluster).await?
            && let Err(error) = archives::record_start(&self.member, &self.archive, &cluster).await
        {
            // Only a warning: a cluster that cannot write needs its archive all the more.
            tracing::warn!(database = self.archive.database, %error, "cannot note an archive's start");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An integration test counts the requests of one inspection. This checks how often it runs.
    #[test]
    fn an_idle_archive_of_any_size_is_listed_with_one_request_an_hour() {
        let keep = Duration::from_secs(30 * 86_400);
        for files in [0, 999, 1000, 100_000] {
            let hours = idle_pause(keep, files).as_secs() / 3600;
            assert_eq!(hours, files as u64 / 1000 + 1);
        }
        assert_eq!(idle_pause(Duration::from_secs(8), 5000), Duration::from_secs(2));
    }
}
