//! `quire backup`: makes, lists, verifies and schedules backups. `quire_backup` does the work.
//!
//! *Invariant*: a backup counts as made only after it was read back and matched its digest.

use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bytesize::ByteSize;
use clap::{Args, Subcommand};

use crate::output::table::{Mode, Output};
use quire_backup::encryption::{self, Recipients};
use quire_backup::retention::{NOT_REMOVED, Retention};
use quire_backup::{self as backup, BackupReader, Header, Place, listing};
use quire_base::DatabaseName;
use quire_client::wire::code;
use quire_client::{Client, DriverError, Schedule, ScheduleStatus, Value};
use quire_store::pages::PAGE_SIZE;

use crate::args::parse_timeout;
use crate::backup::keys::{self, IdentityArgs};
use crate::data::database::{ClusterArgs, explain, look_up};
use crate::process::{CommandError, note, progress_bar, say, unless_interrupted};

/// Advice for an operator who names the directory of one database.
pub(super) const LAYOUT: &str = "name the directory that has a directory for each database";

/// Failed databases after which `--all` gives up. The cluster or the place is then likely at fault.
const FAILURES_MAX: usize = 3;

#[derive(Clone, Debug, Args)]
#[command(override_usage = "quire backup [OPTIONS] <DATABASE|--all> <PLACE>\n       \
                            quire backup [OPTIONS] <COMMAND>")]
pub struct BackupArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    #[command(subcommand)]
    command: Option<BackupCommand>,
    #[command(flatten)]
    which: Selection,
    /// Copy from this member instead of the leader
    #[arg(long, value_name = "ADDRESS")]
    at: Option<String>,
    /// Afterwards remove older backups of this cluster, so that this many of each database are left
    #[arg(long, value_name = "COUNT")]
    keep: Option<NonZeroU64>,
    /// Let --keep also count and remove the backups of other and unknown clusters
    #[arg(long, requires = "keep")]
    any_cluster: bool,
    /// Encrypt for this public key of `age`; may be repeated
    #[arg(long, value_name = "KEY")]
    encrypt_to: Vec<String>,
}

#[derive(Clone, Debug, Subcommand)]
enum BackupCommand {
    /// List the backups in a directory or bucket
    List {
        /// Directory or s3://bucket/prefix
        archive: String,
        /// Also read from each file which cluster has made it
        #[arg(long)]
        clusters: bool,
        /// Output format
        #[arg(long, value_enum, default_value_t)]
        mode: Mode,
    },
    /// Read a backup and check it; needs no cluster
    Verify {
        /// Path of the file, or s3://bucket/key
        file: String,
        #[command(flatten)]
        identity: IdentityArgs,
    },
    /// Make a private key for encrypted backups, and print its public key
    Keygen {
        /// File for the private key; it must not exist
        file: PathBuf,
    },
    /// Have the cluster encrypt its scheduled backups and archives, or show its public keys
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
        which: Selection,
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
        mode: Mode,
    },
    /// Remove a schedule; its backups stay
    Remove(Selection),
}

// clap cannot leave out the first of two arguments if options may stand between them.
#[derive(Clone, Debug, Args)]
pub(crate) struct Selection {
    /// Every database, instead of a name
    #[arg(long)]
    all: bool,
    /// Name of the database
    database: Option<String>,
    /// Directory or s3://bucket/prefix; or, except in a schedule, one file that ends in .zst
    place: Option<String>,
}

pub(super) fn names_file(place: &str) -> bool {
    place.strip_suffix(encryption::SUFFIX).unwrap_or(place).ends_with(".zst")
}

impl Selection {
    /// Returns the one database that is named, and the place if that is named too.
    pub(super) fn one(&self) -> Option<(&str, Option<&str>)> {
        self.database.as_deref().filter(|_| !self.all).map(|name| (name, self.place.as_deref()))
    }

    /// Returns the database, or `None` for all, and the place.
    pub(crate) fn split(&self) -> Result<(Option<&str>, &str), CommandError> {
        match (self.all, self.database.as_deref(), self.place.as_deref()) {
            (true, Some(place), None) => Ok((None, place)),
            (false, Some(database), Some(place)) => Ok((Some(database), place)),
            _ => Err(CommandError::Usage(
                "name a database or --all, and then the place of the backups".to_owned(),
            )),
        }
    }
}

pub(crate) async fn run(args: &BackupArgs) -> Result<(), CommandError> {
    let (database, place) = match &args.command {
        None => args.which.split()?,
        Some(BackupCommand::Schedule(
            ScheduleCommand::Add { which, .. } | ScheduleCommand::Remove(which),
        )) => which.split()?,
        Some(_) => (None, ""),
    };
    let run = async {
        match &args.command {
            None => back_up_all(args, database, place).await,
            Some(BackupCommand::List { archive, clusters, mode }) => {
                list(archive, *clusters, *mode).await
            }
            Some(BackupCommand::Verify { file, identity }) => verify(file, identity).await,
            Some(BackupCommand::Keygen { file }) => keys::generate(file),
            Some(BackupCommand::Encrypt { keys, off }) => {
                keys::encrypt(&args.cluster.api(), keys, *off).await
            }
            Some(BackupCommand::Schedule(command)) => {
                schedule(&args.cluster.client()?, command, database.unwrap_or("*"), place).await
            }
        }
    };
    Ok(unless_interrupted(run).await?)
}

async fn back_up_all(args: &BackupArgs, database: Option<&str>, destination: &str) -> Result<()> {
    ensure!(
        !destination.ends_with(".db"),
        "a backup is compressed: name it {destination}.zst, or use `quire dump`"
    );
    let (place, is_file) = (Place::parse(destination).await?, names_file(destination));
    let to = Recipients::parse(&args.encrypt_to)?;
    if is_file {
        let is_encrypted = destination.ends_with(encryption::SUFFIX);
        ensure!(
            is_encrypted != to.is_empty(),
            "a file ends in .zst.age with --encrypt-to, and else in .zst"
        );
        let is_one = database.is_some() && args.keep.is_none();
        ensure!(is_one, "--all and --keep need a directory, not a file");
        ensure!(place.size().await?.is_none(), "{place} exists: name another file");
    }
    let mut client = args.cluster.client()?;
    if let Some(address) = &args.at {
        client = client.at(address)?;
        crate::ask::check_answers(address).await?;
    }
    let names = match database {
        Some(name) => vec![name.to_owned()],
        None => client.databases().await?,
    };
    if names.is_empty() {
        say("there is no database, so no backup was made");
    }
    // Only the leader answers this, and a backup from one member must work without a leader.
    let named = match args.at {
        Some(_) => None,
        None => look_up(&client, None, "/cluster/name").await.ok(),
    };
    let given_name = named.and_then(|it| Some(it["name"].as_str()?.to_owned()));
    let mut copier = Copier { args, client, place, is_file, to, cluster: None, given_name };
    let mut failures = Vec::new();
    for name in &names {
        let Err(error) = copier.back_up(name).await else { continue };
        // One bad database must not cost the others their backups.
        failures.push(if database.is_some() { error } else { error.context(name.clone()) });
        if failures.len() == FAILURES_MAX && names.last() != Some(name) {
            failures.push(anyhow!("no further database was tried"));
            break;
        }
    }
    let failures: Vec<String> = failures.iter().map(|error| format!("{error:#}")).collect();
    ensure!(failures.is_empty(), "{}", failures.join("; "));
    Ok(())
}

/// Returns the name that the cluster has in its backups.
async fn cluster_name(client: &Client, at: Option<&str>) -> Result<String> {
    let name = look_up(client, at, "/cluster").await?["cluster"].as_str().map(str::to_owned);
    name.context("the node runs an earlier version of quire")
}

struct Copier<'a> {
    args: &'a BackupArgs,
    client: Client,
    place: Place,
    is_file: bool,
    to: Recipients,
    /// The cluster's name, once it is known.
    cluster: Option<String>,
    /// The name that an operator has given to it.
    given_name: Option<String>,
}

impl Copier<'_> {
    async fn back_up(&mut self, name: &str) -> Result<()> {
        let Copier { args, client, place, is_file, to, cluster, given_name } = self;
        // The node ends a copy that is not read. So the place is read before the copy begins.
        let earlier = match args.keep {
            Some(_) => listing::survey(place, &DatabaseName::new(name)?).await?,
            None => Vec::new(),
        };
        let (mut dump, digest) = client.backup(name).await.map_err(|error| match error {
            DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. } => {
                anyhow!("there is no database {name}")
            }
            error => explain(error),
        })?;
        if digest.pages == 0 && !*is_file {
            // Its backups would push useful ones out, if a client's Open created it after a drop.
            say(format_args!("{name} is empty, and gets no backup"));
            return Ok(());
        }
        if cluster.is_none() {
            let warn = |why: &anyhow::Error| {
                note(format_args!("warning: the backup names no cluster: {why:#}"))
            };
            *cluster = cluster_name(client, args.at.as_deref()).await.inspect_err(warn).ok();
        }
        // A database without pages has no page size of its own.
        let page_size = dump.bytes().checked_div(digest.pages).unwrap_or(PAGE_SIZE as u64);
        let size = (u32::try_from(page_size)?, u32::try_from(digest.pages)?);
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        let mut header = Header::new(name, now, digest.version, size, digest.value());
        header.cluster.clone_from(cluster);
        header.cluster_name.clone_from(given_name);
        header.database_id = Some(digest.database);
        if args.at.is_none() {
            // Without an answer, a restore only asks more often which backup is meant.
            let path = format!("/cluster/name?database_id={}", digest.database);
            let answer = look_up(client, None, &path).await.unwrap_or_default();
            header.is_imported = answer["is_imported"] == true;
        }
        let progress = progress_bar(dump.bytes());
        let pieces =
            futures::stream::try_unfold((&mut dump, &progress), async |(dump, progress)| {
                let piece =
                    dump.piece().await.context("the backup failed: run the command again")?;
                progress.inc(piece.as_ref().map_or(0, |piece| piece.len() as u64));
                Ok(piece.map(|piece| (piece, (dump, progress))))
            });
        let (file, bytes) = match is_file {
            true => (place.clone(), backup::write_to(place, &header, Box::pin(pieces), to).await?),
            false => listing::add_after(place, &earlier, &mut header, Box::pin(pieces), to).await?,
        };
        drop(progress);
        say(format_args!("{file}: {}", describe(&header, bytes)));
        let Some(keep) = args.keep else { return Ok(()) };

        // A member that is behind may also still have a database that was replaced since.
        let is_later = |other: &Header| {
            let is_successor =
                other.cluster == header.cluster && other.database_id > header.database_id;
            other.is_ahead_of(&header) || (args.at.is_some() && is_successor)
        };
        if let Some(later) = earlier.iter().rfind(|it| it.header.as_ref().is_ok_and(is_later)) {
            note(format_args!(
                "warning: no backup of {name} is removed, because {} has a later state than the \
                 new one",
                later.backup.file
            ));
            return Ok(());
        }

        let retention = Retention { keep: keep.get(), of_any_cluster: args.any_cluster };
        let left = retention.apply(&header, earlier).await?;
        if left > 0 {
            eprintln!(
                "warning: {left} backups of {name} stay, because they may be another cluster's: \
                 see `quire backup list --clusters`, and --any-cluster"
            );
        }
        Ok(())
    }
}

fn describe(header: &Header, file_bytes: u64) -> String {
    let Header { database, version, digest, taken, .. } = header;
    let (plain, compressed) = (ByteSize(header.bytes()), ByteSize(file_bytes));
    format!(
        "{database} at version {version} of {taken}, digest {digest:032x}, {plain} in {compressed}"
    )
}

async fn verify(file: &str, identity: &IdentityArgs) -> Result<()> {
    let reader = BackupReader::open_with(&Place::parse(file).await?, &identity.read()?).await?;
    let header = reader.header().clone();
    say(format_args!("{file}: ok, {}", describe(&header, reader.verify().await?)));
    Ok(())
}

fn time(at: SystemTime) -> Value {
    humantime::format_rfc3339_seconds(at).to_string().into()
}

async fn list(archive: &str, with_clusters: bool, mode: Mode) -> Result<()> {
    let (archive, mut rows) = (Place::parse(archive).await?, Vec::new());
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
        for listing::Found { backup, header } in listing::survey(&archive, &name).await? {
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
    client: &Client,
    command: &ScheduleCommand,
    database: &str,
    to: &str,
) -> Result<()> {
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
