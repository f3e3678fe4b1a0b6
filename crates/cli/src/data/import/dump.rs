//! Turns the output of sqlite3's `.dump` into an SQLite file on this machine.
//!
//! A dump with virtual tables writes to `sqlite_schema`, which a node never allows. Plain SQLite
//! runs the dump here, and the node then checks the resulting file like any other.
//!
//! *Invariant*: one statement is in memory at a time. The dump can write no file but the target.

use std::io::{BufRead, ErrorKind};
use std::path::Path;

use anyhow::{Result, anyhow, bail, ensure};
use rusqlite::Connection;
use rusqlite::fallible_iterator::FallibleIterator as _;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization};

use quire_client::sql;

/// First words of the dumps that versions of sqlite3 write.
const STARTS: [&str; 5] =
    ["PRAGMA foreign_keys=OFF;", "BEGIN TRANSACTION;", "BEGIN;", "/* WARNING: Script", ".dbconfig"];

const CUT: &str = "the dump is cut short: it ends without COMMIT";

pub(super) fn is_dump(start: &[u8]) -> bool {
    let start = start.strip_prefix("\u{feff}".as_bytes()).unwrap_or(start);
    STARTS.iter().any(|words| start.starts_with(words.as_bytes()))
}

/// Runs the statements of `dump` on a new database at `target`.
pub(super) fn load(
    mut dump: impl BufRead,
    target: &Path,
    functions: super::Functions,
) -> Result<()> {
    let mut sqlite = Connection::open(target)?;
    sqlite.execute_batch("PRAGMA synchronous = OFF; PRAGMA foreign_keys = OFF")?;
    functions(&sqlite)?;
    sqlite.authorizer(Some(|context: AuthContext<'_>| match context.action {
        // VACUUM attaches a database without a name.
        AuthAction::Attach { filename: "" } => Authorization::Allow,
        AuthAction::Attach { .. } | AuthAction::Unknown { .. } => Authorization::Deny,
        _ => Authorization::Allow,
    }))?;
    let (mut text, mut first, mut lines) = (String::new(), 1, 0);
    loop {
        let start = text.len();
        let read = dump.read_line(&mut text);
        lines += 1;
        let is_end = match read {
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                bail!("line {lines} is not UTF-8: import the SQLite file itself, by its path")
            }
            read => read? == 0,
        };
        let line = text[start..].trim_end();
        // `.recover` begins its output with a setting of the shell.
        let is_setting = start == 0 && line.starts_with(".dbconfig");
        if is_setting || is_end || line.ends_with(';') && sql::is_complete(&text) {
            if !is_setting {
                check_comments(&text, first)?;
                let ran = run(&sqlite, &text);
                ensure!(ran.is_ok() || !is_end || sqlite.is_autocommit(), CUT);
                ran.map_err(|error| anyhow!("near line {first}: {error}"))?;
            }
            (first, _) = (lines + 1, text.clear());
        }
        if is_end {
            break;
        }
    }
    ensure!(sqlite.is_autocommit(), CUT);
    if sqlite.pragma_query_value(None, "page_count", |row| row.get::<_, u32>(0))? == 0 {
        bail!("the dump creates nothing: it is empty, or it ends with ROLLBACK");
    }
    sqlite.close().map_err(|(_, error)| error.into())
}

/// Fails if a comment hides a part of `text`, which begins in line `first` of the dump.
fn check_comments(text: &str, first: usize) -> Result<()> {
    // The second check counts the lines from the start of the dump.
    let checked = sql::check_script(text);
    checked
        .or_else(|_| sql::check_script(&("\n".repeat(first - 1) + text)))
        .map_err(|why| anyhow!(why))
}

fn run(sqlite: &Connection, text: &str) -> Result<()> {
    ensure!(!text.contains('\0'), "the text has a NUL");
    for piece in sql::pieces(text) {
        run_statement(sqlite, piece.text)?;
        // SQLite ignores this PRAGMA in a transaction. A DROP TABLE would then delete other rows.
        if sql::turns_foreign_keys_off(piece.text)
            && sqlite.pragma_query_value(None, "foreign_keys", |row| row.get::<_, bool>(0))?
        {
            bail!("PRAGMA foreign_keys has no effect in a transaction: put it before BEGIN");
        }
    }
    Ok(())
}

fn run_statement(sqlite: &Connection, text: &str) -> Result<()> {
    let run = || {
        let mut statements = rusqlite::Batch::new(sqlite, text);
        while let Some(mut statement) = statements.next()? {
            statement.raw_query().map(|_| Ok(())).count()?;
        }
        Ok(())
    };
    run().map_err(|error| match error {
        // The full error would repeat the statement, which may be very long.
        rusqlite::Error::SqlInputError { msg, .. } => anyhow!(msg),
        error => anyhow!("{error}"),
    })
}
