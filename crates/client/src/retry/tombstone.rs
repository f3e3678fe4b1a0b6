//! Finds the outcome of a write whose first attempt had no answer, and whose retry has failed.
//!
//! That attempt can still be on its way to the server, and succeed when the data has changed again.
//! So the client commits an empty transaction with the write's id, as a *tombstone*. The server
//! stores each id once, and refuses the late attempt.
//!
//! *Invariant*: a write is reported as failed only if none of its attempts can succeed.

use super::attempt::CallEffect;
use super::call::{Call, CallAnswer, Inner};
use super::op::Op;
use crate::DriverError;
use crate::transport::leader::Backoff;
use crate::transport::pool::LentConnection;
use crate::wire::{Params, Response};
use quire_base::phrases;

impl Inner {
    /// Returns the final result of a write, after its last attempt has failed with `error`.
    pub(super) async fn resolve_in_doubt(
        &self,
        call: Call<'_>,
        op: &Op,
        error: DriverError,
    ) -> Result<CallAnswer, DriverError> {
        let begin = Op::Exec("BEGIN IMMEDIATE".into(), Params::default());
        let check = Call {
            effect: CallEffect::Read,
            opens_transaction: true,
            collects_rows: false,
            ..call
        };
        let unknown = |why: &str| DriverError::OutcomeUnknown {
            cause: format!("an attempt had no answer, and its repeat failed ({error}); {why}"),
        };

        let mut backoff = Backoff::new(&self.options);
        loop {
            match self.run_attempts(check, &begin).await {
                // An earlier round has committed the tombstone, and lost that answer.
                Ok(CallAnswer::First(_, Response::AlreadyExecuted { .. })) => return Err(error),
                Ok(CallAnswer::First(lent, _)) => {
                    if commit_tombstone(lent, call).await {
                        return Err(error);
                    }
                }
                Ok(CallAnswer::Rows(_)) => return Err(unknown("the server answered with rows")),
                // An attempt was executed. A repeat gets its stored answer.
                Err(DriverError::Sqlite { message, .. })
                    if message.starts_with(phrases::ID_USED_BY_STATEMENT) =>
                {
                    return match self.run_attempts(call, op).await {
                        // With OR FAIL, the stored answer is a broken constraint.
                        Err(stored) if stored == error || stored.is_constraint() => Err(stored),
                        Err(other) => Err(unknown(&other.to_string())),
                        Ok(answer) => Ok(answer),
                    };
                }
                Err(other) => return Err(unknown(&other.to_string())),
            }

            if !backoff.wait(call.deadline).await {
                return Err(unknown("the time ran out"));
            }
        }
    }
}

/// Returns true if the server has confirmed the commit. Otherwise the connection is closed.
async fn commit_tombstone(mut lent: LentConnection, call: Call<'_>) -> bool {
    let Ok(connection) = lent.get() else { return false };
    let commit = Op::Exec("COMMIT".into(), Params::default());
    let answer = commit.perform(connection, None, call.deadline).await;
    let is_committed = matches!(answer, Ok(Response::Result { .. }));
    connection.set_in_transaction(!is_committed);
    is_committed
}
