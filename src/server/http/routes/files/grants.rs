//! Checks who will have access to an uploaded backup, as `quire restore` does. Tokens and roles
//! stay with a name, which may have passed to another customer.

use std::sync::Arc;

use crate::member::{Failure, Member, cluster_info, origins};
use quire_backup::Header;
use quire_backup::erasures::SavedState;
use quire_backup::owner::cluster_name;
use quire_base::DatabaseName;

/// True if the tokens and roles of `name` were given for the database of `backup`.
pub(super) async fn match_backup(
    member: &Arc<Member>,
    name: &DatabaseName,
    backup: &Header,
) -> Result<bool, Failure> {
    let mut clusters = Vec::from_iter(cluster_name(member.network().cluster()));
    clusters.extend(cluster_info::recovered_from(member).await?);
    let state = SavedState::of_backup(backup);
    let own_id = state.id_in(|cluster| clusters.iter().any(|it| it == cluster));

    let present = member.catalog().by_name(name).filter(|it| it.applied().version > 0);
    // A new cluster may get its grants before the data. In the backup's own cluster, the drop has
    // removed them, so these are for another database.
    let Some(present) = present else { return Ok(own_id.is_none()) };
    let lineage = origins::lineage(member, present.id()).await?;
    Ok(own_id == Some(present.id())
        || state.lineage() == Some(&lineage)
        || present.applied().digest == backup.digest)
}
