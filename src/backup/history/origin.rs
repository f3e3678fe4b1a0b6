//! Finds out what has made a database: from the cluster's records, or else from its log.

use super::tenure::read_entry;
use crate::member::origins;
use crate::member::{Failure, Member};
use crate::raft::command::{Decoded, decode};
use quire_backup::history::Origin;
use quire_base::DatabaseId;
use quire_cli::api::answers::Import;
use quire_store::pages::Change;

pub(crate) struct Provenance {
    pub origin: Option<Origin>,
    /// For a restored database: the first one that it continues.
    pub lineage: Option<String>,
}

impl Provenance {
    pub(crate) async fn of(member: &Member, id: DatabaseId) -> Result<Provenance, Failure> {
        let record = origins::of_ids(member, &[id]).await?.remove(&id);
        Ok(Provenance::from_record(member, id, record).await)
    }

    /// `record` is the database's row in the cluster's records.
    pub(super) async fn from_record(
        member: &Member,
        id: DatabaseId,
        record: Option<Import>,
    ) -> Provenance {
        match record {
            Some(Import { is_copy, lineage, .. }) => {
                let origin = if is_copy { Origin::Copied } else { Origin::Imported };
                Provenance { origin: Some(origin), lineage }
            }
            None => Provenance { origin: origin_in_log(member, id).await, lineage: None },
        }
    }

    /// True if an import, a copy or a restore is known to have made the database.
    pub(crate) fn is_imported(&self) -> bool {
        self.origin.is_some_and(Origin::is_deliberate)
    }
}

/// A database's id is the index of the entry that made it.
async fn origin_in_log(member: &Member, id: DatabaseId) -> Option<Origin> {
    let entry = read_entry(member, id).await?;
    match decode(&entry.payload).ok()? {
        Decoded::Change(Change::Create { name: None, .. }) => {
            origins::of_unnoted_import(member, id).await
        }
        Decoded::Change(Change::Create { .. }) | Decoded::Create { .. } => Some(Origin::Created),
        _ => None,
    }
}
