//! Keeps nodes of Quire 0.15 and earlier from applying an update that has a down section. They
//! would run the whole file.
//!
//! The last node to publish a level migrates, and it may run an earlier release. So a node that
//! waits puts a trigger on `quire_schema`, which fails any migration. This release drops the
//! trigger in the transaction that migrates. An earlier release rolls back and says why.
//!
//! *Invariant*: the trigger is committed together with the level that lets another node migrate.

use super::{Schema, book};
use crate::database::Tx;
use crate::database::query::execute;
use crate::error::{DatabaseErrorKind, Error};
use quire_client::params;

impl Schema {
    /// Creates the trigger if a missing update needs it.
    pub(super) async fn hold_back_old_nodes(&self, tx: &mut dyn Tx) -> Result<(), Error> {
        for module in &self.modules {
            let updates = (1..).zip(module.updates());
            let Some((version, update)) = updates.filter(|(_, it)| it.has_down_section()).last()
            else {
                continue;
            };
            if version <= book::applied(tx, module.name()).await? {
                continue;
            }

            let name = update.name();
            let sql = format!(
                "CREATE TRIGGER IF NOT EXISTS quire_down_section BEFORE INSERT ON quire_schema \
                 BEGIN SELECT RAISE(ABORT, '{} has a down section, which this release would run: \
                 upgrade this node to Quire 0.16 or later'); END",
                name.replace('\'', "''")
            );
            return match execute(tx, &sql, params![]).await {
                // A program that only checks its level needs no right to change the schema.
                Err(error) if error.kind == DatabaseErrorKind::Refused => {
                    tracing::warn!(
                        %error,
                        update = name,
                        "a node of Quire 0.15 would run the down section of this update"
                    );
                    Ok(())
                }
                created => Ok(created.map(drop)?),
            };
        }
        Ok(())
    }
}

/// Drops the trigger. It may also be left from an upgrade that the operator has taken back.
pub(super) async fn allow_migration(tx: &mut dyn Tx) -> Result<(), Error> {
    tx.execute("DROP TRIGGER IF EXISTS quire_down_section", params![]).await?;
    Ok(())
}
