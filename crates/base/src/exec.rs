//! Threads for work that may block. A [`Lane`] calls one function, its *handler*, when a caller
//! *pokes* the lane to signal new work. In production each lane has its own thread. In a simulation
//! the caller runs the handler, so that a whole node runs on one thread.
//!
//! A [`Worker`] is a lane that runs closures and returns their results.
//!
//! *Invariant*: two threads never run a lane's handler at once. After each [`Lane::poke`] the
//! handler runs at least once, unless the lane was stopped or the handler has panicked.

use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;

use futures::channel::oneshot;
use parking_lot::{Condvar, Mutex};

use super::threads;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Executor {
    /// Production: a thread for each lane, a pool for blocking work.
    Threads,
    /// Simulation: the caller that pokes a lane runs it.
    Inline,
}

impl Executor {
    /// Starts a lane, which calls `handler` after a poke, one call at a time. Several pokes may
    /// lead to one call, so the handler must do all work that its callers have queued. `name` is
    /// the name of the thread.
    ///
    /// A handler that panics is never called again. With [`Executor::Threads`], [`Lane::poke`] then
    /// returns `false`. In a simulation the panic reaches the caller of `poke`.
    ///
    /// # Errors
    ///
    /// The system cannot start a thread.
    pub fn lane(self, name: &str, handler: impl FnMut() + Send + 'static) -> io::Result<Lane> {
        let shared = Arc::<Shared>::default();
        let thread = match self {
            Executor::Inline => {
                *shared.inline.lock() = Some(Box::new(handler) as Box<dyn FnMut() + Send>);
                None
            }
            Executor::Threads => {
                let lane = shared.clone();
                let run = move || lane.run(handler);
                Some(std::thread::Builder::new().name(name.to_owned()).spawn(run)?)
            }
        };
        Ok(Lane { inner: Arc::new(LaneInner { shared, thread: Mutex::new(thread) }) })
    }

    /// Starts a worker. `name` is the name of its thread.
    ///
    /// # Errors
    ///
    /// The system cannot start a thread.
    pub fn worker(self, name: &str) -> io::Result<Worker> {
        let jobs: Arc<Mutex<VecDeque<Job>>> = Arc::default();
        let queue = jobs.clone();
        let lane = self.lane(name, move || {
            loop {
                let Some(job) = queue.lock().pop_front() else { return };
                job();
            }
        })?;
        Ok(Worker { lane, jobs })
    }

    /// Runs `work`, which may block, in the blocking pool of the caller's runtime (see
    /// [`threads`]). `None` when the runtime is shutting down, `work` panicked, or the system
    /// cannot start a thread.
    ///
    /// In a simulation the caller runs `work` itself, and a panic reaches the caller.
    pub async fn blocking<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        match self {
            Executor::Inline => Some(work()),
            Executor::Threads => start_blocking(work)?.await.ok()?,
        }
    }
}

fn start_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<tokio::task::JoinHandle<Option<T>>> {
    let work = Arc::new(Mutex::new(Some(work)));
    let queued = work.clone();
    let run = move || {
        threads::lower_priority();
        let work = queued.lock().take()?;
        Some(work())
    };
    // If the pool has no thread and cannot start one, tokio panics but keeps `run` queued. `work`
    // may hold a write slot, and must not run after this function has returned `None`.
    let running = catch_unwind(AssertUnwindSafe(|| tokio::task::spawn_blocking(run))).ok();
    if running.is_none() {
        tracing::error!("the system starts no more threads: raise its limit of tasks");
        drop(work.lock().take());
    }
    running
}

#[derive(Default)]
struct LaneState {
    poked: bool,
    running: bool,
    stop: bool,
}

#[derive(Default)]
struct Shared {
    state: Mutex<LaneState>,
    wake: Condvar,
    inline: Mutex<Option<Box<dyn FnMut() + Send>>>,
}

impl Shared {
    fn run(&self, mut handler: impl FnMut()) {
        loop {
            let mut state = self.state.lock();
            while !state.poked && !state.stop {
                self.wake.wait(&mut state);
            }
            if !state.poked {
                return;
            }
            state.poked = false;
            drop(state);
            if catch_unwind(AssertUnwindSafe(&mut handler)).is_err() {
                self.state.lock().stop = true;
                let thread = std::thread::current();
                tracing::error!(thread = thread.name(), "a thread panicked: this is a bug");
                return;
            }
        }
    }
}

/// Thread that runs one handler, one call at a time. Clones share the thread. The thread ends when
/// the last clone is dropped, or at [`Lane::stop`].
#[derive(Clone)]
pub struct Lane {
    inner: Arc<LaneInner>,
}

struct LaneInner {
    shared: Arc<Shared>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl Lane {
    /// Requests another run of the handler. `false` when the lane has ended: then there is no run.
    ///
    /// In a simulation the handler runs before `poke` returns. If the handler itself calls `poke`,
    /// the next run starts after the current run has ended.
    pub fn poke(&self) -> bool {
        let LaneInner { shared, thread } = &*self.inner;
        let mut state = shared.state.lock();
        if state.stop {
            return false;
        }
        state.poked = true;
        if thread.lock().is_some() {
            drop(state);
            shared.wake.notify_one();
            return true;
        }
        if state.running {
            return true;
        }
        let Some(mut handler) = shared.inline.lock().take() else { return false };
        state.running = true;
        while state.poked {
            state.poked = false;
            drop(state);
            handler();
            state = shared.state.lock();
        }
        state.running = false;
        *shared.inline.lock() = Some(handler);
        true
    }

    /// Lets the handler finish its pending runs, then ends the lane. Waits for the thread, unless
    /// that thread is the caller.
    pub fn stop(&self) {
        self.inner.stop();
    }
}

impl LaneInner {
    fn stop(&self) {
        self.shared.state.lock().stop = true;
        self.shared.wake.notify_one();
        let thread = self.thread.lock().take();
        if let Some(thread) = thread
            && thread.thread().id() != std::thread::current().id()
            && thread.join().is_err()
        {
            tracing::error!("a thread panicked: this is a bug");
        }
    }
}

impl Drop for LaneInner {
    fn drop(&mut self) {
        self.stop();
    }
}

type Job = Box<dyn FnOnce() + Send>;

/// Lane that runs closures in order. Clones share it.
#[derive(Clone)]
pub struct Worker {
    lane: Lane,
    /// Queued jobs. The queue needs no limit, because each caller waits for its job.
    jobs: Arc<Mutex<VecDeque<Job>>>,
}

impl Worker {
    /// Runs `work` after all earlier jobs. `None` when the worker has stopped or `work` panicked.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let (sender, receiver) = oneshot::channel();
        self.jobs.lock().push_back(Box::new(move || {
            // A panic ends this job only. `run` then returns `None` to the job's caller.
            if let Ok(done) = catch_unwind(AssertUnwindSafe(work)) {
                // The caller may have gone away.
                let _ = sender.send(done);
            }
        }));
        if !self.lane.poke() {
            self.jobs.lock().clear();
        }
        receiver.await.ok()
    }

    /// Finishes the earlier jobs, then ends the worker's thread.
    pub fn stop(&self) {
        self.lane.stop();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::Executor;

    #[test]
    fn each_poke_is_followed_by_a_run() {
        for executor in [Executor::Threads, Executor::Inline] {
            let queued = Arc::new(AtomicU32::new(0));
            let done = Arc::new(AtomicU32::new(0));
            let (q, d) = (queued.clone(), done.clone());
            let lane = executor.lane("test", move || {
                d.fetch_add(q.swap(0, Ordering::SeqCst), Ordering::SeqCst);
            });
            let lane = lane.unwrap();
            for _ in 0..1000 {
                queued.fetch_add(1, Ordering::SeqCst);
                lane.poke();
            }
            lane.stop();
            assert_eq!(done.load(Ordering::SeqCst), 1000, "{executor:?}");
        }
    }

    /// A write that gets no thread must free its write slot, and must not run after its client has
    /// left.
    #[test]
    fn work_without_a_thread_is_dropped() {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        // No system grants a stack of this size.
        let runtime = runtime.thread_stack_size(1 << 60).build().unwrap();
        let slot = Arc::new(());
        let held = slot.clone();
        assert_eq!(runtime.block_on(Executor::Threads.blocking(move || drop(held))), None);
        assert_eq!(Arc::strong_count(&slot), 1);
    }

    /// A panic in a lane must not end the process, which may be an application that embeds the
    /// node.
    #[test]
    fn a_panic_ends_one_job_only() {
        for executor in [Executor::Threads, Executor::Inline] {
            let worker = executor.worker("test").unwrap();
            let run = |job: fn() -> u32| futures::executor::block_on(worker.run(job));
            assert_eq!(run(|| 1), Some(1), "{executor:?}");
            assert_eq!(run(|| panic!("a bug")), None, "{executor:?}");
            assert_eq!(run(|| 2), Some(2), "{executor:?}");
            worker.stop();
            assert_eq!(run(|| 3), None, "{executor:?}");
        }
    }
}
