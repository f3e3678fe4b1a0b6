//! What a dropped log leaves in `ev_log`. `http::drop` writes these rows.
//!
//! The log's own row stays, with another kind and name, so that no later log gets its id. A second
//! row has the last number that the log gave out. A new log of that name continues after it.
//!
//! *Invariant*: no event of a new log has the number of a dropped one. So even a bare number shows
//! that its event is gone.

use super::table::LogTable;
use crate::db::{Database, DbError, Statement};

/// Kind of the row that a dropped log had.
pub(crate) const KIND: &str = "dropped";

/// Kind of the row that has a log's name, and its last dropped number as `head`.
#[cfg(feature = "http")]
pub(crate) const NUMBERS: &str = "dropped numbers";

/// An SQL expression for the last dropped number of the row `l` of `ev_log`, or 0.
pub(crate) const LAST_NUMBER: &str = "COALESCE((SELECT d.head FROM ev_log d \
    WHERE l.kind = 'log' AND d.kind = 'dropped numbers' AND d.name = l.name), 0)";

/// Returns the prefix that a drop adds to the name in the log's row.
pub(crate) fn name_prefix(id: i64) -> String {
    format!("dropped {id}: ")
}

/// Returns the name that a dropped log had, from the id and the name of its row.
#[cfg(feature = "http")]
pub(crate) fn former_name(id: i64, stored: &str) -> String {
    stored.replacen(&name_prefix(id), "", 1)
}

/// Returns the last number of the dropped logs of this name, or 0.
#[cfg(feature = "http")]
pub(crate) async fn last_number(db: &dyn Database, name: &str) -> Result<u64, DbError> {
    let query = Statement::new("SELECT head FROM ev_log WHERE kind = ?1 AND name = ?2");
    Ok(db.read_value::<u64>(query.bind(NUMBERS).bind(name)).await?.unwrap_or(0))
}

/// Returns true if this very log was dropped, whether or not another one has its name now.
pub(crate) async fn is_dropped(db: &dyn Database, log: &LogTable) -> Result<bool, DbError> {
    let query = Statement::new("SELECT 1 FROM ev_log WHERE kind = ?1 AND name = ?2");
    let name = name_prefix(log.id()) + &log.name;
    Ok(db.read_one(query.bind(KIND).bind(name)).await?.is_some())
}

/// Returns the position to read after, to get the event `number` first. That is 0 for the first
/// event of a log, because the number before it may belong to a dropped log.
#[cfg(feature = "projections")]
pub(crate) fn number_before(number: u64, last_dropped: u64) -> u64 {
    let before = number.saturating_sub(1);
    if before == last_dropped { 0 } else { before }
}
