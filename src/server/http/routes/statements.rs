//! `/db/NAME/statements`: where the time of a database's clients goes.

use serde_json::json;

use crate::member::Failure;
use crate::server::admin::AdminAction;
use crate::server::http::problem::{HttpResult, json};
use crate::server::http::request::HttpRequest;
use quire_base::Permission;
use quire_cli::api::answers::StatementList;

pub(super) async fn list(call: HttpRequest) -> HttpResult {
    let name = call.require_role(Permission::Admin).await?;
    let here = || async {
        let store = call.member().catalog().by_name(&name);
        let store = store.ok_or_else(|| Failure::NoDatabase(name.clone()))?;
        let statements = call.context().sessions.statistics.list(store.id());
        Ok(json(&StatementList { node: call.member().id(), statements }))
    };
    if call.is_local() { here().await } else { call.at_leader(here).await }
}

pub(super) async fn reset(call: HttpRequest) -> HttpResult {
    let name = call.database()?;
    let act = AdminAction::on_database(name.as_str(), Permission::Admin, "reset the statistics of");
    call.client.require(act.need).await?;
    call.at_leader(|| async {
        let store = call.member().existing(&name).await?;
        call.client.audit(&act);
        call.context().sessions.statistics.reset(store.id());
        Ok(json(&json!({})))
    })
    .await
}
