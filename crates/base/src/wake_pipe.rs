//! Wakes tasks of one runtime from another thread, with one system call for all ready tasks.
//!
//! When a thread outside the runtime wakes a task, tokio wakes one worker thread, and that worker
//! wakes a second worker. When a socket or a pipe wakes the task, tokio wakes no second worker. So
//! client tasks that wait for the consensus thread are woken through a pipe, which is cheaper.
//!
//! *Invariant*: every ready task is woken.

use std::cell::RefCell;
use std::future::Future;
use std::io::{self, PipeReader, PipeWriter, Write as _};
use std::sync::Arc;
use std::task::{Context, Wake, Waker};

use parking_lot::Mutex;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio::runtime::Handle;

thread_local! {
    static PIPE: RefCell<Option<Arc<WakePipe>>> = const { RefCell::new(None) };
}

pub struct WakePipe {
    writer: PipeWriter,
    /// Keeps the pipe open, so that writing never fails.
    _reader: PipeReader,
    due: Mutex<Vec<Waker>>,
}

struct PipeWaker {
    pipe: Arc<WakePipe>,
    task: Waker,
}

impl Wake for PipeWaker {
    fn wake(self: Arc<PipeWaker>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<PipeWaker>) {
        let is_first = {
            let mut due = self.pipe.due.lock();
            due.push(self.task.clone());
            due.len() == 1
        };
        // The pipe holds at most one byte, so this write never blocks.
        if is_first && let Err(error) = (&self.pipe.writer).write_all(&[1]) {
            tracing::error!(%error, "cannot wake the tasks of clients: this is a bug");
        }
    }
}

impl WakePipe {
    /// Creates a pipe. Also returns its reading end, which the caller passes to
    /// [`WakePipe::serve`].
    pub fn new() -> io::Result<(Arc<WakePipe>, PipeReader)> {
        let (reader, writer) = io::pipe()?;
        let pipe = WakePipe { writer, _reader: reader.try_clone()?, due: Mutex::default() };
        Ok((Arc::new(pipe), reader))
    }

    /// Makes [`woken_by_pipe`] use this pipe on the current thread.
    pub(crate) fn assign_thread(self: &Arc<WakePipe>) {
        PIPE.set(Some(self.clone()));
    }

    /// Spawns a task on `runtime` that reads the pipe and wakes the ready tasks.
    pub fn serve(self: Arc<WakePipe>, reader: PipeReader, runtime: &Handle) -> io::Result<()> {
        let _inside = runtime.enter();
        let mut reader = Receiver::from_owned_fd(reader.into())?;
        runtime.spawn(async move {
            // A read that does not fill its buffer tells tokio that the pipe is empty.
            while matches!(reader.read(&mut [0; 2]).await, Ok(1..)) {
                let due = std::mem::take(&mut *self.due.lock());
                due.into_iter().for_each(Waker::wake);
            }
        });
        Ok(())
    }
}

/// Waits for `future`, which another thread completes. Uses the [`WakePipe`] that is assigned to
/// the current thread. On a thread without a pipe, this is a plain `await`.
pub async fn woken_by_pipe<F: Future>(future: F) -> F::Output {
    let Some(pipe) = PIPE.with_borrow(Clone::clone) else { return future.await };
    let mut future = std::pin::pin!(future);
    std::future::poll_fn(|context| {
        let waker = PipeWaker { pipe: pipe.clone(), task: context.waker().clone() };
        let waker = Waker::from(Arc::new(waker));
        future.as_mut().poll(&mut Context::from_waker(&waker))
    })
    .await
}

#[cfg(test)]
mod tests {
    use futures::channel::oneshot;

    use super::*;

    #[test]
    fn everybody_is_woken() {
        let (pipe, reader) = WakePipe::new().unwrap();
        let here = pipe.clone();
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_io()
            .on_thread_start(move || here.assign_thread())
            .build()
            .unwrap();
        pipe.serve(reader, runtime.handle()).unwrap();
        for _ in 0..1000 {
            let (tell, receiver): (Vec<_>, Vec<_>) =
                (0..20).map(|_| oneshot::channel::<u32>()).unzip();
            let waiting: Vec<_> = receiver
                .into_iter()
                .map(|receiver| runtime.spawn(woken_by_pipe(receiver)))
                .collect();
            for (number, tell) in (0..).zip(tell) {
                tell.send(number).unwrap();
            }
            for (number, waiting) in (0..).zip(waiting) {
                assert_eq!(runtime.block_on(waiting).unwrap(), Ok(number));
            }
        }
    }
}
