//! How long a new connection to a peer may take, and what happens if its caller gives up.
//!
//! A distant peer needs a long limit. But TCP retransmits with exponential backoff, so one long
//! attempt would notice late that a partition has healed. Therefore attempts overlap.
//!
//! *Invariant*: a dial ends within [`CONNECT_MAX`]. An address has at most one dial without a
//! caller.

use std::collections::BTreeMap;
use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use parking_lot::Mutex;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::{sleep, timeout};

use quire_client::Stream;

/// Time limit of a new connection. TCP, TLS and the hello take one round trip each, and a peer that
/// joins syncs a file before it answers. A round trip of a second fits.
pub(crate) const CONNECT_MAX: Duration = Duration::from_secs(5);

const NEXT_ATTEMPT_AFTER: Duration = Duration::from_secs(1);

/// Time for which an abandoned connection is kept for the next caller. The peer soon closes it.
const UNCLAIMED_MAX: Duration = Duration::from_secs(2);

/// Begins an attempt each second, until one of them ends. The caller limits the time.
pub(super) async fn first_to_end<F: Future>(attempt: impl Fn() -> F) -> F::Output {
    let mut attempts = FuturesUnordered::new();
    loop {
        attempts.push(attempt());
        if let Ok(Some(outcome)) = timeout(NEXT_ATTEMPT_AFTER, attempts.next()).await {
            return outcome;
        }
    }
}

type DialResult = io::Result<Box<dyn Stream>>;

/// Dials whose callers have given up, by address. The next caller continues such a dial, so that
/// callers with short deadlines reach a distant peer too.
#[derive(Clone, Default)]
pub(super) struct AbandonedDials(Arc<Mutex<BTreeMap<String, RunningDial>>>);

/// Dropping it ends the dial.
struct RunningDial {
    task: tokio::task::Id,
    outcome: oneshot::Receiver<DialResult>,
}

impl AbandonedDials {
    /// Continues the abandoned dial of `address`. Runs `dial` if there is none.
    pub(super) async fn continue_or(
        &self,
        address: &str,
        dial: impl Future<Output = DialResult> + Send + 'static,
    ) -> DialResult {
        let abandoned = self.0.lock().remove(address);
        let running = abandoned.unwrap_or_else(|| self.spawn(dial));
        let mut caller = DialGuard { dials: self, address, running: None };
        let outcome = &mut caller.running.insert(running).outcome;
        outcome.await.map_err(io::Error::other)?
    }

    fn spawn(&self, dial: impl Future<Output = DialResult> + Send + 'static) -> RunningDial {
        let (mut sender, outcome) = oneshot::channel();
        let dials = self.clone();
        let task = tokio::spawn(async move {
            let dialed = tokio::select! {
                biased;
                () = sender.closed() => return,
                dialed = dial => dialed,
            };
            // A failure is not kept, because the peer may be back for the next caller.
            let is_connected = dialed.is_ok();
            if sender.send(dialed).is_ok() && is_connected {
                sleep(UNCLAIMED_MAX).await;
            }
            dials.0.lock().retain(|_, running| running.task != tokio::task::id());
        });
        RunningDial { task: task.id(), outcome }
    }
}

/// Dropping it leaves an unfinished dial to the next caller.
struct DialGuard<'a> {
    dials: &'a AbandonedDials,
    address: &'a str,
    running: Option<RunningDial>,
}

impl Drop for DialGuard<'_> {
    fn drop(&mut self) {
        let Some(mut running) = self.running.take() else { return };
        // An unfinished dial's task removes its entry later, under this lock, so none leaks.
        let mut dials = self.dials.0.lock();
        if matches!(running.outcome.try_recv(), Err(TryRecvError::Empty)) {
            dials.entry(self.address.to_owned()).or_insert(running);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::BoxFuture;
    use tokio::io::AsyncReadExt as _;
    use tokio::time::Instant;

    use super::*;
    use crate::raft::connection::{LocalIdentity, MemberDial, PeerConnection, read_hello};
    use crate::raft::frames::HelloAnswer;
    use crate::raft::high_water::HighWaterMark;
    use quire_client::Dial;

    const SECOND: Duration = Duration::from_secs(1);

    /// A peer with TLS. An attempt that begins during the partition is never answered.
    struct Peer {
        round_trip: Duration,
        cut_until: Instant,
    }

    impl Dial for Peer {
        fn dial<'a>(&'a self, _: &'a str) -> BoxFuture<'a, DialResult> {
            Box::pin(async move {
                if Instant::now() < self.cut_until {
                    std::future::pending::<()>().await;
                }
                sleep(2 * self.round_trip).await;
                let (near, far) = tokio::io::duplex(1000);
                tokio::spawn(admit_after(self.round_trip, Box::new(far)));
                Ok(Box::new(near) as Box<dyn Stream>)
            })
        }
    }

    async fn admit_after(delay: Duration, mut stream: Box<dyn Stream>) -> io::Result<()> {
        let _preamble = stream.read_u64().await?;
        let mut connection = PeerConnection::new(stream);
        read_hello(&mut connection).await?;
        sleep(delay).await;
        let mark = HighWaterMark::default();
        let admitted = HelloAnswer::Admitted {
            cluster: 7,
            node: 2,
            mark,
            lease_ms: 0,
            claim: Default::default(),
        };
        connection.send(admitted.encode()).await
    }

    fn dialer(round_trip: Duration, cut: Duration) -> MemberDial {
        let peer = Peer { round_trip, cut_until: Instant::now() + cut };
        MemberDial { dialer: Arc::new(peer), identity: LocalIdentity::new(1, 7) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_at_a_round_trip_of_a_second_is_reached() {
        assert!(dialer(SECOND, Duration::ZERO).dial("peer").await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_healed_cut_is_noticed_within_a_second() {
        for cut in [100, 3100, 4900, 61_200].map(Duration::from_millis) {
            let dialer = dialer(Duration::ZERO, cut);
            let began = Instant::now();
            while dialer.dial("peer").await.is_err() {}
            assert!(began.elapsed() <= cut + SECOND, "{cut:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_caller_continues_a_dial_unless_it_comes_too_late() {
        for (pause, connects) in [(0, true), (2, true), (4, false)] {
            let dialer = dialer(SECOND, Duration::ZERO);
            assert!(timeout(2 * SECOND, dialer.dial("peer")).await.is_err());
            sleep(Duration::from_secs(pause)).await;
            let second = timeout(2 * SECOND, dialer.dial("peer")).await;
            assert_eq!(matches!(second, Ok(Ok(_))), connects, "after {pause} s");
        }
    }
}
