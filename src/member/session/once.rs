//! Requests with an id, which are executed only once even if the client repeats them. This module
//! decides which statements may carry a request id. It also carries the id of a transaction from
//! BEGIN to COMMIT. [`crate::sqlite::connection`] stores the results.
//!
//! *Invariant*: a request id belongs to the next statement only. A statement that cannot carry the
//! id is refused and does not run.

use std::sync::LazyLock;
use std::time::Duration;

use crate::sqlite::{ExecSummary, OnceRequest, Retention, SqlText, StoredResult};
use quire_base::phrases::ID_USED_BY_STATEMENT;
use quire_base::sql::Verb;
use quire_base::{Permission, RequestId, limits};

use super::super::Failure;
use super::route::{Route, route_of};
use super::{Session, only_statement};

const ONE_STATEMENT: &str = "a request id goes with one statement, or with the BEGIN of a \
    transaction; nothing was run: put the statements between BEGIN and COMMIT";
const NOT_WITHIN: &str = "a request id goes with BEGIN, not with a statement of an open \
    transaction; nothing was run";
const NOT_THIS: &str = "this statement cannot carry a request id; nothing was run";
const NO_TRANSACTION: &str = "no transaction with a request id is open";
const OUTCOME_TOO_LARGE: &str = "the outcome of the transaction is too large to be remembered; it \
    was not committed";
static NOT_FOR_TRANSACTION: LazyLock<String> =
    LazyLock::new(|| format!("{ID_USED_BY_STATEMENT}, not for a transaction; nothing was run"));

pub(crate) struct OnceTransaction {
    request: OnceRequest,
    /// Bytes that the client has set with `set_outcome`, and gets back if it retries the
    /// transaction. `None` if they exceeded the size limit: then COMMIT fails.
    outcome: Option<Vec<u8>>,
}

impl Session {
    /// Sets the request id of the next statement, or of the transaction that it begins. The request
    /// runs once, even if sent several times. The client first sent the request at most `age` ago.
    pub fn set_request(&mut self, id: RequestId, age: Duration) {
        self.set_request_within(id, age, None, Retention::default());
    }

    /// Like [`Session::set_request`], with the limits within which the id is remembered. If `after`
    /// is given, it replaces `age`: see [`OnceRequest::after`].
    pub(crate) fn set_request_within(
        &mut self,
        id: RequestId,
        age: Duration,
        after: Option<i64>,
        retention: Retention,
    ) {
        // A read-only user needs no deduplication, and may not store a result.
        if self.permission == Permission::Read {
            return;
        }
        let clock = &self.member.env().clock;
        self.request = Some(OnceRequest {
            id,
            age,
            after,
            now: clock.monotonic(),
            leads_since: self.member.leader.leads_since(),
            unix: clock.unix(),
            retention,
        });
    }

    /// Stores `outcome`, bytes of the client's choice, with the open transaction. The client gets
    /// them back if it retries the transaction after a successful commit.
    pub fn set_outcome(&mut self, outcome: &[u8]) -> Result<(), Failure> {
        let Some(once) = &mut self.once else {
            return Err(Failure::RequestIdMisuse(NO_TRANSACTION));
        };
        let fits = outcome.len() < limits::REQUEST_RESULT_BYTES_MAX;
        once.outcome = if fits { Some(outcome.to_vec()) } else { None };
        Ok(())
    }

    /// Gives the id of [`Session::set_request`] to the transaction that is open already, with its
    /// outcome. If a duplicate has committed first, the COMMIT fails.
    pub(crate) fn attach_request_id(&mut self, outcome: &[u8]) {
        if let Some(request) = self.request.take().filter(|_| self.in_transaction()) {
            self.once = Some(OnceTransaction { request, outcome: Some(outcome.to_vec()) });
        }
    }

    /// Sets the counters, such as `last_insert_rowid()`, as if `sql` had run in this session. `ran`
    /// is its stored result.
    pub(crate) fn count_stored(&mut self, sql: &str, ran: ExecSummary) {
        self.update_counters(Verb::of(sql), Some(ran));
        self.restore_counters();
    }

    /// Checks that the statement may carry its request id, if it has one.
    pub(super) fn check_request(&self, sql: &str) -> Result<(), Failure> {
        if self.request.is_none() {
            return Ok(());
        }
        if self.in_transaction() {
            return Err(Failure::RequestIdMisuse(NOT_WITHIN));
        }
        let sql =
            SqlText::new(only_statement(sql).map_err(|_| Failure::RequestIdMisuse(ONE_STATEMENT))?);
        if route_of(sql) == Route::Own && !matches!(sql.verb, Verb::Begin | Verb::Rollback) {
            return Err(Failure::RequestIdMisuse(NOT_THIS));
        }
        Ok(())
    }

    /// Looks up the request id before BEGIN. If the transaction was already executed, returns an
    /// error with the stored result. The lookup runs outside the transaction, to avoid taking the
    /// transaction's snapshot early. COMMIT detects a duplicate that is committed after the lookup.
    pub(super) fn check_duplicate_begin(&mut self) -> Result<(), Failure> {
        let (Some(request), Some(own)) = (self.request.take(), &self.own) else { return Ok(()) };
        let connection = own.connection();
        let found = connection.preserving_deferral(|| connection.find_request(&request));

        match found? {
            None => {
                self.once = Some(OnceTransaction { request, outcome: Some(Vec::new()) });
                Ok(())
            }
            Some(StoredResult::Transaction { last_insert_rowid, changes, outcome }) => {
                Err(Failure::AlreadyExecuted { last_insert_rowid, changes, outcome })
            }
            Some(StoredResult::Failure { fingerprint: StoredResult::OF_TRANSACTION, .. }) => {
                Err(OnceRequest::unstored().into())
            }
            Some(_) => Err(Failure::RequestIdMisuse(&NOT_FOR_TRANSACTION)),
        }
    }

    /// Stores the transaction's request id and result just before COMMIT. Does nothing if the
    /// transaction has no request id, or does not hold the write slot.
    pub(super) fn remember_transaction(&self) -> Result<(), Failure> {
        let (Some(once), Some(own)) = (&self.once, &self.own) else { return Ok(()) };
        if own.slot.is_none() {
            return Ok(());
        }
        let connection = own.connection();
        let Some(outcome) = &once.outcome else {
            return Err(Failure::RequestIdMisuse(OUTCOME_TOO_LARGE));
        };

        let stored = StoredResult::Transaction {
            last_insert_rowid: self.counters.last_insert_rowid,
            changes: self.counters.changes,
            outcome: outcome.clone(),
        };
        let remembered = connection.store_transaction_result(&once.request, &stored);
        // Storing the id has changed the connection's counters, such as `last_insert_rowid()`.
        // Restore them, so that the answer to COMMIT has the client's values.
        self.restore_counters();
        remembered.map_err(Failure::from)
    }

    /// Restores the connection's counters after a statement, because storing a request id changes
    /// them. After a failed COMMIT, also removes the stored id. `carried` is true if the statement
    /// had a request id.
    pub(super) fn clean_up_request_id(&mut self, carried: bool, commits: bool) {
        let Some(own) = &self.own else { return };
        let committing = commits && self.once.is_some() && own.slot.is_some();
        if committing {
            own.connection().undo_transaction_result();
        }
        if carried || committing {
            self.restore_counters();
        }
    }
}
