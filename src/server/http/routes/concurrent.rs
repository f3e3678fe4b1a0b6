//! `/db/NAME/concurrent`: the setting that makes each plain BEGIN of a database concurrent.

use crate::server::admin::{Operation, tables};
use crate::server::http::problem::{Answer, json};
use crate::server::http::request::HttpRequest;
use crate::sqlite::CONCURRENT_TABLE;
use quire_base::Permission;

pub(super) async fn turn_on(call: HttpRequest) -> Answer {
    let (table, columns) = CONCURRENT_TABLE;
    let create = format!("CREATE TABLE IF NOT EXISTS {table}{columns}");
    change(call, "turn concurrent transactions on for", create).await
}

pub(super) async fn turn_off(call: HttpRequest) -> Answer {
    let drop = format!("DROP TABLE IF EXISTS {}", CONCURRENT_TABLE.0);
    change(call, "turn concurrent transactions off for", drop).await
}

async fn change(call: HttpRequest, what: &str, sql: String) -> Answer {
    let name = call.database()?;
    let act = Operation::on_database(name.as_str(), Permission::Admin, what);
    call.client.require(act.need).await?;
    call.at_leader(|| async {
        call.client.audit(&act);
        tables::change(call.member(), &name, std::slice::from_ref(&sql)).await?;
        Ok(json(&serde_json::json!({})))
    })
    .await
}
