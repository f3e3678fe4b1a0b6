//! Appends an event after all processors have accepted it.
//!
//! *Invariant*: a stateful processor commits an event only after the log has. If its commit fails,
//! the event stays, and the processor catches up later.

use std::any::Any;

use futures::future::join_all;

use super::codec::Message;
use super::error::Error;
use super::plugins::{ApplyError, Commit};
use super::state::Conductor;
use super::sync::{SyncGoal, catch_up};
use super::tx::{Event, TxRw};
use crate::backoff::Backoff;
use crate::clock::{from_micros, to_micros};
use crate::feed::Position;
use crate::log::{self, NewEvent};

/// Most attempts of [`Conductor::sync_append`]. Their pauses add up to about half a minute.
const ATTEMPTS_MAX: u32 = 64;

impl Conductor {
    /// Appends an event of a registered type, and returns its version. Reactors get it in the next
    /// [`Conductor::sync`]. Fails with [`Error::OutOfSync`] if another instance has appended first.
    pub async fn append<T: Any>(&self, event: &T) -> Result<u64, Error> {
        self.append_encoded(self.codec.encode(event)?).await
    }

    /// Like [`Conductor::append`], but tries again after [`Error::OutOfSync`], up to 64 times.
    pub async fn sync_append<T: Any>(&self, event: &T) -> Result<u64, Error> {
        let event = self.codec.encode(event)?;
        for failures in 1..ATTEMPTS_MAX {
            match self.append_encoded(event.clone()).await {
                Err(Error::OutOfSync) => tokio::time::sleep(Backoff::SHORT.pause(failures)).await,
                result => return result,
            }
        }
        self.append_encoded(event).await
    }

    /// Like [`Conductor::append`], for an event that the caller has encoded, with its own time.
    pub async fn append_encoded(&self, mut event: Event) -> Result<u64, Error> {
        // Rounds to the stored microseconds, so that processors see the same time as later readers.
        event.time = from_micros(to_micros(event.time));
        let _processing = self.processing.lock().await;
        let appended = self.db.tx_rw(|tx| Box::pin(self.try_append(tx, event.clone()))).await;
        let (version, commits) = appended?;
        let content = NewEvent { created_at: event.time, ..NewEvent::new(event.type_name, "") };
        self.record_committed(Position::of(&log::Event { position: version, content }));
        for commit in commits {
            if let Err(error) = commit.await {
                tracing::error!(%error, version, "a processor's commit failed; it will catch up");
            }
        }
        Ok(version)
    }

    async fn try_append(
        &self,
        tx: &mut TxRw<'_>,
        event: Event,
    ) -> Result<(u64, Vec<Commit<'_>>), Error> {
        let assumed = self.version().await?;
        tx.assume(assumed);
        // Processors see the event as all later readers will. One that cannot be read is refused.
        let message = self.codec.decode(Event { version: assumed + 1, ..event.clone() })?;
        for processor in &self.stateless {
            let verdict = processor.process(&message, tx).await;
            if tx.is_outdated() {
                return Err(Error::OutOfSync);
            }
            verdict.map_err(Error::Veto)?;
        }
        let commits = self.prepare_stateful(tx, assumed, &message).await?;
        match tx.append_last(assumed, event).await {
            Err(Error::VersionMismatch) => Err(Error::OutOfSync),
            version => Ok((version?, commits)),
        }
    }

    async fn prepare_stateful(
        &self,
        tx: &mut TxRw<'_>,
        assumed: u64,
        message: &Message,
    ) -> Result<Vec<Commit<'_>>, Error> {
        let first: Vec<_> =
            self.stateful.iter().map(|it| it.plugin.apply(assumed, message)).collect();
        let mut commits = Vec::new();
        for (mut applied, processor) in join_all(first).await.into_iter().zip(&self.stateful) {
            if matches!(applied, Err(ApplyError::OutOfSync)) {
                // Once `tx` has begun, read through it: it may hold the pool's only connection.
                let goal = SyncGoal { version: assumed, stop: None };
                match tx.is_unused() {
                    true => catch_up(&self.codec, processor, &mut &self.db.0, goal).await?,
                    false => catch_up(&self.codec, processor, tx, goal).await?,
                };
                applied = processor.plugin.apply(assumed, message).await;
            }
            commits.push(applied.map_err(|error| match error {
                ApplyError::OutOfSync => Error::OutOfSync,
                ApplyError::Failed(why) => Error::Veto(why),
            })?);
        }
        Ok(commits)
    }
}
