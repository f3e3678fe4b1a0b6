//! The header `Idempotency-Key` on a request of Hrana. What is stored under the key depends on the
//! request:
//!
//! | request | stored | its repeat gets |
//! |---|---|---|
//! | commits nothing | nothing | a new execution |
//! | one write, or one whole transaction | its answer, by the [`AttemptRunner`] | that answer |
//! | continues a transaction | its fingerprint, by its COMMIT | the transaction's outcome |
//! | any other, such as a script | its fingerprint, before its first write | `KEY_FORGOTTEN` |
//!
//! An attempt that got no answer may still be in flight. So before the node reports that a retry
//! has stored nothing, it *seals* the key: it commits [`NOT_STORED`] under it. A *fingerprint* is a
//! hash of the request's body.
//!
//! *Invariant*: a request writes only in or after the transaction that has stored its key.

use std::time::Duration;

use crate::member::Failure;
use crate::server::client::{ClientError, ClientRequestId};
use crate::server::http::once::{RequestKey, reused};
use crate::server::http::problem::{Problem, TRANSACTION_LOST};
use crate::server::http::relay::attempt::runner::AttemptRunner;
use crate::server::http::relay::repeat::{RepeatRule, SqlEffect};
use crate::server::http::request::HttpRequest;
use crate::server::http::statement::JsonSession;
use crate::sqlite::tokens::tokens;
use crate::sqlite::{OnceRequest, pragma};
use quire_base::sql::{self, Verb};
use quire_base::{Permission, RequestId};

use super::streams::Baton;

/// The stored outcome of a sealed key: no attempt has committed, and none can.
const NOT_STORED: &[u8] = b"not stored";

#[derive(Clone)]
pub(super) struct KeyedRequest {
    call: HttpRequest,
    key: RequestKey,
    kind: RequestShape,
    /// Set once this attempt has stored the key, and may write freely.
    is_claimed: bool,
    has_sent_commit: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestShape {
    Whole,
    /// `age`: the time since the stream began, which is before any attempt.
    InTransaction {
        age: Duration,
    },
    Other,
}

/// What an attempt finds when it stores its key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyStatus {
    /// The key was free, and this attempt has taken it.
    Claimed,
    Sealed,
    ThisRequest,
}

impl KeyedRequest {
    /// Returns `None` if the request has no key, or needs none.
    pub(super) fn of(
        call: &HttpRequest,
        baton: Option<&Baton>,
        repeat_rule: impl FnOnce() -> RepeatRule,
    ) -> Result<Option<KeyedRequest>, Problem> {
        let Some(key) = RequestKey::of(call)?.filter(|_| !call.is_local()) else { return Ok(None) };
        let kind = match baton.filter(|baton| baton.carried.in_transaction) {
            Some(baton) if !baton.carried.commit_stores_key => return Ok(None),
            Some(baton) => RequestShape::InTransaction { age: baton.age(call.member()) },
            None => match repeat_rule() {
                RepeatRule::Freely => return Ok(None),
                RepeatRule::WithId => RequestShape::Whole,
                _ => RequestShape::Other,
            },
        };
        Ok(Some(KeyedRequest {
            call: call.clone(),
            key,
            kind,
            is_claimed: false,
            has_sent_commit: false,
        }))
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        matches!(self.kind, RequestShape::InTransaction { .. })
    }

    /// Returns how a follower may retry the request, if it has no baton.
    pub(super) fn repeat(&self) -> RepeatRule {
        RepeatRule::WithHranaKey { falls_back_to_id: self.kind == RequestShape::Whole }
    }

    /// Prepares the session. Returns `None` if a follower has given the request an id instead,
    /// because that follower or an earlier leader runs release 0.17.
    pub(super) fn attach(self, session: &mut JsonSession) -> Option<Box<KeyedRequest>> {
        if self.call.running_attempt().is_some() {
            return None;
        }
        if self.kind == RequestShape::Whole {
            session.attempt = Some(AttemptRunner::of_key(&self.call, self.key, session));
        }
        Some(Box::new(self))
    }

    /// Stores the key before `sql`, or with it, if `sql` may commit.
    pub(super) async fn claim_before(
        &mut self,
        session: &mut JsonSession,
        sql: &str,
    ) -> Result<(), Problem> {
        if self.kind == RequestShape::Whole || self.is_claimed {
            return Ok(());
        }
        if session.session.client_has_transaction() {
            if SqlEffect::of(sql) == SqlEffect::Commit {
                let fingerprint = self.call.fingerprint();
                session.session.identify_transaction(self.key.unchecked_id(), &fingerprint);
                self.has_sent_commit = true;
            }
            return Ok(());
        }
        if !may_write(sql) {
            return Ok(());
        }

        match self.store(&self.call.fingerprint()).await {
            Ok(KeyStatus::Claimed) => {}
            // A baton works once, so no other attempt has run that COMMIT.
            Ok(KeyStatus::ThisRequest) if self.has_sent_commit => {}
            Ok(KeyStatus::ThisRequest) => return Err(executed()),
            Ok(KeyStatus::Sealed) => return Err(reused()),
            Err(problem) if self.has_sent_commit => return Err(Problem::unknown(problem.message)),
            Err(problem) => return Err(problem),
        }
        self.is_claimed = true;
        Ok(())
    }

    /// Makes the errors of a retry final: if it has committed nothing, seals the key.
    pub(super) async fn seal_failed_retry(&self, session: &mut JsonSession) -> Result<(), Problem> {
        let has_committed = session.attempt.as_ref().is_some_and(|it| it.has_committed());
        let is_settled = has_committed || self.is_claimed || self.is_in_transaction();
        if is_settled || !self.call.is_repeat() {
            return Ok(());
        }
        // The seal needs the write slot.
        session.session.roll_back("a repeated request has failed");
        match self.store(NOT_STORED).await {
            Ok(KeyStatus::Claimed | KeyStatus::Sealed) => Ok(()),
            Ok(KeyStatus::ThisRequest) | Err(_) => {
                Err(Problem::unknown("an earlier attempt with this key may have written"))
            }
        }
    }

    /// For a transaction whose stream is gone: returns true if this request has committed it.
    /// Otherwise seals the key, so that it never will.
    pub(super) async fn is_stored_else_seal(&self) -> Result<bool, Problem> {
        Ok(self.store(NOT_STORED).await? == KeyStatus::ThisRequest)
    }

    /// Commits `outcome` under the key, unless it has one already. Uses a separate session, so the
    /// client's settings neither matter nor change.
    async fn store(&self, outcome: &[u8]) -> Result<KeyStatus, Problem> {
        let KeyedRequest { call, key, kind, .. } = self;
        let mut session =
            JsonSession::open(&call.client, &call.database()?, call.session_options()).await?;
        if session.session.permission() == Permission::Read {
            return Ok(KeyStatus::Claimed);
        }

        let age =
            if let RequestShape::InTransaction { age } = kind { *age } else { Duration::ZERO };
        session.request_id =
            Some(ClientRequestId { age, ..key.request_id(call, session.session.database_id())? });
        let stored = async {
            session.run("BEGIN IMMEDIATE").await?;
            session.session.set_outcome(outcome)?;
            session.run("COMMIT").await
        };
        match stored.await {
            Ok(()) => Ok(KeyStatus::Claimed),
            Err(ClientError::Failed(Failure::AlreadyExecuted { outcome, .. })) => {
                if outcome == NOT_STORED {
                    return Ok(KeyStatus::Sealed);
                }
                let is_same = outcome.starts_with(&call.fingerprint());
                if is_same { Ok(KeyStatus::ThisRequest) } else { Err(reused()) }
            }
            Err(error) => {
                let problem = Problem::from(error);
                // The client would take that code for the outcome of its own transaction.
                Err(if problem.code == TRANSACTION_LOST { Problem::not_leader() } else { problem })
            }
        }
    }
}

/// Checks the key of a request that opens a stream, even if that request needs none. So a client
/// learns of a restore before the COMMIT of its next transaction. Returns the key's id.
pub(super) fn check_opening(
    call: &HttpRequest,
    session: &JsonSession,
) -> Result<Option<RequestId>, Problem> {
    let Some(key) = RequestKey::of(call)?.filter(|_| !call.is_local()) else { return Ok(None) };
    Ok(Some(key.request_id(call, session.session.database_id())?.id))
}

/// The error for the retry of a request whose answer is not stored.
pub(super) fn executed() -> Problem {
    let message = "an earlier attempt with this key has begun to write, and its answer is not \
                   kept: check the data";
    Problem { message: message.to_owned(), ..OnceRequest::forgotten().into() }
}

/// True for a statement outside of a transaction that may write, or begin a transaction.
fn may_write(sql: &str) -> bool {
    match SqlEffect::of(sql) {
        SqlEffect::Read | SqlEffect::Setting | SqlEffect::Commit | SqlEffect::Rollback => false,
        // `auto_vacuum` must come before the first page is written.
        _ if Verb::of(sql) == Verb::Pragma => {
            !pragma::is_setting(sql) && tokens(sql).any(|token| token == "=")
        }
        SqlEffect::Write | SqlEffect::Begin | SqlEffect::Other => !sql::is_blank(sql),
    }
}
