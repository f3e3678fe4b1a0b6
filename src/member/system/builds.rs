//! The task that reports a missing preupdate hook, and the databases that need the hook.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::member::{Failure, Member, Session};
use crate::sqlite::{AllRows, Cancel, preupdate};
use quire_base::{DatabaseId, DatabaseName, ReadLevel};

pub(crate) async fn run(member: Arc<Member>) {
    let mut without_capture = BTreeMap::new();
    loop {
        if !preupdate::IS_BUILT_IN {
            let with_capture = find_with_capture(&member, &mut without_capture).await;
            member.builds.report_missing_hook(with_capture.as_ref()).await;
        }
        member.builds.update_alarm().await;
    }
}

/// Returns a database with change data capture on. `without_capture` caches the version at which
/// each other database had it off, so that only changed databases are read again.
async fn find_with_capture(
    member: &Arc<Member>,
    without_capture: &mut BTreeMap<DatabaseId, u64>,
) -> Option<DatabaseName> {
    without_capture.retain(|id, _| member.catalog().by_id(*id).is_some());
    for store in member.catalog().all() {
        let (name, version) = (store.name(), store.applied().version);
        if without_capture.get(&store.id()) == Some(&version) {
            continue;
        }
        let Some(database) = member.find_database(&name) else { continue };
        let (mut session, cancel) = (Session::new(member.clone(), database), Cancel::default());
        session.set_level(ReadLevel::Local);
        let sql = "SELECT 1 FROM _quire_changes_kept";
        match session.query(sql, Vec::new(), &cancel, AllRows::default()).await {
            Ok(_) => return Some(name),
            Err(Failure::Sql(error)) if error.is_no_table() => {
                without_capture.insert(store.id(), version);
            }
            // The next search tries again.
            Err(_) => {}
        }
    }
    None
}
