//! Writes and transactions that are executed once, however often they are sent. Each has a
//! [`RequestId`], and the server stores the result under this id.
//!
//! *Invariant*: a call with an id fails with [`DriverError::OutcomeUnknown`] in only three cases:
//! its deadline has passed, the server has forgotten the id, or a retry cannot be sent. The call is
//! never sent to a server that does not support request ids.

use std::time::Duration;

use tokio::time::Instant;

use super::closure::take;
use super::{Begin, ClosureTransaction, Transaction};
use crate::database::{Database, effect_without_control};
use crate::retry::attempt::CallEffect;
use crate::retry::op::Op;
use crate::transport::leader::Backoff;
use crate::types::params::{IntoParams, encode_counted};
use crate::{Client, DriverError, ExecResult, RequestId, Rows};
use quire_base::{Fate, ReadLevel};

/// Result of [`Database::begin_once`].
#[derive(Debug)]
pub enum BeginOnce {
    /// The transaction has begun. [`Transaction::commit_with`] ends it.
    Begun(Transaction),
    /// A transaction with this id was committed before. Holds the bytes that were passed to its
    /// `commit_with`.
    AlreadyCommitted(Vec<u8>),
}

impl Client {
    /// Makes a new id of 16 random bytes.
    pub fn request_id(&self) -> RequestId {
        let random = &self.inner.options.random;
        let (low, high) = (random.next_u64(), random.next_u64());
        let bytes = (u128::from(high) << 64 | u128::from(low)).to_le_bytes();
        RequestId::given(bytes, Duration::ZERO)
    }
}

impl Database {
    /// Returns a new id if [`crate::Options::request_ids`] is set and the statement can have one.
    pub(crate) fn automatic_id(&self, sql: &str, effect: CallEffect) -> Option<RequestId> {
        const VERBS_WITH_ID: &[&str] =
            &["INSERT", "UPDATE", "DELETE", "REPLACE", "WITH", "CREATE", "ALTER", "DROP"];
        let carries =
            || VERBS_WITH_ID.contains(&crate::sql::operation(sql).to_ascii_uppercase().as_str());
        let asked = self.client().inner.options.request_ids && effect == CallEffect::Write;
        (asked && carries()).then(|| self.client().request_id())
    }

    /// Runs one statement once per id. A later call with the same id returns the first call's
    /// result.
    ///
    /// # Errors
    ///
    /// After an error of SQLite the statement has changed nothing, and another call with the same
    /// id runs it again. The exception is a statement with `OR FAIL` that changed rows before the
    /// error. Those changes stay, and another call with the same id returns the same error. After
    /// [`DriverError::OutcomeUnknown`] at the deadline, call again with the same id.
    ///
    /// If an attempt had no answer and its retry fails, the client invalidates the id, so that the
    /// first attempt cannot succeed later. Another call with that id then fails with SQLITE_MISUSE.
    pub async fn execute_once(
        &self,
        id: &RequestId,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<ExecResult, DriverError> {
        let (params, count) = encode_counted(sql, params)?;
        let op = Op::Exec(sql.into(), params);
        let call = self.call(check_one(sql)?, false).with_id(Some(id));
        let answer = self.client().inner.run(call, &op).await;
        let (_lent, response) = answer.map_err(|error| count.explain(sql, error))?;
        ExecResult::from_response(&response)
    }

    /// Runs a statement with `RETURNING` once per id, with the rules of [`Database::execute_once`].
    /// The rows may have 64 KiB at most.
    pub async fn query_once(
        &self,
        id: &RequestId,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<Rows, DriverError> {
        let (params, count) = encode_counted(sql, params)?;
        let op = Op::Query(sql.into(), params);
        let call = self.call(check_one(sql)?, false).with_id(Some(id));
        self.client().inner.collect(call, &op).await.map_err(|error| count.explain(sql, error))
    }

    /// Begins a transaction, unless one with this id was committed before.
    ///
    /// To learn the outcome of a commit without an answer, run the transaction again and commit it.
    /// The server commits only one of the two. [`BeginOnce::Begun`] alone proves that the earlier
    /// commit has failed only if both began with [`Begin::Immediate`], and the read level is
    /// linearizable. Otherwise that commit may still arrive.
    ///
    /// # Errors
    ///
    /// After any error no transaction has begun.
    pub async fn begin_once(&self, id: &RequestId, begin: Begin) -> Result<BeginOnce, DriverError> {
        let mut session = self.session();
        Ok(match session.begin_once(begin.sql(), id).await? {
            Some(outcome) => BeginOnce::AlreadyCommitted(outcome),
            None => BeginOnce::Begun(Transaction::of(session)),
        })
    }

    /// Runs a closure in a transaction that is committed once per id. The server stores the
    /// closure's result. A later call with the same id returns that result without running the
    /// closure.
    ///
    /// The transaction takes the write lock at once. If the connection or the leader is lost before
    /// the commit, the closure runs again.
    ///
    /// # Errors
    ///
    /// The closure's error, after a rollback. [`DriverError::OutcomeUnknown`] at the deadline: call
    /// again with the same id.
    pub async fn transaction_once<E, F>(
        &self,
        id: &RequestId,
        mut work: impl FnMut(Transaction) -> F,
    ) -> Result<Vec<u8>, E>
    where
        E: From<DriverError>,
        F: Future<Output = Result<Vec<u8>, E>>,
    {
        let deadline = Instant::now() + self.call_timeout();
        let mut backoff = Backoff::new(&self.client().inner.options);
        let mut in_doubt = None;
        loop {
            // Read linearizably: a deposed leader could miss a commit of the new one.
            let database = match in_doubt {
                Some(_) => self.clone().read_level(ReadLevel::Linearizable),
                None => self.clone(),
            };
            let transaction = match database.begin_once(id, Begin::Immediate).await {
                Ok(BeginOnce::Begun(transaction)) => {
                    // The server began the transaction, so no earlier COMMIT was executed.
                    in_doubt = None;
                    transaction
                }
                Ok(BeginOnce::AlreadyCommitted(outcome)) => return Ok(outcome),
                // If an earlier COMMIT had an unknown outcome, `in_doubt` holds that error. Return
                // it, because the transaction may be committed.
                Err(error) => return Err(in_doubt.unwrap_or(error).into()),
            };

            let (transaction, owner) = transaction.lend();
            let done = work(transaction).await;
            let mut transaction = match take(&owner) {
                ClosureTransaction::Returned(transaction) => *transaction,
                ClosureTransaction::Ended | ClosureTransaction::Lent => {
                    let text = "the closure of transaction_once() must let its transaction go";
                    return Err(done.err().unwrap_or(DriverError::Invalid(text.to_owned()).into()));
                }
            };

            let error = match done {
                Ok(outcome) => match transaction.end_with(&outcome).await {
                    Ok(()) => return Ok(outcome),
                    Err(error) => error,
                },
                Err(error) if !transaction.worth_repeating => return Err(error),
                Err(error) => {
                    if !backoff.wait(deadline).await {
                        return Err(error);
                    }
                    continue;
                }
            };

            // The commit has failed. A retry is safe even if its outcome is unknown, because of the
            // id.
            let again = [Fate::RetryHere, Fate::RetryElsewhere, Fate::OutcomeUnknown];
            if !again.contains(&error.fate()) || !backoff.wait(deadline).await {
                return Err(error.into());
            }
            if error.fate() == Fate::OutcomeUnknown {
                in_doubt = Some(error);
            }
        }
    }
}

/// Checks that the text is one statement that neither begins nor ends a transaction.
fn check_one(sql: &str) -> Result<CallEffect, DriverError> {
    let effect = effect_without_control(sql)?;
    if effect == CallEffect::Script {
        let text = "a request id goes with one statement, or with a transaction";
        return Err(DriverError::Invalid(text.to_owned()));
    }
    Ok(effect)
}
