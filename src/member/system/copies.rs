//! The newest databases that `quire database copy` has made. In the log they look like imports.
//! But an import is meant to take the place of a dropped database of its name, and a new tenant
//! from a template is not.
//!
//! *Invariant*: a copy is noted before it gets its name. In doubt, a database's origin is unknown.

use std::sync::Arc;

use crate::member::{Failure, Member};
use crate::sqlite::Value;
use quire_backup::history::Origin;
use quire_base::DatabaseId;

/// Ends the name in a request to import, if the import is a copy.
pub(crate) const SUFFIX: &str = "?copy";

/// Copies that are remembered. The archives and backups of older ones have their origins already.
const COPIES_MAX: i64 = 1000;

const CREATE: &str = "CREATE TABLE IF NOT EXISTS copies(slot INTEGER PRIMARY KEY, \
    number INTEGER, database INTEGER)";
const ADD: &str = "REPLACE INTO copies SELECT number % ?2, number, ?1 \
    FROM (SELECT coalesce(max(number) + 1, 0) AS number FROM copies)";

/// On the leader: notes that the import `id` is a copy.
pub(crate) async fn note(member: &Arc<Member>, id: DatabaseId) -> Result<(), Failure> {
    let values = vec![Value::Integer(id.cast_signed()), Value::Integer(COPIES_MAX)];
    super::write(member, CREATE, ADD, values).await
}

/// Returns the origin of a database that the log shows as an import, if it is still known.
pub(crate) async fn origin_of_import(member: &Member, id: DatabaseId) -> Option<Origin> {
    let rows = super::read(member, find(id)).await.ok()?;
    match rows.concat()[..] {
        [Value::Integer(1), _] => Some(Origin::Copied),
        [_, Value::Integer(1)] => None,
        _ => Some(Origin::Imported),
    }
}

/// Asks whether `id` is a copy, and whether its row could be gone.
fn find(id: DatabaseId) -> String {
    format!(
        "SELECT max(database = {id}), max(number) >= {COPIES_MAX} AND min(database) > {id} \
         FROM copies"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_sample_is_read_and_old_copies_are_in_doubt() {
        let connection = rusqlite::Connection::open_in_memory().unwrap();
        let sample = include_str!("../../../cluster-tests/data/copies-1.sql");
        connection.execute_batch(&format!("{sample}; {CREATE}")).unwrap();
        let ask = |id| connection.query_row(&find(id), [], |it| Ok((it.get(0)?, it.get(1)?)));
        assert_eq!([12, 5].map(ask), [Ok((true, false)), Ok((false, false))]);

        for id in 0..COPIES_MAX {
            connection.execute(ADD, [100 + 2 * id, COPIES_MAX]).unwrap();
        }
        let expected = [(false, true), (true, false), (false, false)];
        assert_eq!([12, 100, 101].map(ask), expected.map(Ok));
    }
}
