//! Keeps change data capture (the *recording*) on when an import replaces a database.
//!
//! *Invariant*: the import has the recording before it gets its name. So no write is unrecorded.

use std::sync::Arc;

use super::events::restores;
use super::gate_commits;
use crate::member::databases::database::Database;
use crate::member::databases::import::ChangeRecording;
use crate::member::{Failure, ImportTarget, Member, ReplacePolicy, Session};
use crate::sqlite::{AllRows, BatchStatement, CHANGES_TABLES, Cancel};
use quire_base::memory::Account;
use quire_base::{DatabaseId, Permission};

impl Member {
    /// Checks a complete import and gives it its name. `digest` is the digest that the client
    /// expects, if it knows one. The client may repeat the call.
    ///
    /// If the replaced database records its changes, so does the new one. Also records where the
    /// readers of its event logs continue.
    pub(crate) async fn finish_import(
        self: &Arc<Member>,
        id: DatabaseId,
        target: &ImportTarget,
        digest: Option<u128>,
        account: &Arc<Account>,
        cancel: &Cancel,
    ) -> Result<(), Failure> {
        let finished = async {
            let (import, slot) =
                self.databases.check_import(id, target, digest, account, cancel).await?;
            let replaced = self.find_database(&target.name);
            let _slot = match replaced.filter(|_| target.replace == ReplacePolicy::Any) {
                None => slot,
                Some(replaced) => {
                    // The session that writes the recording needs the slot.
                    drop(slot);
                    self.continue_capture(&replaced, &import, account, cancel).await?;
                    self.databases.lock_import(id, cancel).await?.1
                }
            };
            if self.config().schema.guards(target.name.as_str()) {
                gate_commits::record_import(self, import.store()).await?;
            }

            let logs = restores::record_heads(self, &import).await;
            let _replaced_slot = match target.replace {
                ReplacePolicy::Any => restores::record_trails(self, &target.name, &logs).await,
                ReplacePolicy::None | ReplacePolicy::Unwritten => None,
            };
            self.name_import(id, target, cancel).await
        };
        finished.await.or_else(|failure| self.databases.unless_finished(id, target, failure))
    }

    /// Gives `import` the retention of the recording of `replaced`, if that database has one.
    pub(super) async fn continue_capture(
        self: &Arc<Member>,
        replaced: &Database,
        import: &Arc<Database>,
        account: &Arc<Account>,
        cancel: &Cancel,
    ) -> Result<(), Failure> {
        let Some(ChangeRecording { seconds, bytes, .. }) =
            self.databases.read_capture(replaced, account).await?
        else {
            return Ok(());
        };
        let own = self.databases.read_capture(import, account).await?;
        if own.is_some_and(|own| (own.seconds, own.bytes) == (seconds, bytes)) {
            return Ok(());
        }
        let create =
            CHANGES_TABLES.map(|(name, of)| format!("CREATE TABLE IF NOT EXISTS {name}{of}"));
        let set = format!(
            "REPLACE INTO _quire_changes_kept(rowid, recording, seconds, bytes) \
             VALUES(1, {}, {seconds}, {bytes})",
            self.databases.capture_id(import.store().id())
        );
        let statement =
            |sql| BatchStatement { sql, params: Vec::new(), changes: None, may_return: false };
        let statements = create.into_iter().chain([set]).map(statement).collect();
        let mut session = Session::new(self.clone(), import.clone());
        session.set_permission(Permission::Node);
        match session.batch(statements, cancel, AllRows::default()).await {
            Ok(_) => Ok(()),
            Err(Failure::Sql(error)) => Err(Failure::Refused(format!(
                "{0} records its changes, and the recording cannot continue in this file \
                 ({error}): run `quire changes off {0}` first",
                replaced.name()
            ))),
            // The client repeats the call at the next leader, which sees what was committed.
            Err(Failure::LeadershipLost) => Err(Failure::NotLeader),
            Err(failure) => Err(failure),
        }
    }
}
