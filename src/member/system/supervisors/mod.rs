//! On the leader: serves the supervisors of `quire run`. The *primary* of a supervised database is
//! the one supervisor that may commit pages to it.
//!
//! Two things keep other machines out, and only the second depends on clocks:
//!
//! - The node's own database names the primary. A commit of any other supervisor is refused, so no
//!   acknowledged row is lost.
//! - A supervisor releases its program's output only during its *lease*, and no other one becomes
//!   the primary before that has ended. So no program answers with stale rows.
//!
//! `leases` tracks when leases expire, `primaries` grants, renews and releases them, `commits`
//! turns pages into deltas, and `setting` has the operator's commands.

mod commits;
mod leases;
mod primaries;
pub(crate) mod setting;

use std::sync::Arc;

use super::tables::SUPERVISED;
use crate::member::databases::supervised::{SupervisionRow, Supervisions};
use crate::member::{Failure, Member, Session};
use crate::sqlite::{Cancel, SqlError, Value};
use quire_base::DatabaseName;
use quire_client::wire::supervisor::CommittedVersion;
use quire_client::wire::{DatabaseVersion, code};
use quire_store::pages::Store;

pub(crate) use commits::{PartialCommit, commit};
pub(crate) use leases::Leases;
pub(crate) use primaries::{acquire, release, renew};

fn supervision_of<'a>(
    all: &'a Supervisions,
    name: &DatabaseName,
) -> Result<&'a SupervisionRow, Failure> {
    let why = || format!("the database {name} is not supervised: run `quire supervised on {name}`");
    all.get(name.as_str()).ok_or_else(|| Failure::Refused(why()))
}

fn is_primary(all: &Supervisions, name: &DatabaseName, supervisor: u64) -> bool {
    let primary = all.get(name.as_str()).and_then(|it| it.primary.as_ref());
    primary.is_some_and(|primary| primary.supervisor == supervisor)
}

/// The refusal after which a supervisor stops its program.
fn fenced(why: &str) -> Failure {
    SqlError::new(code::FENCED as i32, why).into()
}

fn committed(store: &Store) -> CommittedVersion {
    let applied = store.applied();
    let at = DatabaseVersion { database: store.id(), version: applied.version };
    CommittedVersion { at, page_size: store.page_size() as u64, digest: applied.digest }
}

/// A transaction on the rows of supervised databases. It commits only in the term in which it was
/// begun, so no other leader has renewed a lease between a decision and its commit.
struct SupervisionChange {
    session: Session,
    member: Arc<Member>,
    term: u64,
    /// The rows at the start. The transaction holds the write slot, so they are current.
    rows: Supervisions,
}

impl SupervisionChange {
    async fn begin(member: &Arc<Member>, term: u64) -> Result<SupervisionChange, Failure> {
        let system = member.open_system_database().await?;
        let mut session = Session::new(member.clone(), system.clone());
        session.exec("BEGIN IMMEDIATE", Vec::new(), &Cancel::default()).await?;
        member.databases.wait_for_head(system.store()).await?;
        let rows = member.databases.supervisions().await?;
        let mut change = SupervisionChange { session, member: member.clone(), term, rows };
        change.execute(&SUPERVISED.create_sql(), Vec::new()).await?;
        Ok(change)
    }

    async fn execute(&mut self, sql: &str, params: Vec<Value>) -> Result<(), Failure> {
        self.session.exec(sql, params, &Cancel::default()).await.map(drop)
    }

    async fn commit(mut self) -> Result<(), Failure> {
        if self.member.leading_term()? != self.term {
            return Err(Failure::NotLeader);
        }
        self.execute("COMMIT", Vec::new()).await
    }
}
