//! The commands of `quire` that handle many rows: the shell, import, export and the benchmark.
//! `quire-admin` has those for operators. This crate is no API for other programs.

mod bench;
mod data;
pub mod files;
pub mod shell;

use std::process::ExitCode;

use quire_admin::NodeRules;
use quire_admin::args::LogArgs;
use quire_admin::process::{CommandError, block_on, block_on_detached};
use quire_admin::run::up;

use data::{export, import};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Run a whole cluster on this machine, with one process for each node
    Up(up::UpArgs),
    /// Run SQL: a shell, one statement, or a script
    Sql(Box<shell::SqlArgs>),
    /// Make a database from an SQLite file or a dump, or fill a table from CSV or JSON
    Import(Box<import::ImportArgs>),
    /// Write a database as SQL, or a table as CSV, TSV or JSON
    Export(export::ExportArgs),
    /// Measure a cluster against a local SQLite file
    Bench(bench::BenchArgs),
    #[command(flatten)]
    Admin(quire_admin::Command),
}

pub fn run(command: Command, log: &LogArgs, node: NodeRules) -> Result<ExitCode, CommandError> {
    match command {
        Command::Up(args) => up::run(&args, log)?,
        // The exit code of `sql` depends on the statements.
        Command::Sql(args) => return Ok(block_on_detached(shell::run(*args, node.functions))??),
        Command::Import(args) => block_on_detached(import::run(&args, node.functions))??,
        Command::Export(args) => block_on(export::run(&args))??,
        Command::Bench(args) => bench::run(&args, log)?,
        Command::Admin(command) => quire_admin::run(command, log, node)?,
    }
    Ok(ExitCode::SUCCESS)
}
