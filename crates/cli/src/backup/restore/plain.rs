//! Notices that encrypted data is restored into a cluster that would write it out unencrypted.

use anyhow::Result;

use quire_base::DatabaseName;

use crate::api::unless_refused;
use crate::backup::statuses::Archives;
use crate::data::database::ClusterArgs;
use crate::process::note;

/// True when the cluster has archives or schedules, and no keys.
pub(super) async fn writes_copies(cluster: &ClusterArgs) -> Result<bool> {
    let api = cluster.api();
    if api.get("/encryption").await?["recipients"][0].is_string() {
        return Ok(false);
    }

    let archives = Archives::get(&api, None).await?;
    let has_archives = !archives.archives.is_empty() || !archives.rules.is_empty();
    Ok(has_archives || !cluster.client()?.schedules().await?.is_empty())
}

/// For a restore that brings back no keys. A cluster may lack them on purpose, so this only warns.
pub(super) async fn warn_of_copies(cluster: &ClusterArgs, name: &DatabaseName) -> Result<()> {
    if unless_refused(writes_copies(cluster).await)? == Some(true) {
        note(format_args!(
            "warning: {name} comes from encrypted files, but the archives and schedules of this \
             cluster write plain ones: see `quire backup encrypt`"
        ));
    }
    Ok(())
}
