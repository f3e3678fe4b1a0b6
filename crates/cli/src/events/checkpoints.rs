//! `quire events checkpoints`: lists how far each event consumer has read, and its lag.

use std::sync::Arc;

use anyhow::Result;

use crate::output::table::{Output, OutputMode};
use quire_client::Value;
use quire_events::db::Database;
use quire_events::http::lags;

/// Returns the checkpoints whose names begin with `prefix`.
pub(super) async fn all_checkpoints(
    db: Arc<dyn Database>,
    prefix: &str,
) -> Result<Vec<lags::CheckpointLag>> {
    let mut all = Vec::new();
    let mut next = Some(lags::Cursor::after(prefix));
    while let Some(from) = next {
        let page = lags::list(db.clone(), from, lags::PAGE_MAX).await?;
        for checkpoint in page.checkpoints {
            if !checkpoint.name.starts_with(prefix) {
                return Ok(all);
            }
            all.push(checkpoint);
        }
        next = page.next;
    }
    Ok(all)
}

pub(super) async fn list(db: Arc<dyn Database>, mode: OutputMode) -> Result<()> {
    let mut rows: Vec<Vec<Value>> = Vec::new();
    for checkpoint in all_checkpoints(db, "").await? {
        let status: &str = checkpoint.status.into();
        rows.push(vec![
            checkpoint.name.into(),
            checkpoint.part.into(),
            checkpoint.log.into(),
            checkpoint.position.into(),
            checkpoint.head.into(),
            checkpoint.lag.into(),
            status.into(),
        ]);
    }
    Output::stdout(mode).table(&["name", "part", "log", "position", "head", "lag", "status"], &rows)
}
