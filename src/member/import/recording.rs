//! Keeps the recording of changes on when an import replaces a database.
//!
//! *Invariant*: the import has the recording before it gets its name. So no write is unrecorded.

use std::sync::Arc;

use crate::sqlite::{AllRows, BatchStatement, CHANGES_TABLES, Cancel};
use quire_base::memory::Account;
use quire_base::{DatabaseId, Permission};

use super::super::database::Database;
use super::super::{Failure, Member, Session};

pub(super) struct Recording {
    pub number: i64,
    /// Limits of the kept changes.
    seconds: i64,
    bytes: i64,
}

impl Member {
    /// Returns the number of the recording that [`Member::continue_recording`] gives to the import
    /// `id`. A leader that finds this number knows that the import has passed its checks.
    pub(super) fn recording_number(&self, id: DatabaseId) -> i64 {
        let parts = [self.network.cluster(), id].map(u64::to_le_bytes);
        let digest = ring::digest::digest(&ring::digest::SHA256, parts.as_flattened());
        digest.as_ref().first_chunk().map_or(0, |bytes| i64::from_le_bytes(*bytes))
    }

    /// Reads the recording of a database. A broken database has none, so that it can be replaced.
    pub(super) async fn read_recording(
        &self,
        database: &Database,
        account: &Arc<Account>,
    ) -> Result<Option<Recording>, Failure> {
        let reader = database.reader(account, Permission::Admin);
        let read = move || reader?.connection.read_recording();
        let read = self.env.executor.blocking(read).await.ok_or(Failure::NotLeader)?;
        let row = read.unwrap_or_else(|error| {
            tracing::warn!(
                database = %database.name(), %error,
                "cannot tell if the database records changes: check that after the import"
            );
            None
        });
        Ok(row.map(|[number, seconds, bytes]| Recording { number, seconds, bytes }))
    }

    /// Gives `import` the limits of the recording of `replaced`, if that database has a recording.
    pub(super) async fn continue_recording(
        self: &Arc<Member>,
        replaced: &Database,
        import: &Arc<Database>,
        account: &Arc<Account>,
        cancel: &Cancel,
    ) -> Result<(), Failure> {
        let Some(Recording { seconds, bytes, .. }) = self.read_recording(replaced, account).await?
        else {
            return Ok(());
        };
        let own = self.read_recording(import, account).await?;
        if own.is_some_and(|own| (own.seconds, own.bytes) == (seconds, bytes)) {
            return Ok(());
        }
        let create =
            CHANGES_TABLES.map(|(name, of)| format!("CREATE TABLE IF NOT EXISTS {name}{of}"));
        let set = format!(
            "REPLACE INTO _quire_changes_kept(rowid, recording, seconds, bytes) \
             VALUES(1, {}, {seconds}, {bytes})",
            self.recording_number(import.store().id())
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
