//! Record that all voters have started from copies of their data directories. The original cluster
//! may still run elsewhere, with the same id and the same backup destinations. Its files there
//! cannot be told from this cluster's, so this cluster deletes none.
//!
//! *Invariant*: only an operator removes the record.

use std::sync::Arc;
use std::time::Duration;

use quire_base::ReadLevel;

use super::tables::{COPIED, exists};
use crate::member::rows::params;
use crate::member::{Failure, Member};

const FIND: &str = "SELECT 1 FROM copied";

/// One of these finds a row if the cluster writes to a destination, or will for a new database.
pub(crate) const DESTINATIONS: [&str; 3] = [
    "SELECT 1 FROM archives LIMIT 1",
    "SELECT 1 FROM archive_rules WHERE destination IS NOT NULL LIMIT 1",
    "SELECT 1 FROM backup_schedules LIMIT 1",
];

/// Longest wait of [`confirm`] for a new leader to write the record.
const RECORD_WAIT_MAX: Duration = Duration::from_secs(10);

/// On the leader.
pub(crate) async fn record(member: &Arc<Member>) -> Result<(), Failure> {
    let now = member.env().clock.unix().as_secs();
    COPIED.write(member, "REPLACE INTO copied(rowid, noticed) VALUES(1, ?)", params![now]).await
}

/// On the leader: removes the record. Returns false if there was none.
pub(crate) async fn confirm(member: &Arc<Member>) -> Result<bool, Failure> {
    member.confirm_by_quorum().await?;
    let settled = member.network().high_water_marks().trust().wait_until_settled();
    tokio::time::timeout(RECORD_WAIT_MAX, settled).await.map_err(|_| {
        Failure::Refused("the leader cannot write yet: see `quire health`".to_owned())
    })?;
    let was_recorded = is_recorded(member).await?;
    if was_recorded {
        COPIED.write(member, "DELETE FROM copied", Vec::new()).await?;
    }
    Ok(was_recorded)
}

/// True if this member may delete files at a destination. If that cannot be checked, it may not,
/// and a later round deletes them.
pub(crate) async fn may_delete(member: &Member) -> bool {
    // If all voters run on copies, `is_settled` is true only after the record is committed. It is
    // checked first, so that the read below cannot miss the record.
    member.network().high_water_marks().trust().is_settled()
        && member.check_level(ReadLevel::Linearizable.into()).await.is_ok()
        && matches!(is_recorded(member).await, Ok(false))
}

/// True if the record keeps an archive or a schedule from deleting. Reads this member's copy.
pub(crate) async fn blocks_deletion(member: &Member) -> Result<bool, Failure> {
    if !is_recorded(member).await? {
        return Ok(false);
    }
    for sql in DESTINATIONS {
        if exists(member, sql, Vec::new()).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn is_recorded(member: &Member) -> Result<bool, Failure> {
    exists(member, FIND, Vec::new()).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::tables::tests::{open_sample, query};

    #[test]
    fn the_stored_record_is_read() {
        let connection = open_sample("descent-1.sql", &[COPIED]);
        assert_eq!(query::<i64>(&connection, FIND, Vec::new()), [1]);
    }
}
