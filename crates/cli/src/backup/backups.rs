//! `quire backup`: makes, lists, verifies and schedules backups. `quire_backup` does the work.

mod make;

use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, bail, ensure};
use clap::{Args, Subcommand};

use crate::output::table::{Output, OutputMode};
use quire_backup::retention::NOT_REMOVED;
use quire_backup::{BackupReader, StoragePath, encryption, listing};
use quire_client::{Schedule, ScheduleStatus, Value};

use crate::args::parse_timeout;
use crate::backup::keys::{self, IdentityArgs};
use crate::data::database::{ClusterArgs, explain};
use crate::piped::PipeSpool;
use crate::process::{CommandError, note, say, unless_interrupted};
use make::describe;

/// Advice for an operator who names the directory of one database.
pub(super) const LAYOUT: &str = "name the directory that has a directory for each database";

#[derive(Clone, Debug, Args)]
#[command(override_usage = "quire backup [OPTIONS] <DATABASE|--all> <DESTINATION>\n       \
                            quire backup [OPTIONS] <COMMAND>")]
pub struct BackupArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    #[command(subcommand)]
    command: Option<BackupCommand>,
    #[command(flatten)]
    which: BackupSelection,
    /// Copy from this member instead of the leader
    #[arg(long, value_name = "ADDRESS")]
    at: Option<String>,
    /// Afterwards remove older backups of this cluster, so that this many of each database are left
    #[arg(long, value_name = "COUNT")]
    keep: Option<NonZeroU64>,
    /// Let --keep also count and remove the backups of other and unknown clusters
    #[arg(long, requires = "keep")]
    any_cluster: bool,
    /// Make no backup of a database whose newest one is sound, and has the same version and keys
    #[arg(long)]
    skip_unchanged: bool,
    /// Encrypt for this public key of `age`, instead of the cluster's keys; may be repeated
    #[arg(long, value_name = "KEY")]
    encrypt_to: Vec<String>,
}

#[derive(Clone, Debug, Subcommand)]
enum BackupCommand {
    /// List the backups in a directory or bucket
    List {
        /// Directory or s3://bucket/prefix
        #[arg(value_name = "DESTINATION")]
        archive: String,
        /// Also read from each file which cluster has made it
        #[arg(long)]
        clusters: bool,
        /// Output format
        #[arg(long, value_enum, default_value_t)]
        mode: OutputMode,
    },
    /// Read a backup and check it; needs no cluster
    Verify {
        /// Path of the file, s3://bucket/key, or - for standard input
        file: String,
        #[command(flatten)]
        identity: IdentityArgs,
    },
    /// Make a private key for encrypted backups, and print its public key
    Keygen {
        /// File for the private key; it must not exist
        file: PathBuf,
    },
    /// Have the cluster encrypt its backups and archives, or show its public keys
    Encrypt {
        /// Public keys of `age`; they replace the earlier ones
        keys: Vec<String>,
        /// Write plain files again
        #[arg(long, conflicts_with = "keys")]
        off: bool,
    },
    /// Have the cluster make backups at regular times
    #[command(subcommand)]
    Schedule(ScheduleCommand),
}

#[derive(Clone, Debug, Subcommand)]
enum ScheduleCommand {
    /// Add a schedule, or change one; the first backup is made at once
    Add {
        #[command(flatten)]
        which: BackupSelection,
        /// Time between two backups, such as 1h
        #[arg(long, value_name = "TIME", value_parser = parse_timeout)]
        every: Duration,
        /// Number of backups to keep of each database
        #[arg(long, value_name = "COUNT")]
        keep: NonZeroU64,
    },
    /// List the schedules; exits with 1 if the last run of one has failed
    List {
        /// Output format
        #[arg(long, value_enum, default_value_t)]
        mode: OutputMode,
    },
    /// Remove a schedule; its backups stay
    Remove(BackupSelection),
}

// clap cannot leave out the first of two arguments if options may stand between them.
#[derive(Clone, Debug, Args)]
pub(crate) struct BackupSelection {
    /// Every database, instead of a name
    #[arg(long)]
    all: bool,
    /// Name of the database, or a set such as 't_*'
    database: Option<String>,
    /// Directory or s3://bucket/prefix; or, except in a schedule, one file that ends in .zst, or - for a pipe
    #[arg(value_name = "DESTINATION")]
    destination: Option<String>,
}

pub(super) fn names_file(destination: &str) -> bool {
    destination.strip_suffix(encryption::SUFFIX).unwrap_or(destination).ends_with(".zst")
}

impl BackupSelection {
    /// Returns the one database that is named, and the destination if that is named too.
    pub(super) fn one(&self) -> Option<(&str, Option<&str>)> {
        let name = self.database.as_deref().filter(|_| !self.all && !self.is_set())?;
        Some((name, self.destination.as_deref()))
    }

    /// True if a set is named, which may be malformed.
    pub(super) fn is_set(&self) -> bool {
        !self.all && self.database.as_ref().is_some_and(|name| name.contains('*'))
    }

    /// Returns the database, or `None` for all, and the destination.
    pub(crate) fn split(&self) -> Result<(Option<&str>, &str), CommandError> {
        match (self.all, self.database.as_deref(), self.destination.as_deref()) {
            (true, Some(destination), None) => Ok((None, destination)),
            (false, Some(database), Some(destination)) => Ok((Some(database), destination)),
            _ => Err(CommandError::Usage(
                "name a database or --all, and then the directory or bucket of the backups"
                    .to_owned(),
            )),
        }
    }
}

pub(crate) async fn run(args: &BackupArgs) -> Result<(), CommandError> {
    let (database, destination) = match &args.command {
        None => args.which.split()?,
        Some(BackupCommand::Schedule(
            ScheduleCommand::Add { which, .. } | ScheduleCommand::Remove(which),
        )) => which.split()?,
        Some(_) => (None, ""),
    };
    let run = async {
        match &args.command {
            None => make::run(args, database, destination).await,
            Some(BackupCommand::List { archive, clusters, mode }) => {
                list(archive, *clusters, *mode).await
            }
            Some(BackupCommand::Verify { file, identity }) => verify(file, identity).await,
            Some(BackupCommand::Keygen { file }) => keys::generate(file),
            Some(BackupCommand::Encrypt { keys, off }) => {
                keys::encrypt(&args.cluster.api(), keys, *off).await
            }
            Some(BackupCommand::Schedule(command)) => {
                schedule(&args.cluster, command, database.unwrap_or("*"), destination).await
            }
        }
    };
    Ok(unless_interrupted(run).await?)
}

async fn verify(file: &str, identity: &IdentityArgs) -> Result<()> {
    let spool = PipeSpool::of_input(file).await?;
    let destination = StoragePath::parse(spool.as_ref().map_or(file, |spool| &spool.path)).await?;
    let reader = BackupReader::open(&destination, &identity.read()?).await?;
    let header = reader.header().clone();
    say(format_args!("{file}: ok, {}", describe(&header, reader.verify().await?)));
    Ok(())
}

fn time(at: SystemTime) -> Value {
    humantime::format_rfc3339_seconds(at).to_string().into()
}

async fn list(archive: &str, with_clusters: bool, mode: OutputMode) -> Result<()> {
    let archive = StoragePath::parse(archive).await?;
    let mut rows = Vec::new();
    let mut unread = None;
    for name in listing::databases(&archive).await? {
        let row = |backup: listing::Backup| -> Vec<Value> {
            let [version, bytes] = [backup.version, backup.bytes].map(|it| it.cast_signed().into());
            let file = backup.file.to_string().into();
            vec![name.as_str().into(), time(backup.taken), version, bytes, file]
        };
        if !with_clusters {
            rows.extend(listing::backups(&archive, &name).await?.into_iter().map(row));
            continue;
        }
        for listing::ListedBackup { backup, header } in listing::survey(&archive, &name).await? {
            let cluster = header.as_ref().map_or(Value::Null, |it| it.cluster_or_unnamed().into());
            rows.push([row(backup), vec![cluster]].concat());
            unread = unread.or(header.err());
        }
    }
    ensure!(!rows.is_empty(), "there are no backups in {archive}: {LAYOUT}");
    let mut columns = vec!["database", "taken", "version", "bytes", "file"];
    columns.extend(with_clusters.then_some("cluster"));
    Output::stdout(mode).table(&columns, &rows)?;
    unread.map_or(Ok(()), Err)
}

async fn schedule(
    cluster: &ClusterArgs,
    command: &ScheduleCommand,
    database: &str,
    to: &str,
) -> Result<()> {
    let client = cluster.client()?;
    match command {
        ScheduleCommand::Add { every, keep, .. } => {
            let schedule = Schedule {
                database: database.into(),
                destination: to.into(),
                every_ms: u64::try_from(every.as_millis())?,
                keep: keep.get(),
            };
            client.add_schedule(schedule).await.map_err(explain)?;
            let every = quire_config::duration::in_words(*every);
            say("scheduled: `quire backup schedule list` shows the results");
            note(format_args!("the time between two backups is {every}"));
        }
        ScheduleCommand::Remove(_) => {
            client.remove_schedule(database, to).await.map_err(explain)?;
            say("the schedule is removed; its backups stay");
        }
        ScheduleCommand::List { mode } => {
            let schedules = client.schedules().await.map_err(explain)?;
            let rows: Vec<_> = schedules.iter().map(schedule_row).collect();
            let columns = ["database", "destination", "every", "keep", "last", "by", "error"];
            Output::stdout(*mode).table(&columns, &rows)?;
            if let Some(failed) = schedules.iter().find(|it| !it.error.as_bytes().is_empty()) {
                let Schedule { database, destination, .. } = &failed.schedule;
                let is_made = failed.error.to_string().contains(NOT_REMOVED);
                let what = if is_made { "removal of old backups" } else { "backup" };
                bail!("the last {what} of {database} to {destination} failed: {}", failed.error);
            }
        }
    }
    Ok(())
}

fn schedule_row(status: &ScheduleStatus) -> [Value; 7] {
    let Schedule { database, destination, every_ms, keep } = status.schedule.clone();
    let every = humantime::format_duration(Duration::from_millis(every_ms)).to_string();
    let (last, by) = match status.succeeded_ms {
        0 => (Value::Null, Value::Null),
        at => (time(UNIX_EPOCH + Duration::from_millis(at)), status.member.cast_signed().into()),
    };
    let [database, destination, error] =
        [database, destination, status.error.clone()].map(Value::Text);
    [database, destination, every.into(), keep.cast_signed().into(), last, by, error]
}
