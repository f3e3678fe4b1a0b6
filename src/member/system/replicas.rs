//! What the node's own database stores about embedded replicas, by the name of their database.
//!
//! *Invariant*: a row of `replica_generations` outlives its database. So the replicas of a dropped
//! database can follow a new one with that name.

use std::sync::Arc;

use crate::member::{Failure, Member};
use crate::sqlite::Value;
use quire_base::DatabaseName;

use super::{read, write};

const READERS: &str = "CREATE TABLE IF NOT EXISTS replica_readers(database TEXT PRIMARY KEY)";

const GENERATIONS: &str = "CREATE TABLE IF NOT EXISTS replica_generations(\
    database TEXT PRIMARY KEY, cluster INTEGER, first INTEGER, current INTEGER, start TEXT)";

/// The generations that libSQL's replicas of one database may have.
pub(crate) struct Issued {
    pub first: u32,
    pub current: u32,
    /// Revision at which the current generation began.
    pub start: String,
}

/// True when the role `read` is enough to keep a replica.
pub(crate) async fn admits_readers(member: &Member, name: &DatabaseName) -> Result<bool, Failure> {
    // A name has no quotes.
    let find = format!("SELECT 1 FROM replica_readers WHERE database = '{name}'");
    Ok(!read(member, find).await?.is_empty())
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
    write(member, READERS, change, vec![name.as_str().into()]).await.map(|()| before)
}

/// Returns `None` also for a row of the cluster from which this one was recovered.
pub(crate) async fn issued(
    member: &Member,
    name: &DatabaseName,
) -> Result<Option<Issued>, Failure> {
    let find = format!(
        "SELECT first, current, start FROM replica_generations \
         WHERE database = '{name}' AND cluster = {}",
        member.network().cluster().cast_signed()
    );
    Ok(match &read(member, find).await?.concat()[..] {
        [Value::Integer(first), Value::Integer(current), Value::Text(start)] => {
            let numbers = u32::try_from(*first).ok().zip(u32::try_from(*current).ok());
            numbers.map(|(first, current)| Issued { first, current, start: start.to_string() })
        }
        _ => None,
    })
}

/// On the leader: stores a generation before any replica hears of it.
pub(crate) async fn issue(
    member: &Arc<Member>,
    name: &DatabaseName,
    issued: &Issued,
) -> Result<(), Failure> {
    let row = vec![
        name.as_str().into(),
        Value::Integer(member.network().cluster().cast_signed()),
        Value::Integer(issued.first.into()),
        Value::Integer(issued.current.into()),
        issued.start.as_str().into(),
    ];
    write(member, GENERATIONS, "REPLACE INTO replica_generations VALUES(?, ?, ?, ?, ?)", row).await
}
