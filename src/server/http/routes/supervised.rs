//! `/db/NAME/supervised`: lets a program under `quire run` write the database, and moves that
//! program to another machine.

use serde::Deserialize;

use super::admin::run_audited;
use crate::access::AccessNeed;
use crate::member::supervisors::setting;
use crate::server::admin::databases;
use crate::server::http::problem::{HttpResult, json};
use crate::server::http::request::HttpRequest;
use quire_base::Permission;

pub(super) async fn show(call: HttpRequest) -> HttpResult {
    let name = call.require_role(Permission::Read).await?;
    call.at_leader(|| async { Ok(json(&setting::show(call.member(), &name).await?)) }).await
}

/// This needs the cluster's admin, because the pages that `quire run` sends are not validated.
pub(super) async fn turn_on(call: HttpRequest) -> HttpResult {
    let name = call.database()?;
    call.client.require(AccessNeed::ADMIN).await?;
    let turn_on = || async {
        databases::check_not_gated(call.context(), &name)?;
        setting::turn_on(call.member(), &name).await
    };
    run_audited(&call, format!("turn supervision on for {name}"), turn_on).await
}

pub(super) async fn turn_off(call: HttpRequest) -> HttpResult {
    let name = call.database()?;
    call.client.require(AccessNeed::ADMIN).await?;
    let turn_off = || setting::turn_off(call.member(), &name);
    run_audited(&call, format!("turn supervision off for {name}"), turn_off).await
}

pub(super) async fn hand_over(call: HttpRequest) -> HttpResult {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Handover {
        to: Option<String>,
    }
    let name = call.require_role(Permission::Admin).await?;
    let Handover { to } = call.read_json().await?;
    let hand_over = || setting::hand_over(call.member(), &name, to.as_deref());
    run_audited(&call, format!("move the program of {name}"), hand_over).await
}

pub(super) async fn clear_alert(call: HttpRequest) -> HttpResult {
    let name = call.require_role(Permission::Admin).await?;
    let clear = || setting::clear_alert(call.member(), &name);
    run_audited(&call, format!("clear the alert of {name}"), clear).await
}
