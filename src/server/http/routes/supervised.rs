//! `/db/NAME/supervised`: lets a program under `quire run` write the database, and moves that program.

use serde::Deserialize;
use serde_json::json;

use crate::access::Need;
use crate::member::supervisors::setting;
use crate::server::admin::{Operation, databases};
use crate::server::http::problem::{Answer, json};
use crate::server::http::request::HttpRequest;
use quire_base::Permission;

pub(super) async fn show(call: HttpRequest) -> Answer {
    let name = call.database()?;
    call.client.require(Need::On(name.as_str(), Permission::Read)).await?;
    call.at_leader(|| async { Ok(json(&setting::show(call.member(), &name).await?)) }).await
}

/// This needs the cluster's admin, because a supervisor's pages pass no check.
pub(super) async fn turn_on(call: HttpRequest) -> Answer {
    let name = call.database()?;
    let act = Operation::on_cluster(format!("turn supervision on for {name}"));
    call.client.require(act.need).await?;
    call.at_leader(|| async {
        call.client.audit(&act);
        databases::check_not_gated(&call.client.context, &name)?;
        setting::turn_on(call.member(), &name).await?;
        Ok(json(&json!({})))
    })
    .await
}

pub(super) async fn turn_off(call: HttpRequest) -> Answer {
    let name = call.database()?;
    let act = Operation::on_cluster(format!("turn supervision off for {name}"));
    call.client.require(act.need).await?;
    call.at_leader(|| async {
        call.client.audit(&act);
        setting::turn_off(call.member(), &name).await?;
        Ok(json(&json!({})))
    })
    .await
}

pub(super) async fn hand_over(call: HttpRequest) -> Answer {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Handover {
        to: Option<String>,
    }
    let name = call.database()?;
    let act = Operation::on_database(name.as_str(), Permission::Admin, "move the program of");
    call.client.require(act.need).await?;
    let Handover { to } = call.read_json().await?;
    call.at_leader(|| async {
        call.client.audit(&act);
        setting::hand_over(call.member(), &name, to.as_deref()).await?;
        Ok(json(&json!({})))
    })
    .await
}

pub(super) async fn clear_alert(call: HttpRequest) -> Answer {
    let name = call.database()?;
    let act = Operation::on_database(name.as_str(), Permission::Admin, "clear the alert of");
    call.client.require(act.need).await?;
    call.at_leader(|| async {
        call.client.audit(&act);
        setting::clear_alert(call.member(), &name).await?;
        Ok(json(&json!({})))
    })
    .await
}
