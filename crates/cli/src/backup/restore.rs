//! `quire restore`: brings back one database, a database set or a whole cluster, from backups or
//! archives. Each of those takes the same three steps:
//!
//! 1. **Survey.** `backups` or `archives` reads the destination, and finds a version for each
//!    database (`source`). `latest` chooses between them. `running` reads the cluster that gets
//!    them.
//! 2. **Plan.** `plan` compares the two without any I/O, and finds the steps and the diagnostics.
//!    The table in `diagnostics` says what each diagnostic leads to.
//! 3. **Apply.** `apply` imports the databases, and `report` says what became of them.
//!
//! A database must always come back as it was. So the leader refuses only pages that do not match
//! their digest. A defect for which a plain import would be refused only gives a warning.
//!
//! *Invariant*: nothing changes before the plan is made. After that, one database's failure does
//! not stop the others. An older version is never used instead of a damaged one.

mod apply;
mod archives;
mod backups;
mod diagnostics;
mod latest;
mod plan;
mod report;
mod running;
mod source;

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use clap::Args;

use quire_backup::encryption::Identities;
use quire_base::{DatabaseName, DatabaseSet};
use quire_client::side_files::check_none_beside;

use super::backups::BackupSelection;
use crate::backup::history::is_among;
use crate::backup::history::past::PastArgs;
use crate::data::database::ClusterArgs;
use crate::events::erasures::RepeatArgs;
use crate::piped::PipeSpool;
use crate::process::{CommandError, latch_interruption, unless_interrupted};
use running::TargetCluster;
use source::RestoreSource;

#[derive(Clone, Debug, Args)]
#[command(override_usage = "quire restore [OPTIONS] <DATABASE|--all> <DESTINATION>\n       \
                            quire restore [OPTIONS] <DATABASE> [DESTINATION] --as-of <TIME|VERSION>")]
pub struct RestoreArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Replace a database that exists; its present content is lost
    #[arg(long)]
    replace: bool,
    /// With --all or a set: leave the databases that exist as they are
    #[arg(long, conflicts_with = "replace")]
    only_missing: bool,
    /// Let the tokens and roles of a name reach the restored rows, even if those are another database's
    #[arg(long)]
    keep_tokens: bool,
    /// Also bring back the tokens and roles that the drop of a database has removed
    #[arg(long, conflicts_with_all = ["all", "into", "file"])]
    with_tokens: bool,
    /// Check the restore, and print what it would replace and with what; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Take the backups or the archive of the cluster with this id or name
    #[arg(long, value_name = "NAME")]
    from_cluster: Option<String>,
    /// Skip PRAGMA integrity_check, which only warns
    #[arg(long)]
    no_check: bool,
    #[command(flatten)]
    repeat: RepeatArgs,
    #[command(flatten)]
    past: PastArgs,
    /// Restore under this name
    #[arg(long, value_name = "NAME", value_parser = DatabaseName::new, conflicts_with = "all")]
    into: Option<DatabaseName>,
    /// With --as-of: write a plain SQLite file instead; with a DESTINATION, no cluster is needed
    #[arg(long, requires = "as_of", conflicts_with_all = ["all", "into", "replace", "erasures"])]
    file: Option<PathBuf>,
    /// With --all: make a trial, which turns on no archives or schedules and succeeds no cluster
    #[arg(long, requires = "all")]
    no_archives: bool,
    /// With --all and --as-of: also turn on the archives and schedules that write there
    #[arg(long, value_name = "DESTINATION", requires_all = ["all", "as_of"], conflicts_with = "no_archives")]
    write_to: Vec<String>,
    /// With --all and --as-of: bring back users, roles and tokens, though the cluster has its own
    #[arg(long, requires_all = ["all", "as_of"])]
    with_users: bool,
    /// With --all and --as-of: encrypt for the archived cluster's keys instead of the present ones
    #[arg(long, requires_all = ["all", "as_of"])]
    with_keys: bool,
    /// With --all or a set: accept versions that are known to be outdated; without --as-of, use no archive
    #[arg(long)]
    allow_stale: bool,
    /// With --all or a set: succeed without the databases that had no archive and no backup
    #[arg(long)]
    allow_unarchived: bool,
    /// Restore encrypted files although this cluster would save their data without encryption
    #[arg(long)]
    allow_plain: bool,
    /// Print a line for each database and each change, however many they are
    #[arg(long, short)]
    verbose: bool,
    #[command(flatten)]
    which: BackupSelection,
}

/// The databases that a command names.
enum RestoreExtent {
    One(DatabaseName),
    /// A pattern such as `t_*`. Its restore leaves out the users and settings.
    Set(DatabaseSet),
    All,
}

/// A restore command with validated arguments.
struct RestoreRequest<'a> {
    args: &'a RestoreArgs,
    extent: RestoreExtent,
    /// `None` only for the archive of one database, which the running cluster can locate.
    destination: Option<&'a str>,
}

impl<'a> RestoreRequest<'a> {
    fn of(args: &'a RestoreArgs) -> Result<RestoreRequest<'a>, CommandError> {
        let usage = |why: &str| Err(CommandError::Usage(why.to_owned()));
        if let Some((name, destination)) = args.which.one() {
            if args.only_missing {
                return usage("--only-missing needs a set, such as 't_*', or --all");
            }
            if args.allow_stale {
                return usage("--allow-stale needs --all, or a set");
            }
            if args.past.as_of.is_none() {
                args.which.split()?;
            }
            let name = DatabaseName::new(name).map_err(anyhow::Error::from)?;
            return Ok(RestoreRequest { args, extent: RestoreExtent::One(name), destination });
        }

        if !args.which.is_set() {
            let (_, destination) = args.which.split()?;
            if args.repeat.erasures.is_some() {
                return usage(
                    "a list of erasures is for one database: name it, or use `quire erasures \
                     repeat` after the restore",
                );
            }
            return Ok(RestoreRequest {
                args,
                extent: RestoreExtent::All,
                destination: Some(destination),
            });
        }

        if args.into.is_some() || args.file.is_some() || args.repeat.erasures.is_some() {
            return usage("--into, --file and --erasures are for one database, and not for a set");
        }
        let Ok((Some(text), destination)) = args.which.split() else {
            return usage(
                "a set needs the directory or bucket of its backups or its archive after it",
            );
        };
        match DatabaseSet::parse(text) {
            Ok(set) => {
                let extent = RestoreExtent::Set(set.unwrap_or_else(DatabaseSet::all));
                Ok(RestoreRequest { args, extent, destination: Some(destination) })
            }
            Err(error) => usage(&error.to_string()),
        }
    }

    fn is_one(&self) -> bool {
        matches!(self.extent, RestoreExtent::One(_))
    }

    fn is_all(&self) -> bool {
        matches!(self.extent, RestoreExtent::All)
    }

    fn set(&self) -> Option<&DatabaseSet> {
        match &self.extent {
            RestoreExtent::Set(set) => Some(set),
            RestoreExtent::One(_) | RestoreExtent::All => None,
        }
    }

    /// True with `--allow-stale`, and without `--as-of`: backups are expected to lag.
    fn accepts_stale(&self) -> bool {
        self.args.allow_stale || self.args.past.as_of.is_none()
    }

    fn covers(&self, name: &str) -> bool {
        match &self.extent {
            RestoreExtent::One(one) => one.as_str() == name,
            RestoreExtent::Set(set) => set.contains(name),
            RestoreExtent::All => DatabaseName::is_valid(name),
        }
    }

    /// Returns those of `all` that are the command's destination, or all if it names none.
    async fn find_own_destination<'d>(&self, all: &BTreeSet<&'d str>) -> BTreeSet<&'d str> {
        let Some(given) = self.destination else { return all.clone() };
        let mut here = BTreeSet::new();
        for destination in all {
            if is_among(destination, &[given.to_owned()]).await {
                here.insert(*destination);
            }
        }
        here
    }

    /// Returns the name under which the saved database `name` comes back.
    fn target_of(&self, name: &DatabaseName) -> DatabaseName {
        self.args.into.as_ref().unwrap_or(name).clone()
    }
}

pub(crate) async fn run(args: &RestoreArgs) -> Result<(), CommandError> {
    let request = RestoreRequest::of(args)?;
    latch_interruption()?;
    Ok(restore(request).await?)
}

async fn restore(request: RestoreRequest<'_>) -> Result<()> {
    let args = request.args;
    let keys = args.past.identity.read()?;
    unless_interrupted(check_target(args)).await?;

    let spool = match request.destination.filter(|_| request.is_one() && args.past.as_of.is_none())
    {
        Some(destination) => unless_interrupted(PipeSpool::of_input(destination)).await?,
        None => None,
    };
    let destination = spool.as_ref().map(|spool| spool.path.as_str()).or(request.destination);
    let request = RestoreRequest { args, extent: request.extent, destination };

    let (source, running) = unless_interrupted(survey(&request, &keys)).await?;
    let plan = plan::make(&request, &source, &running);
    apply::apply(&request, plan, &source, &running, &keys).await
}

/// Fails early if the result could not be stored.
async fn check_target(args: &RestoreArgs) -> Result<()> {
    if let Some(path) = &args.file {
        check_none_beside(path)?;
        ensure!(path.symlink_metadata().is_err(), "{} exists: name another file", path.display());
    } else if args.dry_run {
        // Like an import, this request needs a quorum, and the role admin on all databases.
        let answer = args.cluster.api().get("/archives?database=_quire").await;
        answer.context("the cluster would refuse this restore")?;
    }
    Ok(())
}

/// Reads the destination and the running cluster. With `--file`, the latter is left empty.
async fn survey(
    request: &RestoreRequest<'_>,
    keys: &Identities,
) -> Result<(RestoreSource, TargetCluster)> {
    let mut source = latest::survey(request, keys).await?;
    if request.args.file.is_some() {
        return Ok((source, TargetCluster::default()));
    }
    if source.settings.is_none() && source.keys.is_empty() {
        source.keys = source::last_keys(&source.saved, keys).await;
    }
    let running = TargetCluster::read(request, &source).await?;
    Ok((source, running))
}
