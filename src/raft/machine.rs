//! State machine: applies committed entries to the databases of this node.
//!
//! The state machine never checks if this node leads and never waits for a session. Every replica
//! accepts and refuses the same deltas, because the fence of
//! [`Store::apply`](quire_store::pages::Store::apply) uses only replicated state.
//!
//! openraft calls the state machine on the consensus thread, which must not block on the disk. So
//! that thread applies only entries with small deltas that this node made itself. All other entries
//! go to the *apply worker*, the thread `quire-apply`.
//!
//! *Invariant*: other code sees an entry applied wholly or not at all. The same entries in the same
//! order leave the same bytes on every node.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use futures::{FutureExt as _, Stream, StreamExt as _, TryStreamExt as _};
use openraft::entry::RaftEntry as _;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::Notify;

use quire_base::codec::Reader;
use quire_base::planted::{Bug, planted};
use quire_base::{DatabaseId, DatabaseName, Executor, MemberInfo, Worker, limits};
use quire_store::log::{self, Log, LogId};
use quire_store::pages::{
    AppliedState, ApplyOutcome, Catalog, CatalogChange, CatalogOutcome, DeltaHeader, DeltaPart,
    EndOnPanic, LogPosition, PagesError, ReadyTransfer, Store,
};

use super::codec::command::{DecodedCommand, TIMESTAMP_ID, decode};
use super::codec::membership::{decode_stored_membership, put_stored_membership};
use super::core::members_of;
use super::snapshot::holds::PurgeHolds;
use super::snapshot::view::ViewSource;
use super::snapshot::{ReadySnapshot, SnapshotHandle};
use super::types::{
    CommandOutcome, EntryOutcomes, RaftEntry, RaftLogId, Snapshot, SnapshotMeta, StoredMembership,
    TypeConfig, log_id, raft_log_id,
};

/// Most entries that go to the apply worker at a time.
const BATCH_MAX: usize = 64;

#[derive(Clone)]
pub struct Machine {
    catalog: Arc<Catalog>,
    log: Log,
    holds: PurgeHolds,
    executor: Executor,
    worker: Worker,
    /// Notified when applying a delta has closed a write slot, or when a repair has ended.
    slot_changed: Arc<Notify>,
    serves_views: Arc<AtomicBool>,
}

impl Machine {
    /// Creates the state machine over the databases of `catalog`. Their entries are in `log`.
    ///
    /// # Errors
    ///
    /// Fails if the apply worker gets no thread.
    pub fn new(
        catalog: Arc<Catalog>,
        log: Log,
        holds: PurgeHolds,
        executor: Executor,
        slot_changed: Arc<Notify>,
    ) -> io::Result<Machine> {
        let (worker, views) = (executor.worker("quire-apply")?, Arc::default());
        Ok(Machine { catalog, log, holds, executor, worker, slot_changed, serves_views: views })
    }

    /// Returns the apply worker. Opening and closing write slots runs there too, because that takes
    /// the same locks as applying entries.
    pub fn worker(&self) -> &Worker {
        &self.worker
    }

    /// From now on, openraft gets a *view* when it asks for the current snapshot. A view holds all
    /// databases as they are at the last applied entry. Called after openraft has started. During
    /// its start, openraft gets only a description of the last checkpoint, because it then needs
    /// the state that is durable.
    pub(crate) fn enable_views(&self) {
        self.serves_views.store(true, Ordering::Release);
    }

    /// Returns the snapshot for openraft: a view of all databases (see `enable_views`). If a
    /// database is damaged here, returns a snapshot without data, which cannot be sent. The attempt
    /// to send it gives openraft a network error, and openraft asks again.
    fn current_snapshot(&self) -> io::Result<Option<Snapshot>> {
        let recorded = self.catalog.checkpointed();
        let record = |state: &AppliedState| {
            let meta = meta_of(state)?;
            Ok(state.last.map(|_| Snapshot { meta, snapshot: SnapshotHandle::MetadataOnly }))
        };
        if !self.serves_views.load(Ordering::Acquire) {
            return record(&recorded);
        }
        let view = match self.catalog.view(None) {
            Ok(view) => view,
            Err(error) => {
                tracing::warn!(%error,
                    "cannot read the databases for a snapshot; it will be tried again");
                return record(&self.catalog.applied().clone());
            }
        };
        let Some(last) = view.applied().last else { return Ok(None) };
        let meta = meta_of(view.applied())?;
        let source = ViewSource::new(view, self.holds.hold(last.index));
        Ok(Some(Snapshot { meta, snapshot: SnapshotHandle::Source(Arc::new(source)) }))
    }

    /// Installs a received snapshot. Blocks.
    fn install(&self, ready: ReadyTransfer) -> io::Result<()> {
        let log = &self.log;
        self.catalog.install(ready, |last| purge(log, last)).map_err(io_error)?;
        Ok(())
    }

    /// Applies log entries to `store` only, up to the last entry applied here. Blocks.
    fn catch_up(&self, store: &Arc<Store>) -> io::Result<()> {
        let _guard = EndOnPanic(self.catalog.node_end());
        if planted(Bug::RepairedTooEarly) {
            return Ok(());
        }
        let end = self.catalog.applied().last.map_or(0, |last| last.index + 1);
        let mut next = store.log_position().index;
        if let Some(purged) = self.log.state().purged
            && purged.index >= next.max(1)
        {
            next = purged.index + 1;
        }
        // The database may be dropped during its repair.
        while next < end && !store.is_retired() {
            let entries = self.log.read(next, end, limits::LOG_READ_BYTES_MAX)?;
            if entries.is_empty() {
                return Err(io::Error::other(format!("the log holds no entry {next}")));
            }
            for entry in entries {
                next = entry.id.index + 1;
                store.discard_stage_before(entry.id.term);
                if entry.kind == log::EntryKind::Command {
                    // A large delta comes in parts, in several entries. If the node restarts before
                    // the last part, it replays the log from `before`. So `before` must be earlier
                    // than the first part. The checkpoint record is early enough, because it does
                    // not advance while a database is damaged or catching up.
                    let before = self.catalog.checkpointed();
                    catch_up_command(store, &entry.payload, entry.id.index, &before)?;
                }
            }
        }
        Ok(())
    }

    /// Applies the missed log entries to the repaired `store`, on a thread that may block. With
    /// `last_step` the store is served again afterwards, and nothing else may be applied meanwhile.
    pub(crate) async fn catch_up_blocking(
        &self,
        store: Arc<Store>,
        last_step: bool,
    ) -> io::Result<()> {
        let machine = self.clone();
        let follow = move || {
            machine.catch_up(&store)?;
            if last_step {
                store.finish_catching_up();
                machine.slot_changed.notify_one();
            }
            Ok(())
        };
        let done = self.executor.blocking(follow).await;
        done.unwrap_or_else(|| Err(io::Error::other("the node is stopping")))
    }

    /// Applies an entry of small deltas that this node made itself, if that needs no waiting.
    /// Otherwise changes nothing and returns `None`.
    fn try_apply_inline(&self, entry: &RaftEntry) -> Option<EntryOutcomes> {
        let _guard = EndOnPanic(self.catalog.node_end());
        let EntryPayload::Normal(command) = &entry.payload else { return None };
        let id = log_id(&entry.log_id());
        let mut applied = self.catalog.try_applied()?;
        if applied.last.is_none_or(|last| last.term < id.term) {
            return None;
        }
        let deltas = match decode(&command.0).ok()? {
            DecodedCommand::Deltas(deltas) => deltas,
            DecodedCommand::Discard { database: TIMESTAMP_ID, .. } => {
                applied.last = Some(id);
                return Some(vec![CommandOutcome::Applied]);
            }
            _ => return None,
        };
        let headers = deltas.iter().map(|delta| DeltaHeader::decode(&mut Reader::new(delta)).ok());
        let headers: Vec<DeltaHeader> = headers.collect::<Option<_>>()?;
        let database = headers.first()?.database;
        let store = self.catalog.by_id(database)?;
        let same = headers.iter().all(|header| header.database == database);
        if !same || !store.try_advance_own(&headers, id.index) {
            return None;
        }
        applied.last = Some(id);
        Some(vec![CommandOutcome::Applied; headers.len()])
    }

    /// Applies the entries in order and reports each result. Blocks.
    fn apply_all(&self, entries: Vec<EntryResponder<TypeConfig>>) -> io::Result<()> {
        for (entry, responder) in entries {
            if self.catalog.node_end().has_ended() {
                return Err(io::Error::other("this node has ended"));
            }
            let applied = self.apply_entry(&entry).inspect_err(|error| {
                tracing::error!(index = entry.index(), %error,
                    "a committed entry cannot be applied; the node stops");
            })?;
            if let Some(responder) = responder {
                responder.send(applied);
            }
        }
        Ok(())
    }

    /// Applies one entry. Blocks.
    pub(super) fn apply_entry(&self, entry: &RaftEntry) -> io::Result<EntryOutcomes> {
        let id = log_id(&entry.log_id());
        let mut applied = self.catalog.applied();
        self.rewind_on_new_term(&applied, id);
        let outcomes = match &entry.payload {
            EntryPayload::Blank => Vec::new(),
            EntryPayload::Normal(command) => self.apply_command(&command.0, id, &applied)?,
            EntryPayload::Membership(membership) => {
                let stored = StoredMembership::new(Some(entry.log_id()), membership.clone());
                applied.membership.clear();
                put_stored_membership(&mut applied.membership, &stored);
                Vec::new()
            }
        };
        applied.last = Some(id);
        Ok(outcomes)
    }

    /// Rewinds all databases at the first entry of a new term. Also discards each large delta of an
    /// older term that still waits for its last part.
    fn rewind_on_new_term(&self, applied: &AppliedState, id: LogId) {
        if applied.last.is_none_or(|last| last.term < id.term) {
            self.catalog.discard_stages_before(id.term);
            if planted(Bug::AppliedByVersion) {
                return;
            }
            for store in self.catalog.all() {
                store.rewind();
            }
        }
    }

    fn apply_command(
        &self,
        bytes: &[u8],
        entry: LogId,
        before: &AppliedState,
    ) -> io::Result<Vec<CommandOutcome>> {
        let index = entry.index;
        match decode(bytes).map_err(io::Error::other)? {
            DecodedCommand::Deltas(deltas) => deltas
                .into_iter()
                .zip(1..)
                .map(|(delta, ordinal)| self.apply_delta(delta, LogPosition { index, ordinal }))
                .collect(),
            DecodedCommand::Create { name, page_size } => {
                Ok(vec![create(&self.catalog, entry, name, page_size)])
            }
            DecodedCommand::Change(change) => Ok(vec![match self.catalog.change(entry, &change) {
                CatalogOutcome::Done if matches!(change, CatalogChange::Create { .. }) => {
                    CommandOutcome::Created(index)
                }
                CatalogOutcome::Done => CommandOutcome::Applied,
                CatalogOutcome::NameTaken(other) => CommandOutcome::Exists(other),
                CatalogOutcome::Missing => CommandOutcome::Missing,
            }]),
            DecodedCommand::Part(part) => {
                let outcome = self.apply_part(&part, LogPosition { index, ordinal: 1 }, before)?;
                Ok(vec![outcome])
            }
            DecodedCommand::Discard { database, id } => {
                if let Some(store) = self.catalog.by_id(database)
                    && !store.is_catching_up()
                {
                    store.discard_stage_of(id);
                }
                Ok(vec![CommandOutcome::Applied])
            }
        }
    }

    fn apply_delta(&self, bytes: &[u8], position: LogPosition) -> io::Result<CommandOutcome> {
        let store = database_of(bytes).and_then(|id| self.catalog.by_id(id));
        let Some(store) = store else { return Ok(CommandOutcome::Missing) };
        if position <= store.log_position() && !planted(Bug::AppliedTwice) {
            // The database already has this delta. For example, the base can be ahead of the
            // replay of the log after a restart.
            return Ok(CommandOutcome::Applied);
        }
        self.apply_and_notify(&store, || store.apply(&store.decode_header(bytes)?, bytes, position))
    }

    fn apply_part(
        &self,
        part: &DeltaPart<'_>,
        position: LogPosition,
        before: &AppliedState,
    ) -> io::Result<CommandOutcome> {
        let Some(store) = self.catalog.by_id(part.database) else {
            return Ok(CommandOutcome::Missing);
        };
        if position <= store.log_position() {
            return Ok(CommandOutcome::Applied);
        }
        self.apply_and_notify(&store, || store.apply_part(part, position, before))
    }

    fn apply_and_notify(
        &self,
        store: &Store,
        apply: impl FnOnce() -> Result<ApplyOutcome, PagesError>,
    ) -> io::Result<CommandOutcome> {
        let open_before = store.open_term();
        let applied = apply();
        if store.open_term() != open_before {
            self.slot_changed.notify_one();
        }
        outcome_of(applied)
    }
}

/// Reads the first field of a delta's header. If the rest is malformed, only that database is
/// damaged. An error would stop all members, and again at each start.
fn database_of(delta: &[u8]) -> Option<DatabaseId> {
    Reader::new(delta).u64().ok()
}

/// Applies the entry that creates a database. In a replay, the catalog may already include it.
fn create(catalog: &Catalog, entry: LogId, name: DatabaseName, page_size: usize) -> CommandOutcome {
    match catalog.by_name(&name) {
        Some(store) if store.id() != entry.index => CommandOutcome::Exists(store.id()),
        _ if catalog.includes(entry) => CommandOutcome::Created(entry.index),
        _ => CommandOutcome::Created(catalog.create(entry.index, name, page_size).id()),
    }
}

fn outcome_of(applied: Result<ApplyOutcome, PagesError>) -> io::Result<CommandOutcome> {
    match applied {
        Ok(ApplyOutcome::Applied) => Ok(CommandOutcome::Applied),
        Ok(ApplyOutcome::Staged) => Ok(CommandOutcome::Staged),
        Ok(ApplyOutcome::Refused) => Ok(CommandOutcome::Refused),
        // Only this node's copy is damaged, and the other replicas apply the delta. So the delta
        // counts as applied and later entries follow. The damaged copy is not served until it is
        // repaired.
        Ok(ApplyOutcome::Skipped) | Err(PagesError::Damaged { .. }) => Ok(CommandOutcome::Applied),
        Err(error) => Err(io_error(error)),
    }
}

/// Applies the command in `bytes` to `store` only. Skips deltas of other databases, and deltas that
/// `store` already has.
fn catch_up_command(
    store: &Arc<Store>,
    bytes: &[u8],
    index: u64,
    before: &AppliedState,
) -> io::Result<()> {
    match decode(bytes).map_err(io::Error::other)? {
        DecodedCommand::Deltas(deltas) => {
            for (delta, ordinal) in deltas.into_iter().zip(1..) {
                let position = LogPosition { index, ordinal };
                if database_of(delta) == Some(store.id()) && position > store.log_position() {
                    let header = store.decode_header(delta).map_err(io_error)?;
                    store.apply_committed(&header, delta, position).map_err(io_error)?;
                }
            }
        }
        DecodedCommand::Part(part) => {
            let position = LogPosition { index, ordinal: 1 };
            if part.database == store.id() && position > store.log_position() {
                store.apply_committed_part(&part, position, before).map_err(io_error)?;
            }
        }
        DecodedCommand::Discard { database, id } if database == store.id() => {
            store.discard_stage_of(id)
        }
        DecodedCommand::Discard { .. }
        | DecodedCommand::Create { .. }
        | DecodedCommand::Change(_) => {}
    }
    Ok(())
}

/// Applies an entry without consensus, for a salvage: reading what is left in the data directory of
/// a stopped node. Skips damaged databases.
pub fn replay(catalog: &Catalog, entry: &log::Entry) -> io::Result<()> {
    let (index, before) = (entry.id.index, catalog.checkpointed());
    if entry.kind != log::EntryKind::Command {
        return Ok(());
    }
    match decode(&entry.payload).map_err(io::Error::other)? {
        DecodedCommand::Create { name, page_size } => {
            _ = create(catalog, entry.id, name, page_size)
        }
        DecodedCommand::Change(change) => _ = catalog.change(entry.id, &change),
        _ => {}
    }
    for store in catalog.all().iter().filter(|store| store.damage().is_none()) {
        store.discard_stage_before(entry.id.term);
        let applied = catch_up_command(store, &entry.payload, index, &before);
        if store.damage().is_none() {
            applied?;
        }
    }
    Ok(())
}

/// Purges the log up to `last` and waits until that is durable. A durable checkpoint record must
/// cover `last`.
pub fn purge(log: &Log, last: LogId) -> io::Result<()> {
    log.set_purge_limit(Some(last.index));
    block_on_log(log, |done| log.purge(last, done))
}

/// Makes a call to the log, and blocks until its effect is durable.
pub(crate) fn block_on_log(
    log: &Log,
    call: impl FnOnce(quire_store::log::LogCallback),
) -> io::Result<()> {
    let (sender, receiver) = mpsc::sync_channel(1);
    call(Box::new(move |result| drop(sender.send(result))));
    // Releases calls that a simulated slow disk holds back: no other thread could do so.
    log.hold_calls_after(None);
    receiver.recv().unwrap_or_else(|_| Err(io::Error::other("the log has stopped")))
}

/// Waits until the log has finished all earlier calls, or has failed. Blocks no thread.
pub(crate) async fn log_written(log: &Log) {
    let (sender, written) = tokio::sync::oneshot::channel();
    log.append(Vec::new(), Box::new(move |result| drop(sender.send(result))));
    let _ = written.await;
}

pub(super) fn io_error(error: PagesError) -> io::Error {
    match error {
        PagesError::Io(error) => error,
        other => io::Error::other(other),
    }
}

pub fn applied_members(catalog: &Catalog) -> Vec<MemberInfo> {
    let bytes = catalog.applied().membership.clone();
    // Decoding is not expected to fail: these bytes were encoded from a valid membership.
    decode_stored_membership(bytes.into())
        .map(|stored| members_of(stored.membership()))
        .unwrap_or_default()
}

/// Applied state after the install of the snapshot `meta`.
pub(super) fn applied_of(meta: &SnapshotMeta) -> AppliedState {
    let mut membership = Vec::new();
    put_stored_membership(&mut membership, &meta.last_membership);
    AppliedState { last: meta.last_log_id.as_ref().map(log_id), membership }
}

fn meta_of(state: &AppliedState) -> io::Result<SnapshotMeta> {
    Ok(SnapshotMeta {
        last_log_id: state.last.map(raft_log_id),
        last_membership: decode_stored_membership(state.membership.clone().into())?,
    })
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotHandle;
    type SnapshotBuilder = Machine;

    async fn applied_state(&mut self) -> Result<(Option<RaftLogId>, StoredMembership), io::Error> {
        let applied = self.catalog.applied().clone();
        Ok((applied.last.map(raft_log_id), decode_stored_membership(applied.membership.into())?))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        // The inner loop may reach the end of the stream. `fuse` lets the outer loop poll it again.
        let mut entries = entries.fuse();
        while let Some((entry, responder)) = entries.try_next().await? {
            if let Some(applied) = self.try_apply_inline(&entry) {
                if let Some(responder) = responder {
                    responder.send(applied);
                }
                continue;
            }
            let mut batch = vec![(entry, responder)];
            while batch.len() < BATCH_MAX
                && let Some(next) = entries.try_next().now_or_never()
            {
                match next? {
                    Some(next) => batch.push(next),
                    None => break,
                }
            }
            let machine = self.clone();
            let applied = self.worker.run(move || machine.apply_all(batch)).await;
            let panicked =
                || io::Error::other("applying an entry panicked, or the node is stopping");
            applied.ok_or_else(panicked)??;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Machine {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotHandle,
    ) -> Result<(), io::Error> {
        let SnapshotHandle::Ready(ReadySnapshot(token)) = snapshot else {
            return Err(io::Error::other(
                "cannot install a snapshot that was not received: this is a bug",
            ));
        };
        let wrong =
            |_| io::Error::other("cannot install a snapshot of an unknown type: this is a bug");
        let ready: Box<ReadyTransfer> = token.downcast().map_err(wrong)?;
        let machine = self.clone();
        let installed = self.executor.blocking(move || machine.install(*ready)).await;
        installed.unwrap_or_else(|| Err(io::Error::other("the node is stopping")))?;
        let index = meta.last_log_id.as_ref().map(|id| id.index);
        tracing::info!(index, "the snapshot is installed; the entries after it follow");
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let machine = self.clone();
        let snapshot = self.worker.run(move || machine.current_snapshot()).await;
        snapshot.unwrap_or_else(|| Err(io::Error::other("the node is stopping")))
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Machine {
    type SnapshotData = SnapshotHandle;

    /// Returns a snapshot without data, which only names the last entry that the durable checkpoint
    /// record covers. openraft allows purging the log up to that entry.
    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let meta = meta_of(&self.catalog.checkpointed())?;
        Ok(Snapshot { meta, snapshot: SnapshotHandle::MetadataOnly })
    }
}
