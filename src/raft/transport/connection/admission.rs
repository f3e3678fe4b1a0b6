//! Decides from its hello, the first frame of a connection, whether another node may come in.

use std::io;

use super::{LocalIdentity, PeerConnection};
use crate::raft::codec::frames::{
    Channel, Hello, HelloRejection, ListedRole, RejectionCause, VERSION, kind,
};
use crate::raft::transport::clusters::Fingerprint;
use crate::raft::trust::{Certainty, UnverifiedCopy};
use quire_base::NodeId;

/// Start of a refusal. Callers match it, and release 0.17 sends the same words.
pub(crate) const UNKNOWN_CHANNEL: &str = "unknown channel";

const WRONG_CLUSTER: &str = "wrong cluster: this node belongs to another one";

/// Returns a temporary refusal. This node sends the refusal in three cases:
///
/// - This node has no cluster yet, and has not found the peer's cluster at the addresses that it
///   should join.
/// - This node has no cluster yet, and the connecting peer does not list it as a member.
/// - This node is creating a cluster and has not begun its log.
pub(crate) fn not_listed_yet() -> HelloRejection {
    let reason = "this node belongs to no cluster yet, or is not listed as a member yet";
    RejectionCause::NotListedYet.with_reason(reason)
}

/// Returns the refusal text of a voter that restarted with an empty data directory. Every voter
/// once had a log, so this node has lost acknowledgements and votes.
pub(crate) fn lost_its_data(node: NodeId) -> String {
    format!(
        "node {node} has voted in this cluster, but its data directory is empty: it can join again \
         when the leader has removed its vote"
    )
}

/// Returns the channel for the sender of `hello`, or the reason why it is refused.
pub fn admit(identity: &LocalIdentity, hello: &Hello) -> Result<Channel, HelloRejection> {
    let local = identity.cluster();
    if hello.version != VERSION {
        return Err(
            format!("unknown protocol version {}, expected {VERSION}", hello.version).into()
        );
    }

    if hello.cluster != 0 && hello.cluster != local {
        identity.other_clusters.record_call(identity.node(), hello)?;
    }
    // The cluster is checked before the node ids, because other clusters may use the same ids.
    if hello.cluster != 0 && local != 0 && hello.cluster != local {
        return Err(RejectionCause::WrongCluster.with_reason(WRONG_CLUSTER));
    }
    // An empty node may have a dead member's address, and must not join that member's cluster by
    // accident. Nodes that found a cluster send `to == 0`.
    let is_sought = || identity.other_clusters.may_join(Fingerprint::of(hello.cluster));
    if local == 0 && hello.cluster != 0 && hello.to != 0 && !is_sought() {
        return Err(not_listed_yet());
    }

    let Some(channel) = hello.channel() else {
        return Err(format!("{UNKNOWN_CHANNEL} {}", hello.channel).into());
    };
    // A member may connect to itself on the client channel: its schema gate sends SQL to the
    // leader, and the member may be the leader.
    let asks_itself = channel == Channel::Client;
    if hello.from == 0 || (hello.from == identity.node() && !asks_itself) {
        return Err(format!("node {} cannot connect to itself", identity.node()).into());
    }
    if hello.to != identity.node() && hello.to != 0 {
        return Err(format!("this is node {}, not node {}", identity.node(), hello.to).into());
    }

    // A node that has not joined yet needs requests, and no other channel.
    let known = match channel {
        Channel::Requests => true,
        Channel::Append | Channel::Snapshot => hello.cluster != 0 && hello.to != 0,
        Channel::Client | Channel::Application => {
            let own = hello.from == identity.node();
            let is_member = own || identity.listed_role_of(hello.from) != ListedRole::Unknown;
            hello.cluster != 0 && local != 0 && is_member
        }
    };
    if !known {
        let why = "only members may append entries, send snapshots or use the clients' channel";
        return Err(why.to_owned().into());
    }

    let appends = matches!(channel, Channel::Append | Channel::Snapshot);
    // The hello has the high-water mark that the peer remembers of this node. If this node's log
    // has less, this node begins recovering, and refuses appends and snapshots. A peer without a
    // cluster id is not a member, so the mark in its hello is ignored.
    if hello.cluster != 0
        && let Err(recovering) =
            identity.high_water_marks.check_own_mark(identity.node(), hello.mark)
        && appends
    {
        return Err(recovering.to_string().into());
    }
    if appends && identity.high_water_marks.trust().certainty() == Certainty::UnverifiedCopy {
        // This cause is not logged, because the state usually ends within a moment.
        return Err(RejectionCause::NotListedYet.with_reason(UnverifiedCopy));
    }
    if hello.listed_role == ListedRole::Unknown && local == 0 && channel != Channel::Requests {
        return Err(not_listed_yet());
    }
    Ok(channel)
}

pub(crate) async fn read_hello(connection: &mut PeerConnection) -> io::Result<Hello> {
    match connection.expect().await? {
        (kind::HELLO, body) => Ok(Hello::decode(body)?),
        _ => Err(io::Error::new(io::ErrorKind::InvalidData, "the first frame is not a hello")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::high_water::HighWaterMark;

    fn hello(cluster: u64, from: u64, to: u64, channel: u8) -> Hello {
        let (listed_role, mark) = (ListedRole::DoesNotVote, HighWaterMark::default());
        Hello { version: VERSION, cluster, from, to, channel, listed_role, mark }
    }

    #[test]
    fn who_may_come_in() {
        let member = LocalIdentity::new(3, 77);
        assert_eq!(admit(&member, &hello(77, 1, 3, 1)), Ok(Channel::Append));
        assert_eq!(admit(&member, &hello(0, 9, 0, 2)), Ok(Channel::Requests));
        assert_eq!(admit(&member, &hello(77, 3, 0, 4)), Ok(Channel::Client));
        for (bad, why) in [
            (hello(78, 1, 3, 1), "wrong cluster"),
            (hello(77, 1, 4, 1), "not node 4"),
            (hello(77, 3, 3, 1), "itself"),
            (hello(0, 9, 3, 1), "only members"),
            (hello(0, 9, 0, 4), "only members"),
            (hello(77, 9, 0, 4), "only members"),
            (hello(77, 1, 3, 9), "unknown channel"),
            (Hello { version: 2, ..hello(77, 1, 3, 1) }, "protocol version 2"),
        ] {
            let reason = admit(&member, &bad).unwrap_err().reason;
            assert!(reason.contains(why), "{bad:?}: {reason}");
        }
        let joining = LocalIdentity::new(4, 0);
        assert_eq!(admit(&joining, &hello(77, 1, 4, 1)), Ok(Channel::Append));
        for channel in 1..=3 {
            let unknown = Hello { listed_role: ListedRole::Unknown, ..hello(77, 1, 4, channel) };
            assert_eq!(admit(&joining, &unknown).is_ok(), channel == 2);
        }
        assert!(joining.join(77) && joining.join(77) && !joining.join(78));
        assert!(admit(&joining, &hello(78, 1, 4, 1)).is_err());
        let voter = Hello { listed_role: ListedRole::Votes, ..hello(77, 1, 4, 2) };
        assert_eq!(admit(&joining, &voter), Ok(Channel::Requests), "the node votes by now");
    }
}
