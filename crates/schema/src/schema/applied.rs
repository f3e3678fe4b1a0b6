//! The updates that a database has, and which builds of the program can use it.
//!
//! An author may call an update *compatible*: builds that lack it still work. The transaction that
//! applies such an update stores a *compatibility mark* beside its digest. A build *fits* a
//! database if each applied update that it lacks is marked. The digests that both have must agree
//! too, which [`bookkeeping::check_digests`] checks.
//!
//! *Invariant*: a mark is stored together with its update, or never.

use std::collections::{BTreeMap, BTreeSet};

use super::{Module, Schema, Update, bookkeeping};
use crate::database::Tx;
use crate::database::query::{has_table, rows};
use crate::error::Error;
use quire_client::params;

/// Suffix of the module's name in the row of a compatibility mark, in `quire_schema_digests`.
pub(super) const MARK: &str = ":compatible";

/// Number of updates in each module.
type UpdateCounts = BTreeMap<String, u64>;

#[derive(Clone, Debug, Default)]
pub(crate) struct AppliedUpdates {
    pub(super) counts: UpdateCounts,
    /// Module and number of each marked update.
    marks: BTreeSet<(String, u64)>,
}

impl AppliedUpdates {
    /// Reads what the database records.
    pub(crate) async fn read(tx: &mut dyn Tx) -> Result<AppliedUpdates, Error> {
        let sql = "SELECT module, version FROM quire_schema_modules";
        let counts = rows::<(String, u64)>(tx, sql, params![]).await?.into_iter().collect();

        let mut marks = BTreeSet::new();
        // Quire 0.1 stored no digests.
        if has_table(tx, "quire_schema_digests").await? {
            let sql = "SELECT module, version FROM quire_schema_digests WHERE module GLOB '*' || ?";
            for (name, number) in rows::<(String, u64)>(tx, sql, params![MARK]).await? {
                marks.extend(name.strip_suffix(MARK).map(|module| (module.to_owned(), number)));
            }
        }
        Ok(AppliedUpdates { counts, marks })
    }

    /// True when each applied update that a build lacks is marked.
    pub(crate) fn is_compatible_with(&self, build: &UpdateCounts) -> bool {
        self.first_incompatible_module(build).is_none()
    }

    /// Returns a module with an applied update that a build lacks, and that has no mark.
    pub(super) fn first_incompatible_module(&self, build: &UpdateCounts) -> Option<&str> {
        self.counts.keys().map(String::as_str).find(|module| {
            let mut lacked = count(build, module)..self.count(module);
            lacked.any(|before| !self.marks.contains(&((*module).to_owned(), before + 1)))
        })
    }

    /// True when each update of a build is applied.
    pub(crate) fn contains(&self, build: &UpdateCounts) -> bool {
        build.iter().all(|(module, updates)| *updates <= self.count(module))
    }

    /// Returns the updates that a build can use: its own, and if it fits, all applied ones.
    pub(crate) fn usable_by(&self, build: &UpdateCounts) -> UpdateCounts {
        let mut usable = build.clone();
        if self.is_compatible_with(build) {
            for (module, applied) in &self.counts {
                usable.insert(module.clone(), count(build, module).max(*applied));
            }
        }
        usable
    }

    /// Returns the state after a migration to `schema`.
    pub(crate) fn after(&self, schema: &Schema) -> AppliedUpdates {
        let mut after = self.clone();
        for module in &schema.modules {
            let name = module.name();
            for (number, _) in self.missing_compatible(module) {
                after.marks.insert((name.to_owned(), number));
            }
            after.counts.insert(name.to_owned(), self.count(name).max(module.len()));
        }
        after
    }

    /// True when each update that a migration to `schema` would apply is compatible.
    pub(crate) fn lacks_only_compatible(&self, schema: &Schema) -> bool {
        self.after(schema).is_compatible_with(&self.counts)
    }

    /// Returns the compatible updates of `module` that are not applied, with their numbers.
    pub(super) fn missing_compatible<'m>(
        &self,
        module: &'m Module,
    ) -> impl Iterator<Item = (u64, &'m Update)> {
        let applied = self.count(module.name());
        let numbered = (1..).zip(module.updates());
        numbered.filter(move |(number, update)| *number > applied && update.is_compatible())
    }

    pub(crate) fn count(&self, module: &str) -> u64 {
        count(&self.counts, module)
    }
}

fn count(counts: &UpdateCounts, module: &str) -> u64 {
    counts.get(module).copied().unwrap_or(0)
}

impl Schema {
    /// Reads the applied updates. If the database records no modules, all are the first module's.
    pub(crate) async fn applied(&self, tx: &mut dyn Tx) -> Result<AppliedUpdates, Error> {
        let mut applied = AppliedUpdates::read(tx).await?;
        if applied.counts.is_empty()
            && let Some(first) = self.modules.first()
        {
            applied.counts.insert(first.name().to_owned(), bookkeeping::current(tx).await?);
        }
        Ok(applied)
    }

    /// Fails unless this build can use the database without a migration. Changes nothing.
    pub(crate) async fn check_usable(&self, tx: &mut dyn Tx) -> Result<(), Error> {
        let applied = self.applied(tx).await?;
        let build = self.versions();
        if !applied.is_compatible_with(&build) {
            return Err(Error::NodeBehind);
        }
        if !applied.contains(&build) {
            let current = bookkeeping::current(tx).await?;
            return Err(Error::UpdateLevel { current, expected: self.len() });
        }
        bookkeeping::check_digests(tx, &self.modules).await.map(drop)
    }
}
