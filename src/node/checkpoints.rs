//! Decides when the node makes a checkpoint, purges the log, and frees unused memory.
//!
//! *Invariant*: a failed checkpoint is retried. Of several failures in a row, only the first is
//! logged as an error. A lasting failure raises an alarm until a checkpoint succeeds.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::timeout;

use super::memory_limit::OverlayLimits;
use crate::member::{Alarm, Failure, Member};
use crate::raft::holds::PurgeHolds;
use crate::raft::messages::PeerQuestion;
use crate::sqlite::give_back_memory;
use quire_base::{MemberInfo, limits};
use quire_store::log::LogId;

/// Interval at which the need for a checkpoint is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Time without writes after which a checkpoint is due.
const IDLE: Duration = Duration::from_secs(3);

/// A checkpoint writes a record of all databases. So checkpoints that are not urgent are spaced by
/// [`IDLE`] for every this many databases: 6 s with 10,000.
const DATABASES_PER_WAIT: usize = 5000;

/// Time after which failed or blocked checkpoints raise an alarm.
const ALARM_AFTER: Duration = Duration::from_secs(5);

/// Time without writes after which the node frees its caches, and purges the entries that no
/// member needs.
const TRIM_AFTER: Duration = Duration::from_secs(30);

/// Time limit of a member's answer about its checkpoint.
const ANSWER_MAX: Duration = Duration::from_millis(500);

/// Longest pause before a failed or blocked checkpoint is tried again.
const RETRY_MAX: Duration = Duration::from_secs(3);

/// Checkpoints in a row that failed, or that another program blocked.
#[derive(Default)]
struct Failures {
    /// Times of the first and of the last one. `None` after a complete checkpoint.
    times: Option<(Duration, Duration)>,
    has_logged: bool,
}

impl Failures {
    /// Records the result of a checkpoint that began at `now`.
    fn record(&mut self, member: &Member, error: Option<&Failure>, now: Duration) {
        let mut changed = member.catalog().changed().into_iter();
        let blocked = changed.find(|store| store.is_checkpoint_blocked());
        if error.is_none() && blocked.is_none() {
            return self.end(member);
        }
        let first = self.times.map_or(now, |(first, _)| first);
        self.times = Some((first, now));
        match (error, std::mem::replace(&mut self.has_logged, error.is_some())) {
            (Some(error), false) => tracing::error!(%error, "a checkpoint failed; retrying"),
            (Some(error), true) => tracing::debug!(%error, "a checkpoint failed again"),
            (None, _) => {}
        }
        if now.saturating_sub(first) < ALARM_AFTER {
            return;
        }
        if let Some(error) = error {
            let text = format!("its checkpoints fail, so its log grows: {error}");
            member.alarms().report(Alarm::Checkpoints, Some(text));
        } else if let Some(store) = blocked {
            // Only a warning: the node is healthy, and all members may have the same problem.
            let text = format!(
                "another program reads the file of the database {} and blocks its checkpoints, so \
                 the log grows: close that program",
                store.name()
            );
            member.alarms().warn(Alarm::Checkpoints, text);
        }
    }

    /// Clears the alarm, because no database waits for a failed or blocked checkpoint.
    fn end(&mut self, member: &Member) {
        if std::mem::take(self).times.is_some() && member.alarms().has(Alarm::Checkpoints) {
            member.alarms().report(Alarm::Checkpoints, None);
            tracing::info!("checkpoints succeed again");
        }
    }

    fn is_retry_due(&self, now: Duration) -> bool {
        self.times.is_some_and(|(_, last)| now.saturating_sub(last) > RETRY_MAX)
    }
}

/// Makes checkpoints and purges the log. A checkpoint is due after many writes, after a pause in
/// the writes, long after the last checkpoint, or on a nearly full disk. The log keeps entries that
/// followers may need.
pub(crate) async fn run(
    member: Arc<Member>,
    holds: PurgeHolds,
    overlay: OverlayLimits,
    mut stopping: watch::Receiver<bool>,
) {
    let limits = &member.config().limits;
    let mut seen = (None, Duration::ZERO);
    let (mut failures, mut rested) = (Failures::default(), true);
    // Log id of the entry that was applied last before the latest successful checkpoint.
    let mut tried = None;
    let mut clients_peak_bytes = 0;
    let mut trimmed = Duration::ZERO;
    let mut checkpointed = member.env().clock.monotonic();
    let mut last_attempt = checkpointed;
    loop {
        if timeout(POLL_INTERVAL, stopping.wait_for(|stop| *stop)).await.is_ok() {
            return;
        }

        // The allocator does not return freed memory to the system by itself. This task returns it
        // after each checkpoint, but a node that only reads makes no checkpoints. So the task also
        // returns memory when the clients' usage has fallen far below its peak.
        let clients_bytes = member.memory().used_bytes();
        clients_peak_bytes = clients_bytes.max(clients_peak_bytes);
        if clients_peak_bytes - clients_bytes > limits::CLIENTS_MEMORY_LEFT_BYTES {
            member.env().executor.blocking(give_back_memory).await;
            clients_peak_bytes = clients_bytes;
        }

        // Runs on a blocking thread, because the check takes the catalog's locks. The apply thread
        // may hold these locks while it reads pages.
        let of = member.clone();
        let look = member.env().executor.blocking(move || CheckpointNeed {
            applied: of.catalog().applied().last,
            due: is_due(&of, tried, overlay),
            has_dropped: of.catalog().has_files_to_remove(),
            databases: of.catalog().count(),
        });
        let Some(CheckpointNeed { applied, due, has_dropped, databases }) = look.await else {
            let why = "the system starts no more threads, or one of them panicked";
            return member.catalog().node_end().fail(why);
        };
        let now = member.env().clock.monotonic();
        if seen.0 != applied {
            seen = (applied, now);
            rested = false;
        }
        let idle = now.saturating_sub(seen.1) > IDLE;
        let short = member.catalog().room().is_short();

        if applied == member.catalog().checkpointed().last && !short {
            checkpointed = now;
            failures.end(&member);
            // No checkpoint is needed, but the log may still be purged: followers may need fewer
            // entries now, or no purge has followed the last checkpoint yet.
            if let Some(recorded) = member.catalog().checkpointed().last {
                let (keep_bytes, held_bytes) = (limits.log_keep_bytes, limits::LOG_HELD_BYTES_MAX);
                purge(&member, &holds, recorded.index, keep_bytes, held_bytes).await;
                if now.saturating_sub(seen.1.max(trimmed)) > TRIM_AFTER {
                    trimmed = now;
                    let of = member.clone();
                    let free_caches = move || {
                        of.close_idle_writers();
                        of.catalog().forget_cached_hashes();
                    };
                    member.env().executor.blocking(free_caches).await;
                    if let Some(needless) = purgeable_index(&member, recorded.index).await {
                        purge(&member, &holds, needless, 0, held_bytes).await;
                    }
                }
            }
            if idle && !rested {
                member.env().executor.blocking(give_back_memory).await;
                rested = true;
            }
            continue;
        }

        let old = now.saturating_sub(checkpointed) > limits::CHECKPOINT_EVERY;
        let has_waited = now.saturating_sub(last_attempt) >= record_wait(databases);
        let is_good_time = (idle || has_dropped) && has_waited;
        if !is_good_time && !short && !due && !old && !failures.is_retry_due(now) {
            continue;
        }

        last_attempt = now;
        let done = member.checkpoint().await;
        failures.record(&member, done.as_ref().err(), now);
        if done.is_ok() {
            tried = applied;
        }
        if let Ok(Some(index)) = done {
            // The checkpoint has made these entries needless here. On a nearly full disk, room
            // matters more than sparing a follower a snapshot.
            let keep_bytes = if short { limits::LOG_SEGMENT_BYTES } else { u64::MAX };
            let keep_bytes = limits.log_keep_bytes.min(keep_bytes);
            let held_bytes = if short { 0 } else { limits::LOG_HELD_BYTES_MAX };
            purge(&member, &holds, index, keep_bytes, held_bytes).await;
            member.env().executor.blocking(give_back_memory).await;
            checkpointed = now;
        }
    }
}

/// What the catalog says about the next checkpoint.
struct CheckpointNeed {
    applied: Option<LogId>,
    due: bool,
    /// True if a dropped database still has files.
    has_dropped: bool,
    databases: usize,
}

/// Returns the least time from one checkpoint to the next, unless the next is urgent.
fn record_wait(databases: usize) -> Duration {
    let times = u32::try_from(databases / DATABASES_PER_WAIT).unwrap_or(u32::MAX);
    IDLE.saturating_mul(times).min(limits::CHECKPOINT_EVERY)
}

/// Returns true if the overlay or the log is large enough for a checkpoint.
///
/// Counts only what a new checkpoint can free. Otherwise checkpoints would run without pause.
/// - Old page images that are kept for a reader do not count.
/// - A database does not count if it is damaged, or if another program has locked its base file.
/// - The log counts only after `tried`, the last applied entry at the previous checkpoint.
fn is_due(member: &Member, tried: Option<LogId>, overlay: OverlayLimits) -> bool {
    let foldable = member.catalog().changed().into_iter().map(|store| store.overlay_reclaimable());
    let (heap, spilled) = foldable.fold((0, 0), |sum, of| (sum.0 + of.0, sum.1 + of.1));
    let from = member.catalog().checkpointed().last.max(tried).map_or(0, |last| last.index + 1);
    heap > overlay.checkpoint_bytes
        || spilled > limits::SPILLED_BEFORE_CHECKPOINT_BYTES_MAX
        || member.log().bytes_since(from) > overlay.log_bytes
}

/// Returns the last index that the checkpoints of all members cover. No member needs an entry up to
/// there, not even to repair its log. `None` if a member does not answer, or a purge frees no file.
async fn purgeable_index(member: &Member, covered: u64) -> Option<u64> {
    let first = member.log().state().purged.map_or(0, |purged| purged.index + 1);
    // A log that fills less than a quarter of a segment has no second file.
    if member.log().bytes_since(first) <= member.config().limits.log_segment_bytes / 4 {
        return None;
    }
    let ask = async |other: MemberInfo| {
        let asked = member.network().call(
            other.id,
            &other.address,
            PeerQuestion::Checkpoint,
            Bytes::new(),
            ANSWER_MAX,
        );
        Some(u64::from_le_bytes(asked.await.ok()?[..].try_into().ok()?))
    };
    let others =
        member.core().view().members.into_iter().filter(|it| !member.core().is_self(it.id));
    join_all(others.map(ask)).await.into_iter().try_fold(covered, |least, it| Some(least.min(it?)))
}

/// Purges the log up to index `covered`, which the last checkpoint covers, but keeps the newest
/// `keep_bytes`. Also keeps the entries that a follower will need after its snapshot (`holds`), if
/// they add at most `held_bytes`. Entries that an archive lacks stay too, up to `ARCHIVE_LOG_TIMES`
/// times `limits.log_keep_bytes`. A `held_bytes` of 0 means that the disk is nearly full. Then
/// nothing extra is kept, and an archive may get a gap.
async fn purge(
    member: &Member,
    holds: &PurgeHolds,
    covered: u64,
    keep_bytes: u64,
    held_bytes: u64,
) {
    let log = member.log();
    let held_bytes_max = keep_bytes + held_bytes;
    let bounded = |held: &u64| log.bytes_since(held + 1) <= held_bytes_max;
    let mut covered = covered.min(holds.lowest().filter(bounded).unwrap_or(u64::MAX));
    let archived = member.archiving().needed_index().saturating_sub(1);
    if archived < covered && held_bytes > 0 {
        let times = limits::ARCHIVE_LOG_TIMES;
        purge_to(member, covered, member.config().limits.log_keep_bytes.saturating_mul(times))
            .await;
        covered = archived;
    }
    purge_to(member, covered, keep_bytes).await;
}

/// Purges the log up to index `covered`, but keeps the newest `keep_bytes`.
async fn purge_to(member: &Member, covered: u64, keep_bytes: u64) {
    let log = member.log();
    let first = log.state().purged.map_or(0, |purged| purged.index + 1);
    if log.bytes_since(first) <= keep_bytes || first > covered {
        return;
    }
    let (mut low, mut high) = (first, covered + 1);
    while low < high {
        let middle = low + (high - low) / 2;
        if log.bytes_since(middle) > keep_bytes { low = middle + 1 } else { high = middle }
    }
    if low > first {
        member.core().purge(low - 1).await;
    }
}
