//! Administrative operations that the protocols share. They keep no state. `databases` changes the
//! catalog, `tables` uses the node's own tables, and `schema` reports on the schema gate.

pub(super) mod databases;
pub(super) mod schema;
pub(super) mod tables;

use crate::access::AccessNeed;
use quire_base::Permission;

/// The role that an administrative action needs, and its line for the audit log.
pub(crate) struct AdminAction<'a> {
    pub need: AccessNeed<'a>,
    pub audit_line: String,
}

impl<'a> AdminAction<'a> {
    pub(crate) fn on_cluster(audit_line: String) -> Self {
        AdminAction { need: AccessNeed::ADMIN, audit_line }
    }

    pub(crate) fn on_database(name: &'a str, role: Permission, act: &str) -> Self {
        AdminAction { need: AccessNeed::On(name, role), audit_line: format!("{act} {name}") }
    }

    pub(crate) fn create_database(name: &'a str) -> Self {
        AdminAction::on_database(name, Permission::Schema, "create the database")
    }

    pub(crate) fn copy_database(name: &'a str) -> Self {
        AdminAction::on_database(name, Permission::Admin, "copy the database")
    }

    pub(crate) fn drop_database(name: &str) -> Self {
        AdminAction::on_cluster(format!("drop the database {name}"))
    }
}
