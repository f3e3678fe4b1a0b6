//! How a session gets the right to write: first room in the *run-ahead window*, which limits the
//! pending versions, then the write slot.
//!
//! *Invariant*: a session with the permission `Read` never gets the slot.

use std::pin::pin;
use std::time::Duration;

use futures::future::poll_immediate;
use rusqlite::ffi;

use crate::sqlite::{Cancel, SqlError};
use quire_base::phrases::NOT_AUTHORIZED;
use quire_base::sql::Verb;
use quire_base::{Permission, limits};

use super::super::Failure;
use super::super::write::SlotGuard;
use super::Session;
use super::exit::AnswerMode;
use super::route::begins_writing;
use super::work::Work;

impl Session {
    /// Gives the session its own connection. If the statement will write, also waits for room in
    /// the run-ahead window and for the write slot. Returns true if the statement will write.
    pub(super) async fn prepare_own<S>(&mut self, work: &Work<S>) -> Result<bool, Failure> {
        let only_reads = self.permission == Permission::Read;
        let is_immediate = work.verb == Verb::Begin && begins_writing(work.statement());
        if only_reads && is_immediate {
            let why = format!("{NOT_AUTHORIZED}a transaction that writes needs the role write");
            return Err(SqlError::new(ffi::SQLITE_AUTH, &why).into());
        }

        let opens = matches!(work.verb, Verb::Begin | Verb::Savepoint) && !self.in_transaction();
        // The node's own sessions have no number. They never wait for the drain before a stop,
        // which may need them. Nor does a script that has committed a part, because its client
        // could not repeat it.
        let may_wait = self.number != 0 && !self.dependencies.has_published();
        if opens && self.drain_guard.is_none() && may_wait {
            self.drain_guard = Some(self.member.enter_transaction().await);
        }
        // BEGIN reveals no data, and so needs no check of the read level. But a client repeats a
        // failed BEGIN on the next leader, whereas a failed first statement costs it the
        // transaction.
        if opens && self.member.core().is_quorum_late() {
            self.dependencies.check_level(&self.member, self.level).await?;
        }

        let falls_back = opens && self.contention.open(work.statement());
        if self.own.is_none() && is_immediate {
            // This takes a connection too, but only after the wait.
            self.take_slot(&work.cancel).await?;
            return Ok(true);
        }
        self.ensure_own()?;

        // `will_write` prepares the statement, which can change a setting or take the snapshot.
        self.before_setting(work.statement(), &work.cancel).await?;
        self.before_snapshot(work.statement()).await?;
        let writes = self.will_write(work).await?;

        // A statement that is recorded for a replay needs no slot, even if it writes.
        if self.transcribing().is_some() && Box::pin(self.continue_transcript(work, writes)).await?
        {
            return Ok(writes);
        }

        let Some(own) = &self.own else { return Err(Failure::NotLeader) };
        // If the disks are full, a transaction that was to take the slot at BEGIN starts without
        // the slot instead of failing, because it might only read.
        let wants_slot = writes || (falls_back && self.member.disk_space.check_writable().is_ok());
        let lacks_slot = wants_slot && !only_reads && own.slot.is_none();
        // SQLite refuses the writes of a transaction that reads a version below the head. So
        // waiting for the slot would be useless.
        if lacks_slot && !own.connection().link().is_behind_head() {
            self.take_slot(&work.cancel).await?;
        }
        Ok(writes)
    }

    /// Waits for room in the run-ahead window and for the write slot. A session without an own
    /// connection takes one from the pool only after that wait. By then the previous writer has
    /// returned its connection, which has an up-to-date page cache, and this session gets it.
    pub(super) async fn take_slot(&mut self, cancel: &Cancel) -> Result<(), Failure> {
        self.wait_for_window(cancel).await?;

        // A first read that is answered before COMMIT needs the read level checked. That takes a
        // round trip to a quorum, so do it before taking the slot.
        let is_first_read = self.in_transaction() && !self.holds_snapshot();
        let waits_at_commit =
            self.answers == AnswerMode::Held || self.contention.lookahead.may_commit();
        if is_first_read && !waits_at_commit {
            self.dependencies.check_level(&self.member, self.level).await?;
        }
        let slot = self.wait_for_slot(cancel).await?;

        self.ensure_own()?;
        if let Some(own) = &mut self.own {
            own.connection().link().allow_write(true);
            own.slot = Some(slot);
        }
        Ok(())
    }

    pub(super) async fn wait_for_slot(&mut self, cancel: &Cancel) -> Result<SlotGuard, Failure> {
        debug_assert!(self.permission != Permission::Read, "a reader never gets the slot");

        let clock = &self.member.env().clock;
        let metrics = self.member.metrics();
        let taking = self.database.take_slot(self.writer, self.number, self.busy_timeout, cancel);
        let mut taking = pin!(taking);
        let mut waited = Duration::ZERO;
        let slot = match poll_immediate(&mut taking).await {
            Some(slot) => slot,
            None => {
                let began = clock.monotonic();
                let slot = taking.await;
                waited = clock.monotonic().saturating_sub(began);
                *self.usage.slot_wait.get_or_insert_default() += waited;
                slot
            }
        };

        metrics.write_slot_wait_seconds.observe(waited.as_secs_f64());
        if matches!(slot, Err(Failure::Busy)) {
            metrics.busy.inc();
        }
        let slot = slot?;
        self.member.databases.check_not_supervised(self.database.name()).await?;
        Ok(slot)
    }

    /// Waits until the database may have one more pending transaction. Fails if this node does not
    /// lead, or if the disks are full.
    pub(super) async fn wait_for_window(&mut self, cancel: &Cancel) -> Result<(), Failure> {
        self.member.leading_term()?;
        self.member.disk_space.check_writable()?;

        let store = self.database.store();
        let settings = &self.member.config().limits;
        let all_bytes_max =
            settings.run_ahead_bytes.saturating_mul(limits::RUN_AHEAD_SHARES as u64);
        loop {
            let (versions, bytes) = store.run_ahead();
            let is_far_ahead = versions >= settings.run_ahead_transactions as usize
                || bytes as u64 >= settings.run_ahead_bytes
                || (versions > 0 && store.node_run_ahead_bytes() as u64 >= all_bytes_max);
            if !is_far_ahead {
                return Ok(());
            }

            let oldest = store.applied().version + 1;
            let waiting = store.wait_applied(oldest, store.epoch());
            tokio::select! {
                biased;
                _ = waiting.resolved() => {}
                () = cancel.cancelled() => return Err(Failure::Interrupted),
                () = tokio::time::sleep(self.busy_timeout) => return Err(Failure::Busy),
            }
        }
    }
}
