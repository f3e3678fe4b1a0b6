//! The client's own thread for shared tasks: the search for the leader, interrupts of statements.
//!
//! The tokio runtime of a caller may end, or stop running tasks, at any moment. For example, tests
//! may share a `static` client while each test has its own runtime. So shared tasks must not depend
//! on a caller's runtime.
//!
//! The calls themselves run on their caller's runtime. If they ran on the client's thread, each
//! answer would cost another context switch, which adds 10 to 20 us to a small read.
//!
//! *Invariant*: the thread starts when it is first needed, and ends when [`Background`] is dropped.

use std::io;

use parking_lot::Mutex;
use tokio::runtime::{self, Handle};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tracing::instrument::WithSubscriber as _;

use super::address::Dial;
use crate::error::DriverError;

pub(crate) fn callers_runtime() -> Result<runtime::Id, DriverError> {
    let text = "the client must be called within a tokio runtime";
    let invalid = |_| DriverError::Invalid(text.to_owned());
    Handle::try_current().map(|runtime| runtime.id()).map_err(invalid)
}

/// Runs tasks that outlast their caller.
pub(crate) struct Background {
    on_callers_runtime: bool,
    thread: Mutex<Option<Thread>>,
}

struct Thread {
    runtime: Handle,
    /// Dropping this sender ends the thread.
    _end: oneshot::Sender<()>,
}

impl Background {
    pub(crate) fn new(dial: &dyn Dial) -> Background {
        let on_callers_runtime = dial.needs_callers_runtime();
        Background { on_callers_runtime, thread: Mutex::default() }
    }

    /// Starts a task. Returns `None` if no runtime can run it; then the task is dropped.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Option<JoinHandle<T>> {
        let own = if self.on_callers_runtime { None } else { self.own_runtime() };
        let runtime = own.or_else(|| Handle::try_current().ok())?;
        Some(runtime.spawn(task.with_current_subscriber()))
    }

    /// Returns the runtime of the client's thread. Starts the thread if necessary.
    pub(crate) fn own_runtime(&self) -> Option<Handle> {
        let mut thread = self.thread.lock();
        if thread.is_none() {
            *thread = Thread::start()
                .inspect_err(|error| tracing::warn!(%error, "the client cannot start its thread"))
                .ok();
        }
        thread.as_ref().map(|thread| thread.runtime.clone())
    }
}

impl Thread {
    fn start() -> io::Result<Thread> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (end, ended) = oneshot::channel();
        let run = move || {
            // An error means that the client was dropped.
            let _: Result<(), _> = runtime.block_on(ended);
        };
        std::thread::Builder::new().name("quire-client".to_owned()).spawn(run)?;
        Ok(Thread { runtime: handle, _end: end })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use super::*;
    use crate::PlainDial;

    #[test]
    fn the_thread_ends_with_the_client() {
        let background = Background::new(&PlainDial);
        let (held, ended) = mpsc::channel::<()>();
        let task = background.spawn(async move {
            let _held = held;
            std::future::pending::<()>().await;
        });
        assert!(task.is_some());
        assert_eq!(ended.try_recv(), Err(mpsc::TryRecvError::Empty));
        drop(background);
        let ended = ended.recv_timeout(Duration::from_secs(60));
        assert_eq!(ended, Err(mpsc::RecvTimeoutError::Disconnected));
    }
}
