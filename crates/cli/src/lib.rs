//! The commands of `quire` that need none of the node's code, and the parts that all commands share.
//! This crate is built beside the node. It is no API for other programs.

pub mod api;
pub mod args;
pub mod ask;
mod bench;
pub mod cluster;
pub mod credentials;
pub mod data;
pub mod escape;
pub mod files;
mod literal;
pub mod logging;
pub mod process;
pub mod run;
pub mod shell;
pub mod table;

use std::process::ExitCode;

use args::LogArgs;
use cluster::{digest, health, members, sessions, top};
use data::import::Functions;
use data::{
    database, dump, erasures, events, export, import, leases, migrate, projections, schema,
};
use process::{CommandError, block_on, block_on_detached};
use run::{config, up};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Run a whole cluster on this machine, with one process for each node
    Up(up::UpArgs),
    /// Run SQL: a shell, one statement, or a script
    Sql(shell::SqlArgs),
    /// List, create, rename and drop databases
    Database(database::DatabaseArgs),
    /// List the event logs of a database; append, read and follow events
    Events(Box<events::EventsArgs>),
    /// List the leases of an application, or end one
    Leases(leases::LeasesArgs),
    /// List, retry, reset and rebuild the projections of an application
    Projections(projections::ProjectionsArgs),
    /// List the erased subjects of an application, or erase them again after a restore
    Erasures(erasures::ErasuresArgs),
    /// Make a database from an SQLite file or a dump, or fill a table from CSV or JSON
    Import(Box<import::ImportArgs>),
    /// Write a database as SQL, or a table as CSV or JSON lines
    Export(export::ExportArgs),
    /// List, add, remove and change the members of a cluster
    #[command(subcommand)]
    Cluster(members::ClusterCommand),
    /// Create, check and print the schema updates of an application, and show their status
    #[command(subcommand)]
    Schema(schema::SchemaCommand),
    /// Apply a folder of numbered SQL files to a database, each once
    Migrate(migrate::MigrateArgs),
    /// List the clients' sessions, or end one
    Sessions(sessions::SessionsArgs),
    /// Show members, rates, lags and slow statements, live; q ends it
    Top(top::TopArgs),
    /// Compare the members' copies of a database
    Digest(digest::DigestArgs),
    /// Copy a database out as a SQLite file
    Dump(dump::DumpArgs),
    /// Measure a cluster against a local SQLite file
    Bench(bench::BenchArgs),
    /// Check that nodes answer and know a leader
    Health(health::HealthArgs),
    /// Check a configuration file, or show the configuration in effect
    #[command(subcommand)]
    Config(config::ConfigCommand),
}

pub fn run(
    command: Command,
    log: &LogArgs,
    functions: Functions,
) -> Result<ExitCode, CommandError> {
    match command {
        // The exit code of `sql` depends on the statements.
        Command::Sql(args) => return Ok(block_on_detached(shell::run(args))??),
        Command::Up(args) => up::run(&args, log)?,
        Command::Database(args) => block_on(database::run(&args))??,
        Command::Events(args) => block_on(events::run(&args))??,
        Command::Leases(args) => block_on(leases::run(&args))??,
        Command::Projections(args) => block_on(projections::run(&args))??,
        Command::Erasures(args) => block_on(erasures::run(&args))??,
        Command::Import(args) => block_on_detached(import::run(&args, functions))??,
        Command::Export(args) => block_on(export::run(&args))??,
        Command::Cluster(command) => block_on(members::run(&command))??,
        Command::Schema(command) => block_on(schema::run(&command))??,
        Command::Migrate(args) => block_on(migrate::run(&args, args.target()?, functions))??,
        Command::Sessions(args) => block_on(sessions::run(&args))??,
        Command::Top(args) => block_on_detached(top::run(&args))??,
        Command::Digest(args) => block_on(digest::run(&args))??,
        Command::Dump(args) => block_on(dump::run(&args))??,
        Command::Bench(args) => bench::run(&args, log)?,
        Command::Health(args) => block_on(health::run(&args))??,
        Command::Config(command) => config::run(&command, log)?,
    }
    Ok(ExitCode::SUCCESS)
}
