//! Finds the backups beside an archive that have later data than its end. A schedule can go on
//! while an archive fails, and a successor of the cluster may make only backups.
//!
//! *Invariant*: a backup that cannot be read never stops the restore of an archive.

use std::time::{Duration, UNIX_EPOCH};

use futures::{StreamExt as _, stream};

use quire_backup::Place;
use quire_backup::history::{Line, Plan, Survey};
use quire_backup::listing::{self, Found};
use quire_base::DatabaseName;

use crate::backup::room::AT_ONCE;

fn is_later_than(found: &Found, line: &Line) -> bool {
    let Ok(header) = &found.header else { return false };
    if header.cluster.as_deref() == Some(line.cluster()) {
        return header.database_id == Some(line.id()) && header.version > line.last_version();
    }

    // Only clocks can order the files of two clusters.
    let is_namesake =
        header.cluster_name.as_deref().is_some_and(|it| line.cluster_name() == Some(it));
    is_namesake
        && header.database == line.database()
        && found.backup.taken > UNIX_EPOCH + Duration::from_millis(line.end_ms())
        && !line.ends_with(header.digest)
}

/// Names the newest backup of `name` for which `is_later` holds.
async fn find(
    place: &Place,
    name: &DatabaseName,
    is_later: impl Fn(&Found) -> bool,
) -> Option<String> {
    let found = listing::survey(place, name).await.ok()?.into_iter().rfind(is_later)?;
    Some(format!("the backup {} is later than the archive", found.backup.file))
}

pub(super) async fn than_line(place: &Place, name: &DatabaseName, line: &Line) -> Option<String> {
    find(place, name, |found| is_later_than(found, line)).await
}

/// Also finds the databases that were made after all that the archives know.
pub(super) async fn than_plan(
    place: &Place,
    survey: &Survey,
    plan: &Plan<'_>,
    is_wanted: impl Fn(&str) -> bool,
) -> Vec<(DatabaseName, String)> {
    let listed = survey.facts.get(&plan.cluster).and_then(|facts| facts.databases.last());
    let last_id = plan.ids().last().copied().max(listed.map(|known| known.id));
    let is_later = |found: &Found| {
        let own =
            found.header.as_ref().ok().filter(|it| it.cluster.as_ref() == Some(&plan.cluster));
        own.is_some_and(|header| header.database_id > last_id)
            || plan.targets.values().any(|choice| is_later_than(found, choice.line))
    };

    let mut names = listing::databases(place).await.unwrap_or_default();
    names.retain(|name| is_wanted(name.as_str()));
    let search = async |name: DatabaseName| {
        let why = find(place, &name, is_later).await?;
        Some((name, why))
    };
    let found: Vec<_> = stream::iter(names).map(search).buffered(AT_ONCE).collect().await;
    found.into_iter().flatten().collect()
}
