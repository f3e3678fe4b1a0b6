//! `quire import`: makes a database from an SQLite file or a dump, or fills a table.
//!
//! `source` reads the file, and `dump` first turns a dump into a file. [`upload`] sends the pages,
//! also for `quire restore`. `rows` fills a table.
//!
//! *Invariant*: the cluster's databases change in one step at the end, or not at all. The user's
//! file is only read.

mod dump;
pub(crate) mod rows;
mod source;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use bytesize::ByteSize;
use clap::Args;

use quire_admin::data::Functions;
use quire_admin::data::database::{ClusterArgs, explain, is_missing_database};
use quire_admin::data::erasures::{Erasures, RepeatArgs};
use quire_admin::data::upload::upload;
use quire_admin::process::{say, unless_interrupted};
use quire_base::DatabaseName;
use quire_client::ImportTarget;

use crate::files::input::{Format, Input, name_of};
use crate::files::plan::Options;
use rows::{Load, Table};
use source::Source;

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
    format: Option<Format>,
    /// Replace the database if it exists; its present content is lost
    #[arg(long)]
    replace: bool,
    /// Accept a file that fails PRAGMA integrity_check, or that needs missing extensions
    #[arg(long)]
    no_check: bool,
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
    if let Some(table) = &args.table {
        return fill(args, table).await;
    }
    let temporary = tempfile::tempdir().context("cannot create a temporary directory")?;
    let (own, copy) = (args.clone(), temporary.path().join("copy.db"));
    let open = tokio::task::spawn_blocking(move || open(&own, &copy, functions));
    let mut source = unless_interrupted(async { open.await? }).await?;
    let target = ImportTarget {
        name: args.database.as_str().into(),
        page_size: source.page_size,
        pages: source.pages,
        replace: args.replace,
        check: !args.no_check,
    };
    let name = args.database.as_str();
    let erasures = Erasures::save(&args.cluster, name, &args.repeat, args.replace).await?;
    let next = async || source.next().with_context(|| args.file.display().to_string());
    let uploaded = upload(&args.cluster.client()?, target, None, next).await;
    let bytes = uploaded.map_err(|error| erasures.abandon(error))?;
    say(format_args!("{name}: imported {}", ByteSize(bytes)));
    erasures.repeat().await
}

/// Opens an SQLite file or a dump. Uses the path `copy` if a temporary file is needed.
fn open(args: &ImportArgs, copy: &Path, functions: Functions) -> Result<Source> {
    let (input, name, encoding) =
        (Input::open(&args.file)?, name_of(&args.file), args.options.encoding);
    ensure!(!input.is_empty(), "{name} is empty");
    ensure!(
        args.options == Options { encoding, ..Options::default() },
        "the options for rows need --table NAME"
    );
    if input.is_database() && input.is_plain() {
        drop(input);
        return Source::open(&args.file, &name, copy, functions);
    }
    if input.is_database() {
        let copied = std::io::copy(&mut input.into_stream(), &mut std::fs::File::create(copy)?);
        copied.with_context(|| name.clone())?;
    } else {
        ensure!(
            [args.format.unwrap_or(input.format()), input.format_of_words()].contains(&Format::Sql),
            "{name} is neither an SQLite database nor a dump of one: for CSV or JSON, use --table \
             NAME (or is it encrypted?)"
        );
        let mut text = quire_text::Reader::with_encoding(input.into_stream(), encoding);
        dump::load(&mut text, copy, functions).map_err(|error| rows::refusal(&name, &error))?;
    }
    Source::open(copy, &name, &copy.with_extension("2"), functions)
}

async fn fill(args: &ImportArgs, name: &str) -> Result<()> {
    let options = quire_client::Options { create: false, ..quire_client::Options::default() };
    let (client, database) = (args.cluster.client_with(options)?, args.database.as_str());
    let mut session = client.database(database).session();
    let (table, is_missing) = match Table::look_up(&mut session, name).await {
        Err(error) if is_missing_database(&error) => (Table::missing(name), true),
        found => (found?, false),
    };
    ensure!(
        !table.quoted.to_lowercase().starts_with("temp."),
        "a temporary table would end with this command"
    );
    let load = Load::check(&args.file, args.format, table, args.options.clone()).await?;
    if is_missing {
        client.create_database(database).await.map_err(explain)?;
        eprintln!("created the database {database}");
    }
    let rows = load.insert(&mut session).await?;
    let plural = if rows == 1 { "" } else { "s" };
    say(format_args!("{database}: imported {rows} row{plural} into {name}"));
    Ok(())
}
