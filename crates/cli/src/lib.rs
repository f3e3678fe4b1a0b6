//! The commands of `quire` that need no node in their process. Results go to stdout, and all else
//! to stderr. This crate is no API for other programs.
//!
//! | folder | subject |
//! |---|---|
//! | `run` | nodes and programs on this machine: `up`, `config`, `bench`, `run` |
//! | `sql` | the shell |
//! | `data` | databases, their schemas, import and export |
//! | `backup` | backups, archives and restores |
//! | `cluster` | members, health and sessions |
//! | `access` | users and tokens |
//! | `events` | event logs, leases, projections and erasures |
//!
//! The other modules are what these commands share.

pub mod access;
pub mod api;
pub mod args;
pub mod ask;
pub mod backup;
pub mod cluster;
pub mod credentials;
pub mod data;
pub mod events;
pub mod logging;
pub mod output;
mod piped;
pub mod process;
pub mod run;
mod scratch;
pub mod signals;
pub mod sql;

use std::process::ExitCode;

use access::users::{self, AdminArgs};
use args::LogArgs;
use backup::{backups, history, restore};
use cluster::{digest, health, members, sessions, statements, top};
use data::{
    concurrent, database, dump, export, import, migrate, reads, replicas, schema, supervised,
};
use events::{erasures, leases, logs, projections};
use process::{CommandError, block_on, block_on_detached};
use run::{bench, config, supervisor, up};

/// Hooks into the node's code, with which a command checks a file before it changes a cluster.
#[derive(Clone, Copy)]
pub struct NodeRules {
    pub functions: data::Functions,
    pub check_accounts: users::CheckAccounts,
    pub begin_copy: schema::rehearsal::BeginCopy,
}

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Run a whole cluster on this machine, with one process for each node
    Up(up::UpArgs),
    /// Check a configuration file, or show the configuration in effect
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Measure a cluster against a local SQLite file
    Bench(bench::BenchArgs),

    /// Run SQL: a shell, one statement, or a script
    Sql(Box<sql::SqlArgs>),

    /// List, create, rename and drop databases
    Database(database::ListingArgs<database::DatabaseCommand>),
    /// Make a database from an SQLite file or a dump, or fill a table from CSV or JSON
    Import(Box<import::ImportArgs>),
    /// Write a database as SQL, or a table as CSV, TSV or JSON
    Export(export::ExportArgs),
    /// Copy a database out as a SQLite file
    Dump(dump::DumpArgs),
    /// Apply a folder of numbered SQL files to a database, each once
    Migrate(migrate::MigrateArgs),
    /// Create, check and print the schema updates of an application, and show their status
    #[command(subcommand)]
    Schema(schema::SchemaCommand),
    /// Let the transactions of a database run side by side, if its programs repeat them
    Concurrent(AdminArgs<concurrent::ConcurrentCommand>),
    /// Choose the read level of a database's clients that name none
    Reads(AdminArgs<reads::ReadsCommand>),
    /// Turn the recording of a database's changes on or off
    Changes(AdminArgs<users::ChangesCommand>),
    /// Choose who may keep embedded replicas of a database
    Replicas(AdminArgs<replicas::ReplicasCommand>),

    /// Run an unchanged SQLite program on one machine at a time, and keep its commits in the
    /// cluster
    Run(supervisor::RunArgs),
    /// Give a database to such a program, show where it runs, or move it
    Supervised(AdminArgs<supervised::SupervisedCommand>),

    /// Make, list, verify and schedule backups
    Backup(backups::BackupArgs),
    /// Keep each commit of a database in a directory or bucket
    Archive(AdminArgs<history::ArchiveCommand>),
    /// Show what the archive of a database can restore, and its notable commits
    History(history::HistoryArgs),
    /// Make databases from backups, or from an archive at any time
    Restore(restore::RestoreArgs),

    /// List, add, remove and change the members of a cluster
    #[command(subcommand)]
    Cluster(members::ClusterCommand),
    /// Check that nodes answer and know a leader
    Health(health::HealthArgs),
    /// Show members, rates, lags and slow statements, live; q ends it
    Top(top::TopArgs),
    /// List the clients' sessions, or end one
    Sessions(sessions::SessionsArgs),
    /// Show which statements of a database take the most time
    Statements(statements::StatementsArgs),
    /// Compare the members' copies of a database
    Digest(digest::DigestArgs),

    /// Add, list and remove users and their tokens
    User(AdminArgs<users::UserCommand>),
    /// Turn access control on or off
    Access(AdminArgs<users::AccessCommand>),

    /// List the event logs of a database; append, read and follow events
    Events(Box<AdminArgs<logs::EventsCommand>>),
    /// List the leases of an application, or end one
    Leases(database::ListingArgs<leases::LeasesCommand>),
    /// List, retry, reset and rebuild the projections of an application
    #[command(mut_arg("mode", |mode| mode.help("Output format of the tables")))]
    Projections(database::ListingArgs<projections::ProjectionsCommand>),
    /// List the erased subjects of an application, or erase them again after a restore
    Erasures(AdminArgs<erasures::ErasuresCommand>),
}

pub fn run(command: Command, log: &LogArgs, node: NodeRules) -> Result<ExitCode, CommandError> {
    match command {
        Command::Up(args) => up::run(&args, log)?,
        Command::Config(command) => config::run(&command, log)?,
        Command::Bench(args) => bench::run(&args, log)?,

        // The exit code of `sql` depends on the statements.
        Command::Sql(args) => return Ok(block_on_detached(sql::run(*args, node.functions))??),

        Command::Database(args) => block_on(database::run(&args))??,
        Command::Import(args) => block_on_detached(import::run(&args, node.functions))??,
        Command::Export(args) => block_on(export::run(&args))??,
        Command::Dump(args) => block_on(dump::run(&args))??,
        Command::Migrate(args) => block_on(migrate::run(&args, args.target()?, node.functions))??,
        Command::Schema(command) => block_on_detached(schema::run(&command, node))??,
        Command::Concurrent(args) => block_on(args.run(concurrent::run))??,
        Command::Reads(args) => block_on(args.run(reads::run))??,
        Command::Changes(args) => block_on(args.run(users::changes))??,
        Command::Replicas(args) => block_on(args.run(replicas::run))??,

        // The exit code of `run` is that of its program.
        Command::Run(args) => return supervisor::run(args),
        Command::Supervised(args) => block_on(args.run(supervised::run))??,

        Command::Backup(args) => block_on(backups::run(&args))??,
        Command::Archive(args) => block_on(args.run(history::archive))??,
        Command::History(args) => block_on(history::history(&args))??,
        Command::Restore(args) => block_on(restore::run(&args))??,

        Command::Cluster(command) => block_on(members::run(&command))??,
        Command::Health(args) => block_on(health::run(&args))??,
        Command::Top(args) => block_on_detached(top::run(&args))??,
        Command::Sessions(args) => block_on(sessions::run(&args))??,
        Command::Statements(args) => block_on(statements::run(&args))??,
        Command::Digest(args) => block_on(digest::run(&args))??,

        Command::User(args) => {
            block_on(args.run(async |api, it| users::user(api, it, node.check_accounts).await))??
        }
        Command::Access(args) => block_on(args.run(users::access))??,

        Command::Events(args) => block_on(logs::run(&args))??,
        Command::Leases(args) => block_on(leases::run(&args))??,
        Command::Projections(args) => block_on(projections::run(&args))??,
        Command::Erasures(args) => block_on(erasures::run(&args))??,
    }
    Ok(ExitCode::SUCCESS)
}
