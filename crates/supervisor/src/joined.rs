//! Commands that *join* a running supervisor, such as a worker or a console. Each has a seccomp
//! filter of its own, and hands its listener to the supervisor through a Unix socket. The socket
//! has an abstract name, because a socket among the program's files would break the program's own
//! backups.
//!
//! The supervisor answers with one byte. It shuts its side down to ask the command to end.
//!
//! *Invariant*: a joined command never takes the lease, and its exit code waits for a sync.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::AsFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rustix::net::{self, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags};
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Interest};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{sleep, timeout};

use crate::barrier::Barrier;
use crate::files::{self, SupervisedState};
use crate::kernel::SeccompListener;
use crate::process::{self, FilteredThread};
use crate::{PrintLine, ProgramStopped, SignalForwarder};

const ADMITTED: u8 = 0;
const REFUSED: u8 = 1;

const COMMANDS_MAX: u32 = 256;
const RETRY_EVERY: Duration = Duration::from_millis(200);

/// Time that a command has to end, after the program has ended.
const GRACE: Duration = Duration::from_secs(3);

fn address(socket: u64) -> String {
    format!("\0quire-run-{socket:016x}")
}

/// Anybody can reach an abstract socket. So the other side must be this user, root, or own the
/// file.
fn check_peer(stream: &UnixStream, file: &Path) -> io::Result<()> {
    let trusted = [rustix::process::geteuid().as_raw(), 0, file.metadata()?.uid()];
    let is_trusted = trusted.contains(&stream.peer_cred()?.uid());
    if is_trusted { Ok(()) } else { Err(io::ErrorKind::PermissionDenied.into()) }
}

/// The supervisor's side.
pub(crate) struct JoinedCommands {
    /// Each command has a permit.
    permits: Arc<Semaphore>,
    must_end: watch::Sender<bool>,
}

impl JoinedCommands {
    pub(crate) fn listen(socket: u64, barrier: &Arc<Barrier>) -> Result<JoinedCommands> {
        let permits = Arc::new(Semaphore::new(COMMANDS_MAX as usize));
        let must_end = watch::Sender::new(false);
        let socket =
            UnixListener::bind(address(socket)).context("the socket for joined commands")?;
        tokio::spawn(accept(socket, barrier.clone(), permits.clone(), must_end.subscribe()));
        Ok(JoinedCommands { permits, must_end })
    }

    /// Asks all commands to end, and waits a moment for that.
    pub(crate) async fn end(&self) {
        self.must_end.send_replace(true);
        // A command that keeps running can send no output after the end of the lease.
        let _ = timeout(2 * GRACE, self.permits.acquire_many(COMMANDS_MAX)).await;
    }
}

async fn accept(
    socket: UnixListener,
    barrier: Arc<Barrier>,
    permits: Arc<Semaphore>,
    must_end: watch::Receiver<bool>,
) {
    while !*must_end.borrow() {
        match (socket.accept().await, permits.clone().try_acquire_owned()) {
            (Ok((stream, _)), Ok(permit)) if !*must_end.borrow() => {
                // If this fails, the command finds its socket closed, and tries again.
                tokio::spawn(serve(stream, barrier.clone(), must_end.clone(), permit));
            }
            _ => sleep(RETRY_EVERY).await,
        }
    }
}

async fn serve(
    mut stream: UnixStream,
    barrier: Arc<Barrier>,
    mut must_end: watch::Receiver<bool>,
    _permit: OwnedSemaphorePermit,
) -> Result<()> {
    if !barrier.files.iter().any(|it| check_peer(&stream, it.file.path()).is_ok()) {
        return Ok(stream.write_u8(REFUSED).await?);
    }
    let receive = stream.async_io(Interest::READABLE, || receive_listener(&stream));
    let listener = timeout(GRACE, receive).await??;
    barrier.spawn("quire-joined", move |barrier| {
        // A descriptor that is no listener must not stop the program.
        let _ = barrier.handle_calls(listener);
        Ok(())
    })?;
    stream.write_u8(ADMITTED).await?;
    tokio::select! {
        biased;
        _ = stream.read_u8() => return Ok(()),
        () = async { _ = must_end.wait_for(|must| *must).await } => {}
    }
    stream.shutdown().await?;
    Ok(stream.read_u8().await.map(drop)?)
}

fn receive_listener(stream: &UnixStream) -> io::Result<SeccompListener> {
    let mut byte = [0];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    net::recvmsg(stream, &mut [IoSliceMut::new(&mut byte)], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let descriptor = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut descriptors) => descriptors.next(),
        _ => None,
    });
    descriptor.map(SeccompListener).ok_or(io::ErrorKind::InvalidData.into())
}

async fn send_listener(file: &Path, listener: &SeccompListener) -> io::Result<UnixStream> {
    let SupervisedState::Running { socket, .. } = SupervisedState::of(file)? else {
        return Err(io::ErrorKind::NotConnected.into());
    };
    let mut stream = UnixStream::connect(address(socket)).await?;
    check_peer(&stream, file)?;
    let send = || {
        let descriptors = [listener.0.as_fd()];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&descriptors));
        Ok(net::sendmsg(&stream, &[IoSlice::new(&[0])], &mut control, SendFlags::NOSIGNAL)?)
    };
    // A refusal closes the socket, so the send may fail. The answer read below gives the reason.
    let _ = stream.async_io(Interest::WRITABLE, send).await;
    match timeout(2 * GRACE, stream.read_u8()).await?? {
        ADMITTED => Ok(stream),
        _ => Err(io::ErrorKind::PermissionDenied.into()),
    }
}

async fn wait_for_supervisor(
    file: &Path,
    listener: &SeccompListener,
    print_line: PrintLine,
) -> Result<UnixStream> {
    let mut has_printed = false;
    loop {
        match send_listener(file, listener).await {
            Ok(stream) => return Ok(stream),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                return Err(error).context(format!("join as the owner of {}", file.display()));
            }
            Err(_) if std::mem::replace(&mut has_printed, true) => {}
            Err(_) => print_line(&format!("waiting: no program runs here with {}", file.display())),
        }
        sleep(RETRY_EVERY).await;
    }
}

/// Runs a command under the barrier of the supervisor of `file`. Returns its exit code.
pub async fn join(
    file: &Path,
    command: &[OsString],
    mut signals: SignalForwarder,
    print_line: PrintLine,
) -> Result<u8> {
    let file = files::resolve(file)?;
    let (filtered, listener) = FilteredThread::start()?;
    let mut supervisor = tokio::select! {
        biased;
        () = signals.wait_for_termination() => return Err(ProgramStopped("the command was not run".into()).into()),
        stream = wait_for_supervisor(&file, &listener, print_line) => stream?,
    };
    // Only the supervisor may hold the listener, so that all output fails once it has ended.
    drop(listener);

    let child = filtered.spawn(command).await?;
    let code = tokio::select! {
        biased;
        code = child.wait(&mut signals) => Some(code?),
        _ = supervisor.read_u8() => None,
    };
    if code.is_none() {
        child.end(&mut signals, GRACE).await?;
    }
    process::kill_descendants()?;

    // This dummy write is paused like any output, until the cluster has the command's commits.
    let nowhere = File::create("/dev/null")?;
    let is_synced = filtered.run(move || rustix::io::write(nowhere, &[0])).await?.is_ok();
    let why = match (code, is_synced) {
        (Some(code), true) => return Ok(code),
        (None, true) => "the program has ended, and with it this command",
        (_, false) => "the supervisor has ended, so the command's last commits may be missing",
    };
    Err(ProgramStopped(why.into()).into())
}
