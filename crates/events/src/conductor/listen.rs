//! Calls [`Conductor::sync`] at the start, and then after each notification or poll.
//!
//! *Invariant*: a notification during a sync causes one more sync. So none is lost, and no buffer
//! can overflow.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use tokio::sync::Notify;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::db::Listener;
use super::error::Error;
use super::state::Conductor;

/// Retry delay for a reactor that was skipped because another instance runs it. That one may die.
const SKIPPED_PAUSE: Duration = Duration::from_secs(1);

/// The triggers of [`Conductor::listen`], and its end.
#[derive(Default)]
pub struct Listen {
    /// Reports new events. A clone of [`Conductor::db`] does that on every engine.
    pub listener: Option<Arc<dyn Listener>>,
    /// Each item causes a sync: see [`poll_every`]. Polling goes on after the listener has failed.
    pub poller: Option<BoxStream<'static, ()>>,
    /// Ends the call when the plug-ins are done with their present event. Dropping the
    /// future ends it at once, but a running reactor then keeps its lease until that expires.
    pub stop: CancellationToken,
}

/// Makes a poller that pauses for `interval` before each item.
pub fn poll_every(interval: Duration) -> BoxStream<'static, ()> {
    stream::repeat(interval).then(sleep).boxed()
}

impl Conductor {
    /// Keeps the stateful processors and the reactors up to date, until it is stopped or a sync
    /// fails. Calls `on_listening` once no later event can be missed.
    pub async fn listen(
        &self,
        how: Listen,
        on_listening: impl FnOnce() + Send,
    ) -> Result<(), Error> {
        let Listen { listener, poller, stop } = how;
        if listener.is_none() && poller.is_none() {
            return Err(Error::NothingToListenTo);
        }
        let _listening = self.listening.try_lock().map_err(|_| Error::AlreadyListening)?;
        let (due, stop, has_poller, mut failure) =
            (Notify::new(), stop.child_token(), poller.is_some(), None);
        let notified = async {
            failure = Some(notify(listener, has_poller, &due, on_listening).await);
            stop.cancel();
            pending().await
        };
        let polled = async {
            let mut poller = poller.unwrap_or_else(|| stream::empty().boxed());
            while poller.next().await.is_some() {
                due.notify_one();
                // A poller that is always ready must not starve the syncs.
                tokio::task::yield_now().await;
            }
            pending().await
        };
        tokio::select! {
            biased;
            ended = self.sync_when_due(&due, &stop) => ended?,
            () = notified => {}
            () = polled => {}
        }
        failure.map_or(Ok(()), Err)
    }

    async fn sync_when_due(&self, due: &Notify, stop: &CancellationToken) -> Result<(), Error> {
        let mut is_complete = true;
        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => return Ok(()),
                () = due.notified() => {}
                () = sleep(SKIPPED_PAUSE), if !is_complete => {}
            }
            is_complete = self.wait_and_sync(stop).await?;
        }
    }
}

/// Forwards notifications to `due`. If the listener fails, returns its error, unless `has_poller`.
async fn notify(
    listener: Option<Arc<dyn Listener>>,
    has_poller: bool,
    due: &Notify,
    on_listening: impl FnOnce() + Send,
) -> Error {
    let mut on_listening = Some(on_listening);
    let mut on_ready = || {
        due.notify_one();
        if let Some(call) = on_listening.take() {
            call();
        }
    };
    if let Some(listener) = listener {
        let mut on_inserted = |_| {
            due.notify_one();
            Ok(())
        };
        let error = listener.listen_event_inserted(&mut on_ready, &mut on_inserted).await;
        if !has_poller {
            return error;
        }
        tracing::warn!(%error, "the listener has failed; polling goes on");
    }
    on_ready();
    pending().await
}
