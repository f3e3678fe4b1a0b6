//! The configured interval between two files of an archive.
//!
//! *Invariant*: a leader that does not know an interval writes more often, and so loses nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::member::rows::params;
use crate::member::tables::{self, statement};
use crate::member::{Failure, Member};
use crate::sqlite::BatchStatement;
use quire_base::{DatabaseId, DatabaseSet};

/// The default, and the shortest interval.
pub(crate) const INTERVAL_MIN: Duration = Duration::from_secs(1);

const READ: &str = "SELECT * FROM archive_intervals";

/// Milliseconds by pattern, which is a name or a database set, such as `t_*`.
#[derive(Default)]
pub(crate) struct Intervals(BTreeMap<String, u64>);

impl Intervals {
    /// Reads this member's copy.
    pub(crate) async fn read(member: &Member) -> Result<Intervals, Failure> {
        let rows: Vec<(String, u64)> = tables::read(member, READ, Vec::new()).await?;
        Ok(Intervals(rows.into_iter().collect()))
    }

    /// The most specific pattern wins. `name` may also be a set. The node's own database, with the
    /// users and settings, always has the shortest interval.
    pub(crate) fn of(&self, name: &str) -> Duration {
        let chosen = DatabaseSet::patterns_of(name).find_map(|pattern| self.0.get(&pattern));
        chosen
            .copied()
            .filter(|_| !name.starts_with('_'))
            .map_or(INTERVAL_MIN, Duration::from_millis)
    }
}

/// Returns the statements that set one interval for all names that match `pattern`.
pub(super) fn put(pattern: &str, every_ms: u64) -> Vec<BatchStatement> {
    // A name has none of the other characters that GLOB knows.
    let remove = "DELETE FROM archive_intervals WHERE pattern GLOB ?";
    let add = "INSERT INTO archive_intervals VALUES(?, ?)";
    vec![statement(remove, params![pattern]), statement(add, params![pattern, every_ms])]
}

/// Gives a renamed database's interval to its new name too. This must precede the change of its
/// archive's row.
pub(super) fn rename(id: DatabaseId, name: &str) -> BatchStatement {
    let rename = "REPLACE INTO archive_intervals SELECT ?1, every_ms FROM archive_intervals \
        WHERE pattern = (SELECT database FROM archives WHERE id = ?2)";
    statement(rename, params![name, id])
}

#[cfg(test)]
mod tests {
    use super::tables::tests::{open_sample, query};
    use super::*;

    #[test]
    fn in_the_stored_sample_the_most_exact_pattern_decides() {
        let connection = open_sample("archive-intervals-1.sql", &[tables::ARCHIVE_INTERVALS]);
        let rows: Vec<(String, u64)> = query(&connection, READ, Vec::new());
        let intervals = Intervals(rows.into_iter().collect());
        let seconds = |name| intervals.of(name).as_secs();
        assert_eq!(["t_a", "t_large", "t_eu_*", "shop"].map(seconds), [60, 5, 60, 1]);
    }
}
