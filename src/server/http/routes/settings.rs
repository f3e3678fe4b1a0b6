//! `/db/NAME/settings`: all settings of a database. Each has its own route for changes.

use crate::member::database_settings;
use crate::server::http::problem::{HttpResult, json};
use crate::server::http::request::HttpRequest;
use quire_base::Permission;

pub(super) async fn show(call: HttpRequest) -> HttpResult {
    let name = call.require_role(Permission::Read).await?;
    call.at_leader(|| async { Ok(json(&database_settings::read(call.member(), &name).await?)) })
        .await
}
