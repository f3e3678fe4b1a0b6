//! `quire migrate 't_*'`: runs the migration on each tenant of a database set.
//!
//! Each tenant gets its files and their history in one transaction. So the command can be killed
//! and repeated, but it is not atomic across tenants.
//!
//! *Invariant*: no database is created. A tenant that is dropped meanwhile would come back empty.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use serde_json::json;

use super::{MigrateArgs, describe_step};
use crate::api::answers::ListedDatabase;
use crate::data::sets::{self, TenantRun};
use crate::process::{note, say, say_json};
use quire_base::{DatabaseId, DatabaseSet};
use quire_client::Client;
use quire_schema::Replicated;
use quire_schema::migrate::{self, FileStatus, Folder, Migration, MigrationReport, State};

/// Most times that the command lists the set, to find tenants that were created, renamed or
/// restored meanwhile.
const PASSES_MAX: usize = 20;

/// Lowers the connection's role to `schema`. A tenant's triggers and views run with the caller's
/// role, and the tenant may have written them.
fn with_role_schema(name: &str) -> String {
    format!("{name}?role=schema")
}

/// Returns `None` instead of the error of a tenant that was dropped or renamed since it was listed.
async fn unless_gone<T>(client: &Client, name: &str, result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(_) if sets::exists(client, name).await.is_ok_and(|exists| !exists) => Ok(None),
        result => result.map(Some),
    }
}

pub(super) async fn run(
    args: &MigrateArgs,
    set: &DatabaseSet,
    migration: &Migration<'_>,
) -> Result<()> {
    let api = args.cluster.api();
    let client = args.cluster.client_no_create()?;
    let migrate = async |name: &str| {
        let database = Replicated::new(client.clone(), &with_role_schema(name));
        unless_gone(&client, name, migration.run(&database).await.map_err(Into::into)).await
    };

    let mut round = TenantRun::new(Some(&api));
    let mut tally =
        Tally { is_dry: args.dry_run, is_repair: migration.is_repair, ..Tally::default() };
    // Keyed by id and name, so that a replaced or renamed tenant is visited again.
    let mut visited: BTreeSet<(DatabaseId, String)> = BTreeSet::new();
    for pass in 1.. {
        let mut tenants = sets::list(&api, set).await?;
        if tenants.is_empty() && pass == 1 {
            return Err(sets::no_match(set));
        }
        tenants.retain(|it| visited.insert((it.id, it.name.clone())));
        if tenants.is_empty() {
            break;
        }
        if pass > PASSES_MAX {
            bail!(
                "{tally}, but {set} keeps getting databases that are behind: run the command again"
            );
        }

        let current_before = tally.current;
        round.run(&names(&tenants), &migrate, |name, report| tally.add(name, report)).await?;
        // A renamed tenant may get its name back before the next listing.
        let gone = std::mem::take(&mut tally.gone);
        visited.retain(|(_, name)| !gone.contains(name));
        // Stops if all new tenants were up to date. Otherwise steady sign-ups would never end this.
        if pass > 1 && tally.current - current_before == tenants.len() {
            break;
        }
    }

    round.finish(&format!("{set}: {tally}"))?;
    let dry = if args.dry_run { "dry run, nothing was changed: " } else { "" };
    say(format_args!("{set}: {dry}{tally}"));
    Ok(())
}

fn names(tenants: &[ListedDatabase]) -> Vec<&str> {
    tenants.iter().map(|tenant| tenant.name.as_str()).collect()
}

#[derive(Default)]
struct Tally {
    is_dry: bool,
    is_repair: bool,
    migrated: usize,
    current: usize,
    /// The tenants of this pass that were dropped or renamed.
    gone: BTreeSet<String>,
}

impl Tally {
    /// Prints and counts what became of one tenant.
    fn add(&mut self, name: &str, report: Option<MigrationReport>) {
        let Some(MigrationReport { steps, warnings }) = report else {
            self.gone.insert(name.to_owned());
            return note(format_args!("note: {name} was dropped or renamed meanwhile"));
        };
        for step in &steps {
            say(format_args!("{name}: {}", describe_step(step, self.is_dry)));
        }
        for warning in warnings {
            note(format_args!("warning: {name}: {warning}"));
        }
        if steps.is_empty() {
            self.current += 1;
        } else {
            self.migrated += 1;
        }
    }
}

impl std::fmt::Display for Tally {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let would = if self.is_dry { "would be " } else { "" };
        let (done, rest) = if self.is_repair {
            ("repaired", "without a changed file")
        } else {
            ("migrated", "already up to date")
        };
        write!(f, "{} {would}{done}, {} {rest}", self.migrated, self.current)
    }
}

/// Lists the tenants that lack a file, and then fails.
pub(super) async fn status(args: &MigrateArgs, set: &DatabaseSet, folder: &Folder) -> Result<()> {
    let api = args.cluster.api();
    let client = args.cluster.client_no_create()?;
    let tenants = sets::list(&api, set).await?;
    if tenants.is_empty() {
        return Err(sets::no_match(set));
    }

    let read_pending = async |name: &str| {
        let database = client.database(&with_role_schema(name));
        let status = migrate::status(folder, Some(database)).await?;
        status.check(folder)?;
        let is_pending = |it: &FileStatus| it.state != State::Applied && !status.is_newer;
        Ok(Vec::from_iter(status.entries.into_iter().filter(is_pending).map(|it| it.file)))
    };
    let mut behind = Vec::new();
    let mut current = 0;
    let mut round = TenantRun::new(Some(&api));
    let read = async |name: &str| unless_gone(&client, name, read_pending(name).await).await;
    let count = |name: &str, pending: Option<Vec<String>>| match pending {
        Some(files) if files.is_empty() => current += 1,
        Some(files) => behind.push((name.to_owned(), files)),
        None => note(format_args!("note: {name} was dropped or renamed meanwhile")),
    };
    round.run(&names(&tenants), read, count).await?;

    for (name, files) in &behind {
        if args.json {
            say_json([json!({ "database": name, "pending": files })])?;
        } else {
            say(format_args!("{name}: lacks {}", files.join(", ").escape_debug()));
        }
    }
    let tally = format!("{set}: {} behind, {current} up to date", behind.len());
    round.finish(&tally)?;
    ensure!(behind.is_empty(), "{tally}");
    if !args.json {
        say(tally);
    }
    Ok(())
}
