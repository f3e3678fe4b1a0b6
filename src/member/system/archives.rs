//! What the node's own database stores about continuous archives and encryption.
//!
//! *Invariant*: the row of a dropped or replaced database stays until its archive has expired. The
//! next database with its name inherits the setting.

use std::sync::Arc;

use crate::member::{Failure, Member};
use crate::sqlite::Value;
use quire_base::{DatabaseId, DatabaseName};

use super::{read, write};

const ARCHIVES: &str = "CREATE TABLE IF NOT EXISTS archives(id INTEGER, destination TEXT, \
    database TEXT, keep_ms INTEGER, since INTEGER, PRIMARY KEY(id, destination))";

/// The node's own database is archived to each destination, for the longest time that is kept there.
const ADD: &str = "INSERT INTO archives VALUES(?1, ?2, ?3, ?4, ?5), (?6, ?2, '_quire', ?4, ?5) \
    ON CONFLICT DO UPDATE SET keep_ms = iif(id = ?6, max(keep_ms, ?4), ?4)";

const ENCRYPTION: &str = "CREATE TABLE IF NOT EXISTS encryption(recipients TEXT)";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Archive {
    pub id: DatabaseId,
    pub destination: String,
    /// The last name of the database.
    pub database: String,
    pub keep_ms: u64,
    /// Index of the log after the last entry that was applied when the archive was turned on.
    pub since: u64,
}

fn integer(number: u64) -> Value {
    Value::Integer(number.cast_signed())
}

fn next_index(member: &Member) -> Value {
    integer(member.core().applied_index().unwrap_or(0) + 1)
}

/// Reads this member's copy, ordered by id.
pub(crate) async fn list(member: &Member) -> Result<Vec<Archive>, Failure> {
    use Value::{Integer, Text};
    let rows = read(member, "SELECT * FROM archives ORDER BY 1, 2".to_owned()).await?;
    let archive = |row: Vec<Value>| match &row[..] {
        [Integer(id), Text(destination), Text(database), Integer(keep), Integer(since), ..] => {
            Some(Archive {
                id: id.cast_unsigned(),
                destination: destination.to_string(),
                database: database.to_string(),
                keep_ms: keep.cast_unsigned(),
                since: since.cast_unsigned(),
            })
        }
        _ => None,
    };
    Ok(rows.into_iter().filter_map(archive).collect())
}

/// On the leader: adds an archive, or changes the time that it keeps.
pub(crate) async fn add(
    member: &Arc<Member>,
    (id, database): (DatabaseId, &str),
    destination: &str,
    keep_ms: u64,
) -> Result<(), Failure> {
    member.open_system_database().await?;
    let system = member.existing(&DatabaseName::system()).await?.id();
    let row = vec![
        integer(id),
        destination.into(),
        database.into(),
        integer(keep_ms),
        next_index(member),
        integer(system),
    ];
    write(member, ARCHIVES, ADD, row).await
}

/// On the leader: each archive at `destination` begins with a new backup.
pub(crate) async fn begin_again(member: &Arc<Member>, destination: &str) -> Result<(), Failure> {
    let update = "UPDATE archives SET since = ? WHERE destination = ?";
    write(member, ARCHIVES, update, vec![next_index(member), destination.into()]).await
}

/// On the leader.
pub(crate) async fn remove(member: &Arc<Member>, archive: &Archive) -> Result<(), Failure> {
    let key = vec![integer(archive.id), archive.destination.as_str().into()];
    write(member, ARCHIVES, "DELETE FROM archives WHERE id = ? AND destination = ?", key).await
}

/// On the leader: makes the rows follow renames and replacements. Returns them afterwards.
pub(crate) async fn follow_catalog(member: &Arc<Member>) -> Result<Vec<Archive>, Failure> {
    loop {
        let all = list(member).await?;
        if !correct_one(member, &all).await? {
            return Ok(all);
        }
    }
}

async fn correct_one(member: &Arc<Member>, all: &[Archive]) -> Result<bool, Failure> {
    for archive in all.iter().rev() {
        let Archive { id, destination, database, keep_ms, .. } = archive;
        let name = member.catalog().by_id(*id).map(|store| store.name());
        let next =
            DatabaseName::stored(database).ok().and_then(|name| member.catalog().by_name(&name));
        let is_alone = || all.iter().filter(|it| it.destination == *destination).count() == 1;
        match (name, next.map(|store| store.id())) {
            (Some(name), _) if name.is_hidden() && is_alone() => remove(member, archive).await?,
            (Some(name), _) if name.as_str() != database => {
                let rename = "UPDATE archives SET database = ? WHERE id = ?";
                write(member, ARCHIVES, rename, vec![name.as_str().into(), integer(*id)]).await?;
            }
            (None, Some(next)) if all.iter().all(|it| it.id != next) => {
                add(member, (next, database), destination, *keep_ms).await?;
            }
            _ => continue,
        }
        return Ok(true);
    }
    Ok(false)
}

/// Returns the public keys for which the members encrypt backups and archives.
pub(crate) async fn recipients(member: &Member) -> Result<Vec<String>, Failure> {
    Ok(match &read(member, "SELECT recipients FROM encryption".to_owned()).await?.concat()[..] {
        [Value::Text(keys)] => keys.to_string().split_whitespace().map(str::to_owned).collect(),
        _ => Vec::new(),
    })
}

/// On the leader.
pub(crate) async fn set_recipients(member: &Arc<Member>, keys: &[String]) -> Result<(), Failure> {
    let replace = "REPLACE INTO encryption(rowid, recipients) VALUES(1, ?)";
    write(member, ENCRYPTION, replace, vec![keys.join(" ").into()]).await
}
