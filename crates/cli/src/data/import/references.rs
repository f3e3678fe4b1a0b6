//! Finds the rows of a table that break a foreign key. SQLite checks a deferred key only at the
//! commit, and then names no row.

use std::collections::{BTreeMap, HashSet};

use anyhow::Result;

use quire_base::sql::lexer::quoted;
use quire_base::sql::references::lacks_parent;
use quire_client::{Session, Value, params};

use super::table::ClusterTable;
use crate::data::files::column::Column;

/// Most missing parents that are looked for in the file, for each foreign key.
const MISSING_MAX: usize = 10_000;

/// A foreign key, and its values that have no parent.
pub(super) struct BrokenKey {
    parent: String,
    /// The positions of its columns among those of the file.
    positions: Vec<usize>,
    missing: HashSet<Vec<String>>,
}

impl BrokenKey {
    /// Describes the fault of a row of the file, if it has one.
    pub(super) fn fault_of(&self, row: &[Value]) -> Option<String> {
        let key: Vec<String> = self.positions.iter().map(|at| text_of(&row[*at])).collect();
        self.missing.contains(&key).then(|| {
            format!("FOREIGN KEY constraint failed: {} has no row {}", self.parent, key.join(", "))
        })
    }
}

/// Returns a text that is the same for a value before and after SQLite has stored it.
fn text_of(value: &Value) -> String {
    match value {
        Value::Float(float) => float.to_string(),
        Value::Text(text) => text.to_string_lossy().into_owned(),
        value => crate::output::literal::value(value, false),
    }
}

/// Reads the whole table. `columns` are those of the file.
pub(super) async fn broken(
    session: &mut Session,
    table: &ClusterTable,
    columns: &[Column],
) -> Result<Vec<BrokenKey>> {
    // A key that names no columns of its parent means the primary key.
    const KEYS: &str = r#"SELECT id, "table", "from",
        coalesce("to", (SELECT name FROM pragma_table_info(key."table") WHERE pk = key.seq + 1))
        FROM pragma_foreign_key_list(?) AS key ORDER BY id, seq"#;
    let rows: Vec<(i64, String, String, Option<String>)> =
        session.query_as(KEYS, params![&*table.name]).await?;
    let mut keys = BTreeMap::<_, Vec<_>>::new();
    for (id, parent, from, to) in rows {
        keys.entry((id, parent)).or_default().push((from, to));
    }

    let mut all = Vec::new();
    for ((_, parent), pairs) in keys {
        let position =
            |from: &str| columns.iter().position(|it| it.name.eq_ignore_ascii_case(from));
        let Some(positions) = pairs.iter().map(|(from, _)| position(from)).collect() else {
            continue;
        };

        let key: Vec<_> = pairs.iter().map(|(from, to)| (from.as_str(), to.as_deref())).collect();
        let selected: Vec<_> =
            key.iter().map(|(from, _)| format!("+child.{}", quoted(from))).collect();
        let query = format!(
            "SELECT DISTINCT {} FROM {} AS child WHERE {} LIMIT {MISSING_MAX}",
            selected.join(", "),
            table.quoted,
            lacks_parent(&parent, &key)
        );
        let found = session.query(&query, params![]).await?.rows;
        if !found.is_empty() {
            let missing = found.iter().map(|row| row.iter().map(text_of).collect()).collect();
            all.push(BrokenKey { parent, positions, missing });
        }
    }
    Ok(all)
}
