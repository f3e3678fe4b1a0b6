//! A *copy* is one side of a forked cluster: it was started from copied data directories. Copies
//! have the same cluster id, so their files are told apart by the leader's random *token*. It ends
//! each run's id, and each copy's manifest lists the tokens of its own leaders.
//!
//! *Invariant*: a fork concerns the whole cluster. A restore of all databases takes the files of
//! one copy, also for a database to which only the other copy has written.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Result, bail};

use super::choice::named;
use super::lineage::show_cluster;
use super::survey::ArchiveSurvey;
use super::unclear::{Alternative, AmbiguityError};
use crate::history::manifest::{LeaderRecord, Manifest};
use crate::history::name::{began_ms, token_of};
use crate::history::summary::show_time;
use crate::history::timeline::{Timeline, TimelineFile};

/// Most databases that the description of a copy lists.
const NAMES_MAX: usize = 8;

impl Timeline {
    /// True when the leader with this token has written a file of the timeline.
    pub fn has_file_of(&self, token: u64) -> bool {
        self.files.iter().any(|it| token_of(it.file.name.run) == token)
    }
}

/// Returns the token of the last leader that wrote `timeline`, and a log index that it had reached.
fn last_writer(timeline: &Timeline) -> Option<(u64, u64)> {
    let (tip, end) = timeline.tip.as_ref().zip(timeline.end)?;
    // A segment's index can be that of the timestamp entry before its last commit, and so one too
    // low. Only a fork of the database itself proves that the leader wrote past that index.
    let has_written_past = timeline.is_fork() && tip.name.from < tip.name.to;
    Some((token_of(tip.name.run), end.index + u64::from(has_written_past)))
}

impl Manifest {
    /// Returns the value of `--line` that chooses this copy.
    pub fn copy_name(&self) -> String {
        format!("{}-copy-{:05x}", self.cluster, self.token())
    }

    /// True when the end of `timeline` comes from log entries that this copy lacks, because its
    /// next leader had taken over before them.
    fn has_diverged_from(&self, timeline: &Timeline) -> bool {
        let Some((token, next_index)) = last_writer(timeline) else { return false };
        self.leader_after(token).is_some_and(|next| next_index > next.first_index)
    }

    /// Reconstructs the manifest of the leader before `next`, as far as this one allows.
    fn before(&self, next: &LeaderRecord) -> Manifest {
        let mut manifest = self.clone();
        manifest.leaders = self.leaders.iter().copied().take_while(|it| it != next).collect();
        manifest.forget_from(next);
        manifest.archived = manifest.living().map(|it| (it.id, 0)).collect();
        manifest
    }
}

/// Returns the last manifest of each copy. `stored` and `timelines` are those of one cluster.
pub(crate) fn find(mut stored: Vec<Manifest>, timelines: &[&Timeline]) -> Vec<Arc<Manifest>> {
    // A leader may have archived more after its last manifest, or another copy may have removed it.
    let mut reached: BTreeMap<u64, u64> = BTreeMap::new();
    for (token, next_index) in timelines.iter().filter_map(|timeline| last_writer(timeline)) {
        let index = reached.entry(token).or_default();
        *index = next_index.max(*index);
    }
    for (token, index) in reached {
        if let Some(own) = stored.iter_mut().find(|it| it.token() == token) {
            own.next_index = own.next_index.max(index);
            continue;
        }
        let outlived = stored.iter().find_map(|later| {
            let next = later.leader_after(token).filter(|next| index > next.first_index)?;
            Some(later.before(next))
        });
        if let Some(mut manifest) = outlived {
            manifest.next_index = index;
            stored.push(manifest);
        }
    }

    let is_last = |manifest: &&Manifest| stored.iter().all(|other| !other.succeeds(manifest));
    let mut last: Vec<Arc<Manifest>> =
        stored.iter().filter(is_last).cloned().map(Arc::new).collect();
    last.sort_by_key(|it| it.written_ms);
    last
}

/// True when a copy other than `own` has written `run`.
pub(super) fn is_foreign(run: u64, own: &Manifest, copies: &[Arc<Manifest>]) -> bool {
    let token = token_of(run);
    !own.has_leader(token) && copies.iter().any(|it| it.has_leader(token))
}

/// Returns the copies that have the end of `timeline` in their history.
pub(crate) fn owners<'a>(
    timeline: &Timeline,
    copies: &'a [Arc<Manifest>],
) -> Vec<&'a Arc<Manifest>> {
    let owns = |copy: &&Arc<Manifest>| {
        !is_foreign(timeline.run(), copy, copies) && !copy.has_diverged_from(timeline)
    };
    copies.iter().filter(owns).collect()
}

/// Orders the timelines of one copy, after those of the others were removed. A leader that found
/// another copy's files has begun a new timeline, which then replaces its own earlier one.
pub(super) fn order_timelines(all: &mut [Timeline], copy: &Manifest) {
    // The timelines of a database are adjacent, the newest last.
    let is_same = |a: &Timeline, b: &Timeline| (a.cluster(), a.id()) == (b.cluster(), b.id());
    for timelines in all.chunk_by_mut(is_same) {
        let Some((newest, earlier)) = timelines.split_last_mut() else { continue };
        if newest.cluster() != copy.cluster {
            continue;
        }

        let is_known = copy.has_leader(token_of(newest.run()));
        for timeline in earlier.iter_mut().filter(|it| is_known && it.replaced_by.is_none()) {
            if timeline.last_version() <= newest.first_version() {
                timeline.replaced_by = Some(newest.link);
            }
        }
        let is_forked = timelines.iter().filter(|it| it.replaced_by.is_none()).count() > 1;
        for timeline in timelines {
            timeline.is_forked = is_forked;
        }
    }
}

/// Returns the first version of `timeline` that not all copies have, if there is one.
pub(super) fn first_diverged(timeline: &Timeline, copies: &[Arc<Manifest>]) -> Option<u64> {
    let is_disputed = |piece: &&TimelineFile| {
        let name = &piece.file.name;
        let is_tip = timeline.tip.as_ref().is_some_and(|tip| Arc::ptr_eq(tip, &piece.file));
        copies.iter().any(|copy| {
            let next =
                copy.leader_after(token_of(name.run)).filter(|_| copy.has_diverged_from(timeline));
            let is_late = next.is_some_and(|next| is_tip || name.latest_ms > next.since_ms);
            is_late || is_foreign(name.run, copy, copies)
        })
    };
    let (disputed, shared): (Vec<&TimelineFile>, Vec<&TimelineFile>) =
        timeline.files.iter().partition(is_disputed);
    let first = shared.iter().map(|it| it.to + 1).max().unwrap_or(0);
    disputed.iter().any(|it| it.to >= first).then_some(first)
}

impl ArchiveSurvey {
    /// False if the cluster has no manifest here, or if a later leader wrote archives but no
    /// manifest, as those of Quire 0.15 do.
    pub fn has_current_manifest(&self, cluster: &str) -> bool {
        let Some(manifest) = self.manifests.get(cluster) else { return false };
        let since_ms = manifest.leaders.last().map_or(0, |it| it.since_ms);
        let is_later = |run: u64| !manifest.has_leader(token_of(run)) && began_ms(run) > since_ms;
        !self.timelines_in(cluster).iter().any(|timeline| is_later(timeline.run()))
    }

    /// Describes `copy` by the commits that only it has.
    pub fn describe_copy(&self, copy: &Manifest) -> String {
        let copies = self.copies.get(&copy.cluster).map_or(&[][..], Vec::as_slice);
        let is_own = |timeline: &&Timeline| match owners(timeline, copies)[..] {
            [only] => only.token() == copy.token(),
            _ => false,
        };
        let mut own = self.timelines_in(&copy.cluster);
        own.retain(|timeline| is_own(timeline) && timeline.replaced_by.is_none());
        let last_ms = own.iter().map(|it| it.end_ms()).fold(copy.written_ms, u64::max);

        let mut changes: Vec<String> = Vec::new();
        for timeline in own.iter().filter(|it| it.is_dropped() || it.diverged_from.is_some()) {
            let name = timeline.database();
            changes.push(if timeline.is_dropped() {
                format!("{name} dropped")
            } else {
                format!("{name} at version {}", timeline.last_version())
            });
        }
        changes.sort_by_key(|it| it.starts_with('_'));
        changes.truncate(NAMES_MAX);
        if changes.is_empty() {
            changes.push("no commit".to_owned());
        }

        let since_ms = copy.leaders.last().map_or(0, |it| it.since_ms);
        format!(
            "a copy of {}: its last leader began at {} and wrote until {}; only it has {}",
            show_cluster(&copy.cluster, Some(copy)),
            show_time(since_ms),
            show_time(last_ms),
            changes.join(", ")
        )
    }

    /// Returns the copies that a value of `--line` allows, or `None` if it is of another cluster.
    pub(super) fn copies_named(&self, cluster: &str, word: &str) -> Option<Vec<&Arc<Manifest>>> {
        let copies = self.copies.get(cluster)?;
        // Each new leader changes the name of its copy, so earlier names count too.
        if let Some(token) = word.strip_prefix(&format!("{cluster}-copy-")) {
            let token = u64::from_str_radix(token, 16).ok()?;
            let is_exact = copies.iter().any(|it| it.token() == token);
            let is_meant = |it: &&Arc<Manifest>| {
                if is_exact { it.token() == token } else { it.has_leader(token) }
            };
            return Some(copies.iter().filter(is_meant).collect());
        }
        let timelines = named(&self.timelines_in(cluster), word);
        (!timelines.is_empty())
            .then(|| timelines.iter().flat_map(|timeline| owners(timeline, copies)).collect())
    }

    /// Returns the copy of `cluster` that the values of `--line` name, or `None` if the cluster has
    /// no fork.
    pub(super) fn choose_copy(
        &self,
        cluster: &str,
        words: &[String],
    ) -> Result<Option<Arc<Manifest>>> {
        let Some(copies) = self.copies.get(cluster) else { return Ok(None) };
        let mut possible: Vec<&Arc<Manifest>> = copies.iter().collect();
        for allowed in words.iter().filter_map(|word| self.copies_named(cluster, word)) {
            possible.retain(|copy| allowed.iter().any(|it| Arc::ptr_eq(it, copy)));
        }
        if let [only] = possible[..] {
            return Ok(Some(only.clone()));
        }

        let why = "the command fits several histories, because two copies of the cluster wrote \
                   here, and all databases must come from one";
        let option = |it: &Arc<Manifest>| Alternative {
            flags: format!("--line {}", it.copy_name()),
            description: self.describe_copy(it),
        };
        bail!(AmbiguityError { why: why.to_owned(), options: copies.iter().map(option).collect() })
    }
}
