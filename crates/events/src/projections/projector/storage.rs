//! The lease and the checkpoint of a projection. Aggregates share 64 leases, by a hash of their
//! ids.
//!
//! *Invariant*: every write to a checkpoint checks the lease's fencing token, the generation, and
//! the position that the writer has read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{Mutex, MutexGuard};
use xxhash_rust::xxh3::xxh3_64;

use super::options::ProjectorOptions;
use crate::checkpoint::Checkpoint;
use crate::db::{Database, DbError, Statement};
use crate::feed::SqlFeed;
use crate::lease::Lease;
use crate::limits::{KEY_BYTES_MAX, NAME_BYTES_MAX, check_name};
use crate::poison::{self, Poisons};
use crate::projections::error::Error;
use crate::projections::instances::Types;
use crate::projections::message::ProjectionNotification;
use crate::projections::passed::CommitRange;
use crate::projections::query::{Projection, ProjectionStateSerialization};
use crate::projections::registration::{ProjectionRow, unknown};
use crate::projections::store::SqlEventStore;

/// Number of leases of an aggregate projection. All processes must use the same.
const LEASES: usize = 64;

/// Longest wait for another worker of this process.
const MUTEX_WAIT_MAX: Duration = Duration::from_millis(50);

const DIED: &str = "a projector ended while it had the lock field set: check its effects";

/// Stored progress of a stream or an aggregate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProjectionRawState {
    /// Number of the last handled event.
    pub position: u64,
    /// Number of the last event that was handled or skipped.
    pub scanned_to: u64,
    /// The encoded state. `None` before the first handled event.
    pub state: Option<Bytes>,
}

impl ProjectionRawState {
    pub(super) fn decode<S: ProjectionStateSerialization>(&self) -> Result<S, Error> {
        let Some(state) = &self.state else { return Ok(S::init()) };
        S::decode_state(state).map_err(Error::State)
    }
}

/// The stored state of one projection.
pub struct ProjectorStorage {
    feed: SqlFeed,
    pub(super) name: String,
    pub(super) aggregate_type: Option<String>,
    pub(super) types: Types,
    can_rebuild: bool,
    options: ProjectorOptions,
    /// A mutex for each lease, so that this process's workers queue instead of failing to take it.
    /// Even and odd generations have separate ones, because a rebuild has its own leases.
    lease_mutexes: [[Mutex<()>; LEASES]; 2],
}

/// The right to move one checkpoint. After a drop without `close`, its lease must expire first.
pub struct ProjectorTransaction<'a> {
    storage: &'a ProjectorStorage,
    pub(super) projection: ProjectionRow,
    pub(super) generation: u64,
    pub(super) checkpoint: Checkpoint,
    lease: Lease,
    pub(super) stored: ProjectionRawState,
    /// See [`CommitRange::counted_to`].
    counted_to: u64,
    /// True if this transaction may have set `locked`: see [`ProjectorOptions::lock_field`].
    has_set_lock_field: bool,
    /// True between a handler's success and its commit. A close then leaves the lock field set.
    pub(super) is_uncommitted: bool,
    _guard: MutexGuard<'a, ()>,
}

fn check(what: &'static str, name: &str, bytes_max: usize) -> Result<(), Error> {
    check_name(what, name, bytes_max).map_err(|_| Error::InvalidArgument(what))
}

impl ProjectorStorage {
    /// Describes the storage of a projection: for each aggregate of a type, or else for the stream.
    pub fn new(
        store: SqlEventStore,
        projection: &impl Projection,
        aggregate_type: Option<&str>,
        options: &ProjectorOptions,
    ) -> Result<ProjectorStorage, Error> {
        check("projectionName", projection.name(), KEY_BYTES_MAX)?;
        check("streamName", projection.from_stream(), NAME_BYTES_MAX)?;
        let feed = store.feed_unchecked(projection.from_stream())?;
        ProjectorStorage::on(feed, projection, aggregate_type, options)
    }

    pub(super) fn on(
        feed: SqlFeed,
        projection: &impl Projection,
        aggregate_type: Option<&str>,
        options: &ProjectorOptions,
    ) -> Result<ProjectorStorage, Error> {
        check("projectionName", projection.name(), KEY_BYTES_MAX)?;
        aggregate_type.map(|kind| check("aggregateType", kind, KEY_BYTES_MAX)).transpose()?;
        Ok(ProjectorStorage {
            feed,
            name: projection.name().to_owned(),
            types: projection.handled().iter().map(|name| (*name).to_owned()).collect(),
            aggregate_type: aggregate_type.map(str::to_owned),
            can_rebuild: projection.can_rebuild(),
            options: options.clone(),
            lease_mutexes: [(); 2].map(|()| std::array::from_fn(|_| Mutex::default())),
        })
    }

    pub(super) fn db(&self) -> &Arc<dyn Database> {
        &self.feed.db
    }

    /// Registers the projection, unless it exists.
    pub async fn create_projection(&self) -> Result<(), Error> {
        crate::schema::check(&**self.db()).await?;
        if let Some(existing) = ProjectionRow::find(&**self.db(), &self.name).await? {
            existing.check_not_dropped()?;
        }
        let (stream, db) = (self.feed.find().await?, self.db());
        let insert = "INSERT INTO ev_projection(name, log_id, events, aggregate_type) VALUES(?1, ?2, ?3, ?4)";
        let insert = Statement::new(db.dialect().unless_present(insert, "name")).bind(&self.name);
        let insert =
            insert.bind(stream.id()).bind(&stream.events).bind(self.aggregate_type.clone());
        let update = "UPDATE ev_projection SET can_rebuild = ?2 WHERE name = ?1 AND log_id = ?3 \
                      AND COALESCE(aggregate_type, '') = ?4";
        let update = Statement::new(update).bind(&self.name).bind(i64::from(self.can_rebuild));
        let update = update.bind(stream.id()).bind(self.aggregate_type.clone().unwrap_or_default());
        match db.write_new(vec![insert, update.expect(1)]).await {
            Err(DbError::Unmet { .. }) => Err(Error::Invalid(format!(
                "the projection {} exists for another stream or type: choose another name",
                self.name
            ))),
            written => Ok(written.map(drop)?),
        }
    }

    /// Reads the committed progress of the active generation. For a stream, the id is empty.
    pub async fn load_state(&self, aggregate_id: &str) -> Result<ProjectionRawState, Error> {
        loop {
            let projection = self.registration().await?;
            let stored = self.read(&projection, projection.active, aggregate_id).await?.0;
            // After a swap, the rows of the old generation may be gone already.
            if stored.state.is_some() || self.registration().await?.active == projection.active {
                return Ok(stored);
            }
        }
    }

    /// Returns a notification for each aggregate of the active generation that is behind, and has
    /// not failed. Projectors do the same piece by piece, with bounded memory.
    pub async fn load_out_of_sync(&self) -> Result<Vec<ProjectionNotification>, Error> {
        let (projection, db) = (self.registration().await?, &**self.db());
        projection.check_not_dropped()?;
        let low_watermark = projection.low_watermark(db, projection.active).await?;
        let resumed =
            projection.resumed_aggregates(db, projection.active, low_watermark).await?.into_iter();
        let mut newest = BTreeMap::from_iter(resumed.map(|it| (it.aggregate_id.clone(), it)));
        for range in projection.ranges(low_watermark) {
            let behind =
                projection.lagging_aggregates(db, projection.active, range).await?.into_iter();
            let notifications = behind.filter(|it| !it.has_failed).map(|it| it.notification);
            newest.extend(notifications.map(|it| (it.aggregate_id.clone(), it)));
        }
        Ok(newest.into_values().collect())
    }

    /// Locks the active generation's stream, or the notified aggregate.
    ///
    /// # Errors
    ///
    /// [`Error::NoProjectionRequired`], [`Error::ProjectionFailedToLock`],
    /// [`Error::ProjectionPreviouslyLocked`], [`Error::PositionBeyondEnd`], or a database's error.
    pub async fn acquire(
        &self,
        notification: Option<&ProjectionNotification>,
    ) -> Result<ProjectorTransaction<'_>, Error> {
        let projection = self.registration().await?;
        projection.check_not_dropped()?;
        self.acquire_in(projection.active, projection, notification).await
    }

    pub(super) async fn registration(&self) -> Result<ProjectionRow, Error> {
        ProjectionRow::find(&**self.db(), &self.name).await?.ok_or_else(|| unknown(&self.name))
    }

    /// Like [`ProjectorStorage::registration`], but registers again after a restore has lost the
    /// row.
    pub(super) async fn find_or_register(&self) -> Result<ProjectionRow, Error> {
        if let Some(found) = ProjectionRow::find(&**self.db(), &self.name).await? {
            found.check_not_dropped()?;
            return Ok(found);
        }
        self.create_projection().await?;
        self.registration().await
    }

    /// Returns a statement that fails its batch if a restore has lost the event at `of.head`.
    pub(super) async fn check_head(&self, of: &ProjectionRow) -> Result<Statement, Error> {
        match self.feed.position(of.head).await {
            Err(crate::log::Error::BeyondHead { .. }) => Err(Error::ProjectionFailedToLock),
            head => Ok(self.feed.log().check_position(head?)),
        }
    }

    pub(super) async fn acquire_in(
        &self,
        generation: u64,
        projection: ProjectionRow,
        notification: Option<&ProjectionNotification>,
    ) -> Result<ProjectorTransaction<'_>, Error> {
        let part = match (&self.aggregate_type, notification) {
            (None, _) => "",
            (Some(_), Some(it)) if !it.aggregate_id.is_empty() => &it.aggregate_id,
            (Some(_), _) => return Err(Error::NoProjectionRequired),
        };
        let slot = (xxh3_64(part.as_bytes()) % LEASES as u64) as usize;
        // A slow aggregate must not keep all workers waiting here.
        let locking = self.lease_mutexes[(generation % 2) as usize][slot].lock();
        let _guard = tokio::time::timeout(MUTEX_WAIT_MAX, locking).await;
        let _guard = _guard.map_err(|_| Error::ProjectionFailedToLock)?;
        let checkpoint = projection.checkpoint(generation, part);
        // Checks for work first, because taking and releasing the lease costs writes.
        let (stored, status) = self.read(&projection, generation, part).await?;
        self.report_lag(&projection, generation, stored.scanned_to);
        self.check(&stored, &status, notification)?;
        if stored.scanned_to == 0
            && !part.is_empty()
            && !projection.has_aggregate(&**self.db(), part).await?
        {
            return Err(Error::NoProjectionRequired);
        }
        let name = format!("projection:{generation}:{slot}:{}", self.name);
        let lease = Lease::acquire(self.db().clone(), &name, &self.options.lease).await?;
        let lease = lease.ok_or(Error::ProjectionFailedToLock)?;
        let mut transaction = ProjectorTransaction {
            storage: self,
            projection,
            generation,
            checkpoint,
            lease,
            stored,
            counted_to: 0,
            has_set_lock_field: false,
            is_uncommitted: false,
            _guard,
        };
        match transaction.read_again(notification).await {
            Ok(()) => Ok(transaction),
            Err(error) => {
                // If the release fails too, the lease expires.
                let _ = transaction.close().await;
                Err(error)
            }
        }
    }

    /// True if there is no event to look at. A projector that yields to another build is then done.
    pub(super) async fn is_current(
        &self,
        of: &ProjectionRow,
        generation: u64,
        notification: Option<&ProjectionNotification>,
    ) -> Result<bool, Error> {
        let (part, wanted) = match (&self.aggregate_type, notification) {
            (Some(_), Some(it)) if of.has_aggregate(&**self.db(), &it.aggregate_id).await? => {
                (it.aggregate_id.as_str(), it.no.min(of.head))
            }
            (Some(_), _) => return Ok(true),
            (None, _) => ("", of.head),
        };
        let (stored, status) = self.read(of, generation, part).await?;
        let waits_for_operator = status.has_failed && self.aggregate_type.is_some();
        Ok(waits_for_operator || stored.scanned_to.max(of.last_dropped) >= wanted)
    }

    /// Reports the lag of a stream's active generation. That of aggregates needs a long query.
    fn report_lag(&self, projection: &ProjectionRow, generation: u64, scanned_to: u64) {
        if self.aggregate_type.is_none() && generation == projection.active {
            let scanned_to = scanned_to.max(projection.last_dropped);
            self.options.metrics.lag(&self.name, projection.head.saturating_sub(scanned_to));
        }
    }

    async fn read(
        &self,
        of: &ProjectionRow,
        generation: u64,
        part: &str,
    ) -> Result<(ProjectionRawState, CheckpointStatus), Error> {
        let sql = "SELECT position, scanned_to, state, failed, locked, (SELECT head FROM ev_log \
                   WHERE id = (SELECT log_id FROM ev_projection WHERE name = ?3)), \
                   (SELECT MAX(scanned_to) FROM ev_checkpoint WHERE name = ?4 AND part IN ('', ?2)) \
                   FROM ev_checkpoint WHERE name = ?1 AND part = ?2";
        let query = of.checkpoint(generation, part).bind(sql.to_owned()).bind(&self.name);
        let query = query.bind(of.tallies(generation).marks_name());
        let Some(mut row) = self.db().read_one(query).await? else { return Ok(Default::default()) };
        let (position, scanned_to, state) = (row.take(0)?, row.take(1)?, row.take(2)?);
        let has_failed = row.take::<Option<Bytes>>(3)?.is_some();
        let counted_to = row.take::<Option<u64>>(6)?.unwrap_or(scanned_to);
        let status = CheckpointStatus {
            has_failed,
            is_locked: row.take::<i64>(4)? != 0,
            head: row.take(5)?,
            counted_to,
        };
        Ok((ProjectionRawState { position, scanned_to, state }, status))
    }

    fn check(
        &self,
        stored: &ProjectionRawState,
        status: &CheckpointStatus,
        notification: Option<&ProjectionNotification>,
    ) -> Result<(), Error> {
        let position = stored.position.max(stored.scanned_to);
        if position > status.head {
            Err(Error::PositionBeyondEnd { position, head: status.head })
        } else if status.has_failed && self.aggregate_type.is_some() {
            Err(Error::ProjectionPreviouslyLocked)
        } else if notification.is_some_and(|it| it.no <= position) {
            Err(Error::NoProjectionRequired)
        } else {
            Ok(())
        }
    }
}

/// What a checkpoint says besides its progress.
#[derive(Default)]
struct CheckpointStatus {
    has_failed: bool,
    is_locked: bool,
    /// Head of the stream at the same moment.
    head: u64,
    /// See [`CommitRange::counted_to`].
    counted_to: u64,
}

impl ProjectorTransaction<'_> {
    /// Returns the committed progress. With [`ProjectorOptions::lock_field`], sets that field.
    pub async fn acquire_state(&mut self) -> Result<&ProjectionRawState, Error> {
        if self.storage.options.lock_field && !std::mem::replace(&mut self.has_set_lock_field, true)
        {
            self.write(vec![self.update("locked = 1, failed = NULL")], Vec::new()).await?;
        }
        Ok(&self.stored)
    }

    /// Commits new progress, and `effects` with it. If the database refuses one of these, the error
    /// is [`Error::ProjectionHandler`]. After a lost lease, it is
    /// [`Error::ProjectionFailedToLock`].
    pub async fn commit_state(
        &mut self,
        mut new: ProjectionRawState,
        effects: Vec<Statement>,
    ) -> Result<(), Error> {
        new.scanned_to = new.scanned_to.max(new.position);
        let update = self.update("position = ?4, scanned_to = ?5, state = ?6, failed = NULL");
        let update = update.bind(new.position).bind(new.scanned_to).bind(new.state.clone());
        let (part, from) = (&self.checkpoint.part, self.stored.scanned_to);
        let step = CommitRange { part, counted_to: self.counted_to, from, to: new.scanned_to };
        let tallies = self.projection.tallies(self.generation);
        let mut own = vec![update];
        own.extend(tallies.count(self.storage.db().dialect(), &self.storage.types, &step));
        let written = self.write(own, effects).await;
        // Refused effects are reported as the handler's failure, so the lock field may be cleared.
        self.is_uncommitted &= !matches!(written, Ok(()) | Err(Error::ProjectionHandler(_)));
        written?;
        self.storage.report_lag(&self.projection, self.generation, new.scanned_to);
        self.counted_to = new.scanned_to;
        self.stored = new;
        Ok(())
    }

    /// Records a failure. An aggregate then stops until an operator retries it.
    pub async fn persist_failure(&mut self, error: &str) -> Result<(), Error> {
        self.fail(error, Vec::new()).await
    }

    /// Like [`ProjectorTransaction::persist_failure`], with further statements.
    pub(super) async fn fail(&self, error: &str, also: Vec<Statement>) -> Result<(), Error> {
        self.write(vec![self.update("failed = ?4").bind(poison::storable(error))], also).await
    }

    /// Runs statements with the fencing check, and leaves the checkpoint as it is.
    pub(super) async fn write_fenced(&self, statements: Vec<Statement>) -> Result<(), Error> {
        self.write(vec![self.update("position = position")], statements).await
    }

    pub(super) fn poisons(&self) -> Poisons {
        self.projection.poisons(self.generation)
    }

    /// Clears the lock field, and releases the lease.
    pub async fn close(self) -> Result<(), Error> {
        let dialect = self.storage.db().dialect();
        let mut cleared = Ok(Vec::new());
        if self.has_set_lock_field && !self.is_uncommitted {
            let clear = "UPDATE ev_checkpoint SET locked = 0 WHERE name = ?1 AND part = ?2";
            let batch = vec![self.lease.fence().check(dialect), self.checkpoint.bind(clear.into())];
            cleared = self.storage.db().write_new(batch).await;
        }
        let released = self.lease.release().await;
        match cleared.and(released) {
            Err(DbError::Unmet { .. }) => Err(Error::ProjectionFailedToLock),
            closed => Ok(closed?),
        }
    }

    /// Returns true if another projector may have taken over.
    pub(super) fn is_lost(&self) -> bool {
        self.lease.loss().is_some()
    }

    /// Reads the checkpoint under the lease. A lock field that is set now was left by a dead owner.
    async fn read_again(
        &mut self,
        notification: Option<&ProjectionNotification>,
    ) -> Result<(), Error> {
        let status;
        (self.stored, status) =
            self.storage.read(&self.projection, self.generation, &self.checkpoint.part).await?;
        self.counted_to = status.counted_to;
        if status.is_locked {
            if !status.has_failed {
                self.persist_failure(DIED).await?;
            }
            return Err(Error::ProjectionPreviouslyLocked);
        }
        self.storage.check(&self.stored, &status, notification)
    }

    /// Makes an UPDATE of the checkpoint. Its own parameters begin at `?4`.
    fn update(&self, set: &str) -> Statement {
        let sql = format!(
            "UPDATE ev_checkpoint SET {set} WHERE name = ?1 AND part = ?2 AND scanned_to = ?3"
        );
        self.checkpoint.bind(sql).bind(self.stored.scanned_to).expect(1)
    }

    async fn write(&self, updates: Vec<Statement>, effects: Vec<Statement>) -> Result<(), Error> {
        let (db, has_effects) = (self.storage.db(), !effects.is_empty());
        let mut statements = vec![
            self.lease.fence().check(db.dialect()),
            self.projection.check_generation(db.dialect(), self.generation),
        ];
        statements
            .extend((self.stored.scanned_to == 0).then(|| self.checkpoint.create(db.dialect())));
        statements.extend(updates);
        let own = statements.len();
        statements.extend(effects);
        let Err(error) = db.write_new(statements).await else {
            return Ok(());
        };
        Err(match error {
            DbError::Unmet { statement } if statement < own => Error::ProjectionFailedToLock,
            error if has_effects && !error.is_temporary() => {
                Error::ProjectionHandler(poison::refusal(error))
            }
            error => error.into(),
        })
    }
}
