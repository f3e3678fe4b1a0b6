//! Turns the output of sqlite3's `.dump` into an SQLite file on this machine.
//!
//! A dump with virtual tables writes to `sqlite_schema`, which a node never allows. Plain SQLite
//! runs the dump here, and the node then checks the resulting file like any other.
//!
//! *Invariant*: one statement is in memory at a time. The dump can write no file but the target.

use std::io::BufRead;
use std::path::Path;

use anyhow::{Result, anyhow, bail, ensure};
use rusqlite::Connection;
use rusqlite::fallible_iterator::FallibleIterator as _;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization};

use quire_client::sql::{self, Piece, Verb, lexer};

use crate::files::statements::{self, Part};

const CUT: &str = "the dump is cut short: it ends without COMMIT";

/// A longer statement is run in parts if it can be, and is checked before its end has arrived.
const LONG_BYTES: usize = 32 << 10;

/// Runs the statements of `dump` on a new database at `target`.
pub(super) fn load(
    dump: &mut dyn BufRead,
    target: &Path,
    functions: super::Functions,
) -> Result<()> {
    let mut sqlite = Connection::open(target)?;
    sqlite.execute_batch(
        "PRAGMA synchronous = OFF; PRAGMA locking_mode = EXCLUSIVE; PRAGMA foreign_keys = OFF",
    )?;
    functions(&sqlite)?;
    sqlite.authorizer(Some(|context: AuthContext<'_>| match context.action {
        // VACUUM attaches a database without a name.
        AuthAction::Attach { filename: "" } => Authorization::Allow,
        AuthAction::Attach { .. } | AuthAction::Unknown { .. } => Authorization::Deny,
        _ => Authorization::Allow,
    }))?;
    statements::split(dump, &mut |part| match part {
        Part::Statement(piece) => run(&sqlite, piece),
        Part::Unfinished(piece) => check_start(&sqlite, piece),
    })?;
    ensure!(sqlite.is_autocommit(), CUT);
    if sqlite.pragma_query_value(None, "page_count", |row| row.get::<_, u32>(0))? == 0 {
        bail!("the dump creates nothing: it is empty, or it ends with ROLLBACK");
    }
    sqlite.close().map_err(|(_, error)| error.into())
}

/// Fails if the beginning of a long statement is wrong. After a stray quote, the rest of the dump
/// may read as one statement.
fn check_start(sqlite: &Connection, piece: Piece<'_>) -> Result<()> {
    if piece.text.len() < LONG_BYTES || Verb::of(piece.text) == Verb::Pragma {
        return Ok(());
    }
    let start = &piece.text[..piece.text.floor_char_boundary(LONG_BYTES)];
    match sqlite.prepare(start) {
        Err(error) if is_within(&error, start) => Err(explain(error, piece.line, start)),
        _ => Ok(()),
    }
}

/// True for a syntax error that more text cannot cure.
fn is_within(error: &rusqlite::Error, text: &str) -> bool {
    let rusqlite::Error::SqlInputError { msg, offset, .. } = error else { return false };
    let rest = usize::try_from(*offset).ok().and_then(|at| text.get(at..)).unwrap_or_default();
    (msg.ends_with("syntax error") || msg.starts_with("unrecognized token"))
        && lexer::tokens(rest).nth(4).is_some()
}

fn run(sqlite: &Connection, piece: Piece<'_>) -> Result<()> {
    let Piece { text, mut line, .. } = piece;
    let has_foreign_keys = || sqlite.pragma_query_value(None, "foreign_keys", |row| row.get(0));
    if let Some((head, lists)) = statements::split_rows(text, LONG_BYTES)
        && piece.complete
        && has_foreign_keys() == Ok(false)
    {
        for rows in lists {
            let part = [head, rows].concat();
            execute(sqlite, &part).map_err(|error| explain(error, line, &part))?;
            line += rows.matches('\n').count();
        }
        return Ok(());
    }
    if let Err(error) = execute(sqlite, text) {
        let is_cut = !piece.complete && !sqlite.is_autocommit() && !is_within(&error, text);
        ensure!(
            !is_cut || text.trim_end().ends_with("COMMIT;"),
            "{CUT}, in the statement of line {line}"
        );
        return Err(explain(error, line, text));
    }
    // SQLite ignores this PRAGMA in a transaction. A DROP TABLE would then delete other rows.
    if Verb::of(text) != Verb::Insert && sql::turns_foreign_keys_off(text) && has_foreign_keys()? {
        bail!(
            "near line {line}: PRAGMA foreign_keys has no effect in a transaction: put it before BEGIN"
        );
    }
    Ok(())
}

fn execute(sqlite: &Connection, text: &str) -> rusqlite::Result<()> {
    let mut statements = rusqlite::Batch::new(sqlite, text);
    while let Some(mut statement) = statements.next()? {
        statement.raw_query().map(|_| Ok(())).count()?;
    }
    Ok(())
}

/// Describes an error in `text`, which begins in `line`.
fn explain(error: rusqlite::Error, line: usize, text: &str) -> anyhow::Error {
    // The full error would repeat the statement, which may be very long.
    let rusqlite::Error::SqlInputError { msg, offset, .. } = error else {
        return anyhow!("near line {line}: {error}");
    };
    let before = usize::try_from(offset).ok().and_then(|at| text.get(..at)).unwrap_or_default();
    let line = line + before.matches('\n').count();
    anyhow!("near line {line}: {}", &msg[..msg.floor_char_boundary(200)])
}
