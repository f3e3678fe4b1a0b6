//! The time in which a node inside a host program (libdqlite) waits for an existing cluster to
//! connect, before it leads a new one as a single node.
//!
//! The host program may open its port only after the node's start has returned. So the time begins
//! with the first request of a client, and requests wait for its end.
//!
//! *Invariant*: this period occurs at most once after each start.

use tokio::sync::watch;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    WaitsForClient,
    Listens,
    #[default]
    Serves,
}

#[derive(Default)]
pub(crate) struct ListeningPeriod(watch::Sender<Phase>);

impl ListeningPeriod {
    /// Makes requests wait until [`ListeningPeriod::end`].
    pub(crate) fn prepare(&self) {
        self.0.send_replace(Phase::WaitsForClient);
    }

    pub(crate) fn is_over(&self) -> bool {
        *self.0.borrow() == Phase::Serves
    }

    /// Returns at the first request of a client, or at once if there is no listening period.
    pub(crate) async fn wait_for_client(&self) {
        // The wait fails only without a sender, and `self` is one.
        let _ = self.0.subscribe().wait_for(|phase| *phase != Phase::WaitsForClient).await;
    }

    /// Begins the period, if it has not begun, and waits for its end.
    pub(crate) async fn wait_for_end(&self) {
        self.0.send_if_modified(|phase| {
            let is_first = *phase == Phase::WaitsForClient;
            if is_first {
                *phase = Phase::Listens;
            }
            is_first
        });
        let _ = self.0.subscribe().wait_for(|phase| *phase == Phase::Serves).await;
    }

    pub(crate) fn end(&self) {
        self.0.send_replace(Phase::Serves);
    }
}
