//! Lists the sessions of clients, and ends one.
//!
//! *Invariant*: each member numbers its own sessions, so only the member in the path ends one.

use hyper::http::StatusCode;
use serde_json::json;

use crate::access::AccessNeed;
use crate::server::admin::AdminAction;
use crate::server::client::records::EndedPart;
use crate::server::http::options::check_no_body;
use crate::server::http::problem::{HttpResult, Problem, json};
use crate::server::http::relay::forward::{Recipient, RelayError};
use crate::server::http::request::HttpRequest;
use quire_base::NodeId;
use quire_client::wire::response::NEVER_MS;
use quire_client::wire::sessions::SESSION_RUNNING;
use quire_client::wire::{SessionInfo, Sessions};

use super::state::here_or_at_leader;

/// No session has this number.
const NO_SESSION: u64 = 0;

pub(super) async fn list(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    here_or_at_leader(&call, || async {
        let Sessions { node, total, sessions } =
            call.context().sessions.list(call.member(), NO_SESSION);
        let sessions: Vec<_> = sessions.iter().map(describe).collect();
        Ok(json(&json!({ "node": node, "total": total, "sessions": sessions })))
    })
    .await
}

fn describe(session: &SessionInfo) -> serde_json::Value {
    let seconds = |ms: u64| (ms != NEVER_MS).then(|| ms as f64 / 1000.0);
    json!({
        "id": session.id,
        "client": session.from.to_string(),
        "database": session.database.to_string(),
        "statement": session.statement.to_string(),
        "is_running": session.flags & SESSION_RUNNING != 0,
        "seconds": seconds(session.since_ms),
        "transaction_seconds": seconds(session.transaction_ms),
        "holds_slot_seconds": seconds(session.holds_slot_ms),
        "waits_for_slot_seconds": seconds(session.waits_for_slot_ms),
        "memory_bytes": session.memory_bytes,
    })
}

pub(super) async fn end(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    check_no_body(&call.head, call.read_body().await?)?;
    let node = call.variable("id").parse::<NodeId>();
    let session = call.variable("session").parse::<u64>();
    let (Ok(node), Ok(session)) = (node, session) else {
        return Err(Problem::bad_request("the ids of a member and a session are numbers"));
    };
    if node != call.member().id() {
        let why = format!("node {node} is no member, or does not answer");
        let to = Recipient { id: node, is_leader: false };
        return call.forward(to).await.map_err(|unanswered| match unanswered {
            RelayError::NotExecuted => Problem::unavailable("UNAVAILABLE", why),
            RelayError::Lost => Problem::unknown(why),
        });
    }

    call.client.audit(&AdminAction::on_cluster(format!("end session {session}")));
    let ended = match call.context().sessions.end(session).await {
        Some(EndedPart::Statement) => "statement",
        Some(EndedPart::Transaction) => "transaction",
        Some(EndedPart::Connection) => "connection",
        Some(EndedPart::NothingYet) => "nothing yet",
        None => {
            let why = format!("node {node} has no session {session}: its client has disconnected");
            return Err(Problem::new(StatusCode::NOT_FOUND, "NO_SESSION", why));
        }
    };
    Ok(json(&json!({ "ended": ended })))
}
