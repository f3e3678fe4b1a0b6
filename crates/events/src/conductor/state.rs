//! The conductor's parts, and its start.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::Mutex;

use super::codec::Codec;
use super::db::Db;
use super::error::Error;
use super::plugins::{Reactor, StatefulProcessor, StatelessProcessor};
use super::tx::Writer as _;
use crate::backoff::{Backoff, Pacer};
use crate::feed::Position;
use crate::lease::LeaseOptions;
use crate::log;

/// The plug-ins of a conductor. Every instance of a system must have the same processors.
#[derive(Clone, Default)]
pub struct Plugins {
    /// They validate an event first, one after the other.
    pub stateless: Vec<Arc<dyn StatelessProcessor>>,
    /// They validate an event next, concurrently.
    pub stateful: Vec<Arc<dyn StatefulProcessor>>,
    /// They run in [`Conductor::sync`], one after the other.
    pub reactors: Vec<Arc<dyn Reactor>>,
    /// Settings of the lease that an instance holds while it runs a reactor.
    pub reactor_lease: LeaseOptions,
}

/// A plug-in with the state of its backoff.
pub(super) struct PacedPlugin<P: ?Sized> {
    pub(super) plugin: Arc<P>,
    pacer: parking_lot::Mutex<Pacer>,
}

impl<P: ?Sized> PacedPlugin<P> {
    fn new(backoff: Backoff, plugin: Arc<P>) -> PacedPlugin<P> {
        PacedPlugin { plugin, pacer: Pacer::new(backoff).into() }
    }

    /// Waits before an attempt, if the last one has failed.
    pub(super) async fn pause(&self) {
        let pause = self.pacer.lock().next_pause();
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
    }

    pub(super) fn reset_backoff(&self) {
        self.pacer.lock().reset();
    }
}

/// One instance of an application, which appends events and runs plug-ins. Many may share a log.
pub struct Conductor {
    pub(super) db: Db,
    pub(super) codec: Codec,
    pub(super) stateless: Vec<Arc<dyn StatelessProcessor>>,
    pub(super) stateful: Vec<PacedPlugin<dyn StatefulProcessor>>,
    pub(super) reactors: Vec<PacedPlugin<dyn Reactor>>,
    pub(super) reactor_lease: LeaseOptions,
    /// Held while an append or a sync calls the processors. Reactors do not block appends.
    pub(super) processing: Mutex<()>,
    pub(super) syncing: Mutex<()>,
    pub(super) listening: Mutex<()>,
    /// The newest committed event that this instance has seen.
    seen: parking_lot::Mutex<Position>,
}

impl Conductor {
    /// Makes a conductor, and gives new reactors the version 0. They will get all earlier events.
    pub async fn new(db: Db, codec: Codec, plugins: Plugins) -> Result<Conductor, Error> {
        let Plugins { stateless, stateful, reactors, reactor_lease } = plugins;
        let mut ids = BTreeSet::new();
        if let Some(id) = reactors.iter().map(|it| it.projection_id()).find(|id| !ids.insert(*id)) {
            return Err(Error::ProjectionIdCollision(id));
        }
        let ids = &ids;
        db.tx_rw(|tx| {
            Box::pin(async move {
                for id in ids {
                    tx.init_projection_version(*id).await?;
                }
                Ok::<_, Error>(())
            })
        })
        .await?;
        Ok(Conductor {
            db,
            codec,
            stateless,
            stateful: stateful.into_iter().map(|it| PacedPlugin::new(it.backoff(), it)).collect(),
            reactors: reactors.into_iter().map(|it| PacedPlugin::new(it.backoff(), it)).collect(),
            reactor_lease,
            processing: Mutex::default(),
            syncing: Mutex::default(),
            listening: Mutex::default(),
            seen: Default::default(),
        })
    }

    /// Returns the log.
    pub fn db(&self) -> &Db {
        &self.db
    }

    /// Reads the log's version. After a restore, stateful processors may have events that the log
    /// has lost. This call, appends and syncs then fail with [`log::Error::BeyondHead`]: make a new
    /// conductor, with processors that begin again.
    pub async fn version(&self) -> Result<u64, Error> {
        let (feed, seen) = (self.db.feed(), *self.seen.lock());
        let head = match feed.head_after(seen).await {
            Err(log::Error::BeyondHead { .. }) if self.stateful.is_empty() => {
                *self.seen.lock() = Position::START;
                feed.head().await?
            }
            head => head?,
        };
        if feed.log() != self.db.0.log {
            // The log has a new id, and the reactors' checkpoints are named by the old one.
            return Err(log::Error::Gone(feed.log().name).into());
        }
        self.record_committed(head);
        Ok(head.number())
    }

    /// Returns the highest committed version that this instance has seen.
    pub fn version_cached(&self) -> u64 {
        self.seen.lock().number()
    }

    pub(super) fn record_committed(&self, position: Position) {
        let mut seen = self.seen.lock();
        if position.number() > seen.number() {
            *seen = position;
        }
    }
}
