//! Waiting for other nodes to be upgraded, and waking the nodes that wait.
//!
//! A *check* is one call of `Cluster::ensure_schema`, which compares the schema levels of all
//! nodes. A [`Watch`] counts the changes of the nodes' rows in `quire_nodes`. A node waits until
//! the count differs from the count before its last check. So a change during the check counts too.
//! A check also runs at least every 30 s, in case the watch misses a change.
//!
//! *Invariant*: two checks are at least [`PAUSE_MIN`] apart.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use xxhash_rust::xxh3::xxh3_64;

use crate::database::query::rows;
use crate::database::retry::{CALL_TIMEOUT, Deadline, Sleeper};
use crate::database::transaction::run;
use crate::nodes::NodeRow;
use crate::{Database, Error};
use quire_client::params;

/// Longest time between two checks.
pub(crate) const RECHECK_MAX: Duration = Duration::from_secs(30);

/// Shortest time between two checks.
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(250);

/// Counter that grows whenever the nodes' rows may have changed.
pub trait Watch: Send + Sync {
    /// Returns the current count.
    fn version(&self) -> u64;

    /// Waits until the count is above `seen`. Dropping the future ends the wait.
    fn changed(&self, seen: u64) -> BoxFuture<'_, ()>;
}

/// Watch that counts the calls of [`Signal::notify`]. A program calls that method, for example,
/// when a transaction was applied or another node has reported a migration.
#[derive(Debug, Default)]
pub struct Signal(watch::Sender<u64>);

impl Signal {
    /// Reports that the nodes' rows may have changed.
    pub fn notify(&self) {
        self.0.send_modify(|count| *count += 1);
    }
}

impl Watch for Signal {
    fn version(&self) -> u64 {
        *self.0.borrow()
    }

    fn changed(&self, seen: u64) -> BoxFuture<'_, ()> {
        let mut receiver = self.0.subscribe();
        Box::pin(async move {
            // The wait cannot fail, because `self` owns the sender.
            let _ = receiver.wait_for(|count| *count > seen).await;
        })
    }
}

/// Watch that reads the database itself, for programs without notifications.
pub struct Polling {
    database: Arc<dyn Database>,
    sleeper: Arc<dyn Sleeper>,
    every: Duration,
    /// Number of changes seen, and hash of the rows when they were last read.
    last: Mutex<(u64, Option<u64>)>,
}

impl Polling {
    /// Creates a watch that reads the database at this interval.
    pub fn new(database: Arc<dyn Database>, sleeper: Arc<dyn Sleeper>, every: Duration) -> Polling {
        Polling { database, sleeper, every, last: Mutex::new((0, None)) }
    }

    async fn fingerprint(&self) -> Result<u64, Error> {
        run(&*self.database, Deadline::after(CALL_TIMEOUT), |mut tx| async move {
            let sql = "SELECT id, schema, api_extensions, pending FROM quire_nodes ORDER BY id";
            let rows: Vec<(i64, i64, i64, i64)> = rows(&mut *tx, sql, params![]).await?;
            let published = super::publications::all(&mut *tx).await?;
            Ok(xxh3_64(format!("{rows:?} {published:?}").as_bytes()))
        })
        .await
    }
}

impl Watch for Polling {
    fn version(&self) -> u64 {
        self.last.lock().0
    }

    fn changed(&self, seen: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // The first read has no earlier hash to compare with, so it counts as a change.
            while self.version() <= seen {
                self.sleeper.sleep(self.every).await;
                match self.fingerprint().await {
                    Ok(found) => {
                        let mut last = self.last.lock();
                        if last.1 != Some(found) {
                            *last = (last.0 + 1, Some(found));
                        }
                    }
                    Err(error) => tracing::debug!(%error, "the nodes' rows could not be read"),
                }
            }
        })
    }
}

/// Way to notify other nodes of a finished migration.
pub trait Notify: Send + Sync + 'static {
    /// Notifies one node. An error is only logged, because the node also notices the migration at
    /// its next check.
    fn upgraded<'a>(&'a self, peer: &'a NodeRow) -> BoxFuture<'a, Result<(), String>>;
}

/// Action of a node when its level is lower than the level of another node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WhenBehind {
    /// Fail, because the operator must upgrade the node.
    #[default]
    Exit,
    /// Wait until this node is upgraded or the other one is downgraded.
    Wait,
}

/// Options of [`Cluster::wait_ready`](crate::Cluster::wait_ready).
#[derive(Clone, Debug, Default)]
pub struct WaitOptions {
    /// Action when this node's level is lower than another node's.
    pub when_behind: WhenBehind,
    /// Longest wait for a change before the next check; by default, and at most, 30 s.
    pub recheck: Option<Duration>,
    /// Token that cancels the wait.
    pub cancel: CancellationToken,
}

impl WaitOptions {
    pub(super) fn recheck(&self) -> Duration {
        self.recheck.unwrap_or(RECHECK_MAX).clamp(PAUSE_MIN, RECHECK_MAX)
    }
}

/// Waits until the count of `watch` is above `seen`, or until the next check is due. The wait lasts
/// at least [`PAUSE_MIN`], unless it is cancelled.
pub(crate) async fn pause(
    watch: &dyn Watch,
    seen: u64,
    sleeper: &dyn Sleeper,
    options: &WaitOptions,
) -> Result<(), Error> {
    let next_look = async {
        sleeper.sleep(PAUSE_MIN).await;
        tokio::select! {
            biased;
            () = watch.changed(seen) => {}
            () = sleeper.sleep(options.recheck() - PAUSE_MIN) => {}
        }
    };
    tokio::select! {
        biased;
        () = options.cancel.cancelled() => Err(Error::Cancelled),
        () = next_look => Ok(()),
    }
}
