//! Answers to the requests of a supervisor: `quire run`, which sends the pages of a program's file.

use crate::member::supervisors;
use crate::server::admin::AdminAction;
use crate::sqlite::Cancel;
use quire_base::{DatabaseName, Permission};
use quire_client::wire::Response;
use quire_client::wire::supervisor::{SupervisorAction, SupervisorRequest};

use super::stores::name;
use super::{DqliteConnection, Refusal};

impl DqliteConnection {
    pub(super) async fn supervise(
        &mut self,
        SupervisorRequest { supervisor, databases, action }: SupervisorRequest,
        cancel: &Cancel,
    ) -> Result<Response, Refusal> {
        self.client.check_not_removed()?;
        let member = self.client.member();
        let names = databases.iter().map(name).collect::<Result<Vec<_>, _>>()?;
        let answer = match action {
            SupervisorAction::Take { machine } => {
                let machine = machine.to_string_lossy();
                let taken = supervisors::acquire(member, supervisor, &names, &machine).await;
                // A standby supervisor polls several times a second, so only a success is audited.
                taken.inspect(|_| self.audit_each("take the lease of", &names))
            }
            SupervisorAction::Renew => supervisors::renew(member, supervisor, &names).await,
            SupervisorAction::Commit(piece) => {
                let name = names.first().ok_or_else(Refusal::not_open)?;
                supervisors::commit(member, supervisor, name, piece, &mut self.pieces, cancel).await
            }
            SupervisorAction::Release { alert } => {
                self.audit_each("release the lease of", &names);
                supervisors::release(member, supervisor, &names, &alert.to_string_lossy()).await
            }
        };
        Ok(Response::SuperviseOk(answer?))
    }

    fn audit_each(&self, act: &str, names: &[DatabaseName]) {
        for name in names {
            self.client.audit(&AdminAction::on_database(name.as_str(), Permission::Admin, act));
        }
    }
}
