//! Helpers for all commands: the error type, printing, progress bars, Ctrl-C, and the Tokio
//! runtime.

use std::io::Write;
use std::sync::OnceLock;

use anyhow::Result;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use indicatif::{ProgressBar, ProgressStyle};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::SignalKind;

use crate::output::escape::{self, one_line};
use quire_config::ConfigError;

#[derive(Debug)]
pub enum CommandError {
    /// The user must first fix the command line, the configuration or the machine: exit code 2.
    Usage(String),
    /// The operation failed: exit code 1.
    Operation(anyhow::Error),
}

impl From<anyhow::Error> for CommandError {
    fn from(error: anyhow::Error) -> CommandError {
        CommandError::Operation(error)
    }
}

impl From<ConfigError> for CommandError {
    fn from(error: ConfigError) -> CommandError {
        CommandError::Usage(error.to_string())
    }
}

/// Prints a line of results. A closed pipe (`quire ... | head -1`) is not an error.
pub fn say(line: impl std::fmt::Display) {
    let mut out = escape::stdout();
    let _ = out.write_all(format!("{line}\n").as_bytes());
    let _ = out.flush();
}

/// Prints an error or a warning as one line. A closed stderr is not an error.
pub fn note(line: impl std::fmt::Display) {
    let _ = writeln!(std::io::stderr(), "{}", one_line(&line.to_string()));
}

/// Returns `text` as one word of a command that the user can paste.
pub(crate) fn shell_word(text: &str) -> String {
    shlex::try_quote(text).unwrap_or(text.into()).into_owned()
}

/// Returns a count with its noun, as in `1 row` and `2 rows`.
pub(crate) fn plural(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Prints each item as one line of JSON.
pub fn say_json(lines: impl IntoIterator<Item: serde::Serialize>) -> Result<()> {
    for line in lines {
        say(one_line(&serde_json::to_string(&line)?));
    }
    Ok(())
}

/// Returns a progress bar for work on more than 1 MiB. Only a terminal shows the bar, until the bar
/// is dropped.
pub(crate) fn progress_bar(bytes: u64) -> ProgressBar {
    match ProgressStyle::with_template("{wide_bar} {bytes} of {total_bytes}, {eta} left {msg}") {
        Ok(style) if bytes > 1 << 20 => ProgressBar::new(bytes).with_style(style),
        _ => ProgressBar::hidden(),
    }
}

/// Runs `work` on a new runtime.
pub fn block_on<F: Future>(work: F) -> Result<F::Output, CommandError> {
    Ok(runtime()?.block_on(work.boxed_local()))
}

/// Like [`block_on`], but does not wait for threads that still block, for example after Ctrl-C.
pub(crate) fn block_on_detached<F: Future>(work: F) -> Result<F::Output, CommandError> {
    let runtime = runtime()?;
    let outcome = runtime.block_on(work.boxed_local());
    runtime.shutdown_background();
    Ok(outcome)
}

fn runtime() -> Result<Runtime, CommandError> {
    // Tokio panics if it cannot start a worker thread, as at a container's limit of processes.
    let mut builder = if can_start_threads(2) {
        Builder::new_multi_thread()
    } else {
        Builder::new_current_thread()
    };
    let built = builder.enable_all().build();
    built.map_err(|error| anyhow::anyhow!("cannot start threads: {error}").into())
}

/// True if `count` more threads can run at the same time.
fn can_start_threads(count: u8) -> bool {
    let start = || std::thread::Builder::new().spawn(move || can_start_threads(count - 1));
    count == 0 || start().is_ok_and(|thread| thread.join().unwrap_or(false))
}

/// The error of a step that Ctrl-C or SIGTERM has ended, with "interrupted" or "terminated".
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct InterruptedError(&'static str);

/// Resolves at the first Ctrl-C or SIGTERM, to "interrupted" or "terminated".
type Interruption = Shared<BoxFuture<'static, &'static str>>;

/// Set by [`latch_interruption`].
static LATCHED: OnceLock<Interruption> = OnceLock::new();

pub(crate) fn next_interruption() -> Result<Interruption> {
    let mut terminate = crate::signals::listen(SignalKind::terminate())?;
    let mut interrupt = crate::signals::listen(SignalKind::interrupt())?;
    let first = async move {
        tokio::select! {
            _ = terminate.recv() => "terminated",
            _ = interrupt.recv() => "interrupted",
        }
    };
    Ok(first.boxed().shared())
}

/// From now on, a signal also ends each later [`unless_interrupted`]. Otherwise a command would
/// miss a signal between two such steps, or in a step whose error it ignores.
///
/// No signal kills the process any longer, so each change and each long wait must be such a step.
pub(crate) fn latch_interruption() -> Result<()> {
    let _ = LATCHED.set(next_interruption()?);
    Ok(())
}

/// Runs `work`. Ctrl-C and SIGTERM end it with an error, so that the caller can clean up.
pub async fn unless_interrupted<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let interruption = LATCHED.get().cloned().map_or_else(next_interruption, Ok)?;
    tokio::select! {
        biased;
        word = interruption => Err(InterruptedError(word).into()),
        done = work => done,
    }
}
