//! `/members`: each member's release and free disk space. The leader asks them.

use std::time::Duration;

use futures::future::join_all;
use serde::Serialize;
use serde_json::json;
use tokio::time::timeout;

use crate::access::AccessNeed;
use crate::server::http::problem::{HttpResult, json};
use crate::server::http::request::HttpRequest;
use quire_base::NodeId;

use super::state::VERSION;

/// Time in which a member must answer. On a new connection, that takes five round trips.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// A field is `None` if the member has not reported it.
#[derive(Serialize)]
struct MemberReport {
    id: NodeId,
    version: Option<String>,
    disk_free_bytes: Option<u64>,
}

pub(super) async fn list(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::AnyRole).await?;
    call.at_leader(|| async {
        let members = call.member().leadership().members;
        let reports = join_all(members.iter().map(|member| report_of(&call, member.id))).await;
        Ok(json(&json!({ "members": reports })))
    })
    .await
}

async fn report_of(call: &HttpRequest, id: NodeId) -> MemberReport {
    let member = call.member();
    if id == member.id() {
        let disk_free_bytes = Some(member.catalog().room().bytes_above_reserve());
        return MemberReport { id, version: Some(VERSION.to_owned()), disk_free_bytes };
    }

    // Skip a member that has been silent: it would delay each answer by the whole timeout.
    let silent_for = member.core().answer_ages().get(&id).copied();
    if silent_for.is_some_and(|time| time.is_none_or(|time| time > ANSWER_MAX)) {
        return MemberReport { id, version: None, disk_free_bytes: None };
    }

    let both =
        async { tokio::join!(call.ask_member(id, "/version"), call.ask_member(id, "/cluster")) };
    let (versions, cluster) = timeout(ANSWER_MAX, both).await.unwrap_or_default();
    MemberReport {
        id,
        version: versions.and_then(|it| Some(it.get("quire")?.as_str()?.to_owned())),
        disk_free_bytes: cluster.and_then(|it| it.get("disk_free_bytes")?.as_u64()),
    }
}
