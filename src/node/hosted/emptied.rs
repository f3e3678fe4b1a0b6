//! Lets an emptied voter of a hosted cluster catch up.
//!
//! A voter that has lost its data takes no entries until the leader has removed its vote. Under
//! `quire serve` it asks for that. A hosted node knows no address to ask at, so the leader acts on
//! the voter's refusal.
//!
//! *Invariant*: the vote is removed by the same rules as if the voter had asked.

use std::sync::Arc;
use std::time::Duration;

use crate::member::Member;
use crate::member::membership::{JoinAnswer, Past};

const LOOK: Duration = Duration::from_millis(500);

pub(crate) async fn readmit(member: Arc<Member>) {
    loop {
        tokio::time::sleep(LOOK).await;
        if member.leading_term().is_err() {
            continue;
        }

        let identity = member.network().identity();
        let mut emptied = member.leadership().members;
        emptied.retain(|other| other.votes() && identity.has_lost_its_data(other.id));
        for voter in emptied {
            let answer = member.admit_node(voter.id, Past::Fresh, &voter.address).await;
            if let Some(JoinAnswer::Refused(why)) = answer {
                tracing::debug!(node = voter.id, why, "cannot remove an emptied voter's vote yet");
            }
        }
    }
}
