//! Builds the SQL condition for rows that violate a foreign key.
//!
//! `PRAGMA foreign_key_check` names such rows by their rowid. This condition also finds them in a
//! table without one, and lets a query read their values.

use super::lexer::quoted;

/// Returns a condition that is true for a row of the alias `child` without a match in `parent`.
/// `key` pairs each child column with its parent column, if that exists.
pub fn lacks_parent(parent: &str, key: &[(&str, Option<&str>)]) -> String {
    let mut conditions = Vec::new();
    let mut matches = Vec::new();
    for (from, to) in key {
        let from = format!("child.{}", quoted(from));
        conditions.push(format!("{from} IS NOT NULL"));
        // With the plus sign, the parent's affinity and collation decide, as they do in SQLite.
        matches.extend(to.map(|to| format!("parent.{} = +{from}", quoted(to))));
    }

    // Without the parent's table or columns, each reference is broken.
    if matches.len() == key.len() {
        let (parent, matches) = (quoted(parent), matches.join(" AND "));
        conditions
            .push(format!("NOT EXISTS (SELECT 1 FROM main.{parent} AS parent WHERE {matches})"));
    }
    conditions.join(" AND ")
}
