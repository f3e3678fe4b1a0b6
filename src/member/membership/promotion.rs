//! Tells a member that has caught up whether it is about to become a voter. A rolling upgrade must
//! wait for that: if the next voter lost its data meanwhile, the rest might be no majority.

use std::time::Duration;

use bytes::Bytes;

use super::Membership;
use super::roles::gets_vote;
use crate::member::shared::ANSWER_MAX;
use crate::raft::calls::CallError;
use crate::raft::messages::PeerQuestion;
use quire_base::NodeId;

/// A leader of 0.17 cannot answer the question. It promotes a caught-up member within this time.
const PROMOTION_MAX: Duration = Duration::from_secs(4);

const NONE_DUE: [u8; 1] = [0];

impl Membership {
    /// True while this member may be becoming a voter. `caught_up_for` is the time since it first
    /// caught up.
    pub(crate) async fn waits_for_promotion(&self, caught_up_for: Duration) -> bool {
        let shared = &self.shared;
        if shared.voters().contains(&shared.id) {
            // Joint consensus needs a majority of the earlier voters too.
            return shared.core.is_joint();
        }

        let Some((leader, address)) = shared.core.view().leader else { return true };
        match shared.ask(leader, &address, PeerQuestion::Promotion, ANSWER_MAX).await {
            Ok(answer) => answer[..] != NONE_DUE,
            Err(CallError::Refused(_)) => caught_up_for < PROMOTION_MAX,
            Err(_) => true,
        }
    }

    /// Answers [`PeerQuestion::Promotion`].
    pub(crate) async fn answer_promotion(&self, from: NodeId) -> Bytes {
        // Keep this order: a member becomes a voter before it leaves `owed_votes`.
        let is_due = self.owed_votes.lock().contains(&from)
            || self.is_chosen(from).await
            || self.shared.voters().contains(&from)
            || self.leader.leading_term().is_err();
        vec![u8::from(is_due)].into()
    }

    /// True if the role manager makes `id` a voter, once it sees that `id` has caught up.
    async fn is_chosen(&self, id: NodeId) -> bool {
        let roles = &self.shared.config.roles;
        let led_for = self.shared.now().saturating_sub(self.leader.leads_since());
        roles.automatic && gets_vote(id, self.shared.id, self.survey(led_for).await, roles)
    }
}
