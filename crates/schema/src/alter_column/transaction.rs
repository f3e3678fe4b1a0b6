//! The transaction of a migration, which also takes libSQL's ALTER COLUMN.

use super::{ColumnAlteration, DESCRIBE};
use crate::database::{Answer, Tx};
use crate::error::DatabaseError;
use crate::foreign_keys::ForeignKeys;
use quire_client::{Rows, Value, params};

/// After an error, the owner of the transaction must roll it back.
pub(crate) struct WithAlterColumn<'a>(pub(crate) &'a mut dyn Tx);

async fn alter(tx: &mut dyn Tx, change: ColumnAlteration<'_>) -> Result<u64, DatabaseError> {
    let described: Vec<String> = tx.query(DESCRIBE, params![change.table()]).await?.to()?;
    let statements = change.statements(described.first().map(String::as_str))?;

    let mut keys = ForeignKeys::default();
    keys.limit_to(&statements.join(";"));
    keys.set(tx, false).await?;
    for sql in statements {
        keys.admit(tx, &sql).await?;
        tx.execute(&sql, params![]).await?;
    }
    keys.restore(tx).await?;

    // A mismatch is no error here: drizzle-kit drops all unique indexes around this statement.
    keys.check(tx).await?;
    Ok(0)
}

impl Tx for WithAlterColumn<'_> {
    fn execute<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, u64> {
        match ColumnAlteration::parse(sql) {
            Some(change) => Box::pin(alter(self.0, change)),
            None => self.0.execute(sql, params),
        }
    }

    fn query<'a>(&'a mut self, sql: &'a str, params: Vec<Value>) -> Answer<'a, Rows> {
        self.0.query(sql, params)
    }

    fn commit(self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(std::future::ready(Err(DatabaseError::refused("a file cannot commit"))))
    }

    fn rollback(self: Box<Self>) -> Answer<'static, ()> {
        Box::pin(std::future::ready(Err(DatabaseError::refused("a file cannot roll back"))))
    }
}
