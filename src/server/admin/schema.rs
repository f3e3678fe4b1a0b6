//! Reports on the *schema gate*, which refuses clients until the database has this build's schema:
//! its state here, and each node's schema level and heartbeat, as read from the leader.
//!
//! *Invariant*: this module only reads, and takes no write lock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::member::Member;
use quire_base::NodeId;
use quire_client::wire::{SchemaNode, SchemaStatus};
use quire_client::{Begin, Client, Text};
use quire_schema::{Cluster, Error, Gate, NodeStatus, nodes, with_present_names};

/// Time limit for reading the table of nodes.
const READ_MAX: Duration = Duration::from_secs(5);

pub(crate) struct SchemaReporter {
    pub member: Arc<Member>,
    pub cluster: Cluster,
    /// Client that reads the table of nodes from the leader. It connects as a member, so the leader
    /// serves it even while ordinary clients are refused.
    pub client: Client,
    pub database: String,
    /// Lower bound for the offline threshold, which is stored in the database. A node counts as
    /// offline when its last heartbeat is older than the threshold.
    pub offline_min: Duration,
    /// The error of each member whose schema update has failed, as far as this node knows.
    pub failures: watch::Receiver<BTreeMap<NodeId, String>>,
}

impl SchemaReporter {
    pub(crate) async fn report(&self) -> SchemaStatus {
        let gate = self.cluster.gate().borrow().clone();
        // After the gate has opened, clients are refused until this replica has the new schema.
        let refusal = self.member.refusal_reason();
        let level = self.cluster.level().unwrap_or_default();
        let (nodes, trouble) =
            match tokio::time::timeout(READ_MAX, self.nodes_at_any_leader(&gate)).await {
                Ok(Ok(nodes)) => (nodes, String::new()),
                Ok(Err(error)) => (Vec::new(), error.to_string()),
                Err(_) => (Vec::new(), "the leader did not answer in time".to_owned()),
            };
        SchemaStatus {
            node: self.member.id(),
            database: Text::from(self.database.as_str()),
            schema: level.schema,
            api_extensions: level.api_extensions,
            open: u64::from(refusal.is_none()),
            gate: Text::from(refusal.unwrap_or_else(|| gate.to_string())),
            nodes,
            trouble: Text::from(trouble),
        }
    }

    /// Tries twice: a leader whose gate closes transfers leadership, which ends our transaction.
    async fn nodes_at_any_leader(&self, gate: &Gate) -> Result<Vec<SchemaNode>, Error> {
        match self.nodes(gate).await {
            Err(error) if error.is_transient() => self.nodes(gate).await,
            read => read,
        }
    }

    async fn nodes(&self, gate: &Gate) -> Result<Vec<SchemaNode>, Error> {
        let database = self.client.database(&self.database).timeout(READ_MAX);
        let begun = database.begin_with(Begin::Deferred).await;
        let tx = begun.map_err(|error| Error::Database(error.into()))?;
        let mut tx = with_present_names(Box::new(tx)).await?;
        let threshold = nodes::offline_threshold(&mut *tx).await?.max(self.offline_min);
        let now = i64::try_from(self.member.env().clock.unix().as_secs()).unwrap_or(i64::MAX);
        let migrating =
            if let Gate::Migrating(since) = gate { Some(since.elapsed()) } else { None };
        // A migration holds the write lock, so no heartbeats can be written while it runs. Its
        // duration is added to the threshold, so that nodes do not wrongly count as offline.
        let offline_after = threshold.saturating_add(migrating.unwrap_or_default());
        let statuses = nodes::statuses(&mut *tx, now, offline_after).await?;
        let lines = statuses.into_iter().map(|(node, status)| {
            let own = migrating.filter(|_| node.id == self.member.id());
            let mut line = nodes::report(node, &own.map_or(status, NodeStatus::Migrating));
            if let Some(error) = self.failures.borrow().get(&line.id) {
                (line.status, line.message) = (nodes::FAILED.into(), error.as_str().into());
            }
            line
        });
        Ok(lines.collect())
    }
}
