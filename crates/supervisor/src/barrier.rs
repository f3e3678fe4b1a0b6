//! The output barrier: decides when the program's paused system calls resume.
//!
//! - Output resumes at once if the cluster has all commits. Otherwise it waits until they are sent.
//! - `ftruncate` ends a complete checkpoint, after which SQLite may overwrite its WAL. It waits
//!   only for a capture. If it waited for the cluster, other writers would let the WAL grow without
//!   end.
//!
//! Output and truncations have a thread each. Each seccomp listener has another one, which never
//! waits for those two. The queues hold at most one call for each thread of the program.
//!
//! *Invariant*: output resumes only while the lease is valid.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::future::try_join_all;
use tokio::sync::oneshot;

use quire_client::SupervisorConnection;

use crate::kernel::{PausedCall, SeccompListener};
use crate::lease::{ProgramLease, Supervisor};
use crate::sync::SyncedFile;

/// Longest pause between two syncs, so that a commit is sent even if no output waits for it.
const SYNC_EVERY: Duration = Duration::from_millis(20);

pub(crate) struct Barrier {
    pub lease: Arc<ProgramLease>,
    pub files: Vec<SyncedFile>,
    waiting: Sender<SyncWaiter>,
    truncations: Sender<PausedCall>,
}

/// What waits for the next sync with the cluster.
enum SyncWaiter {
    Output(PausedCall),
    Supervisor(oneshot::Sender<()>),
}

impl Barrier {
    pub(crate) fn start(
        supervisor: Supervisor,
        lease: Arc<ProgramLease>,
        files: Vec<SyncedFile>,
    ) -> Result<Arc<Barrier>> {
        let (waiting, waiters) = mpsc::channel();
        let (truncations, calls) = mpsc::channel();
        let barrier = Arc::new(Barrier { lease, files, waiting, truncations });
        barrier.spawn("quire-sync", move |it| it.run_syncs(&supervisor, &waiters))?;
        barrier.spawn("quire-capture", move |it| it.run_truncations(calls))?;
        Ok(barrier)
    }

    /// Runs `work` on a new thread. Its error, or its panic, ends the lease.
    pub(crate) fn spawn(
        self: &Arc<Barrier>,
        name: &str,
        work: impl FnOnce(&Barrier) -> Result<()> + Send + 'static,
    ) -> Result<()> {
        let barrier = self.clone();
        let run = move || match catch_unwind(AssertUnwindSafe(|| work(&barrier))) {
            Ok(Ok(())) => {}
            Ok(Err(error)) => barrier.lease.end(error),
            Err(_) => barrier.lease.end("a thread of the supervisor has failed"),
        };
        std::thread::Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(())
    }

    /// Handles the system calls that a seccomp filter pauses, until no process has that filter.
    pub(crate) fn handle_calls(&self, listener: SeccompListener) -> std::io::Result<()> {
        let listener = Arc::new(listener);
        // After the end of the lease nobody reads the queues, so the calls stay paused.
        while let Some(call) = listener.receive()? {
            if call.is_truncation {
                let _ = self.truncations.send(call);
            } else if self.files.iter().all(SyncedFile::is_synced) && self.lease.is_valid() {
                call.resume();
            } else {
                let _ = self.waiting.send(SyncWaiter::Output(call));
            }
        }
        Ok(())
    }

    /// Waits until the cluster has all that the files have committed before the call.
    pub(crate) async fn sync(&self) -> Result<()> {
        let (reply, synced) = oneshot::channel();
        let _ = self.waiting.send(SyncWaiter::Supervisor(reply));
        match synced.await {
            Ok(()) => Ok(()),
            Err(_) => Err(self.lease.ended().await.into()),
        }
    }

    fn run_syncs(&self, supervisor: &Supervisor, waiters: &Receiver<SyncWaiter>) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let connect = |_| SupervisorConnection::new(supervisor.client.clone());
        let mut connections: Vec<_> = self.files.iter().map(connect).collect();
        loop {
            let first = waiters.recv_timeout(SYNC_EVERY).ok();
            let waiting: Vec<_> = first.into_iter().chain(waiters.try_iter()).collect();
            if !self.lease.is_valid() {
                return Ok(());
            }
            let files = self.files.iter().zip(&mut connections);
            let syncs = files.map(|(file, connection)| file.sync(supervisor, connection));
            runtime.block_on(try_join_all(syncs))?;

            for waiter in waiting.into_iter().take_while(|_| self.lease.is_valid()) {
                match waiter {
                    SyncWaiter::Output(call) => call.resume(),
                    SyncWaiter::Supervisor(reply) => _ = reply.send(()),
                }
            }
        }
    }

    fn run_truncations(&self, calls: Receiver<PausedCall>) -> Result<()> {
        for call in calls {
            for it in &self.files {
                it.capture.lock().advance(&it.file).with_context(|| it.label())?;
            }
            call.resume();
        }
        Ok(())
    }
}
