//! Ends a transaction that is idle, or blocks other writers, for too long.

use std::time::Duration;

use quire_base::limits;

use super::super::databases::queue::{ExceededLimit, HoldLimit};
use super::{Session, SlotGuard, WAITED_TOO_LONG};

/// Reason in the client's errors after `timeouts.idle_transaction` has ended its transaction.
const IDLE_TOO_LONG: &str = "it was idle for too long (timeouts.idle_transaction)";

impl Session {
    /// Waits until the idle transaction has reached a time limit, and rolls it back. The caller
    /// drops this future when the client sends a request. `waited` is passed to
    /// [`Session::blocks_others_too_long`].
    pub(crate) async fn expire_when_idle(&mut self, waited: Duration) {
        let max = self.member.config().timeouts.idle_transaction;
        let is_limited = !max.is_zero() && self.in_transaction() && !self.is_exempt;

        let blocks = self.blocks_others_too_long(waited);
        let exceeded = if is_limited {
            tokio::time::timeout(max, blocks).await.ok()
        } else {
            Some(blocks.await)
        };
        self.expire(&exceeded.map_or_else(|| IDLE_TOO_LONG.to_owned(), reason));
    }

    /// Rolls the transaction back if other sessions have waited too long for it in total, and then
    /// returns true.
    pub(crate) fn expire_if_overdue(&mut self) -> bool {
        let is_overdue = |slot: &SlotGuard| slot.is_overdue(self.total_limit());
        !self.is_exempt
            && self.own_slot().is_some_and(is_overdue)
            && self.expire(&reason(ExceededLimit::Transaction))
    }

    /// Returns the time that other sessions have waited for this transaction.
    pub fn waited(&self) -> Duration {
        self.own_slot().map_or(Duration::ZERO, |slot| slot.waited(self.idle_limit()))
    }

    /// Waits until the open transaction has delayed other sessions for too long, in total or while
    /// its client is idle. `waited_before` is the value that [`Session::waited`] had when the
    /// client's last statement ended.
    pub(crate) async fn blocks_others_too_long(
        &mut self,
        waited_before: Duration,
    ) -> ExceededLimit {
        let total = self.total_limit();
        let mut idle = self.idle_limit();
        idle.waited_max = idle.waited_max.saturating_add(waited_before);

        match self.own_slot() {
            Some(slot) if self.in_transaction() && !self.is_exempt => {
                slot.idle_until_exceeded(idle, total).await
            }
            _ => std::future::pending().await,
        }
    }

    // A program that embeds a node may set a limit and leave the `extend_` setting on. So only the
    // default values get a grace period or overtime.

    fn idle_limit(&self) -> HoldLimit {
        let waited_max = self.member.config().timeouts.idle_writer;
        let may_extend = self.member.config().timeouts.extend_idle_writer;
        HoldLimit { waited_max, is_extensible: may_extend && waited_max == limits::IDLE_WRITER_MAX }
    }

    fn total_limit(&self) -> HoldLimit {
        let waited_max = self.member.config().timeouts.transaction_max();
        let may_extend = self.member.config().timeouts.extend_transaction;
        HoldLimit { waited_max, is_extensible: may_extend && waited_max == limits::TRANSACTION_MAX }
    }
}

fn reason(exceeded: ExceededLimit) -> String {
    let setting = match exceeded {
        ExceededLimit::IdleWriter => "their busy timeout, or timeouts.idle_writer",
        ExceededLimit::Transaction => "timeouts.transaction",
    };
    format!("{WAITED_TOO_LONG} ({setting})")
}
