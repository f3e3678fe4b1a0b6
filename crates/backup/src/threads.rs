//! Keeps work on files and compression off the threads of the runtime.

use std::io;

use quire_base::Executor;

/// Runs `work` on a thread that may block.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let done = Executor::Threads.blocking(work).await;
    done.unwrap_or_else(|| Err(io::Error::other("the program is stopping")))
}
