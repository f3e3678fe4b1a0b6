//! Threads of a node in production: a runtime with one thread for consensus, and a runtime for
//! clients. Writing the log and applying deltas each have a lane outside these runtimes.
//!
//! | group | threads | runs |
//! |---|---|---|
//! | consensus | 1 | Raft, peers, clients without an open database, the member's tasks |
//! | files | up to 4, blocking pool of consensus | checkpoints, copies, old log entries |
//! | clients | one for each core, plus one reserve | client sockets, sessions, short statements |
//! | SQL | up to 32, blocking pool of clients | all other statements |
//!
//! [`Executor::blocking`](super::Executor::blocking) uses the blocking pool of its caller's
//! runtime. The threads of both blocking pools have a lower priority than the other threads.
//!
//! Consensus must never wait for SQLite or a file, because the node would lose its leadership.
//! SQLite, the real disk and the sockets of clients with an open database call [`check_may_block`].
//! [`consensus_blocked`] counts such calls on a consensus thread.
//!
//! *Invariant*: when [`Threads::end`] returns, no task of the node is left.

use std::cell::Cell;
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use futures::channel::oneshot;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};

use super::limits;
use super::wake_pipe::WakePipe;

thread_local! {
    static IS_CONSENSUS: Cell<bool> = const { Cell::new(false) };
    static HAS_LOW_PRIORITY: Cell<bool> = const { Cell::new(false) };
    static HAS_BATCH_POLICY: Cell<bool> = const { Cell::new(false) };
    static EXPECTS_REQUESTS: Cell<bool> = const { Cell::new(false) };
}

/// Increase of the `nice` value of threads for long work.
const NICENESS: i32 = 5;

static BLOCKED: AtomicU64 = AtomicU64::new(0);

/// Number of nodes in this process that are shutting down and may still hold files and ports.
static ENDING: AtomicUsize = AtomicUsize::new(0);

/// Number of times that a consensus thread of this process called [`check_may_block`].
pub fn consensus_blocked() -> u64 {
    BLOCKED.load(Ordering::Relaxed)
}

/// Must be called before this thread runs SQL, uses a file, or uses the socket of a session.
#[inline]
pub fn check_may_block() {
    if IS_CONSENSUS.get() {
        count_blocked();
    }
}

#[cold]
fn count_blocked() {
    if BLOCKED.fetch_add(1, Ordering::Relaxed) == 0 {
        let backtrace = match cfg!(debug_assertions) {
            true => std::backtrace::Backtrace::force_capture(),
            false => std::backtrace::Backtrace::capture(),
        };
        tracing::error!(
            "consensus used SQLite, a file or a session's socket: this is a bug\n{backtrace}"
        );
    }
}

/// Lowers the priority of this thread, which is about to do long work. The threads for consensus,
/// sockets and short statements then get a core at once, even when many long statements run.
pub(crate) fn lower_priority() {
    if !HAS_LOW_PRIORITY.replace(true) {
        // When the system refuses, all threads have the same priority.
        let _ = rustix::process::nice(NICENESS);
    }
}

/// Gives this thread of the clients' runtime Linux's scheduling policy `SCHED_BATCH` for its next
/// sleep. With that policy, a thread that wakes up does not preempt the program on its core. So a
/// client on the same core can send many requests in a row, and this thread reads them together.
pub fn expect_requests() {
    EXPECTS_REQUESTS.set(true);
}

fn before_sleep() {
    let expects = EXPECTS_REQUESTS.take();
    if HAS_BATCH_POLICY.replace(expects) != expects {
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        set_batch_policy(expects);
    }
}

/// Switches this thread to Linux's `SCHED_BATCH`, or back. Keeps a policy that the operator chose.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code, reason = "no maintained crate wraps this call for a single thread")]
fn set_batch_policy(is_batch: bool) {
    static IS_DEFAULT: std::sync::LazyLock<bool> =
        std::sync::LazyLock::new(|| own_policy() == libc::SCHED_OTHER);
    if *IS_DEFAULT {
        let policy = if is_batch { libc::SCHED_BATCH } else { libc::SCHED_OTHER };
        // SAFETY: the call only reads the parameters. If the system refuses, the node is only
        // slower.
        unsafe { libc::sched_setscheduler(0, policy, &libc::sched_param { sched_priority: 0 }) };
    }
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(unsafe_code, reason = "no maintained crate wraps this call for a single thread")]
fn own_policy() -> libc::c_int {
    // SAFETY: the call takes no pointer.
    unsafe { libc::sched_getscheduler(0) }
}

/// Marks this thread as a consensus thread. Called when the node has started.
pub fn enter_consensus() {
    IS_CONSENSUS.set(true);
}

/// Time at which a node of this process last ended.
static LAST_END: Mutex<Option<Instant>> = Mutex::new(None);

/// Longest time that the log and apply threads of a node run after the node's end.
const LANES_END_MAX: Duration = Duration::from_secs(1);

/// True when an ended node of this process may still hold its directory or port.
pub fn is_any_ending() -> bool {
    let lately = |at: Instant| at.elapsed() < LANES_END_MAX;
    ENDING.load(Ordering::Acquire) > 0 || LAST_END.lock().is_some_and(lately)
}

/// Guard that counts one node in `ENDING`.
struct EndingGuard;

impl EndingGuard {
    fn begin() -> EndingGuard {
        ENDING.fetch_add(1, Ordering::AcqRel);
        EndingGuard
    }
}

impl Drop for EndingGuard {
    fn drop(&mut self) {
        *LAST_END.lock() = Some(Instant::now());
        ENDING.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Closure that runs when no task of the node is left.
type AfterShutdown = Box<dyn FnOnce() + Send>;

/// Runtimes of one node. Dropping `Threads` starts their shutdown and does not wait for it.
pub struct Threads {
    consensus: Handle,
    clients: Handle,
    end: Option<oneshot::Sender<AfterShutdown>>,
    thread: Option<JoinHandle<()>>,
    ended: Option<oneshot::Receiver<()>>,
}

impl Threads {
    /// # Errors
    ///
    /// The system cannot start more threads.
    pub async fn start() -> io::Result<Threads> {
        let (ready, started) = oneshot::channel();
        let (end, end_signal) = oneshot::channel();
        let (left, ended) = oneshot::channel();
        let name = "quire-consensus".to_owned();
        let thread = std::thread::Builder::new().name(name).spawn(move || {
            // Dropped last, also after a panic. The drop tells `Threads::end` that this thread is
            // done.
            let _left = left;
            // tokio panics when the system cannot start a thread. The panic drops `ready`, so
            // `start` returns an error.
            let runtimes = consensus_runtime().and_then(|one| Ok((one, clients_runtime()?)));
            match runtimes {
                Ok((consensus, clients)) => {
                    let handles = (consensus.handle().clone(), clients.handle().clone());
                    if ready.send(Ok(handles)).is_ok() {
                        run(consensus, clients, end_signal);
                    }
                }
                // The caller may have gone away.
                Err(error) => drop(ready.send(Err(error))),
            }
        })?;
        let panicked = |_| io::Error::other("the system cannot start more threads");
        let (consensus, clients) = started.await.map_err(panicked)??;
        let (end, thread, ended) = (Some(end), Some(thread), Some(ended));
        Ok(Threads { consensus, clients, end, thread, ended })
    }

    pub fn clients(&self) -> &Handle {
        &self.clients
    }

    /// Runs `work` as a task of the consensus runtime. `None` when it panicked.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        self.consensus.spawn(work).await.ok()
    }

    /// Ends all tasks and threads, runs `last`, and waits for the end.
    pub async fn end(mut self, last: impl FnOnce() + Send + 'static) {
        self.begin_end(last);
        if let Some(ended) = self.ended.take() {
            // Nothing is ever sent: the sender is only dropped.
            let _ = ended.await;
        }
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("a thread of this node panicked: this is a bug");
        }
    }

    /// Starts the shutdown of the runtimes and does not wait. `last` runs after the shutdown.
    pub fn begin_end(&mut self, last: impl FnOnce() + Send + 'static) {
        let Some(end) = self.end.take() else { return };
        let ending = EndingGuard::begin();
        // Fails only when the consensus thread has panicked. Then `last` is dropped without
        // running.
        let _ = end.send(Box::new(move || {
            last();
            drop(ending);
        }));
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.begin_end(|| ());
    }
}

fn consensus_runtime() -> io::Result<Runtime> {
    Builder::new_current_thread()
        .enable_io()
        .enable_time()
        .thread_name("quire-files")
        .max_blocking_threads(limits::FILES_THREADS_MAX)
        .build()
}

/// Interval of a timer that always runs in the clients' runtime.
const TICK: Duration = Duration::from_secs(1);

fn clients_runtime() -> io::Result<Runtime> {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let (pipe, reader) = WakePipe::new()?;
    let here = pipe.clone();
    let clients = Builder::new_multi_thread()
        .enable_io()
        .enable_time()
        .thread_name("quire-clients")
        .worker_threads(cores + 1)
        .max_blocking_threads(limits::SQL_THREADS_MAX)
        .thread_stack_size(limits::SQL_THREAD_STACK_BYTES)
        .on_thread_start(move || here.assign_thread())
        .on_thread_park(before_sleep)
        .build()?;
    pipe.serve(reader, clients.handle())?;
    // Adding a timer that expires before all others costs a system call and wakes a thread. This
    // task keeps a short timer running at all times. So the long timeout of a request is never the
    // first timer to expire, and adding it is cheap.
    clients.spawn(async {
        loop {
            tokio::time::sleep(TICK).await;
        }
    });
    Ok(clients)
}

/// Interval at which [`watch_busy_threads`] checks for threads that are busy for long.
const BUSY_CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// [`park_reserve`] blocks one thread of the clients' runtime as a reserve. A woken reserve thread
/// works for this long. Then it is blocked again, unless it is still needed.
const RESERVE_ACTIVE_FOR: Duration = Duration::from_secs(10);

/// Wakes a sleeping thread of the clients' runtime when another thread is busy for long.
///
/// In tokio, one thread waits for all sockets and then runs the work that arrives. If that work is
/// a long step of SQLite, no thread watches the sockets. Spawning an empty task wakes a sleeping
/// thread, which takes over the sockets. When at most one thread is free, the reserve
/// ([`park_reserve`]) is woken too.
async fn watch_busy_threads(clients: Handle, wake_reserve: SyncSender<()>) -> Infallible {
    let threads = clients.metrics();
    let mut seen = vec![0; threads.num_workers()];
    let mut busy_before = vec![false; seen.len()];
    loop {
        tokio::time::sleep(BUSY_CHECK_INTERVAL).await;
        let busy = seen.iter_mut().enumerate().map(|(thread, seen)| {
            let turns = threads.worker_park_unpark_count(thread);
            // The count grows by one at each sleep and at each wake, so an even count means awake.
            // A thread is busy if it has not slept since the last check.
            std::mem::replace(seen, turns) == turns && turns.is_multiple_of(2)
        });
        let busy: Vec<bool> = busy.collect();
        // The reserve thread counts as busy while `park_reserve` blocks it.
        let count = busy.iter().filter(|busy| **busy).count();
        if count > 1 || busy != busy_before {
            clients.spawn(async {});
        }
        if count + 1 >= busy.len() {
            // A full channel means that a request to wake the reserve thread is already waiting.
            let _ = wake_reserve.try_send(());
        }
        busy_before = busy;
    }
}

/// Blocks one thread of the clients' runtime, the *reserve*, until [`watch_busy_threads`] wakes it.
/// Otherwise more threads than cores would be active, and short reads would lose a tenth of their
/// speed.
async fn park_reserve(woken: Receiver<()>) {
    // `recv` blocks the thread, and fails when the node shuts down. Each `await` frees the thread.
    while woken.recv().is_ok() {
        tokio::time::sleep(RESERVE_ACTIVE_FOR).await;
        while woken.try_recv().is_ok() {
            tokio::time::sleep(RESERVE_ACTIVE_FOR).await;
        }
    }
}

/// Runs consensus on this thread until the node ends, then ends everything.
fn run(consensus: Runtime, clients: Runtime, end_requested: oneshot::Receiver<AfterShutdown>) {
    let (wake_reserve, woken) = sync_channel(1);
    clients.spawn(park_reserve(woken));
    let last = consensus.block_on(async {
        tokio::select! {
            biased;
            last = end_requested => last,
            never = watch_busy_threads(clients.handle().clone(), wake_reserve) => match never {},
        }
    });
    // The shutdown drops tasks on this thread, and they may close files. `check_may_block` must not
    // report that as a bug.
    IS_CONSENSUS.set(false);
    let began = Instant::now();
    clients.shutdown_timeout(limits::THREADS_END_MAX);
    consensus.shutdown_timeout(limits::THREADS_END_MAX);
    if began.elapsed() >= limits::THREADS_END_MAX {
        tracing::warn!(
            "a statement or a checkpoint still runs: the data directory stays locked until it ends"
        );
    }
    if let Ok(last) = last {
        last();
    }
}

#[cfg(all(test, target_os = "linux", target_env = "gnu"))]
mod tests {
    use super::*;

    /// With the batch policy at all times, short statements would wait behind long ones.
    #[test]
    fn the_batch_policy_lasts_for_one_sleep() {
        assert_eq!(own_policy(), libc::SCHED_OTHER, "tests need the default policy");
        expect_requests();
        before_sleep();
        assert_eq!(own_policy(), libc::SCHED_BATCH);
        before_sleep();
        assert_eq!(own_policy(), libc::SCHED_OTHER);
    }
}
