//! Runs one call with all its attempts.
//!
//! A call that was certainly not executed is retried on the next leader until its deadline. A read
//! is also retried when its answer is lost. A write without an answer fails with
//! [`DriverError::OutcomeUnknown`]. It is retried only if it has a [`RequestId`].
//!
//! *Invariant*: a write without an id is sent again only if it was certainly not executed.

use std::sync::Arc;

use tokio::time::Instant;
use tracing::Instrument as _;

use super::attempt::{
    AttemptError, CallEffect, SendFault, classify_failure, classify_fault, unexpected,
};
use super::op::Op;
use super::request_id::{OnceAttempt, RequestId};
use crate::last_writes::LastWrites;
use crate::metrics::Counters;
use crate::transport::background::callers_runtime;
use crate::transport::connection::{Connection, dial_deadline};
use crate::transport::leader::frozen::{FROZEN, unless_frozen};
use crate::transport::leader::{Backoff, Leaders};
use crate::transport::pool::{ConnectionSpec, LentConnection, Pool};
use crate::types::rows::{RowCollector, Rows};
use crate::wire::{EXTENSION_VERSION_ONCE, EXTENSION_VERSION_WATCH, Response, Text};
use crate::{DriverError, Options, Outcome, ReadFrom};
use quire_base::Freshness;

/// State that the clones of a client share.
pub(crate) struct Inner {
    pub(crate) options: Arc<Options>,
    pub(crate) target: CallTarget,
    pub(crate) pool: Arc<Pool>,
    pub(crate) counters: Arc<Counters>,
}

#[derive(Clone)]
pub(crate) enum CallTarget {
    Leader(Arc<Leaders>),
    /// One member, leader or not.
    Member(Arc<str>),
}

impl CallTarget {
    pub(crate) fn leaders(&self) -> Option<&Arc<Leaders>> {
        match self {
            CallTarget::Leader(leaders) => Some(leaders),
            CallTarget::Member(_) => None,
        }
    }

    /// Returns the address for the next attempt.
    pub(crate) async fn address(&self, deadline: Instant) -> Result<Arc<str>, DriverError> {
        match self {
            CallTarget::Leader(leaders) => leaders.find(deadline).await,
            CallTarget::Member(address) => Ok(address.clone()),
        }
    }

    /// Pauses after a download from `address` has failed. Fails if no further attempt may follow.
    pub(crate) async fn wait_for_retry(
        &self,
        address: &Arc<str>,
        outcome: Outcome,
        backoff: &mut Backoff,
        deadline: Instant,
    ) -> Result<(), DriverError> {
        let CallTarget::Leader(leaders) = self else {
            return Err(DriverError::at_member(address, outcome));
        };
        leaders.record_failure(address, outcome);
        if backoff.wait(deadline).await { Ok(()) } else { Err(leaders.no_leader()) }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Call<'a> {
    pub(crate) database: Option<&'a str>,
    pub(crate) level: Option<Freshness>,
    pub(crate) effect: CallEffect,
    /// Members that may serve the call, if it is a read.
    pub(crate) from: ReadFrom,
    /// True when the call may leave a transaction open. Then its connection does not return to the
    /// pool until the transaction is known to have ended.
    pub(crate) opens_transaction: bool,
    /// True when the call reads all rows of its answer, and not only the first message.
    pub(crate) collects_rows: bool,
    /// Id of a call that must be executed only once.
    pub(crate) once: Option<&'a RequestId>,
    /// Set when the call belongs to a [`Session`](crate::Session).
    pub(crate) last_writes: Option<&'a LastWrites>,
    /// Lowest version of Quire's protocol extension that the server must support. 0 allows a dqlite
    /// server.
    pub(crate) version_min: u64,
    pub(crate) deadline: Instant,
}

impl<'a> Call<'a> {
    pub(crate) fn with_id(self, once: Option<&'a RequestId>) -> Call<'a> {
        let version_min = if once.is_some() { EXTENSION_VERSION_ONCE } else { 0 };
        Call { once, version_min: version_min.max(self.version_min), ..self }
    }

    fn is_write_in_doubt(&self) -> bool {
        !self.opens_transaction && self.once.is_some_and(RequestId::may_be_executed)
    }

    /// Classifies the failure of an attempt that sent nothing. If an earlier attempt with the same
    /// id may have been executed, a final error becomes `OutcomeUnknown`.
    fn classify_unsent(&self, failure: AttemptError) -> AttemptError {
        match failure {
            AttemptError::Fail(error) if self.once.is_some_and(RequestId::may_be_executed) => {
                AttemptError::Fail(DriverError::OutcomeUnknown { cause: error.to_string() })
            }
            other => other,
        }
    }
}

fn classify_attempt_fault(
    effect: CallEffect,
    once: Option<&OnceAttempt<'_>>,
    fault: &SendFault,
) -> AttemptError {
    if let (Some(sending), SendFault::NotSent(_)) = (once, fault) {
        sending.mark_not_executed();
    }
    // A call with an id can be repeated like a read.
    let effect = if once.is_some() { CallEffect::Read } else { effect };
    classify_fault(effect, fault)
}

/// Classifies the refusal of a request that prepares a connection.
fn classify_refusal(refusal: Response) -> AttemptError {
    match refusal {
        Response::Failure { code, message } => classify_failure(CallEffect::Read, code, &message),
        _ => AttemptError::Fail(unexpected("another answer to Open")),
    }
}

pub(crate) enum CallAnswer {
    /// The connection and the first message of the answer. If that message holds rows, more
    /// messages may follow on the connection.
    First(LentConnection, Response),
    Rows(Rows),
}

impl Inner {
    /// Runs a call and returns the first message of its answer.
    pub(crate) async fn run(
        &self,
        call: Call<'_>,
        op: &Op,
    ) -> Result<(LentConnection, Response), DriverError> {
        match self.run_until(call, op).await? {
            CallAnswer::First(lent, response) => Ok((lent, response)),
            CallAnswer::Rows(_) => Err(unexpected("rows")),
        }
    }

    /// Runs a call and collects its rows, up to [`Options::result_bytes_max`](crate::Options).
    pub(crate) async fn collect(&self, call: Call<'_>, op: &Op) -> Result<Rows, DriverError> {
        match self.run_until(Call { collects_rows: true, ..call }, op).await? {
            CallAnswer::Rows(rows) => Ok(rows),
            CallAnswer::First(..) => Err(unexpected("an answer without rows")),
        }
    }

    async fn run_until(&self, call: Call<'_>, op: &Op) -> Result<CallAnswer, DriverError> {
        callers_runtime()?;
        op.check()?;
        self.counters.calls.add();
        let attempts = std::pin::pin!(self.run_attempts(call, op));
        let answer = match attempts.instrument(op.span(call.database, call.effect)).await {
            // Only the last attempt has failed. An earlier one may still reach the server.
            Err(error @ DriverError::Sqlite { .. }) if call.is_write_in_doubt() => {
                Box::pin(self.resolve_in_doubt(call, op, error)).await
            }
            answer => answer,
        };
        let answer = answer.map_err(|error| match error {
            DriverError::NoLeader { .. }
            | DriverError::TimedOut(_)
            | DriverError::Member { .. }
                if call.once.is_some_and(RequestId::may_be_executed) =>
            {
                DriverError::OutcomeUnknown { cause: error.to_string() }
            }
            other => other,
        });
        if let Err(DriverError::OutcomeUnknown { .. }) = &answer {
            self.counters.outcomes_unknown.add();
        }
        answer
    }

    pub(super) async fn run_attempts(
        &self,
        call: Call<'_>,
        op: &Op,
    ) -> Result<CallAnswer, DriverError> {
        if let Some(answer) = self.read_from_any(call, op).await? {
            return Ok(answer);
        }
        let mut backoff = Backoff::new(&self.options);
        let mut broken = false;
        // The leader's error message, if the last attempt found the schema gate closed.
        let mut refusal = None;
        let follower = self.target.leaders().is_none();
        loop {
            let found = self.target.address(call.deadline).await;
            let address = found.map_err(|error| error.with_refusal(refusal.take()))?;

            let outcome = match self.attempt(&address, follower, call, op).await {
                Ok(answer) => return Ok(answer),
                Err(AttemptError::Fail(error)) => {
                    self.forget_leader_if_unknown(&address, &error);
                    return Err(error);
                }
                Err(AttemptError::Again(outcome)) => outcome,
            };
            tracing::debug!(%address, %outcome, "not executed");

            let leaders = match &self.target {
                CallTarget::Leader(leaders) => leaders,
                // The connection may have broken unnoticed while it was idle in the pool. So a call
                // to one member is retried once.
                CallTarget::Member(_) if matches!(outcome, Outcome::Broke(_)) && !broken => {
                    broken = true;
                    continue;
                }
                CallTarget::Member(_) => return Err(DriverError::at_member(&address, outcome)),
            };

            // The deadline may cut the last attempt short, which must not hide a closed gate.
            let late = DriverError::TimedOut(match (&refusal, &outcome) {
                (Some(why), Outcome::TimedOut(_) | Outcome::Broke(_)) => {
                    format!("{address} {outcome}; before: {why}")
                }
                _ => format!("{address} {outcome}"),
            });
            refusal = match &outcome {
                Outcome::ClientsRefused(text) => Some(text.clone()),
                _ => None,
            };
            leaders.record_failure(&address, outcome);
            self.pool.close_idle_to(&address);
            if Instant::now() >= call.deadline {
                return Err(late);
            }
            if !backoff.wait(call.deadline).await {
                return Err(leaders.no_leader().with_refusal(refusal));
            }
            self.counters.retries.add();
        }
    }

    /// Forgets the leader if `error` is `OutcomeUnknown`, so that the next call searches again.
    pub(super) fn forget_leader_if_unknown(&self, address: &Arc<str>, error: &DriverError) {
        if let (CallTarget::Leader(leaders), DriverError::OutcomeUnknown { cause }) =
            (&self.target, error)
        {
            leaders.record_failure(address, Outcome::Broke(cause.clone()));
        }
    }

    pub(crate) async fn attempt(
        &self,
        address: &Arc<str>,
        follower: bool,
        call: Call<'_>,
        op: &Op,
    ) -> Result<CallAnswer, AttemptError> {
        let connected = self.connect(address, follower, call).await;
        let mut lent = connected.map_err(|failure| call.classify_unsent(failure))?;
        if let (Some(last_writes), Ok(connection)) = (call.last_writes, lent.get()) {
            let admitted = last_writes.admit(op, connection);
            admitted.map_err(|error| call.classify_unsent(AttemptError::Fail(error)))?;
        }
        let result = self.exchange(&mut lent, call, op).await;
        match result {
            Ok(ExchangeResult::First(response)) => Ok(CallAnswer::First(lent, response)),
            Ok(ExchangeResult::Rows(rows)) => Ok(CallAnswer::Rows(rows)),
            Err(failure) => {
                // After an unknown outcome or a failure that is retried, the server may have closed
                // this connection's database. So the connection must not be reused, and `give_up`
                // closes it. Exception: if the statement only timed out, the pool tries to
                // interrupt it and keep the connection.
                let unknown =
                    matches!(failure, AttemptError::Fail(DriverError::OutcomeUnknown { .. }));
                if unknown || matches!(failure, AttemptError::Again(_)) {
                    lent.give_up();
                }
                Err(failure)
            }
        }
    }

    async fn exchange(
        &self,
        lent: &mut LentConnection,
        call: Call<'_>,
        op: &Op,
    ) -> Result<ExchangeResult, AttemptError> {
        let sending = call.once.map(OnceAttempt::new);
        let once = sending.as_ref();
        let faulty = |fault: SendFault| classify_attempt_fault(call.effect, once, &fault);
        let failed = |code, message: &Text| match once {
            Some(sending) => sending.classify(code, message),
            None => classify_failure(call.effect, code, message),
        };
        let connection = lent.get().map_err(faulty)?;
        if call.opens_transaction {
            connection.set_in_transaction(true);
        }
        match op.perform(connection, once, call.deadline).await.map_err(faulty)? {
            Response::Failure { code, message } => Err(failed(code, &message)),
            Response::Rows(body) if call.collects_rows => {
                let mut collector = RowCollector::new(self.options.result_bytes_max);
                let mut next = Response::Rows(body);
                loop {
                    let done = match next {
                        Response::Rows(body) => collector.add(&body),
                        Response::Failure { code, message } => return Err(failed(code, &message)),
                        _ => Err(unexpected("no rows")),
                    };
                    if done.map_err(AttemptError::Fail)? {
                        return Ok(ExchangeResult::Rows(collector.into_rows()));
                    }
                    next = connection.response(call.deadline).await.map_err(faulty)?;
                }
            }
            response => Ok(ExchangeResult::First(response)),
        }
    }

    async fn dial(
        &self,
        address: &Arc<str>,
        follower: bool,
        deadline: Instant,
    ) -> Result<Box<Connection>, Outcome> {
        let leaders = self.target.leaders().filter(|_| !follower);
        let frozen = || Outcome::Broke(FROZEN.to_owned());
        // The leader may have been found frozen while the call waited for a slot in the pool.
        if leaders.is_some_and(|leaders| leaders.is_known_frozen(address)) {
            return Err(frozen());
        }
        let dialled = dial_deadline(&self.options, address, deadline).await;
        let now = Instant::now();
        let dialling = Connection::dial(&self.options, address, follower, &self.counters, dialled);
        let dialled = unless_frozen(leaders, address, now, dialling).await;
        let mut connection = dialled.ok_or_else(frozen)??;
        connection.leaders = leaders.cloned();
        Ok(connection)
    }

    /// Opens a connection to a node of the client's cluster, and logs in.
    pub(crate) async fn open(
        &self,
        address: &Arc<str>,
        follower: bool,
        create: bool,
        deadline: Instant,
    ) -> Result<Box<Connection>, AttemptError> {
        let faulty = |fault: SendFault| classify_fault(CallEffect::Read, &fault);
        let dialled = self.dial(address, follower, deadline).await;
        let mut connection = dialled.map_err(AttemptError::Again)?;
        if let Some(refusal) = connection.greet(create, deadline).await.map_err(faulty)? {
            return Err(classify_refusal(refusal));
        }
        if let Some(leaders) = self.target.leaders() {
            leaders.admit(&connection).map_err(AttemptError::Again)?;
        }
        connection.authenticate(&self.options, deadline).await.map_err(faulty)?;
        Ok(connection)
    }

    /// Returns a connection that meets the call's requirements. Sends nothing of the call itself.
    async fn connect(
        &self,
        address: &Arc<str>,
        follower: bool,
        call: Call<'_>,
    ) -> Result<LentConnection, AttemptError> {
        let Call { database, level, deadline, .. } = call;
        let wanted = ConnectionSpec { address, database, level, follower };
        let mut lent = self.pool.lend(wanted, deadline).await.map_err(AttemptError::Fail)?;
        // After a rename, a retry must not create the database anew: it would lack the request id.
        let create = self.options.create && !call.once.is_some_and(RequestId::may_be_executed);
        if lent.is_empty() {
            let opened = Box::pin(self.open(address, follower, create, deadline)).await?;
            lent.fill(opened);
        }
        let faulty = |fault: SendFault| classify_fault(CallEffect::Read, &fault);
        let connection = lent.get().map_err(faulty)?;
        let answer = connection.prepare_for(database, level, create, deadline).await;
        let failure = match answer.map_err(faulty)? {
            None if !connection.supports_version(call.version_min) => {
                let what = match call.version_min {
                    EXTENSION_VERSION_ONCE => "request ids",
                    EXTENSION_VERSION_WATCH => "watches and batches with queries (Quire 0.11)",
                    _ => "batches with a request id or a number of rows",
                };
                let text = format!("{address} does not know {what}; nothing was sent");
                AttemptError::Fail(DriverError::Invalid(text))
            }
            // A follower refuses most settings.
            None if !follower && self.pool.settings.are_newer_than(connection) => {
                match Box::pin(self.pool.settings.repeat_on(connection, deadline)).await {
                    Ok(()) => return Ok(lent),
                    Err(failure) => failure,
                }
            }
            None => return Ok(lent),
            Some(refusal) => classify_refusal(refusal),
        };
        lent.discard();
        Err(failure)
    }
}

enum ExchangeResult {
    First(Response),
    Rows(Rows),
}
