//! The leader keeps the *table of nodes*: it writes the heartbeats of all members, corrects their
//! addresses, and deletes the rows of removed ones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{NodeGate, POLL_MAX, with_present_names};
use quire_base::{MemberInfo, NodeId, address};
use quire_client::ReadLevel;
use quire_schema::nodes::{self, BACKGROUND_UPDATE, HEARTBEAT_EVERY, NodeRow, name_of_member};
use quire_schema::{Error, Gate};

/// A member gets a heartbeat only if it answered the leader within this time.
const ANSWER_AGE_MAX: Duration = Duration::from_secs(4);

impl NodeGate {
    /// Writes heartbeats and removes the rows of removed members, while this node leads.
    pub(super) async fn run_heartbeats(&self) {
        const ROWS: &str = "SELECT id, name, address FROM quire_nodes";
        let mut every = tokio::time::interval(HEARTBEAT_EVERY);
        every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            every.tick().await;
            let has_checked = *self.cluster.gate().borrow() != Gate::Starting;
            if !has_checked || self.member.leading_term().is_err() {
                continue;
            }

            let rows = self.read_here::<(i64, String, String)>(ReadLevel::Local, ROWS).await;
            let (alive, members) = self.alive();
            let mut beating = Vec::new();
            let mut is_outdated = false;
            for (row_id, name, address) in rows.unwrap_or_default() {
                let id = row_id.cast_unsigned();
                if name == name_of_member(id) {
                    is_outdated |= members.get(&id) != Some(&address);
                    beating.extend(alive.contains(&id).then_some(row_id));
                }
            }

            if is_outdated {
                self.correct_nodes().await;
            }
            if !beating.is_empty() {
                self.write_heartbeats(&beating).await;
            }
        }
    }

    /// Writes at background priority, so that a heartbeat never aborts a client's transaction.
    async fn write_heartbeats(&self, ids: &[i64]) {
        let now = self.member.env().clock.unix().as_secs();
        let ids = ids.iter().map(i64::to_string).collect::<Vec<_>>().join(", ");
        let sql = format!(
            "{BACKGROUND_UPDATE} quire_nodes SET heartbeat = datetime({now}, 'unixepoch') \
             WHERE id IN ({ids})"
        );

        let database = self.client.database(&self.database).timeout(POLL_MAX);
        let Some(sql) = with_present_names(&database, &sql).await else { return };
        if let Err(error) = database.execute(&sql, ()).await {
            tracing::debug!(%error, "the heartbeats of the nodes were not written");
        }
    }

    /// Writes at a client's priority, because an outdated row can keep a gate closed.
    async fn correct_nodes(&self) {
        let removed = self
            .cluster
            .transaction(|mut tx| async move {
                // Reads the members inside the closure. A retry of the transaction runs the
                // closure again, possibly much later, and needs the current members.
                let (_, members) = self.alive();
                if self.member.leading_term().is_err() {
                    return Ok(Vec::new());
                }
                reconcile_rows(&mut *tx, &members).await
            })
            .await;
        for id in removed.iter().flatten() {
            tracing::info!(node = id, "the row of a removed member was deleted from quire_nodes");
        }
        if let Err(error) = removed {
            tracing::debug!(%error, "the rows of the nodes were not corrected");
        }
    }

    /// Returns the members that answered recently, and all members with their addresses.
    fn alive(&self) -> (BTreeSet<NodeId>, BTreeMap<NodeId, String>) {
        let own = self.member.id();
        let last_answers = self.member.core().answer_ages();
        let heard = |id: &NodeId| {
            let ago = last_answers.get(id).copied().flatten();
            *id == own || ago.is_some_and(|ago| ago <= ANSWER_AGE_MAX)
        };
        let members = self.member.leadership().members;
        let listed = |of: &MemberInfo| (of.id, address::for_members(&of.address).to_owned());
        let members: BTreeMap<NodeId, String> = members.iter().map(listed).collect();
        (members.keys().copied().filter(heard).collect(), members)
    }
}

/// Updates the rows of nodes that registered themselves: corrects addresses, and deletes the rows
/// of removed members. Returns the ids of the removed members.
async fn reconcile_rows(
    tx: &mut dyn quire_schema::Tx,
    members: &BTreeMap<NodeId, String>,
) -> Result<Vec<NodeId>, Error> {
    let mut rows = nodes::with_pending(tx).await?;
    // A node that registers itself is named `node-ID`. The application manages all other rows.
    rows.retain(|row| row.name == name_of_member(row.id));
    let (rows, gone): (Vec<NodeRow>, Vec<NodeRow>) =
        rows.into_iter().partition(|row| members.contains_key(&row.id));
    for row in &gone {
        nodes::remove(tx, row.id).await?;
    }
    let listed = |row: &NodeRow| members.get(&row.id).cloned().unwrap_or_default();
    let moved: Vec<&NodeRow> = rows.iter().filter(|row| row.address != listed(row)).collect();
    // Sets temporary addresses first, because two members may have swapped addresses.
    for row in &moved {
        nodes::update(tx, row.id, &row.name, &format!("moving:{}", row.id)).await?;
    }
    for row in &moved {
        nodes::update(tx, row.id, &row.name, &listed(row)).await?;
    }
    Ok(gone.into_iter().map(|row| row.id).collect())
}
