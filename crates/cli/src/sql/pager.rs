//! Output of the interactive shell. Text that is longer than the terminal goes to `$PAGER`.
//!
//! *Invariant*: text is buffered only until it fills one screen. The shell calls `flush` after each
//! input of the user. `flush` prints the buffered text, or waits until the user leaves the pager.

use std::io::{self, Write};
use std::process::{Child, Command, Stdio};

/// Error of a write after the user has left the pager.
pub(crate) const CLOSED: io::ErrorKind = io::ErrorKind::ConnectionAborted;

const DEFAULT_PAGER: &str = "if command -v less >/dev/null; then less -FSX; else cat; fi";

#[derive(Default)]
pub(crate) struct Pager {
    held: Vec<u8>,
    lines: usize,
    child: Option<Child>,
}

impl Write for Pager {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(input) = self.child.as_mut().and_then(|child| child.stdin.as_mut()) {
            return input.write(bytes).map_err(|_| CLOSED.into());
        }
        let screen = rustix::termios::tcgetwinsize(io::stdout()).map_or(0, |size| size.ws_row);
        if screen == 0 {
            return io::stdout().write(bytes);
        }
        self.held.extend_from_slice(bytes);
        self.lines += bytes.iter().filter(|byte| **byte == b'\n').count();
        if self.lines >= usize::from(screen) {
            let pager = std::env::var("PAGER").ok().filter(|pager| !pager.is_empty());
            let pager = pager.as_deref().unwrap_or(DEFAULT_PAGER);
            self.child =
                Some(Command::new("sh").args(["-c", pager]).stdin(Stdio::piped()).spawn()?);
            let held = std::mem::take(&mut self.held);
            self.write_all(&held)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let Pager { held, child, .. } = std::mem::take(self);
        if let Some(mut child) = child {
            child.wait()?;
        }
        io::stdout().write_all(&held)?;
        io::stdout().flush()
    }
}
