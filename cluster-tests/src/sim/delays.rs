//! What makes a healthy machine slow: its distance, its disk and its name server.
//!
//! *Invariant*: a delay loses nothing. But a power cut loses the calls of the log that still wait.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use quire::internal::raft::names::NameService;
use quire_client::{Dial, Stream};
use quire_store::log::Log;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::TICK;
use super::machine::SimDialer;

/// The time of a sync on a stalled disk.
pub const STALLED: Duration = Duration::MAX;

#[derive(Clone, Copy, Debug, Default)]
pub struct Delays {
    /// To the other members. Clients are near to each member.
    pub round_trip: Duration,
    /// Of the Raft log. Checkpoints and the start of a node take no time.
    pub sync: Duration,
    pub lookup: Duration,
}

/// A node's way to its disk, its peers and its name server. The delays may change at any time.
#[derive(Clone)]
pub struct DelayedIo(pub watch::Receiver<Delays>);

impl DelayedIo {
    fn now(&self) -> Delays {
        *self.0.borrow()
    }

    /// Lets the log write one group in the time of each sync. As on a real disk, a call that arrives
    /// during a sync waits for the rest of that sync, and then for its own.
    pub async fn pace(mut self, log: Log) {
        while self.0.wait_for(|delays| !delays.sync.is_zero()).await.is_ok() {
            while !self.now().sync.is_zero() {
                // The node ends the hold before it blocks its thread for the log.
                log.hold_calls_after(Some(0));
                let Some(last) = log.last_queued_call() else {
                    sleep(TICK).await;
                    continue;
                };
                let begun = Instant::now();
                while begun.elapsed() < self.now().sync && log.last_queued_call().is_some() {
                    sleep(TICK).await;
                }
                log.hold_calls_after(Some(last));
            }
            log.hold_calls_after(None);
        }
    }
}

impl Dial for DelayedIo {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let stream = SimDialer.dial(address).await;
            // In turmoil, the answer to a SYN takes no time.
            let way_back = self.now().round_trip / 2;
            if !way_back.is_zero() {
                sleep(way_back).await;
            }
            stream
        })
    }

    fn needs_callers_runtime(&self) -> bool {
        true
    }
}

impl NameService for DelayedIo {
    fn look_up(&self, address: &str) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        let delay = self.now().lookup;
        let address = address.to_owned();
        async move {
            sleep(delay).await;
            let (name, port) = address.split_once(':').ok_or(io::ErrorKind::InvalidInput)?;
            let port = port.parse().map_err(io::Error::other)?;
            Ok(vec![SocketAddr::new(turmoil::lookup(name), port)])
        }
        .boxed()
    }
}
