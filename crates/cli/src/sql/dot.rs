//! Runs dot commands.

use anyhow::{Result, bail, ensure};
use clap::ValueEnum as _;

use crate::data::database::{self, DatabaseCommand};
use crate::output::literal;
use crate::output::table::OutputMode;
use quire_client::Value;

use super::command::{self, DotCommand, options, switch};
use super::csv;
use super::parameters::Parameters;
use super::redirect::Redirect;
use super::runner::{Shell, create_if_missing};
use super::script::Script;
use crate::data::sql_dump::{self, DumpSelection};

const TABLES: &str = "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') \
    AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND name NOT LIKE '\\_quire\\_%' ESCAPE '\\' \
    AND name LIKE ? ORDER BY name";

const SCHEMA: &str = "SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL \
    AND tbl_name NOT LIKE '\\_quire\\_%' ESCAPE '\\' AND tbl_name LIKE ? \
    ORDER BY tbl_name, type = 'table' DESC, name";

const INDEXES: &str = "SELECT name FROM sqlite_schema WHERE type = 'index' \
    AND tbl_name NOT LIKE '\\_quire\\_%' ESCAPE '\\' AND tbl_name LIKE ? ORDER BY name";

impl Shell {
    /// Runs a command other than `.read` and `.quit`. `rest` is the script after the command.
    pub(super) async fn dot(&mut self, command: &DotCommand, rest: &Script<'_>) -> Result<()> {
        let arguments: Vec<&str> = command.arguments.iter().map(String::as_str).collect();
        let (first, style) = (arguments.first().copied(), &mut self.output.style);
        match (command.name, &arguments[..]) {
            (".bail", _) => self.bail = switch(command.only()?)?,
            (".databases", arguments) => self.databases(command, arguments).await?,
            (".dump", arguments) => self.dump(command, arguments).await?,
            (".headers", _) => style.headers = Some(switch(command.only()?)?),
            (".help", _) => self.output.line(&command::help(first)?)?,
            (".import", arguments) => {
                let separator = self.output.separator().map(str::to_owned);
                let out = self.output.writer();
                csv::import(&mut self.session, arguments, separator.as_deref(), out).await?;
            }
            (".indexes", [] | [_]) => self.list(INDEXES, &arguments, str::to_owned).await?,
            (".mode", []) => {
                self.output.line(&format!("current output mode: {}", name_of(self.output.mode)))?;
            }
            (".mode", arguments) => self.set_mode(arguments)?,
            (".nullvalue", [text]) => style.null = Some((*text).into()),
            (".once" | ".output", arguments) => self.begin_redirect(command, arguments)?,
            // A failure overrides `.bail off`, or the script would use the wrong database.
            (".open", arguments) => {
                self.open(command, arguments, rest).await.inspect_err(|_| self.bail = true)?
            }
            (".parameter", ["init"]) => {}
            (".parameter", ["clear"]) => self.parameters = Parameters::default(),
            (".parameter", ["list"]) => {
                self.parameters.list().try_for_each(|line| self.output.line(&line))?;
            }
            (".parameter", ["set", name, value]) => {
                self.parameters.set(&mut self.session, name, value).await?;
            }
            (".parameter", ["unset", name]) => self.parameters.unset(name),
            (".print", words) => self.output.line(&words.join(" "))?,
            (".schema", _) => self.list(SCHEMA, &arguments, literal::statement).await?,
            (".separator", [column]) => style.separator = Some((*column).into()),
            (".separator", [column, row]) => {
                (style.separator, style.row_end) = (Some((*column).into()), Some((*row).into()));
            }
            (".tables", _) => self.list(TABLES, &arguments, str::to_owned).await?,
            (".timer", _) => self.timer = switch(command.only()?)?,
            _ => return Err(command.usage()),
        }
        Ok(())
    }

    /// Runs a query with one text column, and prints each value.
    async fn list(
        &mut self,
        query: &str,
        arguments: &[&str],
        show: fn(&str) -> String,
    ) -> Result<()> {
        let words = arguments.iter().filter(|word| !["--indent", "--nosys"].contains(word));
        let mut words = words.take_while(|word| !word.starts_with("--") && !word.starts_with('#'));
        let like = words.next().map_or("%", |like| like.strip_prefix("main.").unwrap_or(like));
        ensure!(words.next().is_none(), "this takes one argument: put the rest on its own line");
        for row in self.session.query(query, [like]).await?.rows {
            if let Some(Value::Text(text)) = row.first() {
                self.output.line(&show(&text.to_string()))?;
            }
        }
        Ok(())
    }

    async fn databases(&mut self, command: &DotCommand, arguments: &[&str]) -> Result<()> {
        let action = match *arguments {
            [] | ["list"] => DatabaseCommand::List { set: None },
            ["create", name] => DatabaseCommand::Create { name: name.into() },
            ["rename", name, to] => DatabaseCommand::Rename { name: name.into(), to: to.into() },
            ["drop", name] => DatabaseCommand::Drop { name: name.into() },
            _ => return Err(command.usage()),
        };
        database::execute(&self.admin, &action, &mut self.output).await
    }

    async fn dump(&mut self, command: &DotCommand, arguments: &[&str]) -> Result<()> {
        let (options, patterns) = options(arguments);
        let patterns = patterns.into_iter().map(str::to_owned).collect();
        let mut selection = DumpSelection { patterns, ..DumpSelection::default() };
        for option in options {
            match option {
                "data-only" => selection.data_only = true,
                "newlines" => selection.newlines = true,
                "nosys" => selection.no_system = true,
                "preserve-rowids" => selection.preserve_rowids = true,
                _ => return Err(command.usage()),
            }
        }
        sql_dump::write(&mut self.session, &selection, self.output.writer()).await
    }

    /// Changes the database. After an error, the shell keeps its session.
    async fn open(
        &mut self,
        command: &DotCommand,
        arguments: &[&str],
        rest: &Script<'_>,
    ) -> Result<()> {
        let (options, names) = options(arguments);
        let [name] = names[..] else { return Err(command.usage()) };
        ensure!(!self.session.in_transaction(), "a transaction is open: COMMIT or ROLLBACK first");
        let mut session = self.args.session(name)?;
        match options[..] {
            ["new" | "create"] if self.args.no_create => bail!("--no-create forbids that"),
            ["new"] => self.admin.create_database(name).await.map_err(database::explain)?,
            ["readonly"] => session.execute("PRAGMA query_only = ON", ()).await.map(drop)?,
            [] if self.args.no_create || !rest.creates() => {
                drop(session.query("SELECT 1", ()).await?)
            }
            [] | ["create"] => create_if_missing(&self.admin, &mut session, name).await?,
            _ => return Err(command.usage()),
        }
        (self.session, self.args.database) = (session, name.to_owned());
        Ok(())
    }

    fn begin_redirect(&mut self, command: &DotCommand, arguments: &[&str]) -> Result<()> {
        let is_once = command.name == ".once";
        let program = arguments.iter().position(|word| word.starts_with('|'));
        let (own, program) = arguments.split_at(program.unwrap_or(arguments.len()));
        let (options, files) = options(own);
        let target = match (&options[..], &files[..], program) {
            ([], [], []) if !is_once => return self.end_redirect(),
            ([], ["stdout"], []) => return self.end_redirect(),
            ([] | ["bom"], [file], []) => (*file).to_owned(),
            ([] | ["bom"], [], [_, ..]) => program.join(" "),
            _ => return Err(command.usage()),
        };
        self.end_redirect()?;
        self.redirect = Some(Redirect::begin(&mut self.output, &target, is_once)?);
        if options == ["bom"] {
            write!(self.output.writer(), "\u{feff}")?;
        }
        Ok(())
    }

    fn set_mode(&mut self, arguments: &[&str]) -> Result<()> {
        let style = &mut self.output.style;
        let (mut mode, mut table) = (None, None);
        for (at, &word) in arguments.iter().enumerate() {
            match (word, mode) {
                ("--guard-formulas", _) => style.guards_formulas = true,
                ("--exact", _) => style.guards_formulas = false,
                (_, None) => mode = Some(find_mode(word)?),
                _ if word.starts_with('#') => break,
                // This is a comment, or an unknown option.
                _ if word.starts_with("--") => {
                    eprintln!("warning: .mode ignores {:?}", arguments[at..].join(" "));
                    break;
                }
                (_, Some(OutputMode::Insert)) if table.is_none() => table = Some(word.to_owned()),
                _ => bail!(".mode takes one argument: put the rest on its own line"),
            }
        }
        if matches!(
            mode,
            Some(OutputMode::Csv | OutputMode::List | OutputMode::Tabs | OutputMode::Quote)
        ) {
            (style.separator, style.row_end) = (None, None);
        }
        if let Some(mode) = mode {
            (self.output.mode, style.table) = (mode, table);
        }
        Ok(())
    }
}

fn name_of(mode: OutputMode) -> String {
    format!("{mode:?}").to_lowercase()
}

/// Finds a mode by its name, or by a start that no other name has.
fn find_mode(typed: &str) -> Result<OutputMode> {
    let (start, all) = (typed.to_lowercase(), OutputMode::value_variants().iter().copied());
    let found: Vec<OutputMode> =
        all.clone().filter(|mode| name_of(*mode).starts_with(&start)).collect();
    Ok(match (start.as_str(), &found[..]) {
        (_, [mode]) => *mode,
        ("json", _) => OutputMode::Json,
        // Spellings of sqlite3.
        ("tab", _) => OutputMode::Tabs,
        ("columns", _) => OutputMode::Column,
        ("lines", _) => OutputMode::Line,
        _ => bail!("unknown mode {typed}: {}", all.map(name_of).collect::<Vec<_>>().join(", ")),
    })
}
