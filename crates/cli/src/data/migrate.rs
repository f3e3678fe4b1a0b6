//! `quire migrate`: applies a folder of numbered SQL files to a database, or to each one of a
//! database set such as `t_*`.
//!
//! *Invariant*: `status` and `--dry-run` commit nothing, and create no database. `repair` creates
//! none either, and runs no file.

mod set;

use std::path::Path;

use anyhow::{Result, bail, ensure};
use clap::Args;
use serde_json::json;

use crate::output::table::with_header;
use quire_base::{DatabaseName, DatabaseSet};
use quire_schema::migrate::{
    self, FileNumber, FileStatus, Folder, FolderOptions, Migration, MigrationStep, StepAction,
};
use quire_schema::{Database, Local, Replicated};

use super::database::ClusterArgs;
use super::{Functions, sets};
use crate::process::{CommandError, note, say, say_json};

const STATUS: &str = "status";
const REPAIR: &str = "repair";

#[derive(Clone, Copy, PartialEq, Eq)]
enum MigrateMode {
    Apply,
    Status,
    Repair,
}

/// The positional arguments, parsed.
#[derive(Clone, Copy)]
pub(crate) struct MigrateTarget<'a> {
    mode: MigrateMode,
    name: &'a str,
    dir: &'a str,
}

#[derive(Clone, Debug, Args)]
#[command(override_usage = "quire migrate [OPTIONS] [status|repair] <DATABASE> <DIR>")]
pub struct MigrateArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Name of the database, which is created if it is missing; or a set such as 't_*'
    database: String,
    /// Folder of files such as 1_first.sql
    dir: String,
    /// `status` lists the files with their states; `repair` accepts the edits of applied files, and
    /// runs nothing; this word may stand first or last
    #[arg(value_name = "status|repair", conflicts_with = "baseline")]
    third: Option<String>,
    /// Run the pending files and roll back; other writers wait meanwhile
    #[arg(long)]
    dry_run: bool,
    /// Last file that an existing database already contains: files up to it are recorded, not run
    #[arg(long, value_name = "NUMBER")]
    #[arg(value_parser = parse_baseline)]
    baseline: Option<String>,
    /// Run the pending files after the baseline and no others, whatever a history says
    #[arg(long, conflicts_with = "third")]
    ignore_history: bool,
    /// Also run a new file that comes before an applied one, as after the merge of a branch
    #[arg(long)]
    out_of_order: bool,
    /// Succeed, and run nothing, if the database has all these files and more, as in a rollback
    #[arg(long)]
    allow_newer: bool,
    /// Leave out this file or directory; one * stands for any text; may be repeated
    #[arg(long, value_name = "NAME")]
    skip: Vec<String>,
    /// Also run the SQL files in directories below the folder, as Flyway does
    #[arg(long)]
    recursive: bool,
    /// Order the files by their plain numbers, also dates of different widths
    #[arg(long)]
    numeric_order: bool,
    /// Run all the files with foreign keys off, as in SQLite, and only warn of broken references
    #[arg(long)]
    no_foreign_keys: bool,
    /// Replace ${NAME} in the files by VALUE; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_placeholder)]
    placeholder: Vec<(String, String)>,
    /// Print the status as JSON, one object on a line
    #[arg(long, requires = "third", conflicts_with_all = ["dry_run", "baseline"])]
    json: bool,
}

fn parse_baseline(text: &str) -> Result<String, &'static str> {
    FileNumber::of(text).map(|_| text.to_owned()).ok_or("write the number of a file")
}

fn parse_placeholder(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

impl MigrateArgs {
    /// Returns the database and the folder, at any position of `status` or `repair`.
    pub(crate) fn target(&self) -> Result<MigrateTarget<'_>, CommandError> {
        let usage = |text: &str| Err(CommandError::Usage(text.to_owned()));
        let (mode, name, dir) = match (&*self.database, &*self.dir, self.third.as_deref()) {
            (name, dir, None) => (MigrateMode::Apply, name, dir),
            (STATUS, name, Some(dir)) | (name, dir, Some(STATUS)) | (name, STATUS, Some(dir)) => {
                (MigrateMode::Status, name, dir)
            }
            (REPAIR, name, Some(dir)) | (name, dir, Some(REPAIR)) | (name, REPAIR, Some(dir)) => {
                (MigrateMode::Repair, name, dir)
            }
            _ => return usage("write: quire migrate [status|repair] DATABASE DIR"),
        };
        match mode {
            MigrateMode::Status if self.dry_run => {
                usage("status changes nothing: leave out --dry-run")
            }
            MigrateMode::Repair if self.allow_newer => usage("--allow-newer is not for repair"),
            MigrateMode::Repair if self.json => usage("--json is only for status"),
            _ => Ok(MigrateTarget { mode, name, dir }),
        }
    }
}

pub(crate) async fn run(
    args: &MigrateArgs,
    target: MigrateTarget<'_>,
    functions: Functions,
) -> Result<()> {
    let MigrateTarget { mode, name, dir } = target;
    let set = DatabaseSet::parse(name)?;
    if set.is_none() {
        DatabaseName::new(name)?;
    }

    let selection = FolderOptions {
        skip: args.skip.clone(),
        is_recursive: args.recursive,
        is_numeric: args.numeric_order,
        allows_out_of_order: args.out_of_order,
        allows_newer: args.allow_newer,
        placeholders: args.placeholder.iter().cloned().collect(),
    };
    let folder = &Folder::read(Path::new(dir), &selection)?;
    let find = |version| folder.find_baseline(version);
    let migration = Migration {
        folder,
        baseline: args.baseline.as_deref().map(find).transpose()?,
        ignores_history: args.ignore_history,
        has_foreign_keys: !args.no_foreign_keys,
        // In a set, tables without a migration history are an error. A warning would be overlooked.
        needs_history: set.is_some(),
        is_repair: mode == MigrateMode::Repair,
        is_dry: args.dry_run,
        timeout: args.cluster.timeout,
    };

    let Some(set) = set else {
        run_on_one(args, target, &migration, functions).await?;
        warn_of_folder(folder);
        return Ok(());
    };
    warn_of_folder(folder);
    if mode == MigrateMode::Status {
        set::status(args, &set, folder).await
    } else {
        set::run(args, &set, &migration).await
    }
}

async fn run_on_one(
    args: &MigrateArgs,
    MigrateTarget { mode, name, .. }: MigrateTarget<'_>,
    migration: &Migration<'_>,
    functions: Functions,
) -> Result<()> {
    let folder = migration.folder;
    let client = args.cluster.client()?;
    let exists = sets::exists(&client, name).await?;
    if mode == MigrateMode::Status {
        let status = migrate::status(folder, exists.then(|| client.database(name))).await?;
        print_status(&status.entries, args.json)?;
        warn(status.warning.as_slice());
        status.check(folder)?;
    } else {
        ensure!(exists || name != STATUS, "write: quire migrate status DATABASE DIR");
        ensure!(exists || mode != MigrateMode::Repair, "the database {name} does not exist");
        let database: Box<dyn Database> = if args.dry_run && !exists {
            Box::new(Local::in_memory_with(functions)?)
        } else {
            Box::new(Replicated::new(client.clone(), name))
        };
        let report = match migration.run(&*database).await {
            Ok(report) => report,
            // The new database is not dropped, because another command may be migrating it by now.
            Err(error)
                if !exists
                    && !args.dry_run
                    && sets::exists(&client, name).await.unwrap_or(false) =>
            {
                bail!("{error}; the database {name} was created, and stays")
            }
            Err(error) => return Err(error.into()),
        };

        for step in &report.steps {
            say(describe_step(step, args.dry_run));
        }
        warn(&report.warnings);
        say(match (args.dry_run && !report.steps.is_empty(), exists) {
            (true, _) => format!("{name}: dry run, nothing was changed"),
            _ if migration.is_repair && report.steps.is_empty() => {
                format!("{name}: no applied file has changed")
            }
            _ if migration.is_repair => format!("{name}: repaired"),
            (false, true) => format!("{name}: up to date"),
            (false, false) => format!("{name}: created, up to date"),
        });
    }
    if !exists && (args.dry_run || mode == MigrateMode::Status) {
        eprintln!("the database {name} does not exist yet");
    }
    Ok(())
}

fn warn_of_folder(folder: &Folder) {
    warn(&folder.warnings);
    const NAMED_MAX: usize = 4;
    let (named, others) = folder.skipped.split_at(folder.skipped.len().min(NAMED_MAX));
    let mut not_run = named.to_vec();
    if !others.is_empty() {
        not_run.push(format!("{} more", others.len()));
    }
    match folder.down_files.as_slice() {
        [] => {}
        [only] => not_run.push(only.clone()),
        all => not_run.push(format!("{} down files", all.len())),
    }
    if !not_run.is_empty() {
        eprintln!("not run: {}", not_run.join(", ").escape_debug());
    }
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        note(format_args!("warning: {warning}"));
    }
}

fn describe_step(step: &MigrationStep, is_dry: bool) -> String {
    let would = if is_dry { "would be " } else { "" };
    let done = match step.action {
        StepAction::Ran => "applied",
        StepAction::RanUpSection => "applied, without its down section",
        StepAction::RanNothing => "applied, but it has no statement",
        StepAction::Recorded => "recorded, not run",
        StepAction::Repaired => "accepted as edited, not run",
    };
    format!("{}: {would}{done}", step.file.escape_debug())
}

fn print_status(entries: &[FileStatus], json: bool) -> Result<()> {
    if json {
        return say_json(entries.iter().map(
            |it| json!({"file": it.file, "state": it.state.name(), "applied_at": it.applied_at}),
        ));
    }
    let mut table = with_header(["file", "state", "time"]);
    for FileStatus { file, state, applied_at } in entries {
        let file = file.escape_debug().to_string();
        table.add_row([&file, state.name(), applied_at.as_deref().unwrap_or_default()]);
    }
    say(table);
    Ok(())
}
