//! Finds out what has made a database: from the cluster's records, or else from its log.

use super::tenure::read_entry;
use crate::member::origins;
use crate::member::{Failure, Member};
use crate::raft::command::{DecodedCommand, decode};
use quire_backup::history::DatabaseOrigin;
use quire_base::DatabaseId;
use quire_cli::api::answers::ImportOrigin;
use quire_store::pages::CatalogChange;

pub(crate) struct Provenance {
    pub origin: Option<DatabaseOrigin>,
    /// For a restored database: the original that it descends from, as `CLUSTER-ID`.
    pub lineage: Option<String>,
}

impl Provenance {
    pub(crate) async fn of(member: &Member, id: DatabaseId) -> Result<Provenance, Failure> {
        let record = origins::of_ids(member, &[id]).await?.remove(&id);
        Ok(Provenance::from_record(member, id, record).await)
    }

    /// `record` is the database's row among the recorded imports in `_quire`.
    pub(super) async fn from_record(
        member: &Member,
        id: DatabaseId,
        record: Option<ImportOrigin>,
    ) -> Provenance {
        match record {
            Some(ImportOrigin { is_copy, lineage, .. }) => {
                let origin =
                    if is_copy { DatabaseOrigin::Copied } else { DatabaseOrigin::Imported };
                Provenance { origin: Some(origin), lineage }
            }
            None => Provenance { origin: origin_in_log(member, id).await, lineage: None },
        }
    }

    /// True if an import, a copy or a restore is known to have made the database.
    pub(crate) fn is_imported(&self) -> bool {
        self.origin.is_some_and(DatabaseOrigin::is_deliberate)
    }
}

/// A database's id is the index of the entry that made it.
async fn origin_in_log(member: &Member, id: DatabaseId) -> Option<DatabaseOrigin> {
    let entry = read_entry(member, id).await?;
    match decode(&entry.payload).ok()? {
        DecodedCommand::Change(CatalogChange::Create { name: None, .. }) => {
            origins::of_unrecorded_import(member, id).await
        }
        DecodedCommand::Change(CatalogChange::Create { .. }) | DecodedCommand::Create { .. } => {
            Some(DatabaseOrigin::Created)
        }
        _ => None,
    }
}
