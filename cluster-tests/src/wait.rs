//! Waits for a condition.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// Timeout of [`wait_for`] and of most other waits. It is long because the machine may be busy.
pub const PATIENCE: Duration = Duration::from_secs(60);

const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// Repeats `condition` until it returns a value. Returns an error after [`PATIENCE`].
pub async fn wait_for<T>(
    what: &str,
    mut condition: impl AsyncFnMut() -> Result<Option<T>>,
) -> Result<T> {
    let began = Instant::now();
    loop {
        if let Some(answer) = condition().await? {
            return Ok(answer);
        }
        let waited = began.elapsed();
        if waited > PATIENCE {
            bail!("timed out after {} s while waiting for {what}", PATIENCE.as_secs());
        }
        // A condition often starts a process. Asked without a pause, it would take a whole core from
        // the nodes that it waits for.
        tokio::time::sleep((waited / 3).clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}
