//! Stop signal of one node, shared by all its parts.
//!
//! If a part finds a bug, or one of its threads dies, the part ends the node with
//! [`NodeEnd::fail`]. The process continues, because it may be an application that embeds the node.
//!
//! *Invariant*: a node that has ended stays ended. Only its first failure is reported.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinHandle};

/// Flag that the node has ended, with the reason of a failure. Clones share it.
#[derive(Clone, Default)]
pub struct NodeEnd {
    ended: Arc<AtomicBool>,
    failure: watch::Sender<Option<String>>,
}

impl NodeEnd {
    /// Ends the node after a failure. From then on the node publishes no deltas, and neither
    /// appends nor applies log entries.
    pub fn fail(&self, why: &str) {
        self.stop();
        let first = self.failure.send_if_modified(|failure| {
            let first = failure.is_none();
            failure.get_or_insert_with(|| why.to_owned());
            first
        });
        if first {
            tracing::error!(why, "this node has failed and serves nothing");
            if !tracing::enabled!(tracing::Level::ERROR) {
                // The application has set up no logging, so the message goes to stderr.
                eprintln!("quire: this node has ended: {why}");
            }
        }
    }

    /// Waits for the end of `task`. Ends the node if the task has panicked.
    pub async fn join(self, task: JoinHandle<()>) {
        if let Err(error) = task.await
            && error.is_panic()
        {
            self.fail(&format!("{error}: this is a bug"));
        }
    }

    /// Runs [`NodeEnd::join`] in the background. Returns the handle that aborts `task`.
    pub fn watch(&self, task: JoinHandle<()>) -> AbortHandle {
        let abort = task.abort_handle();
        tokio::spawn(self.clone().join(task));
        abort
    }

    /// Ends the node on purpose. Running statements stop.
    pub fn stop(&self) {
        self.ended.store(true, Ordering::Release);
    }

    #[inline]
    pub fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }

    /// Waits until the node has failed. Returns the reason.
    pub async fn failure(&self) -> String {
        let mut failure = self.failure.subscribe();
        // `wait_for` fails only if all senders are dropped, and `self` holds a sender.
        let failed = failure.wait_for(Option::is_some).await;
        failed.ok().and_then(|why| why.clone()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise a leader could stay leader and commit nothing.
    #[tokio::test]
    async fn a_panic_in_a_watched_task_ends_the_node() {
        let end = NodeEnd::default();
        end.clone().join(tokio::spawn(async {})).await;
        assert!(!end.has_ended());
        end.watch(tokio::spawn(async { panic!("a planted mistake") }));
        assert!(end.failure().await.contains("a planted mistake"));
    }
}
