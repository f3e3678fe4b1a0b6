//! Makes the backups of one database, of a set, or of all.
//!
//! *Invariant*: a backup counts as made only after it was read back and matched its digest.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, anyhow, ensure};
use bytesize::ByteSize;
use tokio::sync::OnceCell;

use quire_backup::encryption::{self, Recipients};
use quire_backup::inventory::{Inventory, InventoryEntry};
use quire_backup::listing::{self, ListedBackup};
use quire_backup::retention::Retention;
use quire_backup::{self as backup, Header, StoragePath};
use quire_base::{DatabaseId, DatabaseName, DatabaseSet};
use quire_client::wire::code;
use quire_client::{Client, Digest, DriverError, Dump};
use quire_store::pages::PAGE_SIZE;

use super::{BackupArgs, names_file};
use crate::api::answers::{ArchiveList, CallerInfo, ClusterIdentity, ClusterState, Encryption};
use crate::data::database::{explain, look_up};
use crate::data::sets::{self, TenantRun};
use crate::piped::{self, PipeSpool};
use crate::process::{note, progress_bar, say};

/// Failed databases after which `--all` gives up. The cluster or the destination is likely down.
const FAILURES_MAX: usize = 3;

/// `database` is a name or a set, or `None` for all.
pub(super) async fn run(args: &BackupArgs, database: Option<&str>, text: &str) -> Result<()> {
    ensure!(
        !text.ends_with(".db"),
        "a backup is compressed: name it {text}.zst, or use `quire dump`"
    );
    let set = DatabaseSet::parse(database.unwrap_or_default())?;
    let spool = (text == piped::NAME).then(PipeSpool::for_output).transpose()?;
    let destination = StoragePath::parse(spool.as_ref().map_or(text, |spool| &spool.path)).await?;
    let is_file = spool.is_some() || names_file(text);
    let mut to = Recipients::parse(&args.encrypt_to)?;
    let is_encrypted = text.ends_with(encryption::SUFFIX);
    if is_file {
        ensure!(
            spool.is_some() || is_encrypted || to.is_empty(),
            "a file ends in .zst.age with --encrypt-to, and else in .zst"
        );
        let is_one = database.is_some() && args.keep.is_none();
        ensure!(is_one, "--all and --keep need a directory, not a file");
        ensure!(
            set.is_none() && !args.skip_unchanged,
            "a set and --skip-unchanged need a directory, not a file"
        );
        ensure!(destination.size().await?.is_none(), "{destination} exists: name another file");
    }

    let mut client = args.cluster.client()?;
    if let Some(address) = &args.at {
        client = client.at(address)?;
        crate::ask::check_responsive(address).await?;
    }
    let mut names = match database {
        Some(name) if set.is_none() => vec![name.to_owned()],
        _ => client.databases().await?,
    };

    // Without `--encrypt-to`, the keys of the cluster apply.
    if to.is_empty() && (!is_file || is_encrypted) {
        to = match cluster_keys(&client, args.at.as_deref()).await {
            Ok(keys) => keys,
            // A node inside Quire's libdqlite has no keys, and no route that returns them.
            Err(_) if !is_file && !has_encrypted(&destination, &names).await? => {
                Recipients::default()
            }
            Err(error) => {
                return Err(error.context("cannot read the cluster's keys: give --encrypt-to"));
            }
        };
        ensure!(
            !is_file || !to.is_empty(),
            "the cluster has no keys: a file ends in .zst.age with --encrypt-to, and else in .zst"
        );
    }

    // Only the leader answers this, and a backup with `--at` must work without a leader.
    let named = match args.at {
        Some(_) => None,
        None => look_up::<ClusterIdentity>(&client, None, "/cluster/name").await.ok(),
    };
    let copier = Copier {
        args,
        client,
        destination,
        is_file,
        spool,
        to,
        cluster: OnceCell::new(),
        given_name: named.and_then(|it| it.name),
        shows_progress: set.is_none(),
        copied: RefCell::default(),
    };

    if let Some(set) = &set {
        names.retain(|name| set.contains(name));
        names.sort();
        back_up_set(&copier, set, &names).await?;
    } else {
        back_up_each(&copier, &names, database.is_none()).await?;
    }
    match set.or(database.is_none().then(DatabaseSet::all)) {
        Some(set) => copier.write_inventory(&set).await,
        None => Ok(()),
    }
}

/// Returns the public keys for which the cluster encrypts.
async fn cluster_keys(client: &Client, at: Option<&str>) -> Result<Recipients> {
    let path = if at.is_some() { "/encryption?local" } else { "/encryption" };
    Recipients::parse(&look_up::<Encryption>(client, at, path).await?.recipients)
}

/// True when the last backup of one of these databases is encrypted.
async fn has_encrypted(destination: &StoragePath, names: &[String]) -> Result<bool> {
    for name in names {
        let backups = listing::backups(destination, &DatabaseName::new(name)?).await?;
        if backups.last().is_some_and(|it| it.file.to_string().ends_with(encryption::SUFFIX)) {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn back_up_each(copier: &Copier<'_>, names: &[String], is_all: bool) -> Result<()> {
    if names.is_empty() {
        say("there is no database, so no backup was made");
    }
    let mut failures = Vec::new();
    for name in names {
        let Err(error) = copier.back_up(name).await else { continue };
        // A failure must not stop the backups of the other databases.
        failures.push(if is_all { error.context(name.clone()) } else { error });
        if failures.len() == FAILURES_MAX && names.last() != Some(name) {
            failures.push(anyhow!("no further database was tried"));
            break;
        }
    }
    let failures: Vec<String> = failures.iter().map(|error| format!("{error:#}")).collect();
    ensure!(failures.is_empty(), "{}", failures.join("; "));
    Ok(())
}

async fn back_up_set(copier: &Copier<'_>, set: &DatabaseSet, names: &[String]) -> Result<()> {
    if names.is_empty() {
        return Err(sets::no_match(set));
    }
    let api = copier.args.cluster.api();
    let mut round = TenantRun::new(copier.args.at.is_none().then_some(&api));
    let outcomes = RefCell::new(BTreeMap::new());
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let back_up = async |name: &str| {
        let (id, outcome) = copier.back_up(name).await?;
        // After a swap of names, one database would count twice, and the other have no backup.
        ensure!(
            outcomes.borrow_mut().insert(id, outcome).is_none(),
            "this name has passed to another database meanwhile: run the command again"
        );
        Ok(())
    };
    round.run(&names, back_up, |_, ()| ()).await?;

    let count = |outcome| outcomes.borrow().values().filter(|it| **it == outcome).count();
    let [made, unchanged, empty] =
        [BackupOutcome::Made, BackupOutcome::Unchanged, BackupOutcome::Empty].map(count);
    let tally = format!("{set}: {made} backed up, {unchanged} unchanged, {empty} empty");
    round.finish(&tally)?;
    say(tally);
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BackupOutcome {
    Made,
    Unchanged,
    Empty,
}

struct Copier<'a> {
    args: &'a BackupArgs,
    client: Client,
    destination: StoragePath,
    is_file: bool,
    /// The temporary file behind `destination`, if the backup goes to standard output.
    spool: Option<PipeSpool>,
    to: Recipients,
    /// The cluster's id as backups record it, once it is known.
    cluster: OnceCell<String>,
    /// The name that an operator has given to it.
    given_name: Option<String>,
    /// False for a set, which has one progress bar for all its databases.
    shows_progress: bool,
    /// The id, version and digest of each database when it was copied.
    copied: RefCell<BTreeMap<String, Digest>>,
}

fn explain_for(name: &str, error: DriverError) -> anyhow::Error {
    match error {
        DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. } => {
            anyhow!("there is no database {name}")
        }
        error => explain(error),
    }
}

impl Copier<'_> {
    /// Backs up one database. Also returns its id.
    async fn back_up(&self, name: &str) -> Result<(DatabaseId, BackupOutcome)> {
        let Copier { args, client, destination, is_file, to, .. } = self;
        // The node aborts a dump that is not read. So list the destination before the dump begins.
        let mut earlier = Vec::new();
        if args.keep.is_some() || args.skip_unchanged {
            earlier = listing::survey(destination, &DatabaseName::new(name)?).await?;
        }
        if args.skip_unchanged
            && let Some(id) = self.id_if_unchanged(name, &earlier).await?
        {
            let ListedBackup { backup, header } = earlier.remove(earlier.len() - 1);
            say(format_args!("{name} is unchanged since {}", backup.file));
            self.remove_old(&header?, earlier).await?;
            return Ok((id, BackupOutcome::Unchanged));
        }

        let (mut dump, digest) = self.begin_copy(name).await?;
        if digest.pages == 0 && !*is_file {
            // A client may have recreated it after a drop. Its backups would evict useful ones.
            say(format_args!("{name} is empty, and gets no backup"));
            return Ok((digest.database, BackupOutcome::Empty));
        }
        // A database without pages has no page size of its own.
        let page_size = dump.bytes().checked_div(digest.pages).unwrap_or(PAGE_SIZE as u64);
        let mut header = self.header_of(name, &digest, u32::try_from(page_size)?).await?;
        if args.at.is_none() {
            // On an error these stay unset, and a restore may have to ask which backup is meant.
            let path = format!("/cluster/name?database_id={}", digest.database);
            let identity: ClusterIdentity = look_up(client, None, &path).await.unwrap_or_default();
            header.is_imported = identity.is_imported == Some(true);
            header.lineage = identity.lineage;
            header.restored_from = identity.restored_from;
        }

        let progress = progress_bar(if self.shows_progress { dump.bytes() } else { 0 });
        let pieces =
            futures::stream::try_unfold((&mut dump, &progress), async |(dump, progress)| {
                let piece =
                    dump.piece().await.context("the backup failed: run the command again")?;
                progress.inc(piece.as_ref().map_or(0, |piece| piece.len() as u64));
                Ok(piece.map(|piece| (piece, (dump, progress))))
            });
        let (file, bytes) = if *is_file {
            (
                destination.clone(),
                backup::write_to(destination, &header, Box::pin(pieces), to).await?,
            )
        } else {
            listing::add_after(destination, &earlier, &mut header, Box::pin(pieces), to).await?
        };
        drop(progress);

        if let Some(spool) = &self.spool {
            spool.send().await?;
            note(describe(&header, bytes));
        } else {
            say(format_args!("{file}: {}", describe(&header, bytes)));
        }

        // Remove older backups only now that the new one is verified.
        self.remove_old(&header, earlier).await?;
        Ok((digest.database, BackupOutcome::Made))
    }

    async fn begin_copy(&self, name: &str) -> Result<(Dump, Digest)> {
        let (dump, digest) = self.client.backup(name).await.map_err(|it| explain_for(name, it))?;
        self.copied.borrow_mut().insert(name.to_owned(), digest);
        Ok((dump, digest))
    }

    /// Writes the [`Inventory`] of `set`, after all its databases were copied.
    async fn write_inventory(&self, set: &DatabaseSet) -> Result<()> {
        let copied = self.copied.take();
        // The names were listed just before the first copy.
        let log_index = copied.values().map(|it| it.log_index).min();
        let Some((cluster, log_index)) = self.cluster.get().zip(log_index) else { return Ok(()) };

        // A caller who sees only some of the databases would declare the others dropped.
        let path = format!("/caller?prefix={}&limit=1", set.prefix());
        let caller: CallerInfo = look_up(&self.client, self.args.at.as_deref(), &path).await?;
        if !caller.page.is_some_and(|page| page.reads_all) {
            return Ok(());
        }

        let listed = |(name, it): (String, Digest)| InventoryEntry {
            id: it.database,
            name,
            version: if it.pages == 0 { 0 } else { it.version },
        };
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        let databases = copied.into_iter().map(listed).collect();
        let mut list = Inventory::new(cluster.clone(), set, now, log_index, databases);
        // Only an admin of the cluster may ask this, and only with a leader.
        if self.args.at.is_none()
            && let Ok(answer) = look_up(&self.client, None, "/archives").await
        {
            let archived = serde_json::from_value::<ArchiveList>(answer)?.archives.into_iter();
            list.archived_to
                .extend(archived.filter(|it| set.contains(&it.database)).map(|it| it.destination));
        }
        list.write(&self.destination).await
    }

    /// Returns the database's id if the newest of `earlier` makes a new backup needless.
    async fn id_if_unchanged(
        &self,
        name: &str,
        earlier: &[ListedBackup],
    ) -> Result<Option<DatabaseId>> {
        let Some(newest) = earlier.last() else { return Ok(None) };
        // Unlike a request for the digest, this one makes sure that the member is up to date.
        let (dump, digest) = self.begin_copy(name).await?;
        drop(dump);
        let header = self.header_of(name, &digest, u32::try_from(PAGE_SIZE)?).await?;
        Ok(listing::is_unchanged(newest, &header, &self.to).await?.then_some(digest.database))
    }

    async fn header_of(&self, name: &str, digest: &Digest, page_size: u32) -> Result<Header> {
        let size = (page_size, u32::try_from(digest.pages)?);
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
        let mut header = Header::new(name, now, digest.version, size, digest.value());
        match self.cluster.get_or_try_init(|| self.cluster_name()).await {
            Ok(cluster) => header.cluster = Some(cluster.clone()),
            Err(why) => note(format_args!("warning: the backup names no cluster: {why:#}")),
        }
        header.cluster_name.clone_from(&self.given_name);
        header.database_id = Some(digest.database);
        header.log_index = Some(digest.log_index);
        Ok(header)
    }

    /// Returns the name that the cluster has in its backups.
    async fn cluster_name(&self) -> Result<String> {
        let state: ClusterState =
            look_up(&self.client, self.args.at.as_deref(), "/cluster").await?;
        state.cluster.context("the node belongs to no cluster yet")
    }

    /// Applies `--keep` to the backups before `newest`.
    async fn remove_old(&self, newest: &Header, earlier: Vec<ListedBackup>) -> Result<()> {
        let args = self.args;
        let name = &newest.database;
        let Some(keep) = args.keep else { return Ok(()) };

        // A member that is behind may also still have a database that was replaced since.
        let is_later = |other: &Header| {
            let is_successor =
                other.cluster == newest.cluster && other.database_id > newest.database_id;
            other.is_ahead_of(newest) || (args.at.is_some() && is_successor)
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
        let left = retention.apply(newest, earlier).await?;
        if left > 0 {
            eprintln!(
                "warning: {left} backups of {name} stay, because they may be another cluster's: \
                 see `quire backup list --clusters`, and --any-cluster"
            );
        }
        Ok(())
    }
}

pub(super) fn describe(header: &Header, file_bytes: u64) -> String {
    let Header { database, version, digest, taken, .. } = header;
    let (plain, compressed) = (ByteSize(header.bytes()), ByteSize(file_bytes));
    format!(
        "{database} at version {version} of {taken}, digest {digest:032x}, {plain} in {compressed}"
    )
}
