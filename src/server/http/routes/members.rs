//! `/members`: what each member knows only about itself. The leader asks them.

use std::time::Duration;

use futures::future::join_all;
use serde::Serialize;
use serde_json::json;
use tokio::time::timeout;

use crate::access::Need;
use crate::server::http::problem::{Answer, json};
use crate::server::http::request::HttpRequest;
use quire_base::NodeId;

use super::state::VERSION;

/// Time in which a member must answer. On a new connection, that takes five round trips.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// A field is `None` if the member has not told it.
#[derive(Serialize)]
struct Facts {
    id: NodeId,
    version: Option<String>,
    disk_free_bytes: Option<u64>,
}

pub(super) async fn list(call: HttpRequest) -> Answer {
    call.client.require(Need::AnyRole).await?;
    call.at_leader(|| async {
        let members = call.member().leadership().members;
        let facts = join_all(members.iter().map(|member| facts_of(&call, member.id))).await;
        Ok(json(&json!({ "members": facts })))
    })
    .await
}

async fn facts_of(call: &HttpRequest, id: NodeId) -> Facts {
    let member = call.member();
    if id == member.id() {
        let disk_free_bytes = Some(member.catalog().room().beyond_bytes());
        return Facts { id, version: Some(VERSION.to_owned()), disk_free_bytes };
    }

    // A frozen member would delay each answer by the whole time.
    let silence = member.core().silences().get(&id).copied();
    if silence.is_some_and(|time| time.is_none_or(|time| time > ANSWER_MAX)) {
        return Facts { id, version: None, disk_free_bytes: None };
    }

    let both =
        async { tokio::join!(call.ask_member(id, "/version"), call.ask_member(id, "/cluster")) };
    let (versions, cluster) = timeout(ANSWER_MAX, both).await.unwrap_or_default();
    Facts {
        id,
        version: versions.and_then(|it| Some(it.get("quire")?.as_str()?.to_owned())),
        disk_free_bytes: cluster.and_then(|it| it.get("disk_free_bytes")?.as_u64()),
    }
}
