//! `quire restore`: imports backups.
//!
//! A database must always come back as it was. So the leader refuses only pages that do not match
//! the backup's digest. A fault that an import would refuse gives a warning.
//!
//! *Invariant*: a damaged backup changes nothing. An older backup is never used in its place.

mod choice;
mod cluster;
mod later;
mod live;
mod past;
mod plain;
mod set;
mod tokens;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bytes::Bytes;
use clap::Args;

use quire_backup::history::{Survey, show_time};
use quire_backup::{BackupReader, Header, Place, listing};
use quire_base::{DatabaseId, DatabaseName, DatabaseSet};
use quire_client::{Client, ImportTarget};

use super::backups::{LAYOUT, Selection, names_file};
use crate::api::answers::DatabasePage;
use crate::api::unless_refused;
use crate::backup::history::past::PastArgs;
use crate::backup::identity::Identity;
use crate::data::database::{ClusterArgs, granted_on, look_up};
use crate::data::sets::{self, SetRoles};
use crate::data::upload::{UNCHANGED, upload};
use crate::events::erasures::{Erasures, RepeatArgs};
use crate::piped::Spool;
use crate::process::{CommandError, note, remember_interruption, say, unless_interrupted};
use choice::{Asked, Candidates, Chosen};
use live::Origin;
use set::Holders;
use tokens::Saved;

#[derive(Clone, Debug, Args)]
#[command(override_usage = "quire restore [OPTIONS] <DATABASE|--all> <PLACE>\n       \
                            quire restore [OPTIONS] <DATABASE> [PLACE] --as-of <TIME|VERSION>")]
pub struct RestoreArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Replace a database that exists; its present content is lost
    #[arg(long)]
    replace: bool,
    /// With a set: leave the databases that exist as they are
    #[arg(long, conflicts_with_all = ["replace", "all"])]
    only_missing: bool,
    /// Let the tokens and roles of a name reach the restored rows, even if those are another database's
    #[arg(long)]
    keep_tokens: bool,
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
    /// With --as-of: write a plain SQLite file instead; with a PLACE, no cluster is needed
    #[arg(long, requires = "as_of", conflicts_with_all = ["all", "into", "replace", "erasures"])]
    file: Option<PathBuf>,
    /// With --all and --as-of: leave archives and schedules off, as for a trial
    #[arg(long, requires_all = ["all", "as_of"])]
    no_archives: bool,
    /// With --all and --as-of: also turn on the archives and schedules that write to this place
    #[arg(long, value_name = "PLACE", requires_all = ["all", "as_of"], conflicts_with = "no_archives")]
    write_to: Vec<String>,
    /// With --all and --as-of: bring back users, roles and tokens, though the cluster has its own
    #[arg(long, requires_all = ["all", "as_of"])]
    with_users: bool,
    /// With --all and --as-of: encrypt for the archived cluster's keys instead of the present ones
    #[arg(long, requires_all = ["all", "as_of"])]
    with_keys: bool,
    /// With --as-of, for --all or a set: also use archives that were off or lack their last files
    #[arg(long, requires = "as_of")]
    allow_stale: bool,
    #[command(flatten)]
    which: Selection,
}

/// What a restore of several databases could not bring back. One fault must not keep the rest away.
#[derive(Default)]
struct Failures(Vec<(String, String)>);

impl Failures {
    fn add(&mut self, what: impl ToString, why: impl ToString) {
        let why = why.to_string();
        self.0.push((what.to_string(), why.trim_end_matches(UNCHANGED).to_owned()));
    }

    /// Notes the error of one step. Fails if a signal has ended that step.
    fn note(&mut self, what: impl ToString, error: anyhow::Error) -> Result<()> {
        if is_interruption(&error) {
            let error = format!("{error:#}");
            bail!("{}: {}", what.to_string(), error.trim_end_matches(UNCHANGED));
        }
        self.add(what, format!("{error:#}"));
        Ok(())
    }

    /// Fails if there is any. `restored` is the number of databases that are back.
    fn finish(self, args: &RestoreArgs, restored: usize) -> Result<()> {
        let Some((first, cause)) = self.0.first() else { return Ok(()) };
        let verb = if args.dry_run { "would be" } else { "are" };
        let count = format!("{restored} databases {verb} restored");
        if self.0.len() == 1 {
            bail!("{first}: {cause}; {count}");
        }

        for (what, why) in &self.0 {
            note(format_args!("error: {what}: {why}"));
        }
        let names: Vec<&str> = self.0.iter().map(|(what, _)| what.as_str()).collect();
        bail!("{count}, but not {} (see above). {first}: {cause}", names.join(", "))
    }
}

pub(crate) async fn run(args: &RestoreArgs) -> Result<(), CommandError> {
    let set = set::of(args)?;
    remember_interruption()?;
    if args.dry_run && args.file.is_none() {
        unless_interrupted(check_may_import(args)).await?;
    }
    if let Some(set) = set {
        let (_, source) = args.which.split()?;
        match args.past.as_of {
            Some(as_of) => cluster::restore(args, source, as_of, Some(set)).await?,
            None => restore_several(args, &set, source).await?,
        }
        return Ok(());
    }
    if let Some((as_of, (name, place))) = args.past.as_of.zip(args.which.one()) {
        return Ok(past::restore_one(args, name, place, as_of).await?);
    }
    let (database, source) = args.which.split()?;
    if database.is_none() && args.repeat.erasures.is_some() {
        let why = "a list of erasures is for one database: name it, or use `quire erasures repeat` \
                   after the restore";
        return Err(CommandError::Usage(why.to_owned()));
    }
    match args.past.as_of {
        Some(as_of) => cluster::restore(args, source, as_of, None).await?,
        None => match database {
            Some(name) => restore_one(args, name, source).await?,
            None => restore_several(args, &DatabaseSet::all(), source).await?,
        },
    }
    Ok(())
}

/// For a dry run: fails if the cluster would refuse an import. Like an import, this request needs a
/// quorum, and the role admin on all databases.
async fn check_may_import(args: &RestoreArgs) -> Result<()> {
    let answer = args.cluster.api().get("/archives?database=_quire").await;
    answer.map(drop).context("the cluster would refuse this restore")
}

/// Returns the identity of the running cluster, if `--from-cluster` needs it and the cluster tells it.
async fn own_cluster(args: &RestoreArgs) -> Result<Option<Identity>> {
    if args.from_cluster.is_none() {
        return Ok(None);
    }
    Ok(Identity::read(&args.cluster.api()).await.ok())
}

async fn restore_one(args: &RestoreArgs, name: &str, source: &str) -> Result<()> {
    let client = args.cluster.client()?;
    let spool = unless_interrupted(Spool::of_input(source)).await?;
    let source = spool.as_ref().map_or(source, |spool| &spool.path);
    let chosen = unless_interrupted(choose_one(args, name, source)).await?;
    restore_chosen(args, &client, chosen, true).await
}

async fn restore_several(args: &RestoreArgs, set: &DatabaseSet, source: &str) -> Result<()> {
    let client = args.cluster.client()?;
    let mut chosen = unless_interrupted(choose_all(args, &client, set, source)).await?;
    unless_interrupted(set::add_unsaved(args, &client, &mut chosen)).await?;
    set::leave_out_existing(args, &client, &mut chosen).await?;
    restore_chosen(args, &client, chosen, false).await
}

/// With `is_one`, the error of the database is that of the command.
async fn restore_chosen(
    args: &RestoreArgs,
    client: &Client,
    chosen: Chosen,
    is_one: bool,
) -> Result<()> {
    let Chosen { mut files, mut failures, .. } = chosen;
    let holders = unless_interrupted(Holders::read(args)).await?;
    let saved =
        files.iter().map(|(name, file)| (args.into.as_ref().unwrap_or(name), Saved::Backup(file)));
    unless_interrupted(tokens::check(args, client, saved)).await?;
    put_gate_last(client, &mut files).await;

    let mut restored = Vec::new();
    let mut unrepeated = Vec::new();
    for (name, file) in &files {
        let erasures = match restore(args, client, &holders, name, file).await {
            Ok(erasures) => erasures,
            Err(error) if is_one => return Err(error),
            Err(error) => {
                failures.note(name, error)?;
                continue;
            }
        };
        restored.push(args.into.as_ref().unwrap_or(name).as_str());

        let Some(erasures) = erasures else { continue };
        match erasures.repeat().await {
            Err(error) if !is_one && !is_interruption(&error) => {
                eprintln!("error: {error:#}");
                unrepeated.push(name.as_str());
            }
            repeated => repeated?,
        }
    }

    let users = unless_interrupted(look_up(client, None, "/users")).await.unwrap_or_default();
    let set_roles = SetRoles::of(&users);
    set_roles.note_gains(&restored, None);
    let mut names = restored.iter().filter(|name| !set_roles.reach(name));
    if users["access"] == "users"
        && let Some(name) = names.find(|name| granted_on(&users, name).is_empty())
    {
        eprintln!(
            "note: a backup has no roles, and only roles on all databases reach {name}: see \
             `quire user import`"
        );
    }
    set::note_unrestored(args, client, &restored).await;
    failures.finish(args, restored.len())?;
    ensure!(
        unrepeated.is_empty(),
        "all databases are restored, but the erasures were not repeated in {}: see above",
        unrepeated.join(", ")
    );
    Ok(())
}

/// A schema gate may stay closed once its database is replaced. A leader before 0.17 then refuses
/// to read the erasures of the other databases.
async fn put_gate_last<T>(client: &Client, databases: &mut [(DatabaseName, T)]) {
    if let Ok(gate) = client.schema().await {
        databases.sort_by_key(|(name, _)| gate.database.as_str() == Some(name.as_str()));
    }
}

/// True if a signal has ended a step of the restore.
fn is_interruption(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    let text = text.trim_end_matches(UNCHANGED);
    let signals = ["interrupted", "terminated"];
    signals.iter().any(|signal| text == *signal || text.contains(&format!("({signal})")))
}

/// Fails if one of the databases exists and may not be replaced, or if the others do not fit.
async fn check_free(
    args: &RestoreArgs,
    client: &Client,
    names: impl IntoIterator<Item = &DatabaseName>,
) -> Result<()> {
    let existing: BTreeSet<String> = client.databases().await?.into_iter().collect();
    let (taken, new): (Vec<_>, Vec<_>) =
        names.into_iter().partition(|name| existing.contains(name.as_str()));
    let Some(name) = taken.first().filter(|_| !args.replace && !args.only_missing) else {
        return check_room(args, new.len()).await;
    };
    let or = if args.which.is_set() {
        ", or --only-missing to restore just those that do not exist"
    } else if args.which.one().is_some() {
        ", or --into with a free name"
    } else {
        ". To keep its present rows, first rename it or make a backup"
    };
    bail!("the database {name} exists: use --replace to replace it{or}{UNCHANGED}")
}

/// Fails if `limits.databases` would stop the restore half way. An older leader does not tell.
async fn check_room(args: &RestoreArgs, new: usize) -> Result<()> {
    if new == 0 {
        return Ok(());
    }
    let page: Option<DatabasePage> =
        unless_refused(args.cluster.api().get_as("/db?limit=1").await)?;
    if let Some(room) = page.and_then(|page| page.room).filter(|room| *room < new) {
        bail!(
            "that makes {new} more databases, but limits.databases allows only {room} more: raise \
             it on every node{UNCHANGED}"
        );
    }
    Ok(())
}

/// For a dry run: says what would become of the database `name`. `source` describes its content.
async fn preview(
    args: &RestoreArgs,
    client: &Client,
    name: &DatabaseName,
    source: &str,
) -> Result<()> {
    Erasures::save(&args.cluster, name.as_str(), &args.repeat, args.replace).await?.discard();
    if !sets::exists(client, name.as_str()).await? {
        say(format_args!("{name}: would be made from {source}"));
        return Ok(());
    }

    // A restore also replaces a database that is too damaged to tell its version.
    let present = match client.digest(name.as_str(), false).await {
        Ok(digest) => format!("its version {} ({} pages)", digest.version, digest.pages),
        Err(error) => format!("its content ({error})"),
    };
    say(format_args!("{name}: would replace {present} with {source}"));
    Ok(())
}

/// The only backups or archives in a place may be those of staging. So another cluster's data
/// replaces no database of a named cluster, unless the operator says so. `what` names the data.
async fn check_origin(args: &RestoreArgs, what: &str, origin: &Origin<'_>) -> Result<()> {
    if !args.replace || args.from_cluster.is_some() || !args.past.line.is_empty() {
        return Ok(());
    }
    let own = unless_refused(Identity::read(&args.cluster.api()).await)
        .map_err(|error| anyhow!("cannot tell which cluster this is: {error:#}{UNCHANGED}"))?
        .unwrap_or_default();
    let Some(own_name) = &own.name else { return Ok(()) };

    let shown = origin.name.unwrap_or(origin.cluster);
    ensure!(
        own.continues(origin.cluster) || own_name == shown,
        "{what} of the cluster {shown}, and this one is {own_name}: to use it, give --from-cluster \
         {shown}{UNCHANGED}"
    );
    Ok(())
}

/// Checks the cluster that has made a backup, and names it if it is not the running one.
async fn check_backup_origin(args: &RestoreArgs, file: &Place, header: &Header) -> Result<()> {
    let cluster = header.cluster.as_deref().filter(|_| args.from_cluster.is_none());
    let Some(cluster) = cluster else { return Ok(()) };
    if Identity::read(&args.cluster.api()).await.is_ok_and(|own| own.cluster == cluster) {
        return Ok(());
    }

    let what = format!("{file} is a backup");
    let origin = Origin { cluster, name: header.cluster_name.as_deref(), place: None };
    check_origin(args, &what, &origin).await?;
    note(format_args!("note: {what} of the cluster {}", origin.name.unwrap_or(cluster)));
    Ok(())
}

/// Returns the erasures that the restored database must still get. A dry run has none.
async fn restore(
    args: &RestoreArgs,
    client: &Client,
    holders: &Holders,
    name: &DatabaseName,
    file: &Place,
) -> Result<Option<Erasures>> {
    let (name, keys) = (args.into.as_ref().unwrap_or(name), args.past.identity.read()?);
    let mut reader = unless_interrupted(BackupReader::open_with(file, &keys)).await?;
    let Header { database, page_size, pages, digest, version, taken, .. } = reader.header().clone();
    unless_interrupted(check_backup_origin(args, file, reader.header())).await?;
    if reader.is_encrypted() {
        unless_interrupted(plain::warn_of_copies(&args.cluster, name)).await?;
    }
    let note_other_name = || {
        if args.into.is_none() && database != name.as_str() {
            note(format_args!("note: {file} is a backup of the database {database:?}"));
        }
    };

    if args.dry_run {
        // For several databases, this was checked for all of them at once.
        if args.which.one().is_some() {
            check_free(args, client, [name]).await?;
        }
        unless_interrupted(reader.verify()).await?;
        let source = format!("version {version} of {taken}, {pages} pages, from {file}");
        note_other_name();
        return preview(args, client, name, &source).await.map(|()| None);
    }

    let erasures = import(args, client, holders, name, (page_size, pages, digest), async || {
        reader.next().await
    })
    .await?;
    note_other_name();
    say(format_args!("{name}: restored version {version} of {taken}, digest {digest:032x}"));
    Ok(Some(erasures))
}

async fn import(
    args: &RestoreArgs,
    client: &Client,
    holders: &Holders,
    name: &DatabaseName,
    (page_size, pages, digest): (u32, u32, u128),
    mut next: impl AsyncFnMut() -> Result<Option<Bytes>>,
) -> Result<Erasures> {
    let (replace, check) = (args.replace, !args.no_check);
    let target = ImportTarget { name: name.as_str().into(), page_size, pages, replace, check };
    // Also where nothing is replaced, the restored state may precede an erasure.
    let erasures = Erasures::save(&args.cluster, name.as_str(), &args.repeat, true).await?;
    // The check comes after the last page, just before the database is replaced.
    let next = async || {
        let pages = next().await?;
        if pages.is_none() {
            holders.check(client, name).await?;
        }
        Ok(pages)
    };
    upload(client, target, Some(digest), next).await.map_err(|error| erasures.abandon(error))?;
    Ok(erasures)
}

/// Fails if the operator has named a file, and a cluster that has not made it.
async fn check_cluster(args: &RestoreArgs, file: &Place) -> Result<()> {
    let Some(asked) = &args.from_cluster else { return Ok(()) };
    let reader = BackupReader::open_with(file, &args.past.identity.read()?).await?;
    let Header { cluster, cluster_name, .. } = reader.header();
    let of = cluster.as_ref().unwrap_or(asked);
    let is_asked = of == asked || cluster_name.as_ref() == Some(asked);
    ensure!(is_asked, "{file} is a backup of the cluster {of}, not of {asked}");
    Ok(())
}

/// Returns the file `source`, or the database's newest backup in the directory `source`.
async fn choose_one(args: &RestoreArgs, name: &str, source: &str) -> Result<Chosen> {
    let (name, place) = (DatabaseName::new(name)?, Place::parse(source).await?);
    let named_file = async || {
        check_cluster(args, &place).await?;
        Ok(Chosen { files: vec![(name.clone(), place.clone())], ..Chosen::default() })
    };
    // The key of a bucket may be valid only below the prefix. So the listing comes first there.
    let is_local = matches!(place, Place::Local(_));
    if names_file(source) || is_local && place.size().await?.is_some() {
        return named_file().await;
    }

    let found = match Candidates::find(&place, name.clone()).await {
        Ok(Some(found)) => found,
        _ if place.size().await.is_ok_and(|size| size.is_some()) => return named_file().await,
        Ok(None) => bail!(
            "there is no backup of {name} in {place}: {LAYOUT}, or a backup's file to restore it \
             under another name; a continuous archive needs --as-of"
        ),
        Err(error) => return Err(error),
    };
    let own = own_cluster(args).await?;
    let asked = Asked { cluster: args.from_cluster.as_deref(), own: own.as_ref() };
    let mut chosen = choice::choose(&place, vec![found], asked)?;
    if let Ok(survey) = Survey::read(&place, Some(name.as_str())).await {
        warn_of_archives(&place, &survey, &DatabaseSet::all());
    }
    match chosen.failures.0.pop() {
        Some((_, why)) => Err(anyhow!(why)),
        None => Ok(chosen),
    }
}

/// Returns the newest backup of each of `set`. Fails if the operator must decide something first.
async fn choose_all(
    args: &RestoreArgs,
    client: &Client,
    set: &DatabaseSet,
    source: &str,
) -> Result<Chosen> {
    let source = Place::parse(source).await?;
    let mut found = Vec::new();
    let mut unlisted = Failures::default();
    for name in listing::databases(&source).await? {
        if !set.contains(name.as_str()) {
            continue;
        }
        match Candidates::find(&source, name.clone()).await {
            Ok(candidates) => found.extend(candidates),
            Err(error) => unlisted.add(name, format!("{error:#}")),
        }
    }
    if found.is_empty() {
        unlisted.finish(args, 0)?;
        let of = if set.is_all() { String::new() } else { format!(" of {set}") };
        bail!("there are no backups{of} in {source}: {LAYOUT}; a continuous archive needs --as-of");
    }

    let own = own_cluster(args).await?;
    let asked = Asked { cluster: args.from_cluster.as_deref(), own: own.as_ref() };
    let mut chosen = choice::choose(&source, found, asked)?;
    chosen.failures.0.append(&mut unlisted.0);
    if let Place::Local(path) = &source {
        add_emptied(path, set, &mut chosen.failures)?;
    }
    check_free(args, client, chosen.files.iter().map(|(name, _)| name)).await?;

    // The backups do not depend on the archives, so a fault there must not keep them away.
    if let Ok(survey) = Survey::read(&source, None).await {
        warn_of_archives(&source, &survey, set);
        add_without_backup(args, client, set, &mut chosen, &survey).await;
    }
    Ok(chosen)
}

/// Notes the databases of which only an empty directory is left, or a link to a missing one.
fn add_emptied(backups: &Path, set: &DatabaseSet, failures: &mut Failures) -> Result<()> {
    for entry in backups.read_dir()? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !set.contains(&name) {
            continue;
        }
        let path = entry.path();
        let is_empty = path.read_dir().is_ok_and(|mut files| files.next().is_none());
        if is_empty || path.is_symlink() && !path.exists() {
            let path = path.display();
            failures.add(name, format!("{path} has no backup: remove it if you expect none"));
        }
    }
    Ok(())
}

/// A database of the cluster that is being restored.
#[derive(Clone, Copy)]
struct Original<'a> {
    cluster: &'a str,
    id: DatabaseId,
    name: &'a str,
}

/// True when the running cluster's database of that name is the original. Any other may be empty,
/// even one that an import has made.
async fn is_still_there(args: &RestoreArgs, client: &Client, original: Original<'_>) -> bool {
    let Ok(digest) = client.digest(original.name, false).await else { return false };
    let api = args.cluster.api();
    digest.database == original.id
        && Identity::read(&api).await.is_ok_and(|own| own.continues(original.cluster))
}

/// The archives in a place list all databases of their cluster. Notes each one that will not be
/// back.
async fn add_without_backup(
    args: &RestoreArgs,
    client: &Client,
    set: &DatabaseSet,
    chosen: &mut Chosen,
    survey: &Survey,
) {
    let Some(facts) = survey.facts.get(&chosen.cluster) else { return };
    let with_file: BTreeSet<&str> = chosen.files.iter().map(|(name, _)| name.as_str()).collect();
    for known in facts.databases.iter().filter(|it| it.until_ms.is_none()) {
        let name = &known.name;
        let is_settled = !set.contains(name)
            || with_file.contains(name.as_str())
            || chosen.failures.0.iter().any(|(it, _)| it == name);
        if is_settled {
            continue;
        }

        let original = Original { cluster: &chosen.cluster, id: known.id, name };
        if is_still_there(args, client, original).await {
            note(format_args!("warning: {name} stays as it is, because it has no backup"));
        } else if facts.archived.contains_key(&known.id) {
            chosen.failures.add(name, "it has no backup, but an archive: use `--as-of latest`");
        } else {
            chosen.failures.add(name, "this place has no file of it");
        }
    }
}

/// Names the continuous archives beside the backups. They usually have later commits.
fn warn_of_archives(place: &Place, survey: &Survey, set: &DatabaseSet) {
    let Some(end_ms) = survey.lines.iter().map(|line| line.end_ms()).max() else { return };

    let living = survey.lines.iter().filter(|line| !line.is_dropped());
    let mut names: Vec<&str> = living.map(|line| line.database()).collect();
    names.retain(|name| set.contains(name));
    names.sort_unstable();
    names.dedup();
    if names.is_empty() {
        return;
    }

    note(format_args!(
        "warning: this takes the backups, but {place} also has continuous archives of {}, up to \
         {}: add `--as-of latest` to restore those",
        names.join(", "),
        show_time(end_ms)
    ));
}
