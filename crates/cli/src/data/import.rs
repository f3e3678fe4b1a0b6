//! `quire import`: makes a database from an SQLite file or a dump, or fills a table.
//!
//! | file | content |
//! |---|---|
//! | `database` | the steps for a whole database |
//! | `source`, `dump` | reads an SQLite file; first turns a dump into one |
//! | `bound` | runs a dump's INSERTs as prepared statements |
//! | `literals` | the values of a dump that SQLite would change |
//! | `contents` | the tables of that file, and what a replacement would lose |
//! | `load` | the steps for the rows of a table |
//! | `table`, `rows` | the table in the cluster; the passes over the file |
//! | `definition` | the types and comments that an import gives to columns |
//! | `insert`, `references` | one transaction; the row that breaks a foreign key |
//! | `bookmark` | the progress of `--commit-every` |
//! | `report` | the notes and the refusals, and `--dry-run` |
//!
//! *Invariant*: the cluster's databases change in one step at the end, or not at all, unless the
//! user asks for `--commit-every`. The user's file is only read.

mod bookmark;
mod bound;
mod contents;
mod database;
mod definition;
mod dump;
mod insert;
mod literals;
pub(crate) mod load;
mod references;
pub(crate) mod report;
mod rows;
pub(super) mod source;
pub(crate) mod table;

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Args;

use crate::data::Functions;
use crate::data::database::{ClusterArgs, explain, is_missing_database};
use crate::data::upload::UNCHANGED;
use crate::events::erasures::RepeatArgs;
use crate::process::{plural, say};
use quire_base::{DatabaseName, sql};

use crate::data::files::input::FileFormat;
use crate::data::files::plan::Options;
use load::TableLoad;
use report::LoadArgs;
use table::ClusterTable;

#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Add the rows of a CSV, TSV or JSON file to this table; it is created if it is missing
    #[arg(long, value_name = "NAME")]
    #[arg(conflicts_with_all = ["replace", "no_check", "erasures", "no_erasures"])]
    table: Option<String>,
    /// Format of a text file [default: detected]
    #[arg(long)]
    format: Option<FileFormat>,
    /// Replace the database if it exists; all its present tables are lost
    #[arg(long)]
    replace: bool,
    /// Accept a file that fails PRAGMA integrity_check, or that needs missing extensions
    #[arg(long)]
    no_check: bool,
    #[command(flatten)]
    run: LoadArgs,
    #[command(flatten)]
    repeat: RepeatArgs,
    /// Name of the database
    #[arg(value_parser = DatabaseName::new)]
    database: DatabaseName,
    /// SQLite file, SQL dump, CSV, TSV or JSON, also with gzip or zstd (- for standard input)
    file: PathBuf,
    #[command(flatten)]
    options: Options,
}

pub(crate) async fn run(args: &ImportArgs, functions: Functions) -> Result<()> {
    match &args.table {
        Some(table) => fill(args, table).await,
        None => database::import(args, functions).await,
    }
}

async fn fill(args: &ImportArgs, name: &str) -> Result<()> {
    let client = args.cluster.client_no_create()?;
    let database = args.database.as_str();
    let mut session = client.database(database).session();
    let (table, is_missing) = match ClusterTable::look_up(&mut session, name).await {
        Err(error) if is_missing_database(&error) => (ClusterTable::missing(name), true),
        found => (found?, false),
    };
    ensure!(
        !table.quoted.to_lowercase().starts_with("temp."),
        "a temporary table would end with this command"
    );
    // The node also refuses reserved names, but by then a missing database would have been created.
    let is_reserved =
        sql::is_reserved(&table.name) || table.name.to_ascii_lowercase().starts_with("sqlite_");
    ensure!(!is_missing || !is_reserved, "the name {name} is reserved: choose another one");

    let file = (&*args.file, args.format);
    let options = (args.options.clone(), args.run);
    let present = (!is_missing).then_some(&mut session);
    let out = &mut crate::output::escape::stdout();
    let load = TableLoad::check(present, file, table, options, out).await?;
    if args.run.dry_run {
        let rows =
            if is_missing { load.rehearsed_rows() } else { load.insert(&mut session).await? };
        let create = if is_missing { "create the database, and " } else { "" };
        let rows = plural(rows, "row");
        say(format_args!("{database}: would {create}import {rows} into {name}{UNCHANGED}"));
        return Ok(());
    }

    if is_missing {
        client.create_database(database).await.map_err(explain)?;
        eprintln!("created the database {database}");
    }
    let rows = if args.run.commit_every.is_some() {
        load.insert_until_signal(&mut session).await?
    } else {
        load.insert(&mut session).await?
    };
    let rows = plural(rows, "row");
    say(format_args!("{database}: imported {rows} into {name}"));
    Ok(())
}
