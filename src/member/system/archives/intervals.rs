//! The time that an operator has chosen between two files of an archive.
//!
//! *Invariant*: a leader that does not know an interval writes more often, and so loses nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use super::super::read;
use super::{integer, statement};
use crate::member::{Failure, Member};
use crate::sqlite::{BatchStatement, Value};
use quire_base::{DatabaseId, DatabaseSet};

/// The default, and the shortest interval.
pub(crate) const EVERY_MIN: Duration = Duration::from_secs(1);

pub(super) const CREATE: &str = "CREATE TABLE IF NOT EXISTS archive_intervals(\
    pattern TEXT PRIMARY KEY, every_ms INTEGER)";

/// By pattern, which is a name or a set.
#[derive(Default)]
pub(crate) struct Intervals(BTreeMap<String, Duration>);

impl Intervals {
    /// Reads this member's copy.
    pub(crate) async fn read(member: &Member) -> Result<Intervals, Failure> {
        Ok(Intervals::in_rows(read(member, "SELECT * FROM archive_intervals".to_owned()).await?))
    }

    fn in_rows(rows: Vec<Vec<Value>>) -> Intervals {
        let interval = |row: Vec<Value>| match &row[..] {
            [Value::Text(pattern), Value::Integer(ms), ..] => {
                Some((pattern.to_string(), Duration::from_millis(ms.cast_unsigned())))
            }
            _ => None,
        };
        Intervals(rows.into_iter().filter_map(interval).collect())
    }

    /// The most exact pattern decides. `name` may also be a set. The users and settings never wait.
    pub(crate) fn of(&self, name: &str) -> Duration {
        let chosen = DatabaseSet::patterns_of(name).find_map(|pattern| self.0.get(&pattern));
        chosen.copied().filter(|_| !name.starts_with('_')).unwrap_or(EVERY_MIN)
    }
}

/// Returns the statements that give all of `pattern` one interval.
pub(super) fn put(pattern: &str, every_ms: u64) -> Vec<BatchStatement> {
    // A name has none of the other characters that GLOB knows.
    let remove = "DELETE FROM archive_intervals WHERE pattern GLOB ?";
    let add = "INSERT INTO archive_intervals VALUES(?, ?)";
    vec![
        statement(remove, vec![pattern.into()]),
        statement(add, vec![pattern.into(), integer(every_ms)]),
    ]
}

/// Gives a renamed database's interval to its new name too. This must precede the change of its
/// archive's row.
pub(super) fn rename(id: DatabaseId, name: &str) -> BatchStatement {
    let rename = "REPLACE INTO archive_intervals SELECT ?1, every_ms FROM archive_intervals \
        WHERE pattern = (SELECT database FROM archives WHERE id = ?2)";
    statement(rename, vec![name.into(), integer(id)])
}

#[cfg(test)]
mod tests {
    use super::super::super::tests::{open_sample, rows};
    use super::*;

    #[test]
    fn in_the_stored_sample_the_most_exact_pattern_decides() {
        let connection = open_sample("archive-intervals-1.sql");
        connection.execute_batch(CREATE).unwrap();
        let intervals = Intervals::in_rows(rows(&connection, "SELECT * FROM archive_intervals"));
        let seconds = |name| intervals.of(name).as_secs();
        assert_eq!(["t_a", "t_large", "t_eu_*", "shop"].map(seconds), [60, 5, 60, 1]);
    }
}
