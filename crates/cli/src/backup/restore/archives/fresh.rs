//! Retries the survey of a destination that a running cluster still writes, as in a restore drill.
//! Its manifest and a new database's files arrive at different times, so a survey can see only one.
//!
//! *Invariant*: what the first survey has found missing either arrives, or fails the restore.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use tokio::time::Instant;

use quire_base::millis;

use super::super::diagnostics::{Diagnostic, DiagnosticKind};
use super::super::source::RestoreSource;

/// A change of this age may still be on its way to the destination.
const AGE_MAX: Duration = Duration::from_secs(60);

const WAIT_MAX: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(500);

/// True if `time_ms` is within [`AGE_MAX`]. A wrong clock only adds or skips a wait.
pub(super) fn is_fresh(time_ms: u64) -> bool {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    millis(now).saturating_sub(time_ms) < millis(AGE_MAX)
}

/// Repeats `survey` until the files that its first call expected have arrived.
pub(super) async fn await_files(
    survey: impl AsyncFn() -> Result<RestoreSource>,
) -> Result<RestoreSource> {
    let awaited = |source: &RestoreSource| {
        BTreeSet::from_iter(source.unsaved.iter().filter(|it| it.is_awaited).map(|it| it.id))
    };
    let mut source = survey().await?;
    let first = awaited(&source);
    let deadline = Instant::now() + WAIT_MAX;
    while !awaited(&source).is_disjoint(&first) && Instant::now() < deadline {
        tokio::time::sleep(PAUSE).await;
        source = survey().await?;
    }

    for later in source.unsaved.iter_mut().filter(|it| it.is_awaited && !first.contains(&it.id)) {
        let text = "it is not restored, because it was made or dropped during this restore";
        later.diagnostic =
            Diagnostic::about(&later.diagnostic.about, DiagnosticKind::NothingToRestore, text);
    }
    Ok(source)
}
