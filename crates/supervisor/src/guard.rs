//! The guard against what nobody has thought of: compares all pages of one snapshot with what was
//! captured up to that snapshot. It finds each byte that has reached the file without its WAL.
//!
//! *Invariant*: output does not wait while the pages are read.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::Stopped;
use crate::barrier::Barrier;
use crate::sync::SyncedFile;

const PAUSE_MIN: Duration = Duration::from_secs(30);

/// A pause lasts this many times as long as the comparison, during which the WAL cannot begin again.
const PAUSE_FACTOR: u32 = 200;

/// Returns the index of the first file that differs.
pub(crate) async fn compare(barrier: &Arc<Barrier>) -> Result<Option<usize>> {
    for index in 0..barrier.files.len() {
        let shared = barrier.clone();
        let compared = tokio::task::spawn_blocking(move || differs(&shared.files[index])).await?;
        let stop = |error| Stopped(format!("{}: {error:#}", barrier.files[index].label()));
        if compared.map_err(stop)? {
            return Ok(Some(index));
        }
    }
    Ok(None)
}

fn differs(synced: &SyncedFile) -> Result<bool> {
    let mut capture = synced.capture.lock();
    let (snapshot, captured) = (capture.advance_to_snapshot(&synced.file)?, capture.digest());
    drop(capture);
    Ok(snapshot.digest()? != captured)
}

/// Compares now and then, until a file differs.
pub(crate) async fn watch(barrier: &Arc<Barrier>) -> Result<usize> {
    let mut pause = PAUSE_MIN;
    loop {
        tokio::time::sleep(pause).await;
        let began = Instant::now();
        if let Some(index) = compare(barrier).await? {
            return Ok(index);
        }
        pause = PAUSE_MIN.max(began.elapsed() * PAUSE_FACTOR);
    }
}
