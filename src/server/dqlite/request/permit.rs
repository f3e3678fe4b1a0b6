//! The role that each request of the dqlite protocol needs, and the audit of administrative ones.
//!
//! *Invariant*: [`need_of`] has no arm for "all other requests". So a new request cannot be served
//! before its need is decided.

use std::sync::Arc;

use crate::access::{AccessNeed, Denial};
use crate::member::{Member, gate_commits};
use crate::server::admin::AdminAction;
use crate::server::net::accepted::CallerOrigin;
use quire_base::Permission;
use quire_client::wire::CatalogAction::{Create, Drop, Rename};
use quire_client::wire::{ImportAction, Request, ScheduleAction, Text};

use super::{AnswerRest, DqliteConnection};

enum RequestNeed<'a> {
    Nothing,
    /// A role on the open database. The session checks each statement against that role.
    OpenDatabase,
    /// Any role. A client sends this request before its token, to learn if plain text is allowed.
    MayLackToken,
    Unaudited(AccessNeed<'a>),
    Audited(AdminAction<'a>),
    /// The role admin on each of these databases.
    AdminOfEach(&'a [Text]),
}

fn name(database: &Text) -> &str {
    database.as_str().unwrap_or_default()
}

/// Returns a destination of backups, without the credentials that a URL may have.
fn without_credentials(destination: &Text) -> &str {
    destination.as_str().unwrap_or_default().rsplit('@').next().unwrap_or_default()
}

fn need_of(request: &Request) -> RequestNeed<'_> {
    use RequestNeed::{Audited, Nothing, OpenDatabase, Unaudited};
    let admin = |act: String| Audited(AdminAction::on_cluster(act));
    match request {
        // `DqliteConnection::open` checks Open, because the name may carry a token.
        Request::Leader
        | Request::Client { .. }
        | Request::Hello { .. }
        | Request::Auth { .. }
        | Request::Interrupt { .. }
        | Request::ReadLevel { .. }
        | Request::RequestId { .. }
        | Request::Finalize { .. }
        | Request::Connect { .. }
        | Request::Open { .. } => Nothing,
        Request::Prepare { .. }
        | Request::Exec { .. }
        | Request::ExecSql { .. }
        | Request::Query { .. }
        | Request::QuerySql { .. }
        | Request::Batch { .. }
        | Request::Outcome { .. }
        | Request::Watch { .. } => OpenDatabase,
        Request::Describe { .. } => RequestNeed::MayLackToken,
        Request::Cluster { .. } | Request::Status | Request::Schema | Request::Databases => {
            Unaudited(AccessNeed::AnyRole)
        }
        Request::Digest { database, flags: 0 } => {
            Unaudited(AccessNeed::On(name(database), Permission::Read))
        }
        Request::Digest { database, .. } => {
            Unaudited(AccessNeed::On(name(database), Permission::Admin))
        }
        Request::Sessions
        | Request::Schedule(ScheduleAction::List)
        | Request::Import(ImportAction::Pages { .. } | ImportAction::Cancel(_)) => {
            Unaudited(AccessNeed::ADMIN)
        }
        Request::Dump { name: of } | Request::Backup { name: of } => {
            Audited(AdminAction::copy_database(name(of)))
        }
        Request::Catalog(Create(new)) => Audited(AdminAction::create_database(name(new))),
        Request::Catalog(Drop(old)) => Audited(AdminAction::drop_database(name(old))),
        Request::Catalog(Rename(name, to)) => admin(format!("rename the database {name} to {to}")),
        Request::Import(ImportAction::Begin(target)) => {
            admin(format!("begin an import of {}", target.name))
        }
        Request::Import(ImportAction::Finish { target, .. }) => {
            admin(format!("finish an import of {}", target.name))
        }
        Request::Schedule(ScheduleAction::Add(it)) => admin(format!(
            "schedule backups of {} to {}",
            it.database,
            without_credentials(&it.destination)
        )),
        Request::Schedule(ScheduleAction::Remove(database, destination)) => {
            admin(format!("end the backups of {database} to {}", without_credentials(destination)))
        }
        Request::Supervise(request) => RequestNeed::AdminOfEach(&request.databases),
        Request::Checkpoint { .. } => admin("make a checkpoint".to_owned()),
        Request::EndSession { id } => admin(format!("end session {id}")),
        Request::Add { id, address } => admin(format!("add node {id} at {address}")),
        Request::Assign { id, role } => {
            let role = quire_base::Role::from_code(role.unwrap_or(0)).unwrap_or_default();
            admin(format!("make node {id} a {role}"))
        }
        Request::Remove { id } => admin(format!("remove node {id}")),
        Request::Replace { old, .. } => admin(format!("replace node {old}")),
        Request::Transfer { id } => admin(format!("hand leadership to node {id}")),
        Request::Weight { weight } => admin(format!("set this node's weight to {weight}")),
    }
}

impl DqliteConnection {
    pub(super) async fn authorize(&mut self, request: &Request) -> Result<(), Denial> {
        match need_of(request) {
            RequestNeed::Nothing => {}
            // A statement uses up its request id, even if it is refused.
            RequestNeed::OpenDatabase => {
                self.check_role().inspect_err(|_| self.request_id = None)?
            }
            RequestNeed::MayLackToken => Box::pin(self.client.require_before_token()).await?,
            RequestNeed::Unaudited(need) => _ = Box::pin(self.client.require(need)).await?,
            RequestNeed::AdminOfEach(databases) => {
                for database in databases {
                    let need = AccessNeed::On(name(database), Permission::Admin);
                    Box::pin(self.client.require(need)).await?;
                }
            }
            RequestNeed::Audited(operation) => {
                Box::pin(self.client.require(operation.need)).await?;
                self.client.audit(&operation);
            }
        }
        Ok(())
    }

    /// Applies changed access rules to the open database, and to a dump that is being sent.
    #[inline]
    pub(super) fn check_role(&mut self) -> Result<(), Denial> {
        if let Some(AnswerRest::Dump(dumping)) = &self.more {
            self.client.check(dumping.need())?;
        }
        self.session().map_or(Ok(()), |session| session.check_role())
    }

    pub(super) fn authenticate(&mut self, token: &str) {
        self.options.is_gate =
            self.client.origin == CallerOrigin::Member && token == gate_commits::TOKEN;
        if self.client.origin.heeds_token_of(&self.client.caller) {
            self.client.caller.set_token(token);
            self.open.iter_mut().for_each(|open| open.session.authenticate(&self.client));
        }
    }

    /// Returns the member, if the client is a node's schema migration (gate) with an open database.
    pub(crate) fn member_if_gate(&self) -> Option<Arc<Member>> {
        (self.options.is_gate && self.has_database()).then(|| self.client.member().clone())
    }

    /// True when the client has any role. An unauthenticated client may send only small frames.
    pub(crate) fn has_role(&self) -> bool {
        self.client.has(AccessNeed::AnyRole)
    }
}
