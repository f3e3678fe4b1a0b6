//! A membership change never costs the cluster its quorum. If a majority of the old voters is
//! available when the voters change, a majority of the new voters is available, too.
//!
//! A node that stopped less than `KNOWN_AFTER` ago counts as available, because the leader may not
//! have noticed the stop yet.

use std::collections::BTreeSet;
use std::time::Duration;

use quire_base::NodeId;

use super::{ClusterView, Invariant};
use crate::check::Violation;

/// Time after which a stopped node counts as down.
const KNOWN_AFTER: Duration = Duration::from_secs(5);

/// The last set of voters that a leader reported, and that leader's term.
#[derive(Default)]
pub struct Membership {
    term: u64,
    voters: BTreeSet<NodeId>,
}

impl Invariant for Membership {
    fn name(&self) -> &'static str {
        "the cluster does not give its quorum away"
    }

    fn look(&mut self, look: &ClusterView<'_>) -> Result<(), Violation> {
        for member in &look.running {
            let Ok(term) = member.leading_term() else { continue };
            if term < self.term {
                continue;
            }
            let members = member.leadership().members;
            let voters: BTreeSet<NodeId> =
                members.iter().filter(|member| member.votes()).map(|member| member.id).collect();
            if voters == self.voters {
                continue;
            }
            self.became(term, voters, &self.missing(look).collect())?;
        }
        Ok(())
    }
}

impl Membership {
    pub fn became(
        &mut self,
        term: u64,
        voters: BTreeSet<NodeId>,
        missing: &BTreeSet<NodeId>,
    ) -> Result<(), Violation> {
        let most = |of: &BTreeSet<NodeId>| of.difference(missing).count() * 2 > of.len();
        let before = std::mem::replace(&mut self.voters, voters);
        let known_before = self.term != 0;
        self.term = term;
        if known_before && most(&before) && !most(&self.voters) {
            return Err(Violation(format!(
                "voters {before:?} became {:?} while {missing:?} were away",
                self.voters
            )));
        }
        Ok(())
    }

    /// Returns the ids up to 100 that are unavailable: no node has the id, or its node counts as
    /// down.
    fn missing(&self, look: &ClusterView<'_>) -> impl Iterator<Item = NodeId> {
        let there: BTreeSet<NodeId> = look
            .machines
            .iter()
            .filter(|machine| {
                machine.down_since().is_none_or(|since| look.now < since + KNOWN_AFTER)
            })
            .map(|machine| machine.node())
            .collect();
        (1..=100).filter(move |id| !there.contains(id))
    }
}
