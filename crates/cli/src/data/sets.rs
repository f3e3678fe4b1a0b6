//! Lists the databases of a set such as `t_*`, and runs a command's work on each. A database of a
//! set is a *tenant*.
//!
//! *Invariant*: a failed tenant does not stop the others. It is named, and the command fails.

use std::collections::BTreeMap;

use anyhow::{Result, bail, ensure};
use futures::StreamExt as _;
use indicatif::{ProgressBar, ProgressStyle};

use crate::api::Api;
use crate::api::answers::{DatabasePage, ListedDatabase, Users};
use crate::process::{note, plural};
use quire_base::{DatabaseName, DatabaseSet, Permission, limits};
use quire_client::wire::code;
use quire_client::{Client, Digest, DriverError};

/// Tenants that a command works on at the same time.
const CONCURRENCY: usize = 8;

/// Failed tenants that the last line of a command names again.
const NAMED_MAX: usize = 10;

/// The databases that a command names. `--all` is the set of all databases.
#[derive(Clone, Debug)]
pub enum Selector {
    One(DatabaseName),
    Set(DatabaseSet),
}

impl Selector {
    pub(crate) fn parse(text: &str) -> Result<Selector> {
        Ok(match DatabaseSet::parse(text)? {
            Some(set) => Selector::Set(set),
            None => Selector::One(DatabaseName::new(text)?),
        })
    }
}

#[derive(Clone, Debug, clap::Args)]
pub struct SelectorArg {
    /// Name of the database, or a set such as 't_*'
    #[arg(value_parser = Selector::parse)]
    pub(crate) database: Selector,
}

/// Returns the databases of `set` that the caller may read, in the order of their names.
pub(crate) async fn list(api: &Api, set: &DatabaseSet) -> Result<Vec<ListedDatabase>> {
    let first = format!("/db?prefix={}&limit={}", set.prefix(), limits::DATABASES_LISTED_MAX);
    let mut path = first.clone();
    let mut all = Vec::new();
    loop {
        let page: DatabasePage = api.get_as(&path).await?;
        all.extend(page.details);
        match page.next {
            Some(last) => path = format!("{first}&after={last}"),
            None => return Ok(all),
        }
    }
}

/// The error of a command whose set is empty. The pattern is probably mistyped.
pub(crate) fn no_match(set: &DatabaseSet) -> anyhow::Error {
    anyhow::anyhow!("no database that you may read belongs to {set}: see `quire database list`")
}

/// True if the database exists. Does not list all databases.
pub(crate) async fn exists(client: &Client, name: &str) -> Result<bool, DriverError> {
    Ok(digest_if_exists(client, name).await?.is_some())
}

pub(super) async fn digest_if_exists(
    client: &Client,
    name: &str,
) -> Result<Option<Digest>, DriverError> {
    match client.digest(name, false).await {
        Err(DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. }) => Ok(None),
        digest => digest.map(Some),
    }
}

/// Runs one command's work on the tenants of a set, and remembers those that have failed.
pub(crate) struct TenantRun<'a> {
    /// Probed after failures, to stop early if the cluster is down. `None` if no leader is needed.
    api: Option<&'a Api>,
    failed: Vec<String>,
}

impl<'a> TenantRun<'a> {
    pub(crate) fn new(api: Option<&'a Api>) -> TenantRun<'a> {
        TenantRun { api, failed: Vec::new() }
    }

    /// Runs `work` for each of `names`, several at a time, and passes each result to `report`. A
    /// terminal shows the progress. Fails only if the cluster no longer answers.
    pub(crate) async fn run<T>(
        &mut self,
        names: &[&str],
        work: impl AsyncFn(&str) -> Result<T>,
        mut report: impl FnMut(&str, T),
    ) -> Result<()> {
        let progress = progress_bar(names.len());
        let work = &work;
        let mut results = futures::stream::iter(names)
            .map(|&name| async move { (name, work(name).await) })
            .buffered(CONCURRENCY);

        let mut left = names.len();
        while let Some((name, result)) = results.next().await {
            left -= 1;
            progress.inc(1);
            let error = match result {
                Ok(done) => {
                    progress.suspend(|| report(name, done));
                    continue;
                }
                Err(error) => error,
            };
            progress.suspend(|| note(format_args!("error: {name}: {error:#}")));
            self.failed.push(name.to_owned());

            // Otherwise each further tenant would wait for its own time limit.
            if let Some(api) = self.api.filter(|_| self.failed.len().is_multiple_of(CONCURRENCY))
                && let Err(error) = api.get("/db?limit=1").await
            {
                bail!(
                    "{error:#}; {} databases have failed, and {left} more are not done: run the \
                     command again",
                    self.failed.len()
                );
            }
        }
        Ok(())
    }

    /// Fails if a tenant has failed. `done` says what became of the others.
    pub(crate) fn finish(&self, done: &str) -> Result<()> {
        ensure!(
            self.failed.is_empty(),
            "{done}, but {} failed (see above): {}",
            self.failed.len(),
            join_truncated(&self.failed)
        );
        Ok(())
    }
}

pub(crate) fn count(databases: usize) -> String {
    plural(databases as u64, "database")
}

/// Joins the first `NAMED_MAX` of `names`.
pub(crate) fn join_truncated(names: &[String]) -> String {
    let more = if names.len() > NAMED_MAX { ", ..." } else { "" };
    names[..names.len().min(NAMED_MAX)].join(", ") + more
}

pub(crate) fn progress_bar(tenants: usize) -> ProgressBar {
    match ProgressStyle::with_template("{wide_bar} {pos} of {len} databases, {eta} left") {
        Ok(style) if tenants > CONCURRENCY => ProgressBar::new(tenants as u64).with_style(style),
        _ => ProgressBar::hidden(),
    }
}

/// The roles on database sets. Such a role applies to each database that gets a name in its set.
#[derive(Default)]
pub(crate) struct SetRoles(Vec<(DatabaseSet, String, Permission)>);

impl SetRoles {
    pub(crate) fn of(listed: &Users) -> SetRoles {
        let mut roles = Vec::new();
        for user in &listed.users {
            for (on, role) in &user.roles {
                if let (Ok(Some(set)), Ok(role)) = (DatabaseSet::parse(on), role.parse())
                    && !set.is_all()
                {
                    roles.push((set, user.name.clone(), role));
                }
            }
        }
        SetRoles(roles)
    }

    pub(crate) fn apply_to(&self, name: &str) -> bool {
        self.0.iter().any(|(set, ..)| set.contains(name))
    }

    /// Prints who gains access to `names` by a role on a set. `former` is the name before a rename.
    pub(crate) fn print_gains(&self, names: &[&str], former: Option<&str>) {
        for gain in self.gains(names, former) {
            note(format_args!("note: {gain}"));
        }
    }

    /// Returns the sentences of [`SetRoles::print_gains`].
    pub(crate) fn gains(&self, names: &[&str], former: Option<&str>) -> Vec<String> {
        let mut gains = Vec::new();
        let mut users: BTreeMap<&DatabaseSet, Vec<String>> = BTreeMap::new();
        for (set, user, role) in &self.0 {
            if !former.is_some_and(|former| set.contains(former)) {
                users.entry(set).or_default().push(format!("{user} ({role})"));
            }
        }
        for (set, users) in users {
            let reached = names.iter().filter(|name| set.contains(name));
            let reached: Vec<String> = reached.map(|name| name.to_string()).collect();
            if !reached.is_empty() {
                let reached = join_truncated(&reached);
                gains.push(format!("roles on {set} reach {reached}: {}", users.join(", ")));
            }
        }
        gains
    }
}
