//! Writes and transactions that are executed once, however often they are sent. Each has a
//! [`RequestId`], and the server stores the result under this id.
//!
//! *Invariant*: a call with an id fails with [`DriverError::OutcomeUnknown`] only at its deadline,
//! or when the server has forgotten the id. It is never sent to a server that does not know ids.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Client;
use super::call::{AttemptError, Effect, Op, classify_failure};
use super::closure::take;
use super::database::{Database, Shape, refuse_control};
use super::error::{DriverError, Outcome};
use super::leader::Backoff;
use super::params::{IntoParams, encode};
use super::rows::{ExecResult, Rows};
use super::transaction::{Begin, ClosureTransaction, Transaction};
use crate::wire::{Text, code};
use quire_base::Fate;

/// Identifies one write or one transaction over all its attempts. Clones are the same id.
///
/// An id has an age. The server refuses ids that it may have forgotten.
#[derive(Clone, Debug)]
pub struct RequestId {
    bytes: [u8; 16],
    /// Age of the id when this value was made.
    age: Duration,
    sent: Arc<Mutex<Sent>>,
}

#[derive(Debug, Default)]
struct Sent {
    first: Option<Instant>,
    /// Number of attempts that may have been executed.
    maybe_executed: usize,
}

impl RequestId {
    /// Makes an id from elsewhere, such as a message or a form. `age` is the longest possible time
    /// since its first use by any client. It is zero if the id is certainly new.
    pub fn given(bytes: [u8; 16], age: Duration) -> RequestId {
        RequestId { bytes, age, sent: Arc::default() }
    }

    /// Returns the bytes of the id.
    pub fn bytes(&self) -> [u8; 16] {
        self.bytes
    }

    /// Returns true when an attempt without an answer may have been executed.
    pub(super) fn may_be_executed(&self) -> bool {
        self.sent.lock().maybe_executed > 0
    }
}

/// One attempt at a call with an id.
pub(super) struct Sending<'a> {
    id: &'a RequestId,
    /// Set while this attempt may have been executed.
    in_doubt: AtomicBool,
}

impl<'a> Sending<'a> {
    pub(super) fn new(id: &'a RequestId) -> Sending<'a> {
        Sending { id, in_doubt: AtomicBool::new(false) }
    }

    pub(super) fn bytes(&self) -> [u8; 16] {
        self.id.bytes
    }

    /// Returns true when any attempt with this id may have been executed.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.id.may_be_executed()
    }

    /// Notes that the attempt is being sent. Returns the id's age in milliseconds, 0 for a new one.
    pub(super) fn note_sent(&self) -> u64 {
        let mut sent = self.id.sent.lock();
        if !self.in_doubt.swap(true, Ordering::Relaxed) {
            sent.maybe_executed += 1;
        }
        let since = match sent.first {
            Some(first) => first.elapsed().max(Duration::from_millis(1)),
            None => {
                sent.first = Some(Instant::now());
                Duration::ZERO
            }
        };
        u64::try_from((self.id.age + since).as_millis()).unwrap_or(u64::MAX)
    }

    /// Notes that this attempt was certainly not executed. Earlier attempts may have been.
    pub(super) fn note_not_executed(&self) {
        let mut sent = self.id.sent.lock();
        if self.in_doubt.swap(false, Ordering::Relaxed) {
            sent.maybe_executed -= 1;
        }
    }

    /// Decides the consequence of a failure answer for this attempt.
    pub(super) fn judge(&self, number: u64, message: &Text) -> AttemptError {
        if number == code::REQUEST_FORGOTTEN {
            return AttemptError::Fail(DriverError::OutcomeUnknown { cause: message.to_string() });
        }
        // These errors can precede the search for the id. An earlier attempt may have run.
        const FULL: u64 = 13;
        let early = [code::BUSY, FULL, code::INTERRUPT, code::CORRUPT, code::IOERR];
        if !code::is_outcome_unknown(number) {
            self.note_not_executed();
        }
        match classify_failure(Effect::Read, number, message) {
            AttemptError::Fail(DriverError::Sqlite { .. })
                if early.contains(&(number & 0xFF)) && self.is_in_doubt() =>
            {
                AttemptError::Again(Outcome::Broke(message.to_string()))
            }
            setback => setback,
        }
    }
}

/// Result of [`Database::begin_once`].
#[derive(Debug)]
pub enum BeginOnce {
    /// The transaction has begun. [`Transaction::commit_with`] ends it.
    Begun(Transaction),
    /// The transaction was committed before. Holds the outcome that was saved with it.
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
    /// Returns a new id if [`super::Options::request_ids`] is set and the statement can have one.
    pub(super) fn own_id(&self, sql: &str, effect: Effect) -> Option<RequestId> {
        const VERBS_WITH_ID: &[&str] =
            &["INSERT", "UPDATE", "DELETE", "REPLACE", "WITH", "CREATE", "ALTER", "DROP"];
        let carries =
            || VERBS_WITH_ID.contains(&super::sql::operation(sql).to_ascii_uppercase().as_str());
        let asked = self.client().inner.options.request_ids && effect == Effect::Write;
        (asked && carries()).then(|| self.client().request_id())
    }

    /// Runs one statement once per id. A repeat returns the result of the first call.
    ///
    /// # Errors
    ///
    /// After an error of SQLite nothing was kept (except by `OR FAIL`). Another call runs it again.
    /// [`DriverError::OutcomeUnknown`] at the deadline: call again with the same id.
    pub async fn execute_once(
        &self,
        id: &RequestId,
        sql: &str,
        params: impl IntoParams,
    ) -> Result<ExecResult, DriverError> {
        let op = Op::Exec(sql.into(), encode(sql, params)?);
        let call = self.call(check_one(sql)?, false).with_id(Some(id));
        let (_lent, response) = self.client().inner.run(call, &op).await?;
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
        let op = Op::Query(sql.into(), encode(sql, params)?);
        let call = self.call(check_one(sql)?, false).with_id(Some(id));
        self.client().inner.collect(call, &op).await
    }

    /// Begins a transaction, unless one with this id was committed before.
    ///
    /// # Errors
    ///
    /// After any error no transaction has begun.
    pub async fn begin_once(&self, id: &RequestId, begin: Begin) -> Result<BeginOnce, DriverError> {
        Transaction::begin_once(self.session(), begin, id).await
    }

    /// Runs a closure in a transaction that is committed once per id. The server keeps the
    /// closure's result, and a repeat returns it without running the closure.
    ///
    /// The transaction takes the write lock at once. If it is lost, the closure runs again.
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
        let mut doubt = None;
        loop {
            let transaction = match self.begin_once(id, Begin::Immediate).await {
                Ok(BeginOnce::Begun(transaction)) => {
                    // The server began it, so no earlier COMMIT was executed.
                    doubt = None;
                    transaction
                }
                Ok(BeginOnce::AlreadyCommitted(outcome)) => return Ok(outcome),
                // An earlier COMMIT may have been executed.
                Err(error) => return Err(doubt.unwrap_or(error).into()),
            };
            let (transaction, home) = transaction.with_home();
            let done = work(transaction).await;
            let mut transaction = match take(&home) {
                ClosureTransaction::Back(transaction) => transaction,
                ClosureTransaction::Ended | ClosureTransaction::Out => {
                    let text = "the closure of transaction_once() must let its transaction go";
                    return Err(done.err().unwrap_or(DriverError::Invalid(text.to_owned()).into()));
                }
            };
            let error = match done {
                Ok(outcome) => match transaction.end_with(&outcome).await {
                    Ok(()) => return Ok(outcome),
                    Err(error) => error,
                },
                Err(error) if !transaction.is_worth_repeating() => return Err(error),
                Err(error) => {
                    if !backoff.wait(deadline).await {
                        return Err(error);
                    }
                    continue;
                }
            };
            let again = [Fate::RetryHere, Fate::RetryElsewhere, Fate::OutcomeUnknown];
            if !again.contains(&error.fate()) || !backoff.wait(deadline).await {
                return Err(error.into());
            }
            if error.fate() == Fate::OutcomeUnknown {
                doubt = Some(error);
            }
        }
    }
}

/// Checks that the text is one statement that neither begins nor ends a transaction.
fn check_one(sql: &str) -> Result<Effect, DriverError> {
    let Shape { effect, controls } = Shape::of(sql);
    if controls {
        return Err(refuse_control());
    }
    if effect == Effect::Script {
        let text = "a request id goes with one statement, or with a transaction";
        return Err(DriverError::Invalid(text.to_owned()));
    }
    Ok(effect)
}
