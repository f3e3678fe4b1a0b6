//! Starts a command under the filter, passes signals on to it, and ends all its descendants.
//!
//! *Invariant*: orphans become children of this process. So when it has no child, nothing that it
//! has started still runs.

use std::ffi::OsString;
use std::io;
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::stream::{self, BoxStream, SelectAll, StreamExt as _};
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpgrp, getpid, kill_process};
use tokio::signal::unix::{self, SignalKind};

use crate::kernel::{self, SeccompListener};

const FORWARDED: [Signal; 6] =
    [Signal::TERM, Signal::INT, Signal::QUIT, Signal::HUP, Signal::USR1, Signal::USR2];

type FilteredJob = Box<dyn FnOnce() + Send>;

/// The one thread of this process that is under the filter. Its own output would be paused, so it
/// only uses channels that need no `write` to wake their receiver.
pub(crate) struct FilteredThread(mpsc::Sender<FilteredJob>);

impl FilteredThread {
    pub(crate) fn start() -> Result<(FilteredThread, SeccompListener)> {
        let (jobs, queue) = mpsc::channel::<FilteredJob>();
        let (reply, installed) = mpsc::channel();
        std::thread::Builder::new().name("quire-filtered".into()).spawn(move || {
            if reply.send(kernel::install_filter()).is_ok() {
                queue.into_iter().for_each(|job| job());
            }
        })?;
        let listener = installed.recv()?.context(
            "the kernel refuses the filter that holds the program's output. It needs seccomp with \
             user notification, as in Linux 5.8, and cannot run under another `quire run`",
        )?;
        Ok((FilteredThread(jobs), listener))
    }

    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T> {
        let (reply, done) = mpsc::channel();
        // If the thread has ended, the answer's channel says so.
        let _ = self.0.send(Box::new(move || drop(reply.send(job()))));
        Ok(tokio::task::spawn_blocking(move || done.recv()).await??)
    }

    pub(crate) async fn spawn(&self, argv: &[OsString]) -> Result<Child> {
        let argv = argv.to_vec();
        self.run(move || Child::spawn(&argv)).await?
    }
}

/// Receives the signals that a supervisor forwards, and `SIGCHLD`.
pub struct SignalForwarder {
    forwarded: SelectAll<BoxStream<'static, Signal>>,
    children: unix::Signal,
}

impl SignalForwarder {
    pub fn new(listen: fn(SignalKind) -> io::Result<unix::Signal>) -> io::Result<SignalForwarder> {
        let mut forwarded = SelectAll::new();
        for signal in FORWARDED {
            let mut listener = listen(SignalKind::from_raw(signal.as_raw()))?;
            let arrivals = stream::poll_fn(move |context| listener.poll_recv(context));
            forwarded.push(arrivals.map(move |()| signal).boxed());
        }
        Ok(SignalForwarder { forwarded, children: listen(SignalKind::child())? })
    }

    /// Waits for a signal that asks to end, while no program runs.
    pub(crate) async fn wait_for_termination(&mut self) {
        while let Some(signal) = self.forwarded.next().await {
            if [Signal::TERM, Signal::INT, Signal::QUIT, Signal::HUP].contains(&signal) {
                return;
            }
        }
    }
}

pub(crate) struct Child(Pid);

impl Child {
    /// Starts a command. It has the filter if the calling thread has, and ends with that thread.
    pub(crate) fn spawn(argv: &[OsString]) -> Result<Child> {
        rustix::process::set_child_subreaper(Some(getpid()))?;
        let (program, arguments) = argv.split_first().context("no program is named")?;
        let started = kernel::tie_to_this_thread(Command::new(program).args(arguments)).spawn();
        let child = started.with_context(|| format!("cannot start {}", program.display()))?;
        Ok(Child(Pid::from_child(&child)))
    }

    /// Passes signals on until the command ends. Returns its exit code, as a shell would.
    pub(crate) async fn wait(&self, signals: &mut SignalForwarder) -> Result<u8> {
        loop {
            while let Some((pid, status)) = rustix::process::wait(WaitOptions::NOHANG)? {
                if pid == self.0 {
                    return Ok(exit_code(status));
                }
            }
            tokio::select! {
                biased;
                _ = signals.children.recv() => {}
                Some(signal) = signals.forwarded.next() => {
                    if !is_from_terminal(signal) {
                        self.signal(signal);
                    }
                }
            }
        }
    }

    /// Asks the command to end, and kills it after `grace`.
    pub(crate) async fn end(&self, signals: &mut SignalForwarder, grace: Duration) -> Result<u8> {
        self.signal(Signal::TERM);
        if let Ok(code) = tokio::time::timeout(grace, self.wait(signals)).await {
            return code;
        }
        self.signal(Signal::KILL);
        self.wait(signals).await
    }

    fn signal(&self, signal: Signal) {
        // A command that has just ended needs no signal.
        let _ = kill_process(self.0, signal);
    }
}

fn exit_code(status: WaitStatus) -> u8 {
    let by_signal = || status.terminating_signal().map(|signal| 128 + signal);
    status.exit_status().or_else(by_signal).and_then(|code| code.try_into().ok()).unwrap_or(1)
}

/// A terminal sends Ctrl-C to the command too. Forwarded, it would count as a second Ctrl-C.
fn is_from_terminal(signal: Signal) -> bool {
    let is_in_foreground = || rustix::termios::tcgetpgrp(io::stdin()) == Ok(getpgrp());
    [Signal::INT, Signal::QUIT].contains(&signal) && is_in_foreground()
}

/// Kills the children of this process, and then the orphans that they leave, until none is left.
pub(crate) fn kill_descendants() -> Result<()> {
    loop {
        let children = children()?;
        if children.is_empty() {
            return Ok(());
        }
        for child in &children {
            kill_process(*child, Signal::KILL)?;
        }
        for child in children {
            rustix::io::retry_on_intr(|| {
                rustix::process::waitpid(Some(child), WaitOptions::empty())
            })?;
        }
    }
}

fn children() -> Result<Vec<Pid>> {
    let all = processes().context("/proc")?.into_iter();
    Ok(all.filter(|(_, parent)| *parent == getpid()).map(|(pid, _)| pid).collect())
}

pub(crate) fn descendants() -> Vec<Pid> {
    let mut rest = processes().unwrap_or_default();
    let mut found = vec![getpid()];
    while let Some(at) = rest.iter().position(|(_, parent)| found.contains(parent)) {
        found.push(rest.swap_remove(at).0);
    }
    found.split_off(1)
}

/// Returns each process with its parent.
fn processes() -> io::Result<Vec<(Pid, Pid)>> {
    let pid = |digits: &str| Pid::from_raw(digits.trim().parse().ok()?);
    let process = |entry: std::fs::DirEntry| {
        let own = pid(entry.file_name().to_str()?)?;
        let status = std::fs::read(entry.path().join("status")).ok()?;
        let status = String::from_utf8_lossy(&status);
        Some((own, pid(status.lines().find_map(|line| line.strip_prefix("PPid:"))?)?))
    };
    Ok(std::fs::read_dir("/proc")?.flatten().filter_map(process).collect())
}
