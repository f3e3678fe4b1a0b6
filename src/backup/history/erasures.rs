//! Reads from an archive whose personal data was erased, so that the upload of an earlier state of
//! its database can erase it again. See `quire_backup::erasures`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::requests::ReplayTurn;
use super::waiting::POLL_EVERY;
use crate::member::Member;
use crate::member::archives::Archive;
use quire_backup::StoragePath;
use quire_backup::encryption::Identities;
use quire_backup::erasures::SavedState;
use quire_backup::history::{ArchiveListing, ArchiveSurvey, Timeline, directory_of};
use quire_backup::owner::cluster_name;
use quire_base::DatabaseId;

/// Longest wait for the leader to archive the last commits of a dropped database.
const END_MAX: Duration = Duration::from_secs(10);

/// Returns the subjects that `archives` have erased after `state`, and whether no later erasure can
/// be missing. The caller has read the erasures of the databases `read` already.
pub(crate) async fn read(
    member: &Arc<Member>,
    state: SavedState,
    archives: Vec<Archive>,
    read: Vec<DatabaseId>,
) -> Result<(Vec<String>, bool)> {
    let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
    if let Some(last) = archives.last().filter(|it| member.catalog().by_id(it.id).is_none()) {
        let directory =
            directory_of(&StoragePath::parse(&last.destination).await?, &cluster, last.id);
        let ended = async {
            while !ArchiveListing::list(directory.clone())
                .await?
                .timelines()
                .iter()
                .any(Timeline::is_dropped)
            {
                tokio::time::sleep(POLL_EVERY).await;
            }
            anyhow::Ok(())
        };
        let ended = tokio::time::timeout(END_MAX, ended).await.ok();
        ended.context("the archive lacks the last commits")??;
    }

    let turn = ReplayTurn::wait(member).await.context("other replays take too long")?;
    let directory = quire_backup::scratch::directory(Some(&member.config().data_dir));
    let destinations = BTreeSet::from_iter(archives.into_iter().map(|it| it.destination));
    let replay = move || async move {
        let scratch = (&Identities::default(), &*directory);
        let mut subjects = Vec::new();
        let mut is_complete = false;
        for destination in destinations {
            let survey =
                ArchiveSurvey::read(&StoragePath::parse(&destination).await?, None).await?;
            is_complete |=
                state.read_archived(&survey, (&cluster, &read), scratch, &mut subjects).await?;
        }
        anyhow::Ok((subjects, is_complete))
    };
    turn.run(replay).await?
}
