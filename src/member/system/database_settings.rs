//! The four settings of a database, and what becomes of them when the database changes.
//!
//! | setting | stored | rename | copy | replacement | drop |
//! |---|---|---|---|---|---|
//! | `concurrent` | in the file | follows | copied | as in the new file | ends |
//! | `changes` | in the file | follows | copied | stays on, or as in the new file (`recording.rs`) | ends |
//! | `reads` | in `_quire`, by id (`lease_reads.rs`) | follows | default | default | ends |
//! | `replicas` | in `_quire`, by name (`replicas.rs`) | follows | default | stays | ends |

use std::sync::Arc;

use super::{lease_reads, replicas};
use crate::member::{Failure, Member};
use crate::sqlite::{CHANGES_TABLES, CONCURRENT_TABLE, SqlError};
use quire_base::DatabaseName;
use quire_cli::api::answers::SettingsInfo;

/// On the leader.
pub(crate) async fn read(
    member: &Arc<Member>,
    name: &DatabaseName,
) -> Result<SettingsInfo, Failure> {
    member.confirm_by_quorum().await?;
    let database = member.open_existing(name).await?;
    let replicas = replicas::admits_readers(member, name).await?;

    let reader = member.clone();
    let read = move || -> Result<SettingsInfo, SqlError> {
        let account = reader.memory().open_account();
        Ok(SettingsInfo {
            concurrent: database.has_table(&account, CONCURRENT_TABLE.0)?,
            changes: database.has_table(&account, CHANGES_TABLES[0].0)?,
            reads: lease_reads::level_of(&reader, &database)?.name().to_owned(),
            replicas,
        })
    };
    Ok(member.env().executor.blocking(read).await.ok_or(Failure::NotLeader)??)
}

/// On the leader, after a rename: moves the settings that are stored by name.
pub(crate) async fn follow_rename(
    member: &Arc<Member>,
    old: &DatabaseName,
    new: &DatabaseName,
) -> Result<(), Failure> {
    let admits = replicas::admit_readers(member, old, false).await?;
    replicas::admit_readers(member, new, admits).await.map(drop)
}

/// On the leader, before a drop: ends the settings that a later database of this name would get.
pub(crate) async fn end(member: &Arc<Member>, name: &DatabaseName) -> Result<(), Failure> {
    replicas::admit_readers(member, name, false).await.map(drop)
}
