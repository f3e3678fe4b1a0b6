//! Tells which pages a replica of libSQL lacks. It knows only its *generation*, and its number of
//! frames in that generation. When the leader names a later generation, it goes on with the next
//! one, at frame 1. docs/decisions/0063 has the reasons.
//!
//! Each answer brings a replica to the present version, and ends at a frame where no other answer
//! has ended. The leader remembers the version of each such end. A new leader has no ends, so it
//! begins a new generation, two numbers later. The number in between is a *bridge*, with one answer:
//!
//! | Generation | Answer at frame 1 |
//! |---|---|
//! | current | the pages that changed since it began |
//! | current - 1 | the pages that changed since the generation before began |
//! | current - 3 | all pages |
//! | any other | none: go on |
//!
//! *Invariant*: a replica that is in a generation has at least the version at which it began.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use crate::member::replicas::{self, Issued};
use crate::member::{Failure, Member};
use quire_base::DatabaseName;
use quire_client::wire::pull::Revision;

/// A generation ends after this many frames more than the database has pages. That bounds the
/// replicas' write-ahead logs, and the leader's ends.
const FRAMES_EXTRA: u32 = 4096;

/// Time in which a request that follows an answer ends the sync, even if there are newer versions.
const FOLLOWS_WITHIN: Duration = Duration::from_secs(2);

type Slot = Arc<tokio::sync::Mutex<Option<Generation>>>;

#[derive(Default)]
pub(crate) struct Generations(Mutex<BTreeMap<DatabaseName, Slot>>);

pub(super) struct Generation {
    term: u64,
    first: u32,
    pub current: u32,
    history: u64,
    /// Revision at which the generation before began.
    before: Option<Revision>,
    /// By number of frames: the version of a replica, and when its last frame was sent.
    ends: BTreeMap<u32, (u64, Option<Instant>)>,
}

/// What a replica lacks.
pub(super) enum Lack {
    /// Nothing of its generation.
    Nothing,
    /// The pages that changed after this version of the current generation.
    After(u64),
    /// The pages that changed after this revision, or all.
    Bridge(Option<Revision>),
    /// The replica is not one of this database.
    Unknown,
}

impl Generations {
    /// Waits until no other request of the database makes its plan.
    pub(super) async fn lock(
        &self,
        member: &Member,
        name: &DatabaseName,
    ) -> OwnedMutexGuard<Option<Generation>> {
        let slot = {
            let mut slots = self.0.lock();
            if !slots.contains_key(name) {
                let exists = |name| member.catalog().by_name(name).is_some();
                let unused =
                    slots.iter().filter(|it| Arc::strong_count(it.1) == 1 && !exists(it.0));
                let unused: Vec<_> = unused.map(|(name, _)| name.clone()).collect();
                unused.iter().for_each(|name| drop(slots.remove(name)));
            }
            slots.entry(name.clone()).or_default().clone()
        };
        slot.lock_owned().await
    }
}

impl Generation {
    /// On the leader: returns the current generation. Begins one at `now` if the known one is over.
    pub(super) async fn current<'a>(
        known: &'a mut Option<Generation>,
        member: &Arc<Member>,
        name: &DatabaseName,
        (now, page_count): (Revision, u32),
    ) -> Result<&'a mut Generation, Failure> {
        let term = member.leading_term()?;
        let lasts = |it: &Generation| {
            let frames = it.ends.keys().next_back().copied().unwrap_or(0);
            (it.term, it.history) == (term, now.history)
                && frames <= page_count.saturating_add(FRAMES_EXTRA)
        };
        if let Some(generation) = known.take().filter(lasts) {
            return Ok(known.insert(generation));
        }
        let last = replicas::issued(member, name).await?;
        // A replica of another cluster must not find its number here.
        let first = last.as_ref().map_or_else(|| rand::random_range(1..1 << 30), |it| it.first);
        let current = last.as_ref().map_or(first, |it| it.current.saturating_add(2));
        replicas::issue(member, name, &Issued { first, current, start: now.to_string() }).await?;
        if member.leading_term()? != term {
            return Err(Failure::NotLeader);
        }
        let before = last.and_then(|last| Revision::parse(&last.start));
        let ends = BTreeMap::from([(0, (now.version, None))]);
        Ok(known.insert(Generation { term, first, current, history: now.history, before, ends }))
    }

    pub(super) fn has_issued(&self, generation: u32) -> bool {
        (self.first..=self.current).contains(&generation)
    }

    /// Returns what a replica with this many frames of `generation` lacks of the version `now`.
    pub(super) fn lack(&mut self, generation: u32, frames: u32, now: u64) -> Lack {
        if !self.has_issued(generation) {
            return Lack::Unknown;
        }
        match (self.current - generation, frames) {
            (0, _) => self.ends.get_mut(&frames).map_or(Lack::Unknown, |(version, sent)| {
                let follows = sent.take().is_some_and(|sent| sent.elapsed() < FOLLOWS_WITHIN);
                if follows || *version == now { Lack::Nothing } else { Lack::After(*version) }
            }),
            (1, 0) => Lack::Bridge(self.before),
            (3, 0) => Lack::Bridge(None),
            _ => Lack::Nothing,
        }
    }

    /// Notes an answer that brings a replica to `version`, and to at least `frames` frames. Returns
    /// the number of frames at which it must end.
    pub(super) fn add_end(&mut self, frames: u32, version: u64) -> u32 {
        let taken = self.ends.range(frames..).zip(frames..).take_while(|((end, _), at)| *end == at);
        let end = taken.last().map_or(frames, |(_, at)| at + 1);
        self.ends.insert(end, (version, None));
        end
    }

    /// Notes that the last frame of an answer leaves.
    pub(super) fn note_sent(&mut self, generation: u32, end: u32) {
        if let Some((_, sent)) = self.ends.get_mut(&end).filter(|_| generation == self.current) {
            *sent = Some(Instant::now());
        }
    }
}
