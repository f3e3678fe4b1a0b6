//! Finds the commits of one database in the log, with their times.
//!
//! A commit is a delta. A small delta shares an entry with others, and a large one comes in parts,
//! one to an entry. A delta has no time of its own: it gets that of the last *stamp*, an entry in
//! which the leader records its clock.
//!
//! *Invariant*: the cursor yields the deltas that the state machine has applied, by the same rules.
//! The log also has refused deltas, and parts that never became a commit.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;

use super::entries::{first_index, read_entries, read_selected};
use super::mentions::Mentions;
use crate::member::{AppliedEnd, Member, TIMESTAMP_AHEAD_MAX_MS};
use crate::raft::command::{DecodedCommand, TIMESTAMP_ID, decode};
use quire_backup::history::CommitBatch;
use quire_base::codec::Reader;
use quire_base::{DatabaseId, DatabaseName, millis};
use quire_store::log::{Entry, EntryKind, LogId};
use quire_store::pages::{CatalogChange, DeltaHeader, DeltaPart, Snapshot};

/// Returns the end of the applied log, with the current time. `last` is its last entry.
pub(super) fn applied_end(member: &Member, last: Option<LogId>) -> AppliedEnd {
    let (index, term) = last.map_or((0, 0), |last| (last.index + 1, last.term));
    AppliedEnd { index, term, time_ms: millis(member.env().clock.unix()) }
}

/// The database at the last applied entry.
pub(super) struct DatabaseMoment {
    pub end: AppliedEnd,
    /// `None` after a drop.
    pub database: Option<(Snapshot, DatabaseName)>,
    /// Index of the first part of a large delta whose last part is not applied yet.
    pub staged_from: Option<u64>,
}

impl DatabaseMoment {
    /// Takes a snapshot of the database `id`, together with its position in the log.
    pub(super) async fn now(member: &Arc<Member>, id: DatabaseId) -> Result<DatabaseMoment> {
        let executor = member.env().executor;
        let member = member.clone();
        let look = move || {
            // This guard stops the state machine, so all that follows is of the same entry.
            let applied = member.catalog().applied();

            let store = member.catalog().by_id(id);
            let before_first_part = store.as_ref().and_then(|store| store.stage()?.1.last);
            let database = match store {
                Some(store) => Some((store.snapshot_applied()?, store.name())),
                None => None,
            };

            let staged_from = before_first_part.map(|entry| entry.index + 1);
            Ok(DatabaseMoment { end: applied_end(&member, applied.last), database, staged_from })
        };
        executor.blocking(look).await.context("the node is stopping")?
    }
}

/// Reads a part of a large delta again.
pub(super) async fn read_part(member: Arc<Member>, index: u64) -> Result<Bytes> {
    let entries = read_entries(&member, index..index + 1).await?;
    if let Some(entry) = entries.first()
        && let Ok(DecodedCommand::Part(part)) = decode(&entry.payload)
    {
        return Ok(entry.payload.slice_ref(part.bytes));
    }
    bail!("the log has lost its entry {index} meanwhile")
}

/// Returns the name that the database had at its first rename, drop or replacement in `range`.
pub(super) async fn name_before_next_change(
    member: &Member,
    database: DatabaseId,
    mut range: Range<u64>,
) -> Result<Option<DatabaseName>> {
    while !range.is_empty() {
        let entries = read_entries(member, range.clone()).await?;
        let Some(last) = entries.last() else { break };
        range.start = last.id.index + 1;

        for entry in entries.iter().filter(|it| it.kind == EntryKind::Command) {
            let DecodedCommand::Change(change) = decode(&entry.payload)? else { continue };
            match change {
                CatalogChange::Rename { id, from, .. } if id == database => return Ok(Some(from)),
                CatalogChange::Drop { id, name }
                | CatalogChange::Rename { replaces: Some(id), name, .. }
                    if id == database =>
                {
                    return Ok(Some(name));
                }
                _ => {}
            }
        }
    }
    Ok(None)
}

/// A delta that comes in parts. Their bytes stay in the log until they are written.
pub(super) struct LargeDelta {
    pub header: DeltaHeader,
    /// Indexes of its parts so far. There is at least one.
    pub parts: Vec<u64>,
}

/// A rename in the log. It may have been refused.
pub(super) struct LoggedRename {
    pub from: DatabaseName,
    pub to: DatabaseName,
    pub time_ms: u64,
}

/// What [`CommitCursor::read`] must know of the archive and its database.
#[derive(Clone, Copy)]
pub(super) struct Scan {
    /// Index before which the reading ends.
    pub end: u64,
    /// No commit that the archive lacks is before this index.
    pub archive_needs: u64,
    /// True when the database no longer exists at `end`.
    pub is_dropped: bool,
}

/// Why [`CommitCursor::read`] has returned. A time is `None` if the entry had no stamp.
pub(super) enum CursorStop {
    End,
    /// The batch is large enough for a segment.
    Full,
    /// A large delta follows the batch.
    Large {
        delta: LargeDelta,
        time_ms: Option<u64>,
    },
    /// A rename follows the batch.
    Renamed(LoggedRename),
    /// The database was dropped or replaced after the batch.
    Dropped {
        time_ms: Option<u64>,
    },
}

/// A leader's timestamp. It applies to the entries after `index` in the same term.
#[derive(Clone, Copy)]
struct ClockStamp {
    term: u64,
    index: u64,
    ms: u64,
}

/// Reads the log forwards for one database.
#[derive(Default)]
pub(super) struct CommitCursor {
    database: DatabaseId,
    /// Index of the next entry to look at.
    next: u64,
    /// Entries from `next` on that are in memory already. Those of other databases may be left out.
    buffered: VecDeque<Entry>,
    stamp: Option<ClockStamp>,
    /// A large delta that lacks its last part.
    staged: Option<LargeDelta>,
    /// The name that the last rename asked for. After a [`CursorStop::Renamed`], the archiver
    /// corrects it if that rename was refused. A drop under another name counts as refused.
    pub last_name: Option<DatabaseName>,
    /// True after it has skipped entries that all reachable members have purged.
    pub has_skipped: bool,
    /// True when the skipped entries may have had commits of this database.
    may_lack_commits: bool,
}

impl CommitCursor {
    /// Returns a cursor at the index `next`. It knows no time until it meets a stamp.
    pub(super) fn new(database: DatabaseId, next: u64) -> CommitCursor {
        CommitCursor { database, next, ..CommitCursor::default() }
    }

    /// Returns a cursor for the commits after `moment`. If a large delta is partly applied, the
    /// cursor begins at its first part.
    pub(super) fn at(database: DatabaseId, moment: &DatabaseMoment) -> CommitCursor {
        let index = moment.staged_from.unwrap_or(moment.end.index);
        CommitCursor::after(database, AppliedEnd { index, ..moment.end })
    }

    /// Like [`CommitCursor::at`], for a database without a partly applied large delta.
    pub(super) fn after(database: DatabaseId, end: AppliedEnd) -> CommitCursor {
        // The stamp of the next deltas may lie before `end`, where the cursor does not see it. So
        // assume the latest time that such a stamp can have.
        let stamp = ClockStamp {
            term: end.term,
            index: end.index,
            ms: end.time_ms + TIMESTAMP_AHEAD_MAX_MS,
        };
        CommitCursor { stamp: Some(stamp), ..CommitCursor::new(database, end.index) }
    }

    /// Records that the archive has all commits so far, whatever was skipped.
    pub(super) fn mark_complete(&mut self) {
        self.has_skipped = false;
        self.may_lack_commits = false;
    }

    pub(super) fn next_index(&self) -> u64 {
        self.next
    }

    /// Returns the index at which a new cursor must begin to resume from here. It would need the
    /// last stamp again, and all parts of an unfinished large delta.
    pub(super) fn resume_index(&self) -> u64 {
        let mut index = self.next;
        if let Some(stamp) = self.stamp {
            index = index.min(stamp.index);
        }
        if let Some(first_part) = self.staged.as_ref().and_then(|delta| delta.parts.first()) {
            index = index.min(*first_part);
        }
        index
    }

    /// Adds commits to `batch`, until the caller must write it.
    pub(super) async fn read(
        &mut self,
        member: &Member,
        mentions: &Mentions,
        batch: &mut CommitBatch,
        scan: Scan,
    ) -> Result<CursorStop> {
        while self.next < scan.end {
            if batch.is_full() {
                return Ok(CursorStop::Full);
            }

            let Some(entry) = self.buffered.pop_front() else {
                let wanted = self.next..scan.end;
                self.buffered = match mentions.select(member, self.database, wanted.clone()).await?
                {
                    Some(indexes) => read_selected(member, indexes).await?.into(),
                    None => read_entries(member, wanted).await?.into(),
                };
                if self.buffered.is_empty() {
                    self.skip_purged(first_index(member), scan.archive_needs);
                }
                continue;
            };

            self.next = entry.id.index + 1;
            if let Some(stop) = self.process_entry(&entry, batch, scan)? {
                return Ok(stop);
            }
        }
        Ok(CursorStop::End)
    }

    /// Skips entries that no reachable member has. This member's log begins at `first_index`.
    ///
    /// If a commit is skipped, the fence refuses all later ones. So the archive gets no wrong
    /// commit, and the archiver sees that it has not reached the database.
    fn skip_purged(&mut self, first_index: u64, archive_needs: u64) {
        // Skipping to `archive_needs` loses nothing, and another member may have that entry.
        let next =
            if self.next < archive_needs { archive_needs.min(first_index) } else { first_index };
        let may_lack_commits = self.may_lack_commits || next > archive_needs;
        *self = CommitCursor {
            has_skipped: true,
            may_lack_commits,
            ..CommitCursor::new(self.database, next)
        };
    }

    /// Adds the commits of one entry to `batch`. Returns a stop if the caller must act.
    fn process_entry(
        &mut self,
        entry: &Entry,
        batch: &mut CommitBatch,
        scan: Scan,
    ) -> Result<Option<CursorStop>> {
        let term = entry.id.term;
        let index = entry.id.index;

        // A new leader does not finish the large delta of the old one, and has another clock.
        if self.staged.as_ref().is_some_and(|delta| delta.header.id.term < term) {
            self.staged = None;
        }
        if self.stamp.is_some_and(|stamp| stamp.term != term) {
            self.stamp = None;
        }
        if entry.kind != EntryKind::Command {
            return Ok(None);
        }

        let time_ms = self.stamp.map(|stamp| stamp.ms);
        match decode(&entry.payload)? {
            DecodedCommand::Deltas(deltas) => {
                for delta in deltas {
                    self.process_delta(delta, batch, time_ms)?;
                }
            }
            DecodedCommand::Part(part) if part.database == self.database => {
                self.process_part(&part, index, batch)?;
                if part.last
                    && let Some(delta) = self.staged.take()
                {
                    return Ok(Some(CursorStop::Large { delta, time_ms }));
                }
            }
            // A stamp is encoded as a `Discard` command, with the time in place of the sequence.
            DecodedCommand::Discard { database: TIMESTAMP_ID, id } => {
                self.stamp = Some(ClockStamp { term, index, ms: id.sequence });
            }
            // The leader has aborted a large delta.
            DecodedCommand::Discard { database, id } if database == self.database => {
                let is_staged = self.staged.as_ref().is_some_and(|delta| delta.header.id == id);
                if is_staged {
                    self.staged = None;
                }
            }
            DecodedCommand::Change(change) => return Ok(self.process_change(change, time_ms, scan)),
            _ => {}
        }
        Ok(None)
    }

    /// Adds a small delta to `batch`, if it is the next commit of our database.
    fn process_delta(
        &mut self,
        delta: &[u8],
        batch: &mut CommitBatch,
        time_ms: Option<u64>,
    ) -> Result<()> {
        let header = DeltaHeader::decode(&mut Reader::new(delta))?;
        if header.database != self.database {
            return Ok(());
        }

        // The parts of a large delta have no other delta of their database between them.
        self.staged = None;
        // The fence leaves out refused deltas, and those that the archive has already.
        if batch.is_followed_by(&header) {
            batch.push(&header, delta, time_ms);
        }
        Ok(())
    }

    /// Records a part of a large delta. Forgets the delta if it cannot become the next commit.
    fn process_part(
        &mut self,
        part: &DeltaPart<'_>,
        index: u64,
        batch: &CommitBatch,
    ) -> Result<()> {
        if part.number == 0 {
            let header = DeltaHeader::decode(&mut Reader::new(part.bytes))?;
            self.staged = Some(LargeDelta { header, parts: Vec::new() });
        }
        let Some(delta) = &mut self.staged else { return Ok(()) };

        let is_next_part = delta.header.id == part.id && delta.parts.len() == part.number as usize;
        if is_next_part && batch.is_followed_by(&delta.header) {
            delta.parts.push(index);
        } else {
            self.staged = None;
        }
        Ok(())
    }

    /// Returns a stop if a change of the catalog renames or removes our database.
    fn process_change(
        &mut self,
        change: CatalogChange,
        time_ms: Option<u64>,
        scan: Scan,
    ) -> Option<CursorStop> {
        match change {
            CatalogChange::Rename { id, from, name, .. } if id == self.database => {
                self.last_name = Some(name.clone());
                // Do not report a rename if commits before it may be missing. The archiver would
                // record its time, and so claim that the archive is complete until then.
                if self.may_lack_commits {
                    return None;
                }
                time_ms.map(|time_ms| CursorStop::Renamed(LoggedRename { from, to: name, time_ms }))
            }
            CatalogChange::Drop { id, name }
            | CatalogChange::Rename { replaces: Some(id), name, .. }
                if id == self.database =>
            {
                // The log also has the drops that were refused, and commits may follow those.
                let has_right_name = self.last_name.as_ref().is_none_or(|last| *last == name);
                (scan.is_dropped && has_right_name).then_some(CursorStop::Dropped { time_ms })
            }
            _ => None,
        }
    }
}
