//! Turns the output of sqlite3's `.dump` into an SQLite file on this machine.
//!
//! A dump with virtual tables writes to `sqlite_schema`, which a node never allows. Plain SQLite
//! runs the dump here, and the node then checks the resulting file like any other.
//!
//! *Invariant*: one statement is in memory at a time. The dump can write no file but the target.

use std::borrow::Cow;
use std::io::BufRead;
use std::path::Path;

use anyhow::{Result, anyhow, bail, ensure};
use rusqlite::Connection;
use rusqlite::fallible_iterator::FallibleIterator as _;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization};

use crate::data::Functions;
use quire_client::sql::{self, Piece, Verb, lexer};

use super::bound::BoundInserts;
use super::contents::has_rows;
use super::literals::Literals;
use crate::data::files::dialects;
use crate::data::files::plan::Options;
use crate::data::files::remarks::{self, FileFinding, Remark, Remarks};
use crate::data::files::statements::{self, DumpPart};

const TRUNCATED: &str = "the dump is cut short: it ends without COMMIT";

/// A longer statement is run in parts if it can be, and is checked before its end has arrived.
const LONG_BYTES: usize = 32 << 10;

/// The program that has written a dump.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum DumpOrigin {
    Sqlite,
    Mysql,
    Postgres,
    Unknown,
}

impl DumpOrigin {
    /// Looks at the comments and settings before the first row, which could have any text.
    pub(super) fn of(start: &str) -> DumpOrigin {
        const MYSQL: [&str; 6] = [
            "-- MySQL dump",
            "-- MariaDB dump",
            "-- phpMyAdmin",
            "/*!40",
            "/*M!",
            "\nLOCK TABLES `",
        ];
        let start = start.split("INSERT INTO").next().unwrap_or_default();
        if start.starts_with("PRAGMA") {
            DumpOrigin::Sqlite
        } else if MYSQL.iter().any(|mark| start.contains(mark)) {
            DumpOrigin::Mysql
        } else if start.contains("-- PostgreSQL database") || start.contains("pg_catalog.") {
            DumpOrigin::Postgres
        } else {
            DumpOrigin::Unknown
        }
    }
}

pub(super) struct DumpContext<'a> {
    pub origin: DumpOrigin,
    pub options: &'a Options,
    /// The advice to run the file in a database that exists.
    pub script_command: String,
}

impl DumpContext<'_> {
    /// Refuses the backslashes of a statement if they may be escapes. That cannot wait for the end
    /// of the dump, because a quote after one of them would cause a syntax error.
    fn check_backslashes(&self, piece: Piece<'_>) -> Result<()> {
        let may_be_mysql = self.origin == DumpOrigin::Mysql
            || self.origin == DumpOrigin::Unknown && has_backticks(piece.text);
        let is_open = may_be_mysql && !self.options.accepts(remarks::ESCAPES);
        if is_open && has_backslash_in_string(piece.text) {
            let refusal = FileFinding::new(remarks::ESCAPES, &format!("near line {}", piece.line));
            bail!("{}: {}", refusal.what, refusal.advice);
        }
        Ok(())
    }

    /// Notes a ROLLBACK. Fails if it undoes a whole transaction, unless that is accepted.
    fn check_rollback(&self, piece: Piece<'_>, remarks: &mut Remarks) -> Result<()> {
        if Verb::of(piece.text) != Verb::Rollback {
            return Ok(());
        }
        let is_partial = lexer::tokens(piece.text).any(|token| lexer::is_any(token, &["TO"]));
        ensure!(
            is_partial || self.options.accepts(remarks::ROLLBACK),
            "the ROLLBACK in line {} takes back what the dump has stored since its BEGIN, and \
             sqlite3 writes it for a damaged database: put COMMIT in its place to keep what is \
             there, or make the dump with `.recover`; if it is right, use --accept rollback",
            piece.line
        );
        remarks.add(remarks::ROLLBACK, piece.line as u64, "");
        Ok(())
    }

    /// Does not suggest `quire sql` for a MySQL dump: it would misread escapes and bytes.
    fn explain_missing_table(&self, insert: &str) -> String {
        let advice = if self.origin == DumpOrigin::Mysql
            || self.options.escapes
            || has_backticks(insert)
        {
            "put its CREATE TABLE first, import the file under a new name, and export the rows from \
             there"
                .to_owned()
        } else {
            format!("if it has only INSERTs for a database that exists, {}", self.script_command)
        };
        format!("the file does not create this table: {advice}")
    }

    /// Drops the advice to use `--encoding` for a dump of sqlite3. That is UTF-8 apart from invalid
    /// texts, so another encoding would garble it.
    fn explain_encoding(&self, error: anyhow::Error) -> anyhow::Error {
        let message = format!("{error:#}");
        match message.strip_suffix(quire_base::text::ADVICE_UTF8) {
            Some(cause) if self.origin == DumpOrigin::Sqlite => {
                anyhow!(
                    "{cause}import the database file itself, which keeps such texts as they are"
                )
            }
            _ => error,
        }
    }

    /// Adds the cause to SQLite's error about `statement`.
    fn explain(&self, error: anyhow::Error, statement: &str) -> anyhow::Error {
        let message = error.to_string();
        let first_word = lexer::tokens(statement).next().unwrap_or_default();
        let is_syntax = message.contains("syntax error") || message.contains("unrecognized token");
        let cause = match self.origin {
            _ if message.contains("no such table") && Verb::of(statement) == Verb::Insert => {
                self.explain_missing_table(statement)
            }
            DumpOrigin::Postgres => format!(
                "this is a dump of PostgreSQL, {OTHER_SQL} `\\copy t TO t.csv CSV HEADER`, and \
                 import it with --table t"
            ),
            _ if is_syntax && !self.options.escapes && statement.contains("\\'") => {
                "if \\ escapes a quote, as in MySQL, use --escapes".to_owned()
            }
            DumpOrigin::Mysql => format!(
                "this is a dump of MySQL, {OTHER_SQL} `mysqldump --tab`, and import it with \
                 --table t --escapes --no-header"
            ),
            _ if is_syntax && lexer::is_any(first_word, &["SET", "USE", "LOCK", "COPY", "GO"]) => {
                format!(
                    "this is for another database, {OTHER_SQL} its tool for CSV, and import it \
                     with --table t"
                )
            }
            _ => return error,
        };
        anyhow!("{message}: {cause}")
    }
}

const OTHER_SQL: &str = "but Quire runs the SQL of SQLite: write each table with";

/// True for an INSERT that names its table as MySQL's tools do.
fn has_backticks(statement: &str) -> bool {
    statement.starts_with("INSERT INTO `")
}

fn has_backslash_in_string(statement: &str) -> bool {
    statement.contains('\\') && lexer::tokens(statement).any(dialects::is_escaped_string)
}

/// Runs the statements of `dump` on a new database at `target`. Returns the findings.
pub(super) fn load(
    dump: &mut dyn BufRead,
    target: &Path,
    reading: &DumpContext<'_>,
    functions: Functions,
) -> Result<Vec<FileFinding>> {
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

    let mut remarks = Remarks::default();
    let mut literals =
        Literals::new(reading.origin == DumpOrigin::Mysql || reading.options.escapes);
    let mut inserts = BoundInserts::new(&sqlite)?;
    let mut visit = |part: DumpPart<'_>| match part {
        DumpPart::Statement(piece) => {
            reading.check_rollback(piece, &mut remarks)?;
            if !piece.complete && Verb::of(piece.text) == Verb::Insert {
                remarks.add(remarks::TRUNCATED, piece.line as u64, "");
            }
            if let Some(table) = overwritten_table(&sqlite, piece.text) {
                remarks.add(remarks::OVERWRITTEN, piece.line as u64, &table);
            }

            let mut text = Cow::from(piece.text);
            if reading.options.escapes && text.contains('\\') {
                text = dialects::decode_strings(piece.text)
                    .map_err(|error| anyhow!("near line {}: {error}", piece.line))?
                    .into();
            } else {
                reading.check_backslashes(piece)?;
            }

            let text = literals.read(&sqlite, Piece { text: &text, ..piece })?;
            let ran = match inserts.run(&text) {
                Ok(true) => Ok(()),
                Ok(false) => run(&sqlite, Piece { text: &text, ..piece }),
                Err(error) => Err(explain(error, piece.line, &text)),
            };
            ran.map_err(|error| reading.explain(error, &text))
        }
        DumpPart::Comment(piece) => {
            if let Some(remark) = remark_on_comment(piece.text) {
                remarks.add(remark, piece.line as u64, piece.text);
            }
            Ok(())
        }
        DumpPart::Unfinished(piece) => {
            check_start(&sqlite, piece).map_err(|error| reading.explain(error, piece.text))
        }
    };

    let split = if reading.options.escapes {
        statements::split(&mut dialects::mysql_quotes(dump), &mut visit)
    } else {
        statements::split(dump, &mut visit)
    };
    split.map_err(|error| reading.explain_encoding(error))?;
    drop(inserts);

    ensure!(sqlite.is_autocommit(), TRUNCATED);
    if sqlite.pragma_query_value(None, "page_count", |row| row.get::<_, u32>(0))? == 0 {
        bail!("the dump creates nothing: it is empty, or it ends with ROLLBACK");
    }

    let mut findings = remarks.findings();
    findings.extend(literals.remarks.findings());
    findings.extend(temporary_tables(&sqlite)?);
    findings.extend(rebuild_stale_indexes(&sqlite)?);
    sqlite.close().map_err(|(_, error)| error)?;
    Ok(findings)
}

/// Returns the table if `DROP TABLE IF EXISTS` removes rows. A dump begins each table with that
/// statement, meant for a table of an older database. If it meets rows here, two tables of the dump
/// have one name, as in concatenated dumps, or with MySQL's `T` and `t`.
fn overwritten_table(sqlite: &Connection, statement: &str) -> Option<String> {
    let mut tokens = lexer::tokens(statement);
    for word in ["DROP", "TABLE", "IF", "EXISTS"] {
        tokens.next().filter(|token| token.eq_ignore_ascii_case(word))?;
    }
    let table = lexer::unquote(tokens.take_while(|token| *token != ";").last()?);
    has_rows(sqlite, &table)?.then_some(table)
}

/// Returns a remark if a comment shows that data or schema objects will be missing.
fn remark_on_comment(comment: &str) -> Option<Remark> {
    let words = comment.trim_start_matches(['/', '*', ' ']);
    let is_of_sqlite3 = comment.starts_with("/****")
        && (words.starts_with("CORRUPTION ERROR") || words.starts_with("ERROR:"));
    if is_of_sqlite3 {
        return Some(remarks::DAMAGED);
    }

    // MySQL runs the SQL in such a comment. Its dumps have views and triggers there.
    let is_for_mysql = comment.starts_with("/*!") || comment.starts_with("/*M!");
    let mut words = comment.split(|c: char| !c.is_ascii_alphabetic());
    (is_for_mysql && words.any(|word| lexer::is_any(word, &["CREATE", "INSERT"])))
        .then_some(remarks::MYSQL_COMMENT)
}

/// Returns a note about the tables that are temporary or attached, and so are not imported.
fn temporary_tables(sqlite: &Connection) -> Result<Option<FileFinding>> {
    const NAMES: &str = r"SELECT substr(group_concat(name, ', '), 1, 200) FROM pragma_table_list
        WHERE schema != 'main' AND type != 'shadow' AND name NOT LIKE 'sqlite\_%' ESCAPE '\'";
    let names: Option<String> = sqlite.query_row(NAMES, [], |row| row.get(0))?;
    Ok(names.map(|names| FileFinding::new(remarks::TEMPORARY, &names)))
}

/// Rebuilds each FTS5 index that does not match its external content. `.dump` gives new rowids to
/// the content, and keeps the old ones in the index. `PRAGMA integrity_check` does not see that.
fn rebuild_stale_indexes(sqlite: &Connection) -> Result<Option<FileFinding>> {
    const INDEXES: &str =
        "SELECT name FROM sqlite_schema WHERE sql LIKE 'CREATE VIRTUAL TABLE%fts5%content%=%'";
    let mut query = sqlite.prepare(INDEXES)?;
    let names: Vec<String> = query.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;

    // The dump has written these tables straight into the schema, which must be read again.
    sqlite.execute_batch("PRAGMA writable_schema = RESET")?;
    let is_stale = |name: &&String| {
        let table = lexer::quoted(name);
        let check = format!("INSERT INTO {table}({table}, rank) VALUES ('integrity-check', 1)");
        let code = sqlite.execute_batch(&check).err().and_then(|error| error.sqlite_error_code());
        code == Some(rusqlite::ErrorCode::DatabaseCorrupt) && !is_partial(sqlite, name)
    };
    let stale: Vec<&str> = names.iter().filter(is_stale).map(String::as_str).collect();
    for table in stale.iter().map(|name| lexer::quoted(name)) {
        sqlite.execute_batch(&format!("INSERT INTO {table}({table}) VALUES ('rebuild')"))?;
    }
    Ok((!stale.is_empty()).then(|| FileFinding::new(remarks::STALE_INDEX, &stale.join(", "))))
}

/// True when an index has only some rows of its content. Its owner may have left the others out.
fn is_partial(sqlite: &Connection, index: &str) -> bool {
    let indexed = format!("SELECT id FROM {}", lexer::quoted(&format!("{index}_docsize")));
    let content = format!("SELECT rowid FROM {}", lexer::quoted(index));
    let query = format!(
        "SELECT EXISTS({content} EXCEPT {indexed}) AND NOT EXISTS({indexed} EXCEPT {content})"
    );
    sqlite.query_row(&query, [], |row| row.get(0)) == Ok(true)
}

/// Fails if the beginning of a long statement is wrong. After a stray quote, the rest of the dump
/// may read as one statement.
fn check_start(sqlite: &Connection, piece: Piece<'_>) -> Result<()> {
    if piece.text.len() < LONG_BYTES || Verb::of(piece.text) == Verb::Pragma {
        return Ok(());
    }
    let start = &piece.text[..piece.text.floor_char_boundary(LONG_BYTES)];
    match sqlite.prepare(start) {
        Err(error) if is_definite_syntax_error(&error, start) => {
            Err(explain(error, piece.line, start))
        }
        _ => Ok(()),
    }
}

/// True for a syntax error that more text cannot cure.
fn is_definite_syntax_error(error: &rusqlite::Error, text: &str) -> bool {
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
        let message = error.to_string();
        // `.schema` lists the tables that SQLite makes itself. Such a table needs no statement.
        match message.strip_prefix("object name reserved for internal use: sqlite_") {
            Some(rest) if rest.starts_with("sequence") => return Ok(()),
            Some(rest) if rest.starts_with("stat") => {
                return Ok(execute(sqlite, "ANALYZE sqlite_schema")?);
            }
            _ => {}
        }
        // A dump may clear `sqlite_sequence` although no table with AUTOINCREMENT is left.
        if message.starts_with("no such table: sqlite_sequence") && empties_counters(text) {
            return Ok(());
        }
        if message.contains("already exists") && creates_shadow_table(sqlite, text) {
            return Ok(());
        }

        let is_cut =
            !piece.complete && !sqlite.is_autocommit() && !is_definite_syntax_error(&error, text);
        ensure!(
            !is_cut || text.trim_end().ends_with("COMMIT;"),
            "{TRUNCATED}, in the statement of line {line}"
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

fn empties_counters(statement: &str) -> bool {
    let words: Vec<String> = lexer::tokens(statement).take(3).map(lexer::unquote).collect();
    words.join(" ").eq_ignore_ascii_case("DELETE FROM sqlite_sequence")
}

/// True when a statement creates a table that a virtual table has made for itself.
fn creates_shadow_table(sqlite: &Connection, statement: &str) -> bool {
    const SHADOW: &str = "SELECT 1 FROM pragma_table_list WHERE type = 'shadow' AND name = ?";
    let words: Vec<&str> = lexer::tokens(statement).take(3).collect();
    let ["CREATE", "TABLE", name] = words[..] else { return false };
    sqlite.prepare(SHADOW).and_then(|mut query| query.exists([lexer::unquote(name)])) == Ok(true)
}

fn execute(sqlite: &Connection, text: &str) -> rusqlite::Result<()> {
    let replaced = quire_schema::vector_index::replacement(sqlite, text)?;
    let mut statements = rusqlite::Batch::new(sqlite, replaced.as_deref().unwrap_or(text));
    while let Some(mut statement) = statements.next()? {
        // SQLite would store NULL for each parameter.
        if statement.parameter_count() > 0 {
            let name = statement.parameter_name(1).unwrap_or("?");
            return Err(rusqlite::Error::InvalidParameterName(name.to_owned()));
        }
        statement.raw_query().map(|_| Ok(())).count()?;
    }
    Ok(())
}

/// Describes an error in `text`, which begins in `line`.
fn explain(error: rusqlite::Error, line: usize, text: &str) -> anyhow::Error {
    if let rusqlite::Error::InvalidParameterName(name) = &error {
        return anyhow!(
            "near line {line}: the parameter {name:.60} has no value: write the value in its \
             place, or put it in quotes if it is a text"
        );
    }

    // The full error would repeat the statement, which may be very long.
    let rusqlite::Error::SqlInputError { msg, offset, .. } = error else {
        return anyhow!("near line {line}: {error}");
    };
    let before = usize::try_from(offset).ok().and_then(|at| text.get(..at)).unwrap_or_default();
    let line = line + before.matches('\n').count();
    anyhow!("near line {line}: {}", &msg[..msg.floor_char_boundary(200)])
}
