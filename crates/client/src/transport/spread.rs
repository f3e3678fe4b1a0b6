//! Reads on members other than the leader.
//!
//! Members are asked in turn. A member that fails gets no reads for a while. After [`TRIES`]
//! failures the leader is asked, as for any other call.
//!
//! *Invariant*: other members get only reads, and no lease reads: only the leader has a lease.

use std::time::Duration;

use tokio::time::Instant;

use crate::retry::attempt::{AttemptError, CallEffect};
use crate::retry::call::{Call, CallAnswer, CallTarget, Inner};
use crate::retry::op::Op;
use crate::wire::code;
use crate::{DriverError, ReadFrom, last_writes};
use quire_base::ReadLevel;

/// Number of members that a read tries before it goes to the leader.
const TRIES: usize = 2;

/// Time limit of a read on one member other than the leader. The call's deadline applies, too.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns true if the error concerns only the member that sent it. Another member may succeed.
fn is_local(error: &DriverError) -> bool {
    // CORRUPT: a damaged copy. CANTOPEN: too many clients, or no such database yet.
    matches!(error, DriverError::Sqlite { code: code::CORRUPT | code::CANTOPEN, .. })
}

impl Inner {
    /// Asks members in turn. Returns `None` when the leader must be asked.
    pub(crate) async fn read_from_any(
        &self,
        call: Call<'_>,
        op: &Op,
    ) -> Result<Option<CallAnswer>, DriverError> {
        let CallTarget::Leader(leaders) = &self.target else { return Ok(None) };
        let spares = match call.level.unwrap_or_default().level {
            ReadLevel::Local => true,
            ReadLevel::Linearizable => false,
            ReadLevel::Lease => return Ok(None),
        };
        let reads = call.effect == CallEffect::Read && call.database.is_some();
        if call.from == ReadFrom::Leader || !reads || call.opens_transaction {
            return Ok(None);
        }
        // Only the connection on which a session wrote has its `last_insert_rowid()`.
        if call.last_writes.is_some() && last_writes::are_needed_by(op) {
            return Ok(None);
        }
        for _ in 0..TRIES {
            let Some(member) = leaders.pick(spares, call.deadline).await else { return Ok(None) };
            self.counters.spread_reads.add();
            let deadline = call.deadline.min(Instant::now() + MEMBER_TIMEOUT);
            let call = Call { deadline, ..call };
            let failure = match self.attempt(&member, true, call, op).await {
                Ok(answer) => return Ok(Some(answer)),
                Err(AttemptError::Fail(error)) if !is_local(&error) => return Err(error),
                Err(failure) => failure,
            };
            self.counters.spread_fallbacks.add();
            tracing::debug!(%member, why = ?failure, "a member could not serve a read");
            leaders.avoid(&member);
            self.pool.close_idle_to(&member);
        }
        Ok(None)
    }
}
