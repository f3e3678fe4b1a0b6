//! Ends a transaction that waits for its client for too long.

use std::time::Duration;

use super::{Session, WAITED_TOO_LONG};

/// Reason in the client's errors after `timeouts.idle_transaction` has ended its transaction.
const IDLE_TOO_LONG: &str = "it was idle for too long (timeouts.idle_transaction)";

impl Session {
    /// Waits until the idle transaction has reached a time limit, and rolls it back. The caller
    /// drops this future when the client sends a request. `waited` is as for
    /// [`Session::blocks_others_too_long`].
    pub(crate) async fn expire_when_idle(&mut self, waited: Duration) {
        let max = self.member.config().timeouts.idle_transaction;
        let is_limited = !max.is_zero() && self.in_transaction() && !self.is_exempt;

        let blocks = self.blocks_others_too_long(waited);
        let has_blocked = if is_limited {
            tokio::time::timeout(max, blocks).await.is_ok()
        } else {
            blocks.await;
            true
        };
        self.expire(if has_blocked { WAITED_TOO_LONG } else { IDLE_TOO_LONG });
    }
}
