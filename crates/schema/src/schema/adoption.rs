//! Starts using the gate on an existing database, which another tool may have migrated.
//!
//! *Invariant*: missing updates are checked by the same rules as the files of `quire migrate`.

use super::files::IGNORE_HISTORY;
use super::{Module, OWN_MODULE, Schema, Update, bookkeeping};
use crate::database::Tx;
use crate::database::query::rows;
use crate::error::Error;
use crate::migrate::baseline::PlannedRun;
use crate::migrate::order::Journal;
use crate::migrate::takeover::{Advice, OrderedFiles, Takeover};
use crate::migrate::untracked::{self, UntrackedFile};
use crate::migrate::versions::VersionIndex;
use quire_client::params;

/// Name of the module of `quire-events`, which no other tool has applied.
const EVENTS_MODULE: &str = "events";

/// Says to which modules the [baseline](Module::with_baseline) applies.
#[derive(Clone, Copy)]
pub(super) enum BaselineScope<'a> {
    /// The database is empty, and gets all updates.
    Unused,
    /// It applies to each module without a recorded update.
    AtFirst,
    /// It also applies to this module: the database already contains its next updates.
    AlsoLater(&'a str),
}

impl BaselineScope<'_> {
    /// Returns how many updates of `module` do not run, if `applied` of them are recorded.
    pub(super) fn of(self, module: &Module, applied: u64) -> u64 {
        match self {
            BaselineScope::AlsoLater(name) if name == module.name() => module.baseline,
            BaselineScope::AtFirst | BaselineScope::AlsoLater(_) if applied == 0 => module.baseline,
            _ => 0,
        }
    }
}

impl Schema {
    /// Compares the missing updates with the histories of other tools, in a database that has
    /// tables and the version `initial`. Fails if an update could run twice, or never.
    pub(super) async fn adopt(
        &self,
        tx: &mut dyn Tx,
        initial: u64,
    ) -> Result<BaselineScope<'_>, Error> {
        let Some(module) = self.adopting_module() else { return Ok(BaselineScope::AtFirst) };
        let versions =
            bookkeeping::ModuleVersions::read(tx, &self.modules, initial, initial == 0).await?;
        let applied = versions.of(module.name());
        if applied == module.len() {
            return Ok(BaselineScope::AtFirst);
        }

        let updates = module.updates();
        let files = OrderedFiles {
            versions: VersionIndex::of(updates.iter().map(Update::name).collect()),
            texts: updates.iter().map(Update::text).collect(),
            journal: &Journal::default(),
        };
        let first_run = "SELECT CAST(min(updated_at) AS INTEGER) FROM quire_schema";
        let since: Option<i64> = rows(tx, first_run, params![]).await?.pop().flatten();
        let takeover = Takeover::read(tx, &files, "", since.filter(|_| applied > 0)).await?;
        if !takeover.has_content() {
            return Ok(BaselineScope::Unused);
        }
        let ignores_history = self.modules.iter().any(|module| module.ignores_history);
        takeover.inherited.write(tx, ignores_history).await?;
        if ignores_history {
            return Ok(BaselineScope::AlsoLater(module.name()));
        }

        // Once the gate has recorded an update, a raised baseline needs another tool's history.
        let pending: Vec<usize> = (position(applied)..updates.len()).collect();
        let covered = position(applied)..position(module.baseline);
        let is_first_run = applied == 0;
        let baseline = covered.max();

        let advice = Advice {
            baseline: &|index: usize| format!("--schema-baseline {}", index + 1),
            ignore_history: &format!("put an empty file named {IGNORE_HISTORY} beside the updates"),
        };
        let as_written = pending.iter().copied().filter(|at| updates[*at].is_as_written).collect();
        let start = PlannedRun { pending, is_first_run, baseline, as_written };
        if let Some(warning) = takeover.check_run(&files, &start, &advice)? {
            tracing::warn!(module = module.name(), "{warning}");
        }
        if initial == 0 && baseline.is_none() && !takeover.has_history() {
            let files: Vec<UntrackedFile<'_>> = updates.iter().filter_map(untracked).collect();
            untracked::check(tx, &files, "--schema-baseline").await?;
        }
        Ok(BaselineScope::AlsoLater(module.name()))
    }

    /// Returns the module that another tool may have applied: that with a baseline, or the first.
    fn adopting_module(&self) -> Option<&Module> {
        let is_applications = |module: &&Module| {
            ![OWN_MODULE, EVENTS_MODULE].contains(&module.name())
                && module.updates().iter().any(|update| update.text().is_some())
        };
        let with_baseline = self.modules.iter().find(|module| module.baseline > 0);
        with_baseline.or_else(|| self.modules.iter().find(is_applications))
    }
}

/// Returns the position of the update that follows the first `count`.
fn position(count: u64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

fn untracked(update: &Update) -> Option<UntrackedFile<'_>> {
    let (name, is_as_written) = (update.name(), update.is_as_written);
    Some(UntrackedFile { name, sql: update.up_section()?, is_as_written })
}
