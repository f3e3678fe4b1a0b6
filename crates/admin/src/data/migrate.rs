//! `quire migrate`: applies a folder of numbered SQL files to a database.
//!
//! *Invariant*: `status` and `--dry-run` commit nothing, and create no database.

use std::path::Path;

use anyhow::{Result, ensure};
use clap::Args;
use serde_json::json;

use quire_output::table::with_header;
use quire_schema::migrate::{self, Entry, Folder, Migration, Number, Step};
use quire_schema::{Database, Local, Replicated};

use super::Functions;
use super::database::ClusterArgs;
use crate::process::{CommandError, say, say_json};

const STATUS: &str = "status";

#[derive(Clone, Debug, Args)]
#[command(override_usage = "quire migrate [OPTIONS] [status] <DATABASE> <DIR>")]
pub struct MigrateArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Name of the database; it is created if it is missing
    database: String,
    /// Folder of files such as 1_first.sql
    dir: String,
    /// Only list the files with their states; this word may stand first or last
    #[arg(value_name = STATUS, conflicts_with_all = ["dry_run", "baseline"])]
    third: Option<String>,
    /// Run the pending files and roll back; other writers wait meanwhile
    #[arg(long)]
    dry_run: bool,
    /// Last file that an existing database already contains: files up to it are recorded, not run
    #[arg(long, value_name = "NUMBER")]
    #[arg(value_parser = |text: &str| Number::of(text).ok_or("write the number of a file"))]
    baseline: Option<Number>,
    /// Print the status as JSON, one object on a line
    #[arg(long, requires = "third", conflicts_with_all = ["dry_run", "baseline"])]
    json: bool,
}

impl MigrateArgs {
    /// Returns the database and the folder, wherever `status` stands.
    pub(crate) fn target(&self) -> Result<(&str, &str), CommandError> {
        match (&*self.database, &*self.dir, self.third.as_deref()) {
            (STATUS, name, Some(dir))
            | (name, dir, None | Some(STATUS))
            | (name, STATUS, Some(dir)) => Ok((name, dir)),
            _ => Err(CommandError::Usage("write: quire migrate [status] DATABASE DIR".to_owned())),
        }
    }
}

pub(crate) async fn run(
    args: &MigrateArgs,
    (name, dir): (&str, &str),
    functions: Functions,
) -> Result<()> {
    quire_base::DatabaseName::new(name)?;
    let (folder, baseline) = (&Folder::read(Path::new(dir))?, args.baseline.as_ref());
    ensure!(baseline.is_none_or(|it| folder.has(it)), "no file has the number of --baseline");
    let client = args.cluster.client()?;
    let exists = client.databases().await?.iter().any(|known| known == name);
    if args.third.is_some() {
        let entries = migrate::status(folder, exists.then(|| client.database(name))).await?;
        print_status(&entries, args.json)?;
        entries.iter().try_for_each(Entry::check)?;
    } else {
        ensure!(exists || name != STATUS, "write: quire migrate status DATABASE DIR");
        let database: Box<dyn Database> = match args.dry_run && !exists {
            true => Box::new(Local::in_memory_with(functions)?),
            false => Box::new(Replicated::new(client, name)),
        };
        let (is_dry, timeout) = (args.dry_run, args.cluster.timeout);
        let steps = Migration { folder, baseline, is_dry, timeout }.run(&*database).await?;
        steps.iter().for_each(|step| print_step(step, is_dry));
        say(match (is_dry && !steps.is_empty(), exists) {
            (true, _) => format!("{name}: dry run, nothing was changed"),
            (false, true) => format!("{name}: up to date"),
            (false, false) => format!("{name}: created, up to date"),
        });
    }
    if !exists && (args.dry_run || args.third.is_some()) {
        eprintln!("the database {name} does not exist yet");
    }
    if !folder.skipped.is_empty() {
        eprintln!("not run: {}", folder.skipped.join(", ").escape_debug());
    }
    Ok(())
}

fn print_step(step: &Step, is_dry: bool) {
    let would = if is_dry { "would be " } else { "" };
    let done = match (step.is_baseline, step.has_down_section) {
        (true, _) => "recorded, not run",
        (false, true) => "applied, without its down section",
        (false, false) => "applied",
    };
    say(format_args!("{}: {would}{done}", step.file.escape_debug()));
}

fn print_status(entries: &[Entry], json: bool) -> Result<()> {
    if json {
        return say_json(entries.iter().map(
            |it| json!({"file": it.file, "state": it.state.name(), "applied_at": it.applied_at}),
        ));
    }
    let mut table = with_header(["file", "state", "time"]);
    for Entry { file, state, applied_at } in entries {
        let file = file.escape_debug().to_string();
        table.add_row([&file, state.name(), applied_at.as_deref().unwrap_or_default()]);
    }
    say(table);
    Ok(())
}
