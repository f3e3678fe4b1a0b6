//! The lists of databases that a caller may read: `/db` and `/caller`.
//!
//! Both answer with all databases, or with one page if the URL has `prefix`, `after` or `limit`.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::access::AccessNeed;
use crate::member::gate_commits::GateProof;
use crate::member::origins;
use crate::server::admin::databases::DatabaseRange;
use crate::server::http::problem::{HttpResult, Problem, json};
use crate::server::http::request::HttpRequest;
use quire_base::{DatabaseName, Permission, limits};
use quire_cli::api::answers::{
    CallerInfo, CallerPage, DatabaseNames, DatabasePage, ListedDatabase,
};
use quire_store::pages::{Point, Store};

const LIMIT_DEFAULT: usize = 1000;

fn page_of(call: &HttpRequest) -> Result<Option<DatabaseRange>, Problem> {
    let [prefix, after, limit] = ["prefix", "after", "limit"].map(|key| call.option(key));
    if prefix.is_none() && after.is_none() && limit.is_none() {
        return Ok(None);
    }

    let allowed = 1..=limits::DATABASES_LISTED_MAX;
    let limit = limit.map_or(Some(LIMIT_DEFAULT), |text| text.parse().ok());
    let Some(limit) = limit.filter(|limit| allowed.contains(limit)) else {
        let why = format!("the option limit must be a number from 1 to {}", allowed.end());
        return Err(Problem::bad_request(why));
    };
    let prefix = prefix.unwrap_or_default().into_owned();
    if prefix.contains('*') {
        // The empty list would say that a database set such as `t_*` has no databases.
        let why = "the option prefix is the beginning of a name, without '*'";
        return Err(Problem::bad_request(why));
    }
    Ok(Some(DatabaseRange { prefix, after: after.map(Into::into), limit }))
}

/// Returns the value of `after` for the next page, unless this page is known to be the last.
fn next(page: &DatabaseRange, listed: &[(DatabaseName, Arc<Store>)]) -> Option<String> {
    listed.last().filter(|_| listed.len() == page.limit).map(|(name, _)| name.to_string())
}

pub(super) async fn databases(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::AnyRole).await?;
    let page = page_of(&call)?;
    call.at_leader(|| async {
        let member = call.member();
        member.confirm_by_quorum().await?;
        let listed = page.as_ref().unwrap_or(&DatabaseRange::ALL).read(&call.client);
        let databases = listed.iter().map(|(name, _)| name.to_string()).collect();
        let Some(page) = &page else { return Ok(json(&DatabaseNames { databases })) };

        let ids: Vec<_> = listed.iter().map(|(_, store)| store.id()).collect();
        let imports = origins::of_ids(member, &ids).await?;
        let points: Vec<_> = listed.iter().map(|(_, store)| store.applied()).collect();
        let proof = GateProof::read(member).await?;
        let describe =
            |((name, store), point): (&(DatabaseName, Arc<Store>), Point)| ListedDatabase {
                name: name.to_string(),
                id: store.id(),
                version: point.version,
                pages: point.page_count.into(),
                bytes: u64::from(point.page_count) * store.page_size() as u64,
                import: imports.get(&store.id()).cloned(),
                is_unwritten: proof.covers(store.id(), point.version),
            };
        // The remaining capacity would tell a tenant how many others there are.
        let room = call.client.has(AccessNeed::ADMIN).then(|| {
            let limit = member.config().limits.databases as usize;
            limit.saturating_sub(member.catalog().count_visible())
        });
        let details = listed.iter().zip(points).map(describe).collect();
        Ok(json(&DatabasePage { databases, details, next: next(page, &listed), room }))
    })
    .await
}

/// Tells the caller who it is, and its role on each database that it may read.
pub(super) async fn caller(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::AnyRole).await?;
    let page = page_of(&call)?;
    call.member().try_to_catch_up().await;
    let listed = page.as_ref().unwrap_or(&DatabaseRange::ALL).read(&call.client);

    let rules = call.context().access.rules();
    let caller = &call.client.caller;
    let mut roles = BTreeMap::new();
    for (name, _) in &listed {
        if let Ok(role) = rules.check(caller, AccessNeed::On(name.as_str(), Permission::Read)) {
            roles.insert(name.to_string(), role.name().to_owned());
        }
    }
    let is_admin = call.client.has(AccessNeed::ADMIN);
    let page = page.map(|page| {
        // Only a role on a set such as `t_*`, or on all databases, covers the prefix itself.
        let prefix = if page.prefix.is_empty() { "*" } else { &page.prefix };
        let reads_all = call.client.has(AccessNeed::On(prefix, Permission::Read));
        CallerPage { next: next(&page, &listed), reads_all }
    });
    Ok(json(&CallerInfo { user: rules.name_of(caller).map(str::to_owned), is_admin, roles, page }))
}
