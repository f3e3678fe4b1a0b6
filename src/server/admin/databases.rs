//! Lists, renames and drops databases, with their roles and their schedules of backups.

use std::ops::Bound;
use std::sync::Arc;

use crate::access::AccessNeed;
use crate::backup::history::requests::wait_for_backup;
use crate::backup::schedule;
use crate::member::events::restores::record_trails;
use crate::member::{Failure, archives, database_settings, origins, supervisors};
use crate::server::client::Client;
use crate::server::context::ConnectionContext;
use quire_base::{DatabaseName, Permission};
use quire_store::pages::Store;

/// Databases that are read from the catalog at a time. Changes of the catalog wait meanwhile.
const BATCH: usize = 256;

/// A part of the list of databases, in the order of their names.
pub(crate) struct DatabaseRange {
    pub prefix: String,
    /// Cursor: the last name of the previous page.
    pub after: Option<String>,
    pub limit: usize,
}

impl DatabaseRange {
    pub(crate) const ALL: DatabaseRange =
        DatabaseRange { prefix: String::new(), after: None, limit: usize::MAX };

    /// Returns the databases that `client` may read. Only those count for the limit.
    pub(crate) fn read(&self, client: &Client) -> Vec<(DatabaseName, Arc<Store>)> {
        let mut from = match &self.after {
            Some(after) if *after >= self.prefix => Bound::Excluded(after.clone()),
            _ => Bound::Included(self.prefix.clone()),
        };
        let mut found = Vec::new();
        loop {
            let batch =
                client.member().catalog().by_names(from.as_ref().map(String::as_str), BATCH);
            let Some((last, _)) = batch.last() else { return found };
            from = Bound::Excluded(last.to_string());

            for (name, store) in batch {
                if found.len() == self.limit || !name.as_str().starts_with(&self.prefix) {
                    return found;
                }
                if !name.is_hidden() && client.has(AccessNeed::On(name.as_str(), Permission::Read))
                {
                    found.push((name, store));
                }
            }
        }
    }
}

/// Returns the names of the databases that `client` may read, in the order of their creation.
pub(crate) fn readable(client: &Client) -> Vec<DatabaseName> {
    let may_read =
        |name: &DatabaseName| client.has(AccessNeed::On(name.as_str(), Permission::Read));
    let names = client.member().catalog().all().into_iter().map(|store| store.name());
    names.filter(|name| !name.is_hidden() && may_read(name)).collect()
}

pub(crate) async fn rename(
    context: &ConnectionContext,
    old: DatabaseName,
    new: DatabaseName,
) -> Result<(), Failure> {
    let ConnectionContext { member, access, .. } = context;
    check_not_gated(context, &old)?;
    supervisors::setting::check_may_rename(member, &old).await?;
    schedule::check_room_to_rename(member, old.as_str()).await?;
    // A new database inherits the archive rule that matches its name. Store that before the rename.
    archives::reconcile_with_catalog(member).await?;
    let slot = record_trails(member, &old, &[]).await;
    member.rename_database(&old, &new).await?;
    std::mem::drop(slot);
    // The rename is done, so later failures become `Refused`: after "not leader", the client would
    // retry it.
    let roles = access.move_grants(old.as_str(), new.as_str()).await;
    let schedules = schedule::rename(member, old.as_str(), new.as_str()).await;
    let archive = archives::reconcile_with_catalog(member).await.map(|_| ());
    let failed = [
        ("roles", roles),
        ("archive", archive),
        ("backup schedules", schedules),
        ("settings", database_settings::follow_rename(member, &old, &new).await),
    ];
    let failed =
        failed.into_iter().filter_map(|(what, it)| Some(format!("{what} ({})", it.err()?)));
    let failed = failed.collect::<Vec<_>>().join(" and ");
    if !failed.is_empty() {
        let why = format!("{old} was renamed, but not its {failed}: add them for {new}");
        return Err(Failure::Refused(why));
    }
    Ok(())
}

/// Drops a database. Its roles go first, so that they never apply to a later one of this name.
/// Returns the removed roles, and the ids of the removed tokens.
pub(crate) async fn drop(
    context: &ConnectionContext,
    name: &DatabaseName,
) -> Result<(Vec<String>, Vec<String>), Failure> {
    let ConnectionContext { member, access, .. } = context;
    check_not_gated(context, name)?;
    let id = member.existing(name).await?.id();
    wait_for_backup(member, name).await?;
    supervisors::setting::end(member, name).await?;
    let (roles, tokens) = access.rules().granted_on(name.as_str());
    access.set_grants_aside(name.as_str(), &origins::lineage(member, id).await?).await?;
    database_settings::end(member, name).await?;
    if !roles.is_empty() || !tokens.is_empty() {
        let (roles, tokens) = (roles.join(" "), tokens.join(" "));
        tracing::warn!(database = %name, roles, tokens, "a drop removes roles and tokens");
    }
    let _slot = record_trails(member, name, &[]).await;
    member.drop_database(name).await?;
    Ok((roles, tokens))
}

/// Gives a restored database the roles and tokens that its drop has removed. Returns their number.
pub(crate) async fn bring_grants_back(
    context: &ConnectionContext,
    name: &DatabaseName,
) -> Result<usize, Failure> {
    let ConnectionContext { member, access, .. } = context;
    let id = member.existing(name).await?.id();
    access.bring_grants_back(name.as_str(), &origins::lineage(member, id).await?).await
}

pub(crate) fn check_not_gated(
    context: &ConnectionContext,
    name: &DatabaseName,
) -> Result<(), Failure> {
    if context.schema.as_ref().is_none_or(|gate| gate.database != name.as_str()) {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "the database {name} has the schema gate of the nodes: start them without --schema first"
    )))
}
