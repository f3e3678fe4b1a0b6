//! The request Watch, which waits until a database changes.
//!
//! *Invariant*: the node remembers nothing between two requests. The client names the version that
//! it knows, so no change can fall between them.

use super::{DqliteConnection, Refusal};
use crate::sqlite::Cancel;
use quire_base::limits;
use quire_client::wire::{DatabaseVersion, Response};

impl DqliteConnection {
    /// Returns the applied version as soon as it differs from `seen`, or after a time limit.
    pub(super) async fn watch(
        &mut self,
        id: u64,
        seen: DatabaseVersion,
        cancel: &Cancel,
    ) -> Result<Response, Refusal> {
        self.check_open(id)?;
        self.record.begin("(a watch)");
        let database = self.opened(None)?.session.watched()?;
        let version = || {
            let store = database.store();
            DatabaseVersion { database: store.id(), version: store.applied().version }
        };
        let next = database.next_version();
        if version() == seen {
            tokio::select! {
                biased;
                () = next => {}
                () = cancel.cancelled() => {}
                () = tokio::time::sleep(limits::WATCH_WAIT_MAX) => {}
            }
            // After a loss of leadership, the client must watch the next leader.
            self.check_open(id)?;
        }
        Ok(Response::WatchOk(version()))
    }
}
