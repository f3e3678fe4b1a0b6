//! The commands of `quire` for operators, and the parts that all commands share. They mostly wait
//! for a cluster, so the first build does not optimise them. This crate is no API for other programs.

pub mod api;
pub mod args;
pub mod ask;
pub mod cluster;
pub mod credentials;
pub mod data;
pub mod logging;
pub mod process;
pub mod run;

use args::LogArgs;
use cluster::{digest, health, members, sessions, top, users};
use data::{
    backup, concurrent, database, dump, erasures, events, history, leases, migrate, projections,
    replicas, restore, schema,
};
use process::{CommandError, block_on, block_on_detached};
use run::config;

/// The node's code with which a command checks a file before it changes a cluster.
#[derive(Clone, Copy)]
pub struct NodeRules {
    pub functions: data::Functions,
    pub check_accounts: users::CheckAccounts,
}

#[derive(Debug, clap::Subcommand)]
pub enum Command {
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
    /// Check that nodes answer and know a leader
    Health(health::HealthArgs),
    /// Check a configuration file, or show the configuration in effect
    #[command(subcommand)]
    Config(config::ConfigCommand),
    /// Make, list, verify and schedule backups
    Backup(backup::BackupArgs),
    /// Make databases from backups, or from an archive at any time
    Restore(restore::RestoreArgs),
    /// Keep each commit of a database in a directory or bucket
    Archive(users::AdminArgs<history::ArchiveCommand>),
    /// Show what the archive of a database can restore, and its notable commits
    History(history::HistoryArgs),
    /// Add, list and remove users and their tokens
    User(users::AdminArgs<users::UserCommand>),
    /// Turn access control on or off
    Access(users::AdminArgs<users::AccessCommand>),
    /// Turn the recording of a database's changes on or off
    Changes(users::AdminArgs<users::ChangesCommand>),
    /// Let the transactions of a database run side by side, if its programs repeat them
    Concurrent(users::AdminArgs<concurrent::ConcurrentCommand>),
    /// Choose who may keep embedded replicas of a database
    Replicas(users::AdminArgs<replicas::ReplicasCommand>),
}

pub fn run(command: Command, log: &LogArgs, node: NodeRules) -> Result<(), CommandError> {
    match command {
        Command::Database(args) => block_on(database::run(&args))??,
        Command::Events(args) => block_on(events::run(&args))??,
        Command::Leases(args) => block_on(leases::run(&args))??,
        Command::Projections(args) => block_on(projections::run(&args))??,
        Command::Erasures(args) => block_on(erasures::run(&args))??,
        Command::Cluster(command) => block_on(members::run(&command))??,
        Command::Schema(command) => block_on(schema::run(&command))??,
        Command::Migrate(args) => block_on(migrate::run(&args, args.target()?, node.functions))??,
        Command::Sessions(args) => block_on(sessions::run(&args))??,
        Command::Top(args) => block_on_detached(top::run(&args))??,
        Command::Digest(args) => block_on(digest::run(&args))??,
        Command::Dump(args) => block_on(dump::run(&args))??,
        Command::Health(args) => block_on(health::run(&args))??,
        Command::Config(command) => config::run(&command, log)?,
        Command::Backup(args) => block_on(backup::run(&args))??,
        Command::Restore(args) => block_on(restore::run(&args))??,
        Command::Archive(args) => block_on(args.run(history::archive))??,
        Command::History(args) => block_on(history::history(&args))??,
        Command::User(args) => {
            block_on(args.run(async |api, it| users::user(api, it, node.check_accounts).await))??
        }
        Command::Access(args) => block_on(args.run(users::access))??,
        Command::Changes(args) => block_on(args.run(users::changes))??,
        Command::Concurrent(args) => block_on(args.run(concurrent::run))??,
        Command::Replicas(args) => block_on(args.run(replicas::run))??,
    }
    Ok(())
}
