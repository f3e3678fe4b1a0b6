//! Lets a restore replace a database that no client has written. Any client creates such a database
//! by opening its name, and so does a schema gate.
//!
//! *Invariant*: the leader holds that database's write slot from the check until the replacement,
//! within one term. So no commit comes between them.

use std::sync::Arc;

use super::gate_commits::GateProof;
use super::origins;
use crate::member::write::SlotGuard;
use crate::member::{Failure, ImportTarget, Member, ReplacePolicy};
use crate::sqlite::Cancel;
use quire_base::DatabaseId;

impl Member {
    /// Gives a checked import its name, if its policy lets it replace the database with that name.
    pub(super) async fn name_import(
        self: &Arc<Member>,
        id: DatabaseId,
        target: &ImportTarget,
        cancel: &Cancel,
    ) -> Result<(), Failure> {
        let term = self.leading_term()?;
        let replaces = self.databases.find_replaced(target).await?;
        let _slot = match replaces.filter(|other| *other != id) {
            Some(other) if target.replace == ReplacePolicy::Unwritten => {
                Some(self.hold_unwritten(other, target, cancel).await?)
            }
            _ => None,
        };
        self.databases.rename_import(id, target, replaces, term).await
    }

    async fn hold_unwritten(
        self: &Arc<Member>,
        id: DatabaseId,
        target: &ImportTarget,
        cancel: &Cancel,
    ) -> Result<SlotGuard, Failure> {
        let database = self.open_existing(&target.name).await?;
        let slot = database.slot().take(self.config().timeouts.busy, cancel).await?;
        let store = database.store();
        self.databases.wait_for_head(store).await?;

        let version = store.head().version;
        let began_empty = version == 0 || origins::of_ids(self, &[id]).await?.is_empty();
        let is_unwritten =
            store.id() == id && began_empty && GateProof::read(self).await?.covers(id, version);
        if is_unwritten { Ok(slot) } else { Err(target.name_is_taken()) }
    }
}
