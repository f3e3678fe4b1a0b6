//! The status of a closed schema gate, as reported to clients, probes and the embedding program.
//!
//! *Invariant*: this module does no I/O. The readiness probe for rollouts (`/readyz?rollout`)
//! passes only while the gate waits for others, and no rehearsal is due, running or failed.

use std::collections::BTreeMap;

use quire_base::NodeId;
use quire_schema::Gate;

/// Start of the text of every failure.
const NOT_READY: &str = "Database is not ready yet";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RehearsalState {
    /// The rehearsal (a dry run of the updates) is running, or begins once the gate waits.
    Unfinished,
    /// It has passed, or it is turned off.
    Passed,
    /// An update has failed with this error.
    Failed(String),
    /// It was abandoned for this reason, such as low disk space. The updates may still be fine.
    GivenUp(String),
}

/// A node that the gate waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AwaitedNode {
    /// `None` for an instance of an application, which is no member.
    pub member: Option<NodeId>,
    pub name: String,
    pub address: String,
    pub is_unreachable: bool,
}

/// The result of the gate's last check.
#[derive(Clone)]
pub(super) struct GateCheck {
    pub gate: Gate,
    /// Replaces the text of `gate`.
    pub explanation: Option<String>,
    pub waits_for_others: bool,
    pub has_update_failed: bool,
}

impl From<Gate> for GateCheck {
    fn from(gate: Gate) -> GateCheck {
        GateCheck { gate, explanation: None, waits_for_others: false, has_update_failed: false }
    }
}

pub(super) struct GateNotice {
    pub verdict: GateCheck,
    pub rehearsal: RehearsalState,
    pub awaited: Vec<AwaitedNode>,
    /// The error of each awaited member on which the update has failed.
    pub failed_elsewhere: BTreeMap<NodeId, String>,
}

impl GateNotice {
    pub(super) fn starting() -> GateNotice {
        GateNotice {
            verdict: Gate::Starting.into(),
            rehearsal: RehearsalState::Unfinished,
            awaited: Vec::new(),
            failed_elsewhere: BTreeMap::new(),
        }
    }

    fn is_waiting(&self) -> bool {
        matches!(self.verdict.gate, Gate::Waiting(_))
    }

    /// Returns the state that the embedding program sees.
    pub(super) fn gate(&self) -> Gate {
        self.failure_while_waiting().map_or_else(|| self.verdict.gate.clone(), Gate::Failed)
    }

    fn failure_while_waiting(&self) -> Option<String> {
        match (self.failed_elsewhere.first_key_value(), &self.rehearsal) {
            _ if !self.is_waiting() => None,
            (Some((id, error)), _) => {
                Some(format!("the update has failed on member {id}: {error}"))
            }
            (None, RehearsalState::Failed(error)) => Some(format!(
                "the update has failed in its rehearsal on this node's data: {error}; repair the \
                 data, or take this build back"
            )),
            (None, _) => None,
        }
    }

    /// Returns the reason for which clients are refused.
    pub(super) fn text(&self) -> String {
        let GateCheck { gate, explanation, .. } = &self.verdict;
        if let Some(failure) = self.failure_while_waiting() {
            return format!("{NOT_READY}: {failure}");
        }
        if !self.is_waiting() {
            return explanation.clone().unwrap_or_else(|| gate.to_string());
        }

        let awaited = Vec::from_iter(self.awaited.iter().map(AwaitedNode::to_string)).join(", ");
        match &self.rehearsal {
            RehearsalState::Unfinished => {
                format!("{gate}: {awaited}; this node rehearses the update")
            }
            RehearsalState::GivenUp(why) => {
                format!("{gate}: {awaited}; this node could not rehearse the update: {why}")
            }
            RehearsalState::Passed | RehearsalState::Failed(_) => format!("{gate}: {awaited}"),
        }
    }

    pub(super) fn lets_rollout_go_on(&self) -> bool {
        let is_rehearsed =
            matches!(self.rehearsal, RehearsalState::Passed | RehearsalState::GivenUp(_));
        self.verdict.waits_for_others && (is_rehearsed || !self.is_waiting())
    }

    /// Returns the error of each member on which the update has failed. `own` is this member.
    pub(super) fn failures(&self, own: NodeId) -> BTreeMap<NodeId, String> {
        let mut all = BTreeMap::new();
        match (&self.verdict.gate, &self.rehearsal) {
            (Gate::Failed(error), _) if self.verdict.has_update_failed => {
                all.insert(own, error.clone());
            }
            (Gate::Waiting(_), rehearsal) => {
                all.clone_from(&self.failed_elsewhere);
                if let RehearsalState::Failed(error) = rehearsal {
                    all.insert(own, format!("in a rehearsal: {error}"));
                }
            }
            _ => {}
        }
        all
    }
}

impl std::fmt::Display for AwaitedNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let AwaitedNode { member, name, address, is_unreachable } = self;
        match member {
            None => write!(f, "the instance {name} ({address})"),
            Some(id) if !is_unreachable => write!(f, "member {id} ({address})"),
            Some(id) => write!(
                f,
                "member {id} ({address}, which does not answer: if it is gone for good, run `quire \
                 cluster remove {id}`)"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_finished_rehearsal_lets_a_rollout_go_on() {
        let mut notice = GateNotice::starting();
        notice.verdict = GateCheck { waits_for_others: true, ..Gate::Waiting(1).into() };
        for (rehearsal, goes_on, has_failed) in [
            (RehearsalState::Unfinished, false, false),
            (RehearsalState::Passed, true, false),
            (RehearsalState::GivenUp("no room".into()), true, false),
            (RehearsalState::Failed("UNIQUE".into()), false, true),
        ] {
            notice.rehearsal = rehearsal;
            assert_eq!(notice.lets_rollout_go_on(), goes_on, "{}", notice.text());
            assert_eq!(matches!(notice.gate(), Gate::Failed(_)), has_failed);
            assert_eq!(notice.failures(7).contains_key(&7), has_failed);
        }
    }
}
