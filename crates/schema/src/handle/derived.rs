//! Derives a registration for an instance that has none, before its first check of the gate. Also
//! removes the derived rows of dead instances.
//!
//! *Invariant*: a row that could block a migration is removed only after its instance has had the
//! time for two more heartbeats.

use std::time::Duration;

use super::Cluster;
use crate::database::transaction::run;
use crate::database::{Database, retry::Deadline};
use crate::error::{Context, Error};
use crate::gate::OwnNode;
use crate::gate::derived::{self, Claim};
use crate::nodes::{self, OFFLINE_MIN};
use crate::{Registration, Work};

/// Longest wait of `close` for the removal of the row. Otherwise the row expires.
const LEAVE_MAX: Duration = Duration::from_secs(5);

pub(super) struct DerivedIdentity {
    id: u64,
    _claim: Claim,
    registration: Option<Registration>,
}

impl Cluster {
    /// Returns the program's registration, or else the derived one.
    pub(super) fn registration(&self) -> Option<Registration> {
        let derived = || self.inner.derived.lock().as_ref()?.registration.clone();
        self.inner.parts.registration.clone().or_else(derived)
    }

    /// Sets the registration in `own`, and removes the derived rows of dead instances.
    pub(super) async fn identify(
        &self,
        own: &mut OwnNode,
        database: &dyn Database,
        deadline: &mut Deadline,
    ) -> Result<(), Error> {
        let parts = &self.inner.parts;
        own.registration = parts.registration.clone();
        // A local file gets no heartbeats.
        if parts.is_member || database.replicated().is_none() {
            return Ok(());
        }

        let claim = || {
            let claim = parts.files.claim(&own.dir);
            DerivedIdentity { id: claim.id(&own.address), _claim: claim, registration: None }
        };
        let derived_id = parts
            .registration
            .is_none()
            .then(|| self.inner.derived.lock().get_or_insert_with(claim).id);
        let (address, given) = (&own.address, own.registration.clone());
        let look = |mut tx: Work| async move {
            let registration = match derived_id {
                Some(id) => derived::registration(&mut *tx, id, address).await?,
                None => given,
            };
            let offline = derived::offline(&mut *tx, registration.as_ref().map(|it| it.id)).await?;
            Ok((registration, offline))
        };
        let (registration, offline) =
            run(database, *deadline, look).await.within("failed to begin")?;
        let id = registration.as_ref().map(|registration| registration.id);
        if let Some(derived) = self.inner.derived.lock().as_mut() {
            derived.registration.clone_from(&registration);
            own.is_derived = registration.is_some();
        }
        if own.is_derived {
            *self.inner.node.write() = id;
        }
        own.registration = registration;
        if offline.is_empty() {
            return Ok(());
        }

        // After an outage of the cluster, all heartbeats are old. Let live instances write one.
        if offline.iter().any(|row| !row.pending && row.level != own.level) {
            parts.sleeper.sleep(OFFLINE_MIN).await;
            deadline.extend(OFFLINE_MIN);
        }

        // A dead instance would block upgrades for ever. Remove those offline in both reads.
        let remove = |mut tx: Work| async move {
            let mut gone = derived::offline(&mut *tx, id).await?;
            gone.retain(|row| offline.iter().any(|before| before.id == row.id));
            for row in gone {
                nodes::remove(&mut *tx, row.id).await?;
            }
            Ok(())
        };
        run(database, *deadline, remove).await
    }

    pub(super) async fn remove_derived_row(&self, database: &dyn Database) {
        // Hold the directory's lock until the row is deleted. Otherwise this could delete the row
        // of the next instance that gets the same id.
        let derived = self.inner.derived.lock().take();
        let Some(registration) = derived.as_ref().and_then(|it| it.registration.as_ref()) else {
            return;
        };
        let deadline = Deadline::after(LEAVE_MAX.min(self.inner.parts.timeout));
        if let Err(error) = self.remove_row(database, registration, deadline).await {
            tracing::warn!(%error, "upgrades wait for this instance until it counts as offline");
        }
    }
}
