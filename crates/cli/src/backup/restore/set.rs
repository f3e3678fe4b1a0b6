//! `quire restore 't_*'`: like `--all` for the databases of a set, but without users and settings.

use std::collections::BTreeSet;

use anyhow::Result;

use super::RestoreArgs;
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

/// With `--only-missing`, removes the databases that exist from `targets`, and names each.
pub(super) async fn leave_out_existing<T>(
    args: &RestoreArgs,
    client: &Client,
    targets: &mut Vec<(DatabaseName, T)>,
) -> Result<()> {
    if !args.only_missing {
        return Ok(());
    }
    let existing: BTreeSet<String> = client.databases().await?.into_iter().collect();
    for (name, _) in targets.extract_if(.., |(name, _)| existing.contains(name.as_str())) {
        note(format_args!("note: {name} exists, and stays as it is"));
    }
    Ok(())
}
