//! `-` in place of a file. The container image has no `tar` for `kubectl cp`, so files leave and
//! enter a container through standard output and input.
//!
//! *Invariant*: a command fails unless its reader has taken the whole file.

use std::fs::File;
use std::io::{self, IsTerminal as _, Write as _};

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

use crate::scratch;

pub(crate) const NAME: &str = "-";

/// A temporary file, so that piped bytes get the same checks as any other file.
pub(crate) struct PipeSpool {
    pub path: String,
    _directory: TempDir,
}

impl PipeSpool {
    fn new(name: &str) -> Result<PipeSpool> {
        let directory = scratch::new_directory()?;
        let path = directory.path().join(name).display().to_string();
        Ok(PipeSpool { path, _directory: directory })
    }

    /// Returns a spool at whose `path` the caller writes a file, and which it then sends.
    pub(crate) fn for_output() -> Result<PipeSpool> {
        ensure!(
            !io::stdout().is_terminal(),
            "a terminal would damage the file: redirect the output, and use `exec` without -t"
        );
        PipeSpool::new("standard-output")
    }

    pub(crate) async fn send(&self) -> Result<()> {
        let mut file = File::open(&self.path)?;
        let copy =
            move || io::copy(&mut file, &mut io::stdout()).and_then(|_| io::stdout().flush());
        on_own_thread(copy).await.context("cannot write to standard output")
    }

    /// Stores standard input, if `named` stands for it.
    pub(crate) async fn of_input(named: &str) -> Result<Option<PipeSpool>> {
        if named != NAME {
            return Ok(None);
        }
        let spool = PipeSpool::new("standard-input")?;
        let mut file = File::create(&spool.path)?;
        let copy = move || io::copy(&mut io::stdin(), &mut file).map(drop);
        on_own_thread(copy).await.with_context(|| spool.path.clone())?;
        Ok(Some(spool))
    }
}

/// Uses a detached thread: a pipe can block forever, and Tokio would wait for it after Ctrl-C.
async fn on_own_thread(copy: impl FnOnce() -> io::Result<()> + Send + 'static) -> Result<()> {
    let (sender, done) = tokio::sync::oneshot::channel();
    std::thread::Builder::new().spawn(move || sender.send(copy()))?;
    Ok(done.await??)
}
