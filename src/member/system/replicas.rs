//! What the node's own database stores about embedded replicas, by the name of their database.
//!
//! *Invariant*: a row of `replica_generations` outlives its database. So the replicas of a dropped
//! database can follow a new one with that name.

use std::sync::Arc;

use crate::member::rows::params;
use crate::member::{Failure, Member};
use quire_base::DatabaseName;

use super::tables::{self, REPLICA_GENERATIONS, REPLICA_READERS};

/// The *generations* (libSQL's ids of a replication log) that a database's replicas may have.
pub(crate) struct IssuedGenerations {
    pub first: u32,
    pub current: u32,
    /// Revision (a version with its digest and history) at which the current generation began.
    pub start: String,
}

/// True when the role `read` is enough to keep a replica.
pub(crate) async fn admits_readers(member: &Member, name: &DatabaseName) -> Result<bool, Failure> {
    tables::exists(member, "SELECT 1 FROM replica_readers WHERE database = ?", params![name]).await
}

/// On the leader: changes the answer of [`admits_readers`]. Returns the answer before.
pub(crate) async fn admit_readers(
    member: &Arc<Member>,
    name: &DatabaseName,
    admits: bool,
) -> Result<bool, Failure> {
    member.confirm_by_quorum().await?;
    let before = admits_readers(member, name).await?;
    let change = match (before, admits) {
        (false, true) => "INSERT OR IGNORE INTO replica_readers VALUES(?)",
        (true, false) => "DELETE FROM replica_readers WHERE database = ?",
        _ => return Ok(before),
    };
    REPLICA_READERS.write(member, change, params![name]).await.map(|()| before)
}

/// Returns `None` also for a row of the cluster from which this one was recovered.
pub(crate) async fn issued(
    member: &Member,
    name: &DatabaseName,
) -> Result<Option<IssuedGenerations>, Failure> {
    let find =
        "SELECT first, current, start FROM replica_generations WHERE database = ? AND cluster = ?";
    let row = tables::read_one(member, find, params![name, member.network().cluster()]).await?;
    Ok(row.map(|(first, current, start)| IssuedGenerations { first, current, start }))
}

/// On the leader: stores a generation before any replica hears of it.
pub(crate) async fn issue(
    member: &Arc<Member>,
    name: &DatabaseName,
    issued: &IssuedGenerations,
) -> Result<(), Failure> {
    let replace = "REPLACE INTO replica_generations VALUES(?, ?, ?, ?, ?)";
    let row = params![name, member.network().cluster(), issued.first, issued.current, issued.start];
    REPLICA_GENERATIONS.write(member, replace, row).await
}
