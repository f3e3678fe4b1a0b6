//! Names for openraft's generic types. Conversions between openraft's entries, log ids and votes
//! and the corresponding types of the log on disk ([`quire_store::log`]).
//!
//! openraft can be configured to allow several leaders in one term. This crate chooses standard
//! Raft (`leader_id_std`), with at most one leader per term. So a log id needs no node id: it is a
//! term and an index.
//!
//! *Invariant*: a conversion to the log's types and back yields the same value. No conversion
//! copies a command's bytes.

use std::{fmt, io};

use bytes::Bytes;
use openraft::raft::AppendError;
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{EntryPayload, RaftTypeConfig, ServerState};

use super::codec::membership::{decode_membership, encode_membership};
use super::snapshot::SnapshotHandle;
use quire_base::Role;
use quire_store::log;

/// Encoded command of the state machine. Only the state machine knows its meaning.
#[derive(Clone, PartialEq, Eq)]
pub struct Command(pub Bytes);

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Command({self})")
    }
}

/// Result of applying a command. A command with deltas has one outcome for each delta. All nodes
/// get the same outcome, with one exception: a node reports `Applied` if its copy of the database
/// is damaged or already has the delta.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandOutcome {
    Applied,
    /// One part of a large delta is stored. The delta is applied when its last part arrives.
    Staged,
    /// The delta was not applied: the fence refused it, or one of its parts came out of order.
    Refused,
    /// The database was created with this id.
    Created(u64),
    /// A database of that name exists already, with this id.
    Exists(u64),
    /// The database does not exist, for example because it was dropped.
    Missing,
}

/// Result of applying one entry: the outcomes of its command, in order. Empty without a command.
pub(crate) type EntryOutcomes = Vec<CommandOutcome>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peer {
    /// One or two addresses of the node: see [`quire_base::address`].
    pub address: String,
    /// Role of a member that does not vote: stand-by or spare.
    pub role: Role,
}

impl Peer {
    pub fn spare(address: &str) -> Peer {
        Peer { address: address.to_owned(), role: Role::Spare }
    }
}

openraft::declare_raft_types!(
    pub TypeConfig:
        D = Command,
        R = EntryOutcomes,
        NodeId = u64,
        Node = Peer,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>,
        MembershipEdit = super::joint::JointChange<Peer>,
        AsyncRuntime = super::runtime::Runtime,
);

pub(crate) type RaftOf<M> = openraft::Raft<TypeConfig, M>;
pub(crate) type RaftEntry = EntryOf<TypeConfig>;
pub(crate) type RaftLogId = LogIdOf<TypeConfig>;
pub(crate) type RaftVote = VoteOf<TypeConfig>;
/// A term and its leader.
pub(crate) type RaftLeaderId = <TypeConfig as RaftTypeConfig>::LeaderId;
/// Members of the cluster: voters and non-voters. While the voters change, it holds both the old
/// and the new set of voters.
pub(crate) type Membership = openraft::Membership<u64, Peer>;
/// Membership with the log id of its entry.
pub(crate) type StoredMembership = StoredMembershipOf<TypeConfig>;
/// Last entry in a snapshot, and the membership at that entry.
pub(crate) type SnapshotMeta = SnapshotMetaOf<TypeConfig>;
pub(crate) type Snapshot = SnapshotOf<TypeConfig, SnapshotHandle>;
pub(crate) type Metrics = openraft::RaftMetrics<TypeConfig>;
/// Part of [`Metrics`] that does not change with every entry.
pub(crate) type ServerMetrics = openraft::metrics::RaftServerMetrics<TypeConfig>;
pub(crate) type AppendRequest = openraft::raft::AppendEntriesRequest<TypeConfig>;
/// Result of an append for openraft: the last entry that the follower has, or its refusal.
pub(crate) type AppendResult = openraft::raft::AppendResult<TypeConfig>;
pub(crate) type VoteRequest = openraft::raft::VoteRequest<TypeConfig>;
pub(crate) type VoteAnswer = openraft::raft::VoteResponse<TypeConfig>;
pub(crate) type TransferRequest = openraft::raft::TransferLeaderRequest<TypeConfig>;
pub(crate) type TransferAnswer = openraft::raft::TransferLeaderResponse<TypeConfig>;
pub(crate) type RaftWriteResult = openraft::raft::ClientWriteResult<TypeConfig>;

/// Answer to an append, as it is sent. Only the leader knows which entries it refers to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AppendAnswer {
    Success,
    /// The follower has the entries up to this one. No build sends it.
    PartialSuccess(Option<RaftLogId>),
    /// The follower lacks the entry before those of the request.
    Conflict,
    HigherVote(RaftVote),
}

impl From<AppendResult> for AppendAnswer {
    fn from(result: AppendResult) -> AppendAnswer {
        match result {
            Ok(_) => AppendAnswer::Success,
            Err(AppendError::Conflict { .. }) => AppendAnswer::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendAnswer::HigherVote(vote),
        }
    }
}

/// Returns the current term if this node is the leader. The saved vote alone would also fit a
/// restarted leader.
pub(crate) fn leading_term(metrics: &Metrics) -> Option<u64> {
    let vote = &metrics.vote;
    let is_own_vote = vote.committed && vote.leader_id.voted_for == metrics.id;
    (metrics.state == ServerState::Leader && is_own_vote).then_some(vote.leader_id.term)
}

pub(crate) fn raft_log_id(id: log::LogId) -> RaftLogId {
    RaftLogId::new(id.term.into(), id.index)
}

pub(crate) fn log_id(id: &RaftLogId) -> log::LogId {
    log::LogId { term: id.committed_leader_id().term, index: id.index }
}

pub(crate) fn raft_vote(vote: log::Vote) -> RaftVote {
    let leader_id = RaftLeaderId { term: vote.term, voted_for: vote.node };
    RaftVote { leader_id, committed: vote.committed }
}

pub(crate) fn log_vote(vote: &RaftVote) -> log::Vote {
    log::Vote {
        term: vote.leader_id.term,
        node: vote.leader_id.voted_for,
        committed: vote.committed,
    }
}

/// Converts an entry for openraft. Fails with `InvalidData` if its membership is malformed.
pub(crate) fn raft_entry(entry: log::Entry) -> io::Result<RaftEntry> {
    let payload = match entry.kind {
        log::EntryKind::Blank => EntryPayload::Blank,
        log::EntryKind::Command => EntryPayload::Normal(Command(entry.payload)),
        log::EntryKind::Membership => {
            EntryPayload::Membership(decode_membership(entry.payload).map_err(io::Error::from)?)
        }
    };
    Ok(RaftEntry { log_id: raft_log_id(entry.id), payload })
}

pub(crate) fn log_entry(entry: RaftEntry) -> log::Entry {
    let id = log_id(&entry.log_id);
    let (kind, payload) = match entry.payload {
        EntryPayload::Blank => (log::EntryKind::Blank, Bytes::new()),
        EntryPayload::Normal(command) => (log::EntryKind::Command, command.0),
        EntryPayload::Membership(membership) => {
            (log::EntryKind::Membership, encode_membership(&membership))
        }
    };
    log::Entry { id, kind, payload }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn entries_go_to_the_log_and_back() {
        let nodes: BTreeMap<u64, Peer> =
            (1..=4).map(|id| (id, Peer::spare(&format!("host-{id}:9000")))).collect();
        let configs = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3, 4])];
        let membership = Membership::new(configs, nodes).unwrap();
        for payload in [
            EntryPayload::Blank,
            EntryPayload::Normal(Command(Bytes::from_static(b"delta"))),
            EntryPayload::Membership(membership),
        ] {
            let entry = RaftEntry { log_id: RaftLogId::new(7.into(), 42), payload };
            let stored = log_entry(entry.clone());
            assert_eq!(stored.id, log::LogId { term: 7, index: 42 });
            assert_eq!(raft_entry(stored).unwrap(), entry);
        }
    }

    proptest! {
        #[test]
        fn ids_and_votes_go_to_the_log_and_back(a: u64, b: u64, committed: bool) {
            let id = log::LogId { term: a, index: b };
            prop_assert_eq!(log_id(&raft_log_id(id)), id);
            let vote = log::Vote { term: a, node: b, committed };
            prop_assert_eq!(log_vote(&raft_vote(vote)), vote);
        }
    }
}
