//! Encoding of the response SessionsOk, which lists the sessions of a node's clients. Also defines
//! the result codes of the request EndSession.
//!
//! *Invariant*: this module does no I/O; `read` returns what `encode_sessions` wrote.

use std::cmp::Reverse;

use bytes::{BufMut, BytesMut};

use super::error::WireError;
use super::field::{Fields, len_u64, put_text};
use super::response::NEVER_MS;
use crate::types::value::Text;

/// Session flag: a statement is running.
pub const SESSION_RUNNING: u64 = 1;

/// Session flag: the transaction is exempt from the node's time limits for transactions.
pub const SESSION_NO_TIME_LIMIT: u64 = 2;

/// Session flag: the client is a member of the cluster.
pub const SESSION_MEMBER: u64 = 4;

/// Result of EndSession: the session had no running statement and no open transaction, so the node
/// closed its connection.
pub const ENDED_CONNECTION: u64 = 1;

/// Result of EndSession: the running statement was interrupted.
pub const ENDED_STATEMENT: u64 = 2;

/// Result of EndSession: the open transaction was rolled back.
pub const ENDED_TRANSACTION: u64 = 3;

/// Result of EndSession: the running statement was interrupted but has not stopped yet.
pub const STATEMENT_STOPPING: u64 = 4;

/// Session of one client. A time is [`NEVER_MS`] if its event has not happened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionInfo {
    /// Number of the session on its node.
    pub id: u64,
    /// Address of the client.
    pub from: Text,
    /// Open database, or empty.
    pub database: Text,
    /// First part of the SQL text of the running statement, or else of the last statement. The text
    /// is on one line. Empty if the session has run no statement.
    pub statement: Text,
    /// Bits [`SESSION_RUNNING`], [`SESSION_NO_TIME_LIMIT`] and [`SESSION_MEMBER`].
    pub flags: u64,
    /// Time since the running statement began, or since the last one ended.
    pub since_ms: u64,
    /// Time since the open transaction began.
    pub transaction_ms: u64,
    /// Time since the session got the write slot.
    pub holds_slot_ms: u64,
    /// Time that other sessions have waited for the write slot; 0 unless this session holds it.
    pub others_waited_ms: u64,
    /// Time since the session began to wait for the write slot.
    pub waits_for_slot_ms: u64,
    /// Bytes of the node's memory that the session uses.
    pub memory_bytes: u64,
}

impl SessionInfo {
    /// Returns a key that sorts sessions into these groups, in this order:
    ///
    /// 1. holders of a write slot that other sessions have waited for;
    /// 2. sessions that wait for a write slot;
    /// 3. other holders of a write slot;
    /// 4. sessions with a running statement;
    /// 5. sessions with an open transaction;
    /// 6. idle sessions.
    ///
    /// Within a group, the longest time is first. In group 1 this is the time that the other
    /// sessions have waited. In the other groups it is the session's time in that state.
    pub fn order(&self) -> (u8, Reverse<u64>) {
        if self.others_waited_ms > 0 {
            (0, Reverse(self.others_waited_ms))
        } else if self.waits_for_slot_ms != NEVER_MS {
            (1, Reverse(self.waits_for_slot_ms))
        } else if self.holds_slot_ms != NEVER_MS {
            (2, Reverse(self.holds_slot_ms))
        } else if self.flags & SESSION_RUNNING != 0 {
            (3, Reverse(self.since_ms))
        } else if self.transaction_ms != NEVER_MS {
            (4, Reverse(self.transaction_ms))
        } else {
            (5, Reverse(self.since_ms))
        }
    }
}

/// Sessions of a node: the body of the response SessionsOk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sessions {
    /// Id of the node that answers.
    pub node: u64,
    /// Number of sessions on the node; the answer may list fewer.
    pub total: u64,
    /// Sessions, sorted by [`SessionInfo::order`]. If there are too many, the last are left out.
    pub sessions: Vec<SessionInfo>,
}

pub(super) fn encode_sessions(out: &mut BytesMut, sessions: &Sessions) {
    out.put_u64_le(sessions.node);
    out.put_u64_le(sessions.total);
    out.put_u64_le(len_u64(sessions.sessions.len()));
    for session in &sessions.sessions {
        out.put_u64_le(session.id);
        for text in [&session.from, &session.database, &session.statement] {
            put_text(out, text.as_bytes());
        }
        for number in [
            session.flags,
            session.since_ms,
            session.transaction_ms,
            session.holds_slot_ms,
            session.others_waited_ms,
            session.waits_for_slot_ms,
            session.memory_bytes,
        ] {
            out.put_u64_le(number);
        }
    }
}

pub(super) fn read(reader: &mut Fields<'_>) -> Result<Sessions, WireError> {
    let node = reader.u64("a node id")?;
    let total = reader.u64("a count of sessions")?;
    let sessions = reader.list("a count of sessions", |reader| {
        Ok(SessionInfo {
            id: reader.u64("a session id")?,
            from: reader.text("an address")?.into(),
            database: reader.text("a database name")?.into(),
            statement: reader.text("a statement")?.into(),
            flags: reader.u64("flags")?,
            since_ms: reader.u64("a time")?,
            transaction_ms: reader.u64("a time")?,
            holds_slot_ms: reader.u64("a time")?,
            others_waited_ms: reader.u64("a time")?,
            waits_for_slot_ms: reader.u64("a time")?,
            memory_bytes: reader.u64("a count of bytes")?,
        })
    })?;
    Ok(Sessions { node, total, sessions })
}
