//! One database on this member, and the operations that change its versions:
//!
//! - *freeze and publish* (`freeze.rs`): a transaction on the leader makes a new head.
//! - *apply* (`apply.rs`): Raft committed a delta, and applied moves up.
//! - *rewind*: everything above applied is dropped.
//! - *checkpoint* (`checkpoint/database.rs`): the base moves up.
//!
//! Locks are always taken in this order: stage, publish permit, overlay, state. The *stage*
//! collects a large delta that arrives in several log entries (*parts*). The *publish permit*
//! prevents a rewind between the freeze and the publish of a delta. The store holds none of these
//! locks while it writes to the disk or reads the base file. But SQLite may write temporary files
//! while its commit holds the publish permit. Raft also needs the state's lock, so no thread holds
//! that lock while processing the pages of a transaction.
//!
//! *Invariant*: base <= applied <= head. `pending` contains exactly the versions above applied, in
//! order. A new snapshot reads its version and registers as a reader of that version without
//! releasing the state's lock in between.

mod damage;
mod name;
pub(super) mod snapshot;
mod state;

use std::collections::BTreeMap;
use std::io;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::channel::oneshot;
use parking_lot::{Condvar, Mutex, RwLock};

use quire_base::planted::{Bug, planted};
use quire_base::{DatabaseId, DatabaseName, DeltaId, NodeEnd};
use quire_disk::Disk;

use super::base::Base;
use super::base_file::{BaseFile, pages_path, sums_path};
use super::delta::apply::Stage;
use super::delta::encoded::{DeltaParts, EncodedDelta};
use super::delta::freeze::FrozenDelta;
use super::error::{PagesError, Removal};
use super::node_wide::NodeResources;
use super::overlay::{ImageCount, Overlay};
use super::page::{Image, PageNo};
use super::position::{DatabaseDescription, DatabasePosition, LogPosition, Point};
use super::spill::{PendingBytes, SpillSpace};

use snapshot::Snapshot;
pub(super) use state::{PendingVersion, State};
use state::{Rewind, Waiters};

/// Number of rewinds that a store remembers. Each rewind ends an epoch. For an epoch older than the
/// remembered rewinds, the store reports every version as dropped.
const REWINDS_REMEMBERED: usize = 64;

/// Result of applying a delta that Raft committed. All undamaged members get the same result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApplyOutcome {
    /// The delta made the next version.
    Applied,
    /// The delta is incomplete: more parts follow.
    Staged,
    /// The fence refused the delta, which was not made on the last version of this database.
    Refused,
    /// This copy is damaged and ignored the delta. Its applied version stays behind.
    Skipped,
}

/// Result of a wait for a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolution {
    /// A quorum has committed the version, and it is applied here.
    Applied,
    /// A rewind dropped the version.
    Dropped {
        /// True when Raft already had the delta. Then Raft may still commit it.
        proposed: bool,
    },
}

/// A published delta, or a part of one, on its way to Raft.
#[derive(Clone)]
pub struct OutgoingDelta {
    /// Id of the delta. The id contains a term, and the delta may be appended only in that term.
    pub id: DeltaId,
    /// The whole encoded delta, or empty if it is sent in parts.
    pub bytes: Bytes,
    /// All parts and the number of this one, if the delta is sent in parts.
    pub part: Option<(Arc<DeltaParts>, u32)>,
}

/// Adds the images of a new version. Returns their page numbers.
fn add_images(
    overlay: &mut Overlay,
    version: u64,
    images: Vec<(PageNo, Image)>,
    keep: &[u64],
) -> Vec<PageNo> {
    let mut pages = Vec::with_capacity(images.len());
    for (page, image) in images {
        overlay.push(page, version, image, keep);
        pages.push(page);
    }
    pages
}

pub struct Store {
    id: DatabaseId,
    name: RwLock<DatabaseName>,
    pub(super) stem: Mutex<DatabaseName>,
    name_changes: AtomicU64,
    removal: OnceLock<Removal>,
    page_size: usize,
    pub(super) node: Arc<NodeResources>,
    pub(super) base: Base,
    pub(super) overlay: RwLock<Overlay>,
    pub(super) state: Mutex<State>,
    /// Copy of the state's epoch, readable without the lock.
    epoch: AtomicU64,
    /// Incremented before and after a checkpoint copies pages into the base. A reader compares two
    /// values to find out if a checkpoint ran during its read.
    pub(super) write_back_count: AtomicU64,
    /// Key of the base's hashes in the node's cache (`hash_cache.rs`).
    pub(super) hash_cache_key: AtomicU64,
    /// True while only some pages of a checkpoint are in the base.
    pub(super) half_copied: AtomicBool,
    /// True when the checkpoint file `NAME.ckpt` may exist. True at first, because an earlier
    /// process may have left the file.
    pub(super) has_ckpt: AtomicBool,
    /// Number of checkpoints in a row that failed because another program had locked the base file.
    pub(super) blocked_checkpoints: AtomicU32,
    /// Copy of the state's `oldest_readable`, readable without the lock.
    pub(super) oldest_readable: AtomicU64,
    permit_taken: Mutex<bool>,
    permit_free: Condvar,
    damaged: AtomicBool,
    retired: AtomicBool,
    catching_up: AtomicBool,
    /// True when no member can repair this copy. Its undamaged pages are still served.
    partial: AtomicBool,
    /// Set when the fence has refused a delta, until the copy is compared with the leader's.
    maybe_diverged: AtomicBool,
    damage: Mutex<Option<String>>,
    pub(super) checkpointing: Mutex<()>,
    /// The delta that is arriving in parts, if any. Take this lock before the publish permit.
    pub(super) stage: Mutex<Option<Stage>>,
    progress: AtomicU64,
}

impl Store {
    /// For tests: a database outside of any catalog, with a base file at `point`. The delta at
    /// `log_position` made that version.
    pub fn standalone(
        disk: Arc<dyn Disk>,
        id: DatabaseId,
        name: DatabaseName,
        page_size: usize,
        point: Point,
        log_position: LogPosition,
    ) -> Arc<Store> {
        let (stem, position) = (name.clone(), DatabasePosition { point, log_position });
        let description = DatabaseDescription { id, name, page_size, position };
        Store::open(&NodeResources::new(disk), description, stem)
    }

    /// Opens a database. `node` is the state that all databases of this node share. `stem` is the
    /// first part of the database's file names.
    pub(super) fn open(
        node: &Arc<NodeResources>,
        description: DatabaseDescription,
        stem: DatabaseName,
    ) -> Arc<Store> {
        let DatabaseDescription { id, name, page_size, position } = description;
        let DatabasePosition { point: base, log_position } = position;
        let paths = [pages_path(stem.as_str()), sums_path(stem.as_str())];
        // The files are opened when a page is needed, so nothing can fail here.
        let file = Base::new(node, Some("databases"), paths, page_size, base.page_count > 0);
        Arc::new(Store {
            id,
            name: RwLock::new(name),
            stem: Mutex::new(stem),
            name_changes: AtomicU64::new(0),
            removal: OnceLock::new(),
            page_size,
            node: node.clone(),
            base: file,
            overlay: RwLock::new(Overlay::new(base.version)),
            state: Mutex::new(State {
                base,
                base_log_position: log_position,
                applied: base,
                log_position,
                head: base,
                ..State::default()
            }),
            epoch: AtomicU64::new(0),
            write_back_count: AtomicU64::new(0),
            hash_cache_key: AtomicU64::new(node.hashes.new_cache_key()),
            half_copied: AtomicBool::new(false),
            has_ckpt: AtomicBool::new(true),
            blocked_checkpoints: AtomicU32::new(0),
            oldest_readable: AtomicU64::new(0),
            permit_taken: Mutex::new(false),
            permit_free: Condvar::new(),
            damaged: AtomicBool::new(false),
            retired: AtomicBool::new(false),
            catching_up: AtomicBool::new(false),
            partial: AtomicBool::new(false),
            maybe_diverged: AtomicBool::new(false),
            damage: Mutex::new(None),
            checkpointing: Mutex::new(()),
            stage: Mutex::new(None),
            progress: AtomicU64::new(0),
        })
    }

    /// Returns the base file, and opens it if it is closed. A missing file counts as damage.
    pub(super) fn base(&self) -> Result<Arc<BaseFile>, PagesError> {
        self.base.open().map_err(|error| match error {
            PagesError::Io(error) if error.kind() == io::ErrorKind::NotFound => {
                self.set_damaged("its file is missing".to_owned())
            }
            other => other,
        })
    }

    pub fn id(&self) -> DatabaseId {
        self.id
    }

    pub fn page_size(&self) -> usize {
        self.page_size
    }

    pub fn applied(&self) -> Point {
        self.state.lock().applied
    }

    pub fn head(&self) -> Point {
        self.state.lock().head
    }

    /// Returns the log position of the delta that made the applied version.
    pub fn log_position(&self) -> LogPosition {
        self.state.lock().log_position
    }

    /// Returns the epoch. A connection's view of the head is valid in one epoch only.
    #[inline]
    pub fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Acquire)
    }

    /// Returns the number of pending versions and the bytes of their deltas.
    pub fn run_ahead(&self) -> (usize, usize) {
        let state = self.state.lock();
        (state.pending.len(), state.pending_bytes)
    }

    /// True when the last checkpoint failed because another program had locked the base file.
    pub fn is_checkpoint_blocked(&self) -> bool {
        self.blocked_checkpoints.load(Ordering::Relaxed) > 0
    }

    /// Returns the bytes of pending deltas over all databases of the node.
    pub fn node_run_ahead_bytes(&self) -> usize {
        self.node.spill.pending_bytes()
    }

    pub fn overlay_bytes(&self) -> u64 {
        let (heap, spilled) = self.overlay_held();
        heap + spilled
    }

    /// Returns the bytes of page images in memory, and of those in files.
    pub fn overlay_held(&self) -> (u64, u64) {
        self.bytes_of(self.overlay.read().held())
    }

    /// Returns the part of [`Store::overlay_held`] that a checkpoint can free now.
    pub fn overlay_reclaimable(&self) -> (u64, u64) {
        if self.is_checkpoint_blocked() || self.damage().is_some() {
            return (0, 0);
        }
        self.bytes_of(self.overlay.read().above_base())
    }

    fn bytes_of(&self, held: ImageCount) -> (u64, u64) {
        let bytes = |images: usize| (images * self.page_size) as u64;
        (bytes(held.heap), bytes(held.spilled))
    }

    /// Returns the bytes by which the base would grow if it moved to the head. Each new page also
    /// adds a hash of 16 bytes.
    pub(super) fn growth_bytes(&self) -> u64 {
        let state = self.state.lock();
        let pages = state.head.page_count.max(state.applied.page_count);
        u64::from(pages.saturating_sub(state.base.page_count)) * (self.page_size as u64 + 16)
    }

    pub(super) fn spill(&self) -> &Arc<SpillSpace> {
        &self.node.spill
    }

    pub fn node_end(&self) -> &NodeEnd {
        self.node.spill.node_end()
    }

    /// True when a checkpoint would move the base.
    pub fn is_dirty(&self) -> bool {
        let state = self.state.lock();
        state.base.version != state.applied.version
    }

    /// Returns the entry of this database in the checkpoint record: the position of its base file.
    pub fn description(&self) -> DatabaseDescription {
        let state = self.state.lock();
        let position =
            DatabasePosition { point: state.base, log_position: state.base_log_position };
        drop(state);
        DatabaseDescription { id: self.id, name: self.name(), page_size: self.page_size, position }
    }

    // ---- on the leader: open, freeze, publish, propose

    /// Allows transactions to publish. This node must lead in `term`, and must have applied all
    /// earlier log entries. Returns the new epoch.
    pub fn open_slot(&self, term: u64) -> u64 {
        if self.stage.lock().is_some() {
            // The stage holds an incomplete delta. Tells the proposer (`leader/propose.rs`), which
            // then appends an entry that discards this delta on all members.
            self.mark_outgoing();
        }
        let _permit = self.take_permit();
        self.rewind_locked(Some(term))
    }

    /// Forbids publishing until the slot is opened again. Published deltas are still proposed.
    pub fn close_slot(&self) {
        // Taking the permit waits until a frozen delta is published or dropped.
        let _permit = self.take_permit();
        self.state.lock().open = None;
    }

    /// Drops everything above applied and forbids publishing until the slot is opened again.
    pub fn rewind(&self) {
        if self.may_be_ahead() {
            let _permit = self.take_permit();
            self.rewind_and_warn();
        }
    }

    /// The caller holds the publish permit.
    pub(super) fn rewind_and_warn(&self) {
        let ahead = self.state.lock().pending.len();
        self.rewind_locked(None);
        if ahead > 0 {
            tracing::warn!(database = %self.name(), versions = ahead,
                "leadership was lost: dropped the transactions that were not committed yet");
        }
    }

    /// True when [`Store::rewind`] has work: the write slot is open, or versions are pending. This
    /// check needs no publish permit, because no delta is published while the slot is closed.
    pub fn may_be_ahead(&self) -> bool {
        let state = self.state.lock();
        state.open.is_some() || !state.pending.is_empty()
    }

    /// Rewinds because Raft did not append the deltas `ids`.
    pub fn rewind_not_appended(&self, ids: &[DeltaId]) {
        self.state.lock().mark_unappliable_from(|id| ids.contains(&id));
        self.rewind();
    }

    pub fn is_pending(&self, id: DeltaId) -> bool {
        self.state.lock().pending.iter().any(|pending| pending.point.delta == id)
    }

    /// Returns the term in which transactions may publish, or `None` while they must not.
    pub fn open_term(&self) -> Option<u64> {
        self.state.lock().open
    }

    /// Opens the write slot of a new database, but only in epoch 0. In that epoch the store has
    /// never published a delta, so Raft holds no uncommitted delta from it. Returns true if the
    /// slot is now open in `term`.
    pub fn open_slot_if_new(&self, term: u64) -> bool {
        if self.open_term() == Some(term) {
            return true;
        }
        let _permit = self.take_permit();
        // Only a holder of the permit changes the term or the epoch.
        let open = self.open_term();
        if open.is_none() && self.epoch() == 0 {
            self.rewind_locked(Some(term));
            return true;
        }
        open == Some(term)
    }

    /// Drops everything above applied and begins a new epoch. The caller holds the publish permit.
    fn rewind_locked(&self, open: Option<u64>) -> u64 {
        let mut overlay = self.overlay.write();
        let mut state = self.state.lock();
        let floor = state.applied.version;
        let dropped = std::mem::take(&mut state.pending);
        let proposed: BTreeMap<u64, bool> =
            dropped.iter().map(|pending| (pending.point.version, pending.proposed)).collect();
        (state.unproposed, state.pending_bytes) = (0, 0);
        let ended = state.epoch;
        state.rewinds.push_back(Rewind { ended, floor });
        if state.rewinds.len() > REWINDS_REMEMBERED {
            state.rewinds.pop_front();
        }
        state.epoch += 1;
        state.open = open;
        state.head = state.applied;
        self.epoch.store(state.epoch, Ordering::Release);
        for ((version, _), waiter) in std::mem::take(&mut state.waiters) {
            let proposed = proposed.get(&version).copied().unwrap_or(false);
            let _ = waiter.send(Resolution::Dropped { proposed });
        }
        let epoch = state.epoch;
        drop(state);
        // Removes the page images of the dropped versions. No reader needs them any more, because
        // snapshots above `floor` are invalid now.
        let pages = dropped.iter().flat_map(|pending| &pending.pages);
        for page in pages.filter(|_| !planted(Bug::RewoundPagesKept)) {
            overlay.rewind(*page, floor);
        }
        epoch
    }

    pub(super) fn take_permit(&self) -> PublishPermit<&Store> {
        PublishPermit::take(self)
    }

    /// Returns the id for a new delta that was made on `snapshot`. Fails if the delta must not be
    /// published. The caller holds the publish permit.
    pub(super) fn next_delta_id(&self, snapshot: &Snapshot) -> Result<DeltaId, PagesError> {
        let mut state = self.state.lock();
        let open = state.open.filter(|_| !self.node_end().has_ended());
        let Some(term) = open else { return Err(PagesError::NotLeader) };
        if state.epoch != snapshot.epoch {
            return Err(PagesError::Rewound);
        }
        if state.head != snapshot.point {
            return Err(PagesError::Refused(
                "a transaction without the write slot cannot be published: this is a bug",
            ));
        }
        state.sequence += 1;
        Ok(DeltaId { term, sequence: state.sequence })
    }

    /// Makes a frozen delta the new head. Cannot fail. Returns a snapshot of the new head, and a
    /// [`VersionWait`] that resolves when the delta is applied or dropped.
    pub fn publish(self: &Arc<Store>, frozen: FrozenDelta) -> (Snapshot, VersionWait) {
        let FrozenDelta { permit, point, images, encoded } = frozen;
        let mut overlay = self.overlay.write();
        let keep = self.state.lock().versions_in_use();
        let pages = add_images(&mut overlay, point.version, images, &keep);
        let mut state = self.state.lock();
        assert_eq!(state.head.version + 1, point.version, "the permit protects the head");
        state.head = point;
        state.pending_bytes += encoded.bytes();
        state.unproposed += 1;
        let (proposed, parts_taken) = (false, 0);
        let _ahead = PendingBytes::new(&self.node.spill, encoded.bytes());
        let pending = PendingVersion { point, pages, proposed, parts_taken, encoded, _ahead };
        state.pending.push_back(pending);
        state.pin(point.version);
        let epoch = state.epoch;
        let waiting = state.wait(point.version);
        drop((state, overlay));
        drop(permit);
        self.mark_changed();
        self.mark_outgoing();
        let snapshot = Snapshot { store: self.clone(), point, epoch, was_applied: false };
        (snapshot, waiting)
    }

    /// Returns the next published delta, or part of one, that Raft does not have yet.
    pub fn take_outgoing(&self) -> Option<OutgoingDelta> {
        if self.node_end().has_ended() {
            return None;
        }
        let mut state = self.state.lock();
        let pending = state.next_unproposed()?;
        pending.proposed = true;
        let (bytes, part, done) = match &pending.encoded {
            EncodedDelta::Whole(bytes) => (bytes.clone(), None, true),
            EncodedDelta::Parts(parts) => {
                let number = pending.parts_taken;
                pending.parts_taken += 1;
                let done = pending.parts_taken == parts.count();
                (Bytes::new(), Some((parts.clone(), number)), done)
            }
        };
        let outgoing = OutgoingDelta { id: pending.point.delta, bytes, part };
        if done {
            state.unproposed -= 1;
        }
        Some(outgoing)
    }

    /// True when [`Store::take_outgoing`] has something to return.
    pub fn has_outgoing(&self) -> bool {
        self.state.lock().unproposed > 0
    }

    /// True when [`Store::take_outgoing`] would return a part.
    pub fn next_is_part(&self) -> bool {
        let mut state = self.state.lock();
        state
            .next_unproposed()
            .is_some_and(|pending| matches!(pending.encoded, EncodedDelta::Parts(_)))
    }

    /// Waits until `version`, seen in `epoch`, is applied or dropped.
    pub fn wait_applied(&self, version: u64, epoch: u64) -> VersionWait {
        let mut state = self.state.lock();
        if !state.survives(epoch, version) {
            return VersionWait::Now(Resolution::Dropped { proposed: true });
        }
        if version <= state.applied.version {
            return VersionWait::Now(Resolution::Applied);
        }
        state.wait(version)
    }

    /// Lists this database for the proposer (`leader/propose.rs`), which looks for new deltas.
    pub fn mark_outgoing(&self) {
        self.node.outgoing.lock().insert(self.id());
    }

    pub(super) fn mark_changed(&self) {
        self.node.changed.lock().insert(self.id());
    }

    /// Removes this database from the node's list of changed databases if no work is left: the
    /// overlay is empty, the base is at the head, and the copy needs no check or repair.
    pub(super) fn unmark_if_idle(&self) {
        if self.is_idle() {
            self.node.changed.lock().remove(&self.id());
            // The database may have changed since the first check.
            if !self.is_idle() {
                self.mark_changed();
            }
        }
    }

    fn is_idle(&self) -> bool {
        self.damage().is_none()
            && !self.serves_undamaged_pages()
            && !self.maybe_diverged.load(Ordering::Acquire)
            && self.overlay.write().free_unused()
            && self.state.lock().free_unused()
    }

    // ---- on every member: apply

    /// Moves applied to the oldest pending version if the delta with this `id` and `digest` made
    /// that version. Returns false otherwise.
    pub(super) fn advance_own(&self, id: DeltaId, digest: u128, log_position: LogPosition) -> bool {
        let mut state = self.state.lock();
        let own = |front: &PendingVersion| {
            planted(Bug::AppliedByVersion)
                || front.point.delta == id && front.point.digest == digest
        };
        if !state.pending.front().is_some_and(own) {
            return false;
        }
        state.advance(log_position);
        let resolved = state.take_resolved();
        drop(state);
        self.notify_applied(resolved);
        true
    }

    /// Handles the refusal of the delta `id`. If that delta is pending on this node, rewinds,
    /// because all later pending versions were made on top of it.
    pub(super) fn rewind_refused(&self, id: DeltaId) {
        let own = self.state.lock().mark_unappliable_from(|pending| pending == id);
        if own {
            self.rewind();
        }
    }

    /// Applies a delta that was not pending on this node: adds `images` to the overlay, and moves
    /// applied and head to `point`. The caller has computed `images` from the bytes of the delta.
    pub(super) fn install_applied(
        &self,
        point: Point,
        images: Vec<(PageNo, Image)>,
        log_position: LogPosition,
    ) {
        let mut overlay = self.overlay.write();
        let keep = self.state.lock().versions_in_use();
        add_images(&mut overlay, point.version, images, &keep);
        let mut state = self.state.lock();
        let left = std::mem::replace(&mut state.applied, point);
        state.digests.push(&left);
        (state.head, state.log_position) = (point, log_position);
        let resolved = state.take_resolved();
        drop((state, overlay));
        self.mark_changed();
        self.notify_applied(resolved);
    }

    /// Reports a move of applied. The caller has released the state's lock.
    pub(super) fn notify_applied(&self, waiters: Waiters) {
        for waiter in waiters.into_values() {
            // The waiter may have been dropped.
            let _ = waiter.send(Resolution::Applied);
        }
        self.count_progress();
    }

    pub(super) fn count_progress(&self) {
        self.progress.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns a counter that grows with each applied delta or part. A session that waits for its
    /// commit does not time out while this counter grows.
    pub fn progress(&self) -> u64 {
        self.progress.load(Ordering::Relaxed)
    }
}

/// Holds the publish permit of a store. A frozen delta owns its store (`S` is an `Arc`), because it
/// keeps the permit between two calls of SQLite.
pub(crate) struct PublishPermit<S: Deref<Target = Store>>(S);

impl<S: Deref<Target = Store>> PublishPermit<S> {
    pub(super) fn take(store: S) -> PublishPermit<S> {
        let mut taken = store.permit_taken.lock();
        store.permit_free.wait_while(&mut taken, |taken| *taken);
        *taken = true;
        drop(taken);
        PublishPermit(store)
    }
}

impl<S: Deref<Target = Store>> Drop for PublishPermit<S> {
    fn drop(&mut self) {
        *self.0.permit_taken.lock() = false;
        self.0.permit_free.notify_one();
    }
}

pub enum VersionWait {
    Now(Resolution),
    Later(oneshot::Receiver<Resolution>),
}

impl VersionWait {
    pub async fn resolved(self) -> Resolution {
        match self {
            VersionWait::Now(resolution) => resolution,
            // The receiver fails only if the store was dropped. Raft may still commit the delta.
            VersionWait::Later(receiver) => {
                receiver.await.unwrap_or(Resolution::Dropped { proposed: true })
            }
        }
    }
}
