//! On the leader: exports all users with their roles and tokens, and imports them again.
//!
//! *Invariant*: an export has only hashes. An import is one transaction. It removes no user and no
//! token, and never turns access control off.

use std::collections::{BTreeMap, BTreeSet};

use hex::FromHex as _;
use serde::{Deserialize, Serialize};

use crate::member::Failure;
use crate::member::rows::params;
use crate::member::tables::statement;
use crate::sqlite::BatchStatement;
use quire_base::Permission;
use quire_cli::api::answers::AccessMode;

use super::caller::Hash;
use super::manage::{check_scope, check_user_name, refuse, set_access, set_roles};
use super::rules::AccessRules;
use super::tables::ALL;
use super::{Access, passwords};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Accounts {
    access: AccessMode,
    pub users: Vec<Account>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Account {
    name: String,
    password_hash: Option<String>,
    roles: BTreeMap<String, String>,
    tokens: Vec<HashedToken>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct HashedToken {
    id: String,
    /// In hexadecimal.
    hash: String,
    database: Option<String>,
    role: Option<String>,
    expires: Option<i64>,
}

impl Accounts {
    pub(crate) fn turns_access_on(&self) -> bool {
        self.access == AccessMode::Users
    }

    /// Fails if the users are malformed. The error names the user.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.statements().map(drop)
    }

    fn statements(&self) -> Result<Vec<BatchStatement>, Failure> {
        let (mut statements, mut names) = (Vec::new(), BTreeSet::new());
        for user in &self.users {
            let added = match names.insert(&user.name) {
                true => user.add_statements(&mut statements),
                false => refuse("it is listed twice"),
            };
            added.or_else(|why| refuse(format!("the user {:.128?}: {why}", user.name)))?;
        }
        statements.extend(self.turns_access_on().then(|| set_access("users")));
        Ok(statements)
    }

    /// Fails if the cluster would exceed a limit after the import, or would lack an admin.
    fn check_against(&self, rules: &AccessRules, access: &Access) -> Result<(), Failure> {
        let (tables, admin) = (rules.tables(), Permission::Admin);
        // For each user: its number of roles, and whether it is an admin.
        let mut users = BTreeMap::new();
        for (name, user) in &tables.users {
            users.insert(name, (user.grants.len(), user.grants.get(ALL) == Some(&admin)));
        }
        let needs_admin = self.turns_access_on() || users.values().any(|(_, is_admin)| *is_admin);
        let mut tokens: BTreeMap<_, _> =
            tables.tokens.iter().map(|(id, token)| (id, &token.user)).collect();
        for Account { name, roles, tokens: own, .. } in &self.users {
            users.insert(name, (roles.len(), roles.get(ALL).is_some_and(|it| it == admin.name())));
            for HashedToken { id, .. } in own {
                if let Some(other) = tokens.insert(id, name).filter(|other| *other != name) {
                    return refuse(format!("the users {name} and {other} both have a token {id}"));
                }
            }
        }
        if needs_admin && !users.values().any(|(_, is_admin)| *is_admin) {
            return refuse("the cluster would have no admin: add one with another name first");
        }
        access.check_count(users.len(), "users")?;
        access.check_count(users.values().map(|(roles, _)| roles).sum(), "roles")?;
        access.check_count(tokens.len(), "tokens")
    }
}

/// An existing token keeps its stored database name, which renames have updated. The name in the
/// export may belong to another customer by now.
const PUT_TOKEN: &str = "REPLACE INTO tokens VALUES(?1, ?2, ?3, coalesce( \
    (SELECT database FROM tokens WHERE id = ?1 AND hash = ?2 AND ?4 IS NOT NULL), ?4), ?5, ?6)";

impl Account {
    fn add_statements(&self, statements: &mut Vec<BatchStatement>) -> Result<(), Failure> {
        let Account { name, password_hash, roles, tokens } = self;
        check_user_name(name)?;
        if password_hash.as_deref().is_some_and(|hash| !passwords::is_usable(hash)) {
            return refuse("its password_hash is no Argon2id hash of quire");
        }
        let row = params![name, password_hash];
        statements.push(statement("REPLACE INTO users VALUES(?, ?)", row));
        statements.extend(set_roles(name, roles)?);
        for HashedToken { id, hash, database, role, expires } in tokens {
            let Ok(hash) = <[u8; 4]>::from_hex(id).and(Hash::from_hex(hash)) else {
                return refuse("a token's id has 8 hexadecimal digits, and its hash has 64");
            };
            check_scope(database.as_deref(), role.as_deref())?;
            statements.push(statement(PUT_TOKEN, params![id, hash, name, database, role, expires]));
        }
        Ok(())
    }
}

impl Access {
    pub(crate) async fn export_accounts(&self) -> Result<Accounts, Failure> {
        let rules = self.confirmed_rules().await?;
        let mut tokens: BTreeMap<&str, Vec<HashedToken>> = BTreeMap::new();
        for (id, token) in &rules.tables().tokens {
            tokens.entry(&token.user).or_default().push(HashedToken {
                id: id.clone(),
                hash: hex::encode(&token.hash),
                database: token.database.clone(),
                role: token.role.map(|role| role.name().to_owned()),
                expires: token.expires,
            });
        }
        let users = rules.tables().users.iter().map(|(name, user)| Account {
            name: name.clone(),
            password_hash: user.password.clone(),
            roles: user.grants.iter().map(|(on, it)| (on.clone(), it.name().to_owned())).collect(),
            tokens: tokens.remove(name.as_str()).unwrap_or_default(),
        });
        Ok(Accounts { access: rules.access(), users: users.collect() })
    }

    /// Adds users and tokens. A user that exists gets the password and the roles of `accounts`.
    pub(crate) async fn import_accounts(&self, accounts: &Accounts) -> Result<(), Failure> {
        self.change(|rules| {
            let statements = accounts.statements()?;
            accounts.check_against(rules, self)?;
            Ok(statements)
        })
        .await
    }
}
