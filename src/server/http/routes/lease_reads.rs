//! `/db/NAME/lease-reads`: makes lease reads the default read level of a database.

use super::admin::run_audited;
use crate::member::{Failure, lease_reads};
use crate::server::http::problem::{HttpResult, json};
use crate::server::http::request::HttpRequest;
use quire_base::Permission;
use quire_cli::api::answers::DefaultReadLevel;

pub(super) async fn show(call: HttpRequest) -> HttpResult {
    let name = call.require_role(Permission::Read).await?;
    call.at_leader(|| async {
        call.member().confirm_by_quorum().await?;
        let database = call.member().open_existing(&name).await?;
        let level = lease_reads::level_of(call.member(), &database).map_err(Failure::from)?;
        Ok(json(&DefaultReadLevel { level: level.name().to_owned() }))
    })
    .await
}

pub(super) async fn turn_on(call: HttpRequest) -> HttpResult {
    let name = call.require_role(Permission::Admin).await?;
    let turn_on = || lease_reads::turn_on(call.member(), &name);
    run_audited(&call, format!("turn lease reads on for {name}"), turn_on).await
}

pub(super) async fn turn_off(call: HttpRequest) -> HttpResult {
    let name = call.require_role(Permission::Admin).await?;
    let turn_off = || lease_reads::turn_off(call.member(), &name);
    run_audited(&call, format!("turn lease reads off for {name}"), turn_off).await
}
