//! Rules for the PRAGMAs of clients.
//!
//! Most programs begin with PRAGMAs such as `journal_mode = WAL`. The node decides such settings.
//! So these PRAGMAs succeed on any connection and change nothing. Only a small `cache_size` takes
//! effect, on an unshared connection.
//!
//! Many PRAGMAs take effect while they are *prepared*, so skipping their execution is not enough.
//! The node disables a PRAGMA in one of two ways. If SQLite would answer the PRAGMA with a row,
//! [`replace`] turns the PRAGMA into a query that returns the current value. Otherwise the
//! authorizer tells SQLite to ignore the PRAGMA ([`verdict_for`]).
//!
//! *Invariant*: the functions are pure. Unknown PRAGMAs are denied.

use std::borrow::Cow;
use std::time::Duration;

use super::SqlText;
use super::tokens::{is_any, quoted};
use super::verdict::ActionVerdict;
use quire_base::limits;
use quire_base::sql::Verb;
use quire_base::sql::pragma::Pragma;

/// PRAGMAs that only read, with or without an argument.
const INTROSPECTION: &[&str] = &[
    "table_info",
    "table_xinfo",
    "table_list",
    "index_list",
    "index_info",
    "index_xinfo",
    "foreign_key_list",
    "foreign_key_check",
    "integrity_check",
    "quick_check",
    "database_list",
    "compile_options",
    "collation_list",
    "function_list",
    "module_list",
    "pragma_list",
];

/// PRAGMAs that only read, and are denied with an argument.
const READ_ONLY: &[&str] =
    &["page_count", "max_page_count", "freelist_count", "schema_version", "data_version"];

const WRITING: &[&str] = &["user_version", "application_id", "incremental_vacuum", "optimize"];

/// Settings that the node decides, each with the query for its current value. The query is empty
/// where setting the PRAGMA returns no row in SQLite.
const NODE_CONTROLLED: &[(&str, &str)] = &[
    ("analysis_limit", "PRAGMA analysis_limit"),
    ("automatic_index", ""),
    ("cache_size", ""),
    ("cache_spill", ""),
    ("checkpoint_fullfsync", ""),
    ("encoding", ""),
    ("fullfsync", ""),
    // A SELECT, because SQLite treats even `PRAGMA journal_mode` without a value as a write.
    ("journal_mode", "SELECT * FROM pragma_journal_mode"),
    ("journal_size_limit", "PRAGMA journal_size_limit"),
    ("locking_mode", "PRAGMA locking_mode"),
    ("mmap_size", "SELECT 0 AS mmap_size"),
    ("page_size", ""),
    ("read_uncommitted", ""),
    ("shrink_memory", ""),
    ("soft_heap_limit", "PRAGMA soft_heap_limit"),
    ("synchronous", ""),
    ("temp_store", ""),
    ("threads", "PRAGMA threads"),
    ("trusted_schema", ""),
    ("wal_autocheckpoint", "PRAGMA wal_autocheckpoint"),
    // SQLite's answer for a database without a write-ahead log.
    ("wal_checkpoint", "SELECT 0 AS busy, -1 AS log, -1 AS checkpointed"),
];

/// Boolean PRAGMAs with the only value that a client may set. The opposite value would change the
/// results of queries or weaken SQLite's checks.
const FIXED: &[(&str, bool)] = &[
    ("cell_size_check", true),
    ("count_changes", false),
    ("empty_result_callbacks", false),
    ("full_column_names", false),
    ("reverse_unordered_selects", false),
    ("short_column_names", true),
    ("writable_schema", false),
];

pub(crate) const FOREIGN_KEYS: &str = "foreign_keys";
pub(crate) const DEFER_FOREIGN_KEYS: &str = "defer_foreign_keys";
pub(crate) const SECURE_DELETE: &str = "secure_delete";

/// Boolean PRAGMAs that each session may set for itself, with their value on a new connection. The
/// order must stay, because Hrana's batons (the tokens of streams) carry [`SessionSetting::bit`].
const SESSION: &[(&str, bool)] = &[
    ("case_sensitive_like", false),
    (DEFER_FOREIGN_KEYS, false),
    (FOREIGN_KEYS, true),
    ("ignore_check_constraints", false),
    ("legacy_alter_table", false),
    ("query_only", false),
    ("recursive_triggers", false),
    (SECURE_DELETE, false),
];

/// Limit for `PRAGMA cache_size`, in pages, or in KiB for a negative value.
const CACHE_SIZE_MAX: u64 = 65_536;

fn find<T: Copy>(list: &[(&str, T)], name: &str) -> Option<T> {
    list.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, about)| *about)
}

/// Returns the authorizer's verdict on a PRAGMA. `shared`: several sessions use the connection.
pub(super) fn verdict_for(name: &str, value: Option<&str>, shared: bool) -> ActionVerdict {
    let is = |list: &[&str]| is_any(name, list);
    let deny = || ActionVerdict::Deny(format!("PRAGMA {}", name.to_ascii_lowercase()));
    if is(INTROSPECTION) || is(WRITING) {
        return ActionVerdict::Allow;
    }
    if name.eq_ignore_ascii_case("auto_vacuum") {
        return if value.is_some() {
            ActionVerdict::NeedsOwnConnection { pins: true }
        } else {
            ActionVerdict::Allow
        };
    }
    if name.eq_ignore_ascii_case("busy_timeout") {
        // The timeout differs between sessions, so reading it needs an unshared connection. A
        // new timeout takes effect through `replace`. A value that `replace` cannot parse arrives
        // here and is ignored.
        return if value.is_some() {
            ActionVerdict::Ignore
        } else {
            ActionVerdict::NeedsOwnConnection { pins: false }
        };
    }
    let (decided, fixed, session) =
        (find(NODE_CONTROLLED, name).is_some(), find(FIXED, name), find(SESSION, name));
    let Some(value) = value else {
        let known = decided || fixed.is_some() || session.is_some() || is(READ_ONLY);
        return if known { ActionVerdict::Allow } else { deny() };
    };
    match (fixed, session) {
        (Some(position), _) if parse_boolean(value) == Some(position) => ActionVerdict::Ignore,
        (_, Some(position)) if shared && parse_boolean(value) == Some(position) => {
            ActionVerdict::Ignore
        }
        (_, Some(_)) => ActionVerdict::NeedsOwnConnection { pins: true },
        _ if !shared && name.eq_ignore_ascii_case("cache_size") && is_small_cache(value) => {
            ActionVerdict::NeedsOwnConnection { pins: true }
        }
        _ if decided => ActionVerdict::Ignore,
        _ => deny(),
    }
}

/// True when the PRAGMA changes the database's file, or turns off its CHECK constraints.
pub(super) fn needs_schema_role(name: &str, value: Option<&str>) -> bool {
    let is = |list: &[&str]| is_any(name, list);
    is(&["optimize", "incremental_vacuum"])
        || value.is_some() && is(&["user_version", "application_id", "auto_vacuum"])
        || is(&["ignore_check_constraints"])
            && value.is_some_and(|it| parse_boolean(it) != Some(false))
}

/// Reads the argument of a boolean PRAGMA for the authorizer. Returns `None` for rare spellings,
/// such as `0x1`, so that they get the more cautious verdict.
fn parse_boolean(value: &str) -> Option<bool> {
    let on = [("1", true), ("on", true), ("yes", true), ("true", true)];
    let off = [("0", false), ("off", false), ("no", false), ("false", false)];
    find(&on, value).or(find(&off, value))
}

fn is_small_cache(value: &str) -> bool {
    value.parse::<i64>().is_ok_and(|size| size.unsigned_abs() <= CACHE_SIZE_MAX)
}

/// Statement that is prepared in place of a client's PRAGMA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PragmaRewrite {
    pub sql: Cow<'static, str>,
    /// Value of `PRAGMA busy_timeout = N`: the longest time the session waits for the write slot.
    pub busy_timeout: Option<Duration>,
}

/// Replaces `PRAGMA busy_timeout = N`, or a PRAGMA for a setting that the node decides, by a query
/// that returns the effective value. Returns `None` if `sql` needs no replacement. The query's row
/// is discarded if the client's request expects no rows.
pub(crate) fn replace(sql: &str) -> Option<PragmaRewrite> {
    // After a forgotten semicolon, the next statement is part of the text. SQLite must refuse that.
    let pragma = Pragma::parse_exact(sql)?;
    if pragma.is("busy_timeout") {
        // SQLite treats a negative timeout as 0.
        let is_negative = pragma.argument?.starts_with('-');
        let millis = if is_negative { 0 } else { pragma.unsigned_number()? };
        let timeout = Duration::from_millis(millis).min(limits::BUSY_TIMEOUT_MAX);
        let sql = Cow::Owned(format!("SELECT {} AS timeout", timeout.as_millis()));
        return Some(PragmaRewrite { sql, busy_timeout: Some(timeout) });
    }
    let question = find(NODE_CONTROLLED, pragma.name).filter(|question| !question.is_empty())?;
    Some(PragmaRewrite { sql: Cow::Borrowed(question), busy_timeout: None })
}

/// A `PRAGMA optimize` that looks at all tables. By default, SQLite looks only at those that its
/// own connection has queried. But queries run on other connections of the pool.
pub(super) struct OptimizePragma {
    /// The statement up to its argument.
    head: String,
    mask: u64,
}

impl OptimizePragma {
    const DEFAULT: u64 = 0xfffe;
    const ONLY_LISTS: u64 = 1;
    const ALL_TABLES: u64 = 0x1_0000;

    pub(super) fn parse(sql: &str) -> Option<OptimizePragma> {
        let pragma = Pragma::parse_exact(sql).filter(|pragma| pragma.is("optimize"))?;
        let mask =
            pragma.argument.map_or(Some(OptimizePragma::DEFAULT), |_| pragma.unsigned_number())?;
        let schema = pragma.schema.map(|name| quoted(name) + ".").unwrap_or_default();
        Some(OptimizePragma {
            head: format!("PRAGMA {schema}optimize"),
            mask: mask | OptimizePragma::ALL_TABLES,
        })
    }

    pub(super) fn only_lists(&self) -> bool {
        self.mask & OptimizePragma::ONLY_LISTS != 0
    }

    pub(super) fn text(&self) -> String {
        format!("{} = {}", self.head, self.mask)
    }

    /// Returns the variant that only lists the ANALYZE statements that it would run.
    pub(super) fn listing(&self) -> String {
        format!("{} = {}", self.head, self.mask | OptimizePragma::ONLY_LISTS)
    }

    /// Returns the statement that does nothing.
    pub(super) fn idle(&self) -> String {
        format!("{} = 0", self.head)
    }
}

/// True when `sql` names a PRAGMA that checks the database, or that PRAGMA's table.
pub(super) fn checks_integrity(sql: SqlText<'_>) -> bool {
    const CHECKS: [&str; 4] =
        ["integrity_check", "quick_check", "pragma_integrity_check", "pragma_quick_check"];
    matches!(sql.verb, Verb::Pragma | Verb::Select) && sql.has_any_word(&CHECKS)
}

/// True when `sql` is `PRAGMA optimize`. SQLite may report it as read-only, but it can run ANALYZE,
/// which writes. So it needs the write slot.
pub(crate) fn writes(sql: &str) -> bool {
    Pragma::parse(sql).is_some_and(|pragma| pragma.is("optimize"))
}

/// True when `statement` is dqlite's `PRAGMA delete_database`, which takes no argument. SQLite does
/// not know it, so [`verdict_for`] denies it.
pub(crate) fn deletes_database(statement: &str) -> bool {
    let Some(pragma) = Pragma::parse_exact(statement) else { return false };

    // With another schema before it, the PRAGMA must not delete the main database.
    let is_of_main = pragma.schema.is_none_or(|schema| schema.eq_ignore_ascii_case("main"));
    is_of_main && pragma.is("delete_database") && pragma.argument.is_none()
}

/// A value for one of the PRAGMAs that each session may set for itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionSetting {
    /// Index in [`SESSION`].
    at: usize,
    pub is_on: bool,
}

impl SessionSetting {
    /// Returns each setting with the opposite of its default.
    pub(crate) fn all_changed() -> impl Iterator<Item = SessionSetting> {
        SESSION.iter().enumerate().map(|(at, (_, default))| SessionSetting { at, is_on: !default })
    }

    pub(crate) fn name(self) -> &'static str {
        SESSION.get(self.at).map_or("", |(name, _)| name)
    }

    /// True when a new session has this value.
    pub(crate) fn is_default(self) -> bool {
        SESSION.get(self.at).is_some_and(|(_, default)| *default == self.is_on)
    }

    /// Returns a different bit for each name.
    pub(crate) fn bit(self) -> u8 {
        1 << self.at
    }
}

/// Returns the session's setting that `sql` sets. As in SQLite, an unknown word means off, and
/// EXPLAIN does not keep the PRAGMA from taking effect.
pub(crate) fn setting(sql: &str) -> Option<SessionSetting> {
    let pragma = Pragma::parse_after_explain(sql)?;
    let at = SESSION.iter().position(|(name, _)| pragma.is(name))?;
    let is_fast = pragma.is(SECURE_DELETE) && is_any(pragma.argument?, &["fast"]);
    Some(SessionSetting { at, is_on: is_fast || pragma.boolean()? })
}

/// Returns the value that `sql` gives to `PRAGMA foreign_keys`.
pub(crate) fn foreign_keys(sql: &str) -> Option<bool> {
    setting(sql).filter(|it| it.name() == FOREIGN_KEYS).map(|it| it.is_on)
}

/// True when `sql` sets a value, and answers with a row that a request without rows may ignore.
pub(crate) fn echoes_value(sql: SqlText<'_>) -> bool {
    let sets_secure_delete = || setting(sql.text).is_some_and(|it| it.name() == SECURE_DELETE);
    sql.verb == Verb::Pragma && (replace(sql.text).is_some() || sets_secure_delete())
}

/// Returns the mode that `PRAGMA auto_vacuum = ..` asks for.
pub(crate) fn auto_vacuum(sql: &str) -> Option<i64> {
    Pragma::parse(sql).filter(|pragma| pragma.is("auto_vacuum"))?.auto_vacuum_mode()
}

/// True when `sql` sets a value on which no data depends, such as `PRAGMA journal_mode = WAL`.
pub(crate) fn is_harmless(sql: &str) -> bool {
    let Some(pragma) = Pragma::parse(sql) else { return false };

    let is_harmless_name = find(NODE_CONTROLLED, pragma.name).is_some()
        || find(FIXED, pragma.name).is_some()
        || pragma.is("busy_timeout");
    is_harmless_name && pragma.argument.is_some()
}

/// True when `sql` sets a value of the connection.
pub(crate) fn is_setting(sql: &str) -> bool {
    setting(sql).is_some() || auto_vacuum(sql).is_some() || is_harmless(sql)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_main_database_can_be_deleted() {
        assert!(deletes_database("PRAGMA delete_database;"));
        assert!(deletes_database("pragma \"main\".delete_database"));
        assert!(!deletes_database("PRAGMA temp.delete_database"));
        assert!(!deletes_database("PRAGMA delete_database = 0"));
    }

    #[test]
    fn pragmas_that_only_inform_are_allowed_anywhere() {
        for (name, value) in [
            ("table_info", Some("t")),
            ("Integrity_Check", None),
            ("journal_mode", None),
            ("foreign_keys", None),
            ("auto_vacuum", None),
        ] {
            assert_eq!(verdict_for(name, value, true), ActionVerdict::Allow, "{name}");
        }
    }

    #[test]
    fn pragmas_that_change_the_file_or_the_node_are_denied() {
        for (name, value) in [
            ("writable_schema", Some("1")),
            ("temp_store_directory", Some("/tmp")),
            ("schema_version", Some("7")),
            ("max_page_count", Some("1")),
            ("no_such_pragma", None),
        ] {
            let denied = ActionVerdict::Deny(format!("PRAGMA {name}"));
            assert_eq!(verdict_for(name, value, true), denied);
            assert_eq!(verdict_for(name, value, false), denied);
        }
    }

    #[test]
    fn settings_of_the_node_are_ignored() {
        for (name, value) in [
            ("Journal_Mode", "wal"),
            ("synchronous", "NORMAL"),
            ("cache_size", "-99999999"),
            ("trusted_schema", "off"),
            ("cell_size_check", "1"),
        ] {
            assert_eq!(verdict_for(name, Some(value), true), ActionVerdict::Ignore, "{name}");
            assert_eq!(verdict_for(name, Some(value), false), ActionVerdict::Ignore, "{name}");
        }
    }

    #[test]
    fn session_state_goes_to_a_connection_of_the_sessions_own() {
        let own = ActionVerdict::NeedsOwnConnection { pins: true };
        for off in ["0", "OFF", "no", "what"] {
            assert_eq!(verdict_for("foreign_keys", Some(off), true), own, "{off}");
        }
        // Foreign keys are already on in a shared connection.
        assert_eq!(verdict_for("foreign_keys", Some("ON"), true), ActionVerdict::Ignore);
        assert_eq!(verdict_for("foreign_keys", Some("ON"), false), own);
        assert_eq!(verdict_for("cache_size", Some("-2000"), true), ActionVerdict::Ignore);
        assert_eq!(verdict_for("cache_size", Some("-2000"), false), own);
    }

    #[test]
    fn the_name_is_found_as_sqlite_finds_it() {
        for sql in [
            "PRAGMA optimize",
            " -- x\n pragma main . Optimize(0x10002);",
            "PRAGMA/**/\"main\".[optimize]",
            "\u{feff}PRAGMA `optimize`=1",
        ] {
            assert!(writes(sql), "{sql}");
        }
        for sql in ["PRAGMA", "PRAGMAoptimize", "PRAGMA optimized", "SELECT optimize", "", "é"] {
            assert!(!writes(sql), "{sql}");
        }
    }

    #[test]
    fn each_spelling_of_a_setting_means_what_it_means_in_sqlite() {
        let sqlite = rusqlite::Connection::open_in_memory().unwrap();
        let values = "0 1 2 00 01 -1 +1 '+1' 0.5 1.5 .5 1e0 0x0 0X1f 4294967297 2147483648 on OFF \
            'no' \"yes\" [true] `False` full maybe '' '1x' /**/1 256 0x100 0xA 1e-9 x1";
        for value in values.split(' ') {
            for sql in [
                format!("PRAGMA foreign_keys={value};"),
                format!("/* a */ pragma main . \"Foreign_Keys\" ( {value} )"),
                format!("PRAGMA foreign_keys -- b\n == {value}"),
            ] {
                sqlite.execute_batch(&sql).unwrap();
                let is_on = sqlite.query_row("PRAGMA foreign_keys", [], |row| row.get(0)).unwrap();
                assert_eq!(setting(&sql).map(|it| it.is_on), Some(is_on), "{sql}");
            }
        }
        for sql in ["PRAGMA foreign_keys", "PRAGMA foreign_keys;", "PRAGMA table_info(t)"] {
            assert_eq!(setting(sql), None, "{sql}");
        }
    }

    #[test]
    fn a_setting_becomes_the_question_for_its_value() {
        let replaced = |sql| replace(sql).map(|replaced| replaced.sql);
        for sql in ["PRAGMA journal_mode=WAL", "PRAGMA 'main'.journal_mode ( off )"] {
            assert_eq!(replaced(sql).as_deref(), Some("SELECT * FROM pragma_journal_mode"));
        }
        // SQLite answers nothing to this PRAGMA.
        assert_eq!(replaced("PRAGMA synchronous = NORMAL"), None);
        assert_eq!(replaced("PRAGMA busy_timeout"), None);
        for (sql, millis) in [
            ("PRAGMA busy_timeout = 300;", 300),
            ("PRAGMA busy_timeout('+7')", 7),
            ("PRAGMA busy_timeout=-1", 0),
            ("PRAGMA busy_timeout /* a */ = 0x10", 16),
            ("PRAGMA busy_timeout = 99999999", 60_000),
        ] {
            let busy_timeout = Some(Duration::from_millis(millis));
            let sql_of = format!("SELECT {millis} AS timeout").into();
            assert_eq!(replace(sql), Some(PragmaRewrite { sql: sql_of, busy_timeout }), "{sql}");
        }
    }
}
