//! The header `Idempotency-Key`, and the positions that show whether a key may have expired.
//!
//! A key becomes a request id, which `sqlite::connection::request_id` executes once. But a node
//! cannot tell a new key from an expired one. So each answer has the *position*, or end offset, of
//! the table of request ids, and a key may begin with such a position. The node then knows whether
//! it still has all ids that were stored after it.
//!
//! *Invariant*: a position fits only the database, and the cluster, that it came from.

use std::fmt;
use std::time::Duration;

use hyper::http::StatusCode;

use crate::member::{Failure, Session};
use crate::server::admin::tables;
use crate::server::client::ClientRequestId;
use crate::sqlite::{AllRows, Cancel, OnceRequest, Retention, Value};
use quire_base::{DatabaseId, DatabaseName, RequestId, limits};

use super::problem::{KEY_INVALID, Problem};
use super::request::{HttpRequest, KEY_HEADER};

pub(super) const POSITION_HEADER: &str = "quire-position";

const KEY_BYTES_MAX: usize = 255;

/// An offset in an append-only table. As text: `HISTORY-OFFSET`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TablePosition {
    /// Changes when offsets begin again: after a restore, an import or a recovery.
    pub history: u64,
    pub offset: i64,
}

impl TablePosition {
    pub(super) fn new(
        call: &HttpRequest,
        database: DatabaseId,
        recording: i64,
        offset: i64,
    ) -> TablePosition {
        let parts = [call.context().peers.identity.cluster(), database, recording.cast_unsigned()];
        // The hash is cut from SHA-256, because it must not reveal the cluster's id.
        let [a, b, c, d, e, f, g, h, ..] = hash(parts.map(u64::to_le_bytes).as_flattened());
        TablePosition { history: u64::from_le_bytes([a, b, c, d, e, f, g, h]), offset }
    }

    pub(super) fn parse(text: &str) -> Option<TablePosition> {
        let (history, offset) = text.split_once('-').filter(|(history, _)| history.len() == 16)?;
        let history = u64::from_str_radix(history, 16).ok()?;
        Some(TablePosition { history, offset: offset.parse().ok()? })
    }
}

impl fmt::Display for TablePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{}", self.history, self.offset)
    }
}

/// Returns the first half of SHA-256.
pub(super) fn hash(bytes: &[u8]) -> [u8; 16] {
    let digest = ring::digest::digest(&ring::digest::SHA256, bytes);
    digest.as_ref().first_chunk().copied().unwrap_or_default()
}

pub(crate) fn reused() -> Problem {
    let why = "this Idempotency-Key was used for another request, so nothing was done";
    Problem::new(StatusCode::UNPROCESSABLE_ENTITY, KEY_INVALID, why)
}

#[derive(Clone, Copy)]
pub(crate) struct RequestKey {
    id: RequestId,
    after: Option<TablePosition>,
    retention: Retention,
}

impl fmt::Display for RequestKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:032x}", self.after.unwrap_or_default(), u128::from_be_bytes(self.id.0))
    }
}

impl RequestKey {
    fn of_follower(id: RequestId, after: TablePosition) -> RequestKey {
        RequestKey { id, after: Some(after), retention: Retention::OF_FOLLOWERS }
    }

    /// Makes the key that a follower adds to a forwarded request. No client can guess it.
    pub(super) fn random(after: TablePosition) -> RequestKey {
        RequestKey::of_follower(RequestId(rand::random()), after)
    }

    /// Reads the key of a follower: `POSITION.ID`.
    pub(super) fn parse(text: &str) -> Option<RequestKey> {
        let (position, id) = text.split_once('.')?;
        let id = RequestId(u128::from_str_radix(id, 16).ok()?.to_be_bytes());
        Some(RequestKey::of_follower(id, TablePosition::parse(position)?))
    }

    /// Reads the client's `Idempotency-Key`, if any.
    pub(crate) fn of(call: &HttpRequest) -> Result<Option<RequestKey>, Problem> {
        let Some(key) = call.head.headers.get(KEY_HEADER) else { return Ok(None) };
        let key = key.to_str().unwrap_or_default().trim_matches('"');
        if !(1..=KEY_BYTES_MAX).contains(&key.len()) {
            let why = "an Idempotency-Key has 1 to 255 characters of ASCII";
            return Err(Problem::bad(KEY_INVALID, why));
        }
        // The user is part of the id, because a repeat gets the stored answer.
        let id = format!("{}\0{key}", call.context().access.rules().user_of(&call.client.caller));
        let after = key.split_once('.').and_then(|(position, _)| TablePosition::parse(position));
        Ok(Some(RequestKey {
            id: RequestId(hash(id.as_bytes())),
            after,
            retention: Retention::default(),
        }))
    }

    /// Returns the key as a request id for `database`.
    pub(crate) fn request_id(
        &self,
        call: &HttpRequest,
        database: DatabaseId,
    ) -> Result<ClientRequestId, Problem> {
        let history = || TablePosition::new(call, database, 0, 0).history;
        if self.after.is_some_and(|after| after.history != history()) {
            return Err(OnceRequest::forgotten().into());
        }
        Ok(self.unchecked_id())
    }

    /// Returns the key as a request id that is only stored, and never looked up.
    pub(crate) fn unchecked_id(&self) -> ClientRequestId {
        ClientRequestId {
            id: self.id,
            age: Duration::ZERO,
            sent_after: None,
            position: self.after.map(|after| after.offset),
            retention: self.retention,
        }
    }
}

/// Returns this member's end position of the table of request ids for `retention`.
pub(super) async fn position(
    call: &HttpRequest,
    name: &DatabaseName,
    retention: Retention,
) -> Option<TablePosition> {
    let mut session = tables::reader(call.member(), name)?;
    let offset = end_of(&mut session, retention.table_name()).await;
    // An earlier position is always safe.
    Some(TablePosition::new(call, session.database_id(), 0, offset.unwrap_or(0)))
}

/// Reads the end offset of a table of request ids. It is cached until the version changes.
async fn end_of(session: &mut Session, table: &'static str) -> Option<i64> {
    let database = session.database().clone();
    // The version is taken first, so the row is at least as new.
    let read_from = (table, database.store().applied().version);
    if let Some((_, end)) = database.requests_end.lock().filter(|(of, _)| *of == read_from) {
        return Some(end);
    }

    let overhead = vec![Value::Integer(limits::REQUEST_OVERHEAD_BYTES.cast_signed())];
    let find =
        format!("SELECT position + ? + length(result) FROM {table} ORDER BY position DESC LIMIT 1");
    let end = match session.query(&find, overhead, &Cancel::default(), AllRows::default()).await {
        Ok(rows) => match rows.into_sink().0.concat()[..] {
            [Value::Integer(end)] => end,
            _ => 0,
        },
        // The table does not exist before the first key.
        Err(Failure::Sql(error)) if error.is_no_table() => 0,
        Err(_) => return None,
    };
    *database.requests_end.lock() = Some((read_from, end));
    Some(end)
}
