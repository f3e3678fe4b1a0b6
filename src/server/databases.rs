//! Requests that manage whole databases: changes of the catalog, imports, and schedules of backups.
//!
//! *Invariant*: this module only checks names and passes requests on. It keeps no state.

use std::sync::Arc;

use crate::backup::schedule;
use crate::member::{ImportTarget, Member};
use crate::sqlite::Cancel;
use quire_base::DatabaseName;
use quire_base::memory::Account;
use quire_client::wire::{self, CatalogAction, ImportAction, Response, ScheduleAction, Text, code};

use super::refusal::Refusal;

fn name(text: &Text) -> Result<DatabaseName, Refusal> {
    DatabaseName::new(&text.to_string_lossy())
        .map_err(|error| Refusal::new(code::ERROR, &error.to_string()))
}

/// Changes the catalog. `gated` is the database of this node's schema gate, if there is a gate.
pub(super) async fn change(
    member: &Member,
    action: &CatalogAction,
    gated: Option<&str>,
) -> Result<Response, Refusal> {
    match action {
        CatalogAction::Drop(old) | CatalogAction::Rename(old, _)
            if old.as_str().is_some_and(|old| Some(old) == gated) =>
        {
            let why = format!(
                "the database {old} has the schema gate of the nodes: start them without --schema \
                 first"
            );
            return Err(Refusal::new(code::ERROR, &why));
        }
        CatalogAction::Create(new) => member.create_database(&name(new)?).await?,
        CatalogAction::Drop(old) => member.drop_database(&name(old)?).await?,
        CatalogAction::Rename(old, new) => member.rename_database(&name(old)?, &name(new)?).await?,
    }
    Ok(Response::Empty)
}

pub(super) async fn import(
    member: &Member,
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
            member.finish_import(id, &checked(target)?, digest, account, cancel).await?;
        }
        ImportAction::Cancel(id) => member.cancel_import(id).await?,
    }
    Ok(Response::Empty)
}

pub(super) async fn schedule(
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
