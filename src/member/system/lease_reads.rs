//! The databases whose default read level is `lease`.
//!
//! *Invariant*: the setting belongs to a database's id. So it follows a rename, and no other
//! database inherits it with the name. While the setting is unknown, a read is linearizable.

use std::sync::{Arc, LazyLock};

use super::tables::LEASE_READS;
use crate::member::database::Database;
use crate::member::rows::{ToParam as _, params};
use crate::member::{Failure, Member};
use crate::sqlite::SqlError;
use quire_base::{DatabaseName, ReadLevel};

const FIND: &str = "SELECT 1 FROM lease_reads WHERE database = ?";

static SYSTEM: LazyLock<DatabaseName> = LazyLock::new(DatabaseName::system);

/// Returns the level for clients that name none. Reads it once for each version of `_quire`.
pub(crate) fn level_of(member: &Member, database: &Database) -> Result<ReadLevel, SqlError> {
    let Some(system) = member.catalog().by_name(&SYSTEM).filter(|_| !database.is_outdated()) else {
        return Ok(ReadLevel::Linearizable);
    };

    // The version is taken first, so the row is at least as new.
    let version = system.applied().version;
    if let Some((_, level)) = database.read_level.lock().filter(|(of, _)| *of == version) {
        return Ok(level);
    }
    let Some(system) = member.find_database(&SYSTEM) else { return Ok(ReadLevel::Linearizable) };
    let id = database.store().id().to_param();
    let rows = system.read_all(&member.memory().open_account(), FIND, &[id])?;

    let level = if rows.is_empty() { ReadLevel::Linearizable } else { ReadLevel::Lease };
    *database.read_level.lock() = Some((version, level));
    Ok(level)
}

/// On the leader: makes `lease` the level of a database.
pub(crate) async fn turn_on(member: &Arc<Member>, name: &DatabaseName) -> Result<(), Failure> {
    change(member, name, "INSERT OR IGNORE INTO lease_reads VALUES(?)").await
}

pub(crate) async fn turn_off(member: &Arc<Member>, name: &DatabaseName) -> Result<(), Failure> {
    change(member, name, "DELETE FROM lease_reads WHERE database = ?").await
}

async fn change(member: &Arc<Member>, name: &DatabaseName, sql: &str) -> Result<(), Failure> {
    let id = member.existing(name).await?.id();
    LEASE_READS.write(member, sql, params![id]).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::tables::tests::{open_sample, query};

    #[test]
    fn the_stored_sample_has_one_database() {
        let connection = open_sample("lease-reads-1.sql", &[LEASE_READS]);
        let is_on = |id: u64| !query::<i64>(&connection, FIND, params![id]).is_empty();
        assert_eq!([is_on(7), is_on(8)], [true, false]);
    }
}
