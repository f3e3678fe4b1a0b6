//! Log lines about closed connections.
//!
//! *Invariant*: the number of log lines per minute is bounded, however many connections close.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use quire_base::limits;

/// Reasons why connections were closed. A new reason is logged at once. Its repetitions are logged
/// as one count every [`limits::CLOSINGS_LOG_EVERY`].
#[derive(Default)]
pub(crate) struct CloseLog {
    /// Repetitions of each reason since it was logged.
    repeated: Mutex<BTreeMap<String, u64>>,
}

impl CloseLog {
    pub(crate) fn record(&self, reason: impl Into<String>) {
        let mut repeated = self.repeated.lock();
        let mut reason = reason.into();
        if repeated.len() >= limits::CLOSING_REASONS_MAX && !repeated.contains_key(&reason) {
            "other reasons".clone_into(&mut reason);
        }
        if let Some(count) = repeated.get_mut(&reason) {
            *count += 1;
            return;
        }
        tracing::warn!(reason, "a connection was closed");
        repeated.insert(reason, 0);
    }

    pub(crate) fn log_repeated(&self) {
        for (reason, count) in std::mem::take(&mut *self.repeated.lock()) {
            if count > 0 {
                tracing::warn!(count, reason, "more connections were closed");
            }
        }
    }
}
