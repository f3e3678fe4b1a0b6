//! The rules of access in memory, and the one function that applies them.
//!
//! *Invariant*: an [`AccessRules`] is immutable, and comes from one version of the database.

use std::collections::BTreeMap;
use std::sync::Arc;

use subtle::ConstantTimeEq as _;

use quire_base::phrases::{NOT_AUTHORIZED, PLAIN_TEXT};
use quire_base::{NodeId, Permission};
use quire_cli::api::answers::{self, AccessMode};

use super::caller::{Caller, CallerProof};
use super::tables::{ALL, AccessTables, Token, User};

/// The permission that a request needs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AccessNeed<'a> {
    /// Any role on any database: enough to see the state of the cluster.
    AnyRole,
    /// A role on one database, or with [`ALL`] on the cluster.
    On(&'a str, Permission),
}

impl AccessNeed<'_> {
    pub(crate) const ADMIN: AccessNeed<'static> = AccessNeed::On(ALL, Permission::Admin);
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Denial {
    #[error(
        "this node {PLAIN_TEXT} from other machines: connect with TLS, and give the client the \
         cluster's CA (--ca-file, ca_file)"
    )]
    PlainText,
    #[error("this cluster needs a token, a password or a client certificate")]
    Anonymous,
    #[error("the token, password or certificate is wrong, has expired, or was removed")]
    Invalid,
    #[error("{NOT_AUTHORIZED}{0}")]
    Lacks(String),
    #[error("this node has no contact with a leader, so it cannot check users: try another member")]
    Outdated,
}

impl Denial {
    /// Returns the label for metrics.
    pub(super) fn reason(&self) -> &'static str {
        match self {
            Denial::PlainText => "plain_text",
            Denial::Anonymous => "anonymous",
            Denial::Invalid => "invalid",
            Denial::Lacks(_) => "role",
            Denial::Outdated => "outdated",
        }
    }
}

pub(crate) struct AccessRules {
    tables: Arc<AccessTables>,
    /// True when every caller is an admin.
    is_open: bool,
    /// True when newer rules may exist that this member cannot know.
    is_outdated: bool,
}

impl AccessRules {
    /// Returns the rules of a member that has read none yet.
    pub(super) fn unknown() -> AccessRules {
        AccessRules { tables: Arc::default(), is_open: false, is_outdated: true }
    }

    pub(super) fn new(
        tables: Arc<AccessTables>,
        is_on_by_default: bool,
        is_fresh: bool,
    ) -> AccessRules {
        let is_open = !tables.is_on.unwrap_or(is_on_by_default);
        // If access control is off by configuration, the node needs no leader to know that.
        let is_known = is_fresh && tables.is_on.is_some() || is_open && !is_on_by_default;
        AccessRules { tables, is_open, is_outdated: !is_known }
    }

    pub(super) fn is_same(&self, other: &AccessRules) -> bool {
        Arc::ptr_eq(&self.tables, &other.tables)
            && (self.is_open, self.is_outdated) == (other.is_open, other.is_outdated)
    }

    pub(super) fn tables(&self) -> &Arc<AccessTables> {
        &self.tables
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_open
    }

    pub(crate) fn is_outdated(&self) -> bool {
        self.is_outdated
    }

    /// Decides a request. Returns the caller's permission on the database of `need`.
    pub(crate) fn check(
        &self,
        caller: &Caller,
        need: AccessNeed<'_>,
    ) -> Result<Permission, Denial> {
        if caller.is_exposed {
            return Err(Denial::PlainText);
        }
        if caller.is_trusted() {
            return Ok(Permission::Admin);
        }
        // Operators must see the state of a cluster without a leader. Stale rules will do.
        if self.is_outdated && !matches!(need, AccessNeed::AnyRole) {
            return Err(Denial::Outdated);
        }
        if self.is_open {
            return Ok(Permission::Admin);
        }
        let (name, user, token) = match self.identify(caller) {
            Err(Denial::Invalid) if self.is_outdated => return Err(Denial::Outdated),
            identified => identified?,
        };
        let only = token.and_then(|token| token.database.as_deref());
        let role_max = token.and_then(|token| token.role).unwrap_or(Permission::Admin);
        let who = || if token.is_some() { format!("this token of {name}") } else { name.into() };
        match need {
            AccessNeed::AnyRole => {
                let any = match only {
                    Some(database) => user.role_on(database),
                    None => user.grants.values().next().copied(),
                };
                any.map(|role| role.min(role_max))
                    .ok_or_else(|| Denial::Lacks(format!("{} has no role", who())))
            }
            AccessNeed::On(database, needed) => {
                let granted =
                    user.role_on(database).filter(|_| only.is_none_or(|it| it == database));
                granted.map(|role| role.min(role_max)).filter(|it| *it >= needed).ok_or_else(|| {
                    let databases = if database == ALL { "all databases" } else { database };
                    Denial::Lacks(format!("{} lacks the role {needed} on {databases}", who()))
                })
            }
        }
    }

    fn identify(&self, caller: &Caller) -> Result<(&str, &User, Option<&Token>), Denial> {
        let user = |name: &str| self.tables.users.get_key_value(name).ok_or(Denial::Invalid);
        let ((name, user), token) = match &caller.proof {
            CallerProof::None | CallerProof::Trusted(_) => return Err(Denial::Anonymous),
            CallerProof::Certificate(name) => (user(name)?, None),
            CallerProof::Token { id, hash } => {
                let token = self.tables.tokens.get(id).filter(|it| it.hash.ct_eq(hash).into());
                (user(&token.ok_or(Denial::Invalid)?.user)?, token)
            }
            CallerProof::Password { user: name, hash } => match user(name)? {
                found if found.1.password.as_ref() == Some(hash) => (found, None),
                _ => return Err(Denial::Invalid),
            },
        };
        Ok((name, user, token))
    }

    /// Returns the name of a caller with a valid proof.
    pub(crate) fn name_of<'a>(&'a self, caller: &'a Caller) -> Option<&'a str> {
        match &caller.proof {
            CallerProof::Trusted(name) => Some(name),
            _ => self.identify(caller).ok().map(|(name, ..)| name),
        }
    }

    /// Returns the user of a caller. Callers that are no user share the empty name.
    pub(crate) fn user_of(&self, caller: &Caller) -> &str {
        self.identify(caller).map_or("", |(name, ..)| name)
    }

    pub(crate) fn certificate_of(&self, member: NodeId) -> Option<&str> {
        self.tables.certificates.get(&member).map(String::as_str)
    }

    /// Returns the roles on exactly this database as `USER=ROLE`, and the ids of its tokens.
    pub(crate) fn granted_on(&self, database: &str) -> (Vec<String>, Vec<String>) {
        let users = self.tables.users.iter();
        let roles =
            users.filter_map(|(name, it)| Some(format!("{name}={}", it.grants.get(database)?)));
        let tokens = self.tables.tokens.iter();
        let tokens = tokens.filter(|(_, it)| it.database.as_deref() == Some(database));
        (roles.collect(), tokens.map(|(id, _)| id.clone()).collect())
    }

    /// Returns the users as operators see them.
    pub(crate) fn users(&self) -> Vec<answers::UserInfo> {
        let mut tokens: BTreeMap<&str, Vec<answers::TokenInfo>> = BTreeMap::new();
        for (id, Token { user, database, role, expires, .. }) in &self.tables.tokens {
            tokens.entry(user).or_default().push(answers::TokenInfo {
                id: id.clone(),
                database: database.clone(),
                role: role.map(|role| role.name().to_owned()),
                expires: *expires,
            });
        }
        let users = self.tables.users.iter().map(|(name, user)| answers::UserInfo {
            name: name.clone(),
            has_password: user.password.is_some(),
            roles: user.grants.iter().map(|(on, role)| (on.clone(), role.name().into())).collect(),
            tokens: tokens.remove(name.as_str()).unwrap_or_default(),
        });
        users.collect()
    }

    pub(crate) fn access(&self) -> AccessMode {
        if self.is_open() { AccessMode::Open } else { AccessMode::Users }
    }
}
