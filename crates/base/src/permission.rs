//! What a caller may do with a database. Operators know it as the caller's *role*.

use std::fmt;
use std::str::FromStr;

/// Each permission includes those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Permission {
    /// Queries, and temporary tables.
    #[default]
    Read,
    /// INSERT, UPDATE and DELETE.
    Write,
    /// CREATE, ALTER and DROP.
    Schema,
    /// VACUUM, backups, and reading the node's own tables.
    Admin,
    /// Writing the node's own tables. No user can have this permission.
    Node,
}

impl Permission {
    /// The permissions that a user can have.
    pub const ROLES: [Permission; 4] =
        [Permission::Read, Permission::Write, Permission::Schema, Permission::Admin];

    pub fn name(self) -> &'static str {
        match self {
            Permission::Read => "read",
            Permission::Write => "write",
            Permission::Schema => "schema",
            Permission::Admin => "admin",
            Permission::Node => "node",
        }
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Permission {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Permission, &'static str> {
        let found = Permission::ROLES.into_iter().find(|role| role.name() == name);
        found.ok_or("the roles are read, write, schema and admin")
    }
}
