//! Embedded replicas: clients that keep a copy of a database's pages. `libsql` and `pull` are the
//! two protocols, and `source` has what they share. `generations` knows which pages a replica of
//! libSQL lacks. This file decides who may keep a replica.

pub(in crate::server::http) mod generations;
pub(super) mod libsql;
pub(super) mod pull;
mod source;

use crate::member::replicas;
use crate::server::admin::AdminAction;
use crate::server::http::problem::{HttpResult, json};
use crate::server::http::request::HttpRequest;
use quire_base::Permission;

pub(super) async fn admit_readers(call: HttpRequest) -> HttpResult {
    change(call, "let readers keep replicas of", true).await
}

pub(super) async fn refuse_readers(call: HttpRequest) -> HttpResult {
    change(call, "let only admins keep replicas of", false).await
}

async fn change(call: HttpRequest, what: &str, admits: bool) -> HttpResult {
    let name = call.database()?;
    let act = AdminAction::on_database(name.as_str(), Permission::Admin, what);
    call.client.require(act.need).await?;
    call.at_leader(|| async {
        call.member().existing(&name).await?;
        call.client.audit(&act);
        replicas::admit_readers(call.member(), &name, admits).await?;
        Ok(json(&serde_json::json!({})))
    })
    .await
}
