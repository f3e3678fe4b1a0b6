//! Admission of a client before it opens a database: its role, and the node's connection limits.

use std::sync::Arc;

use crate::access::{AccessNeed, Caller, Denial};
use crate::member::{Failure, Member};
use crate::server::SchemaReporter;
use crate::server::admin::AdminAction;
use crate::server::context::ConnectionContext;
use crate::server::net::accepted::CallerOrigin;
use crate::server::net::sockets::{ConnectionPermit, LimitReached};
use quire_base::Permission;
use quire_client::wire::code;

use super::records::SessionRecord;

/// Failure of a client's request. Each protocol maps it to its own errors, once.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClientError {
    #[error(transparent)]
    Denied(#[from] Denial),
    /// This node serves no clients now. Another member may.
    #[error("{0}")]
    NotServing(String),
    #[error(transparent)]
    TooManyClients(#[from] LimitReached),
    #[error(transparent)]
    Failed(#[from] Failure),
}

/// Protocol under which the metrics count a client's statements.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Dqlite,
    Http,
}

#[derive(Clone)]
pub(crate) struct Client {
    pub context: Arc<ConnectionContext>,
    pub caller: Caller,
    pub origin: CallerOrigin,
    pub protocol: Protocol,
}

impl Client {
    pub(crate) fn member(&self) -> &Arc<Member> {
        &self.context.member
    }

    /// Fails unless the client has the role. Waits a moment for a token that was just made.
    pub(crate) async fn require(&self, need: AccessNeed<'_>) -> Result<Permission, Denial> {
        self.context.access.admit(&self.caller, need).await
    }

    /// Requires any role, for the probe that a client sends without its token, to learn whether
    /// plain text is allowed. The metrics do not count the missing token as a refusal.
    pub(crate) async fn require_before_token(&self) -> Result<(), Denial> {
        if self.context.access.rules().check(&self.caller, AccessNeed::AnyRole)
            == Err(Denial::Anonymous)
        {
            return Err(Denial::Anonymous);
        }
        self.require(AccessNeed::AnyRole).await.map(drop)
    }

    /// Like [`Client::require`], but does not wait for a new token. For work that has begun.
    pub(crate) fn check(&self, need: AccessNeed<'_>) -> Result<Permission, Denial> {
        self.context.access.check(&self.caller, need)
    }

    /// True when the client has the role. The metrics count no refusal.
    pub(crate) fn has(&self, need: AccessNeed<'_>) -> bool {
        self.context.access.rules().check(&self.caller, need).is_ok()
    }

    /// Writes an operation to the audit log, before it is carried out.
    pub(crate) fn audit(&self, operation: &AdminAction<'_>) {
        self.context.access.audit(&self.caller, &operation.audit_line);
    }

    /// Fails if this node was removed from the cluster.
    pub(crate) fn check_not_removed(&self) -> Result<(), ClientError> {
        self.member().check_not_removed().map_err(|why| ClientError::NotServing(why.to_string()))
    }

    /// Fails unless this node serves the database to the client now.
    pub(crate) fn check_admitted(&self, database: &str) -> Result<(), ClientError> {
        self.check_not_removed()?;
        self.check_gate(database)
    }

    /// While the schema gate is closed for a migration, only members may use its database.
    pub(crate) fn check_gate(&self, database: &str) -> Result<(), ClientError> {
        let Some(why) = self.member().refusal_reason() else { return Ok(()) };
        let is_other = |gate: &Arc<SchemaReporter>| !gate.database.eq_ignore_ascii_case(database);
        if self.origin == CallerOrigin::Member || self.context.schema.as_ref().is_some_and(is_other)
        {
            return Ok(());
        }
        let node = self.member().id();
        Err(ClientError::NotServing(format!("node {node} {}: {why}", code::NO_CLIENTS)))
    }

    /// Counts the client for `limits.connections`, until the result is dropped. Members and the
    /// control socket are not counted.
    pub(crate) fn take_permit(
        &self,
        socket: &ConnectionPermit,
    ) -> Result<Option<ConnectionPermit>, ClientError> {
        Ok((self.origin == CallerOrigin::Client).then(|| socket.for_request()).transpose()?)
    }

    /// Adds the client to the list of sessions, with a new memory account.
    pub(crate) fn register(&self) -> Arc<SessionRecord> {
        self.context.sessions.add(self)
    }
}
