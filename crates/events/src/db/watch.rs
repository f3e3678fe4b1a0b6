//! Wake-ups after commits. A consumer first reads [`Watch::version`], then queries, and then waits
//! with [`Watch::changed`].
//!
//! *Invariant*: a commit after that query raises the version. The version may also grow without
//! such a commit.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Counter of the commits of one topic.
#[derive(Clone, Debug)]
pub struct Watch {
    counter: watch::Receiver<u64>,
    made: Instant,
    poll_every: Option<Duration>,
}

impl Watch {
    /// Returns the counter's value.
    pub fn version(&self) -> u64 {
        *self.counter.borrow() + self.polls().map_or(0, |(count, _)| count)
    }

    /// Waits until the counter is above `seen`.
    pub async fn changed(&self, seen: u64) {
        let mut counter = self.counter.clone();
        loop {
            counter.mark_unchanged();
            let polls = self.polls();
            if self.version() > seen {
                return;
            }
            tokio::select! {
                biased;
                Ok(()) = counter.changed() => {}
                () = sleep(polls.map_or(Duration::MAX, |(_, pause)| pause)) => {}
            }
        }
    }

    /// Returns the number of elapsed polling intervals, and the time until the next. Each counts as
    /// a commit, so polling also works for a caller that keeps cancelling its waits.
    fn polls(&self) -> Option<(u64, Duration)> {
        let (passed, interval) = (self.made.elapsed(), self.poll_every?.as_nanos().max(1));
        let (count, begun) = (passed.as_nanos() / interval, passed.as_nanos() % interval);
        Some((count as u64, Duration::from_nanos_u128(interval - begun)))
    }
}

/// An engine's side of its watches.
#[derive(Debug, Default)]
pub struct Signals(Mutex<BTreeMap<String, watch::Sender<u64>>>);

impl Signals {
    /// Makes a watch. An engine that can miss commits must pass an interval for polling.
    pub fn watch(&self, topic: &str, poll_every: Option<Duration>) -> Watch {
        let mut topics = self.0.lock();
        topics.retain(|_, counter| !counter.is_closed());
        let counter = topics.entry(topic.to_owned()).or_default().subscribe();
        Watch { counter, made: Instant::now(), poll_every }
    }

    /// Wakes the watches of one topic.
    pub fn notify(&self, topic: &str) {
        if let Some(counter) = self.0.lock().get(topic) {
            counter.send_modify(|count| *count += 1);
        }
    }

    /// Wakes all watches.
    pub fn notify_all(&self) {
        self.0.lock().values().for_each(|counter| counter.send_modify(|count| *count += 1));
    }
}

/// The task that feeds an engine's [`Signals`] from its server. A drop ends the task.
#[cfg(any(feature = "cluster", feature = "postgres"))]
#[derive(Debug, Default)]
pub(super) struct SignalTask(Mutex<Option<tokio::task::AbortHandle>>);

#[cfg(any(feature = "cluster", feature = "postgres"))]
impl SignalTask {
    /// Starts the task unless it runs. Needs a tokio runtime.
    pub(super) fn start(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut running = self.0.lock();
        if running.as_ref().is_none_or(|task| task.is_finished()) {
            *running = Some(tokio::spawn(task).abort_handle());
        }
    }
}

#[cfg(any(feature = "cluster", feature = "postgres"))]
impl Drop for SignalTask {
    fn drop(&mut self) {
        if let Some(task) = self.0.get_mut() {
            task.abort();
        }
    }
}
