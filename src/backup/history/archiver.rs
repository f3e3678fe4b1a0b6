//! On the leader: writes the commits of one database to its archive. After any error it begins again
//! from what the destination has.
//!
//! *Invariant*: the log is released only up to commits that were read back. A line that has lost
//! files is followed by a new one, and the names of that one say that there is a gap.

use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::{FutureExt as _, StreamExt as _};
use tokio::time::Instant;

use super::cursor::{Cursor, Pause, Stage, name_before_next_change, read_part};
use super::upkeep::Upkeep;
use crate::backup::job::recipients;
use crate::member::{ArchiveState, Parked, archives};
use quire_backup::Place;
use quire_backup::history::{Batch, Condition, Directory, End, Link, PageUse, Position, Run};
use quire_backup::history::{Time, Writer};
use quire_base::DatabaseName;
use quire_store::pages::{Point, Snapshot};

/// Time between two segments, and the pause after an error.
const EVERY: Duration = Duration::from_secs(1);

/// While an archive fails: time between two attempts to remove expired files, and their limit.
const EXPIRY_EVERY: Duration = Duration::from_secs(10);

/// The start of page 1, which ends with the schema cookie.
type PageStart = [u8; 44];

pub(super) struct Archiver {
    pub files: Upkeep,
}

/// A run that is being written.
struct Open {
    writer: Writer,
    cursor: Cursor,
    position: Position,
    /// Unknown from the start of a run until it has caught up.
    page_use: Option<PageUse>,
}

impl Open {
    fn next_batch(&self) -> Batch {
        let mut batch = Batch::after(self.position);
        batch.page_use = self.page_use;
        batch
    }
}

enum Ending {
    Dropped,
    /// Commits or files are missing.
    Gap,
    /// The log is whole, and does not lead from the archive to the database.
    OtherHistory,
}

fn is_at(position: &Position, point: Point) -> bool {
    (position.version, position.digest, position.delta)
        == (point.version, point.digest, (point.delta.term, point.delta.sequence))
}

impl Archiver {
    pub(super) async fn run(self) {
        let Upkeep { archive, state, .. } = &self.files;
        let mut expired_at: Option<Instant> = None;
        while let Err(error) = self.follow().boxed().await {
            let error = Some(format!("{error:#}"));
            if state.borrow().error != error {
                tracing::warn!(database = archive.database, error, "an archive fails");
            }
            state.send_modify(|state| {
                state.error = error;
                state.failed = state.tried;
            });

            let pause = async {
                // If the place is full, only this makes room. Its error would be the same one.
                if expired_at.is_none_or(|at| at.elapsed() >= EXPIRY_EVERY) {
                    let _ = tokio::time::timeout(EXPIRY_EVERY, self.files.expire()).await;
                    expired_at = Some(Instant::now());
                }
                tokio::time::sleep(EVERY).await;
            };
            let asked = async { drop(state.subscribe().wait_for(|it| it.asked > it.failed).await) };
            tokio::select! {
                biased;
                () = asked => {}
                () = pause.boxed() => {}
            }
        }
    }

    async fn follow(&self) -> Result<()> {
        let Upkeep { member, archive, state, storage, tenure } = &self.files;
        state.send_modify(|state| state.tried = state.asked);
        let directory = self.files.checked_directory().await?;
        let mut gap = None;
        loop {
            let listed = storage.list(&directory).await?;
            let end = listed.end().await?;
            let has_ended = end.as_ref().is_some_and(|end| end.is_dropped);
            if gap.is_none() && has_ended && member.catalog().by_id(archive.id).is_none() {
                break;
            }
            let link = match gap {
                Some(link) => link,
                None => self.link_to(&listed, end.as_ref()).await?,
            };
            let run = Run::begin(&listed, link, self.files.now_ms(), tenure.random);
            // A leader that was deposed during a pause would take the files of its successor for
            // another history, and begin a second line beside them.
            member.confirm_by_quorum().await?;
            self.files.note_gaps(listed.gaps());
            state.send_modify(|state| state.version = None);

            let open = match end.filter(|_| matches!(link, Link::Continues(_))) {
                Some(end) => Some(self.resume(&run, &listed, end)),
                None => self.begin(&run).await?,
            };
            if matches!(link, Link::Gap(_)) {
                self.files.note_gaps(vec![run.id]);
            }
            let Some(open) = open else { break };
            self.files.note_start().await?;

            let ending = tokio::select! {
                biased;
                ending = self.copy(&run, open).boxed() => ending?,
                () = self.files.keep_up(&run).boxed() => continue,
            };
            gap = Some(match ending {
                Ending::Dropped => break,
                Ending::Gap => Link::Gap(self.last_run(&directory, &run).await?),
                // A gap that names no run leaves the files of the other history where they are.
                Ending::OtherHistory => Link::Gap(0),
            });
            tracing::error!(database = archive.database, "an archive has a gap, and begins again");
        }
        self.files.wait_for_expiry().await
    }

    /// Decides how a new run joins the files that are there.
    async fn link_to(&self, listed: &Directory, end: Option<&End>) -> Result<Link> {
        let Upkeep { member, archive, .. } = &self.files;
        if let Some(end) = end.filter(|end| end.position.index > archive.since) {
            return Ok(Link::Continues(end.run));
        }
        let has_damaged_end = end.is_none() && listed.has_segments();
        let has_lost_end = archives::has_started(member, archive, &self.files.cluster()?).await?;
        // The first backup comes late, so the commits from the time of the failure are not in it.
        let has_commits =
            member.catalog().by_id(archive.id).is_some_and(|it| it.applied().version > 0);
        let is_late = has_commits && self.files.state.borrow().error.is_some();
        if has_damaged_end || has_lost_end || is_late {
            Ok(Link::Gap(listed.last_run()))
        } else {
            Ok(Link::Follows(listed.last_run()))
        }
    }

    /// Returns the run that the line after `run` replaces. Later runs are another cluster's.
    async fn last_run(&self, directory: &Place, run: &Run) -> Result<u64> {
        Ok(match self.files.storage.list(directory).await?.last_run() {
            0 => run.id,
            last => last.min(run.id),
        })
    }

    /// Goes on after the last segment of an earlier run.
    fn resume(&self, run: &Run, listed: &Directory, end: End) -> Open {
        let End { position, database, file, .. } = end;
        let condition = Condition::of(run, listed);
        self.files.state.send_modify(|state| {
            state.replay = position.replay;
            state.has_backup = condition.can_restore(position.version);
            if condition.has_lost_history(position.version, self.files.start_ms()) {
                state.ask_for_check();
            }
        });
        let cursor = Cursor::new(self.files.archive.id, position.index);
        Open { writer: Writer::new(run.clone(), database, file), cursor, position, page_use: None }
    }

    async fn read_page_start(&self, snapshot: Snapshot) -> Result<(PageStart, Snapshot)> {
        let read = move || {
            let mut start = [0; size_of::<PageStart>()];
            snapshot.read(1, 0, &mut start).map(|_| (start, snapshot))
        };
        let executor = self.files.member.env().executor;
        Ok(executor.blocking(read).await.context("the node is stopping")??)
    }

    /// Begins a line with a backup. `None` if the database is gone.
    async fn begin(&self, run: &Run) -> Result<Option<Open>> {
        let Upkeep { archive, state, storage, .. } = &self.files;
        state.send_modify(|state| state.has_backup = false);
        let turn = storage.wait_for_turn_to_back_up().await?;
        let moment = self.files.moment().await?;
        let cursor = Cursor::at(archive.id, &moment);
        let Some((snapshot, name)) = moment.database else { return Ok(None) };

        let (start, snapshot) = self.read_page_start(snapshot).await?;
        let Point { version, digest, delta, page_count, .. } = snapshot.point();
        let position = Position {
            version,
            digest,
            delta: (delta.term, delta.sequence),
            page_size: snapshot.store().page_size(),
            cookie: start.last_chunk().copied().unwrap_or_default(),
            time: Time { ms: moment.time_ms, is_known: true },
            index: cursor.needs(),
            replay: 0,
        };
        let file = self.files.back_up(run, (snapshot, name.clone()), moment.time_ms).await?;
        drop(turn);

        let writer = Writer::new(run.clone(), name.to_string(), file);
        let page_use = PageUse::read(page_count, &start);
        let mut open = Open { writer, cursor, position, page_use };
        let batch = open.next_batch();
        self.append(&mut open, batch).await?;
        // Without this segment, the next leader could not go on from the backup.
        state.send_modify(|state| state.has_backup = true);
        Ok(Some(open))
    }

    /// Checks that the last file that we wrote still exists. Without it, a restore cannot reach the
    /// next segment.
    async fn check_last_file(&self, open: &Open) -> Result<()> {
        let Some(file) = open.writer.missing_file().await? else { return Ok(()) };
        self.files.checked_directory().await?;
        tracing::warn!(database = self.files.archive.database, file, "an archive has lost a file");
        self.files.state.send_modify(|state| {
            state.ask_for_check();
        });
        Ok(())
    }

    /// Lists the files, while no merge changes them. Returns true if some are lost.
    async fn has_lost_history(&self, run: &Run, open: &Open) -> Result<bool> {
        let condition = Condition::of(run, &self.files.storage.list(&run.directory).await?);
        let version = open.position.version;
        // The time is read after the listing, so what has expired meanwhile is not missed.
        let has_lost = condition.has_lost_history(version, self.files.start_ms());
        if has_lost {
            // An empty mount point has lost nothing.
            self.files.checked_directory().await?;
        }
        self.files.state.send_modify(|state| state.has_backup = !has_lost);
        Ok(has_lost)
    }

    /// Completes the end of a batch.
    fn close(&self, cursor_needs: u64, batch: &mut Batch) {
        let state = &self.files.state;
        state.send_modify(|state| state.replay += batch.pages);
        batch.end.index = cursor_needs;
        batch.end.replay = state.borrow().replay;
    }

    fn note_written(&self, open: &mut Open, end: Position, page_use: Option<PageUse>) {
        open.position = end;
        open.page_use = page_use;
        self.files.state.send_modify(|state| state.needs = state.needs.max(end.index));
    }

    async fn append(&self, open: &mut Open, batch: Batch) -> Result<()> {
        self.append_before(open, open.cursor.needs(), batch).await
    }

    async fn append_before(&self, open: &mut Open, index: u64, mut batch: Batch) -> Result<()> {
        self.close(index, &mut batch);
        let to = recipients(&self.files.member).await?;
        self.check_last_file(open).await?;

        let (end, page_use) = (batch.end, batch.page_use);
        open.writer.append(batch, &to).await?;
        self.note_written(open, end, page_use);

        open.writer.merge_nothing_before(self.files.start_ms());
        if let Err(error) = open.writer.merge(&to).await {
            let database = &self.files.archive.database;
            tracing::warn!(database, %error, "cannot merge an archive's files");
        }
        Ok(())
    }

    async fn append_large(
        &self,
        open: &mut Open,
        before: Batch,
        stage: Stage,
        time: Option<u64>,
    ) -> Result<()> {
        let (member, first) = (self.files.member.clone(), stage.parts[0]);
        if !before.is_empty() {
            self.append_before(open, first, before).await?;
        }
        let mut batch = open.next_batch();
        batch.note(&stage.header, &read_part(member.clone(), first).await?, time);
        self.close(open.cursor.needs(), &mut batch);
        let to = recipients(&member).await?;
        self.check_last_file(open).await?;

        let count = stage.parts.len();
        let parts =
            futures::stream::iter(stage.parts).then(move |index| read_part(member.clone(), index));
        open.writer.append_parts(&batch, (count, parts.boxed()), &to).await?;
        self.note_written(open, batch.end, batch.page_use);
        Ok(())
    }

    /// Writes the new commits once a second, and when it is asked to.
    async fn copy(&self, run: &Run, mut open: Open) -> Result<Ending> {
        let Upkeep { member, state, .. } = &self.files;
        let mut changes = state.subscribe();
        loop {
            let began = member.env().clock.monotonic();
            let next = Instant::now() + EVERY;
            let version_before = open.position.version;
            let asked = state.borrow().asked;
            state.send_modify(|state| state.tried = asked);

            let marks = asked > state.borrow().answered;
            if let Some(ending) = self.catch_up(&mut open, marks).await? {
                return Ok(ending);
            }
            let checks_asked = state.borrow().checks_asked;
            let checks = checks_asked > state.borrow().checks_done;
            if checks && self.has_lost_history(run, &open).await? {
                return Ok(Ending::Gap);
            }
            state.send_modify(|state| {
                state.needs = open.cursor.needs();
                state.version = Some(open.position.version);
                state.complete_at = began;
                state.answered = asked;
                state.checks_done = checks_asked;
                state.error = None;
            });

            let is_asked = changes.wait_for(ArchiveState::has_requests).map(drop);
            let is_asked = tokio::time::timeout_at(next, is_asked).await.is_ok();
            if !is_asked && open.position.version == version_before {
                self.park(&mut open).await;
            }
        }
    }

    /// Waits until the database changes, or a request comes. One task watches all idle databases,
    /// and releases the log for them.
    async fn park(&self, open: &mut Open) {
        let Upkeep { archive, state, .. } = &self.files;
        let database = open.writer.database().to_owned();
        let version = open.position.version;
        let parked = Parked { database, version, quiet_until: None, has_changed: false };
        state.send_modify(|state| state.parked = Some(parked));

        let is_woken = |state: &ArchiveState| {
            state.has_requests() || state.parked.as_ref().is_none_or(|it| it.has_changed)
        };
        drop(state.subscribe().wait_for(is_woken).await);

        let mut quiet_until = None;
        state.send_modify(|state| quiet_until = state.parked.take().and_then(|it| it.quiet_until));
        if let Some(end) = quiet_until.filter(|end| end.index > open.cursor.needs()) {
            open.cursor = Cursor::after(archive.id, end);
        }
    }

    /// Writes all applied commits. With `marks`, the archive also learns that there are no others.
    async fn catch_up(&self, open: &mut Open, marks: bool) -> Result<Option<Ending>> {
        let Upkeep { member, archive, state, .. } = &self.files;
        let asked_ms = self.files.now_ms();
        if marks {
            member.confirm_by_quorum().await?;
        }
        let mut moment = self.files.moment().await?;
        let mut database = None;
        let mut page_use = None;
        if let Some((snapshot, name)) = moment.database.take() {
            let point = snapshot.point();
            if open.page_use.is_none() {
                page_use =
                    PageUse::read(point.page_count, &self.read_page_start(snapshot).await?.0);
            }
            // Only the log has the time of a rename. During a failure, one may have been undone.
            let may_be_renamed =
                name.as_str() != open.writer.database() || state.borrow().error.is_some();
            if is_at(&open.position, point) && moment.staged_from.is_none() && !may_be_renamed {
                open.cursor = Cursor::at(archive.id, &moment);
            }
            database = Some((point, name));
        }

        let (mut batch, dropped_ms) = loop {
            let mut batch = open.next_batch();
            let range = (state.borrow().needs, moment.end);
            match open.cursor.read(member, &mut batch, range, database.is_none()).await? {
                Pause::Full => self.append(open, batch).await?,
                Pause::Large(stage, time) => self.append_large(open, batch, stage, time).await?,
                Pause::Renamed { from, name, time_ms } => {
                    // The log also has the renames that were refused.
                    let later = open.cursor.position()..moment.end;
                    let next = name_before_next_change(member, archive.id, later).await?;
                    let after = next.as_ref().or(database.as_ref().map(|(_, name)| name));
                    if let Some(kept) = after.filter(|after| **after != name) {
                        // A drop that follows has this name, and so must the last segment.
                        open.cursor.renamed = Some(kept.clone());
                    }
                    if after == Some(&name) && from.as_str() == open.writer.database() {
                        batch.pass_time(time_ms);
                        self.append(open, batch).await?;
                        self.rename(open, &name).await?;
                    } else if !batch.is_empty() {
                        self.append(open, batch).await?;
                    }
                }
                Pause::End => break (batch, None),
                Pause::Dropped(time) => break (batch, time),
            }
        };
        let Some((point, name)) = database else {
            self.append_last(open, batch, dropped_ms).await?;
            return Ok(Some(Ending::Dropped));
        };

        let is_whole = is_at(&batch.end, point);
        let is_renamed = name.as_str() != open.writer.database();
        let marks = is_whole && (marks || is_renamed);
        if marks {
            batch.pass_time(asked_ms);
        }
        if marks || !batch.is_empty() {
            self.append(open, batch).await?;
        }
        if !is_whole {
            let has_skipped = open.cursor.has_skipped;
            return Ok(Some(if has_skipped { Ending::Gap } else { Ending::OtherHistory }));
        }

        open.cursor.note_whole();
        open.page_use = open.page_use.or(page_use);
        if is_renamed {
            // The log had no time for this rename.
            self.rename(open, &name).await?;
        }
        Ok(None)
    }

    /// Writes the first segment with a new name, which holds from the end of the last one.
    async fn rename(&self, open: &mut Open, name: &DatabaseName) -> Result<()> {
        open.writer.rename(name.to_string());
        let mut batch = open.next_batch();
        batch.pass_time(open.position.time.ms + 1);
        self.append(open, batch).await
    }

    /// Ends the line of a database that was dropped or replaced at `dropped_ms`.
    async fn append_last(
        &self,
        open: &mut Open,
        mut batch: Batch,
        dropped_ms: Option<u64>,
    ) -> Result<()> {
        let Upkeep { member, archive, state, .. } = &self.files;
        if open.cursor.has_skipped {
            let database = &archive.database;
            tracing::error!(database, "an archive may lack the last commits before a drop");
            state.send_modify(|state| state.add_gaps([self.files.now_ms()]));
        } else if let Some(ms) = dropped_ms {
            batch.pass_time(ms);
        }
        if let Some(name) = &open.cursor.renamed {
            open.writer.rename(name.to_string());
        }
        self.files.checked_directory().await?;
        open.writer.append_last(&batch, &recipients(member).await?).await.map(drop)
    }
}
