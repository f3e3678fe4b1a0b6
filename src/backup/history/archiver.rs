//! On the leader: writes the commits of one database to its archive.
//!
//! The work is three nested loops:
//!
//! 1. [`Archiver::run`] restarts after any error, from the files that the destination has.
//! 2. [`Archiver::write_runs`] begins an [`ArchiveRun`], and another one after each gap.
//! 3. [`Archiver::copy_commits`] calls [`Archiver::catch_up`] once a second. That has the cursor
//!    fill a batch from the log, and [`Archiver::append`] writes the batch as a segment.
//!
//! *Invariant*: the Raft log may be purged only up to commits that were written and read back. A
//! timeline that has lost files is followed by a new one, whose file names record the gap.

use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::{FutureExt as _, StreamExt as _};
use tokio::time::Instant;

use super::cursor::{
    CommitCursor, CursorStop, LargeDelta, LoggedRename, Scan, name_before_next_change, read_part,
};
use super::upkeep::Upkeep;
use super::waiting::send_request;
use crate::backup::job::recipients;
use crate::member::archives::{self, INTERVAL_MIN};
use crate::member::{ArchiveState, Failure, ParkedArchiver};
use quire_backup::StoragePath;
use quire_backup::history::{
    ArchiveEnd, ArchiveListing, ArchivePosition, ArchiveRun, CommitBatch, PageUse, RunCondition,
    RunLink,
};
use quire_backup::history::{CommitTime, SegmentWriter};
use quire_base::DatabaseName;
use quire_store::pages::{Point, Snapshot};

/// While an archive fails: time between two attempts to remove expired files, and their timeout.
const EXPIRY_EVERY: Duration = Duration::from_secs(10);

/// The start of page 1, which ends with the schema cookie.
type PageStart = [u8; 44];

/// The task that writes one archive.
pub(super) struct Archiver {
    pub upkeep: Upkeep,
}

/// A run that is being written.
struct OpenRun {
    writer: SegmentWriter,
    cursor: CommitCursor,
    /// The end of the last file, and so the start of the next batch.
    position: ArchivePosition,
    /// The database's size. `None` until the run has caught up for the first time.
    page_use: Option<PageUse>,
}

impl OpenRun {
    fn next_batch(&self) -> CommitBatch {
        let mut batch = CommitBatch::after(self.position);
        batch.page_use = self.page_use;
        batch
    }
}

/// Why a run has ended without an error.
enum RunEnding {
    /// The database was dropped or replaced.
    Dropped,
    /// Commits or files are missing.
    Gap,
    /// No log entry is missing, yet the log does not lead from the archive to the database: a fork.
    OtherHistory,
}

/// What one call of [`Archiver::catch_up`] must bring the archive up to.
struct CatchUpGoal {
    /// Index after the last applied entry of the log.
    log_end: u64,
    /// The database at that entry. `None` after a drop.
    database: Option<(Point, DatabaseName)>,
    /// The size of the database at that entry. It is read only if the run does not know it yet.
    page_use: Option<PageUse>,
}

/// True when the archive at `position` has exactly the database at `point`. The version alone would
/// not do, because another history can have the same number of commits.
fn is_at(position: &ArchivePosition, point: Point) -> bool {
    position.version == point.version
        && position.digest == point.digest
        && position.delta == (point.delta.term, point.delta.sequence)
}

impl Archiver {
    /// Writes the archive until its database is dropped and its files have expired.
    pub(super) async fn run(self) {
        let Upkeep { archive, state, storage, .. } = &self.upkeep;
        let mut expired_at: Option<Instant> = None;
        while let Err(error) = self.write_runs().boxed().await {
            // Log each error once, and fail the requests that waited for this attempt. A change of
            // leader is no failure of the archive, because the next leader continues it.
            let is_handover = matches!(error.downcast_ref(), Some(Failure::NotLeader));
            let error = Some(format!("{error:#}"));
            if state.borrow().error != error && !is_handover {
                tracing::warn!(database = archive.database, error, "an archive fails");
            }
            state.send_modify(|state| {
                state.error = error;
                state.segments_failed = state.segments_tried;
            });

            // The first backup is late. Record the start, so that a later leader sees the gap.
            if self.has_commits() {
                let _ = self.upkeep.record_start().await;
            }

            // Try again after a pause, or at once for a new request.
            let pause = async {
                storage.wait_to_retry().await;
                // On a full destination, only expiry frees space. Its error would be a repeat.
                if expired_at.is_none_or(|at| at.elapsed() >= EXPIRY_EVERY) {
                    let _ = tokio::time::timeout(EXPIRY_EVERY, self.upkeep.expire()).await;
                    expired_at = Some(Instant::now());
                }
            };
            let new_request =
                self.upkeep.wait_until(|state| state.segments_requested > state.segments_failed);
            tokio::select! {
                biased;
                () = new_request => {}
                () = pause.boxed() => {}
            }
        }
    }

    /// Writes one run after the other. After a drop of the database, waits until its files expire.
    async fn write_runs(&self) -> Result<()> {
        let Upkeep { member, archive, state, storage, tenure, .. } = &self.upkeep;
        state.send_modify(|state| state.segments_tried = state.segments_requested);
        let directory = self.upkeep.checked_directory().await?;

        // The link of the next run, if the last one has ended with a gap.
        let mut gap = None;
        loop {
            // Only the files say how far the archive has got. The cluster does not store that.
            let listed = storage.list(&directory).await?;
            let end = listed.end().await?;
            let ends_with_drop = end.as_ref().is_some_and(|end| end.is_dropped);
            if gap.is_none() && ends_with_drop && member.catalog().by_id(archive.id).is_none() {
                break;
            }

            let link = match gap {
                Some(link) => link,
                None => self.choose_link(&listed, end.as_ref()).await?,
            };
            let run = ArchiveRun::begin(&listed, link, self.upkeep.now_ms(), tenure.random);
            // A leader that was deposed during a pause would take the files of its successor for
            // another history, and begin a second timeline beside them.
            member.confirm_by_quorum().await?;
            self.upkeep.record_gaps(listed.gaps());
            state.send_modify(|state| state.version = None);

            // Resume after the last segment if possible. Otherwise a backup comes first.
            let open = match (link, end) {
                (RunLink::Continues(_), Some(end)) => {
                    Some(self.resume_timeline(&run, &listed, end))
                }
                _ => self.begin_timeline(&run).await?,
            };
            if matches!(link, RunLink::Gap(_)) {
                self.upkeep.record_gaps(vec![run.id]);
            }
            let Some(open) = open else { break };
            self.upkeep.record_start().await?;

            // `run_inspections` never returns. It runs concurrently with the copying, and ends with
            // it.
            let ending = tokio::select! {
                biased;
                ending = self.copy_commits(&run, open).boxed() => ending?,
                () = self.upkeep.run_inspections(&run).boxed() => continue,
            };
            gap = match ending {
                RunEnding::Dropped => break,
                RunEnding::Gap => Some(RunLink::Gap(self.replaced_run(&directory, &run).await?)),
                // A gap that names no run replaces nothing, so the other history's files stay.
                RunEnding::OtherHistory => Some(RunLink::Gap(0)),
            };
            tracing::error!(database = archive.database, "an archive has a gap, and begins again");
        }

        self.upkeep.wait_for_expiry().await
    }

    /// Decides how a new run joins the files that are there.
    async fn choose_link(
        &self,
        listed: &ArchiveListing,
        end: Option<&ArchiveEnd>,
    ) -> Result<RunLink> {
        let Upkeep { member, archive, state, .. } = &self.upkeep;

        // Resume only from a segment that was written since the archive was last turned on. The log
        // was not retained while it was off.
        if let Some(end) = end
            && end.position.index > archive.since
        {
            return Ok(RunLink::Continues(end.run));
        }

        // A new timeline begins. If commits are missing before it, its file names must say so, or
        // the archive would look complete.
        let has_damaged_end = end.is_none() && listed.has_segments();
        let has_lost_end = archives::has_started(member, archive, &self.upkeep.cluster()?).await?;
        // After an error the first backup comes late, so the times before it cannot be restored.
        let is_late = self.has_commits() && state.borrow().error.is_some();

        if has_damaged_end || has_lost_end || is_late {
            Ok(RunLink::Gap(listed.last_run()))
        } else {
            Ok(RunLink::Follows(listed.last_run()))
        }
    }

    fn has_commits(&self) -> bool {
        let Upkeep { member, archive, .. } = &self.upkeep;
        member.catalog().by_id(archive.id).is_some_and(|store| store.applied().version > 0)
    }

    /// Returns the run that the timeline after `run` replaces. Later runs are another cluster's.
    async fn replaced_run(&self, directory: &StoragePath, run: &ArchiveRun) -> Result<u64> {
        let last_run = self.upkeep.storage.list(directory).await?.last_run();
        let is_empty = last_run == 0;
        Ok(if is_empty { run.id } else { last_run.min(run.id) })
    }

    /// Resumes after the last segment of an earlier run.
    fn resume_timeline(
        &self,
        run: &ArchiveRun,
        listed: &ArchiveListing,
        end: ArchiveEnd,
    ) -> OpenRun {
        let ArchiveEnd { position, database, file, .. } = end;
        let condition = RunCondition::of(run, listed);
        self.upkeep.state.send_modify(|state| {
            state.replay_pages = position.replay;
            state.has_backup = condition.can_restore(position.version);
            // New segments are of no use without the files before them. The check comes after the
            // first `catch_up`, and ends this run if those files are really lost.
            if condition.has_lost_history(position.version, self.upkeep.retention_start_ms()) {
                state.ask_for_check();
            }
        });

        OpenRun {
            writer: SegmentWriter::new(run.clone(), database, file),
            cursor: CommitCursor::new(self.upkeep.archive.id, position.index),
            position,
            page_use: None,
        }
    }

    /// Begins a timeline with a backup and an empty segment. `None` if the database is gone.
    async fn begin_timeline(&self, run: &ArchiveRun) -> Result<Option<OpenRun>> {
        let Upkeep { archive, state, storage, .. } = &self.upkeep;
        state.send_modify(|state| state.has_backup = false);

        // The snapshot and the cursor are of one moment, so no commit falls between them.
        let backup_permit = storage.acquire_backup_permit().await?;
        let moment = self.upkeep.moment().await?;
        let cursor = CommitCursor::at(archive.id, &moment);
        let Some((snapshot, name)) = moment.database else { return Ok(None) };

        let (page_start, snapshot) = self.read_page_start(snapshot).await?;
        let Point { version, digest, delta, page_count, .. } = snapshot.point();
        let position = ArchivePosition {
            version,
            digest,
            delta: (delta.term, delta.sequence),
            page_size: snapshot.store().page_size(),
            cookie: page_start.last_chunk().copied().unwrap_or_default(),
            time: CommitTime { ms: moment.end.time_ms, is_known: true },
            index: cursor.resume_index(),
            replay: 0,
        };
        let file = self.upkeep.back_up(run, snapshot, &name, moment.end.time_ms).await?;
        drop(backup_permit);

        // A backup records no log index. The next leader needs the one in this empty segment to
        // resume.
        let mut open = OpenRun {
            writer: SegmentWriter::new(run.clone(), name.to_string(), file),
            cursor,
            position,
            page_use: PageUse::read(page_count, &page_start),
        };
        let empty = open.next_batch();
        self.append(&mut open, empty).await?;
        state.send_modify(|state| state.has_backup = true);
        Ok(Some(open))
    }

    /// Reads the start of page 1 on a thread that may block, and gives the snapshot back.
    async fn read_page_start(&self, snapshot: Snapshot) -> Result<(PageStart, Snapshot)> {
        let read = move || {
            let mut start = [0; size_of::<PageStart>()];
            snapshot.read(1, 0, &mut start).map(|_| (start, snapshot))
        };
        let executor = self.upkeep.member.env().executor;
        Ok(executor.blocking(read).await.context("the node is stopping")??)
    }

    /// Writes the new commits once a second, and when it is asked to, until the run must end.
    async fn copy_commits(&self, run: &ArchiveRun, mut open: OpenRun) -> Result<RunEnding> {
        let Upkeep { member, state, storage, .. } = &self.upkeep;
        let mut changes = state.subscribe();
        // The start of the last round that has written commits.
        let mut written_at = None;
        loop {
            let room = storage.acquire_round_permit().await?;
            let began = member.env().clock.monotonic();
            let next_round = Instant::now() + INTERVAL_MIN;
            let version_before = open.position.version;

            // This round answers only the requests so far. A later one may want a later commit.
            let asked = state.borrow().segments_requested;
            state.send_modify(|state| state.segments_tried = asked);
            let is_segment_wanted = asked > state.borrow().segments_done;
            if let Some(ending) = self.catch_up(&mut open, is_segment_wanted).await? {
                return Ok(ending);
            }
            drop(room);

            let checks_asked = state.borrow().checks_requested;
            let is_check_wanted = checks_asked > state.borrow().checks_done;
            if is_check_wanted && self.has_lost_history(run, &open).await? {
                return Ok(RunEnding::Gap);
            }

            if state.borrow().error.is_some() {
                storage.wake_failed_archives();
            }

            // The archive has every commit that the cursor has passed. Allow that part of the log
            // to be purged, and answer the requests.
            state.send_modify(|state| {
                state.needed_index = open.cursor.resume_index();
                state.version = Some(open.position.version);
                state.complete_at = began;
                state.segments_done = asked;
                state.checks_done = checks_asked;
                state.error = None;
            });

            let new_request = changes.wait_for(ArchiveState::has_requests).map(drop);
            let is_asked = tokio::time::timeout_at(next_round, new_request).await.is_ok();
            let was_idle = open.position.version == version_before;
            if !was_idle {
                written_at = Some(began);
            } else if !is_asked {
                self.park(&mut open).await;
            }
            self.wait_for_next_segment(&open, written_at).await;
        }
    }

    /// If the database has new commits, waits for its interval between segments, and then for the
    /// rate limit of its database set (see `pace.rs`).
    async fn wait_for_next_segment(&self, open: &OpenRun, written_at: Option<Duration>) {
        let Upkeep { member, archive, state, storage, .. } = &self.upkeep;
        let store = member.catalog().by_id(archive.id);
        if store.is_none_or(|it| it.applied().version == open.position.version) {
            return;
        }

        let every = state.borrow().interval;
        let interval_end = written_at.filter(|_| every > INTERVAL_MIN).map(|at| at + every);
        if !self.wait_until(open, interval_end.unwrap_or_default()).await {
            return;
        }
        let set = state.borrow().set.clone();
        if let Some(set) = set {
            let turn = storage.pace.reserve_slot(&set, member.env().clock.monotonic());
            self.wait_until(open, turn).await;
        }
    }

    /// Waits for a time on the monotonic clock. Returns false if the commits cannot wait that long:
    /// after a request, a rename or a new interval, or if `watch.rs` has ended the wait.
    async fn wait_until(&self, open: &OpenRun, turn: Duration) -> bool {
        let Upkeep { member, state, .. } = &self.upkeep;
        let every = state.borrow().interval;
        let is_urgent = |state: &ArchiveState| {
            state.has_requests()
                || state.database != open.writer.database()
                || state.interval != every
        };
        let now = member.env().clock.monotonic();
        if is_urgent(&state.borrow()) {
            return false;
        }
        if turn <= now {
            return true;
        }

        state.send_modify(|state| state.next_due_at = turn);
        let is_over = |state: &ArchiveState| is_urgent(state) || state.next_due_at != turn;
        let ended = tokio::time::timeout(turn - now, self.upkeep.wait_until(is_over)).await;
        state.send_modify(|state| state.next_due_at = member.env().clock.monotonic());
        ended.is_err()
    }

    /// Lists the files, and returns true if a restore would miss some. No merge can change them
    /// meanwhile, because this task makes the merges.
    async fn has_lost_history(&self, run: &ArchiveRun, open: &OpenRun) -> Result<bool> {
        let condition = RunCondition::of(run, &self.upkeep.storage.list(&run.directory).await?);
        // The time is read after the listing, so what has expired meanwhile is not missed.
        let has_lost =
            condition.has_lost_history(open.position.version, self.upkeep.retention_start_ms());
        if has_lost {
            // An unmounted disk has lost nothing. That is an error to retry, and no gap.
            self.upkeep.checked_directory().await?;
        }

        self.upkeep.state.send_modify(|state| state.has_backup = !has_lost);
        Ok(has_lost)
    }

    /// Waits until the database changes, or a request comes. Meanwhile `watch.rs` polls all idle
    /// databases, and lets the log be purged for them.
    async fn park(&self, open: &mut OpenRun) {
        let Upkeep { archive, state, .. } = &self.upkeep;
        let parked = ParkedArchiver {
            database: open.writer.database().to_owned(),
            version: open.position.version,
            unchanged_until: None,
            has_changed: false,
        };
        state.send_modify(|state| state.parked = Some(parked));

        let is_woken = |state: &ArchiveState| {
            state.has_requests() || state.parked.as_ref().is_none_or(|parked| parked.has_changed)
        };
        self.upkeep.wait_until(is_woken).await;

        // Skip the entries that `watch.rs` has passed. They have nothing for us, and may be purged.
        let mut quiet_until = None;
        state.send_modify(|state| {
            quiet_until = state.parked.take().and_then(|parked| parked.unchanged_until);
        });
        if let Some(quiet_until) = quiet_until
            && quiet_until.index > open.cursor.resume_index()
        {
            open.cursor = CommitCursor::after(archive.id, quiet_until);
        }
    }

    /// Writes all applied commits. Returns the reason if the run must end.
    ///
    /// If a segment is wanted, one is written even without commits. It tells a restore that the
    /// database had no further commit until now.
    async fn catch_up(
        &self,
        open: &mut OpenRun,
        is_segment_wanted: bool,
    ) -> Result<Option<RunEnding>> {
        // Only a leader that a quorum confirms after this time has all commits up to it.
        let began_ms = self.upkeep.now_ms();
        if is_segment_wanted {
            self.upkeep.member.confirm_by_quorum().await?;
        }

        let goal = self.find_goal(open).await?;
        let (mut batch, dropped_ms) = self.read_log(open, &goal).await?;
        let Some((point, name)) = goal.database else {
            self.append_last(open, batch, dropped_ms).await?;
            return Ok(Some(RunEnding::Dropped));
        };

        // Write the last batch. An archive that lacks commits must not say that it is complete
        // until now: a restore to that time would return old data. Neither must one that lacks a
        // rename: a restore would take the database for the holder of its old name.
        let is_renamed = name.as_str() != open.writer.database();
        let lacks_rename = is_renamed && open.cursor.has_skipped;
        let is_complete = is_at(&batch.end, point) && !lacks_rename;
        let records_time = is_complete && (is_segment_wanted || is_renamed);
        if records_time {
            batch.advance_time(began_ms);
        }
        if records_time || !batch.is_empty() {
            self.append(open, batch).await?;
        }

        // The log has not led to the database, so only a new backup can.
        if !is_complete {
            let ending =
                if open.cursor.has_skipped { RunEnding::Gap } else { RunEnding::OtherHistory };
            return Ok(Some(ending));
        }

        open.cursor.mark_complete();
        open.page_use = open.page_use.or(goal.page_use);
        if is_renamed {
            // The log has no timestamp for this rename, so the new name applies from now on.
            self.rename(open, &name).await?;
        }
        Ok(None)
    }

    /// Looks at the database as it is now. If the archive has all of that already, this moves the
    /// cursor to the end of the log, so that the commits of other databases need not be read.
    async fn find_goal(&self, open: &mut OpenRun) -> Result<CatchUpGoal> {
        let Upkeep { archive, state, .. } = &self.upkeep;
        let mut moment = self.upkeep.moment().await?;
        let Some((snapshot, name)) = moment.database.take() else {
            return Ok(CatchUpGoal { log_end: moment.end.index, database: None, page_use: None });
        };

        let point = snapshot.point();
        let mut page_use = None;
        if open.page_use.is_none() {
            let (page_start, _) = self.read_page_start(snapshot).await?;
            page_use = PageUse::read(point.page_count, &page_start);
        }

        // Only the log has a rename's time. During a failure, a rename may have been reverted.
        let may_be_renamed =
            name.as_str() != open.writer.database() || state.borrow().error.is_some();
        let has_large_delta = moment.staged_from.is_some();
        if is_at(&open.position, point) && !has_large_delta && !may_be_renamed {
            open.cursor = CommitCursor::at(archive.id, &moment);
        }

        Ok(CatchUpGoal { log_end: moment.end.index, database: Some((point, name)), page_use })
    }

    /// Reads the log up to the goal, and writes each batch but the last one. Returns the last
    /// batch, and the time of the database's drop if the log has one.
    async fn read_log(
        &self,
        open: &mut OpenRun,
        goal: &CatchUpGoal,
    ) -> Result<(CommitBatch, Option<u64>)> {
        let Upkeep { member, state, mentions, .. } = &self.upkeep;
        loop {
            let mut batch = open.next_batch();
            let archive_needs = state.borrow().needed_index;
            let scan =
                Scan { end: goal.log_end, archive_needs, is_dropped: goal.database.is_none() };

            match open.cursor.read(member, mentions, &mut batch, scan).await? {
                CursorStop::Full => self.append(open, batch).await?,
                CursorStop::Large { delta, time_ms } => {
                    self.append_large(open, batch, delta, time_ms).await?;
                }
                CursorStop::Renamed(rename) => {
                    self.follow_rename(open, batch, rename, goal).await?
                }
                CursorStop::End => return Ok((batch, None)),
                CursorStop::Dropped { time_ms } => return Ok((batch, time_ms)),
            }
        }
    }

    /// Writes the commits before a rename, and then takes the new name if the rename has succeeded.
    async fn follow_rename(
        &self,
        open: &mut OpenRun,
        mut before: CommitBatch,
        rename: LoggedRename,
        goal: &CatchUpGoal,
    ) -> Result<()> {
        let Upkeep { member, archive, .. } = &self.upkeep;

        // The log also has the renames that were refused. So look which name the database had
        // afterwards: at its next change, or else now.
        let later = open.cursor.next_index()..goal.log_end;
        let name_at_next_change = name_before_next_change(member, archive.id, later).await?;
        let name_now = goal.database.as_ref().map(|(_, name)| name);
        let name_after = name_at_next_change.as_ref().or(name_now);
        let has_succeeded =
            name_after == Some(&rename.to) && rename.from.as_str() == open.writer.database();

        if let Some(kept) = name_after.filter(|after| **after != rename.to) {
            // The rename was refused. A later drop has the old name, and so must the last segment.
            open.cursor.last_name = Some(kept.clone());
        }
        if has_succeeded {
            before.advance_time(rename.time_ms);
            self.append(open, before).await?;
            self.rename(open, &rename.to).await?;
        } else if !before.is_empty() {
            self.append(open, before).await?;
        }
        Ok(())
    }

    /// Writes the first segment with a new name, which applies from the end of the last one.
    async fn rename(&self, open: &mut OpenRun, name: &DatabaseName) -> Result<()> {
        open.writer.rename(name.to_string());
        let mut empty = open.next_batch();
        empty.advance_time(open.position.time.ms + 1);
        self.append(open, empty).await
    }

    /// Writes a batch that has every commit that the cursor has passed.
    async fn append(&self, open: &mut OpenRun, batch: CommitBatch) -> Result<()> {
        let resume_index = open.cursor.resume_index();
        self.write_segment(open, batch, resume_index).await
    }

    /// Writes a batch as a segment, lets the log be purged before `resume_index`, and merges small
    /// segments. A later leader that resumes after this segment reads the log from that index.
    async fn write_segment(
        &self,
        open: &mut OpenRun,
        mut batch: CommitBatch,
        resume_index: u64,
    ) -> Result<()> {
        debug_assert_eq!(batch.begin, open.position, "a segment begins where the last file ends");
        self.finish_batch(&mut batch, resume_index);
        let keys = recipients(&self.upkeep.member).await?;
        self.check_last_file(open).await?;

        // The writer returns only after it has read the file back.
        let end = batch.end;
        let page_use = batch.page_use;
        open.writer.append(batch, &keys).await?;
        self.advance_to(open, end, page_use);

        // The commits are safe. A merge that fails only leaves more files.
        open.writer.merge_nothing_before(self.upkeep.retention_start_ms());
        open.writer.share_memory_among(self.upkeep.member.archiving().count());
        if let Err(error) = open.writer.merge(&keys).await {
            let database = &self.upkeep.archive.database;
            tracing::warn!(database, %error, "cannot merge an archive's files");
        }
        Ok(())
    }

    /// Writes the commits before a large delta, and then the delta as a segment of its own. Its
    /// parts are read from the log again one by one, so that it is never in memory as a whole.
    async fn append_large(
        &self,
        open: &mut OpenRun,
        before: CommitBatch,
        delta: LargeDelta,
        time_ms: Option<u64>,
    ) -> Result<()> {
        let member = self.upkeep.member.clone();
        let first_part = delta.parts[0];

        // The cursor is past the large delta already. Its parts must stay in the log until they
        // are written too.
        if !before.is_empty() {
            self.write_segment(open, before, first_part).await?;
        }

        let mut batch = open.next_batch();
        debug_assert!(batch.is_followed_by(&delta.header), "the cursor has checked the fence");
        batch.add_without_record(
            &delta.header,
            &read_part(member.clone(), first_part).await?,
            time_ms,
        );
        self.finish_batch(&mut batch, open.cursor.resume_index());
        let keys = recipients(&member).await?;
        self.check_last_file(open).await?;

        let count = delta.parts.len();
        let parts =
            futures::stream::iter(delta.parts).then(move |index| read_part(member.clone(), index));
        open.writer.append_parts(&batch, (count, parts.boxed()), &keys).await?;
        self.advance_to(open, batch.end, batch.page_use);
        Ok(())
    }

    /// Ends the timeline of a database that was dropped or replaced at `dropped_ms`.
    async fn append_last(
        &self,
        open: &mut OpenRun,
        mut batch: CommitBatch,
        dropped_ms: Option<u64>,
    ) -> Result<()> {
        let Upkeep { member, archive, state, .. } = &self.upkeep;
        if open.cursor.has_skipped {
            // No database is left to compare with, so the skipped entries may have had commits.
            // An end without a known time tells a restore so.
            batch.end.time.is_known = false;
            let database = &archive.database;
            tracing::error!(database, "an archive may lack the last commits before a drop");
            state.send_modify(|state| state.add_gaps([self.upkeep.now_ms()]));
        } else if let Some(dropped_ms) = dropped_ms {
            batch.advance_time(dropped_ms);
        }
        if let Some(name) = &open.cursor.last_name {
            open.writer.rename(name.to_string());
        }

        // The log may be purged after this file, so the file must not go to an empty mount point.
        self.upkeep.checked_directory().await?;
        let keys = recipients(member).await?;
        open.writer.append_last(&batch, &keys).await?;
        Ok(())
    }

    /// Adds to the end of a batch what a later leader needs to resume there.
    fn finish_batch(&self, batch: &mut CommitBatch, resume_index: u64) {
        let state = &self.upkeep.state;
        state.send_modify(|state| state.replay_pages += batch.pages);
        batch.end.index = resume_index;
        batch.end.replay = state.borrow().replay_pages;
    }

    /// Checks that the last file that we wrote still exists. Without it, a restore cannot reach the
    /// next segment.
    async fn check_last_file(&self, open: &OpenRun) -> Result<()> {
        let storage = &self.upkeep.storage;
        if storage.may_skip_file_check() {
            return Ok(());
        }
        let missing = open.writer.missing_file().await?;
        storage.record_last_file(missing.is_none());
        let Some(file) = missing else { return Ok(()) };

        // If the storage is not mounted, this fails, and the commits stay in the log.
        self.upkeep.checked_directory().await?;

        // The check after this round decides whether a new timeline must begin.
        tracing::warn!(database = self.upkeep.archive.database, file, "an archive has lost a file");
        send_request(&self.upkeep.state, ArchiveState::ask_for_check);
        Ok(())
    }

    /// Moves the run to the `end` of a verified segment, and lets the log be purged up to it.
    fn advance_to(&self, open: &mut OpenRun, end: ArchivePosition, page_use: Option<PageUse>) {
        open.position = end;
        open.page_use = page_use;
        self.upkeep
            .state
            .send_modify(|state| state.needed_index = state.needed_index.max(end.index));
    }
}
