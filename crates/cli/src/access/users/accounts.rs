//! Compares the users of an archive or an export with those of the running cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::data::sets::join_truncated;

/// The user that a cluster makes for itself when access control is turned on.
const FIRST_ADMIN: &str = "admin";

/// The body of `GET /accounts` and of `PUT /accounts`.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct AccountsBody {
    access: String,
    users: Vec<AccountRecord>,
}

#[derive(Clone, Serialize, Deserialize)]
struct AccountRecord {
    name: String,
    password_hash: Option<String>,
    /// By database.
    roles: BTreeMap<String, String>,
    tokens: Vec<TokenRecord>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct TokenRecord {
    id: String,
    hash: String,
    database: Option<String>,
    role: Option<String>,
    expires: Option<i64>,
}

impl AccountRecord {
    fn show_roles(&self) -> String {
        let roles: Vec<String> =
            self.roles.iter().map(|(on, role)| format!("{on}={role}")).collect();
        if roles.is_empty() { "no role".to_owned() } else { join_truncated(&roles) }
    }
}

impl AccountsBody {
    /// True when an operator has made a user or a token here. Users may then also have been removed
    /// on purpose. An admin with a token from `archived` is restored, not automatic.
    pub(crate) fn has_manual_users(&self, archived: &AccountsBody) -> bool {
        let is_restored = |token| archived.users.iter().any(|user| user.tokens.contains(token));
        match &self.users[..] {
            [] => false,
            [only] => {
                let is_automatic = only.name == FIRST_ADMIN
                    && only.password_hash.is_none()
                    && matches!(&only.tokens[..], [token] if !is_restored(token));
                !is_automatic
            }
            _ => true,
        }
    }

    /// Returns the databases and database sets (`t_*`) that a token or a role names.
    pub(crate) fn granted_names(&self) -> BTreeSet<&str> {
        AccountsBody { access: String::new(), users: Vec::new() }.names_granted_by(self)
    }

    /// Returns the names of the databases on which an import of `saved` would add a token or a
    /// role.
    pub(crate) fn names_granted_by<'a>(&self, saved: &'a AccountsBody) -> BTreeSet<&'a str> {
        let ids: BTreeSet<&String> =
            self.users.iter().flat_map(|it| &it.tokens).map(|it| &it.id).collect();
        let mut names = BTreeSet::new();
        for user in &saved.users {
            let present = self.users.iter().find(|it| it.name == user.name);
            let is_new = |name: &&String| present.is_none_or(|it| !it.roles.contains_key(*name));
            let tokens = user.tokens.iter().filter(|token| !ids.contains(&token.id));
            let granted = tokens.filter_map(|token| token.database.as_ref());
            names.extend(granted.chain(user.roles.keys().filter(is_new)).map(String::as_str));
        }
        names
    }

    /// Removes the tokens and roles for the databases `names`. Returns the names that had some.
    pub(crate) fn remove_grants(&mut self, names: &BTreeSet<String>) -> BTreeSet<String> {
        let is_named =
            |token: &mut TokenRecord| token.database.as_ref().is_some_and(|it| names.contains(it));
        let mut found = BTreeSet::new();
        for user in &mut self.users {
            found.extend(names.iter().filter(|name| user.roles.remove(*name).is_some()).cloned());
            found.extend(user.tokens.extract_if(.., is_named).filter_map(|token| token.database));
        }
        found
    }

    pub(crate) fn is_open(&self) -> bool {
        self.access == "open"
    }

    /// Returns the users that `archived` lacks. An earlier restore may have brought back one that
    /// was removed since.
    pub(crate) fn users_missing_from(&self, archived: &AccountsBody) -> Vec<&str> {
        let is_unknown = |name: &&str| archived.users.iter().all(|user| user.name != *name);
        self.users.iter().map(|user| user.name.as_str()).filter(is_unknown).collect()
    }

    /// Describes each change that an import of `archived` would make, with its category.
    pub(crate) fn changes(&self, archived: &AccountsBody) -> Vec<(&'static str, String)> {
        let mut changes = Vec::new();
        for user in &archived.users {
            let name = &user.name;
            let present = self.users.iter().find(|it| it.name == *name);
            match present {
                None => {
                    changes.push(("users", format!("the user {name}, with {}", user.show_roles())))
                }
                Some(present) => {
                    if present.roles != user.roles {
                        let (new, old) = (user.show_roles(), present.show_roles());
                        changes.push((
                            "roles",
                            format!("the roles of {name}: {new} instead of {old}"),
                        ));
                    }
                    if present.password_hash != user.password_hash {
                        changes
                            .push(("passwords", format!("the password of {name}, as it was then")));
                    }
                }
            }

            // An import does not change a token that exists already.
            let ids =
                BTreeSet::from_iter(present.iter().flat_map(|it| &it.tokens).map(|it| &it.id));
            let is_new = |token: &&TokenRecord| !ids.contains(&token.id);
            for token in user.tokens.iter().filter(is_new) {
                changes.push(("tokens", format!("the token {} of {name}", token.id)));
            }
        }

        if self.is_open() && !archived.is_open() {
            changes.push(("access", "access control on".to_owned()));
        }
        changes
    }
}
