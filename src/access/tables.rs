//! The users, roles and tokens of `_quire`, as a member keeps them in memory.
//!
//! A service with a token for each tenant changes these tables often, and they are large. So a
//! member reads only the changed rows. Followers get pages and not rows, so triggers record the key
//! of each changed row in the table `rule_changes`. They also fire under an older release.
//!
//! *Invariant*: an [`AccessTables`] equals a full reload of one version of the database.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

// A clone of these shares its content, so a change need not copy the other users and tokens.
use rpds::{RedBlackTreeMapSync as SharedMap, RedBlackTreeSetSync as SharedSet};

use crate::member::{Failure, Member};
use crate::sqlite::{SqlError, Value};
use quire_base::{DatabaseName, DatabaseSet, NodeId, Permission};
use quire_store::pages::Store;

/// Name in a grant that stands for all databases, and for the cluster itself.
pub(crate) const ALL: &str = "*";

/// The tables whose changes are recorded, each with its `kind` in `rule_changes` and the column of
/// its key. No statement changes such a column.
const TRACKED: [(&str, &str, &str); 3] =
    [("users", "user", "name"), ("grants", "user", "user"), ("tokens", "token", "id")];

/// Rows that `rule_changes` keeps. A member that has missed more reads all rows.
const CHANGES_MAX: u32 = 1000;

/// Returns the statements that create the index and the triggers of the tables, unless they exist.
pub(super) fn index_and_triggers() -> Vec<String> {
    let mut all = vec!["CREATE INDEX IF NOT EXISTS tokens_by_expiry ON tokens(expires)".to_owned()];
    for (table, kind, key) in TRACKED {
        for (event, row) in [("insert", "new"), ("update", "new"), ("delete", "old")] {
            all.push(format!(
                "CREATE TRIGGER IF NOT EXISTS note_{event}_{table} AFTER {event} ON {table} BEGIN \
                 INSERT INTO rule_changes(kind, key) VALUES('{kind}', {row}.{key}); END"
            ));
        }
    }
    all.push(format!(
        "CREATE TRIGGER IF NOT EXISTS forget_rule_changes AFTER INSERT ON rule_changes BEGIN \
         DELETE FROM rule_changes WHERE number <= new.number - {CHANGES_MAX}; END"
    ));
    all
}

/// Which rows a query returns. It is one statement, so that all rows are of one version.
#[derive(Clone, Copy)]
enum RowSelection {
    /// All rows of a database that an older release has created without `rule_changes`.
    WithoutChanges,
    All,
    /// The small tables, and the users and tokens that `rule_changes` names after this number.
    After(i64),
}

impl RowSelection {
    fn query(self) -> String {
        let mut parts = Vec::new();
        if let RowSelection::All | RowSelection::After(_) = self {
            parts.push(
                "SELECT 'notes', (SELECT min(number) FROM rule_changes), NULL, NULL, NULL, NULL, \
                 (SELECT coalesce(max(number), 0) FROM rule_changes)"
                    .to_owned(),
            );
        }
        if let RowSelection::After(seen) = self {
            parts.push(format!(
                "SELECT 'changed', kind, key, NULL, NULL, NULL, NULL FROM rule_changes \
                 WHERE number > {seen}"
            ));
        }

        let changed = |column: &str, kind: &str| match self {
            RowSelection::After(seen) => format!(
                "{column} IN (SELECT key FROM rule_changes WHERE number > {seen} AND kind = '{kind}')"
            ),
            RowSelection::All | RowSelection::WithoutChanges => "true".to_owned(),
        };
        parts.push(format!(
            "SELECT 'setting', key, value, NULL, NULL, NULL, NULL FROM settings \
             UNION ALL SELECT 'user', name, password, NULL, NULL, NULL, NULL FROM users WHERE {} \
             UNION ALL SELECT 'grant', user, database, role, NULL, NULL, NULL FROM grants WHERE {} \
             UNION ALL SELECT 'token', id, user, database, role, hash, expires FROM tokens WHERE {} \
             UNION ALL SELECT 'invitation', NULL, NULL, NULL, NULL, hash, NULL FROM invitations \
             UNION ALL SELECT 'member', certificate, NULL, NULL, NULL, NULL, node FROM members",
            changed("name", "user"),
            changed("user", "user"),
            changed("id", "token"),
        ));
        parts.join(" UNION ALL ")
    }
}

#[derive(Clone, Default)]
pub(super) struct AccessTables {
    /// The store that was read. A repair or a snapshot replaces it.
    store: Weak<Store>,
    /// Its version, which is 0 without a database. `None` before the first load.
    version: Option<u64>,
    /// Number of the last row of `rule_changes` that was read. `None` without that table.
    last_change: Option<i64>,
    /// Stored setting: true for access control. `None` if the cluster has no setting.
    pub is_on: Option<bool>,
    pub users: SharedMap<String, User>,
    /// The users with the role admin on the cluster.
    pub admins: SharedSet<String>,
    /// Number of the roles of all users.
    pub grant_count: usize,
    /// Tokens that had not expired when they were loaded.
    pub tokens: SharedMap<String, Token>,
    /// Unix time and id of each of those tokens that will expire.
    expiries: SharedSet<(i64, String)>,
    /// Hashes of the invitations.
    pub invitations: BTreeSet<Vec<u8>>,
    pub certificates: BTreeMap<NodeId, String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct User {
    pub password: Option<String>,
    /// Roles by the name of a database, by a database set such as `t_*`, or by [`ALL`].
    pub grants: BTreeMap<String, Permission>,
    /// Index of the `grants` on database sets, by prefix.
    on_sets: BTreeMap<String, Permission>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Token {
    pub user: String,
    pub hash: Vec<u8>,
    /// Limits of the token, within the grants of its user.
    pub database: Option<String>,
    pub role: Option<Permission>,
    pub expires: Option<i64>,
}

impl User {
    /// Returns the highest role on a database, or with [`ALL`] on the cluster.
    pub(super) fn role_on(&self, database: &str) -> Option<Permission> {
        // A client may send a pattern such as `t_*` as a name. It must not match that grant.
        let by_name = self.grants.get(database).filter(|_| !database.ends_with('*'));
        let direct = by_name.max(self.grants.get(ALL));
        if self.on_sets.is_empty() {
            return direct.copied();
        }
        let by_sets = DatabaseSet::prefixes_of(database).filter_map(|it| self.on_sets.get(it));
        by_sets.max().max(direct).copied()
    }
}

impl AccessTables {
    /// Reads the tables from this member's copy. Returns `None` if they are the same as `self`.
    pub(super) async fn read_newer(
        &self,
        member: &Member,
    ) -> Result<Option<AccessTables>, Failure> {
        let now = member.env().clock.unix().as_secs().cast_signed();
        let Some(database) = member.find_database(&DatabaseName::system()) else {
            // It was never made, or a snapshot is replacing it. It is never dropped.
            let empty = || AccessTables { version: Some(0), ..AccessTables::default() };
            return Ok(self.version.is_none().then(empty));
        };
        let store = Arc::downgrade(database.store());
        let version = Some(database.store().applied().version);
        let is_same_copy = store.ptr_eq(&self.store);
        let has_expired = self.expiries.first().is_some_and(|(at, _)| *at <= now);
        if is_same_copy && version == self.version && !has_expired {
            return Ok(None);
        }

        let known = if is_same_copy { self.clone() } else { AccessTables::default() };
        let account = member.memory().open_account();
        // A session would wait for a leader after a restart. A plain reader does not.
        let read = move || known.update(now, |sql| database.read_all(&account, sql, &[]));
        let tables = member.env().executor.blocking(read).await.ok_or(Failure::NotLeader)??;
        Ok(Some(AccessTables { store, version, ..tables }))
    }

    /// Brings the tables up to date. `run` runs a query, and returns no rows if a table is missing.
    fn update(
        mut self,
        now: i64,
        run: impl Fn(&str) -> Result<Vec<Vec<Value>>, SqlError>,
    ) -> Result<AccessTables, SqlError> {
        if let Some(seen) = self.last_change {
            let rows = run(&RowSelection::After(seen).query())?;
            let has_all_changes =
                rows.first().is_some_and(|change_range| match change_range.get(1) {
                    Some(Value::Integer(first)) => *first <= seen + 1,
                    _ => seen == 0,
                });
            if has_all_changes {
                self.apply(&rows, now);
                return Ok(self);
            }
        }

        let mut rows = run(&RowSelection::All.query())?;
        if rows.is_empty() {
            rows = run(&RowSelection::WithoutChanges.query())?;
        }
        let mut tables = AccessTables::default();
        tables.apply(&rows, now);
        Ok(tables)
    }

    fn apply(&mut self, rows: &[Vec<Value>], now: i64) {
        // Each query returns all rows of the small tables.
        self.is_on = None;
        self.invitations.clear();
        self.certificates.clear();
        for row in rows {
            self.add(row);
        }
        while let Some((_, id)) = self.expiries.first().filter(|(at, _)| *at <= now).cloned() {
            self.remove_token(&id);
        }
    }

    /// Adds a row of a [`RowSelection`]. A row that this build does not understand grants nothing.
    fn add(&mut self, row: &[Value]) -> Option<()> {
        let text = |at: usize| match row.get(at)? {
            Value::Text(text) => text.as_str().map(str::to_owned),
            _ => None,
        };
        let number = if let Value::Integer(number) = row.get(6)? { Some(*number) } else { None };
        let hash = if let Value::Blob(hash) = row.get(5)? { Some(hash.to_vec()) } else { None };
        match text(0)?.as_str() {
            "notes" => self.last_change = number,
            // Later rows add the user or token again, if it still exists.
            "changed" if text(1)? == "user" => self.remove_user(&text(2)?),
            "changed" => self.remove_token(&text(2)?),
            "setting" if text(1)? == "access" => self.is_on = Some(text(2)? != "open"),
            "user" => {
                self.users.insert_mut(text(1)?, User { password: text(2), ..User::default() })
            }
            "grant" => self.add_grant(text(1)?, text(2)?, text(3)?.parse().ok()?)?,
            "member" => _ = self.certificates.insert(number?.cast_unsigned(), text(1)?),
            "invitation" => _ = self.invitations.insert(hash?),
            "token" => {
                let role = text(4).map(|role| role.parse()).transpose().ok()?;
                let token =
                    Token { user: text(2)?, hash: hash?, database: text(3), role, expires: number };
                self.add_token(text(1)?, token);
            }
            _ => {}
        }
        Some(())
    }

    fn add_grant(&mut self, name: String, on: String, role: Permission) -> Option<()> {
        let user = self.users.get_mut(&name)?;
        match DatabaseSet::parse(&on).ok()? {
            Some(set) if !set.is_all() => _ = user.on_sets.insert(set.prefix().to_owned(), role),
            Some(_) if role == Permission::Admin => self.admins.insert_mut(name),
            _ => {}
        }
        user.grants.insert(on, role);
        self.grant_count += 1;
        Some(())
    }

    fn remove_user(&mut self, name: &str) {
        self.grant_count -= self.users.get(name).map_or(0, |user| user.grants.len());
        self.users.remove_mut(name);
        self.admins.remove_mut(name);
    }

    fn add_token(&mut self, id: String, token: Token) {
        if let Some(at) = token.expires {
            self.expiries.insert_mut((at, id.clone()));
        }
        self.tokens.insert_mut(id, token);
    }

    fn remove_token(&mut self, id: &str) {
        if let Some(at) = self.tokens.get(id).and_then(|token| token.expires) {
            self.expiries.remove_mut(&(at, id.to_owned()));
        }
        self.tokens.remove_mut(id);
    }
}

#[cfg(test)]
mod tests;
