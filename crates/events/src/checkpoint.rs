//! A checkpoint is a named position in a log, with optional state. A missing one is at position 0.
//!
//! *Invariant*: a save names the position that it replaces. Of two saves from the same position,
//! only the first is kept.

use bytes::Bytes;

use crate::db::{Database, DbError, Dialect, Row, Statement};
use crate::lease::Fence;
use crate::limits::{self, NAME_BYTES_MAX, PAYLOAD_BYTES_MAX};

/// Name of a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// Name of the consumer.
    pub name: String,
    /// Part of the consumer's work, such as an aggregate's id. It may be empty.
    pub part: String,
}

/// Content of a checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Number of the last event that is done.
    pub position: u64,
    /// The consumer's state at that position.
    pub state: Option<Bytes>,
}

/// Reason why a checkpoint was not saved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Another save came first.
    #[error("the checkpoint is not at the expected position")]
    Moved,
    /// The lease's fencing token is outdated.
    #[error("the lease has another owner")]
    Fenced,
    /// The database failed, or a name or the state is too long.
    #[error(transparent)]
    Db(#[from] DbError),
}

pub(crate) const IS_NAMED: &str = "name = ?1 AND part = ?2";

impl Checkpoint {
    /// Names a checkpoint.
    pub fn new(name: impl Into<String>, part: impl Into<String>) -> Checkpoint {
        Checkpoint { name: name.into(), part: part.into() }
    }

    /// Reads the checkpoint.
    pub async fn load(&self, db: &dyn Database) -> Result<Progress, DbError> {
        Progress::from_row(db.read_one(self.select()).await?)
    }

    /// Moves the checkpoint, if it is at `from` and the lease of `fence` is still held.
    pub async fn save(
        &self,
        db: &dyn Database,
        from: u64,
        to: Progress,
        fence: Option<&Fence>,
    ) -> Result<(), Error> {
        let mut statements = Vec::from_iter(fence.map(|fence| fence.check(db.dialect())));
        statements.extend(self.statements(db.dialect(), from, to)?);
        match db.write_new(statements).await {
            Ok(_) => Ok(()),
            Err(DbError::Unmet { statement: 0 }) if fence.is_some() => Err(Error::Fenced),
            Err(DbError::Unmet { .. }) => Err(Error::Moved),
            Err(error) => Err(error.into()),
        }
    }

    /// Removes the checkpoint, so that it is at position 0 again.
    pub async fn remove(&self, db: &dyn Database) -> Result<(), DbError> {
        db.write_new(self.delete()).await.map(drop)
    }

    pub(crate) fn delete(&self) -> Statement {
        self.bind(format!("DELETE FROM ev_checkpoint WHERE {IS_NAMED}"))
    }

    /// Returns the query of [`Checkpoint::load`], for [`Progress::from_row`].
    pub fn select(&self) -> Statement {
        self.bind(format!("SELECT position, state FROM ev_checkpoint WHERE {IS_NAMED}"))
    }

    /// Returns the statements of a save. In one batch with other writes, they make those writes
    /// happen exactly once. The last one fails with [`DbError::Unmet`] if the checkpoint has moved.
    pub fn statements(
        &self,
        dialect: Dialect,
        from: u64,
        to: Progress,
    ) -> Result<Vec<Statement>, DbError> {
        let state_bytes = to.state.as_ref().map_or(0, Bytes::len);
        limits::check_name("the checkpoint's name", &self.name, NAME_BYTES_MAX)
            .and(limits::check_text("the checkpoint's part", &self.part, NAME_BYTES_MAX))
            .and(limits::check_size("the checkpoint's state", state_bytes, PAYLOAD_BYTES_MAX))
            .map_err(DbError::Refused)?;
        let mut statements = Vec::from_iter((from == 0).then(|| self.create(dialect)));
        // A save over HTTP stores its whole `Position`, with the event's hash, in the column
        // `failed`. That text is stale once the number changes.
        let unmark = if from == to.position { "" } else { ", failed = NULL" };
        let update = format!(
            "UPDATE ev_checkpoint SET position = ?4, state = ?5{unmark} \
             WHERE {IS_NAMED} AND position = ?3"
        );
        statements.push(self.bind(update).bind(from).bind(to.position).bind(to.state).expect(1));
        Ok(statements)
    }

    /// Returns a statement that stores position 0 unless the checkpoint has a row.
    pub(crate) fn create(&self, dialect: Dialect) -> Statement {
        self.bind(
            dialect.unless_present("INSERT INTO ev_checkpoint(name, part) VALUES(?1, ?2)", "name"),
        )
    }

    /// Makes a statement with the name as `?1` and the part as `?2`.
    pub(crate) fn bind(&self, sql: String) -> Statement {
        Statement::new(sql).bind(&self.name).bind(&self.part)
    }
}

impl Progress {
    /// Decodes the result of [`Checkpoint::select`].
    pub fn from_row(row: Option<Row>) -> Result<Progress, DbError> {
        let Some(mut row) = row else { return Ok(Progress::default()) };
        Ok(Progress { position: row.take(0)?, state: row.take(1)? })
    }
}

/// True for a name of the crate's own checkpoints and leases.
#[cfg(feature = "http")]
pub(crate) fn is_reserved(name: &str) -> bool {
    let owners =
        ["conductor", "offset", "persistence", "poison", "projection", "reactor", "snapshot"];
    name == "projection requests"
        || name.split_once(':').is_some_and(|(it, _)| owners.contains(&it))
}
