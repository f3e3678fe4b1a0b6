//! The request Open: which database a client gets, and with which permission. Open also raises the
//! size limit of the client's requests.
//!
//! dqlite's clients cannot log in. So the name of the database may carry a token: `shop?token=..`.
//!
//! *Invariant*: the token is cut off before the name is used or logged.

use std::time::Duration;

use crate::access::Need;
use crate::member::{Failure, Session};
use quire_base::{DatabaseName, Permission, limits};
use quire_client::wire::{Response, Text, code};

use super::{DqliteConnection, Open, Origin, Refusal, Statements};

impl DqliteConnection {
    pub(super) fn check_lets_in(&self) -> Result<(), Refusal> {
        match self.member.refusal_reason() {
            None => Ok(()),
            Some(_) if self.origin == Origin::Member => Ok(()),
            Some(why) => {
                let text = format!("node {} {}: {why}", self.member.id(), code::NO_CLIENTS);
                // This code makes clients look for another member.
                Err(Refusal::new(code::NOT_LEADER, &text))
            }
        }
    }

    pub(super) async fn open(&mut self, name: &Text) -> Result<Response, Refusal> {
        let name = name.as_str().unwrap_or_default();
        let (name, token) =
            name.split_once("?token=").map_or((name, None), |(it, token)| (it, Some(token)));
        token.inspect(|token| self.show_token(token));
        let permission = self.access.admit(&self.caller, Need::On(name, Permission::Read)).await?;
        self.check_belongs()?;
        self.check_lets_in()?;
        let invalid = || Refusal::new(code::ERROR, code::INVALID_NAME);
        if !self.follower_reads {
            self.member.wait_for_leader(limits::OPEN_WAIT_MAX).await;
        }
        let term = match self.member.leading_term() {
            Ok(term) => Some(term),
            Err(_) if self.follower_reads => None,
            Err(_) => return self.open_elsewhere(),
        };
        if let Some(open) = &self.open {
            if open.term.is_none_or(|of| Some(of) == term) {
                return Err(Refusal::new(code::BUSY, code::ALREADY_OPEN));
            }
            self.open = None;
        }
        let name = DatabaseName::new(name).map_err(|_| invalid())?;
        self.take_permit()?;
        let (member, creates) =
            (self.member.clone(), self.creates && permission >= Permission::Schema);
        if creates && term.is_some() && member.catalog().by_name(&name).is_none() {
            self.access.audit(&self.caller, format_args!("create the database {name}"));
        }
        let on_leader = async {
            if creates {
                member.open_database(&name).await
            } else {
                member.open_existing(&name).await
            }
        };
        let database = match term {
            Some(_) => match on_leader.await {
                Ok(database) => database,
                // The database may have been created despite the error. That is harmless: the
                // client then opens the existing database on the next leader.
                Err(Failure::NotLeader | Failure::LeadershipLost) => return self.open_elsewhere(),
                Err(failure) => return Err(failure.into()),
            },
            None => self.member.find_on_follower(&name, self.level).await?.ok_or_else(|| {
                let text = format!("{} {name} on this member", code::MISSING_DATABASE);
                Refusal::new(code::CANTOPEN, &text)
            })?,
        };
        let mut session = Session::new(self.member.clone(), database);
        session.set_permission(permission);
        session.set_level(self.level);
        session.set_account(self.account.clone());
        session.set_number(self.record.number());
        self.record.note_database(name.as_str());
        let term = if self.follower_reads { None } else { term };
        let (statements, waited) = (Statements::new(&self.account), Duration::ZERO);
        self.open = Some(Box::new(Open { session, statements, term, waited, rules: None }));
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
        self.request = None;
        let advice = match is_raised {
            true => "by limits.frame_bytes: send less at a time, or raise it on every node",
            false => "until a permitted client has opened a database",
        };
        let text =
            format!("the request has {bytes} bytes, but only {bytes_max} are allowed {advice}");
        Response::failure(code::TOOBIG, &text)
    }

    /// Counts this connection against the limits on clients. Members and the control socket are not
    /// counted.
    fn take_permit(&mut self) -> Result<(), Refusal> {
        if self.origin != Origin::Client {
            return Ok(());
        }
        self.permit.take_client().map_err(|why| {
            self.refused = true;
            self.closings.note(format!("a client was refused: {why}"));
            Refusal { code: code::CANTOPEN, text: why.to_string() }
        })
    }

    /// Answers Open on a node that does not lead. go-dqlite passes an error of Open to the
    /// application, and does not retry. So if this node has told this client that it leads, it
    /// reports success but opens nothing. The client's next request gets "not leader", and
    /// go-dqlite then searches for the leader again.
    fn open_elsewhere(&mut self) -> Result<Response, Refusal> {
        self.open = None;
        match self.named_itself {
            true => Ok(Response::Db { id: 0 }),
            false => Err(Failure::NotLeader.into()),
        }
    }
}
