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
//! An attempt that got no answer may still be on its way. So before the node says that a repeat has
//! stored nothing, it *seals* the key: it commits [`NOT_STORED`] under it.
//!
//! *Invariant*: a request writes only in or after the transaction that has stored its key.

use std::time::Duration;

use crate::member::Failure;
use crate::server::client::{ClientError, Once};
use crate::server::http::once::{Key, reused};
use crate::server::http::problem::{Problem, TRANSACTION_LOST};
use crate::server::http::relay::attempt::runner::AttemptRunner;
use crate::server::http::relay::repeat::{Effect, Repeat};
use crate::server::http::request::HttpRequest;
use crate::server::http::statement::JsonSession;
use crate::sqlite::tokens::tokens;
use crate::sqlite::{Request, pragma};
use quire_base::sql::{self, Verb};
use quire_base::{Permission, RequestId};

use super::streams::Baton;

/// Outcome of a key with which nothing was stored, and nothing can be stored any more.
const NOT_STORED: &[u8] = b"not stored";

/// A request with an `Idempotency-Key`.
#[derive(Clone)]
pub(super) struct Keyed {
    call: HttpRequest,
    key: Key,
    kind: Kind,
    /// Set once this attempt has stored the key, and may write freely.
    is_claimed: bool,
    has_sent_commit: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Whole,
    /// `age`: the time since the stream began, which is before any attempt.
    InTransaction {
        age: Duration,
    },
    Other,
}

/// What an attempt finds when it stores its key.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    /// The key was free, and this attempt has taken it.
    Nothing,
    Sealed,
    ThisRequest,
}

impl Keyed {
    /// Returns `None` if the request has no key, or needs none.
    pub(super) fn of(
        call: &HttpRequest,
        baton: Option<&Baton>,
        judge: impl FnOnce() -> Repeat,
    ) -> Result<Option<Keyed>, Problem> {
        let Some(key) = Key::of(call)?.filter(|_| !call.is_local()) else { return Ok(None) };
        let kind = match baton.filter(|baton| baton.carried.in_transaction) {
            Some(baton) if !baton.carried.commit_takes_key => return Ok(None),
            Some(baton) => Kind::InTransaction { age: baton.age(call.member()) },
            None => match judge() {
                Repeat::Freely => return Ok(None),
                Repeat::WithId => Kind::Whole,
                _ => Kind::Other,
            },
        };
        Ok(Some(Keyed { call: call.clone(), key, kind, is_claimed: false, has_sent_commit: false }))
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        matches!(self.kind, Kind::InTransaction { .. })
    }

    /// Says how a follower may repeat the request, if it has no baton.
    pub(super) fn repeat(&self) -> Repeat {
        Repeat::WithHranaKey { takes_id: self.kind == Kind::Whole }
    }

    /// Prepares the session. Returns `None` if a follower has given the request an id instead,
    /// because that follower or an earlier leader is of 0.17.
    pub(super) fn serve(self, session: &mut JsonSession) -> Option<Box<Keyed>> {
        if self.call.running_attempt().is_some() {
            return None;
        }
        if self.kind == Kind::Whole {
            session.attempt = Some(AttemptRunner::of_key(&self.call, self.key, session));
        }
        Some(Box::new(self))
    }

    /// Stores the key before `sql`, or with it, if `sql` may commit.
    pub(super) async fn before(
        &mut self,
        session: &mut JsonSession,
        sql: &str,
    ) -> Result<(), Problem> {
        if self.kind == Kind::Whole || self.is_claimed {
            return Ok(());
        }
        if session.session.client_has_transaction() {
            if Effect::of(sql) == Effect::Commit {
                let fingerprint = self.call.fingerprint();
                session.session.identify_transaction(self.key.unchecked(), &fingerprint);
                self.has_sent_commit = true;
            }
            return Ok(());
        }
        if !may_write(sql) {
            return Ok(());
        }

        match self.store(&self.call.fingerprint()).await {
            Ok(Found::Nothing) => {}
            // A baton works once, so no other attempt has run that COMMIT.
            Ok(Found::ThisRequest) if self.has_sent_commit => {}
            Ok(Found::ThisRequest) => return Err(executed()),
            Ok(Found::Sealed) => return Err(reused()),
            Err(problem) if self.has_sent_commit => return Err(Problem::unknown(problem.message)),
            Err(problem) => return Err(problem),
        }
        self.is_claimed = true;
        Ok(())
    }

    /// Makes the errors of a repeat final: if it has stored nothing, no earlier attempt will.
    pub(super) async fn conclude(&self, session: &mut JsonSession) -> Result<(), Problem> {
        let has_committed = session.attempt.as_ref().is_some_and(|it| it.has_committed());
        let is_settled = has_committed || self.is_claimed || self.is_in_transaction();
        if is_settled || !self.call.is_repeat() {
            return Ok(());
        }
        // The seal needs the write slot.
        session.session.roll_back("a repeated request has failed");
        match self.store(NOT_STORED).await {
            Ok(Found::Nothing | Found::Sealed) => Ok(()),
            Ok(Found::ThisRequest) | Err(_) => {
                Err(Problem::unknown("an earlier attempt with this key may have written"))
            }
        }
    }

    /// For a transaction whose stream is gone: returns true if this request has committed it. After
    /// false, it never will.
    pub(super) async fn is_stored(&self) -> Result<bool, Problem> {
        Ok(self.store(NOT_STORED).await? == Found::ThisRequest)
    }

    /// Commits `outcome` under the key, unless the key has one. A session of its own does that, so
    /// the client's settings neither matter nor change.
    async fn store(&self, outcome: &[u8]) -> Result<Found, Problem> {
        let Keyed { call, key, kind, .. } = self;
        let mut session =
            JsonSession::open(&call.client, &call.database()?, call.session_options()).await?;
        if session.session.permission() == Permission::Read {
            return Ok(Found::Nothing);
        }

        let age = if let Kind::InTransaction { age } = kind { *age } else { Duration::ZERO };
        session.once = Some(Once { age, ..key.once(call, session.session.database_id())? });
        let stored = async {
            session.run("BEGIN IMMEDIATE").await?;
            session.session.set_outcome(outcome)?;
            session.run("COMMIT").await
        };
        match stored.await {
            Ok(()) => Ok(Found::Nothing),
            Err(ClientError::Failed(Failure::AlreadyExecuted { outcome, .. })) => {
                if outcome == NOT_STORED {
                    return Ok(Found::Sealed);
                }
                let is_same = outcome.starts_with(&call.fingerprint());
                if is_same { Ok(Found::ThisRequest) } else { Err(reused()) }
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
/// hears of a restore before the COMMIT of its next transaction. Returns the key's id.
pub(super) fn check_opening(
    call: &HttpRequest,
    session: &JsonSession,
) -> Result<Option<RequestId>, Problem> {
    let Some(key) = Key::of(call)?.filter(|_| !call.is_local()) else { return Ok(None) };
    Ok(Some(key.once(call, session.session.database_id())?.id))
}

/// The error for the repeat of a request whose answer is not stored.
pub(super) fn executed() -> Problem {
    let message = "an earlier attempt with this key has begun to write, and its answer is not \
                   kept: check the data";
    Problem { message: message.to_owned(), ..Request::forgotten().into() }
}

/// True for a statement outside of a transaction that may write, or begin a transaction.
fn may_write(sql: &str) -> bool {
    match Effect::of(sql) {
        Effect::Read | Effect::Setting | Effect::Commit | Effect::Rollback => false,
        // `auto_vacuum` must come before the first page is written.
        _ if Verb::of(sql) == Verb::Pragma => {
            !pragma::is_setting(sql) && tokens(sql).any(|token| token == "=")
        }
        Effect::Write | Effect::Begin | Effect::Other => !sql::is_blank(sql),
    }
}
