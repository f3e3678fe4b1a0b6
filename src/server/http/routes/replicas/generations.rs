//! The generations of libSQL's replicas. A replica knows only its *generation*, and its number of
//! frames in that generation. When the leader names a later generation, the replica empties its
//! write-ahead log, and continues with the next number, at frame 1. See docs/decisions/0068.
//!
//! Only the leader that began a generation has its [`FrameLog`]. A leader that cannot resend a
//! frame begins a new generation, three numbers later. On its way there, a replica passes
//! *bridges*, generations that only let it catch up:
//!
//! | Number | Frames |
//! |---|---|
//! | current | the pages that changed since the generation began |
//! | current - 1 | none yet: it is reserved for the full bridge of the next generation |
//! | current - 2 | the bridge: the pages that changed since the generation before began |
//! | current - 3 | none any more: the generation before |
//! | current - 4 | the full bridge, for replicas that are older than that: all pages |
//! | any other | none: go on |
//!
//! *Invariant*: each number has frames from one log only. A replica that is in a generation has at
//! least the version at which it began.

mod log;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::member::replicas::{self, IssuedGenerations};
use crate::member::{Failure, Member};
use crate::server::http::request::ConnectionId;
use quire_base::DatabaseName;
use quire_client::wire::pull::Revision;
use quire_store::pages::Store;

use super::source::ReplicaSource;

pub(super) use self::log::{FrameGap, FrameLog, LogPart, PartContent};

/// Distances from the current generation.
const BRIDGE: u32 = 2;
const GENERATION_BEFORE: u32 = 3;
const FULL_BRIDGE: u32 = 4;

/// A generation ends when a log exceeds twice the database's pages by this many frames. That bounds
/// the replicas' write-ahead logs, and the leader's list of where answers have ended.
const FRAMES_EXTRA: u32 = 4096;

/// Limit of the copied pages of all logs of a node. Further parts keep snapshots.
const COPIED_PAGES_MAX: usize = 32_768;

/// After a repair or a detour (see [`GenerationEnd`]), replicas get all pages. So these are
/// rate-limited, by this pause for each page of the database.
const PAUSE_PER_PAGE: Duration = Duration::from_millis(100);

/// Interval at which the leader frees old pages.
const SWEEP: Duration = Duration::from_secs(10);

type GenerationSlot = tokio::sync::Mutex<Option<Generation>>;

pub(crate) struct Generations {
    slots: Mutex<BTreeMap<DatabaseName, Arc<GenerationSlot>>>,
    /// One permit for each copied page.
    copy_permits: Arc<Semaphore>,
}

impl Default for Generations {
    fn default() -> Generations {
        Generations {
            slots: Mutex::default(),
            copy_permits: Arc::new(Semaphore::new(COPIED_PAGES_MAX)),
        }
    }
}

impl Generations {
    /// Locks a database's generation, so that one request at a time plans its answer.
    pub(super) async fn lock(
        &self,
        member: &Member,
        name: &DatabaseName,
    ) -> OwnedMutexGuard<Option<Generation>> {
        let slot = {
            let mut slots = self.slots.lock();
            if !slots.contains_key(name) {
                slots.retain(|name, slot| {
                    Arc::strong_count(slot) > 1 || member.catalog().by_name(name).is_some()
                });
            }
            slots.entry(name.clone()).or_default().clone()
        };
        slot.lock_owned().await
    }

    pub(super) fn reserve_copies(&self, pages: u32) -> Option<OwnedSemaphorePermit> {
        self.copy_permits.clone().try_acquire_many_owned(pages).ok()
    }
}

/// Why a generation ends early.
#[derive(Clone, Copy, PartialEq, Eq)]
enum GenerationEnd {
    /// A replica lacks frames that the leader can no longer resend.
    Forgotten,
    /// A replica's file has other frames than the log. It may also have other pages.
    Repair,
    /// A replica resumes at the start of a bridge. Another client of the same file may have filled
    /// its write-ahead log since, so the replica must empty it once more.
    Detour,
}

pub(super) struct Generation {
    term: u64,
    first: u32,
    pub current: u32,
    history: u64,
    store: Weak<Store>,
    /// By generation number.
    logs: BTreeMap<u32, FrameLog>,
    ending: Option<GenerationEnd>,
    /// When the last repair began, also in an earlier generation.
    repaired: Option<Instant>,
    /// The same for the last detour.
    detoured: Option<Instant>,
}

impl Generation {
    /// On the leader: returns the current generation. Begins one if the known one is over.
    pub(super) async fn current<'a>(
        known: &'a mut OwnedMutexGuard<Option<Generation>>,
        now: &ReplicaSource,
    ) -> Result<&'a mut Generation, Failure> {
        let term = now.member().leading_term()?;
        if !known.as_ref().is_some_and(|it| it.is_still_valid(term, now)) {
            // The next number may get stored even if this request fails. Then the old generation
            // must not be used.
            let before = known.take();
            let generation = Generation::begin(before, term, now).await?;
            let slot = Arc::downgrade(OwnedMutexGuard::mutex(known));
            let member = Arc::downgrade(now.member());
            tokio::spawn(sweep(slot, member, now.name.clone(), generation.current));
            **known = Some(generation);
        }
        known.as_mut().ok_or(Failure::NotLeader)
    }

    fn is_still_valid(&self, term: u64, now: &ReplicaSource) -> bool {
        let frames_max = now.page_count.saturating_mul(2).saturating_add(FRAMES_EXTRA);
        self.term == term
            && self.history == now.revision.history
            && self.ending.is_none()
            && self.logs.values().all(|log| log.frames() <= frames_max)
    }

    async fn begin(
        before: Option<Generation>,
        term: u64,
        now: &ReplicaSource,
    ) -> Result<Generation, Failure> {
        let last = replicas::issued(now.member(), &now.name).await?;
        // Start at a random number, so that a replica of another cluster is not mistaken for ours.
        let first = last.as_ref().map_or_else(|| rand::random_range(1..1 << 30), |it| it.first);
        let current =
            last.as_ref().map_or(first, |it| it.current.saturating_add(GENERATION_BEFORE));
        let issued = IssuedGenerations { first, current, start: now.revision.to_string() };
        replicas::issue(now.member(), &now.name, &issued).await?;
        if now.member().leading_term()? != term {
            return Err(Failure::NotLeader);
        }

        let is_repair = before.as_ref().is_some_and(|it| it.ending == Some(GenerationEnd::Repair));
        let start_before = last.and_then(|last| Revision::parse(&last.start));
        let base = now.version_of(start_before).filter(|_| !is_repair);
        let mut logs = BTreeMap::from([(current, FrameLog::new(Some(now.revision.version)))]);
        if current > first {
            logs.insert(current - BRIDGE, FrameLog::new(base));
        }
        // A bridge without a starting version has all pages, so no replica needs the full one.
        if base.is_some() && current - first >= FULL_BRIDGE {
            logs.insert(current - FULL_BRIDGE, FrameLog::new(None));
        }

        let mut generation = Generation {
            term,
            first,
            current,
            history: now.revision.history,
            store: Arc::downgrade(now.snapshot.store()),
            logs,
            ending: None,
            repaired: before.as_ref().and_then(|it| it.repaired),
            detoured: before.as_ref().and_then(|it| it.detoured),
        };
        match before.and_then(|it| it.ending) {
            Some(GenerationEnd::Repair) => generation.repaired = Some(Instant::now()),
            Some(GenerationEnd::Detour) => generation.detoured = Some(Instant::now()),
            Some(GenerationEnd::Forgotten) | None => {}
        }
        Ok(generation)
    }

    pub(super) fn has_issued(&self, number: u32) -> bool {
        (self.first..=self.current).contains(&number)
    }

    /// Returns what a replica lacks, if it has `frame_count` frames of the generation `number`.
    /// After [`FrameGap::Forgotten`] this generation is over.
    pub(super) fn missing(
        &mut self,
        number: u32,
        frame_count: u32,
        now: &ReplicaSource,
        connection: ConnectionId,
    ) -> FrameGap {
        if !self.has_issued(number) {
            return FrameGap::Unknown;
        }
        let Some(log) = self.logs.get_mut(&number) else { return FrameGap::Nothing };
        let is_bridge = number != self.current;
        if is_bridge && frame_count > 0 {
            // One answer is enough to cross a bridge.
            log.record_stored(frame_count);
            return FrameGap::Nothing;
        }

        let has_stopped_here = is_bridge && !log.receive_replica();
        let missing = log.missing(frame_count, now.revision.version, connection);
        let pause = PAUSE_PER_PAGE * now.page_count;
        let has_paused = |last: Option<Instant>| last.is_none_or(|at| at.elapsed() >= pause);
        self.ending = match missing {
            FrameGap::Frames(_) if log.is_stuck(frame_count) && has_paused(self.repaired) => {
                Some(GenerationEnd::Repair)
            }
            FrameGap::Frames(_) if has_stopped_here && has_paused(self.detoured) => {
                Some(GenerationEnd::Detour)
            }
            FrameGap::Forgotten => Some(GenerationEnd::Forgotten),
            _ => return missing,
        };
        FrameGap::Forgotten
    }

    /// Records that a replica gets no frames of the generation `number`, and so moves to the next.
    pub(super) fn record_advance(&mut self, number: u32) {
        if let Some(next) = self.logs.get_mut(&number.saturating_add(1)) {
            next.expect_replica();
        }
    }

    pub(super) fn log(&mut self, number: u32) -> Option<&mut FrameLog> {
        self.logs.get_mut(&number)
    }
}

/// Frees the pages of the generation `number` as they get old, even if no replica asks again.
async fn sweep(slot: Weak<GenerationSlot>, member: Weak<Member>, name: DatabaseName, number: u32) {
    loop {
        tokio::time::sleep(SWEEP).await;
        let Some(slot) = slot.upgrade() else { return };
        let mut known = slot.lock().await;
        let Some(generation) = known.as_mut().filter(|it| it.current == number) else { return };
        let Some(member) = member.upgrade() else { return };

        let store = member.catalog().by_name(&name);
        let has_store = store.is_some_and(|it| Arc::as_ptr(&it) == generation.store.as_ptr());
        if !has_store || member.leading_term().ok() != Some(generation.term) {
            // A snapshot would keep the files of a dropped database.
            *known = None;
            return;
        }
        generation.logs.values_mut().for_each(FrameLog::forget_old_parts);
    }
}
