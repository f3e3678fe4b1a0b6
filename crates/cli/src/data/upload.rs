//! Sends the pages of a database to the cluster, for `quire import` and `quire restore`.
//!
//! *Invariant*: an error says that nothing was changed, or that the outcome is unknown.

use anyhow::Result;
use bytes::Bytes;

use quire_client::{Client, DriverError, ImportTarget};

use super::database::{explain, warn_of_failing_archive};
use crate::events::restored;
use crate::process::{InterruptedError, note, progress_bar, unless_interrupted};

/// The error of a step that has had no effect.
#[derive(Debug, thiserror::Error)]
#[error("{0:#}{UNCHANGED}")]
pub(crate) struct UnchangedError(pub anyhow::Error);

/// The error of an upload that may have had its effect.
#[derive(Debug, thiserror::Error)]
#[error("it is unknown if {name} was imported ({cause:#}): see `quire database list`{advice}")]
pub(crate) struct UnknownOutcome {
    name: String,
    pub cause: anyhow::Error,
    pub advice: String,
}

/// Returns the cause of `error`, without the suffix "nothing was changed".
pub(crate) fn cause_of(error: &anyhow::Error) -> &anyhow::Error {
    error.downcast_ref().map_or(error, |UnchangedError(cause)| cause)
}

/// True if a signal has ended the step that has failed with `error`.
pub(crate) fn is_interruption(error: &anyhow::Error) -> bool {
    let unknown = error.downcast_ref().map(|it: &UnknownOutcome| &it.cause);
    unknown.unwrap_or(cause_of(error)).is::<InterruptedError>()
}

/// How the pages of a restore differ from those of an import.
pub struct RestoreUpload<'a> {
    /// The leader checks this digest, and only warns if the database fails its other checks.
    pub digest: u128,
    /// Suffix of the database's name in the requests. It names the original of the restore.
    pub name_suffix: &'a str,
    /// False if the caller shows the progress.
    pub shows_progress: bool,
}

/// Imports the pages that `next` returns, and shows the progress. Returns the number of bytes.
pub async fn upload(
    client: &Client,
    mut target: ImportTarget,
    restored: Option<RestoreUpload<'_>>,
    mut next: impl AsyncFnMut() -> Result<Option<Bytes>>,
) -> Result<u64> {
    let name = target.name.to_string();
    let bytes = u64::from(target.pages) * u64::from(target.page_size);
    let replaces = target.replace;
    let digest = restored.as_ref().map(|it| it.digest);
    let shows_progress = restored.as_ref().is_none_or(|it| it.shows_progress);
    if let Some(restored) = restored {
        target.name = format!("{name}{}", restored.name_suffix).into();
    }

    let mut import =
        unless_interrupted(async { client.import(target).await.map_err(explain) }).await?;
    let mut is_finishing = false;
    let sent = unless_interrupted(async {
        let progress = progress_bar(if shows_progress { bytes } else { 0 });
        while let Some(pages) = next().await? {
            let bytes = pages.len() as u64;
            import.send(pages).await?;
            progress.inc(bytes);
        }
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
                warn_of_failing_archive(client, &name).await;
            }
            if replaces || digest.is_some() {
                restored::print_positions(client, &name).await;
            }
            return Ok(bytes);
        }
        Err(error) => error,
    };

    let is_refused = matches!(error.downcast_ref(), Some(DriverError::Sqlite { .. }));
    // If this fails, the leader removes the import after `timeouts.import`.
    let _ = tokio::time::timeout(CANCEL_MAX, import.cancel()).await;

    // Without a refusal, the last request may have taken effect although it has failed here.
    if is_finishing && !is_refused {
        return Err(UnknownOutcome { name, cause: error, advice: String::new() }.into());
    }
    Err(UnchangedError(error).into())
}

/// End of the error of an upload that had no effect.
pub(crate) const UNCHANGED: &str = "; nothing was changed";

/// Time limit for removing a failed import.
const CANCEL_MAX: std::time::Duration = std::time::Duration::from_secs(5);
