//! A token or a role stays with its name. So a restore that gives the name to another database lets
//! it reach other rows, which may be another customer's.
//!
//! *Invariant*: that does not happen without a word, unless `--keep-tokens` is given.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use serde::Deserialize as _;

use super::RestoreArgs;
use crate::api::answers::Users;
use crate::backup::history::settings::Archived;
use crate::backup::identity::Identity;
use crate::data::database::look_up;
use crate::data::sets::some_of;
use crate::data::upload::UNCHANGED;
use crate::process::note;
use quire_backup::history::{Choice, Line, Origin};
use quire_backup::{BackupReader, Place};
use quire_base::{DatabaseId, DatabaseName};
use quire_client::wire::code;
use quire_client::{Client, DriverError};

/// What a restore brings back under one name.
pub(super) enum Saved<'a> {
    Backup(&'a Place),
    /// A line of an archive, and the version.
    Archive(&'a Line, u64),
}

impl Saved<'_> {
    /// True when the running cluster's database with this id and digest is the saved one, or has
    /// the same content. A backup of 0.15 has no id.
    async fn is(
        &self,
        args: &RestoreArgs,
        own: &Identity,
        id: DatabaseId,
        digest: u128,
    ) -> Result<bool> {
        Ok(match self {
            Saved::Backup(file) => {
                let keys = args.past.identity.read()?;
                // The restore itself names a file that cannot be read, and replaces nothing with it.
                let Ok(reader) = BackupReader::open_with(file, &keys).await else {
                    return Ok(true);
                };
                let header = reader.header();
                let is_own = header.cluster.as_deref().is_some_and(|it| own.continues(it));
                (is_own && header.database_id == Some(id)) || header.digest == digest
            }
            Saved::Archive(line, version) => {
                let has_content = *version == line.last_version() && line.ends_with(digest);
                (own.continues(line.cluster()) && line.id() == id) || has_content
            }
        })
    }
}

/// The names with tokens or roles that a restore may give to another database.
#[derive(Default)]
struct Granted {
    /// No database has them now.
    free: Vec<String>,
    /// Their databases are not the saved ones.
    others: Vec<String>,
}

/// For a set, fails if `--replace` would replace a database that has tokens or roles, and is not the
/// saved one. Any other restore warns, because scripts of 0.15 expect success.
pub(super) async fn check<'a>(
    args: &RestoreArgs,
    client: &Client,
    targets: impl IntoIterator<Item = (&'a DatabaseName, Saved<'a>)>,
) -> Result<()> {
    if args.keep_tokens {
        return Ok(());
    }
    let Granted { free, others } = match find_granted(args, client, targets).await {
        Err(_) if !(args.which.is_set() && args.replace) => return Ok(()),
        found => found?,
    };
    if !free.is_empty() {
        note(format_args!(
            "note: tokens or roles exist for {}, and will reach the restored rows. If those are \
             another customer's, revoke them",
            some_of(&free)
        ));
    }
    if others.is_empty() {
        return Ok(());
    }

    let danger = format!(
        "these databases may not be the saved ones of their names, as after a rename, a drop or an \
         earlier restore: {}. Their tokens and roles would reach the restored rows",
        some_of(&others)
    );
    ensure!(!args.which.is_set(), "{danger}. Revoke those, or give --keep-tokens{UNCHANGED}");
    note(format_args!("warning: {danger}. If those are another customer's, revoke them"));
    Ok(())
}

async fn find_granted<'a>(
    args: &RestoreArgs,
    client: &Client,
    targets: impl IntoIterator<Item = (&'a DatabaseName, Saved<'a>)>,
) -> Result<Granted> {
    let mut granted = BTreeSet::new();
    for user in Users::deserialize(look_up(client, None, "/users").await?)?.users {
        granted.extend(user.roles.into_keys());
        granted.extend(user.tokens.into_iter().filter_map(|token| token.database));
    }
    // A leader of 0.15 does not tell. Then only the content shows the saved database.
    let own = Identity::read(&args.cluster.api()).await.unwrap_or_default();

    let mut found = Granted::default();
    for (name, saved) in targets.into_iter().filter(|(name, _)| granted.contains(name.as_str())) {
        let present = match client.digest(name.as_str(), false).await {
            Err(DriverError::Sqlite { code: code::DUMP_NOTFOUND, .. }) => {
                found.free.push(name.to_string());
                continue;
            }
            digest => digest?,
        };
        if args.replace && !saved.is(args, &own, present.database, present.value()).await? {
            found.others.push(name.to_string());
        }
    }
    Ok(found)
}

/// Returns the names whose archived tokens and roles may be those of another database than the one
/// in `targets`. The operator may have chosen a dropped database, or the archive of the users may
/// end before or after a rename. The rows of the archives tell which names that archive knows.
pub(super) fn names_in_doubt(
    archived: &Archived,
    targets: &[(DatabaseName, &Choice<'_>)],
    is_latest: bool,
) -> BTreeSet<String> {
    let mut ids_by_name: BTreeMap<&str, Vec<DatabaseId>> = BTreeMap::new();
    let mut names_by_id = BTreeMap::new();
    for archive in &archived.archives {
        ids_by_name.entry(&archive.database).or_default().push(archive.id);
        names_by_id.insert(archive.id, archive.database.as_str());
    }

    let mut names = BTreeSet::new();
    for (name, Choice { line, .. }) in targets {
        let known_name = names_by_id.get(&line.id()).copied();
        let is_in_doubt = match known_name {
            Some(known) => known != name.as_str() || (is_latest && line.is_dropped()),
            // An import keeps the tokens of the database that it replaces.
            None => line.origin() != Some(Origin::Imported),
        };
        let mut namesakes = ids_by_name.get(name.as_str()).into_iter().flatten();
        if is_in_doubt && namesakes.any(|id| *id != line.id()) {
            names.insert(name.to_string());
        }
        names.extend(known_name.filter(|it| *it != name.as_str()).map(str::to_owned));
    }
    names
}
