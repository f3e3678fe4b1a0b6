//! Distinguishes a run that only duplicates a timeline's commits from a fork.
//!
//! A deposed leader can write a last segment after its successor has begun. A cluster started from
//! copied data directories writes other commits under the same versions. The headers of their files
//! differ, and no private key is needed to read those.
//!
//! *Invariant*: in doubt, a run is a fork. The operator then chooses, and its files never expire.

use std::sync::Arc;

use anyhow::Result;

use super::name::{ArchiveFileKind, began_ms};
use super::segment::{SegmentHead, read_head};
use super::timeline::{ArchiveFile, Timeline, TimelineFile};
use crate::storage_path::DestinationError;

/// The clocks of two members may differ by this much.
const SKEW_MS: u64 = 100;

/// A run that still leads this long after the start of its successor is that of another cluster.
const OVERLAP_MAX_MS: u64 = 5000;

/// Most headers that are read to order the segments that end with the same version.
const HEADS_MAX: usize = 64;

/// Returns `None` for a file that is damaged, or was merged since the listing.
async fn head_of(file: &ArchiveFile) -> Result<Option<SegmentHead>> {
    match read_head(&file.path, file.bytes).await {
        Ok(head) => Ok(Some(head)),
        Err(error) if error.is::<DestinationError>() && !DestinationError::is_missing(&error) => {
            Err(error)
        }
        Err(_) => Ok(None),
    }
}

/// Returns the segment that a run wrote last. `files` are those of the run.
pub(super) async fn last_segment(files: &[Arc<ArchiveFile>]) -> Result<Option<Arc<ArchiveFile>>> {
    let mut last: Vec<Arc<ArchiveFile>> =
        files.iter().filter(|it| it.name.kind != ArchiveFileKind::Backup).cloned().collect();
    let version = last.iter().map(|it| it.name.to).max();
    last.retain(|it| Some(it.name.to) == version);
    last.sort_by_key(|it| (it.name.kind, it.name.from, it.name.earliest_ms, it.name.latest_ms));

    // While the clock goes forward, each segment begins at the time at which the one before ended.
    let is_ordered = last.windows(2).all(|two| two[0].name.latest_ms == two[1].name.earliest_ms);
    if is_ordered || last.last().is_some_and(|it| it.name.kind == ArchiveFileKind::Last) {
        return Ok(last.pop());
    }

    // Otherwise use the headers: each names the previous file.
    let mut heads = Vec::new();
    for file in last.split_off(last.len().saturating_sub(HEADS_MAX)) {
        heads.push((head_of(&file).await?, file));
    }
    let is_followed = |file: &ArchiveFile| {
        let name = file.name.to_string();
        heads.iter().any(|(head, _)| head.as_ref().is_some_and(|head| head.previous == name))
    };
    let newest = heads.iter().max_by_key(|(head, file)| {
        (!is_followed(file), head.as_ref().map(|head| head.end.index), file.name.latest_ms)
    });
    Ok(newest.map(|(_, file)| file.clone()))
}

/// True when `timeline` has the whole history of an earlier run. `files` are those of that run, and
/// `tip` is its last segment.
pub(super) async fn contains(
    timeline: &Timeline,
    files: &[Arc<ArchiveFile>],
    tip: Option<&Arc<ArchiveFile>>,
) -> Result<bool> {
    if files.iter().any(|it| it.name.to > timeline.last_version()) {
        return Ok(false);
    }
    let Some(tip) = tip else { return Ok(true) };
    let version = tip.name.to;
    if tip.name.kind == ArchiveFileKind::Last {
        return Ok(timeline.is_dropped() && timeline.last_version() == version);
    }

    // The usual case needs no request: a later run begins exactly where this one ended.
    let later: Vec<&TimelineFile> =
        timeline.segments().filter(|it| it.file.name.run > tip.name.run).collect();
    let next: Vec<&TimelineFile> =
        later.iter().copied().filter(|it| it.file.name.from == version).collect();
    if next.iter().any(|it| it.file.name.earliest_ms == tip.name.latest_ms) {
        return Ok(true);
    }

    let successor = timeline.runs.iter().rfind(|run| **run > tip.name.run);
    let successor_ms = successor.map_or(0, |run| began_ms(*run));
    let Some(own) = head_of(tip).await? else {
        return Ok(tip.name.latest_ms <= successor_ms + OVERLAP_MAX_MS);
    };

    // The timeline must have the run's last version, with the same content.
    for piece in next.iter().take(HEADS_MAX) {
        match head_of(&piece.file).await? {
            Some(head) if head.begin == own.end => return Ok(true),
            Some(head) if head.begin.digest != own.end.digest => return Ok(false),
            _ => {}
        }
    }
    let covering = later.iter().find(|it| it.file.name.from < version && version <= it.to);
    if let Some(piece) = covering
        && let Some(head) = head_of(&piece.file).await?
        && !repeats(&own, &head, began_ms(piece.file.name.run))
    {
        return Ok(false);
    }

    // It is a fork if the run still had this version after the timeline's next commit.
    let Some(after) = later.iter().find(|it| (it.file.name.from..it.to).contains(&version)) else {
        let has_more = timeline.last_version() > version;
        return Ok(!has_more || own.end.time.ms <= successor_ms + OVERLAP_MAX_MS);
    };
    let next_commit_ms = head_of(&after.file).await?.map_or(u64::MAX, |head| {
        let listed = head.notable.iter().find(|it| it.version == version + 1);
        listed.map_or(head.end.time.ms, |it| it.time_ms)
    });
    Ok(own.end.time.ms <= next_commit_ms.saturating_add(SKEW_MS).min(successor_ms + OVERLAP_MAX_MS))
}

/// True when the segment `other` has the last commit of the segment `own`. The run of `other`
/// began at `began_ms`.
fn repeats(own: &SegmentHead, other: &SegmentHead, began_ms: u64) -> bool {
    if own.end.version == other.end.version {
        return (own.end.digest, own.end.delta) == (other.end.digest, other.end.delta);
    }

    // The ids of deltas grow along one history. A member's sequence continues across its terms, so
    // an id does not show which versions were made in its term.
    if own.end.delta >= other.end.delta {
        return false;
    }

    // Both leaders take the time and the size of a commit from the log.
    let differs = own.notable.iter().any(|ours| {
        let theirs = other.notable.iter().find(|it| it.version == ours.version);
        theirs.is_some_and(|it| (it.time_ms, it.pages) != (ours.time_ms, ours.pages))
    });
    // A repeated commit was made before the next leader began.
    !differs && own.end.time.ms <= began_ms + SKEW_MS
}
