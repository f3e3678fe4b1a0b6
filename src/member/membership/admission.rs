//! Admission of clients to this member. A *schema gate* keeps clients out of a database until its
//! schema is migrated. While the gate is shut, the node:
//!
//! - replicates and votes;
//! - opens the gate's database only for other members, which need it for their own gates;
//! - serves all other databases, and backups of any database;
//! - if it leads, hands leadership to a voter that admits clients, if there is one.
//!
//! *Invariant*: only the schema gate makes a member refuse clients.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::Membership;
use crate::member::description::MemberDescription;
use quire_base::{DatabaseId, DatabaseName, NodeId};

const REPLACED: &str =
    "Database is not ready yet: it was replaced, and its schema is being checked";

#[derive(Default)]
pub(super) enum Admission {
    #[default]
    Open,
    /// Open while the name belongs to this database id, whose schema the gate has checked.
    OpenFor(DatabaseName, DatabaseId),
    /// With the reason.
    Shut(String),
    /// Shut, but only until the other members run this member's version of the application.
    Waiting(String),
}

impl Membership {
    /// Refuses new clients from now on, for the reason `why`. Later calls replace the reason.
    pub(crate) fn close_gate(&self, why: &str) {
        *self.admission.write() = Admission::Shut(why.to_owned());
    }

    /// Like [`Membership::close_gate`], for a gate that only waits for other members.
    pub(crate) fn close_gate_while_waiting(&self, why: &str) {
        *self.admission.write() = Admission::Waiting(why.to_owned());
    }

    pub(crate) fn waits_for_others(&self) -> bool {
        matches!(*self.admission.read(), Admission::Waiting(_))
    }

    pub(crate) fn admit_clients(&self) {
        *self.admission.write() = Admission::Open;
    }

    /// Admits clients until another database gets the name. The gate would notice too late.
    pub(crate) fn admit_clients_to(&self, name: DatabaseName, id: DatabaseId) {
        *self.admission.write() = Admission::OpenFor(name, id);
    }

    pub(crate) fn admits_clients(&self) -> bool {
        self.refusal_reason().is_none()
    }

    pub(crate) fn refusal_reason(&self) -> Option<String> {
        match &*self.admission.read() {
            Admission::Open => None,
            Admission::OpenFor(name, id) => {
                let store = self.shared.catalog.by_name(name)?;
                (store.id() != *id).then(|| REPLACED.to_owned())
            }
            Admission::Shut(why) | Admission::Waiting(why) => Some(why.clone()),
        }
    }

    /// A leader with a closed gate hands over only to a voter. So a member with an open gate but no
    /// vote checks the leader's gate: if that stays closed, nobody serves the clients.
    pub(super) async fn check_leaders_gate(&self) {
        let shared = &self.shared;
        let may_be_alone = shared.config.schema.has_gate()
            && self.admits_clients()
            && !shared.voters().contains(&shared.id);
        let leader = self.leader.leadership().leader.filter(|_| may_be_alone);
        let said = match leader {
            Some((id, _)) => shared.describe(id).await.1,
            None => None,
        };
        let is_closed = said.is_some_and(|said| said.leads && !said.admits_clients);
        let checks = &self.closed_leader_checks;
        let count = if is_closed { checks.load(Ordering::Relaxed).saturating_add(1) } else { 0 };
        checks.store(count, Ordering::Relaxed);
    }

    /// Returns why no client is served, although this member's gate is open.
    pub(crate) fn why_leader_blocks_clients(&self) -> Option<String> {
        // A leader that hands over to a voter with an open gate has done so by the second check.
        let is_closed = self.closed_leader_checks.load(Ordering::Relaxed) > 1;
        let id = self.shared.id;
        (is_closed && !self.shared.voters().contains(&id)).then(|| {
            format!(
                "the leader's schema gate is closed, and this member has no vote with which it \
                 could lead: finish the upgrade, or run `quire cluster assign {id} voter`"
            )
        })
    }

    /// If this node admits no clients, hands leadership to a voter that does admit them. Returns
    /// true if the handover succeeded.
    pub(super) async fn hand_over_to_serving_voter(&self) -> bool {
        if self.admits_clients() {
            return false;
        }
        let candidates = self.shared.core.successors();
        let asked = candidates.iter().map(|id| self.shared.describe(*id));
        let answers = futures::future::join_all(asked).await;
        let serves = |(id, answer): (_, Option<MemberDescription>)| {
            answer.filter(|said| said.may_lead && said.admits_clients).map(|_| id)
        };
        let serving: Vec<NodeId> = answers.into_iter().filter_map(serves).collect();
        let Ok(to) = self.leader.find_successor(&serving, Duration::ZERO).await else {
            return false;
        };
        let node = self.shared.id;
        let handed = self.leader.transfer_to(to).await;
        match &handed {
            Ok(()) => tracing::info!(node, to, "handed leadership to a node that accepts clients"),
            // The caller tries again at its next check.
            Err(failure) => {
                tracing::debug!(node, to, %failure, "the handover of leadership failed")
            }
        }
        handed.is_ok()
    }
}
