//! What must hold after each step of a deployment, whichever builds the nodes have:
//!
//! - No node exits, and a running majority has a leader.
//! - No gate is open on a schema that its build cannot use.
//! - Each update runs once, and nothing of a failed update stays.
//!
//! *Invariant*: the oracle uses neither the gate's code nor its tables.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quire::internal::member::Member;
use quire_base::DatabaseName;

use super::DATABASE;
use super::builds::{Update, names};
use super::fleet::Installation;
use crate::sim::invariants::gate::query_applied;

/// Longest time for which a running majority may lack a leader. It allows for several elections.
const LEADERLESS_MAX: Duration = Duration::from_secs(15);

#[derive(Default)]
pub struct Oracle {
    /// All updates that were ever released. The index is the id.
    pub released: Vec<Update>,
    /// The updates of the replica that is furthest ahead.
    applied: Vec<Update>,
    /// The updates in each state of the database, by its digest. This saves a query at each step.
    known: BTreeMap<u128, Vec<Update>>,
    /// Last time at which the cluster had a leader, or too few nodes to elect one.
    led_at: Duration,
}

impl Oracle {
    pub fn applied(&self) -> &[Update] {
        &self.applied
    }

    pub fn check(&mut self, installations: &[Installation], now: Duration) -> Result<()> {
        self.check_quorum(installations, now)?;

        for Installation { machine, build } in installations {
            let Some(member) = machine.member() else { continue };
            let here = self.updates_of(&member)?;
            // A node reads its own replica, and forwards requests to the leader's.
            for applied in [&here, &self.applied] {
                ensure!(
                    !member.admits_clients() || build.can_use(applied),
                    "a gate is open on a schema that its build cannot use: node {} has the build \
                     {build}, and the database has {}",
                    member.id(),
                    names(applied)
                );
            }
        }
        Ok(())
    }

    fn check_quorum(&mut self, installations: &[Installation], now: Duration) -> Result<()> {
        for Installation { machine, .. } in installations {
            if let Some(why) = machine.ended() {
                bail!("node {} has exited: {why}", machine.node());
            }
        }

        let running: Vec<_> =
            installations.iter().filter_map(|installation| installation.machine.member()).collect();
        let has_majority = running.len() * 2 > installations.len();
        if !has_majority || running.iter().any(|member| member.leading_term().is_ok()) {
            self.led_at = now;
        }
        ensure!(now < self.led_at + LEADERLESS_MAX, "a majority runs, but has no leader");
        Ok(())
    }

    /// Returns the updates that have run on this member's replica.
    fn updates_of(&mut self, member: &Member) -> Result<Vec<Update>> {
        let Some(store) = member.catalog().by_name(&DatabaseName::new(DATABASE)?) else {
            return Ok(Vec::new());
        };
        let digest = store.applied().digest;
        if let Some(updates) = self.known.get(&digest) {
            return Ok(updates.clone());
        }

        let mut updates = Vec::new();
        for id in read_runs(member).map_err(anyhow::Error::msg)? {
            let update = *self.released.get(id as usize).context("an unknown update has run")?;
            ensure!(!update.fails, "a part of the failed update {id} is stored");
            ensure!(!updates.contains(&update), "update {id} has run twice");
            updates.push(update);
        }

        if updates.starts_with(&self.applied) {
            self.applied.clone_from(&updates);
        }
        ensure!(self.applied.starts_with(&updates), "a replica has {}", names(&updates));
        self.known.insert(digest, updates.clone());
        Ok(updates)
    }
}

fn read_runs(member: &Member) -> Result<Vec<u64>, String> {
    if query_applied(member, "SELECT 1 FROM sqlite_schema WHERE name = 'runs'")?.is_empty() {
        return Ok(Vec::new());
    }
    query_applied(member, "SELECT id FROM runs ORDER BY rowid")
}
