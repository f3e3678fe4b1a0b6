//! Tables of the schema engine, described in docs/format.md. They record the applied updates, their
//! digests, the version of each module, and the patch files that ran.
//!
//! A *module* is a named list of updates. Here the *version* of a module or a database is its
//! number of applied updates. A *digest* is the hash of an SQL text.
//!
//! *Invariant*: the versions in `quire_schema` have no gap. The modules' versions add up to the
//! last version in `quire_schema`.

use std::collections::BTreeMap;

use super::applied::{AppliedUpdates, MARK};
use super::digest;
use super::update::Module;
use crate::database::Tx;
use crate::database::query::{execute, has_table, rows};
use crate::error::{Context, Error};
use quire_client::{params, sql};

const TABLES: [(&str, &str); 4] = [
    (
        "quire_schema",
        "CREATE TABLE quire_schema(\
         id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL, \
         version INTEGER NOT NULL, \
         updated_at DATETIME NOT NULL, \
         UNIQUE(version))",
    ),
    (
        "quire_schema_modules",
        "CREATE TABLE quire_schema_modules(\
         module TEXT PRIMARY KEY NOT NULL, version INTEGER NOT NULL)",
    ),
    (
        "quire_schema_patches",
        "CREATE TABLE quire_schema_patches(\
         digest TEXT PRIMARY KEY NOT NULL, run_at DATETIME NOT NULL)",
    ),
    (
        "quire_schema_digests",
        "CREATE TABLE quire_schema_digests(\
         module TEXT NOT NULL, \
         version INTEGER NOT NULL, \
         digest TEXT NOT NULL, \
         PRIMARY KEY(module, version))",
    ),
];

pub(super) async fn ensure_tables(tx: &mut dyn Tx) -> Result<(), Error> {
    for (name, sql) in TABLES {
        let there = has_table(tx, name).await.within("failed to check if schema table is there")?;
        if !there {
            execute(tx, sql, params![]).await.within("failed to create schema table")?;
        }
    }
    Ok(())
}

/// Returns the version of a database: the highest version in `quire_schema`, or 0 without rows.
pub(super) async fn current(tx: &mut dyn Tx) -> Result<u64, Error> {
    let versions: Vec<u64> =
        rows(tx, "SELECT version FROM quire_schema ORDER BY version", params![]).await?;
    let holes = versions.iter().zip(versions.iter().skip(1));
    for (from, to) in holes {
        if *to != from + 1 {
            return Err(Error::MissingUpdates { from: *from, to: *to });
        }
    }
    Ok(versions.last().copied().unwrap_or(0))
}

/// Returns the recorded version of a module.
pub(super) async fn applied(tx: &mut dyn Tx, module: &str) -> Result<u64, Error> {
    let sql = "SELECT version FROM quire_schema_modules WHERE module = ?";
    Ok(rows(tx, sql, params![module]).await?.pop().unwrap_or(0))
}

/// Records that the database has reached a version.
pub(super) async fn insert(tx: &mut dyn Tx, version: u64) -> Result<(), Error> {
    let sql = "INSERT INTO quire_schema(version, updated_at) VALUES (?, strftime('%s'))";
    let done = execute(tx, sql, params![version]).await;
    done.map(drop).within(format!("failed to insert version {version}"))
}

/// Row of `quire_schema_digests`: module, version, digest.
type DigestRow = (String, u64, String);

/// Fails when an applied update was edited. Returns the digests that are not stored yet.
///
/// Nodes of Quire 0.14 compare the exact digest, so [`digest::of_tidy`] needs a second row.
pub(super) async fn check_digests(
    tx: &mut dyn Tx,
    modules: &[Module],
) -> Result<Vec<DigestRow>, Error> {
    let sql = "SELECT module, version, digest FROM quire_schema_digests";
    let stored: Vec<DigestRow> = rows(tx, sql, params![]).await?;
    let mut missing = Vec::new();
    for module in modules {
        let (name, tidy_name) = (module.name().to_owned(), format!("{}:tidy", module.name()));
        for (version, update) in (1..).zip(module.updates()) {
            let Some(text) = update.text() else { continue };
            let find = |name: &str| {
                stored.iter().find(|row| row.1 == version && row.0 == name).map(|row| &row.2)
            };
            let exact = exact_digest(text);
            let tidy = digest::of_tidy(text);
            let has_tidy = [find(&name), find(&tidy_name)].contains(&Some(&tidy));
            match find(&name) {
                None => missing.push((name.clone(), version, exact.clone())),
                Some(applied) if *applied == exact || has_tidy => {}
                Some(_) => {
                    let update = update.name().to_owned();
                    return Err(Error::UpdateEdited { module: name, update });
                }
            }
            // Normalizing line ends changes the effect if a CR hides SQL in a comment.
            if !has_tidy && tidy != exact && sql::check_script(text).is_ok() {
                missing.push((tidy_name.clone(), version, tidy));
            }
        }
    }
    Ok(missing)
}

fn exact_digest(text: &str) -> String {
    digest::of(text.trim_end().replace("\r\n", "\n").as_bytes())
}

/// Returns the compatibility marks for the updates that a database with `applied` lacks. An update
/// in Rust has an empty digest.
pub(super) fn new_marks(applied: &AppliedUpdates, modules: &[Module]) -> Vec<DigestRow> {
    let mut marks = Vec::new();
    for module in modules {
        for (version, update) in applied.missing_compatible(module) {
            let digest = update.text().map(exact_digest).unwrap_or_default();
            marks.push((format!("{}{MARK}", module.name()), version, digest));
        }
    }
    marks
}

pub(super) async fn insert_digests(tx: &mut dyn Tx, digests: Vec<DigestRow>) -> Result<(), Error> {
    for (module, version, digest) in digests {
        let sql = "REPLACE INTO quire_schema_digests VALUES (?, ?, ?)";
        execute(tx, sql, params![module, version, digest]).await?;
    }
    Ok(())
}

pub(super) struct ModuleVersions {
    versions: BTreeMap<String, u64>,
    /// Versions as they were read from `quire_schema_modules`.
    stored: BTreeMap<String, u64>,
}

impl ModuleVersions {
    /// Reads the version of each module. `current` is the version of the database. `fresh` is true
    /// if the database had version 0 before this transaction.
    ///
    /// If `quire_schema_modules` is empty, the `current` updates are divided among the modules:
    ///
    /// - With `fresh`, any updates come from the flattened schema, which has just run. The modules
    ///   get these updates in order. No module gets more than [`Module::len`].
    /// - Without `fresh`, the first module gets all updates.
    pub(super) async fn read(
        tx: &mut dyn Tx,
        modules: &[Module],
        current: u64,
        fresh: bool,
    ) -> Result<ModuleVersions, Error> {
        let mut applied = AppliedUpdates::read(tx).await?;
        let stored = applied.counts.clone();
        if stored.is_empty() {
            let mut left = current;
            for module in modules {
                let part = if fresh { left.min(module.len()) } else { left };
                applied.counts.insert(module.name().to_owned(), part);
                left -= part;
            }
        }
        let build = modules.iter().map(|module| (module.name().to_owned(), module.len())).collect();
        if let Some(module) = applied.first_incompatible_module(&build) {
            return Err(Error::ModuleMoreRecent {
                module: module.to_owned(),
                current: applied.count(module),
                expected: build.get(module).copied().unwrap_or(0),
            });
        }
        let versions = applied.counts;
        let sum: u64 = versions.values().sum();
        if sum != current {
            return Err(Error::other(format!(
                "the tables quire_schema ({current} updates) and quire_schema_modules ({sum}) do not agree: \
                 another program wrote to one of them"
            )));
        }
        Ok(ModuleVersions { versions, stored })
    }

    pub(super) fn of(&self, module: &str) -> u64 {
        self.versions.get(module).copied().unwrap_or(0)
    }

    pub(super) fn set(&mut self, module: &str, version: u64) {
        self.versions.insert(module.to_owned(), version);
    }

    /// Writes the changed versions into `quire_schema_modules`.
    pub(super) async fn write(&self, tx: &mut dyn Tx) -> Result<(), Error> {
        let sql = "INSERT INTO quire_schema_modules(module, version) VALUES (?, ?) \
                   ON CONFLICT(module) DO UPDATE SET version = excluded.version";
        for (module, version) in &self.versions {
            if self.stored.get(module) != Some(version) {
                execute(tx, sql, params![module, version]).await?;
            }
        }
        Ok(())
    }
}
