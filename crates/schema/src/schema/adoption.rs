//! The gate's first start on a database that another tool has migrated.
//!
//! *Invariant*: no update runs on such a database until the operator says what it contains.

use super::files::IGNORE_HISTORY;
use super::{Module, OWN_MODULE, Schema, Update};
use crate::database::Tx;
use crate::error::Error;
use crate::migrate::order::Journal;
use crate::migrate::takeover::{Advice, Files, Takeover};
use crate::migrate::versions::Versions;

/// Name of the module of `quire-events`, which no other tool has applied.
const EVENTS_MODULE: &str = "events";

impl Schema {
    /// Fails if the updates could repeat what another tool has done.
    pub(super) async fn check_other_tools(&self, tx: &mut dyn Tx) -> Result<(), Error> {
        let is_applications = |module: &&Module| {
            ![OWN_MODULE, EVENTS_MODULE].contains(&module.name())
                && module.updates().iter().any(|update| update.text().is_some())
        };
        let Some(module) = self.modules.iter().find(is_applications) else { return Ok(()) };

        // A baseline is not compared with the history: one update may stand for many old files.
        if self.modules.iter().any(|module| module.baseline > 0 || module.ignores_history) {
            return Ok(());
        }

        let updates = module.updates();
        let files = Files {
            versions: Versions::of(updates.iter().map(Update::name).collect()),
            texts: updates.iter().map(Update::text).collect(),
            journal: &Journal::default(),
        };
        let takeover = Takeover::read(tx, &files, "").await?;
        if !takeover.has_history() {
            return Ok(());
        }

        let baseline = |place: usize| format!("--schema-baseline {}", place + 1);
        let run_all = format!(
            "--schema-baseline counts the updates that the database contains; to run all updates, \
             put an empty file named {IGNORE_HISTORY} beside them"
        );
        let advice = Advice { baseline: &baseline, run_all: &run_all };
        Err(Error::other(takeover.explain(&files, 0, &advice)))
    }
}
