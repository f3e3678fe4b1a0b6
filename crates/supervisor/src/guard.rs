//! The last line of defence: compares all pages of one snapshot with what was captured up to that
//! snapshot. It finds any change of the file that has bypassed the WAL.
//!
//! *Invariant*: output does not wait while the pages are read.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Error, Result};

use crate::ProgramStopped;
use crate::barrier::Barrier;

const PAUSE_MIN: Duration = Duration::from_secs(30);

/// A pause lasts this many times as long as the comparison, which keeps the WAL from restarting.
const PAUSE_FACTOR: u32 = 200;

/// Fails if a file differs.
pub(crate) async fn compare(barrier: &Arc<Barrier>) -> Result<()> {
    for (index, file) in barrier.files.iter().enumerate() {
        let shared = barrier.clone();
        let compared =
            tokio::task::spawn_blocking(move || shared.files[index].verify_pages()).await?;
        compared.map_err(|error| ProgramStopped(format!("{}: {error:#}", file.label())))?;
    }
    Ok(())
}

/// Compares periodically, until that fails.
pub(crate) async fn watch(barrier: &Arc<Barrier>) -> Error {
    let mut pause = PAUSE_MIN;
    loop {
        tokio::time::sleep(pause).await;
        let began = Instant::now();
        if let Err(error) = compare(barrier).await {
            return error;
        }
        pause = PAUSE_MIN.max(began.elapsed() * PAUSE_FACTOR);
    }
}
