//! `/db/NAME/concurrent`: the setting that makes each plain BEGIN of a database concurrent.

use super::admin::run_audited;
use crate::server::admin::tables;
use crate::server::http::problem::HttpResult;
use crate::server::http::request::HttpRequest;
use crate::sqlite::CONCURRENT_TABLE;
use quire_base::Permission;

pub(super) async fn turn_on(call: HttpRequest) -> HttpResult {
    let (table, columns) = CONCURRENT_TABLE;
    let create = format!("CREATE TABLE IF NOT EXISTS {table}{columns}");
    change(call, "turn concurrent transactions on for", create).await
}

pub(super) async fn turn_off(call: HttpRequest) -> HttpResult {
    let drop = format!("DROP TABLE IF EXISTS {}", CONCURRENT_TABLE.0);
    change(call, "turn concurrent transactions off for", drop).await
}

async fn change(call: HttpRequest, what: &str, sql: String) -> HttpResult {
    let name = call.require_role(Permission::Admin).await?;
    let all = [sql];
    let run = || async { tables::change(call.member(), &name, &all).await.map(drop) };
    run_audited(&call, format!("{what} {name}"), run).await
}
