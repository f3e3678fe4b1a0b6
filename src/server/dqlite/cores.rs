//! Moves a server thread off the CPU core of a client that runs on the same machine. Linux often
//! wakes the receiver of a message on the sender's core. If both threads then poll their sockets in
//! a loop, they take turns on that core while another core is idle.
//!
//! *Invariant*: no thread stays bound to a core, or runs on a core that the operator has excluded.

#[cfg(target_os = "linux")]
pub(crate) use linux::avoid_senders_core;

#[cfg(not(target_os = "linux"))]
pub(crate) fn avoid_senders_core(_stream: &dyn std::any::Any) {}

#[cfg(target_os = "linux")]
mod linux {
    use std::any::Any;
    use std::cell::Cell;
    use std::time::{Duration, Instant};

    use rustix::net::sockopt::socket_incoming_cpu;
    use rustix::thread::{sched_getaffinity, sched_getcpu, sched_setaffinity};
    use tokio::net::TcpStream;

    /// Shortest time between two moves of a thread. Linux may wake the client on the thread's new
    /// core. Without this limit, the thread could then move after every request.
    const STAY_MIN: Duration = Duration::from_millis(1);

    thread_local! {
        static MOVED_AT: Cell<Option<Instant>> = const { Cell::new(None) };
    }

    /// Moves this thread to another core if the last packet of `stream` arrived on this core.
    pub(crate) fn avoid_senders_core(stream: &dyn Any) {
        let Some(socket) = stream.downcast_ref::<TcpStream>() else { return };
        let core = sched_getcpu();
        if socket_incoming_cpu(socket).is_ok_and(|sender| sender as usize == core)
            && MOVED_AT.get().is_none_or(|at| at.elapsed() >= STAY_MIN)
        {
            // If the move fails, the thread is only slower.
            let _ = leave(core);
            MOVED_AT.set(Some(Instant::now()));
        }
    }

    /// Removes `core` from this thread's allowed cores for a moment, so Linux moves the thread.
    fn leave(core: usize) -> rustix::io::Result<()> {
        let allowed = sched_getaffinity(None)?;
        let mut others = allowed;
        others.unset(core);
        sched_setaffinity(None, &others)?;
        sched_setaffinity(None, &allowed)
    }

    #[test]
    fn a_thread_keeps_the_cores_that_it_may_use() {
        let mut only_this = rustix::thread::CpuSet::new();
        only_this.set(sched_getcpu());
        for allowed in [only_this, sched_getaffinity(None).unwrap()] {
            sched_setaffinity(None, &allowed).unwrap();
            assert_eq!(leave(sched_getcpu()).is_ok(), allowed.count() > 1);
            assert_eq!(sched_getaffinity(None).unwrap(), allowed);
        }
    }
}
