//! Loads an aggregate from its newest snapshot and the events after it. A snapshot is a checkpoint.
//!
//! *Invariant*: a snapshot only saves time. One that is missing, of another format, or unreadable
//! is ignored, and the events give the same state.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::BoxError;
use crate::checkpoint::{self, Checkpoint, Progress};
use crate::db::{DbError, WriteId};
use crate::limits::{self, KEY_BYTES_MAX};
use crate::log::{self, Event, Filter, Log};

/// State that is computed from the events of one source.
pub trait Aggregate: Default + Serialize + DeserializeOwned {
    /// Type of the source in the events.
    const KIND: &str;

    /// Raise this number when the fields or [`Aggregate::apply`] change.
    const FORMAT: u32 = 1;

    /// Changes the state by the next event.
    fn apply(&mut self, event: &Event) -> Result<(), BoxError>;
}

/// Reason why an aggregate was not loaded, or its snapshot was not saved.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// [`Aggregate::apply`] failed.
    #[error("applying the event at position {0}: {1}")]
    Apply(u64, BoxError),
    /// The state cannot be written as JSON.
    #[error("encoding the snapshot: {0}")]
    Encode(#[from] serde_json::Error),
    /// The log or the database failed.
    #[error(transparent)]
    Log(#[from] log::Error),
}

impl From<DbError> for Error {
    fn from(error: DbError) -> Error {
        Error::Log(error.into())
    }
}

/// An aggregate after all its events.
#[derive(Clone, Debug)]
pub struct Loaded<A> {
    /// The state.
    pub state: A,
    /// Version of the last event that has one, or 0. The next event gets this version plus 1.
    pub version: u64,
    /// Number of events after the snapshot. Save a new snapshot when this is large.
    pub replayed: u64,
    checkpoint: Checkpoint,
    /// Positions of the stored snapshot and of the last event.
    positions: (u64, u64),
}

#[derive(Serialize, Deserialize)]
struct Snapshot<A> {
    format: u32,
    version: u64,
    state: A,
}

fn checkpoint<A: Aggregate>(log: &Log, id: &str) -> Result<Checkpoint, log::Error> {
    limits::check_name("an aggregate's type", A::KIND, KEY_BYTES_MAX)
        .map_err(log::Error::Invalid)?;
    Ok(Checkpoint::new(format!("snapshot:{}:{}", log.table().id(), A::KIND), id))
}

/// Loads the aggregate `id`. One without events has the default state.
pub async fn load<A: Aggregate>(log: &Log, id: &str) -> Result<Loaded<A>, Error> {
    let checkpoint = checkpoint::<A>(log, id)?;
    let Progress { position: stored, state } = checkpoint.load(&**log.database()).await?;
    let snapshot = state.and_then(|json| serde_json::from_slice::<Snapshot<A>>(&json).ok());
    let (state, version, after) = match snapshot.filter(|it| it.format == A::FORMAT) {
        Some(Snapshot { state, version, .. }) => (state, version, stored),
        None => (A::default(), 0, 0),
    };
    let mut loaded = Loaded { state, version, replayed: 0, checkpoint, positions: (stored, after) };
    let mut events = log.read_after(after, Filter::source(A::KIND, id)).await?;
    while let Some(event) = events.next().await? {
        loaded.state.apply(&event).map_err(|why| Error::Apply(event.position, why))?;
        loaded.version = event.source.as_ref().and_then(|it| it.version).unwrap_or(loaded.version);
        loaded.replayed += 1;
        loaded.positions.1 = event.position;
    }
    Ok(loaded)
}

/// Saves a snapshot of an aggregate as it was loaded. Does nothing if another was saved since.
pub async fn save<A: Aggregate>(log: &Log, loaded: &Loaded<A>) -> Result<(), Error> {
    let Loaded { state, version, checkpoint, positions: (from, position), .. } = loaded;
    let json = serde_json::to_vec(&Snapshot { format: A::FORMAT, version: *version, state })?;
    let to = Progress { position: *position, state: Some(json.into()) };
    match checkpoint.save(&**log.database(), *from, to, None).await {
        Err(checkpoint::Error::Db(error)) => Err(error.into()),
        _ => Ok(()),
    }
}

/// Removes the snapshot of the aggregate `id`, for example because it has a person's data.
pub async fn forget<A: Aggregate>(log: &Log, id: &str) -> Result<(), Error> {
    let (checkpoint, db, write) = (checkpoint::<A>(log, id)?, log.database(), WriteId::random());
    // With a random position, a save fails if its aggregate was loaded before this call.
    let sql = "UPDATE ev_checkpoint SET position = ?3, state = NULL WHERE name = ?1 AND part = ?2";
    let clear = checkpoint.bind(sql.to_owned()).bind(u128::from_le_bytes(write.bytes()) as u64);
    db.write(&write, vec![checkpoint.create(db.dialect()), clear].into()).await?;
    Ok(())
}
