//! Requests that manage whole databases: changes of the catalog, imports, and schedules of backups.
//!
//! *Invariant*: this module only checks names and passes requests on. It keeps no state.

use std::sync::Arc;

use crate::access::{Access, Caller, Need};
use crate::backup::schedule;
use crate::member::{Failure, ImportTarget, Member};
use crate::sqlite::Cancel;
use quire_base::memory::Account;
use quire_base::{DatabaseName, Permission};
use quire_client::wire::{self, CatalogAction, ImportAction, Response, ScheduleAction, Text, code};

use super::schema::SchemaReporter;
use crate::server::dqlite::refusal::Refusal;

fn name(text: &Text) -> Result<DatabaseName, Refusal> {
    DatabaseName::new(&text.to_string_lossy())
        .map_err(|error| Refusal::new(code::ERROR, &error.to_string()))
}

/// Returns the names of the databases that `caller` may read.
pub(crate) fn readable(member: &Member, access: &Access, caller: &Caller) -> Vec<DatabaseName> {
    let rules = access.rules();
    let may_read = |name: &DatabaseName| {
        !name.is_hidden() && rules.check(caller, Need::On(name.as_str(), Permission::Read)).is_ok()
    };
    member.catalog().all().into_iter().map(|store| store.name()).filter(may_read).collect()
}

/// Changes the catalog. `gate` is this node's schema gate, if it has one.
pub(crate) async fn change(
    member: &Arc<Member>,
    access: &Access,
    gate: Option<&SchemaReporter>,
    action: &CatalogAction,
) -> Result<Response, Refusal> {
    match action {
        CatalogAction::Create(new) => member.create_database(&name(new)?).await?,
        CatalogAction::Drop(old) => _ = drop(member, access, gate, &name(old)?).await?,
        CatalogAction::Rename(old, new) => {
            let (old, new) = (name(old)?, name(new)?);
            check_not_gated(gate, &old)?;
            member.rename_database(&old, &new).await?;
            // "Not leader" would make the client repeat the renaming.
            let roles = access.move_grants(old.as_str(), Some(new.as_str())).await;
            let schedules = schedule::rename(member, old.as_str(), new.as_str()).await;
            let failed = [("roles", roles), ("backup schedules", schedules)].into_iter();
            let failed = failed.filter_map(|(what, it)| Some(format!("{what} ({})", it.err()?)));
            let failed = failed.collect::<Vec<_>>().join(" and ");
            if !failed.is_empty() {
                let why = format!("{old} was renamed, but not its {failed}: add them for {new}");
                return Err(Refusal::new(code::ERROR, &why));
            }
        }
    }
    Ok(Response::Empty)
}

/// Drops a database. Its roles go first, so that they never apply to a later one of this name.
/// Returns the removed roles, and the ids of the removed tokens.
pub(crate) async fn drop(
    member: &Member,
    access: &Access,
    gate: Option<&SchemaReporter>,
    name: &DatabaseName,
) -> Result<(Vec<String>, Vec<String>), Failure> {
    check_not_gated(gate, name)?;
    member.existing(name).await?;
    let (roles, tokens) = access.rules().granted_on(name.as_str());
    access.move_grants(name.as_str(), None).await?;
    if !roles.is_empty() || !tokens.is_empty() {
        let (roles, tokens) = (roles.join(" "), tokens.join(" "));
        tracing::warn!(database = %name, roles, tokens, "a drop removes roles and tokens");
    }
    member.drop_database(name).await?;
    Ok((roles, tokens))
}

fn check_not_gated(gate: Option<&SchemaReporter>, name: &DatabaseName) -> Result<(), Failure> {
    if gate.is_none_or(|gate| gate.database != name.as_str()) {
        return Ok(());
    }
    Err(Failure::Refused(format!(
        "the database {name} has the schema gate of the nodes: start them without --schema first"
    )))
}

pub(crate) async fn import(
    member: &Arc<Member>,
    action: ImportAction,
    account: &Arc<Account>,
    cancel: &Cancel,
) -> Result<Response, Refusal> {
    let checked = |target: wire::ImportTarget| {
        let wire::ImportTarget { pages, replace, check, .. } = target;
        let page_size = usize::try_from(target.page_size).unwrap_or(0);
        name(&target.name).map(|name| ImportTarget { name, page_size, pages, replace, check })
    };
    match action {
        ImportAction::Begin(target) => {
            let id = member.begin_import(&checked(target)?).await?;
            return Ok(Response::ImportOk { id, pages: 0 });
        }
        ImportAction::Pages { id, first, pages } => {
            let pages = member.import_pages(id, first, pages, cancel).await?;
            return Ok(Response::ImportOk { id, pages });
        }
        ImportAction::Finish { id, target, digest } => {
            member.finish_import_recorded(id, &checked(target)?, digest, account, cancel).await?;
        }
        ImportAction::Cancel(id) => member.cancel_import(id).await?,
    }
    Ok(Response::Empty)
}

pub(crate) async fn schedule(
    member: &Arc<Member>,
    action: &ScheduleAction,
) -> Result<Response, Refusal> {
    match action {
        ScheduleAction::List => return Ok(Response::SchedulesOk(schedule::list(member).await?)),
        ScheduleAction::Add(added) => schedule::add(member, added).await?,
        ScheduleAction::Remove(database, destination) => {
            schedule::remove(member, database, destination).await?;
        }
    }
    Ok(Response::Empty)
}
