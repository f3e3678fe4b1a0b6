//! `quire restore 't_*'`: like `--all` for the databases of a set, but without users and settings.

use std::collections::BTreeSet;

use anyhow::Result;

use super::RestoreArgs;
use super::choice::Chosen;
use crate::data::sets::some_of;
use crate::process::{CommandError, note};
use quire_base::{DatabaseName, DatabaseSet};
use quire_client::Client;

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
    let (text, _) = args.which.split()?;
    DatabaseSet::parse(text.unwrap_or_default()).or_else(|error| usage(&error.to_string()))
}

/// With `--only-missing`, removes the databases that exist from `targets`.
pub(super) async fn leave_out_existing<T>(
    args: &RestoreArgs,
    client: &Client,
    targets: &mut Vec<(DatabaseName, T)>,
) -> Result<()> {
    if args.only_missing {
        let existing: BTreeSet<String> = client.databases().await?.into_iter().collect();
        targets.retain(|(name, _)| !existing.contains(name.as_str()));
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
