//! `/db/NAME/lease-reads`: the read level of the clients that name none.

use serde_json::json;

use crate::access::Need;
use crate::member::{Failure, lease_reads};
use crate::server::admin::Operation;
use crate::server::http::problem::{Answer, json};
use crate::server::http::request::HttpRequest;
use quire_base::Permission;
use quire_cli::api::answers::DefaultLevel;

pub(super) async fn show(call: HttpRequest) -> Answer {
    let name = call.database()?;
    call.client.require(Need::On(name.as_str(), Permission::Read)).await?;
    call.at_leader(|| async {
        call.member().confirm_by_quorum().await?;
        let database = call.member().open_existing(&name).await?;
        let level = lease_reads::level_of(call.member(), &database).map_err(Failure::from)?;
        Ok(json(&DefaultLevel { level: level.name().to_owned() }))
    })
    .await
}

pub(super) async fn turn_on(call: HttpRequest) -> Answer {
    change(call, "turn lease reads on for", true).await
}

pub(super) async fn turn_off(call: HttpRequest) -> Answer {
    change(call, "turn lease reads off for", false).await
}

async fn change(call: HttpRequest, what: &str, is_on: bool) -> Answer {
    let name = call.database()?;
    let act = Operation::on_database(name.as_str(), Permission::Admin, what);
    call.client.require(act.need).await?;
    call.at_leader(|| async {
        call.client.audit(&act);
        if is_on {
            lease_reads::turn_on(call.member(), &name).await?;
        } else {
            lease_reads::turn_off(call.member(), &name).await?;
        }
        Ok(json(&json!({})))
    })
    .await
}
