//! `quire sql`: runs statements from the command line, a file, standard input or a shell.
//!
//! A script runs in one session, so it can use BEGIN .. COMMIT. The script stops at the first
//! failed statement. The command then prints SQLite's message and the statement's line number, and
//! exits with 1. So does a script that ends without the COMMIT for its changes. The interactive
//! shell continues after a failed statement.
//!
//! *Invariant*: the output of statements and dot commands goes to standard output. Errors and
//! notices go to standard error.

mod csv;
mod editor;
mod pager;
mod script;
#[cfg(test)]
mod tests;

use std::io::{self, IsTerminal, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use reedline::Signal;

use super::args::{ServerArgs, parse_wait};
use super::data::database::{self, DatabaseCommand};
use super::process::progress_bar;
use super::table::{Mode, Output};
use editor::{Names, ShellPrompt};
use pager::Pager;
use quire_client::sql::{self, Piece};
use quire_client::wire::code;
use quire_client::{Client, DriverError, Options, ReadLevel, Session, Value, params};
use script::{Script, Step};

#[derive(Clone, Debug, clap::Args)]
pub struct SqlArgs {
    #[command(flatten)]
    pub server: ServerArgs,

    /// Output format
    #[arg(long, value_enum, default_value_t)]
    pub mode: Mode,

    /// Read level: linearizable, lease, or local (reads from the first server, leader or not)
    #[arg(long, value_name = "LEVEL", default_value_t)]
    pub read: ReadLevel,

    /// Time limit of a statement
    #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "30s")]
    pub timeout: Duration,

    /// Run the statements of this file (- for standard input)
    #[arg(long, short, conflicts_with = "sql")]
    pub file: Option<PathBuf>,

    /// Create the database if it does not exist (the default for a script with a CREATE statement)
    #[arg(long)]
    pub create: bool,

    /// Never create the database
    #[arg(long, conflicts_with = "create")]
    pub no_create: bool,

    /// Name of the database
    pub database: String,

    /// Statements to run; without them and without --file, a shell starts
    pub sql: Option<String>,
}

#[derive(Debug)]
enum ScriptEnd {
    Failed {
        line: usize,
        message: String,
    },
    /// The script as a whole is wrong.
    Refused(String),
    /// The user typed `.quit`.
    Quit,
    /// The reader of the output has ended.
    Closed,
    /// Error of a file or of standard output.
    Io(io::Error),
}

impl From<io::Error> for ScriptEnd {
    fn from(error: io::Error) -> ScriptEnd {
        if error.kind() == io::ErrorKind::BrokenPipe {
            ScriptEnd::Closed
        } else {
            ScriptEnd::Io(error)
        }
    }
}

/// Deepest nesting of `.read`.
const READ_DEPTH_MAX: usize = 10;

struct Shell<W> {
    /// Client for the commands about whole databases. The session may hold its own only connection.
    admin: Client,
    session: Session,
    output: Output<W>,
    timer: bool,
    /// Number of nested `.read` commands that are running now.
    depth: usize,
    /// True while the open transaction may have changes.
    has_uncommitted: bool,
}

pub(crate) async fn run(args: SqlArgs) -> anyhow::Result<ExitCode> {
    let text = match (&args.sql, &args.file) {
        (Some(sql), _) => sql.clone(),
        (None, Some(file)) => read(file)?,
        (None, None) if io::stdin().is_terminal() => {
            return interactive(&args.database, connect(&args, Pager::default())?).await;
        }
        (None, None) => read(Path::new("-"))?,
    };
    let mut shell = connect(&args, io::BufWriter::new(io::stdout()))?;
    let may_create = !args.create && !args.no_create && script::creates(&text);
    let result = match may_create && script::check(&text).is_ok() {
        true => shell.create_if_missing(&args.database).await,
        false => Ok(()),
    };
    let result = match result {
        Ok(()) => shell.whole_script(&text).await,
        failed => failed,
    };
    let flushed = shell.output.flush().map_err(ScriptEnd::from);
    match result.and(flushed) {
        Ok(()) | Err(ScriptEnd::Quit | ScriptEnd::Closed) => return Ok(ExitCode::SUCCESS),
        Err(ScriptEnd::Failed { line, message }) => eprintln!("Error: near line {line}: {message}"),
        Err(ScriptEnd::Refused(message)) => eprintln!("Error: {message}"),
        Err(ScriptEnd::Io(error)) => return Err(error).context("cannot write the results"),
    }
    Ok(ExitCode::FAILURE)
}

fn connect<W: Write>(args: &SqlArgs, out: W) -> anyhow::Result<Shell<W>> {
    // Temporary tables and pragmas belong to a connection, so all statements use the same one.
    let options = Options {
        connections_max: 1,
        call_timeout: args.timeout,
        create: args.create,
        ..Options::default()
    };
    let (addresses, options) = (args.server.addresses(), super::credentials::apply(options));
    let admin = Client::new(addresses, options.clone())?;
    let client = match (args.read, args.server.addresses().first()) {
        (ReadLevel::Local, Some(first)) => Client::new([first], options)?.at(first)?,
        _ => args.server.client(options)?,
    };
    let database = client.database(&args.database).read_level(args.read);
    let output = Output::new(out, args.mode);
    let session = database.session();
    Ok(Shell { admin, session, output, timer: false, depth: 0, has_uncommitted: false })
}

/// Returns the message of an error, with advice for two frequent mistakes.
fn advise(error: &DriverError) -> String {
    let advice = match error {
        _ if is_missing_database(error) => {
            "; `quire database list` shows all, and --create creates it"
        }
        DriverError::Sqlite { message, .. } if message.ends_with("PRAGMA writable_schema") => {
            "; load a dump with virtual tables by `quire import NAME FILE`"
        }
        _ => "",
    };
    format!("{error}{advice}")
}

/// Returns the message for an unknown dot command, with advice for users of the sqlite3 shell.
fn unknown(command: &str, line: &str) -> String {
    let advice = match command {
        ".dump" => "`quire dump DATABASE FILE` writes an SQLite file, which sqlite3 can .dump",
        ".open" => "leave with .quit, and run `quire sql DATABASE`",
        ".indexes" | ".indices" => ".schema TABLE shows a table with its indexes",
        ".headers" | ".header" => "results always name their columns, and .mode sets the format",
        _ => ".help lists them",
    };
    format!("unknown command {line}; {advice}")
}

fn is_missing_database(error: &DriverError) -> bool {
    let DriverError::Sqlite { code: code::CANTOPEN, message } = error else { return false };
    message.starts_with(code::MISSING_DATABASE)
}

/// Splits the line of a dot command into words. Quotes keep a word with spaces together.
fn words(mut text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    while let Some(first) = text.trim_start().chars().next() {
        let rest = text.trim_start();
        let (word, rest) = match rest.strip_prefix(['"', '\'']) {
            Some(quoted) => quoted.split_once(first).unwrap_or((quoted, "")),
            None => {
                let (word, rest) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
                (word.trim_end_matches(';'), rest)
            }
        };
        words.extend(Some(word).filter(|word| !word.is_empty()));
        text = rest;
    }
    words
}

fn read(file: &Path) -> anyhow::Result<String> {
    if file == Path::new("-") {
        let mut text = String::new();
        io::stdin().read_to_string(&mut text).context("cannot read standard input")?;
        return Ok(text);
    }
    std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))
}

impl<W: Write> Shell<W> {
    async fn create_if_missing(&mut self, name: &str) -> Result<(), ScriptEnd> {
        let failed = |error: DriverError| ScriptEnd::Failed { line: 1, message: advise(&error) };
        match self.session.query("SELECT 1", params![]).await {
            Err(error) if is_missing_database(&error) => {}
            found => return found.map(drop).map_err(failed),
        }
        match self.admin.create_database(name).await {
            Ok(()) => eprintln!("created the database {name}"),
            // Another client may have created the database meanwhile.
            Err(_) if self.session.query("SELECT 1", params![]).await.is_ok() => {}
            Err(error) => return Err(failed(error)),
        }
        Ok(())
    }

    /// Runs a script after which the session ends.
    async fn whole_script(&mut self, text: &str) -> Result<(), ScriptEnd> {
        if sql::pieces(text).map(|piece| sql::turns_foreign_keys_off(piece.text)).eq([true]) {
            let why = "PRAGMA foreign_keys would have no effect, because its session ends with \
                       this command: send it in one script with the statements that need it";
            return Err(ScriptEnd::Refused(why.to_owned()));
        }
        match self.script(text).await {
            Ok(()) | Err(ScriptEnd::Quit | ScriptEnd::Closed) if self.has_uncommitted => {
                let why = "the script ends without COMMIT, so its transaction was rolled back";
                Err(ScriptEnd::Refused(why.to_owned()))
            }
            ended => ended,
        }
    }

    async fn script(&mut self, text: &str) -> Result<(), ScriptEnd> {
        script::check(text).map_err(ScriptEnd::Refused)?;
        let mut steps = Script::new(text);
        let ended = self.steps(&mut steps, text.len()).await;
        // `quire sql .. | head` is no error, unless that skips changes.
        let is_change = |step: &Step<'_>| match step {
            Step::Dot { text, .. } if text.starts_with(".read") => true,
            Step::Dot { text, .. } if text.starts_with(".database") => words(text).len() > 2,
            step => step.may_write(),
        };
        if matches!(ended, Err(ScriptEnd::Closed))
            && let Some(skipped) = steps.find(is_change)
        {
            let message = "the output was closed, so the rest of the script did not run".to_owned();
            return Err(ScriptEnd::Failed { line: skipped.line(), message });
        }
        ended
    }

    async fn steps(&mut self, steps: &mut Script<'_>, bytes: usize) -> Result<(), ScriptEnd> {
        let progress = progress_bar(bytes as u64);
        for step in steps.by_ref() {
            let began = Instant::now();
            self.has_uncommitted |= self.session.in_transaction() && step.may_write();
            match step {
                Step::Dot { text, line } => Box::pin(self.dot(text, line)).await?,
                Step::Statement(piece) => self.statement(piece).await?,
                Step::Batch(batch) => {
                    progress.set_position(batch.first().map_or(0, |piece| piece.start as u64));
                    self.batch(&batch).await?;
                }
            }
            self.has_uncommitted &= self.session.in_transaction();
            if self.timer {
                self.output.line(&format!("Run time: {:.3} s", began.elapsed().as_secs_f64()))?;
            }
        }
        if steps.left_out() > 0 {
            let count = steps.left_out();
            eprintln!("{count} statements on tables of the node's own (_quire_*) were left out");
        }
        Ok(())
    }

    /// Runs one statement and shows its rows as they arrive.
    async fn statement(&mut self, piece: Piece<'_>) -> Result<(), ScriptEnd> {
        let failed =
            |error: DriverError| ScriptEnd::Failed { line: piece.line, message: advise(&error) };
        let rows = self.session.query_stream(piece.text, params![]).await;
        let mut rows = rows.map_err(failed)?;
        let mut result = self.output.begin(rows.columns());
        loop {
            match rows.next_batch().await {
                Ok(Some(batch)) => batch.iter().try_for_each(|row| result.row(row))?,
                Ok(None) => break,
                Err(error) => {
                    // The rows before the error are shown first.
                    result.finish()?;
                    return Err(failed(error));
                }
            }
        }
        Ok(result.finish()?)
    }

    /// Sends the statements in one request, inside a transaction or savepoint. If SQLite refuses a
    /// statement, rolls the batch back and runs the statements one by one. That gives the line
    /// number of the failing statement.
    async fn batch(&mut self, batch: &[Piece<'_>]) -> Result<(), ScriptEnd> {
        let text = script::join(batch);
        let (begin, end, undo) = if self.session.in_transaction() {
            ("SAVEPOINT quire_batch", "RELEASE quire_batch", UNDO_SAVEPOINT)
        } else {
            ("BEGIN", "COMMIT", "ROLLBACK")
        };
        let Err(error) = self.together(begin, &text, end).await else { return Ok(()) };
        let refused = matches!(error, DriverError::Sqlite { .. });
        let undone =
            !self.session.in_transaction() || self.session.execute(undo, params![]).await.is_ok();
        if !refused || !undone {
            // The batch may have taken effect, so it must not run again.
            let line = batch.first().map_or(1, |piece| piece.line);
            let last = batch.last().map_or(1, |piece| piece.line);
            let message = format!("{error} (in the statements from here to line {last})");
            return Err(ScriptEnd::Failed { line, message });
        }
        for piece in batch {
            self.statement(*piece).await?;
        }
        Ok(())
    }

    async fn together(&mut self, begin: &str, text: &str, end: &str) -> Result<(), DriverError> {
        for sql in [begin, text, end] {
            self.session.execute(sql, params![]).await?;
        }
        Ok(())
    }

    async fn dot(&mut self, text: &str, line: usize) -> Result<(), ScriptEnd> {
        let failed = |message: String| ScriptEnd::Failed { line, message };
        let words = words(text);
        let (command, arguments) = words.split_first().unwrap_or((&"", &[]));
        let is_comment = |word: &&str| word.starts_with("--") || word.starts_with('#');
        match (*command, arguments.first().copied()) {
            (".mode" | ".timer" | ".read", _)
                if arguments.get(1).is_some_and(|it| !is_comment(it)) =>
            {
                Err(failed(format!("{command} takes one argument: put the rest on its own line")))
            }
            (".import", _) => {
                let imported = csv::import(&mut self.session, arguments).await;
                let rows = imported.map_err(|error| failed(format!("{error:#}")))?;
                eprintln!("imported rows: {rows}");
                Ok(())
            }
            (".databases" | ".database", _) => {
                let command = match *arguments {
                    [] | ["list"] => DatabaseCommand::List,
                    ["create", name] => DatabaseCommand::Create { name: name.into() },
                    ["rename", name, to] => {
                        DatabaseCommand::Rename { name: name.into(), to: to.into() }
                    }
                    ["drop", name] => DatabaseCommand::Drop { name: name.into() },
                    _ => return Err(failed(unknown(command, text))),
                };
                let done = database::execute(&self.admin, &command, &mut self.output).await;
                done.map_err(|error| failed(format!("{error:#}")))
            }
            (".quit" | ".exit", _) => Err(ScriptEnd::Quit),
            (".help", _) => Ok(self.output.line(HELP.trim_end())?),
            (".mode", Some(mode)) => {
                self.output.mode = <Mode as clap::ValueEnum>::from_str(mode, true)
                    .map_err(|_| failed(format!("unknown mode {mode}: table, jsonl or csv")))?;
                Ok(())
            }
            (".timer", Some(switch @ ("on" | "off"))) => {
                self.timer = switch == "on";
                Ok(())
            }
            (".tables", pattern) => self.names(TABLES, pattern, "\n", line).await,
            (".schema", name) => self.names(SCHEMA, name, ";\n", line).await,
            (".read", Some(file)) => {
                if self.depth >= READ_DEPTH_MAX {
                    return Err(failed(".read nests too deep".to_owned()));
                }
                let text = std::fs::read_to_string(file);
                let text = text.map_err(|error| failed(format!("cannot read {file}: {error}")))?;
                self.depth += 1;
                let result = self.script(&text).await;
                self.depth -= 1;
                result.map_err(|stop| match stop {
                    ScriptEnd::Failed { line, message } => {
                        ScriptEnd::Failed { line, message: format!("{message} (in {file})") }
                    }
                    ScriptEnd::Refused(message) => failed(format!("{message} (in {file})")),
                    stop => stop,
                })
            }
            _ => Err(failed(unknown(command, text))),
        }
    }

    /// Runs a query with one text column. Prints each value, with `end` after it.
    async fn names(
        &mut self,
        query: &str,
        pattern: Option<&str>,
        end: &str,
        line: usize,
    ) -> Result<(), ScriptEnd> {
        let rows = self.session.query(query, params![pattern.unwrap_or("%")]).await;
        let rows = rows.map_err(|error| ScriptEnd::Failed { line, message: advise(&error) })?;
        for row in rows.rows {
            if let Some(Value::Text(text)) = row.first() {
                self.output.line(format!("{text}{end}").trim_end_matches('\n'))?;
            }
        }
        Ok(())
    }

    /// Returns the mark that the prompt shows: `*` in a transaction. The mark is `!` if the server
    /// has ended the transaction, and the user must still enter ROLLBACK.
    fn mark(&self) -> &'static str {
        match self.session.in_transaction() {
            true if self.session.is_lost() => "!",
            true => "*",
            false => "",
        }
    }

    /// Reads table and column names for completion. After an error the old names stay.
    async fn learn(&mut self, names: &Names) {
        if self.session.in_transaction() {
            return;
        }
        if let Ok(rows) = self.session.query(COMPLETIONS, params![]).await {
            let found = rows.rows.iter().flatten().map(|value| match value {
                Value::Text(text) => text.to_string(),
                _ => String::new(),
            });
            *names.lock() = found.collect();
        }
    }
}

const UNDO_SAVEPOINT: &str = "ROLLBACK TO quire_batch; RELEASE quire_batch";

const TABLES: &str = "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') \
    AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND name NOT LIKE '\\_quire\\_%' ESCAPE '\\' \
    AND name LIKE ? ORDER BY name";

const SCHEMA: &str = "SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL \
    AND tbl_name NOT LIKE '\\_quire\\_%' ESCAPE '\\' AND tbl_name LIKE ? \
    ORDER BY tbl_name, type = 'table' DESC, name";

const COMPLETIONS: &str = "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') \
    UNION SELECT c.name FROM sqlite_schema s, pragma_table_info(s.name) c \
    WHERE s.type IN ('table', 'view') ORDER BY 1 LIMIT 10000";

const HELP: &str = "\
.tables [LIKE]              list tables and views
.schema [LIKE]              show the statements that made them
.mode table|jsonl|csv       how results are shown
.read FILE                  run the statements of a file
.import FILE TABLE          insert the rows of a CSV file (--skip ROWS before FILE)
.databases                  list the databases
.database create|drop NAME  create or drop a database
.database rename NAME NEW   rename a database
.timer on|off               show how long statements take
.quit                       leave (also Ctrl-D)
Everything else is SQL and ends with a semicolon. Long results go to $PAGER (default: less).
The prompt has * in a transaction, and ! if the transaction was lost: then enter ROLLBACK.";

async fn interactive<W: Write>(database: &str, mut shell: Shell<W>) -> anyhow::Result<ExitCode> {
    if let Err(error) = shell.session.query("SELECT 1", params![]).await
        && is_missing_database(&error)
    {
        bail!("{}", advise(&error));
    }
    let names = Names::default();
    let mut editor = editor::editor(Arc::clone(&names));
    eprintln!("quire {}: .help for commands, Ctrl-D to leave", env!("CARGO_PKG_VERSION"));
    shell.learn(&names).await;
    loop {
        let prompt = ShellPrompt { text: format!("{database}{}", shell.mark()) };
        let line = tokio::task::spawn_blocking(move || {
            let signal = editor.read_line(&prompt);
            (editor, signal)
        });
        let (returned, signal) = line.await.context("the line editor failed")?;
        editor = returned;
        let text = match signal {
            Ok(Signal::Success(text)) => text,
            Ok(Signal::CtrlD) => break,
            Ok(_) => continue,
            Err(error) => bail!("cannot read a line: {error}"),
        };
        let open = shell.session.in_transaction();
        let result = tokio::select! {
            result = shell.script(&text) => Some(result),
            _ = tokio::signal::ctrl_c() => None,
        };
        match result {
            Some(Ok(())) => {}
            Some(Err(ScriptEnd::Quit | ScriptEnd::Closed)) => break,
            Some(Err(ScriptEnd::Failed { message, .. } | ScriptEnd::Refused(message))) => {
                shell.output.flush()?;
                eprintln!("Error: {message}");
            }
            Some(Err(ScriptEnd::Io(error))) if error.kind() == pager::CLOSED => {}
            Some(Err(ScriptEnd::Io(error))) => {
                return Err(error).context("cannot write the results");
            }
            None => {
                // Ctrl-C interrupted a request, so its answer is unread and the connection cannot
                // be reused. Closing the connection also rolls back an open transaction.
                shell.session.abandon();
                shell.depth = 0;
                eprintln!(
                    "Interrupted{}",
                    if open { "; the transaction was rolled back" } else { "" }
                );
            }
        }
        shell.output.flush()?;
        if mentions(&text, &["create", "drop", "alter", ".import"]) {
            shell.learn(&names).await;
        }
        if shell.session.accept_lost_state() {
            eprintln!("The connection was replaced: its temporary tables and settings are gone");
        }
    }
    shell.output.flush()?;
    if shell.session.in_transaction() {
        eprintln!("The open transaction was rolled back");
    }
    Ok(ExitCode::SUCCESS)
}

fn mentions(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| text.to_lowercase().contains(word))
}
