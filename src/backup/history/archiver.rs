//! On the leader: writes the archive of one database. After any error it begins again from what
//! the destination has.
//!
//! *Invariant*: the log is released only up to commits that were read back. An idle database makes
//! no request.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::{FutureExt as _, StreamExt as _};
use tokio::sync::watch;

use super::cursor::{Cursor, Moment, Pause, Stage, read_part};
use crate::backup::job::{header_of, pieces, recipients};
use crate::member::archives::{self, Archive};
use crate::member::{ArchiveState, Member};
use quire_backup::Place;
use quire_backup::history::{Batch, Directory, Link, Position, Run, Time, Writer};
use quire_backup::history::{began_ms, check_mark, directory_of};
use quire_backup::owner::cluster_name;
use quire_base::{DatabaseName, millis};
use quire_store::pages::{Point, Snapshot};

/// Time between two segments, and the pause after an error.
const EVERY: Duration = Duration::from_secs(1);

/// Longest time between two looks for expired files, while the database changes.
const UPKEEP_EVERY: Duration = Duration::from_secs(600);
const UPKEEP_RETRY: Duration = Duration::from_secs(10);

/// A new backup is due when a restore would replay this many changed pages, and this many for each
/// page of the database.
const REPLAY_MIN: u64 = 4 << 20;
const REPLAY_PER_PAGE: u64 = 16;

/// Place of the schema cookie in page 1.
const COOKIE_AT: usize = 40;

pub(super) struct Archiver {
    pub member: Arc<Member>,
    pub archive: Archive,
    pub state: Arc<watch::Sender<ArchiveState>>,
}

/// A run that is being written.
struct Open {
    writer: Writer,
    cursor: Cursor,
    position: Position,
}

enum Ending {
    Dropped,
    /// The log does not lead from the archive to the database.
    Broken {
        has_skipped: bool,
    },
}

fn is_at(position: &Position, point: Point) -> bool {
    (position.version, position.digest, position.delta)
        == (point.version, point.digest, (point.delta.term, point.delta.sequence))
}

impl Archiver {
    pub(super) async fn run(self) {
        while let Err(error) = self.follow().boxed().await {
            let error = Some(format!("{error:#}"));
            if self.state.borrow().error != error {
                tracing::warn!(database = self.archive.database, error, "an archive fails");
            }
            self.state.send_modify(|state| state.error = error);
            tokio::time::sleep(EVERY).await;
        }
    }

    fn now_ms(&self) -> u64 {
        millis(self.member.env().clock.unix())
    }

    /// Fails for a place without its mark. Commits that went there would be lost with it.
    async fn destination(&self) -> Result<Place> {
        let place = Place::parse(&self.archive.destination).await?;
        check_mark(&place).await.map(|()| place)
    }

    /// Comes before each segment. Returns true if the file before it is lost.
    async fn has_lost_file(&self, open: &Open) -> Result<bool> {
        let Some(file) = open.writer.missing_file().await? else { return Ok(false) };
        self.destination().await?;
        tracing::warn!(database = self.archive.database, file, "an archive has lost a file");
        Ok(true)
    }

    async fn follow(&self) -> Result<()> {
        let (member, id) = (&self.member, self.archive.id);
        let cluster = cluster_name(member.network().cluster()).context("there is no cluster")?;
        let place = directory_of(&self.destination().await?, &cluster, id);
        let mut gap = None;
        loop {
            let listed = Directory::list(place.clone()).await?;
            let end = listed.end().await?;
            let link = match (gap, &end) {
                (Some(link), _) => link,
                (None, Some(end)) if end.is_dropped && member.catalog().by_id(id).is_none() => {
                    break;
                }
                (None, Some(end)) if end.position.index > self.archive.since => {
                    Link::Continues(end.run)
                }
                // The last segment is damaged.
                (None, None) if listed.has_segments() => Link::Gap(listed.last_run()),
                (None, _) => Link::Follows(listed.last_run()),
            };
            let run = Run::begin(&listed, link, self.now_ms(), member.env().random.next_u64());
            let gaps = listed
                .gaps()
                .into_iter()
                .chain(matches!(link, Link::Gap(_)).then_some(run.id))
                .map(began_ms)
                .collect();
            self.state.send_modify(|state| (state.gaps, state.version) = (gaps, None));
            let open = match end.filter(|_| matches!(link, Link::Continues(_))) {
                Some(end) => {
                    self.state.send_modify(|state| state.replay = end.position.replay);
                    let cursor = Cursor::new(id, end.position.index);
                    let writer = Writer::new(run.clone(), end.database, end.file);
                    Some(Open { writer, cursor, position: end.position })
                }
                None => self.begin(&run).await?,
            };
            let Some(open) = open else { break };
            let ending = tokio::select! {
                biased;
                ending = self.copy(open).boxed() => ending?,
                () = self.keep_up(&run).boxed() => continue,
            };
            let Ending::Broken { has_skipped } = ending else { break };
            tracing::error!(
                database = self.archive.database,
                "an archive has a gap, and begins again"
            );
            let last_run = Directory::list(place.clone()).await?.last_run();
            // If the log was whole, the archive has another history. Its files must stay.
            gap = Some(Link::Gap(if has_skipped { last_run } else { 0 }));
        }
        self.wait_for_expiry(place).await
    }

    async fn back_up(
        &self,
        run: &Run,
        (snapshot, name): (Snapshot, DatabaseName),
        time_ms: u64,
    ) -> Result<String> {
        let (header, to) =
            (header_of(&self.member, &snapshot, &name), recipients(&self.member).await?);
        // The listing that showed no backup may have been of an empty mount point.
        self.destination().await?;
        let replay = self.state.borrow().replay;
        let file = run.back_up(&header, time_ms, pieces(snapshot).boxed(), &to).await?;
        self.state.send_modify(|state| state.replay -= replay);
        tracing::info!(database = %name, version = header.version, "an archive has a new backup");
        Ok(file)
    }

    /// Begins a line with a backup. `None` if the database is gone.
    async fn begin(&self, run: &Run) -> Result<Option<Open>> {
        let moment = Moment::now(&self.member, self.archive.id).await?;
        let cursor = Cursor::at(self.archive.id, &moment);
        let Some((snapshot, name)) = moment.database else { return Ok(None) };
        let (Point { version, digest, delta, .. }, page_size) =
            (snapshot.point(), snapshot.store().page_size());
        let read = move || {
            let mut cookie = [0; 4];
            snapshot.read(1, COOKIE_AT, &mut cookie).map(|_| (cookie, snapshot))
        };
        let (cookie, snapshot) =
            self.member.env().executor.blocking(read).await.context("the node is stopping")??;
        let (delta, time) =
            ((delta.term, delta.sequence), Time { ms: moment.time_ms, is_known: true });
        let position = Position {
            version,
            digest,
            delta,
            page_size,
            cookie,
            time,
            index: cursor.needs(),
            replay: 0,
        };
        let file = self.back_up(run, (snapshot, name.clone()), time.ms).await?;
        let mut open =
            Open { writer: Writer::new(run.clone(), name.to_string(), file), cursor, position };
        self.append(&mut open, Batch::after(position)).await?;
        Ok(Some(open))
    }

    /// Completes the end of a batch. Returns that end.
    fn close(&self, cursor_needs: u64, batch: &mut Batch) -> Position {
        self.state.send_modify(|state| state.replay += batch.pages);
        (batch.end.index, batch.end.replay) = (cursor_needs, self.state.borrow().replay);
        batch.end
    }

    fn note_written(&self, open: &mut Open, end: Position, has_hole: bool) {
        open.position = end;
        self.state.send_modify(|state| {
            state.needs = state.needs.max(end.index);
            state.has_hole |= has_hole;
        });
    }

    async fn append(&self, open: &mut Open, batch: Batch) -> Result<()> {
        self.append_before(open, open.cursor.needs(), batch).await
    }

    async fn append_before(&self, open: &mut Open, index: u64, mut batch: Batch) -> Result<()> {
        let (end, to) = (self.close(index, &mut batch), recipients(&self.member).await?);
        let has_hole = self.has_lost_file(open).await?;
        open.writer.append(batch, &to).await?;
        self.note_written(open, end, has_hole);
        if let Err(error) = open.writer.merge(&to).await {
            tracing::warn!(database = self.archive.database, %error, "cannot merge an archive's files");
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
        let (member, first) = (self.member.clone(), stage.parts[0]);
        if !before.is_empty() {
            self.append_before(open, first, before).await?;
        }
        let mut batch = Batch::after(open.position);
        batch.note(&stage.header, &read_part(member.clone(), first).await?, time);
        let (end, to) = (self.close(open.cursor.needs(), &mut batch), recipients(&member).await?);
        let count = stage.parts.len();
        let parts =
            futures::stream::iter(stage.parts).then(move |index| read_part(member.clone(), index));
        let has_hole = self.has_lost_file(open).await?;
        open.writer.append_parts(&batch, (count, parts.boxed()), &to).await?;
        self.note_written(open, end, has_hole);
        Ok(())
    }

    /// Writes the new commits once a second, and when an operator asks.
    async fn copy(&self, mut open: Open) -> Result<Ending> {
        let (clock, mut changes) = (&self.member.env().clock, self.state.subscribe());
        loop {
            let (began, next) = (clock.monotonic(), tokio::time::Instant::now() + EVERY);
            let (asked, answered) = (self.state.borrow().asked, self.state.borrow().answered);
            if let Some(ending) = self.catch_up(&mut open, asked > answered).await? {
                return Ok(ending);
            }
            self.state.send_modify(|state| {
                (state.needs, state.version) = (open.cursor.needs(), Some(open.position.version));
                (state.complete_at, state.answered, state.error) = (began, asked, None);
            });
            let is_asked = changes.wait_for(|state| state.asked > asked).map(drop);
            let _ = tokio::time::timeout_at(next, is_asked).await;
        }
    }

    /// Writes all applied commits. With `marks`, the archive also learns that there are no others.
    async fn catch_up(&self, open: &mut Open, marks: bool) -> Result<Option<Ending>> {
        let asked_ms = self.now_ms();
        if marks {
            self.member.confirm_by_quorum().await?;
        }
        let mut moment = Moment::now(&self.member, self.archive.id).await?;
        let database = moment.database.take().map(|(snapshot, name)| (snapshot.point(), name));
        if database.as_ref().is_some_and(|(point, _)| is_at(&open.position, *point))
            && moment.staged_from.is_none()
        {
            open.cursor = Cursor::at(self.archive.id, &moment);
        }
        let (mut batch, dropped_ms) = loop {
            let (mut batch, range) =
                (Batch::after(open.position), (self.state.borrow().needs, moment.end));
            match open.cursor.read(&self.member, &mut batch, range, database.is_none()).await? {
                Pause::Full => self.append(open, batch).await?,
                Pause::Large(stage, time) => self.append_large(open, batch, stage, time).await?,
                Pause::End => break (batch, None),
                Pause::Dropped(time) => break (batch, time),
            }
        };
        let Some((point, name)) = database else {
            if open.cursor.has_skipped {
                tracing::error!(
                    database = self.archive.database,
                    "an archive may lack the last commits before a drop"
                );
                self.state.send_modify(|state| state.gaps.push(asked_ms));
            } else if let Some(ms) = dropped_ms {
                batch.pass_time(ms);
            }
            if let Some(name) = &open.cursor.renamed {
                open.writer.rename(name.to_string());
            }
            self.destination().await?;
            open.writer.append_last(&batch, &recipients(&self.member).await?).await?;
            return Ok(Some(Ending::Dropped));
        };
        let (is_whole, is_renamed) =
            (is_at(&batch.end, point), name.as_str() != open.writer.database());
        let marks = is_whole && (marks || is_renamed);
        if marks {
            batch.pass_time(asked_ms);
        }
        if marks || !batch.is_empty() {
            self.append(open, batch).await?;
        }
        if !is_whole {
            return Ok(Some(Ending::Broken { has_skipped: open.cursor.has_skipped }));
        }
        open.cursor.has_skipped = false;
        if is_renamed {
            open.writer.rename(name.to_string());
            let mut batch = Batch::after(open.position);
            batch.pass_time(asked_ms + 1);
            self.append(open, batch).await?;
        }
        Ok(None)
    }

    /// Makes backups and removes old files, at the start and then while the database changes.
    async fn keep_up(&self, run: &Run) {
        let every = UPKEEP_EVERY.min(Duration::from_millis(self.archive.keep_ms / 4));
        let (clock, mut seen, mut last) = (&self.member.env().clock, None, None);
        loop {
            tokio::time::sleep(EVERY).await;
            let ArchiveState { version, replay, has_hole, upkeep_error, .. } =
                self.state.borrow().clone();
            let pages = self
                .member
                .catalog()
                .by_id(self.archive.id)
                .map_or(0, |it| it.applied().page_count);
            let is_long = replay > REPLAY_MIN.max(REPLAY_PER_PAGE * u64::from(pages));
            let paused = last.map_or(Duration::MAX, |at| clock.monotonic().saturating_sub(at));
            let is_due = match upkeep_error {
                Some(_) => paused >= UPKEEP_RETRY,
                None => has_hole || version != seen && (paused >= every || is_long),
            };
            seen = version;
            if version.is_some() && is_due {
                self.state.send_modify(|state| state.has_hole = false);
                let error = self.tidy(run, is_long).await.err().map(|error| format!("{error:#}"));
                self.state.send_modify(|state| state.upkeep_error = error);
                last = Some(clock.monotonic());
            }
        }
    }

    async fn tidy(&self, run: &Run, is_replay_long: bool) -> Result<()> {
        self.destination().await?;
        let (now_ms, keep_ms) = (self.now_ms(), self.archive.keep_ms);
        let line = Directory::list(run.directory.clone()).await?.lines().pop();
        let last = line.as_ref().map(|line| line.last_version());
        let is_old =
            |(version, ms): (u64, u64)| Some(version) < last && now_ms.abs_diff(ms) > keep_ms / 4;
        // A backup also cures a missing file.
        if is_replay_long || line.and_then(|line| line.useful_backup()).is_none_or(is_old) {
            let Moment { database, time_ms, .. } =
                Moment::now(&self.member, self.archive.id).await?;
            let Some(database) = database else { return Ok(()) };
            self.back_up(run, database, time_ms).await?;
        }
        let gaps = Directory::expire(run.directory.clone(), now_ms, keep_ms).await?.gaps();
        self.state.send_modify(|state| state.gaps = gaps.into_iter().map(began_ms).collect());
        Ok(())
    }

    /// After a drop: waits until the kept time is over, and removes the files and the setting.
    async fn wait_for_expiry(&self, place: Place) -> Result<()> {
        let keep_ms = self.archive.keep_ms;
        loop {
            let left = Directory::expire(place.clone(), self.now_ms(), keep_ms).await?;
            let line = left.lines().pop();
            self.state.send_modify(|state| {
                state.version = line.as_ref().map(|line| line.last_version());
                (state.is_dropped, state.error, state.upkeep_error) = (true, None, None);
                (state.needs, state.answered) = (u64::MAX, u64::MAX);
            });
            // A line that lacks its end may be another cluster's, so it stays.
            let Some(line) = line.filter(|line| line.is_dropped()) else { break };
            let left_ms = line.latest_ms().saturating_add(keep_ms).saturating_sub(self.now_ms());
            let pause =
                Duration::from_millis(if left_ms > 0 { left_ms } else { keep_ms.min(60_000) });
            tokio::time::sleep(pause + EVERY).await;
        }
        // The next database with this name must inherit the setting first.
        archives::follow_catalog(&self.member).await?;
        Ok(archives::remove(&self.member, &self.archive).await?)
    }
}
