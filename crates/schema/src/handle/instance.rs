//! A registered instance of an application, after it has published its schema level: its
//! heartbeats, and the checks that close its gate again.
//!
//! Its row blocks migrations that its build cannot use. But an operator may remove the row, or
//! replace the whole database. So each heartbeat and each [`Cluster::transaction`] checks both.
//!
//! *Invariant*: once the gate was open, no such transaction runs on a schema that the build cannot
//! use. Nothing here migrates.

use std::sync::{Arc, Weak};

use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::{Cluster, Inner};
use crate::database::query::{execute, rows};
use crate::database::retry::{Deadline, Retries};
use crate::database::transaction::run;
use crate::database::{Database, Replicated, Tx};
use crate::error::{DatabaseError, DatabaseErrorKind, Error};
use crate::gate::{self, OwnNode, join};
use crate::nodes::{BACKGROUND_UPDATE, HEARTBEAT_EVERY};
use crate::{Gate, Registration, Status, Work, with_present_names};
use quire_client::wire::DatabaseVersion;
use quire_client::{Begin, params};

const REMOVED: &str =
    "migrations do not wait for this instance, because it was removed: start it again";

const UNUSABLE: &str = "the database was replaced or migrated, and this build cannot use it";

/// Longest wait of a heartbeat behind other writers.
const QUEUE_MS_MAX: u64 = 500;

/// Returns a text that changes with the applied updates, and whether a node has a row.
const STATE_QUERY: &str = "SELECT \
    quote((SELECT version || ' ' || updated_at FROM quire_schema ORDER BY version DESC LIMIT 1)) \
    || quote((SELECT digest FROM quire_schema_digests ORDER BY rowid DESC LIMIT 1)), \
    (SELECT count(*) FROM quire_nodes WHERE id = ?)";

#[derive(Default)]
pub(super) struct InstanceState {
    /// What this instance has published when its gate last opened.
    opened: Option<Arc<OwnNode>>,
    /// Text of [`STATE_QUERY`] when the schema was last found usable.
    usable: Option<String>,
    heartbeats: Option<AbortHandle>,
}

impl Drop for InstanceState {
    fn drop(&mut self) {
        if let Some(heartbeats) = &self.heartbeats {
            heartbeats.abort();
        }
    }
}

impl Cluster {
    /// Removes this instance's row, so that no upgrade waits for it, and closes the database. Call
    /// it when the instance has finished its work, and will not return with the same id. Without a
    /// [`Registration`], this is [`Cluster::close`].
    ///
    /// # Errors
    ///
    /// The row could not be removed. The database is closed all the same.
    pub async fn leave(&self) -> Result<(), Error> {
        let database = self.database()?;
        // The row must protect the running transactions until they have ended.
        self.close().await;
        let Some(registration) = &self.inner.parts.registration else { return Ok(()) };
        self.remove_row(&*database, registration, self.deadline()).await
    }

    pub(super) async fn remove_row(
        &self,
        database: &dyn Database,
        registration: &Registration,
        deadline: Deadline,
    ) -> Result<(), Error> {
        self.inner.gate.send_replace(Gate::Failed("this instance has left".to_owned()));
        let remove = |mut tx: Work| async move {
            // Another instance may have taken over the id, with its own name and address.
            let Registration { id, name, address } = registration;
            let sql = "DELETE FROM quire_nodes WHERE id = ? AND (name = ? OR address = ?)";
            Ok(execute(&mut *tx, sql, params![id.cast_signed(), name, address]).await?)
        };
        let mut retries = Retries::default();
        while let Err(error) = run(database, deadline, remove).await {
            retries.wait(&*self.inner.parts.sleeper, deadline, super::retriable(error)?).await?;
        }
        Ok(())
    }

    /// Returns the registration, unless this is a Quire node, which maintains its row itself.
    fn managed_registration(&self) -> Option<Registration> {
        self.registration().filter(|_| !self.inner.parts.is_member)
    }

    /// Starts the heartbeats and checks for the row that the gate has written.
    pub(super) fn manage_row(&self, own: &Arc<OwnNode>, status: Status) {
        if self.managed_registration().is_none() {
            return;
        }
        let mut instance = self.inner.instance.lock();
        if status == Status::Ready {
            instance.opened = Some(own.clone());
        }
        if instance.heartbeats.as_ref().is_none_or(AbortHandle::is_finished) {
            let task = tokio::spawn(run_heartbeats(Arc::downgrade(&self.inner)));
            instance.heartbeats = Some(task.abort_handle());
        }
    }

    /// Fails if the gate was open, and this build can no longer use the schema.
    pub(super) async fn check_still_usable(&self, tx: &mut dyn Tx) -> Result<(), Error> {
        // On a cluster, the next heartbeat decides: a restore may have removed the row.
        let is_local = || self.database().is_ok_and(|database| database.replicated().is_none());
        if self.has_lost_row(tx).await? && is_local() {
            self.close_gate(REMOVED.to_owned());
        }
        Ok(())
    }

    /// Always false until the gate has opened. An unusable schema is an error, and closes the gate.
    async fn has_lost_row(&self, tx: &mut dyn Tx) -> Result<bool, Error> {
        let was_open = self.inner.instance.lock().opened.is_some();
        let Some(registration) = self.managed_registration().filter(|_| was_open) else {
            return Ok(false);
        };
        let has_row = self
            .check_database(tx, &registration)
            .await
            .map_err(|error| self.close_if_unusable(error))?;
        Ok(!has_row)
    }

    /// Checks the schema if it has changed. Returns whether this instance has its row.
    async fn check_database(
        &self,
        tx: &mut dyn Tx,
        registration: &Registration,
    ) -> Result<bool, Error> {
        let mut found = rows(tx, STATE_QUERY, params![registration.id.cast_signed()]).await?;
        let (schema, own_rows): (String, u64) = found.pop().unwrap_or_default();
        if self.inner.instance.lock().usable.as_ref() != Some(&schema) {
            self.schema()?.check_usable(tx).await?;
            self.inner.instance.lock().usable = Some(schema);
        }
        Ok(own_rows > 0)
    }

    fn close_if_unusable(&self, error: Error) -> Error {
        if error.is_transient() || error.is_outcome_unknown() {
            return error;
        }
        let error = error.context(UNUSABLE);
        self.close_gate(error.to_string());
        error
    }

    /// Closes the gate, unless the application is passing it again.
    fn close_gate(&self, why: String) {
        self.inner.gate.send_if_modified(|gate| {
            let is_open = *gate == Gate::Ready;
            if is_open {
                tracing::error!("the schema gate is closed: {why}");
                *gate = Gate::Failed(why);
            }
            is_open
        });
    }

    async fn beat(&self, database: &Replicated) -> Result<(), Error> {
        let Some(registration) = self.managed_registration() else { return Ok(()) };
        // With this lock, an outdated read cannot close a gate that a check has just opened.
        let passing = self.inner.passing.write().await;
        let opened = self.inner.instance.lock().opened.clone();
        let Some(database_id) = database.existing_id().await? else {
            self.close_gate("the database was dropped or renamed".to_owned());
            return Ok(());
        };

        let driver = &database.driver().timeout(HEARTBEAT_EVERY);
        let tx = driver.begin_with(Begin::Deferred).await.map_err(DatabaseError::from)?;
        let mut tx = with_present_names(Box::new(tx)).await?;
        let change = tx.gate_sql("quire_nodes SET heartbeat = CURRENT_TIMESTAMP WHERE id = ?");
        let sql = format!("{BACKGROUND_UPDATE} {change}");
        let has_lost_row = self.has_lost_row(&mut *tx).await;
        tx.rollback().await?;

        // A derived row expires if its instance is paused or partitioned.
        let lacks_row = |own: &Arc<OwnNode>| {
            own.database_id != database_id || own.is_derived && has_lost_row == Ok(true)
        };
        if let Some(own) = opened.filter(lacks_row).filter(|_| has_lost_row.is_ok()) {
            return self
                .register_again(OwnNode { database_id, ..(*own).clone() }, &registration)
                .await;
        }
        if has_lost_row == Ok(true) && database.existing_id().await? == Some(database_id) {
            self.close_gate(REMOVED.to_owned());
        }
        drop(passing);
        Ok(write_heartbeat(driver, &sql, registration.id).await?)
    }

    /// Writes this instance's row into a database that has lost it, or has replaced the old one.
    async fn register_again(&self, own: OwnNode, registration: &Registration) -> Result<(), Error> {
        let own = &Arc::new(own);
        let database = self.database()?;
        let registered = run(&*database, self.deadline(), |mut tx| async move {
            self.schema()?.check_usable(&mut *tx).await?;
            gate::register(&mut *tx, registration, own).await?;
            join::complete_own_row(&mut *tx, registration, own).await
        });
        registered.await.map_err(|error| self.close_if_unusable(error))?;

        tracing::warn!(
            "the database was replaced, or has lost this instance's row; its schema fits, so this instance goes on"
        );
        self.inner.instance.lock().opened = Some(own.clone());
        self.inner.gate.send_replace(Gate::Ready);
        Ok(())
    }
}

/// Writes heartbeats until the handle is closed or dropped. A local file gets none, because a write
/// in the background would fail the transactions that other connections have begun as reads.
async fn run_heartbeats(inner: Weak<Inner>) {
    loop {
        sleep(HEARTBEAT_EVERY).await;
        let Some(inner) = inner.upgrade() else { return };
        let cluster = Cluster { inner };
        let Ok(database) = cluster.database() else { return };
        let Some(replicated) = database.replicated() else { return };
        if let Err(error) = cluster.beat(replicated).await {
            tracing::debug!(%error, "the heartbeat of this instance was not written");
        }
    }
}

/// Writes a heartbeat. To serve a waiting write, a node before 0.17 aborts an idle transaction,
/// even for a background write. So this waits for the lock only after another writer has committed.
async fn write_heartbeat(
    driver: &quire_client::Database,
    sql: &str,
    id: u64,
) -> Result<(), DatabaseError> {
    let seen = driver.changed(DatabaseVersion::default()).await?;
    let write = |wait_ms: u64| async move {
        let mut session = driver.session();
        session.query(&format!("PRAGMA busy_timeout = {wait_ms}"), ()).await?;
        session.execute(sql, params![id.cast_signed()]).await?;
        Ok::<_, DatabaseError>(())
    };

    match write(0).await {
        Err(busy) if busy.kind == DatabaseErrorKind::Busy => {
            timeout(HEARTBEAT_EVERY, driver.changed(seen)).await.map_err(|_| busy)??;
            write(QUEUE_MS_MAX).await
        }
        written => written,
    }
}
