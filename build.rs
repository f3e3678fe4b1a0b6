//! Gives the node an SQLite with the preupdate hook, which reports changed rows, and with as many
//! parameters as Debian's SQLite allows.
//!
//! rusqlite's own feature for the hook needs libclang, and Cargo ignores `.cargo/config.toml`
//! outside of a checkout. So if rusqlite's SQLite lacks one of the two, this script compiles the
//! same source again. The linker takes all of that copy first, and then nothing of the other.
//! docs/decisions/0044-every-build-has-the-hook.md has the refused alternatives.

use std::path::{Path, PathBuf};
use std::{env, fs};

/// The options of libsqlite3-sys, and the hook. Compare them at each upgrade of rusqlite.
const OPTIONS: [&str; 20] = [
    "SQLITE_CORE",
    "SQLITE_DEFAULT_FOREIGN_KEYS=1",
    "SQLITE_ENABLE_API_ARMOR",
    "SQLITE_ENABLE_COLUMN_METADATA",
    "SQLITE_ENABLE_DBSTAT_VTAB",
    "SQLITE_ENABLE_FTS3",
    "SQLITE_ENABLE_FTS3_PARENTHESIS",
    "SQLITE_ENABLE_FTS5",
    "SQLITE_ENABLE_JSON1",
    "SQLITE_ENABLE_LOAD_EXTENSION=1",
    "SQLITE_ENABLE_PREUPDATE_HOOK",
    "SQLITE_ENABLE_RTREE",
    "SQLITE_ENABLE_STAT4",
    "SQLITE_SOUNDEX",
    "SQLITE_THREADSAFE=1",
    "SQLITE_USE_URI",
    "HAVE_ISNAN",
    "HAVE_LOCALTIME_R",
    "HAVE_USLEEP=1",
    "_POSIX_THREAD_SAFE_FUNCTIONS",
];

/// Variables with which an application sets limits of rusqlite's SQLite.
const LIMITS: [&str; 3] = ["SQLITE_MAX_COLUMN", "SQLITE_MAX_EXPR_DEPTH", PARAMETERS];

const PARAMETERS: &str = "SQLITE_MAX_VARIABLE_NUMBER";

/// The value of `quire_base::sql::PARAMETERS_MAX`. Programs for dqlite rely on it.
const PARAMETERS_MAX: &str = "250000";

fn main() {
    let flags = variable("LIBSQLITE3_FLAGS").unwrap_or_default();
    let has_hook = flags.contains("SQLITE_ENABLE_PREUPDATE_HOOK");
    // A limit that the application has chosen stays.
    let has_limit = variable(PARAMETERS).is_some() || flags.contains(PARAMETERS);
    let is_complete = (has_hook && has_limit) || complete(&flags, has_limit);
    if is_complete || has_hook {
        println!("cargo::rustc-cfg=preupdate_hook");
    } else {
        println!(
            "cargo::warning=this SQLite is not rusqlite's own: the node cannot record changes"
        );
    }
}

/// Returns false if the application has chosen SQLCipher or the system's SQLite. That choice stays.
fn complete(flags: &str, has_limit: bool) -> bool {
    let directory = |name| variable(name).map(PathBuf::from);
    let (Some(include), Some(built)) =
        (directory("DEP_SQLITE3_INCLUDE"), directory("DEP_SQLITE3_LIB_DIR"))
    else {
        return false;
    };
    let Ok(library) = fs::read(built.join("libsqlite3.a")) else { return false };
    let has = |symbol: &[u8]| library.windows(symbol.len()).any(|bytes| bytes == symbol);
    if !has_limit || !has(b"sqlite3_preupdate_hook\0") {
        let limit =
            if has_limit { String::new() } else { format!("-D{PARAMETERS}={PARAMETERS_MAX}") };
        let flags = format!("{flags} {limit}");
        compile(&include.join("sqlite3.c"), &flags, has(b"sqlite3_unlock_notify\0"));
    }
    true
}

/// The copy must define every function of the original. Otherwise the linker would need both.
fn compile(source: &Path, flags: &str, has_unlock_notify: bool) {
    let mut build = cc::Build::new();
    for option in OPTIONS {
        build.define(option, None);
    }
    if has_unlock_notify {
        build.define("SQLITE_ENABLE_UNLOCK_NOTIFY", None);
    }
    for name in LIMITS {
        if let Some(limit) = variable(name) {
            build.define(name, limit.as_str());
        }
    }
    for flag in flags.split_whitespace() {
        if flag.starts_with('-') {
            build.flag(flag)
        } else {
            build.define(flag, None)
        };
    }
    build.file(source).warnings(false).link_lib_modifier("+whole-archive").compile("quire_sqlite");
}

fn variable(name: &str) -> Option<String> {
    println!("cargo::rerun-if-env-changed={name}");
    env::var(name).ok()
}
