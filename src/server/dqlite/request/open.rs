//! The request Open: which database a client gets, and with which permission. Open also raises the
//! size limit of the client's requests.
//!
//! dqlite's clients cannot log in. So the name of the database may carry a token: `shop?token=..`.
//! With `shop?role=schema`, a client gives up its higher roles.
//!
//! *Invariant*: the token is cut off before the name is used or logged.

use crate::access::AccessNeed;
use crate::member::Failure;
use crate::server::client::{ClientError, ClientSession, ReplicaChoice, SessionOptions};
use quire_base::{DatabaseName, Permission, limits};
use quire_client::wire::{Response, Text, code};

use super::{Deletion, DqliteConnection, OpenedDatabase, PreparedTexts, Refusal};

impl DqliteConnection {
    pub(super) async fn open(&mut self, name: &Text) -> Result<Response, Refusal> {
        let name = name.as_str().unwrap_or_default();
        let (name, token) =
            name.split_once("?token=").map_or((name, None), |(it, token)| (it, Some(token)));
        token.inspect(|token| self.authenticate(token));
        let (name, role_max) = cut_role(name);
        self.client.require(AccessNeed::On(name, Permission::Read)).await?;
        self.client.check_admitted(name)?;

        let needs_leader = self.options.replica == ReplicaChoice::Leader;
        if needs_leader {
            self.client.member().wait_for_leader(limits::OPEN_WAIT_MAX).await;
        }
        let leads = self.client.member().leading_term().is_ok();
        if needs_leader && !leads {
            return self.open_on_follower();
        }
        self.close_if_leader_lost();
        if self.has_database() {
            return Err(Refusal::new(code::BUSY, code::ALREADY_OPEN));
        }

        let invalid = |_| Refusal::new(code::ERROR, code::INVALID_NAME);
        let name = DatabaseName::new(name).map_err(invalid)?;
        let permit = self.client.take_permit(&self.socket).inspect_err(|why| {
            self.is_refused = true;
            self.client.context.closings.record(format!("a client was refused: {why}"));
        })?;

        let (client, record) = (self.client.clone(), self.record.clone());
        let creates = self.options.creates && role_max.is_none_or(|it| it >= Permission::Schema);
        let options = SessionOptions { role_max, creates, ..self.options };
        let mut session = match ClientSession::open(client, record, &name, options).await {
            // The database may have been created despite the error. That is harmless: the client
            // then opens the existing database on the next leader.
            Err(ClientError::Failed(Failure::NotLeader | Failure::LeadershipLost)) if leads => {
                return self.open_on_follower();
            }
            Err(ClientError::Failed(missing @ Failure::NoDatabase(_))) if !leads => {
                return Err(Refusal::new(code::CANTOPEN, format!("{missing} on this member")));
            }
            opened => opened?,
        };
        if self.is_hosted() && self.version == 0 {
            // A host program was written for dqlite, where foreign keys are on.
            session.choose_foreign_keys();
        }
        let statements = PreparedTexts::new(self.record.account());
        let deletion = Deletion::default();
        self.open =
            Some(Box::new(OpenedDatabase { session, statements, deletion, _permit: permit }));
        Ok(Response::Db { id: 0 })
    }

    /// Answers a request of `bytes` that the node does not read. `is_raised` is false if
    /// `bytes_max` is the limit before Open.
    pub(crate) fn refuse_too_long(
        &mut self,
        bytes: u64,
        bytes_max: u64,
        is_raised: bool,
    ) -> Response {
        // A statement uses up its request id, even if it is refused.
        self.request_id = None;
        let advice = match is_raised {
            true => "by limits.frame_bytes: send less at a time, or raise it on every node",
            false => "until a permitted client has opened a database",
        };
        let text =
            format!("the request has {bytes} bytes, but only {bytes_max} are allowed {advice}");
        Response::failure(code::TOOBIG, &text)
    }

    /// Answers Open on a node that does not lead. go-dqlite passes an error of Open to the
    /// application, and does not retry. So if this node has told this client that it leads, it
    /// reports success but opens nothing. The client's next request gets "not leader", and
    /// go-dqlite then searches for the leader again.
    fn open_on_follower(&mut self) -> Result<Response, Refusal> {
        self.open = None;
        if self.claimed_to_lead {
            Ok(Response::Db { id: 0 })
        } else {
            Err(Failure::NotLeader.into())
        }
    }
}

/// Splits `shop?role=schema`. An unknown role stays in the name, and so makes it invalid.
fn cut_role(name: &str) -> (&str, Option<Permission>) {
    match name.split_once("?role=").map(|(name, role)| (name, role.parse())) {
        Some((name, Ok(role))) => (name, Some(role)),
        _ => (name, None),
    }
}
