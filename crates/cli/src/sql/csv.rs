//! `.import FILE TABLE`: inserts the rows of a CSV file, with the rules and options of sqlite3.

use std::io::Write;
use std::path::PathBuf;

use anyhow::{Result, anyhow};
use clap::Parser;

use quire_client::Session;

use crate::data::files::input::FileFormat;
use crate::data::files::plan::{Options, parse_separator};
use crate::data::import::load::TableLoad;
use crate::data::import::report::LoadArgs;
use crate::data::import::table::ClusterTable;

#[derive(Parser)]
#[command(no_binary_name = true, disable_help_flag = true, args_override_self = true)]
struct DotImportArgs {
    #[arg(long)]
    csv: bool,
    #[arg(short)]
    verbose: bool,
    #[arg(long, value_parser = ["main", "temp"])]
    schema: Option<String>,
    /// Reads NULL and blobs as the mode csv writes them.
    #[arg(long)]
    empty_as_null: bool,
    file: PathBuf,
    table: String,
    /// A file that begins like HTML or JSON needs this.
    #[arg(long, value_parser = ["csv"])]
    format: Option<String>,
    #[command(flatten)]
    run: LoadArgs,
    #[command(flatten)]
    options: Options,
}

const USAGE: &str = "write .import [--empty-as-null] [OPTIONS] FILE TABLE, with the options for CSV \
                     of `quire import --help`";

/// `separator` is the one that the user has set in the shell. A dry run writes its rows to `out`.
pub(super) async fn import(
    session: &mut Session,
    arguments: &[&str],
    separator: Option<&str>,
    out: &mut dyn Write,
) -> Result<()> {
    // sqlite3 also takes its options with one dash.
    let dash = |word: &str| if ["-csv", "-skip", "-schema"].contains(&word) { "-" } else { "" };
    let line =
        DotImportArgs::try_parse_from(arguments.iter().map(|word| [dash(word), word].concat()));
    let DotImportArgs { csv, schema, empty_as_null, file, table, format, run, mut options, .. } =
        line.map_err(|error| {
            let message = error.to_string();
            let first = message.lines().next().unwrap_or_default();
            anyhow!("{}; {USAGE}", first.trim_start_matches("error: ").trim_end_matches(':'))
        })?;
    if !csv && options.separator.is_none() {
        options.separator =
            separator.map(parse_separator).transpose().map_err(|why| anyhow!(why))?;
    }
    options.as_sqlite3 = true;
    options.keeps_text =
        !empty_as_null && !options.escapes && !options.null.contains(&String::new());
    let table = schema.map(|schema| schema + ".").unwrap_or_default() + &table;
    let table = ClusterTable::look_up(session, &table).await?;
    let format = (csv || format.is_some()).then_some(FileFormat::Csv);
    let load =
        TableLoad::check(Some(&mut *session), (&file, format), table, (options, run), out).await?;

    let rows = load.insert(session).await?;
    if run.dry_run {
        eprintln!("rows that would be imported: {rows}");
    } else {
        eprintln!("imported rows: {rows}");
    }
    Ok(())
}
