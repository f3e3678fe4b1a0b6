//! Identifiers of nodes, databases, deltas and requests.

use std::fmt;
use std::sync::Arc;

/// Id of a member. Never 0. A node that founds a cluster alone gets id 1 by default.
pub type NodeId = u64;

/// Role of a member. The numbers are those of the dqlite protocol and are stored on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Replicates and votes.
    Voter = 0,
    /// Replicates. The first choice for a new voter.
    Standby = 1,
    /// Replicates. Is promoted when the cluster has too few voters or stand-bys.
    #[default]
    Spare = 2,
}

impl Role {
    pub const fn code(self) -> u64 {
        self as u64
    }

    pub fn from_code(code: u64) -> Option<Role> {
        [Role::Voter, Role::Standby, Role::Spare].into_iter().find(|role| role.code() == code)
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Voter => "voter",
            Role::Standby => "stand-by",
            Role::Spare => "spare",
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberInfo {
    pub id: NodeId,
    pub address: String,
    /// Role. A member that is becoming a voter, or ceasing to be one, counts as a voter.
    pub role: Role,
}

impl MemberInfo {
    pub fn votes(&self) -> bool {
        self.role == Role::Voter
    }
}

/// Id of a database: the log index of the entry that created it. So a delta for a dropped database
/// never changes a new one of the same name.
pub type DatabaseId = u64;

/// Id of a delta, unique within its database. Each delta also names the delta before it. A
/// database's first delta names [`DeltaId::NONE`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DeltaId {
    /// Term of the leader that made the delta.
    pub term: u64,
    /// Number within the term and database, from 1.
    pub sequence: u64,
}

impl DeltaId {
    pub const NONE: DeltaId = DeltaId { term: 0, sequence: 0 };
}

impl fmt::Display for DeltaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.term, self.sequence)
    }
}

/// Unique id of a client's write or transaction. A repeated request keeps its id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub [u8; 16]);

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Checked database name: `[A-Za-z0-9][A-Za-z0-9_.-]{0,127}`. No other text from a client is used
/// in a file name.
///
/// A *hidden* name begins with `_`, so no client can use it. The node's own database and unfinished
/// imports have hidden names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DatabaseName(Arc<str>);

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid database name: use at most 128 letters, digits, '_', '.' and '-', and begin with a \
     letter or digit"
)]
pub struct InvalidDatabaseName;

impl DatabaseName {
    pub fn new(text: &str) -> Result<DatabaseName, InvalidDatabaseName> {
        if DatabaseName::is_valid(text) {
            Ok(DatabaseName(text.into()))
        } else {
            Err(InvalidDatabaseName)
        }
    }

    /// True if [`DatabaseName::new`] accepts `text`.
    pub fn is_valid(text: &str) -> bool {
        let mut bytes = text.bytes();
        let first = bytes.next().is_some_and(|b| b.is_ascii_alphanumeric());
        let rest = bytes.all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-'));
        first && rest && text.len() <= super::limits::DATABASE_NAME_BYTES_MAX
    }

    /// Checks a name from a file of the node or from another member. The name may be hidden.
    pub fn stored(text: &str) -> Result<DatabaseName, InvalidDatabaseName> {
        DatabaseName::new(text.strip_prefix('_').unwrap_or(text))?;
        Ok(DatabaseName(text.into()))
    }

    /// Returns the hidden name that only the database `id` can have.
    pub fn hidden(id: DatabaseId) -> DatabaseName {
        DatabaseName(format!("_{id}").into())
    }

    /// Returns the name of the node's own database.
    pub fn system() -> DatabaseName {
        DatabaseName("_quire".into())
    }

    pub fn is_hidden(&self) -> bool {
        self.0.starts_with('_')
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl std::borrow::Borrow<str> for DatabaseName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for DatabaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::DatabaseName;

    #[test]
    fn names_that_are_names() {
        for good in ["a", "shop", "shop.db", "A-1_b.c", &"x".repeat(128)] {
            assert_eq!(DatabaseName::new(good).unwrap().as_str(), good);
        }
    }

    #[test]
    fn names_that_could_reach_a_file_are_refused() {
        let long = "x".repeat(129);
        for bad in ["", ".", "..", ":memory:", "file:x?vfs=unix", "a/b", "/etc", "-x", "a b", "ä"]
        {
            assert!(DatabaseName::new(bad).is_err(), "{bad}");
        }
        assert!(DatabaseName::new(&long).is_err());
    }
}
