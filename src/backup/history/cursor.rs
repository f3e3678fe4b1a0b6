//! Finds the commits of one database in the log, with their times.
//!
//! *Invariant*: it takes the deltas that the state machine has applied, by the same rules. The log
//! also has refused deltas, and parts that never became a commit.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;

use crate::member::{AppliedEnd, Member, STAMP_LEAD_MAX_MS};
use crate::raft::calls::CallError;
use crate::raft::command::{Decoded, STAMP, decode};
use crate::raft::messages::{Question, decode_entries, encode_entries_wanted};
use quire_backup::history::Batch;
use quire_base::codec::Reader;
use quire_base::{DatabaseId, DatabaseName, limits, millis};
use quire_store::log::{Entry, EntryKind};
use quire_store::pages::{Change, DeltaHeader, Part, Snapshot};

/// Time limit of a member's answer with log entries.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// The database at the last applied entry.
pub(super) struct Moment {
    /// Index after that entry.
    pub end: u64,
    pub term: u64,
    pub time_ms: u64,
    /// `None` after a drop.
    pub database: Option<(Snapshot, DatabaseName)>,
    /// Index of the first part of a large delta that lacks its last one.
    pub staged_from: Option<u64>,
}

impl Moment {
    pub(super) async fn now(member: &Arc<Member>, id: DatabaseId) -> Result<Moment> {
        let of = member.clone();
        let look = move || {
            // Nothing is applied meanwhile.
            let applied = of.catalog().applied();
            let (end, term) = applied.last.map_or((0, 0), |last| (last.index + 1, last.term));
            let store = of.catalog().by_id(id);
            let before = store.as_ref().and_then(|store| store.stage()?.1.last);
            let database =
                store.map(|it| it.snapshot_applied().map(|snapshot| (snapshot, it.name())));
            let (time_ms, staged_from) =
                (millis(of.env().clock.unix()), before.map(|it| it.index + 1));
            Ok(Moment { end, term, time_ms, database: database.transpose()?, staged_from })
        };
        member.env().executor.blocking(look).await.context("the node is stopping")?
    }
}

/// Reads applied entries from the start of `wanted`, here or at another member. Returns none only
/// if no member that answers has them.
async fn read_entries(member: &Member, wanted: Range<u64>) -> Result<Vec<Entry>> {
    let is_purged = || member.log().state().purged.is_some_and(|it| it.index >= wanted.start);
    if !is_purged() {
        let (log, Range { start, end }) = (member.log().clone(), wanted);
        let read = move || log.read(start, end, limits::LOG_READ_BYTES_MAX);
        let entries =
            member.env().executor.blocking(read).await.context("the node is stopping")??;
        if entries.first().is_none_or(|first| first.id.index != start) {
            bail!("the log has lost its entry {start} meanwhile");
        }
        return Ok(entries);
    }
    for other in member.core().view().members.into_iter().filter(|it| it.id != member.id()) {
        let body = encode_entries_wanted(&wanted);
        match member
            .network()
            .call(other.id, &other.address, Question::Entries, body, ANSWER_MAX)
            .await
        {
            Ok(answer) => {
                let entries = decode_entries(answer)?;
                if entries.first().is_some_and(|first| first.id.index == wanted.start) {
                    return Ok(entries);
                }
            }
            Err(CallError::Refused(_) | CallError::Unreachable(_)) => {}
            Err(error) => {
                tracing::warn!(node = other.id, %error, "cannot get entries for an archive")
            }
        }
    }
    Ok(Vec::new())
}

/// Reads a part of a large delta again.
pub(super) async fn read_part(member: Arc<Member>, index: u64) -> Result<Bytes> {
    let entries = read_entries(&member, index..index + 1).await?;
    match entries.first().map(|entry| (decode(&entry.payload), &entry.payload)) {
        Some((Ok(Decoded::Part(part)), payload)) => Ok(payload.slice_ref(part.bytes)),
        _ => bail!("the log has lost its entry {index} meanwhile"),
    }
}

/// Returns the name that the first rename or drop of the database in `range` has found.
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
            match decode(&entry.payload)? {
                Decoded::Change(
                    Change::Rename { id, from: name, .. } | Change::Drop { id, name },
                ) if id == database => return Ok(Some(name)),
                Decoded::Change(Change::Rename { replaces: Some(id), name, .. })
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

/// A large delta.
pub(super) struct Stage {
    pub header: DeltaHeader,
    /// Indexes of its parts so far.
    pub parts: Vec<u64>,
}

/// Why [`Cursor::read`] has returned.
pub(super) enum Pause {
    End,
    Full,
    /// A large delta follows the batch, with this time.
    Large(Stage, Option<u64>),
    /// A rename follows the batch. It may have been refused.
    Renamed {
        from: DatabaseName,
        name: DatabaseName,
        time_ms: u64,
    },
    /// The database was dropped or replaced, at this time.
    Dropped(Option<u64>),
}

#[derive(Clone, Copy)]
struct Stamp {
    term: u64,
    index: u64,
    ms: u64,
}

pub(super) struct Cursor {
    id: DatabaseId,
    next: u64,
    unread: VecDeque<Entry>,
    stamp: Option<Stamp>,
    stage: Option<Stage>,
    /// The name from the last rename. A drop under another name was refused.
    pub renamed: Option<DatabaseName>,
    /// True after it has passed entries that no member has.
    pub has_skipped: bool,
    /// True when those may have had commits of this database.
    has_lost: bool,
}

impl Cursor {
    pub(super) fn new(id: DatabaseId, next: u64) -> Cursor {
        Cursor {
            id,
            next,
            unread: VecDeque::new(),
            stamp: None,
            stage: None,
            renamed: None,
            has_skipped: false,
            has_lost: false,
        }
    }

    /// Notes that the archive has all commits so far, whatever was skipped.
    pub(super) fn note_whole(&mut self) {
        self.has_skipped = false;
        self.has_lost = false;
    }

    /// A delta that has no stamp after `moment` was proposed no later than a stamp of that moment
    /// can say.
    pub(super) fn at(id: DatabaseId, moment: &Moment) -> Cursor {
        let index = moment.staged_from.unwrap_or(moment.end);
        Cursor::after(id, AppliedEnd { index, term: moment.term, time_ms: moment.time_ms })
    }

    /// Like [`Cursor::at`], for a database without a large delta on its way.
    pub(super) fn after(id: DatabaseId, end: AppliedEnd) -> Cursor {
        let ms = end.time_ms + STAMP_LEAD_MAX_MS;
        let stamp = Some(Stamp { term: end.term, index: end.index, ms });
        Cursor { stamp, ..Cursor::new(id, end.index) }
    }

    /// Returns the index of the next entry to read.
    pub(super) fn position(&self) -> u64 {
        self.next
    }

    /// Returns the index at which another cursor would have to begin.
    pub(super) fn needs(&self) -> u64 {
        let first_part = self.stage.as_ref().and_then(|stage| stage.parts.first().copied());
        self.stamp.map(|it| it.index).into_iter().chain(first_part).fold(self.next, u64::min)
    }

    /// Adds the commits before the index `end` to `batch`. No commit that the archive lacks is
    /// before `needs`, so that is the next place to try if the entries are gone.
    pub(super) async fn read(
        &mut self,
        member: &Member,
        batch: &mut Batch,
        (needs, end): (u64, u64),
        is_gone: bool,
    ) -> Result<Pause> {
        while self.next < end {
            if batch.is_full() {
                return Ok(Pause::Full);
            }
            let Some(entry) = self.unread.pop_front() else {
                self.unread = read_entries(member, self.next..end).await?.into();
                if self.unread.is_empty() {
                    let first = member.log().state().purged.map_or(0, |it| it.index + 1);
                    let next = if self.next < needs { needs.min(first) } else { first };
                    let has_lost = self.has_lost || next > needs;
                    *self = Cursor { has_skipped: true, has_lost, ..Cursor::new(self.id, next) };
                }
                continue;
            };
            self.next = entry.id.index + 1;
            if let Some(pause) = self.pass(&entry, batch, is_gone)? {
                return Ok(pause);
            }
        }
        Ok(Pause::End)
    }

    fn pass(&mut self, entry: &Entry, batch: &mut Batch, is_gone: bool) -> Result<Option<Pause>> {
        let (term, index) = (entry.id.term, entry.id.index);
        self.stage.take_if(|stage| stage.header.id.term < term);
        self.stamp.take_if(|stamp| stamp.term != term);
        if entry.kind != EntryKind::Command {
            return Ok(None);
        }
        let time = self.stamp.map(|stamp| stamp.ms);
        match decode(&entry.payload)? {
            Decoded::Deltas(deltas) => {
                for delta in deltas {
                    let header = DeltaHeader::decode(&mut Reader::new(delta))?;
                    if header.database == self.id {
                        self.stage = None;
                        if batch.is_followed_by(&header) {
                            batch.push(&header, delta, time);
                        }
                    }
                }
            }
            Decoded::Part(part) if part.database == self.id => {
                self.stage = self.stage_part(&part, index, batch)?;
                return Ok(self
                    .stage
                    .take_if(|_| part.last)
                    .map(|stage| Pause::Large(stage, time)));
            }
            Decoded::Discard { database: STAMP, id } => {
                self.stamp = Some(Stamp { term, index, ms: id.sequence });
            }
            Decoded::Discard { database, id } if database == self.id => {
                self.stage.take_if(|stage| stage.header.id == id);
            }
            Decoded::Change(Change::Rename { id, from, name, .. }) if id == self.id => {
                self.renamed = Some(name.clone());
                let time = time.filter(|_| !self.has_lost);
                return Ok(time.map(|time_ms| Pause::Renamed { from, name, time_ms }));
            }
            Decoded::Change(
                Change::Drop { id, name } | Change::Rename { replaces: Some(id), name, .. },
            ) if id == self.id && is_gone && self.renamed.as_ref().is_none_or(|it| *it == name) => {
                return Ok(Some(Pause::Dropped(time)));
            }
            _ => {}
        }
        Ok(None)
    }

    fn stage_part(&mut self, part: &Part<'_>, index: u64, batch: &Batch) -> Result<Option<Stage>> {
        let mut stage = match part.number {
            0 => Some(Stage {
                header: DeltaHeader::decode(&mut Reader::new(part.bytes))?,
                parts: Vec::new(),
            }),
            _ => self.stage.take(),
        };
        stage.take_if(|it| {
            it.header.id != part.id
                || it.parts.len() != part.number as usize
                || !batch.is_followed_by(&it.header)
        });
        stage.iter_mut().for_each(|it| it.parts.push(index));
        Ok(stage)
    }
}
