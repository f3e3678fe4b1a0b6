//! The state of a shell, and the execution of a script's steps.

use std::io::{self, Write};
use std::path::Path;
use std::time::Instant;

use crate::data::database::is_missing_database;
use crate::output::escape;
use crate::output::table::Output;
use crate::process::progress_bar;
use quire_client::sql::{self, Piece};
use quire_client::{Client, DriverError, Pipeline, RowStream, Session, params};

use super::args::SqlArgs;
use super::command::DotCommand;
use super::pager;
use super::parameters::Parameters;
use super::redirect::Redirect;
use super::script::{self, Script, ScriptStep};

/// Deepest nesting of `.read`.
const READ_DEPTH_MAX: usize = 10;

const UNDO_SAVEPOINT: &str = "ROLLBACK TO quire_batch; RELEASE quire_batch";

#[derive(Debug)]
pub(super) enum ScriptEnd {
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

impl ScriptEnd {
    fn of(statement: Piece<'_>, error: &DriverError) -> ScriptEnd {
        ScriptEnd::Failed { line: statement.line, message: format!("{error}{}", advice(error)) }
    }

    /// Converts the error of the dot command in `line`.
    fn at(line: usize, error: &anyhow::Error) -> ScriptEnd {
        match error.downcast_ref().map(io::Error::kind) {
            Some(kind @ (io::ErrorKind::BrokenPipe | pager::CLOSED)) => {
                io::Error::from(kind).into()
            }
            _ => {
                let advice = error.downcast_ref().map_or("", advice);
                ScriptEnd::Failed { line, message: format!("{error:#}{advice}") }
            }
        }
    }
}

/// Prints an error. Its message may quote stored text.
pub(super) fn report(message: &str) {
    eprintln!("Error: {}", escape::printable(message.as_bytes()));
}

/// Returns advice for frequent mistakes, to append to the message.
pub(super) fn advice(error: &DriverError) -> &'static str {
    match error {
        _ if is_missing_database(error) => {
            "; `quire database list` shows all, and --create creates it"
        }
        DriverError::Sqlite { message, .. } if message.ends_with("PRAGMA writable_schema") => {
            "; load a dump with virtual tables by `quire import NAME FILE`"
        }
        DriverError::Sqlite { message, .. } if message.ends_with("use: sqlite_sequence") => {
            "; SQLite makes this table itself, so remove the statement"
        }
        _ => "",
    }
}

pub(super) async fn create_if_missing(
    admin: &Client,
    session: &mut Session,
    name: &str,
) -> anyhow::Result<()> {
    match session.query("SELECT 1", params![]).await {
        Err(error) if is_missing_database(&error) => {}
        found => return Ok(found.map(drop)?),
    }
    match admin.create_database(name).await {
        Ok(()) => eprintln!("created the database {name}"),
        // Another client may have created the database meanwhile.
        Err(_) if session.query("SELECT 1", params![]).await.is_ok() => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// Shows the rows of a statement as they arrive.
async fn show(
    output: &mut Output<'_>,
    statement: Piece<'_>,
    rows: Result<RowStream<'_>, DriverError>,
) -> Result<(), ScriptEnd> {
    let mut rows = rows.map_err(|error| ScriptEnd::of(statement, &error))?;
    let mut result = output.begin(rows.columns());
    loop {
        match rows.next_batch().await {
            Ok(Some(batch)) => batch.iter().try_for_each(|row| result.row(row))?,
            Ok(None) => return Ok(result.finish()?),
            Err(error) => {
                // The rows before the error are shown first.
                result.finish()?;
                return Err(ScriptEnd::of(statement, &error));
            }
        }
    }
}

pub(super) struct Shell {
    /// The command line. `.open` changes its database.
    pub args: SqlArgs,
    /// Client for the commands about whole databases. It is separate, because the session may hold
    /// the only connection of its own client.
    pub admin: Client,
    pub session: Session,
    pub output: Output<'static>,
    pub redirect: Option<Redirect>,
    pub parameters: Parameters,
    pub timer: bool,
    /// True if a script stops at its first error.
    pub bail: bool,
    /// 1 if a script has continued after an error, or the argument of `.exit`.
    pub exit_code: u8,
    /// Files of the `.read` commands that are running now, the innermost last.
    pub files: Vec<String>,
    /// True while the open transaction may have changes.
    has_uncommitted: bool,
    /// True for a non-interactive run. Only then are reads pipelined: stopping early closes the
    /// connection, and a later input would miss its `last_insert_rowid()`.
    is_non_interactive: bool,
    /// The pending answers to the statements that were sent ahead.
    pipeline: Option<Pipeline>,
}

impl Shell {
    pub(super) fn new(args: SqlArgs, out: Box<dyn Write>) -> anyhow::Result<Shell> {
        let mut output = Output::new(out, args.mode);
        output.style.guards_formulas = args.guard_formulas;
        Ok(Shell {
            admin: args.admin()?,
            session: args.session(&args.database)?,
            args,
            output,
            redirect: None,
            parameters: Parameters::default(),
            timer: false,
            bail: true,
            exit_code: 0,
            files: Vec::new(),
            has_uncommitted: false,
            is_non_interactive: false,
            pipeline: None,
        })
    }

    /// Writes all results that are still buffered.
    pub(super) fn close(&mut self) -> Result<(), ScriptEnd> {
        self.end_redirect().map_err(|error| ScriptEnd::Refused(format!("{error:#}")))?;
        Ok(self.output.flush()?)
    }

    pub(super) fn end_redirect(&mut self) -> anyhow::Result<()> {
        self.redirect.take().map_or(Ok(()), |redirect| redirect.end(&mut self.output))
    }

    /// Runs a script after which the session ends.
    pub(super) async fn whole_script(&mut self, text: &str) -> Result<(), ScriptEnd> {
        if sql::pieces(text).map(|piece| sql::turns_foreign_keys_off(piece.text)).eq([true]) {
            let why = "PRAGMA foreign_keys would have no effect, because its session ends with \
                       this command: send it in one script with the statements that need it";
            return Err(ScriptEnd::Refused(why.to_owned()));
        }
        let may_create = !self.args.create && !self.args.no_create;
        if may_create && Script::new(text).creates() && script::check(text).is_ok() {
            let created = create_if_missing(&self.admin, &mut self.session, &self.args.database);
            created.await.map_err(|error| ScriptEnd::at(1, &error))?;
        }
        self.is_non_interactive = true;
        match self.script(text).await {
            Ok(()) | Err(ScriptEnd::Quit | ScriptEnd::Closed) if self.has_uncommitted => {
                let why = "the script ends without COMMIT, so its transaction was rolled back";
                Err(ScriptEnd::Refused(why.to_owned()))
            }
            Err(ScriptEnd::Quit) => Ok(()),
            ended => ended,
        }
    }

    pub(super) async fn script(&mut self, text: &str) -> Result<(), ScriptEnd> {
        script::check(text).map_err(ScriptEnd::Refused)?;
        let mut steps = Script::new(text);
        let ended = self.steps(&mut steps, text.len()).await;
        self.pipeline = None;
        // `quire sql .. | head` is no error, unless that skips changes.
        if matches!(ended, Err(ScriptEnd::Closed))
            && let Some(skipped) = steps.find(ScriptStep::has_effect)
        {
            let message = "the output was closed, so the rest of the script did not run".to_owned();
            return Err(ScriptEnd::Failed { line: skipped.line(), message });
        }
        ended
    }

    async fn steps(&mut self, steps: &mut Script<'_>, bytes: usize) -> Result<(), ScriptEnd> {
        let progress = progress_bar(bytes as u64);
        while let Some(step) = steps.next() {
            let began = Instant::now();
            if let ScriptStep::Batch(batch) = &step {
                progress.set_position(batch.first().map_or(0, |piece| piece.start as u64));
            }
            self.has_uncommitted |= self.session.in_transaction() && step.may_write();
            let result = self.redirected(&step, steps).await;
            self.has_uncommitted &= self.session.in_transaction();
            if self.is_non_interactive {
                // Results must show before a later error or a long statement. If this fails, they
                // stay in the buffer, and so a later write fails too.
                let _ = self.output.flush();
            }
            self.continue_unless_bail(result)?;
            if self.timer {
                let time = format!("Run time: {:.3} s", began.elapsed().as_secs_f64());
                match &mut self.redirect {
                    Some(Redirect { screen, .. }) => {
                        writeln!(screen, "{time}").and(screen.flush())?
                    }
                    None => self.output.line(&time)?,
                }
            }
        }
        if steps.left_out() > 0 {
            let count = steps.left_out();
            eprintln!("{count} statements on tables of the node's own (_quire_*) were left out");
        }
        Ok(())
    }

    /// After `.bail off`, reports an error and lets the script continue.
    fn continue_unless_bail(&mut self, result: Result<(), ScriptEnd>) -> Result<(), ScriptEnd> {
        match result {
            Err(ScriptEnd::Failed { line, message }) if !self.bail => {
                let file = self.files.last().map(|file| format!(" (in {file})"));
                report(&format!("near line {line}: {message}{}", file.unwrap_or_default()));
                self.exit_code = 1;
                Ok(())
            }
            result => result,
        }
    }

    /// Runs a step, and completes its output to the file of `.output` or `.once`.
    async fn redirected(
        &mut self,
        step: &ScriptStep<'_>,
        rest: &Script<'_>,
    ) -> Result<(), ScriptEnd> {
        // `is_once` is cleared before the step, so that `.once` covers all steps of a `.read`.
        let is_last = self
            .redirect
            .as_mut()
            .is_some_and(|it| step.may_print() && std::mem::take(&mut it.is_once));
        let result = self.step(step, rest).await;
        let Some(redirect) = &self.redirect else { return result };
        let line = step.line();
        let result = match result.and(self.output.flush().map_err(ScriptEnd::from)) {
            // A program such as `head` needs no more.
            Err(ScriptEnd::Closed) => Ok(()),
            Err(ScriptEnd::Io(error)) => {
                let message = format!("cannot write {}: {error}", redirect.target);
                Err(ScriptEnd::Failed { line, message })
            }
            result => result,
        };
        if !is_last {
            return result;
        }
        result.and(self.end_redirect().map_err(|error| ScriptEnd::at(line, &error)))
    }

    async fn step(&mut self, step: &ScriptStep<'_>, rest: &Script<'_>) -> Result<(), ScriptEnd> {
        let failed = |error| ScriptEnd::at(step.line(), &error);
        let command = match step {
            ScriptStep::Statement(piece) => return self.statement_pipelined(*piece, rest).await,
            ScriptStep::Batch(batch) => return self.batch(batch).await,
            ScriptStep::Dot { text, .. } => DotCommand::parse(text).map_err(failed)?,
        };
        match command.name {
            ".quit" => {
                let code = command.arguments.first().and_then(|code| code.parse().ok());
                self.exit_code = code.unwrap_or(self.exit_code);
                Err(ScriptEnd::Quit)
            }
            ".read" => Box::pin(self.read(command.only().map_err(failed)?, step.line())).await,
            _ => self.dot(&command, rest).await.map_err(failed),
        }
    }

    async fn read(&mut self, file: &str, line: usize) -> Result<(), ScriptEnd> {
        if self.files.len() >= READ_DEPTH_MAX {
            // Otherwise a file that reads itself several times would take exponential time.
            self.bail = true;
            return Err(ScriptEnd::Failed { line, message: ".read nests too deep".to_owned() });
        }
        let text = script::read(Path::new(file)).map_err(|error| ScriptEnd::at(line, &error))?;
        self.files.push(file.to_owned());
        let result = self.script(&text).await;
        self.files.pop();
        let (line, message) = match result {
            Err(ScriptEnd::Failed { line, message }) => (line, message),
            Err(ScriptEnd::Refused(message)) => (line, message),
            result => return result,
        };
        Err(ScriptEnd::Failed { line, message: format!("{message} (in {file})") })
    }

    /// Runs one statement. A read is pipelined with the reads that follow it in `rest`.
    async fn statement_pipelined(
        &mut self,
        piece: Piece<'_>,
        rest: &Script<'_>,
    ) -> Result<(), ScriptEnd> {
        // Pipelining would falsify `.timer`, and `.output |head` can end a read early.
        let may_send_ahead = self.is_non_interactive && !self.timer && self.redirect.is_none();
        if may_send_ahead && self.pipeline.is_none() {
            let statements = std::iter::once(piece.text).chain(rest.upcoming());
            let sent = Pipeline::send(&self.session, statements).await;
            self.pipeline = sent.map_err(|error| ScriptEnd::of(piece, &error))?;
        }
        if let Some(mut pipeline) = self.pipeline.take()
            && let Some(rows) = pipeline.answer().await
        {
            let shown = show(&mut self.output, piece, rows).await;
            self.pipeline = (!pipeline.is_done()).then_some(pipeline);
            return shown;
        }
        self.statement(piece).await
    }

    async fn statement(&mut self, piece: Piece<'_>) -> Result<(), ScriptEnd> {
        let rows = self.session.query_stream(piece.text, self.parameters.bind(piece.text)).await;
        show(&mut self.output, piece, rows).await
    }

    /// Sends the statements in one request. [`script`] explains what happens if one of them fails.
    async fn batch(&mut self, batch: &[Piece<'_>]) -> Result<(), ScriptEnd> {
        if batch.iter().any(|piece| !self.parameters.bind(piece.text).is_empty()) {
            return self.one_by_one(batch).await;
        }
        let text = script::join(batch);
        let (begin, end, undo) = if self.session.in_transaction() {
            ("SAVEPOINT quire_batch", "RELEASE quire_batch", UNDO_SAVEPOINT)
        } else {
            // IMMEDIATE takes the write slot, as a single statement would. A plain BEGIN may be
            // BEGIN CONCURRENT, whose rowids are not in commit order.
            ("BEGIN IMMEDIATE", "COMMIT", "ROLLBACK")
        };
        let Err(error) = self.execute_batch(begin, &text, end).await else { return Ok(()) };
        let refused = matches!(error, DriverError::Sqlite { .. });
        let undone =
            !self.session.in_transaction() || self.session.execute(undo, params![]).await.is_ok();

        let line = batch.first().map_or(1, |piece| piece.line);
        let last = batch.last().map_or(1, |piece| piece.line);
        let message = format!("{error} (in the statements from here to line {last})");
        if !refused || !undone {
            // The batch may have taken effect, so it must not run again.
            return Err(ScriptEnd::Failed { line, message });
        }
        if self.schema_reads_counters().await {
            // A rollback does not reset `last_insert_rowid()`, so a rerun could store wrong values.
            let message = format!("{message}; none of them has taken effect");
            return Err(ScriptEnd::Failed { line, message });
        }
        self.one_by_one(batch).await
    }

    /// True when a trigger, a view or a default calls `last_insert_rowid()` or `changes()`.
    async fn schema_reads_counters(&mut self) -> bool {
        // Errors are ignored: the rerun of the batch then fails too, and names the cause.
        let schemas: Vec<(i64, String, String)> =
            self.session.query_as("PRAGMA database_list", params![]).await.unwrap_or_default();
        for (_, schema, _) in schemas {
            let candidates = format!(
                "SELECT sql FROM {}.sqlite_schema \
                 WHERE sql LIKE '%last_insert_rowid%' OR sql LIKE '%changes%'",
                quire_base::sql::lexer::quoted(&schema)
            );
            let found: Vec<String> =
                self.session.query_as(&candidates, params![]).await.unwrap_or_default();
            if found.iter().any(|definition| sql::counters::calls_any(definition)) {
                return true;
            }
        }
        false
    }

    async fn one_by_one(&mut self, batch: &[Piece<'_>]) -> Result<(), ScriptEnd> {
        for piece in batch {
            let result = self.statement(*piece).await;
            self.continue_unless_bail(result)?;
        }
        Ok(())
    }

    async fn execute_batch(
        &mut self,
        begin: &str,
        text: &str,
        end: &str,
    ) -> Result<(), DriverError> {
        for sql in [begin, text, end] {
            self.session.execute(sql, params![]).await?;
        }
        Ok(())
    }
}
