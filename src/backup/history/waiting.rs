//! On the leader: how a request waits for an archiver.
//!
//! *Invariant*: each wait ends with the leader's term, or after [`WAIT_MAX`].

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::member::archives::{self, Archive};
use crate::member::{ArchiveState, Failure, Member};
use quire_base::DatabaseName;

/// Longest wait for an archiver.
const WAIT_MAX: Duration = Duration::from_secs(15);

/// Pause between two polls of the archivers.
pub(super) const POLL_EVERY: Duration = Duration::from_millis(20);

pub(super) type SharedArchiveState = Arc<watch::Sender<ArchiveState>>;

pub(super) fn refuse<T>(why: impl Into<String>) -> Result<T, Failure> {
    Err(Failure::Refused(why.into()))
}

/// Wakes the archiver with a request, such as [`ArchiveState::ask_for_check`]. Returns its number.
pub(super) fn send_request(
    state: &SharedArchiveState,
    request: fn(&mut ArchiveState) -> u64,
) -> u64 {
    let mut number = 0;
    state.send_modify(|state| number = request(state));
    number
}

/// Confirms the leadership with a quorum, and returns all archives.
pub(super) async fn list_archives(member: &Arc<Member>) -> Result<Vec<Archive>, Failure> {
    member.confirm_by_quorum().await?;
    archives::reconcile_with_catalog(member).await
}

/// Returns the archives of the databases that have or last had this name. Fails if there is none.
pub(super) async fn archives_named(
    member: &Arc<Member>,
    name: &DatabaseName,
) -> Result<Vec<Archive>, Failure> {
    let mut all = list_archives(member).await?;
    all.retain(|it| it.database == name.as_str());
    if all.is_empty() {
        refuse(format!(
            "{name} has no archive now: see `quire archive on`. `quire history` and `restore` read \
             an earlier one if you give the directory or bucket"
        ))
    } else {
        Ok(all)
    }
}

/// Returns the state of the archiver of `archive`, if one runs here.
pub(super) fn running(member: &Member, archive: &Archive) -> Option<SharedArchiveState> {
    member.archiving().states.lock().get(&(archive.id, archive.destination.clone())).cloned()
}

/// Waits until this leader runs the archiver of `archive`. Returns its state.
pub(super) async fn state_of(
    member: &Member,
    archive: &Archive,
) -> Result<SharedArchiveState, Failure> {
    loop {
        member.leading_term()?;
        let state = running(member, archive);
        let is_current = |it: &ArchiveState| {
            quire_base::millis(it.retention) == archive.keep_ms
                && it.start_index == archive.since
                && it.database == archive.database
        };
        if let Some(state) = state.filter(|it| is_current(&it.borrow())) {
            return Ok(state);
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

/// Runs `work` while this node leads, at most for [`WAIT_MAX`]. `None` if that time has passed.
pub(super) async fn while_leading(
    member: &Member,
    work: impl Future<Output = Result<(), Failure>>,
) -> Result<Option<()>, Failure> {
    let term = member.leading_term()?;
    let mut leadership = member.watch_leadership();
    tokio::select! {
        biased;
        _ = leadership.wait_for(|now| now.open_term != Some(term)) => Err(Failure::NotLeader),
        done = tokio::time::timeout(WAIT_MAX, work) => done.ok().transpose(),
    }
}

/// Waits until each archive has looked for lost files. Afterwards, one that has lost some shows an
/// error, or no version until it has a new backup. The destination need not be writable.
pub(super) async fn check_all(member: &Member, all: &[&Archive]) -> Result<(), Failure> {
    // An archiver that has not started yet looks at its files by itself.
    let mut requests = Vec::new();
    for state in all.iter().filter_map(|archive| running(member, archive)) {
        let asked = send_request(&state, ArchiveState::ask_for_check);
        requests.push((state, asked));
    }

    // Each archive has its own time limit, because they take turns to list their files.
    for (state, asked) in requests {
        let is_settled = |state: &ArchiveState| {
            let is_reported_healthy = state.version.is_some() && state.error.is_none();
            state.checks_done >= asked || state.is_dropped || !is_reported_healthy
        };
        let checked = async {
            drop(state.subscribe().wait_for(is_settled).await);
            Ok(())
        };
        if while_leading(member, checked).await?.is_none() {
            return refuse("the archive cannot be checked: its destination is slow or away");
        }
    }
    Ok(())
}

/// Waits until each archive has checked its files, has all acknowledged commits, and records that
/// it is complete up to now. An archive that fails is not waited for.
pub(super) async fn flush_all(member: &Member, all: &[Archive]) -> Result<(), Failure> {
    let mut requests = Vec::new();
    let ask_each = async {
        for archive in all {
            let state = state_of(member, archive).await?;
            let mut asked = 0;
            state.send_modify(|state| {
                state.ask_for_check();
                asked = state.ask_for_segment();
            });
            requests.push((state, asked));
        }
        Ok(())
    };
    let mut is_late = while_leading(member, ask_each).await?.is_none();

    // Each archive has its own time limit, because they take turns to write.
    let mut last_error = None;
    let mut has_failed = false;
    for (state, asked) in requests {
        let flush = async {
            let is_settled = |state: &ArchiveState| {
                let is_answered = state.segments_done >= asked;
                if !is_answered && state.error.is_some() {
                    last_error.clone_from(&state.error);
                }
                has_failed |= !is_answered && state.segments_failed >= asked;
                is_answered || state.segments_failed >= asked
            };
            drop(state.subscribe().wait_for(is_settled).await);
            Ok(())
        };
        is_late = is_late || while_leading(member, flush).await?.is_none();
    }

    if !is_late && !has_failed {
        return Ok(());
    }
    let why = last_error.as_deref().unwrap_or("its destination is slow or away");
    refuse(format!("the archive cannot be brought up to date: {why}"))
}
