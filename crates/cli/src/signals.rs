//! Makes Ctrl-C and SIGTERM end a command that is the first process of a container. The kernel
//! gives that process no default action for a signal.
//!
//! *Invariant*: a command that listens for a signal decides itself how to end, as any process does.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// One bit for each signal that the command has listened for.
static HANDLED: AtomicU64 = AtomicU64::new(0);

/// Catches a signal from now on.
pub(crate) fn listen(kind: SignalKind) -> io::Result<Signal> {
    let listener = signal(kind)?;
    HANDLED.fetch_or(1 << kind.as_raw_value(), Ordering::SeqCst);
    Ok(listener)
}

/// If this is process 1, exits at each signal that nothing listens for, with a shell's code for it.
pub fn add_default_actions() -> io::Result<()> {
    if std::process::id() != 1 {
        return Ok(());
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
        let mut listener = runtime.block_on(async { signal(kind) })?;
        runtime.spawn(async move {
            while listener.recv().await.is_some() {
                if HANDLED.load(Ordering::SeqCst) & 1 << kind.as_raw_value() == 0 {
                    std::process::exit(128 + kind.as_raw_value());
                }
            }
        });
    }
    std::thread::Builder::new().spawn(move || runtime.block_on(std::future::pending::<()>()))?;
    Ok(())
}
