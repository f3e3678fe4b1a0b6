//! The seccomp filter that pauses a program's output, and the calls that resume it. See
//! `seccomp_unotify(2)`.
//!
//! *Invariant*: a paused call has had no effect. Once its listener is closed, it fails with
//! `ENOSYS`.

#![allow(unsafe_code, reason = "no library that needs no C compiler wraps user notification")]

use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::Arc;

use nix::sys::signal::SigSet;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::process::{Signal, set_parent_process_death_signal};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};

/// The calls that send bytes, whatever their descriptor is.
const OUTPUT: [libc::c_long; 12] = [
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_pwritev2,
    libc::SYS_sendto,
    libc::SYS_sendmsg,
    libc::SYS_sendmmsg,
    libc::SYS_sendfile,
    libc::SYS_splice,
    libc::SYS_vmsplice,
    libc::SYS_tee,
    libc::SYS_io_submit,
    libc::SYS_shutdown,
];

/// With this listener flag, the program and the supervisor wake each other on the same CPU (6.6+).
const SYNC_WAKE_UP: libc::c_ulong = 1;

/// Receives the paused calls of one filter.
pub(crate) struct SeccompListener(pub OwnedFd);

/// A paused call.
pub(crate) struct PausedCall {
    listener: Arc<SeccompListener>,
    id: u64,
    /// True for `ftruncate`, and false for output.
    pub is_truncation: bool,
}

fn compile(calls: &[libc::c_long], action: SeccompAction) -> io::Result<BpfProgram> {
    let rules = calls.iter().map(|call| (*call, Vec::new())).collect();
    let machine = std::env::consts::ARCH.try_into().map_err(io::Error::other)?;
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, action, machine);
    filter.and_then(BpfProgram::try_from).map_err(io::Error::other)
}

/// Puts the calling thread under the filter for good, and with it each process that it starts.
pub(crate) fn install_filter() -> io::Result<SeccompListener> {
    // A signal handler writes to a pipe, which the filter would pause. So it must run elsewhere.
    SigSet::all().thread_block()?;

    // io_uring would send without a system call to pause. Programs fall back to the usual calls.
    let no_rings = compile(&[libc::SYS_io_uring_setup], SeccompAction::Errno(libc::ENOSYS as u32))?;
    seccompiler::apply_filter(&no_rings).map_err(io::Error::other)?;

    // seccompiler has no action for user notification. So the filter is compiled with `Trace`,
    // which is then replaced.
    let paused = [&OUTPUT[..], &[libc::SYS_ftruncate]].concat();
    let mut filter = compile(&paused, SeccompAction::Trace(0))?;
    for step in filter.iter_mut().filter(|step| step.k == libc::SECCOMP_RET_TRACE) {
        step.k = libc::SECCOMP_RET_USER_NOTIF;
    }

    let len = filter.len().try_into().map_err(io::Error::other)?;
    let program = libc::sock_fprog { len, filter: filter.as_mut_ptr().cast() };
    let install = |flags: libc::c_ulong| {
        let flags = flags | libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
        // SAFETY: `program` points to `len` steps in the kernel's layout, which the kernel copies.
        match unsafe {
            libc::syscall(libc::SYS_seccomp, libc::SECCOMP_SET_MODE_FILTER, flags, &program)
        } {
            -1 => Err(io::Error::last_os_error()),
            // SAFETY: the kernel has just made this descriptor, and nothing else owns it.
            descriptor => Ok(unsafe { OwnedFd::from_raw_fd(descriptor as RawFd) }),
        }
    };
    // Before Linux 5.19, any signal can interrupt a paused call.
    let listener = install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| install(0))?;

    // SAFETY: this request takes a number, and no memory. An older kernel refuses it, and is
    // slower.
    unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS, SYNC_WAKE_UP) };
    Ok(SeccompListener(listener))
}

impl SeccompListener {
    /// Waits for the next paused call. Returns `None` when no process has the filter any more.
    pub(crate) fn receive(self: &Arc<SeccompListener>) -> io::Result<Option<PausedCall>> {
        loop {
            let mut ready = [PollFd::new(&self.0, PollFlags::IN)];
            rustix::io::retry_on_intr(|| poll(&mut ready, None))?;
            if !ready[0].revents().contains(PollFlags::IN) {
                return Ok(None);
            }

            // SAFETY: the structure has only numbers, and the kernel wants them all 0.
            let mut call: libc::seccomp_notif = unsafe { std::mem::zeroed() };
            // SAFETY: the request fills one such structure.
            if unsafe { libc::ioctl(self.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &mut call) }
                == 0
            {
                let is_truncation = libc::c_long::from(call.data.nr) == libc::SYS_ftruncate;
                return Ok(Some(PausedCall { listener: self.clone(), id: call.id, is_truncation }));
            }
            let error = io::Error::last_os_error();
            // With `ENOENT`, a signal has ended the call.
            if !matches!(error.raw_os_error(), Some(libc::ENOENT | libc::EINTR)) {
                return Err(error);
            }
        }
    }
}

impl PausedCall {
    pub(crate) fn resume(self) {
        let flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32;
        let mut answer = libc::seccomp_notif_resp { id: self.id, val: 0, error: 0, flags };
        // SAFETY: the request reads one such structure. It fails if a signal has ended the call.
        unsafe {
            libc::ioctl(self.listener.0.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &mut answer)
        };
    }
}

/// Unblocks all signals for the command, even if the thread that starts it has blocked them. The
/// kernel kills the command when that thread ends.
pub(crate) fn tie_to_this_thread(command: &mut Command) -> &mut Command {
    let tie = || {
        SigSet::empty().thread_set_mask()?;
        Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
    };
    // SAFETY: between `fork` and `exec`, this makes two system calls, and takes no lock or memory.
    unsafe { command.pre_exec(tie) }
}
