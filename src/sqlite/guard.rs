//! Rules for a client's SQL. While SQLite prepares a statement, it asks a callback (the authorizer)
//! to allow or deny each action. This module answers, and records which kind of connection the
//! statement needs. [`pragma`] has the rules for PRAGMAs.
//!
//! A shared connection serves several sessions. So it refuses a statement that uses per-connection
//! state, such as a transaction or a temp table. The session then prepares the statement on a
//! connection of its own.
//!
//! The authorizer also records the [`Permission`] that a statement needs. The statement keeps that
//! permission in the cache, and is checked against its caller's permission each time it is used.
//!
//! *Invariant*: unknown actions are denied. No statement names a file. No statement of a client
//! writes to a table of the node itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rusqlite::ffi::SQLITE_ATTACH;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization};

use super::verdict::ActionVerdict;
use super::{SqlText, pragma};
use quire_base::Permission;
use quire_base::sql::RESERVED_PREFIX;
pub(crate) use quire_base::sql::is_reserved;
use quire_base::sql::lexer::is_any;
use quire_base::sql::{self, Verb};

/// Findings of the authorizer about the statement that SQLite prepares. A statement from the cache
/// is not prepared again, so the authorizer finds nothing. Statements that are denied or that set
/// `pins_connection` are never cached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthorizerFindings {
    pub needs_own_connection: bool,
    /// True when the statement changes state that outlives the transaction, such as a temp table.
    pub pins_connection: bool,
    /// Description of the refused action, for the client's error message and the node's log.
    pub denied: Option<String>,
    /// Value of `PRAGMA busy_timeout = N`: the longest time the session waits for the write slot.
    pub busy_timeout: Option<Duration>,
    /// Tables that the statement must not analyze.
    unanalyzed: Vec<String>,
}

/// Functions with answers that depend on the session's earlier statements.
const SESSION_FUNCTIONS: &[&str] = &["last_insert_rowid", "changes", "total_changes"];

const DENIED_FUNCTIONS: &[&str] = &["load_extension", "fts3_tokenizer"];

fn verdict_for(action: &AuthAction<'_>, shared: bool) -> ActionVerdict {
    match action {
        // SQLite passes no name unless it is a literal.
        AuthAction::Unknown { code: SQLITE_ATTACH, .. } => ActionVerdict::Deny(
            "ATTACH of a parameter or an expression: write ':memory:' or '', because no file can \
             be attached"
                .to_owned(),
        ),
        AuthAction::Unknown { code, .. } => ActionVerdict::Deny(format!("action {code}")),
        AuthAction::Attach { filename: "" | ":memory:" } => {
            ActionVerdict::NeedsOwnConnection { pins: true }
        }
        // The reason is logged, and a file's name may hold a key. VACUUM INTO attaches its target.
        AuthAction::Attach { .. } => ActionVerdict::Deny(
            "ATTACH or VACUUM INTO a file: for a copy of the database, run `quire dump`".to_owned(),
        ),
        AuthAction::Detach { .. } => ActionVerdict::NeedsOwnConnection { pins: true },
        AuthAction::Transaction { .. } | AuthAction::Savepoint { .. } => {
            ActionVerdict::NeedsOwnConnection { pins: false }
        }
        AuthAction::CreateTempTable { .. }
        | AuthAction::CreateTempView { .. }
        | AuthAction::CreateTempTrigger { .. }
        | AuthAction::CreateTempIndex { .. } => ActionVerdict::NeedsOwnConnection { pins: true },
        AuthAction::Pragma { pragma_name, pragma_value } => {
            pragma::verdict_for(pragma_name, *pragma_value, shared)
        }
        AuthAction::Function { function_name } => verdict_for_function(function_name),
        _ => ActionVerdict::Allow,
    }
}

/// True when `sql` begins with CREATE or ALTER and may name a reserved table. Such a statement
/// could give a table a reserved name, or use a reserved table in a foreign key, view or trigger.
/// SQLite cannot be asked, because it looks these names up only when they are used.
pub(crate) fn defines_reserved(sql: &str) -> bool {
    if !matches!(Verb::of(sql), Verb::Create | Verb::Alter) || reserved_words(sql).next().is_none()
    {
        return false;
    }
    let mut before = "";
    sql::lexer::tokens(sql).any(|token| {
        let before = std::mem::replace(&mut before, token);
        // A virtual table can name tables inside strings. After a parameter's prefix, SQLite may
        // tokenize differently than we do. In both cases any reserved word in `sql` counts.
        let is_unclear = is_any(before, &["VIRTUAL"]) && is_any(token, &["TABLE"])
            || token.starts_with(['?', ':', '@', '$', '#']);
        // SQLite takes a string as the name of a table, except where only a value can stand.
        let is_value = token.starts_with('\'')
            && is_any(before, &["LIKE", "GLOB", "REGEXP", "DEFAULT", "=", "<", ">"]);
        is_unclear || !is_value && is_reserved(token.trim_start_matches(['\'', '"', '`', '[']))
    })
}

/// If `sql` could read a reserved table unnoticed, returns it with each reserved name changed to
/// one that does not exist. SQLite reads columns without asking the authorizer in a join by USING
/// or NATURAL. Older versions also do so in `INSERT INTO t SELECT * FROM u`.
fn with_unused_reserved_names(sql: &str, is_readonly: bool) -> Option<String> {
    reserved_words(sql).next()?;
    let upper = sql.to_ascii_uppercase();
    if !(!is_readonly && upper.contains("SELECT")
        || upper.contains("USING")
        || upper.contains("NATURAL"))
    {
        return None;
    }
    let (mut renamed, mut copied) = (String::new(), 0);
    for end in reserved_words(sql).map(|at| at + RESERVED_PREFIX.len()) {
        renamed.extend([&sql[copied..end], "0"]);
        copied = end;
    }
    Some(renamed + &sql[copied..])
}

/// Positions of the words with the reserved prefix, also in strings and comments.
fn reserved_words(sql: &str) -> impl Iterator<Item = usize> {
    let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b"_$".contains(&byte);
    let (sql, prefix) = (sql.as_bytes(), RESERVED_PREFIX.as_bytes());
    sql.windows(prefix.len()).enumerate().filter_map(move |(at, window)| {
        let before = at.checked_sub(1).and_then(|before| sql.get(before));
        let is_start = !before.is_some_and(|before| is_name(*before));
        (window.eq_ignore_ascii_case(prefix) && is_start).then_some(at)
    })
}

/// True when the action writes to a reserved table in the database `main`. Such writes to other
/// databases must be allowed, because VACUUM copies the reserved tables into a temporary database.
fn writes_reserved(context: &AuthContext<'_>) -> bool {
    if let AuthAction::DropTable { table_name } = context.action {
        return is_reserved(table_name) && context.database_name == Some("main");
    }
    written_table(context).is_some_and(is_reserved)
}

/// Returns the permission that an action needs, other than [`Permission::Write`].
fn needed_for(context: &AuthContext<'_>) -> Permission {
    let in_main = |database: Option<&str>| match database {
        None | Some("main") => Permission::Schema,
        Some(_) => Permission::Read,
    };
    match context.action {
        AuthAction::Read { table_name, .. } if is_reserved(table_name) => Permission::Admin,
        AuthAction::Pragma { pragma_name, pragma_value }
            if pragma::needs_schema_role(pragma_name, pragma_value) =>
        {
            Permission::Schema
        }
        AuthAction::AlterTable { database_name, .. } => in_main(Some(database_name)),
        AuthAction::DropTable { .. }
        | AuthAction::DropIndex { .. }
        | AuthAction::DropView { .. }
        | AuthAction::DropTrigger { .. }
        | AuthAction::DropVtable { .. }
        | AuthAction::Reindex { .. }
        | AuthAction::Analyze { .. } => in_main(context.database_name),
        ref action if creates(action) => in_main(context.database_name),
        _ => Permission::Read,
    }
}

/// Returns the table in `main` in which the action changes rows.
fn written_table<'a>(context: &AuthContext<'a>) -> Option<&'a str> {
    let (AuthAction::Insert { table_name }
    | AuthAction::Update { table_name, .. }
    | AuthAction::Delete { table_name }) = context.action
    else {
        return None;
    };
    (context.database_name == Some("main") && table_name != "sqlite_master").then_some(table_name)
}

/// True for the table in which `quire_events::erasure` stores its encryption keys.
pub(super) fn is_key_table(name: &str) -> bool {
    name.eq_ignore_ascii_case("ev_key")
}

fn creates(action: &AuthAction<'_>) -> bool {
    matches!(
        action,
        AuthAction::CreateTable { .. }
            | AuthAction::CreateIndex { .. }
            | AuthAction::CreateView { .. }
            | AuthAction::CreateTrigger { .. }
            | AuthAction::CreateVtable { .. }
    )
}

fn verdict_for_function(name: &str) -> ActionVerdict {
    let is = |list: &[&str]| is_any(name, list);
    if is(DENIED_FUNCTIONS) {
        ActionVerdict::Deny(format!("function {name}"))
    } else if is(SESSION_FUNCTIONS) {
        ActionVerdict::NeedsOwnConnection { pins: false }
    } else {
        ActionVerdict::Allow
    }
}

/// State that a connection and its authorizer share.
#[derive(Default)]
pub(crate) struct Guard {
    /// True when several sessions use the connection.
    shared: bool,
    /// Set while `findings` is not empty. Most statements read only this flag and need not lock
    /// `findings`.
    has_findings: AtomicBool,
    findings: Mutex<AuthorizerFindings>,
    internal: AtomicBool,
    /// Set, and never cleared, once a client may have left state on the connection.
    has_client_state: AtomicBool,
    /// Permission of the connection's present user.
    granted: AtomicPermission,
    /// Highest result of [`needed_for`] since the statement began.
    needed: AtomicPermission,
    /// Set if there was a [`written_table`] since the statement began.
    writes_main: AtomicBool,
    /// Set if the statement has named a table or a view to create in `main`.
    names_new_table: AtomicBool,
    /// Set, and never cleared, once a statement that writes to `ev_key` was prepared.
    writes_keys: AtomicBool,
}

#[derive(Default)]
struct AtomicPermission(AtomicU8);

impl AtomicPermission {
    fn get(&self) -> Permission {
        let at = usize::from(self.0.load(Ordering::Relaxed));
        Permission::ROLES.get(at).copied().unwrap_or(Permission::Node)
    }

    fn set(&self, permission: Permission) {
        self.0.store(permission as u8, Ordering::Relaxed);
    }
}

/// Returns the text for a statement that needs more than its caller has.
fn lacks(needed: Permission) -> String {
    match needed {
        Permission::Node => "writing to a reserved table (_quire_...)".to_owned(),
        role => format!("this needs the role {role}"),
    }
}

impl Guard {
    pub(crate) fn new(shared: bool) -> Arc<Guard> {
        let guard = Arc::new(Guard { shared, ..Guard::default() });
        guard.set_permission(Permission::Admin);
        guard
    }

    #[inline]
    pub(crate) fn permission(&self) -> Permission {
        self.granted.get()
    }

    pub(crate) fn set_permission(&self, permission: Permission) {
        self.granted.set(permission);
    }

    /// Returns the permission that `sql` needs. SQLite must have just prepared it.
    /// `is_valid` says if SQLite can prepare another text.
    pub(crate) fn needed<E>(
        &self,
        sql: SqlText<'_>,
        is_readonly: bool,
        is_valid: impl FnOnce(&str) -> Result<bool, E>,
    ) -> Result<Permission, E> {
        // R-tree prepares its own writes even for a query. So SQLite's flag must agree.
        let writes = !is_readonly && self.writes_main.load(Ordering::Relaxed);
        let needed = match sql.verb {
            Verb::Vacuum => Permission::Admin,
            _ if writes => Permission::Write,
            _ => Permission::Read,
        };
        let needed = needed.max(self.needed.get());
        // If the statement still compiles with those names changed, it uses no reserved table.
        if needed < Permission::Admin
            && let Some(renamed) = with_unused_reserved_names(sql.text, is_readonly)
            && !is_valid(&renamed)?
        {
            return Ok(Permission::Admin);
        }
        Ok(needed)
    }

    /// True when the present user has the permission `needed`. Otherwise records the refusal.
    #[inline]
    pub(crate) fn allows(&self, needed: Permission) -> bool {
        if needed > self.permission() {
            self.record_denial(&lacks(needed));
        }
        needed <= self.permission()
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.shared
    }

    /// Clears the findings before a statement is prepared.
    #[inline]
    pub(crate) fn begin(&self) {
        self.needed.set(Permission::Read);
        self.writes_main.store(false, Ordering::Relaxed);
        self.names_new_table.store(false, Ordering::Relaxed);
        if self.has_findings() {
            self.update_findings(|findings| *findings = AuthorizerFindings::default());
            self.has_findings.store(false, Ordering::Relaxed);
        }
    }

    pub(crate) fn findings(&self) -> AuthorizerFindings {
        if self.has_findings() {
            self.findings.lock().clone()
        } else {
            AuthorizerFindings::default()
        }
    }

    /// True when the prepared statement changes state that outlives the transaction.
    #[inline]
    pub(crate) fn pins_connection(&self) -> bool {
        self.has_findings() && self.findings().pins_connection
    }

    pub(crate) fn has_client_state(&self) -> bool {
        self.has_client_state.load(Ordering::Relaxed)
    }

    /// True once a statement that writes to `ev_key` was prepared. It may still be in the cache.
    #[inline]
    pub(crate) fn writes_keys(&self) -> bool {
        self.writes_keys.load(Ordering::Relaxed)
    }

    #[inline]
    fn has_findings(&self) -> bool {
        self.has_findings.load(Ordering::Relaxed)
    }

    fn update_findings(&self, with: impl FnOnce(&mut AuthorizerFindings)) {
        with(&mut self.findings.lock());
        self.has_findings.store(true, Ordering::Relaxed);
    }

    /// Records why the statement is refused. The first reason counts.
    pub(crate) fn record_denial(&self, what: &str) {
        self.update_findings(|findings| {
            findings.denied.get_or_insert(what.to_owned());
        });
    }

    pub(crate) fn record_busy_timeout(&self, timeout: Duration) {
        self.update_findings(|findings| findings.busy_timeout = Some(timeout));
    }

    /// Makes SQLite leave out these tables if the next statement runs ANALYZE.
    pub(crate) fn skip_analysis_of(&self, tables: Vec<String>) {
        self.update_findings(|findings| findings.unanalyzed = tables);
    }

    /// Allows everything while `internal` is set, for statements of the node itself.
    pub(crate) fn set_internal(&self, internal: bool) {
        self.internal.store(internal, Ordering::Relaxed);
    }

    /// Answers SQLite's authorizer callback.
    pub(crate) fn authorize(&self, context: &AuthContext<'_>) -> Authorization {
        if self.internal.load(Ordering::Relaxed) {
            return Authorization::Allow;
        }

        let needed = if writes_reserved(context) {
            Permission::Node
        } else {
            self.needed_to_create(context).unwrap_or_else(|| needed_for(context))
        };
        self.needed.set(needed.max(self.needed.get()));
        if let Some(table) = written_table(context) {
            self.writes_main.store(true, Ordering::Relaxed);
            self.writes_keys.fetch_or(is_key_table(table), Ordering::Relaxed);
        }

        let verdict = match verdict_for(&context.action, self.shared) {
            _ if super::heap::is_stack_too_deep() => {
                ActionVerdict::Deny("a statement that is nested this deeply".to_owned())
            }
            _ if needed > self.permission() => ActionVerdict::Deny(lacks(needed)),
            ActionVerdict::Allow if self.is_unwanted_analysis(&context.action) => {
                ActionVerdict::Ignore
            }
            // SQLite reports `CREATE TABLE temp.t` as `CreateTable`, not as `CreateTempTable`.
            ActionVerdict::Allow
                if context.database_name == Some("temp") && creates(&context.action) =>
            {
                ActionVerdict::NeedsOwnConnection { pins: true }
            }
            verdict => verdict,
        };
        match verdict {
            ActionVerdict::Allow => Authorization::Allow,
            ActionVerdict::Ignore => Authorization::Ignore,
            ActionVerdict::NeedsOwnConnection { pins } => self.require_own_connection(pins),
            ActionVerdict::Deny(what) => {
                self.record_denial(&what);
                Authorization::Deny
            }
        }
    }

    /// With IF NOT EXISTS, a statement may create nothing. SQLite authorizes the CREATE before it
    /// checks whether the table exists. So the schema role is required only for the update of
    /// `sqlite_master` that follows.
    fn needed_to_create(&self, context: &AuthContext<'_>) -> Option<Permission> {
        let names_new_table = &self.names_new_table;
        match context.action {
            _ if context.database_name != Some("main") => None,
            AuthAction::CreateTable { .. } | AuthAction::CreateView { .. } => {
                names_new_table.store(true, Ordering::Relaxed);
                Some(Permission::Read)
            }
            AuthAction::Update { table_name: "sqlite_master", .. } => {
                names_new_table.load(Ordering::Relaxed).then_some(Permission::Schema)
            }
            _ => None,
        }
    }

    fn is_unwanted_analysis(&self, action: &AuthAction<'_>) -> bool {
        matches!(action, AuthAction::Analyze { table_name }
            if self.findings().unanalyzed.iter().any(|it| it == table_name))
    }

    pub(super) fn require_own_connection(&self, pins: bool) -> Authorization {
        self.update_findings(|findings| {
            findings.needs_own_connection = true;
            findings.pins_connection |= pins;
        });
        if self.shared {
            return Authorization::Deny;
        }
        self.has_client_state.fetch_or(pins, Ordering::Relaxed);
        Authorization::Allow
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nameless_databases_are_attached() {
        let attach = |filename| verdict_for(&AuthAction::Attach { filename }, true);
        assert_eq!(attach(":memory:"), ActionVerdict::NeedsOwnConnection { pins: true });
        assert!(matches!(attach("x.db"), ActionVerdict::Deny(_)));
        let unknown = AuthAction::Unknown { code: 24, arg1: None, arg2: None };
        assert!(matches!(verdict_for(&unknown, true), ActionVerdict::Deny(_)));
    }
    #[test]
    fn reserved_names_in_definitions() {
        for sql in [
            "CREATE TABLE _quire_x(a)",
            "alter table t rename to \"_QUIRE_requests\"",
            "/* x */ CREATE TABLE t(a REFERENCES [_Quire_requests])",
            "CREATE TRIGGER r AFTER INSERT ON t BEGIN DELETE FROM main._quire_requests; END",
            // SQLite treats byte order marks as blanks.
            "\u{feff}CREATE TRIGGER r AFTER INSERT ON _quire_requests BEGIN SELECT 1; END",
            "ALTER TABLE t RENAME TO \u{feff}_quire_requests",
            "CREATE VIEW v AS SELECT * FROM t, '_quire_requests'",
            "CREATE VIRTUAL TABLE f USING fts5(change, content='_quire_changes')",
        ] {
            assert!(defines_reserved(sql), "{sql}");
        }
        for sql in [
            "CREATE TABLE my_quire_x(a)",
            "SELECT * FROM _quire_x",
            "CREATE",
            "CREATE VIEW v AS SELECT name FROM sqlite_schema WHERE name NOT LIKE '_quire_%'",
            "CREATE TABLE t(a CHECK (a IN ('see _quire_changes'))) -- unlike _quire_requests",
        ] {
            assert!(!defines_reserved(sql), "{sql}");
        }
        assert!(is_reserved("_QUIRE_requests") && !is_reserved("_quire") && !is_reserved("é"));
    }
}
