//! Members of the cluster and their roles, and whether this member still belongs to it. `changes`
//! and `join` serve requests. `roles` chooses automatic changes, and `role_manager` makes them.
//! `promotion` tells a member if it is about to get a vote, and `admission` says if this member
//! accepts clients.

mod admission;
mod changes;
mod join;
mod promotion;
mod role_manager;
mod roles;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use super::description::MemberDescription;
use super::{Failure, Leader, Reads, Release, Shared};
use quire_base::NodeId;
use role_manager::PromotionCandidates;

pub(crate) use join::{JoinAnswer, JoinerHistory};

const REMOVED: &str = "this node was removed from the cluster: to join again, start it with an empty \
                       data directory, or in Kubernetes delete its volume claim and its pod";

pub(crate) struct Membership {
    shared: Arc<Shared>,
    leader: Arc<Leader>,
    reads: Arc<Reads>,
    candidates: PromotionCandidates,
    admission: RwLock<admission::Admission>,
    /// How many checks in a row have found the leader's schema gate closed.
    closed_leader_checks: AtomicU64,
    weight: AtomicU64,
    /// Random number chosen at each start. Tells two processes with the same node id apart.
    incarnation: u64,
    /// Set when the leader says that this node is not a member any more.
    removed: AtomicBool,
    /// Locked for writing while this leader hands over in order to be removed or demoted.
    leaving: tokio::sync::RwLock<()>,
    /// The members that a client has added here, until this leader has told them that they are
    /// members.
    unnotified: Mutex<BTreeSet<NodeId>>,
    /// Members demoted after a data loss, which this leader promotes without the role manager.
    owed_votes: Arc<Mutex<BTreeSet<NodeId>>>,
}

impl Membership {
    pub(crate) fn new(shared: Arc<Shared>, leader: Arc<Leader>, reads: Arc<Reads>) -> Arc<Self> {
        Arc::new(Membership {
            weight: AtomicU64::new(shared.config.member.weight),
            incarnation: shared.env.random.next_u64(),
            shared,
            leader,
            reads,
            candidates: PromotionCandidates::default(),
            admission: RwLock::default(),
            closed_leader_checks: AtomicU64::new(0),
            removed: AtomicBool::new(false),
            leaving: tokio::sync::RwLock::default(),
            unnotified: Mutex::default(),
            owed_votes: Arc::default(),
        })
    }

    pub(crate) fn description(&self) -> MemberDescription {
        MemberDescription {
            leads: self.leader.leading_term().is_ok(),
            may_lead: self.leader.why_unfit().is_none(),
            // A next leader with a closed schema gate must not hand leadership back to a leaving
            // member.
            admits_clients: self.admits_clients() && self.leaving.try_read().is_ok(),
            is_copy: !self.shared.network.high_water_marks().trust().is_settled(),
            failure_domain: self.shared.config.member.failure_domain,
            weight: self.weight.load(Ordering::Relaxed),
            release: Release::OWN,
        }
    }

    /// Sets this node's weight until it stops.
    pub(crate) fn set_weight(&self, weight: u64) {
        self.weight.store(weight, Ordering::Relaxed);
    }

    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    /// Records the leader's report that this node was removed, or is a member. Logs each change.
    pub(crate) fn set_removed(&self, removed: bool) {
        match (self.removed.swap(removed, Ordering::AcqRel), removed) {
            (false, true) => tracing::error!(
                node = self.shared.id,
                "this node was removed from the cluster and does not serve: stop it; to join \
                 again, start it with an empty data directory"
            ),
            (true, false) => tracing::info!(node = self.shared.id, "this node is a member again"),
            _ => {}
        }
    }

    /// Returns an error if this node was removed.
    pub(crate) fn check_not_removed(&self) -> Result<(), Failure> {
        if self.is_removed() {
            return Err(Failure::Stopped(REMOVED.to_owned()));
        }
        Ok(())
    }

    /// Answers `PeerQuestion::Describe`. The leader's role manager sends the voters' high-water
    /// marks as its body, and this node remembers them. Other callers send an empty body.
    pub(crate) fn answer_describe(&self, high_water_marks: &[u8]) -> Bytes {
        self.shared.network.high_water_marks().merge_encoded(self.shared.id, high_water_marks);
        self.description().encode()
    }

    /// Answers `PeerQuestion::Ping` with the number that identifies this process.
    pub(crate) fn answer_ping(&self) -> Bytes {
        Bytes::copy_from_slice(&self.incarnation.to_le_bytes())
    }
}
