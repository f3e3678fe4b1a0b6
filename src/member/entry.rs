//! Admission of clients to this member. A node with a schema gate admits no clients before the gate
//! is open. While its gate is shut, the node:
//!
//! - replicates and votes;
//! - opens databases only for other members, which need the databases for their own gates;
//! - if it leads, hands leadership to a voter that admits clients, if there is one.
//!
//! *Invariant*: only the node's schema gate shuts a member. Clients that are connected stay.

use std::sync::Arc;

use super::Member;
use super::membership::Description;
use super::state::Entry;

impl Member {
    /// Refuses new clients from now on, for the reason `why`. Later calls replace the reason.
    pub fn shut(&self, why: &str) {
        self.entry.send_replace(Entry::Shut(why.to_owned()));
    }

    pub fn admit_clients(&self) {
        self.entry.send_replace(Entry::Open);
    }

    pub fn admits_clients(&self) -> bool {
        matches!(*self.entry.borrow(), Entry::Open)
    }

    pub fn refusal_reason(&self) -> Option<String> {
        match &*self.entry.borrow() {
            Entry::Shut(why) => Some(why.clone()),
            Entry::Open => None,
        }
    }

    /// If this node admits no clients, hands leadership to a voter that does admit them. Returns
    /// true if the handover succeeded.
    pub(super) async fn hand_over_to_serving_voter(self: &Arc<Member>) -> bool {
        if self.admits_clients() {
            return false;
        }
        let candidates = self.core.successors();
        let asked = candidates.iter().map(|id| self.ask_fitness(*id));
        let answers = futures::future::join_all(asked).await;
        let serves = |(id, answer): (_, Option<Description>)| {
            answer.filter(|said| said.may_lead && said.lets_in).map(|_| id)
        };
        let Some(to) = answers.into_iter().find_map(serves) else { return false };
        match self.transfer_to(to).await {
            Ok(()) => {
                tracing::info!(
                    node = self.id,
                    to,
                    "handed leadership to a node that accepts clients"
                );
                true
            }
            Err(failure) => {
                // The caller tries again at its next check.
                tracing::debug!(node = self.id, to, %failure, "the handover of leadership failed");
                false
            }
        }
    }
}
