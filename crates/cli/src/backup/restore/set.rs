//! `quire restore 't_*'`: like `--all` for the databases of a set, but without users and settings.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use serde::Deserialize as _;

use super::RestoreArgs;
use crate::api::answers::Users;
use crate::data::database::look_up;
use crate::data::sets::some_of;
use crate::data::upload::UNCHANGED;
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
        if args.keep_tokens {
            return usage("--keep-tokens needs a set, such as 't_*'");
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

/// A token stays with its name. Fails if one would then reach the rows of another database, which
/// may be another customer's. `saved_id` tells of which database a target was made.
pub(super) async fn check_tokens<T>(
    args: &RestoreArgs,
    client: &Client,
    targets: &[(DatabaseName, T)],
    saved_id: impl AsyncFn(&T) -> Option<DatabaseId>,
) -> Result<()> {
    if !args.which.is_set() || !args.replace || args.keep_tokens {
        return Ok(());
    }
    let mut granted = BTreeSet::new();
    for user in Users::deserialize(look_up(client, None, "/users").await?)?.users {
        granted.extend(user.roles.into_keys());
        granted.extend(user.tokens.into_iter().filter_map(|token| token.database));
    }

    let mut others = Vec::new();
    for (name, target) in targets.iter().filter(|(name, _)| granted.contains(name.as_str())) {
        let present = match client.digest(name.as_str(), false).await {
            Err(DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. }) => continue,
            digest => digest?.database,
        };
        if saved_id(target).await.is_some_and(|saved| saved != present) {
            others.push(name.to_string());
        }
    }
    ensure!(
        others.is_empty(),
        "{} databases are not the saved ones of their names, as after a rename, a drop or an \
         earlier restore: {}. Their tokens and roles would reach the restored rows. Revoke those, \
         or give --keep-tokens{UNCHANGED}",
        others.len(),
        some_of(&others)
    );
    Ok(())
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
