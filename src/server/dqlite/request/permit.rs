//! What each request of the dqlite protocol needs, and the audit of administrative requests.
//!
//! *Invariant*: [`need_of`] has no arm for "all other requests". So a new request cannot be served
//! before its need is decided.

use crate::access::{Denied, Need};
use quire_base::Permission;
use quire_client::wire::{CatalogAction, ImportAction, Request, ScheduleAction, Text};

use super::{DqliteConnection, More, Refusal};

enum RequestNeed<'a> {
    Nothing,
    /// A role on the open database. The session checks each statement against that role.
    OpenDatabase,
    Looks(Need<'a>),
    /// An administrative act, with its line for the audit.
    Acts(Need<'a>, String),
}

fn on(database: &Text, permission: Permission) -> Need<'_> {
    Need::On(database.as_str().unwrap_or_default(), permission)
}

/// Returns a destination of backups, without the credentials that a URL may have.
fn shown(destination: &Text) -> &str {
    destination.as_str().unwrap_or_default().rsplit('@').next().unwrap_or_default()
}

fn need_of(request: &Request) -> RequestNeed<'_> {
    use RequestNeed::{Acts, Looks, Nothing, OpenDatabase};
    let admin = |act: String| Acts(Need::ADMIN, act);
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
        Request::Cluster { .. }
        | Request::Describe { .. }
        | Request::Status
        | Request::Schema
        | Request::Databases => Looks(Need::AnyRole),
        Request::Digest { database, flags: 0 } => Looks(on(database, Permission::Read)),
        Request::Digest { database, .. } => Looks(on(database, Permission::Admin)),
        Request::Sessions
        | Request::Schedule(ScheduleAction::List)
        | Request::Import(ImportAction::Pages { .. } | ImportAction::Cancel(_)) => {
            Looks(Need::ADMIN)
        }
        Request::Dump { name } | Request::Backup { name } => {
            Acts(on(name, Permission::Admin), format!("copy the database {name}"))
        }
        Request::Catalog(CatalogAction::Create(name)) => {
            Acts(on(name, Permission::Schema), format!("create the database {name}"))
        }
        Request::Catalog(CatalogAction::Drop(name)) => admin(format!("drop the database {name}")),
        Request::Catalog(CatalogAction::Rename(name, to)) => {
            admin(format!("rename the database {name} to {to}"))
        }
        Request::Import(ImportAction::Begin(target)) => {
            admin(format!("begin an import of {}", target.name))
        }
        Request::Import(ImportAction::Finish { target, .. }) => {
            admin(format!("finish an import of {}", target.name))
        }
        Request::Schedule(ScheduleAction::Add(it)) => {
            admin(format!("schedule backups of {} to {}", it.database, shown(&it.destination)))
        }
        Request::Schedule(ScheduleAction::Remove(database, destination)) => {
            admin(format!("end the backups of {database} to {}", shown(destination)))
        }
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
    /// Fails unless the client may make this request.
    pub(super) async fn permit(&mut self, request: &Request) -> Result<(), Refusal> {
        let (need, act) = match need_of(request) {
            RequestNeed::Nothing => return Ok(()),
            RequestNeed::OpenDatabase => {
                // A statement uses up its request id, even if it is refused.
                return self.follow_rules().inspect_err(|_| self.request = None);
            }
            RequestNeed::Looks(need) => (need, None),
            RequestNeed::Acts(need, act) => (need, Some(act)),
        };
        Box::pin(self.access.admit(&self.caller, need)).await?;
        act.inspect(|act| self.access.audit(&self.caller, act));
        Ok(())
    }

    /// Applies changed rules to the open database, and to a dump that is being sent.
    #[inline]
    pub(super) fn follow_rules(&mut self) -> Result<(), Refusal> {
        if let Some(More::Dump(dumping)) = &self.more {
            self.access.check(&self.caller, Need::On(dumping.name(), Permission::Admin))?;
        }
        let generation = self.access.generation();
        let Some(open) = self.open.as_mut().filter(|it| it.rules != Some(generation)) else {
            return Ok(());
        };
        let need = Need::On(open.session.name().as_str(), Permission::Read);
        match self.access.check(&self.caller, need) {
            Ok(permission) => open.session.set_permission(permission),
            Err(denied) => {
                open.session.expire("its user has lost access");
                return Err(denied.into());
            }
        }
        open.rules = Some(generation);
        Ok(())
    }

    pub(super) fn show_token(&mut self, token: &str) {
        if !self.caller.is_trusted() {
            self.caller.show_token(token);
            self.open.iter_mut().for_each(|open| open.rules = None);
        }
    }

    /// True when the client has any role. An unauthenticated client may send only small frames.
    pub(crate) fn is_known(&self) -> bool {
        self.access.rules().check(&self.caller, Need::AnyRole).is_ok()
    }
}

impl From<Denied> for Refusal {
    fn from(denied: Denied) -> Refusal {
        use quire_client::wire::code::{AUTH, NOT_LEADER};
        // "Not leader" makes clients look for another member.
        Refusal {
            code: if denied == Denied::Outdated { NOT_LEADER } else { AUTH },
            text: denied.to_string(),
        }
    }
}
