//! Requests of operators about a node and its sessions. They need no open database.
//!
//! *Invariant*: this module only passes requests on, and keeps no state.

use std::sync::Arc;
use std::time::Duration;

use crate::member::Member;
use quire_base::address;
use quire_client::wire::response::{NEVER_MS, Status, StatusMember, UNKNOWN};
use quire_client::wire::{Response, Text, code};

use super::refusal::Refusal;
use crate::server::admin::schema::SchemaReporter;
use crate::server::client::records::SessionRecords;

pub(super) fn status(member: &Member) -> Status {
    let millis = |time: Option<Duration>| {
        time.map_or(NEVER_MS, |time| u64::try_from(time.as_millis()).unwrap_or(NEVER_MS))
    };
    let text = |text: Option<String>| Text::from(text.unwrap_or_default());
    let status = member.status();
    let members = status.members.into_iter().map(|other| StatusMember {
        id: other.id,
        address: Text::from(address::for_clients(&other.address)),
        role: other.role.code(),
        answered_ms: millis(other.answered),
        last_error: text(other.trouble),
        missing_entries: other.behind.unwrap_or(UNKNOWN),
        room_bytes: other.room_bytes.unwrap_or(UNKNOWN),
    });
    Status {
        node: member.id(),
        term: status.term,
        leader: status.leader.unwrap_or_default(),
        heard_ms: millis(status.heard),
        members: members.collect(),
        why: text(status.why),
        wrong: text(status.wrong),
    }
}

pub(super) async fn tell_schema(
    reporter: Option<Arc<SchemaReporter>>,
) -> Result<Response, Refusal> {
    match reporter {
        Some(reporter) => Ok(Response::SchemaOk(reporter.report().await)),
        None => Err(Refusal::new(code::ERROR, "this node has no schema gate")),
    }
}

/// Ends the session `number`. `by` is the number of the operator's own session, which cannot be
/// ended this way.
pub(super) async fn end_session(
    sessions: Arc<SessionRecords>,
    by: u64,
    number: u64,
) -> Result<Response, Refusal> {
    let ended = if number == by { None } else { sessions.end(number).await };
    let ended = ended.ok_or_else(|| {
        let text =
            format!("there is no session {number} on this node: its client has disconnected");
        Refusal { code: code::NOTFOUND, text }
    })?;
    tracing::warn!(session = number, ?ended, "an operator ended a session");
    Ok(Response::SessionEnded { what: ended.code() })
}
