//! Runs libSQL's ALTER COLUMN in the transaction of a migration.

use super::{ColumnAlteration, DESCRIBE};
use crate::database::Tx;
use crate::error::DatabaseError;
use crate::foreign_keys::ForeignKeys;
use quire_client::params;

/// After an error, the owner of the transaction must roll it back.
pub(crate) async fn alter(
    tx: &mut dyn Tx,
    change: ColumnAlteration<'_>,
) -> Result<u64, DatabaseError> {
    let described: Vec<String> = tx.query(DESCRIBE, params![change.table()]).await?.to()?;
    let statements = change.statements(described.first().map(String::as_str))?;

    let mut keys = ForeignKeys::default();
    keys.limit_to(&statements.join(";"));
    keys.set(tx, false).await?;
    for sql in statements {
        keys.refuse_if_cascading(tx, &sql).await?;
        tx.execute(&sql, params![]).await?;
    }
    keys.restore(tx).await?;

    // Ignore a "foreign key mismatch": drizzle-kit drops all unique indexes around this statement.
    keys.check(tx).await?;
    Ok(0)
}
