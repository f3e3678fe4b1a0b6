//! Sends the pages of a database to the cluster, for `quire import` and `quire restore`.
//!
//! *Invariant*: an error says that nothing was changed, or that the outcome is unknown.

use anyhow::{Result, anyhow, bail};
use bytes::Bytes;

use quire_client::{Client, DriverError, Import, ImportTarget};

use super::database::{explain, warn_of_failing_archive};
use crate::events::restored;
use crate::process::{note, progress_bar, unless_interrupted};

/// Imports the pages that `next` returns, and shows the progress. Returns the number of bytes.
/// A restore has a `digest`. It only warns if the database fails its check.
pub async fn upload(
    client: &Client,
    target: ImportTarget,
    digest: Option<u128>,
    next: impl AsyncFnMut() -> Result<Option<Bytes>>,
) -> Result<u64> {
    let (name, bytes) =
        (target.name.clone(), u64::from(target.pages) * u64::from(target.page_size));
    let replaces = target.replace;
    let mut import =
        unless_interrupted(async { client.import(target).await.map_err(explain) }).await?;
    let mut is_finishing = false;
    let sent = unless_interrupted(async {
        let progress = send(&mut import, bytes, next).await?;
        progress.set_message("checking");
        is_finishing = true;
        match digest {
            Some(_) => Ok(import.finish_leniently(digest).await?),
            None => Ok(import.finish(None).await.map(|()| None)?),
        }
    });
    let error = match sent.await {
        Ok(finding) => {
            finding.inspect(|it| {
                note(format_args!("warning: {name} is back as it was, with a fault: {it}"))
            });
            if replaces {
                warn_of_failing_archive(client, &name.to_string()).await;
            }
            if replaces || digest.is_some() {
                restored::note_positions(client, &name.to_string()).await;
            }
            return Ok(bytes);
        }
        Err(error) => error,
    };
    let is_refused = matches!(error.downcast_ref(), Some(DriverError::Sqlite { .. }));
    // If this fails, the leader removes the import after `timeouts.import`.
    let _ = tokio::time::timeout(CANCEL_MAX, import.cancel()).await;
    if is_finishing && !is_refused {
        bail!("{UNKNOWN} {name} was imported ({error:#}): see `quire database list`");
    }
    Err(anyhow!("{error:#}{UNCHANGED}"))
}

/// End of the error of an upload that had no effect.
pub const UNCHANGED: &str = "; nothing was changed";

/// Start of the error of an upload that may have had its effect.
pub(crate) const UNKNOWN: &str = "it is unknown if";

/// Time limit for removing a failed import.
const CANCEL_MAX: std::time::Duration = std::time::Duration::from_secs(5);

async fn send(
    import: &mut Import,
    bytes: u64,
    mut next: impl AsyncFnMut() -> Result<Option<Bytes>>,
) -> Result<indicatif::ProgressBar> {
    let progress = progress_bar(bytes);
    while let Some(pages) = next().await? {
        let bytes = pages.len() as u64;
        import.send(pages).await?;
        progress.inc(bytes);
    }
    Ok(progress)
}
