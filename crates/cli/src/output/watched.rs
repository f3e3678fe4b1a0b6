//! Standard output that remembers a failed write.
//!
//! A command goes on after such a write, because it should not stop in the middle of a change. But
//! it must not exit with 0: its output may have been the only copy of a new token.

use std::io::{self, ErrorKind, Write};
use std::sync::OnceLock;

use anyhow::{Result, bail};

static FIRST_ERROR: OnceLock<String> = OnceLock::new();

pub(super) struct WatchedStdout;

impl Write for WatchedStdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        io::stdout().write(bytes).inspect_err(remember)
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stdout().flush().inspect_err(remember)
    }
}

fn remember(error: &io::Error) {
    // A closed pipe, as with `head`, loses nothing wanted, and an interrupted write is retried.
    if !matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::Interrupted) {
        FIRST_ERROR.get_or_init(|| error.to_string());
    }
}

/// Fails if some output of this process was lost.
pub fn check_written() -> Result<()> {
    // The flush remembers its own error.
    let _ = WatchedStdout.flush();
    if let Some(error) = FIRST_ERROR.get() {
        bail!("the command has done its work, but cannot write its output: {error}");
    }
    Ok(())
}
