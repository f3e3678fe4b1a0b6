//! `quire database`: lists, creates, copies, renames and drops databases. The shell has the same
//! commands.
//!
//! *Invariant*: a change succeeds only after the leader has committed it.

use std::time::Duration;

use anyhow::{Result, anyhow};
use clap::{Args, Subcommand};
use serde::de::DeserializeOwned;

use crate::output::table::{Output, OutputMode};
use quire_base::{DatabaseSet, InvalidDatabaseSet};
use quire_client::wire::code;
use quire_client::{Client, DriverError, Options, Schedule, ScheduleStatus, Value};

use super::sets::{self, Selector, SetRoles};
use super::{copy, settings};
use crate::api::Api;
use crate::api::answers::{ArchiveList, ListedDatabase, Users};
use crate::args::{ServerArgs, parse_wait};
use crate::backup::statuses::show_duration;
use crate::process::note;

/// Timeout and maximum number of attempts of [`look_up`].
const LOOK_UP_MAX: Duration = Duration::from_secs(10);
const LOOK_UPS_MAX: usize = 2;

/// Arguments that select the cluster. They may stand before or after a subcommand.
#[derive(Clone, Debug, Args)]
#[command(mut_arg("server", |server| server.global(true)))]
pub struct ClusterArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// Time limit of each request
    #[arg(long, global = true, value_name = "TIME", default_value = "30s")]
    #[arg(value_parser = parse_wait)]
    pub timeout: Duration,
}

impl ClusterArgs {
    pub fn client(&self) -> Result<Client> {
        self.client_with(Options::default())
    }

    /// Returns a client that creates no database by using it.
    pub(crate) fn client_no_create(&self) -> Result<Client> {
        self.client_with(Options { create: false, ..Options::default() })
    }

    pub fn api(&self) -> Api {
        Api { addresses: self.server.addresses(), timeout: self.timeout }
    }

    pub fn client_with(&self, options: Options) -> Result<Client> {
        Ok(self.server.client(Options { call_timeout: self.timeout, ..options })?)
    }
}

#[derive(Clone, Debug, Args)]
pub struct ListingArgs<C: Subcommand> {
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    /// Output format of the list
    #[arg(long, global = true, value_enum, default_value_t)]
    pub(crate) mode: OutputMode,
    #[command(subcommand)]
    pub(crate) command: C,
}

#[derive(Clone, Debug, Subcommand)]
pub enum DatabaseCommand {
    /// List the databases with their versions and numbers of pages
    List {
        /// List only this set, such as 't_*'
        #[arg(value_parser = parse_set)]
        set: Option<DatabaseSet>,
    },
    /// Create an empty database
    Create {
        /// Name of the new database
        name: String,
    },
    /// Show which databases have concurrent transactions, changes, lease reads and replicas
    Settings {
        /// Name of a database, or a set such as 't_*'
        #[arg(value_parser = Selector::parse, default_value = "*")]
        database: Selector,
    },
    /// Copy a database as it is now; the copy gets none of its roles or tokens
    Copy {
        /// Name of the database
        from: String,
        /// Name of the copy; it must be unused
        to: String,
    },
    /// Give a database another name; its roles, tokens and backup schedules follow
    Rename {
        /// Name of the database
        name: String,
        /// New name; it must be unused
        to: String,
    },
    /// Remove a database with its files, roles and tokens; only a restore undoes that
    Drop {
        /// Name of the database
        name: String,
    },
}

fn parse_set(text: &str) -> Result<DatabaseSet, InvalidDatabaseSet> {
    DatabaseSet::parse(text)?.ok_or(InvalidDatabaseSet)
}

pub(crate) async fn run(args: &ListingArgs<DatabaseCommand>) -> Result<()> {
    let mut output = Output::stdout(args.mode);
    execute(&args.cluster.client()?, &args.command, &mut output).await
}

pub async fn execute(
    client: &Client,
    command: &DatabaseCommand,
    output: &mut Output<'_>,
) -> Result<()> {
    let mut notes = Vec::new();
    let (done, said) = match command {
        DatabaseCommand::List { set } => {
            return list(client, &set.clone().unwrap_or_else(DatabaseSet::all), output).await;
        }
        DatabaseCommand::Settings { database } => {
            return settings::show(&leader_api(client).await?, database, output).await;
        }
        DatabaseCommand::Copy { from, to } => return copy::run(client, from, to, output).await,
        DatabaseCommand::Create { name } => {
            (client.create_database(name).await, format!("{name}: created"))
        }
        DatabaseCommand::Rename { name, to } => {
            notes.extend(schedules_after_rename(client, name, to).await);
            (client.rename_database(name, to).await, format!("{name}: renamed to {to}"))
        }
        DatabaseCommand::Drop { name } => {
            let granted = describe_grants(&look_up_users(client).await, name);
            if !granted.is_empty() {
                let advice = "`quire restore` brings them back only with --with-tokens";
                notes.push(format!("removed with it: {}; {advice}", granted.join(", ")));
            }
            (client.drop_database(name).await, format!("{name}: dropped"))
        }
    };
    done.map_err(explain)?;

    // The change is made, so a closed output is no failure.
    let _ = output.line(&said);
    if let DatabaseCommand::Rename { name, to } = command {
        SetRoles::of(&look_up_users(client).await).print_gains(&[to], Some(name));
        notes.extend(archive_after_rename(client, to).await);
    }
    if let DatabaseCommand::Drop { name } = command {
        warn_of_failing_archive(client, name).await;
    }
    notes.iter().for_each(|it| note(format_args!("warning: {it}")));
    Ok(())
}

/// Warns after a drop or a replacement if the database's archive fails. The leader allows those
/// changes even if it cannot read the archive's files, because that is usually temporary.
pub(super) async fn warn_of_failing_archive(client: &Client, name: &str) {
    let listed = archives_of(client, name).await.map(|it| it.archives).unwrap_or_default();
    if let Some(error) = listed.into_iter().filter(|it| it.database == name).find_map(|it| it.error)
    {
        note(format_args!(
            "warning: the archive of {name} fails, so this can be undone only if its files still \
             exist: {error}"
        ));
    }
}

async fn archives_of(client: &Client, name: &str) -> Option<ArchiveList> {
    look_up(client, None, &format!("/archives?database={name}")).await.ok()
}

/// Returns a warning if a rename has shortened the retention under `name`. A renamed database whose
/// archive has another destination than that of `name` keeps that archive and its retention.
async fn archive_after_rename(client: &Client, name: &str) -> Option<String> {
    let archives = settled_archives(client, name).await?;
    let of_name = archives.archives.iter().filter(|it| it.database == name);
    let seconds = of_name.clone().rfind(|it| !it.is_dropped)?.keep_seconds;
    let earlier_seconds = of_name.map(|it| it.keep_seconds).max()?;
    (seconds < earlier_seconds).then(|| {
        let (keep, earlier) = (show_duration(seconds), show_duration(earlier_seconds));
        format!(
            "{name} is archived for {keep}, and not for {earlier}: see `quire archive on --keep`"
        )
    })
}

/// Lists the archives under a name. The archive of a database that was just dropped needs a moment
/// to end. Until then it looks like the archive of the live database, so this waits.
async fn settled_archives(client: &Client, name: &str) -> Option<ArchiveList> {
    let deadline = tokio::time::Instant::now() + LOOK_UP_MAX;
    loop {
        let archives = archives_of(client, name).await?;
        let open = archives.archives.iter().filter(|it| it.database == name && !it.is_dropped);
        if open.count() <= 1 || tokio::time::Instant::now() >= deadline {
            return Some(archives);
        }
        tokio::time::sleep(archives.pause()).await;
    }
}

/// Returns a warning for each backup schedule of a database set (`t_*`) that will not back up the
/// renamed database. Such a schedule stays with its prefix, and leaves out a database that has its
/// own schedule for the same destination.
async fn schedules_after_rename(client: &Client, old: &str, new: &str) -> Vec<String> {
    let all = client.schedules().await.unwrap_or_default();
    let mut warnings = Vec::new();
    for Schedule { database, destination, .. } in all.iter().map(|it| &it.schedule) {
        let Ok(Some(set)) = DatabaseSet::parse(&database.to_string_lossy()) else { continue };
        let is_own_there = |it: &ScheduleStatus| {
            it.schedule.database.as_str() == Some(old) && it.schedule.destination == *destination
        };
        if set.contains(old) && !set.contains(new) {
            warnings
                .push(format!("the schedule of {set} to {destination} makes no backups of {new}"));
        } else if set.contains(new) && all.iter().any(is_own_there) {
            warnings.push(format!(
                "the schedule of {set} leaves {new} out, whose own schedule decides how many backups \
                 stay in {destination}: see `quire backup schedule remove`"
            ));
        }
    }
    warnings
}

/// Gets `path` of the HTTP API from the member `at`, or else from the leader.
pub async fn look_up<T: DeserializeOwned>(
    client: &Client,
    at: Option<&str>,
    path: &str,
) -> Result<T> {
    let mut attempts = 0;
    loop {
        let address = match at {
            Some(address) => address.to_owned(),
            None => client.address_in_use().await?,
        };
        let answer = Api { addresses: vec![address], timeout: LOOK_UP_MAX }.get_as(path).await;
        attempts += 1;
        if answer.is_ok() || attempts == LOOK_UPS_MAX {
            return answer;
        }
    }
}

/// The result only goes into notes, so a failed request gives an empty list.
pub(super) async fn look_up_users(client: &Client) -> Users {
    look_up(client, None, "/users").await.unwrap_or_default()
}

/// Describes the roles and tokens for exactly this database.
pub fn describe_grants(listed: &Users, database: &str) -> Vec<String> {
    let mut granted = Vec::new();
    for user in &listed.users {
        if let Some(role) = user.roles.get(database) {
            granted.push(format!("the role {role} of {}", user.name));
        }
        for token in &user.tokens {
            if token.database.as_deref() == Some(database) {
                granted.push(format!("the token {} of {}", token.id, user.name));
            }
        }
    }
    granted
}

async fn leader_api(client: &Client) -> Result<Api> {
    Ok(Api { addresses: vec![client.address_in_use().await?], timeout: LOOK_UP_MAX })
}

async fn list(client: &Client, set: &DatabaseSet, output: &mut Output<'_>) -> Result<()> {
    let listed = match sets::list(&leader_api(client).await?, set).await {
        Ok(listed) => listed,
        // The driver follows a change of leader, and also works with a node that has no HTTP.
        Err(_) => list_one_by_one(client, set).await?,
    };

    let row = |ListedDatabase { name, version, pages, .. }| {
        [name.into(), Value::Integer(version.cast_signed()), Value::Integer(pages.cast_signed())]
    };
    let rows: Vec<[Value; 3]> = listed.into_iter().map(row).collect();
    output.table(&["database", "version", "pages"], &rows)
}

pub(crate) async fn list_one_by_one(
    client: &Client,
    set: &DatabaseSet,
) -> Result<Vec<ListedDatabase>> {
    let mut names = client.databases().await?;
    names.retain(|name| set.contains(name));
    names.sort();
    let mut listed = Vec::new();
    for name in names {
        // The database may have been dropped since the first request.
        let Some(digest) = sets::digest_if_exists(client, &name).await? else { continue };
        listed.push(ListedDatabase {
            name,
            id: digest.database,
            version: digest.version,
            pages: digest.pages,
            ..ListedDatabase::default()
        });
    }
    Ok(listed)
}

pub(crate) fn is_missing_database(error: &DriverError) -> bool {
    let DriverError::Sqlite { code: code::CANTOPEN, message } = error else { return false };
    message.starts_with(code::MISSING_DATABASE)
}

/// Turns the error of a request about whole databases into a sentence for the operator.
pub fn explain(error: DriverError) -> anyhow::Error {
    match error {
        DriverError::Sqlite { code: code::PARSE, .. } => {
            anyhow!("the server does not know this request: it is no node of Quire 0.17 or later")
        }
        DriverError::OutcomeUnknown { cause } => {
            anyhow!("it is unknown if the change was made ({cause}): look before you repeat it")
        }
        error => error.into(),
    }
}
