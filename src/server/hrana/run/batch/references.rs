//! Finds the rows that refer to a missing parent.
//!
//! `PRAGMA foreign_key_check` names such rows by their rowid. Some tables have none, and a new row
//! can take the rowid of a deleted one. So this module counts rows by their foreign key's value.
//!
//! *Invariant*: all statements run in the client's session, with the client's role.

use std::collections::BTreeMap;

use crate::server::client::ClientError;
use crate::server::http::statement::{JsonSession, sql_error};
use crate::sqlite::tokens::quoted;
use quire_base::sql::references::lacks_parent;

/// Lists each column of each foreign key, with the parent's column if that exists.
const COLUMNS: &str = "SELECT s.name, k.id, k.[table], k.[from], ( \
        SELECT c.name FROM pragma_table_xinfo(k.[table], 'main') c \
        WHERE iif(k.[to] IS NULL, c.pk = k.seq + 1, c.name = k.[to] COLLATE NOCASE)) \
    FROM main.sqlite_schema s, pragma_foreign_key_list(s.name, 'main') k \
    WHERE s.type = 'table' ORDER BY s.name, k.id, k.seq";

const FIND_ACTION: &str = "SELECT 1 \
    FROM main.sqlite_schema s, pragma_foreign_key_list(s.name, 'main') k \
    WHERE s.type = 'table' AND (k.on_delete <> 'NO ACTION' OR k.on_update <> 'NO ACTION') LIMIT 1";

/// A row of [`COLUMNS`]: the child table, the key's id, the parent table, and the two columns.
type KeyColumn = (String, i64, String, String, Option<String>);

/// True when a foreign key of the database has an ON DELETE or ON UPDATE action.
pub(super) async fn has_actions(session: &mut JsonSession) -> Result<bool, ClientError> {
    Ok(!session.select::<(i64,)>(FIND_ACTION, Vec::new()).await?.is_empty())
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Reference {
    child: String,
    parent: String,
    /// The values of the foreign key, as SQL.
    values: String,
}

/// The number of rows with each broken reference.
pub(super) struct BrokenReferences(BTreeMap<Reference, u64>);

impl BrokenReferences {
    /// Reads each table that has a foreign key.
    pub(super) async fn find(session: &mut JsonSession) -> Result<BrokenReferences, ClientError> {
        let columns = session.select::<KeyColumn>(COLUMNS, Vec::new()).await?;
        let mut broken = BTreeMap::new();
        for key in columns.chunk_by(|left, right| left.0 == right.0 && left.1 == right.1) {
            let Some((child, _, parent, ..)) = key.first() else { continue };
            let query = orphans_query(child, parent, key);
            for (values, rows) in session.select::<(String, u64)>(&query, Vec::new()).await? {
                let reference = Reference { child: child.clone(), parent: parent.clone(), values };
                *broken.entry(reference).or_default() += rows;
            }
        }
        Ok(BrokenReferences(broken))
    }

    /// Fails if more rows have a broken reference than had it `before`.
    pub(super) fn check_none_is_new(&self, before: &BrokenReferences) -> Result<(), ClientError> {
        let new = self.0.iter().find(|(reference, rows)| before.0.get(reference) < Some(rows));
        let Some((Reference { child, parent, values }, _)) = new else { return Ok(()) };
        let why = format!(
            "FOREIGN KEY constraint failed: after this push, a row of {child} would refer to \
             ({values}), which {parent} lacks. Add that parent, or delete the row, and push again"
        );
        Err(sql_error(rusqlite::ffi::SQLITE_CONSTRAINT_FOREIGNKEY, &why))
    }
}

/// Returns a query for the values of one foreign key that no parent has, and their numbers of rows.
fn orphans_query(child: &str, parent: &str, key: &[KeyColumn]) -> String {
    let key: Vec<_> = key.iter().map(|(.., from, to)| (from.as_str(), to.as_deref())).collect();
    let values: Vec<_> =
        key.iter().map(|(from, _)| format!("quote(child.{})", quoted(from))).collect();
    format!(
        "SELECT {}, count(*) FROM main.{} AS child WHERE {} GROUP BY 1",
        values.join(" || ', ' || "),
        quoted(child),
        lacks_parent(parent, &key)
    )
}
