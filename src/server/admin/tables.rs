//! The node's own tables in a client's database: captured changes, and idempotency records.
//!
//! *Invariant*: these sessions run only SQL of the node, never that of a client.

use std::sync::Arc;

use crate::member::{Failure, Member, Session};
use crate::sqlite::{AllRows, BatchStatement, Cancel};
use quire_base::{DatabaseName, Permission, ReadLevel};

/// Opens a session that reads the tables in this member's copy.
pub(crate) fn reader(member: &Arc<Member>, name: &DatabaseName) -> Option<Session> {
    let (database, account) = (member.find_database(name)?, member.memory().open_account());
    let mut session = Session::with(member.clone(), database, Permission::Admin, account);
    session.set_level(ReadLevel::Local);
    Some(session)
}

/// On the leader: runs `all` as one transaction. Returns its session.
pub(crate) async fn change(
    member: &Arc<Member>,
    name: &DatabaseName,
    all: &[String],
) -> Result<Session, Failure> {
    let (database, account) = (member.open_existing(name).await?, member.memory().open_account());
    let mut session = Session::with(member.clone(), database, Permission::Node, account);
    let statement = |sql| BatchStatement { sql, params: vec![], changes: None, may_return: false };
    let statements = all.iter().cloned().map(statement).collect();
    session.batch(statements, &Cancel::default(), AllRows::default()).await?;
    Ok(session)
}
