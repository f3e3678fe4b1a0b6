//! `quire restore 't_*'`: like `--all` for the databases of a set, but without users and settings.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};

use super::RestoreArgs;
use super::choice::Chosen;
use crate::data::sets::{self, some_of};
use crate::process::{CommandError, note};
use quire_base::{DatabaseId, DatabaseName, DatabaseSet};
use quire_client::wire::code;
use quire_client::{Client, DriverError};

/// Returns the set that the command names, if any. Fails for flags that do not fit.
pub(super) fn of(args: &RestoreArgs) -> Result<Option<DatabaseSet>, CommandError> {
    let usage = |why: &str| Err(CommandError::Usage(why.to_owned()));
    if !args.which.is_set() {
        if args.only_missing {
            return usage("--only-missing needs a set, such as 't_*', or '*' for all databases");
        }
        if args.allow_stale && args.which.one().is_some() {
            return usage("--allow-stale needs --all, or a set");
        }
        return Ok(None);
    }
    if args.into.is_some() || args.file.is_some() || args.repeat.erasures.is_some() {
        return usage("--into, --file and --erasures are for one database, and not for a set");
    }
    let Ok((text, _)) = args.which.split() else {
        return usage("a set needs the place of its backups or its archive after it");
    };
    DatabaseSet::parse(text.unwrap_or_default()).or_else(|error| usage(&error.to_string()))
}

/// The ids of a set's databases at the start of its restore, by name. The restore can take long, and
/// its checks hold only for these databases.
#[derive(Default)]
pub(super) struct Holders(Option<BTreeMap<String, DatabaseId>>);

impl Holders {
    /// Reads none unless the command has a set. A leader of 0.15 tells none.
    pub(super) async fn read(args: &RestoreArgs) -> Result<Holders> {
        let Some(set) = of(args).ok().flatten() else { return Ok(Holders(None)) };
        let listed = sets::list(&args.cluster.api(), &set).await?;
        Ok(Holders(listed.map(|all| all.into_iter().map(|it| (it.name, it.id)).collect())))
    }

    /// Fails if `name` has passed to another database since the start, or to none.
    pub(super) async fn check(&self, client: &Client, name: &DatabaseName) -> Result<()> {
        let Some(ids) = &self.0 else { return Ok(()) };
        let present = match client.digest(name.as_str(), false).await {
            Ok(digest) => Some(digest.database),
            Err(DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. }) => None,
            // A database may be too damaged to tell its digest, and needs its restore all the more.
            Err(DriverError::Sqlite { .. }) => return Ok(()),
            Err(error) => return Err(error.into()),
        };
        ensure!(
            present == ids.get(name.as_str()).copied(),
            "it was dropped, created or renamed during the restore, and may be another customer's now"
        );
        Ok(())
    }
}

/// With `--only-missing`, forgets the databases that exist, whatever their backups are like.
pub(super) async fn leave_out_existing(
    args: &RestoreArgs,
    client: &Client,
    chosen: &mut Chosen,
) -> Result<()> {
    if args.only_missing {
        let existing: BTreeSet<String> = client.databases().await?.into_iter().collect();
        chosen.files.retain(|(name, _)| !existing.contains(name.as_str()));
        chosen.failures.0.retain(|(name, _)| !existing.contains(name));
    }
    Ok(())
}

/// With `--replace`, adds the tenants that have data and no backup. They would else pass for restored.
pub(super) async fn add_unsaved(
    args: &RestoreArgs,
    client: &Client,
    chosen: &mut Chosen,
) -> Result<()> {
    let Some(set) = of(args).ok().flatten().filter(|_| args.replace) else { return Ok(()) };
    let failed = chosen.failures.0.iter().map(|(name, _)| name.clone());
    let known: BTreeSet<String> =
        chosen.files.iter().map(|(name, _)| name.to_string()).chain(failed).collect();

    for name in client.databases().await? {
        if set.contains(&name) && !known.contains(&name) {
            let is_empty = client.digest(&name, false).await.is_ok_and(|it| it.version == 0);
            if !is_empty {
                chosen.failures.add(name, "it has no backup there, and stays as it is");
            }
        }
    }
    Ok(())
}

/// Counts the `restored` databases of a set, and names those that stay as they are.
pub(super) async fn note_unrestored(args: &RestoreArgs, client: &Client, restored: &[&str]) {
    let (Ok(Some(set)), Ok(mut names)) = (of(args), client.databases().await) else { return };
    let restored: BTreeSet<&str> = restored.iter().copied().collect();
    names.retain(|name| set.contains(name) && !restored.contains(name.as_str()));
    names.sort();

    let verb = if args.dry_run { "would be restored" } else { "restored" };
    let mut tally = format!("note: {set}: {} {verb}", restored.len());
    if !names.is_empty() {
        tally += &format!(", {} left as they are: {}", names.len(), some_of(&names));
    }
    note(tally);
}
