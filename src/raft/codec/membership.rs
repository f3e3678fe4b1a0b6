//! Encoding of the membership, for log entries and for the description of a snapshot. The layout is
//! in docs/format.md, "Membership". Other modules decide about members and their roles.
//!
//! *Invariant*: equal memberships have equal bytes, because sets are written in ascending order.
//! Any other order is refused. Every voter has an address.

use std::collections::{BTreeMap, BTreeSet};

use bytes::{BufMut, Bytes, BytesMut};

use super::fields::ReadFields as _;
use super::fields::{put_log_id_option, put_text};
use crate::raft::types::{Membership, Peer, StoredMembership, log_id, raft_log_id};
use quire_base::codec::{Malformed, Reader};
use quire_base::{MemberInfo, NodeId, Role};
use quire_store::log::LogId;

/// Layout that this build writes.
const LAYOUT: u8 = 2;

/// Previous layout, without roles. When it is read, each member gets `Role::Spare`. That role
/// counts only while the member does not vote.
const LAYOUT_WITHOUT_ROLES: u8 = 1;

const STANDBY: u8 = 1;
const SPARE: u8 = 2;

pub fn encode_membership(membership: &Membership) -> Bytes {
    let mut out = BytesMut::with_capacity(256);
    put_membership(&mut out, membership);
    out.freeze()
}

pub fn decode_membership(bytes: Bytes) -> Result<Membership, Malformed> {
    let mut reader = Reader::shared(bytes);
    let membership = read_membership(&mut reader)?;
    reader.finish()?;
    Ok(membership)
}

/// Encodes members with their roles. `None` without a voter.
pub(crate) fn encode_listed(members: &[MemberInfo]) -> Option<Bytes> {
    let voters: BTreeSet<NodeId> = members.iter().filter(|it| it.votes()).map(|it| it.id).collect();
    let peer = |it: &MemberInfo| (it.id, Peer { address: it.address.clone(), role: it.role });
    let nodes: BTreeMap<_, _> = members.iter().map(peer).collect();
    voters.first()?;
    Some(encode_membership(&Membership::new(vec![voters], nodes).ok()?))
}

/// Writes a membership with the log id of its entry.
pub(crate) fn put_stored_membership(out: &mut impl BufMut, stored: &StoredMembership) {
    put_log_id_option(out, stored.log_id().as_ref().map(log_id));
    put_membership(out, stored.membership());
}

pub(crate) fn read_stored_membership(
    reader: &mut Reader<Bytes>,
) -> Result<StoredMembership, Malformed> {
    let id = reader.log_id_option()?;
    let membership = read_membership(reader)?;
    Ok(StoredMembership::new(id.map(raft_log_id), membership))
}

/// Decodes the output of [`put_stored_membership`]. The bytes are empty until a node has applied a
/// membership.
pub(crate) fn decode_stored_membership(bytes: Bytes) -> Result<StoredMembership, Malformed> {
    if bytes.is_empty() {
        return Ok(StoredMembership::default());
    }
    read_stored_membership(&mut Reader::shared(bytes))
}

/// Addresses and voters, for code that runs without consensus.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberSet {
    pub addresses: BTreeMap<NodeId, String>,
    /// Sets of voters, which Raft calls *configurations*. There is one set, or the old and the new
    /// set while the voters change.
    pub voters: Vec<BTreeSet<NodeId>>,
}

impl MemberSet {
    pub fn of_entry(payload: Bytes) -> Result<MemberSet, Malformed> {
        decode_membership(payload).map(|membership| MemberSet::of(&membership))
    }

    /// Like [`decode_stored_membership`]. Returns the log id of the entry too.
    pub fn of_record(bytes: Bytes) -> Result<(Option<LogId>, MemberSet), Malformed> {
        let stored = decode_stored_membership(bytes)?;
        Ok((stored.log_id().as_ref().map(log_id), MemberSet::of(stored.membership())))
    }

    /// Creates a membership with one member, which votes.
    pub fn alone(id: NodeId, address: &str) -> MemberSet {
        let addresses = BTreeMap::from([(id, address.to_owned())]);
        MemberSet { addresses, voters: vec![BTreeSet::from([id])] }
    }

    /// Encodes the payload of a membership entry. `None` if a voter has no address.
    pub fn encode(&self) -> Option<Bytes> {
        let peer = |(id, address): (&NodeId, &String)| (*id, Peer::spare(address));
        let nodes: BTreeMap<_, _> = self.addresses.iter().map(peer).collect();
        let membership = Membership::new(self.voters.clone(), nodes).ok()?;
        Some(encode_membership(&membership))
    }

    /// True when the nodes in the set `of` include a majority of each set in `voters`.
    pub(crate) fn is_quorum(&self, of: &BTreeSet<NodeId>) -> bool {
        let majority =
            |voters: &BTreeSet<NodeId>| 2 * voters.intersection(of).count() > voters.len();
        !self.voters.is_empty() && self.voters.iter().all(majority)
    }

    pub(crate) fn of(membership: &Membership) -> MemberSet {
        let address = |(id, peer): (&NodeId, &Peer)| (*id, peer.address.clone());
        let addresses = membership.nodes().map(address).collect();
        MemberSet { addresses, voters: membership.get_joint_config().clone() }
    }
}

fn put_membership(out: &mut impl BufMut, membership: &Membership) {
    out.put_u8(LAYOUT);
    let configs = membership.get_joint_config();
    out.put_u32_le(configs.len() as u32);
    for voters in configs {
        out.put_u32_le(voters.len() as u32);
        for id in voters {
            out.put_u64_le(*id);
        }
    }
    let nodes: Vec<_> = membership.nodes().collect();
    out.put_u32_le(nodes.len() as u32);
    for (id, peer) in nodes {
        out.put_u64_le(*id);
        put_text(out, &peer.address);
        out.put_u8(if peer.role == Role::Standby { STANDBY } else { SPARE });
    }
}

fn read_membership(reader: &mut Reader<Bytes>) -> Result<Membership, Malformed> {
    let with_roles = match reader.u8()? {
        LAYOUT => true,
        LAYOUT_WITHOUT_ROLES => false,
        _ => return Err(Malformed::expected("a valid membership layout")),
    };
    let mut configs = Vec::new();
    for _ in 0..reader.count(4)? {
        let mut voters = BTreeSet::new();
        for _ in 0..reader.count(8)? {
            let id = reader.u64()?;
            ascending(voters.last(), id)?;
            voters.insert(id);
        }
        configs.push(voters);
    }
    let mut nodes = BTreeMap::new();
    for _ in 0..reader.count(10)? {
        let id = reader.u64()?;
        ascending(nodes.keys().next_back(), id)?;
        let address = reader.text()?;
        let role = if with_roles { read_role(reader)? } else { Role::Spare };
        nodes.insert(id, Peer { address, role });
    }
    if configs.is_empty() && nodes.is_empty() {
        // A node without a cluster has no members. openraft uses `Membership::default()` for that.
        return Ok(Membership::default());
    }
    Membership::new(configs, nodes).map_err(|_| Malformed::expected("a valid membership"))
}

fn read_role(reader: &mut Reader<Bytes>) -> Result<Role, Malformed> {
    match reader.u8()? {
        STANDBY => Ok(Role::Standby),
        SPARE => Ok(Role::Spare),
        _ => Err(Malformed::expected("a valid member role")),
    }
}

fn ascending(last: Option<&u64>, next: u64) -> Result<(), Malformed> {
    match last {
        Some(last) if *last >= next => Err(Malformed::expected("a valid order of members")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sample() -> Membership {
        let nodes = BTreeMap::from([
            (1, Peer::spare("a:1")),
            (2, Peer { address: "b:2".to_owned(), role: Role::Standby }),
            (9, Peer::spare("")),
        ]);
        Membership::new(vec![BTreeSet::from([1, 2])], nodes).unwrap()
    }

    /// The expected bytes are those of docs/format.md.
    #[test]
    fn the_bytes_are_the_drawn_ones() {
        let mut expected = vec![2];
        expected.extend([1, 0, 0, 0, 2, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0]);
        expected.extend([3, 0, 0, 0]);
        expected.extend([1, 0, 0, 0, 0, 0, 0, 0, 3, 0, b'a', b':', b'1', 2]);
        expected.extend([2, 0, 0, 0, 0, 0, 0, 0, 3, 0, b'b', b':', b'2', 1]);
        expected.extend([9, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2]);
        assert_eq!(encode_membership(&sample()), expected);
        assert_eq!(decode_membership(expected.into()).unwrap(), sample());
    }

    /// Data directories of older builds, which had no roles, can still be opened.
    #[test]
    fn the_layout_without_roles_is_read() {
        let mut bytes = vec![1];
        bytes.extend([1, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0]);
        bytes.extend([2, 0, 0, 0]);
        bytes.extend([1, 0, 0, 0, 0, 0, 0, 0, 3, 0, b'a', b':', b'1']);
        bytes.extend([2, 0, 0, 0, 0, 0, 0, 0, 3, 0, b'b', b':', b'2']);
        let nodes = BTreeMap::from([(1, Peer::spare("a:1")), (2, Peer::spare("b:2"))]);
        let expected = Membership::new(vec![BTreeSet::from([1])], nodes).unwrap();
        assert_eq!(decode_membership(bytes.into()).unwrap(), expected);
    }

    #[test]
    fn the_membership_of_a_node_without_a_cluster() {
        let empty = Membership::default();
        assert_eq!(decode_membership(encode_membership(&empty)).unwrap(), empty);
    }

    #[test]
    fn a_voter_without_an_address_is_refused() {
        let mut bytes = BytesMut::new();
        bytes.put_u8(LAYOUT);
        bytes.put_u32_le(1);
        bytes.put_u32_le(1);
        bytes.put_u64_le(5);
        bytes.put_u32_le(0);
        assert!(decode_membership(bytes.freeze()).is_err());
    }

    #[test]
    fn a_quorum_is_a_majority_of_each_configuration() {
        let members = MemberSet::of(&sample());
        assert_eq!(MemberSet::of_entry(members.encode().unwrap()), Ok(members.clone()));
        assert!(members.is_quorum(&BTreeSet::from([1, 2])));
        assert!(!members.is_quorum(&BTreeSet::from([1, 9])), "9 does not vote");
        let joint = vec![BTreeSet::from([1]), BTreeSet::from([1, 2, 3])];
        let joint = MemberSet { voters: joint, ..members };
        assert!(!joint.is_quorum(&BTreeSet::from([1])) && joint.is_quorum(&BTreeSet::from([1, 3])));
        assert!(!MemberSet::default().is_quorum(&BTreeSet::new()));
        let alone = MemberSet::alone(4, "d:4");
        assert_eq!(MemberSet::of_entry(alone.encode().unwrap()), Ok(alone));
        assert_eq!(MemberSet::of_record(Bytes::new()), Ok((None, MemberSet::default())));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_are_refused_or_read(bytes: Vec<u8>) {
            let _ = decode_membership(bytes.into());
        }

        #[test]
        fn damaged_bytes_are_refused_or_read(at in 0usize..60, bit in 0u8..8) {
            let mut bytes = encode_membership(&sample()).to_vec();
            let at = at % bytes.len();
            bytes[at] ^= 1 << bit;
            let _ = decode_membership(bytes.into());
        }
    }
}
