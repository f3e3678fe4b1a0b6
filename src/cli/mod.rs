//! The command line, and the commands that need the node's code. `quire-cli` has the others.
//!
//! Exit code 0 means success, and 1 means that the operation failed. Exit code 2 means that the
//! user must first fix the command line, the configuration or the machine. Examples are an address
//! in use and a data directory of another cluster. An error is one line on stderr. Logs go to
//! stderr, and results to stdout.
//!
//! *Invariant*: only this module and `quire-cli` read the command line and decide exit codes. All
//! other code prints nothing, with one exception: if an application embeds a node and has set up no
//! logging, the node prints the reason of a fatal error.

mod cert;
mod copy;
mod dqlite;
mod image;
mod recover;
#[cfg(test)]
mod reference;
mod salvage;
mod serve;
mod subjects;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;

use crate::access::Accounts;
use crate::node::NodeError;
use crate::sqlite::functions;
use quire_cli::cluster::members::ClusterCommand;
use quire_cli::output::{escape, watched};
use quire_cli::process::{CommandError, note};
use quire_cli::{Command, NodeRules, args, credentials, logging};

/// Replicated SQLite: the Raft log is the write-ahead log.
#[derive(Debug, Parser)]
#[command(name = "quire", version, about, max_term_width = 100)]
struct Cli {
    #[command(flatten)]
    log: args::LogArgs,
    #[command(flatten)]
    credentials: credentials::CredentialArgs,
    #[command(subcommand)]
    command: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Run one node
    Serve(Box<serve::ServeArgs>),
    #[command(flatten)]
    Client(Command),
    /// Make a cluster's secret, print its CA, or issue a client certificate
    #[command(subcommand)]
    Cert(cert::CertCommand),
    /// Copy the undamaged data out of a stopped node's data directory
    Salvage(salvage::SalvageArgs),
    /// Convert the data of a stopped dqlite cluster, for Quire's libdqlite
    ImportDqlite(dqlite::ImportArgs),
    /// Convert the data of Quire's libdqlite back, for dqlite's
    ExportDqlite(dqlite::ExportArgs),
    /// Say which of the directories of libdqlite's stopped members is the newest
    CompareDqlite(dqlite::CompareArgs),
    /// Print a script with which a shell completes commands and flags
    Completions {
        /// The shell
        shell: Shell,
    },
    /// Write a manual page for each command
    ManPages {
        /// Directory for the pages, such as /usr/local/share/man/man1
        dir: PathBuf,
    },
}

impl From<NodeError> for CommandError {
    fn from(error: NodeError) -> CommandError {
        if error.is_configuration() {
            CommandError::Usage(error.to_string())
        } else {
            CommandError::Operation(error.into())
        }
    }
}

pub fn main() -> ExitCode {
    if let Err(error) = quire_cli::signals::add_default_actions() {
        return finish(Err(anyhow::anyhow!("cannot wait for signals: {error}").into()));
    }
    let matches = command().try_get_matches();
    match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => finish(run(cli)),
        Err(error) => refuse(&error),
    }
}

fn command() -> clap::Command {
    subjects::order(Cli::command())
}

fn print_completions(shell: Shell) {
    // `generate` panics if its output is closed, as by `| head`.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command(), "quire", &mut script);
    let _ = escape::stdout().write_all(&script);
}

fn write_man_pages(dir: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(dir)
        .and_then(|()| clap_mangen::generate_to(command(), dir))
        .with_context(|| format!("cannot write manual pages to {}", dir.display()))
}

fn run(cli: Cli) -> Result<ExitCode, CommandError> {
    let log = &cli.log;
    match cli.command {
        // No credentials: a node's environment may name some that only later commands need.
        Action::Serve(_) | Action::Cert(_) | Action::Client(Command::Config(_)) => {}
        Action::Completions { .. } | Action::ManPages { .. } => {}
        Action::Client(Command::Up(_)) => logging::start_client(log)?,
        _ => {
            cli.credentials.load()?;
            logging::start_client(log)?;
        }
    }
    match cli.command {
        Action::Serve(args) => serve::run(&args, log)?,
        Action::Client(Command::Cluster(ClusterCommand::Recover(args))) => recover::run(&args)?,
        Action::Client(command) => {
            // `schema check` reads a dump with SQLite before it opens a private copy.
            if matches!(command, Command::Schema(_)) {
                crate::sqlite::install_allocator();
            }
            let node = NodeRules {
                functions: functions::register,
                check_accounts,
                begin_copy: copy::begin,
            };
            return quire_cli::run(command, log, node);
        }
        Action::Cert(command) => cert::run(&command)?,
        Action::Salvage(args) => salvage::run(&args)?,
        Action::ImportDqlite(args) => dqlite::import(&args)?,
        Action::ExportDqlite(args) => dqlite::export(&args)?,
        Action::CompareDqlite(args) => dqlite::compare(&args)?,
        Action::Completions { shell } => print_completions(shell),
        Action::ManPages { dir } => write_man_pages(&dir)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn check_accounts(file: &[u8]) -> anyhow::Result<()> {
    #[derive(serde::Deserialize)]
    struct AccountsFile {
        accounts: Accounts,
    }
    Ok(serde_json::from_slice::<AccountsFile>(file)?.accounts.check()?)
}

fn finish(outcome: Result<ExitCode, CommandError>) -> ExitCode {
    let (code, line) = match outcome {
        Ok(code) if code != ExitCode::SUCCESS => return code,
        Ok(code) => match watched::check_written() {
            Ok(()) => return code,
            Err(error) => (1, error.to_string()),
        },
        Err(CommandError::Operation(error)) => (1, format!("{error:#}")),
        Err(CommandError::Usage(line)) => (2, line),
    };
    print_error(&line);
    ExitCode::from(code)
}

/// Prints the message of a `clap::Error`, and returns the exit code. Help and version texts are
/// printed unchanged. Any other message is joined into one line.
fn refuse(error: &clap::Error) -> ExitCode {
    use clap::error::ErrorKind;
    if error.use_stderr() && error.kind() != ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        print_error(&in_one_line(&error.to_string()));
    } else {
        // A failed write is ignored, because the reader may close the pipe early (`| head`).
        let _ = error.print();
    }
    ExitCode::from(if error.use_stderr() { 2 } else { 0 })
}

/// Joins the paragraphs of Clap's message, without its usage block.
fn in_one_line(message: &str) -> String {
    let body = message.split("\nUsage:").next().unwrap_or(message);
    let body = body.split("\nFor more information").next().unwrap_or(body);
    let mut line = String::new();
    for part in body.lines().map(str::trim).filter(|part| !part.is_empty()) {
        let part = part.trim_start_matches("error: ");
        let part = part.strip_prefix("tip: ").unwrap_or(part);
        if !line.is_empty() {
            line.push_str(if line.ends_with(':') { " " } else { "; " });
        }
        line.push_str(part);
    }
    line
}

fn print_error(line: &str) {
    note(format_args!("quire: {}", line.trim_end().replace('\n', " ")));
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::{Cli, in_one_line};

    fn line(words: &[&str]) -> String {
        in_one_line(&Cli::try_parse_from(words).unwrap_err().to_string())
    }

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn no_variable_of_a_command_keeps_a_node_from_starting() {
        let mut commands = vec![Cli::command()];
        while let Some(command) = commands.pop() {
            for name in command.get_arguments().filter_map(|it| it.get_env()?.to_str()) {
                let loaded = quire_config::Config::load(None, [(name.into(), "x".into())], &[]);
                assert!(!loaded.is_err_and(|it| it.to_string().contains("unknown key")), "{name}");
            }
            commands.extend(command.get_subcommands().cloned());
        }
    }

    #[test]
    fn wrong_arguments_are_one_line() {
        assert_eq!(
            line(&["quire", "serve", "--adress", "a:1"]),
            "unexpected argument '--adress' found; a similar argument exists: '--address'"
        );
        assert_eq!(
            line(&["quire", "up", "--port", "high"]),
            "invalid value 'high' for '--port <PORT>': invalid digit found in string"
        );
        assert_eq!(
            line(&["quire", "up", "--nodes", "0"]),
            "invalid value '0' for '--nodes <NODES>': 0 is not in 1..=15"
        );
        assert_eq!(
            line(&["quire", "config", "check"]),
            "the following required arguments were not provided: <FILE>"
        );
        assert_eq!(
            line(&["quire", "databse"]),
            "unrecognized subcommand 'databse'; a similar subcommand exists: 'database'"
        );
        assert_eq!(
            line(&["quire", "--log-format", "xml", "config", "print"]),
            "invalid value 'xml' for '--log-format <FORMAT>'; [possible values: text, json]"
        );
    }
}
