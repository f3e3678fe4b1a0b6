//! On the leader: changes the rules of access. Each change is one transaction.
//!
//! *Invariant*: when a change returns, the leader's cache has it. The last admin is never removed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;

use crate::member::Failure;
use crate::member::rows::params;
use crate::member::tables::{self, ACCESS, statement};
use crate::sqlite::BatchStatement;
use crate::tls::Secret;
use crate::tls::join::{JoinReply, JoinRequest};
use quire_base::{DatabaseName, DatabaseSet, NodeId, Permission, address, limits};
use quire_client::wire::code;
use quire_disk::Disk;

use super::Access;
use super::caller::{self, Caller, INVITATION, TOKEN, id_and_hash};
use super::dropped;
use super::rules::AccessRules;
use super::tables::{ALL, index_and_triggers};

/// The user that a new cluster gets, and the file in the data directory with its token.
const FIRST_ADMIN: &str = "admin";
const TOKEN_FILE: &str = "admin.token";

const INVITATION_VALID_FOR: Duration = Duration::from_secs(24 * 3600);

const PASSWORD_BYTES: std::ops::RangeInclusive<usize> = 8..=1024;

/// Change of a user. An omitted field is not changed.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct UserChange {
    password: Option<String>,
    remove_password: bool,
    /// Role by database, or by set of databases. It replaces all earlier roles.
    pub roles: Option<BTreeMap<String, String>>,
}

/// What the caller of [`Access::put_user`] assumes about the user.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExpectedUser {
    Any,
    /// It is new, or has these roles and this password already.
    New,
    Existing,
}

/// Limits of a new token. Without any, the token may do all that its user may do.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct TokenScope {
    database: Option<String>,
    role: Option<String>,
    valid_for_seconds: Option<u32>,
}

impl TokenScope {
    /// Returns a warning if a token of `user` can do less than this scope says. That is no error,
    /// because the user may get its role later.
    pub(crate) fn warning(&self, rules: &AccessRules, user: &str) -> Option<String> {
        if self.valid_for_seconds == Some(0) {
            return Some("the token has expired already: give it a second or more".to_owned());
        }
        let owner = rules.tables().users.get(user)?;
        let (highest, databases) = match &self.database {
            Some(database) => (owner.role_on(database), database.as_str()),
            None => (owner.grants.values().max().copied(), "any database"),
        };
        let asked = self.role.as_ref().and_then(|role| role.parse::<Permission>().ok());
        let limit = match highest {
            None => format!("no role on {databases}, so the token can do nothing"),
            Some(role) if Some(role) < asked => {
                format!("no higher role than {role} on {databases}, so neither has the token")
            }
            Some(_) => return None,
        };
        Some(format!("{user} has {limit}: see `quire user change --role`"))
    }
}

pub(super) fn refuse<T>(why: impl ToString) -> Result<T, Failure> {
    Err(Failure::Refused(why.to_string()))
}

pub(super) fn check_user_name(name: &str) -> Result<(), Failure> {
    match DatabaseName::new(name) {
        Ok(_) => Ok(()),
        Err(_) => refuse("a user's name has letters, digits, '_', '.' and '-', at most 128"),
    }
}

/// Returns the statements that replace all roles of a user.
pub(super) fn set_roles(
    user: &str,
    roles: &BTreeMap<String, String>,
) -> Result<Vec<BatchStatement>, Failure> {
    let mut statements = vec![statement("DELETE FROM grants WHERE user = ?", params![user])];
    for (database, role) in roles {
        let is_name = DatabaseSet::parse(database).or_else(refuse)?.is_none();
        check_scope(is_name.then_some(database.as_str()), Some(role.as_str()))?;
        let row = params![user, database, role];
        statements.push(statement("INSERT INTO grants VALUES(?, ?, ?)", row));
    }
    Ok(statements)
}

pub(super) fn check_scope(database: Option<&str>, role: Option<&str>) -> Result<(), Failure> {
    if database.is_some_and(|name| name.contains('*')) {
        return refuse(
            "a token is limited to one database or to none: give its user a role on the set",
        );
    }
    database.map(DatabaseName::new).transpose().or_else(refuse)?;
    role.map(str::parse::<Permission>).transpose().map(drop).or_else(refuse)
}

/// Fails if `user` is the only admin of the cluster.
fn check_other_admin(rules: &AccessRules, user: &str) -> Result<(), Failure> {
    if rules.tables().admins.iter().eq([user]) {
        return refuse(format!("{user} is the last admin: add another one first"));
    }
    Ok(())
}

fn add_token(token: &str, user: &str, scope: &TokenScope, now: i64) -> BatchStatement {
    let ((id, hash), TokenScope { database, role, valid_for_seconds }) =
        (id_and_hash(token), scope);
    let expires = valid_for_seconds.map(|seconds| now + i64::from(seconds));
    let row = params![id, hash, user, database, role, expires];
    statement("INSERT INTO tokens VALUES(?, ?, ?, ?, ?, ?)", row)
}

pub(super) fn set_access(value: &str) -> BatchStatement {
    statement("REPLACE INTO settings VALUES('access', ?)", params![value])
}

/// Marks the cluster as not new, so that a restore of all databases cannot undo a revocation.
fn record_revocation() -> BatchStatement {
    statement("REPLACE INTO settings VALUES('has_revoked', 'yes')", Vec::new())
}

/// Adds a new user. An existing user with the name [`FIRST_ADMIN`] keeps its roles.
fn add_first_admin(rules: &AccessRules, token: &str) -> [BatchStatement; 3] {
    let mut name = FIRST_ADMIN.to_owned();
    while rules.tables().users.contains_key(&name) {
        name = format!("{FIRST_ADMIN}-{}", crate::tls::random_text(2));
    }
    [
        statement("INSERT INTO users(name) VALUES(?)", params![name]),
        statement("REPLACE INTO grants VALUES(?, '*', 'admin')", params![name]),
        add_token(token, &name, &TokenScope::default(), 0),
    ]
}

impl Access {
    fn now(&self) -> i64 {
        self.member.env().clock.unix().as_secs().cast_signed()
    }

    /// Fails if `count` is above the limit. `of` is "users", "roles" or "tokens".
    pub(super) fn check_count(&self, count: usize, of: &str) -> Result<(), Failure> {
        let databases = self.member.config().limits.databases as usize;
        let rows_max = limits::RULES_ROWS_MAX.max(2 * databases);
        if count <= rows_max {
            return Ok(());
        }
        refuse(format!(
            "a cluster has at most {rows_max} {of}: remove some, or raise limits.databases to at \
             least half of what you need"
        ))
    }

    /// Runs the statements that `plan` makes from the present rules.
    pub(super) async fn change(
        &self,
        plan: impl FnOnce(&AccessRules) -> Result<Vec<BatchStatement>, Failure>,
    ) -> Result<(), Failure> {
        let _one_at_a_time = self.changing.lock().await;
        self.member.confirm_by_quorum().await?;
        self.has_caught_up.store(true, std::sync::atomic::Ordering::Release);
        self.refresh().await;
        let planned = plan(&self.rules())?;
        if planned.is_empty() {
            return Ok(());
        }
        let schema = index_and_triggers().into_iter().map(|sql| statement(&sql, Vec::new()));
        let statements = schema.chain(planned).collect();
        tables::write(&self.member, &ACCESS, statements).await?;
        self.refresh().await;
        Ok(())
    }

    /// Turns access control on or off. If the cluster had no admin, returns the token of a new one.
    pub(crate) async fn set_enabled(&self, is_on: bool) -> Result<Option<String>, Failure> {
        let mut token = None;
        self.change(|rules| {
            let mut statements = vec![set_access(if is_on { "users" } else { "open" })];
            if is_on && rules.tables().admins.is_empty() {
                statements.extend(add_first_admin(rules, token.insert(caller::generate(TOKEN))));
            }
            Ok(statements)
        })
        .await?;
        Ok(token)
    }

    /// Adds a user, or changes one.
    pub(crate) async fn put_user(
        &self,
        name: &str,
        change: &UserChange,
        expected: ExpectedUser,
    ) -> Result<(), Failure> {
        check_user_name(name)?;
        let mut statements =
            vec![statement("INSERT OR IGNORE INTO users(name) VALUES(?)", params![name])];

        if change.remove_password {
            if change.password.is_some() {
                return refuse("give either a password or remove_password");
            }
            statements
                .push(statement("UPDATE users SET password = NULL WHERE name = ?", params![name]));
        }
        if let Some(password) = &change.password {
            if !PASSWORD_BYTES.contains(&password.len()) || Caller::is_token(password) {
                return refuse("a password has 8 to 1,024 bytes, and does not begin with qt_");
            }
            let hash = self.passwords.hash(self.member.env().executor, password.clone()).await;
            let row = params![hash.ok_or(Failure::NotLeader)?, name];
            statements.push(statement("UPDATE users SET password = ? WHERE name = ?", row));
        }
        let has_password = match &change.password {
            Some(password) if expected == ExpectedUser::New => {
                self.has_password(name, password).await
            }
            _ => true,
        };

        self.change(|rules| {
            // Otherwise a mistyped name would add a user, instead of changing the intended one.
            if change.remove_password || expected == ExpectedUser::Existing {
                check_user(rules, name)?;
            }
            let tables = rules.tables();
            let present = tables.users.get(name);
            if present.is_none() {
                self.check_count(tables.users.size() + 1, "users")?;
            }

            // Adding a user again succeeds if it changes nothing, so a request can be repeated.
            if let Some(present) = present.filter(|_| expected == ExpectedUser::New) {
                let has_roles = |roles: &BTreeMap<String, String>| {
                    let grants = present.grants.iter().map(|(on, role)| (on, role.name()));
                    grants.eq(roles.iter().map(|(on, role)| (on, role.as_str())))
                };
                if !has_password || !change.roles.as_ref().is_none_or(has_roles) {
                    return refuse(format!(
                        "the user {name} exists, with other roles or another password: to change \
                         that user, run `quire user change {name}`"
                    ));
                }
            }

            let Some(roles) = &change.roles else { return Ok(statements) };
            let replaced = present.map_or(0, |user| user.grants.len());
            // Removing roles must work even while their count exceeds a lowered limit.
            if roles.len() > replaced {
                let count = tables.grant_count - replaced + roles.len();
                self.check_count(count, "roles")?;
            }
            if roles.get(ALL).is_none_or(|role| role != Permission::Admin.name()) {
                check_other_admin(rules, name)?;
            }
            statements.extend(set_roles(name, roles)?);
            Ok(statements)
        })
        .await
    }

    /// Removes a user with its roles and tokens.
    pub(crate) async fn remove_user(&self, name: &str) -> Result<(), Failure> {
        self.change(|rules| {
            check_user(rules, name)?;
            check_other_admin(rules, name)?;
            let rows = ["users WHERE name", "grants WHERE user", "tokens WHERE user"];
            let removals =
                rows.map(|rows| statement(&format!("DELETE FROM {rows} = ?"), params![name]));
            let forgotten = dropped::forget_user(name);
            Ok(removals.into_iter().chain(forgotten).chain([record_revocation()]).collect())
        })
        .await
    }

    /// Makes a token for a user. Only the caller ever sees it.
    pub(crate) async fn add_token(
        &self,
        user: &str,
        scope: &TokenScope,
    ) -> Result<String, Failure> {
        check_scope(scope.database.as_deref(), scope.role.as_deref())?;
        let (token, now) = (caller::generate(TOKEN), self.now());
        self.change(|rules| {
            check_user(rules, user)?;
            self.check_count(rules.tables().tokens.size() + 1, "tokens")?;
            let forget = statement("DELETE FROM tokens WHERE expires < ?", params![now]);
            Ok(vec![forget, add_token(&token, user, scope, now)])
        })
        .await?;
        Ok(token)
    }

    pub(crate) async fn remove_token(&self, id: &str) -> Result<(), Failure> {
        self.change(|rules| match rules.tables().tokens.contains_key(id) {
            true => Ok(vec![
                statement("DELETE FROM tokens WHERE id = ?", params![id]),
                record_revocation(),
            ]),
            false => refuse("there is no token with this id: see `quire user list`"),
        })
        .await
    }

    /// Moves the roles and tokens of a database to its new name. So a later database with the old
    /// name belongs to no user.
    pub(crate) async fn move_grants(&self, from: &str, to: &str) -> Result<(), Failure> {
        if self.rules().tables().users.is_empty() {
            return Ok(());
        }
        let change = |table| {
            let sql = format!("UPDATE OR REPLACE {table} SET database = ? WHERE database = ?");
            statement(&sql, params![to, from])
        };
        self.change(|_| Ok(["grants", "tokens"].map(change).into())).await
    }

    /// Sets the name that a member's certificate must have.
    pub(crate) async fn rename_certificate(&self, id: NodeId, name: &str) -> Result<(), Failure> {
        if self.member.core().view().members.iter().all(|member| member.id != id) {
            return refuse(format!("node {id} is no member"));
        }
        if name.is_empty() || name.len() > 253 {
            return refuse("a certificate's name is a DNS name");
        }
        self.change(|_| Ok(vec![record_certificate(id, &name.to_ascii_lowercase())])).await
    }

    /// Makes an invitation, with which one new node gets the cluster's secret.
    pub(crate) async fn invite(&self) -> Result<String, Failure> {
        let secret = self.tls.as_ref().and_then(|tls| tls.secret());
        let Some(secret) = secret else {
            return refuse("this cluster has no secret, so a new node needs no invitation");
        };
        let invitation =
            format!("{}_{}", caller::generate(INVITATION), secret.fingerprints().concat());
        let Some(line) = secret.only_line() else {
            return refuse("the secret is being replaced: remove its old line first");
        };
        let ((id, hash), now) = (invitation_hash(&invitation, line), self.now());
        let row = params![id, hash, now + INVITATION_VALID_FOR.as_secs().cast_signed()];
        let forget = format!(
            "DELETE FROM invitations WHERE expires < ? \
             OR rowid <= (SELECT max(rowid) FROM invitations) - {}",
            limits::RULES_ROWS_MAX
        );
        let add = statement("INSERT INTO invitations VALUES(?, ?, ?, NULL)", row);
        self.change(|_| Ok(vec![statement(&forget, params![now]), add])).await?;
        Ok(invitation)
    }

    /// Answers an invited node. The invitation is marked as used before the secret is sent.
    pub(crate) async fn redeem(&self, request: &JoinRequest, caller: &Caller) -> JoinReply {
        let leader = self.member.leadership().leader.filter(|(id, _)| *id != self.member.id());
        let ask_leader = address::for_members(&leader.unwrap_or_default().1).to_owned();
        if self.member.leading_term().is_err() {
            return JoinReply::AskLeader(ask_leader);
        }
        let refused = || {
            let why =
                "the invitation is wrong, used or expired: make one with `quire cluster invite`";
            JoinReply::Refused(why.to_owned())
        };
        let secret = self.tls.as_ref().and_then(|tls| tls.secret());
        let Some(line) = secret.as_ref().and_then(Secret::only_line) else { return refused() };
        let (id, hash) = invitation_hash(&request.invitation, line);
        // The check in memory keeps callers without an invitation away from SQL and from consensus.
        if !self.rules().tables().invitations.contains(hash.as_slice()) {
            return refused();
        }
        let sql = "UPDATE invitations SET used_by = ?1 \
                   WHERE hash = ?2 AND expires > ?3 AND coalesce(used_by, ?1) = ?1";
        let mark = statement(sql, params![request.run, hash, self.now()]);
        let marked = self.change(|_| Ok(vec![BatchStatement { changes: Some(1), ..mark }])).await;
        match marked {
            Ok(()) => {
                self.audit(caller, format_args!("use the invitation {id}"));
                JoinReply::Secret(format!("{line}\n"))
            }
            Err(Failure::Sql(error)) if error.code as u64 == code::WRONG_ROW_COUNT => refused(),
            _ => JoinReply::AskLeader(ask_leader),
        }
    }

    /// On the leader: creates the first admin, and records the members' certificates. `first_token`
    /// is the token that this process has written to [`TOKEN_FILE`], until its commit is known to
    /// have succeeded or failed.
    pub(super) async fn run_leader_duties(
        &self,
        disk: &Arc<dyn Disk>,
        first_token: &mut Option<String>,
    ) -> Result<(), Failure> {
        let (rules, executor) = (self.rules(), self.member.env().executor);
        if let Some(token) = first_token.take_if(|_| rules.tables().is_on.is_some()) {
            if rules.tables().tokens.contains_key(&id_and_hash(&token).0) {
                tracing::info!(
                    "access control is on: the token of its first admin is in the file \
                     {TOKEN_FILE} of this node's data directory"
                );
            } else {
                // Another leader was faster.
                let disk = disk.clone();
                executor.blocking(move || disk.remove(TOKEN_FILE)).await;
            }
        }
        if self.member.leading_term().is_err() {
            return Ok(());
        }

        // A new cluster gets its first admin. The token goes to the file first, because a crash
        // after the commit would otherwise lock everybody out.
        let may_be_new = self.is_on_by_default && rules.tables().is_on.is_none();
        if may_be_new && self.confirmed_rules().await?.tables().is_on.is_none() {
            let token = first_token.get_or_insert_with(|| caller::generate(TOKEN)).clone();
            let (disk, line) = (disk.clone(), format!("{token}\n"));
            let write = move || quire_disk::replace(&*disk, TOKEN_FILE, line.as_bytes());
            executor.blocking(write).await.ok_or(Failure::NotLeader)?.or_else(refuse)?;
            self.change(|rules| {
                let first = [set_access("users")].into_iter().chain(add_first_admin(rules, &token));
                Ok(first.filter(|_| rules.tables().is_on.is_none()).collect())
            })
            .await?;
        }

        if self.new_certificates(&rules).is_empty() {
            return Ok(());
        }
        self.change(|rules| Ok(self.new_certificates(rules))).await
    }

    /// Returns the present rules, after a quorum has confirmed this leader.
    pub(super) async fn confirmed_rules(&self) -> Result<Arc<AccessRules>, Failure> {
        self.member.confirm_by_quorum().await?;
        self.refresh().await;
        Ok(self.rules())
    }

    /// Returns the statements that record the certificates of new members, and forget old members.
    fn new_certificates(&self, rules: &AccessRules) -> Vec<BatchStatement> {
        let Some(own) = self.tls.as_ref().and_then(|tls| tls.own_name()) else { return Vec::new() };
        let (members, recorded) = (self.member.core().view().members, &rules.tables().certificates);
        let mut seen = self.peer_names.lock();
        seen.insert(self.member.id(), own);
        let new = members.iter().filter(|member| !recorded.contains_key(&member.id));
        let new =
            new.filter_map(|member| Some(record_certificate(member.id, seen.get(&member.id)?)));
        let gone = recorded.keys().filter(|id| members.iter().all(|member| member.id != **id));
        let forget = |id: &NodeId| statement("DELETE FROM members WHERE node = ?", params![id]);
        new.chain(gone.map(forget)).collect()
    }
}

/// The hash includes the secret. So an invitation that was made before the secret changed does not
/// get the new one.
fn invitation_hash(invitation: &str, secret: &str) -> (String, caller::Hash) {
    id_and_hash(&format!("{invitation} {secret}"))
}

fn record_certificate(id: NodeId, name: &str) -> BatchStatement {
    statement("REPLACE INTO members VALUES(?, ?)", params![id, name])
}

fn check_user(rules: &AccessRules, name: &str) -> Result<(), Failure> {
    match rules.tables().users.contains_key(name) {
        true => Ok(()),
        false => refuse(format!("there is no user {name}: see `quire user list`")),
    }
}
