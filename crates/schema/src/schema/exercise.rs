//! Helper for testing one update, on a database that has all earlier updates.
//!
//! *Invariant*: everything happens in memory.

use futures::future::BoxFuture;

use super::Schema;
use crate::database::local::Local;
use crate::database::{Database, Tx, end};
use crate::error::{Context, Error};

impl Schema {
    /// Applies the updates before number `version` to an empty database in memory, and lets
    /// `prepare` fill the database. Then applies only update number `version`, and returns the
    /// database.
    ///
    /// # Errors
    ///
    /// There is no such update, or an update or `prepare` failed.
    pub async fn exercise_update(
        &self,
        version: u64,
        prepare: impl for<'t> FnOnce(&'t mut dyn Tx) -> BoxFuture<'t, Result<(), Error>>,
    ) -> Result<Local, Error> {
        if version == 0 || version > self.len() {
            let text = format!("there is no update {version}: there are {}", self.len());
            return Err(Error::other(text));
        }
        let database = Local::in_memory()?;
        let (modules, is_strict) = (self.modules.clone(), self.is_strict);
        let mut schema = Schema { modules, is_strict, ..Schema::default() };
        let mut before = schema.clone();
        before.trim(version - 1);
        before.ensure(&database).await?;
        let mut tx = database.begin().await.within("failed to begin")?;
        let prepared = prepare(&mut *tx).await.within("failed to prepare");
        end(tx, prepared).await?;
        schema.trim(version);
        schema.ensure(&database).await?;
        Ok(database)
    }
}
