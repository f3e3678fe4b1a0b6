//! SQL that the node runs for itself. It uses a member and its sessions as a client does.

pub(crate) mod archives;
pub(crate) mod builds;
pub(crate) mod copies;
pub(crate) mod events;
pub(crate) mod keys_off;
pub(crate) mod lease_reads;
pub(crate) mod losses;
pub(crate) mod naming;
mod recording;
pub(crate) mod replicas;

use std::sync::Arc;

use crate::member::{Failure, Member, Session};
use crate::sqlite::{AllRows, BatchStatement, Cancel, Value};
use quire_base::DatabaseName;

/// On the leader: changes a table of the node's own database, which `create` makes if necessary.
async fn write(
    member: &Arc<Member>,
    create: &str,
    sql: &str,
    params: Vec<Value>,
) -> Result<(), Failure> {
    let statement = |sql: &str, params| BatchStatement {
        sql: sql.to_owned(),
        params,
        changes: None,
        may_return: true,
    };
    let statements = vec![statement(create, Vec::new()), statement(sql, params)];
    let mut session = Session::new(member.clone(), member.open_system_database().await?);
    session.batch(statements, &Cancel::default(), AllRows::default()).await.map(drop)
}

/// Reads this member's copy of the node's own database. A missing table has no rows.
async fn read(member: &Member, sql: String) -> Result<Vec<Vec<Value>>, Failure> {
    let Some(database) = member.find_database(&DatabaseName::system()) else {
        return Ok(Vec::new());
    };
    let account = member.memory().open_account();
    let read = move || database.read_all(&account, &sql);
    Ok(member.env().executor.blocking(read).await.ok_or(Failure::NotLeader)??)
}
